package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
	"chasqui/node"
)

// compare asks the service for declared queues.
func compare(ctx context.Context, c *access.Connection, declared []queuefile.Queue) ([]appliedQueue, error) {
	queues, names := make([]appliedQueue, len(declared)), make([]string, len(declared))
	for i := range declared {
		names[i] = declared[i].Name
	}
	err := access.ForEach(ctx, names, func(ctx context.Context, i int) (err error) {
		if queues[i], err = compareOne(ctx, c, &declared[i]); err != nil {
			return err
		}
		for _, change := range queues[i].Changes {
			if queues[i].State == stateChange && change.Fixed() {
				return fmt.Errorf("%s: %s is %s and cannot be changed to %s, because it is fixed when a queue is created. "+
					"Declare the current value, or delete the queue first. Nothing was changed",
					names[i], change.What, change.From, change.To)
			}
		}
		return nil
	})
	return queues, err
}

func compareOne(ctx context.Context, c *access.Connection, declared *queuefile.Queue) (q appliedQueue, err error) {
	q.Name, q.source = declared.Name, declared.Source
	q.url, err = c.QueueURL(ctx, q.Name)
	if cli.ExitCode(err, 0) == cli.ExitNotFound {
		q.State = stateCreate
		q.Changes, q.left = declared.Differences(nil, nil)
		q.policies = q.left.TakePolicies()
		holdsDeadLetters := declared.Source != "" || declared.Retention == queuefile.DeadLetterRetention
		q.hasImplicitRetention = holdsDeadLetters && declared.Attributes[access.RetentionAttribute] == ""
		if q.hasImplicitRetention {
			q.left.Attributes[access.RetentionAttribute] = access.DeadLetterRetention
		}
		return q, nil
	}
	if err != nil {
		return q, err
	}
	attributes, tags, err := presentSettings(ctx, c, q.url, declared)
	if err != nil {
		return q, err
	}
	q.State, q.arn, q.read = stateSame, attributes["QueueArn"], attributes
	there := declared.InAccount(access.AccountInARN(q.arn))
	q.removedTags = there.ResetRemoved(attributes, tags)
	q.resetsDeadLetter = declared.DeadLetter == nil && there.DeadLetter != nil
	hasUsualRetention := attributes[access.RetentionAttribute] == usualRetention
	if declared.Retention == queuefile.ElasticMQRetention && hasUsualRetention {
		there.Attributes[access.RetentionAttribute] = cmp.Or(there.Attributes[access.RetentionAttribute],
			access.DeadLetterRetention)
	}
	q.Changes, q.left = there.Differences(attributes, tags)
	for _, key := range q.removedTags {
		q.Changes = append(q.Changes, queuefile.Difference{What: "tag " + key, From: tags[key], IsRemoval: true})
	}
	if len(q.Changes) > 0 {
		q.State = stateChange
	}
	return q, nil
}

// request returns what is left to do for a queue, as one change.
func (q *appliedQueue) request() consequence.Change {
	if q.url == nil {
		attributes := map[string]string{access.RetentionAttribute: usualRetention}
		maps.Copy(attributes, q.left.Attributes)
		return consequence.Change{Action: "CreateQueue", Target: q.Name, Attributes: attributes}
	}
	change := consequence.Change{Action: "SetQueueAttributes", Target: *q.url, Before: q.read,
		Attributes: maps.Clone(q.left.Attributes), Tags: q.left.Tags, RemovedTags: q.removedTags}
	if target := q.left.DeadLetter; target != nil {
		change.Attributes[access.RedrivePolicyAttribute] = target.RedrivePolicy(target.Name)
	}
	return change
}

// presentSettings returns the attributes of a queue, and its tags if any are declared.
func presentSettings(ctx context.Context, c *access.Connection, url *string,
	declared *queuefile.Queue) (attributes, tags map[string]string, err error) {
	names := []types.QueueAttributeName{types.QueueAttributeNameAll}
	for name := range declared.Attributes {
		if strings.HasPrefix(name, ourPrefix) { // which are shown only if they are asked for
			names = append(names, types.QueueAttributeName(name))
		}
	}
	needsTags := len(declared.Tags) > 0 || declared.Previous != nil && len(declared.Previous.Tags) > 0
	attributes, err = c.Attributes(ctx, url, names...)
	if err != nil || !needsTags {
		return attributes, nil, err
	}
	got, err := c.ListQueueTags(ctx, &sqs.ListQueueTagsInput{QueueUrl: url})
	if err != nil {
		return nil, nil, c.Explain("list the tags of "+declared.Name, err)
	}
	return attributes, got.Tags, nil
}

const (
	// ourPrefix begins the names of attributes that SQS does not have.
	ourPrefix = "Chasqui"
	// logAttribute belongs to a consumer group.
	logAttribute          = ourPrefix + "Log"
	redriveAllowAttribute = "RedriveAllowPolicy"
	// consumersAttribute tells who receives from a queue, and how far its move is.
	consumersAttribute = ourPrefix + "Consumers"
)

// usualRetention is the default retention of SQS in seconds: four days.
const usualRetention = "345600"

// changesAtOnce is how many queues are created or changed at a time. A frontend of chasqui takes 32 changes in all.
const changesAtOnce = 8

