package queues

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sns/types"

	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/topics"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
	"chasqui/metadata/catalog"
)

// applyTopic creates or changes one topic, or only finds out what differs. arns are those of all topics.
func (p *plan) applyTopic(
	ctx context.Context, declared *queuefile.Topic, arns []string, t *appliedQueue, mode applyMode,
) (err error) {
	c, dryRun := p.connection, mode.dryRun
	present, arn, given := &topics.Description{}, "", map[string]string(nil)
	t.State = stateCreate
	if at := slices.IndexFunc(arns, func(arn string) bool { return access.QueueName(arn) == declared.Name }); at >= 0 {
		arn, t.State = arns[at], stateSame
		if present, err = topics.Describe(ctx, c, arn); err != nil {
			return err
		}
	} else {
		mode.start.noteNewTopic(t.Name)
	}
	if dryRun {
		err = p.checkSubscriptions(ctx, declared, present, mode)
	} else if t.State == stateCreate {
		arn, given, err = createTopic(ctx, c, declared, arns)
		if err == nil {
			t.State = stateCreated
		}
	}
	if err != nil {
		return err
	}
	t.arn = arn
	change := func(name, value string) consequence.Change {
		return consequence.Change{Action: "SetTopicAttributes", Target: arn, Before: present.Attributes,
			Attributes: map[string]string{name: value}}
	}
	carryOut := func(what, from, to string, change func() error) error {
		return t.change(queuefile.Difference{What: what, From: from, To: to}, dryRun, change)
	}
	secret, declares := declared.Attributes[webhookSecret]
	has := topics.WebhookOf(present.Attributes).HasSecret
	for _, name := range slices.Sorted(maps.Keys(declared.Attributes)) {
		value := declared.InAccount(name, access.AccountInARN(arn))
		if name == webhookSecret || queuefile.SameAttribute(name, present.Attributes[name], value) ||
			name == webhookFormat && present.Attributes[name] == "" && value == catalog.WebhookBody {
			continue
		}
		if !mode.permits(ctx, t, name, change(name, value)) {
			continue
		}
		err := carryOut(name, present.Attributes[name], value, func() error {
			if _, done := given[name]; done {
				return nil
			}
			if name == webhookFormat && has && declares && secret != "" { // the old secret is not for this format
				declares = false
				return topics.SetWebhook(ctx, c, arn,
					[]access.WebhookChange{{Name: "Secret", Value: secret}, {Name: "Format", Value: value}}, nil)
			}
			return setOfTopic(ctx, c, arn, name, value)
		})
		if err != nil {
			return err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(declared.Tags)) {
		value := declared.Tags[key]
		if is, tagged := present.Tags[key]; tagged && is == value {
			continue
		}
		tagging := consequence.Change{Action: "TagResource", Target: arn, Before: present.Attributes,
			Tags: map[string]string{key: value}}
		if !mode.permits(ctx, t, consequence.TagSetting(key), tagging) {
			continue
		}
		err := carryOut("tag "+key, present.Tags[key], value, func() error {
			if t.State == stateCreated {
				return nil
			}
			request := &sns.TagResourceInput{ResourceArn: &arn, Tags: []types.Tag{{Key: &key, Value: &value}}}
			_, err := c.Topics.TagResource(ctx, request)
			return c.Explain("set tag "+key, err)
		})
		if err != nil {
			return err
		}
	}
	subscribed := map[string]bool{}
	err = applySubscriptions(ctx, c, t, declared.Subscriptions, present.Subscriptions, subscribed, mode)
	if err == nil {
		err = pruneSubscriptions(ctx, c, t, undeclaredSubscriptions(declared, present), subscribed, mode)
	}
	set := func() error { return setOfTopic(ctx, c, arn, webhookSecret, secret) }
	switch {
	case !declares, !has && secret == "":
	case has && secret != "": // no service shows a secret, so it cannot be compared
		if mode.permitsSecret(ctx, t, webhookSecret, change(webhookSecret, secret)) && !dryRun {
			return cmp.Or(err, set())
		}
	case !mode.permits(ctx, t, webhookSecret, change(webhookSecret, secret)):
	case has:
		return cmp.Or(err, carryOut(webhookSecret, hidden, "", set))
	case err == nil: // webhooks that came before the subscribers would be dropped
		return carryOut(webhookSecret, "", hidden, set)
	}
	return err
}

// change notes a difference of a topic, and ends it unless dryRun is set.
func (q *appliedQueue) change(difference queuefile.Difference, dryRun bool, carryOut func() error) error {
	q.Changes = append(q.Changes, difference)
	state := stateChange
	if !dryRun {
		if err := carryOut(); err != nil {
			return err
		}
		state = stateChanged
	}
	if q.State == stateSame || q.State == stateKept {
		q.State = state
	}
	return nil
}

const (
	webhookSecret, webhookFormat = topics.WebhookPrefix + "Secret", topics.WebhookPrefix + "Format"
	// hidden is shown instead of a secret.
	hidden = "****"
)

// setOfTopic changes an attribute of a topic.
func setOfTopic(ctx context.Context, c *access.Connection, arn, name, value string) error {
	request := &sns.SetTopicAttributesInput{TopicArn: &arn, AttributeName: &name, AttributeValue: &value}
	_, err := c.Topics.SetTopicAttributes(ctx, request)
	return c.Explain("set "+name, err)
}

// createTopic creates a topic with its key, policy and tags, and returns the attributes that it was given. A topic
// drops what is published while it has no subscribers, so it is not created if one of their queues is missing.
func createTopic(ctx context.Context, c *access.Connection, declared *queuefile.Topic,
	others []string) (arn string, given map[string]string, err error) {
	account := ""
	if len(others) > 0 {
		account = access.AccountInARN(others[0])
	}
	for _, one := range declared.Subscriptions {
		if queuefile.CheckName(one.Subscriber) != nil { // an ARN or a URL
			continue
		}
		url, err := c.QueueMeant(ctx, one.Subscriber)
		if err != nil {
			return "", nil, err
		}
		queue, err := c.QueueARN(ctx, *url)
		if err != nil {
			return "", nil, err
		}
		account = access.AccountInARN(*queue)
	}
	given = map[string]string{}
	for name, written := range declared.Attributes {
		value := declared.InAccount(name, account)
		if (account != "" || value == written) && !strings.HasPrefix(name, ourPrefix) &&
			!queuefile.SameAttribute(name, "", value) {
			given[name] = value
		}
	}
	arn, err = topics.Create(ctx, c, declared.Name, given, declared.Tags)
	return arn, given, err
}

// applySubscriptions makes or changes the subscriptions of a topic, which has those that are present. The file may give
// one subscriber's messages to another. So no filter lets less pass until all new subscribers and filters are there.
// It adds the ARN of each subscription that it makes or changes to subscribed.
func applySubscriptions(
	ctx context.Context, c *access.Connection, t *appliedQueue, declared []queuefile.Subscription,
	present []topics.Subscription, subscribed map[string]bool, mode applyMode,
) error {
	account := access.AccountInARN(t.arn)
	bySubscriber := map[string]*topics.Subscription{}
	for i := range slices.Backward(present) {
		bySubscriber[present[i].Declared(account).Subscriber] = &present[i]
	}
	var changes []func() error
	var filters []filterChange
	for _, next := range declared {
		wanted := next.Shown(account)
		what, one := "subscriber "+wanted.Subscriber, bySubscriber[wanted.Subscriber]
		subscribe := func() error {
			made, err := topics.SubscribeAs(ctx, c, t.arn, &next)
			if err == nil {
				subscribed[made.ARN] = true
			}
			return err
		}
		from := func(before string) error {
			return t.change(queuefile.Difference{What: what, From: before, To: wanted.String()}, mode.dryRun, subscribe)
		}
		if one == nil {
			if !mode.permits(ctx, t, what, subscribing(t.arn, &next)) {
				continue
			}
			if err := from(""); err != nil {
				return err
			}
			continue
		}

		is := one.Declared(account)
		isSame := one.Pending || is.String() == wanted.String()
		var steps []consequence.Change
		if !isSame {
			steps = append(steps, one.ChangeTo(&wanted))
		}
		barring, err := barringQueues(ctx, c, t.arn, next.Queues(account))
		if err != nil {
			return err
		}
		for _, name := range mode.start.withoutNewQueues(barring) { // SubscribeAs lets the topic send to them
			steps = append(steps, consequence.Change{Action: "AddPermission", Target: name})
		}
		if !mode.permits(ctx, t, what, steps...) {
			continue
		}
		if next.HasPassword() { // which no service shows
			again := subscribing(t.arn, &next)
			again.Before = map[string]string{"Endpoint": one.Subscriber}
			if !mode.permitsSecret(ctx, t, "the password of "+what, again) {
				if one.Pending {
					continue
				}
				next.Subscriber = one.ARN // by which SubscribeAs changes only the settings
			}
		}
		if text := one.Loses(&next); text != "" {
			t.warnings = append(t.warnings, "topic "+t.Name+": "+text)
		}

		change := func() error { return from(is.String()) }
		switch {
		case isSame && len(barring) > 0:
			changes = append(changes, func() error { return from("rejected by a queue") })
		case isSame && next.HasPassword() && !mode.dryRun:
			changes = append(changes, subscribe)
		case isSame:
		case queuefile.Same(is.Filter, wanted.Filter) && is.OfBody == wanted.OfBody:
			changes = append(changes, change)
		default:
			filters = append(filters, filterChange{present: one, from: is, to: wanted, carryOut: change})
		}
	}
	for _, step := range changes {
		if err := step(); err != nil {
			return err
		}
	}
	return changeFilters(ctx, c, filters, mode.dryRun)
}

// subscribing returns the change that subscribes a declared subscriber to a topic.
func subscribing(topic string, declared *queuefile.Subscription) consequence.Change {
	endpoint := declared.Subscriber
	if queuefile.CheckName(endpoint) == nil {
		endpoint = strings.Replace(strings.TrimSuffix(topic, access.QueueName(topic)), ":sns:", ":sqs:", 1) + endpoint
	}
	return consequence.Change{Action: "Subscribe", Target: topic, Attributes: map[string]string{"Endpoint": endpoint}}
}

// barringQueues returns those queues of a subscription that are missing, or that do not let the topic send.
func barringQueues(ctx context.Context, c *access.Connection, topic string, queues []string) ([]string, error) {
	var barring []string
	for _, name := range queues {
		admits, err := topics.Admits(ctx, c, topic, name)
		if err != nil {
			return nil, err
		}
		if !admits {
			barring = append(barring, name)
		}
	}
	return barring, nil
}

// exportTopics declares the topics whose names begin with prefix. Many services that speak SQS have none.
func (e *queueExport) exportTopics(ctx context.Context, prefix string) error {
	_, err := e.Topics.ListTopics(ctx, new(sns.ListTopicsInput))
	switch code, status := refusalOf(err); {
	case refusals[code] && strings.Contains(code, "Denied"), code == "AuthorizationError":
		e.warnings["skipped, because the service denies ListTopics ("+code+")"] = []string{"topics"}
		return nil
	case err != nil && status != 0:
		return nil
	}
	arns, err := topics.All(ctx, e.Connection)
	if err != nil {
		return err
	}
	for _, arn := range arns {
		if !strings.HasPrefix(access.QueueName(arn), prefix) {
			continue
		}
		present, err := topics.Describe(ctx, e.Connection, arn)
		if err != nil {
			return err
		}
		topic := queuefile.Topic{Name: present.Name, Attributes: map[string]string{}, Tags: present.Tags}
		for name, value := range present.Attributes {
			usual := slices.Contains(topics.UsualAttributes, name) &&
				(name != "Policy" || strings.Contains(value, queuefile.DefaultPolicy))
			isDerived := name == "FifoTopic" || name == "BeginningArchiveTime"
			if !usual && value != "" && value != "false" && !isDerived {
				topic.Describe(name, value, access.AccountInARN(arn))
			}
		}
		for i := range present.Subscriptions {
			topic.Subscriptions = append(topic.Subscriptions, present.Subscriptions[i].Declared(access.AccountInARN(arn)))
		}
		e.hideSubscribers(&topic, present.Subscriptions)
		e.exportedTopics = append(e.exportedTopics, topic)
	}
	return nil
}
