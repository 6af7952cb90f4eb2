package real

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"chasqui/node"
)

// file is an open file of the operating system.
type file struct {
	f      *os.File
	direct direct
	// denied is why the file is open only for reading, or nil. The system would blame a write on a bad file descriptor.
	denied error
}

// ReadAt reads len(p) bytes at offset, or fewer with an error.
func (f *file) ReadAt(p []byte, offset int64) (int, error) {
	return f.direct.read(f.f, p, offset)
}

// WriteAt writes p at offset. With an error, some of p may have been written.
func (f *file) WriteAt(p []byte, offset int64) (int, error) {
	if f.denied != nil {
		return 0, f.denied
	}
	n, err := f.direct.write(f.f, p, offset)
	return n, translate(err)
}

// Close closes the file without making anything durable.
func (f *file) Close() error { return errors.Join(f.direct.close(), f.f.Close()) }

// Size returns the length in bytes.
func (f *file) Size() (int64, error) {
	info, err := f.f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Truncate sets the length. Added bytes are allocated in the fastest way that the file system has.
func (f *file) Truncate(size int64) error {
	if f.denied != nil {
		return f.denied
	}
	now, err := f.Size()
	if err != nil {
		return err
	}
	if size > now {
		return translate(extend(f.f, now, size))
	}
	return translate(f.f.Truncate(size))
}

// writeZeros makes a file longer.
func writeZeros(f *os.File, from, to int64) error {
	zeros := make([]byte, min(zerosBytes, to-from))
	for from < to {
		n, err := f.WriteAt(zeros[:min(int64(len(zeros)), to-from)], from)
		if err != nil {
			return err
		}
		from += int64(n)
	}
	return nil
}

// Sync makes the bytes and the length durable.
func (f *file) Sync() error { return translate(syncData(f.f)) }

// translate turns errors of the operating system into those of package node, where callers need to tell them apart.
func translate(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", node.ErrDiskFull, err)
	}
	return err
}
