package messages

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"

	"chasqui/cmd/chasqui/cli"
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
		if err != nil {
			if err = c.Explain("list subscriptions", err); ctx.Err() != nil || cli.ExitCode(err, 0) == cli.ExitUnavailable {
				return nil, err
			}
			break // the service has no topics, or the caller may not see them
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
	compare := func(a, b topicDeadLetterLine) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Queue, b.Queue))
	}
	slices.SortFunc(lines, compare)
	return slices.CompactFunc(lines, func(a, b topicDeadLetterLine) bool { return compare(a, b) == 0 }), nil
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
	l.Messages, err = countDeadLetters(ctx, c, l.Queue)
	return err
}
