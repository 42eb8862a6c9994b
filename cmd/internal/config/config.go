// Package config makes a settings.Config out of four sources, each overriding the
// one before: the code's defaults, the file config.yaml in the home directory,
// GOTONG_* environment variables, and command-line flags. Viper decides between them; it
// gets and gives the texts as they were typed, and each is taken so, or refused. Unknown
// keys are errors wherever they come from, and each value's origin is known.
package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"gotong/grid/notify"
	"gotong/grid/settings"
)

const (
	// FileName is the configuration file inside a home directory.
	FileName = "config.yaml"
	// envPrefix starts every environment variable that is a key.
	envPrefix = "GOTONG"
	// HomeVariable names the home directory; it is not a key.
	HomeVariable = "GOTONG_HOME"
)

// FlagKeys maps the flags that override a key to that key.
var FlagKeys = map[string]string{
	"listen":     "listen",
	"advertise":  "advertise",
	"name":       "name",
	"site":       "site",
	"give":       "give",
	"slots":      "slots",
	"redundancy": "redundancy",
}

// Value is one effective setting.
type Value struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Origin string `json:"origin"` // default, file PATH, environment NAME or flag --NAME

	Entries []string `json:"-"` // of a list; nil for other values
}

// Result is a loaded configuration with the origin of each value.
type Result struct {
	Config  settings.Config
	Values  []Value // sorted by key
	Refused []error // of LoadToStart: values that do not hold as they are written
}

// IsSet reports whether a key has another source than the defaults.
func (r Result) IsSet(key string) bool {
	return slices.ContainsFunc(r.Values, func(v Value) bool { return v.Key == key && v.Origin != byDefault })
}

// Load reads the configuration of a home directory. A missing file is no
// error. flags may be nil; only flags that were given on the command line
// count. All faults are reported together.
func Load(home string, flags *pflag.FlagSet) (Result, error) {
	result, err := load(filepath.Join(home, FileName), flags, os.Environ())
	if err == nil && len(result.Refused) > 0 {
		err = fmt.Errorf("configuration of %s: %w", filepath.Join(home, FileName), errors.Join(result.Refused...))
	}
	return result, err
}

// LoadToStart reads the configuration for a peer that starts. An update must not
// keep a peer down: what earlier versions took and Load refuses is in Refused, and
// the default holds instead, or for a text what earlier versions made of it.
func LoadToStart(home string, flags *pflag.FlagSet) (Result, error) {
	return load(filepath.Join(home, FileName), flags, os.Environ())
}

// hideSecrets returns a configuration as it may be shown.
func hideSecrets(c settings.Config) settings.Config {
	var channels []string
	for _, channel := range c.Notify.To {
		channels = append(channels, notify.Redact(channel))
	}
	c.Notify.To = channels
	return c
}

// load reads a file; a missing one has nothing.
func load(file string, flags *pflag.FlagSet, environ []string) (Result, error) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Result{}, fmt.Errorf("%s: %w", file, err)
	}
	return loadText(text, file, flags, environ)
}

func loadText(text []byte, file string, flags *pflag.FlagSet, environ []string) (Result, error) {
	v := viper.New()
	setDefaults(v)
	misread, err := readText(v, file, text)
	if err != nil {
		return Result{}, fmt.Errorf("%s: %w", file, err)
	}
	if err := readEnvironment(v, environ); err != nil {
		return Result{}, err
	}
	readFlags(v, flags)

	var result Result
	held, refused, err := decode(v, &result.Config)
	if result.Refused = append(misread, refused...); err == nil {
		err = held.locate(result.Config.Validate())
	}
	if err != nil { // a value that was misread can be the cause
		return Result{}, fmt.Errorf("configuration of %s: %w", file, errors.Join(err, errors.Join(result.Refused...)))
	}
	for key, value := range flatten(hideSecrets(result.Config)) {
		entries, list := value.([]string)
		if list && entries == nil {
			entries = []string{}
		}
		result.Values = append(result.Values, Value{key, fmt.Sprint(value), held[key].origin, entries})
	}
	slices.SortFunc(result.Values, func(a, b Value) int { return strings.Compare(a.Key, b.Key) })
	return result, nil
}
