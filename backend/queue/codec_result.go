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
//
// Values 5 to 9 were added by later releases. The array ends after the last value that is needed, and unused values
// before it are nil.

// resultVersion is the version of the format.
const resultVersion = 1

// The possible lengths of the array, named after the last value.
const (
	resultToCodes       = 4
	resultToTasks       = 5 // a list of move tasks
	resultToMissingKeys = 6 // a receive that has skipped messages
	resultToHeldMs      = 7 // a delete
	resultToReceivedMs  = 8 // a receive that reports its time
	resultToLateness    = 9 // a late delete
)

// Encode returns the encoded result. The caller owns the bytes. It panics if the body of a message is still on disk;
// see Evictable.
func (res *Result) Encode() []byte {
	w := msgpack.NewWriter()
	res.EncodeIn(w)
	return w.Finish()
}

// EncodeIn is like Encode, but uses the memory of an empty writer, and returns its body.
func (res *Result) EncodeIn(w *msgpack.Writer) []byte {
	values := res.encodedValues()
	w.Uint64(resultVersion)
	w.ArrayLen(values)
	w.Uint64(uint64(res.Code))
	encodeSent(w, res.Sent)
	w.ArrayLen(len(res.Messages))
	for i := range res.Messages {
		res.Messages[i].encode(w)
	}
	encodeCodes(w, res.Codes)

	switch values {
	case resultToTasks:
		w.ArrayLen(len(res.Tasks))
		for i := range res.Tasks {
			w.ArrayLen(taskValues)
			res.Tasks[i].encode(w)
		}
	case resultToMissingKeys:
		w.Nil() // tasks
		encodeKeys(w, res.MissingKeys)
	case resultToHeldMs, resultToLateness:
		w.Nil() // tasks
		w.Nil() // missing keys
		w.Int64(res.HeldMs)
		if values == resultToLateness {
			w.Nil()                    // received ms
			w.Value(new(res.Lateness)) // a copy, because a pointer into res would move every Result to the heap
		}
	case resultToReceivedMs:
		w.Nil() // tasks
		if len(res.MissingKeys) > 0 {
			encodeKeys(w, res.MissingKeys)
		} else {
			w.Nil()
		}
		w.Nil()                             // held ms
		w.Int64(res.Messages[0].ReceivedMs) // the same for all messages
	}
	return w.Body()
}

// encodedValues returns the length of the result's array.
func (res *Result) encodedValues() int {
	switch {
	case len(res.Messages) > 0 && res.Messages[0].ReceivedMs != 0:
		return resultToReceivedMs
	case res.Lateness != Lateness{}:
		return resultToLateness
	case res.HeldMs > 0:
		return resultToHeldMs
	case len(res.MissingKeys) > 0:
		return resultToMissingKeys
	case len(res.Tasks) > 0:
		return resultToTasks
	default:
		return resultToCodes
	}
}

// taskValues is how many values a task has.
const taskValues = 9

// encode writes the exported fields of a task, without an array around them.
func (t *TaskState) encode(w *msgpack.Writer) {
	w.Bytes(t.ID[:])
	w.Uint64(uint64(t.Status))
	w.String(t.Target.Account)
	w.String(t.Target.Name)
	w.Uint64(uint64(t.RateMilli))
	w.Int64(t.StartedMs)
	w.Uint64(t.ToMove)
	w.Uint64(t.Moved)
	w.String(t.Failure)
}

