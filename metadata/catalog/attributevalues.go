package catalog

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/node/msgpack"
)

// This file reads, parses, compares and encodes the values of queue attributes. An Attribute is a row of the table in
// attributes.go, and describes one field of the struct Attributes. Its methods reach that field by reflection, so the
// same code serves all attributes.

const (
	attributeTextBytesMax = 16 << 10 // bounds a string attribute; SQS allows a Policy of 8192 bytes
	// attributeCountV1 is the number of attributes in version 1 of the formats. They are the first rows of the table.
	attributeCountV1 = 16
	// attributesAlwaysEncoded is how many of the first rows are encoded in every new record. The later rows are encoded
	// only up to the last one that differs from its default.
	attributesAlwaysEncoded = 18
)

// Settings returns the rows of the attributes that clients can set, in the table's order.
func Settings() (rows []*Attribute) {
	for i := range attributeTable {
		if attributeTable[i].Name != attributeNameTopic { // Topic is internal: it has the settings of an SNS topic
			rows = append(rows, &attributeTable[i])
		}
	}
	return rows
}

// AttributeNames returns the names that a Patch may set, in the table's order.
func AttributeNames() []string {
	names := make([]string, len(attributeTable))
	for i := range attributeTable {
		names[i] = attributeTable[i].Name
	}
	return names
}

// withFieldIndexes sets the fieldIndex of each row. The rows must be in the order of the fields of Attributes.
func withFieldIndexes(rows []Attribute) []Attribute {
	for i := range rows {
		rows[i].fieldIndex = i
	}
	return rows
}

// value returns the attribute's field in a.
func (attr *Attribute) value(a *Attributes) reflect.Value {
	return reflect.ValueOf(a).Elem().Field(attr.fieldIndex)
}

// attributeNamed returns the row of an attribute, or nil.
func attributeNamed(name string) *Attribute {
	if i := slices.IndexFunc(attributeTable, func(attr Attribute) bool { return attr.Name == name }); i >= 0 {
		return &attributeTable[i]
	}
	return nil
}

// API returns the name that clients use. Attributes that SQS does not have get the prefix Chasqui.
func (attr *Attribute) API() string {
	if attr.IsExtension() {
		return "Chasqui" + attr.Name
	}
	return attr.Name
}

// IsExtension reports whether the attribute is an extension of SQS. Only extensions have a help text.
func (attr *Attribute) IsExtension() bool { return attr.Help != "" }

// IsReadable reports whether the attribute is a setting that clients can read back, as opposed to a secret or a
// one-time action.
func (attr *Attribute) IsReadable() bool { return !attr.secret && !attr.isAction }

// IsHarmless reports whether no change of the attribute can erase a message or grant access.
func (attr *Attribute) IsHarmless() bool { return attr.harmless || attr.ImmutableReason != "" }

// Secret returns a pointer to the attribute's field in a, or nil if the attribute is not a secret.
func (attr *Attribute) Secret(a *Attributes) *string {
	if !attr.secret {
		return nil
	}
	return attr.stringField(a)
}

// FIFOOnly reports whether only FIFO queues have the attribute.
func (attr *Attribute) FIFOOnly() bool { return attr.fifoOnly || attr.Name == attributeNameFifoQueue }

// isNumeric reports whether the value is a number, even if its field is a string. Only numbers have a maximum.
func (attr *Attribute) isNumeric() bool { return attr.Max != 0 }

// Choices returns all values that the attribute can have, or nil if it is a number or free text.
func (attr *Attribute) Choices() []string {
	_, isBool := attr.value(&Attributes{}).Interface().(bool)
	if isBool && attr.Values == nil {
		return []string{"true", "false"}
	}
	return attr.Values
}

// RandomValue returns a valid value for a simulation or a test, or "" if the table knows none. pick must return a
// number from 0 to n-1.
func (attr *Attribute) RandomValue(pick func(n int) int) string {
	if all := slices.Concat(attr.Choices(), attr.Examples); len(all) > 0 {
		return all[pick(len(all))]
	}
	if !attr.isNumeric() { // free text
		return ""
	}
	spread := min(attr.Max-attr.Min, 10) // stay close to the minimum
	return strconv.Itoa(attr.Min + pick(spread+1))
}

// stringField returns a pointer to the attribute's field in a, or nil if the field is not a string.
func (attr *Attribute) stringField(a *Attributes) *string {
	text, _ := attr.value(a).Addr().Interface().(*string)
	return text
}

