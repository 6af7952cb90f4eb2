//go:build !wasip1

package queues

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/node"
	"chasqui/node/bytesize"
	"chasqui/node/rpc"
)

type TopCommand struct {
	Prefix            string `arg:"" optional:"" help:"Name prefix." complete:"queue"`
	By                string `help:"Sort order: rate (messages sent and received per second), depth (visible messages) or age (of the oldest message)." enum:"rate,depth,age" default:"rate"`
	Count             int    `help:"Number of queues to show, up to 1000. Default: as many as fit on the terminal." short:"n" placeholder:"N"`
	Once              bool   `help:"Print the table once, and exit. This is the default if the output is not a terminal."`
	Output            string `help:"Output format: table or json." short:"o" enum:"table,json" default:"table"`
	access.AdminFlags `embed:""`
}

// Help is shown by chasqui top --help.
func (*TopCommand) Help() string {
	return `The statistics come from the hosts that store the messages, so this command needs a chasqui cluster. It
reconnects after an outage. Press Ctrl-C to stop.

Examples:

    chasqui top
    chasqui top team-a- --by age
    chasqui top --once -n 5 -o json`
}

const (
	// topInterval is the time between two looks. Rates are counted from one to the next.
	topInterval = time.Second
	// topTimeout bounds one refresh: the user waits for new numbers.
	topTimeout = 5 * time.Second
	// topMax is the largest number of queues, and topCount how many a table has that is no terminal's.
	topMax, topCount = 1000, 20
	// topConcerns is how many queues that need attention stand above the table. They are looked for every topAttention.
	topConcerns, topAttention = 3, 10 * time.Second
	// topRecent is how many of the queues that were used last are looked at to find the busiest.
	topRecent = 200
)

// topLine is a queue in the table.
type topLine struct {
	Name        string  `json:"name"`
	Visible     int     `json:"visible"`
	InFlight    int     `json:"in_flight"`
	Delayed     int     `json:"delayed"`
	AgeSeconds  int64   `json:"oldest_age_seconds"`
	Sent        float64 `json:"sent_per_second"`
	Received    float64 `json:"received_per_second"`
	Deleted     float64 `json:"deleted_per_second"`
	StoredBytes int64   `json:"stored_bytes"`
	CapBytes    int64   `json:"cap_bytes,omitempty"`

	// measured says that the rates are known, and byGroups that only the consumer groups of a log receive the messages.
	measured, byGroups bool
}

// Run shows the queues again and again, or once.
func (c *TopCommand) Run(g *cli.Global) error {
	if c.Count < 0 || c.Count > topMax {
		return cli.Misused("-n %d: must be between 1 and %d", c.Count, topMax)
	}
	t := &top{live: cli.NewLive(g.Stdout), by: c.By, selection: partitions.Selection{Account: c.Account, Prefix: c.Prefix}}
	for {
		outage := false
		err := c.Administrate(g.WithoutLog(), func(ctx context.Context, admin *access.Admin) error {
			err := c.follow(ctx, g, admin, t)
			if ctx.Err() != nil {
				return nil // the user has seen enough
			}
			if err == nil || t.shown == nil {
				return err
			}
			// An outage ends. The hosts of a cluster on this machine may have other addresses then, so they are looked up again.
			t.shown[0] = "cannot refresh: " + rpc.Reason(err) + "; retrying"
			err = t.live.Show(t.shown...)
			outage = err == nil && node.Wait(ctx, admin.Host.Clock, topInterval) == nil
			return err
		})
		if !outage {
			return err
		}
	}
}

// follow shows the queues until ctx ends or their hosts do not answer.
func (c *TopCommand) follow(ctx context.Context, g *cli.Global, admin *access.Admin, t *top) error {
	asked, cancel := context.WithTimeout(ctx, topTimeout)
	defer cancel()
	slots, err := admin.Client.Slots(asked)
	if err != nil {
		return err
	}
	t.slots = slots
	return admin.Tell(func(client *partitions.Client) error {
		t.queues = client
		return c.show(ctx, g, admin.Host.Clock, t)
	})
}

// show shows the queues again and again, or once.
func (c *TopCommand) show(ctx context.Context, g *cli.Global, clock node.Clock, t *top) error {
	for first := true; ; first = false {
		columns, height, terminal := cli.TerminalSize(g.Stdout)
		once := c.Once || !terminal || c.Output == "json"
		count := cmp.Or(c.Count, topCount)
		if c.Count == 0 && !once {
			count = max(1, height-topHeader-1-min(len(t.concerns), topConcerns))
		}
		looked, cancel := context.WithTimeout(ctx, topTimeout)
		lines, total, err := t.look(looked, clock.Now(), count)
		cancel()
		switch {
		case ctx.Err() != nil:
			return nil // the user has seen enough
		case err != nil:
			return err
		}
		header, rows := topColumns, topRows(lines)
		if terminal {
			header, rows = fitTop(columns-1, rows)
		}
		switch {
		case once && !first:
			return cli.Show(g.Stdout, c.Output, map[string]any{"queues": lines, "attention": t.attention(len(t.concerns))},
				header,
				rows)
		case !once:
			t.shown = append([]string{total}, t.attention(topConcerns)...)
			t.shown = append(append(t.shown, ""), cli.Table(header, rows)...)
			if err := t.live.Show(t.shown...); err != nil {
				return err
			}
		}
		if node.Wait(ctx, clock, topInterval) != nil {
			return nil
		}
	}
}

