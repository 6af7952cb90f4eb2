package protocol

import (
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"chasqui/node/msgpack"
)

// Limits of message attributes (SQS developer guide, "Amazon SQS message metadata").
const (
	// AttributesMax is the largest number of attributes of one message.
	AttributesMax = 10
	// attributeNameBytesMax bounds a name, and attributeTypeBytesMax a data type.
	attributeNameBytesMax = 256
	attributeTypeBytesMax = 256
	// numberDigitsMax is the precision of a Number.
	numberDigitsMax = 38
	// A Number lies between -10^128 and 10^126.
	numberExponentMax = 126
	minNumberExponent = -128
)

// MessageAttribute is a named value beside a message's body.
type MessageAttribute struct {
	Name string
	// DataType is String, Number or Binary. A dot and a label of the user's choice may follow.
	DataType string
	// Value is the text of a String or Number, or the bytes of a Binary.
	Value []byte
	// List says that the request gave a list of values, which SQS reserves for the future.
	List bool
}

func (a *MessageAttribute) isBinary() bool { return strings.HasPrefix(a.DataType, "Binary") }

// sortAttributes puts attributes in the order of the digest: by the bytes of their names.
func sortAttributes(attributes []MessageAttribute) {
	slices.SortFunc(attributes, func(a, b MessageAttribute) int { return strings.Compare(a.Name, b.Name) })
}

// AttributesSize returns the part that attributes have in a message's size, in bytes.
func AttributesSize(attributes []MessageAttribute) int {
	size := 0
	for i := range attributes {
		size += len(attributes[i].Name) + len(attributes[i].DataType) + len(attributes[i].Value)
	}
	return size
}

// ScheduleAttribute is the message attribute with which a SendMessage sets a schedule. No consumer gets it.
const ScheduleAttribute = "ChasquiSchedule"

// IsSchedule reports whether an attribute is the ScheduleAttribute.
func IsSchedule(a MessageAttribute) bool { return a.Name == ScheduleAttribute }

// WithoutSchedule returns all attributes but the ScheduleAttribute. It does not change its argument.
func WithoutSchedule(attributes []MessageAttribute) []MessageAttribute {
	if !slices.ContainsFunc(attributes, IsSchedule) {
		return attributes
	}
	return slices.DeleteFunc(slices.Clone(attributes), IsSchedule)
}

// AttributeError says which rule a message attribute breaks.
type AttributeError struct {
	// Reason is a sentence for the client.
	Reason string
	// Unsupported is true for features that SQS reserves for the future.
	Unsupported bool
}

// Error returns the reason.
func (e *AttributeError) Error() string { return e.Reason }

// CheckAttributes checks the attributes of one message. Errors are *AttributeError.
func CheckAttributes(attributes []MessageAttribute) error {
	if len(attributes) > AttributesMax {
		return &AttributeError{Reason: "Number of message attributes [" + itoa(len(attributes)) +
			"] exceeds the allowed maximum [" + itoa(AttributesMax) + "]."}
	}
	for i := range attributes {
		if reason := checkName(attributes[i].Name); reason != "" {
			return &AttributeError{Reason: reason}
		}
		if attributes[i].List {
			return &AttributeError{Reason: "Message attribute list values in SendMessage operation are not supported.",
				Unsupported: true}
		}
		if reason := checkValue(&attributes[i]); reason != "" {
			return &AttributeError{Reason: reason}
		}
	}
	return nil
}

// checkName returns the reason why a name is refused, or "".
func checkName(name string) string {
	switch {
	case name == "":
		return "The request must contain non-empty message (user) attribute names."
	case !ValidText(name):
		return InvalidCharacters
	case len(name) > attributeNameBytesMax:
		return "Message (user) attribute name must be shorter than 256 bytes."
	case strings.HasPrefix(name, ".") || strings.HasSuffix(name, "."):
		return "You can't start or end a message (user) attribute name with a period (.): '" + name + "'."
	case strings.Contains(name, ".."):
		return "You can't have successive periods (.) in a message (user) attribute name: '" + name + "'."
	}
	lower := strings.ToLower(name)
	if strings.HasPrefix(lower, "aws.") || strings.HasPrefix(lower, "amazon.") {
		return "You can't use message attribute names beginning with 'AWS.' or 'Amazon.'. These strings are reserved " +
			"for internal use."
	}
	for _, c := range name {
		if c != '_' && c != '-' && c != '.' && !unicode.IsLetter(c) && (c < '0' || c > '9') {
			return "The message attribute name '" + name + "' is invalid. Attribute name can contain A-Z, a-z, 0-9, " +
				"underscore (_), hyphen (-), and period (.) characters."
		}
	}
	return ""
}

