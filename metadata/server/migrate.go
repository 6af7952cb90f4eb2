package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
)

// The leader drives migrations: it polls the leader of the source slot until the partition has left or the migration is
// aborted, and then records the outcome in the catalog. The catalog holds all migrations, so a new leader resumes where
// the previous one stopped.

const (
	// migrationMax is how long a migration may run without progress.
	migrationMax = 10 * time.Minute
	// migratePause is the delay before a failed poll is retried.
	migratePause = 200 * time.Millisecond
	// askMigrateTimeout bounds one poll. The response may take a second.
	askMigrateTimeout = 3 * time.Second
)

// Progress is the state of a migration, as the source slot reports it.
type Progress struct {
	// Ended means that the source slot has finished its part. Left is true if the partition has moved.
	Ended, Left bool
	// Text says in a few words what is done, or why the partition stays.
	Text string
}

// progressTexts holds the status text of each migration that this host drives, by migration ID.
type progressTexts struct {
	mu    sync.Mutex // guards texts
	texts map[uint64]string
}

// migrate drives migrations while this host leads.
func (cs *catalogService) migrate(ctx context.Context) {
	running := map[uint64]bool{}
	ended := make(chan uint64, catalog.MigrationsMax)
	restless, evacuated := cs.host.Clock.Now(), evacuation{tried: map[place]time.Time{}}
	for node.WaitAligned(ctx, cs.host.Clock, cs.cfg.ManageInterval) == nil {
		for len(ended) > 0 {
			delete(running, <-ended)
		}
		if !cs.replica.IsLeader() {
			continue
		}
		if cs.cfg.MigrateEvery > 0 && node.Since(cs.host.Clock, restless) >= cs.cfg.MigrateEvery {
			restless = cs.host.Clock.Now()
			cs.migrateAny(ctx)
		}
		evacuated.beginMore(ctx, cs)
		for _, m := range cs.migrations() {
			if running[m.ID] || len(running) == catalog.MigrationsMax {
				continue
			}
			running[m.ID] = cs.server.tasks.Go("migration", func(ctx context.Context) {
				cs.runMigration(ctx, m)
				ended <- m.ID
			})
		}
	}
}

// restlessPartitions is the number of partitions up to which migrateAny grows queues, for tests.
const restlessPartitions = 4

// migrateAny migrates a random partition to a random other slot, or adds a partition to its queue. It is for tests.
func (cs *catalogService) migrateAny(ctx context.Context) {
	wanted, grow := catalog.Migration{}, false
	cs.machine.read(func(c *catalog.Catalog) {
		slots := c.SlotsForPartitions()
		if q := c.QueueAt(int(cs.host.Random.Uint64() % uint64(max(1, c.QueueCount())))); q != nil && len(slots) > 1 {
			partition := cs.host.Random.Uint64() % uint64(len(q.Slots))
			others := slices.DeleteFunc(slots, func(slot uint16) bool { return slot == q.Slots[partition] })
			to := others[cs.host.Random.Uint64()%uint64(len(others))]
			wanted = catalog.Migration{Account: q.Account, Name: q.Name, Partition: uint16(partition), To: to,
				Reason: "it is a test"}
			grow = q.CanGrow() && len(q.Slots) < restlessPartitions && cs.host.Random.Uint64()%4 == 0
		}
	})
	if wanted.Name != "" {
		cs.begin(ctx, &wanted, grow)
	}
}

// begin proposes a migration or, if grow is set, another partition for the queue.
func (cs *catalogService) begin(ctx context.Context, m *catalog.Migration, grow bool) {
	kind, text := catalog.KindBeginMigration, "a partition begins to migrate"
	if grow {
		if refusal := cs.maySplit(ctx, m); refusal != "" {
			cs.host.Log.Info("a queue gets no other partition yet", "queue", m.Name, "partition", m.Partition, "reason", refusal)
			return
		}
		defer cs.notifyGrowth(m)
		kind, text = catalog.KindGrowQueue, "a queue gets another partition"
	}
	cs.decide(ctx, &catalog.Command{Kind: kind, Migration: *m}, text, "queue", m.Name, "partition", m.Partition, "to",
		m.To, "reason", m.Reason)
}

// maySplit returns why a queue cannot get another partition now, or nothing. A host that does not lead leaves that to
// the one that does.
func (cs *catalogService) maySplit(ctx context.Context, m *catalog.Migration) (refusal string) {
	q := cs.grownFrom(m)
	if q == nil || !q.GrowsBySplitting() || !cs.replica.IsLeader() {
		return ""
	}
	splittable, err := cs.refresh(ctx, q, m.Partition)
	switch {
	case err != nil:
		return fmt.Sprintf("partition %d of %s does not answer: %v", m.Partition, q.Name, err)
	case !splittable:
		return fmt.Sprintf("partition %d of %s has too long a backlog to be split, or messages that are on their "+
			"way to another queue", m.Partition, q.Name)
	}
	return ""
}

