package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/metadata"
	"chasqui/node"
)

// followedMax is how many of the messages that were moved last are followed.
const followedMax = 20

// movedMessage is a dead letter that has moved to a queue.
type movedMessage struct {
	queue string
	id    [16]byte
	// since is a time between its earlier life in that queue, in which it had the same ID, and its return.
	since time.Time
}

// followFor is how long follow waits without news.
const followFor = time.Minute

// follow waits until consumers are done with the messages that were moved last, a person has seen enough, or nothing
// happens for a while.
func (c *deadLetterRedriveCommand) follow(ctx context.Context, g *cli.Global, account string,
	followed []movedMessage, line *changedLine) error {
	admin, err := access.Open(g.WithoutLog(), &c.ClusterFlags)
	if err != nil {
		return err
	}
	defer admin.Close()
	all := len(followed)
	live := cli.NewLive(g.Stderr)
	return admin.Reach(func(cache *metadata.Cache, hosts *backend.Client) error {
		done, since := 0, admin.Host.Clock.Now()
		for {
			fate, err := outcomesOf(ctx, cache, hosts, account, followed)
			if err == nil {
				line.note(&fate)
			}
			switch {
			case ctx.Err() != nil:
				return live.Clear() // the user has seen enough
			case err != nil:
				return errors.Join(live.Clear(), err)
			case *line.Processed+*line.Dead == all, node.Since(admin.Host.Clock, since) > followFor:
				return live.Clear()
			}
			if now := *line.Processed + *line.Dead; now > done {
				done, since = now, admin.Host.Clock.Now()
			}
			if err := live.ShowOnTerminal(fmt.Sprintf("moved %d to %s; waiting for consumers: %d of %d processed, "+
				"%d failed again. Ctrl-C stops only this command",
				line.Moved, line.To, *line.Processed, all, *line.Dead)); err != nil {
				return err
			}
			if node.Wait(ctx, admin.Host.Clock, progressInterval) != nil {
				return live.Clear()
			}
		}
	})
}

// outcomesOf returns what has become of moved messages.
func outcomesOf(ctx context.Context, cache *metadata.Cache, hosts *backend.Client, account string,
	followed []movedMessage) (sum partitions.MessageOutcomes, err error) {
	for _, m := range followed {
		record, err := cache.Queue(ctx, account, m.queue)
		if err != nil {
			return sum, err
		}
		fate, err := partitions.OutcomesSince(ctx, hosts, record, [][16]byte{m.id}, m.since.UnixMilli())
		if err != nil {
			return sum, err
		}
		sum.Deleted, sum.Dead = sum.Deleted+fate.Deleted, sum.Dead+fate.Dead
		sum.DeadMs = min(cmp.Or(sum.DeadMs, fate.DeadMs), cmp.Or(fate.DeadMs, sum.DeadMs))
	}
	return sum, nil
}

// note takes what is known now. A busy slot forgets messages after a while, so the numbers never fall.
func (l *changedLine) note(fate *partitions.MessageOutcomes) {
	if l.Processed != nil {
		fate.Deleted, fate.Dead = max(fate.Deleted, *l.Processed), max(fate.Dead, *l.Dead)
	}
	l.Processed, l.Dead = &fate.Deleted, &fate.Dead
	if fate.DeadMs > 0 {
		at := time.UnixMilli(fate.DeadMs).UTC()
		l.DeadAt = &at
	}
}
