package protocol

import (
	"encoding/base64"
	"strconv"
)

// This file and jsonstring.go are a JSON parser (RFC 8259) for SQS requests. It exists because decoding is a large part
// of a frontend's work, and general-purpose parsers are several times slower. The caller knows which value to expect
// next, and calls the method for it, so no tree of values is built.

// jsonReader reads one JSON document from front to back. It is strict, because leniency would hide mistakes or attacks:
// a name may occur only once in an object, strings must be valid UTF-8, nesting and lengths are bounded, and nothing
// may follow the document.
//
// After the first error, every read returns a zero value, and every loop over an object or array ends. So the code that
// decodes a struct needs no error handling, and its caller checks err once.
//
// Strings are unescaped in place, and returned as slices of buf, so reading them allocates nothing.
type jsonReader struct {
	buf   []byte
	pos   int // the position of the next unread byte
	depth int // the number of open objects and arrays
	err   error
	// lenient is true while a message's content or a batch entry is read. A string with invalid Unicode is then replaced
	// by invalidText, a placeholder that every later check rejects. So only its entry fails, and not the whole request.
	lenient bool
	// original is a copy of buf from before the bodies of its messages were unescaped, or nil (jsonbody.go).
	original []byte
}

// fail records an error, unless there is one already. It moves to the end of the buffer, so that nothing more is read.
func (r *jsonReader) fail(reason string) {
	if r.err == nil {
		r.err = &DecodeError{Reason: reason}
	}
	r.pos = len(r.buf)
}

// failWrongType records that a value has the wrong type, in the words that SQS uses. first is the value's first byte,
// and wanted names the expected type.
func (r *jsonReader) failWrongType(first byte, wanted string) {
	var found string
	switch {
	case first == '"':
		found = "STRING_VALUE"
	case first == '{':
		found = "START_OBJECT"
	case first == '[':
		found = "START_ARRAY"
	case first == 't':
		found = "TRUE_VALUE"
	case first == 'f':
		found = "FALSE_VALUE"
	case startsNumber(first):
		found = "NUMBER_VALUE"
	default:
		r.fail("The request body is not valid JSON: a value is missing.")
		return
	}
	r.fail(found + " can not be converted to " + wanted + ".")
}

// peek skips white space, and returns the first byte of the next token without consuming it. It returns 0 at the end.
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

// expectEnd checks that nothing but white space is left.
func (r *jsonReader) expectEnd() {
	if r.peek() != 0 || r.pos < len(r.buf) { // peek also returns 0 for a NUL byte
		r.fail("The request body has content after its JSON value.")
	}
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
	// name is the name of the current member. It points into the reader's buffer.
	name []byte
	// count is the number of members so far.
	count int
	// firstNames and allNames detect duplicate names. The first 16 names go into the array, because comparing a few names
	// is faster than hashing. The map is created only for an object with more members.
	firstNames [16][]byte
	allNames   map[string]struct{}
	// open is false if the value was null, and after the end of the object.
	open bool
}

// object begins to read an object. null counts as an empty object.
func (r *jsonReader) object() jsonObject {
	return jsonObject{r: r, open: r.enter('{', "a structure")}
}

// next moves to the next member, and puts its name into o.name. The caller must then read the member's value. next
// returns false after the last member, and after an error.
func (o *jsonObject) next() bool {
	if !o.open || !o.r.nextElement('}', o.count) {
		o.open = false
		return false
	}
	r := o.r
	if r.peek() != '"' {
		r.fail("The request body is not valid JSON: a member's name is missing.")
		return false
	}
	name := r.scanString()
	if r.peek() != ':' {
		r.fail("The request body is not valid JSON: a colon is missing.")
		return false
	}
	r.pos++
	// The name invalidText may repeat. A lenient reader puts it in place of every name with invalid Unicode, and the
	// original names may have been different.
	if o.isDuplicate(name) && string(name) != invalidText {
		r.fail("The request body is not valid: a name occurs twice in one structure.")
		return false
	}
	o.name = name
	o.count++
	return true
}

