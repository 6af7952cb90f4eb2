package queue

import (
	"fmt"
	"slices"

	"chasqui/node/msgpack"
)

// This file encodes and decodes commands, in msgpack. The same bytes travel from the frontend to the leader, and are
// stored in the Raft log. Sends, receives, deletes and visibility changes are coded by hand here, for speed. The other
// payloads are in codec_payload.go.
//
// The format grows by appending optional values to an array, and writes them only if they are needed. So older releases
// can still read commands that use no new feature. A decoder sees from the array's length which values are present.
// New fields of Command itself are tagged (codec_tagged.go).

// The versions of the command format. A decoder rejects versions that it does not know, because the journal may hold
// entries that a later release wrote.
//
//	version 2   added delivery guarantees and soft deletion
//	version 3   looks the same, but changed the effect of some commands (Command.Legacy)
//	version 4   added data keys
//	version 5   added payers, names in settings, and sizes of messages
//
// Commands count for billing only from version 5 on. So Command.Uncounted is encoded by writing version 4.
const (
	commandVersion            = 5 // the current version
	countedCommandVersion     = 5 // the first version whose commands count for billing
	stableOrderCommandVersion = 3 // the first version whose commands are not Legacy
	oldestCommandVersion      = 1
)

// Encode returns the encoded command. The caller owns the bytes. They are an optional request ID, the version, and an
// array. Below, values after "|" are optional:
//
//	[session, seq, low water, queue, partition, settings version, kind, payload | payer | actor | tagged fields]
//
// The payload depends on the kind:
//
//	KindConfigure     the settings; see codec_settings.go
//	KindSend          [message, ...]; see Send.EncodeTo
//	KindReceive       [max, visibility ms, attempt id | [data key, ...] | NoRedrive | claim]
//	KindDelete        [[seq, receive], ...]
//	KindVisibility    [[seq, receive, visibility ms | true for Failed], ...]
//	KindDrop          nil, or [settings, keep ms]
//	KindPurge, KindExpire, KindSkip    nil
//	all others        see the method Fields of the payload's type
func (c *Command) Encode() []byte {
	w := msgpack.NewWriter()
	c.EncodeTo(w)
	return w.Finish()
}

// commandBytes is about the encoded size of a command without its messages, and sendBytes that of a message without
// its body, attributes and names.
const (
	commandBytes = 96
	sendBytes    = 48
)

// SizeHint estimates the number of bytes that Encode returns. For a send the estimate is seldom too low.
func (c *Command) SizeHint() int {
	size := commandBytes + len(c.Actor.Name) + len(c.Actor.Failure)
	for i := range c.Sends {
		s := &c.Sends[i]
		size += sendBytes + len(s.Body) + len(s.Attributes) + len(s.SystemAttributes) + len(s.SenderID) + len(s.Group) +
			len(s.DedupID)
	}
	return size
}

// EncodeTo writes what Encode returns.
func (c *Command) EncodeTo(w *msgpack.Writer) {
	if c.Request != (RequestID{}) {
		w.Bytes(c.Request[:])
	}
	if c.Uncounted {
		w.Uint64(countedCommandVersion - 1) // the last version whose commands are not counted
	} else {
		w.Uint64(commandVersion)
	}
	withTags := commandTags.AnySet(c) // each optional value needs those before it
	withActor := c.Actor != Actor{} || withTags
	withPayer := c.Payer != "" || withActor
	values := commandValues
	if withPayer {
		values++
	}
	if withActor {
		values++
	}
	if withTags {
		values++
	}
	w.ArrayLen(values)
	w.Uint64(c.Session)
	w.Uint64(c.Seq)
	w.Uint64(c.LowWater)
	w.Uint64(c.Partition.Queue)
	w.Uint64(uint64(c.Partition.Partition))
	w.Uint64(c.SettingsVersion)
	w.Uint64(uint64(c.Kind))
	c.encodePayload(w)
	if withPayer {
		w.String(c.Payer)
	}
	if withActor {
		w.ArrayLen(2)
		w.String(c.Actor.Name)
		w.String(c.Actor.Failure)
	}
	if withTags {
		w.Tagged(commandTags, c)
	}
}

