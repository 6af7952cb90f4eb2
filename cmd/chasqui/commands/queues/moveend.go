package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/services/source"
	"chasqui/node"
)

type moveEndCommand struct {
	Queue  []string `arg:"" optional:"" help:"Names or URLs of the queues." complete:"queue"`
	Prefix *string  `help:"End the moves of all queues with this name prefix." placeholder:"PREFIX"`
	Force  bool     `help:"End a move even if the old queue is still in use. Its remaining messages stay there."`
}

// Help is shown by chasqui move end --help.
func (*moveEndCommand) Help() string {
	return `A move can end once the old queue has had no new messages, and no visible, delayed or in-flight messages, for
five minutes. The command ends the moves that meet this condition, and reports why the others cannot end yet. If a move
ended too early, "chasqui move start" resumes it.

To preserve the order of a FIFO queue, chasqui passes small messages (markers) through the old queue. This command
pauses the markers, and ends the move when the old queue is empty. Meanwhile, new messages are held for up to 90
seconds, plus the delay of the old queue.

With --force, markers can stay in the old queue. They have the attribute ChasquiMarker, and are safe to delete.

Examples:

    chasqui move end orders invoices
    chasqui move end --prefix team-a-`
}

// endsAtOnce is how many moves end at a time. Each waits for its emptiness check, and makes two changes.
const endsAtOnce = 3 * changesAtOnce

// endedMove is a queue whose move was to end.
type endedMove struct {
	Name  string `json:"name"`
	Ended bool   `json:"ended"`
	Error string `json:"error,omitempty"`
	err   error
}

// Run ends moves.
func (c *moveEndCommand) Run(ctx context.Context, g *cli.Global, m *MoveCommand) error {
	if (len(c.Queue) == 0) == (c.Prefix == nil) {
		return cli.Misused("specify either queue names or --prefix")
	}
	connection, names := m.Connect(0), c.Queue
	if c.Prefix != nil {
		urls, err := connection.Queues(ctx, *c.Prefix)
		if err != nil {
			return err
		}
		found, err := moving(ctx, connection, urls)
		if err != nil {
			return err
		}
		for i := range found {
			names = append(names, found[i].URL)
		}
	}
	moves := make([]endedMove, len(names))
	for i := range moves {
		moves[i] = endedMove{Name: names[i], err: errUntried}
	}
	for ended, before := 0, -1; ended > before; { // a dead-letter queue waits for the queues that name it
		before = ended
		node.NewTasks(ctx).Each("end moves", endsAtOnce, func(first int) {
			for i := first; i < len(names); i += endsAtOnce {
				if !moves[i].Ended {
					moves[i] = endMove(ctx, cli.Clock(), connection, names[i], c.Force)
				}
			}
		})
		ended = 0
		for i := range moves {
			if moves[i].Ended {
				ended++
			}
		}
	}
	var rows [][]string
	var first error
	left := 0
	for i := range moves {
		q := &moves[i]
		if q.Ended {
			rows = append(rows, []string{"ended", q.Name})
			continue
		}
		first, left, q.Error = cmp.Or(first, q.err), left+1, q.err.Error()
		rows = append(rows, []string{"continues", q.Name, q.Error})
	}
	if len(rows) == 0 {
		rows = [][]string{{"no queue has a source"}}
	}
	err := cli.Show(g.Stdout, m.Output, map[string]any{"queues": moves}, nil, rows)
	if err == nil && left > 0 {
		err = fmt.Errorf("%d of %d moves did not end. First error: %w", left, len(moves), first)
	}
	return err
}

// endMove ends the move of a queue, or says why it goes on. If the queue has no source, its move has ended before.
func endMove(ctx context.Context, clock node.Clock, connection *access.Connection, name string, force bool) endedMove {
	url, err := connection.QueueMeant(ctx, name)
	if err != nil {
		return endedMove{Name: name, err: err}
	}
	q, err := lookAtMove(ctx, connection, *url)
	switch {
	case err != nil || q.Source.URL == "" || force:
	case !q.MayEnd:
		err = errors.New(q.Obstacle)
	case q.Source.IdleSinceMs != 0:
		err = awaitEmpty(ctx, clock, connection, &q)
	}
	if err == nil && q.Source.URL != "" {
		err = q.change(ctx, connection, map[string]string{sourceAttribute: "", sourceKeyAttribute: ""})
	}
	return endedMove{Name: q.Name, Ended: err == nil, err: err}
}

// change sets attributes of the queue, unless it has got another source.
func (q *movingQueue) change(ctx context.Context, c *access.Connection, attributes map[string]string) error {
	return c.Change(ctx, q.URL, attributes, access.Unchanged{sourceAttribute: q.Source.URL})
}

// lookAnswerTime is how long a frontend may need to begin a look, and to tell its result.
const lookAnswerTime = time.Minute

// awaitEmpty has a frontend look at the source of a queue, and returns an error unless that is empty.
func awaitEmpty(ctx context.Context, clock node.Clock, c *access.Connection, q *movingQueue) error {
	asked := max(q.now.Unix(), q.Source.Looked+1)
	if err := q.change(ctx, c, map[string]string{lookAttribute: strconv.FormatInt(asked, 10)}); err != nil {
		return err
	}
	for {
		latest, err := lookAtMove(ctx, c, q.URL)
		switch s := &latest.Source; {
		case err != nil:
			return err
		case s.URL != q.Source.URL || s.Looked > asked:
			return errors.New("another command has changed the move in the meantime")
		case s.Looked == asked && s.Empty:
			return nil
		case s.Looked == asked:
			return errors.New(cmp.Or(s.Trouble, "the old queue has messages that are not markers: a producer has sent them, "+
				"and they may be delayed or in flight there"))
		case latest.now.Sub(q.now) > source.EmptyCheckTimeMax+lookAnswerTime:
			return errors.New("no frontend has checked the old queue: see chasqui status")
		}
		if err := node.Wait(ctx, clock, time.Second); err != nil {
			return err
		}
	}
}
