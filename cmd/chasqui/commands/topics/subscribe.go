package topics

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
	"chasqui/frontend/policy"
	"chasqui/frontend/services/console/diagnosis"
)

// Attributes of subscriptions.
const (
	rawAttribute    = "RawMessageDelivery"
	filterAttribute = "FilterPolicy"
	scopeAttribute  = "FilterPolicyScope"
	scopeOfBodies   = "MessageBody"
	scopeOfHeaders  = "MessageAttributes"
)

type subscribeCommand struct {
	Topic      string `arg:"" help:"Name or ARN of the topic." complete:"topic"`
	Subscriber string `arg:"" help:"Name or ARN of a queue, URL of an HTTP server, or ARN of a subscription." complete:"queue"`
	Raw        bool   `help:"Deliver messages exactly as they were published, without the JSON envelope."`
	Filter     string `help:"Deliver only messages whose attributes match this filter policy, given as JSON or as a file name." placeholder:"JSON|FILE"`
	FilterBody string `help:"Deliver only messages whose JSON body matches this filter policy, given as JSON or as a file name." placeholder:"JSON|FILE"`
	DeadLetter string `help:"Queue for messages that cannot be delivered. It is created if it does not exist." placeholder:"QUEUE" complete:"queue"`
}

// Help is shown by chasqui topic subscribe --help.
func (*subscribeCommand) Help() string {
	return `If necessary, the command adds a statement to the queue's policy that lets the topic send to the queue.
Running the command again with other flags replaces all settings of the subscription, and warns about those that it
removes. To change individual settings, use "chasqui topic set-subscription".

An HTTP subscriber first gets a confirmation link, and the operator must allow its address (--push-allow).

Examples:

    chasqui topic subscribe orders billing
    chasqui topic subscribe orders mail --raw --filter '{"country":["DE","FR"]}'
    chasqui topic subscribe orders search --filter-body '{"total":[{"numeric":[">=",100]}]}' --dead-letter search-dead
    chasqui topic subscribe orders https://example.org/orders`
}

// Run subscribes a queue or an HTTP server, or changes its subscription.
func (c *subscribeCommand) Run(g *cli.Global, t *Command) error {
	if c.Filter != "" && c.FilterBody != "" {
		return cli.Misused("specify either --filter or --filter-body")
	}
	filter, err := readFilter(g, cmp.Or(c.Filter, c.FilterBody))
	if err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	connection := t.Connect(0)
	topic, err := topicMeant(ctx, connection, c.Topic)
	if err != nil {
		return err
	}
	if err := connection.CheckARNs(ctx, c.Subscriber, c.DeadLetter); err != nil {
		return err
	}
	one, err := SubscribeAs(ctx, connection, topic, &queuefile.Subscription{
		Subscriber: c.Subscriber, Raw: c.Raw, Filter: filter, OfBody: c.FilterBody != "", DeadLetter: c.DeadLetter,
	})
	if err != nil {
		return err
	}
	if warning := one.removed; warning != "" {
		fmt.Fprintf(g.Stderr, "warning: %s. To change individual settings, use chasqui topic set-subscription\n",
			cli.Plain(warning))
	}
	one.Subscriber = consequence.WithoutPassword(one.Subscriber) // the output may become the log of a deployment
	text := "subscribed " + one.name()
	if one.Pending {
		text += ", pending confirmation through the link that it receives"
	}
	return cli.Show(g.Stdout, t.Output, one, nil, [][]string{{text}})
}

// readFilter returns a filter policy, which is an object. Any other text names the file that has it.
func readFilter(g *cli.Global, given string) (string, error) {
	if given == "" || strings.Contains(given, "{") {
		return strings.TrimPrefix(given, "\ufeff"), nil // from a shell that has read a file
	}
	text, err := cli.ReadJSON(g, "read the filter in", given)
	if err != nil {
		return "", cli.Failed(err)
	}
	var compact bytes.Buffer
	err = json.Compact(&compact, text)
	return compact.String(), err
}

