package messages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/smithy-go"

	"chasqui/cmd/chasqui/commands/access"
)

// topicDeadLetterLine is a dead-letter queue of some subscriptions of a topic.
type topicDeadLetterLine struct {
	Topic    string `json:"topic"`
	Queue    string `json:"queue"`
	Messages string `json:"messages"` // as in deadLetterLine
}

// deadLettersOfTopics describes the dead-letter queues of the topics with a prefix.
func deadLettersOfTopics(ctx context.Context, c *access.Connection, prefix string) ([]topicDeadLetterLine, error) {
	var arns []string
	var lines []topicDeadLetterLine
	for pages := sns.NewListSubscriptionsPaginator(c.Topics, nil); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if api, ok := errors.AsType[smithy.APIError](err); ok && api.ErrorCode() == "InvalidAction" {
			break // the service has no topics
		} else if err != nil {
			return nil, c.Explain("list subscriptions", err)
		}
		for _, one := range page.Subscriptions {
			arn, topic := aws.ToString(one.SubscriptionArn), access.QueueName(aws.ToString(one.TopicArn))
			if strings.HasPrefix(arn, "arn:") && strings.HasPrefix(topic, prefix) { // an unconfirmed one has no ARN
				arns, lines = append(arns, arn), append(lines, topicDeadLetterLine{Topic: topic})
			}
		}
	}
	err := access.ForEach(ctx, arns, func(ctx context.Context, i int) error { return lines[i].fill(ctx, c, arns[i]) })
	if err != nil {
		return nil, err
	}
	lines = slices.DeleteFunc(lines, func(l topicDeadLetterLine) bool { return l.Queue == "" })
	slices.SortFunc(lines, func(a, b topicDeadLetterLine) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Queue, b.Queue))
	})
	return withCounts(ctx, c, slices.Compact(lines))
}

// withCounts adds the numbers of messages. It asks once for each dead-letter queue.
func withCounts(ctx context.Context, c *access.Connection, lines []topicDeadLetterLine) ([]topicDeadLetterLine, error) {
	var names []string
	for _, line := range lines {
		if !slices.Contains(names, line.Queue) {
			names = append(names, line.Queue)
		}
	}
	counts := make([]string, len(names))
	err := access.ForEach(ctx, names, func(ctx context.Context, i int) (err error) {
		counts[i], err = countDeadLetters(ctx, c, names[i])
		return err
	})
	if err != nil {
		return nil, err
	}
	for i := range lines {
		lines[i].Messages = counts[slices.Index(names, lines[i].Queue)]
	}
	return lines, nil
}

// fill adds the dead-letter queue of a subscription, if it has one.
func (l *topicDeadLetterLine) fill(ctx context.Context, c *access.Connection, arn string) error {
	got, err := c.Topics.GetSubscriptionAttributes(ctx, &sns.GetSubscriptionAttributesInput{SubscriptionArn: &arn})
	if err != nil {
		return c.Explain("subscription "+arn, err)
	}
	var policy struct{ DeadLetterTargetARN string }
	text := cmp.Or(got.Attributes[access.RedrivePolicyAttribute], "{}")
	if err := json.Unmarshal([]byte(text), &policy); err != nil || policy.DeadLetterTargetARN == "" {
		return err
	}
	l.Queue = access.QueueName(policy.DeadLetterTargetARN)
	return nil
}
