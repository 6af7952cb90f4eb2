// Package fields extracts values from messages, so that operators can search for a message, or find out what the
// messages in a dead-letter queue have in common.
//
// A [Field] is a value in the JSON body of a message, named by a dotted path without array indexes, such as
// customer.country or items.sku. It can also be a message attribute, or the message group. [Filter] finds messages,
// [Compare] finds the fields that distinguish dead letters from waiting messages, and [Change] replaces the value of a
// field.
//
// If a body is the envelope of an SNS notification, its fields and attributes are those of the message in it. The
// envelope's own fields, such as TopicArn and Subject, can be named too.
package fields

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Message is what people see of a message.
type Message struct {
	Body string
	// Attributes has the message attributes that are text.
	Attributes map[string]string
	// Binary has the names of the others.
	Binary []string
	Group  string
}

// Field is a field with its value. Texts are without quotes.
type Field struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

const (
	// AttributePrefix begins the names of message attributes.
	AttributePrefix = "attribute:"
	// Group is the name of the message group.
	Group = "message group"
	// form is the name of what the body is. Its values are "JSON" and "text".
	form = "form of the body"
)

// Parse reads NAME=VALUE.
func Parse(text string) (Field, error) {
	name, value, found := strings.Cut(text, "=")
	if !found || name == "" {
		return Field{}, fmt.Errorf("%q is not a field: give NAME=VALUE, such as currency=CHF or customer.country=CH", text)
	}
	return Field{name, value}, nil
}

// String returns the field in the form that Parse reads.
func (f Field) String() string { return f.Name + "=" + f.Value }

const (
	// fieldsMax is how many fields of a message are compared, and valueMax how much of each value.
	fieldsMax = 200
	valueMax  = 200
	// depthMax is how deep in objects and lists fields are found, and placeMax how long their places can be, in bytes.
	// Without them a body of 1 MiB could take gigabytes.
	depthMax = 32
	placeMax = 1000
)

// Of returns the fields of a message in order, each once, to compare them with those of others.
func Of(m *Message) []Field {
	var all []Field
	add := func(name, value string) { all = append(all, Field{name, short(value)}) }
	if e := envelopeOf(m.Body); e == nil {
		all = bodyFields(m.Body)
	} else {
		all = bodyFields(*e.Message)
		add(topicField, e.TopicArn)
		if e.Subject != nil {
			add(subjectField, *e.Subject)
		}
		for name, value := range e.published().Attributes {
			add(AttributePrefix+name, value)
		}
	}
	for name, value := range m.Attributes {
		add(AttributePrefix+name, value)
	}
	if m.Group != "" {
		add(Group, m.Group)
	}
	slices.SortFunc(all, compare)
	return slices.Compact(all)
}

// bodyFields returns the first fields of a body, and its form.
func bodyFields(body string) (all []Field) {
	isJSON := walk(body, "", func(name string, value jsontext.Value, _ int64) {
		if name != "" && len(all) < fieldsMax {
			all = append(all, Field{name, short(textOf(value))})
		}
	})
	if !isJSON {
		return []Field{{form, "text"}}
	}
	return append(all, Field{form, "JSON"})
}

// short returns the beginning of a long value.
func short(value string) string {
	if len(value) <= valueMax {
		return value
	}
	return strings.ToValidUTF8(value[:valueMax], "") + "…"
}

func compare(a, b Field) int {
	return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Value, b.Value))
}

// values returns the values of a field, without a look into an envelope.
func (m *Message) values(field string) []string {
	name, isAttribute := strings.CutPrefix(field, AttributePrefix)
	value, found := m.Attributes[name]
	switch {
	case isAttribute && found:
		return []string{value}
	case isAttribute, field == Group && m.Group == "":
		return nil
	case field == Group:
		return []string{m.Group}
	case field == form && isJSON(m.Body):
		return []string{"JSON"}
	case field == form:
		return []string{"text"}
	}
	return bodyValues(m.Body, field)
}

// bodyValues returns the values of a field in a body.
func bodyValues(body, field string) (values []string) {
	if !walk(body, field, func(name string, value jsontext.Value, _ int64) {
		if name == field {
			values = append(values, textOf(value))
		}
	}) {
		return nil
	}
	return values
}

func isJSON(body string) bool { return walk(body, "", func(string, jsontext.Value, int64) {}) }

func isInBody(field string) bool { return !strings.HasPrefix(field, AttributePrefix) && field != Group }

// hasValue reports whether the field's value is this one, or what Of shortens it to.
func (f Field) hasValue(value string) bool { return value == f.Value || short(value) == f.Value }