func (c *Command) encodePayload(w *msgpack.Writer) {
	switch {
	case c.Kind == KindSend:
		w.ArrayLen(len(c.Sends))
		for i := range c.Sends {
			c.Sends[i].EncodeTo(w)
		}
	case c.Kind == KindReceive && c.Receive != nil:
		c.Receive.encode(w)
	case c.Kind == KindDelete:
		encodeHandles(w, c.Deletes)
	case c.Kind == KindVisibility:
		w.ArrayLen(len(c.Changes))
		for _, change := range c.Changes {
			values := changeValues
			if change.Failed {
				values++
			}
			w.ArrayLen(values)
			change.Handle.encode(w)
			w.Int64(change.VisibilityMs)
			if change.Failed {
				w.Bool(true)
			}
		}
	case c.Kind.known() && kinds[c.Kind].codec != nil:
		w.Value(payload{c})
	default:
		w.Nil()
	}
}

func (r *Receive) encode(w *msgpack.Writer) {
	withNoRedrive := r.NoRedrive || r.Claim != nil // each optional value needs those before it
	withKeys := len(r.Keys) > 0 || withNoRedrive
	values := receiveValues
	if withKeys {
		values++
	}
	if withNoRedrive {
		values++
	}
	if r.Claim != nil {
		values++
	}
	w.ArrayLen(values)
	w.Int64(int64(r.Max))
	w.Int64(r.VisibilityMs)
	w.String(r.AttemptID)
	if withKeys {
		// The decoder rejects an empty list. If r.Keys is empty, Filter returns key 0, which stands for unencrypted
		// messages.
		encodeKeys(w, r.Filter().keys)
	}
	if withNoRedrive {
		w.Bool(r.NoRedrive)
	}
	if r.Claim != nil {
		w.Value(r.Claim)
	}
}

// The number of values that a command, a receive, a visibility change and a send always have. encryptedValues is the
// size of a send's optional section for encryption.
const (
	commandValues   = 8
	receiveValues   = 3
	changeValues    = 3
	sendValues      = 8
	encryptedValues = 2
)

// commandValuesMax includes the optional values: the payer, the actor and the tagged fields.
const commandValuesMax = commandValues + 3

func encodeKeys(w *msgpack.Writer, keys []uint64) {
	w.ArrayLen(len(keys))
	for _, key := range keys {
		w.Uint64(key)
	}
}

func decodeKeys(r *msgpack.Reader) []uint64 {
	keys := make([]uint64, r.ArrayLen(KeysMax))
	for i := range keys {
		keys[i] = r.Uint64()
	}
	if len(keys) == 0 {
		r.Fail("an empty list of data keys")
	}
	return keys
}

// decodeTrue reads a value that is written only if it is true.
func decodeTrue(r *msgpack.Reader) bool {
	if !r.Bool() {
		r.Fail("false where only true is written")
	}
	return true
}

// EncodeTo writes the message as in a KindSend. It is an array with these values:
//
//	always         message id, body, attributes, system attributes, sender id, group, dedup id, delay ms
//	if encrypted   data key, plaintext dedup id
//	with a size    size, with compressedBit
//	if recurring   data key, plaintext dedup id and size, even if they are zero, and then the schedule
func (s *Send) EncodeTo(w *msgpack.Writer) {
	scheduled := s.Schedule != ""
	withKey := s.DataKey != 0 || scheduled
	withSize := s.SizeBytes != 0 || scheduled
	values := sendValues
	if withKey {
		values += encryptedValues
	}
	if withSize {
		values++
	}
	if scheduled {
		values++
	}

	w.ArrayLen(values)
	w.Bytes(s.MessageID[:])
	w.Bytes(s.Body)
	w.Bytes(s.Attributes)
	w.Bytes(s.SystemAttributes)
	w.String(s.SenderID)
	w.String(s.Group)
	w.String(s.DedupID)
	w.Int64(s.DelayMs)
	if withKey {
		w.Uint64(s.DataKey)
		w.String(s.PlaintextDedupID)
	}
	if withSize {
		w.Uint64(encodeSize(s.SizeBytes, s.Compressed))
	}
	if scheduled {
		w.String(s.Schedule)
	}
}

