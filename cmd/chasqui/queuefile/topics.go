package queuefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chasqui/frontend/consequence"
)

// TopicSection is the name below which a file declares its topics.
const TopicSection = "topics"

// Topic is a declared topic.
type Topic struct {
	Name string
	// Attributes are as the SNS API takes them.
	Attributes, Tags map[string]string
	// Subscriptions are sorted by subscriber.
	Subscriptions []Subscription
}

// Subscription is a declared subscription of a topic.
type Subscription struct {
	// Subscriber is the name or the ARN of a queue, or a URL.
	Subscriber string
	Raw        bool
	// Filter is a filter policy, or "". OfBody says that it is about the body of messages, and not about their
	// attributes.
	Filter string
	OfBody bool
	// DeadLetter is the name of a queue, or "".
	DeadLetter string
}

// topicName is what SNS accepts.
var topicName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,256}(\.fifo)?$`)

// DeclaredTopics reads a map of YAML from names to what is declared.
func DeclaredTopics(value any) (topics []Topic, err error) {
	declared, isMap := value.(map[string]any)
	if !isMap {
		return nil, errors.New(
			"give the name of each topic, a colon, and its settings under it, such as subscriptions: [billing]",
		)
	}
	return readEach(declared, declaredTopic)
}

func declaredTopic(name string, value any) (*Topic, error) {
	settings, isMap := value.(map[string]any)
	if !isMap && value != nil {
		return nil, fmt.Errorf("%v is not a setting: write one on each line, such as subscriptions: [billing]", value)
	}
	if !topicName.MatchString(name) {
		return nil, errors.New(
			"the name of a topic has up to 256 letters, digits, hyphens and underscores, and may end in .fifo",
		)
	}
	topic := &Topic{Name: name, Attributes: map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		var err error
		switch key {
		case "":
			err = errors.New("a setting has no name")
		case "tags":
			topic.Tags, err = tags(settings[key])
		case "subscriptions":
			topic.Subscriptions, err = declaredSubscriptions(settings[key])
		default:
			attribute, text := strings.ToUpper(key[:1])+key[1:], ""
			if text, err = anyText(settings[key]); err == nil {
				topic.Attributes[attribute], err = InBytes(attribute, text)
			}
		}
		if err != nil {
			return nil, below(key, err)
		}
	}
	return topic, nil
}

// anyText returns a value as the API takes it. The service knows which values there are.
func anyText(value any) (string, error) {
	switch value := value.(type) {
	case nil:
		return "", errNoValue
	case string:
		return value, nil
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // filters have < and >
	err := encoder.Encode(value)
	return strings.TrimSpace(text.String()), err
}

// declaredSubscriptions reads a list of subscribers, or a map from them to their settings.
func declaredSubscriptions(value any) (subscriptions []Subscription, err error) {
	settings, isMap := value.(map[string]any)
	if list, isList := value.([]any); isList {
		isMap, settings = true, map[string]any{}
		for _, subscriber := range list {
			if own, hasSettings := subscriber.(map[string]any); hasSettings { // "- billing: {raw: true}"
				maps.Copy(settings, own)
			} else {
				settings[fmt.Sprint(subscriber)] = nil
			}
		}
	}
	if !isMap {
		return nil, errors.New(
			"give a list such as [billing, mail], or write each with its settings, such as billing: {raw: true}",
		)
	}
	return readEach(settings, declaredSubscription)
}

func declaredSubscription(subscriber string, value any) (*Subscription, error) {
	settings, isMap := value.(map[string]any)
	if !isMap && value != nil {
		return nil, errors.New("write its settings as {raw: true}")
	}
	one := &Subscription{Subscriber: subscriber}
	for key, value := range settings {
		known := true
		switch key {
		case "raw":
			one.Raw, known = yesOrNo(value)
		case "deadLetter":
			one.DeadLetter, known = nameIn(value)
		case "filter", "filterBody":
			if one.Filter != "" {
				return nil, errors.New("give either filter or filterBody")
			}
			var err error
			if one.Filter, err = anyText(value); err != nil {
				return nil, below(key, err)
			}
			one.OfBody = key == "filterBody"
		default:
			return nil, fmt.Errorf(
				"%s: a subscription has no such setting%s", key,
				hint(key, []string{"raw", "deadLetter", "filter", "filterBody"}),
			)
		}
		if !known {
			return nil, fmt.Errorf("%s: invalid value %v", key, value)
		}
	}
	return one, nil
}

// DescribeSubscription declares a subscription of a topic of an account like the one with these attributes.
func DescribeSubscription(attributes map[string]string, account string) Subscription {
	one := Subscription{
		Subscriber: attributes["Endpoint"], Raw: attributes["RawMessageDelivery"] == "true",
		Filter: attributes["FilterPolicy"],
	}
	one.OfBody = one.Filter != "" && attributes["FilterPolicyScope"] == "MessageBody"
	if name := lastPart(one.Subscriber); attributes["Protocol"] == "sqs" &&
		strings.HasSuffix(one.Subscriber, ":"+account+":"+name) {
		one.Subscriber = name
	}
	one.DeadLetter = lastPart(consequence.DeadLetterARN(attributes["RedrivePolicy"]))
	return one
}

// HasPassword reports whether the subscriber is a URL with a password. An exported URL has asterisks instead.
func (s *Subscription) HasPassword() bool {
	return consequence.WithoutPassword(s.Subscriber) != s.Subscriber
}

// Shown returns the declaration as DescribeSubscription gives it back for a topic of an account.
func (s Subscription) Shown(account string) Subscription {
	s.Subscriber = consequence.WithoutPassword(ownName(s.Subscriber, account))
	s.DeadLetter = s.DeadLetter[strings.LastIndexAny(s.DeadLetter, ":/")+1:]
	if Same(s.Filter, "{}") {
		s.Filter = ""
	}
	return s
}

// ownName returns the name of a queue if a text is its ARN in an account, and otherwise the text.
func ownName(text, account string) string {
	if name := lastPart(text); strings.HasPrefix(text, "arn:") && strings.HasSuffix(text, ":"+account+":"+name) {
		return name
	}
	return text
}

// Queues returns the names of the queues in an account that the subscription sends to.
func (s *Subscription) Queues(account string) []string {
	return slices.DeleteFunc([]string{ownName(s.Subscriber, account), ownName(s.DeadLetter, account)},
		func(name string) bool { return CheckName(name) != nil })
}

// SendsTo reports whether a queue of an account is a subscriber of the topic, or the dead-letter queue of a subscriber.
func (t *Topic) SendsTo(account, name string) bool {
	return slices.ContainsFunc(t.Subscriptions, func(s Subscription) bool {
		return slices.Contains(s.Queues(account), name)
	})
}

// JoinTopics returns topics in which each is declared once. Where declarations differ, the last one counts. Otherwise
// each apply would set one after the other.
func JoinTopics(topics []Topic) (joined []Topic) {
	for _, topic := range topics {
		at := slices.IndexFunc(joined, func(t Topic) bool { return t.Name == topic.Name })
		if at < 0 {
			at = len(joined)
			joined = append(joined, Topic{Name: topic.Name, Attributes: map[string]string{}, Tags: map[string]string{}})
		}
		t := &joined[at]
		maps.Copy(t.Attributes, topic.Attributes)
		maps.Copy(t.Tags, topic.Tags)
		for _, one := range topic.Subscriptions {
			earlier := func(s Subscription) bool { return s.Subscriber == one.Subscriber }
			t.Subscriptions = append(slices.DeleteFunc(t.Subscriptions, earlier), one)
		}
	}
	return joined
}

// lastPart returns the name in an ARN.
func lastPart(arn string) string { return arn[strings.LastIndex(arn, ":")+1:] }

// String says what the subscriber gets. Equal settings have equal texts.
func (s *Subscription) String() string {
	text := "notifications"
	if s.Raw {
		text = "raw messages"
	}
	if filter, err := anyText(readable(s.Filter)); err == nil && s.Filter != "" {
		if text += ", filter "; s.OfBody {
			text += "of bodies "
		}
		text += filter
	}
	if s.DeadLetter != "" {
		text += ", dead-letter queue " + s.DeadLetter
	}
	return text
}

// InAccount returns an attribute of a topic of an account.
func (t *Topic) InAccount(name, account string) string {
	return strings.ReplaceAll(t.Attributes[name], accountVariable, account)
}

// Describe adds an attribute that a service shows of a topic.
func (t *Topic) Describe(name, value, account string) {
	t.Attributes[name] = inAccount(map[string]string{name: value}, account, accountVariable)[name]
}

// content returns the declaration as names and values.
func (t *Topic) content() map[string]any {
	declared := map[string]any{}
	for name, value := range t.Attributes {
		declared[strings.ToLower(name[:1])+name[1:]] = readable(value)
	}
	if len(t.Tags) > 0 {
		declared["tags"] = t.Tags
	}
	subscriptions := map[string]any{}
	for _, one := range t.Subscriptions {
		settings := oneLine{}
		if one.Raw {
			settings["raw"] = true
		}
		if one.DeadLetter != "" {
			settings["deadLetter"] = one.DeadLetter
		}
		if name := map[bool]string{false: "filter", true: "filterBody"}[one.OfBody]; one.Filter != "" {
			settings[name] = readable(one.Filter)
		}
		subscriptions[one.Subscriber] = settings
	}
	if len(subscriptions) > 0 {
		declared["subscriptions"] = subscriptions
	}
	return declared
}

// readable returns a JSON object, a number or a yes or no as YAML has it, and any other text as it is.
func readable(value string) any {
	var read any
	if err := json.Unmarshal([]byte(value), &read); err != nil {
		return value
	}
	if text, err := anyText(read); err != nil || !Same(text, value) {
		return value
	}
	return read
}
