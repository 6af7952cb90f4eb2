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

const (
	attributeTextBytesMax = 16 << 10 // for one attribute that is a text; SQS allows a Policy of 8192 bytes
	// attributesOldest is the number of attributes in version 1 of the formats. They are the first rows of the table.
	attributesOldest = 16
	// attributesAlways is how many of the first rows are in every record. Those behind them are about push, and written
	// only as far as they differ from the defaults.
	attributesAlways = 18
)

// Settings returns the rows of the attributes that clients can set, in the catalog's order.
func Settings() (rows []*Attribute) {
	for i := range attributes {
		if attributes[i].Name != attributeNameTopic {
			rows = append(rows, &attributes[i])
		}
	}
	return rows
}

// AttributeNames returns the names that a Patch may give, in the catalog's order.
func AttributeNames() []string {
	names := make([]string, len(attributes))
	for i := range attributes {
		names[i] = attributes[i].Name
	}
	return names
}

// withFields numbers the rows, which are in the order of the fields.
func withFields(rows []Attribute) []Attribute {
	for i := range rows {
		rows[i].field = i
	}
	return rows
}

// value returns the field of the attribute.
func (f *Attribute) value(a *Attributes) reflect.Value {
	return reflect.ValueOf(a).Elem().Field(f.field)
}

// attributeNamed returns the row of an attribute, or nil.
func attributeNamed(name string) *Attribute {
	if i := slices.IndexFunc(attributes, func(f Attribute) bool { return f.Name == name }); i >= 0 {
		return &attributes[i]
	}
	return nil
}

// API returns the name that clients know. Those of attributes that SQS does not have begin with Chasqui.
func (f *Attribute) API() string {
	if f.IsExtension() {
		return "Chasqui" + f.Name
	}
	return f.Name
}

// IsExtension reports whether SQS does not have the attribute.
func (f *Attribute) IsExtension() bool { return f.Help != "" }

// IsPersistent reports whether the attribute can be read again, and describes the queue.
func (f *Attribute) IsPersistent() bool { return !f.secret && !f.deed }

// Secret returns the field of an attribute that is a secret, or nil.
func (f *Attribute) Secret(a *Attributes) *string {
	if !f.secret {
		return nil
	}
	return f.text(a)
}

// FIFOOnly reports whether only FIFO queues have the attribute.
func (f *Attribute) FIFOOnly() bool { return f.fifoOnly || f.Name == attributeNameFifoQueue }

// Choices returns all values that the attribute can have, or nil if they are a range or any text.
func (f *Attribute) Choices() []string {
	if _, flag := f.value(&Attributes{}).Interface().(bool); flag && f.Values == nil {
		return []string{"true", "false"}
	}
	return f.Values
}

// RandomValue returns a value that a simulation or a test can give the attribute, or "" if the table knows none. pick
// returns a number from 0 to n-1.
func (f *Attribute) RandomValue(pick func(n int) int) string {
	if all := slices.Concat(f.Choices(), f.Examples); len(all) > 0 {
		return all[pick(len(all))]
	}
	if f.Most == 0 {
		return ""
	}
	return strconv.Itoa(f.Least + pick(min(f.Most-f.Least, 10)+1))
}

// text returns the field of an attribute that is a text, or nil.
func (f *Attribute) text(a *Attributes) *string {
	text, _ := f.value(a).Addr().Interface().(*string)
	return text
}

// Set gives the attribute a value that a client has written. It returns false if the attribute cannot have the value.
func (f *Attribute) Set(a *Attributes, text string) bool {
	n, err := strconv.Atoi(text)
	switch at := f.value(a).Addr().Interface().(type) {
	case *int:
		*at = n
	case *bool:
		*at = strings.EqualFold(text, "true")
		return *at || strings.EqualFold(text, "false")
	case *string:
		ok := f.Values == nil || slices.Contains(f.Values, text)
		if f.read != nil {
			text, ok = f.read(text)
		}
		if *at = text; f.Most == 0 {
			return ok
		}
		*at = strconv.Itoa(n)
	}
	return err == nil && n >= f.Least && n <= f.Most
}

// Text returns the value that clients can read, or "" if there is none.
func (f *Attribute) Text(a *Attributes) string {
	if n, ok := f.value(a).Interface().(int); f.secret || ok && n < f.Least {
		return ""
	}
	return f.show(a)
}

// show returns the value as a text.
func (f *Attribute) show(a *Attributes) string {
	if f.secret && *f.text(a) != "" {
		return "(secret)"
	}
	return fmt.Sprint(f.value(a))
}

// defaults are the settings of standard and of FIFO queues that are created without any.
var defaults = [...]Attributes{usual(false), usual(true)}

// DefaultAttributes returns the settings of a queue created without any.
func DefaultAttributes(fifo bool) Attributes {
	if fifo {
		return defaults[1]
	}
	return defaults[0]
}

func usual(fifo bool) (a Attributes) {
	for i := range attributes {
		if f := &attributes[i]; f.usual != nil {
			f.value(&a).Set(reflect.ValueOf(f.usual))
		}
	}
	if fifo {
		a.FifoQueue, a.Delivery = true, DeliverExactlyOnce
		a.DeduplicationScope, a.FifoThroughputLimit = ScopeQueue, ThroughputPerQueue
	}
	return a
}

