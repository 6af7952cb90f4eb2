//go:build !wasip1

// Package queues has the commands that manage queues, including those that apply a file of declared queues and topics.
package queues

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/policy"
)

// Command are the commands about queues. All but restore, and what is asked with --admin or --deleted, go through
// the SQS API.
type Command struct {
	access.Service `embed:""`

	Ls      listCommand    `cmd:"" help:"List queues."`
	Create  createCommand  `cmd:"" help:"Create a queue."`
	Show    showCommand    `cmd:"" help:"Show a queue's attributes and tags."`
	Set     setCommand     `cmd:"" help:"Change a queue's attributes and tags."`
	Pause   pauseCommand   `cmd:"" help:"Pause delivery to a queue's consumers."`
	Resume  resumeCommand  `cmd:"" help:"Resume delivery from a paused queue."`
	Webhook webhookCommand `cmd:"" help:"Create a webhook URL that posts messages to a queue."`
	Apply   applyCommand   `cmd:"" help:"Create and update queues from a declaration file."`
	Export  exportCommand  `cmd:"" help:"Print existing queues as a declaration file for queue apply."`
	Purge   purgeCommand   `cmd:"" help:"Permanently delete all messages of a queue."`
	Delete  deleteCommand  `cmd:"" help:"Delete a queue."`
	Restore restoreCommand `cmd:"" help:"Restore a deleted queue with its messages."`
	Migrate migrateCommand `cmd:"" help:"Migrate a partition to another slot, for administrators."`
	Grow    growCommand    `cmd:"" help:"Add a partition to a queue, for administrators."`
	GiveUp  giveUpCommand  `cmd:"" help:"Discard messages that no host can read (administrators only)."`
}

// Help is shown by chasqui queue --help.
func (*Command) Help() string {
	return `Specify a queue by name or URL. These commands work with any SQS-compatible service. Without --endpoint, they
connect to "chasqui dev" on this machine.

Commands for administrators (restore, delete --admin, ls --deleted) connect to the metadata hosts instead. Specify
those with --metadata, or with --data for a cluster on this machine.

Examples:

    chasqui queue create orders -a VisibilityTimeout=60 -a ChasquiDeletionProtection=true --tag team=blue
    chasqui queue create payments.fifo
    chasqui queue ls --counts
    chasqui queue show orders -o json
    chasqui queue set orders -a ChasquiDeletionProtection=false
    chasqui queue delete orders
    chasqui queue ls --deleted
    chasqui queue restore orders --metadata 10.0.0.1:9351,10.0.0.2:9351,10.0.0.3:9351
    chasqui queue ls --endpoint https://sqs.eu-west-1.amazonaws.com --region eu-west-1`
}

// queueLine is a queue in a list.
type queueLine struct {
	Name string `json:"name"`
	URL  string `json:"url"`
	// The counts are there if they were asked for.
	Visible  string `json:"visible,omitempty"`
	InFlight string `json:"in_flight,omitempty"`
	Delayed  string `json:"delayed,omitempty"`
	// StoredBytes is missing if the service does not tell it.
	StoredBytes string `json:"stored_bytes,omitempty"`
	CapBytes    string `json:"cap_bytes,omitempty"`
}

type listCommand struct {
	Prefix            string `arg:"" optional:"" help:"Name prefix."`
	Counts            bool   `help:"Count each queue's messages and bytes." env:"CHASQUI_COUNTS"`
	Deleted           bool   `help:"List deleted queues that can be restored, for administrators." env:"CHASQUI_DELETED"`
	access.AdminFlags `embed:""`
}

// Help is shown by chasqui queue ls --help.
func (*listCommand) Help() string {
	return `If the context, --data or --metadata identifies the cluster, the counts are read in a single request.
Otherwise the command queries each queue separately, which takes longer.

Examples:

    chasqui queue ls
    chasqui queue ls team-a- --counts
    chasqui queue ls --deleted --data ./data`
}

// Run lists queues.
func (c *listCommand) Run(g *cli.Global, selected *kong.Context, q *Command) error {
	if c.Deleted {
		return c.listDeleted(g, q.Output)
	}
	ctx, release := cli.UntilSignal()
	defer release()
	if err := q.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	connection := q.Connect(0)
	urls, err := connection.Queues(ctx, c.Prefix)
	if err != nil {
		return err
	}
	lines := []queueLine{}
	header, rows := []string{"QUEUE"}, [][]string(nil)
	if c.Counts {
		header = []string{"QUEUE", "VISIBLE", "IN FLIGHT", "DELAYED", "STORED"}
	}
	count := countEach(connection)
	if c.Counts && len(urls) > 0 && q.ServedBy(g, selected, &c.ClusterFlags) {
		if known := c.countAll(ctx, g, urls[0]); known != nil {
			count = known
		}
	}
	counted := make([]counts, len(urls))
	if c.Counts {
		err := access.ForEach(ctx, urls, func(ctx context.Context, i int) (err error) {
			counted[i], err = count(ctx, urls[i])
			return err
		})
		if err != nil {
			return err
		}
	}
	for i, url := range urls {
		line := queueLine{Name: access.QueueName(url), URL: url}
		row := []string{line.Name}
		if c.Counts {
			line.Visible, line.InFlight, line.Delayed = counted[i][0], counted[i][1], counted[i][2]
			line.StoredBytes, line.CapBytes = counted[i][3], counted[i][4]
			row = append(row, line.Visible, line.InFlight, line.Delayed, readableSize(line.StoredBytes)+ofCap(line.CapBytes))
		}
		lines, rows = append(lines, line), append(rows, row)
	}
	return cli.Show(g.Stdout, q.Output, map[string]any{"queues": lines}, header, rows)
}

