// Package topics has the commands that manage topics and their subscriptions.
package topics

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sns/types"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Command are the commands about topics. They speak the API of SNS, and that of SQS for the queues of subscribers.
type Command struct {
	access.Service `embed:""`

	Create      createCommand      `cmd:"" help:"Create a topic."`
	Ls          listCommand        `cmd:"" help:"List topics."`
	Show        showCommand        `cmd:"" help:"Show a topic with its subscriptions."`
	Subscribe   subscribeCommand   `cmd:"" help:"Subscribe a queue or an HTTP server to a topic."`
	Unsubscribe unsubscribeCommand `cmd:"" help:"Delete a subscription."`
	Publish     publishCommand     `cmd:"" help:"Publish messages to a topic."`
	Webhook     webhookCommand     `cmd:"" help:"Create a webhook URL that posts messages to a topic."`
	Delete      deleteCommand      `cmd:"" help:"Delete a topic with its subscriptions."`

	SetSubscription setSubscriptionCommand `cmd:"" help:"Change individual settings of a subscription."`
}

// Help is shown by chasqui topic --help.
func (*Command) Help() string {
	return `A topic delivers each message to all its subscribers. Specify a topic by name or ARN. These commands work with
AWS, and with any service that serves SNS and SQS at the same endpoint. Without --endpoint, they connect to "chasqui
dev" on this machine.

Examples:

    chasqui topic create orders
    chasqui topic subscribe orders billing
    chasqui topic subscribe orders mail --filter '{"country":["DE","FR"]}'
    chasqui topic publish orders '{"id":17}' --attribute country=DE
    chasqui topic show orders
    chasqui topic unsubscribe orders mail
    chasqui topic delete orders`
}

// topicLine is a topic in a list.
type topicLine struct {
	Name string `json:"name"`
	ARN  string `json:"arn"`
	// Published is how many messages a second were published lately. It is missing if it was not asked for.
	Published *float64 `json:"published_per_second,omitempty"`
}

func lineOfTopic(arn string) topicLine { return topicLine{Name: access.QueueName(arn), ARN: arn} }

type createCommand struct {
	Name      string            `arg:"" help:"Name of the topic."`
	Attribute map[string]string `help:"Topic attribute, as in the SNS API. Can be repeated." short:"a" mapsep:"none" placeholder:"NAME=VALUE" complete:"topic attribute"`
	Tag       map[string]string `help:"Tag of the topic. Can be repeated." mapsep:"none" placeholder:"KEY=VALUE"`
}

// Help is shown by chasqui topic create --help.
func (*createCommand) Help() string {
	return `A name that ends in .fifo creates a FIFO topic. If the topic already exists, it is not changed, and must have
the same attributes and tags.

Examples:

    chasqui topic create orders --tag team=blue
    chasqui topic create payments.fifo -a ContentBasedDeduplication=true`
}

