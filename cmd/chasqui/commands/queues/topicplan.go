package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/sns"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/topics"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
	"chasqui/frontend/services/filter"
	"chasqui/metadata/catalog"
)

// The declared topics are visited twice. The first pass changes nothing, so that all mistakes and consequences are
// known before the first change. The second pass comes after the queues, and visits only the topics that differ.
//
// A topic acknowledges a message even if it has no subscriber. So a new topic must get all its subscribers, or must not
// exist: only then do its publishers get an error.

// compareTopics is the first pass.
func (p *plan) compareTopics(ctx context.Context, mode applyMode) error {
	p.topics = make([]appliedQueue, len(p.file.Topics))
	p.hasQueue = map[string]bool{}
	for i := range p.queues {
		p.hasQueue[p.queues[i].Name] = true
	}
	mode.dryRun = true
	const silent = false
	return p.visitTopics(ctx, mode, silent, func(*appliedQueue) bool { return true })
}

// applyTopics is the second pass.
func (p *plan) applyTopics(ctx context.Context, mode applyMode) error {
	isUnknown := func(q appliedQueue) bool { return q.State == stateUnknown }
	silent := slices.ContainsFunc(p.queues, isUnknown) || slices.ContainsFunc(p.topics, isUnknown)
	return p.visitTopics(ctx, mode, silent, func(t *appliedQueue) bool {
		return t.Error == "" && (t.State == stateCreate || t.State == stateChange || t.setsSecret)
	})
}

// visitTopics calls applyTopic for some topics. silent says that the service has not responded before.
func (p *plan) visitTopics(ctx context.Context, mode applyMode, silent bool, isDue func(*appliedQueue) bool) error {
	var arns []string
	isListed := false
	for i := range p.topics {
		t, declared := &p.topics[i], &p.file.Topics[i]
		if !isDue(t) {
			continue
		}
		*t = appliedQueue{Name: declared.Name}
		if silent {
			t.fail(stateUntried, errUntried)
			continue
		}
		if !isListed {
			var err error
			arns, err = topics.All(ctx, p.connection)
			if err != nil {
				return err
			}
			isListed = true
		}
		err := p.applyTopic(ctx, declared, arns, t, mode)
		if err == nil {
			err = mode.start.unavailable()
		}
		switch {
		case cli.ExitCode(err, 0) == cli.ExitUnavailable:
			silent = true
			t.fail(stateUnknown, err)
		case err != nil && t.State == stateCreated:
			err = undoCreation(ctx, p.connection, declared, t, err)
			t.fail(stateRefused, err)
		case err != nil:
			t.fail(stateRefused, err)
		}
	}
	return nil
}

// checkSubscriptions returns an error if the service would certainly reject a new or changed subscription. Otherwise it
// adds their missing dead-letter queues to the plan.
func (p *plan) checkSubscriptions(ctx context.Context, declared *queuefile.Topic, present *topics.Description,
	mode applyMode) error {
	account := access.AccountInARN(present.ARN)
	settings := map[string]string{}
	for i := range present.Subscriptions {
		is := present.Subscriptions[i].Declared(account)
		settings[is.Subscriber] = is.String()
	}
	var missing []string
	for i := range declared.Subscriptions {
		next := &declared.Subscriptions[i]
		wanted := next.Shown(account)
		is, exists := settings[wanted.Subscriber]
		if is == wanted.String() {
			continue
		}
		if err := checkSubscription(declared.Name, &wanted); err != nil {
			return fmt.Errorf("subscriber %s: %w", catalog.RedactURL(wanted.Subscriber), err)
		}
		if !exists && p.isUndeclaredQueue(next.Subscriber) {
			if _, err := p.connection.QueueMeant(ctx, next.Subscriber); err != nil {
				return err
			}
		}
		if p.isUndeclaredQueue(next.DeadLetter) && !slices.Contains(missing, next.DeadLetter) {
			switch _, err := p.connection.QueueURL(ctx, next.DeadLetter); {
			case cli.ExitCode(err, 0) == cli.ExitNotFound:
				missing = append(missing, next.DeadLetter)
			case err != nil:
				return err
			}
		}
	}
	for _, name := range missing {
		deadLetters := queuefile.Queue{Name: name, Source: "a subscriber of topic " + declared.Name}
		q, err := compareOne(ctx, p.connection, &deadLetters)
		if err != nil {
			return err
		}
		mode.start.noteNewQueue(name)
		p.hasQueue[name] = true
		p.file.Queues, p.queues = append(p.file.Queues, deadLetters), append(p.queues, q)
	}
	return nil
}

// isUndeclaredQueue reports whether a text is the name of a queue that the plan does not provide.
func (p *plan) isUndeclaredQueue(text string) bool {
	return queuefile.CheckName(text) == nil && !p.hasQueue[text]
}

// checkSubscription finds the mistakes that depend only on the declaration.
func checkSubscription(topic string, wanted *queuefile.Subscription) error {
	isServer, isFIFO := strings.Contains(wanted.Subscriber, "://"), strings.HasSuffix(topic, fifoEnd)
	toFIFO := !isServer && strings.HasSuffix(wanted.Subscriber, fifoEnd)
	switch {
	case isServer && isFIFO:
		return errors.New("an HTTP server cannot subscribe to a FIFO topic")
	case toFIFO && !isFIFO:
		return errors.New("a FIFO queue cannot subscribe to a standard topic")
	case toFIFO && wanted.DeadLetter != "" && !strings.HasSuffix(wanted.DeadLetter, fifoEnd):
		return errors.New("the subscription of a FIFO queue needs a FIFO dead-letter queue")
	case wanted.Filter == "":
		return nil
	}
	scope := filter.MessageAttributes
	if wanted.OfBody {
		scope = filter.MessageBody
	}
	_, err := filter.Parse(wanted.Filter, scope)
	return err
}

// undoCreation deletes a topic that has just been created, if it lacks a subscriber because of a rejection. It returns
// the rejection, with what has become of the topic.
func undoCreation(ctx context.Context, c *access.Connection, declared *queuefile.Topic, t *appliedQueue,
	rejection error) error {
	if !access.IsRejection(ctx, rejection) || errors.Is(rejection, access.ErrChanged) {
		return rejection // the next attempt may succeed
	}
	const archive = "ArchivePolicy"
	present, err := topics.Describe(ctx, c, t.arn)
	// Another machine may have completed the topic meanwhile, and a topic with an archive drops nothing.
	if err == nil && (len(present.Subscriptions) >= len(declared.Subscriptions) || present.Attributes[archive] != "") {
		return rejection
	}
	if err == nil && len(undeclaredSubscriptions(declared, present)) > 0 {
		err = errors.New("another client has subscribed to it meanwhile")
	}
	if err == nil && len(present.Subscriptions) > 0 {
		deletion := consequence.Change{Action: "DeleteTopic", Target: t.arn}
		if found := (&consequence.Review{Service: c.Facts()}).Of(ctx, deletion); len(found) > 0 {
			err = errors.New(found[0].Text)
		}
	}
	if err == nil {
		_, err = c.Topics.DeleteTopic(ctx, &sns.DeleteTopicInput{TopicArn: &t.arn})
		err = c.Explain("delete topic "+t.Name, err)
	}
	if err != nil && cli.ExitCode(err, 0) != cli.ExitNotFound {
		return fmt.Errorf("%w; the topic drops the messages of its missing subscribers, and was not deleted again: %v",
			rejection, err)
	}
	t.State, t.Changes = stateCreate, nil
	return fmt.Errorf("%w; the topic was deleted again, so that it drops no messages", rejection)
}
