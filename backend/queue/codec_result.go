package queue

import (
	"fmt"

	"chasqui/node/msgpack"
)

// This file encodes and decodes results, which travel from a slot's leader to the frontend, in msgpack. A result is the
// version, followed by an array with these values:
//
//	1  code
//	2  sent          [[message id, seq, duplicate, code], ...]
//	3  messages      [message, ...]; see Message.encode
//	4  codes         [code, ...]
//	5  tasks         [[id, status, target's account, target's name, rate, started ms, to move, moved, failure], ...]
//	6  missing keys  [data key, ...]
//	7  held ms       how long consumers held the messages of a delete
//	8  received ms   the time of a receive
//	9  lateness      counts of the deletes that came after the visibility timeout
//	10 tagged fields
//
// The array ends after the last value that is needed, but not before the codes. Unused values before its end are nil.

// resultVersion is the version of the format.
const resultVersion = 1

// Encode returns the encoded result. The caller owns the bytes. It panics if the body of a message is still on disk;
// see Evictable.
func (res *Result) Encode() []byte {
	w := msgpack.NewWriter()
	res.EncodeIn(w)
	return w.Finish()
}

// EncodeIn is like Encode, but uses the memory of an empty writer, and returns its body.
func (res *Result) EncodeIn(w *msgpack.Writer) []byte {
	needed := res.neededSections()
	form := resultForms.shortest(needed)
	w.Uint64(resultVersion)
	w.ArrayLen(form.values)
	w.Uint64(uint64(res.Code))
	encodeSent(w, res.Sent)
	w.ArrayLen(len(res.Messages))
	for i := range res.Messages {
		res.Messages[i].encode(w)
	}
	encodeCodes(w, res.Codes)

	// follows reports whether a section must be written next. It writes the nil of an unused one.
	follows := func(section sections) bool {
		if form.has(section) && needed&section == 0 {
			w.Nil()
		}
		return needed&section != 0
	}
	if follows(withTasks) {
		w.ArrayLen(len(res.Tasks))
		for i := range res.Tasks {
			w.ArrayLen(taskValues)
			w.Value(&res.Tasks[i])
		}
	}
	if follows(withKeys) {
		encodeKeys(w, res.MissingKeys)
	}
	if follows(withHeldMs) {
		w.Int64(res.HeldMs)
	}
	if follows(withReceivedMs) {
		w.Int64(res.Messages[0].ReceivedMs) // the same for all messages
	}
	if follows(withLateness) {
		w.Value(new(res.Lateness)) // a copy, because a pointer into res would move every Result to the heap
	}
	if follows(withTags) {
		w.Tagged(resultTags, new(res.ResultExtras))
	}
	return w.Body()
}

// taskValues is how many values a task has.
const taskValues = 9

// Fields implements msgpack.Record. It has the exported fields of a task, without an array around them.
func (t *TaskState) Fields(f *msgpack.Fields) {
	f.Fixed(t.ID[:])
	f.Number(&t.Status, uint64(TaskFailed))
	t.Target.fields(f)
	f.Uint32(&t.RateMilli)
	f.Int64(&t.StartedMs)
	f.Uint64(&t.ToMove)
	f.Uint64(&t.Moved)
	f.String(&t.Failure, NameBytesMax)
}

func encodeSent(w *msgpack.Writer, sent []Sent) {
	w.ArrayLen(len(sent))
	for i := range sent {
		w.ArrayLen(4)
		w.Bytes(sent[i].MessageID[:])
		w.Uint64(sent[i].Seq)
		w.Bool(sent[i].Duplicate)
		w.Uint64(uint64(sent[i].Code))
	}
}

func encodeCodes(w *msgpack.Writer, codes []Code) {
	w.ArrayLen(len(codes))
	for _, code := range codes {
		w.Uint64(uint64(code))
	}
}

// encode writes the message as an array. Values after "|" are optional:
//
//	[message id, seq, receive, body, attributes, system attributes, sender id, group, dedup id, sent ms, first receive ms
//	| earlier receives, source ARN | data key | sequence number in a message log | expanded size | tagged fields]
func (m *Message) encode(w *msgpack.Writer) {
	m.evicted.mustBeRead()
	form := m.form()
	w.ArrayLen(form.values)
	w.Bytes(m.MessageID[:])
	w.Uint64(m.Seq)
	w.Uint64(uint64(m.Receive))
	m.encodeBody(w)
	m.encodeNames(w)
	w.Int64(m.SentMs)
	w.Int64(m.FirstReceiveMs)
	if form.has(withOrigin) {
		w.Uint64(uint64(m.EarlierReceives))
		w.String(m.SourceARN)
	}
	if form.has(withKey) {
		w.Uint64(m.DataKey)
	}
	if form.has(withLogSeq) {
		w.Uint64(m.LogSeq)
	}
	if form.has(withSize) {
		w.Uint64(uint64(m.ExpandedBytes))
	}
	if form.has(withTags) {
		w.Tagged(messageTags, m)
	}
}