// Set parses a value that a client has sent, and stores it in a. It returns false if the value is invalid. The field in
// a may then have changed too.
func (attr *Attribute) Set(a *Attributes, text string) bool {
	number, err := strconv.Atoi(text)
	inRange := err == nil && number >= attr.Min && number <= attr.Max
	switch field := attr.value(a).Addr().Interface().(type) {
	case *int:
		*field = number
	case *bool:
		*field = strings.EqualFold(text, "true")
		return *field || strings.EqualFold(text, "false")
	case *string:
		if !attr.isNumeric() {
			return attr.setString(field, text)
		}
		*field = strconv.Itoa(number) // a number that is stored as a string
	}
	return inRange
}

// setString is Set for an enumeration or for free text.
func (attr *Attribute) setString(field *string, text string) bool {
	if attr.parse != nil {
		stored, ok := attr.parse(text)
		*field = stored
		return ok
	}
	*field = text
	return attr.Values == nil || slices.Contains(attr.Values, text)
}

// Text returns the value as clients read it, or "" if the attribute is a secret or is not set.
func (attr *Attribute) Text(a *Attributes) string {
	number, isNumber := attr.value(a).Interface().(int)
	notSet := isNumber && number < attr.Min // a number that was never set is 0, which can be below the minimum
	if attr.secret || notSet {
		return ""
	}
	return attr.format(a)
}

// format returns the value as a string, with a placeholder for a secret.
func (attr *Attribute) format(a *Attributes) string {
	if attr.secret && *attr.stringField(a) != "" {
		return "(secret)"
	}
	return fmt.Sprint(attr.value(a))
}

// The attributes of queues that are created without any.
var (
	standardDefaults = buildDefaults()
	fifoDefaults     = withFIFODefaults(standardDefaults)
)

// DefaultAttributes returns the settings of a queue created without any.
func DefaultAttributes(fifo bool) Attributes {
	if fifo {
		return fifoDefaults
	}
	return standardDefaults
}

func buildDefaults() (a Attributes) {
	for i := range attributeTable {
		if attr := &attributeTable[i]; attr.defaultValue != nil {
			attr.value(&a).Set(reflect.ValueOf(attr.defaultValue))
		}
	}
	return a
}

func withFIFODefaults(a Attributes) Attributes {
	a.FifoQueue = true
	a.Delivery = DeliverExactlyOnce
	a.DeduplicationScope = ScopeQueue
	a.FifoThroughputLimit = ThroughputPerQueue
	return a
}

// NamesForCreation returns the names that a Patch must set to create a queue with the attributes a. These are the
// attributes that differ from their defaults. Two more are always included. FifoQueue is needed because it selects the
// defaults. MessageRetentionPeriod is needed because a consumer group has a different default for it.
func (a *Attributes) NamesForCreation() (names []string) {
	defaults := DefaultAttributes(a.FifoQueue)
	for i := range attributeTable {
		attr := &attributeTable[i]
		always := attr.Name == attributeNameFifoQueue || attr.Name == attributeNameRetention
		if always || attr.differs(a, &defaults) {
			names = append(names, attr.Name)
		}
	}
	return names
}

// equal reports whether the attribute has the same value in a and b. It ignores the regions in the ARNs of queues.
func (attr *Attribute) equal(a, b *Attributes) bool {
	if attr.value(a).Equal(attr.value(b)) {
		return true
	}
	text := attr.stringField(a)
	return text != nil && withoutRegions(*text) == withoutRegions(*attr.stringField(b))
}

func (attr *Attribute) differs(a, b *Attributes) bool { return !attr.equal(a, b) }

// arnRegion matches the beginning of a queue's ARN, up to and including the region.
var arnRegion = regexp.MustCompile(`(arn:[a-z-]*:sqs:)[^:"]*`)

// withoutRegions returns a policy without the regions in its queues' ARNs. An installation has only one region, but
// clients write their configured region into ARNs, and earlier versions stored it.
func withoutRegions(policy string) string { return arnRegion.ReplaceAllString(policy, "$1") }

func (attr *Attribute) copy(to, from *Attributes) { attr.value(to).Set(attr.value(from)) }

func (attr *Attribute) textBytesMax() int { return cmp.Or(attr.bytesMax, attributeTextBytesMax) }

