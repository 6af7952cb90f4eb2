package messages

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
)

type deadLetterShowCommand struct {
	Queue                 string `arg:"" help:"Name or URL of the dead-letter queue." complete:"dead-letter queue"`
	access.InspectorFlags `embed:""`
}

// Help is shown by chasqui dlq show --help.
func (*deadLetterShowCommand) Help() string {
	return `Compares the latest 500 dead letters, or about 16 MiB of them, with the messages that are waiting in their
source queue and have not been received yet. If nothing distinguishes the dead letters, or no messages are waiting, the
command shows what nearly all dead letters have in common. It changes nothing. It needs the same permissions as
"chasqui msg peek", and for the comparison sqs:ListDeadLetterSourceQueues. It does not work with other SQS services.

Examples:

    chasqui dlq show orders-dead
    chasqui dlq show orders-dead -o json | jq '.traits[0]'`
}

// Limits of a comparison. The first two are for each queue.
const (
	comparedMessages = 500
	comparedBytes    = 16 << 20
	comparedSources  = 5
)

// Run compares dead letters.
func (c *deadLetterShowCommand) Run(ctx context.Context, g *cli.Global, selected *kong.Context,
	d *DeadLetterCommand) error {
	if err := d.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	connection := d.Connect(access.InspectorWait)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	sampleOf := func(url string, request peek.Scan) (_ []peek.Message, hasMore bool, _ error) {
		inspector := d.Inspect(g, selected, &c.InspectorFlags, connection, url)
		defer inspector.Close()
		return sample(ctx, inspector, request)
	}
	dead, hasOlder, err := sampleOf(*url, peek.Scan{Newest: true})
	if err != nil {
		return err
	}
	sources, err := connection.ListDeadLetterSourceQueues(ctx, &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: url})
	denied := access.IsDenied(err)
	var sourceURLs []string
	switch {
	case denied:
		fmt.Fprintln(g.Stderr, "note: the source queues are not compared:", connection.Explain(c.Queue, err))
	case err != nil:
		return connection.Explain(c.Queue, err)
	default:
		sourceURLs = sources.QueueUrls[:min(len(sources.QueueUrls), comparedSources)]
	}
	var waiting []peek.Message
	var names []string
	for _, source := range sourceURLs {
		if source == *url {
			continue
		}
		more, _, err := sampleOf(source, peek.Scan{Filter: peek.Filter{State: peek.Visible}})
		if access.IsDenied(err) {
			fmt.Fprintln(g.Stderr, "note: a source queue is not compared:", err)
			denied = true
			continue
		}
		if err != nil {
			return err
		}
		names = append(names, access.QueueName(source))
		waiting = append(waiting, more...)
	}
	common := fields.Compare(fieldsOfAll(dead), fieldsOfAll(waiting))
	causes := peek.CountCauses(dead)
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
		for _, cause := range causes {
			fmt.Fprintf(g.Stdout, "cause of %d of %d: %s\n", cause.Messages, len(dead), cli.Printable(cause.Cause))
		}
		_, err := fmt.Fprintln(g.Stdout, introduce(&common, strings.Join(names, ", "), denied, hasOlder))
		if err != nil || len(rows) == 0 {
			return err
		}
	}
	report := struct {
		fields.Comparison
		Causes []peek.CauseCount `json:"causes,omitempty"`
	}{common, causes}
	return cli.Show(g.Stdout, d.Output, report, []string{"FIELD", "DEAD LETTERS", "WAITING"}, rows)
}

// introduce says what the traits of dead letters are. denied is true if the user may not read some source queue, and
// hasOlder if the queue may have more dead letters than were compared.
func introduce(c *fields.Comparison, sources string, denied, hasOlder bool) string {
	dead := fmt.Sprintf("%d dead letters", c.Dead)
	if hasOlder {
		dead = "the latest " + dead
	}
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
	case len(c.Traits) > 0 && denied:
		return dead + "; you may not read the messages to compare them with. They have in common:"
	case len(c.Traits) > 0:
		return dead + "; no new messages are waiting to compare them with. They have in common:"
	}
	return dead + "; they have nothing in common"
}

// sample returns the first readable messages of a scan. Of a source queue's visible messages, it leaves out those that
// have been received, because they may be about to die.
func sample(ctx context.Context, queue peek.Scanner, request peek.Scan) (_ []peek.Message, hasMore bool, _ error) {
	found, sum, err := (&search{queue: queue, bytesMax: comparedBytes}).collect(ctx, request, comparedMessages)
	found = slices.DeleteFunc(found, func(m peek.Message) bool {
		return m.Locked || (request.State == peek.Visible && m.Receives > 0)
	})
	return found, !sum.Done, err
}

func fieldsOfAll(messages []peek.Message) (all [][]fields.Field) {
	for i := range messages {
		all = append(all, fields.Of(fieldsOf(&messages[i])))
	}
	return all
}
