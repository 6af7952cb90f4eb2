package segmentkeeper

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/replicas"
)

// The copier fetches many segments from the other replicas of a slot, and writes them to this host's disk. It is used
// before a snapshot is installed (install.go), and for repairs (repair.go). It requests a window of segments
// concurrently, and meanwhile writes those of earlier windows.

const (
	// The copier must not starve Raft of network bandwidth, so the first window has one segment. If a window arrives
	// within windowTime, the next one is twice as large, and otherwise half as large. A window has at most windowMax
	// segments and windowBytesMax bytes.
	windowTime     = 100 * time.Millisecond
	windowMax      = 64
	windowBytesMax = 4 << 20
	// turnBytes is how much a slot copies before other slots of its host get a turn.
	turnBytes = 64 << 20
	// busyPutBytes is how many bytes share one fsync on a busy host, so that the fsyncs of the Raft log wait only briefly.
	busyPutBytes = 400 << 10
	// If all copies of a segment are damaged, their intact parts may be combined (damaged.go). That is expensive, so
	// the copier stops trying it once combinesMax segments could not be supplied.
	combinesMax = 64
)

// unavailableSegment is a segment that no member has supplied.
type unavailableSegment struct {
	segment queue.Segment
	err     error
	// allResponded is true if every member has responded, so that waiting for another member will not help.
	allResponded bool
}

// copier is the state of one call of copySegments.
type copier struct {
	*Keeper
	leader      replicas.MemberName   // "" if this replica leads, or knows no leader
	others      []replicas.MemberName // all members except the leader and this replica
	preferred   atomic.Int64          // the index in others of the member that last supplied a segment; it is asked first
	unavailable []unavailableSegment
	window      int // how many segments to request at once
	onFetched   func(*queue.Segment, replicas.MemberName)
}

// copySegments fetches and writes the given segments. It skips those that are already on disk, and those that the
// leader has dropped. leader may be "". It returns the segments that no member has supplied. An error means that the
// leader does not respond, or that a disk has failed or is full.
//
// onFetched is called, concurrently, for each segment that a member supplies. progress is called from time to time with
// the number of bytes that were processed since its previous call.
func (k *Keeper) copySegments(ctx context.Context, leader replicas.MemberName, segments []queue.Segment,
	onFetched func(*queue.Segment, replicas.MemberName), progress func(bytes int64)) ([]unavailableSegment, error) {
	c := &copier{Keeper: k, leader: leader, others: k.members(), window: 1, onFetched: onFetched}
	// A new replica knows no members, and a lagging one may know only former members. So ask the leader too.
	if leader != "" && len(segments) > 0 {
		if voters, err := k.queryVoters(ctx, leader); err == nil {
			c.others = append(c.others, voters...)
		}
	}
	slices.Sort(c.others)
	c.others = slices.DeleteFunc(slices.Compact(c.others), func(name replicas.MemberName) bool {
		return name == leader || name == k.replica.Name()
	})

	for len(segments) > 0 {
		n := countFitting(segments, turnBytes)
		// InTurn lets only a few slots of this host copy at a time.
		if err := k.replicas.InTurn(ctx, func() error { return c.copy(ctx, segments[:n]) }); err != nil {
			return nil, err
		}
		progress(sizeOf(segments[:n]))
		segments = segments[n:]
	}
	return c.unavailable, nil
}

// copy fetches segments window by window, and writes them in batches.
func (c *copier) copy(ctx context.Context, segments []queue.Segment) error {
	var fetched []queue.Segment // in memory, and not written yet
	for len(segments) > 0 {
		n := countFitting(segments[:min(c.window, len(segments))], windowBytesMax)
		var toWrite []queue.Segment
		if sizeOf(fetched) >= storeBatchBytes {
			toWrite = fetched
			fetched = nil
		}

		// Write the previous batch and fetch the next window at the same time.
		var fetchErr, writeErr error
		write := func() { writeErr = c.writeSegments(toWrite) }
		fetch := func() {
			began := c.host.Clock.Now()
			fetched, fetchErr = c.fetchAll(ctx, fetched, segments[:n])
			c.adjustWindow(n, node.Since(c.host.Clock, began))
		}
		steps := []func(){write, fetch}
		c.tasks.Each("copy stored messages", len(steps), func(i int) { steps[i]() }) // concurrently; waits for both

		if err := cmp.Or(ctx.Err(), writeErr); err != nil {
			return err
		}
		if fetchErr != nil {
			return errors.Join(fetchErr, c.writeSegments(fetched)) // keep the segments that have arrived
		}
		segments = segments[n:]
	}
	return c.writeSegments(fetched)
}

// adjustWindow sets the size of the next window, given how long the last n segments took to arrive.
func (c *copier) adjustWindow(n int, took time.Duration) {
	if took > windowTime {
		c.window = max(1, n/2)
	} else {
		// The last request may have had far fewer segments than c.window allows. That is no reason to shrink c.window.
		c.window = min(max(c.window, 2*n), windowMax)
	}
}

