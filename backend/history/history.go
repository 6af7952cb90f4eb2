// Package history remembers what happened to messages, so that an operator can follow one without any tracing system.
//
// Every replica of a slot keeps a [Log], which records each command after the state machine has executed it. All
// replicas therefore have the same events, and a failover loses none. The Log is only in memory: after a restart, it
// has the events of the entries that the host replays from its journal.
//
// An event has no body and no receipt handle.
package history

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"chasqui/backend/queue"
)

// Kind says what happened to a message. The numbers are part of the wire format.
type Kind uint8

const (
	// Sent: a producer sent the message.
	Sent Kind = iota + 1
	// SentAgain: the queue recognised a repeated send by its deduplication ID, and stored nothing new.
	SentAgain
	// Received: a consumer got the message. Number is how often it has been received in this queue.
	Received
	// Hidden: its visibility timeout was changed. Number is the new one in seconds; 0 makes the message visible.
	Hidden
	// Deleted: the message was deleted with the receipt handle of receive Number.
	Deleted
	// DeleteRefused: the handle of receive Number was out of date, because the timeout was over or another consumer had
	// the message.
	DeleteRefused
	// DeadLettered: the message was received too often and moves to the dead-letter queue.
	DeadLettered
	// Moved: a message move task moves it to another queue.
	Moved
	// Arrived: the message came from another queue, with move Number of this queue, or with 0 from the queue's source.
	Arrived
	// Purged: the queue was purged.
	Purged
	// ReplayStarted: a replay took the message out of the deleted ones, and began move Number.
	ReplayStarted
	// Replayed: the message arrived at the destination of its replay. Number is as for Arrived.
	Replayed
	// Forgotten is about no message. The host lacks events of the partition until this time.
	Forgotten
)

// Event is one moment in the life of a message. It has no pointers, and takes 64 bytes.
type Event struct {
	// AtMs is the replicated time, in milliseconds since 1970.
	AtMs int64
	// Request is the client's request, zero if the system did it by itself.
	Request queue.RequestID
	Number  uint32
	Kind    Kind

	partition uint16
	queue     uint64
	// Most events name the message by its id, its sequence number, or both.
	message [16]byte
	seq     uint64
}

// Location returns where the message was then, or 0 as its sequence number if the event does not say so.
func (e *Event) Location() (partition int, seq uint64) { return int(e.partition), e.seq }

// Name identifies what happened, for scripts.
type Name string

// The names of events. An event of the kind Hidden is either released or extended.
const (
	NameSent          Name = "sent"
	NameSentAgain     Name = "sent-again"
	NameReceived      Name = "received"
	NameReleased      Name = "released"
	NameExtended      Name = "extended"
	NameDeleted       Name = "deleted"
	NameDeleteRefused Name = "delete-refused"
	NameDeadLettered  Name = "dead-lettered"
	NameMoved         Name = "moved"
	NameArrived       Name = "arrived"
	NamePurged        Name = "purged"
	NameReplayStarted Name = "replay-started"
	NameReplayed      Name = "replayed"
	NameUnknown       Name = "unknown"
)

var names = map[Kind]Name{
	Sent: NameSent, SentAgain: NameSentAgain, Received: NameReceived, Hidden: NameExtended, Deleted: NameDeleted,
	DeleteRefused: NameDeleteRefused, DeadLettered: NameDeadLettered, Moved: NameMoved, Arrived: NameArrived,
	Purged: NamePurged, ReplayStarted: NameReplayStarted, Replayed: NameReplayed,
}

// Name returns the name of the event.
func (e *Event) Name() Name {
	if e.Kind == Hidden && e.Number == 0 {
		return NameReleased
	}
	return cmp.Or(names[e.Kind], NameUnknown)
}

// String says in words what happened.
func (e *Event) String() string {
	switch e.Kind {
	case Sent:
		return "sent"
	case SentAgain:
		return "sent again, and recognised as a repeat"
	case Received:
		return fmt.Sprintf("received, receive count %d", e.Number)
	case Hidden:
		if e.Number == 0 {
			return "given back by its consumer"
		}
		return fmt.Sprintf("kept by its consumer for another %d s", e.Number)
	case Deleted:
		return "deleted"
	case DeleteRefused:
		return "a delete was refused, because the consumer had taken too long"
	case DeadLettered:
		return "received too often: on its way to the dead-letter queue"
	case Moved:
		return "on its way to another queue"
	case Arrived:
		return "came from another queue"
	case Purged:
		return "removed by a purge"
	case ReplayStarted:
		return "taken out of the deleted messages for a replay"
	case Replayed:
		return "replayed"
	case Forgotten:
		return "events until this time may be missing"
	default:
		return fmt.Sprintf("event %d, unknown to this version", e.Kind)
	}
}

