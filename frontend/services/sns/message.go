package sns

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"chasqui/frontend/protocol"
)

// Limits of messages. MessageBytesDefault is the largest size for a topic without the attribute MaximumMessageSize.
const (
	MessageBytesDefault = 256 << 10
	subjectRunesMax     = 100
	batchEntriesMax     = 10
	entryIDBytesMax     = 80
)

// Limits is what a topic says about its messages.
type Limits struct {
	FIFO, ContentBasedDeduplication bool
	// BytesMax is the largest size of a message, and of all messages of a batch together.
	BytesMax int
}

// Message is a message that may be published.
type Message struct {
	Subject string
	// Attributes are sorted, as the digest of message attributes needs it.
	Attributes []protocol.MessageAttribute
	// GroupID may also be set for a standard topic. DeduplicationID is never empty for a FIFO topic.
	GroupID, DeduplicationID string

	text []byte
	// texts are those for each protocol, if the message has several.
	texts map[string]any
}

// Text returns the text for subscriptions of a protocol.
func (m *Message) Text(protocol string) []byte {
	if text, ok := m.texts[protocol].(string); ok {
		return []byte(text)
	}
	return m.text
}

// ARN returns the ARN that the message is for.
func (q *PublishRequest) ARN() (ARN, error) {
	switch {
	case q.PhoneNumber.Set:
		return ARN{}, Invalid("PhoneNumber")
	case q.TopicArn.Set:
		return ParseTopicARN("TopicArn", q.TopicArn.Value)
	case !q.TargetArn.Set:
		return ARN{}, InvalidBecause("TopicArn or TargetArn", "no value for required parameter")
	case strings.Contains(q.TargetArn.Value, ":endpoint/"):
		return ARN{}, InvalidBecause("TargetArn", "No endpoint found for the target arn specified")
	}
	return ParseTopicARN("TargetArn", q.TargetArn.Value)
}

// Size returns the size of the message and its attributes.
func (c *Content) Size() int {
	size := len(c.Message)
	for i := range c.MessageAttributes {
		value := &c.MessageAttributes[i].Value
		size += len(c.MessageAttributes[i].Name) + len(value.DataType.Value) + len(value.StringValue.Value) +
			len(value.BinaryValue)
	}
	return size
}

// Publish returns a request to publish a message.
func Publish(topic ARN, m *protocol.OutgoingMessage) *PublishRequest {
	q := &PublishRequest{TopicArn: protocol.Some(topic.String())}
	q.Message, q.MessageGroupId, q.MessageDeduplicationId = m.Body, m.GroupID, m.DeduplicationID
	for i := range m.Attributes {
		a := MessageAttribute{Name: m.Attributes[i].Name}
		a.Value.DataType = protocol.Some(m.Attributes[i].DataType)
		if value := m.Attributes[i].Value; m.Attributes[i].DataType == "Binary" {
			a.Value.BinaryValue = value
		} else {
			a.Value.StringValue = protocol.Some(string(value))
		}
		q.MessageAttributes = append(q.MessageAttributes, a)
	}
	return q
}

// Check applies the rules for a single message.
func (c *Content) Check(topic Limits) (*Message, error) { return c.check(topic, "") }

// check is Check for an entry of a batch, whose place begins the names of missing members.
func (c *Content) check(topic Limits, place string) (*Message, error) {
	attributes, err := checkAttributes(c.MessageAttributes, place)
	switch {
	case len(c.Message) == 0:
		return nil, Invalid("Empty message")
	case c.Subject.Set && !validSubject(c.Subject.Value):
		return nil, Invalid("Subject")
	case err != nil:
		return nil, err
	case len(c.Message)+protocol.AttributesSize(attributes) > topic.BytesMax:
		return nil, Invalid("Message too long")
	}
	m := &Message{
		Subject: c.Subject.Value, Attributes: attributes, text: c.Message,
		GroupID: c.MessageGroupId.Value, DeduplicationID: c.MessageDeduplicationId.Value,
	}
	// AWS ignores other values, such as "string". They must not be stored: earlier frontends would not deliver them.
	if c.MessageStructure.Value != "json" {
		c.MessageStructure = protocol.Optional[string]{}
	} else if err := m.structure(); err != nil {
		return nil, err
	}
	if err := m.order(c, topic); err != nil {
		return nil, err
	}
	return m, nil
}

