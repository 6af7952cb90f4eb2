package sns

import (
	"encoding/xml"

	"chasqui/frontend/protocol"
)

// An answer embeds protocol.Empty to be a protocol.Response. protocol.XML writes its fields by their names.

// TopicResponse is the answer of CreateTopic.
type TopicResponse struct {
	protocol.Empty
	TopicArn string
}

// AttributesResponse is the answer of GetTopicAttributes and GetSubscriptionAttributes.
type AttributesResponse struct {
	protocol.Empty
	Attributes Attributes
}

// ListTopicsResponse is the answer of ListTopics.
type ListTopicsResponse struct {
	protocol.Empty
	NextToken string `xml:",omitempty"`
	Topics    Members[Topic]
}

// Topic is a topic in a list.
type Topic struct{ TopicArn string }

// TagsResponse is the answer of ListTagsForResource.
type TagsResponse struct {
	protocol.Empty
	Tags Members[Tag]
}

// Tag is a tag of a topic.
type Tag struct{ Key, Value string }

// SubscriptionResponse is the answer of Subscribe and ConfirmSubscription.
type SubscriptionResponse struct {
	protocol.Empty
	SubscriptionArn string
}

// ListSubscriptionsResponse is the answer of ListSubscriptions and ListSubscriptionsByTopic.
type ListSubscriptionsResponse struct {
	protocol.Empty
	NextToken     string `xml:",omitempty"`
	Subscriptions Members[Subscription]
}

// Subscription is a subscription in a list.
type Subscription struct{ Endpoint, Owner, Protocol, SubscriptionArn, TopicArn string }

// PublishResponse is the answer of Publish. Only messages of FIFO topics have a sequence number.
type PublishResponse struct {
	protocol.Empty
	MessageId      string
	SequenceNumber string `xml:",omitempty"`
}

// PublishBatchResponse is the answer of PublishBatch.
type PublishBatchResponse struct {
	protocol.Empty
	Failed     Members[FailedEntry]
	Successful Members[PublishedEntry]
}

// PublishedEntry is a message of a batch that was published.
type PublishedEntry struct {
	Id, MessageId  string
	SequenceNumber string `xml:",omitempty"`
}

// FailedEntry is a message of a batch that could not be published, because of the service.
type FailedEntry struct {
	Code, Id, Message string
	SenderFault       bool
}

// Members is a list. It is written even if it is empty.
type Members[T any] []T

// MarshalXML implements xml.Marshaler.
func (m Members[T]) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	return e.EncodeElement(struct {
		Members []T `xml:"member"`
	}{m}, start)
}

// Attributes is a map, in the order in which it is written.
type Attributes []protocol.Pair

// MarshalXML implements xml.Marshaler.
func (a Attributes) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	type entry struct {
		Name  string `xml:"key"`
		Value string `xml:"value"`
	}
	entries := make([]entry, len(a))
	for i, pair := range a {
		entries[i] = entry(pair)
	}
	return e.EncodeElement(struct {
		Entries []entry `xml:"entry"`
	}{entries}, start)
}
