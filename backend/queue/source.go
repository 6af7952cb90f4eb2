package queue

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"chasqui/node/msgpack"
)

// While its users switch to chasqui, a queue can have a source: a queue of another service, such as Amazon SQS, whose
// messages it imports. A frontend fetches (receives) messages from the source, stores them here with KindFetch, and
// only then deletes them there. The source may deliver a message again: the delete may have failed, the frontend may
// have died before it, and standard SQS queues sometimes deliver deleted messages. So the partition remembers the IDs
// of fetched messages (source_ids.go), and stores each message once.
//
// A MessageID alone does not identify a message. A dead-letter queue has the same ID twice if the message has failed in
// two consumer groups, and a message keeps its ID when it is exported to another chasqui and imported back. So the
// frontend also gives each message a copy ID (Fetched.CopyID), which is the same only if the source delivers the same
// message again.
//
// In a later command, the frontend reports which messages the source has deleted. Their IDs can then be forgotten soon.
//
// Dead letters need one more check. Suppose that queue Q imports from a source, and queue D imports from that source's
// dead-letter queue. Q stores a message, but the delete never reaches the source. The source then moves the message to
// its dead-letter queue, and D would import it a second time. So before a frontend imports a dead letter into D, it
// asks Q whether Q has stored the message (Fetch.Lookups).
//
// If Q has not, it will not store the message later either, because a frontend abandons a fetch long before the source
// delivers the fetched messages to another consumer.

const (
	// DeletedIDKeepMs is how long an ID is remembered after the source has deleted the message.
	DeletedIDKeepMs = 15 * 60 * 1000
	// undeletedIDKeepMs is how long an ID is remembered if no frontend reports the delete. By then the message has expired
	// at the source, because RetentionMsMax is the limit of SQS too.
	undeletedIDKeepMs = RetentionMsMax + DeletedIDKeepMs
	// FetchedIDsMax bounds the IDs that a partition remembers. At the limit, the IDs of deleted messages are forgotten
	// early. If there are none, the fetch returns [Overloaded].
	FetchedIDsMax = 1 << 20
	// fetchIDsMax bounds each of the lists DeletedWithoutCopyID, DeletedWithCopyID and RestoredIDs in a Fetch.
	fetchIDsMax = 100
)

// Fetch is the payload of KindFetch. In the command's Result, the list Sent has an entry for each element of Messages,
// and then one for each element of Lookups. An entry is marked as Duplicate if its message was stored here before.
type Fetch struct {
	// Messages are stored, unless they are duplicates.
	Messages []Fetched
	// DeletedWithoutCopyID has the message IDs of messages that the source has deleted, and that have no copy ID.
	DeletedWithoutCopyID [][16]byte
	// Lookups has the IDs of messages that were found in the source's dead-letter queue. The result says for each whether
	// it was stored here.
	Lookups [][16]byte
	// Released names messages that were sent to this FIFO queue and need no longer wait for the source (source_wait.go).
	// They are released before the Messages are stored.
	Released []ReleasedGroup
	// DeletedWithCopyID has both the message IDs and the copy IDs of the other messages that the source has deleted.
	DeletedWithCopyID [][16]byte
	// DelayMs is the queue's delay, which applies to the Released messages. The queue's settings lack the delay while it
	// has a source.
	DelayMs int64
	// RestoredIDs is used when a queue is restored from a backup. It has the IDs that the queue remembered at the time of
	// the backup (CapturedPartition.Fetched).
	RestoredIDs [][16]byte
}

// Fetched is a message of the queue's source.
type Fetched struct {
	Send
	// SentMs is when the producer sent the message to the source, or 0 if unknown. Consumers see this time, but the
	// retention begins at the import.
	SentMs int64
	// SourceARN is set if the source is a dead-letter queue. It names the queue in this system to which a move task can
	// return the message.
	SourceARN string
	// CopyID identifies the message at the source. It may equal the MessageID. It is zero in old Raft entries.
	CopyID [16]byte
}

func (m *Fetched) hasCopyID() bool { return m.CopyID != [16]byte{} }

// Fields implements msgpack.Record. The last three fields are optional.
func (f *Fetch) Fields(codec *msgpack.Fields) {
	optional := codec.Begin(4, len(f.DeletedWithCopyID) > 0, f.DelayMs != 0, len(f.RestoredIDs) > 0)
	codec.Records(&f.Messages, BatchMax)
	idField := func(codec *msgpack.Fields, id *[16]byte) { codec.Fixed(id[:]) }
	codec.List(&f.DeletedWithoutCopyID, fetchIDsMax, idField)
	codec.List(&f.Lookups, BatchMax, idField)
	codec.List(&f.Released, BatchMax, func(codec *msgpack.Fields, r *ReleasedGroup) {
		codec.String(&r.Group, NameBytesMax)
		codec.Uint64(&r.Through)
	})
	if optional > 0 {
		codec.List(&f.DeletedWithCopyID, fetchIDsMax, idField)
	}
	if optional > 1 {
		codec.Int64(&f.DelayMs)
	}
	if optional > 2 {
		codec.List(&f.RestoredIDs, fetchIDsMax, idField)
	}
}

