package protocol

import (
	"bytes"
	"strings"
	"time"
)

// This file defines the SQS actions that send, receive and delete messages, and change their visibility. Each action
// has up to three parts:
//
// A request struct holds the decoded parameters. A table of parameters (see parameter.go) gives each parameter's name
// in the JSON and Query protocols, and its field in the struct. A response struct has a write method, which serves both
// protocols.
//
// chasqui's own services, such as SNS topics and push delivery, use the same structs to call the frontend directly. A
// few fields exist only for them, and have no parameter on the wire.

// OutgoingMessage is a message that a producer sends.
type OutgoingMessage struct {
	// ID identifies the message within its batch. SendMessage does not use it.
	ID string
	// Body is the text of the message. It is valid UTF-8, and points into the buffer of the request.
	Body []byte
	// BodyJSON is nil, or Body as the JSON string that the request had, with its quotes (jsonbody.go).
	BodyJSON         []byte
	DelaySeconds     Optional[int64]
	Attributes       []MessageAttribute
	SystemAttributes []MessageAttribute
	DeduplicationID  Optional[string]
	GroupID          Optional[string]

	// Only SNS topics set the fields below.

	// DedupScope, unless it is "", is added to the DeduplicationID. Two messages are then duplicates only if both fields
	// match. A topic sets it in two cases:
	//
	//   - It stores a published message, and deduplicates per message group. The scope is the group.
	//   - It delivers a message to a subscribed queue. The scope identifies the message, for example by its sequence
	//     number in the topic. Otherwise the queue could drop a message that reuses an old DeduplicationID, if the
	//     delivery of the older message was delayed.
	DedupScope string
	// IDPrefix has the first bytes of the message ID. The other bytes are random. A topic derives the prefix from the
	// subscription and the message (queue.ForwardedIDPrefix). So when a backup is restored, the prefix shows which
	// messages the topic has already delivered.
	IDPrefix []byte
	// Sender, unless it is "", is stored as the message's SenderId. It marks the dead letters of a subscription
	// (queue.SubscriptionSender).
	Sender string
	// Failure says why a dead letter could not be delivered. It is the same in all messages of a batch.
	Failure string
}

// DedupScopeSeparator separates a deduplication ID from its scope in the stored form. No ID contains this character.
const DedupScopeSeparator = "\n"

// TrimDedupScope returns a stored deduplication ID without its scope, as the producer sent it.
func TrimDedupScope(id string) string {
	id, _, _ = strings.Cut(id, DedupScopeSeparator)
	return id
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
	bodyParam("MessageBody"),
	intParam("DelaySeconds", func(m *OutgoingMessage) *Optional[int64] { return &m.DelaySeconds }),
	optionalStringParam("MessageGroupId", func(m *OutgoingMessage) *Optional[string] { return &m.GroupID }),
	optionalStringParam("MessageDeduplicationId", func(m *OutgoingMessage) *Optional[string] {
		return &m.DeduplicationID
	}),
	attributesParam("MessageAttributes", "MessageAttribute", func(m *OutgoingMessage) *[]MessageAttribute {
		return &m.Attributes
	}),
	attributesParam("MessageSystemAttributes", "MessageSystemAttribute", func(m *OutgoingMessage) *[]MessageAttribute {
		return &m.SystemAttributes
	}),
}

// sendMessage has the parameter QueueUrl, and those of outgoingMessage, which are decoded into the field Message.
var sendMessage = withNested(func(q *SendMessageRequest) *OutgoingMessage { return &q.Message }, outgoingMessage,
	stringParam("QueueUrl", func(q *SendMessageRequest) *string { return &q.QueueURL }))

var sendMessageBatch = parameters[SendMessageBatchRequest]{
	stringParam("QueueUrl", func(q *SendMessageBatchRequest) *string { return &q.QueueURL }),
	entriesParam("SendMessageBatchRequestEntry",
		func(q *SendMessageBatchRequest) *[]OutgoingMessage { return &q.Entries },
		withID(func(m *OutgoingMessage) *string { return &m.ID }, outgoingMessage)),
}

