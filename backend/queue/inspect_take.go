package queue

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"chasqui/node/msgpack"
)

// A take removes chosen messages from a partition, wherever they are, and deletes them or moves them to other queues.
// Operators choose the messages with a scan (inspect_scan.go). Unlike a delete, a take needs no receive, so it changes
// nothing about the messages that stay.
//
// The state machine cannot read the disk. So the slot's leader first looks the messages up (Scanner.Locate), and adds
// the records of the spilled ones to the command. The state machine marks these records as removed (spill_removed.go).
// A message that moves becomes resident in the same step, and then moves like a dead letter, exactly once (move.go).

// TakeMax bounds the messages of one take.
const TakeMax = OutgoingMax

// TakeAction says what a take does with its messages. The numbers are part of the wire and journal formats.
type TakeAction uint8

const (
	// TakeDelete deletes them.
	TakeDelete TakeAction = iota + 1
	// TakeDeadLetter moves them to the queue's dead-letter queue. It takes only messages that have been received.
	TakeDeadLetter
	// TakeMove moves each to its Chosen.Target, where it arrives like a new message with the same ID.
	TakeMove
)

// Take is the payload of KindTake. The result has a code for each message:
//   - OK;
//   - NotInFlight if the partition does not have the message;
//   - HandleExpired if the message's state does not allow the action;
//   - Misrouted if the message may be in a partition that was split from this one.
//
// The whole command is rejected with Relocated if the leader must locate the messages again, and with Overloaded if
// too many moves are unfinished.
type Take struct {
	Action TakeAction
	// States restricts the take to messages in these states. A message that is moving already is never taken. One that is
	// delayed, or only in a message log, can only be deleted. With OnlyDeleted, the take acts on kept messages
	// (kept_replay.go).
	States   StateSet
	Messages []Chosen
	// lastSegment is the partition's latest segment number at the time of Scanner.Locate.
	lastSegment uint64
}

// Chosen is one message of a take.
type Chosen struct {
	Seq uint64
	// MessageID must be the ID of message Seq, or zero.
	MessageID [16]byte
	// Target is the queue to which TakeMove moves the message. If Replacement is not nil, it arrives there instead.
	Target      Target
	Replacement *Send
	// spilled is set by Scanner.Locate if the message is in a segment, which may be one of a message log.
	spilled *spilledCopy
}

// spilledCopy is a copy of record number index of a segment. For a delete that keeps nothing, it has no body.
type spilledCopy struct {
	segment uint64
	index   int
	record  []byte
	// bytes is the size of the body and the attributes in the segment.
	bytes int64
}

// takenMove is what a move has in addition if a take has started it. It is immutable.
type takenMove struct {
	replacement *Send
	// segment is 0 unless the message was spilled. index is then its record in that segment. wasHeader is true if the
	// record refers to a body segment.
	segment   uint64
	index     int
	wasHeader bool
}

// ErrUnreadable means that a chosen message may be in a segment that no reachable host can read.
var ErrUnreadable = errors.New("some stored messages are damaged or missing on all reachable hosts")

// Locate finds the messages of a take, and adds to it what the state machine needs to know about the spilled ones.
// readRecords is as for Page.
func (s *Scanner) Locate(take *Take, readRecords RecordReader) error {
	query := &ScanQuery{Limit: TakeMax, Follow: true, NoBodies: take.Action == TakeDelete}
	if take.States == OnlyDeleted {
		query.States = OnlyDeleted
	} else if s.p != nil && s.p.keepsEveryDelete() {
		query.NoBodies = false
	}
	for i := range take.Messages {
		take.Messages[i].spilled = nil
		query.Seqs = append(query.Seqs, take.Messages[i].Seq)
	}
	if s.p == nil {
		return nil
	}
	take.lastSegment = s.p.lastSegment

	found := map[uint64]*spilledCopy{}
	incomplete := false
	for done := false; !done; {
		b, err := s.build(query, readRecords)
		if err != nil {
			return err
		}
		for i := range b.found {
			found[b.found[i].seq] = copyOfSpilled(b.found[i])
		}
		incomplete = incomplete || b.page.Incomplete
		query.After = b.page.Next
		done = b.page.Done
	}
	for i := range take.Messages {
		spilled, ok := found[take.Messages[i].Seq]
		if !ok && incomplete {
			return ErrUnreadable
		}
		take.Messages[i].spilled = spilled
	}
	return nil
}