// The logs of a host share PagesMax pages of pageEvents events, some 6 MB. A log that is full forgets its oldest page.
const (
	pageEvents = 1000
	PagesMax   = 100
	// pagesMin lets a log remember at least one full page.
	pagesMin = 2
)

// Log has the latest events of one slot. The zero value is empty. Only the result of Pages may be used concurrently
// with Record.
type Log struct {
	pages [][]Event
	limit int // of pages; 0 means PagesMax
	// forgottenMs is the time until which the log lacks events, or 0.
	forgottenMs int64
}

// Len returns the number of pages.
func (l *Log) Len() int { return len(l.pages) }

// Limit sets how many pages the log may have, and forgets the oldest pages beyond that.
func (l *Log) Limit(pages int) {
	l.limit = max(pages, pagesMin)
	for len(l.pages) > l.limit {
		l.dropOldestPage()
	}
}

func (l *Log) dropOldestPage() {
	l.Miss(l.pages[0][pageEvents-1].AtMs)
	l.pages = slices.Delete(l.pages, 0, 1)
}

// Miss notes that the log lacks events until a time, such as those that a snapshot has replaced.
func (l *Log) Miss(untilMs int64) { l.forgottenMs = max(l.forgottenMs, untilMs) }

// MissedUntilMs returns the latest time that Miss has noted, or 0.
func (l *Log) MissedUntilMs() int64 { return l.forgottenMs }

func (l *Log) add(e Event) {
	last := len(l.pages) - 1
	if last < 0 || len(l.pages[last]) == pageEvents {
		if len(l.pages) == cmp.Or(l.limit, PagesMax) {
			l.dropOldestPage()
		}
		l.pages = append(l.pages, make([]Event, 0, pageEvents))
		last = len(l.pages) - 1
	}
	l.pages[last] = append(l.pages[last], e)
}

// Record notes a command that was executed at a time, with its result. If a client has given the number of an earlier
// command to another one, the result belongs to the earlier command, and may have more entries than c.
func (l *Log) Record(atMs int64, c *queue.Command, result *queue.Result) {
	if result.Code != queue.OK {
		return
	}
	e := Event{AtMs: atMs, Request: c.Request, queue: c.Partition.Queue, partition: c.Partition.Partition}
	add := func(kind Kind, message [16]byte, seq uint64, number uint32) {
		e.Kind, e.message, e.seq, e.Number = kind, message, seq, number
		l.add(e)
	}
	var unknown [16]byte
	switch c.Kind {
	case queue.KindSend:
		for i := range result.Sent {
			sent := &result.Sent[i]
			switch {
			case sent.Duplicate:
				add(SentAgain, sent.MessageID, sent.Seq, 0)
			case sent.Code == queue.OK:
				add(Sent, sent.MessageID, sent.Seq, 0)
			}
		}
	case queue.KindReceive:
		for i := range result.Messages {
			m := &result.Messages[i]
			add(Received, m.MessageID, m.Seq, m.Receive)
		}
		for _, move := range result.MovesStarted {
			add(DeadLettered, unknown, move.Seq, uint32(move.Number))
		}
	case queue.KindDelete:
		for i, code := range result.Codes[:min(len(result.Codes), len(c.Deletes))] {
			switch code {
			case queue.OK:
				add(Deleted, unknown, c.Deletes[i].Seq, c.Deletes[i].Receive)
			case queue.HandleExpired:
				add(DeleteRefused, unknown, c.Deletes[i].Seq, c.Deletes[i].Receive)
			}
		}
	case queue.KindVisibility:
		for i, code := range result.Codes[:min(len(result.Codes), len(c.Changes))] {
			if code == queue.OK {
				add(Hidden, unknown, c.Changes[i].Seq, uint32(c.Changes[i].VisibilityMs/1000))
			}
		}
		for _, move := range result.MovesStarted {
			add(DeadLettered, unknown, move.Seq, uint32(move.Number))
		}
	case queue.KindRemove:
		if !c.Remove.DeadLetter && slices.Contains(result.Codes, queue.OK) {
			add(Deleted, unknown, c.Remove.Seq, queue.AnyReceipt)
		}
		for _, move := range result.MovesStarted {
			add(DeadLettered, unknown, move.Seq, uint32(move.Number))
		}
	case queue.KindTake:
		kinds := map[queue.TakeAction]Kind{queue.TakeDeadLetter: DeadLettered, queue.TakeMove: Moved}
		if c.Take.States == queue.OnlyDeleted {
			kinds[queue.TakeMove] = ReplayStarted
		}
		moves := result.MovesStarted // a retry has none
		for i, code := range result.Codes[:min(len(result.Codes), len(c.Take.Messages))] {
			switch m := &c.Take.Messages[i]; {
			case code == queue.OK && c.Take.Action == queue.TakeDelete:
				add(Deleted, m.MessageID, m.Seq, queue.AnyReceipt)
			case code == queue.OK && len(moves) > 0:
				add(kinds[c.Take.Action], m.MessageID, m.Seq, uint32(moves[0].Number))
				moves = moves[1:]
			}
		}
	case queue.KindTransfer:
		for i := range c.Transfer.Messages {
			m := &c.Transfer.Messages[i]
			kind := Arrived
			if m.IsReplay(c.Transfer.Origin, c.Partition) {
				kind = Replayed
			}
			// The number of the move tells a message that comes back from a transfer that is repeated.
			add(kind, m.MessageID, 0, uint32(m.Number))
		}
	case queue.KindFetch:
		for i := range result.Sent[:min(len(result.Sent), len(c.Fetch.Messages))] {
			if sent := &result.Sent[i]; !sent.Duplicate {
				add(Arrived, sent.MessageID, sent.Seq, 0)
			}
		}
	case queue.KindMoveTask:
		for _, move := range result.MovesStarted {
			// The event needs the ID: if the message has arrived from another queue and was never received here, no earlier
			// event has its sequence number.
			add(Moved, move.MessageID, move.Seq, uint32(move.Number))
		}
	case queue.KindPurge:
		add(Purged, unknown, 0, 0)
	case queue.KindImport: // the earlier events of a migrating partition stay in its former slot
		add(Forgotten, unknown, 0, 0)
	}
}

