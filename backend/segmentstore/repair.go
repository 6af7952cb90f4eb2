package segmentstore

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	"chasqui/backend/queue"
	"chasqui/node"
)

// repairBytes is about how much Repair stores at a time, and the size of the files that it makes.
const repairBytes = 4 << 20

// Repair gives a folder the segments that it lacks or cannot read, as far as the folder of another replica has them
// whole. They are durable on return. No host may run on either folder, and the other one does not change. The first
// Sweep removes the segments that are not needed.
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
	var found []queue.Segment
	size := 0
	for _, number := range slices.Sorted(maps.Keys(from.files)) {
		for _, id := range from.files[number].segments {
			at := from.locations[id]
			segment := queue.Segment{ID: id, Size: int(at.size), Sum: at.sum}
			// With another sum, the segment is of another state of its partition. The snapshot belongs to the own one.
			if own, has := to.locations[id]; at.file != number || has && own.sum != at.sum || to.Complete(segment) {
				continue
			}
			if segment.Records, err = from.Get(&segment); err != nil {
				continue // a further replica may have it
			}
			if found, size = append(found, segment), size+segment.Size; size < repairBytes {
				continue
			}
			if err := to.Put(found); err != nil {
				return err
			}
			found, size = nil, 0
		}
	}
	return to.Put(found)
}
