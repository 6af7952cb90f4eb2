package segmentkeeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
)

// A backlog on disk is reloaded in order. So a segment that is damaged on all hosts blocks the messages after it. An
// operator can give it up with "chasqui queue give-up". That loses its messages forever, so the leader first queries
// all members of the slot. It proposes the command only if each of them has just confirmed that
//
//   - it has applied the Raft entry that created the segment, and so must have stored it;
//   - its copy does not have the right checksum, not even in combination with the other copies;
//   - it has not had an intact copy since its process started. If it has, its Raft log may still have the messages, or
//     a restart may make the file readable again.

// lostPageTime is about how long one call of ListLost reads and repairs segments. It is far below the RPC's timeout,
// because the last segment of a page may wait for members that do not respond.
const lostPageTime = 3 * time.Second

var errPartitionMigrates = errors.New("the partition is migrating to another slot; try again when that has ended")

// ListLost returns a page of the lost segments of a partition, and of the message log that it owns. A segment is lost
// if no member has an intact copy. ListLost reads every segment, so it also finds damage that nobody has noticed yet. A
// segment that the members can still supply is repaired, and is not listed. ListLost fails on a follower.
//
// The segments come in the order of their numbers, starting above after. next is the value of after for the next page,
// or 0 if there is none.
func (k *Keeper) ListLost(ctx context.Context, id queue.PartitionID, after uint64) (lost []backend.LostSegment,
	next uint64, err error) {
	lists, salvage, err := k.currentSegments(ctx, id)
	if err != nil {
		return nil, 0, err
	}
	var segments []queue.LinkedSegment
	for segment := range lists.Linked() {
		if lostNumber(segment.ID) > after {
			segments = append(segments, segment)
		}
	}
	// A segment refers only to bodies in segments with lower numbers. So it is known whether those are lost by the time
	// that its messages are counted.
	slices.SortFunc(segments, func(a, b queue.LinkedSegment) int {
		return cmp.Compare(lostNumber(a.ID), lostNumber(b.ID))
	})

	began := k.host.Clock.Now()
	for i := range segments {
		if i > 0 && (len(lost) == backend.LostPageMax || node.Since(k.host.Clock, began) >= lostPageTime) {
			return lost, lostNumber(segments[i-1].ID), nil
		}
		description, err := k.describeLost(ctx, salvage, &segments[i])
		if err != nil {
			return nil, 0, err
		}
		if description != nil {
			description.Found = nil
			lost = append(lost, *description)
		}
	}
	return lost, 0, nil
}

// SalvageLost describes one segment that ListLost has returned, with its readable messages. The result is empty if the
// segment is not lost. SalvageLost fails on a follower.
func (k *Keeper) SalvageLost(ctx context.Context, id queue.PartitionID, number uint64) ([]backend.LostSegment, error) {
	lists, salvage, err := k.currentSegments(ctx, id)
	segment := findSegment(lists, number)
	if err != nil || segment == nil {
		return nil, err
	}
	description, err := k.describeLost(ctx, salvage, segment)
	if description == nil {
		return nil, err
	}
	return []backend.LostSegment{*description}, nil
}

