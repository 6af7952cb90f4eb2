//go:build unix

package real

import "syscall"

// SameFileSystem reports whether two paths are known to be on one file system. It is false if a path does not exist.
func SameFileSystem(a, b string) bool {
	var first, second syscall.Stat_t
	return syscall.Stat(a, &first) == nil && syscall.Stat(b, &second) == nil && first.Dev == second.Dev
}
