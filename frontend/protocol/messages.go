package protocol

import (
	"bytes"
	"io"
	"time"
)

// OutgoingMessage is a message that a producer sends.
type OutgoingMessage struct {
	// ID identifies the message within its batch. SendMessage does not use it.
	ID string
	// Body is the text of the message. It is valid UTF-8, and points into the request's body.
	Body             []byte
	DelaySeconds     Optional[int64]
	Attributes       []MessageAttribute
	SystemAttributes []MessageAttribute
	DeduplicationID  Optional[string]
	GroupID          Optional[string]
	// Once, unless it is "", distinguishes the message from others with the same deduplication id. Only topics set it.
	// In their own logs it is the message group if each group deduplicates for itself. In the queues of subscribers it
	// is the sequence number, because the topic has deduplicated already, and its messages may come late.
	DedupScope string
	// IDPrefix begins the message id, whose rest is random. Only topics set it, for backups (queue.ForwardedIDPrefix).
	IDPrefix []byte
	// Sender, unless it is "", is stored as the sender ID. Only topics set it (queue.SubscriptionSender).
	Sender string
}

// SendMessageRequest sends one message.
type SendMessageRequest struct {
	QueueURL string
	Message  OutgoingMessage
}

// SendMessageBatchRequest sends up to ten messages.
type SendMessageBatchRequest struct {
	QueueURL string
	Entries  []OutgoingMessage
}

// outgoingMessage has the parameters that SendMessage and the entries of a SendMessageBatch share.
var outgoingMessage = parameters[OutgoingMessage]{
	content("MessageBody", func(m *OutgoingMessage) *[]byte { return &m.Body }),
	integer("DelaySeconds", func(m *OutgoingMessage) *Optional[int64] { return &m.DelaySeconds }),
	optionalText("MessageGroupId", func(m *OutgoingMessage) *Optional[string] { return &m.GroupID }),
	optionalText("MessageDeduplicationId", func(m *OutgoingMessage) *Optional[string] { return &m.DeduplicationID }),
	messageAttributes("MessageAttributes", "MessageAttribute", func(m *OutgoingMessage) *[]MessageAttribute {
		return &m.Attributes
	}),
	messageAttributes("MessageSystemAttributes", "MessageSystemAttribute", func(m *OutgoingMessage) *[]MessageAttribute {
		return &m.SystemAttributes
	}),
}

var sendMessage = within(func(q *SendMessageRequest) *OutgoingMessage { return &q.Message }, outgoingMessage,
	text("QueueUrl", func(q *SendMessageRequest) *string { return &q.QueueURL }))

var sendMessageBatch = parameters[SendMessageBatchRequest]{
	text("QueueUrl", func(q *SendMessageBatchRequest) *string { return &q.QueueURL }),
	entries("SendMessageBatchRequestEntry", func(q *SendMessageBatchRequest) *[]OutgoingMessage { return &q.Entries },
		append(parameters[OutgoingMessage]{text("Id", func(m *OutgoingMessage) *string { return &m.ID })},
			outgoingMessage...)),
}

// SentMessage is the answer for an accepted message.
type SentMessage struct {
	// ID is the id of the entry in a batch.
	ID                     string
	MessageID              MessageID
	BodyDigest             Digest
	AttributesDigest       Optional[Digest]
	SystemAttributesDigest Optional[Digest]
	// SequenceNumber is set on FIFO queues. It is written with 20 digits.
	SequenceNumber Optional[uint64]
}

// write writes everything except the id.
func (m *SentMessage) write(w answerWriter) {
	optionalDigest(w, "MD5OfMessageAttributes", m.AttributesDigest)
	w.digest("MD5OfMessageBody", m.BodyDigest)
	optionalDigest(w, "MD5OfMessageSystemAttributes", m.SystemAttributesDigest)
	w.messageID("MessageId", m.MessageID)
	if m.SequenceNumber.Set {
		w.sequence("SequenceNumber", m.SequenceNumber.Value)
	} else {
		w.none("SequenceNumber")
	}
}

// SendMessageResponse is the answer of SendMessage.
type SendMessageResponse struct{ Sent SentMessage }

func (a *SendMessageResponse) write(w answerWriter) { a.Sent.write(w) }

// SendMessageBatchResponse is the answer of SendMessageBatch.
type SendMessageBatchResponse struct {
	Successful []SentMessage
	Failed     []FailedEntry
}

func (a *SendMessageBatchResponse) write(w answerWriter) {
	writeFailed(w, a.Failed)
	if len(a.Successful) == 0 {
		w.none("Successful")
		return
	}
	w.beginList("Successful", "SendMessageBatchResultEntry")
	for i := range a.Successful {
		w.beginItem()
		w.text("Id", a.Successful[i].ID)
		a.Successful[i].write(w)
		w.endItem()
	}
	w.endList()
}

// FailedEntry is an entry of a batch that was refused while others may have been accepted.
type FailedEntry struct {
	ID    string
	Fault Fault
}

