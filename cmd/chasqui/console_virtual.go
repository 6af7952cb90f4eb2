//go:build wasip1

package main

import (
	"chasqui/backend"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/export"
	"chasqui/frontend"
	"chasqui/frontend/encryption"
	"chasqui/frontend/identities"
	"chasqui/metadata"
	"chasqui/node"
)

// A simulated machine has no web console.

// consoleCommands has the one command of console.go that simulated operators type.
type consoleCommands struct {
	Export export.Command `cmd:"" help:"Disaster recovery: write the messages of a stopped host to files."`
}

func (*frontendCommand) serveConsole(
	*cli.Global, *role, *frontend.Server, *metadata.Client, *metadata.Cache, *backend.Client, *encryption.Keyring,
	*identities.Set, *metadata.Logouts,
) error {
	return nil
}

func consoleURL(string) string { return "" }

func consoleLink(node.Host, string, *encryption.Keyring, bool, bool) string { return "" }
