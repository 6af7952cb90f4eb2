//go:build !wasip1

package queues

import (
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata/catalog"
)

type LogCommand struct {
	Seek logSeekCommand `cmd:"" help:"Move a consumer group to another position in its log."`

	access.Service `embed:""`
}

// Help is shown by chasqui log --help.
func (*LogCommand) Help() string {
	return `A log keeps its messages. Its consumer groups are queues that get all of them, each at its own pace.

Example:

    chasqui log seek billing --to 1h`
}

type logSeekCommand struct {
	Queue string `arg:"" help:"Name or URL of the consumer group, or of the log itself." complete:"queue"`
	To    string `help:"earliest, latest, or the time of the first message: 2026-01-31T12:00:00Z, 1h for an hour ago, or a Unix time." required:"" placeholder:"PLACE"`
}

// Help is shown by chasqui log seek --help.
func (*logSeekCommand) Help() string {
	return `The group then gets all messages from this position on, including those that it had before. A later delete of a message that is in flight
now has no effect. Other groups notice nothing.

    chasqui queue create orders -a ChasquiRetention=log                # a log keeps its messages
    chasqui queue create billing -a ChasquiLog=orders                  # and this is a consumer group of it

Examples:

    chasqui log seek billing --to earliest
    chasqui log seek billing --to 1h`
}

// Run seeks.
func (c *logSeekCommand) Run(g *cli.Global, l *LogCommand) error {
	host, err := cli.OpenHost(g, "console", "")
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	to, now := c.To, host.Clock.Now()
	if at, ok := cli.UnixTime(to); ok {
		to = at.UTC().Format(time.RFC3339)
	} else if ago, err := cli.ParseDuration(to); err == nil {
		to = now.Add(-ago).UTC().Format(time.RFC3339)
	}
	place, err := catalog.ParseLogPosition(to)
	switch {
	case err != nil || to == "":
		return cli.Misused("--to %s: give earliest, latest, a time such as 2026-01-31T12:00:00Z, or how long ago", c.To)
	case to != catalog.PositionLatest && place > now.Add(time.Minute).UnixMilli():
		return cli.Misused("--to %s: this is in the future; latest is the next message that comes", c.To)
	}
	ctx, release := cli.UntilSignal()
	defer release()
	connection := l.Connect(0)
	url, err := connection.QueueURL(ctx, c.Queue)
	if err != nil {
		return err
	}
	if _, err := connection.SetQueueAttributes(ctx, &sqs.SetQueueAttributesInput{QueueUrl: url,
		Attributes: map[string]string{ourPrefix + "Seek": to}}); err != nil {
		return connection.Explain("seek in "+access.QueueName(*url), err)
	}
	return cli.Show(g.Stdout, l.Output, map[string]string{"queue": access.QueueName(*url), "to": to}, nil,
		[][]string{{access.QueueName(*url) + " continues at " + to}})
}
