//go:build unix

package drill

import (
	"bytes"
	"sync/atomic"

	"chasqui/node"
)

// smallDisk reports the free space that a test has set.
type smallDisk struct {
	node.Disk
	free *atomic.Int64
}

func (s smallDisk) Free() (int64, error) { return s.free.Load(), nil }

// cachedDisk keeps its files in the page cache. It leaves out fsync and direct I/O, which take real time and much of a
// drill's CPU time. No drill loses power.
type cachedDisk struct{ node.Disk }

func (c cachedDisk) Create(name string) (node.File, error) { return cached(c.Disk.Create(name)) }

func (c cachedDisk) Open(name string) (node.File, error) { return cached(c.Disk.Open(name)) }

func (cachedDisk) SyncDir(string) error { return nil }

// cachedFile reads and writes the last byte separately, because a real file uses O_DIRECT for whole blocks.
type cachedFile struct{ node.File }

// blockBytes is the least length for which a real file uses O_DIRECT.
const blockBytes = 4096

func cached(file node.File, err error) (node.File, error) {
	if err != nil {
		return nil, err
	}
	return cachedFile{file}, nil
}

func (cachedFile) Sync() error { return nil }

func (c cachedFile) ReadAt(p []byte, offset int64) (int, error) {
	return unaligned(c.File.ReadAt, p, offset)
}

// WriteAt only extends the file if p appends zeros, with which a journal fills its segments in advance.
func (c cachedFile) WriteAt(p []byte, offset int64) (int, error) {
	if len(p) < blockBytes || bytes.Count(p, []byte{0}) < len(p) {
		return unaligned(c.File.WriteAt, p, offset)
	}
	size, err := c.Size()
	if err != nil {
		return 0, err
	}
	if offset < size {
		return unaligned(c.File.WriteAt, p, offset)
	}
	if err := c.Truncate(offset + int64(len(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// unaligned reads or writes p in parts of which none is a whole number of blocks.
func unaligned(transfer func([]byte, int64) (int, error), p []byte, offset int64) (int, error) {
	if len(p) == 0 || len(p)%blockBytes != 0 {
		return transfer(p, offset)
	}
	n, err := transfer(p[:len(p)-1], offset)
	if err != nil {
		return n, err
	}
	last, err := transfer(p[n:], offset+int64(n))
	return n + last, err
}