// Has reports whether a message has a field with this value, or with one that Of shortens to it.
func (m *Message) Has(f Field) bool {
	has := func(m *Message) bool { return slices.ContainsFunc(m.values(f.Name), f.hasValue) }
	if !isInBody(f.Name) && has(m) {
		return true
	}
	if f.Name == Group || f.Name != form && !mayHave(m.Body, f) {
		return false
	}
	e := envelopeOf(m.Body)
	if e == nil {
		return has(m)
	}
	return has(e.published()) || f.Name != form && has(m)
}

// mayHave reports whether a body may have a field, or an envelope an attribute. It is much faster than parsing.
func mayHave(body string, f Field) bool {
	name := strings.TrimPrefix(f.Name, AttributePrefix)
	name = name[strings.LastIndexByte(name, '.')+1:]
	return anchorOf(f.Value).mayOccurIn(body) && anchorOf(name).mayOccurIn(body)
}

// lacks reports whether a message could have a field, and has none.
func (m *Message) lacks(field string) bool {
	if e := envelopeOf(m.Body); e != nil {
		if isInBody(field) && !describesMessage(field) {
			return e.published().lacksOwn(field)
		}
		if len(e.published().values(field)) > 0 {
			return false
		}
	}
	return m.lacksOwn(field)
}

// lacksOwn is lacks without a look into an envelope.
func (m *Message) lacksOwn(field string) bool {
	if !isInBody(field) || field == form {
		return len(m.values(field)) == 0
	}
	if !strings.HasPrefix(strings.TrimLeft(m.Body, " \t\r\n"), "{") {
		return false
	}
	// This walk also says whether the body is JSON. isJSON would walk again, and build the name of every value.
	found := false
	valid := walk(m.Body, field, func(name string, _ jsontext.Value, _ int64) { found = found || name == field })
	return valid && !found
}

// Filter finds messages.
type Filter struct {
	text   string // in small letters
	anchor anchor
	field  Field // with the empty name if the text names none
}

// NewFilter returns a filter for messages that have a text in their body or in an attribute. Small and capital letters
// are the same, and so are a character and its escape in JSON. If the text is NAME=VALUE, messages with this field or
// attribute are found too.
func NewFilter(text string) Filter {
	field, _ := Parse(text) // another text is only a text
	text = strings.ToLower(text)
	return Filter{text, anchorOf(text), field}
}

// Match reports whether the filter finds a message.
func (f Filter) Match(m *Message) bool {
	if f.occursIn(m.Body) {
		return true
	}
	for _, value := range m.Attributes {
		if f.occursIn(value) {
			return true
		}
	}
	return f.field.Name != "" && (m.Has(f.field) || m.Has(Field{AttributePrefix + f.field.Name, f.field.Value}))
}

// textOf returns a value as people write it.
func textOf(value jsontext.Value) string {
	if value.Kind() != '"' {
		return string(value)
	}
	text, _ := jsontext.AppendUnquote(nil, value) // which is a text, or the decoder would have refused it
	return string(text)
}

// walk calls visit with each value in a JSON text that is neither an object nor a list, with its place and where it
// ends. It returns false if the text is no JSON, perhaps after some calls. Unless toward is empty, walk may skip the
// values that are not at that place.
func walk(text, toward string, visit func(name string, value jsontext.Value, end int64)) bool {
	d := jsontext.NewDecoder(
		bytes.NewBufferString(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true),
	)
	if walkValue(d, "", toward, 0, visit) != nil {
		return false
	}
	_, err := d.ReadToken()
	return errors.Is(err, io.EOF)
}

func walkValue(
	d *jsontext.Decoder, place, toward string, depth int, visit func(name string, value jsontext.Value, end int64),
) error {
	isElsewhere := toward != "" && !strings.HasPrefix(toward, place)
	if isElsewhere || depth > depthMax || len(place) > placeMax {
		return d.SkipValue()
	}
	kind := d.PeekKind()
	if kind != '{' && kind != '[' {
		value, err := d.ReadValue()
		if err == nil {
			visit(place, value, d.InputOffset())
		}
		return err
	}
	if _, err := d.ReadToken(); err != nil {
		return err
	}
	for end := kind + 2; d.PeekKind() != end; { // '}' and ']' follow two places after what they close
		name := place
		if kind == '{' {
			quoted, err := d.ReadValue()
			if err != nil {
				return err
			}
			if name = textOf(quoted); place != "" {
				name = place + "." + name
			}
		}
		if err := walkValue(d, name, toward, depth+1, visit); err != nil {
			return err
		}
	}
	_, err := d.ReadToken()
	return err
}
