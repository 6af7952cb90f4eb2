//go:build !linux

package real

import "os"

// inherit does nothing: services with a user of their own are for Linux.
func inherit(*os.Root, string, string) error { return nil }

// syncData is the system's full fsync.
func syncData(f *os.File) error { return f.Sync() }

// extend makes a file longer.
func extend(f *os.File, from, to int64) error { return writeZeros(f, from, to) }

// direct always uses the page cache on these systems.
type direct struct{}

func (*direct) write(f *os.File, p []byte, offset int64) (int, error) { return f.WriteAt(p, offset) }
func (*direct) read(f *os.File, p []byte, offset int64) (int, error)  { return f.ReadAt(p, offset) }
func (*direct) close() error                                          { return nil }

// keepInPlace does nothing: only Linux has a flag against copy-on-write.
func keepInPlace(*os.File) error { return nil }
