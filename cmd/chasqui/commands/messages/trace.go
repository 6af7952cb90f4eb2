package messages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"chasqui/backend"
	"chasqui/backend/history"
	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
)

type traceCommand struct {
	Origin string `arg:"" help:"Name, URL or ARN of a queue, or name or ARN of a topic." complete:"queue"`
	Query  string `arg:"" help:"Message ID from SendMessage, Publish or ReceiveMessage, a JSON field or attribute as NAME=VALUE, or any text."`

	access.AdminFlags    `embed:""`
	access.FrontendFlags `embed:""`
}

// Help is shown by chasqui msg trace --help.
func (*traceCommand) Help() string {
	return `Searches a queue, or a topic with its archive and its subscribers, together with their dead-letter queues and
the deleted messages and failed deliveries that they keep. If a queue and a topic have the name, it searches both. It
shows each copy of the message, and then its history: when it was sent, received and deleted, with the request IDs that
the logs have too.

The search changes nothing. It covers the queues on which you have sqs:ReceiveMessage, and warns of what it could not
search. Exit code 3 means that it has found nothing, and 8 that there may be more than it shows.

With -o json, it prints the events. The last event of a message in each place has its "copies".

Examples:

    chasqui msg trace orders order=4711
    chasqui msg trace orders 0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11
    chasqui msg trace orders order=4711 -o json | jq '.[].copies[]?'
    chasqui msg trace orders 0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11 --metadata 10.0.0.1:9351,10.0.0.2:9351,10.0.0.3:9351`
}

// Run follows a message.
func (c *traceCommand) Run(g *cli.Global, selected *kong.Context, m *Command) error {
	if strings.TrimSpace(c.Query) == "" {
		return cli.Misused("specify a message ID, or a field such as order=4711")
	}
	if err := m.Follow(g, selected, &c.ClusterFlags); err != nil {
		return err
	}
	found, err := c.search(g, selected, m)
	if id, isID := peek.ParseID(c.Query); isID && len(found.Searched) == 0 && lacksFrontend(err) {
		// An operator can still ask the backend hosts, for example during an upgrade.
		if fromHosts, historyErr := c.historyFromHosts(g, id); len(fromHosts.Events) > 0 {
			fmt.Fprintf(g.Stderr, "chasqui: warning: only the history is shown: %s\n", cli.Plain(err.Error()))
			found, err = fromHosts, historyErr
		}
	}
	isEmpty := len(found.Copies)+len(found.Events) == 0
	switch {
	case cli.ExitCode(err, 0) == cli.ExitNotFound:
		return cli.NotFound("there is no queue or topic %s: chasqui queue ls and chasqui topic ls list them", c.Origin)
	case errors.Is(err, access.ErrOtherService):
		return cli.Misused("%w", err)
	case err != nil && isEmpty:
		return err
	case !isEmpty:
		err = errors.Join(showTrace(g.Stdout, m.Output, found), err)
	}

	for _, arn := range failedSubscriptions(found.Copies) {
		fmt.Fprintln(g.Stderr, "note: to send failed deliveries again, run chasqui msg replay", cli.Plain(arn))
	}
	for _, line := range gapLines(found.Gaps) {
		fmt.Fprintln(g.Stderr, "not searched:", cli.Plain(line))
	}
	isIncomplete := slices.ContainsFunc(found.Gaps, func(gap msgtrace.Gap) bool { return gap.Kind != msgtrace.NotStored })
	nothing := fmt.Sprintf("no message with %s was found in %s", cli.Printable(c.Query), somePlaces(found.Searched))
	switch {
	case err != nil:
		return err
	case isEmpty && isIncomplete:
		return cli.Incomplete("%s, but the search is incomplete", nothing)
	case isEmpty:
		return cli.NotFound("%s", nothing)
	case isIncomplete:
		return cli.Incomplete("the search is incomplete")
	}
	return nil
}

// search returns the sum of all pages. After an error, it returns what it has found before.
func (c *traceCommand) search(g *cli.Global, selected *kong.Context, m *Command) (*msgtrace.Page, error) {
	ctx, release := cli.UntilSignal()
	defer release()
	sum := new(msgtrace.Page)
	inspector, topic, err := m.InspectOrigin(ctx, g, selected, &c.AdminFlags, &c.FrontendFlags, c.Origin)
	if err != nil {
		return sum, err
	}
	defer inspector.Close()
	progress := cli.NewProgress(g, "searched")

	request := &msgtrace.Request{Topic: topic, Query: c.Query}
	for {
		page, err := inspector.Trace(ctx, request)
		if err != nil && ctx.Err() != nil {
			err = errInterrupted
		}
		if err != nil {
			return sum, errors.Join(err, progress.Clear())
		}
		sum.Add(page)
		if page.Cursor == "" {
			return sum, progress.Clear()
		}
		if err := progress.ShowStep("searched", sum.Examined, 0); err != nil {
			return sum, err
		}
	}
}

// failedSubscriptions returns the ARNs of the subscriptions that keep some of the copies as failed deliveries.
func failedSubscriptions(copies []msgtrace.Copy) (arns []string) {
	for i := range copies {
		if arn := copies[i].Subscription; arn != "" && !slices.Contains(arns, arn) {
			arns = append(arns, arn)
		}
	}
	return arns
}