func writeFailed(w answerWriter, failed []FailedEntry) {
	if len(failed) == 0 {
		w.none("Failed")
		return
	}
	w.beginList("Failed", "BatchResultErrorEntry")
	for i := range failed {
		w.beginItem()
		w.text("Code", failed[i].Fault.Code)
		w.text("Id", failed[i].ID)
		w.text("Message", failed[i].Fault.Message)
		w.boolean("SenderFault", failed[i].Fault.Sender)
		w.endItem()
	}
	w.endList()
}

// MessageID identifies a message. It is a random UUID (version 4).
type MessageID [16]byte

// AppendText appends the canonical form, which has 36 characters, to dst.
func (id MessageID) AppendText(dst []byte) []byte {
	for i, b := range id {
		if i == 4 || i == 6 || i == 8 || i == 10 {
			dst = append(dst, '-')
		}
		dst = append(dst, hexDigits[b>>4], hexDigits[b&0xf])
	}
	return dst
}

// String returns the canonical form.
func (id MessageID) String() string { return string(id.AppendText(nil)) }

// NewMessageID makes a version 4 UUID from 16 random bytes (RFC 9562, section 5.4).
func NewMessageID(random [16]byte) MessageID {
	random[6] = random[6]&0x0f | 0x40
	random[8] = random[8]&0x3f | 0x80
	return random
}

// RandomID returns a random one, for a message, a request or a task. source is a Host's Random, which never fails.
func RandomID(source io.Reader) MessageID {
	var random [16]byte
	_, _ = source.Read(random[:])
	return NewMessageID(random)
}

const hexDigits = "0123456789abcdef"

// ReceiveMessageRequest takes messages that are visible.
type ReceiveMessageRequest struct {
	QueueURL            string
	MaxNumberOfMessages Optional[int64]
	VisibilityTimeout   Optional[int64]
	WaitTimeSeconds     Optional[int64]
	// SystemAttributeNames is the union of AttributeNames (the older parameter) and MessageSystemAttributeNames.
	SystemAttributeNames  []string
	MessageAttributeNames []string
	AttemptID             Optional[string]
	// Spares says that no message moves to the dead-letter queue. Only frontends that push messages set it, and
	// VisibilityEntry.Failed.
	Spares bool
}

var receiveMessage = parameters[ReceiveMessageRequest]{
	text("QueueUrl", func(q *ReceiveMessageRequest) *string { return &q.QueueURL }),
	integer("MaxNumberOfMessages", func(q *ReceiveMessageRequest) *Optional[int64] { return &q.MaxNumberOfMessages }),
	integer("WaitTimeSeconds", func(q *ReceiveMessageRequest) *Optional[int64] { return &q.WaitTimeSeconds }),
	integer("VisibilityTimeout", func(q *ReceiveMessageRequest) *Optional[int64] { return &q.VisibilityTimeout }),
	texts("AttributeNames", "AttributeName", func(q *ReceiveMessageRequest) *[]string { return &q.SystemAttributeNames }),
	texts("MessageSystemAttributeNames", "MessageSystemAttributeName", func(q *ReceiveMessageRequest) *[]string {
		return &q.SystemAttributeNames
	}),
	texts("MessageAttributeNames", "MessageAttributeName", func(q *ReceiveMessageRequest) *[]string {
		return &q.MessageAttributeNames
	}),
	optionalText("ReceiveRequestAttemptId", func(q *ReceiveMessageRequest) *Optional[string] { return &q.AttemptID }),
}

// ReceivedMessage is a message as its consumer gets it.
type ReceivedMessage struct {
	MessageID     MessageID
	ReceiptHandle string
	Body          []byte
	BodyDigest    Digest
	// SystemAttributes has the ones that were asked for, for example SentTimestamp.
	SystemAttributes []Pair
	// Attributes has the ones that were asked for. AttributesDigest covers these, and is absent if there are none.
	Attributes       []MessageAttribute
	AttributesDigest Optional[Digest]
	// QueueTime is the replicated time of the queue at the receive, and LocalTime the frontend's. Only messages of a
	// subscription can have them. They are not sent to clients.
	QueueTime, LocalTime time.Time
}

// ReceiveMessageResponse is the answer of ReceiveMessage.
type ReceiveMessageResponse struct{ Messages []ReceivedMessage }

// SizeHint estimates the encoded size of the answer in bytes.
func (r *ReceiveMessageResponse) SizeHint() int {
	size := 0
	for i := range r.Messages {
		m := &r.Messages[i]
		size += 512 + len(m.Body) // with room for ids, the handle, and system attributes
		// Without room for the usual escapes, the answer would be copied to a larger buffer.
		size += bytes.Count(m.Body, []byte{'"'}) + bytes.Count(m.Body, []byte{'\n'})
		for j := range m.Attributes {
			size += 128 + len(m.Attributes[j].Value)
		}
	}
	return size
}

