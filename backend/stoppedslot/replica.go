// Package stoppedslot reads a slot from the data directory of a host that is not running. After a disaster,
// "chasqui export" rescues messages with it.
//
// [Read] rebuilds the state from the snapshot and the Raft log, and [Replica] lists its messages. Both skip damaged
// data instead of failing, because the remaining messages are still worth saving. salvage.go handles gaps in the Raft
// log.
package stoppedslot

import (
	"errors"
	"io"
	"slices"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/replication"
)

// Replica is one replica of a slot, as read from the data directory of a stopped host. It never changes the stored
// data.
type Replica struct {
	replication.ReplicaProgress
	// Unread counts the unreadable segments (batches of messages on disk): those that Messages and Log have found damaged
	// or missing.
	Unread int

	state    *queue.State
	store    *segmentstore.Store
	captured *queue.Capture // nil until it is needed
	salvaged salvage
}

// Read reads one replica from a stopped host. number identifies it among the host's replicas. others are further
// copies of the same slot, which may have Raft entries that this replica has lost.
func Read(host node.Host, replicas *replication.Stopped, number uint32, others ...replication.Copy) (*Replica, error) {
	s := &Replica{state: queue.NewReplicaState()}
	var err error
	const readOnly = 0 // Open takes the size of new files, and 0 opens the store read-only
	s.store, err = segmentstore.Open(host, replicas.Dir(number), readOnly)
	if err != nil {
		return nil, err
	}
	// Read restores the snapshot and replays the Raft log into s, which machine turns into a state machine.
	s.ReplicaProgress, err = replicas.Read(number, (*machine)(s), others...)
	return s, err
}

// Queues returns the partitions, with the settings of their queues.
func (s *Replica) Queues() map[queue.PartitionID]queue.Settings {
	all := map[queue.PartitionID]queue.Settings{}
	for _, id := range s.state.Partitions() {
		all[id], _ = s.state.Settings(id)
	}
	return all
}

// HasMigrants reports whether partitions were migrating from or to another slot when the host stopped.
func (s *Replica) HasMigrants() bool { return len(s.state.Migrants()) > 0 }

// OpenMigrants makes the migrating partitions readable like all others. It returns the partitions that it cannot open,
// because they had not arrived completely. For any migrating partition, the other slot of the migration may have a
// newer copy.
func (s *Replica) OpenMigrants() (incomplete []queue.PartitionID) { return s.state.OpenMigrants() }

// atLastEntry is the time with which the state is read. It stands for the time of the last applied entry.
const atLastEntry = 0

// Messages calls the function use with the messages of a partition, in batches, and stops at its first error. It leaves
// out messages whose retention had ended when the host stopped. For a consumer group of a message log, it lists only
// the messages that the group has already loaded from the log; see Log for the others.
func (s *Replica) Messages(id queue.PartitionID, use func([]queue.Peeked) error) error {
	unread := map[queue.SegmentID]bool{}
	defer func() { s.Unread += len(unread) }()
	readCopy := func(segment *queue.Segment) ([][]byte, error) {
		records := segment.Records
		if records == nil {
			records, _ = s.store.ReadDamaged(segment)
		}
		return [][]byte{records}, nil
	}
	reader := segmentstore.BodyReader{Store: s.store, FindSegment: s.state.BodySegment, ReadCopies: readCopy}
	// visit reads the bodies that are on disk, and passes on the messages that are then complete.
	visit := func(found []queue.Peeked) error {
		found = s.salvaged.withoutDeleted(id, found) // those that were deleted after a gap in the Raft log
		if reader.Read(segmentstore.LackingBodies(found)) != nil {
			for _, m := range segmentstore.LackingBodies(found) { // the messages that still lack their bodies
				unread[m.BodyRef().Segment] = true
			}
		}
		return use(segmentstore.OnlyWithBodies(found))
	}

	readRecords := func(segment *queue.Segment) ([]byte, error) {
		records, err := s.store.Get(segment)
		if err != nil {
			unread[segment.ID] = true
			return nil, nil // the scan continues without its messages
		}
		return records, nil
	}
	scanner := s.state.Scanner(id, atLastEntry)
	scanner.IgnoreLog()
	for query := (queue.ScanQuery{Limit: queue.ScanMax, Follow: true}); ; {
		page, err := scanner.Page(&query, readRecords)
		if err != nil {
			return err
		}
		found := make([]queue.Peeked, len(page.Messages))
		for i := range found {
			found[i] = page.Messages[i].Peeked
		}
		if err := visit(found); err != nil || page.Done {
			return err
		}
		query.After = page.Next
	}
}