// SubscribeAs subscribes a queue or an HTTP server, or changes its subscription. It provides what a queue needs for
// that: a policy, and the dead-letter queue.
func SubscribeAs(
	ctx context.Context, c *access.Connection, topic string, wanted *queuefile.Subscription,
) (one *Subscription, err error) {
	one = &Subscription{Raw: wanted.Raw, Filter: wanted.Filter}
	if wanted.OfBody {
		one.FilterScope = scopeOfBodies
	}
	var present *Subscription
	subscriber := wanted.Subscriber
	if strings.HasPrefix(subscriber, topic+":") { // the ARN of a subscription
		if present, err = subscription(ctx, c, subscriber); cli.ExitCode(err, 0) == cli.ExitNotFound {
			return nil, cli.NotFound("subscription %s does not exist: chasqui topic show lists the subscriptions", subscriber)
		} else if err != nil {
			return nil, err
		}
		subscriber = present.Subscriber
	}
	if one.Protocol, one.Subscriber, err = findSubscriber(ctx, c, subscriber); err != nil {
		return nil, err
	}
	queues, err := newPreparation(ctx, c, topic, wanted.DeadLetter)
	if err != nil {
		return nil, err
	}
	one.DeadLetter = queues.deadLetter
	queues.dryRun = func() error { return trySubscribe(ctx, c, topic, one) }
	if present != nil { // Subscribe would not find it by a URL whose password is hidden
		one.ARN = present.ARN
		queues.dryRun = func() error { return tryChange(ctx, c, one) }
	}
	return one, queues.run(ctx, one.Subscriber, func() (err error) {
		one.DeadLetter = queues.deadLetter
		if one.ARN == "" {
			if one.ARN, err = subscribe(ctx, c, topic, one); err != nil {
				return err
			}
		}
		return access.RetryConflicts(func() error {
			present, err := subscription(ctx, c, one.ARN)
			if err != nil {
				return err
			}
			one.Pending, one.removed = present.Pending, present.Loses(wanted)
			return changeSubscription(ctx, c, present, one)
		})
	})
}

// findSubscriber returns the protocol and the endpoint of a subscriber.
func findSubscriber(ctx context.Context, c *access.Connection, name string) (protocol, endpoint string, err error) {
	if scheme, _, ok := strings.Cut(name, "://"); ok {
		return strings.ToLower(scheme), name, nil
	}
	if strings.HasPrefix(name, "arn:") {
		return QueueProtocol, name, nil
	}
	url, err := c.QueueMeant(ctx, name)
	if err != nil {
		return "", "", err
	}
	arn, err := c.QueueARN(ctx, *url)
	if err != nil {
		return "", "", err
	}
	return QueueProtocol, *arn, nil
}

const QueueProtocol = "sqs"

const policyAttribute = string(types.QueueAttributeNamePolicy)

// TagsFor returns the tags of a queue if one of the policies reads them, and the caller may list them.
func TagsFor(ctx context.Context, c *access.Connection, url *string, policies ...string) (map[string]string, error) {
	if !slices.ContainsFunc(policies, consequence.ReadsTags) {
		return nil, nil
	}
	got, err := c.ListQueueTags(ctx, &sqs.ListQueueTagsInput{QueueUrl: url})
	if err == nil {
		return got.Tags, nil
	}
	if err = c.Explain("list the tags of "+access.QueueName(*url), err); isRefusal(ctx, err) {
		return nil, nil
	}
	return nil, err
}

// topicMaySend reports whether the policy of a queue with some tags lets a topic send.
func topicMaySend(text, topic, queue string, tags map[string]string) bool {
	return consequence.TopicMaySend(text, topic, access.AccountInARN(queue), access.QueueName(queue), tags)
}

// surelyRefuses reports whether the policy of a queue refuses a topic, whatever the tags and organisations are.
func surelyRefuses(text, topic, queue string) bool {
	return text == "" || !topicMaySend(text, topic, queue, nil) &&
		!policy.Load(text, policy.OfQueue).NeedsMoreThan(sendRequest(topic, queue))
}

func sendRequest(topic, queue string) *policy.Request {
	return policy.TopicSendRequest(topic, access.AccountInARN(topic), access.AccountInARN(queue), access.QueueName(queue))
}

// withTopic adds a statement to the policy of a queue that lets a topic send.
func withTopic(text, topic, queue string) (string, error) {
	document := map[string]any{"Version": "2012-10-17"}
	if text != "" {
		if err := json.Unmarshal([]byte(text), &document); err != nil {
			return "", err
		}
	}
	statements, several := document["Statement"].([]any)
	if one := document["Statement"]; one != nil && !several {
		statements = []any{one}
	}
	document["Statement"] = append(statements, map[string]any{
		"Effect": "Allow", "Principal": map[string]string{"Service": policy.ServiceOfTopics}, "Action": "sqs:SendMessage",
		"Resource": queue, "Condition": map[string]any{"ArnEquals": map[string]string{"aws:SourceArn": topic}},
	})
	extended, err := json.Marshal(document)
	return string(extended), err
}

