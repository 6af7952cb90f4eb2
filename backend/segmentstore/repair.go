package segmentstore

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	"chasqui/backend/queue"
	"chasqui/node"
)

// After a disaster, an operator can repair the data directory of a stopped host from that of another replica. This file
// does so for the segments, which are batches of messages outside the Raft log. Running hosts repair each other over
// the network instead (package segmentkeeper).

// repairBytes is about how much Repair stores at a time, and the size of the files that it makes.
const repairBytes = 4 << 20

// Repair copies segments from the store in otherDir on the host other to the store in dir on host. It copies those that
// dir lacks or cannot read, and that are intact in otherDir. They are durable on return, and otherDir does not change.
// No running replica may use either directory.
//
// Repair does not know which segments the replica needs. Its first Sweep removes the others.
func Repair(host node.Host, dir string, other node.Host, otherDir string) error {
	if _, err := other.Disk.List(otherDir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	from, err := Open(other, otherDir, 0)
	if err != nil {
		return err
	}
	to, err := Open(host, dir, repairBytes)
	if err != nil {
		return err
	}
	defer to.Close()

	var batch []queue.Segment
	batchBytes := 0
	for _, number := range slices.Sorted(maps.Keys(from.files)) {
		for _, id := range from.files[number].segments {
			at := from.locations[id]
			segment := queue.Segment{ID: id, Size: int(at.size), Sum: at.sum}
			if at.file != number {
				continue // a newer file has the segment too
			}
			// The same ID with another checksum comes from another history of the partition. The target must keep its own
			// segment, because its snapshot refers to that one.
			own, has := to.locations[id]
			conflicts := has && own.sum != at.sum
			if conflicts || to.Complete(segment) {
				continue
			}
			segment.Records, err = from.Get(&segment)
			if err != nil {
				continue // a third replica may have it
			}

			batch = append(batch, segment)
			batchBytes += segment.Size
			if batchBytes >= repairBytes {
				if err := to.Put(batch); err != nil {
					return err
				}
				batch = nil
				batchBytes = 0
			}
		}
	}
	return to.Put(batch)
}