// writeSegments writes segments, in small batches if clients keep the disk busy. In measurements, neither pauses
// between the batches nor smaller windows improved the clients' latency further.
func (c *copier) writeSegments(segments []queue.Segment) error {
	for len(segments) > 0 {
		n := len(segments)
		if c.replicas.Busy() {
			n = countFitting(segments, busyPutBytes)
		}
		// A copy can fill the disk between two periodic measurements, so the free space is checked here. The host's reserve
		// (Space.Needed) must remain free, because repacking files needs it.
		free, err := c.host.Disk.Free()
		if err != nil {
			return err
		}
		if free < c.replicas.Space().Needed {
			return node.ErrDiskFull
		}
		if err := c.put(segments[:n]); err != nil {
			return err
		}
		segments = segments[n:]
	}
	return nil
}

// fetchAll requests segments concurrently, unless they are already on disk. It appends those that arrive to fetched,
// and adds those that no member has to c.unavailable. It returns the first error.
func (c *copier) fetchAll(ctx context.Context, fetched, segments []queue.Segment) ([]queue.Segment, error) {
	segments = slices.Clone(segments)
	unavailable := make([]*unavailableSegment, len(segments))
	errs := make([]error, len(segments))
	c.tasks.Each("fetch stored messages", len(segments), func(i int) {
		if !c.store.Complete(segments[i]) {
			outcome := c.fetchOrCombine(ctx, segments[i])
			segments[i].Records = outcome.records
			unavailable[i] = outcome.unavailable
			errs[i] = outcome.err
		}
	})
	for i := range segments {
		if unavailable[i] != nil {
			c.unavailable = append(c.unavailable, *unavailable[i])
		} else if segments[i].Records != nil {
			fetched = append(fetched, segments[i])
		}
	}
	return fetched, cmp.Or(errs...)
}

// fetchOutcome is the result of fetchOrCombine. At most one field is set. None is set if the leader has dropped the
// segment, so that it is not needed.
type fetchOutcome struct {
	records     []byte              // the encoded bytes of the segment
	unavailable *unavailableSegment // no member has supplied it
	err         error
}

// fetchOrCombine gets one segment. It asks the leader, then each other member, and finally tries to combine their
// damaged copies.
func (c *copier) fetchOrCombine(ctx context.Context, segment queue.Segment) fetchOutcome {
	var leaderErr error // set if the leader has not responded
	if c.leader != "" {
		records, err := c.queryRecords(ctx, c.leader, &segment)
		if records != nil {
			c.onFetched(&segment, c.leader)
		}
		if err == nil {
			return fetchOutcome{records: records} // records is nil if the leader has dropped the segment
		}
		// A rejection means that the member has responded, but cannot supply the segment.
		if !isRejection(err) {
			leaderErr = err
		}
	}

	records, allResponded := c.fetchFromOthers(ctx, &segment)
	if records != nil {
		return fetchOutcome{records: records}
	}
	if leaderErr != nil {
		return fetchOutcome{err: leaderErr} // only the leader can say that the segment is still needed
	}

	missing := &unavailableSegment{segment: segment, err: segmentstore.ErrMissing, allResponded: allResponded}
	if len(c.unavailable) < combinesMax {
		// As a last resort, Fetch asks the members for their damaged copies, and tries to combine them.
		records, err := c.Fetch(ctx, &segment)
		if !errors.Is(err, segmentstore.ErrMissing) {
			return fetchOutcome{records: records, err: err}
		}
		missing.err = err
	}
	return fetchOutcome{unavailable: missing}
}

// fetchFromOthers asks the members in c.others for a segment, one after the other. If none supplies it, records is nil,
// and allResponded says whether all of them have responded.
func (c *copier) fetchFromOthers(ctx context.Context, segment *queue.Segment) (records []byte, allResponded bool) {
	allResponded = true
	first := int(c.preferred.Load())
	for i := range c.others {
		at := (first + i) % len(c.others)
		records, err := c.queryRecords(ctx, c.others[at], segment)
		if records != nil {
			c.preferred.Store(int64(at))
			c.onFetched(segment, c.others[at])
			return records, allResponded
		}
		if err != nil && !isRejection(err) {
			allResponded = false
		}
	}
	return nil, allResponded
}

// countFitting returns how many of the first segments fit into the given number of bytes. It always counts the first
// segment, even if that is too large.
func countFitting(segments []queue.Segment, bytes int) int {
	for i := range segments {
		bytes -= segments[i].Size
		if bytes < 0 {
			return max(1, i)
		}
	}
	return len(segments)
}

func sizeOf(segments []queue.Segment) (bytes int64) {
	for i := range segments {
		bytes += int64(segments[i].Size)
	}
	return bytes
}
