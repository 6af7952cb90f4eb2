package app_test

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

var (
	// documentedCommand finds the arguments of chasqui in a line of a document: up to a pipe, a redirection, another
	// command or a comment.
	documentedCommand = regexp.MustCompile(
		`(?:^ {4,}|[|(;&] ?|-- )(?:bin/)?chasqui ((?:'[^']*'|"[^"]*"|[^\s'"|<>;&()#]| +[^\s#|<>;&()'"]| +'[^']*'| +"[^"]*")*)`,
	)
	shellWord = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s'"])+`)
)

// TestCommandsInDocumentsAreThere parses the command lines of all documents, and runs none.
func TestCommandsInDocumentsAreThere(t *testing.T) {
	t.Setenv("CHASQUI_CONTEXTS", t.TempDir())
	root, parsed := os.DirFS("../../.."), 0
	require.NoError(t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".md" || strings.Contains(name, "testdata/") {
			return err
		}
		text, err := fs.ReadFile(root, name)
		for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", " ")) {
			if !strings.HasPrefix(line, "    ") {
				continue
			}
			for _, command := range documentedCommand.FindAllStringSubmatch(line, -1) {
				if strings.Contains(command[1], "...") { // the reader completes it
					continue
				}
				args := shellWord.FindAllString(command[1], -1)
				for i := range args {
					args[i] = strings.NewReplacer(`'`, "", `"`, "").Replace(args[i])
				}
				// Files and contexts that a reader has are not here.
				_, err := drill.Parse(t, args...)
				if !errors.Is(err, fs.ErrNotExist) && cli.ExitCode(err, 0) != cli.ExitNotFound {
					assert.NoError(t, err, "%s: %s", name, strings.TrimSpace(line))
				}
				parsed++
			}
		}
		return err
	}))
	require.Greater(t, parsed, 100)
}
