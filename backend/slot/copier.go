package slot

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

// One copier brings the segments of other members here, for installs (members.go) and for repairs (repair.go). It asks
// for a window of segments at once, and meanwhile stores those of the previous window.

const (
	// Raft shares the network with the copier. So the window begins with one segment, doubles while it arrives within
	// windowTime, and halves otherwise.
	windowTime                = 100 * time.Millisecond
	windowMax, windowBytesMax = 64, 4 << 20
	// combinesMax is after how many failures a copier stops to combine damaged copies, which is expensive.
	combinesMax = 64
)

// gap is a segment that no member has given.
type gap struct {
	segment queue.Segment
	err     error
	// everywhere says that all members have answered, so no copy is better than this copy.
	everywhere bool
}

type copier struct {
	*Slot
	leader replicas.MemberName // "" if no other member is known to lead
	others []replicas.MemberName
	first  atomic.Int64 // the place in others of the member that gave the latest segment
	gaps   []gap
}

// copySegments stores those segments that this host lacks, and that the leader has not dropped. It calls progress with
// the bytes that it has dealt with. An error means that the leader does not answer, or that the disk takes no more.
func (s *Slot) copySegments(
	ctx context.Context, leader replicas.MemberName, segments []queue.Segment, progress func(bytes int64),
) ([]gap, error) {
	c := &copier{Slot: s, leader: leader, others: s.members()}
	if leader != "" && len(segments) > 0 { // a new replica knows no members, and a lagging replica may know former ones
		if voters, err := s.askVoters(ctx, leader); err == nil {
			c.others = append(c.others, voters...)
		}
	}
	slices.Sort(c.others)
	c.others = slices.DeleteFunc(slices.Compact(c.others), func(name replicas.MemberName) bool {
		return name == leader || name == s.replica.Name()
	})
	var fetched []queue.Segment
	for window := 1; len(segments) > 0; {
		n := 1
		for n < min(window, len(segments)) && sizeOf(segments[:n+1]) <= windowBytesMax {
			n++
		}
		var due []queue.Segment
		if sizeOf(fetched) >= storedBytes {
			due, fetched = fetched, nil
		}
		var fetchErr, putErr error
		steps := []func(){func() { putErr = s.put(due) }, func() {
			began := s.host.Clock.Now()
			fetched, fetchErr = c.fetchAll(ctx, fetched, segments[:n])
			if window = min(2*n, windowMax); node.Since(s.host.Clock, began) > windowTime {
				window = max(1, n/2)
			}
		}}
		s.tasks.Each("copy stored messages", len(steps), func(i int) { steps[i]() })
		if err := cmp.Or(ctx.Err(), putErr); err != nil {
			return nil, err
		} else if fetchErr != nil {
			return nil, errors.Join(fetchErr, s.put(fetched))
		}
		progress(sizeOf(segments[:n]))
		segments = segments[n:]
	}
	return c.gaps, s.put(fetched)
}

func sizeOf(segments []queue.Segment) (bytes int64) {
	for i := range segments {
		bytes += int64(segments[i].Size)
	}
	return bytes
}

// fetchAll asks for segments concurrently, and appends those that arrive to fetched.
func (c *copier) fetchAll(ctx context.Context, fetched, segments []queue.Segment) ([]queue.Segment, error) {
	segments = slices.Clone(segments)
	gaps, failures := make([]*gap, len(segments)), make([]error, len(segments))
	c.tasks.Each("fetch stored messages", len(segments), func(i int) {
		if !c.store.Complete(segments[i]) {
			segments[i].Records, gaps[i], failures[i] = c.fetchOne(ctx, segments[i])
		}
	})
	for i := range segments {
		if gaps[i] != nil {
			c.gaps = append(c.gaps, *gaps[i])
		} else if segments[i].Records != nil {
			fetched = append(fetched, segments[i])
		}
	}
	return fetched, cmp.Or(failures...)
}

// fetchOne asks the leader, then each other member, and then combines what all have left. All results are nil if the
// leader has dropped the segment.
func (c *copier) fetchOne(ctx context.Context, segment queue.Segment) ([]byte, *gap, error) {
	var silence error
	if c.leader != "" {
		records, err := c.ask(ctx, c.leader, &segment)
		if err == nil {
			return records, nil, nil
		} else if !isRefusal(err) {
			silence = err
		}
	}
	left, first := &gap{segment: segment, err: segmentstore.ErrMissing, everywhere: true}, int(c.first.Load())
	for i := range c.others {
		at := (first + i) % len(c.others)
		records, err := c.ask(ctx, c.others[at], &segment)
		if records != nil {
			c.first.Store(int64(at))
			return records, nil, nil
		}
		left.everywhere = left.everywhere && (err == nil || isRefusal(err))
	}
	if silence != nil {
		return nil, nil, silence
	}
	if len(c.gaps) < combinesMax {
		records, err := c.fetch(ctx, &segment)
		if left.err = err; !errors.Is(err, segmentstore.ErrMissing) {
			return records, nil, err
		}
	}
	return nil, left, nil
}
