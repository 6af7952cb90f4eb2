package topics

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/filter"
	"chasqui/frontend/services/sns"
)

// topicAttribute is an attribute that clients can set on a topic or a subscription. All others are refused.
type topicAttribute struct {
	name string
	// effect is what docs/reference/attributes.md says of the attribute, with links relative to docs/topics.md. It is ""
	// if the attribute is only stored and shown, for programs that set it at AWS.
	effect string
	// parse returns a value as it is stored. of are the settings that the topic or the subscription has by then. An
	// error is what AWS says behind "Invalid parameter: ".
	parse func(value string, fifo bool, of settings) (string, error)
}

// errInvalidValue is the error of a value for which AWS has no text of its own.
var errInvalidValue = errors.New("invalid value")

// attributesReason is the prefix that SNS puts before some errors about attributes.
const attributesReason = "Attributes Reason: "

// invalidValueError is errInvalidValue for a given attribute. Its text always begins with attributesReason.
type invalidValueError struct{ name, value string }

// Error returns the text that SNS uses.
func (e *invalidValueError) Error() string {
	return attributesReason + e.name + ": Invalid value [" + e.value + "]."
}

// topicAttributes are the attributes of topics. FifoTopic can only be set when a topic is made.
var topicAttributes = append([]topicAttribute{
	{name: topicFIFO, effect: "makes a [FIFO topic](#fifo-topics), and cannot be changed",
		parse: func(value string, _ bool, _ settings) (string, error) {
			return "", unless(strings.EqualFold(value, isTrue) || strings.EqualFold(value, "false")) // the record says it
		}},
	{name: topicDisplayName, parse: func(value string, _ bool, _ settings) (string, error) {
		return value, unless(utf8.RuneCountInString(value) <= displayNameMax)
	}},
	{name: policyOfTopic, effect: "its access policy", parse: func(value string, _ bool, _ settings) (string, error) {
		if value == "" {
			return "", nil
		}
		compact, err := policy.Compact(value, policy.OfTopic)
		if err != nil {
			return "", errors.New(policyOfTopic + " Error: " + err.Error())
		}
		return compact, nil
	}},
	{name: deliveryPolicy, effect: "the retry policy and rate limit for [HTTP servers](#http-servers)",
		parse: func(value string, _ bool, _ settings) (string, error) {
			if value == "" {
				return "", nil
			}
			parsed, err := sns.ParseTopicDeliveryPolicy(value)
			if err != nil {
				return "", err
			}
			return parsed.String(), nil
		}},
	{name: topicSignature, effect: "`2` [signs](#signatures) messages with SHA-256 instead of SHA-1",
		parse: func(value string, _ bool, _ settings) (string, error) {
			return value, unless(value == "" || value == "1" || value == "2")
		}},
	{name: topicSizeMax, effect: "maximum message size in bytes: 1024 to 1048576, by default 262144",
		parse: func(value string, _ bool, _ settings) (string, error) {
			n := wholeNumber(value)
			return value, unless(value == "" || n >= 1024 && n <= queueBytesMax)
		}},
	{name: topicDeduplicates, effect: "`true` derives the `MessageDeduplicationId` of a FIFO message from its body",
		parse: func(value string, fifo bool, _ settings) (string, error) {
			value = strings.ToLower(value)
			return unlessDefault(value, "false"), unless(fifo && (value == isTrue || value == "false"))
		}},
	{name: topicScope, effect: "`MessageGroup` deduplicates within each message group of a FIFO topic",
		parse: func(value string, fifo bool, _ settings) (string, error) {
			return value, unless(fifo && (value == "Topic" || value == scopeGroup))
		}},
	{name: topicArchive, effect: "how many days a FIFO topic keeps messages in its [archive](#archive-and-replay)",
		parse: parseArchivePolicy},
	{name: topicKey, effect: "the key that encrypts messages until they are delivered", parse: shortText},
	{name: "TracingConfig", parse: func(value string, _ bool, _ settings) (string, error) {
		return value, unless(value == "PassThrough" || value == "Active")
	}},
}, feedbackAttributes()...)

const (
	displayNameMax = 100
	textBytesMax   = 2048 // of the id, alias or ARN of a KMS key, and of others
)

// AttributeNames returns the names of the attributes that a new topic can be given and that have an effect. Its name
// decides whether it is a FIFO topic.
func AttributeNames() (names []string) {
	for _, a := range topicAttributes {
		if a.effect != "" && a.name != topicFIFO {
			names = append(names, a.name)
		}
	}
	return names
}

// AllAttributeNames returns the names of all attributes that clients can set.
func AllAttributeNames() (ofTopics, ofSubscriptions []string) {
	for _, a := range topicAttributes {
		ofTopics = append(ofTopics, a.name)
	}
	for _, a := range subscriptionAttributes {
		ofSubscriptions = append(ofSubscriptions, a.name)
	}
	return ofTopics, ofSubscriptions
}

// feedbackAttributes are those about logs of deliveries.
func feedbackAttributes() (all []topicAttribute) {
	for _, service := range []string{"HTTP", "Firehose", "Lambda", "Application", "SQS"} {
		for _, what := range []string{"SuccessFeedbackRoleArn", "SuccessFeedbackSampleRate", "FailureFeedbackRoleArn"} {
			all = append(all, topicAttribute{name: service + what, parse: shortText})
		}
	}
	return all
}