// Given returns the names of the attributes that a queue created without any would not have, or not always: a consumer
// group has another usual retention. With a Patch of these, a new queue gets the same attributes.
func (a *Attributes) Given() (names []string) {
	usual := DefaultAttributes(a.FifoQueue)
	for i := range attributes {
		if f := &attributes[i]; f.Name == attributeNameFifoQueue || f.Name == attributeNameRetention || !f.equal(a, &usual) {
			names = append(names, f.Name)
		}
	}
	return names
}

func (f *Attribute) equal(a, b *Attributes) bool {
	if f.value(a).Equal(f.value(b)) {
		return true
	}
	text := f.text(a)
	return text != nil && withoutRegions(*text) == withoutRegions(*f.text(b))
}

// arnRegion matches the beginning of a queue's ARN, up to and including the region.
var arnRegion = regexp.MustCompile(`(arn:[a-z-]*:sqs:)[^:"]*`)

// withoutRegions returns a policy without the regions in its queues' ARNs. An installation has only one region, but
// clients write their configured region into ARNs, and earlier versions stored it.
func withoutRegions(policy string) string { return arnRegion.ReplaceAllString(policy, "$1") }

func (f *Attribute) copy(to, from *Attributes) { f.value(to).Set(f.value(from)) }

func (f *Attribute) textBytesMax() int { return cmp.Or(f.bytesMax, attributeTextBytesMax) }

// transfer writes or reads the attribute.
func (f *Attribute) transfer(fields *msgpack.Fields, a *Attributes) {
	switch at := f.value(a).Addr().Interface().(type) {
	case *int:
		v := int64(*at)
		if fields.Int64(&v); !fields.Reads() {
			return
		}
		if v < math.MinInt32 || v > math.MaxInt32 { // int may have 32 bits
			fields.Fail(fmt.Errorf("attribute %s: number %d does not fit in 32 bits", f.Name, v))
		}
		*at = int(v)
	case *bool:
		fields.Bool(at)
	case *string:
		fields.String(at, f.textBytesMax())
	}
}

// Fields are the attributes in the table's order, without the defaults at its end. Attributes that are missing in a
// record get their defaults. If the record comes from an earlier program, they match how the queue worked then.
func (a *Attributes) Fields(f *msgpack.Fields) {
	rows, defaults := len(attributes), DefaultAttributes(a.FifoQueue)
	for rows > attributesAlways && attributes[rows-1].equal(a, &defaults) {
		rows--
	}
	if rows = f.Len(rows, len(attributes)); rows < attributesOldest {
		f.Fail(fmt.Errorf("record has %d attributes, at least %d expected", rows, attributesOldest))
	}
	for i := range rows {
		attributes[i].transfer(f, a)
	}
	if !f.Reads() {
		return
	}
	defaults = DefaultAttributes(a.FifoQueue)
	for i := rows; i < len(attributes); i++ {
		attributes[i].copy(a, &defaults)
	}
}

const (
	// rateMax is the most messages in the time of a rate.
	rateMax     = 10_000
	rateForm    = "Give 1 to 10000 messages a second, minute or hour, such as 14/s, 100/m or 3/h."
	headersForm = "Give up to 7 names of headers with letters, digits and hyphens, and commas between them."
	regionForm  = "Give the name of a region, such as eu-central-1."
	placeForm   = "It is earliest, latest or a time such as 2026-01-31T12:00:00Z."
)

func readPlace(text string) (string, bool) {
	_, err := ParseLogPosition(text)
	return text, err == nil && text != ""
}

var regionName = regexp.MustCompile("^[A-Za-z0-9_-]{0,64}$")

func readRegion(text string) (string, bool) { return text, regionName.MatchString(text) }

func readRate(text string) (string, bool) {
	stored, _, ok := ParseRate(text)
	return stored, ok || text == ""
}

// ParseRate reads a text such as 14/s, 100/m or 3/h. A number alone counts for a second. It returns the whole text, and
// the time from one message to the next that never delivers more. ok is false for any other text.
func ParseRate(text string) (stored string, every time.Duration, ok bool) {
	number, unit, given := strings.Cut(text, "/")
	if !given {
		unit = "s"
	}
	span := map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour}[unit]
	messages, err := strconv.Atoi(number)
	if err != nil || messages < 1 || messages > rateMax || span == 0 {
		return "", 0, false
	}
	each := (span/time.Microsecond + time.Duration(messages) - 1) / time.Duration(messages)
	return fmt.Sprintf("%d/%s", messages, unit), each * time.Microsecond, true
}

// webhookHeadersMax leaves room for the message attributes that describe a body (package webhook).
const webhookHeadersMax = 7

var headerName = regexp.MustCompile("^[A-Za-z0-9-]{1,100}$")

func readHeaders(text string) (string, bool) {
	names := strings.FieldsFunc(text, func(c rune) bool { return c == ',' || c == ' ' })
	for i, name := range names {
		if !headerName.MatchString(name) || slices.ContainsFunc(names[:i], func(earlier string) bool {
			return strings.EqualFold(earlier, name)
		}) {
			return "", false
		}
	}
	return strings.Join(names, ","), len(names) <= webhookHeadersMax
}