// validSubject reports whether a subject is one line of text. The documentation asks for less than 100 characters, and
// programs cut theirs to 100.
func validSubject(text string) bool {
	return text != "" && utf8.RuneCountInString(text) <= subjectRunesMax &&
		!strings.ContainsFunc(text, unicode.IsControl)
}

// order applies the rules for message groups and deduplication.
func (m *Message) order(c *Content, topic Limits) error {
	switch {
	case c.MessageGroupId.Set && !validToken(m.GroupID):
		return Invalid("MessageGroupId")
	case c.MessageDeduplicationId.Set && !topic.FIFO:
		return InvalidBecause("MessageDeduplicationId",
			"The request includes MessageDeduplicationId parameter that is not valid for this topic type")
	case c.MessageDeduplicationId.Set && !validToken(m.DeduplicationID):
		return Invalid("MessageDeduplicationId")
	case !topic.FIFO:
		return nil
	case !c.MessageGroupId.Set:
		return Invalid("The MessageGroupId parameter is required for FIFO topics")
	case !c.MessageDeduplicationId.Set && !topic.ContentBasedDeduplication:
		return Invalid(
			"The topic should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided " +
				"explicitly",
		)
	case !c.MessageDeduplicationId.Set:
		digest := sha256.Sum256(c.Message)
		m.DeduplicationID = hex.EncodeToString(digest[:])
	}
	return nil
}

// token is what queues take as the id of a message group or for deduplication.
var token = regexp.MustCompile(`^[!-~]{1,128}$`)

func validToken(text string) bool { return token.MatchString(text) }

// structure reads a message that has texts for several protocols.
func (m *Message) structure() error {
	if err := json.Unmarshal(m.text, &m.texts); err != nil || m.texts == nil {
		return Invalid("Message Structure - JSON message body failed to parse")
	}
	text, ok := m.texts["default"].(string)
	if !ok {
		return Invalid("Message Structure - No default entry in JSON message body")
	}
	m.text = []byte(text)
	return nil
}

var entryID = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// Check applies the rules for a batch. It returns a message for each entry. One bad entry refuses all.
func (q *PublishBatchRequest) Check(topic Limits) ([]*Message, error) {
	entries := q.PublishBatchRequestEntries
	switch {
	case len(entries) == 0:
		return nil, &Error{Code: EmptyBatchRequest, Message: "The batch request doesn't contain any entries."}
	case len(entries) > batchEntriesMax:
		return nil, &Error{Code: TooManyEntriesInBatchRequest,
			Message: "The batch request contains more entries than permissible."}
	}
	seen, size := map[string]bool{}, 0
	for i := range entries {
		id := entries[i].Id
		switch {
		case len(id) > entryIDBytesMax:
			return nil, &Error{Code: InvalidBatchEntryId,
				Message: "The Id of a batch entry in the batch request is too long: " + id}
		case !entryID.MatchString(id):
			return nil, &Error{Code: InvalidBatchEntryId,
				Message: "The Id of a batch entry in the batch request contains an impermissible character: " + id}
		case seen[id]:
			return nil, &Error{Code: BatchEntryIdsNotDistinct,
				Message: "Two or more batch entries in the request have the same Id."}
		}
		seen[id] = true
		size += entries[i].size()
	}
	if size > topic.BytesMax {
		return nil, &Error{Code: BatchRequestTooLong,
			Message: "The length of all the messages put together is more than the limit."}
	}
	messages := make([]*Message, len(entries))
	for i := range entries {
		var err error
		if messages[i], err = entries[i].check(topic, placeOf(i)); err != nil {
			return nil, err
		}
	}
	return messages, nil
}
