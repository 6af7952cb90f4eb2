//go:build unix

package cli

import (
	"os"
	"syscall"
)

// NewRestarter returns the Restarter of this process.
func NewRestarter() *Restarter {
	executable, err := os.Executable() // now, because an upgrade may move the file
	return &Restarter{Log: os.Stderr, cause: os.Getenv(causeVariable), exec: func() error {
		if err != nil {
			return err
		}
		return syscall.Exec(executable, os.Args, os.Environ())
	}}
}
