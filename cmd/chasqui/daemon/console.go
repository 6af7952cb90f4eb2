//go:build !wasip1

package daemon

import (
	"os"
	"path/filepath"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/encryption"
	"chasqui/frontend/services/console"
	"chasqui/frontend/services/exam"
	"chasqui/node"
)

// addToConsole gives the web console the report of an exam and the playground, if there are any.
func (c *FrontendCommand) addToConsole(config *console.Config, sources *console.Sources) {
	if c.exam != nil {
		sources.Exam = func() string { return exam.Text(c.exam.Report()) }
	}
	if executable, err := os.Executable(); err == nil {
		folder := filepath.Join(filepath.Dir(executable), "playground") // "make playground" makes it
		if _, err := os.Stat(filepath.Join(folder, "index.html")); err == nil {
			config.Playground = os.DirFS(folder)
		}
	}
}

// ConsoleLink returns the address of the web console with a token that logs an operator in. hasTLS says that the
// frontend at the admin address has a certificate.
func ConsoleLink(host node.Host, admin string, hasTLS bool, keyring *encryption.Keyring, readOnly bool) string {
	base := strings.TrimSuffix(consoleURL(admin, hasTLS), console.Path)
	return console.Link(keyring.Derive(consoleSecret)[0], base, cli.Operator(), readOnly, host.Clock.Now(), host.Random)
}
