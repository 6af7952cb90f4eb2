package stoppedslot

import (
	"maps"
	"slices"

	"chasqui/backend/queue"
	"chasqui/node/replication"
)

// The Raft log of a stopped replica may have gaps of damaged entries. The entries after a gap cannot be applied. A
// delete identifies its message by a sequence number, and nobody knows how many numbers the lost sends have used:
//
//	the log       send A    [lost: send B]    send C    send D    delete 3
//	the truth     A is 1          B is 2      C is 3    D is 4    C is deleted
//	if applied    A is 1                      C is 2    D is 3    D is deleted
//
// So the state stays as it was at the first gap, and the messages of later commands are collected separately. A later
// delete takes effect only on a message in that state, because only those sequence numbers are certain. All collected
// messages are kept. If a later command or gap may have removed one, a consumer may have processed it already, and
// would get it again from the export. So such a message is marked as a possible duplicate.

// salvage collects the contents of the Raft log after its first gap.
type salvage struct {
	gaps       []replication.Gap
	partitions map[queue.PartitionID]*salvagedPartition
	// numbersUncertain is true if the term changes across a gap. A later leader may then have replaced entries that the
	// state has applied, so even the state's sequence numbers may be wrong.
	numbersUncertain bool
	// resumedMs is the time of the first entry after the latest gap, or 0. nowMs is the time of the latest entry.
	resumedMs, nowMs int64
	// lostMigrations are the partitions that migrated to this slot, and whose messages cannot be read.
	lostMigrations []queue.PartitionID
}

// salvagedPartition collects the commands for one partition.
type salvagedPartition struct {
	settings queue.Settings // the latest known; zero if all were lost
	messages []salvagedMessage
	// uncertainCount is how many of the first messages a later command or gap may have removed.
	uncertainCount int
	deleted        map[uint64]bool // the sequence numbers in deletes; used only for messages in the state
	dedupIDs       map[string]bool // the deduplication IDs of messages
}

type salvagedMessage struct {
	queue.Peeked
	arrivedMs int64
	// mayBeRejected is true if the partition may not have stored the message, for example as a duplicate.
	mayBeRejected bool
}

var _ replication.Salvager = (*machine)(nil)

// Skip implements replication.Salvager. It records a gap, whose commands may have removed any message collected so far.
func (m *machine) Skip(gap replication.Gap) {
	s := &m.salvaged
	if s.partitions == nil {
		s.partitions = map[queue.PartitionID]*salvagedPartition{}
	}
	s.gaps = append(s.gaps, gap)
	s.resumedMs = 0
	s.numbersUncertain = s.numbersUncertain || !gap.SameTerm
	for _, p := range s.partitions {
		p.markAllUncertain()
	}
}

// salvageEntry collects the commands of a Raft entry after a gap.
func (m *machine) salvageEntry(nowMs int64, operations [][]byte) {
	s := &m.salvaged
	s.nowMs = nowMs
	if s.resumedMs == 0 {
		s.resumedMs = nowMs
	}
	for _, operation := range operations {
		c, err := queue.DecodeCommand(operation)
		if err != nil || c.Check() != nil {
			continue // a malformed command, which the running slot has rejected too
		}
		if c.Kind == queue.KindImport {
			m.salvageImport(&c)
			continue
		}
		p := s.partitions[c.Partition]
		if p == nil {
			p = &salvagedPartition{deleted: map[uint64]bool{}, dedupIDs: map[string]bool{}}
			p.settings, _ = m.state.Settings(c.Partition)
			s.partitions[c.Partition] = p
		}
		s.collect(p, &c)
	}
}

// salvageImport applies a command that brings data of a partition that migrates to this slot. That is safe even after a
// gap, because imported messages carry their own sequence numbers.
func (m *machine) salvageImport(c *queue.Command) {
	result := m.state.ApplyCommand(0, c) // time 0 keeps the state's clock, so that no message expires
	m.releaseStored()                    // frees the memory of imported segments that are on disk
	s := &m.salvaged
	if result.Code != queue.OK && !slices.Contains(s.lostMigrations, c.Partition) {
		s.lostMigrations = append(s.lostMigrations, c.Partition)
	}
}

// collect records the messages that a command adds to p, and which messages it may remove.
func (s *salvage) collect(p *salvagedPartition, c *queue.Command) {
	switch c.Kind {
	case queue.KindSend:
		for _, send := range c.Sends {
			s.add(p, c, queue.Moved{Send: send})
		}
	case queue.KindTransfer:
		for _, moved := range c.Transfer.Messages {
			s.add(p, c, moved)
		}
	case queue.KindFetch: // messages that a frontend has fetched from a queue in another system
		for _, fetched := range c.Fetch.Messages {
			s.add(p, c, queue.Moved{Send: fetched.Send, SentMs: fetched.SentMs, SourceARN: fetched.SourceARN})
		}
	case queue.KindConfigure:
		if c.Settings.Version > p.settings.Version {
			p.settings = *c.Settings
			p.markAllUncertain() // the retention may have become shorter
		}
	case queue.KindDelete:
		p.markAllUncertain()
		s.collectDeletes(p, c)
	case queue.KindReceive:
		// A receive removes messages from an at-most-once queue. If the settings are unknown (version 0), this may be one.
		if p.settings.Version == 0 || p.settings.Delivery == queue.AtMostOnce {
			p.markAllUncertain()
		}
	default:
		if !c.Kind.Has(queue.RemovesNoMessages) {
			p.markAllUncertain()
		}
	}
}

