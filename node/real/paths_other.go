//go:build !unix

package real

import "io/fs"

// SameFileSystem returns false, because this system has no device numbers.
func SameFileSystem(_, _ string) bool { return false }

// ownerOf knows no owner, because this system has no user IDs.
func ownerOf(fs.FileInfo) (user int, known bool) { return 0, false }
