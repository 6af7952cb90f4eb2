//go:build !wasip1

package daemon

import (
	"os"
	"path/filepath"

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

// ConsoleLink returns the address of the web console with a token that logs a user in, if it asks for that.
func ConsoleLink(host node.Host, admin string, keyring *encryption.Keyring, protected, readOnly bool) string {
	if admin == "" || !protected && cli.IsLoopback(admin) {
		return consoleURL(admin)
	}
	return console.Link(keyring.Derive(consoleSecret)[0], cli.Endpoint(admin, false), cli.Operator(), readOnly,
		host.Clock.Now())
}
