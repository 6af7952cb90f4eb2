//go:build wasip1

package main

import (
	"chasqui/cmd/chasqui/export"
	"chasqui/frontend/encryption"
	"chasqui/frontend/services/console"
	"chasqui/node"
)

// A simulated machine serves the web console, but has no exam, no playground and no command that prints a link.

// consoleCommands has the one command of console.go that simulated operators type.
type consoleCommands struct {
	Export export.Command `cmd:"" help:"Disaster recovery: write the messages of a stopped host to files."`
}

func (*frontendCommand) addToConsole(*console.Config, *console.Sources) {}

func consoleLink(node.Host, string, *encryption.Keyring, bool, bool) string { return "" }