// lacksFrontend reports whether a search has failed because no frontend could do it.
func lacksFrontend(err error) bool {
	return cli.ExitCode(err, 0) == cli.ExitUnavailable || errors.Is(err, access.ErrNoFrontend) || access.IsDenied(err)
}

// historyFromHosts returns the events of a message in the queue and its dead-letter queues.
func (c *traceCommand) historyFromHosts(g *cli.Global, id protocol.MessageID) (*msgtrace.Page, error) {
	found := new(msgtrace.Page)
	err := c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		return admin.Reach(func(_ *metadata.Cache, hosts *backend.Client) error {
			timeline, forgottenMs, err := partitions.Timeline(ctx, admin.Client, hosts, c.Account, c.Origin, id)
			for i := range timeline {
				found.Events = append(found.Events, msgtrace.EventOf(&timeline[i], id))
			}
			if forgottenMs != 0 {
				found.Gaps = append(found.Gaps, msgtrace.ForgottenGap(forgottenMs))
			}
			return err
		})
	})
	return found, err
}

func somePlaces(places []string) string {
	if len(places) == 0 {
		return "a topic without subscribers"
	}
	return cli.List(places)
}

// gapLines returns one sentence for all gaps that differ only in their place.
func gapLines(gaps []msgtrace.Gap) (lines []string) {
	var kinds []msgtrace.Gap
	places := map[msgtrace.Gap][]string{}
	for _, gap := range gaps {
		place := gap.Place
		gap.Place = ""
		if places[gap] == nil {
			kinds = append(kinds, gap)
		}
		places[gap] = append(places[gap], place)
	}
	for _, gap := range kinds {
		lines = append(lines, gap.What+" "+somePlaces(places[gap])+": "+gap.Reason)
	}
	return lines
}

// showTrace prints a table of the copies, and one of the events.
func showTrace(w io.Writer, form string, found *msgtrace.Page) error {
	if form == "json" {
		return cli.WriteJSON(w, eventLines(found), "  ")
	}
	var rows [][]string
	for i := range found.Copies {
		m := &found.Copies[i]
		status := m.Status
		if !m.Deleted.IsZero() {
			status += ", " + cli.TimeFor(w, m.Deleted)
		}
		rows = append(rows, []string{m.Place, m.ID, cli.TimeFor(w, m.Sent), strconv.FormatUint(uint64(m.Receives), 10),
			cli.Printable(status), bodyOf(&m.Message)})
	}
	if len(rows) > 0 {
		header := []string{"WHERE", "MESSAGE ID", "SENT", "RECEIVES", "STATE", "BODY"}
		if err := showMessageTable(w, form, nil, header, rows); err != nil || len(found.Events) == 0 {
			return err
		}
		fmt.Fprintln(w)
	}

	header := []string{"TIME", "QUEUE", "EVENT", "REQUEST"}
	hasSeveralIDs := slices.ContainsFunc(found.Events, func(e msgtrace.Event) bool {
		return e.MessageID != found.Events[0].MessageID
	})
	if hasSeveralIDs {
		header = slices.Insert(header, 2, "MESSAGE ID")
	}
	rows = nil
	for _, e := range found.Events {
		row := []string{cli.TimeWith(w, e.Time, ".000"), e.Queue, e.Text, e.RequestID}
		if hasSeveralIDs {
			row = slices.Insert(row, 2, e.MessageID)
		}
		rows = append(rows, row)
	}
	return cli.Show(w, form, nil, header, rows)
}

// eventLine is an event in the output of -o json.
type eventLine struct {
	msgtrace.Event
	Copies []msgtrace.Copy `json:"copies,omitempty"`
}

// eventLines gives each copy to the last event of its message in its place. A copy that has no such event gets one.
func eventLines(found *msgtrace.Page) (lines []eventLine) {
	type key struct{ place, id string }
	last := map[key]int{}
	for i, e := range found.Events {
		lines = append(lines, eventLine{Event: e})
		last[key{e.Queue, e.MessageID}] = i
	}
	for _, m := range found.Copies {
		at, ok := last[key{m.Place, m.ID}]
		if !ok {
			at = len(lines)
			lines = append(lines, eventLine{Event: latestEventOf(&m)})
		}
		lines[at].Copies = append(lines[at].Copies, m)
	}
	slices.SortStableFunc(lines, func(a, b eventLine) int { return a.Time.Compare(b.Time) })
	return lines
}

// latestEventOf returns the event that has put a copy into its state, as far as the copy itself tells.
func latestEventOf(m *msgtrace.Copy) msgtrace.Event {
	e, at := history.Event{Kind: history.Sent}, m.Sent
	switch {
	case m.Purged:
		e.Kind, at = history.Purged, m.Deleted
	case !m.Deleted.IsZero():
		e.Kind, at = history.Deleted, m.Deleted
	case m.Source != "":
		e.Kind, at = history.Arrived, m.Arrived
	case m.Replayed && m.Arrived.After(m.Sent): // a redrive after the replay would have renewed the time of the send
		e.Kind, at = history.Replayed, m.Arrived
	}
	return msgtrace.Event{Time: at, Queue: m.Place, MessageID: m.ID, Kind: e.Name(), Text: e.String()}
}
