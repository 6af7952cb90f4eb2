//go:build wasip1

package app

import "chasqui/cmd/chasqui/export"

// consoleCommands has the one command of console.go that simulated operators type.
type consoleCommands struct {
	Export export.Command `cmd:"" help:"Disaster recovery: export the messages of a stopped host to files."`
}
