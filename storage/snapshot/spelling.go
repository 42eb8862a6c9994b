package snapshot

import (
	"os"
	"path/filepath"

	"gotong/storage/filename"
)

// speller writes paths as the disk has them, on systems that take other spellings too.
// Else "c:\photos" and "C:\Photos" would be two backups, with two places in snapshots.
type speller struct {
	rules  filename.Rules
	exists func(path string) bool
	dirs   map[string]map[string][]string // the names in a directory, by their keys
}

// spellAsOnDisk returns absolute paths in the spelling of the disk, as far as they exist.
func spellAsOnDisk(paths []string) []string {
	if filename.Local == (filename.Rules{}) {
		return paths
	}
	s := speller{filename.Local, thereIn(""), map[string]map[string][]string{}}
	out := make([]string, len(paths))
	for i, path := range paths {
		if filename.IsWindows(path) {
			path, _ = filename.OnWindows(filename.InTree(path))
		}
		out[i] = s.spell(filepath.Clean(path))
	}
	return out
}

func (s *speller) spell(path string) string {
	dir, name := filepath.Dir(path), filepath.Base(path)
	if dir == path {
		return path
	}
	dir = s.spell(dir)
	if s.dirs[dir] == nil {
		s.dirs[dir] = map[string][]string{}
		entries, _ := os.ReadDir(dir) // what cannot be listed stays as it was typed
		for _, entry := range entries {
			key := s.rules.Key(entry.Name())
			s.dirs[dir][key] = append(s.dirs[dir][key], entry.Name())
		}
	}
	if alike := s.dirs[dir][s.rules.Key(name)]; len(alike) == 1 && alike[0] != name && s.exists(filepath.Join(dir, name)) {
		name = alike[0]
	}
	return filepath.Join(dir, name)
}
