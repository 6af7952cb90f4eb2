package messages

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
	"chasqui/frontend/services/sns"
	"chasqui/node"
)

type replayCommand struct {
	Queue string     `arg:"" help:"Name or URL of the queue, or ARN of a subscription." complete:"queue"`
	Since cli.Moment `help:"Replay only messages that were deleted since this time, given as a timestamp or as a duration before now." placeholder:"TIME"`
	Until cli.Moment `help:"Replay only messages that were deleted up to and including this time." placeholder:"TIME"`
	Grep  string     `help:"Replay only messages that contain this text, have the JSON field NAME=VALUE, or have this message ID." placeholder:"TEXT"`
	By    string     `help:"Replay only messages that this user, role or address has deleted." placeholder:"NAME"`
	Count *int       `help:"Replay at most this many messages." short:"n" placeholder:"N"`
	Rate  *int       `help:"Maximum messages per second. Default: no limit." placeholder:"N"`
	To    string     `help:"Name or URL of another queue that gets the messages." placeholder:"QUEUE" complete:"queue"`
	Again bool       `help:"Also replay messages that have been replayed before. Needs --until with a timestamp."`

	DryRun bool `help:"Only show the count and a sample."`
	Yes    bool `help:"Do not ask for confirmation."`
}

// Help is shown by chasqui msg replay --help.
func (*replayCommand) Help() string {
	return `The queue must keep its deleted messages (ChasquiKeepDeleted). The command first shows how many messages match,
and a sample. On a terminal it then asks for confirmation. Otherwise it requires --yes.

Each message keeps its ID, and FIFO message groups keep their order. A replayed message is no longer among the deleted
ones. So if the command is interrupted, repeat it: it sends nothing twice. It needs sqs:ReceiveMessage,
sqs:DeleteMessage and sqs:SendMessage.

If the destination reaches its storage cap, the command stops, unless consumers make space within a few seconds. While
a disk is nearly full, it waits for up to a minute. The other messages stay among the deleted ones.

Exit code 8 means that only some of the messages were replayed.

With the ARN of a subscription, the command sends its failed deliveries to the subscriber again, however often they have
failed. That needs sns:Subscribe and sns:SetSubscriptionAttributes on the topic. chasqui status and chasqui msg trace
show the ARN.

Examples:

    chasqui msg replay payments.fifo --since 2026-01-31T12:00:00Z --until 2026-01-31T12:20:00Z --dry-run
    chasqui msg replay payments.fifo --since 30m --by billing --rate 100
    chasqui msg replay orders --grep order=4711 --yes
    chasqui msg replay arn:aws:sns:us-east-1:000000000000:orders:0f8d7a2c-5b1e-4c6a-9d3f-7e2a8b4c1d05`
}

// replayLine is the output of -o json.
type replayLine struct {
	Selected int `json:"selected"`
	Replayed int `json:"replayed"`
	// Waiting counts further messages that have left the deleted ones, but have not reached their destination yet.
	Waiting int `json:"waiting"`
	// Gone counts the selected messages that were no longer kept when their turn came.
	Gone int `json:"gone"`
	// ReplayedBefore counts the messages that only --again would select.
	ReplayedBefore int          `json:"replayed_before"`
	Sample         []peekedLine `json:"sample"`
}