// currentSegments is a linearizable read of the segments of a partition and its message log. salvage is a copy of the
// partition, with which damaged segments can be decoded. There are no segments if the slot lacks the partition.
func (k *Keeper) currentSegments(ctx context.Context, id queue.PartitionID) (lists queue.SegmentLists,
	salvage queue.Salvage, err error) {
	if err := k.replica.ReadBarrier(ctx); err != nil {
		return nil, salvage, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	lists, migrating := k.state.SegmentsOf(id)
	if migrating {
		return nil, salvage, errPartitionMigrates
	}
	salvage, _ = k.state.Salvage(id)
	return lists, salvage, nil
}

// lostNumber returns the number by which operators name a segment of a partition.
func lostNumber(id queue.SegmentID) uint64 {
	if id.OfLog() {
		return id.Number | backend.LogSegmentBit
	}
	return id.Number
}

// findSegment returns the segment with a lostNumber, or nil.
func findSegment(lists queue.SegmentLists, number uint64) *queue.LinkedSegment {
	for segment := range lists.Linked() {
		if lostNumber(segment.ID) == number {
			return &segment
		}
	}
	return nil
}

// describeLost describes a segment, with its readable messages. It returns nil if the segment is not lost.
func (k *Keeper) describeLost(ctx context.Context, salvage queue.Salvage,
	segment *queue.LinkedSegment) (*backend.LostSegment, error) {
	damaged, err := k.recoverSegment(ctx, &segment.Segment)
	if damaged == nil {
		return nil, err
	}
	var readable []queue.Peeked
	if len(damaged.copies) > 0 {
		readable = k.readableMessages(ctx, salvage, &segment.Segment, damaged.copies)
	}
	return &backend.LostSegment{
		Segment: lostNumber(segment.ID), Messages: segment.MessagesWithBodies(k.hasBodies), OldestMs: segment.OldestMs,
		NewestMs: segment.NewestMs, Readable: len(readable), PossibleHolders: damaged.describeHolders(), Found: readable,
	}, nil
}

// readableMessages returns the messages that can still be read, with their bodies, from damaged copies of a segment.
func (k *Keeper) readableMessages(ctx context.Context, salvage queue.Salvage, segment *queue.Segment,
	copies [][]byte) []queue.Peeked {
	if segment.IsBodySegment() { // it stores the bodies of messages whose other fields are elsewhere
		read := func(other *queue.Segment) ([]byte, error) { return k.Read(ctx, other) }
		return salvage.ReadableBodies(segment, copies, read)
	}
	// These messages may refer to bodies in other segments, and the damage may be in such a reference.
	messages := salvage.Readable(segment, copies)
	if err := k.ReadBodies(ctx, segmentstore.LackingBodies(messages)); err != nil {
		return segmentstore.OnlyWithBodies(messages) // leaves out those whose bodies could not be read
	}
	return messages
}

// recoverSegment makes sure that this host can read a segment. If necessary, it fetches the segment from the other
// members, and writes it to disk. If they cannot supply an intact copy, it returns their damaged copies, and no error.
// It returns nil if the state has dropped the segment meanwhile.
func (k *Keeper) recoverSegment(ctx context.Context, segment *queue.Segment) (*DamagedError, error) {
	if _, err := k.ReadLocal(segment); err == nil || !k.stillNeeds(segment) {
		return nil, nil
	}
	records, err := k.Fetch(ctx, segment)
	if damaged, ok := errors.AsType[*DamagedError](err); ok {
		return damaged, nil
	}
	if err != nil {
		return nil, err
	}
	intact := *segment
	intact.Records = records
	return nil, k.put([]queue.Segment{intact})
}

// GiveUp discards the segment with the given number, so that its partition can continue without it. operator is who has
// requested that, for the server log. GiveUp fails on a follower.
//
// It returns how many messages are lost. If the segment must not be given up, refusal says why. If the segment is gone,
// is readable or could be repaired, GiveUp discards nothing and returns zero values.
func (k *Keeper) GiveUp(ctx context.Context, id queue.PartitionID, number uint64,
	operator string) (messages int, refusal string, err error) {
	lists, _, err := k.currentSegments(ctx, id)
	segment := findSegment(lists, number)
	if err != nil || segment == nil {
		return 0, "", err
	}
	damaged, err := k.recoverSegment(ctx, &segment.Segment)
	if err != nil || damaged == nil {
		return 0, "", err
	}
	if len(damaged.possibleHolders) > 0 {
		return 0, "hosts may still have it: " + strings.Join(damaged.describeHolders(), "; "), nil
	}
	// Those of its messages whose bodies were given up before have been counted then.
	countedBefore := segment.Messages - segment.MessagesWithBodies(func(id queue.SegmentID) bool {
		_, exists := k.bodySegment(id)
		return exists
	})

	payload := &queue.GiveUp{Segment: segment.ID.Number, Sum: segment.Sum}
	command := queue.Command{Partition: id, Kind: queue.KindGiveUp, GiveUp: payload}
	applied, err := k.replica.Propose(ctx, command.Encode())
	if err != nil {
		return 0, "", err
	}
	result := applied.(*queue.Result)
	if result.Code != queue.OK {
		return 0, fmt.Sprintf("the slot rejected it: %v", result.Code), nil
	}

	messages = max(0, result.GivenUp-countedBefore)
	k.noteGivenUp(segment.ID)
	account, name := k.queueOf(id)
	k.host.Log.Warn("an operator gave up messages that no host can read", "operator", operator, "slot", k.number,
		"account", account, "queue", name, "partition", segment.ID.Partition.String(), "run", segment.ID.Number,
		"messages", messages, "from", formatTime(segment.OldestMs), "to", formatTime(segment.NewestMs))
	return messages, "", nil
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
