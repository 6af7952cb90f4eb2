package sns

import (
	"errors"

	"chasqui/frontend/protocol"
)

// Version is the API version, which requests name in the parameter Version.
const Version = "2010-03-31"

// Namespace is the XML namespace of responses (protocol.XML).
const Namespace = "http://sns.amazonaws.com/doc/" + Version + "/"

const administration = protocol.PriorityAdministration

// actions has a row for each action of the API that concerns topics and their subscriptions.
var actions = byName(
	protocol.FormAction[CreateTopicRequest]("CreateTopic", administration),
	void(protocol.FormAction[TopicRequest]("DeleteTopic", administration)),
	protocol.FormAction[TopicRequest]("GetTopicAttributes", administration),
	void(protocol.FormAction[SetTopicAttributesRequest]("SetTopicAttributes", administration)),
	protocol.FormAction[ListRequest]("ListTopics", administration),
	protocol.FormAction[TagResourceRequest]("TagResource", administration),
	protocol.FormAction[UntagResourceRequest]("UntagResource", administration),
	protocol.FormAction[ListTagsRequest]("ListTagsForResource", administration),
	void(protocol.FormAction[AddPermissionRequest]("AddPermission", administration)),
	void(protocol.FormAction[RemovePermissionRequest]("RemovePermission", administration)),

	protocol.FormAction[SubscribeRequest]("Subscribe", administration),
	protocol.FormAction[ConfirmSubscriptionRequest]("ConfirmSubscription", administration),
	void(protocol.FormAction[UnsubscribeRequest]("Unsubscribe", administration)),
	protocol.FormAction[ListRequest]("ListSubscriptions", administration),
	protocol.FormAction[ListByTopicRequest]("ListSubscriptionsByTopic", administration),
	protocol.FormAction[SubscriptionRequest]("GetSubscriptionAttributes", administration),
	void(protocol.FormAction[SetSubscriptionAttributesRequest]("SetSubscriptionAttributes", administration)),

	protocol.FormAction[PublishRequest]("Publish", protocol.PrioritySend),
	protocol.FormAction[PublishBatchRequest]("PublishBatch", protocol.PrioritySend),
)

// void marks an action without result.
func void(action *protocol.Action) *protocol.Action {
	action.Void = true
	return action
}

func byName(list ...*protocol.Action) map[string]*protocol.Action {
	named := make(map[string]*protocol.Action, len(list))
	for _, action := range list {
		named[action.Name] = action
	}
	return named
}

// ActionNamed returns the action with this name, or false if there is none.
func ActionNamed(name string) (*protocol.Action, bool) {
	action, ok := actions[name]
	return action, ok
}

// Decode reads a request, which points into the bytes that the form was made from. Errors are *Error.
func Decode(action *protocol.Action, form *protocol.Form) (protocol.Request, error) {
	request, err := protocol.Query{}.Decode(action, form)
	var malformed *protocol.DecodeError
	switch {
	case err == nil:
		return request, nil
	case errors.As(err, &malformed) && malformed.Missing != "":
		return nil, InvalidBecause(malformed.Missing, "no value for required parameter")
	}
	return nil, Invalid(err.Error())
}
