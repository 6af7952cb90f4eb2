package disk

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/cespare/xxhash/v2"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
)

// runCopy is a run of messages as one disk has it.
type runCopy struct {
	disk int
	file string
	segmentstore.Stored
}

// rotCopiesMin is how many copies a run must have to rot. Another fault may destroy one disk, and only two
// damaged copies together have every byte.
const rotCopiesMin = 3

// RotRuns damages the latest runs of messages that several disks have (package backend/segmentstore), at most so many:
// one byte in each copy. No two copies are damaged at the same byte, and none twice. It returns the damage to each
// disk.
func RotRuns(rng *rand.Rand, disks []*Disk, most int) [][]Damage {
	damages := make([][]Damage, len(disks))
	for _, copies := range runsOf(disks) {
		damaged := func(c runCopy) bool { return disks[c.disk].isDamaged(&c) }
		if len(copies) < rotCopiesMin || copies[0].Size < len(copies) || slices.ContainsFunc(copies, damaged) {
			continue
		}
		if most--; most < 0 {
			break
		}
		for i, c := range copies {
			share := c.Size / len(copies)
			offset := c.Offset + int64(i*share+rng.IntN(share))
			content, err := disks[c.disk].stored.Contents(c.file)
			if err != nil || offset >= int64(len(content)) {
				continue // a crash has torn it
			}
			damage := Damage{Kind: DamageRot, File: c.file, Offset: offset, Length: 1}
			disks[c.disk].overwrite(damage, []byte{content[offset] ^ byte(1+rng.IntN(255))})
			damages[c.disk] = append(damages[c.disk], damage)
		}
	}
	return damages
}

// runsOf returns the copies of each run, the latest runs first.
func runsOf(disks []*Disk) [][]runCopy {
	type key struct {
		run queue.SegmentID
		sum uint64
	}
	found := map[key][]runCopy{}
	for i, d := range disks {
		for _, file := range d.stored.Files() {
			if !segmentstore.IsFile(file.Name) {
				continue
			}
			runs, err := segmentstore.List(d.stored, file.Name)
			if err != nil {
				continue // it is damaged already
			}
			for _, run := range runs {
				found[key{run.Segment, run.Sum}] = append(found[key{run.Segment, run.Sum}], runCopy{i, file.Name, run})
			}
		}
	}
	runs := slices.SortedFunc(maps.Values(found), func(a, b []runCopy) int {
		first, second := &a[0], &b[0]
		return cmp.Or(cmp.Compare(second.Segment.Number, first.Segment.Number),
			first.Segment.Partition.Compare(second.Segment.Partition), cmp.Compare(first.Sum, second.Sum))
	})
	return runs
}

// isWhole reports whether a copy has the bytes that were written. A crash may have torn it.
func (c *runCopy) isWhole(d *Disk) bool {
	content, end := d.content(c.file), c.Offset+int64(c.Size)
	return c.Size > 0 && end <= int64(len(content)) && xxhash.Sum64(content[c.Offset:end]) == c.Sum
}

// isDamaged reports whether a byte of a copy is damaged.
func (d *Disk) isDamaged(c *runCopy) bool {
	return slices.ContainsFunc(d.damages, func(damage Damage) bool {
		return damage.File == c.file && damage.Offset < c.Offset+int64(c.Size) && damage.Offset+damage.Length > c.Offset
	})
}

// RunsOf returns the numbers of the runs that some disks have of a queue, in order.
func RunsOf(disks []*Disk, queue uint64) (numbers []uint64) {
	for _, copies := range slices.Backward(runsOf(disks)) {
		if id := copies[0].Segment; id.Partition.Queue == queue {
			numbers = append(numbers, id.Number)
		}
	}
	return slices.Compact(numbers)
}

// RotRun flips the bits of mask in one byte of each copy that the disk has of a run. share is the part of the run
// before that byte, from 0 to below 1.
func (d *Disk) RotRun(queue, number uint64, share float64, mask byte) {
	for _, copies := range runsOf([]*Disk{d}) {
		for _, c := range copies {
			if c.Segment.Partition.Queue != queue || c.Segment.Number != number {
				continue
			}
			offset := c.Offset + int64(share*float64(c.Size))
			if content, err := d.stored.Contents(c.file); err == nil && offset < int64(len(content)) {
				d.overwrite(Damage{Kind: DamageRot, File: c.file, Offset: offset, Length: 1}, []byte{content[offset] ^ mask})
			}
		}
	}
}
