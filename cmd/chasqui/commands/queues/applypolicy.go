package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/topics"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
	"chasqui/frontend/policy"
)

// compareWithGrants is compare for queues whose policies and tags must go on letting topics send.
func compareWithGrants(ctx context.Context, c *access.Connection, declared []queuefile.Queue,
	senders []queuefile.Topic) ([]appliedQueue, error) {
	queues, err := compare(ctx, c, declared)
	if err != nil {
		return nil, err
	}
	grants := topics.Grants{Connection: c, Declared: senders, Warnings: map[string][]string{}}
	for i := range queues {
		q := &queues[i]
		q.guarded = q.policies.Attributes[policyAttribute] != ""
		at := slices.IndexFunc(q.Changes, func(d queuefile.Difference) bool { return d.What == policyAttribute })
		present := q.read[policyAttribute]
		q.retagged = at < 0 && len(q.left.Tags) > 0 && consequence.ReadsTags(present)
		if q.retagged {
			at = len(q.Changes)
			q.Changes = append(q.Changes, queuefile.Difference{What: policyAttribute, From: present, To: present})
		}
		if at < 0 || q.State != stateChange {
			continue
		}
		change := &q.Changes[at]
		tags, err := topics.TagsFor(ctx, c, q.url, change.From, change.To)
		if err != nil {
			return nil, err
		}
		extended, err := grants.Extend(ctx, q.arn, change.From, change.To, tags, q.left.Tags)
		if err != nil && (cli.ExitCode(err, 0) == cli.ExitUnavailable || ctx.Err() != nil) {
			return nil, err
		} else if err != nil {
			if q.retagged {
				q.Changes = q.Changes[:at]
			}
			q.fail(stateRefused, err)
			continue
		}
		q.warnings = grants.Warnings[q.arn]
		_, hasPolicy := declared[i].Attributes[policyAttribute]
		wanted := change.To
		q.extend = func(ctx context.Context, present string) (_ string, err error) {
			if !hasPolicy {
				wanted = present
			}
			if tags == nil {
				if tags, err = topics.TagsFor(ctx, c, q.url, present); err != nil {
					return "", err
				}
			}
			latest := topics.Grants{Connection: c, Declared: senders, Warnings: map[string][]string{}}
			return latest.Extend(ctx, q.arn, present, wanted, tags, q.left.Tags)
		}
		q.granted = hasPolicy && extended != change.To
		change.To, q.left.Attributes[policyAttribute] = extended, extended
		if queuefile.SameAttribute(policyAttribute, change.From, extended) {
			delete(q.left.Attributes, policyAttribute)
			if q.Changes = slices.Delete(q.Changes, at, at+1); len(q.Changes) == 0 {
				q.State = stateSame
			}
		}
	}
	return queues, nil
}

// setWithGrants sets attributes that include a policy, and keeps the statements of topics that subscribe meanwhile.
func setWithGrants(ctx context.Context, c *access.Connection, q *appliedQueue, attributes map[string]string) error {
	stored := q.read[policyAttribute]
	replaced := stored // the latest policy that another client has written
	return access.RetryConflicts(func() error {
		written := attributes[policyAttribute]
		refusal := c.Change(ctx, *q.url, attributes, access.Unchanged{policyAttribute: stored})
		if refusal != nil && !errors.Is(refusal, access.ErrChanged) {
			return refusal
		}
		if refusal == nil { // a subscription comes after its statement, so it may be new although the policy was not
			needed, err := q.extend(ctx, replaced)
			if err != nil || queuefile.SameAttribute(policyAttribute, written, needed) {
				return err
			}
		}
		latest, err := c.Attributes(ctx, q.url, policyAttribute)
		if err != nil {
			return err
		}
		if stored = latest[policyAttribute]; !queuefile.SameAttribute(policyAttribute, stored, written) {
			replaced = stored
		}
		attributes[policyAttribute], err = q.extend(ctx, replaced)
		return cmp.Or(err, fmt.Errorf("the policy of %s keeps changing: %w", q.Name, access.ErrChanged))
	})
}

