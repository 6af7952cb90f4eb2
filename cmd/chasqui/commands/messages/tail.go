package messages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
	"chasqui/node"
)

type tailCommand struct {
	Queue                 string `arg:"" help:"Name or URL of the queue." complete:"queue"`
	Count                 int    `help:"Number of existing messages to show first, up to 1000." short:"n" default:"10"`
	access.InspectorFlags `embed:""`
}

// Help is shown by chasqui msg tail --help.
func (*tailCommand) Help() string {
	return `Tailing changes nothing, and does not affect consumers. The command polls twice per second, so it misses
messages that are deleted between two polls. It reconnects after an outage. Press Ctrl-C to stop. With -o json, it
prints one message per line. A message with a long delay appears at the first send or receive after it is due.

It needs the same permissions as "chasqui msg peek", and does not work with other SQS services.

Examples:

    chasqui msg tail orders
    chasqui msg tail orders -n 0 -o json | jq -r .body`
}

// tailInterval is the time between two looks.
const tailInterval = time.Second / 2

// Run shows messages until the user has seen enough.
func (c *tailCommand) Run(ctx context.Context, g *cli.Global, selected *kong.Context, m *Command) error {
	if c.Count < 0 || c.Count > peekMax {
		return cli.Misused("-n %d: must be between 0 and %d", c.Count, peekMax)
	}
	if err := m.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	connection := m.Connect(access.InspectorWait)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	inspector := m.Inspect(g, selected, &c.InspectorFlags, connection, *url)
	defer inspector.Close()

	t := tail{queue: inspector, clock: cli.Clock(), out: g.Stdout, form: m.Output, outage: cli.NewLive(g.Stderr)}
	err = t.begin(ctx, c.Count)
	if err == nil {
		err = t.follow(ctx)
	}
	switch {
	case ctx.Err() != nil:
		return nil // the user has seen enough
	case errors.Is(err, access.ErrOtherService):
		return cli.Misused("%w", err)
	}
	return err
}

// tail follows a queue.
type tail struct {
	queue  *access.Inspector
	clock  node.Clock
	out    io.Writer
	form   string
	outage *cli.Live // says why no messages are seen

	// request asks for the next page. A leaderless queue cannot be followed, so it is scanned again and again, for the
	// messages that were sent last.
	request peek.Scan
	// shown has the send times of those printed messages that a later page may list again.
	shown map[peek.Address]time.Time
}

// lateArrivalMax is how long after a newer message a message of a leaderless queue may appear, and still be shown.
const lateArrivalMax = 2 * time.Second

// begin shows the latest messages, and prepares the request for those after them.
func (t *tail) begin(ctx context.Context, count int) error {
	t.request = peek.Scan{Follow: true, Limit: peek.ScanMax}
	_, err := t.queue.Scan(ctx, &t.request) // first, so that no message arrives unseen between the two scans
	if errors.As(err, new(peek.Refusal)) {
		t.request.Follow = false
	} else if err != nil {
		return err
	}
	latest, _, err := (&search{queue: t.queue}).collect(ctx, peek.Scan{Newest: true}, max(1, count))
	if err != nil {
		return err
	}

	t.shown = map[peek.Address]time.Time{}
	for i, m := range slices.Backward(latest) {
		if !t.request.Follow && !m.Sent.Before(t.request.Since) {
			t.request.Since = m.Sent.Add(time.Millisecond)
		}
		if i < count && m.Schedule == "" {
			t.shown[m.Address] = m.Sent
			err = errors.Join(err, t.show(&m))
		}
	}
	return err
}

// follow shows messages until ctx ends or the queue is deleted.
func (t *tail) follow(ctx context.Context) error {
	for {
		page, err := t.queue.Scan(ctx, &t.request)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case cli.ExitCode(err, 0) == cli.ExitNotFound:
			return cli.NotFound("queue %s was deleted", t.queue.Queue())
		case errors.As(err, new(peek.Refusal)):
			return err
		case err != nil:
			err = t.outage.Show("cannot read messages: " + err.Error() + "; retrying")
		default:
			err = errors.Join(t.outage.Clear(), t.showNew(page))
		}
		if err != nil {
			return err
		}
		if page != nil && !page.Done {
			continue
		}
		if err := node.Wait(ctx, t.clock, tailInterval); err != nil {
			return err
		}
	}
}

// showNew shows those messages of a page that have not been shown.
func (t *tail) showNew(page *peek.Page) error {
	for i := range page.Messages {
		m := &page.Messages[i]
		if _, isShown := t.shown[m.Address]; isShown {
			continue
		}
		if !t.request.Follow {
			t.shown[m.Address] = m.Sent
		}
		if err := t.show(m); err != nil {
			return err
		}
	}
	if page.Done && !t.request.Follow {
		t.request.Cursor = ""
		for _, sent := range t.shown {
			if since := sent.Add(-lateArrivalMax); since.After(t.request.Since) {
				t.request.Since = since
			}
		}
		maps.DeleteFunc(t.shown, func(_ peek.Address, sent time.Time) bool { return sent.Before(t.request.Since) })
	}
	return nil
}

func (t *tail) show(m *peek.Message) error {
	if t.form == "json" {
		return cli.WriteJSON(t.out, m, "")
	}
	line := fmt.Sprintf("%s  %s  %s", cli.TimeFor(t.out, m.Sent), m.ID, bodyOf(m))
	if columns, _, ok := cli.TerminalSize(t.out); ok {
		line = cli.Cut(line, columns)
	}
	_, err := fmt.Fprintln(t.out, line)
	return err
}
