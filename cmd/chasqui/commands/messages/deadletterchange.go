package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
)

// changeFlags choose dead letters, and change them on their way back.
type changeFlags struct {
	Where   string `help:"Move only messages with this field, as chasqui dlq show prints it." placeholder:"NAME=VALUE"`
	Without string `help:"Move only messages without this field." placeholder:"NAME"`
	Set     string `help:"Set this field to a new value, adding it if necessary." placeholder:"NAME=VALUE"`
	Count   *int   `help:"Move at most this many messages, as a trial." short:"n"`
	Yes     bool   `help:"In a FIFO queue, let chosen messages overtake earlier messages of their group that stay."`
}

func (f *changeFlags) given() bool {
	return f.Where+f.Without+f.Set != "" || f.Count != nil
}

// change returns what the flags ask for.
func (f *changeFlags) change() (change fields.Change, err error) {
	read := func(flag, text string) fields.Field {
		field, failed := fields.Parse(text)
		if failed != nil {
			err = errors.Join(err, cli.Misused("--%s: %w", flag, failed))
		}
		return field
	}
	switch {
	case f.Where != "" && f.Without != "":
		return change, cli.Misused("specify either --where or --without")
	case f.Count != nil && *f.Count < 1:
		return change, cli.Misused("-n %d: must be at least 1", *f.Count)
	case f.Where != "":
		change.Where = &fields.Condition{Field: read("where", f.Where)}
	case f.Without != "":
		change.Where = &fields.Condition{Field: fields.Field{Name: f.Without}, Missing: true}
	}
	if f.Set != "" {
		field := read("set", f.Set)
		change.Set = &field
	}
	return change, err
}

// changedLine is what became of the dead letters that this command has chosen.
type changedLine struct {
	Moved int    `json:"moved"`
	To    string `json:"to"` // several queues have commas between them
	// Processed and Dead are how many of the latest ones were deleted by a consumer, or died again. Both are missing if
	// the numbers are unknown.
	Processed *int       `json:"processed,omitempty"`
	Dead      *int       `json:"dead,omitempty"`
	DeadAt    *time.Time `json:"dead_at,omitempty"` // when the first of them died
}

// rateMax is the highest --rate, as for the move tasks of SQS.
const rateMax = 500

// moveChanged moves some of the dead letters, and says what becomes of them.
func (c *deadLetterRedriveCommand) moveChanged(g *cli.Global, selected *kong.Context, d *DeadLetterCommand) error {
	ctx := context.Background() // Ctrl-C ends the process until messages may move
	change, err := c.change()
	if err != nil {
		return err
	}
	if c.Rate < 0 || c.Rate > rateMax {
		return cli.Misused("--rate %d: must be between 1 and %d", c.Rate, rateMax)
	}
	connection := d.Connect(max(moveWait, access.InspectorWait))
	from, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	to, targets, err := c.destination(ctx, connection, from)
	if err != nil {
		return err
	}
	progress := cli.NewProgress(g, "moved")
	// An operator's access would not do for the moves.
	inspector := connection.Inspect(*from)

	r := &filteredRedrive{
		queue: inspector, name: inspector.Queue(), clock: cli.Clock(), rate: int(c.Rate), want: math.MaxInt,
		take: peek.Take{Action: peek.Move, State: peek.Visible, To: to, Change: change}, mayOvertake: c.Yes,
		show: func(moved, examined int) error {
			return progress.ShowDetail(moved, fmt.Sprintf("searched %d", examined))
		},
	}
	if c.Count != nil {
		r.want = *c.Count
	}
	if r.keepsOrder() && g.CanAsk() && d.Output != "json" {
		err := r.askAboutOvertaking(ctx, g.Ask, progress.Clear)
		if err != nil && !errors.Is(err, access.ErrOtherService) {
			return err
		}
	}
	ctx, release := cli.UntilSignal()
	defer release()
	err = r.run(ctx)
	line := &changedLine{Moved: r.moved}
	reached := slices.Sorted(maps.Keys(r.reached))
	if errors.Is(err, access.ErrOtherService) {
		line.Moved, reached, err = c.moveCopies(ctx, connection, change, targets, progress)
		if cli.ExitCode(err, 0) == cli.ExitMisused {
			return err
		}
	}
	err = errors.Join(progress.Clear(), err)
	line.To = cmp.Or(strings.Join(reached, ", "), strings.Join(targets, ", "), "their sources")

	account := access.AccountOf(*from)
	if strings.Contains(to, "/") {
		account = access.AccountOf(to)
	}
	followed := r.latest
	for _, name := range reached {
		if r.reached[name] && notePause(ctx, g, connection, new(connection.URLInAccount(account, name))) {
			followed = slices.DeleteFunc(followed, func(m movedMessage) bool { return m.queue == name })
		}
	}
	text := fmt.Sprintf("moved %d to %s", line.Moved, line.To)
	if err == nil && len(followed) > 0 && !c.Detach && d.ServedBy(g, selected, &c.ClusterFlags) {
		err = c.follow(ctx, g, account, followed, line)
		switch {
		case line.Dead != nil && *line.Dead > 0:
			err = errors.Join(
				err,
				fmt.Errorf("%d of %d failed again, the first at %s: chasqui dlq show %s shows what they have in common",
					*line.Dead, len(followed), cli.TimeFor(g.Stdout, *line.DeadAt), r.name),
			)
		case line.Processed != nil:
			text += fmt.Sprintf("; consumers have processed %d of %d", *line.Processed, len(followed))
		}
	}
	return errors.Join(g.Say(d.Output, line, text), err, r.left())
}

// destination returns peek.Take.To, and the names of the likely destinations. There are none if the service does not
// tell them.
func (c *deadLetterRedriveCommand) destination(ctx context.Context, connection *access.Connection,
	from *string) (to string, targets []string, err error) {
	switch {
	case c.toSubscription():
		return c.To, []string{c.To}, connection.CheckARNs(ctx, c.To)
	case c.To != "":
		url, err := connection.QueueMeant(ctx, c.To)
		if err != nil {
			return "", nil, err
		}
		if *url == *from {
			return "", nil, cli.Misused("%s is both the source and the destination: specify two different queues", c.To)
		}
		return *url, []string{access.QueueName(*url)}, nil
	}
	targets, err = originsOf(ctx, connection, from)
	switch {
	case access.IsDenied(err): // the moves need no permission to ask this
		return "", nil, nil
	case err == nil && len(targets) == 0:
		err = cli.Misused("%s is not a dead-letter queue: specify the destination with --to", access.QueueName(*from))
	}
	return "", targets, err
}
