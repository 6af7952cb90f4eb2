package queue

import (
	"fmt"
	"slices"

	"chasqui/node/msgpack"
)

// This file encodes and decodes commands, in msgpack. The same bytes travel from the frontend to the leader, and are
// stored in the Raft log. Sends, receives, deletes and visibility changes are coded by hand here, for speed. The other
// payloads are in codec_payload.go, and codec_forms.go decides which optional values a record has.

// Encode returns the encoded command. The caller owns the bytes. They are an optional request ID, the version, and an
// array. Below, values after "|" are optional:
//
//	[session, seq, low water, queue, partition, settings version, kind, payload | payer | actor | tagged fields]
//
// The payload depends on the kind:
//
//	KindConfigure     the settings; see codec_settings.go
//	KindSend          [message, ...]; see Send.EncodeTo
//	KindReceive       [max, visibility ms, attempt id | [data key, ...] | NoRedrive | claim | tagged fields]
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
	c.encodeVersion(w)
	form := c.form()
	w.ArrayLen(form.values)
	w.Uint64(c.Session)
	w.Uint64(c.Seq)
	w.Uint64(c.LowWater)
	w.Uint64(c.Partition.Queue)
	w.Uint64(uint64(c.Partition.Partition))
	w.Uint64(c.SettingsVersion)
	w.Uint64(uint64(c.Kind))
	c.encodePayload(w)
	if form.has(withPayer) {
		w.String(c.Payer)
	}
	if form.has(withActor) {
		w.ArrayLen(2)
		w.String(c.Actor.Name)
		w.String(c.Actor.Failure)
	}
	if form.has(withTags) {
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

// changeValues is the number of values that a visibility change always has.
const changeValues = 3

func (r *Receive) encode(w *msgpack.Writer) {
	form := r.form()
	w.ArrayLen(form.values)
	w.Int64(int64(r.Max))
	w.Int64(r.VisibilityMs)
	w.String(r.AttemptID)
	if form.has(withKeys) {
		// The decoder rejects an empty list. If r.Keys is empty, Filter returns key 0, which stands for unencrypted
		// messages.
		encodeKeys(w, r.Filter().keys)
	}
	if form.has(withNoRedrive) {
		w.Bool(r.NoRedrive)
	}
	if r.Claim != nil {
		w.Value(r.Claim)
	} else if form.has(withClaim) {
		w.Nil()
	}
	if form.has(withTags) {
		w.Tagged(receiveTags, r)
	}
}

func decodeReceive(r *msgpack.Reader) *Receive {
	form := receiveForms.read(r, "receive")
	receive := &Receive{Max: int(r.UintMax(BatchMax)), VisibilityMs: r.Int64(), AttemptID: r.String(NameBytesMax)}
	if form.has(withKeys) {
		receive.Keys = decodeKeys(r)
	}
	if form.has(withNoRedrive) {
		receive.NoRedrive = r.Bool()
	}
	if form.has(withClaim) && !r.Nil() {
		receive.Claim = &Claim{}
		r.Value(receive.Claim)
	}
	if form.has(withTags) {
		r.Tagged(receiveTags, receive)
	}
	form.expect(r, "receive", receive.form())
	return receive
}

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

// EncodeTo writes the message as in a KindSend. Values after "|" are optional:
//
//	[message id, body, attributes, system attributes, sender id, group, dedup id, delay ms
//	| data key, plaintext dedup id | size, with compressedBit | schedule | tagged fields]
func (s *Send) EncodeTo(w *msgpack.Writer) {
	form := s.form()
	w.ArrayLen(form.values)
	w.Bytes(s.MessageID[:])
	s.encodeBody(w)
	s.encodeNames(w)
	w.Int64(s.DelayMs)
	if form.has(withKey) {
		w.Uint64(s.DataKey)
		w.String(s.PlaintextDedupID)
	}
	if form.has(withSize) {
		s.encodeSize(w)
	}
	if form.has(withSchedule) {
		w.String(s.Schedule)
	}
	if form.has(withTags) {
		w.Tagged(sendTags, s)
	}
}

// DecodeFrom reads what EncodeTo wrote. Bodies and attributes share memory with what r reads.
func (s *Send) DecodeFrom(r *msgpack.Reader) {
	*s = Send{SenderID: s.SenderID} // a Decoder reuses s, and decodeNames reuses the sender's string
	form := sendForms.read(r, "send")
	r.BytesInto(s.MessageID[:])
	s.decodeBody(r)
	s.decodeNames(r)
	s.DelayMs = r.Int64()
	if form.has(withKey) {
		s.DataKey = r.Uint64()
		s.PlaintextDedupID = r.String(NameBytesMax)
	}
	if form.has(withSize) {
		s.decodeSize(r)
	}
	if form.has(withSchedule) {
		s.Schedule = r.String(NameBytesMax)
	}
	if form.has(withTags) {
		r.Tagged(sendTags, s)
	}
	form.expect(r, "send", s.form())
}

func (c *Content) encodeBody(w *msgpack.Writer) {
	w.Bytes(c.Body)
	w.Bytes(c.Attributes)
	w.Bytes(c.SystemAttributes)
}

func (c *Content) decodeBody(r *msgpack.Reader) {
	c.Body = r.Bytes(BodyBytesMax)
	c.Attributes = r.Bytes(AttributesBytesMax)
	c.SystemAttributes = r.Bytes(SystemAttributesBytesMax)
}

func (h *Header) encodeNames(w *msgpack.Writer) {
	w.String(h.SenderID)
	w.String(h.Group)
	w.String(h.DedupID)
}

func (h *Header) decodeNames(r *msgpack.Reader) {
	h.SenderID = r.StringLike(h.SenderID, NameBytesMax) // allocates nothing if the sender is the same as before
	h.Group = r.String(NameBytesMax)
	h.DedupID = r.String(NameBytesMax)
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
	r.ArrayLen(commandForms.valuesMax())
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
	c := &d.command
	*c = Command{Request: decodeRequest(&r)}
	c.decodeVersion(&r)
	form := commandForms.read(&r, "command")
	c.Session = r.Uint64()
	c.Seq = r.Uint64()
	c.LowWater = r.Uint64()
	c.Partition = decodePartitionID(&r)
	c.SettingsVersion = r.Uint64()
	c.Kind = Kind(r.Uint8())
	d.decodePayload(&r)
	if form.has(withPayer) {
		c.Payer = r.String(NameBytesMax)
	}
	if form.has(withActor) {
		r.ArrayExactly(2)
		c.Actor = Actor{Name: r.String(NameBytesMax), Failure: r.String(NameBytesMax)}
	}
	if form.has(withTags) {
		r.Tagged(commandTags, c)
	}
	form.expect(&r, "command", c.form())
	if err := r.Finish(); err != nil {
		return nil, fmt.Errorf("decoding a command: %w", err)
	}
	return c, nil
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
		c.Receive = decodeReceive(r)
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
			if values > changeValues && !r.Bool() {
				r.Fail("false where only true is written")
			}
			c.Changes[i].Failed = values > changeValues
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

func decodeHandle(r *msgpack.Reader) Handle { return Handle{Seq: r.Uint64(), Receive: r.Uint32()} }
