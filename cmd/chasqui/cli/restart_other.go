//go:build !unix

package cli

// NewRestarter returns nil: a process cannot replace its program on this system.
func NewRestarter() *Restarter { return nil }
