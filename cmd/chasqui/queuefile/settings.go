package queuefile

import (
	"fmt"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/metadata/catalog"
)

// Setting is a setting of the whole server that a file has beside its queues.
type Setting struct {
	// Flag is the flag of chasqui that has the same effect, and Value its value.
	Flag, Value string
	// Position is the file and the line, and Key what the file calls the setting.
	Position, Key string
}

// The flags that a Setting can name.
const (
	FlagAccount      = "account"
	FlagRegion       = "region"
	FlagCreateQueues = "create-queues"
)

// UnusedSettings returns a warning for each setting that differs from the server's flags, which are given by name.
func (f *File) UnusedSettings(flags map[string]string) (warnings []string) {
	for _, s := range f.Settings {
		if flags[s.Flag] == s.Value {
			continue
		}
		advice := "start chasqui with --" + s.Flag
		switch {
		case s.Flag == FlagAccount && !IsAccount(s.Value):
			advice = fmt.Sprintf("--account needs 12 digits, not %q", s.Value)
		case s.Flag != FlagCreateQueues:
			advice += " " + cli.Quote(s.Value)
		}
		warnings = append(warnings, fmt.Sprintf("%s: %s has no effect here: %s", s.Position, s.Key, advice))
	}
	return warnings
}

// IsAccount reports whether a text is the number of an account.
func IsAccount(text string) bool { return accountNumber.MatchString(text) }

// addSetting adds a setting, unless it is empty or the file has it already.
func (f *File) addSetting(s Setting) {
	same := func(other Setting) bool { return other.Flag == s.Flag && other.Value == s.Value }
	if s.Value != "" && !slices.ContainsFunc(f.Settings, same) {
		f.Settings = append(f.Settings, s)
	}
}

// addSettingsOfARN adds the region and the account of an ARN.
func (f *File) addSettingsOfARN(position, arn string) {
	const region, account = 3, 4
	if parts := strings.Split(arn, ":"); len(parts) > account {
		f.addSetting(Setting{FlagRegion, parts[region], position, "the region of the ARN"})
		f.addSetting(Setting{FlagAccount, parts[account], position, "the account of the ARN"})
	}
}

// below returns an error about the value of a key. The key begins the message, and leads to the line.
// It may be the URL of a subscriber, whose secrets must not get into the log of a server that reads the file.
func below(key string, err error) error {
	return cli.AtKey(key, fmt.Errorf("%s: %w", catalog.RedactURL(key), err))
}

// yamlFile is a file in YAML or JSON, for messages that name its lines.
type yamlFile struct {
	path string
	text []byte
}

// position returns the file and the line of nested keys.
func (y yamlFile) position(keys ...string) string {
	return fmt.Sprintf("%s, line %d", y.path, cli.YAMLLine(y.text, keys...))
}

// locate adds to an error the position of the keys with which it is marked.
func (y yamlFile) locate(err error) error {
	return fmt.Errorf("%s: %w", y.position(cli.KeysOf(err)...), err)
}
