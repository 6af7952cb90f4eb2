package messages

import (
	"context"
	"fmt"
	"strings"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
)

type deadLetterShowCommand struct {
	Queue                string `arg:"" help:"Name or URL of the dead-letter queue." complete:"dead-letter queue"`
	cli.ClusterFlags     `embed:""`
	access.FrontendFlags `embed:""`
}

// Help is shown by chasqui dlq show --help.
func (*deadLetterShowCommand) Help() string {
	return `Compares the latest 500 dead letters with the messages that are waiting in their source queue and have not
been received yet. If nothing distinguishes the dead letters, or no messages are waiting, the command shows what nearly
all dead letters have in common. It changes nothing. Like "chasqui msg peek", it needs a chasqui cluster.

Examples:

    chasqui dlq show orders-dead
    chasqui dlq show orders-dead -o json | jq '.traits[0]'`
}

// Limits of a comparison. The web console has the same.
const (
	comparedMessages = 500
	comparedSources  = 5
)

// Run compares dead letters.
func (c *deadLetterShowCommand) Run(g *cli.Global, selected *kong.Context, d *DeadLetterCommand) error {
	if err := d.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	connection := d.Connect(0)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	if !d.ServedBy(g, selected, &c.ClusterFlags) {
		return fmt.Errorf("inspect %s: %w: pass --data or --metadata, and --control if needed", c.Queue, access.ErrNoFrontend)
	}
	sources, err := connection.ListDeadLetterSourceQueues(ctx, &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: url})
	if err != nil {
		return connection.Explain(c.Queue, err)
	}
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return err
	}
	defer admin.Close()
	last, err := look(ctx, admin, &c.FrontendFlags, &peek.Request{Account: access.AccountOf(*url),
		Queue: access.QueueName(*url), Most: 1, Latest: true})
	if err != nil {
		return err
	}
	ends := map[int]uint64{}
	for i := range last {
		ends[last[i].Partition] = last[i].Seq
	}
	dead, err := c.fieldsIn(
		ctx, admin, *url, peek.Latest(ends, comparedMessages), func(*peek.Message) bool { return true },
	)
	if err == nil && len(dead) < comparedMessages/2 { // there are few, or many have left
		dead, err = c.fieldsIn(ctx, admin, *url, nil, func(*peek.Message) bool { return true })
	}
	if err != nil {
		return err
	}
	var waiting [][]fields.Field
	var names []string
	for _, source := range sources.QueueUrls[:min(len(sources.QueueUrls), comparedSources)] {
		if source == *url {
			continue
		}
		names = append(names, access.QueueName(source))
		// Others may be about to die.
		isNew := func(m *peek.Message) bool { return m.State == "visible" && m.Receives == 0 }
		more, err := c.fieldsIn(ctx, admin, source, nil, isNew)
		if err != nil {
			return err
		}
		waiting = append(waiting, more...)
	}
	common := fields.Compare(dead, waiting)
	var rows [][]string
	for _, t := range common.Traits {
		what := t.Field.String()
		if t.Missing {
			what = "without " + t.Name
		}
		others := "-"
		if common.Waiting > 0 {
			others = fmt.Sprintf("%d of %d", t.Waiting, common.Waiting)
		}
		rows = append(rows, []string{cli.Printable(what), fmt.Sprintf("%d of %d", t.Dead, common.Dead), others})
	}
	if d.Output == "table" {
		_, err := fmt.Fprintln(g.Stdout, introduce(&common, strings.Join(names, ", ")))
		if err != nil || len(rows) == 0 {
			return err
		}
	}
	return cli.Show(g.Stdout, d.Output, common, []string{"FIELD", "DEAD LETTERS", "WAITING"}, rows)
}

// introduce says what the traits of dead letters are.
func introduce(c *fields.Comparison, sources string) string {
	dead := fmt.Sprintf("%d dead letters", c.Dead)
	switch {
	case c.Dead < 2:
		return cli.Count(c.Dead, "dead letter") + ", so there is nothing to compare"
	case c.Apart:
		return fmt.Sprintf("%s; these fields distinguish them from %s waiting in %s:",
			dead, cli.Count(c.Waiting, "message"), sources)
	case c.Waiting > 0 && len(c.Traits) > 0:
		return fmt.Sprintf(
			"%s; they look like the %s waiting in %s, so the cause may be the consumer or one of its dependencies. "+
				"They have in common:", dead, cli.Count(c.Waiting, "message"), sources)
	case len(c.Traits) > 0:
		return dead + "; no new messages are waiting to compare them with. They have in common:"
	}
	return dead + "; they have nothing in common"
}

// fieldsIn returns the fields of the messages behind a place in a queue that are wanted.
func (c *deadLetterShowCommand) fieldsIn(
	ctx context.Context, admin *access.Admin, url string, after map[int]uint64, wanted func(*peek.Message) bool,
) (all [][]fields.Field, err error) {
	found, err := lookAt(ctx, admin, &c.FrontendFlags, &peek.Request{Account: access.AccountOf(url),
		Queue: access.QueueName(url), After: after, Most: comparedMessages})
	for i := range found {
		if m := &found[i]; !m.Locked && wanted(m) {
			all = append(all, fields.Of(fieldsOf(m)))
		}
	}
	return all, err
}
