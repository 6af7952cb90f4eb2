package protocol

import (
	"encoding/binary"
	"math/bits"
	"unicode/utf8"
)

// JSON is the AWS JSON 1.0 protocol: one JSON object in, one out.
type JSON struct{}

var _ Codec = JSON{}

// Decode reads a request. An empty body counts as an empty object, because some clients send one for actions without
// parameters.
//
// Decode overwrites the body, and the request points into it. So the body must not be reused while the request is in
// use. Errors are *DecodeError.
func (JSON) Decode(action *Action, body []byte) (Request, error) {
	request := action.newRequest()
	if len(body) == 0 {
		return request, nil
	}
	r := jsonReader{buf: body}
	if r.peek() != '{' {
		return nil, &DecodeError{Reason: "The request body is not a JSON object."}
	}
	action.readJSON(&r, request)
	r.end()
	if r.err != nil {
		return nil, r.err
	}
	return request, nil
}

// AppendResponse appends the answer's JSON object, or nothing for an action without result.
func (JSON) AppendResponse(dst []byte, action *Action, response Response, _ string) []byte {
	if action.Void {
		return dst
	}
	w := jsonWriter{dst: dst}
	w.open('{')
	response.write(&w)
	w.close('}')
	return w.dst
}

// ContentType returns the protocol's media type.
func (JSON) ContentType() string { return "application/x-amz-json-1.0" }

// jsonReader reads one JSON document (RFC 8259) from front to back. It is strict, because leniency would hide
// mistakes or attacks: a name may occur only once in an object, text must be valid UTF-8, nesting and lengths are
// bounded, and nothing may follow the document.
//
// After the first error every read returns a zero value, and every loop over an object or array ends. So code that
// decodes a struct needs no error handling, and its caller checks err once.
//
// Text is unescaped in place, which is possible because an escape is never shorter than its character. It is returned
// as slices of buf, so reading allocates nothing.
type jsonReader struct {
	buf   []byte
	pos   int
	depth int
	err   error
	// content says that the text being read belongs to a message or a batch entry.
	content bool
}

// fail keeps the first error and moves to the end of the buffer, so that nothing more is read.
func (r *jsonReader) fail(reason string) {
	if r.err == nil {
		r.err = &DecodeError{Reason: reason}
	}
	r.pos = len(r.buf)
}

// end checks that nothing but white space is left.
func (r *jsonReader) end() {
	if r.peek() != 0 || r.pos < len(r.buf) {
		r.fail("The request body has content after its JSON value.")
	}
}

// peek returns the first byte of the next token without reading it, or 0 at the end.
func (r *jsonReader) peek() byte {
	for ; r.pos < len(r.buf); r.pos++ {
		switch c := r.buf[r.pos]; c {
		case ' ', '\t', '\n', '\r':
		default:
			return c
		}
	}
	return 0
}

// jsonObject is the state of a loop over an object's members:
//
//	for o := r.object(); o.next(); {
//		switch string(o.name) {
//		case "QueueUrl":
//			r.readString(&url)
//		default:
//			r.skip()
//		}
//	}
type jsonObject struct {
	r *jsonReader
	// name is the name of the current member. It is valid as long as the buffer.
	name  []byte
	count int
	// recent and seen hold the names so far. The first ones are in recent, because comparing a few names is faster
	// than hashing.
	recent [16][]byte
	seen   map[string]struct{}
	open   bool
}

// object enters an object. null counts as an empty one.
func (r *jsonReader) object() jsonObject {
	return jsonObject{r: r, open: r.enter('{', "a structure")}
}

// enter reads an opening bracket and returns true, or reads null and returns false.
func (r *jsonReader) enter(bracket byte, wanted string) bool {
	switch c := r.peek(); {
	case c == 'n':
		r.literal("null")
		return false
	case c != bracket:
		r.failKind(c, wanted)
		return false
	case r.depth == DepthMax:
		r.fail("The request body is nested too deeply.")
		return false
	}
	r.depth++
	r.pos++
	return true
}

// next moves to the next member and puts its name into o.name. The caller must then read the value. next returns
// false after the last member and after an error.
func (o *jsonObject) next() bool {
	if !o.open || !o.r.step('}', o.count) {
		o.open = false
		return false
	}
	r := o.r
	if r.peek() != '"' {
		r.fail("The request body is not valid JSON: a member's name is missing.")
		return false
	}
	name := r.text()
	if r.peek() != ':' {
		r.fail("The request body is not valid JSON: a colon is missing.")
		return false
	}
	r.pos++
	if o.repeated(name) && string(name) != notText {
		r.fail("The request body is not valid: a name occurs twice in one structure.")
		return false
	}
	o.name = name
	o.count++
	return true
}

