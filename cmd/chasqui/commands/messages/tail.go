package messages

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/backend"
	"chasqui/backend/history"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/rpc"
)

type tailCommand struct {
	Queue                string `arg:"" help:"Name or URL of the queue." complete:"queue"`
	Count                int    `help:"Number of existing messages to show first, up to 1000." short:"n" default:"10"`
	cli.ClusterFlags     `embed:""`
	access.FrontendFlags `embed:""`
}

// Help is shown by chasqui msg tail --help.
func (*tailCommand) Help() string {
	return `Tailing changes nothing, and does not affect consumers. The command polls twice per second, so it misses
messages that are deleted between two polls. It reconnects after an outage. Press Ctrl-C to stop. With -o json, it
prints one message per line.

This command needs a chasqui cluster, because the SQS API cannot read messages without receiving them.

Examples:

    chasqui msg tail orders
    chasqui msg tail orders -n 0 -o json | jq -r .body`
}

// tailInterval is the time between two looks.
const tailInterval = time.Second / 2

// Run shows messages until the user has seen enough.
func (c *tailCommand) Run(g *cli.Global, selected *kong.Context, m *Command) error {
	if c.Count < 0 || c.Count > peekMax {
		return cli.Misused("-n %d: must be between 0 and %d", c.Count, peekMax)
	}
	if err := m.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	url, err := m.Connect(0).QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	if !m.ServedBy(g, selected, &c.ClusterFlags) {
		return cli.Misused("%s cannot show messages without receiving them, unless it is chasqui: in that case, "+
			"specify its metadata hosts with --metadata or in the context", m.Endpoint)
	}
	connect := func() (*access.Admin, error) {
		return access.Open(g.WithoutLog(), &c.ClusterFlags)
	}
	admin, err := connect()
	if err != nil {
		return err
	}
	t := tail{admin: admin, connect: connect, frontends: &c.FrontendFlags, out: g.Stdout, form: m.Output,
		outage:  cli.NewLive(g.Stderr),
		request: peek.Request{Account: access.AccountOf(*url), Queue: access.QueueName(*url)}}
	defer func() { t.admin.Close() }()
	if err = t.begin(ctx, c.Count); err == nil {
		err = t.follow(ctx)
	}
	if errors.Is(err, access.ErrNoFrontend) {
		return cli.Misused("%w: specify one with --control", err)
	}
	if ctx.Err() != nil {
		return nil // the user has seen enough
	}
	return err
}

// tail follows a queue.
type tail struct {
	admin     *access.Admin
	connect   func() (*access.Admin, error)
	frontends *access.FrontendFlags
	request   peek.Request // knows what has been shown
	arrived   uint64       // queue.SkipDeferredBit, once there was a message that waits for its time
	out       io.Writer
	form      string
	outage    *cli.Live // says why no messages are seen
}

// begin shows the latest messages of each partition, about count in all, and goes on behind them.
func (t *tail) begin(ctx context.Context, count int) error {
	t.request.Most, t.request.Latest = 1, true
	latest, err := look(ctx, t.admin, t.frontends, &t.request)
	if err != nil {
		return err
	}
	t.request.Latest = false
	for i := range latest {
		if queue.IsDeferred(latest[i].Seq) { // no other is there
			t.request.After[latest[i].Partition] = 0
			continue
		}
		each := uint64((count + len(latest) - 1) / len(latest))
		t.request.After[latest[i].Partition] = latest[i].Seq - min(each, latest[i].Seq)
	}
	return nil
}

// look returns the next messages. Those that wait for their time are left out until they are due.
func (t *tail) look(ctx context.Context) ([]peek.Message, error) {
	shown := maps.Clone(t.request.After)
	for partition := range t.request.After {
		t.request.After[partition] |= t.arrived
	}
	found, err := look(ctx, t.admin, t.frontends, &t.request)
	found = slices.DeleteFunc(found, func(m peek.Message) bool {
		if queue.IsDeferred(m.Seq) {
			t.arrived = queue.SkipDeferredBit // hosts of earlier versions have no such messages, and do not know this
			shown[m.Partition] += 0           // so that the next look says it of this partition too
			return true
		}
		shown[m.Partition] = m.Seq
		return false
	})
	t.request.After = shown
	return found, err
}

