package queue

import (
	"math"

	"chasqui/node/msgpack"
)

// This file has the formats of most command payloads. They are stored in the Raft log, so their positional values must
// not change, and golden files in testdata pin them. A new field is tagged, as in Erase.
//
// One method Fields serves both directions, because a msgpack.Fields either writes or reads each field that it is
// given. f.Begin(n, ...) starts an array of n values. Each further argument stands for an optional value that a later
// release has added, and says whether it is needed. Begin returns how many of the optional values are present.
//
// f.Fixed is for bytes of a fixed length, f.Shared for bytes that are not copied when they are read, and f.Coded for a
// value that has its own methods EncodeTo and DecodeFrom. A last argument such as NameBytesMax is the limit that the
// decoder enforces.

// format describes the payload of a kind. It is zero for a kind without a payload.
type format struct {
	// batchSize returns how many items the payload has, which must be 1 to BatchMax. It may be nil.
	batchSize func(c *Command) int
	// codec encodes or decodes the payload. It is nil for sends, receives, deletes and visibility changes, which
	// codec_command.go encodes directly.
	codec func(f *msgpack.Fields, c *Command)
	// check returns an error if a value in the payload is out of range. It may be nil.
	check func(c *Command) error
}

// singlePayload returns the format of a payload that is a single pointer field of Command, such as Command.Seek.
// fieldOf returns the address of that field, so that the decoder can set it. If the payload's type has a method check,
// the format uses it for validation.
func singlePayload[T any, P msgpack.RecordOf[T]](fieldOf func(*Command) **T) format {
	result := format{
		batchSize: func(c *Command) int { return oneIfPresent(*fieldOf(c)) },
		codec: func(f *msgpack.Fields, c *Command) {
			field := fieldOf(c)
			if f.Reads() {
				*field = new(T)
			}
			if *field == nil {
				f.Nil()
				return
			}
			f.Record(P(*field))
		},
	}

	// P is *T. A nil P is enough to find out whether the type has a method check.
	type checker interface{ check() error }
	if _, ok := any(P(nil)).(checker); ok {
		result.check = func(c *Command) error {
			payload := P(*fieldOf(c))
			return any(payload).(checker).check()
		}
	}
	return result
}

// oneIfPresent is the batchSize of a payload that is not a batch. It is 0, which is invalid, if the payload is missing.
func oneIfPresent[T any](payload *T) int {
	if payload == nil {
		return 0
	}
	return 1
}

// withCheck returns a copy of the format that validates commands with check.
func (f format) withCheck(check func(c *Command) error) format {
	f.check = check
	return f
}

// dropCodec writes or reads the payload of KindDrop. It is nil if the queue is deleted for good.
func dropCodec(f *msgpack.Fields, c *Command) {
	if f.Reads() {
		if f.Nil() { // consumes a nil
			return
		}
		c.SoftDelete = &SoftDelete{}
	} else if c.SoftDelete == nil {
		f.Nil() // writes a nil
		return
	}
	f.Begin(2)
	f.Record(&c.SoftDelete.Settings)
	f.Int64(&c.SoftDelete.KeepMs)
}

// fields writes or reads the ID as two values, without an array around them.
func (id *PartitionID) fields(f *msgpack.Fields) {
	f.Uint64(&id.Queue)
	f.Number(&id.Partition, math.MaxUint16)
}

// fields writes or reads the target as two values, without an array around them.
func (t *Target) fields(f *msgpack.Fields) {
	f.String(&t.Account, NameBytesMax)
	f.String(&t.Name, NameBytesMax)
}

// Fields implements msgpack.Record.
func (t *Transfer) Fields(f *msgpack.Fields) {
	f.Begin(3)
	t.Origin.fields(f)
	f.Records(&t.Messages, TransferMax)
}

// Fields implements msgpack.Record. It panics if the message's body is still on disk; see Evictable.
func (m *Moved) Fields(f *msgpack.Fields) {
	m.evicted.mustBeRead()
	optional := f.Begin(5, m.Trail != nil)
	f.Uint64(&m.Number)
	f.Int64(&m.SentMs)
	f.Number(&m.Receives, math.MaxUint32)
	f.String(&m.SourceARN, NameBytesMax)
	f.Coded(&m.Send)
	if optional > 0 {
		f.Pointer(&m.Trail)
	}
}