// KeptMessages returns how many deleted messages a partition keeps. Messages leaves them out.
func (s *Replica) KeptMessages(id queue.PartitionID) int { return s.state.KeptMessages(id) }

// ReplayTargets returns the queues to which some of a partition's Messages were being replayed, by their sequence
// numbers.
func (s *Replica) ReplayTargets(id queue.PartitionID) map[uint64]queue.Target {
	return s.state.ReplayTargets(id)
}

// readOrSkip returns the bytes of a segment. If they cannot be read, it counts the segment and returns neither bytes
// nor an error, so that the caller continues with the next segment.
func (s *Replica) readOrSkip(segment *queue.Segment) ([]byte, error) {
	records, err := s.store.Get(segment)
	if err != nil {
		s.Unread++
		return nil, nil
	}
	return records, nil
}

// Log lists one partition of a message log, which is a queue that keeps its messages like a Kafka topic. The log's
// readers are its consumer groups, and perhaps the log's own queue.
//
// Log calls visit with the messages in batches. passed[i] has the queue IDs of the readers that have already loaded,
// skipped or deleted found[i].
func (s *Replica) Log(id queue.PartitionID, visit func(found []queue.Peeked, passed [][]uint64) error) error {
	if s.captured == nil {
		s.captured = s.state.CaptureStopped()
	}
	var readers map[queue.PartitionID]uint64 // how many of the log's messages each reader has passed
	var position uint64                      // of the next message in the log
	next := &queue.CaptureCursor{}
	for next != nil {
		part, err := s.captured.Read(queue.LogPart(id), *next, s.readOrSkip)
		if err != nil {
			return err
		}
		if readers == nil {
			readers = part.ReaderPositions() // only the first part has them
		}
		position += uint64(part.Lost) // the messages of an unreadable segment
		found := make([]queue.Peeked, len(part.Messages))
		passed := make([][]uint64, len(part.Messages))
		for _, removed := range part.Removed {
			passed[removed.Index] = append(passed[removed.Index], removed.Queue)
		}
		for i := range part.Messages {
			found[i] = queue.Peeked{Message: part.Messages[i].Moved.Message(), State: queue.StateVisible}
			for reader, readerPosition := range readers {
				if position < readerPosition {
					passed[i] = append(passed[i], reader.Queue)
				}
			}
			slices.Sort(passed[i])
			passed[i] = slices.Compact(passed[i])
			position++
		}
		if err := visit(found, passed); err != nil {
			return err
		}
		next = part.Next
	}
	return nil
}

// machine is the replication.StateMachine of a Replica.
type machine Replica

// Apply executes the commands of a Raft entry. After a gap in the log it only collects their messages.
func (m *machine) Apply(now int64, operations [][]byte) []any {
	if len(m.salvaged.gaps) > 0 {
		m.salvageEntry(now, operations)
		return make([]any, len(operations))
	}
	results := m.state.Apply(now, operations)
	m.releaseStored()
	return results
}

// releaseStored frees the memory of the segments that the replay has created, if the disk already has them.
func (m *machine) releaseStored() {
	for _, segment := range m.state.TakeClosedSegments() {
		if m.store.Complete(segment) {
			m.state.ReleaseRecords(&segment)
		}
	}
}

// Snapshot always fails, because a snapshot would be written to the data directory.
func (*machine) Snapshot() (replication.Snapshot, error) { return nil, errors.ErrUnsupported }

// Restore replaces the state.
func (m *machine) Restore(r io.Reader) error { return m.state.Restore(r) }

// SetLevel sets the slot's protocol version in the state.
func (m *machine) SetLevel(level int) { m.state.SetLevel(level) }
