//go:build unix

package real

import (
	"io/fs"
	"syscall"
)

// SameFileSystem reports whether two paths are known to be on one file system. It is false if a path does not exist.
func SameFileSystem(a, b string) bool {
	var first, second syscall.Stat_t
	return syscall.Stat(a, &first) == nil && syscall.Stat(b, &second) == nil && first.Dev == second.Dev
}

// ownerOf returns the ID of the user who owns a file.
func ownerOf(info fs.FileInfo) (user int, known bool) {
	stat, known := info.Sys().(*syscall.Stat_t)
	if !known {
		return 0, false
	}
	return int(stat.Uid), true
}
