package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
)

type peekCommand struct {
	Queue  string     `arg:"" help:"Name or URL of the queue." complete:"queue"`
	Count  int        `help:"Number of messages to show, up to 1000." short:"n" env:"CHASQUI_COUNT" default:"10"`
	Grep   string     `help:"Show only messages that contain this text in their body or an attribute, ignoring case. NAME=VALUE matches a JSON field, and a message ID finds its message." placeholder:"TEXT"`
	Read   *int       `help:"Stop after --grep has searched at least this many messages. Default: the whole queue, or 20,000 after a message ID has found its message." placeholder:"N"`
	Newest bool       `help:"Show the newest messages first."`
	Since  cli.Moment `help:"Show only messages that were sent since this time, given as a timestamp or as a duration before now." placeholder:"TIME"`
	Until  cli.Moment `help:"Show only messages that were sent up to and including this time." placeholder:"TIME"`

	Deleted bool `help:"Show the deleted messages that the queue keeps. --since, --until and --newest then refer to the deletes."`

	access.InspectorFlags `embed:""`
}

// Help is shown by chasqui msg peek --help.
func (*peekCommand) Help() string {
	return `Shows the oldest messages first, including in-flight and delayed messages. Peeking changes nothing, and does
not affect consumers. It needs the permission sqs:ReceiveMessage. An operator who lacks it can peek through a frontend,
which logs the operator's name. If the cluster is not on this machine, specify that frontend with --control.

Ctrl-C stops a search, and shows what it has found. Exit code 8 means that some messages could not be read or decrypted,
so that the result may be incomplete.

With other SQS services, the command falls back to a receive with a visibility timeout of 0. Then:

    - each peek counts as a receive, so more than maxReceiveCount peeks move a message to the dead-letter queue;
    - it shows and searches only visible messages, and only up to 10 that happen to be first;
    - --newest, --since, --until and --deleted are rejected.

Examples:

    chasqui msg peek orders -n 3 -o json
    chasqui msg peek orders --grep customer.country=CH
    chasqui msg peek orders --newest --until 1h
    chasqui msg peek orders --deleted --since 10m
    chasqui msg peek orders --metadata 10.0.0.1:9351 --control 10.0.0.3:9341 --pins /etc/chasqui/pins --host-key ~/.chasqui/key`
}

const (
	// peekMax is the largest number of messages that a peek shows.
	peekMax = 1000
	// mentionsExaminedMax is the default of --read once a message has been found by its ID. The search for other messages
	// that mention the ID must decrypt each one, and so is ten times slower.
	mentionsExaminedMax = 20_000
)

// Run looks at messages.
func (c *peekCommand) Run(g *cli.Global, selected *kong.Context, m *Command) error {
	if c.Count < 1 || c.Count > peekMax {
		return cli.Misused("-n %d: must be between 1 and %d", c.Count, peekMax)
	}
	if c.Read != nil && *c.Read < 1 {
		return cli.Misused("--read %d: must be at least 1", *c.Read)
	}
	if err := m.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	connection := m.Connect(access.InspectorWait)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	inspector := m.Inspect(g, selected, &c.InspectorFlags, connection, *url)
	defer inspector.Close()
	progress := cli.NewProgress(g, "searched")

	var now time.Time
	if c.Since.IsRelative() || c.Until.IsRelative() {
		now, err = inspector.Now(ctx)
		if errors.Is(err, access.ErrOtherService) {
			return cli.Misused("--since and --until: %w", err)
		}
		if err != nil {
			return err
		}
	}
	filter := peek.Filter{Text: c.Grep, Since: c.Since.Time(now), Until: c.Until.End(now)}
	if err := checkTimeRange(filter.Since, c.Until.Time(now)); err != nil {
		return err
	}
	if c.Deleted {
		filter = peek.Filter{Text: c.Grep, State: peek.Deleted, DeletedSince: filter.Since, DeletedUntil: filter.Until}
	}
	s := search{queue: inspector}
	if c.Grep != "" {
		total := 0 // no attribute counts the deleted messages
		if !c.Deleted {
			total = connection.Total(ctx, *url)
		}
		s.show = showSearch(progress, total)
		if c.Read != nil {
			s.examinedMax = *c.Read
		}
	}
	found, sum, err := c.find(ctx, &s, filter)
	err = errors.Join(err, progress.Clear())
	noteErased(g, &sum)
	switch {
	case errors.Is(err, access.ErrOtherService) && c.Deleted:
		return cli.Misused("--deleted: %w", err)
	case errors.Is(err, access.ErrOtherService) && (c.Newest || !filter.Since.IsZero() || !filter.Until.IsZero()):
		return cli.Misused("--newest, --since and --until: %w", err)
	case errors.Is(err, access.ErrOtherService):
		return c.peekByReceive(ctx, g, m.Output, connection, url)
	case err != nil && len(found) == 0:
		return err
	case err == nil && len(found) < c.Count:
		if !sum.Done {
			fmt.Fprintf(g.Stderr, "searched only about %d messages; raise --read to search more\n", sum.Examined)
		}
		if gaps := gapsOf(&sum); gaps != nil {
			err = cli.Incomplete("%w", gaps)
		}
	}
	return errors.Join(showPeeked(g.Stdout, m.Output, found), err)
}

