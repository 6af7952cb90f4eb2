package sns

import (
	"fmt"
	"regexp"
	"strings"
)

var topicName = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

const (
	topicNameBytesMax = 256
	fifoSuffix        = ".fifo"
)

// CheckTopicName returns an error unless a new topic may have this name.
func CheckTopicName(name string, fifo bool) error {
	stem, suffixed := strings.CutSuffix(name, fifoSuffix)
	if suffixed != fifo || len(name) > topicNameBytesMax || !topicName.MatchString(stem) {
		return Invalid("Topic Name")
	}
	return nil
}

// IsTopicName reports whether a topic of either type can have this name.
func IsTopicName(name string) bool {
	return CheckTopicName(name, strings.HasSuffix(name, fifoSuffix)) == nil
}

// ARN names a topic, or one of its subscriptions.
type ARN struct {
	Region, Account, Topic string
	// Subscription is the subscription's id, or "" if this is a topic.
	Subscription string
}

// String returns the ARN's text.
func (a ARN) String() string {
	text := "arn:aws:sns:" + a.Region + ":" + a.Account + ":" + a.Topic
	if a.Subscription != "" {
		text += ":" + a.Subscription
	}
	return text
}

// The parts of arn:aws:sns:REGION:ACCOUNT:TOPIC:SUBSCRIPTION. In China the second is aws-cn.
const (
	partsOfTopic        = 6
	partsOfSubscription = 7
)

// ParseTopicARN reads the ARN of a topic. Errors name the request's parameter.
func ParseTopicARN(parameter, text string) (ARN, error) {
	parts, err := splitARN(parameter, text)
	if err != nil {
		return ARN{}, err
	}
	if len(parts) != partsOfTopic {
		return ARN{}, Invalid(parameter)
	}
	return ARN{Region: parts[3], Account: parts[4], Topic: parts[5]}, nil
}

// ParseSubscriptionARN reads the ARN of a subscription, which the parameter SubscriptionArn has.
func ParseSubscriptionARN(text string) (ARN, error) {
	parts, err := splitARN("SubscriptionArn", text)
	if err != nil {
		return ARN{}, err
	}
	if len(parts) != partsOfSubscription || parts[6] == "" {
		return ARN{}, Invalid("SubscriptionId")
	}
	return ARN{Region: parts[3], Account: parts[4], Topic: parts[5], Subscription: parts[6]}, nil
}

func splitARN(parameter, text string) ([]string, error) {
	parts := strings.Split(text, ":")
	switch {
	case len(parts) < partsOfTopic:
		return nil, InvalidBecause(parameter, fmt.Sprintf("An ARN must have at least 6 elements, not %d", len(parts)))
	case parts[0] != "arn" || parts[2] != "sns":
		return nil, Invalid(parameter)
	}
	return parts, nil
}

// OfTopic returns the ARN of the topic to which a subscription belongs.
func (a ARN) OfTopic() ARN {
	a.Subscription = ""
	return a
}