// notifyGrowth tells a partition that its queue has got another one. If it is to be split, it does that now. Consumers
// that wait at it look for the new one.
func (cs *catalogService) notifyGrowth(m *catalog.Migration) {
	cs.server.tasks.Go("tell a partition that its queue has grown", func(ctx context.Context) {
		if q := cs.grownFrom(m); q != nil {
			if _, err := cs.refresh(ctx, q, m.Partition); err != nil { // then the next command does it
				cs.host.Log.Info("a partition does not know yet that its queue has grown", "queue", q.Name, "partition",
					m.Partition, "error", err)
			}
		}
	})
}

// grownFrom returns the queue of a partition, or nil if there is none.
func (cs *catalogService) grownFrom(m *catalog.Migration) (q *catalog.Queue) {
	cs.machine.read(func(c *catalog.Catalog) { q, _ = c.Queue(m.Account, m.Name) })
	if cs.cfg.Refresh == nil || q == nil || int(m.Partition) >= len(q.Slots) {
		return nil
	}
	return q
}

// refresh tells a partition the latest settings of its queue, and reports whether it can be split.
func (cs *catalogService) refresh(ctx context.Context, q *catalog.Queue,
	partition uint16) (splittable bool, err error) {
	address, err := cs.leaderOf(q.Slots[partition])
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, askMigrateTimeout)
	defer cancel()
	return cs.cfg.Refresh(ctx, address, q, partition)
}

func (cs *catalogService) migrations() (all []*catalog.Migration) {
	cs.machine.read(func(c *catalog.Catalog) { all = c.Migrations() })
	return all
}

// runMigration runs a migration until it has ended, or this host does not lead any more.
func (cs *catalogService) runMigration(ctx context.Context, m *catalog.Migration) {
	last, at := "", cs.host.Clock.Now()
	defer cs.progress.note(m.ID, "")
	for ctx.Err() == nil && cs.replica.IsLeader() && cs.stillMigrates(m) {
		d, err := cs.askToMigrate(ctx, m)
		if d.Text != last { // backend hosts of all versions report their progress only as text
			last, at = d.Text, cs.host.Clock.Now()
		}
		if err != nil { // the target slot may have the only copy by now, so an error must not abort the migration
			cs.progress.note(m.ID, "waits for the leader of the slot")
			_ = node.Wait(ctx, cs.host.Clock, migratePause)
			continue
		}
		d.Ended = d.Ended || node.Since(cs.host.Clock, at) >= migrationMax
		cs.progress.note(m.ID, d.Text)
		if d.Ended {
			text := "a partition stays in its slot"
			if d.Left {
				text = "a partition is in another slot now"
			}
			end := &catalog.Command{Kind: catalog.KindEndMigration, Migration: catalog.Migration{ID: m.ID, Done: d.Left}}
			cs.decide(ctx, end, text, "queue", m.Name, "partition", m.Partition, "from", m.From, "to", m.To, "detail", d.Text)
		}
	}
}

// stillMigrates reports whether a migration is still under way.
func (cs *catalogService) stillMigrates(m *catalog.Migration) (present bool) {
	cs.machine.read(func(c *catalog.Catalog) {
		now := c.Migration(m.QueueID)
		present = now != nil && now.ID == m.ID
	})
	return present
}

func (cs *catalogService) askToMigrate(ctx context.Context, m *catalog.Migration) (Progress, error) {
	address, err := cs.leaderOf(m.From)
	if err != nil {
		return Progress{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, askMigrateTimeout)
	defer cancel()
	return cs.cfg.Migrate(ctx, address, m)
}

// leaderOf returns the address of the host that leads a slot of any cell.
func (cs *catalogService) leaderOf(slot uint16) (address string, err error) {
	assigned := cs.server.wholeTopology().Slot(slot)
	if assigned == nil {
		return "", fmt.Errorf("slot %d is in no cell that this host has heard of", slot)
	}
	address, ok := assigned.LeaderAddress()
	if !ok {
		return "", fmt.Errorf("slot %d has no leader now", slot)
	}
	return address, nil
}

// note sets a migration's status text. An empty text deletes it.
func (p *progressTexts) note(id uint64, text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.texts == nil {
		p.texts = map[uint64]string{}
	}
	if p.texts[id] = text; text == "" {
		delete(p.texts, id)
	}
}

func (p *progressTexts) of(id uint64) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.texts[id]
}

// describeMigrations says in sentences which partitions migrate, and why.
func (cs *catalogService) describeMigrations() (sentences []string) {
	for _, m := range cs.migrations() {
		text := cs.progress.of(m.ID)
		if text != "" {
			text = ": " + text
		}
		sentences = append(sentences, fmt.Sprintf("partition %d of %s goes from slot %d to slot %d, because %s%s",
			m.Partition, m.Name, m.From, m.To, m.Reason, text))
	}
	return sentences
}