// checkTimeRange rejects values of --since and --until that are swapped, because no message could match them. Either
// may be zero.
func checkTimeRange(since, until time.Time) error {
	if !until.IsZero() && since.After(until) {
		return cli.Misused("--since is later than --until. A duration counts back from now, as in --since 30m --until 10m")
	}
	return nil
}

// find returns the messages to show. If the filter's text is a message ID, the messages with that ID come first.
func (c *peekCommand) find(ctx context.Context, s *search, filter peek.Filter) ([]peek.Message, peek.Progress, error) {
	if _, isID := peek.ParseID(filter.Text); !isID {
		return s.collect(ctx, peek.Scan{Filter: filter, Newest: c.Newest}, c.Count)
	}
	byID := filter
	byID.IDs = []string{filter.Text}
	byID.Text = ""
	found, sum, err := s.collect(ctx, peek.Scan{Filter: byID, Newest: c.Newest}, c.Count)
	if err != nil || len(found) == c.Count {
		return found, sum, err
	}
	if len(found) > 0 && s.examinedMax == 0 {
		s.examinedMax = mentionsExaminedMax
	}
	byText, sum, err := s.collect(ctx, peek.Scan{Filter: filter, Newest: c.Newest}, c.Count)
	if len(found) > 0 {
		byText = slices.DeleteFunc(byText, func(m peek.Message) bool { return m.ID == found[0].ID })
	}
	found = append(found, byText...)
	return found[:min(len(found), c.Count)], sum, err
}

// peekByReceive is the peek at another SQS service.
func (c *peekCommand) peekByReceive(ctx context.Context, g *cli.Global, form string, connection *access.Connection,
	url *string) error {
	fmt.Fprintln(g.Stderr, "chasqui: warning: the service is not chasqui, so this peek counts as a receive: "+
		"after maxReceiveCount receives, a message moves to the dead-letter queue")
	most := min(c.Count, batchMax)
	if c.Grep != "" {
		most = batchMax
	}
	messages, err := receive(ctx, connection, url, most, 0, new(time.Duration))
	if err != nil {
		return err
	}
	if c.Grep != "" || len(messages) == 0 {
		if total := connection.Total(ctx, *url); total > len(messages) {
			fmt.Fprintf(g.Stderr, "chasqui: warning: the queue has about %s, but a receive returned %d\n",
				cli.Count(total, "message"), len(messages))
		}
	}
	if c.Grep != "" {
		filter := fields.NewFilter(c.Grep)
		messages = slices.DeleteFunc(messages, func(m types.Message) bool {
			hasID := m.MessageId != nil && strings.EqualFold(*m.MessageId, c.Grep)
			return !hasID && !filter.Match(fieldsOfReceived(&m))
		})
	}
	lines, header, rows := describe(messages[:min(len(messages), c.Count)], false)
	return showMessageTable(g.Stdout, form, map[string]any{"messages": lines}, header, rows)
}