// SentMessage is the result for a message that was accepted.
type SentMessage struct {
	// ID identifies the entry within its batch. SendMessage does not use it.
	ID                     string
	MessageID              MessageID
	BodyDigest             Digest
	AttributesDigest       Optional[Digest]
	SystemAttributesDigest Optional[Digest]
	// SequenceNumber is set only on FIFO queues.
	SequenceNumber Optional[uint64]
	// PartitionSeq is the partition's own number, which differs in a restored queue. It is not sent to the client.
	PartitionSeq uint64
}

// write writes all members except ID, which only the response of a batch has.
func (m *SentMessage) write(w responseWriter) {
	writeOptionalDigest(w, "MD5OfMessageAttributes", m.AttributesDigest)
	w.digest("MD5OfMessageBody", m.BodyDigest)
	writeOptionalDigest(w, "MD5OfMessageSystemAttributes", m.SystemAttributesDigest)
	w.messageID("MessageId", m.MessageID)
	if m.SequenceNumber.Set {
		w.sequence("SequenceNumber", m.SequenceNumber.Value)
	} else {
		w.noValue("SequenceNumber")
	}
}

// SendMessageResponse is the response of SendMessage.
type SendMessageResponse struct{ Sent SentMessage }

func (r *SendMessageResponse) write(w responseWriter) { r.Sent.write(w) }

// SendMessageBatchResponse is the response of SendMessageBatch.
type SendMessageBatchResponse struct {
	Successful []SentMessage
	Failed     []FailedEntry
}

func (r *SendMessageBatchResponse) write(w responseWriter) {
	writeFailed(w, r.Failed)
	if len(r.Successful) == 0 {
		w.noValue("Successful")
		return
	}
	w.beginList("Successful", "SendMessageBatchResultEntry")
	for i := range r.Successful {
		w.beginItem()
		w.text("Id", r.Successful[i].ID)
		r.Successful[i].write(w)
		w.endItem()
	}
	w.endList()
}

// FailedEntry is an entry of a batch that was rejected. Other entries of the batch may have succeeded.
type FailedEntry struct {
	ID    string
	Fault Fault
}