// Subscription is a subscription of a topic.
type Subscription struct {
	// Subscriber is the ARN of a queue, or a URL.
	Subscriber  string `json:"subscriber"`
	Protocol    string `json:"protocol"`
	ARN         string `json:"arn"`
	Raw         bool   `json:"raw"`
	Filter      string `json:"filter,omitempty"`
	FilterScope string `json:"filter_scope,omitempty"`
	DeadLetter  string `json:"dead_letter,omitempty"`
	Pending     bool   `json:"pending,omitempty"`
	// Waiting is how many messages wait for the subscriber, nil if that is unknown.
	Waiting *int   `json:"waiting,omitempty"`
	Problem string `json:"problem,omitempty"`
	// Counts is nil if they are unknown.
	Counts *Counts `json:"counts,omitempty"`

	read    map[string]string // its attributes as the service has shown them
	removed string            // the result of Loses, after SubscribeAs
}

// name returns the name of a queue, or the URL of a server.
func (one *Subscription) name() string {
	if one.Protocol == QueueProtocol {
		return access.QueueName(one.Subscriber)
	}
	return consequence.WithoutPassword(one.Subscriber)
}

func (one *Subscription) row() []string {
	gets, filter, waiting := "notifications", "", ""
	if one.Raw {
		gets = "raw messages"
	}
	if filter = one.Filter; one.FilterScope == scopeOfBodies {
		filter = "body " + filter
	}
	if one.Waiting != nil {
		waiting = strconv.Itoa(*one.Waiting)
	}
	row := append([]string{one.name(), gets, cmp.Or(filter, "-")}, one.Counts.cells()...)
	return append(row, cmp.Or(waiting, "-"), cmp.Or(one.Problem, "-"), cmp.Or(one.ARN, "-"))
}

// attributes returns the settings of a subscription as the service takes them.
func (one *Subscription) attributes() map[string]string {
	attributes := map[string]string{rawAttribute: strconv.FormatBool(one.Raw)}
	if one.Filter != "" {
		attributes[filterAttribute] = one.Filter
		attributes[scopeAttribute] = cmp.Or(one.FilterScope, scopeOfHeaders)
	}
	if one.DeadLetter != "" {
		attributes[access.RedrivePolicyAttribute] = fmt.Sprintf(`{"deadLetterTargetArn":%q}`, one.DeadLetter)
	}
	return attributes
}

// subscribe makes a subscription unless it exists, and returns its ARN.
func subscribe(ctx context.Context, c *access.Connection, topic string, one *Subscription) (string, error) {
	request := &sns.SubscribeInput{
		TopicArn: &topic, Protocol: &one.Protocol, Endpoint: &one.Subscriber, Attributes: one.attributes(),
		ReturnSubscriptionArn: true,
	}
	made, err := c.Topics.Subscribe(ctx, request)
	if differs(err) {
		request.Attributes = nil // it only finds the subscription
		made, err = c.Topics.Subscribe(ctx, request)
	}
	if err != nil {
		return "", c.Explain("subscribe "+one.name(), err)
	}
	return *made.SubscriptionArn, nil
}

// differs reports whether a topic or subscription exists with other attributes.
func differs(err error) bool { return access.HasCause(err, access.DifferentAttributes) }

// subscription returns a subscription by its ARN.
func subscription(ctx context.Context, c *access.Connection, arn string) (*Subscription, error) {
	got, err := c.Topics.GetSubscriptionAttributes(ctx, &sns.GetSubscriptionAttributesInput{SubscriptionArn: &arn})
	if err != nil {
		return nil, c.Explain("subscription "+arn, err)
	}
	var redrive struct {
		Target string `json:"deadLetterTargetArn"`
	}
	if text := got.Attributes[access.RedrivePolicyAttribute]; text != "" {
		if err := json.Unmarshal([]byte(text), &redrive); err != nil {
			return nil, fmt.Errorf("the dead-letter queue of subscription %s: %w", arn, err)
		}
	}
	return &Subscription{
		Subscriber: got.Attributes["Endpoint"], Protocol: got.Attributes["Protocol"], ARN: arn,
		Raw: got.Attributes[rawAttribute] == "true", Pending: got.Attributes["PendingConfirmation"] == "true",
		Filter: got.Attributes[filterAttribute], FilterScope: got.Attributes[scopeAttribute], DeadLetter: redrive.Target,
		read: got.Attributes,
	}, nil
}

