package queues

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/topics"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/metadata/catalog"
)

// Exported files end up in version control, so an export hides the path and the query of each URL to which messages are
// pushed. In a file, such a URL stands for the one that the service has:
//
//	https://shop.example.org/****
//	https://shop.example.org/****#5f3a9c01    if the topic has several subscribers on that server

const hiddenURLWarning = "their URLs may have tokens, and are hidden. To apply the file to another service, " +
	"write the URLs into it, or export with --with-tokens"

// hidePushURLs redacts the URLs of the exported queues.
func (e *queueExport) hidePushURLs() {
	for _, q := range e.exported {
		if !e.hidesURLs {
			e.lacksTokens = e.lacksTokens || catalog.IsRedactedURL(q.Attributes[pushAttribute]) ||
				catalog.IsRedactedURL(q.Tags[catalog.PushURLTag])
			continue
		}
		hidAttribute := redactValue(q.Attributes, pushAttribute)
		hidTag := redactValue(q.Tags, catalog.PushURLTag)
		if hidAttribute || hidTag {
			e.warnings[hiddenURLWarning] = append(e.warnings[hiddenURLWarning], q.Name)
		}
	}
}

// redactValue redacts the URL under a key, and reports whether it is hidden now.
func redactValue(values map[string]string, key string) bool {
	if catalog.MayHaveToken(values[key]) {
		values[key] = catalog.RedactURL(values[key])
	}
	return catalog.IsRedactedURL(values[key])
}

// hideSubscribers redacts the URLs in an exported topic, which has the present subscriptions in the same order.
func (e *queueExport) hideSubscribers(topic *queuefile.Topic, present []topics.Subscription) {
	if !e.hidesURLs {
		isHidden := func(one topics.Subscription) bool { return catalog.IsRedactedURL(one.Subscriber) }
		e.lacksTokens = e.lacksTokens || slices.ContainsFunc(present, isHidden)
		return
	}
	onServer := map[string]int{}
	for i := range present {
		onServer[catalog.RedactURL(present[i].Subscriber)]++
	}
	hidesAny := false
	for i := range present {
		shown := catalog.RedactURL(present[i].Subscriber)
		if !catalog.IsRedactedURL(shown) {
			continue
		}
		if onServer[shown] > 1 {
			shown += "#" + labelsOf(&present[i])[0]
		}
		topic.Subscriptions[i].Subscriber = shown
		hidesAny = true
	}
	if hidesAny {
		e.warnings[hiddenURLWarning] = append(e.warnings[hiddenURLWarning], "topic "+topic.Name)
	}
}

// labelsOf returns what tells a subscription from the others on its server. The label of its ARN comes first, because
// it reveals nothing about the token. But services hide the ARN until the subscription is confirmed.
func labelsOf(one *topics.Subscription) []string {
	label := func(text string) string {
		digest := sha256.Sum256([]byte(text))
		return fmt.Sprintf("%x", digest[:4])
	}
	if one.Pending {
		return []string{label(one.Subscriber)}
	}
	return []string{label(one.ARN), label(one.Subscriber)}
}

// revealURLs replaces the hidden URLs of a file with those that the service has. It changes the elements of the file's
// two lists, but nothing that they refer to.
func revealURLs(ctx context.Context, c *access.Connection, file *queuefile.File) error {
	for i := range file.Queues {
		if err := revealPushURL(ctx, c, &file.Queues[i]); err != nil {
			return err
		}
	}
	for i := range file.Topics {
		if err := revealSubscribers(ctx, c, &file.Topics[i]); err != nil {
			return err
		}
	}
	return nil
}

func revealPushURL(ctx context.Context, c *access.Connection, q *queuefile.Queue) error {
	if !catalog.IsRedactedURL(q.Attributes[pushAttribute]) && !catalog.IsRedactedURL(q.Tags[catalog.PushURLTag]) {
		return nil
	}
	var present map[string]string
	found, err := c.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: &q.Name})
	if err == nil {
		present, err = c.Attributes(ctx, found.QueueUrl, pushAttribute)
	}
	if code, _ := refusalOf(err); err != nil && !access.NoSuchQueue[code] {
		return c.Explain(q.Name, err)
	}

	q.Attributes = maps.Clone(q.Attributes)
	q.Tags = maps.Clone(q.Tags)
	reveal := func(values map[string]string, key string) error {
		switch hidden := values[key]; {
		case !catalog.IsRedactedURL(hidden):
		case hidden == catalog.RedactURL(present[pushAttribute]):
			values[key] = present[pushAttribute]
		default:
			return errUnknownURL("queue "+q.Name, hidden)
		}
		return nil
	}
	return cmp.Or(reveal(q.Attributes, pushAttribute), reveal(q.Tags, catalog.PushURLTag))
}

func revealSubscribers(ctx context.Context, c *access.Connection, topic *queuefile.Topic) error {
	isHidden := func(one queuefile.Subscription) bool { return catalog.IsRedactedURL(one.Subscriber) }
	if !slices.ContainsFunc(topic.Subscriptions, isHidden) {
		return nil
	}
	present, err := topics.Describe(ctx, c, topic.Name)
	if cli.ExitCode(err, 0) == cli.ExitNotFound {
		present = new(topics.Description)
	} else if err != nil {
		return err
	}
	byName := map[string][]string{}
	for i := range present.Subscriptions {
		one := &present.Subscriptions[i]
		shown := catalog.RedactURL(one.Subscriber)
		byName[shown] = append(byName[shown], one.Subscriber)
		for _, label := range labelsOf(one) {
			byName[shown+"#"+label] = append(byName[shown+"#"+label], one.Subscriber)
		}
	}

	topic.Subscriptions = slices.Clone(topic.Subscriptions)
	for i, declared := range topic.Subscriptions {
		if !isHidden(declared) {
			continue
		}
		matches := byName[declared.Subscriber]
		if len(matches) != 1 {
			return errUnknownURL("topic "+topic.Name, declared.Subscriber)
		}
		topic.Subscriptions[i].Subscriber = matches[0]
	}
	return nil
}

func errUnknownURL(owner, hidden string) error {
	return fmt.Errorf("%s: the file hides a part of %s, and the service has no single URL that matches it. Write the "+
		"complete URL into the file. Nothing was changed", owner, hidden)
}
