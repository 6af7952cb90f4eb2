package sns

import "chasqui/frontend/protocol"

// The fields of requests have the names of their parameters, because protocol.FormAction reads them by these names.

// CreateTopicRequest creates a topic, or finds it by its name.
type CreateTopicRequest struct {
	Name       string
	Attributes []protocol.Pair
	Tags       []protocol.Pair
	// DataProtectionPolicy is read so that it can be refused.
	DataProtectionPolicy protocol.Optional[string]
}

// TopicRequest names a topic, for DeleteTopic and GetTopicAttributes.
type TopicRequest struct{ TopicArn string }

// ARN returns the ARN that the request names, here and below.
func (q TopicRequest) ARN() (ARN, error) { return ParseTopicARN("TopicArn", q.TopicArn) }

// SetTopicAttributesRequest changes an attribute of a topic.
type SetTopicAttributesRequest struct {
	TopicRequest
	AttributeName  string
	AttributeValue protocol.Optional[string]
}

// ListRequest asks for a page of topics or subscriptions. Without a token, or with an empty one, it is the first.
type ListRequest struct{ NextToken protocol.Optional[string] }

// TagResourceRequest adds tags to a topic.
type TagResourceRequest struct {
	ListTagsRequest
	Tags []protocol.Pair
}

// UntagResourceRequest removes tags from a topic.
type UntagResourceRequest struct {
	ListTagsRequest
	TagKeys []string
}

// ListTagsRequest asks for the tags of a topic.
type ListTagsRequest struct{ ResourceArn string }

// ARN returns the ARN of the topic.
func (q ListTagsRequest) ARN() (ARN, error) { return ParseTopicARN("ResourceArn", q.ResourceArn) }

// AddPermissionRequest adds a statement to a topic's policy that allows the accounts to use the actions.
type AddPermissionRequest struct {
	TopicRequest
	Label                    string
	AWSAccountId, ActionName []string
}

// RemovePermissionRequest removes the statement with a label from a topic's policy.
type RemovePermissionRequest struct {
	TopicRequest
	Label string
}

// SubscribeRequest adds a subscription to a topic.
type SubscribeRequest struct {
	TopicRequest
	Protocol   string
	Endpoint   protocol.Optional[string]
	Attributes []protocol.Pair
	// ReturnSubscriptionArn asks for the ARN although the subscription is not confirmed yet.
	ReturnSubscriptionArn bool
}

// ConfirmSubscriptionRequest confirms a subscription with the token that its endpoint got.
type ConfirmSubscriptionRequest struct {
	TopicArn                  protocol.Optional[string]
	Token                     string
	AuthenticateOnUnsubscribe bool
}

// UnsubscribeRequest ends a subscription. Token is in links whose ARN can be guessed.
type UnsubscribeRequest struct {
	SubscriptionRequest
	Token protocol.Optional[string]
}

// SubscriptionRequest names a subscription, for GetSubscriptionAttributes.
type SubscriptionRequest struct{ SubscriptionArn string }

// ARN returns the ARN of the subscription.
func (q SubscriptionRequest) ARN() (ARN, error) { return ParseSubscriptionARN(q.SubscriptionArn) }

// ListByTopicRequest asks for a page of a topic's subscriptions.
type ListByTopicRequest struct {
	TopicRequest
	NextToken protocol.Optional[string]
}

// SetSubscriptionAttributesRequest changes an attribute of a subscription. Without a value it removes some attributes.
type SetSubscriptionAttributesRequest struct {
	SubscriptionRequest
	AttributeName  string
	AttributeValue protocol.Optional[string]
}

// PublishRequest publishes a message.
type PublishRequest struct {
	Content
	TopicArn, TargetArn, PhoneNumber protocol.Optional[string]
}

// PublishBatchRequest publishes up to ten messages.
type PublishBatchRequest struct {
	TopicRequest
	PublishBatchRequestEntries []BatchEntry
}

// BatchEntry is a message of a batch.
type BatchEntry struct {
	Id string
	Content
}

// Content is what Publish and the entries of PublishBatch say about a message.
type Content struct {
	Message                                                           []byte
	Subject, MessageStructure, MessageGroupId, MessageDeduplicationId protocol.Optional[string]
	MessageAttributes                                                 []MessageAttribute
}

// MessageAttribute is a message attribute as it was sent. Content.Check turns it into one of package protocol.
type MessageAttribute struct {
	Name  string
	Value struct {
		DataType, StringValue protocol.Optional[string]
		BinaryValue           protocol.Binary
	}
}
