package segmentkeeper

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

// A replica that cannot read a segment asks all members of the slot for the bytes that they can read. One intact copy
// is enough. If there is none, it combines the damaged copies, which are seldom damaged at the same bytes
// (backend/segmentstore/combine.go). A combination with the right checksum is as good as an intact copy.

// DamagedError is the error for a segment of which no member has supplied an intact copy.
type DamagedError struct {
	Segment queue.Segment
	// copies are the damaged copies. Single messages may still be readable in them.
	copies [][]byte
	// possibleHolders are the hosts that may nevertheless have an intact copy.
	possibleHolders []possibleHolder
}

// Error says which segment is damaged, and which hosts may still have it.
func (d *DamagedError) Error() string {
	id := d.Segment.ID
	text := fmt.Sprintf("segment %d of %s is damaged or missing on all reachable hosts", id.Number, id.Partition)
	if len(d.possibleHolders) > 0 {
		text += ": " + strings.Join(d.describeHolders(), "; ")
	}
	return text
}

// Unwrap makes the error match segmentstore.ErrMissing.
func (*DamagedError) Unwrap() error { return segmentstore.ErrMissing }

// Confirmed reports whether every member has responded that it cannot read the segment at the moment. A possible holder
// has said so only if its state is copyWasIntact, which means that a restart may bring its copy back.
func (d *DamagedError) Confirmed() bool {
	return !slices.ContainsFunc(d.possibleHolders, func(h possibleHolder) bool { return h.state != copyWasIntact })
}

// describeHolders returns one sentence for each possible holder, for operators.
func (d *DamagedError) describeHolders() (sentences []string) {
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

// Fetch queries all members concurrently, including this one. It returns the records of a segment as soon as one copy,
// or a combination of the copies so far, has the right checksum. The error is a *DamagedError, unless ctx has ended or
// a member's disk hangs.
func (k *Keeper) Fetch(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	members := k.members()
	responses := make(chan damagedCopy, len(members))
	for _, member := range members {
		query := func(context.Context) { responses <- k.queryDamagedCopy(ctx, member, segment) }
		if !k.tasks.Go("query a damaged segment", query) {
			return nil, context.Canceled
		}
	}

	damaged := &DamagedError{Segment: *segment}
	var hangErr error
	for range members {
		response := <-responses
		if response.state == copyDiskHangs {
			hangErr = fmt.Errorf("%s: %w", response.member.HostID(), segmentstore.ErrSlow)
		}
		if response.state != copyFinal { // the member may have more than it has sent (status.go)
			holder := possibleHolder{hostID: response.member.HostID(), state: response.state}
			damaged.possibleHolders = append(damaged.possibleHolders, holder)
		}
		if response.records == nil {
			continue
		}
		if xxhash.Sum64(response.records) == segment.Sum {
			k.noteFetched(segment, response.member)
			return response.records, nil
		}
		damaged.copies = append(damaged.copies, response.records)
		if records, ok := segmentstore.Combine(segment, damaged.copies); ok {
			k.host.Log.Warn("stored messages are damaged on several hosts, and were reassembled from the intact parts",
				"slot", k.number, "partition", segment.ID.Partition.String(), "run", segment.ID.Number,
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
func (k *Keeper) queryDamagedCopy(ctx context.Context, member replicas.MemberName, segment *queue.Segment) damagedCopy {
	if member == k.replica.Name() {
		records, state := k.localDamagedCopy(ctx, segment)
		return damagedCopy{member: member, records: records, state: state}
	}

	var w msgpack.Writer
	writeQueryKind(&w, damagedQuery)
	writeSegmentName(&w, segment)
	w.Bool(true) // only makes the array longer: its length tells the kinds of queries apart (peers.go)
	response, queryErr := k.queryUnlessSilent(ctx, member, w.Body())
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
func (k *Keeper) handleDamagedQuery(ctx context.Context, segment *queue.Segment) []byte {
	records, state := k.localDamagedCopy(ctx, segment)
	return encodeCopy(state, records)
}

// localDamagedCopy returns the bytes of a segment that this host can read, and whether it may still get an intact copy.
func (k *Keeper) localDamagedCopy(ctx context.Context, segment *queue.Segment) ([]byte, copyState) {
	k.mu.Lock()
	records, inState := k.state.HasSegment(segment)
	if records == nil {
		records = k.state.RecentLogRecords(segment)
	}
	k.mu.Unlock()
	if records != nil { // still in memory
		return records, copyFinal
	}

	records, err := k.store.Await(ctx, segment) // reads and verifies it, and waits for a slow disk
	if err == nil {
		return records, copyFinal
	}
	if errors.Is(err, segmentstore.ErrSlow) {
		return nil, copyDiskHangs
	}

	records, wasIntact := k.store.ReadDamaged(segment)
	switch {
	case wasIntact:
		return records, copyWasIntact
	case !inState && !k.cannotInstallSnapshot():
		// The replica is behind, and may still create the segment from its Raft log. That is not so if it needs a snapshot
		// that it cannot install.
		return records, copyNotApplied
	}
	return records, copyFinal
}
