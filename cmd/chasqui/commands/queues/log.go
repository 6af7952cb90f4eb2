//go:build !wasip1

package queues

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/consequence"
	"chasqui/metadata/catalog"
)

type LogCommand struct {
	Seek logSeekCommand `cmd:"" help:"Move a consumer group to another position in its log."`

	access.Service `embed:""`
}

// Help is shown by chasqui log --help.
func (*LogCommand) Help() string {
	return `A log queue keeps its messages after they are consumed. Its consumer groups are queues that each receive all
of its messages, at their own pace.

Example:

    chasqui log seek billing --to 1h`
}

type logSeekCommand struct {
	Queue string `arg:"" help:"Name or URL of the consumer group, or of the log itself." complete:"queue"`
	To    string `help:"New position: earliest, latest, or a time, given as 2026-01-31T12:00:00Z, as 1h for an hour ago, or as a Unix time." required:"" placeholder:"POSITION"`
	Yes   bool   `help:"Do not ask for confirmation if redriven messages may be deleted."`
}

// Help is shown by chasqui log seek --help.
func (*logSeekCommand) Help() string {
	return `The group then receives all messages from this position on, including those that it has already consumed.
Deleting a message that was in flight during the seek has no effect. Other groups are not affected.

The seek drops the messages that the group holds. If a redrive has moved messages into the group, and any may still
wait, the command asks for confirmation on a terminal. Otherwise it requires --yes.

    chasqui queue create orders -a ChasquiRetention=log                # a log keeps its messages
    chasqui queue create billing -a ChasquiLog=orders                  # and this is a consumer group of it

Examples:

    chasqui log seek billing --to earliest
    chasqui log seek billing --to 1h`
}

// Run seeks.
func (c *logSeekCommand) Run(g *cli.Global, l *LogCommand) error {
	now := cli.Clock().Now()
	to, _, err := c.position(now) // reports a mistake without a request
	if err != nil {
		return err
	}
	ctx := context.Background() // Ctrl-C ends the process here: nothing has been changed
	connection := l.Connect(0)
	url, err := connection.QueueURL(ctx, c.Queue)
	if err != nil {
		return err
	}
	if to != catalog.PositionEarliest && to != catalog.PositionLatest {
		// A test may have advanced the time of the queues. But a seek must also work for a user who may not scan the
		// queue, and with a frontend that cannot, so the time of this machine is the fallback.
		if queueTime, err := connection.Inspect(*url).Now(ctx); err == nil {
			now = queueTime
		}
		var place int64
		to, place, err = c.position(now)
		if err != nil {
			return err
		}
		if place > now.Add(time.Minute).UnixMilli() {
			return cli.Misused("--to %s: this time is in the future; use latest to start with the next new message", c.To)
		}
	}
	seek := map[string]string{ourPrefix + "Seek": to}
	change := consequence.Change{Action: "SetQueueAttributes", Target: *url, Attributes: seek}
	if err := connection.Confirm(ctx, g, l.Output, c.Yes, change); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	request := &sqs.SetQueueAttributesInput{QueueUrl: url, Attributes: seek}
	if _, err := connection.SetQueueAttributes(ctx, request); err != nil {
		return connection.Explain("seek in "+access.QueueName(*url), err)
	}
	return g.Say(l.Output, map[string]string{"queue": access.QueueName(*url), "to": to},
		access.QueueName(*url)+" continues at "+to)
}

// position returns --to as a value of the attribute ChasquiSeek, and as the result of catalog.ParseLogPosition.
func (c *logSeekCommand) position(now time.Time) (to string, place int64, err error) {
	to = c.To
	if at, ok := cli.UnixTime(to); ok {
		to = at.UTC().Format(time.RFC3339)
	} else if ago, err := cli.ParseDuration(to); err == nil {
		to = now.Add(-ago).UTC().Format(time.RFC3339)
	}
	place, err = catalog.ParseLogPosition(to)
	if err != nil || to == "" {
		return "", 0, cli.Misused("--to %s: expected earliest, latest, a time such as 2026-01-31T12:00:00Z, "+
			"or a duration before now such as 1h", c.To)
	}
	return to, place, nil
}