func shortText(value string, _ bool, _ settings) (string, error) {
	return value, unless(len(value) <= textBytesMax)
}

func unless(valid bool) error {
	if valid {
		return nil
	}
	return errInvalidValue
}

// subscriptionAttributes are the attributes of subscriptions. The first one says what the second may be.
var subscriptionAttributes = []topicAttribute{
	{name: subscriptionScope, effect: "`MessageBody` applies the filter to the body of a message",
		parse: func(value string, _ bool, of settings) (string, error) {
			if value != scopeBody && value != scopeAttribute {
				return "", errors.New(
					subscriptionScope + ": Invalid value [" + value + "]. Please use either MessageBody or " +
						"MessageAttributes",
				)
			}
			if text := of[subscriptionFilter]; text != "" { // which can be nested only if it is about bodies
				if _, err := filter.Parse(text, filterScope(settings{subscriptionScope: value})); err != nil {
					return "", err
				}
			}
			return unlessDefault(value, scopeAttribute), nil
		}},
	{name: subscriptionFilter, effect: "which messages the subscriber gets: a [filter](#filters)",
		parse: func(value string, _ bool, of settings) (string, error) {
			if value == "" || value == "{}" {
				return "", nil
			}
			_, err := filter.Parse(value, filterScope(of))
			return value, err
		}},
	{name: subscriptionRaw, effect: "`true` delivers a message as it was published, without the JSON envelope",
		parse: func(value string, _ bool, _ settings) (string, error) {
			raw := strings.ToLower(value)
			if raw != isTrue && raw != "false" {
				return "", errors.New(subscriptionRaw + ": Invalid value [" + value + "]. Must be true or false.")
			}
			return unlessDefault(raw, "false"), nil
		}},
	{name: subscriptionDeadLetter, effect: "the [dead-letter queue](#failed-deliveries)",
		parse: func(value string, fifo bool, of settings) (string, error) {
			target, err := deadLetterOf(value)
			if err == nil {
				err = checkMembers(value)
			}
			if err != nil {
				return "", err
			}
			toFIFO := fifo && strings.HasSuffix(of[subscriptionEndpoint], fifoSuffix)
			if toFIFO && !strings.HasSuffix(target.Name, fifoSuffix) {
				//lint:ignore ST1005 these are the words of AWS
				return "", errors.New("RedrivePolicy: must use a FIFO queue as DLQ for a FIFO Subscription to a FIFO Topic.")
			}
			return value, nil
		}},
	{name: deliveryPolicy, effect: "the topic's `DeliveryPolicy`, overridden for this HTTP server",
		parse: func(value string, _ bool, of settings) (string, error) {
			switch {
			case value == "":
				return "", nil
			case of[subscriptionProtocol] == protocolSQS:
				return "", errors.New("DeliveryPolicy: can only be set for HTTP subscriptions")
			}
			parsed, err := sns.ParseDeliveryPolicy(value, of[subscriptionRaw] == isTrue)
			if err != nil {
				return "", err
			}
			return parsed.String(), nil
		}},
	{name: subscriptionReplay, effect: "[replays](#archive-and-replay) archived messages to the subscriber",
		parse: parseReplayPolicy},
}

// checkMembers returns an error if a RedrivePolicy of a subscription has what only that of a queue has.
func checkMembers(policy string) error {
	members := map[string]json.RawMessage{}
	if err := json.Unmarshal([]byte(policy), &members); err != nil {
		return err
	}
	delete(members, "deadLetterTargetArn")
	for _, name := range slices.Sorted(maps.Keys(members)) {
		return errors.New("RedrivePolicy: invalid JSON. Attribute " + name + " is unknown.")
	}
	return nil
}

// unlessDefault returns how a value is stored: a default is not.
func unlessDefault(value, usual string) string {
	if value == usual {
		return ""
	}
	return value
}

// changesOf checks the attributes in a request, and returns them as they are stored. present are the settings that the
// topic or the subscription has before. An error is what AWS says behind "Invalid parameter: ".
func (s *Service) changesOf(
	table []topicAttribute, fifo bool, present settings, attributes []protocol.Pair,
) (settings, error) {
	place := func(name string) int {
		return slices.IndexFunc(table, func(row topicAttribute) bool { return row.name == name })
	}
	slices.SortStableFunc(attributes, func(a, b protocol.Pair) int { return cmp.Compare(place(a.Name), place(b.Name)) })
	changes, of := settings{}, settings{}
	maps.Copy(of, present)
	for _, a := range attributes {
		at := place(a.Name)
		if at < 0 {
			return nil, errors.New("AttributeName")
		}
		value, err := table[at].parse(a.Value, fifo, of)
		if errors.Is(err, errInvalidValue) {
			err = &invalidValueError{a.Name, a.Value}
		}
		if err != nil {
			return nil, err
		}
		changes[a.Name], of[a.Name] = value, value
	}
	return changes, nil
}

// sameSetting reports whether a stored setting of a topic or a subscription is equal to a given one.
func sameSetting(name, stored, given string) bool {
	if name == topicArchive {
		return settings{name: stored}.archiveRetention() == settings{name: given}.archiveRetention()
	}
	return stored == given || name == deliveryPolicy && sns.WholePolicy(stored) == sns.WholePolicy(given)
}
