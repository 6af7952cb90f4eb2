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
	// deadLetter is the ARN that the dead-letter queue has or will have, or "" if there is none.
	deadLetter string
	// ownsDeadLetter says that this queue is in the caller's account, even if the topic is not.
	ownsDeadLetter bool
	// toCreate is the name of this queue if it does not exist yet.
	toCreate string
	// dryRun asks chasqui whether it would accept the subscription. checked is true once that is no longer needed.
	dryRun  func() error
	checked bool
	granted []grant
}

// grant is a policy that a preparation has extended.
type grant struct{ queue, url, before, after string }

// newPreparation looks up a dead-letter queue by its name, URL or ARN, unless that is "". It changes nothing.
func newPreparation(ctx context.Context, c *access.Connection, topic, deadLetter string) (*preparation, error) {
	p := &preparation{Connection: c, topic: topic}
	if deadLetter == "" || strings.HasPrefix(deadLetter, "arn:") {
		p.deadLetter = deadLetter
		return p, nil
	}
	arn, err := c.QueueARN(ctx, deadLetter)
	if err == nil {
		p.deadLetter, p.ownsDeadLetter = *arn, true
		return p, nil
	}
	if cli.ExitCode(err, 0) != cli.ExitNotFound || strings.Contains(deadLetter, "://") {
		return nil, err
	}
	if err := queuefile.CheckName(deadLetter); err != nil {
		return nil, fmt.Errorf("the dead-letter queue: %w", err)
	}
	arnPrefix := strings.Replace(strings.TrimSuffix(topic, access.QueueName(topic)), ":sns:", ":sqs:", 1)
	p.deadLetter, p.toCreate = arnPrefix+deadLetter, deadLetter
	return p, nil
}

// run prepares the queues of a subscription, and then calls submit. That must read p.deadLetter, because a new queue
// can get another ARN than expected.
func (p *preparation) run(ctx context.Context, subscriber string, submit func() error) error {
	p.SkipReview() // a policy only gets a statement, or loses it again if no subscription needs it
	err := p.prepareQueues(ctx, subscriber)
	if err == nil {
		err = submit()
	}
	if access.IsRejection(ctx, err) && len(p.granted) > 0 {
		return errors.Join(err, p.revoke(ctx))
	}
	if err != nil {
		return err
	}
	// Grant the permissions again. Until the subscription existed, a concurrent "queue apply" could remove them as unused.
	p.checked = true
	return p.prepareQueues(ctx, subscriber)
}

// prepareQueues lets the topic send to both queues, and creates the dead-letter queue if it is missing.
func (p *preparation) prepareQueues(ctx context.Context, subscriber string) error {
	if err := p.letTopicSend(ctx, subscriber); err != nil {
		return err
	}
	if p.toCreate != "" {
		if err := p.checkOnce(ctx); err != nil {
			return err
		}
		arn, err := p.ProvideDeadLetterQueue(ctx, p.toCreate)
		if err != nil {
			return err
		}
		p.deadLetter, p.ownsDeadLetter, p.toCreate = *arn, true, ""
	}
	return p.letTopicSend(ctx, p.deadLetter)
}

// checkOnce precedes each change. Before the first, it returns an error if chasqui would reject the subscription.
func (p *preparation) checkOnce(ctx context.Context) error {
	if p.checked {
		return nil
	}
	p.checked = true
	if p.CallerAccount(ctx) == "" { // other services have no dry run
		return nil
	}
	err := p.dryRun()
	if access.HasCause(err, access.UnknownAttribute, dryRunAttribute) {
		return nil // an earlier version or an emulator, which has no error code for an unknown attribute
	}
	return err
}

// letTopicSend gives a queue a policy by which the topic can send, unless it has one. It ignores HTTP servers, and the
// queues of other accounts, whose owners must do that.
func (p *preparation) letTopicSend(ctx context.Context, queue string) error {
	inTopicAccount := access.AccountInARN(queue) == access.AccountInARN(p.topic)
	isOwn := inTopicAccount || (p.ownsDeadLetter && queue == p.deadLetter)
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
	if err := p.checkOnce(ctx); err != nil {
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
	return c.Explain("subscribe "+one.name(), err)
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