// checkValue returns the reason why a data type or value is refused, or "".
func checkValue(a *MessageAttribute) string {
	kind, label, labelled := strings.Cut(a.DataType, ".")
	switch {
	case a.DataType == "":
		return "The message (user) attribute '" + a.Name + "' must contain a non-empty attribute type."
	case len(a.DataType) > attributeTypeBytesMax:
		return "Message (user) attribute types must be shorter than 256 bytes."
	case kind != "String" && kind != "Number" && kind != "Binary" || labelled && label == "":
		return "The type of message (user) attribute '" + a.Name + "' is invalid. You must use only the following " +
			"supported type prefixes: Binary, Number, String."
	case !ValidText(a.DataType):
		return InvalidCharacters
	case len(a.Value) == 0:
		return "Message (user) attribute '" + a.Name + "' must contain a non-empty value of type '" + kind + "'."
	case kind == "Number" && !ValidNumber(string(a.Value)):
		return "Can't cast the value of message (user) attribute '" + a.Name + "' to a number."
	case kind != "Binary" && !ValidText(a.Value):
		return InvalidCharacters
	}
	return ""
}

// ValidNumber reports whether text is a decimal number within the precision and range of SQS, perhaps with an exponent.
func ValidNumber(text string) bool {
	text = strings.TrimSpace(text)
	mantissa, exponentText, hasExponent := strings.Cut(strings.ToLower(text), "e")
	exponent := 0
	if hasExponent {
		var ok bool
		if exponent, ok = smallInteger(exponentText); !ok {
			return false
		}
	}
	if mantissa != "" && (mantissa[0] == '-' || mantissa[0] == '+') {
		mantissa = mantissa[1:]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	if whole == "" && fraction == "" || !onlyDigits(whole) || !onlyDigits(fraction) {
		return false
	}
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return true
	}
	// The number is 0.digits * 10^magnitude.
	magnitude := len(digits) - len(fraction) + exponent
	digits = strings.TrimRight(digits, "0")
	return len(digits) <= numberDigitsMax && magnitude <= numberExponentMax+1 && magnitude > minNumberExponent
}

// smallInteger reads a signed integer of at most four digits.
func smallInteger(text string) (int, bool) {
	sign := 1
	if text != "" && (text[0] == '-' || text[0] == '+') {
		if text[0] == '-' {
			sign = -1
		}
		text = text[1:]
	}
	if text == "" || len(text) > 4 || !onlyDigits(text) {
		return 0, false
	}
	value := 0
	for _, c := range text {
		value = value*10 + int(c-'0')
	}
	return sign * value, true
}

func onlyDigits(text string) bool {
	for i := range len(text) {
		if text[i] < '0' || text[i] > '9' {
			return false
		}
	}
	return true
}

// InvalidCharacters is the message of SQS for text that ValidText refuses.
const InvalidCharacters = "Invalid characters found. Valid unicode characters are #x9 | #xA | #xD | #x20 to #xD7FF | " +
	"#xE000 to #xFFFD | #x10000 to #x10FFFF"

// plainWord reports whether all of eight bytes are ASCII and none is a control character. It works like specials.
func plainWord[T string | []byte](text T) bool {
	var word [8]byte
	copy(word[:], text)
	x := binary.LittleEndian.Uint64(word[:])
	return ((x-0x20*everyByte)&^x|x)&highBits == 0
}

// ValidText reports whether a message may contain this text, which must be valid UTF-8. The characters of XML 1.0 are
// allowed.
func ValidText[T string | []byte](text T) bool {
	for i := 0; i < len(text); i++ {
		if i%8 == 0 {
			for i+8 <= len(text) && plainWord(text[i:i+8]) {
				i += 8
			}
			if i == len(text) {
				break
			}
		}
		switch c := text[i]; {
		case c >= 0x20 && c < 0xEF, c == '\n', c == '\r', c == '\t':
		case c < 0x20:
			return false
		case c == 0xEF:
			// U+FFFE and U+FFFF are EF BF BE and EF BF BF.
			if i+2 < len(text) && text[i+1] == 0xBF && text[i+2] >= 0xBE {
				return false
			}
		case c >= utf8.RuneSelf: // U+10000 and above: all allowed
		}
	}
	return true
}

