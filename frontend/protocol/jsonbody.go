package protocol

import (
	"bytes"
	"errors"
)

// Escaping a large body that is itself JSON is the largest single cost of its receive. Its producer has already done
// that work. So the decoder keeps the string as it stood in the request, which can be stored, and then copied into a
// response.

const (
	// keptStringBytesMin is the size of the shortest string that is kept.
	keptStringBytesMin = 4 << 10
	// Strings are unescaped in place, so keeping one takes a copy of the request. Only requests within these sizes get
	// one: smaller requests gain too little, and larger ones would take too much memory.
	keptRequestBytesMin = 16 << 10
	keptRequestBytesMax = 512 << 10
)

// readBody reads the body of a message, and sets BodyJSON if that is worth keeping.
func (r *jsonReader) readBody(m *OutgoingMessage) {
	r.peek() // skips the white space
	start := r.pos
	isKeptRequest := len(r.buf) >= keptRequestBytesMin && len(r.buf) <= keptRequestBytesMax
	if isKeptRequest && r.original == nil && bytes.IndexByte(r.buf[start:], '\\') >= 0 {
		r.original = bytes.Clone(r.buf) // it is intact from start on
	}
	r.readLenientBytes(&m.Body)
	if r.original == nil || r.err != nil {
		return
	}

	// Some clients escape all that is not ASCII, which can triple the size of a text.
	literal := r.original[start:r.pos]
	hasEscapes := len(literal) > len(m.Body)+len(`""`)
	if len(literal) >= keptStringBytesMin && hasEscapes && len(literal) <= len(m.Body)+len(m.Body)/2 {
		m.BodyJSON = literal
	}
}

// UnescapeBody returns the body that an OutgoingMessage.BodyJSON stands for. It works in the memory of bodyJSON.
func UnescapeBody(bodyJSON []byte) ([]byte, error) {
	r := jsonReader{buf: bodyJSON}
	if r.peek() != '"' {
		return nil, errors.New("the body is not a JSON string")
	}
	body := r.scanString()
	r.expectEnd()
	return body, r.err
}

// writeBody writes the body of a received message.
func writeBody(w responseWriter, m *ReceivedMessage) {
	if m.BodyJSON == nil {
		w.bytes("Body", m.Body)
		return
	}
	json := w.(*jsonWriter) // see ReceiveMessageRequest.AcceptsBodyJSON
	json.key("Body")
	json.dst = append(json.dst, m.BodyJSON...)
	json.needsComma = true
}