// collectDeletes records the deletes of a command, but only those that have certainly removed their messages.
func (s *salvage) collectDeletes(p *salvagedPartition, c *queue.Command) {
	// A command with outdated settings may have failed.
	if s.numbersUncertain || c.SettingsVersion != p.settings.Version {
		return
	}
	// A queue that deduplicates also rejects outdated receipt handles, and only the complete state could tell whether a
	// handle was outdated.
	if p.deduplicates() {
		return
	}
	for _, handle := range c.Deletes {
		// A handle with receive count 0 is invalid. One that an operator got from a peek fails if the message is in flight.
		if handle.Receive > 0 && !handle.FromPeek() {
			p.deleted[handle.Seq] = true
		}
	}
}

// markAllUncertain records that any of the messages so far may have been removed.
func (p *salvagedPartition) markAllUncertain() { p.uncertainCount = len(p.messages) }

func (p *salvagedPartition) deduplicates() bool {
	return p.settings.FIFO || p.settings.Delivery == queue.ExactlyOnce
}

// add collects a message. queue.Moved serves as the common form of sent, transferred and fetched messages. A send that
// looks like a duplicate is collected too, because a lost purge may have cleared the deduplication IDs.
func (s *salvage) add(p *salvagedPartition, c *queue.Command, moved queue.Moved) {
	m := salvagedMessage{arrivedMs: s.nowMs}
	m.Peeked = queue.Peeked{Message: moved.Message(), VisibleAtMs: s.nowMs, Schedule: moved.Schedule}
	if m.SentMs == 0 {
		m.SentMs = s.nowMs
	}
	// SourceWaitMs is no real delay. It only holds a message back while its queue fetches older ones from another system.
	if moved.DelayMs > 0 && moved.DelayMs != queue.SourceWaitMs {
		m.State = queue.StateDelayed
		m.VisibleAtMs = s.nowMs + moved.DelayMs
	}

	// The partition may have rejected a command with outdated settings, a transfer, a fetch, or a recurring message.
	isPlainSend := c.Kind == queue.KindSend && moved.Schedule == ""
	m.mayBeRejected = !isPlainSend || c.SettingsVersion != p.settings.Version
	if p.deduplicates() {
		// This message may be the duplicate of a send in or before the gap, which p.dedupIDs does not have. That is possible
		// until one deduplication interval (DedupMs) after the gap.
		originalMayBeLost := s.nowMs < s.resumedMs+queue.DedupMs
		if originalMayBeLost || p.dedupIDs[moved.DedupID] {
			m.mayBeRejected = true
		}
		p.dedupIDs[moved.DedupID] = true
	}
	p.messages = append(p.messages, m)
}

// withoutDeleted is given messages of the state. It returns them without those that were certainly deleted after a gap.
func (s *salvage) withoutDeleted(id queue.PartitionID, found []queue.Peeked) []queue.Peeked {
	p := s.partitions[id]
	if p == nil {
		return found
	}
	return slices.DeleteFunc(found, func(m queue.Peeked) bool { return p.deleted[m.Seq] })
}

// Gaps returns the lost parts of the Raft log. If there are any, Messages and Log return the messages as of the first
// gap, and each of these may have been removed since. Salvaged returns the later messages.
func (s *Replica) Gaps() []replication.Gap { return s.salvaged.gaps }

// LostMigrations returns the partitions that migrated to the slot after a gap, and whose messages cannot be read.
func (s *Replica) LostMigrations() []queue.PartitionID { return s.salvaged.lostMigrations }

// SalvagedBatch has messages that arrived in one partition after the first gap. Their sequence numbers are unknown.
type SalvagedBatch struct {
	Partition queue.PartitionID
	// Settings is the zero value if all commands with the partition's settings were lost.
	Settings queue.Settings
	Messages []queue.Peeked
	// MayBeDuplicates is true if the queue may have removed these messages, or rejected them as duplicates.
	MayBeDuplicates bool
}

// Salvaged calls the function use with the messages that arrived after the first gap, partition by partition, in the
// order of their arrival. It stops at the function's first error.
func (s *Replica) Salvaged(use func(*SalvagedBatch) error) error {
	for _, id := range slices.SortedFunc(maps.Keys(s.salvaged.partitions), queue.PartitionID.Compare) {
		p := s.salvaged.partitions[id]
		mayBeDuplicate := func(i int) bool {
			m := &p.messages[i]
			expired := m.arrivedMs+p.settings.RetentionMs <= s.salvaged.nowMs
			return i < p.uncertainCount || m.mayBeRejected || expired
		}
		// A batch ends when it is full, or where the result of mayBeDuplicate changes.
		for i := 0; i < len(p.messages); {
			batch := &SalvagedBatch{Partition: id, Settings: p.settings, MayBeDuplicates: mayBeDuplicate(i)}
			for i < len(p.messages) && len(batch.Messages) < queue.ScanMax && mayBeDuplicate(i) == batch.MayBeDuplicates {
				batch.Messages = append(batch.Messages, p.messages[i].Peeked)
				i++
			}
			if err := use(batch); err != nil {
				return err
			}
		}
	}
	return nil
}