// subscriptions returns all subscriptions of a topic. Those that wait for their endpoint have no ARN and no settings.
func subscriptions(ctx context.Context, c *access.Connection, topic string) ([]Subscription, error) {
	lines := []Subscription{}
	request := &sns.ListSubscriptionsByTopicInput{TopicArn: &topic}
	for pages := sns.NewListSubscriptionsByTopicPaginator(c.Topics, request); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, c.Explain("list the subscriptions of "+access.QueueName(topic), err)
		}
		for _, one := range page.Subscriptions {
			lines = append(lines, Subscription{
				Subscriber: aws.ToString(one.Endpoint), Protocol: aws.ToString(one.Protocol),
				ARN: aws.ToString(one.SubscriptionArn),
			})
		}
	}
	arns := make([]string, len(lines))
	for i := range lines {
		arns[i] = lines[i].ARN
	}
	return lines, access.ForEach(ctx, arns, func(ctx context.Context, i int) error {
		if lines[i].Pending = !strings.HasPrefix(arns[i], "arn:"); lines[i].Pending {
			lines[i].ARN = ""
			return nil
		}
		one, err := subscription(ctx, c, arns[i])
		if err == nil {
			lines[i] = *one
		}
		return err
	})
}

// examine looks for a reason why a subscriber gets nothing.
func examine(ctx context.Context, c *access.Connection, topic string, one *Subscription) {
	one.Problem = diagnosis.ReplayProblem(one.read["ReplayPolicy"])
	switch {
	case one.Pending:
		one.Problem = "it has not confirmed yet"
	case one.Protocol != QueueProtocol || access.AccountInARN(one.Subscriber) != access.AccountInARN(topic):
	default:
		url, err := c.QueueURL(ctx, one.name())
		if err != nil {
			one.Problem = "there is no such queue"
			if cli.ExitCode(err, 0) != cli.ExitNotFound {
				one.Problem = err.Error()
			}
			return
		}
		attributes, err := c.Attributes(ctx, url, types.QueueAttributeNamePolicy)
		if err == nil && surelyRefuses(attributes[policyAttribute], topic, one.Subscriber) {
			one.Problem = "its policy does not let the topic send (needed unless --auth is off)"
		}
	}
}

type unsubscribeCommand struct {
	Topic            string `arg:"" help:"Name or ARN of the topic." complete:"topic"`
	Subscriber       string `arg:"" help:"Name or ARN of a queue, URL of an HTTP server, or ARN of a subscription." complete:"queue"`
	undeliveredFlags `embed:""`
}

// Help is shown by chasqui topic unsubscribe --help.
func (*unsubscribeCommand) Help() string {
	return `Messages that have not been delivered yet are deleted. A subscribed queue keeps its messages and its policy.

` + undeliveredHelp + `

Examples:

    chasqui topic unsubscribe orders mail
    chasqui topic unsubscribe orders https://example.org/orders`
}

// Run ends a subscription.
func (c *unsubscribeCommand) Run(g *cli.Global, selected *kong.Context, t *Command) error {
	if err := t.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	ctx := context.Background() // Ctrl-C ends the process here: nothing has been changed
	connection := t.Connect(0)
	topic, err := topicMeant(ctx, connection, c.Topic)
	if err != nil {
		return err
	}
	one, err := subscriptionMeant(ctx, connection, topic, c.Subscriber)
	if err != nil {
		return err
	}
	change := consequence.Change{Action: "Unsubscribe", Target: one.ARN}
	if err := connection.Confirm(ctx, g, t.Output, c.Yes, change); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	if _, err := connection.Topics.Unsubscribe(ctx, &sns.UnsubscribeInput{SubscriptionArn: &one.ARN}); err != nil {
		return connection.Explain("unsubscribe "+one.name(), err)
	}
	return cli.Show(g.Stdout, t.Output, one, nil, [][]string{{"unsubscribed " + one.name()}})
}

// Declared returns the declaration of a subscription of a topic of an account.
func (one *Subscription) Declared(account string) queuefile.Subscription {
	attributes := one.attributes()
	attributes["Endpoint"], attributes["Protocol"] = one.Subscriber, one.Protocol
	return queuefile.DescribeSubscription(attributes, account)
}