// encode writes the two values of a handle, without an array around them.
func (h Handle) encode(w *msgpack.Writer) {
	w.Uint64(h.Seq)
	w.Uint64(uint64(h.Receive))
}

// DecodeCommand reads what Encode wrote. Bodies and attributes in the result share memory with b. Lengths are checked
// against the limits of this package before anything is allocated. [Command.Check] checks whether the values make
// sense.
func DecodeCommand(b []byte) (Command, error) {
	var d Decoder
	c, err := d.Decode(b)
	if err != nil {
		return Command{}, err
	}
	return *c, nil
}

// KindOf returns the kind of an encoded command without decoding the rest, and 0 if it has none.
func KindOf(b []byte) Kind {
	r := msgpack.NewReader(b)
	decodeRequest(&r)
	r.Uint64() // version
	r.ArrayLen(commandValuesMax)
	for range 4 { // session, seq, low water, queue
		r.Uint64()
	}
	r.Uint16() // partition
	r.Uint64() // version of the settings
	return Kind(r.Uint8())
}

// RequestOf returns the request that an encoded command belongs to, zero if it belongs to none.
func RequestOf(b []byte) RequestID {
	r := msgpack.NewReader(b)
	return decodeRequest(&r)
}

// decodeRequest reads the request id that a command begins with, if it has one.
func decodeRequest(r *msgpack.Reader) (id RequestID) {
	if !r.BytesNext() {
		return id
	}
	r.BytesInto(id[:])
	if id == (RequestID{}) {
		r.Fail("a request id of zeros")
	}
	return id
}

// Decoder decodes a series of commands, and reuses its memory for each. The zero value is ready to use.
type Decoder struct {
	command Command
	// sends, deletes and changes are the memory for these fields of the command.
	sends   []Send
	deletes []Handle
	changes []VisibilityChange
}

// Decode is like DecodeCommand, but its result is valid only until the next call.
func (d *Decoder) Decode(b []byte) (*Command, error) {
	r := msgpack.NewReader(b)
	request := decodeRequest(&r)
	version := r.Uint64()
	if version < oldestCommandVersion || version > commandVersion {
		r.Fail("command of version %d, this program reads versions %d to %d", version, oldestCommandVersion, commandVersion)
	}
	values := r.ArrayLen(commandValuesMax)
	if values < commandValues {
		r.Fail("command with %d values", values)
	}
	c := &d.command
	*c = Command{
		Request: request, Session: r.Uint64(), Seq: r.Uint64(), LowWater: r.Uint64(),
		Partition:       PartitionID{Queue: r.Uint64(), Partition: r.Uint16()},
		SettingsVersion: r.Uint64(), Kind: Kind(r.Uint8()), Legacy: version < stableOrderCommandVersion,
		Uncounted: version < countedCommandVersion,
	}
	d.decodePayload(&r)
	switch values {
	case commandValues + 1:
		c.Payer = r.String(NameBytesMax)
		if c.Payer == "" {
			r.Fail("an empty payer")
		}
	case commandValues + 2:
		c.Payer = r.String(NameBytesMax)
		c.Actor = decodeActor(&r)
		if c.Actor == (Actor{}) {
			r.Fail("an empty actor")
		}
	case commandValuesMax:
		c.Payer = r.String(NameBytesMax)
		c.Actor = decodeActor(&r)
		r.Tagged(commandTags, c)
	}
	if err := r.Finish(); err != nil {
		return nil, fmt.Errorf("decoding a command: %w", err)
	}
	return c, nil
}

func decodeActor(r *msgpack.Reader) Actor {
	r.ArrayExactly(2)
	return Actor{Name: r.String(NameBytesMax), Failure: r.String(NameBytesMax)}
}

