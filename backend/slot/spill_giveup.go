package slot

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/health"
)

// A backlog on disk is reloaded in order. So a segment (a batch of messages) that is damaged on all hosts blocks the
// messages after it. An operator can give it up with "chasqui queue give-up". That loses its messages forever, so the
// leader first queries all members of the slot. It proposes the command only if each of them has just confirmed that
//
//   - it has applied the Raft entry that created the segment, and so must have stored it;
//   - its copy does not have the right checksum, not even in combination with the other copies;
//   - it has not had an intact copy since its process started. If it has, its Raft log may still have the messages, or
//     a restart may make the file readable again.

// LostSegments lists the lost segments of a partition, up to backend.LostMax of them. A segment is lost if no member
// has an intact copy. A segment that the members can still supply is repaired, and is not listed.
//
// Unless number is backend.AllSegments, LostSegments examines only the segment with that number, and the result
// includes its readable messages. LostSegments fails on a follower.
func (s *Slot) LostSegments(ctx context.Context, id queue.PartitionID, number uint64) ([]backend.LostSegment, error) {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return nil, err
	}
	s.mu.Lock()
	salvage, ok := s.state.Salvage(id) // a copy of the partition, with which damaged segments can be decoded
	s.mu.Unlock()
	if !ok { // the partition has never been used, or is migrating to another slot
		return nil, nil
	}

	var lost []backend.LostSegment
	for _, segment := range s.unreadableSegments(id, number) {
		damaged, err := s.recoverSegment(ctx, &segment)
		if err != nil {
			return nil, err
		}
		if damaged == nil { // repaired
			continue
		}
		readable := s.readableMessages(ctx, salvage, &segment, damaged.copies)
		description := backend.LostSegment{
			Segment: segment.ID.Number, Messages: segment.Messages, OldestMs: segment.OldestMs, NewestMs: segment.NewestMs,
			Readable: len(readable), PossibleHolders: damaged.describeHolders(),
		}
		if number != backend.AllSegments {
			description.Found = readable
		}
		lost = append(lost, description)
		if len(damaged.possibleHolders) > 0 { // hosts that have not made all three confirmations above
			break // each further segment could wait for the timeout of an unreachable host
		}
	}
	return lost, nil
}

// readableMessages returns the messages that can still be read, with their bodies, from damaged copies of a segment.
func (s *Slot) readableMessages(ctx context.Context, salvage queue.Salvage, segment *queue.Segment,
	copies [][]byte) []queue.Peeked {
	reader := s.newBodyReader(ctx)
	if segment.IsBodySegment() { // it stores the bodies of messages whose other fields are elsewhere
		return salvage.ReadableBodies(segment, copies, reader.readSegment)
	}
	// These messages may refer to bodies in other segments, and the damage may be in such a reference.
	messages := salvage.Readable(segment, copies)
	if err := reader.read(lackingBodies(messages)); err != nil {
		return onlyWithBodies(messages) // leaves out those whose bodies could not be read
	}
	return messages
}

// unreadableSegments returns up to backend.LostMax segments of a partition that this host cannot read. Unless number is
// backend.AllSegments, it considers only the segment with that number.
//
// Only one segment is really read: the one with that number, or else the first, for which consumers are waiting. For
// the others, the function relies on the damage that the store has found so far.
func (s *Slot) unreadableSegments(id queue.PartitionID, number uint64) (found []queue.Segment) {
	wantsOne := number != backend.AllSegments
	isFirst := true
	for segment := range s.stateSegments().All() {
		if segment.ID.Partition != id || (wantsOne && segment.ID.Number != number) {
			continue
		}
		var readable bool
		if isFirst || wantsOne {
			_, err := s.recordsOf(&segment)
			readable = err == nil
		} else {
			readable = !s.isMissing(&segment)
		}
		isFirst = false
		if readable {
			continue
		}
		found = append(found, segment)
		if len(found) == backend.LostMax {
			break
		}
	}
	return found
}