// Digest is an MD5. Clients compare it to check that a message arrived undamaged.
type Digest [md5.Size]byte

// BodyDigest returns the digest of a message's body.
func BodyDigest(body []byte) Digest { return md5.Sum(body) } // #nosec G401

// The digest contains a mark for the kind of an attribute's value.
const (
	digestText   = 1
	digestBinary = 2
)

// AttributesDigest returns the digest of message attributes, which is absent if there are none (SQS developer guide,
// "Calculating the MD5 message digest for message attributes"). The attributes must be sorted, as those of a Request
// are. The digest covers, for each attribute:
//
//	+--------+------+--------+----------+---+--------+-------+
//	| length | name | length | DataType | m | length | value |     length: 4 bytes, big endian
//	+--------+------+--------+----------+---+--------+-------+     m: 1 for text, 2 for binary
func AttributesDigest(attributes []MessageAttribute) Optional[Digest] {
	if len(attributes) == 0 {
		return Optional[Digest]{}
	}
	input := make([]byte, 0, AttributesSize(attributes)+13*len(attributes))
	for i := range attributes {
		a := &attributes[i]
		input = appendSized(input, a.Name)
		input = appendSized(input, a.DataType)
		mark := byte(digestText)
		if a.isBinary() {
			mark = digestBinary
		}
		input = append(input, mark)
		input = appendSized(input, a.Value)
	}
	return Some(BodyDigest(input))
}

func appendSized[T string | []byte](dst []byte, value T) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(value)))
	return append(dst, value...)
}

func itoa(n int) string { return strconv.Itoa(n) }

// Message attributes are stored with the message. The backend does not interpret these bytes. They are an msgpack
// array
//
//	[ 1, name, DataType, value, name, DataType, value, ... ]      1 is the version; value is binary
//
// A message without attributes stores no bytes at all.
const storedVersion = 1

// Limits for reading the stored form. System attributes have the same form.
const (
	// The messages of topics have any number of attributes. With name, type and value, each takes at least 8 bytes of 1
	// MiB.
	storedAttributesMax = 1 << 17
	storedValueBytesMax = 1<<20 + 64<<10
)

type storedAttributes []MessageAttribute

// EncodeAttributes returns the stored form of attributes.
func EncodeAttributes(attributes []MessageAttribute) []byte {
	if len(attributes) == 0 {
		return nil
	}
	return msgpack.Encode((*storedAttributes)(&attributes))
}

// DecodeAttributes reads the stored form. The values may share memory with stored.
func DecodeAttributes(stored []byte) ([]MessageAttribute, error) {
	if len(stored) == 0 {
		return nil, nil
	}
	var attributes storedAttributes
	if err := msgpack.Decode(stored, &attributes); err != nil {
		return nil, fmt.Errorf("decode stored message attributes: %w", err)
	}
	return attributes, nil
}

// Fields implements msgpack.Record.
func (s *storedAttributes) Fields(f *msgpack.Fields) {
	n, version := f.Len(1+3*len(*s), 1+3*storedAttributesMax), uint64(storedVersion)
	if f.Uint64(&version); version != storedVersion || n%3 != 1 {
		f.Fail(fmt.Errorf("attributes of version %d with %d elements, want version %d", version, n, storedVersion))
	}
	if f.Reads() {
		*s = make(storedAttributes, n/3)
	}
	for i := range *s {
		attribute := &(*s)[i]
		f.String(&attribute.Name, attributeNameBytesMax)
		f.String(&attribute.DataType, attributeTypeBytesMax)
		f.Bytes(&attribute.Value, storedValueBytesMax)
	}
}

// TraceAttribute is the only message system attribute that a producer can set. It has a trace header, which travels
// with the message, of up to TraceBytesMax. Real ones have about a hundred bytes.
const (
	TraceAttribute = "AWSTraceHeader"
	TraceBytesMax  = 4096
)

// TraceAttributes returns the message system attributes with which a message keeps its place in a trace.
func TraceAttributes(trace string) []MessageAttribute {
	if trace == "" || len(trace) > TraceBytesMax || !ValidText(trace) {
		return nil
	}
	return []MessageAttribute{{Name: TraceAttribute, DataType: "String", Value: []byte(trace)}}
}