func (m *Message) decode(r *msgpack.Reader) {
	*m = Message{}
	form := deliveredForms.read(r, "message")
	r.BytesInto(m.MessageID[:])
	m.Seq = r.Uint64()
	m.Receive = r.Uint32()
	m.decodeBody(r)
	m.decodeNames(r)
	m.SentMs = r.Int64()
	m.FirstReceiveMs = r.Int64()
	if form.has(withOrigin) {
		m.EarlierReceives = r.Uint32()
		m.SourceARN = r.String(NameBytesMax)
	}
	if form.has(withKey) {
		m.DataKey = r.Uint64()
	}
	if form.has(withLogSeq) {
		m.LogSeq = r.Uint64()
	}
	if form.has(withSize) {
		m.ExpandedBytes = int(r.UintMax(compressedBit - 1))
		m.Compressed = m.ExpandedBytes != 0
	}
	if form.has(withTags) {
		r.Tagged(messageTags, m)
	}
	form.expect(r, "message", m.form())
}

// DecodeResult reads what Encode wrote. Bodies and attributes in the result share memory with b. Lengths are checked
// against the limits of this package before anything is allocated.
func DecodeResult(b []byte) (Result, error) {
	r := msgpack.NewReader(b)
	if version := r.Uint64(); version != resultVersion {
		r.Fail("result of version %d, this program reads version %d", version, resultVersion)
	}
	form := resultForms.read(&r, "result")
	res := Result{Code: decodeCode(&r), Sent: decodeSent(&r)}
	if n := r.ArrayLen(BatchMax); n > 0 {
		res.Messages = make([]Message, n)
		for i := range res.Messages {
			res.Messages[i].decode(&r)
		}
	}
	res.Codes = decodeCodes(&r)
	res.decodeOptional(&r, form)
	if err := r.Finish(); err != nil {
		return Result{}, fmt.Errorf("decoding a result: %w", err)
	}
	return res, nil
}

// decodeOptional reads the values after the codes.
func (res *Result) decodeOptional(r *msgpack.Reader, form recordForm) {
	var found sections
	// follows reports whether a section must be read next. It consumes the nil of an unused one.
	follows := func(section sections) bool {
		found |= section.when(form.has(section) && !r.Nil())
		return found&section != 0
	}
	if follows(withTasks) {
		res.Tasks = make([]TaskState, r.ArrayLen(TasksMax))
		for i := range res.Tasks {
			r.ArrayExactly(taskValues)
			r.Value(&res.Tasks[i])
		}
	}
	if follows(withKeys) {
		res.MissingKeys = decodeKeys(r)
	}
	if follows(withHeldMs) {
		res.HeldMs = r.Int64()
	}
	if follows(withReceivedMs) {
		receivedMs := r.Int64()
		for i := range res.Messages {
			res.Messages[i].ReceivedMs = receivedMs
		}
	}
	if follows(withLateness) {
		late := new(Lateness) // decoding into res.Lateness would move every Result to the heap
		r.Value(late)
		res.Lateness = *late
	}
	if follows(withTags) {
		res.ResultExtras = r.TaggedValue(resultTags)
	}
	if found != res.neededSections() {
		r.Fail("result with an empty value where nil is written")
	}
	form.expect(r, "result", resultForms.shortest(found))
}

func decodeCode(r *msgpack.Reader) Code { return Code(r.UintMax(uint64(codeMax))) }

func decodeSent(r *msgpack.Reader) []Sent {
	n := r.ArrayLen(BatchMax)
	if n == 0 {
		return nil
	}
	sent := make([]Sent, n)
	for i := range sent {
		r.ArrayExactly(4)
		r.BytesInto(sent[i].MessageID[:])
		sent[i].Seq = r.Uint64()
		sent[i].Duplicate = r.Bool()
		sent[i].Code = decodeCode(r)
	}
	return sent
}

func decodeCodes(r *msgpack.Reader) []Code {
	n := r.ArrayLen(max(BatchMax, TakeMax))
	if n == 0 {
		return nil
	}
	codes := make([]Code, n)
	for i := range codes {
		codes[i] = decodeCode(r)
	}
	return codes
}