// writeFailed writes the list Failed of a batch's response.
func writeFailed(w responseWriter, failed []FailedEntry) {
	if len(failed) == 0 {
		w.noValue("Failed")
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

// ReceiveMessageRequest asks for visible messages.
type ReceiveMessageRequest struct {
	QueueURL            string
	MaxNumberOfMessages Optional[int64]
	VisibilityTimeout   Optional[int64]
	WaitTimeSeconds     Optional[int64]
	// SystemAttributeNames is the union of AttributeNames (the older parameter) and MessageSystemAttributeNames.
	SystemAttributeNames  []string
	MessageAttributeNames []string
	AttemptID             Optional[string]
	// NoRedrive keeps this receive from moving messages to the dead-letter queue. Only push delivery sets it. Push
	// delivery instead asks for that move after a delivery has failed, with VisibilityEntry.Failed.
	NoRedrive bool
	// AcceptsBodyJSON says that the response will only be encoded in the JSON protocol, so its messages may have BodyJSON.
	AcceptsBodyJSON bool
}

var receiveMessage = parameters[ReceiveMessageRequest]{
	stringParam("QueueUrl", func(q *ReceiveMessageRequest) *string { return &q.QueueURL }),
	intParam("MaxNumberOfMessages", func(q *ReceiveMessageRequest) *Optional[int64] { return &q.MaxNumberOfMessages }),
	intParam("WaitTimeSeconds", func(q *ReceiveMessageRequest) *Optional[int64] { return &q.WaitTimeSeconds }),
	intParam("VisibilityTimeout", func(q *ReceiveMessageRequest) *Optional[int64] { return &q.VisibilityTimeout }),
	listParam("AttributeNames", "AttributeName", func(q *ReceiveMessageRequest) *[]string {
		return &q.SystemAttributeNames
	}),
	listParam("MessageSystemAttributeNames", "MessageSystemAttributeName", func(q *ReceiveMessageRequest) *[]string {
		return &q.SystemAttributeNames
	}),
	listParam("MessageAttributeNames", "MessageAttributeName", func(q *ReceiveMessageRequest) *[]string {
		return &q.MessageAttributeNames
	}),
	optionalStringParam("ReceiveRequestAttemptId", func(q *ReceiveMessageRequest) *Optional[string] {
		return &q.AttemptID
	}),
}

// ReceivedMessage is a message as its consumer gets it.
type ReceivedMessage struct {
	MessageID     MessageID
	ReceiptHandle string
	// Either Body is set, or BodyJSON, which is the body as a JSON string.
	Body, BodyJSON []byte
	BodyDigest     Digest
	// SystemAttributes has the system attributes that the request asked for, such as SentTimestamp.
	SystemAttributes []Pair
	// Attributes has the message attributes that the request asked for. AttributesDigest covers only these, and is absent
	// if there are none.
	Attributes       []MessageAttribute
	AttributesDigest Optional[Digest]
	// QueueTime and LocalTime are the time of the receive, by the queue's replicated clock and by the frontend's own
	// clock. They are set only for the internal queues of SNS subscriptions, and are not sent to clients.
	QueueTime, LocalTime time.Time
	// ReturnedAt is set only there too. It is when an operator has sent a failed delivery again, by the queue's clock.
	ReturnedAt time.Time
}

// ReceiveMessageResponse is the response of ReceiveMessage.
type ReceiveMessageResponse struct{ Messages []ReceivedMessage }

// SizeHint estimates the encoded size of the response in bytes, so that the caller can allocate a buffer that need not
// grow.
func (r *ReceiveMessageResponse) SizeHint() int {
	size := 0
	for i := range r.Messages {
		m := &r.Messages[i]
		size += 512 // for the ID, the digests, the receipt handle and the system attributes
		size += len(m.Body) + len(m.BodyJSON)
		// Quotes and line feeds are common in bodies, and each needs an extra byte for its JSON escape.
		size += bytes.Count(m.Body, []byte{'"'}) + bytes.Count(m.Body, []byte{'\n'})
		for j := range m.Attributes {
			size += 128 + len(m.Attributes[j].Value) // 128 bytes for the name, the type and the JSON syntax
		}
	}
	return size
}

func (r *ReceiveMessageResponse) write(w responseWriter) {
	if len(r.Messages) == 0 {
		w.noValue("Messages")
		return
	}
	w.beginList("Messages", "Message")
	for i := range r.Messages {
		m := &r.Messages[i]
		w.beginItem()
		w.pairs("Attributes", "Attribute", "Name", m.SystemAttributes)
		writeBody(w, m)
		w.digest("MD5OfBody", m.BodyDigest)
		writeOptionalDigest(w, "MD5OfMessageAttributes", m.AttributesDigest)
		w.messageAttributes(m.Attributes)
		w.messageID("MessageId", m.MessageID)
		w.text("ReceiptHandle", m.ReceiptHandle)
		w.endItem()
	}
	w.endList()
}

// DeleteEntry names a message to delete. ID identifies the entry within its batch; DeleteMessage does not use it.
type DeleteEntry struct {
	ID, ReceiptHandle string
	// Failure, unless it is "", says why a subscriber did not get the message, which its subscription then keeps. Only
	// push delivery sets it, to the same text for all entries of a batch.
	Failure string
}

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

// deleteEntry has the parameters that DeleteMessage and the entries of a DeleteMessageBatch share.
var deleteEntry = parameters[DeleteEntry]{
	stringParam("ReceiptHandle", func(e *DeleteEntry) *string { return &e.ReceiptHandle }),
}

var deleteMessage = withNested(func(q *DeleteMessageRequest) *DeleteEntry { return &q.Entry }, deleteEntry,
	stringParam("QueueUrl", func(q *DeleteMessageRequest) *string { return &q.QueueURL }))

var deleteMessageBatch = parameters[DeleteMessageBatchRequest]{
	stringParam("QueueUrl", func(q *DeleteMessageBatchRequest) *string { return &q.QueueURL }),
	entriesParam("DeleteMessageBatchRequestEntry",
		func(q *DeleteMessageBatchRequest) *[]DeleteEntry { return &q.Entries },
		withID(func(e *DeleteEntry) *string { return &e.ID }, deleteEntry)),
}

// VisibilityEntry names a message, and says when it becomes visible again. ID identifies the entry within its batch;
// ChangeMessageVisibility does not use it.
type VisibilityEntry struct {
	ID, ReceiptHandle string
	VisibilityTimeout Optional[int64]
	// Failed moves the message to the dead-letter queue now, if it has been received too often. Only push delivery sets
	// it.
	Failed bool
	// Failure says why the push has failed. It is the same in all entries of a batch.
	Failure string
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

// visibilityEntry has the parameters that ChangeMessageVisibility and the entries of its batch action share.
var visibilityEntry = parameters[VisibilityEntry]{
	stringParam("ReceiptHandle", func(e *VisibilityEntry) *string { return &e.ReceiptHandle }),
	intParam("VisibilityTimeout", func(e *VisibilityEntry) *Optional[int64] { return &e.VisibilityTimeout }),
}

var changeVisibility = withNested(func(q *ChangeMessageVisibilityRequest) *VisibilityEntry { return &q.Entry },
	visibilityEntry,
	stringParam("QueueUrl", func(q *ChangeMessageVisibilityRequest) *string { return &q.QueueURL }))

var changeVisibilityBatch = parameters[ChangeMessageVisibilityBatchRequest]{
	stringParam("QueueUrl", func(q *ChangeMessageVisibilityBatchRequest) *string { return &q.QueueURL }),
	entriesParam("ChangeMessageVisibilityBatchRequestEntry",
		func(q *ChangeMessageVisibilityBatchRequest) *[]VisibilityEntry { return &q.Entries },
		withID(func(e *VisibilityEntry) *string { return &e.ID }, visibilityEntry)),
}

// BatchResult has the outcomes of a batch's entries. Successful has the IDs of the entries that succeeded.
type BatchResult struct {
	Successful []string
	Failed     []FailedEntry
}

// DeleteMessageBatchResponse is the response of DeleteMessageBatch.
type DeleteMessageBatchResponse struct{ BatchResult }

func (r *DeleteMessageBatchResponse) write(w responseWriter) {
	writeFailed(w, r.Failed)
	writeIDs(w, "DeleteMessageBatchResultEntry", r.Successful)
}

// ChangeMessageVisibilityBatchResponse is the response of ChangeMessageVisibilityBatch.
type ChangeMessageVisibilityBatchResponse struct{ BatchResult }

func (r *ChangeMessageVisibilityBatchResponse) write(w responseWriter) {
	writeFailed(w, r.Failed)
	writeIDs(w, "ChangeMessageVisibilityBatchResultEntry", r.Successful)
}

// writeIDs writes the list Successful of a batch whose entries have no result except their IDs. elementName is the name
// of the list's elements in the Query protocol.
func writeIDs(w responseWriter, elementName string, ids []string) {
	if len(ids) == 0 {
		w.noValue("Successful")
		return
	}
	w.beginList("Successful", elementName)
	for _, id := range ids {
		w.beginItem()
		w.text("Id", id)
		w.endItem()
	}
	w.endList()
}