var topColumns = []string{"QUEUE", "VISIBLE", "IN FLIGHT", "DELAYED", "OLDEST", "SENT/S", "RECEIVED/S", "DELETED/S",
	"STORED"}

// topShort are the same titles for a narrow terminal.
var topShort = []string{"QUEUE", "VISIBLE", "FLIGHT", "DELAYED", "OLDEST", "SENT/S", "RECV/S", "DEL/S", "STORED"}

// fitTop returns the table for a terminal. It leaves out the last column before it shortens names.
func fitTop(columns int, rows [][]string) ([]string, [][]string) {
	shown := len(topColumns)
	if slices.ContainsFunc(cli.Table(topShort, rows), func(line string) bool { return len(line) > columns }) {
		shown--
	}
	for i := range rows {
		rows[i] = rows[i][:shown]
	}
	return cli.Fit(columns, topColumns[:shown], topShort[:shown], rows)
}

// topHeader is the number of lines above the queues.
const topHeader = 3

func topRows(lines []topLine) (rows [][]string) {
	rate := func(perSecond float64) string { return strconv.FormatFloat(perSecond, 'f', 0, 64) }
	for i := range lines {
		l := &lines[i]
		age := "-"
		switch {
		case l.byGroups:
			age = "read by its groups"
		case l.Visible+l.InFlight+l.Delayed > 0:
			age = (time.Duration(l.AgeSeconds) * time.Second).String()
		}
		row := []string{l.Name, strconv.Itoa(l.Visible), strconv.Itoa(l.InFlight), strconv.Itoa(l.Delayed), age,
			"...", "...", "..."}
		if l.measured {
			row = append(row[:5], rate(l.Sent), rate(l.Received), rate(l.Deleted))
		}
		rows = append(rows, append(row, bytesize.Size(l.StoredBytes).String()+ofCap(capNumber(l.CapBytes))))
	}
	return rows
}

// top looks at queues, and counts what happens between two looks.
type top struct {
	queues    partitions.QueueObserver
	slots     []uint16
	selection partitions.Selection
	by        string

	at     time.Time // of the latest look
	before map[uint64]queue.Counters

	concerns   []diagnosis.Concern
	concernsAt time.Time // when they were looked for

	live  *cli.Live
	shown []string // what live shows; nil before the first look, and if the output is no terminal
}

// look returns the first queues, and a line about all of them.
func (t *top) look(ctx context.Context, now time.Time, count int) ([]topLine, string, error) {
	column, most := queue.ByLast, max(count, topRecent)
	switch t.by {
	case "depth":
		column, most = queue.ByVisible, count
	case "age":
		column, most = queue.ByAge, count
	}
	found, total, err := t.queues.TopQueues(ctx, t.slots, t.selection, column, most)
	if err != nil {
		return nil, "", err
	}
	seconds := now.Sub(t.at).Seconds()
	rate := func(now, before uint64) float64 { return float64(now-min(now, before)) / seconds }
	lines, seen := make([]topLine, len(found)), make(map[uint64]queue.Counters, len(found))
	for i := range found {
		q := &found[i]
		lines[i] = topLine{
			Name: q.Name, Visible: q.Visible, InFlight: q.InFlight, Delayed: q.Delayed, measured: t.before != nil,
			byGroups: partitions.ReadByGroups(q.Visible, q.OldestSentMs), StoredBytes: q.Bytes, CapBytes: q.Caps.QueueBytes,
		}
		if q.OldestSentMs > 0 {
			lines[i].AgeSeconds = max(0, now.UnixMilli()-q.OldestSentMs) / 1000
		}
		if before, ok := t.before[q.ID]; ok {
			lines[i].Sent, lines[i].Received, lines[i].Deleted = rate(q.Sent, before.Sent), rate(q.Received, before.Received),
				rate(q.Deleted, before.Deleted)
		}
		seen[q.ID] = q.Counters
	}
	t.at, t.before = now, seen
	if now.Sub(t.concernsAt) >= topAttention {
		if t.concerns, err = diagnosis.CurrentConcerns(ctx, t.queues, t.slots, t.selection, now); err != nil {
			return nil, "", err
		}
		t.concernsAt = now
	}
	if t.by == "rate" {
		slices.SortStableFunc(lines, func(a, b topLine) int {
			return cmp.Or(cmp.Compare(b.Sent+b.Received, a.Sent+a.Received), cmp.Compare(b.Visible, a.Visible),
				strings.Compare(a.Name, b.Name))
		})
	}
	text := fmt.Sprintf("%s by %s; messages: %d visible, %d in flight, %d delayed",
		cli.Count(total.Queues, "queue"), t.by,
		total.Visible, total.InFlight, total.Delayed)
	return lines[:min(len(lines), count)], text, nil
}

// attention returns the first sentences about queues that need it.
func (t *top) attention(most int) []string {
	lines := []string{}
	for i := range t.concerns[:min(most, len(t.concerns))] {
		lines = append(lines, t.concerns[i].String())
	}
	return lines
}