// isDuplicate remembers a name, and reports whether it has occurred before in this object.
func (o *jsonObject) isDuplicate(name []byte) bool {
	if o.count < len(o.firstNames) {
		o.firstNames[o.count] = name
		for _, other := range o.firstNames[:o.count] {
			if string(other) == string(name) {
				return true
			}
		}
		return false
	}
	if o.allNames == nil {
		o.allNames = make(map[string]struct{}, 2*len(o.firstNames))
		for _, other := range o.firstNames {
			o.allNames[string(other)] = struct{}{}
		}
	}
	_, seen := o.allNames[string(name)]
	o.allNames[string(name)] = struct{}{}
	return seen
}

// jsonArray is the state of a loop over an array. It is used like jsonObject.
type jsonArray struct {
	r     *jsonReader
	count int
	open  bool
}

// array begins to read an array. null counts as an empty array.
func (r *jsonReader) array() jsonArray {
	return jsonArray{r: r, open: r.enter('[', "a list")}
}

// next moves to the next element, which the caller must then read. It returns false after the last element, and after
// an error.
func (a *jsonArray) next() bool {
	if !a.open || !a.r.nextElement(']', a.count) {
		a.open = false
		return false
	}
	a.count++
	return true
}

// enter consumes an opening bracket and returns true. It returns false if it consumes null instead, or after an error.
// wanted names the expected type in the error.
func (r *jsonReader) enter(bracket byte, wanted string) bool {
	c := r.peek()
	switch {
	case c == 'n':
		r.literal("null")
		return false
	case c != bracket:
		r.failWrongType(c, wanted)
		return false
	case r.depth == DepthMax:
		r.fail("The request body is nested too deeply.")
		return false
	}
	r.depth++
	r.pos++
	return true
}

// nextElement reports whether the open object or array has another element. count is the number of elements that were
// read so far. If there is another, nextElement consumes the comma before it. Otherwise it consumes the closing
// bracket.
func (r *jsonReader) nextElement(closing byte, count int) bool {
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
		r.fail("The request body is not valid JSON: it is truncated.")
		return false
	}
	return true
}

// readString reads a string. If the value is null, *into does not change.
func (r *jsonReader) readString(into *string) {
	if text, ok := r.stringOrNull(); ok {
		*into = string(text)
	}
}

// readOptionalString reads a string. null counts as absent.
func (r *jsonReader) readOptionalString(into *Optional[string]) {
	if text, ok := r.stringOrNull(); ok {
		*into = Some(string(text))
	}
}

// readLenientBytes reads a message's body or attribute value as a slice of the buffer, without a copy. It is always
// lenient.
func (r *jsonReader) readLenientBytes(into *[]byte) {
	wasLenient := r.lenient
	r.lenient = true
	if text, ok := r.stringOrNull(); ok {
		*into = text
	}
	r.lenient = wasLenient
}

// readBase64 reads a string of base64, and decodes it in place.
func (r *jsonReader) readBase64(into *[]byte) {
	text, ok := r.stringOrNull()
	if !ok {
		return
	}
	n, err := base64.StdEncoding.Decode(text, text)
	if err != nil {
		r.fail("A binary value is not valid base64.")
		return
	}
	*into = text[:n:n]
}

// stringOrNull reads a string, and returns it as a slice of the buffer. It returns false if the value is null, and
// after an error.
func (r *jsonReader) stringOrNull() ([]byte, bool) {
	switch c := r.peek(); c {
	case '"':
		text := r.scanString()
		return text, r.err == nil
	case 'n':
		r.literal("null")
	default:
		r.failWrongType(c, "a String")
	}
	return nil, false
}

// readInteger reads an integer. null counts as absent.
func (r *jsonReader) readInteger(into *Optional[int64]) {
	c := r.peek()
	if c == 'n' {
		r.literal("null")
		return
	}
	if !startsNumber(c) {
		r.failWrongType(c, "an integer")
		return
	}
	token := r.number()
	value, err := strconv.ParseInt(string(token), 10, 64)
	if err != nil {
		r.fail("A number is not an integer or too large.")
		return
	}
	*into = Some(value)
}

