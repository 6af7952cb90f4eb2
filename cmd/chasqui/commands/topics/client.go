package topics

import (
	"context"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/consequence"
	"chasqui/metadata/catalog"
)

// topicPage returns the ARNs of some topics, and the token of the next page.
func topicPage(ctx context.Context, c *access.Connection, token *string) (arns []string, next *string, err error) {
	page, err := c.Topics.ListTopics(ctx, &sns.ListTopicsInput{NextToken: token})
	if err != nil {
		return nil, nil, c.Explain("list topics", err)
	}
	for _, topic := range page.Topics {
		arns = append(arns, aws.ToString(topic.TopicArn))
	}
	if aws.ToString(page.NextToken) == "" {
		return arns, nil, nil
	}
	return arns, page.NextToken, nil
}

// All returns the ARNs of all topics.
func All(ctx context.Context, c *access.Connection) (arns []string, err error) {
	for token := (*string)(nil); ; {
		page, next, err := topicPage(ctx, c, token)
		if err != nil {
			return nil, err
		}
		if arns = append(arns, page...); next == nil {
			return arns, nil
		}
		token = next
	}
}

// topicMeant returns the ARN of a topic given by its name, or by its ARN. SNS has no action for that. But the ARNs of
// an account's topics differ only in the name, so the first page is enough.
func topicMeant(ctx context.Context, c *access.Connection, name string) (string, error) {
	if strings.HasPrefix(name, "arn:") {
		return name, c.CheckARNs(ctx, name)
	}
	arns, next, err := topicPage(ctx, c, nil)
	if access.IsRejection(ctx, err) { // the caller may have permissions only for this topic
		if account := c.CallerAccount(ctx); account != "" {
			return "arn:aws:sns:" + c.Options().Region + ":" + account + ":" + name, nil
		}
	}
	if err != nil {
		return "", err
	}
	names := make([]string, len(arns))
	for i, arn := range arns {
		if names[i] = access.QueueName(arn); names[i] == name {
			return arn, nil
		}
	}
	if next != nil {
		arn := strings.TrimSuffix(arns[0], names[0]) + name
		if _, err = c.Topics.GetTopicAttributes(ctx, &sns.GetTopicAttributesInput{TopicArn: &arn}); err != nil {
			return "", c.Explain(name, err)
		}
		return arn, nil
	}
	if meant := cli.Nearest(name, names); meant != "" {
		return "", cli.NotFound("there is no topic %s; did you mean %s?", name, meant)
	}
	return "", cli.NotFound("there is no topic %s: %s", name, access.AdviceOnMissingTopic)
}

// subscriptionMeant returns a confirmed subscription given by its ARN, or by its subscriber. Among queues of the same
// name, the queue of the topic's account is meant.
func subscriptionMeant(ctx context.Context, c *access.Connection, topic, subscriber string) (*Subscription, error) {
	all, err := subscriptions(ctx, c, topic)
	if err != nil {
		return nil, err
	}
	subscriber = consequence.WithoutPassword(subscriber) // as the service lists it
	var found *Subscription
	for i, one := range all {
		matches := one.Subscriber == subscriber || one.name() == subscriber || !one.Pending && one.ARN == subscriber
		if matches && (found == nil || access.AccountInARN(one.Subscriber) == access.AccountInARN(topic)) {
			found = &all[i]
		}
	}
	if found == nil {
		return nil, cli.NotFound("%s is not subscribed to topic %s: chasqui topic show %[2]s lists the subscriptions",
			subscriber, access.QueueName(topic))
	}
	if found.Pending {
		return nil, fmt.Errorf("%s has not confirmed its subscription, which expires after two days", subscriber)
	}
	return found, nil
}

// Describe returns everything that the service says about a topic.
func Describe(ctx context.Context, c *access.Connection, name string) (*Description, error) {
	arn, err := topicMeant(ctx, c, name)
	if err != nil {
		return nil, err
	}
	attributes, err := c.Topics.GetTopicAttributes(ctx, &sns.GetTopicAttributesInput{TopicArn: &arn})
	if err != nil {
		return nil, c.Explain(name, err)
	}
	tags, err := c.Topics.ListTagsForResource(ctx, &sns.ListTagsForResourceInput{ResourceArn: &arn})
	if err != nil {
		return nil, c.Explain("list the tags of "+name, err)
	}
	topic := &Description{
		topicLine:  lineOfTopic(arn),
		Attributes: attributes.Attributes,
		Tags:       map[string]string{},
	}
	for _, tag := range tags.Tags {
		topic.Tags[*tag.Key] = *tag.Value
	}
	topic.Subscriptions, err = subscriptions(ctx, c, arn)
	return topic, err
}

// subscriptionRecords is how the names of the queues begin in which messages wait for the subscriptions of a topic.
func subscriptionRecords(topic string) string { return catalog.SubscriptionRecord(topic, "") }