// Fields implements msgpack.Record.
func (c *FinishMoves) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Uint64(&c.Through)
	f.Bool(&c.Cancelled)
}

// Fields implements msgpack.Record.
func (t *MoveTask) Fields(f *msgpack.Fields) {
	optional := f.Begin(5, t.ReturnPolicy != nil)
	f.Number(&t.Operation, math.MaxUint8)
	f.Fixed(t.ID[:])
	t.Target.fields(f)
	f.Number(&t.RateMilli, math.MaxUint32)
	if optional > 0 {
		if f.Reads() {
			t.ReturnPolicy = &ReturnPolicy{}
		}
		f.Record(t.ReturnPolicy)
	}
}

// Fields implements msgpack.Record.
func (s *Spill) Fields(f *msgpack.Fields) {
	hasTenant := s.Tenant != "" // passed three times, for the optional values Tenant, FromMs and FromSeq
	optional := f.Begin(1, s.DueMs > 0, s.ShortDelays, hasTenant, hasTenant, hasTenant)
	f.Number(&s.MaxMessages, SegmentMessagesMax)
	if optional > 0 {
		f.Int64(&s.DueMs)
	}
	if optional > 1 {
		f.Bool(&s.ShortDelays)
	}
	if optional > 2 {
		f.String(&s.Tenant, NameBytesMax)
		f.Int64(&s.FromMs)
		f.Uint64(&s.FromSeq)
	}
}

// Fields implements msgpack.Record.
func (r *Reload) Fields(f *msgpack.Fields) {
	optional := f.Begin(2, r.Sum != 0)
	f.Uint64(&r.Segment)
	f.Shared(&r.Records, recordBytesMax)
	if optional > 0 {
		f.Uint64(&r.Sum)
	}
}

// Fields implements msgpack.Record.
func (e *Evict) Fields(f *msgpack.Fields) {
	optional := f.Begin(2, e.Kept)
	f.Number(&e.MaxMessages, SegmentMessagesMax)
	f.Bool(&e.Log)
	if optional > 0 {
		f.Bool(&e.Kept)
	}
}

// Fields implements msgpack.Record.
func (in *Inline) Fields(f *msgpack.Fields) {
	f.Begin(1)
	f.Records(&in.Bodies, SegmentMessagesMax)
}

// Fields implements msgpack.Record.
func (b *InlinedBody) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Uint64(&b.Seq)
	f.Shared(&b.Data, recordBytesMax)
}

// Fields implements msgpack.Record.
func (s *Seek) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Int64(&s.ToMs)
	f.Uint64(&s.Version)
}

// Fields implements msgpack.Record.
func (l *Load) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Int64(&l.Offset)
	f.Uint64(&l.Segment)
	f.Shared(&l.Records, recordBytesMax)
}

// Fields implements msgpack.Record.
func (c *Migrate) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Number(&c.Step, math.MaxUint8)
	f.Uint64(&c.Migration)
	f.Uint64(&c.AsOf)
	f.Number(&c.State, math.MaxUint8)
}

// Fields implements msgpack.Record.
func (im *Import) Fields(f *msgpack.Fields) {
	optional := f.Begin(9, im.Memory != 0, im.Disk != 0)
	f.Uint64(&im.Migration)
	im.Segment.ID.Partition.fields(f)
	f.Uint64(&im.Segment.ID.Number)
	f.Uint64(&im.Segment.Sum)
	f.Number(&im.Part, math.MaxUint32)
	f.Number(&im.Parts, math.MaxUint32)
	f.Uint64(&im.Sum)
	f.Shared(&im.Data, recordBytesMax)
	if optional > 0 {
		f.Int64(&im.Memory)
	}
	if optional > 1 {
		f.Int64(&im.Disk)
	}
}

// Fields implements msgpack.Record.
func (c *PauseMoves) Fields(f *msgpack.Fields) {
	optional := f.Begin(2, c.All)
	f.Uint64(&c.Backup)
	f.Int64(&c.ForMs)
	if optional > 0 {
		f.Bool(&c.All)
	}
}

// Fields implements msgpack.Record.
func (g *GiveUp) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Uint64(&g.Segment)
	f.Uint64(&g.Sum)
}

// Fields implements msgpack.Record.
func (a *AdvanceSchedule) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Uint64(&a.Seq)
	f.Int64(&a.AfterMs)
	f.Int64(&a.NextMs)
}
