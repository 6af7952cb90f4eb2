//go:build !linux

package daemon

import "errors"

// Entrypoint is the entry point of the -compat image, which exists only for Linux.
func Entrypoint([]string) error { return errors.New("the entry point of the image runs only on Linux") }

// JoinServerUser does nothing, because it is for that image too.
func JoinServerUser() error { return nil }