// carryOut changes what differs. All queues exist before the first is told its dead-letter queue, so it does not matter
// which depends on which. If the service refuses something, the others go on. If it does not answer, nothing more is
// tried.
func carryOut(ctx context.Context, c *access.Connection, queues []appliedQueue) {
	var silent atomic.Bool
	for _, step := range []struct {
		needed func(*appliedQueue) bool
		do     func(context.Context, *access.Connection, *appliedQueue) error
	}{
		{func(q *appliedQueue) bool {
			return q.State == stateCreate && q.left.Attributes[logAttribute] == "" && !q.guarded
		}, createDeclared},
		// queues that learn their account from other queues
		{func(q *appliedQueue) bool { return q.State == stateCreate && q.left.Attributes[logAttribute] == "" },
			createWithPolicy},
		// consumer groups, which need their log
		{func(q *appliedQueue) bool { return q.State == stateCreate }, createWithPolicy},
		{func(q *appliedQueue) bool {
			return q.State == stateChange && len(q.left.Attributes)+len(q.left.Tags)+len(q.removedTags) > 0
		}, changeDeclared},
		{func(q *appliedQueue) bool { return q.left.DeadLetter != nil }, linkDeclared},
		{func(q *appliedQueue) bool { return len(q.fetches) > 0 },
			func(ctx context.Context, c *access.Connection, q *appliedQueue) error {
				return setAttributes(ctx, c, q, q.fetches)
			}},
		{func(q *appliedQueue) bool { return len(q.policies.Attributes) > 0 }, setPolicies},
	} {
		node.NewTasks(ctx).Each("change queues", changesAtOnce, func(first int) {
			for i := first; i < len(queues); i += changesAtOnce {
				q := &queues[i]
				if q.Error != "" || !step.needed(q) {
					continue
				}
				if silent.Load() {
					q.fail(stateUntried, errUntried)
					continue
				}
				err := step.do(ctx, c, q)
				switch {
				case cli.ExitCode(err, 0) == cli.ExitUnavailable || errors.Is(err, context.Canceled):
					silent.Store(true)
					q.fail(stateUnknown, err)
				case err != nil:
					q.fail(stateRefused, err)
				}
			}
		})
	}
}

var errUntried = errors.New("the remaining steps were not attempted")

// fail notes that not all could be done for a queue.
func (q *appliedQueue) fail(state string, why error) {
	q.Error, q.cause = why.Error(), why
	if q.State == stateCreated || q.State == stateChanged {
		q.Error = q.State + ", but " + q.Error
	}
	q.State = state
}

// createDeclared creates a queue with its attributes and tags.
func createDeclared(ctx context.Context, c *access.Connection, q *appliedQueue) error {
	var options []func(*sqs.Options)
	if q.hasImplicitRetention {
		options = append(options, access.ImplicitRetention)
	}
	url, err := c.Create(ctx, q.Name, q.left.Attributes, q.left.Tags, options...)
	if err == nil {
		q.State, q.url = stateCreated, &url
	}
	return err
}

// changeDeclared changes the attributes and the tags of a queue that was there already. If it gets another dead-letter
// queue, the attributes wait for linkDeclared: a new timeout or push must not meet the old maxReceiveCount.
func changeDeclared(ctx context.Context, c *access.Connection, q *appliedQueue) error {
	now := maps.Clone(q.left.Attributes)
	if q.left.DeadLetter != nil { // other queues need this policy before they name the queue
		maps.DeleteFunc(now, func(name, _ string) bool { return name != redriveAllowAttribute })
	}
	if len(now) > 0 {
		if err := setAttributes(ctx, c, q, now); err != nil {
			return err
		}
	}
	if len(q.removedTags) > 0 {
		if _, err := c.UntagQueue(ctx, &sqs.UntagQueueInput{QueueUrl: q.url, TagKeys: q.removedTags}); err != nil {
			return c.Explain("untag queue "+q.Name, err)
		}
		q.State = stateChanged
	}
	if len(q.left.Tags) > 0 {
		if _, err := c.TagQueue(ctx, &sqs.TagQueueInput{QueueUrl: q.url, Tags: q.left.Tags}); err != nil {
			return c.Explain("tag queue "+q.Name, err)
		}
		q.State = stateChanged
	}
	return nil
}

// linkDeclared tells a queue its dead-letter queue, or that it has none.
func linkDeclared(ctx context.Context, c *access.Connection, q *appliedQueue) error {
	policy := ""
	if target := q.left.DeadLetter; target.Name != "" {
		arn, err := c.QueueARN(ctx, target.Name)
		if err != nil {
			return err
		}
		policy = target.RedrivePolicy(*arn)
	}
	attributes := map[string]string{access.RedrivePolicyAttribute: policy}
	if q.State != stateCreated {
		maps.Copy(attributes, q.left.Attributes)
	}
	return setAttributes(ctx, c, q, attributes)
}

// setPolicies gives a new queue the policies that depend on its account.
func setPolicies(ctx context.Context, c *access.Connection, q *appliedQueue) error {
	arn, err := c.QueueARN(ctx, *q.url)
	if err != nil {
		return err
	}
	return setAttributes(ctx, c, q, q.policies.InAccount(access.AccountInARN(*arn)).Attributes)
}

// setAttributes changes attributes of a queue.
func setAttributes(ctx context.Context, c *access.Connection, q *appliedQueue, attributes map[string]string) error {
	var err error
	if _, sets := attributes[policyAttribute]; sets && q.extend != nil {
		err = setWithGrants(ctx, c, q, attributes)
	} else {
		err = c.Change(ctx, *q.url, attributes, q.basisOf(attributes))
	}
	if err != nil {
		return err
	}
	if q.State != stateCreated {
		q.State = stateChanged
	}
	return nil
}

// basisOf returns the values on which the decision to set some attributes rests.
func (q *appliedQueue) basisOf(attributes map[string]string) access.Unchanged {
	basis := access.Unchanged{}
	for name := range attributes {
		switch {
		case name == policyAttribute, q.adopted && strings.HasSuffix(name, policyAttribute):
			basis[name] = q.read[name]
		case name == sourceKeyAttribute: // the key must not go to another service
			basis[sourceAttribute] = q.read[sourceAttribute]
		}
	}
	return basis
}