// copyOfSpilled returns nil for a message that is in memory.
func copyOfSpilled(c candidate) *spilledCopy {
	if c.isOnlyInLog() { // its record gets the sequence number that it has in the log
		c.seq = c.content.fromLog().seq
		c.content.setFromLog(logIdentity{})
	} else if !c.spilled {
		return nil
	}
	bytes := int64(c.content.size())
	if ref := c.content.evicted; ref != nil && ref.Segment.Number == activeSegment { // see pageBuilder.detach
		c.content.evicted = nil
	}
	var encoded segment
	encoded.add(&c.message, 0)
	return &spilledCopy{segment: c.segment, index: c.index, record: encoded.records, bytes: bytes}
}

// takenMessage is a chosen message that the partition has. list is nil if it is resident or only in a log.
type takenMessage struct {
	message
	list *segmentList
}

// executeTake handles KindTake.
func (p *partition) executeTake(c *Command) *Result {
	take := c.Take
	moves := take.Action != TakeDelete
	switch {
	case take.Action == TakeDeadLetter && p.settings.Redrive.MaxReceives == 0:
		return &Result{Code: BadCommand}
	case moves && p.splitPending(): // the split waits until all moves are finished
		return &Result{Code: Misrouted}
	case moves && p.moves.Len()+len(take.Messages) > 2*OutgoingMax:
		return &Result{Code: Overloaded}
	}
	if take.States == OnlyDeleted {
		return p.executeTakeKept(take)
	}
	segments := segmentCache{p: p}
	found, code := p.findChosen(take, &segments)
	if code != OK {
		return &Result{Code: code}
	}

	result := &Result{Codes: make([]Code, len(take.Messages))}
	var logOffsets []int64
	for i := range take.Messages {
		chosen := &take.Messages[i]
		result.Codes[i] = p.takeCode(take, chosen, found[i])
		if result.Codes[i] != OK {
			continue
		}
		taken := &takenMove{replacement: chosen.Replacement.clone()}
		if found[i].list != nil {
			p.takeFromSegment(chosen.spilled, found[i], &segments, taken)
		}
		switch {
		case found[i].isOnlyInLog():
			logOffsets = append(logOffsets, int64(chosen.Seq&^notLoadedBit))
			p.deleteSpilled(found[i].message, c)
		case take.Action == TakeDelete && found[i].list != nil:
			p.deleteSpilled(found[i].message, c)
		case take.Action == TakeDelete:
			p.deleteResident(found[i].message, c)
		case take.Action == TakeDeadLetter:
			found[i].trail = p.trailAfterFailure(&found[i].message, c.Actor.Failure)
			result.MovesStarted = append(result.MovesStarted, p.deadLetterNow(found[i].message)...)
		default:
			result.MovesStarted = append(result.MovesStarted, p.startTakenMove(found[i], chosen.Target, taken))
		}
	}
	segments.dropEmpty()
	p.removeFromLog(logOffsets)
	return result
}

// CodeAfterTake returns the code for the delete of a message with a handle from a scan, given the code of its take.
func (h Handle) CodeAfterTake(code Code) Code {
	switch {
	case code != NotInFlight:
		return code
	case h.Seq >= deferredSeqBit: // it may have become due, or have been loaded from a log, under a new number
		return HandleExpired
	default:
		return OK // as for any message that is gone
	}
}

// deleted returns how many messages a take has deleted.
func (t *Take) deleted(result *Result) (messages uint64) {
	for _, code := range result.Codes {
		if code == OK && t.Action == TakeDelete && t.States != OnlyDeleted {
			messages++
		}
	}
	return messages
}

// findChosen returns the messages of a take, with nil for those that the partition does not have. It changes nothing.
func (p *partition) findChosen(take *Take, segments *segmentCache) ([]*takenMessage, Code) {
	// A message that is not where Locate has found it has left the partition, unless it has been spilled since. A spill
	// closes a segment.
	mayHaveSpilled := take.lastSegment != p.lastSegment
	found := make([]*takenMessage, len(take.Messages))
	for i := range take.Messages {
		chosen := &take.Messages[i]
		if m, ok := p.get(chosen.Seq); ok {
			found[i] = &takenMessage{message: m}
			continue
		}
		if chosen.Seq&notLoadedBit != 0 {
			m, wellFormed := p.findInLog(chosen)
			if !wellFormed {
				return nil, BadCommand
			}
			found[i] = m
			continue
		}
		var cached *cachedSegment
		if spilled := chosen.spilled; spilled != nil && (spilled.segment != activeSegment || !mayHaveSpilled) {
			cached = segments.get(spilled.segment)
		}
		if cached == nil || cached.removed.has(chosen.spilled.index) {
			if mayHaveSpilled {
				return nil, Relocated
			}
			continue
		}

		r := msgpack.NewReader(chosen.spilled.record)
		m := p.decodeRecord(&r)
		if r.Finish() != nil || m.seq != chosen.Seq || !p.couldBeSpilled(&m, 0) || !cached.mayHave(chosen.spilled, &m) {
			return nil, BadCommand
		}
		cached.list.pastSettings.applyDelays(&m)
		if !p.spilledExpired(cached.list, cached.number, &m, p.clockMs) {
			found[i] = &takenMessage{message: m, list: cached.list}
		}
	}
	return found, OK
}

