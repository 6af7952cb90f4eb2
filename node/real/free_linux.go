package real

import (
	"cmp"
	"math"

	"golang.org/x/sys/unix"
)

// statFree returns the bytes that a user other than root can still write.
func statFree(fd int) (int64, error) {
	var stat unix.Statfs_t
	err := unix.Fstatfs(fd, &stat)
	return availableBytes(&stat), err
}

// availableBytes counts in fragments, as statvfs does. Bsize is only the size that suits transfers best: 1 MiB with
// virtiofs, where a fragment has 4 KiB.
func availableBytes(stat *unix.Statfs_t) int64 {
	return int64(stat.Bavail) * int64(cmp.Or(stat.Frsize, stat.Bsize))
}

// FreeInodes implements node.InodeDisk. Free reports the errors of the same calls.
func (d *disk) FreeInodes() (free int64, ok bool) {
	stat, err := d.statFileSystem()
	return int64(min(stat.Ffree, math.MaxInt64)), err == nil && stat.Files != 0 // btrfs has no count
}

// Used implements node.SharedDisk. Free reports the errors of the same calls.
func (d *disk) Used() (bytes int64, ok bool) {
	stat, err := d.statFileSystem()
	return int64(stat.Blocks-stat.Bfree) * int64(cmp.Or(stat.Frsize, stat.Bsize)), err == nil
}

func (d *disk) statFileSystem() (stat unix.Statfs_t, err error) {
	folder, err := d.openOnly(".")
	if err != nil {
		return stat, err
	}
	defer folder.Close()
	err = onDescriptor(folder, func(fd int) error { return unix.Fstatfs(fd, &stat) })
	return stat, err
}
