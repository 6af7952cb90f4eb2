package real

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// inherit gives a file the owner and the rights of the one that it is about to replace. Only root can do that, and only
// root needs to: otherwise a service could not read its keyring any more after an administrator has changed it.
func inherit(root *os.Root, from, to string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	replaced, err := root.Lstat(to)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !replaced.Mode().IsRegular() {
		return nil
	}
	if err != nil {
		return err
	}
	owner := replaced.Sys().(*syscall.Stat_t)
	if err := root.Chown(from, int(owner.Uid), int(owner.Gid)); err != nil {
		return err
	}
	return root.Chmod(from, replaced.Mode().Perm())
}

// syncData calls fdatasync, which stores the bytes and only the metadata that is needed to read them back, such as the
// length. It costs half as much as fsync when a file is overwritten in place.
func syncData(f *os.File) error { return syncError(f, onDescriptor(f, fdatasync)) }

// syncError handles the result of fdatasync.
func syncError(f *os.File, err error) error {
	if err != nil {
		// Linux keeps pages that it could not write, and calls them clean. The next process would read them, and take
		// them for stored.
		if evictErr := onDescriptor(f, evict); evictErr != nil {
			err = errors.Join(err, evictErr)
		}
		return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

// evict removes the clean pages of a file from the page cache.
func evict(fd int) error { return unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) }

// extend makes a file longer. The added blocks are allocated and read as zeros, without being written.
func extend(f *os.File, from, to int64) error {
	err := onDescriptor(f, func(fd int) error { return fallocate(fd, 0, from, to-from) })
	if errors.Is(err, unix.EOPNOTSUPP) {
		return writeZeros(f, from, to)
	}
	if err != nil {
		return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
	}
	return nil
}

// directAlignment is what O_DIRECT asks of offset, length and memory on every block device in use.
const directAlignment = 4096

// direct reads and writes whole aligned blocks without the page cache (O_DIRECT). A journal or a snapshot is written
// once, and read only after a crash or for a follower that is far behind. A cached copy would cost a memory page per
// block, and push out pages that are in use. Besides, data that is read back for verification then really comes from
// the disk. Sync is still needed. Data that is not aligned goes through the page cache, and so does everything on a
// file system without O_DIRECT.
//
// Ordinary writes cost a leader a fifth of its processor time, for page faults and zeros.
type direct struct {
	once sync.Once
	file *os.File // nil if the file system has no O_DIRECT
}

// write writes p, directly if that is possible.
func (d *direct) write(f *os.File, p []byte, offset int64) (int, error) {
	if !d.fits(f, p, offset) {
		return f.WriteAt(p, offset)
	}
	n := 0
	err := onDescriptor(d.file, func(fd int) (err error) {
		n, err = pwrite(fd, p, offset)
		return err
	})
	switch {
	case err == nil && n < len(p), errors.Is(err, unix.EINVAL): // the rest after a short write is not aligned
		rest, err := f.WriteAt(p[n:], offset+int64(n))
		return n + rest, err
	case err != nil:
		return n, &os.PathError{Op: "write", Path: f.Name(), Err: err}
	}
	return n, nil
}

// read reads p, directly if that is possible.
func (d *direct) read(f *os.File, p []byte, offset int64) (int, error) {
	if !d.fits(f, p, offset) {
		return f.ReadAt(p, offset)
	}
	n, err := d.file.ReadAt(p, offset)
	if errors.Is(err, unix.EINVAL) { // refused because it is not aligned, such as the rest at the end of the file
		var rest int
		rest, err = f.ReadAt(p[n:], offset+int64(n))
		n += rest
	}
	return n, err
}

func (d *direct) fits(f *os.File, p []byte, offset int64) bool {
	if len(p) == 0 || len(p)%directAlignment != 0 || offset%directAlignment != 0 ||
		uintptr(unsafe.Pointer(unsafe.SliceData(p)))%directAlignment != 0 {
		return false
	}
	d.once.Do(func() { d.open(f) })
	return d.file != nil
}

// open opens the same file once more, by its descriptor: its name may have changed.
func (d *direct) open(f *os.File) {
	_ = onDescriptor(f, func(fd int) error {
		direct, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", fd), os.O_RDWR|unix.O_DIRECT, 0)
		if err == nil {
			d.file = direct
		}
		return nil
	})
}

func (d *direct) close() error {
	d.once.Do(func() {})
	if d.file == nil {
		return nil
	}
	return d.file.Close()
}