// resized returns a slice of n elements. It reuses the memory of s if that is large enough.
func resized[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// payload is a msgpack.Record for the payload of a command, whose format is in the table of kinds.go.
type payload struct{ *Command }

// Fields implements msgpack.Record.
func (p payload) Fields(f *msgpack.Fields) { kinds[p.Kind].codec(f, p.Command) }

// decodePayload reads the payload of d.command, whose kind has been read.
func (d *Decoder) decodePayload(r *msgpack.Reader) {
	c := &d.command
	switch c.Kind {
	case KindSend:
		d.sends = resized(d.sends, r.ArrayLen(BatchMax))
		c.Sends = d.sends
		for i := range c.Sends {
			c.Sends[i].DecodeFrom(r)
		}
	case KindReceive:
		values := r.ArrayLen(receiveValues + 3) // the keys, NoRedrive and the claim are optional
		c.Receive = &Receive{Max: int(r.UintMax(BatchMax)), VisibilityMs: r.Int64(), AttemptID: r.String(NameBytesMax)}
		if values > receiveValues {
			c.Receive.Keys = decodeKeys(r)
		}
		switch values {
		case receiveValues + 2:
			c.Receive.NoRedrive = decodeTrue(r)
		case receiveValues + 3:
			c.Receive.NoRedrive = r.Bool()
			c.Receive.Claim = &Claim{}
			r.Value(c.Receive.Claim)
		}
	case KindDelete:
		d.deletes = resized(d.deletes, r.ArrayLen(BatchMax))
		c.Deletes = d.deletes
		for i := range c.Deletes {
			r.ArrayExactly(2)
			c.Deletes[i] = decodeHandle(r)
		}
	case KindVisibility:
		d.changes = resized(d.changes, r.ArrayLen(BatchMax))
		c.Changes = d.changes
		for i := range c.Changes {
			values := r.ArrayLen(changeValues + 1)
			if values < changeValues {
				r.Fail("change with %d values", values)
			}
			c.Changes[i] = VisibilityChange{Handle: decodeHandle(r), VisibilityMs: r.Int64()}
			if values > changeValues {
				c.Changes[i].Failed = decodeTrue(r)
			}
		}
	default:
		switch {
		case !c.Kind.known():
			r.Fail("unknown command %v", c.Kind)
		case kinds[c.Kind].codec != nil:
			r.Value(payload{c})
		case !r.Nil():
			r.Fail("%v command without its nil", c.Kind)
		}
	}
}

// DecodeFrom reads what EncodeTo wrote. Bodies and attributes share memory with what r reads.
func (s *Send) DecodeFrom(r *msgpack.Reader) {
	const scheduledValues = sendValues + encryptedValues + sizeValues + 1 // the last is the schedule
	values := r.ArrayLen(scheduledValues)
	r.BytesInto(s.MessageID[:])
	s.Body = r.Bytes(BodyBytesMax)
	s.Attributes = r.Bytes(AttributesBytesMax)
	s.SystemAttributes = r.Bytes(SystemAttributesBytesMax)
	s.SenderID = r.StringLike(s.SenderID, NameBytesMax) // reuses the previous command's string if it is equal
	s.Group = r.String(NameBytesMax)
	s.DedupID = r.String(NameBytesMax)
	s.DelayMs = r.Int64()
	if values < sendValues {
		r.Fail("send with %d values", values)
	}

	// A Decoder reuses s, so the optional fields must be cleared.
	s.DataKey = 0
	s.PlaintextDedupID = ""
	s.SizeBytes = 0
	s.Compressed = false
	s.Schedule = ""
	// The array's length says which optional values follow.
	if values == scheduledValues {
		s.DataKey = r.Uint64()
		s.PlaintextDedupID = r.String(NameBytesMax)
		s.SizeBytes, s.Compressed = decodeSize(r.Uint32())
		s.Schedule = r.String(NameBytesMax)
		return
	}
	optional := values - sendValues
	withKey := optional >= encryptedValues
	withSize := optional == sizeValues || optional == encryptedValues+sizeValues
	if withKey {
		s.DataKey = r.Uint64()
		s.PlaintextDedupID = r.String(NameBytesMax)
		if s.DataKey == 0 {
			r.Fail("an encrypted message without a data key")
		}
	}
	if withSize {
		s.SizeBytes, s.Compressed = decodeSize(r.Uint32())
		if s.SizeBytes == 0 {
			r.Fail("a message with a size of 0")
		}
	}
}

func decodeHandle(r *msgpack.Reader) Handle { return Handle{Seq: r.Uint64(), Receive: r.Uint32()} }
