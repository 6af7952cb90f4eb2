package queue

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"chasqui/node/msgpack"
)

// This file defines the input and the output of a scan, which lists the messages of a partition without receiving them.
// inspect_scan.go executes it.

// Limits of one page of a scan.
const (
	// ScanMax bounds the messages in a page, and also the IDs and sequence numbers in a ScanQuery.
	ScanMax = 1000
	// ScanBytesMax bounds the bodies and attributes in a page. A page has its first message even if that is larger.
	ScanBytesMax = 1 << 20
)

// ScanQuery asks for one page of the messages of a partition. A message must meet all conditions that are set.
type ScanQuery struct {
	// After is where the previous page has ended, and zero for the first page.
	After ScanPosition
	// Limit bounds the messages in the page, 1 to ScanMax.
	Limit int
	// Newest lists the newest message first, instead of the oldest. It must be the same for all pages.
	Newest bool
	// Follow includes the messages that have arrived since the first page. Otherwise a scan ends even on a busy queue.
	Follow bool
	// NoBodies leaves out the bodies and attributes.
	NoBodies bool

	// IDs and Seqs select messages by their IDs, and by their sequence numbers.
	IDs  [][16]byte
	Seqs []uint64
	// FromMs and UntilMs select the messages with FromMs <= Message.SentMs < UntilMs. An UntilMs of 0 is no bound.
	FromMs, UntilMs int64
	// States selects messages by their state. Kept messages are listed only for OnlyDeleted (kept_scan.go).
	States StateSet
	Class  MessageClass
	// DeletedFromMs and DeletedUntilMs are like FromMs and UntilMs, for the times at which kept messages were deleted.
	DeletedFromMs, DeletedUntilMs int64
}

// StateSet is a set of message states. As a condition, the empty set allows all states.
type StateSet uint8

// States returns the set of the given states.
func States(states ...MessageState) (set StateSet) {
	for _, state := range states {
		set |= 1 << state
	}
	return set
}

// Allows reports whether a state meets the condition.
func (s StateSet) Allows(state MessageState) bool { return s == 0 || s&States(state) != 0 }

// MessageClass selects a kind of message. The numbers are part of the wire format.
type MessageClass uint8

const (
	// AnyClass selects all messages.
	AnyClass MessageClass = iota
	// Enqueued selects the messages that have their place in the queue: all but the Deferred ones.
	Enqueued
	// Deferred selects the messages with long delays, and the recurring ones (delay.go).
	Deferred
	// Recurring selects the messages that have a schedule.
	Recurring
	// Received selects the messages that a consumer has received from this queue.
	Received
)

// ScanPosition is the place in a partition at which a scan continues. It says nothing about tiers, so it stays valid
// while messages move between memory and disk, and on any replica.
type ScanPosition struct {
	// Seq is the message.assignedSeq that the scan has reached, or 0.
	Seq uint64
	// LogAddress and LogSeq identify the latest message that the scan has listed directly from a message log. They are the
	// message's artificial sequence number (notLoadedBit), and its sequence number in the log. Both may be 0.
	LogAddress, LogSeq uint64
	// StartedMs is the replicated time of the first page.
	StartedMs int64
}

// PositionAfter returns the position after the message with a sequence number, in a partition that reads no log.
func PositionAfter(seq uint64) ScanPosition { return ScanPosition{Seq: seq &^ deferredSeqBit} }

// Scanned is a message in a page of a scan.
type Scanned struct {
	Peeked
	// ArrivedMs is when the message was sent to this queue, or moved here. For a kept message, it is the time of the
	// delete, so that the pages of several partitions can be merged by it.
	ArrivedMs int64
	// Trail may be nil. It has a Deletion if the message is kept.
	Trail *Trail
	// Bytes is the size of the stored body and attributes, even if the page leaves them out.
	Bytes int
	// Position is where a scan continues after this message.
	Position ScanPosition
}

