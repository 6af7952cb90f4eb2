//go:build unix

package testrun

import (
	"os/exec"
	"syscall"
)

// Isolate gives a command a process group of its own, all of which ends with the command's context, or when end is
// called after the command. Programs that run tests leave those behind otherwise, and they go on to use queues.
func Isolate(command *exec.Cmd) (end func()) {
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
	return func() {
		if command.Process != nil {
			_ = command.Cancel() // which finds no process if nothing is left
		}
	}
}
