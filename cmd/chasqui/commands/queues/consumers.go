//go:build !wasip1

package queues

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
)

const (
	pausedAttribute  = "ChasquiPaused"
	ageAttribute     = "ChasquiAgeOfOldestMessage"
	retentionPeriod  = "MessageRetentionPeriod"
	visibleAttribute = "ApproximateNumberOfMessages"
)

type pauseCommand struct {
	Name string `arg:"" help:"Name or URL of the queue." complete:"queue"`
}

// Help is shown by chasqui queue pause --help.
func (*pauseCommand) Help() string {
	return `Consumers receive no messages until you run "chasqui queue resume", even after a restart. Producers can still
send, and in-flight messages can still be deleted. Messages also still expire, and the command reports when the first
one will.

Examples:

    chasqui queue pause orders
    chasqui queue resume orders`
}

type pauseLine struct {
	queueLine
	Paused bool `json:"paused"`
	// ExpiresSeconds is how long it takes until the first message expires.
	ExpiresSeconds int `json:"expires_s,omitempty"`
}

// pause sets or ends the pause of a queue.
func pause(ctx context.Context, c *access.Connection, name string, paused bool) (line pauseLine, err error) {
	url, err := c.QueueMeant(ctx, name)
	if err != nil {
		return line, err
	}
	attributes := map[string]string{pausedAttribute: strconv.FormatBool(paused)}
	if _, err := c.SetQueueAttributes(ctx, &sqs.SetQueueAttributesInput{QueueUrl: url, Attributes: attributes}); err !=
		nil {
		return line, c.Explain("change queue "+name, err)
	}
	return pauseLine{queueLine: queueLine{Name: access.QueueName(*url), URL: *url}, Paused: paused}, nil
}

// Run pauses a queue.
func (c *pauseCommand) Run(ctx context.Context, g *cli.Global, q *Command) error {
	connection := q.Connect(0)
	line, err := pause(ctx, connection, c.Name, true)
	if err != nil {
		return err
	}
	attributes, err := connection.Attributes(ctx, &line.URL, ageAttribute, visibleAttribute, retentionPeriod)
	if err != nil {
		return err
	}
	age, _ := strconv.Atoi(attributes[ageAttribute])
	retention, _ := strconv.Atoi(attributes[retentionPeriod])
	line.Visible = attributes[visibleAttribute]
	text := "paused " + line.Name
	if line.Visible != "0" {
		line.ExpiresSeconds = retention - age
		text += fmt.Sprintf(". Waiting messages: %s. The first expires in %s at the latest",
			line.Visible, cli.ShortDuration((time.Duration(line.ExpiresSeconds) * time.Second).Round(time.Minute)))
	}
	return g.Say(q.Output, line, text)
}

type resumeCommand struct {
	Name string `arg:"" help:"Name or URL of the queue." complete:"queue"`
}

// Help is shown by chasqui queue resume --help.
func (*resumeCommand) Help() string {
	return `Consumers receive messages again, starting with the backlog.

Example:

    chasqui queue resume orders`
}

// Run ends the pause of a queue.
func (c *resumeCommand) Run(ctx context.Context, g *cli.Global, q *Command) error {
	line, err := pause(ctx, q.Connect(0), c.Name, false)
	if err != nil {
		return err
	}
	return g.Say(q.Output, line, "resumed "+line.Name)
}

// expiredAttribute counts what was not received in time.
const expiredAttribute = ourPrefix + "MessagesExpired"

// queueConsumers is the value of consumersAttribute.
type queueConsumers struct {
	Summary   string          `json:"summary"`
	Consumers []queueConsumer `json:"consumers"`
}

type queueConsumer struct {
	AccessKey string    `json:"access_key"`
	Address   string    `json:"address"`
	Client    string    `json:"client"`
	LastSeen  time.Time `json:"last_seen"`
	Received  uint64    `json:"received"`
	Deleted   uint64    `json:"deleted"`
	Seconds   *float64  `json:"seconds_per_message,omitempty"`
}

// useOf returns who receives from a queue, and how many messages expired unread. The first is nil, or the second "", if
// the service does not tell: SQS does not, and others tell the owner only.
func useOf(ctx context.Context, c *access.Connection, url *string) (by *queueConsumers, expired string, err error) {
	got, err := ownAttributes(ctx, c, url, consumersAttribute, expiredAttribute)
	if err != nil {
		return nil, "", err
	}
	if text, told := got[consumersAttribute]; told {
		by = new(queueConsumers)
		if err := json.Unmarshal([]byte(text), by); err != nil {
			return nil, "", fmt.Errorf("read the consumers of the queue: %w", err)
		}
	}
	return by, got[expiredAttribute], nil
}

// print prints the consumers as a table below what stands there.
func (q *queueConsumers) print(w io.Writer) error {
	if q == nil || len(q.Consumers) == 0 {
		return nil
	}
	if _, err := fmt.Fprintf(w, "\n%s\n", q.Summary); err != nil {
		return err
	}
	var rows [][]string
	for _, c := range q.Consumers {
		need := "-"
		if c.Seconds != nil {
			need = time.Duration(*c.Seconds * float64(time.Second)).Round(time.Millisecond).String()
		}
		rows = append(rows, []string{cli.Printable(c.Address), cli.Printable(c.AccessKey), strconv.FormatUint(c.Received, 10),
			strconv.FormatUint(c.Deleted, 10), need,
			cli.TimeFor(w, c.LastSeen), cli.Printable(c.Client)})
	}
	return cli.WriteTable(w,
		append([][]string{{"CONSUMER", "ACCESS KEY", "RECEIVED", "DELETED", "PER MESSAGE", "LAST SEEN",
			"CLIENT"}}, rows...))
}
