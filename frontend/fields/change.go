package fields

import (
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
	Where *Condition // nil chooses all
	Set   *Field     // nil changes nothing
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
	case isAttribute && slices.Contains(m.Binary, name):
		return true, fmt.Errorf("attribute %s is binary", name)
	case isAttribute:
		m.Attributes[name] = c.Set.Value
		return true, nil
	case c.Set.Name == Group:
		m.Group = c.Set.Value
		return true, nil
	case c.Set.Name == form:
		return true, errors.New("the format of a body cannot be changed")
	}
	var old *string
	if c.Where != nil && !c.Where.Missing && c.Where.Name == c.Set.Name {
		old = &c.Where.Value
	}
	m.Body, err = set(m.Body, *c.Set, old)
	return true, err
}
