package protocol

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"strconv"
)

// jsonWriter appends one JSON object to dst, member by member.
type jsonWriter struct {
	dst []byte
	// comma says that the next member needs a comma before it.
	comma bool
}

var _ answerWriter = (*jsonWriter)(nil)

// open begins an object or array.
func (w *jsonWriter) open(bracket byte) {
	w.separate()
	w.dst = append(w.dst, bracket)
	w.comma = false
}

// close ends an object or array.
func (w *jsonWriter) close(bracket byte) {
	w.dst = append(w.dst, bracket)
	w.comma = true
}

func (w *jsonWriter) separate() {
	if w.comma {
		w.dst = append(w.dst, ',')
	}
	w.comma = true
}

// key begins a member whose name needs no escaping. The caller must write its value next.
func (w *jsonWriter) key(name string) {
	w.separate()
	w.dst = append(w.dst, '"')
	w.dst = append(w.dst, name...)
	w.dst = append(w.dst, '"', ':')
	w.comma = false
}

// text writes a member that is text.
func (w *jsonWriter) text(name, value string) {
	w.key(name)
	w.dst = appendJSONString(w.dst, value)
	w.comma = true
}

// bytes writes a member that is text, held as bytes.
func (w *jsonWriter) bytes(name string, value []byte) {
	w.key(name)
	w.dst = appendJSONString(w.dst, value)
	w.comma = true
}

// base64 writes a member that is binary.
func (w *jsonWriter) base64(name string, value []byte) {
	w.key(name)
	w.dst = append(w.dst, '"')
	w.dst = base64.StdEncoding.AppendEncode(w.dst, value)
	w.dst = append(w.dst, '"')
	w.comma = true
}

// digest writes an MD5 in lower-case hexadecimal digits.
func (w *jsonWriter) digest(name string, digest Digest) {
	w.key(name)
	w.dst = append(w.dst, '"')
	w.dst = hex.AppendEncode(w.dst, digest[:])
	w.dst = append(w.dst, '"')
	w.comma = true
}

// messageID writes a message id.
func (w *jsonWriter) messageID(name string, id MessageID) {
	w.key(name)
	w.dst = append(w.dst, '"')
	w.dst = id.AppendText(w.dst)
	w.dst = append(w.dst, '"')
	w.comma = true
}

// sequence writes a sequence number as text of 20 digits, the form in which SQS shows it.
func (w *jsonWriter) sequence(name string, number uint64) {
	w.key(name)
	w.dst = append(w.dst, '"')
	w.dst = appendSequence(w.dst, number)
	w.dst = append(w.dst, '"')
	w.comma = true
}

// boolean writes true or false.
func (w *jsonWriter) boolean(name string, value bool) {
	w.key(name)
	w.dst = strconv.AppendBool(w.dst, value)
	w.comma = true
}

// integer writes a whole number.
func (w *jsonWriter) integer(name string, value int64) {
	w.key(name)
	w.dst = strconv.AppendInt(w.dst, value, 10)
	w.comma = true
}

// none leaves a member out that has no value.
func (*jsonWriter) none(string) {}

// texts writes an array of texts, or nothing if there are none.
func (w *jsonWriter) texts(name, query string, values []string) {
	if len(values) > 0 {
		w.requiredTexts(name, query, values)
	}
}

// requiredTexts writes an array of texts.
func (w *jsonWriter) requiredTexts(name, _ string, values []string) {
	w.key(name)
	w.open('[')
	for _, value := range values {
		w.separate()
		w.dst = appendJSONString(w.dst, value)
	}
	w.close(']')
}

// pairs writes an object of texts, or nothing if there are none.
func (w *jsonWriter) pairs(name, _, _ string, pairs []Pair) {
	if len(pairs) == 0 {
		return
	}
	w.key(name)
	w.open('{')
	for _, pair := range pairs {
		w.separate()
		w.dst = appendJSONString(w.dst, pair.Name)
		w.dst = append(w.dst, ':')
		w.dst = appendJSONString(w.dst, pair.Value)
	}
	w.close('}')
}

