//go:build wasip1

package daemon

import (
	"chasqui/frontend/encryption"
	"chasqui/frontend/services/console"
	"chasqui/node"
)

// A simulated machine serves the web console, but has no exam, no playground and no login links.

func (*FrontendCommand) addToConsole(*console.Config, *console.Sources) {}

// ConsoleLink returns no link.
func ConsoleLink(node.Host, string, bool, *encryption.Keyring, bool) string { return "" }
