//go:build !unix

package cpu

// QuietMonitor does nothing: this system cannot replace the program of a process.
func QuietMonitor() {}
