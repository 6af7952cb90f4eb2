package slot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
)

// A replica that cannot read a segment (a batch of spilled messages) asks all members of the slot for the bytes that
// they can read. One intact copy is enough. If there is none, it combines the damaged copies, which are seldom damaged
// at the same bytes (backend/segmentstore/combine.go). A combination with the right checksum is as good as an intact
// copy.

// damagedSegment is the error for a segment of which no member has supplied an intact copy.
type damagedSegment struct {
	segment queue.Segment
	// copies are the damaged copies. Single messages may still be readable in them.
	copies [][]byte
	// possibleHolders are the hosts that may nevertheless have an intact copy.
	possibleHolders []possibleHolder
}

// Error says which segment is damaged, and which hosts may still have it.
func (d *damagedSegment) Error() string {
	id := d.segment.ID
	text := fmt.Sprintf("segment %d of %s is damaged or missing on all reachable hosts", id.Number, id.Partition)
	if len(d.possibleHolders) > 0 {
		text += ": " + strings.Join(d.describeHolders(), "; ")
	}
	return text
}

// Unwrap makes the error match segmentstore.ErrMissing.
func (*damagedSegment) Unwrap() error { return segmentstore.ErrMissing }

// confirmed reports whether every member has responded that it cannot read the segment at the moment. A possible holder
// has said so only if its state is copyWasIntact, which means that a restart may bring its copy back.
func (d *damagedSegment) confirmed() bool {
	for _, holder := range d.possibleHolders {
		if holder.state != copyWasIntact {
			return false
		}
	}
	return true
}

// describeHolders returns one sentence for each possible holder, for operators.
func (d *damagedSegment) describeHolders() (sentences []string) {
	for _, holder := range d.possibleHolders {
		sentences = append(sentences, holder.String())
	}
	return sentences
}

// damagedCopy is one member's copy of a segment, which may or may not turn out to be intact.
type damagedCopy struct {
	member replicas.MemberName
	// records has the length of the segment, but some bytes may be wrong. It is nil if the member can read nothing.
	records []byte
	state   copyState
}

// fetchSegment queries all members concurrently, including this one. It returns the records (the encoded bytes) of a
// segment as soon as one copy, or a combination of the copies so far, has the right checksum. The error is a
// *damagedSegment, unless ctx has ended or a member's disk hangs.
func (s *Slot) fetchSegment(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	members := s.members()
	responses := make(chan damagedCopy, len(members))
	for _, member := range members {
		query := func(context.Context) { responses <- s.queryDamagedCopy(ctx, member, segment) }
		if !s.tasks.Go("query a damaged segment", query) {
			return nil, context.Canceled
		}
	}

	damaged := &damagedSegment{segment: *segment}
	var hangErr error
	for range members {
		response := <-responses
		if response.state == copyDiskHangs {
			hangErr = fmt.Errorf("%s: %w", response.member.HostID(), segmentstore.ErrSlow)
		}
		if response.state != copyFinal { // the member may have more than it has sent (spill_status.go)
			holder := possibleHolder{hostID: response.member.HostID(), state: response.state}
			damaged.possibleHolders = append(damaged.possibleHolders, holder)
		}
		if response.records == nil {
			continue
		}
		if xxhash.Sum64(response.records) == segment.Sum {
			s.noteFetched(segment, response.member)
			return response.records, nil
		}
		damaged.copies = append(damaged.copies, response.records)
		if records, ok := segmentstore.Combine(segment, damaged.copies); ok {
			s.host.Log.Warn("stored messages are damaged on several hosts, and were reassembled from the intact parts",
				"slot", s.number, "partition", segment.ID.Partition.String(), "run", segment.ID.Number,
				"copies", len(damaged.copies))
			return records, nil
		}
	}

	if err := cmp.Or(ctx.Err(), hangErr); err != nil {
		return nil, err
	}
	// The responses have arrived in any order.
	slices.SortFunc(damaged.possibleHolders, func(a, b possibleHolder) int { return cmp.Compare(a.String(), b.String()) })
	return nil, damaged
}

// queryDamagedCopy returns a member's copy of a segment. The member may be this replica.
func (s *Slot) queryDamagedCopy(ctx context.Context, member replicas.MemberName, segment *queue.Segment) damagedCopy {
	if member == s.replica.Name() {
		records, state := s.localDamagedCopy(ctx, segment)
		return damagedCopy{member: member, records: records, state: state}
	}

	var w msgpack.Writer
	writeQueryKind(&w, damagedQuery)
	writeSegmentName(&w, segment)
	w.Bool(true) // only makes the array longer: its length tells the kinds of queries apart (spill_peers.go)
	response, queryErr := s.queryUnlessSilent(ctx, member, w.Body())
	state, records, decodeErr := decodeCopy(response)
	if queryErr != nil || decodeErr != nil {
		return damagedCopy{member: member, state: copyNoResponse}
	}
	if len(records) == 0 {
		records = nil
	}
	return damagedCopy{member: member, records: records, state: state}
}

// handleDamagedQuery encodes the response to a peer's queryDamagedCopy.
func (s *Slot) handleDamagedQuery(ctx context.Context, segment *queue.Segment) []byte {
	records, state := s.localDamagedCopy(ctx, segment)
	return encodeCopy(state, records)
}

// localDamagedCopy returns the bytes of a segment that this host can read, and whether it may still get an intact copy.
func (s *Slot) localDamagedCopy(ctx context.Context, segment *queue.Segment) ([]byte, copyState) {
	s.mu.Lock()
	records, inState := s.state.HasSegment(segment)
	if records == nil {
		records = s.state.RecentLogRecords(segment)
	}
	s.mu.Unlock()
	if records != nil { // still in memory
		return records, copyFinal
	}

	records, err := s.store.Await(ctx, segment) // reads and verifies it, and waits for a slow disk
	if err == nil {
		return records, copyFinal
	}
	if errors.Is(err, segmentstore.ErrSlow) {
		return nil, copyDiskHangs
	}

	records, wasIntact := s.store.ReadDamaged(segment)
	switch {
	case wasIntact:
		return records, copyWasIntact
	case !inState && !s.cannotInstallSnapshot():
		// The replica is behind, and may still create the segment from its Raft log. That is not so if it needs a snapshot
		// that it cannot install.
		return records, copyNotApplied
	}
	return records, copyFinal
}