func (t *TaskState) decode(r *msgpack.Reader) {
	r.BytesInto(t.ID[:])
	t.Status = TaskStatus(r.UintMax(uint64(TaskFailed)))
	t.Target = Target{Account: r.String(NameBytesMax), Name: r.String(NameBytesMax)}
	t.RateMilli = r.Uint32()
	t.StartedMs = r.Int64()
	t.ToMove = r.Uint64()
	t.Moved = r.Uint64()
	t.Failure = r.String(NameBytesMax)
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

// The number of values in the sections of an encoded Message; see Message.encode.
const (
	messageValues = 11 // every message has these values
	movedValues   = 2  // a message that came from another queue also has these
	keyValues     = 1  // an encrypted message also has its data key
	// loggedValues is the total for a message from a message log: all sections above, and its sequence number in the log.
	loggedValues = messageValues + movedValues + keyValues + 1
	// A compressed message has all these values, even those that are zero, and then its expanded size.
	compressedValues = loggedValues + 1
	// returnedValues is the same for a replayed message of a subscription, with the time of its return.
	returnedValues = compressedValues + 1
)

// encode writes the message as an array. The decoder infers from its length which sections are present:
//
//	always               message id, seq, receive, body, attributes, system attributes, sender id, group, dedup id,
//	                     sent ms, first receive ms
//	from another queue   earlier receives, source ARN
//	if encrypted         data key
//	from a message log   the values of the two rows above, even if zero, and then the sequence number in the log
//	if compressed        the values of the row above, even if zero, and then the expanded size
//	if returned          the values of the row above, even if zero, and then returned ms
func (m *Message) encode(w *msgpack.Writer) {
	m.evicted.mustBeRead()
	returned := m.ReturnedMs != 0
	withSize := m.ExpandedBytes != 0 || returned
	withLogSeq := m.LogSeq != 0 || withSize
	withOrigin := m.EarlierReceives != 0 || m.SourceARN != "" || withLogSeq
	withKey := m.DataKey != 0 || withLogSeq
	values := messageValues
	if withOrigin {
		values += movedValues
	}
	if withKey {
		values += keyValues
	}
	if withLogSeq {
		values++
	}
	if withSize {
		values++
	}
	if returned {
		values++
	}

	w.ArrayLen(values)
	w.Bytes(m.MessageID[:])
	w.Uint64(m.Seq)
	w.Uint64(uint64(m.Receive))
	w.Bytes(m.Body)
	w.Bytes(m.Attributes)
	w.Bytes(m.SystemAttributes)
	w.String(m.SenderID)
	w.String(m.Group)
	w.String(m.DedupID)
	w.Int64(m.SentMs)
	w.Int64(m.FirstReceiveMs)
	if withOrigin {
		w.Uint64(uint64(m.EarlierReceives))
		w.String(m.SourceARN)
	}
	if withKey {
		w.Uint64(m.DataKey)
	}
	if withLogSeq {
		w.Uint64(m.LogSeq)
	}
	if withSize {
		w.Uint64(uint64(m.ExpandedBytes))
	}
	if returned {
		w.Int64(m.ReturnedMs)
	}
}

// DecodeResult reads what Encode wrote. Bodies and attributes in the result share memory with b. Lengths are checked
// against the limits of this package before anything is allocated.
func DecodeResult(b []byte) (Result, error) {
	r := msgpack.NewReader(b)
	if version := r.Uint64(); version != resultVersion {
		r.Fail("result of version %d, this program reads version %d", version, resultVersion)
	}
	values := r.ArrayLen(resultToLateness)
	if values < resultToCodes {
		r.Fail("result with %d values", values)
	}
	res := Result{Code: decodeCode(&r), Sent: decodeSent(&r)}
	if n := r.ArrayLen(BatchMax); n > 0 {
		res.Messages = make([]Message, n)
		for i := range res.Messages {
			res.Messages[i].decode(&r)
		}
	}
	res.Codes = decodeCodes(&r)
	res.decodeOptional(&r, values)
	if err := r.Finish(); err != nil {
		return Result{}, fmt.Errorf("decoding a result: %w", err)
	}
	return res, nil
}

// decodeOptional reads the values after the codes. values is the length of the result's array. It accepts only the
// combinations that Encode writes. (r.Nil consumes the next value only if that is nil, and reports whether it was.)
func (res *Result) decodeOptional(r *msgpack.Reader, values int) {
	switch values {
	case resultToTasks:
		res.Tasks = make([]TaskState, r.ArrayLen(TasksMax))
		for i := range res.Tasks {
			r.ArrayExactly(taskValues)
			res.Tasks[i].decode(r)
		}
		if len(res.Tasks) == 0 {
			r.Fail("an empty list of tasks")
		}
	case resultToMissingKeys:
		if !r.Nil() {
			r.Fail("tasks in the response to a receive")
		}
		res.MissingKeys = decodeKeys(r)
	case resultToHeldMs, resultToLateness:
		noTasks := r.Nil()
		noMissingKeys := r.Nil()
		if !noTasks || !noMissingKeys {
			r.Fail("tasks or data keys in the response to a delete")
		}
		res.HeldMs = r.Int64()
		if values == resultToLateness {
			noReceivedMs := r.Nil()
			late := new(Lateness) // decoding into res.Lateness would move every Result to the heap
			r.Value(late)
			if !noReceivedMs || *late == (Lateness{}) {
				r.Fail("a time, or no lateness, in the response to a late delete")
			}
			res.Lateness = *late
		}
	case resultToReceivedMs:
		noTasks := r.Nil()
		if !r.Nil() {
			res.MissingKeys = decodeKeys(r)
		}
		noHeldMs := r.Nil()
		receivedMs := r.Int64()
		if !noTasks || !noHeldMs || receivedMs == 0 || len(res.Messages) == 0 {
			r.Fail("a receive time in the response to another command")
		}
		for i := range res.Messages {
			res.Messages[i].ReceivedMs = receivedMs
		}
	}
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

func (m *Message) decode(r *msgpack.Reader) {
	values := r.ArrayLen(returnedValues)
	r.BytesInto(m.MessageID[:])
	m.Seq = r.Uint64()
	m.Receive = r.Uint32()
	m.Body = r.Bytes(BodyBytesMax)
	m.Attributes = r.Bytes(AttributesBytesMax)
	m.SystemAttributes = r.Bytes(SystemAttributesBytesMax)
	m.SenderID = r.String(NameBytesMax)
	m.Group = r.String(NameBytesMax)
	m.DedupID = r.String(NameBytesMax)
	m.SentMs = r.Int64()
	m.FirstReceiveMs = r.Int64()
	if values < messageValues {
		r.Fail("message with %d values", values)
		return
	}
	if values >= loggedValues {
		m.EarlierReceives = r.Uint32()
		m.SourceARN = r.String(NameBytesMax)
		m.DataKey = r.Uint64()
		m.LogSeq = r.Uint64()
		if values >= compressedValues {
			m.ExpandedBytes = int(r.UintMax(compressedBit - 1))
		}
		if values == returnedValues {
			m.ReturnedMs = r.Int64()
		}
		switch {
		case values == loggedValues && m.LogSeq == 0:
			r.Fail("a message of a log without a number")
		case values == compressedValues && m.ExpandedBytes == 0:
			r.Fail("a compressed message without a size")
		case values == returnedValues && m.ReturnedMs == 0:
			r.Fail("a returned message without a time")
		}
		return
	}
	optional := values - messageValues
	withOrigin := optional >= movedValues
	withKey := optional == keyValues || optional == movedValues+keyValues
	if withOrigin {
		m.EarlierReceives = r.Uint32()
		m.SourceARN = r.String(NameBytesMax)
		if m.EarlierReceives == 0 && m.SourceARN == "" {
			r.Fail("a moved message that comes from nowhere")
		}
	}
	if withKey {
		m.DataKey = r.Uint64()
		if m.DataKey == 0 {
			r.Fail("an encrypted message without a data key")
		}
	}
}