// Fields implements msgpack.Record. The copy ID is optional.
func (m *Fetched) Fields(f *msgpack.Fields) {
	optional := f.Begin(3, m.hasCopyID())
	f.Int64(&m.SentMs)
	f.Coded(&m.Send)
	f.String(&m.SourceARN, NameBytesMax)
	if optional > 0 {
		f.Fixed(m.CopyID[:])
	}
}

func (f *Fetch) check() error {
	ids := len(f.DeletedWithoutCopyID) + len(f.DeletedWithCopyID) + len(f.Lookups) + len(f.RestoredIDs)
	if len(f.Messages)+len(f.Released)+ids == 0 {
		return errors.New("fetch of nothing")
	}
	for i := range f.Messages {
		m := &f.Messages[i]
		if err := cmp.Or(m.check(), checkRange("sent time", m.SentMs, 0, math.MaxInt64)); err != nil {
			return fmt.Errorf("fetched message %d: %w", i, err)
		}
		if m.DelayMs != 0 || m.Schedule != "" {
			return fmt.Errorf("fetched message %d has a delay or a schedule", i)
		}
	}
	return checkRange("delay", f.DelayMs, 0, DelayMsMax)
}

// fetch handles KindFetch. The stored messages are visible at once, because they have had their delay at the source.
func (p *partition) fetch(f *Fetch) *Result {
	if p.log != nil { // a message log and its consumer groups cannot have a source
		return &Result{Code: BadCommand}
	}
	lacksGroup := func(m Fetched) bool { return m.Group == "" }
	if p.settings.FIFO && slices.ContainsFunc(f.Messages, lacksGroup) {
		return &Result{Code: BadCommand}
	}

	known := &p.sourceIDs
	for _, id := range f.DeletedWithoutCopyID {
		// Such a message is known by its message ID alone (source_ids.go). Any other entry belongs to another message with
		// the same ID.
		if known.knownByMessageID(id) {
			known.markDeleted(id, p.clockMs)
		}
	}
	for _, id := range f.DeletedWithCopyID {
		known.markDeleted(id, p.clockMs)
	}
	if !known.makeSpace(f.newIDs(), p.clockMs) {
		return &Result{Code: Overloaded}
	}
	for _, id := range f.RestoredIDs {
		// A restored entry does not have withoutCopyID. So it makes a fetched message a duplicate only if it equals the
		// message's copy ID.
		known.remember(fetchedID{untilMs: p.clockMs + undeletedIDKeepMs, id: id})
	}
	for i := range f.Released {
		p.releaseGroup(&f.Released[i], f.DelayMs)
	}

	result := &Result{Sent: make([]Sent, 0, len(f.Messages)+len(f.Lookups))}
	for i := range f.Messages {
		m := &f.Messages[i]
		// A message is a duplicate if it was fetched before, or if its producer has also sent it directly to this queue.
		sent := Sent{MessageID: m.MessageID, Duplicate: known.isDuplicate(m) || p.isDuplicateOfLocal(m)}
		known.add(m, p.clockMs+undeletedIDKeepMs) // also for a duplicate, which the source evidently still has
		if !sent.Duplicate {
			sent.Seq = p.storeFetched(m)
		}
		result.Sent = append(result.Sent, sent)
	}
	for _, id := range f.Lookups {
		result.Sent = append(result.Sent, Sent{MessageID: id, Duplicate: known.has(id)})
	}
	return result
}

// newIDs returns how many IDs the command adds to the partition's table at most. A message adds its message ID, and
// also its copy ID if the two differ.
func (f *Fetch) newIDs() int {
	ids := len(f.Messages) + len(f.RestoredIDs)
	for i := range f.Messages {
		if m := &f.Messages[i]; m.hasCopyID() && m.CopyID != m.MessageID {
			ids++
		}
	}
	return ids
}

// storeFetched stores a message of the source, and returns its sequence number.
func (p *partition) storeFetched(m *Fetched) uint64 {
	c := &storedContent{}
	c.set(&m.Content, p.internSender(m.SenderID))
	if m.SentMs != 0 || m.SourceARN != "" {
		c.history = &history{sentMs: cmp.Or(m.SentMs, p.clockMs), sourceARN: m.SourceARN}
	}
	arrived := p.newMessage(c, noDelay)
	p.enqueue(&arrived)

	// A producer that sent the message to the source a moment ago may switch to chasqui and retry it here. So the rest of
	// the message's deduplication interval applies here too.
	sentMs := min(m.SentMs, p.clockMs)
	if p.settings.exactlyOnce() && m.DedupID != "" && sentMs+DedupMs > p.clockMs {
		p.rememberSend(&m.Send, sentMs)
	}
	return arrived.seq
}
