//go:build !unix

package testrun

import "os/exec"

// Isolate does nothing: this system has no process groups.
func Isolate(*exec.Cmd) (end func()) { return func() {} }