// mayHave reports whether the segment's totals allow for a record.
func (seg *segment) mayHave(spilled *spilledCopy, m *message) bool {
	hasIndex := spilled.index < seg.messages+seg.removed.count()
	return hasIndex && (m.content.evicted == nil || len(seg.pins()) > 0)
}

// takeCode returns the code for a chosen message. m is nil if the partition does not have it.
func (p *partition) takeCode(take *Take, chosen *Chosen, m *takenMessage) Code {
	if m == nil || (chosen.MessageID != [16]byte{} && chosen.MessageID != m.content.MessageID) {
		if p.predatesSplit(chosen.Seq) {
			return Misrouted
		}
		return NotInFlight
	}
	state := m.state(p.clockMs)
	switch {
	case state == StateMoving || !take.States.Allows(state):
		return HandleExpired
	case take.Action == TakeDeadLetter && m.receives == 0:
		return HandleExpired
	case take.Action == TakeMove && (state == StateDelayed || m.deferred() || m.isOnlyInLog()):
		return HandleExpired
	}
	return OK
}

// takeFromSegment removes a message from its segment, and notes in taken where it was.
func (p *partition) takeFromSegment(spilled *spilledCopy, m *takenMessage, segments *segmentCache, taken *takenMove) {
	cached := segments.get(spilled.segment)
	if cached.isActive() { // only closed segments have a bitmap
		p.closeActiveSegment()
		cached.segment, _ = p.spilledMain.closed.Max()
	}
	p.removeRecord(cached.list, &cached.segment,
		spilledRecord{index: spilled.index, bytes: spilled.bytes, body: m.content.evicted})
	taken.segment = cached.number
	taken.index = spilled.index
	taken.wasHeader = m.content.evicted != nil
}

// startTakenMove begins to move a message that is visible or in flight.
func (p *partition) startTakenMove(m *takenMessage, target Target, taken *takenMove) StartedMove {
	visible := m.message
	visible.visibleAtMs = min(m.visibleAtMs, p.clockMs)
	if m.list != nil {
		p.put(&visible)
	} else {
		p.update(m.message, visible)
	}
	p.startMove(visible, move{number: p.lastMove + 1, target: target, taken: taken})
	return StartedMove{Number: p.lastMove, Seq: m.seq, MessageID: m.content.MessageID}
}

// finishTakenMove ends a move that a take has started. m is its message.
func (p *partition) finishTakenMove(m message, taken *takenMove, cancelled bool, segments *segmentCache) {
	if m.trail.IsDeleted() {
		p.finishReplay(m, cancelled)
		return
	}
	var home *cachedSegment
	if p.settings.FIFO && taken.segment != 0 {
		home = segments.get(taken.segment)
	}
	switch {
	case !cancelled:
		p.remove(m)
		p.countOutcome(&p.outcomes.MovedOut, 1)
	case home == nil:
		p.cancelMove(m)
	default:
		p.cancelTakenMove(m, taken, home)
	}
}

// cancelTakenMove returns a FIFO message to its segment. In memory, it would overtake others of its group.
func (p *partition) cancelTakenMove(m message, taken *takenMove, home *cachedSegment) {
	record := spilledRecord{index: taken.index, bytes: int64(m.content.size())}
	if taken.wasHeader {
		record.body = m.content.evicted // the same reference as in the record; see keepsBodyRef
		p.removeResident(m)
	} else {
		p.remove(m)
	}
	p.restoreRecord(home.list, &home.segment, record)
}

// keepsBodyRef reports whether a resident message must keep its reference to a body segment, because it may return to a
// record that has this reference.
func (p *partition) keepsBodyRef(m *message) bool {
	mv, _ := p.moves.Get(move{number: m.moveNumber})
	return mv.taken != nil && mv.taken.wasHeader
}

