package protocol

import (
	"encoding/base64"
	"encoding/binary"
	"math/bits"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// jsonArray is the state of a loop over an array, used like jsonObject.
type jsonArray struct {
	r     *jsonReader
	count int
	open  bool
}

// array enters an array. null counts as an empty one.
func (r *jsonReader) array() jsonArray {
	return jsonArray{r: r, open: r.enter('[', "a list")}
}

// next moves to the next element, which the caller must then read.
func (a *jsonArray) next() bool {
	if !a.open || !a.r.step(']', a.count) {
		a.open = false
		return false
	}
	a.count++
	return true
}

// readOptionalString reads text that counts as absent when it is null.
func (r *jsonReader) readOptionalString(into *Optional[string]) {
	if text, ok := r.textOrNull(); ok {
		*into = Some(string(text))
	}
}

// readBase64 reads bytes in base64, and decodes them in place.
func (r *jsonReader) readBase64(into *[]byte) {
	text, ok := r.textOrNull()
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

// readInteger reads a whole number that counts as absent when it is null.
func (r *jsonReader) readInteger(into *Optional[int64]) {
	c := r.peek()
	if c == 'n' {
		r.literal("null")
		return
	}
	if c != '-' && (c < '0' || c > '9') {
		r.failKind(c, "an integer")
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

// readStrings reads a list of texts and appends it.
func (r *jsonReader) readStrings(into *[]string) {
	for a := r.array(); a.next(); {
		var text string
		r.readString(&text)
		*into = append(*into, text)
	}
}

// readPairs reads an object whose values are texts.
func (r *jsonReader) readPairs(into *[]Pair) {
	for o := r.object(); o.next(); {
		pair := Pair{Name: string(o.name)}
		r.readString(&pair.Value)
		*into = append(*into, pair)
	}
}

// readMessageAttributes reads an object of message attributes and sorts them.
func (r *jsonReader) readMessageAttributes(into *[]MessageAttribute) {
	for o := r.object(); o.next(); {
		attribute := MessageAttribute{Name: string(o.name)}
		var text, binary []byte
		for member := r.object(); member.next(); {
			switch string(member.name) {
			case "DataType":
				r.readString(&attribute.DataType)
			case "StringValue":
				r.readContent(&text)
			case "BinaryValue":
				r.readBase64(&binary)
			case "StringListValues", "BinaryListValues":
				list := r.array()
				for list.next() {
					r.skip()
				}
				attribute.List = attribute.List || list.count > 0
			default:
				r.skip()
			}
		}
		attribute.Value = text
		if attribute.isBinary() {
			attribute.Value = binary
		}
		*into = append(*into, attribute)
	}
	sortAttributes(*into)
}

// skip reads a value of any kind and ignores it, but checks that it is valid.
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
		r.text()
	case 't':
		r.literal("true")
	case 'f':
		r.literal("false")
	case 'n':
		r.literal("null")
	default:
		if c != '-' && (c < '0' || c > '9') {
			r.fail("The request body is not valid JSON: a value is missing.")
			return
		}
		r.number()
	}
}

func (r *jsonReader) literal(word string) {
	if r.pos+len(word) > len(r.buf) || string(r.buf[r.pos:r.pos+len(word)]) != word {
		r.fail("The request body is not valid JSON: a word is not true, false or null.")
		return
	}
	r.pos += len(word)
}

// number reads a number and returns its text.
func (r *jsonReader) number() []byte {
	start := r.pos
	if r.pos < len(r.buf) && r.buf[r.pos] == '-' {
		r.pos++
	}
	leading := r.pos
	whole := r.digits()
	valid := whole > 0 && (whole == 1 || r.buf[leading] != '0')
	if r.pos < len(r.buf) && r.buf[r.pos] == '.' {
		r.pos++
		valid = r.digits() > 0 && valid
	}
	if r.pos < len(r.buf) && r.buf[r.pos]|0x20 == 'e' {
		r.pos++
		if r.pos < len(r.buf) && (r.buf[r.pos] == '+' || r.buf[r.pos] == '-') {
			r.pos++
		}
		valid = r.digits() > 0 && valid
	}
	token := r.buf[start:r.pos]
	if !valid {
		r.fail("The request body is not valid JSON: a number is malformed.")
	}
	return token
}

// digits reads decimal digits and returns how many there were.
func (r *jsonReader) digits() int {
	start := r.pos
	for r.pos < len(r.buf) && r.buf[r.pos] >= '0' && r.buf[r.pos] <= '9' {
		r.pos++
	}
	return r.pos - start
}

// failKind says that a value has the wrong type, in the words that SQS uses.
func (r *jsonReader) failKind(first byte, wanted string) {
	kind := ""
	switch first {
	case '"':
		kind = "STRING_VALUE"
	case '{':
		kind = "START_OBJECT"
	case '[':
		kind = "START_ARRAY"
	case 't':
		kind = "TRUE_VALUE"
	case 'f':
		kind = "FALSE_VALUE"
	default:
		if first != '-' && (first < '0' || first > '9') {
			r.fail("The request body is not valid JSON: a value is missing.")
			return
		}
		kind = "NUMBER_VALUE"
	}
	r.fail(kind + " can not be converted to " + wanted + ".")
}

// escapedText reads the rest of a text that began at start and has its first escape at pos. It moves later bytes
// down, because characters are shorter than their escapes.
func (r *jsonReader) escapedText(start, pos int, ascii bool) []byte {
	write, broken := pos, false
	for pos < len(r.buf) && r.buf[pos] == '\\' {
		meaning, size := escape(r.buf[pos:])
		if size == 0 {
			r.fail(malformedEscape)
			return nil
		}
		broken = broken || utf16.IsSurrogate(meaning)
		write += utf8.EncodeRune(r.buf[write:], meaning)
		pos += size
		write, pos, ascii = unescapeWords(r.buf, write, pos, ascii)
		stop, plainASCII := r.plain(pos)
		write += copy(r.buf[write:], r.buf[pos:stop])
		ascii = ascii && plainASCII
		pos = stop
	}
	text := r.endText(start, write, pos, ascii)
	if !broken || r.err != nil {
		return text
	}
	if !r.content {
		r.fail(malformedEscape)
	}
	return []byte(notText)
}

// unescapeWords moves text from pos down to write, and returns the new positions and whether the text is still ASCII.
// It stops near the end of buf, and at every special byte other than a short escape.
//
// A body that is JSON itself has an escape every few bytes, too often for a call of copy. So each step stores eight
// bytes, and the next step overwrites the surplus. The surplus must not reach bytes that are unread.
func unescapeWords(buf []byte, write, pos int, ascii bool) (int, int, bool) {
	var seen uint64
	for pos-write >= 8 && pos+9 <= len(buf) {
		from, to := (*[9]byte)(buf[pos:]), (*[8]byte)(buf[write:])
		x := binary.LittleEndian.Uint64(from[:])
		binary.LittleEndian.PutUint64(to[:], x)
		seen |= x
		special := specials(x)
		if special == 0 {
			write, pos = write+8, pos+8
			continue
		}
		n := bits.TrailingZeros64(special) >> 3 & 7
		meaning := shortEscapes[from[n+1]]
		if from[n] != '\\' || meaning == 0 {
			write, pos = write+n, pos+n
			break
		}
		to[n] = meaning
		write, pos = write+n+1, pos+n+2
	}
	return write, pos, ascii && seen&highBits == 0
}

// shortEscapes has the character that a byte means after a backslash, or 0.
var shortEscapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

const malformedEscape = "The request body is not valid JSON: a text has a malformed escape."

// escape reads the escape at the start of b. It returns its character and its length, which is 0 if the escape is
// malformed. Half of a surrogate pair, which is no character, is returned as it is.
func escape(b []byte) (rune, int) {
	if len(b) < 2 {
		return 0, 0
	}
	if meaning := shortEscapes[b[1]]; meaning != 0 {
		return rune(meaning), 2
	}
	first, ok := unicodeEscape(b)
	if !ok {
		return 0, 0
	}
	if !utf16.IsSurrogate(first) {
		return first, 6
	}
	second, _ := unicodeEscape(b[6:])
	if pair := utf16.DecodeRune(first, second); pair != utf8.RuneError {
		return pair, 12
	}
	return first, 6
}

// unicodeEscape reads \u and four hexadecimal digits.
func unicodeEscape(b []byte) (rune, bool) {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	var value rune
	for _, c := range b[2:6] {
		switch {
		case c >= '0' && c <= '9':
			c -= '0'
		case c|0x20 >= 'a' && c|0x20 <= 'f':
			c = c | 0x20 - 'a' + 10
		default:
			return 0, false
		}
		value = value<<4 | rune(c)
	}
	return value, true
}
