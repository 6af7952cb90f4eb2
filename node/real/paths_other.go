//go:build !unix

package real

// SameFileSystem returns false, because this system has no device numbers.
func SameFileSystem(_, _ string) bool { return false }
