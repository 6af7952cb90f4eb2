package app

import (
	"fmt"
	"runtime"

	"chasqui/cmd/chasqui/cli"
)

type versionCommand struct{}

// Help is shown by chasqui version --help.
func (*versionCommand) Help() string { return "Example:\n\n    chasqui version" }

// Run prints the version that the Go tool recorded in the binary.
func (*versionCommand) Run(g *cli.Global) error {
	version, revision := cli.Version()
	if revision != "" {
		version += " " + revision
	}
	_, err := fmt.Fprintf(g.Stdout, "chasqui %s %s %s/%s\n", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}