// recoverSegment fetches a segment from the other members, and writes it to disk. If they cannot supply an intact copy,
// it returns their damaged copies, and no error.
func (s *Slot) recoverSegment(ctx context.Context, segment *queue.Segment) (*damagedSegment, error) {
	records, err := s.fetchSegment(ctx, segment)
	var damaged *damagedSegment
	switch {
	case errors.As(err, &damaged):
		return damaged, nil
	case err != nil:
		return nil, err
	}
	intact := *segment
	intact.Records = records
	return nil, s.put([]queue.Segment{intact})
}

// GiveUp discards the segment with the given number, so that its partition can continue without it. operator is who has
// requested that, for the server log. GiveUp fails on a follower.
//
// It returns how many messages are lost. If the segment must not be given up, refusal says why. If the segment is gone,
// is readable or could be repaired, GiveUp discards nothing and returns zero values.
func (s *Slot) GiveUp(ctx context.Context, id queue.PartitionID, number uint64,
	operator string) (messages int, refusal string, err error) {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return 0, "", err
	}
	unreadable := s.unreadableSegments(id, number)
	if len(unreadable) == 0 {
		return 0, "", nil
	}
	segment := &unreadable[0]
	damaged, err := s.recoverSegment(ctx, segment)
	if err != nil || damaged == nil {
		return 0, "", err
	}
	if len(damaged.possibleHolders) > 0 {
		return 0, strings.Join(damaged.describeHolders(), "; "), nil
	}

	payload := &queue.GiveUp{Segment: segment.ID.Number, Sum: segment.Sum}
	command := queue.Command{Partition: id, Kind: queue.KindGiveUp, GiveUp: payload}
	applied, err := s.replica.Propose(ctx, command.Encode())
	if err != nil {
		return 0, "", err
	}
	result := applied.(*queue.Result)
	if result.Code != queue.OK {
		return 0, fmt.Sprintf("the slot rejected it: %v", result.Code), nil
	}

	account, name := s.QueueOf(id)
	s.host.Problems.Clear(health.MessagesMissing, account+"/"+name)
	s.host.Log.Warn("an operator gave up messages that no host can read", "operator", operator, "slot", s.number,
		"account", account, "queue", name, "partition", id.String(), "run", segment.ID.Number, "messages", segment.Messages,
		"from", formatTime(segment.OldestMs), "to", formatTime(segment.NewestMs))
	return result.GivenUp, "", nil
}

// reportLostSegment warns operators of a segment that no host can read. If err is a *damagedSegment, the warning lists
// the hosts that may still have an intact copy.
func (s *Slot) reportLostSegment(segment *queue.Segment, err error) {
	account, name := s.QueueOf(segment.ID.Owner())
	timesAre := "sent"
	if segment.Delayed() {
		timesAre = "due"
	}
	text := fmt.Sprintf("%d messages, %s from %s to %s, are damaged or missing on all reachable hosts",
		segment.Messages, timesAre, formatTime(segment.OldestMs), formatTime(segment.NewestMs))

	// A message log files its segments under a special partition ID. Owner returns the ordinary ID.
	ofMessageLog := segment.ID.Owner() != segment.ID.Partition
	switch {
	case ofMessageLog:
		text += "; it is a log: consumer groups that are blocked by them continue after \"chasqui log seek\" to a later time"
	case segment.IsBodySegment():
		text += ", and will block consumers that reach them"
	case !segment.Delayed(): // delayed messages block no other messages
		text += ", and are blocking consumers"
	}

	var damaged *damagedSegment
	if errors.As(err, &damaged) && len(damaged.possibleHolders) > 0 {
		text += ". " + strings.Join(damaged.describeHolders(), "; ")
	}
	// describeSetAside names the directories with older copies of this replica, which may still have the messages.
	s.host.Problems.Note(health.MessagesMissing, account+"/"+name, text+s.describeSetAside())
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
