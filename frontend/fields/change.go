package fields

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Condition chooses messages that have a field with a value.
type Condition struct {
	Field
	// Missing chooses those that lack the field instead.
	Missing bool `json:"missing,omitempty"`
}

// Meets reports whether a message meets a condition.
func (m *Message) Meets(c Condition) bool {
	if c.Missing {
		return m.lacks(c.Name)
	}
	return m.Has(c.Field)
}

// Change chooses messages, and gives them another value before they are sent back.
type Change struct {
	Where *Condition `json:"where,omitempty"` // nil chooses all
	Set   *Field     `json:"set,omitempty"`   // nil changes nothing
}

// Apply changes a message, and reports whether it is chosen. The error says why a chosen message cannot be changed. If
// Where is about the same field, its other values stay.
func (c Change) Apply(m *Message) (chosen bool, err error) {
	if c.Where != nil && !m.Meets(*c.Where) {
		return false, nil
	}
	if c.Set == nil {
		return true, nil
	}
	name, isAttribute := strings.CutPrefix(c.Set.Name, AttributePrefix)
	switch {
	case isAttribute:
		return true, m.setAttribute(name, c.Set.Value)
	case c.Set.Name == Group:
		m.Group = c.Set.Value
		return true, nil
	case c.Set.Name == form:
		return true, errors.New("the format of a body cannot be changed")
	}
	var where *Condition
	if c.Where != nil && c.Where.Name == c.Set.Name {
		where = c.Where
	}
	var body string
	if e := envelopeOf(m.Body); e != nil {
		body, err = e.set(m.Body, *c.Set, where)
	} else {
		body, err = set(m.Body, *c.Set, where.value())
	}
	if err == nil {
		m.Body = body
	}
	return true, err
}

// value returns the value that a condition asks for, or nil if there is no condition or it asks for none.
func (c *Condition) value() *string {
	if c == nil || c.Missing {
		return nil
	}
	return &c.Value
}

// setAttribute changes an attribute wherever the message has it. A new one goes into the envelope, if there is one.
func (m *Message) setAttribute(name, value string) error {
	if slices.Contains(m.Binary, name) {
		return fmt.Errorf("attribute %s is binary", name)
	}
	_, isOwn := m.Attributes[name]
	e := envelopeOf(m.Body)
	if e != nil {
		if _, isInside := e.MessageAttributes[name]; isInside || !isOwn {
			body, err := e.setAttribute(m.Body, name, value)
			if err != nil {
				return err
			}
			m.Body = body
		}
	}
	if e == nil || isOwn {
		m.Attributes[name] = value
	}
	return nil
}

// set returns a JSON body in which a field has another value. If old is not nil, only values that are equal to it
// change. Everything else stays as it is, to the blank. A text stays a text, and becomes no number. If the object has
// no such field, it gets one. The error says why the body cannot be changed.
func set(body string, f Field, old *string) (string, error) {
	var changed strings.Builder
	done, missing := 0, true
	isJSON := walk(body, f.Name, func(name string, value jsontext.Value, end int64) {
		if name != f.Name {
			return
		}
		missing = false
		if old == nil || (Field{Value: *old}).hasValue(textOf(value)) {
			changed.WriteString(body[done : int(end)-len(value)])
			changed.WriteString(valueLike(value.Kind(), f.Value))
			done = int(end)
		}
	})
	whole := strings.TrimRight(body, " \t\r\n")
	switch {
	case !isJSON || !strings.HasSuffix(whole, "}"):
		return "", errors.New("the body is not a JSON object")
	case !missing:
		return changed.String() + body[done:], nil
	case strings.Contains(f.Name, "."):
		return "", fmt.Errorf("the body has no field %s", f.Name)
	}
	return addMember(body, f.Name, valueLike(0, f.Value)), nil
}

// addMember returns a JSON object with one more member at its end.
func addMember(object, name, value string) string {
	end := strings.LastIndexByte(object, '}')
	comma := ","
	if strings.HasSuffix(strings.TrimRight(object[:end], " \t\r\n"), "{") {
		comma = ""
	}
	return object[:end] + comma + quote(name) + ":" + value + object[end:]
}

// valueLike returns a text as a value in the place of one of a kind.
func valueLike(kind jsontext.Kind, text string) string {
	if value := jsontext.Value(text); kind != '"' && value.IsValid() && value.Kind() != '{' && value.Kind() != '[' {
		return text
	}
	return quote(text)
}

// quote returns a text as a JSON string. It also escapes the two characters that queues reject and JSON allows.
func quote(text string) string {
	quoted, _ := jsontext.AppendQuote(nil, text) // whose error is about invalid UTF-8, which is replaced
	return strings.ReplaceAll(strings.ReplaceAll(string(quoted), "\ufffe", `\ufffe`), "\uffff", `\uffff`)
}