// createWithPolicy is createDeclared for a queue whose policy may name the account. If the service does not tell the
// account, the policy waits for setPolicies.
func createWithPolicy(ctx context.Context, c *access.Connection, q *appliedQueue) error {
	account := ""
	if q.guarded {
		account = ownAccount(ctx, c)
	}
	if account == "" {
		return createDeclared(ctx, c, q)
	}
	q.left.Attributes[policyAttribute] = q.policies.InAccount(account).Attributes[policyAttribute]
	delete(q.policies.Attributes, policyAttribute)
	// The policy may deny later changes. If the dead-letter queue is not ready, linkDeclared tries again and reports.
	if target := q.left.DeadLetter; target != nil && target.Name != "" {
		if arn, err := c.QueueARN(ctx, target.Name); err == nil {
			q.left.Attributes[access.RedrivePolicyAttribute] = target.RedrivePolicy(*arn)
			if createDeclared(ctx, c, q) == nil {
				q.left.DeadLetter = nil
				return nil
			}
			delete(q.left.Attributes, access.RedrivePolicyAttribute)
		}
	}
	return createDeclared(ctx, c, q)
}

// ownAccount returns the caller's account, or "" if neither a queue nor the service tells it.
func ownAccount(ctx context.Context, c *access.Connection) string {
	page, err := c.ListQueues(ctx, &sqs.ListQueuesInput{MaxResults: aws.Int32(1)})
	if err != nil || len(page.QueueUrls) == 0 {
		return c.CallerAccount(ctx)
	}
	arn, err := c.QueueARN(ctx, page.QueueUrls[0])
	if err != nil {
		return ""
	}
	return access.AccountInARN(*arn)
}

// dropGrants takes the statements out of declared policies that the changed subscriptions do not need any more.
func dropGrants(ctx context.Context, c *access.Connection, file *queuefile.File, queues []appliedQueue) error {
	var declared []queuefile.Queue
	var results []*appliedQueue
	for i := range queues {
		if q := &queues[i]; q.granted && q.Error == "" {
			only := map[string]string{policyAttribute: file.Queues[i].Attributes[policyAttribute]}
			declared, results = append(declared, queuefile.Queue{Name: q.Name, Attributes: only}), append(results, q)
		}
	}
	again, err := compareWithGrants(ctx, c, declared, file.Topics)
	carryOut(ctx, c, again)
	for i := range again {
		if q := results[i]; again[i].State != stateSame {
			q.State, q.Error, q.Changes = again[i].State, again[i].Error, append(q.Changes, again[i].Changes...)
		}
	}
	return err
}

// noticePolicies tells of the declared policies that the service has stored, and that chasqui refuses as new ones.
func noticePolicies(g *cli.Global, file *queuefile.File, result *applied) error {
	var notices string
	check := func(what string, q *appliedQueue, text string, kind policy.Kind) {
		notices += policyWarning(what+" "+q.Name, text, kind)
		if text == "" || q.State != stateSame && q.State != stateChanged {
			return
		}
		if err := policy.LoadOf(text, kind, access.AccountInARN(q.arn), q.Name).Refusal(); err != nil {
			notices += cli.Plain(fmt.Sprintf("notice: %s %s keeps its policy, which --auth on would reject as a new policy: %v",
				what, q.Name, err)) + "\n"
		}
	}
	for i := range result.Queues {
		q := &result.Queues[i]
		check("queue", q, file.Queues[i].InAccount(access.AccountInARN(q.arn)).Attributes[policyAttribute], policy.OfQueue)
	}
	for i := range result.Topics {
		t := &result.Topics[i]
		check("topic", t, file.Topics[i].InAccount(policyAttribute, access.AccountInARN(t.arn)), policy.OfTopic)
	}
	if notices == "" {
		return nil
	}
	_, err := fmt.Fprint(g.Stderr, notices)
	return err
}

// policyWarning returns a line about a part of a policy that has no effect in chasqui, or "".
func policyWarning(owner, text string, kind policy.Kind) string {
	if err := policy.Load(text, kind).Warning(); err != nil {
		return cli.Plain(fmt.Sprintf("warning: in the policy of %s, %v", owner, err)) + "\n"
	}
	return ""
}