type createCommand struct {
	Name          string `arg:"" help:"Name of the queue."`
	queueSettings `embed:""`
}

// Help is shown by chasqui queue create --help.
func (*createCommand) Help() string {
	return `A name that ends in .fifo creates a FIFO queue. chasqui adds these attributes (* means fixed at creation):

` + queuefile.Help() + `
If --dlq creates the dead-letter queue, that queue gets a retention of 14 days and the tag chasqui:ImplicitRetention.
CreateQueue normally fails if the queue exists with other attributes. Because of the tag, an application can still
create this queue with the SQS default of 4 days, and the queue keeps its 14 days. Setting a retention yourself
removes the tag.

Examples:

    chasqui queue create orders
    chasqui queue create orders -a VisibilityTimeout=5m -a MessageRetentionPeriod=14d --tag team=blue
    chasqui queue create orders --dlq orders-dead --max-receives 3
    chasqui queue create clicks -a ChasquiDelivery=atMostOnce
    chasqui queue create payments.fifo -a ContentBasedDeduplication=true`
}

// Run creates a queue.
func (c *createCommand) Run(ctx context.Context, g *cli.Global, q *Command) error {
	connection := q.Connect(0)
	attributes, err := c.attributes()
	if err != nil {
		return err
	}
	var url string
	err = c.submit(ctx, connection, c.Name, attributes, func() (err error) {
		url, err = connection.Create(ctx, c.Name, attributes, c.Tag)
		return err
	})
	if err != nil {
		return err
	}
	fmt.Fprint(g.Stderr, policyWarning("queue "+c.Name, attributes[policyAttribute], policy.OfQueue))
	if attributes[access.RedrivePolicyAttribute] != "" {
		warnOfShortRetention(ctx, g, connection, url)
	}
	return g.Say(q.Output, queueLine{Name: c.Name, URL: url}, url)
}

type showCommand struct {
	Name string `arg:"" help:"Name or URL of the queue." complete:"queue"`
}

// Help is shown by chasqui queue show --help.
func (*showCommand) Help() string {
	return `Attributes that are specific to chasqui are shown only if they differ from their defaults.

Messages that have moved from memory to disk behave like the others, also when the queue's settings change. Only their
counts differ. The counts include some expired messages until consumers reach them, and show the delayed messages of a
FIFO queue as visible.

Examples:

    chasqui queue show orders
    chasqui queue show orders -o json | jq -r .attributes.ApproximateNumberOfMessages`
}

// queueDescription is everything about a queue.
type queueDescription struct {
	Name       string              `json:"name"`
	URL        string              `json:"url"`
	Attributes map[string]string   `json:"attributes"`
	Tags       map[string]string   `json:"tags,omitempty"`
	Consumers  *queueConsumers     `json:"consumers,omitempty"`
	Balance    *partitions.Balance `json:"balance,omitempty"`
}

// Run shows a queue.
func (c *showCommand) Run(ctx context.Context, g *cli.Global, q *Command) error {
	connection := q.Connect(0)
	url, err := connection.QueueMeant(ctx, c.Name)
	if err != nil {
		return err
	}
	attributes, err := connection.Attributes(ctx, url)
	if err != nil {
		return err
	}
	consumers, expired, err := useOf(ctx, connection, url)
	if err != nil {
		return err
	}
	if attributes[logAttribute] != "" || expired != "" && expired != "0" {
		attributes[expiredAttribute] = expired
	}
	stored, err := ownAttributes(ctx, connection, url, storedAttribute)
	if err != nil {
		return err
	}
	maps.Copy(attributes, stored)
	balance, caps, err := balanceOf(ctx, connection, url)
	if err != nil {
		return err
	}
	maps.Copy(attributes, caps)
	tags, err := connection.ListQueueTags(ctx, &sqs.ListQueueTagsInput{QueueUrl: url})
	if err != nil {
		return connection.Explain(c.Name, err)
	}
	rows := [][]string{{"URL", *url}}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		value := cli.Printable(attributes[name])
		if g.OnTerminal() { // programs get what SQS has
			value = readable(g.Stdout, name, value)
		}
		rows = append(rows, []string{name, value})
	}
	for _, key := range slices.Sorted(maps.Keys(tags.Tags)) {
		rows = append(rows, []string{"tag " + cli.Printable(key), cli.Printable(tags.Tags[key])})
	}
	description := queueDescription{Name: access.QueueName(*url), URL: *url, Attributes: attributes, Tags: tags.Tags,
		Consumers: consumers, Balance: balance}
	if err := cli.Show(g.Stdout, q.Output, description, []string{"ATTRIBUTE", "VALUE"}, rows); err != nil ||
		q.Output == "json" {
		return err
	}
	if err := printBalance(g.Stdout, balance); err != nil {
		return err
	}
	return consumers.print(g.Stdout)
}

// readable says the value of a queue's attribute as people do.
func readable(w io.Writer, name, value string) string {
	if name == access.RedrivePolicyAttribute {
		if policy, err := queuefile.ParseRedrivePolicy(value); err == nil {
			return fmt.Sprintf("to %s after %s", policy.Name, cli.Count(policy.MaxReceives, "receive"))
		}
	}
	seconds, err := strconv.ParseInt(value, 10, 64)
	ends := func(end string) bool { return strings.HasSuffix(name, end) }
	switch {
	case err != nil:
	case strings.Contains(name, "StoredBytes"):
		return readableSize(value)
	case ends("Timestamp"):
		return cli.TimeFor(w, time.Unix(seconds, 0))
	case ends("Timeout"), ends("Seconds"), ends("Period"), ends("Delay"), ends("KeepDeleted"):
		return cli.ShortDuration(time.Duration(seconds) * time.Second)
	}
	return value
}