// fieldsOf returns what a message says.
func fieldsOf(m *peek.Message) *fields.Message {
	said := &fields.Message{Body: m.Body, Group: m.Group, Attributes: map[string]string{}}
	for _, a := range m.Attributes {
		if a.Binary == nil {
			said.Attributes[a.Name] = a.Value
		} else {
			said.Binary = append(said.Binary, a.Name)
		}
	}
	return said
}

// peekedLine is a message in the output of -o json.
type peekedLine struct {
	*peek.Message
	// MessageAttributes has the values of Attributes by name, as in the output of "msg receive".
	MessageAttributes map[string]string `json:"message_attributes,omitempty"`
}

// peekedLines returns messages as -o json shows them.
func peekedLines(found []peek.Message) []peekedLine {
	lines := []peekedLine{}
	for i := range found {
		values := map[string]string{}
		for _, a := range found[i].Attributes {
			values[a.Name] = a.Value + string(a.Binary)
		}
		lines = append(lines, peekedLine{&found[i], values})
	}
	return lines
}

// showPeeked prints messages as they lie in their queue. The table has further columns for deleted messages, and for
// dead letters whose cause is known.
func showPeeked(w io.Writer, form string, found []peek.Message) error {
	hasDeletes := slices.ContainsFunc(found, func(m peek.Message) bool { return !m.Deleted.IsZero() })
	hasCauses := slices.ContainsFunc(found, func(m peek.Message) bool { return m.Cause != peek.Cause{} })
	header := []string{"MESSAGE ID", "STATE", "RECEIVES", "SENT"}
	if hasDeletes {
		header = append(header, "DELETED", "BY")
	}
	if hasCauses {
		header = append(header, "CAUSE")
	}
	var rows [][]string
	for i := range found {
		m := &found[i]
		state := m.State
		if m.Schedule != "" {
			state = "schedule"
		} else if m.Purged {
			state = "purged"
		}
		row := []string{m.ID, state, strconv.FormatUint(uint64(m.Receives), 10), cli.TimeFor(w, m.Sent)}
		if hasDeletes {
			row = append(row, cli.TimeFor(w, m.Deleted), cli.Printable(cmp.Or(m.DeletedBy, "-")))
		}
		if hasCauses {
			row = append(row, cli.Printable(cmp.Or(m.Cause.String(), "-")))
		}
		rows = append(rows, append(row, bodyOf(m)))
	}
	return showMessageTable(w, form, map[string]any{"messages": peekedLines(found)}, append(header, "BODY"), rows)
}

// bodyOf returns what a table shows of a message.
func bodyOf(m *peek.Message) string {
	if m.Locked {
		return "(the frontend has no key to decrypt it)"
	}
	return cli.Printable(m.Body)
}

// showMessageTable is show for a table that ends with the bodies of messages. On a terminal each body stands below its
// row, and as much of it as fits into a line: the messages are still in their queue.
func showMessageTable(w io.Writer, form string, value any, header []string, rows [][]string) error {
	columns, _, ok := cli.TerminalSize(w)
	if !ok || form == "json" {
		return cli.Show(w, form, value, header, rows)
	}
	for line := range strings.Lines(belowRows(header, rows, len(header)-1)) {
		if _, err := fmt.Fprintln(w, cli.Cut(strings.TrimSuffix(line, "\n"), columns)); err != nil {
			return err
		}
	}
	return nil
}

// belowRows returns a table for a terminal. The cells from the column below on are long, so each has a line of its own
// below its row.
func belowRows(header []string, rows [][]string, below int) string {
	var text strings.Builder
	cells := make([][]string, len(rows))
	for i := range rows {
		cells[i] = rows[i][:below]
	}
	for i, line := range cli.Table(header[:below], cells) {
		text.WriteString(line + "\n")
		if i == 0 {
			continue
		}
		for _, cell := range rows[i-1][below:] {
			text.WriteString("  " + cell + "\n")
		}
	}
	return text.String()
}
