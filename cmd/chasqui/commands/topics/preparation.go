package topics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
)

// Before a subscription is made or changed, its queues get policies that let the topic send, and its dead-letter queue
// is created. A rejected command must leave none of this behind. So chasqui is asked for a dry run before the first
// change, and policies are set back if a later step is rejected.

// dryRunAttribute makes chasqui check a subscription without storing it.
const dryRunAttribute = "ChasquiDryRun"

// preparation provides what the queues of one subscription need.
type preparation struct {
	*access.Connection
	topic string
	// dryRun is called before the first change, unless it is nil.
	dryRun func() error
	// missing is the name of the dead-letter queue if that must be created.
	missing string
	// named is the ARN of a dead-letter queue that was given by its name. It belongs to the caller, unlike some topics.
	named   string
	granted []grant
}

// grant is a policy that a preparation has extended.
type grant struct{ queue, url, before, after string }

// findDeadLetters returns the ARN that a dead-letter queue has or will have, or "" without a name.
func (p *preparation) findDeadLetters(ctx context.Context, name string) (string, error) {
	if name == "" || strings.HasPrefix(name, "arn:") {
		return name, nil
	}
	arn, err := p.QueueARN(ctx, name)
	if err == nil {
		p.named = *arn
		return *arn, nil
	}
	if cli.ExitCode(err, 0) != cli.ExitNotFound || strings.Contains(name, "://") {
		return "", err
	}
	if err := queuefile.CheckName(name); err != nil {
		return "", fmt.Errorf("the dead-letter queue: %w", err)
	}
	p.missing = name
	return strings.Replace(strings.TrimSuffix(p.topic, access.QueueName(p.topic)), ":sns:", ":sqs:", 1) + name, nil
}

// run prepares the queues of a subscription, and then calls submit. It sets deadLetter if it creates that queue.
func (p *preparation) run(ctx context.Context, subscriber string, deadLetter *string, submit func() error) error {
	p.SkipReview() // a policy only gets a statement, or loses it again if no subscription needs it
	err := p.letTopicSend(ctx, subscriber)
	if err == nil && p.missing != "" {
		err = p.createDeadLetters(ctx, deadLetter)
	}
	if err == nil {
		err = p.letTopicSend(ctx, *deadLetter)
	}
	if err == nil {
		err = submit()
	}
	if access.IsRejection(ctx, err) && len(p.granted) > 0 {
		return errors.Join(err, p.revoke(ctx))
	}
	if err != nil {
		return err
	}
	// Before the subscription named the queues, a concurrent "queue apply" may have removed the statements as leftovers.
	p.dryRun = nil
	if err := p.letTopicSend(ctx, subscriber); err != nil {
		return err
	}
	return p.letTopicSend(ctx, *deadLetter)
}

// beforeChange returns an error if chasqui would reject the subscription. Other services have no dry run.
func (p *preparation) beforeChange(ctx context.Context) error {
	dryRun := p.dryRun
	p.dryRun = nil
	if dryRun == nil || p.CallerAccount(ctx) == "" {
		return nil
	}
	err := dryRun()
	if access.HasCause(err, access.UnknownAttribute, dryRunAttribute) {
		return nil // an earlier version or an emulator, which has no error code for an unknown attribute
	}
	return err
}

func (p *preparation) createDeadLetters(ctx context.Context, arn *string) error {
	if err := p.beforeChange(ctx); err != nil {
		return err
	}
	created, err := p.ProvideDeadLetterQueue(ctx, p.missing)
	if err == nil {
		*arn, p.named = *created, *created
	}
	return err
}

// letTopicSend gives a queue a policy by which the topic can send, unless it has one. It ignores HTTP servers, and the
// queues of other accounts, whose owners must do that.
func (p *preparation) letTopicSend(ctx context.Context, queue string) error {
	isOwn := access.AccountInARN(queue) == access.AccountInARN(p.topic) || queue == p.named
	if !strings.HasPrefix(queue, "arn:") || !isOwn {
		return nil
	}
	url, err := p.QueueURL(ctx, access.QueueName(queue))
	if err != nil {
		return err
	}
	return access.RetryConflicts(func() error { return p.extendPolicy(ctx, queue, url) })
}

// extendPolicy is one attempt of letTopicSend.
func (p *preparation) extendPolicy(ctx context.Context, queue string, url *string) error {
	attributes, err := p.Attributes(ctx, url, types.QueueAttributeNamePolicy)
	if err != nil {
		return err
	}
	present := attributes[policyAttribute]
	tags, err := TagsFor(ctx, p.Connection, url, present)
	if err != nil {
		return err
	}
	if topicMaySend(present, p.topic, queue, tags) {
		return nil
	}
	extended, err := withTopic(present, p.topic, queue)
	if err != nil {
		return fmt.Errorf("the policy of %s cannot be read: %w", access.QueueName(queue), err)
	}
	if !topicMaySend(extended, p.topic, queue, tags) {
		return fmt.Errorf("a Deny in the policy of %s keeps the topic from sending: change it with chasqui queue set %s "+
			"-a Policy=JSON", access.QueueName(queue), access.QueueName(queue))
	}
	if err := p.beforeChange(ctx); err != nil {
		return err
	}
	_, err = p.SetQueueAttributes(ctx, &sqs.SetQueueAttributesInput{
		QueueUrl: url, Attributes: map[string]string{policyAttribute: extended},
	}, access.Unchanged{policyAttribute: present}.InSQS)
	if err != nil {
		return p.Explain("let the topic send to "+access.QueueName(queue), err)
	}
	p.granted = append(p.granted, grant{queue: queue, url: *url, before: present, after: extended})
	return nil
}

// revoke sets the extended policies back. It keeps those that a subscription needs, or that have changed again.
func (p *preparation) revoke(ctx context.Context) error {
	existing, _ := subscriptions(ctx, p.Connection, p.topic) // the topic may be missing, or closed to the caller
	var failures []error
	for _, g := range p.granted {
		needs := func(one Subscription) bool { return one.Subscriber == g.queue || one.DeadLetter == g.queue }
		if slices.ContainsFunc(existing, needs) {
			continue
		}
		shown, err := p.Attributes(ctx, &g.url, types.QueueAttributeNamePolicy)
		if err == nil && queuefile.SameAttribute(policyAttribute, shown[policyAttribute], g.after) {
			err = p.Change(ctx, g.url, map[string]string{policyAttribute: g.before}, access.AsRead(shown, policyAttribute))
		}
		if err != nil {
			failures = append(failures,
				fmt.Errorf("the policy of %s still lets the topic send: %v", access.QueueName(g.queue), err))
		}
	}
	return errors.Join(failures...)
}

// trySubscribe is the dry run of a new subscription.
func trySubscribe(ctx context.Context, c *access.Connection, topic string, one *Subscription) error {
	attributes := one.attributes()
	attributes[dryRunAttribute] = "true"
	_, err := c.Topics.Subscribe(ctx,
		&sns.SubscribeInput{TopicArn: &topic, Protocol: &one.Protocol, Endpoint: &one.Subscriber, Attributes: attributes})
	if err != nil {
		return c.Explain("subscribe "+one.name(), err)
	}
	return nil
}

// tryChange is the dry run of other settings for an existing subscription.
func tryChange(ctx context.Context, c *access.Connection, wanted *Subscription) error {
	attributes := wanted.attributes()
	attributes[dryRunAttribute] = "true"
	text, err := json.Marshal(attributes)
	if err != nil {
		return err
	}
	return wanted.set(ctx, c, severalAttribute, string(text))
}