// segmentCache has the segments that one command works on. It exists because a search by number is slow.
type segmentCache struct {
	p        *partition
	segments []*cachedSegment
}

// cachedSegment is the current version of the segment that was asked for by the number key. list is nil if the
// partition has no such segment.
type cachedSegment struct {
	segment
	key  uint64
	list *segmentList
}

// get returns a segment of messages, or nil if there is none. number may be activeSegment.
func (c *segmentCache) get(number uint64) *cachedSegment {
	at := slices.IndexFunc(c.segments, func(cached *cachedSegment) bool { return cached.key == number })
	if at < 0 {
		cached := &cachedSegment{key: number}
		if l, seg, ok := c.p.findSpilled(number); ok {
			cached.list = l
			cached.segment = seg
		} else if l := c.p.spilledMain; number == activeSegment && l != nil && l.active.messages > 0 {
			cached.list = l
			cached.segment = l.active
		}
		at = len(c.segments)
		c.segments = append(c.segments, cached)
	}
	if c.segments[at].list == nil {
		return nil
	}
	return c.segments[at]
}

// dropEmpty ends the command. It removes those of its segments that have no message left.
func (c *segmentCache) dropEmpty() {
	for _, cached := range c.segments {
		if cached.list == nil || cached.messages > 0 {
			continue
		}
		if l, seg, ok := c.p.findSpilled(cached.number); ok { // it may have been dropped together with another one
			c.p.dropIfEmpty(l, &seg)
		}
	}
}

// clone returns a copy that shares no memory with a Raft entry or a snapshot, or nil if s is nil.
func (s *Send) clone() *Send {
	if s == nil {
		return nil
	}
	copied := *s
	copied.Body = slices.Clone(s.Body)
	copied.Attributes = slices.Clone(s.Attributes)
	copied.SystemAttributes = slices.Clone(s.SystemAttributes)
	return &copied
}

func (t *Take) check() error {
	if t.Action < TakeDelete || t.Action > TakeMove || len(t.Messages) < 1 || len(t.Messages) > TakeMax {
		return fmt.Errorf("take of %d messages with action %d, want 1 to %d", len(t.Messages), t.Action, TakeMax)
	}
	seqs := make(map[uint64]bool, len(t.Messages))
	for i := range t.Messages {
		m := &t.Messages[i]
		if seqs[m.Seq] {
			return fmt.Errorf("message %d is chosen twice", m.Seq)
		}
		seqs[m.Seq] = true
		if hasTarget := m.Target.Name != ""; hasTarget != (t.Action == TakeMove) || (m.Replacement != nil && !hasTarget) {
			return fmt.Errorf("message %d: a move needs a target, and only a move has a target or replacement", m.Seq)
		}
		if m.Replacement != nil {
			if err := m.Replacement.check(); err != nil {
				return err
			}
		}
	}
	return nil
}

// Fields implements msgpack.Record.
func (t *Take) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Number(&t.Action, math.MaxUint8)
	f.Number(&t.States, math.MaxUint8)
	f.Uint64(&t.lastSegment)
	f.Records(&t.Messages, TakeMax)
}

// Fields implements msgpack.Record.
func (c *Chosen) Fields(f *msgpack.Fields) {
	f.Begin(6)
	f.Uint64(&c.Seq)
	f.Fixed(c.MessageID[:])
	c.Target.fields(f)
	replacementField(f, &c.Replacement)
	f.Optional(&c.spilled)
}

// replacementField writes or reads a message that may be nil.
func replacementField(f *msgpack.Fields, send **Send) {
	if f.Reads() {
		if f.Nil() {
			return
		}
		*send = &Send{}
	} else if *send == nil {
		f.Nil()
		return
	}
	f.Coded(*send)
}

// Fields implements msgpack.Record.
func (c *spilledCopy) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Uint64(&c.segment)
	f.Number(&c.index, SegmentMessagesMax-1)
	f.Shared(&c.record, recordBytesMax)
	f.Int64(&c.bytes)
}

// Fields implements msgpack.Record.
func (t *takenMove) Fields(f *msgpack.Fields) {
	f.Begin(4)
	replacementField(f, &t.replacement)
	f.Uint64(&t.segment)
	f.Number(&t.index, SegmentMessagesMax-1)
	f.Bool(&t.wasHeader)
}
