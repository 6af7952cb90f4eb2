package sns

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"chasqui/frontend/protocol"
)

const (
	attributeNameBytesMax = 256
	attributeTypeBytesMax = 256
)

// size returns the size of a message that may be invalid.
func (c *Content) size() int {
	size := len(c.Message)
	for i := range c.MessageAttributes {
		a := &c.MessageAttributes[i]
		size += len(a.Name) + len(a.Value.DataType.Value) + len(a.Value.StringValue.Value) + len(a.Value.BinaryValue)
	}
	return size
}

// placeOf returns the place of a batch entry, as errors name it.
func placeOf(entry int) string {
	return "publishBatchRequestEntries." + strconv.Itoa(entry+1) + ".member."
}

// checkAttributes checks the message attributes and returns them sorted. Unlike queues, topics take any number.
func checkAttributes(given []MessageAttribute, place string) ([]protocol.MessageAttribute, error) {
	if len(given) == 0 {
		return nil, nil
	}
	attributes := make([]protocol.MessageAttribute, len(given))
	for i := range given {
		a := &given[i]
		if reason := checkAttributeName(a.Name); reason != "" {
			return nil, &Error{Code: ParameterValueInvalid, Message: reason}
		}
		if !a.Value.DataType.Set {
			return nil, &Error{
				Code: ValidationError,
				Message: "1 validation error detected: Value null at '" + place + "messageAttributes." +
					a.Name + ".member.dataType' failed to satisfy constraint: Member must not be null",
			}
		}
		value, reason := a.value()
		if reason != "" {
			return nil, &Error{Code: ParameterValueInvalid, Message: reason}
		}
		attributes[i] = protocol.MessageAttribute{Name: a.Name, DataType: a.Value.DataType.Value, Value: value}
	}
	slices.SortFunc(attributes, func(a, b protocol.MessageAttribute) int { return strings.Compare(a.Name, b.Name) })
	for i := 1; i < len(attributes); i++ {
		if attributes[i].Name == attributes[i-1].Name {
			return nil, InvalidBecause("MessageAttributes", "The name '"+attributes[i].Name+"' occurs twice")
		}
	}
	return attributes, nil
}

// value returns the value of an attribute, or why it is refused.
func (a *MessageAttribute) value() (value []byte, reason string) {
	kind := a.Value.DataType.Value
	prefix, label, labelled := strings.Cut(kind, ".")
	if prefix != "String" && prefix != "Number" && prefix != "Binary" || labelled && label == "" {
		return nil, "The message attribute '" + a.Name + "' has an invalid message attribute type, the set of supported " +
			"type prefixes is Binary, Number, and String."
	}
	field, given, other := "String", a.Value.StringValue.Set, a.Value.BinaryValue != nil
	value = []byte(a.Value.StringValue.Value)
	if prefix == "Binary" {
		field, given, other = "Binary", other, given
		value = a.Value.BinaryValue
	}
	switch {
	case !given && other:
		return nil, "The message attribute '" + a.Name + "' with type '" + kind + "' must use field '" + field + "'."
	case len(value) == 0:
		return nil, "The message attribute '" + a.Name + "' must contain non-empty message attribute value for message " +
			"attribute type '" + kind + "'."
	case prefix == "Number" && !protocol.ValidNumber(a.Value.StringValue.Value):
		return nil, "Could not cast message attribute '" + a.Name + "' value to number."
	case len(kind) > attributeTypeBytesMax:
		return nil, "Length of message attribute type must be less than 256 bytes."
	}
	return value, ""
}

// checkAttributeName returns why a name is refused, or "". It may begin with "AWS.", which queues refuse.
func checkAttributeName(name string) string {
	invalid := strings.IndexFunc(name, func(c rune) bool {
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
		return !letter && (c < '0' || c > '9') && c != '-' && c != '_' && c != '.'
	})
	switch {
	case name == "":
		return "The request must contain non-empty message attribute names."
	case len(name) > attributeNameBytesMax:
		return "Length of message attribute name must be less than 256 bytes."
	case invalid >= 0:
		c, _ := utf8.DecodeRuneInString(name[invalid:])
		return fmt.Sprintf(
			"Invalid non-alphanumeric character '#x%X' was found in the message attribute name. Can only "+
				"include alphanumeric characters, hyphens, underscores, or dots.",
			c,
		)
	case strings.HasPrefix(name, "."):
		return "Invalid message attribute name starting with character '.' was found."
	case strings.HasSuffix(name, "."):
		return "Invalid message attribute name ending with character '.' was found."
	case strings.Contains(name, ".."):
		return "Message attribute name can not have successive '.' character."
	}
	return ""
}