// readStrings reads an array of strings, and appends them to *into.
func (r *jsonReader) readStrings(into *[]string) {
	for a := r.array(); a.next(); {
		var text string
		r.readString(&text)
		*into = append(*into, text)
	}
}

// readPairs reads an object whose values are strings, and appends its members to *into.
func (r *jsonReader) readPairs(into *[]Pair) {
	for o := r.object(); o.next(); {
		pair := Pair{Name: string(o.name)}
		r.readString(&pair.Value)
		*into = append(*into, pair)
	}
}

// readMessageAttributes reads an object of message attributes, and sorts them by name.
func (r *jsonReader) readMessageAttributes(into *[]MessageAttribute) {
	for o := r.object(); o.next(); {
		*into = append(*into, r.readMessageAttribute(string(o.name)))
	}
	sortAttributes(*into)
}

// readMessageAttribute reads the object with one attribute's data type and value.
func (r *jsonReader) readMessageAttribute(name string) MessageAttribute {
	attribute := MessageAttribute{Name: name}
	var stringValue, binaryValue []byte
	for o := r.object(); o.next(); {
		switch string(o.name) {
		case "DataType":
			r.readString(&attribute.DataType)
		case "StringValue":
			r.readLenientBytes(&stringValue)
		case "BinaryValue":
			r.readBase64(&binaryValue)
		case "StringListValues", "BinaryListValues": // SQS rejects these lists unless they are empty
			for list := r.array(); list.next(); {
				r.skip()
				attribute.List = true
			}
		default:
			r.skip()
		}
	}
	// The data type says which value counts. It is known only now, because the members may come in any order.
	if attribute.isBinary() {
		attribute.Value = binaryValue
	} else {
		attribute.Value = stringValue
	}
	return attribute
}

// skip consumes a value of any type, and only checks that it is valid.
func (r *jsonReader) skip() {
	switch c := r.peek(); c {
	case '{':
		for o := r.object(); o.next(); {
			r.skip()
		}
	case '[':
		for a := r.array(); a.next(); {
			r.skip()
		}
	case '"':
		r.scanString()
	case 't':
		r.literal("true")
	case 'f':
		r.literal("false")
	case 'n':
		r.literal("null")
	default:
		if !startsNumber(c) {
			r.fail("The request body is not valid JSON: a value is missing.")
			return
		}
		r.number()
	}
}

// literal consumes word, which is true, false or null.
func (r *jsonReader) literal(word string) {
	end := r.pos + len(word)
	if end > len(r.buf) || string(r.buf[r.pos:end]) != word {
		r.fail("The request body is not valid JSON: a literal is not true, false or null.")
		return
	}
	r.pos = end
}

// startsNumber reports whether a JSON number can begin with c.
func startsNumber(c byte) bool { return c == '-' || isDigit(c) }

// number consumes a number, and returns its text.
func (r *jsonReader) number() []byte {
	start := r.pos
	r.accept('-')

	// The integer part needs a digit, and must not have a leading zero.
	firstDigit := r.pos
	integerDigits := r.digits()
	valid := integerDigits == 1 || (integerDigits > 1 && r.buf[firstDigit] != '0')

	// A fraction and an exponent are optional, but each needs a digit.
	if r.accept('.') && r.digits() == 0 {
		valid = false
	}
	if r.accept('e') || r.accept('E') {
		if !r.accept('+') {
			r.accept('-')
		}
		if r.digits() == 0 {
			valid = false
		}
	}

	token := r.buf[start:r.pos]
	if !valid {
		r.fail("The request body is not valid JSON: a number is malformed.")
	}
	return token
}

// accept consumes the next byte if it is c, and reports whether it was.
func (r *jsonReader) accept(c byte) bool {
	if r.pos < len(r.buf) && r.buf[r.pos] == c {
		r.pos++
		return true
	}
	return false
}

// digits consumes decimal digits, and returns how many there were.
func (r *jsonReader) digits() int {
	start := r.pos
	for r.pos < len(r.buf) && isDigit(r.buf[r.pos]) {
		r.pos++
	}
	return r.pos - start
}
