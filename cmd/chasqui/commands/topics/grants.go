package topics

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
	"chasqui/frontend/policy"
)

// Grants adds to the declared policies of queues what their subscriptions need. A topic loses each message that a
// policy refuses, so a queue must not be without these statements for a moment.
type Grants struct {
	*access.Connection
	Declared []queuefile.Topic
	// Warnings has, by the ARN of a queue, a text for each topic that Extend found to be shut out by new tags.
	Warnings map[string][]string

	all           []string // the ARNs of the account's topics
	subscriptions map[string][]Subscription
}

var topicARN = regexp.MustCompile(`arn:[\w-]+:sns:[\w-]+:\d+:[\w.-]+`)

// Extend returns the declared policy of the queue with an ARN, with a statement for each topic that must send there:
// by a declared subscription, or by one that exists and that the present policy admits. The queue has tags, and gets
// newTags by another request than the policy, so the topic must be admitted before and after that. New tags may
// be meant to revoke access, so an undeclared subscription that they shut out gets a warning and no statement.
func (g *Grants) Extend(ctx context.Context, queue, present, declared string,
	tags, newTags map[string]string) (string, error) {
	later := map[string]string{}
	maps.Copy(later, tags)
	maps.Copy(later, newTags)
	prefix := strings.Replace(strings.TrimSuffix(queue, access.QueueName(queue)), ":sqs:", ":sns:", 1)
	var needed []string
	for i := range g.Declared {
		if g.Declared[i].SendsTo(access.AccountInARN(queue), access.QueueName(queue)) {
			needed = append(needed, prefix+g.Declared[i].Name)
		}
	}
	others, err := g.candidates(ctx, present)
	if err != nil {
		return "", err
	}
	for _, topic := range slices.Concat(needed, others) {
		isDeclared := slices.Contains(needed, topic)
		if topicMaySend(declared, topic, queue, tags) && topicMaySend(declared, topic, queue, later) ||
			!strings.HasPrefix(topic, prefix) || !isDeclared && !topicMaySend(present, topic, queue, tags) {
			continue
		}
		if !isDeclared {
			if sends, err := g.sends(ctx, topic, queue); err != nil {
				return "", err
			} else if !sends {
				continue
			}
		}
		revokes := func(text string) bool {
			return topicMaySend(text, topic, queue, tags) && !topicMaySend(text, topic, queue, later)
		}
		switch extended, err := withTopic(declared, topic, queue); {
		case err != nil:
			return "", fmt.Errorf("the declared policy cannot be read: %w", err)
		case !isDeclared && !topicMaySend(declared, topic, queue, later) &&
			slices.ContainsFunc([]string{present, declared, extended}, revokes):
			g.warn(topic, queue, !topicMaySend(extended, topic, queue, later))
		case topicMaySend(extended, topic, queue, later):
			declared = extended
		case topicMaySend(extended, topic, queue, tags):
			return "", fmt.Errorf("with the declared tags, a Deny in the policy would keep topic %s from sending: "+
				"change the tags or the policy, or delete the subscription", access.QueueName(topic))
		case isDeclared:
			return "", fmt.Errorf("a Deny in the declared policy would keep topic %s from sending", access.QueueName(topic))
		}
	}
	return declared, nil
}

// warn notes that new tags shut a topic out of a queue. An added statement does not help against a Deny.
func (g *Grants) warn(topic, queue string, denied bool) {
	advice := "declare the subscription in the file"
	if denied {
		advice = "change the tags or the Deny in the queue's policy"
	}
	g.Warnings[queue] = append(g.Warnings[queue], fmt.Sprintf("with the declared tags, a subscription of topic %s can "+
		"no longer deliver to queue %s (unless --auth is off). To allow delivery, %s. To delete the subscription, "+
		"use chasqui topic unsubscribe", access.QueueName(topic), access.QueueName(queue), advice))
}

// candidates returns the topics that a policy may admit.
func (g *Grants) candidates(ctx context.Context, text string) (arns []string, err error) {
	namesTopics := strings.Contains(text, ":sns:") || strings.Contains(text, policy.ServiceOfTopics)
	if !namesTopics && !consequence.ReadsTags(text) {
		return nil, nil
	}
	if g.all == nil {
		if g.all, err = All(ctx, g.Connection); isRefusal(ctx, err) {
			return topicARN.FindAllString(text, -1), nil
		}
	}
	return g.all, err
}

// sends reports whether a queue is a subscriber or a dead-letter queue of a topic. If the caller may not ask, it is.
func (g *Grants) sends(ctx context.Context, topic, queue string) (bool, error) {
	if g.subscriptions[topic] == nil {
		found, err := subscriptions(ctx, g.Connection, topic)
		if isRefusal(ctx, err) {
			return true, nil
		} else if err != nil {
			return false, err
		}
		if g.subscriptions == nil {
			g.subscriptions = map[string][]Subscription{}
		}
		g.subscriptions[topic] = found
	}
	end := ":" + access.AccountInARN(queue) + ":" + access.QueueName(queue) // in any region
	return slices.ContainsFunc(g.subscriptions[topic], func(one Subscription) bool {
		return strings.HasSuffix(one.Subscriber, end) || strings.HasSuffix(one.DeadLetter, end)
	}), nil
}

// isRefusal reports whether the service has answered a request with an error that a repeat would get too.
func isRefusal(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && cli.ExitCode(err, 0) != cli.ExitUnavailable &&
		!errors.Is(err, access.ErrChanged)
}

// Admits reports whether the queue with a name exists, and lets a topic send.
func Admits(ctx context.Context, c *access.Connection, topic, name string) (bool, error) {
	url, err := c.QueueURL(ctx, name)
	if cli.ExitCode(err, 0) == cli.ExitNotFound {
		return false, nil
	} else if err != nil {
		return false, err
	}
	has, err := c.Attributes(ctx, url, "Policy", "QueueArn")
	if err != nil {
		return false, err
	}
	tags, err := TagsFor(ctx, c, url, has[policyAttribute])
	return topicMaySend(has[policyAttribute], topic, has["QueueArn"], tags), err
}
