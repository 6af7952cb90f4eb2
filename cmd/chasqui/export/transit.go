package export

import (
	"context"
	"fmt"
	"time"

	"chasqui/backend/queue"
	"chasqui/backend/stoppedslot"
)

// A message that was moving when its host stopped is exported with its source, where it still has its position. A
// replayed message is the exception: it belongs after the messages that earlier batches of the replay have brought to
// the destination. So it is held back until all slots have been read. A partition has at most two takes of them.

// replayInTransit is a message that a replay had taken, and that may not have arrived.
type replayInTransit struct {
	message        queue.Peeked
	source, target queue.Target
	// upTo and entry are as in exported, and mayBeDuplicate as in exportedMessage.
	upTo           time.Time
	entry          uint64
	mayBeDuplicate bool
}

// readMessages writes the messages of a partition if its queue is selected, and holds back those in transit.
func (e *exporter) readMessages(ctx context.Context, read *stoppedslot.Replica, id queue.PartitionID,
	its *queue.Settings) error {
	targets := read.ReplayTargets(id)
	needed := e.selects(its.Account, its.Name)
	for _, target := range targets {
		needed = needed || e.selects(target.Account, target.Name)
	}
	if !needed {
		return nil
	}
	upTo := time.UnixMilli(read.NowMs).UTC()
	file := e.file(its, upTo, read.Index)
	e.noteKept(file, id, read.KeptMessages(id))
	return read.Messages(id, func(found []queue.Peeked) error {
		var settled []queue.Peeked
		for _, m := range found {
			target, inTransit := targets[m.Seq]
			if !inTransit {
				settled = append(settled, m)
				continue
			}
			e.inTransit = append(e.inTransit, replayInTransit{
				message: m, source: queue.Target{Account: its.Account, Name: its.Name}, target: target,
				upTo: upTo, entry: read.Index, mayBeDuplicate: e.mayBeDuplicates,
			})
		}
		return e.add(ctx, file, its, settled, nil)
	})
}

// addInTransit appends the messages that were held back to their destinations, unless these have them already. If no
// slot has the destination, a message is appended to its source.
func (e *exporter) addInTransit(ctx context.Context) error {
	defer func() { e.mayBeDuplicates = false }()
	for _, one := range e.inTransit {
		to := one.target
		if !e.found[to] {
			to = one.source
		}
		its := &queue.Settings{Account: to.Account, Name: to.Name}
		e.mayBeDuplicates = one.mayBeDuplicate
		if err := e.add(ctx, e.file(its, one.upTo, one.entry), its, []queue.Peeked{one.message}, nil); err != nil {
			return fmt.Errorf("queue %s: %w", its.Name, err)
		}
	}
	return nil
}
