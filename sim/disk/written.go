package disk

import (
	"bytes"
	"strings"
)

// Written has the bytes that programs have written to a disk.
type Written struct {
	// Snapshots is for the files of snapshots, Zeros for writes that only prepare a file, and Data for all others.
	Snapshots, Zeros, Data int64
}

// Written returns the bytes since the disk was made.
func (d *Disk) Written() Written { return d.total }

func (w *Written) add(file string, data []byte) {
	switch {
	case strings.Contains(file, ".snap"): // the segments of backlogs are in the same folder
		w.Snapshots += int64(len(data))
	case bytes.Count(data, []byte{0}) == len(data):
		w.Zeros += int64(len(data))
	default:
		w.Data += int64(len(data))
	}
}
