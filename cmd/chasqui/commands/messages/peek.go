package messages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
)

type peekCommand struct {
	Queue                string `arg:"" help:"Name or URL of the queue." complete:"queue"`
	Count                int    `help:"Number of messages to show, up to 1000." short:"n" env:"CHASQUI_COUNT" default:"10"`
	Grep                 string `help:"Show only messages that contain this text in their body or an attribute, ignoring case. NAME=VALUE matches a JSON field." placeholder:"TEXT"`
	Read                 int    `help:"Maximum number of messages that --grep searches." default:"100000" placeholder:"N"`
	cli.ClusterFlags     `embed:""`
	access.FrontendFlags `embed:""`
}

// Help is shown by chasqui msg peek --help.
func (*peekCommand) Help() string {
	return `Shows the oldest messages first, including in-flight and delayed messages. Peeking changes nothing, and does
not affect consumers. A frontend decrypts the messages, and logs the name of the operator. If the cluster is not on
this machine, specify a frontend with --control.

If only the SQS API is reachable, the command falls back to a receive with a visibility timeout of 0. Then:

    - each peek counts as a receive, so more than maxReceiveCount peeks move a message to the dead-letter queue;
    - on a standard queue, a message moves to the back after three receives, including peeks;
    - it shows only visible messages, and only up to 10 that happen to be first. Another peek may show the same ones;
    - it refuses to peek at a queue with ChasquiDelivery=atMostOnce, because every receive removes the message.

Examples:

    chasqui msg peek orders -n 3 -o json
    chasqui msg peek orders --grep customer.country=CH
    chasqui msg peek orders --metadata 10.0.0.1:9351 --control 10.0.0.3:9341 --pins /etc/chasqui/pins --host-key ~/.chasqui/key`
}

// Run looks at messages.
func (c *peekCommand) Run(g *cli.Global, selected *kong.Context, m *Command) error {
	if c.Count < 1 || c.Count > peekMax {
		return cli.Misused("-n %d: must be between 1 and %d", c.Count, peekMax)
	}
	if c.Read < 1 {
		return cli.Misused("--read %d: must be at least 1", c.Read)
	}
	if err := m.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	ctx, release := cli.UntilSignal()
	defer release()
	connection := m.Connect(0)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	if m.ServedBy(g, selected, &c.ClusterFlags) {
		ask, request := c.ask, &peek.Request{Account: access.AccountOf(*url), Queue: access.QueueName(*url), Most: c.Count}
		if c.Grep != "" {
			ask = func(ctx context.Context, g *cli.Global, request *peek.Request) ([]peek.Message, error) {
				return c.search(ctx, g, request, connection.Total(ctx, *url))
			}
		}
		found, err := ask(ctx, g, request)
		if err == nil && len(found) == 0 && c.Grep == "" {
			explainNothing(g.Stderr, connection.Total(ctx, *url), "none was found. They have just arrived or been deleted, "+
				"or they are on disk on hosts whose version cannot show them")
		}
		if !errors.Is(err, access.ErrNoFrontend) {
			return errors.Join(showPeeked(g.Stdout, m.Output, found), err)
		}
	}
	if c.Grep != "" {
		return fmt.Errorf("--grep: %w: pass --data or --metadata, and --control if needed", access.ErrNoFrontend)
	}
	attributes, err := connection.Attributes(ctx, url)
	if err != nil {
		return err
	}
	if attributes[deliveryAttribute] == deliverAtMostOnce {
		return fmt.Errorf("queue %s delivers at most once, so peeking through the SQS API would remove messages. "+
			"Pass --control with a frontend, which can read messages without receiving them", c.Queue)
	}
	if _, err := fmt.Fprintln(g.Stderr, peeksByReceive); err != nil {
		return err
	}
	messages, err := receive(ctx, connection, url, min(c.Count, batchMax), 0, new(time.Duration))
	if err != nil {
		return err
	}
	if len(messages) == 0 {
		explainNothing(g.Stderr, connection.Total(ctx, *url), "a receive returned none. They may be in flight or delayed")
	}
	lines, header, rows := describe(messages, false)
	return showMessageTable(g.Stdout, m.Output, map[string]any{"messages": lines}, header, rows)
}

const peeksByReceive = "chasqui: warning: no frontend of the cluster is known, so this peek counts as a receive: " +
	"after maxReceiveCount receives, a message moves to the dead-letter queue. To avoid that, " +
	"pass --data or --metadata, and --control if needed"

// peekMax is the largest number of messages that a peek shows.
const peekMax = 1000