// messageAttributes writes an object of message attributes, or nothing if there are none.
func (w *jsonWriter) messageAttributes(attributes []MessageAttribute) {
	if len(attributes) == 0 {
		return
	}
	w.key("MessageAttributes")
	w.open('{')
	for i := range attributes {
		a := &attributes[i]
		w.separate()
		w.dst = appendJSONString(w.dst, a.Name)
		w.dst = append(w.dst, ':')
		w.comma = false
		w.attributeValue(a)
	}
	w.close('}')
}

func (w *jsonWriter) attributeValue(a *MessageAttribute) {
	w.open('{')
	if a.isBinary() {
		w.base64("BinaryValue", a.Value)
	}
	w.text("DataType", a.DataType)
	if !a.isBinary() {
		w.bytes("StringValue", a.Value)
	}
	w.close('}')
}

// beginList begins an array of objects, and endList ends it.
func (w *jsonWriter) beginList(name, _ string) {
	w.key(name)
	w.open('[')
}

func (w *jsonWriter) endList() { w.close(']') }

// beginItem begins an object of an array, and endItem ends it.
func (w *jsonWriter) beginItem() { w.open('{') }

func (w *jsonWriter) endItem() { w.close('}') }

// sequenceDigits is how many digits a sequence number has on the wire.
const sequenceDigits = 20

// appendSequence appends a number with leading zeros.
func appendSequence(dst []byte, number uint64) []byte {
	var digits [sequenceDigits]byte
	for i := len(digits) - 1; i >= 0; i-- {
		digits[i] = '0' + byte(number%10)
		number /= 10
	}
	return append(dst, digits[:]...)
}

// SequenceText returns a sequence number in the form in which SQS shows it.
func SequenceText(number uint64) string {
	return string(appendSequence(make([]byte, 0, sequenceDigits), number))
}

// appendJSONString appends a JSON string literal. The value is valid UTF-8. Like unescapeWords, it stores eight bytes
// in each step, and takes back the surplus.
func appendJSONString[T string | []byte](dst []byte, value T) []byte {
	dst = append(dst, '"')
	pos := 0
	for pos+8 <= len(value) {
		var word [8]byte
		copy(word[:], value[pos:pos+8])
		x := binary.LittleEndian.Uint64(word[:])
		dst = binary.LittleEndian.AppendUint64(dst, x)
		special := specials(x)
		if special == 0 {
			pos += 8
			continue
		}
		n := bits.TrailingZeros64(special) >> 3 & 7
		if dst, pos = dst[:len(dst)-8+n], pos+n+1; word[n] == '"' {
			dst = append(dst, '\\', '"')
		} else {
			dst = appendEscape(dst, word[n])
		}
	}
	for ; pos < len(value); pos++ {
		if c := value[pos]; c < 0x20 || c == '"' || c == '\\' {
			dst = appendEscape(dst, c)
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}

func appendEscape(dst []byte, c byte) []byte {
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\n':
		return append(dst, '\\', 'n')
	case '\r':
		return append(dst, '\\', 'r')
	case '\t':
		return append(dst, '\\', 't')
	}
	return append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&0xf])
}

// typeNamespace precedes an error's type. Clients compare the part after the '#'.
const typeNamespace = "com.amazonaws.sqs#"

// commonNamespace stands before the types that all services of AWS have. They are refusals that come before the action.
const commonNamespace = "com.amazon.coral.service#"

const accessDenied = "AccessDeniedException"

var commonTypes = map[string]bool{
	accessDenied: true, "UnrecognizedClientException": true, "InvalidSignatureException": true,
	"IncompleteSignatureException": true, "ExpiredTokenException": true,
}

// AppendFault appends the error object.
func (JSON) AppendFault(dst []byte, fault *Fault, _ string) []byte {
	w := jsonWriter{dst: dst}
	w.open('{')
	w.key("__type")
	w.dst = append(w.dst, '"')
	if commonTypes[fault.Type] {
		w.dst = append(w.dst, commonNamespace...)
	} else {
		w.dst = append(w.dst, typeNamespace...)
	}
	w.dst = append(w.dst, fault.Type...)
	w.dst = append(w.dst, '"')
	w.comma = true
	if fault.Type == accessDenied {
		w.text("Message", fault.Message) // SQS writes this one with a capital letter
	} else {
		w.text("message", fault.Message)
	}
	w.close('}')
	return w.dst
}
