package main

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
)

// buildArchive builds a zip file with a program, its licences and the documents. Windows and
// macOS both open that without another tool.
func (b *builder) buildArchive(ctx context.Context, system, arch, program string) error {
	notices, err := b.notices(ctx, system, arch)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	err = errors.Join(b.addToArchive(archive, program, "gotong"+filepath.Ext(program), 0o755), b.addToArchive(archive, notices, "LICENSES.txt", 0o644))
	for _, document := range documents {
		err = errors.Join(err, b.addToArchive(archive, filepath.Join(b.top, document), document, 0o644))
	}
	if err := errors.Join(err, archive.Close()); err != nil {
		return err
	}
	name := "gotong-" + system + "-" + arch + ".zip"
	b.names = append(b.names, name)
	return os.WriteFile(filepath.Join(b.to, name), out.Bytes(), 0o644)
}

// addToArchive adds the content of the file here. Its own time and mode would differ.
func (b *builder) addToArchive(archive *zip.Writer, here, name string, mode os.FileMode) error {
	content, err := os.ReadFile(here)
	if err != nil {
		return err
	}
	header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: b.made}
	header.SetMode(mode)
	w, err := archive.CreateHeader(header)
	if err == nil {
		_, err = w.Write(content)
	}
	return err
}