// ScanPage is one page of a scan. It may be empty although the scan is not done.
type ScanPage struct {
	Messages []Scanned
	// Next is where the next page begins. Done is true if that page would be empty, unless the query has Follow.
	Next ScanPosition
	Done bool
	// Examined is how many messages the page covers, including those that the query does not select.
	Examined int
	// Incomplete is true if messages may be missing from the page because no reachable host can read them.
	Incomplete bool
	// Splits is how many entries of Settings.SplitFrom are in effect in this partition. A split of a FIFO queue takes
	// messages to a new partition, where the scan must continue too. Splits is AllSplits if that cannot happen.
	Splits uint16
	// Absent is true if the slot does not have the partition. It has never been used, or has migrated.
	Absent bool
	// ErasedUntilMs is 0 unless kept messages were erased for lack of space. It is the time of the latest such delete.
	ErasedUntilMs int64
}

// AllSplits is the ScanPage.Splits of a partition from which no message will go to another partition.
const AllSplits = math.MaxUint16

// Selects reports whether a message meets the query's conditions. It is for callers that have no Scanner.
func (q *ScanQuery) Selects(m *Peeked, deferred bool) bool {
	hasID := len(q.IDs) == 0 || slices.Contains(q.IDs, m.MessageID)
	hasSeq := len(q.Seqs) == 0 || slices.Contains(q.Seqs, m.Seq)
	return hasID && hasSeq && q.coversTime(m.SentMs) && q.States.Allows(m.State) &&
		q.Class.includes(deferred, m.Schedule != "", m.Receive > 0)
}

func (q *ScanQuery) coversTime(sentMs int64) bool {
	return sentMs >= q.FromMs && (q.UntilMs == 0 || sentMs < q.UntilMs)
}

func (c MessageClass) isOnlyDeferred() bool { return c == Deferred || c == Recurring }

func (c MessageClass) includes(deferred, recurring, received bool) bool {
	switch c {
	case Enqueued:
		return !deferred
	case Deferred:
		return deferred
	case Recurring:
		return recurring
	case Received:
		return received
	default:
		return true
	}
}

// Check returns an error if a field is out of range.
func (q *ScanQuery) Check() error {
	if q.Limit < 1 || q.Limit > ScanMax {
		return fmt.Errorf("a page of %d messages, want 1 to %d", q.Limit, ScanMax)
	}
	if len(q.IDs) > ScanMax || len(q.Seqs) > ScanMax {
		return errors.New("a scan for too many messages")
	}
	return nil
}

// Fields implements msgpack.Record.
func (q *ScanQuery) Fields(f *msgpack.Fields) {
	f.Begin(13)
	f.Record(&q.After)
	f.Number(&q.Limit, ScanMax)
	f.Bool(&q.Newest)
	f.Bool(&q.Follow)
	f.Bool(&q.NoBodies)
	f.List(&q.IDs, ScanMax, func(f *msgpack.Fields, id *[16]byte) { f.Fixed(id[:]) })
	f.List(&q.Seqs, ScanMax, (*msgpack.Fields).Uint64)
	f.Int64(&q.FromMs)
	f.Int64(&q.UntilMs)
	f.Number(&q.States, math.MaxUint8)
	f.Number(&q.Class, uint64(Received))
	f.Int64(&q.DeletedFromMs)
	f.Int64(&q.DeletedUntilMs)
}

// Fields implements msgpack.Record.
func (p *ScanPosition) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Uint64(&p.Seq)
	f.Uint64(&p.LogAddress)
	f.Uint64(&p.LogSeq)
	f.Int64(&p.StartedMs)
}

// Fields implements msgpack.Record.
func (m *Scanned) Fields(f *msgpack.Fields) {
	f.Begin(5)
	f.Coded(&m.Peeked)
	f.Int64(&m.ArrivedMs)
	f.Int(&m.Bytes)
	f.Record(&m.Position)
	f.Optional(&m.Trail)
}

// Fields implements msgpack.Record. After decoding, the messages share memory with the input.
func (p *ScanPage) Fields(f *msgpack.Fields) {
	f.Begin(8)
	f.Records(&p.Messages, ScanMax)
	f.Record(&p.Next)
	f.Bool(&p.Done)
	f.Int(&p.Examined)
	f.Bool(&p.Incomplete)
	f.Number(&p.Splits, AllSplits)
	f.Bool(&p.Absent)
	f.Int64(&p.ErasedUntilMs)
}
