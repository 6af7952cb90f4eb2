package queue

import "chasqui/node/msgpack"

// This file reports the recent activity of partitions, for live monitoring. Time is divided into rounds by the calls of
// TakeChanges. Before a partition's first command in a round, the state saves the partition's counts as a baseline. The
// activity is the difference between the current counts and that baseline. So idle partitions cost nothing. None of
// this is replicated.

// Change is the activity of one partition in one round. If Partition is zero, it is the sum over several partitions.
type Change struct {
	Partition PartitionID
	// Sent, Received and Deleted count messages as Counters does. DeadLetters counts the messages that began to move to
	// the dead-letter queue.
	Sent, Received, Deleted, DeadLetters uint64
	// Visible and Messages are the growth of the number of visible messages, and of all messages. They may be negative.
	Visible, Messages int
}

// Add adds the activity of another partition, or of a later round.
func (c *Change) Add(other *Change) {
	c.Sent += other.Sent
	c.Received += other.Received
	c.Deleted += other.Deleted
	c.DeadLetters += other.DeadLetters
	c.Visible += other.Visible
	c.Messages += other.Messages
}

// isZero reports whether nothing has happened.
func (c *Change) isZero() bool { return *c == Change{Partition: c.Partition} }

// Fields writes or reads the change.
func (c *Change) Fields(f *msgpack.Fields) {
	c.Partition.fields(f)
	f.Uint64(&c.Sent)
	f.Uint64(&c.Received)
	f.Uint64(&c.Deleted)
	f.Uint64(&c.DeadLetters)
	f.Int(&c.Visible)
	f.Int(&c.Messages)
}

// changeTracker holds the baselines of the current round.
type changeTracker struct {
	// round counts the calls of TakeChanges. Before the first call, no baselines are saved.
	round uint64
	// fromMs is the time before which commands are ignored.
	fromMs int64
	// baselines has the baseline of each partition that has had a command in this round.
	baselines []partitionCounts
}

// partitionCounts are the counts of one partition at one moment.
type partitionCounts struct {
	partition   *partition
	counters    Counters
	deadLetters uint64
	stats       Stats
}

// countsOf returns the counts of p as of its latest command. So a change that needs no command, such as the end of a
// visibility timeout, is reported with the next command. A deleted queue counts as empty.
func (s *State) countsOf(p *partition) partitionCounts {
	t := partitionCounts{partition: p, counters: p.counters(), deadLetters: p.deadLetterMoves}
	if !p.softDeleted() {
		t.stats = p.stats(p.clockMs)
	}
	return t
}

// recordBaseline must be called before a command changes p. It saves p's counts if this is p's first command in the
// round.
func (s *State) recordBaseline(p *partition) {
	if p.baselineRound != s.changes.round && s.nowMs >= s.changes.fromMs {
		p.baselineRound = s.changes.round
		s.changes.baselines = append(s.changes.baselines, s.countsOf(p))
	}
}

// TakeChanges returns the same as Changes, and begins a new round. That round ignores commands from before fromMs,
// because a replica that is catching up applies commands from long ago.
func (s *State) TakeChanges(fromMs int64, limit int) (found []Change, ok bool) {
	found, ok = s.Changes(limit)
	s.changes = changeTracker{round: s.changes.round + 1, fromMs: fromMs}
	return found, ok
}

// Changes returns the activity since the last call of TakeChanges: one Change each for up to limit partitions, and one
// more for the sum of all others. ok is false if TakeChanges has never been called.
func (s *State) Changes(limit int) (found []Change, ok bool) {
	for i := range s.changes.baselines {
		before := &s.changes.baselines[i]
		id := before.partition.id
		// If the partition has migrated away, these are its last counts here. Its new slot reports the rest.
		now := s.countsOf(before.partition)
		if _, dropped := s.tombstones[id]; dropped {
			now.stats = Stats{}
		}
		c := Change{
			Partition:   id,
			Sent:        now.counters.Sent - before.counters.Sent,
			Received:    now.counters.Received - before.counters.Received,
			Deleted:     now.counters.Deleted - before.counters.Deleted,
			DeadLetters: now.deadLetters - before.deadLetters,
			Visible:     now.stats.Visible - before.stats.Visible,
			Messages:    now.stats.messages() - before.stats.messages(),
		}
		if c.isZero() {
			continue
		}
		if len(found) < limit {
			found = append(found, c)
			continue
		}
		if len(found) == limit {
			found = append(found, Change{}) // for the sum of all others
		}
		found[limit].Add(&c)
	}
	return found, s.changes.round > 0
}

// queuePartitionsMax is the largest number of partitions of one queue.
const queuePartitionsMax = 64

// HasDeadLetters reports whether the queue with this ID holds dead letters of a queue or of an SNS subscription. It
// examines only one message. It takes the queue's first partition in this slot that has messages in memory, and looks
// at the oldest of them.
func (s *State) HasDeadLetters(id uint64) bool {
	for number := range uint16(queuePartitionsMax) {
		p := s.partitions[PartitionID{Queue: id, Partition: number}]
		if p == nil {
			continue
		}
		oldest, ok := p.messages.Min()
		if !ok {
			continue
		}
		if oldest.content.sourceARN() != "" {
			return true
		}
		// The dead letter of a subscription has no source ARN, and is recognised by its sender ID. But the message keeps that
		// ID if a move task takes it from the dead-letter queue to an ordinary queue. So the ID is proof only if no move has
		// ever arrived in this partition.
		_, ofSubscription := OriginOf(oldest.content.sourceARN(), oldest.content.SenderID)
		return ofSubscription && len(p.lastMoveByOrigin) == 0
	}
	return false
}

// Paused reports whether the queue with this ID is paused (Flow.Paused). It returns false if the slot has no partition
// of the queue.
func (s *State) Paused(id uint64) bool {
	for number := range uint16(queuePartitionsMax) {
		if p := s.partitions[PartitionID{Queue: id, Partition: number}]; p != nil {
			return p.settings.Flow.Paused
		}
	}
	return false
}
