//go:build darwin || dragonfly || freebsd

package real

import "golang.org/x/sys/unix"

// statFree returns the bytes that a user other than root can still write.
func statFree(fd int) (int64, error) {
	var stat unix.Statfs_t
	err := unix.Fstatfs(fd, &stat)
	return int64(stat.Bavail) * int64(stat.Bsize), err
}
