package real

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// btrfs writes every change to new blocks, so the room that a host has reserved in its files is of no use on a full
// disk. A file with the flag NOCOW (chattr +C) is overwritten in place, except for the first time after a snapshot of
// the file system. Only an empty file can get the flag. btrfs keeps no checksums of such a file, but journals,
// snapshots and segments have their own.

// noCopyOnWrite is FS_NOCOW_FL of linux/fs.h.
const noCopyOnWrite = 0x00800000

// copiesOnWrite reports whether a file is on btrfs and lacks the flag. It also returns the file's flags.
func copiesOnWrite(f *os.File) (copies bool, flags uint32, err error) {
	err = onDescriptor(f, func(fd int) (err error) {
		var stat unix.Statfs_t
		if err := unix.Fstatfs(fd, &stat); err != nil || uint32(stat.Type) != unix.BTRFS_SUPER_MAGIC {
			return err
		}
		flags, err = unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS)
		copies = err == nil && flags&noCopyOnWrite == 0
		return err
	})
	return copies, flags, err
}

// keepInPlace gives an empty file the flag, if its file system has it.
func keepInPlace(f *os.File) error {
	copies, flags, err := copiesOnWrite(f)
	if !copies {
		return err
	}
	const compression = 0x4 | 0x400 // FS_COMPR_FL and FS_NOCOMP_FL, beside which btrfs refuses the flag
	return onDescriptor(f, func(fd int) error {
		if err := unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, int(flags&^compression)); err != nil {
			return err
		}
		return unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, int(flags&^compression|noCopyOnWrite))
	})
}

// KeepInPlace implements node.CopyingDisk.
func (d *disk) KeepInPlace(name string) (err error) {
	old, err := d.openOnly(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	if copies, _, err := copiesOnWrite(old); !copies {
		return err
	}
	temporary := name + ".tmp"
	if err := d.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	made, err := d.root.OpenFile(temporary, os.O_RDWR|os.O_CREATE|os.O_EXCL, fileMode)
	if err != nil {
		return translate(err)
	}
	if err = keepInPlace(made); err == nil {
		_, err = io.Copy(io.NewOffsetWriter(made, 0), old) // a copy from file to file could share the blocks
	}
	if err = errors.Join(err, made.Sync(), made.Close()); err == nil {
		err = d.Rename(temporary, name)
	}
	if err != nil {
		return errors.Join(translate(err), d.Remove(temporary))
	}
	return nil
}