// ask has a frontend show as many messages as were asked for, if there are so many.
func (c *peekCommand) ask(ctx context.Context, g *cli.Global, request *peek.Request) ([]peek.Message, error) {
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	found, err := lookAt(ctx, admin, &c.FrontendFlags, request)
	if err != nil {
		return found, err
	}
	request.Backlog = true
	stored, err := lookAt(ctx, admin, &c.FrontendFlags, request)
	return append(found, stored...), err
}

// explainNothing says why a peek has found no message, if the queue has some.
func explainNothing(w io.Writer, total int, why string) {
	if total > 0 {
		fmt.Fprintf(w, "chasqui: warning: the queue has about %s, but %s\n", cli.Count(total, "message"), why)
	}
}

// lookAt has a frontend show as many messages as were asked for, if there are so many.
func lookAt(ctx context.Context, a *access.Admin, frontends *access.FrontendFlags,
	request *peek.Request) (found []peek.Message, err error) {
	for request.Most > 0 {
		page, err := look(ctx, a, frontends, request)
		if err != nil || len(page) == 0 {
			return found, err
		}
		found = append(found, page...)
		request.Most -= len(page)
	}
	return found, nil
}

// search has a frontend show messages until as many as were asked for have the text, or enough were read. total is
// about how many there are.
func (c *peekCommand) search(ctx context.Context, g *cli.Global, request *peek.Request,
	total int) (found []peek.Message, err error) {
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	progress, err := cli.NewProgress(g, "read")
	if err != nil {
		return nil, err
	}
	defer progress.Stop()
	filter, read := fields.NewFilter(c.Grep), 0
	for read < c.Read {
		request.Most = min(peekMax, c.Read-read)
		page, err := look(ctx, admin, &c.FrontendFlags, request)
		if err != nil {
			return found, errors.Join(progress.Clear(), err)
		}
		if len(page) == 0 && request.Backlog {
			break
		}
		request.Backlog = request.Backlog || len(page) == 0
		for i := range page {
			read++
			if !page[i].Locked && filter.Match(fieldsOf(&page[i])) {
				if found = append(found, page[i]); len(found) == c.Count {
					return found, progress.Clear()
				}
			}
		}
		if err := progress.Show(read, total); err != nil {
			return found, err
		}
	}
	if err := progress.Clear(); err != nil || read >= total {
		return found, err
	}
	more := "the others were deleted, or are on disk on hosts whose version cannot show them"
	if read == c.Read {
		more = "raise --read to search more"
	}
	_, err = fmt.Fprintf(g.Stderr, "read %d of about %d messages; %s\n", read, total, more)
	return found, err
}

// fieldsOf returns what a message says.
func fieldsOf(m *peek.Message) *fields.Message {
	said := &fields.Message{Body: m.Body, Group: m.Group, Attributes: map[string]string{}}
	for _, a := range m.Attributes {
		if a.Binary == nil {
			said.Attributes[a.Name] = a.Value
		}
	}
	return said
}

// look has a frontend show messages: as many as one answer holds, and none only if there are no more. It notes in the
// request where to go on.
func look(ctx context.Context, a *access.Admin, frontends *access.FrontendFlags,
	request *peek.Request) ([]peek.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	if request.After == nil {
		request.After = map[int]uint64{}
	}
	err := access.ErrNoFrontend
	for _, address := range append(cli.Texts(frontends.Control), a.Frontends()...) {
		var page []peek.Message
		if page, err = peek.Ask(ctx, a.RPC, address, request); err == nil {
			for i := range page {
				request.After[page[i].Partition] = page[i].Seq
			}
			return page, nil
		}
	}
	return nil, err
}

// peekedLine is a message in the output of -o json.
type peekedLine struct {
	*peek.Message
	// MessageAttributes has the values of Attributes by name, as in the output of "msg receive".
	MessageAttributes map[string]string `json:"message_attributes,omitempty"`
}

// showPeeked prints messages as they lie in their queue.
func showPeeked(w io.Writer, form string, found []peek.Message) error {
	lines := []peekedLine{}
	var rows [][]string
	for i := range found {
		m := &found[i]
		values := map[string]string{}
		for _, a := range m.Attributes {
			values[a.Name] = a.Value + string(a.Binary)
		}
		lines = append(lines, peekedLine{m, values})
		state := m.State
		if m.Schedule != "" {
			state = "schedule"
		}
		rows = append(rows, []string{m.ID, state, strconv.FormatUint(uint64(m.Receives), 10),
			cli.TimeFor(w, m.Sent), bodyOf(m)})
	}
	header := []string{"MESSAGE ID", "STATE", "RECEIVES", "SENT", "BODY"}
	return showMessageTable(w, form, map[string]any{"messages": lines}, header, rows)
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
