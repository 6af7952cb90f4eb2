package fields

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// envelope is the JSON object in which a topic delivers a message, unless the subscription is raw.
type envelope struct {
	Type              string
	TopicArn          string
	Subject           *string
	Message           *string
	MessageAttributes map[string]envelopeAttribute
}

type envelopeAttribute struct{ Type, Value string }

func (a envelopeAttribute) isBinary() bool { return strings.HasPrefix(a.Type, "Binary") }

// These fields of an envelope say something about its message. The others, such as Type or Signature, are the same in
// all envelopes or different in each.
const (
	topicField      = "TopicArn"
	subjectField    = "Subject"
	attributesField = "MessageAttributes"
)

// envelopeOf returns the envelope that a body is, or nil.
func envelopeOf(body string) *envelope {
	if !strings.Contains(body, `"Notification"`) {
		return nil
	}
	var e envelope
	if json.Unmarshal([]byte(body), &e) != nil || e.Type != "Notification" || e.TopicArn == "" || e.Message == nil {
		return nil
	}
	return &e
}

// describesMessage reports whether a field of an envelope says something about the message in it.
func describesMessage(field string) bool {
	return field == topicField || field == subjectField || strings.HasPrefix(field, attributesField+".")
}

// published returns the message as its publisher gave it to the topic.
func (e *envelope) published() *Message {
	m := &Message{Body: *e.Message, Attributes: map[string]string{}}
	for name, a := range e.MessageAttributes {
		if !a.isBinary() {
			m.Attributes[name] = a.Value
		}
	}
	return m
}

// set changes a field of the message in an envelope, whose text is body. If only the envelope has the field, it changes
// the envelope. where is nil unless it is about the same field. The envelope's signature cannot be renewed.
func (e *envelope) set(body string, f Field, where *Condition) (string, error) {
	if !e.owns(body, f.Name, where) {
		message, err := set(*e.Message, f, where.value())
		if err != nil {
			return "", fmt.Errorf("in the SNS notification, %w", err)
		}
		return set(body, Field{"Message", message}, nil)
	}
	changed, err := set(body, f, where.value())
	if err == nil && envelopeOf(changed) == nil {
		return "", errors.New("the body would no longer be an SNS notification")
	}
	return changed, err
}

// owns reports whether a change is about the envelope's own field, and not about that of the message in it.
func (e *envelope) owns(body, field string, where *Condition) bool {
	inMessage := bodyValues(*e.Message, field)
	switch {
	case where != nil && where.Missing:
		return describesMessage(field)
	case where != nil:
		return !slices.ContainsFunc(inMessage, where.hasValue)
	}
	return len(inMessage) == 0 && (describesMessage(field) || len(bodyValues(body, field)) > 0)
}

// setAttribute changes or adds a message attribute in an envelope, whose text is body.
func (e *envelope) setAttribute(body, name, value string) (string, error) {
	a, found := e.MessageAttributes[name]
	isNumber := jsontext.Value(value).IsValid() && jsontext.Value(value).Kind() == '0'
	switch {
	case a.isBinary():
		return "", fmt.Errorf("attribute %s is binary", name)
	case strings.HasPrefix(a.Type, "Number") && !isNumber:
		return "", fmt.Errorf("attribute %s must be a number", name)
	case found:
		return set(body, Field{attributesField + "." + name + ".Value", value}, nil)
	}
	attribute := `{"Type":"String","Value":` + quote(value) + "}"
	start, end, err := findMember(body, attributesField)
	switch {
	case err != nil:
		return "", err
	case end == 0:
		return addMember(body, attributesField, addMember("{}", name, attribute)), nil
	case body[start:end] == "null":
		return body[:start] + addMember("{}", name, attribute) + body[end:], nil
	}
	return body[:start] + addMember(body[start:end], name, attribute) + body[end:], nil
}

// findMember returns where the value of a member is in a JSON object. end is 0 if the object has no such member.
func findMember(object, name string) (start, end int, err error) {
	d := jsontext.NewDecoder(strings.NewReader(object))
	if _, err := d.ReadToken(); err != nil {
		return 0, 0, err
	}
	for d.PeekKind() != '}' {
		quoted, err := d.ReadValue()
		if err != nil {
			return 0, 0, err
		}
		found := textOf(quoted) == name
		value, err := d.ReadValue()
		if err != nil {
			return 0, 0, err
		}
		if found {
			end = int(d.InputOffset())
			return end - len(value), end, nil
		}
	}
	return 0, 0, nil
}