func (a *ReceiveMessageResponse) write(w answerWriter) {
	if len(a.Messages) == 0 {
		w.none("Messages")
		return
	}
	w.beginList("Messages", "Message")
	for i := range a.Messages {
		m := &a.Messages[i]
		w.beginItem()
		w.pairs("Attributes", "Attribute", "Name", m.SystemAttributes)
		w.bytes("Body", m.Body)
		w.digest("MD5OfBody", m.BodyDigest)
		optionalDigest(w, "MD5OfMessageAttributes", m.AttributesDigest)
		w.messageAttributes(m.Attributes)
		w.messageID("MessageId", m.MessageID)
		w.text("ReceiptHandle", m.ReceiptHandle)
		w.endItem()
	}
	w.endList()
}

// DeleteEntry names a message to be deleted. ID is only used in a batch.
type DeleteEntry struct{ ID, ReceiptHandle string }

// DeleteMessageRequest deletes one message.
type DeleteMessageRequest struct {
	QueueURL string
	Entry    DeleteEntry
}

// DeleteMessageBatchRequest deletes up to ten messages.
type DeleteMessageBatchRequest struct {
	QueueURL string
	Entries  []DeleteEntry
}

// deleteEntry and visibilityEntry have the parameters that an action shares with the entries of its batch action.
var deleteEntry = parameters[DeleteEntry]{
	text("ReceiptHandle", func(e *DeleteEntry) *string { return &e.ReceiptHandle }),
}

var deleteMessage = within(func(q *DeleteMessageRequest) *DeleteEntry { return &q.Entry }, deleteEntry,
	text("QueueUrl", func(q *DeleteMessageRequest) *string { return &q.QueueURL }))

var deleteMessageBatch = parameters[DeleteMessageBatchRequest]{
	text("QueueUrl", func(q *DeleteMessageBatchRequest) *string { return &q.QueueURL }),
	entries("DeleteMessageBatchRequestEntry", func(q *DeleteMessageBatchRequest) *[]DeleteEntry { return &q.Entries },
		append(parameters[DeleteEntry]{text("Id", func(e *DeleteEntry) *string { return &e.ID })}, deleteEntry...)),
}

// VisibilityEntry names a message and when it becomes visible again. ID is only used in a batch.
type VisibilityEntry struct {
	ID, ReceiptHandle string
	VisibilityTimeout Optional[int64]
	// Failed says that the message moves to the dead-letter queue now, if it was received too often.
	Failed bool
}

// ChangeMessageVisibilityRequest changes when one message becomes visible again.
type ChangeMessageVisibilityRequest struct {
	QueueURL string
	Entry    VisibilityEntry
}

// ChangeMessageVisibilityBatchRequest changes when up to ten messages become visible again.
type ChangeMessageVisibilityBatchRequest struct {
	QueueURL string
	Entries  []VisibilityEntry
}

var visibilityEntry = parameters[VisibilityEntry]{
	text("ReceiptHandle", func(e *VisibilityEntry) *string { return &e.ReceiptHandle }),
	integer("VisibilityTimeout", func(e *VisibilityEntry) *Optional[int64] { return &e.VisibilityTimeout }),
}

var changeVisibility = within(func(q *ChangeMessageVisibilityRequest) *VisibilityEntry { return &q.Entry },
	visibilityEntry,
	text("QueueUrl", func(q *ChangeMessageVisibilityRequest) *string { return &q.QueueURL }))

var changeVisibilityBatch = parameters[ChangeMessageVisibilityBatchRequest]{
	text("QueueUrl", func(q *ChangeMessageVisibilityBatchRequest) *string { return &q.QueueURL }),
	entries("ChangeMessageVisibilityBatchRequestEntry", func(q *ChangeMessageVisibilityBatchRequest) *[]VisibilityEntry {
		return &q.Entries
	},
		append(parameters[VisibilityEntry]{text("Id", func(e *VisibilityEntry) *string { return &e.ID })},
			visibilityEntry...)),
}

// BatchResult has the outcomes of a batch's entries. Successful holds entry ids.
type BatchResult struct {
	Successful []string
	Failed     []FailedEntry
}

// DeleteMessageBatchResponse is the answer of DeleteMessageBatch.
type DeleteMessageBatchResponse struct{ BatchResult }

func (a *DeleteMessageBatchResponse) write(w answerWriter) {
	writeFailed(w, a.Failed)
	writeIDs(w, "DeleteMessageBatchResultEntry", a.Successful)
}

// ChangeMessageVisibilityBatchResponse is the answer of ChangeMessageVisibilityBatch.
type ChangeMessageVisibilityBatchResponse struct{ BatchResult }

func (a *ChangeMessageVisibilityBatchResponse) write(w answerWriter) {
	writeFailed(w, a.Failed)
	writeIDs(w, "ChangeMessageVisibilityBatchResultEntry", a.Successful)
}

func writeIDs(w answerWriter, query string, ids []string) {
	if len(ids) == 0 {
		w.none("Successful")
		return
	}
	w.beginList("Successful", query)
	for _, id := range ids {
		w.beginItem()
		w.text("Id", id)
		w.endItem()
	}
	w.endList()
}