// repeated remembers a name, and reports whether it occurred before.
func (o *jsonObject) repeated(name []byte) bool {
	if o.count < len(o.recent) {
		o.recent[o.count] = name
		for _, other := range o.recent[:o.count] {
			if string(other) == string(name) {
				return true
			}
		}
		return false
	}
	if o.seen == nil {
		o.seen = make(map[string]struct{}, 2*len(o.recent))
		for _, other := range o.recent {
			o.seen[string(other)] = struct{}{}
		}
	}
	_, repeated := o.seen[string(name)]
	o.seen[string(name)] = struct{}{}
	return repeated
}

// step reads a comma or a closing bracket. It returns false if there are no more elements.
func (r *jsonReader) step(closing byte, count int) bool {
	c := r.peek()
	if c == closing {
		r.pos++
		r.depth--
		return false
	}
	if r.err != nil {
		return false
	}
	if count == MembersMax {
		r.fail("The request body has too many elements in one list or structure.")
		return false
	}
	if count > 0 {
		if c != ',' {
			r.fail("The request body is not valid JSON: a comma is missing.")
			return false
		}
		r.pos++
	}
	if r.peek() == 0 {
		r.fail("The request body is not valid JSON: it ends too early.")
		return false
	}
	return true
}

// readString reads text. If the value is null, *into does not change.
func (r *jsonReader) readString(into *string) {
	if text, ok := r.textOrNull(); ok {
		*into = string(text)
	}
}

// readContent reads a message's text as a slice of the buffer.
func (r *jsonReader) readContent(into *[]byte) {
	defer func(before bool) { r.content = before }(r.content)
	r.content = true
	if text, ok := r.textOrNull(); ok {
		*into = text
	}
}

// textOrNull reads a text and returns it, or reads null and returns false.
func (r *jsonReader) textOrNull() ([]byte, bool) {
	switch c := r.peek(); c {
	case '"':
		text := r.text()
		return text, r.err == nil
	case 'n':
		r.literal("null")
	default:
		r.failKind(c, "a String")
	}
	return nil, false
}

// text reads a string, whose opening quote is next, and returns it without escapes.
func (r *jsonReader) text() []byte {
	r.pos++
	start := r.pos
	stop, ascii := r.plain(start)
	if stop < len(r.buf) && r.buf[stop] == '\\' {
		return r.escapedText(start, stop, ascii)
	}
	return r.endText(start, stop, stop, ascii)
}

// notText stands for what is no text in a message, or in another entry of a batch. Every check refuses it, so only this
// entry fails.
const notText = "\x00"

// endText reads the closing quote at pos and returns the text, which is now at start to end.
func (r *jsonReader) endText(start, end, pos int, ascii bool) []byte {
	if pos >= len(r.buf) {
		r.fail("The request body is not valid JSON: a text has no end.")
		return nil
	}
	if r.buf[pos] != '"' {
		r.fail("The request body is not valid JSON: a text has a control character in it.")
		return nil
	}
	r.pos = pos + 1
	text := r.buf[start:end:end]
	if !ascii && !utf8.Valid(text) {
		if r.content {
			return []byte(notText)
		}
		r.fail("The request body is not valid UTF-8.")
		return nil
	}
	return text
}

// Each of these words has the same byte eight times.
const (
	everyByte = 0x0101010101010101
	highBits  = 0x8080808080808080
)

// specials looks for quotes, backslashes and control characters in eight bytes. The lowest bit of the result is in the
// first such byte, and higher bits mean nothing. (x - 0x01...) & ^x & 0x80... finds the first zero in the same way.
func specials(x uint64) uint64 {
	// The mask makes a quote 0x20 and leaves control characters below it, so that one subtraction finds both.
	low, slash := x^(0x02*everyByte), x^('\\'*everyByte)
	return ((low - 0x21*everyByte) | (slash - everyByte)) &^ x & highBits
}

// plain returns the position of the first quote, backslash or control character from pos on, and whether all bytes
// before it are ASCII. ascii may be false although the first byte that is not ASCII comes shortly after that
// position.
//
// Most bytes of a request are in texts, so most of the time goes here. plain checks eight bytes at a time.
func (r *jsonReader) plain(pos int) (stop int, ascii bool) {
	buf := r.buf
	var seen uint64
	for ; pos+8 <= len(buf); pos += 8 {
		x := binary.LittleEndian.Uint64(buf[pos:])
		seen |= x
		if special := specials(x); special != 0 {
			return pos + bits.TrailingZeros64(special)/8, seen&highBits == 0
		}
	}
	for ; pos < len(buf); pos++ {
		c := buf[pos]
		if c < 0x20 || c == '"' || c == '\\' {
			break
		}
		seen |= uint64(c)
	}
	return pos, seen&highBits == 0
}