// follow shows messages until ctx ends or the queue is deleted.
func (t *tail) follow(ctx context.Context) error {
	t.request.Most = peekMax
	for {
		found, err := t.look(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, peek.ErrNoQueue):
			return cli.NotFound("queue %s was deleted", t.request.Queue)
		case err != nil:
			err = t.outage.Show("cannot read messages: " + rpc.Reason(err) + "; retrying")
			// The hosts of a cluster on this machine may have other addresses after a restart.
			if admin, err := t.connect(); err == nil {
				t.admin.Close()
				t.admin = admin
			}
		default:
			err = t.outage.Clear()
		}
		for i := range found {
			err = errors.Join(err, t.show(&found[i]))
		}
		if err != nil {
			return err
		}
		if len(found) > 0 {
			continue // there may be more
		}
		if err := node.Wait(ctx, t.admin.Host.Clock, tailInterval); err != nil {
			return err
		}
	}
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

type traceCommand struct {
	Queue             string `arg:"" help:"Name of a queue that holds or held the message." complete:"queue"`
	ID                string `arg:"" help:"Message ID, as returned to the sender and to receivers."`
	access.AdminFlags `embed:""`
}

// Help is shown by chasqui msg trace --help.
func (*traceCommand) Help() string {
	return `Shows when the message was sent, each time it was received, and what happened to it, with the request IDs.
These IDs also appear in the logs of the frontends. If the message moved to or from a dead-letter queue, the history
covers both queues.

The hosts keep the latest 100,000 events of each slot in memory. They record no event when a message expires.

Examples:

    chasqui msg trace orders 0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11
    chasqui msg trace orders 0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11 --metadata 10.0.0.1:9351,10.0.0.2:9351,10.0.0.3:9351`
}

// eventLine is one moment in the life of a message.
type eventLine struct {
	Time      time.Time    `json:"time"`
	Queue     string       `json:"queue"`
	Kind      history.Name `json:"kind"`
	Event     string       `json:"event"`
	RequestID string       `json:"request_id,omitempty"`
}

// Run tells the life of a message.
func (c *traceCommand) Run(g *cli.Global, m *Command) error {
	id, err := hex.DecodeString(strings.ReplaceAll(c.ID, "-", ""))
	if err != nil || len(id) != len(queue.RequestID{}) {
		return cli.Misused("%q is not a message ID: chasqui msg send prints the ID of a message, "+
			"and chasqui msg peek shows the IDs in a queue", c.ID)
	}
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		var life []partitions.TimelineEvent
		err := admin.Reach(func(_ *metadata.Cache, hosts *backend.Client) (err error) {
			life, err = partitions.Timeline(ctx, admin.Client, hosts, c.Account, c.Queue, [16]byte(id))
			return err
		})
		if errors.Is(err, metadata.ErrNoSuchQueue) {
			err = cli.NotFound("account %s has no queue %s: chasqui queue ls lists its queues", c.Account, c.Queue)
		}
		if len(life) == 0 {
			return errors.Join(cli.NotFound("there is no event for message %s in queue %s: the hosts keep only the latest "+
				"100,000 events of each slot", c.ID, c.Queue), err)
		}
		var lines []eventLine
		var rows [][]string
		for i := range life {
			l := eventLine{Time: time.UnixMilli(life[i].AtMs).UTC(), Queue: life[i].Queue, Kind: life[i].Name(),
				Event: life[i].Text}
			if request := life[i].Request; request != (queue.RequestID{}) {
				l.RequestID = request.String()
			}
			lines, rows = append(lines, l), append(rows, []string{cli.TimeWith(g.Stdout, l.Time, ".000"), l.Queue,
				l.Event, l.RequestID})
		}
		return errors.Join(cli.Show(g.Stdout, m.Output, lines, []string{"TIME", "QUEUE", "EVENT", "REQUEST"}, rows), err)
	})
}