// Run creates a topic.
func (c *createCommand) Run(ctx context.Context, g *cli.Global, t *Command) error {
	for name, value := range c.Attribute {
		var err error
		if c.Attribute[name], err = queuefile.InBytes(name, value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	arn, err := Create(ctx, t.Connect(0), c.Name, c.Attribute, c.Tag)
	if err != nil {
		return err
	}
	return g.Say(t.Output, lineOfTopic(arn), arn)
}

// Create creates a topic, a FIFO topic if the name ends so, and returns its ARN.
func Create(ctx context.Context, c *access.Connection, name string, attributes,
	tags map[string]string) (string, error) {
	if strings.HasSuffix(name, ".fifo") {
		attributes = maps.Clone(attributes)
		if attributes == nil {
			attributes = map[string]string{}
		}
		attributes["FifoTopic"] = "true"
	}
	request := &sns.CreateTopicInput{Name: &name, Attributes: attributes}
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		value := tags[key]
		request.Tags = append(request.Tags, types.Tag{Key: &key, Value: &value})
	}
	created, err := c.Topics.CreateTopic(ctx, request)
	if err != nil {
		return "", c.Explain("create topic "+name, err)
	}
	return *created.TopicArn, nil
}

type showCommand struct {
	Name              string `arg:"" help:"Name or ARN of the topic." complete:"topic"`
	access.AdminFlags `embed:""`
}

// Help is shown by chasqui topic show --help.
func (*showCommand) Help() string {
	return `DELIVERED, FILTERED OUT and FAILED count messages since the frontends started, and lag by up to 8 seconds.
FAILED messages became dead letters or were lost. WAITING messages could not be delivered yet. The counts are shown
only if the context, --data or --metadata identifies the cluster.

PROBLEM shows why a subscriber may not be getting messages, and how many it has missed recently. ARN identifies the
subscription for "topic subscribe", "topic unsubscribe" and "dlq redrive --to".

Examples:

    chasqui topic show orders
    chasqui topic show orders --data ./data
    chasqui topic show orders -o json | jq -r '.subscriptions[].subscriber'`
}

// Description is everything about a topic.
type Description struct {
	topicLine
	Attributes    map[string]string `json:"attributes"`
	Tags          map[string]string `json:"tags,omitempty"`
	Subscriptions []Subscription    `json:"subscriptions"`
}

// Attributes that every topic has. People see what the subscriptions say better, or what was set.
var UsualAttributes = []string{
	"TopicArn", "Owner", "Policy", "EffectiveDeliveryPolicy", "SubscriptionsConfirmed", "SubscriptionsPending",
	"SubscriptionsDeleted",
}

// Run shows a topic.
func (c *showCommand) Run(ctx context.Context, g *cli.Global, selected *kong.Context, t *Command) error {
	if err := t.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	connection := t.Connect(0)
	topic, err := Describe(ctx, connection, c.Name)
	if err != nil {
		return err
	}
	slices.SortFunc(topic.Subscriptions, func(a, b Subscription) int { return strings.Compare(a.name(), b.name()) })
	for i := range topic.Subscriptions {
		examine(ctx, connection, topic.ARN, &topic.Subscriptions[i])
	}
	if t.ServedBy(g, selected, &c.ClusterFlags) {
		c.countWaiting(ctx, g, topic)
	}
	if t.Output == "json" {
		return cli.WriteJSON(g.Stdout, topic, "  ")
	}
	rows := [][]string{{"ARN", topic.ARN}}
	for _, name := range slices.Sorted(maps.Keys(topic.Attributes)) {
		if value := topic.Attributes[name]; value != "" && !slices.Contains(UsualAttributes, name) {
			rows = append(rows, []string{name, cli.Printable(value)})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(topic.Tags)) {
		rows = append(rows, []string{"tag " + cli.Printable(key), cli.Printable(topic.Tags[key])})
	}
	if err := cli.WriteTable(g.Stdout, append(rows, nil)); err != nil {
		return err
	}
	rows = nil
	for i := range topic.Subscriptions {
		rows = append(rows, topic.Subscriptions[i].row())
	}
	header := []string{"SUBSCRIBER", "GETS", "FILTER", "DELIVERED", "FILTERED OUT", "FAILED", "WAITING", "PROBLEM", "ARN"}
	return cli.WriteTable(g.Stdout, append([][]string{header}, rows...))
}

// countWaiting asks the cluster how many messages wait for each subscription, and which did not reach their subscriber.
// If it cannot tell, the counts stay away.
func (c *showCommand) countWaiting(ctx context.Context, g *cli.Global, topic *Description) {
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(ctx, access.CountTimeout)
	defer cancel()
	found, err := admin.Queues(ctx, access.AccountInARN(topic.ARN), subscriptionRecords(topic.Name))
	if err != nil {
		return
	}
	status, err := admin.Client.Status(ctx)
	if err != nil {
		return
	}
	for i := range topic.Subscriptions {
		one, waiting := &topic.Subscriptions[i], 0
		if one.Pending {
			continue
		}
		one.Problem = cmp.Or(diagnosis.TopicProblem(status, one.ARN), one.Problem)
		for _, q := range found {
			if strings.HasSuffix(q.Name, access.QueueName(one.ARN)) {
				waiting += q.Visible + q.InFlight + q.Delayed
			}
		}
		one.Waiting = &waiting
	}
	for _, q := range found {
		_, id := catalog.ParseTopicRecord(q.Name)
		if problem := diagnosis.TopicProblem(status, topic.ARN+":"+id); id != "" && problem != "" {
			if record, err := admin.Client.GetQueue(ctx, q.Account, q.Name); err == nil {
				topic.explainPending(record, problem)
			}
		}
	}
	if err := topic.addCounts(ctx, admin, found); err != nil {
		fmt.Fprintln(g.Stderr, "warning:", err)
	}
}

// explainPending says why the subscriber of a record has not confirmed. The API hides the ARN of such a subscription.
func (d *Description) explainPending(record *catalog.Queue, problem string) {
	var settings struct{ Endpoint string }
	if json.Unmarshal([]byte(record.Attributes.Topic), &settings) != nil {
		return
	}
	for i := range d.Subscriptions {
		one := &d.Subscriptions[i]
		if one.Pending && catalog.RedactURL(one.Subscriber) == catalog.RedactURL(settings.Endpoint) { // it is encrypted
			one.Problem = problem
		}
	}
}

// undeliveredHelp is a paragraph in the help of the commands that delete subscriptions.
const undeliveredHelp = `If messages are waiting for delivery, or are kept after a failed delivery, the command asks for
confirmation on a terminal. Otherwise it requires --yes. The same holds if it cannot count them, as on AWS.`

// undeliveredFlags are the flags of these commands.
type undeliveredFlags struct {
	Yes              bool `help:"Do not ask for confirmation if undelivered messages would be deleted."`
	cli.ClusterFlags `embed:""`
}

type deleteCommand struct {
	Name             string `arg:"" help:"Name or ARN of the topic." complete:"topic"`
	undeliveredFlags `embed:""`
}

// Help is shown by chasqui topic delete --help.
func (*deleteCommand) Help() string {
	return `Undelivered messages are deleted too. Subscribed queues keep their messages.

` + undeliveredHelp + `

Example:

    chasqui topic delete orders`
}

// Run deletes a topic.
func (c *deleteCommand) Run(g *cli.Global, selected *kong.Context, t *Command) error {
	if err := t.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	ctx := context.Background() // Ctrl-C ends the process here: nothing has been changed
	connection := t.Connect(0)
	arn, err := topicMeant(ctx, connection, c.Name)
	if err != nil {
		return err
	}
	change := consequence.Change{Action: "DeleteTopic", Target: arn}
	if err := connection.Confirm(ctx, g, t.Output, c.Yes, change); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	if _, err := connection.Topics.DeleteTopic(ctx, &sns.DeleteTopicInput{TopicArn: &arn}); err != nil {
		return connection.Explain("delete topic "+c.Name, err)
	}
	return g.Say(t.Output, lineOfTopic(arn), "deleted "+access.QueueName(arn))
}

type listCommand struct {
	Prefix            string `arg:"" optional:"" help:"Name prefix."`
	Counts            bool   `help:"Show the publish rate over the last minute, in messages per second."`
	access.AdminFlags `embed:""`
}

// Help is shown by chasqui topic ls --help.
func (*listCommand) Help() string {
	return `--counts works only if the context, --data or --metadata identifies the cluster. Publishes are counted only by
the frontends, so a restart resets the count.

Examples:

    chasqui topic ls
    chasqui topic ls team-a- --counts`
}

// Run lists topics.
func (c *listCommand) Run(ctx context.Context, g *cli.Global, selected *kong.Context, t *Command) error {
	if err := t.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	arns, err := All(ctx, t.Connect(0))
	if err != nil {
		return err
	}
	lines := []topicLine{}
	for _, arn := range arns {
		if line := lineOfTopic(arn); strings.HasPrefix(line.Name, c.Prefix) {
			lines = append(lines, line)
		}
	}
	header := []string{"TOPIC"}
	if c.Counts {
		if !t.ServedBy(g, selected, &c.ClusterFlags) {
			return errors.New("--counts: no cluster is known: pass --data or --metadata")
		}
		if err := c.addPublished(ctx, g, lines); err != nil {
			return err
		}
		header = append(header, "PUBLISHED")
	}
	rows := make([][]string, len(lines))
	for i := range lines {
		if rows[i] = []string{lines[i].Name}; lines[i].Published != nil {
			rows[i] = append(rows[i], fmt.Sprintf("%.1f/s", *lines[i].Published))
		}
	}
	return cli.Show(g.Stdout, t.Output, map[string]any{"topics": lines}, header, rows)
}

// addPublished asks the cluster how busy topics are.
func (c *listCommand) addPublished(ctx context.Context, g *cli.Global, lines []topicLine) error {
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return err
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	slots, err := admin.Client.Slots(ctx)
	if err != nil {
		return err
	}
	return admin.Reach(func(cache *metadata.Cache, hosts *backend.Client) error {
		client := partitions.NewClient(admin.Host, cache, hosts)
		defer client.Close()
		perSecond, err := client.Published(ctx, slots)
		if err != nil {
			return err
		}
		return access.ForEach(ctx, make([]string, len(lines)), func(ctx context.Context, i int) error {
			record, err := cache.Queue(ctx, access.AccountInARN(lines[i].ARN), catalog.TopicRecord(lines[i].Name))
			if errors.Is(err, metadata.ErrNoSuchQueue) { // it was deleted meanwhile
				return nil
			}
			if err != nil {
				return err
			}
			published := perSecond[record.ID]
			lines[i].Published = &published
			return nil
		})
	})
}