// Pages returns the events so far. They do not change when more are noted.
func (l *Log) Pages() Pages { return slices.Clone(l.pages) }

// Pages are the events that a Log had at one time.
type Pages [][]Event

// Of returns the life of a message in one partition, in order. If the system has repeated a command because no answer
// came, its events are there once.
func (p Pages) Of(partition queue.PartitionID, message [16]byte) []Event {
	var seqs []uint64 // usually one; a message may come back to a queue that it has left
	for e := range p.eventsOf(partition) {
		if e.message == message && e.seq != 0 && !slices.Contains(seqs, e.seq) {
			seqs = append(seqs, e.seq)
		}
	}
	var life []Event
	for e := range p.eventsOf(partition) {
		if e.Kind == Forgotten {
			continue
		}
		purged := e.Kind == Purged && len(life) > 0 && !life[len(life)-1].Ends()
		if !purged && e.message != message && !slices.Contains(seqs, e.seq) {
			continue
		}
		repeated := slices.ContainsFunc(life, func(before Event) bool {
			before.AtMs = e.AtMs
			return before == *e
		})
		if !repeated && len(life) < EventsMax {
			life = append(life, *e)
		}
	}
	return life
}

// ArrivedMs returns when a partition has last migrated to this slot, or 0.
func (p Pages) ArrivedMs(partition queue.PartitionID) (atMs int64) {
	for e := range p.eventsOf(partition) {
		if e.Kind == Forgotten {
			atMs = e.AtMs
		}
	}
	return atMs
}

// Compare orders the responses of two hosts about one message, the more complete one last.
func Compare(a, b []Event) int {
	aEvents, aForgottenMs := CutForgotten(a)
	bEvents, bForgottenMs := CutForgotten(b)
	return cmp.Or(cmp.Compare(len(aEvents), len(bEvents)), cmp.Compare(bForgottenMs, aForgottenMs))
}

// CutForgotten returns the events without those of the kind Forgotten, and the time of the latest of these, or 0.
func CutForgotten(all []Event) (events []Event, forgottenMs int64) {
	for _, e := range all {
		if e.Kind == Forgotten {
			forgottenMs = max(forgottenMs, e.AtMs)
		} else {
			events = append(events, e)
		}
	}
	return events, forgottenMs
}

// Forwarded returns the IDs of up to ForwardedMax messages in a partition that a subscription has forwarded there with
// one of the prefixes.
func (p Pages) Forwarded(partition queue.PartitionID, prefixes []queue.ForwardedPrefix) (ids [][16]byte) {
	wanted := make(map[queue.ForwardedPrefix]bool, len(prefixes))
	for _, prefix := range prefixes {
		wanted[prefix] = true
	}
	for e := range p.eventsOf(partition) {
		if wanted[queue.ForwardedPrefix(e.message[:])] && len(ids) < ForwardedMax && !slices.Contains(ids, e.message) {
			ids = append(ids, e.message)
		}
	}
	return ids
}

// Ends reports whether the message is not in the queue any more after this event.
func (e *Event) Ends() bool {
	return slices.Contains([]Kind{Deleted, DeadLettered, Moved, Purged, ReplayStarted}, e.Kind)
}

// eventsOf yields the events of a partition, in order.
func (p Pages) eventsOf(partition queue.PartitionID) iter.Seq[*Event] {
	return func(yield func(*Event) bool) {
		for _, page := range p {
			for i := range page {
				e := &page[i]
				if e.queue == partition.Queue && e.partition == partition.Partition && !yield(e) {
					return
				}
			}
		}
	}
}