// Run replays messages.
func (c *replayCommand) Run(g *cli.Global, selected *kong.Context, m *Command) error {
	if err := c.check(selected); err != nil {
		return err
	}
	connection := m.Connect(access.InspectorWait)
	inspector, err := c.inspect(connection)
	if err != nil {
		return err
	}
	if c.To != "" { // a frontend would ignore the host in a URL
		if _, err := connection.QueueMeant(context.Background(), c.To); err != nil {
			return err
		}
	}
	selection, err := c.selectMessages(g, inspector)
	if err != nil {
		return err
	}
	line := replayLine{
		Selected: len(selection.Addresses), ReplayedBefore: selection.ReplayedBefore, Sample: peekedLines(selection.Sample),
	}
	if m.Output != "json" {
		if err := c.showSelection(g, inspector.Queue(), selection); err != nil {
			return err
		}
	}
	gaps := gapsOf(&selection.Progress)
	if gaps != nil && isFIFO(inspector.Queue()) && !c.DryRun { // later messages would overtake the unread ones
		return cli.Incomplete("nothing was replayed, to keep the order of messages: %w", gaps)
	}
	if gaps != nil {
		gaps = cli.Incomplete("%w", gaps)
	}
	if c.Count != nil && *c.Count <= len(selection.Addresses) {
		selection.Addresses = selection.Addresses[:*c.Count]
	} else if selection.MayLackErased && !c.DryRun {
		gaps = errors.Join(gaps, cli.Incomplete("further messages may have matched, but were erased for lack of space"))
	}
	if c.DryRun || len(selection.Addresses) == 0 {
		return errors.Join(cli.Show(g.Stdout, m.Output, line, nil, nil), gaps)
	}
	if err := c.confirm(g, m.Output, len(selection.Addresses)); err != nil {
		return err
	}

	err = c.replay(g, inspector, selection.Addresses, &line)
	text := fmt.Sprintf("replayed %s to %s", cli.Count(line.Replayed, "message"), c.destination(inspector))
	if c.isOfSubscription() && c.To == "" {
		text += "; they now wait for delivery, and are kept again if it fails"
	}
	return errors.Join(g.Say(m.Output, line, text), err, gaps)
}

func (c *replayCommand) check(selected *kong.Context) error {
	// An unset variable in a script must not select all messages, or send them to the wrong queue.
	isBlank := func(flag, value string) bool {
		return cli.OnCommandLine(selected, flag) && strings.TrimSpace(value) == ""
	}
	switch {
	case isBlank("grep", c.Grep):
		return cli.Misused("--grep is empty: omit it to replay messages with any content")
	case isBlank("by", c.By):
		return cli.Misused("--by is empty: omit it to replay what anyone has deleted")
	case isBlank("to", c.To):
		return cli.Misused("--to is empty: omit it to replay messages to their own queue")
	case c.Count != nil && *c.Count < 1:
		return cli.Misused("-n %d: must be at least 1", *c.Count)
	case c.Rate != nil && *c.Rate < 1:
		return cli.Misused("--rate %d: must be at least 1", *c.Rate)
	case c.isOfSubscription() && (c.To != "" || c.By != ""):
		return cli.Misused("--to and --by do not apply to the failed deliveries of a subscription")
	case c.Again && c.Until.IsRelative():
		return cli.Misused("--again needs --until with a timestamp, so that a repeated command selects no other messages")
	}
	return nil
}

// isOfSubscription reports whether the command replays failed deliveries.
func (c *replayCommand) isOfSubscription() bool {
	_, err := sns.ParseSubscriptionARN(c.Queue)
	return err == nil
}

// inspect returns an inspector for the queue or the subscription.
func (c *replayCommand) inspect(connection *access.Connection) (*access.Inspector, error) {
	if c.isOfSubscription() {
		return connection.InspectFailed(context.Background(), c.Queue)
	}
	url, err := connection.QueueMeant(context.Background(), c.Queue)
	if err != nil {
		return nil, err
	}
	return connection.Inspect(*url), nil
}

func (c *replayCommand) destination(inspector *access.Inspector) string {
	if c.To != "" {
		return access.QueueName(c.To)
	}
	return inspector.Queue()
}

// selectMessages searches the kept messages. Ctrl-C ends the process meanwhile, because nothing has changed yet.
func (c *replayCommand) selectMessages(g *cli.Global, inspector *access.Inspector) (*peek.Selection, error) {
	progress := cli.NewProgress(g, "searched")
	ctx := context.Background()
	now, err := inspector.Now(ctx)
	if err != nil {
		return nil, err
	}
	replay := peek.Replay{
		Filter: peek.Filter{Text: c.Grep, DeletedSince: c.Since.Time(now), DeletedUntil: c.Until.End(now), DeletedBy: c.By},
		Again:  c.Again,
	}
	if err := checkTimeRange(replay.Filter.DeletedSince, c.Until.Time(now)); err != nil {
		return nil, err
	}
	if end := replay.Filter.DeletedUntil; c.Again && end.After(now) && !c.Until.Time(now).After(now) {
		// --until names the current second, which must be over before anything is replayed.
		if err := node.Wait(ctx, cli.Clock(), end.Sub(now)); err != nil {
			return nil, err
		}
		now = end
	}
	if err := replay.Check(now); err != nil {
		return nil, cli.Misused("--again needs --until: %w", err)
	}
	if c.isOfSubscription() { // a message that is kept again has still not been delivered
		replay.Again = true
	}

	show := showSearch(progress, 0)
	selection, err := replay.Select(ctx, inspector, inspector.Queue(), func(p *peek.Progress) error {
		return show(p.Examined)
	})
	if err == nil {
		err = selection.ReadSample(ctx, inspector)
	}
	return selection, errors.Join(err, progress.Clear())
}

