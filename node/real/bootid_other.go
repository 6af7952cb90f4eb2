//go:build !linux && !darwin

package real

// bootID returns "": the ID of the running kernel is not known.
func bootID() string { return "" }
