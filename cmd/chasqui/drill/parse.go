package drill

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/sim/onecommand"
)

// OnlyCommandOf returns an option that leaves out the commands which a command line does not need. Building the parser
// of all commands takes much longer than most commands do.
func OnlyCommandOf(args []string) kong.Option {
	hasConfig := os.Getenv("CHASQUI_CONFIG") != "" ||
		slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--config") })
	readAllCommands := []string{"completion", "config", "man"}
	if len(args) == 0 || hasConfig || slices.Contains(readAllCommands, args[0]) {
		return kong.IgnoreFields()
	}
	return onecommand.Named[app.CommandLine](args...)
}

// RunLine is app.Run for a test that does not depend on the other commands, and asks for no help.
func RunLine(args []string, stdout, stderr io.Writer) error {
	return app.Run(args, stdout, stderr, nil, OnlyCommandOf(args))
}

// Parse reads a command line as app.Run does, without carrying it out.
func Parse(t *testing.T, args ...string) (*app.CommandLine, error) {
	t.Helper()
	return ParseWith(t, args, OnlyCommandOf(args))
}

// ParseWith is Parse with options for the parser.
func ParseWith(t *testing.T, args []string, options ...kong.Option) (*app.CommandLine, error) {
	t.Helper()
	line := app.CommandLine{Global: cli.Global{Stdout: io.Discard, Stderr: io.Discard}}
	parser, err := app.NewParser(&line, func(int) {}, options...)
	require.NoError(t, err)
	_, err = parser.Parse(args)
	return &line, err
}

// WriteConfig writes a temporary YAML file, and returns its path.
func WriteConfig(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "chasqui.yaml")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}