// showSelection prints what a replay has selected in the named queue.
func (c *replayCommand) showSelection(g *cli.Global, name string, s *peek.Selection) error {
	verb := "deleted"
	if c.isOfSubscription() {
		verb = "failed"
	}
	noteErased(g, &s.Progress)
	if s.ReplayedBefore > 0 {
		fmt.Fprintf(g.Stderr, "note: left out %s that had been replayed before; --again includes such messages\n",
			cli.Count(s.ReplayedBefore, "message"))
	}
	if len(s.Addresses) == 0 {
		_, err := fmt.Fprintf(g.Stdout, "no %s message of %s matches\n", verb, name)
		return err
	}
	_, err := fmt.Fprintf(g.Stdout, "found %s of %s, %s from %s to %s, such as:\n",
		cli.Count(len(s.Addresses), "message"), name, verb, cli.TimeFor(g.Stdout, s.FirstDeleted),
		cli.TimeFor(g.Stdout, s.LastDeleted))
	return errors.Join(err, showPeeked(g.Stdout, "table", s.Sample))
}

// noteErased warns if a scan of deleted messages lacks some that were erased early.
func noteErased(g *cli.Global, scanned *peek.Progress) {
	if !scanned.ErasedUntil.IsZero() {
		fmt.Fprintf(g.Stderr, "note: space was short, so messages that were deleted up to %s may have been erased\n",
			cli.TimeFor(g.Stderr, scanned.ErasedUntil))
	}
}

func (c *replayCommand) confirm(g *cli.Global, output string, messages int) error {
	if c.Yes {
		return nil
	}
	if !g.CanAsk() || output == "json" {
		return cli.Misused("this would replay %s; add --yes to confirm", cli.Count(messages, "message"))
	}
	return g.Insist("Replay "+cli.Count(messages, "message")+"?", "nothing was replayed")
}

// replay sends the messages back. It counts in line what has become of them.
func (c *replayCommand) replay(g *cli.Global, queue *access.Inspector, addresses []peek.Address,
	line *replayLine) error {
	ctx, release := cli.UntilSignal()
	defer release()
	progress := cli.NewProgress(g, "replayed")
	r := replayer{
		queue: queue, clock: cli.Clock(), to: c.To,
		show: func(replayed int) error { return progress.ShowStep("replayed", replayed, len(addresses)) },
	}
	if c.Rate != nil {
		r.rate = *c.Rate
	}
	err := r.run(ctx, addresses)
	switch {
	case access.HasCause(err, access.CapReached):
		err = fmt.Errorf("%w; the other messages stay among the deleted ones. Let consumers catch up, or raise the cap "+
			"(chasqui account set --help), and then repeat the command", err)
	case err != nil && r.replayed > 0:
		err = fmt.Errorf("%w; repeat the command to replay the rest", err)
	}
	if err != nil && r.replayed > 0 && cli.ExitCode(err, 0) != cli.ExitUnknown {
		err = cli.Incomplete("%w", err)
	}
	if r.gone > 0 {
		err = errors.Join(err, cli.Incomplete("not replayed: %s that had expired, had been erased, or had been sent by "+
			"another replay since the search", cli.Count(r.gone, "message")))
	}

	waiting, waitErr := r.awaitArrival(ctx, addresses)
	switch {
	case waitErr != nil:
		waitErr = cli.Unknown("some replayed messages may not have reached %s yet: %w", c.destination(queue), waitErr)
	case waiting > 0:
		waitErr = cli.Incomplete("still on the way to %s: %s, because a queue is full or unavailable; see chasqui status. "+
			"Such messages arrive by themselves, unless the retention of %s ends first",
			c.destination(queue), cli.Count(waiting, "message"), queue.Queue())
	}
	line.Replayed = r.replayed - waiting
	line.Waiting = waiting
	line.Gone = r.gone
	return errors.Join(err, waitErr, progress.Clear())
}