// encodeOrDecode writes the attribute's value from a, or reads it into a.
func (attr *Attribute) encodeOrDecode(f *msgpack.Fields, a *Attributes) {
	switch field := attr.value(a).Addr().Interface().(type) {
	case *int:
		v := int64(*field)
		f.Int64(&v)
		if !f.Reads() {
			return
		}
		if v < math.MinInt32 || v > math.MaxInt32 { // int may have 32 bits
			f.Fail(fmt.Errorf("attribute %s: number %d does not fit in 32 bits", attr.Name, v))
		}
		*field = int(v)
	case *bool:
		f.Bool(field)
	case *string:
		f.String(field, attr.textBytesMax())
	}
}

// Fields encodes or decodes the attributes in the table's order. Encoding omits trailing attributes that have their
// defaults, and decoding fills them in. A record from an earlier release lacks the newer attributes too, so each
// default must match the behaviour of queues before the attribute existed.
func (a *Attributes) Fields(f *msgpack.Fields) {
	// Count the rows to encode. When decoding, f.Len replaces this count with the one in the record.
	rows := len(attributeTable)
	defaults := DefaultAttributes(a.FifoQueue)
	for rows > attributesAlwaysEncoded && attributeTable[rows-1].equal(a, &defaults) {
		rows--
	}
	rows = f.Len(rows, len(attributeTable))
	if rows < attributeCountV1 {
		f.Fail(fmt.Errorf("record has %d attributes, at least %d expected", rows, attributeCountV1))
	}
	for i := range rows {
		attributeTable[i].encodeOrDecode(f, a)
	}
	if !f.Reads() {
		return
	}

	defaults = DefaultAttributes(a.FifoQueue) // again, because FifoQueue has only now been decoded
	for i := rows; i < len(attributeTable); i++ {
		attributeTable[i].copy(a, &defaults)
	}
}

// The rest of this file parses and checks the values of single attributes.

const (
	// rateMax is the largest number of messages in a rate such as 14/s, whatever its unit.
	rateMax = 10_000

	// These texts tell a client what a valid value looks like.
	rateForm     = "Give 1 to 10000 messages per second, minute or hour, such as 14/s, 100/m or 3/h."
	headersForm  = "Give up to 7 comma-separated header names, made of letters, digits and hyphens."
	regionForm   = "Give the name of a region, such as eu-central-1."
	positionForm = "It must be earliest, latest or a time such as 2026-01-31T12:00:00Z."
)

func parsePosition(text string) (string, bool) {
	_, err := ParseLogPosition(text)
	return text, err == nil && text != ""
}

var regionName = regexp.MustCompile("^[A-Za-z0-9_-]{0,64}$")

func parseRegion(text string) (string, bool) { return text, regionName.MatchString(text) }

func parseReceiveRate(text string) (string, bool) {
	stored, _, ok := ParseRate(text)
	return stored, ok || text == "" // "" removes the limit
}

// ParseRate parses a rate such as 14/s, 100/m or 3/h. A number without a unit means per second. stored is the canonical
// form of the rate. interval is the time between two messages, rounded up to a microsecond so that the rate is never
// exceeded. ok is false if the text is not a valid rate.
func ParseRate(text string) (stored string, interval time.Duration, ok bool) {
	number, unit, hasUnit := strings.Cut(text, "/")
	if !hasUnit {
		unit = "s"
	}
	var period time.Duration
	switch unit {
	case "s":
		period = time.Second
	case "m":
		period = time.Minute
	case "h":
		period = time.Hour
	}
	messages, err := strconv.Atoi(number)
	if err != nil || messages < 1 || messages > rateMax || period == 0 {
		return "", 0, false
	}
	intervalMicros := (period.Microseconds() + int64(messages) - 1) / int64(messages) // rounds up
	return fmt.Sprintf("%d/%s", messages, unit), time.Duration(intervalMicros) * time.Microsecond, true
}

// webhookHeadersMax bounds the headers that become message attributes. SQS allows ten message attributes, and package
// webhook needs the rest to describe the body.
const webhookHeadersMax = 7

var headerName = regexp.MustCompile("^[A-Za-z0-9-]{1,100}$")

// parseHeaders validates a list of distinct HTTP header names, and returns it with only commas as separators.
func parseHeaders(text string) (string, bool) {
	names := strings.FieldsFunc(text, func(c rune) bool { return c == ',' || c == ' ' })
	for i, name := range names {
		isSameName := func(other string) bool { return strings.EqualFold(other, name) }
		if !headerName.MatchString(name) || slices.ContainsFunc(names[:i], isSameName) {
			return "", false
		}
	}
	return strings.Join(names, ","), len(names) <= webhookHeadersMax
}
