package linearizability

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// This part of the audit's reference model covers the migration of a partition from one slot (Raft group) to another.
// The old slot freezes the partition, and the new slot imports it ("bring"). The old slot then releases its copy, and
// finally discards it. The new slot starts to serve when it gets settings that place the partition there. The model
// checks that the imported partition was frozen before, and that two slots never serve it at once.
//
// Each method returns an error if the recorded result of the command is wrong. The result code "elsewhere" rejects a
// command that does not fit the slot's state.
//
// The catalog is the versioned table of queues. The version of a queue's settings and the number of a migration are
// both versions of the catalog, so they can be compared. When a slot discards a copy, it raises its floor (s.floors),
// which is such a version too. Settings and migrations below the floor are too old to create a partition in the slot.

// naiveMigrant is a copy of a partition that serves no clients, because it is leaving its slot or has just arrived. The
// partition of a log queue migrates together with its message log and the consumer groups that read it.
//
// So a migration has a migrant in each of its two slots: the original in the old slot, and an imported copy in the new
// one. The map s.shared.frozen, which all slots of the model share, points to the original.
type naiveMigrant struct {
	migration  uint64
	released   bool // the old slot can no longer abort the migration
	complete   bool // the copy has all its parts
	partitions map[string]*naivePartition
	log        *naiveLog
}

// isOriginal reports whether m is the old slot's migrant. unit is the name under which it migrates.
func (s *naiveSlot) isOriginal(unit string, m *naiveMigrant) bool {
	return s.shared.frozen[migrationKey{unit, m.migration}] == m
}

// The steps of a "migrate" command, as the log numbers them.
const (
	migrateFreeze   = "1"
	migrateUnfreeze = "2"
	migrateRelease  = "3"
	migrateDiscard  = "4"
)

// naiveMigrationMarginMs applies when a receive is retried after its partition has left the slot. The retry returns
// only the messages that stay hidden for at least this long.
const naiveMigrationMarginMs = 5000

var errServedTwice = errors.New("another slot still serves the partition")

// startServing records that s starts to serve a partition. It returns errServedTwice if another slot still does.
func (s *naiveSlot) startServing(partition string) error {
	before := s.shared.servingSlot[partition]
	s.shared.servingSlot[partition] = s
	if before != nil && before != s && before.partitions[partition] != nil {
		return errServedTwice
	}
	return nil
}

var errNeverFrozen = errors.New("a partition has arrived that was not frozen in another slot")

// migrationUnit returns the name under which the command's partition migrates. A partition that reads a log migrates
// under the name of the log queue's partition. Any other partition migrates under its own name.
func (c *appliedCommand) migrationUnit() string {
	return cmp.Or(c.settings.log, c.partition)
}

// migrating returns the partition with this name from one of the slot's migrants, or nil.
func (s *naiveSlot) migrating(partition string) *naivePartition {
	for _, m := range s.migrants {
		if p := m.partitions[partition]; p != nil {
			return p
		}
	}
	return nil
}

// admit reports whether the slot may execute c. The slot must reject c while the partition is migrating. It must also
// reject c if the partition has left, and c's settings are too old to create it again.
//
// Settings that place the partition here and are newer than the migration end the migration. admit then activates the
// migrant, and accepts c.
func (s *naiveSlot) admit(c *appliedCommand) bool {
	if !c.hasSettings() {
		if c.kind == "drop" { // the permanent deletion of the queue also removes its migrating copy
			for unit, m := range s.migrants {
				delete(m.partitions, c.partition)
				if unit == c.partition {
					delete(s.migrants, unit)
				}
			}
		}
		return true
	}
	m := s.migrants[c.migrationUnit()]
	if m == nil {
		// The catalog is divided into shards that count their versions separately, so the slot has one floor for each shard.
		tooOld := max(c.settings.catalogVersion, c.settings.version) < s.floors[shardOf(c.partition)]
		return s.partitions[c.partition] != nil || !tooOld
	}
	placedAfterMigration := c.settings.placedVersion > m.migration
	if !m.complete || !placedAfterMigration {
		return false
	}
	if !s.isOriginal(c.migrationUnit(), m) {
		s.shared.migrated++
	}
	s.activate(c.migrationUnit(), m)
	return true
}

// activate lets the partitions of a migrant serve clients.
func (s *naiveSlot) activate(unit string, m *naiveMigrant) {
	delete(s.migrants, unit)
	maps.Copy(s.partitions, m.partitions)
	if m.log != nil {
		s.logs[unit] = m.log
	}
	if p := s.partitions[unit]; p != nil {
		// A late freeze of this migration is rejected from now on.
		p.lastEndedMigration = max(p.lastEndedMigration, m.migration)
	}
}

// migrationKey identifies a migration. The number alone is not unique, because each shard of the catalog counts its own
// versions.
type migrationKey struct {
	partition string
	number    uint64
}

// shardOf returns the shard of the catalog that has a partition's queue. A partition's name is "queueID/number", and
// the shard is in the upper bits of the queue's ID.
func shardOf(partition string) uint64 {
	queue, _, _ := strings.Cut(partition, "/")
	id, _ := strconv.ParseUint(queue, 10, 64) // replicas write it as a number
	const shardShift = 40
	return id >> shardShift
}

// The states of a migrant, as the log numbers them.
const (
	migrantFrozen   = "1"
	migrantReleased = "2"
	migrantArriving = "3"
	migrantArrived  = "4"
)

// stateOf returns the state of the migrant m, which migrates under the name unit.
func (s *naiveSlot) stateOf(unit string, m *naiveMigrant) string {
	switch {
	case m.released:
		return migrantReleased
	case !m.complete:
		return migrantArriving
	case s.isOriginal(unit, m):
		return migrantFrozen
	}
	return migrantArrived
}

// migrate executes one step of a migration.
func (s *naiveSlot) migrate(c *appliedCommand) error {
	m := s.migrants[c.partition]
	if m == nil && c.migration.step == migrateFreeze {
		return s.freeze(c)
	}
	if m == nil || m.migration != c.migration.number {
		return want(c.code, "elsewhere")
	}

	state := s.stateOf(c.partition, m)
	allowed := state == migrantFrozen
	switch c.migration.step {
	case migrateRelease:
		allowed = state == migrantFrozen || state == migrantReleased // a release may be repeated
	case migrateDiscard:
		allowed = c.migration.state == state // the command names the state that it expects
	}
	if !allowed {
		return want(c.code, "elsewhere")
	}

	switch c.migration.step {
	case migrateUnfreeze:
		s.activate(c.partition, m)
	case migrateRelease:
		m.released = true
	case migrateDiscard:
		delete(s.migrants, c.partition)
		shard := shardOf(c.partition)
		s.floors[shard] = max(s.floors[shard], c.migration.catalogVersion)
	}
	return want(c.code, "ok")
}

// freeze takes a partition out of service, together with the consumer groups that read its log.
func (s *naiveSlot) freeze(c *appliedCommand) error {
	partition := s.partitions[c.partition]
	switch {
	case partition == nil:
		return want(c.code, "need-settings")
	case partition.lastEndedMigration >= c.migration.number: // this migration has already ended here
		return want(c.code, "elsewhere")
	case partition.log != nil && !partition.ownsLog: // a consumer group migrates only with its log
		return want(c.code, "elsewhere")
	}
	m := &naiveMigrant{
		migration: c.migration.number, complete: true, partitions: map[string]*naivePartition{c.partition: partition},
		log: s.logs[c.partition],
	}
	for name, p := range s.partitions {
		if p.log != nil && p.log == m.log {
			m.partitions[name] = p
		}
	}
	for _, p := range m.partitions {
		if p.isSoftDeleted() { // the queue is deleted, but can still be restored
			return want(c.code, "queue-dropped")
		}
	}
	for name, p := range m.partitions {
		p.advanceTime(s.nowMs)
		delete(s.partitions, name)
	}
	delete(s.logs, c.partition)
	s.migrants[c.partition] = m
	s.shared.frozen[migrationKey{c.partition, c.migration.number}] = m
	return want(c.code, "ok")
}

// importPart executes a "bring" command, which imports one part of a partition into the new slot. The model ignores the
// content of the parts. With the last part, it copies the frozen partition from the old slot.
func (s *naiveSlot) importPart(c *appliedCommand) error {
	m := s.migrants[c.partition]
	switch {
	case s.partitions[c.partition] != nil: // the slot already serves the partition
		return want(c.code, "elsewhere")
	case m == nil && c.migration.number < s.floors[shardOf(c.partition)]: // the migration is too old
		return want(c.code, "elsewhere")
	case m != nil && m.migration > c.migration.number: // the slot has the copy of a newer migration
		return want(c.code, "elsewhere")
	case m == nil || m.migration < c.migration.number: // the first part of this migration
		m = &naiveMigrant{migration: c.migration.number}
		s.migrants[c.partition] = m
	case m.complete && s.isOriginal(c.partition, m): // this is the old slot
		return want(c.code, "elsewhere")
	}
	if !c.migration.isLastPart || m.complete {
		return want(c.code, "ok")
	}
	frozen := s.shared.frozen[migrationKey{c.partition, c.migration.number}]
	if frozen == nil {
		return errNeverFrozen
	}
	*m = *frozen.clone()
	return want(c.code, "ok")
}

// clone returns a copy that the other slot may change.
func (m *naiveMigrant) clone() *naiveMigrant {
	copied := &naiveMigrant{migration: m.migration, complete: true, partitions: map[string]*naivePartition{}}
	if m.log != nil {
		log := *m.log
		copied.log = &log
	}
	for name, p := range m.partitions {
		next := *p
		next.messages = make([]*naiveMsg, len(p.messages))
		for i, message := range p.messages {
			messageCopy := *message
			next.messages[i] = &messageCopy
		}
		next.recentSends = slices.Clone(p.recentSends)
		next.attempts = slices.Clone(p.attempts)
		next.tasks = slices.Clone(p.tasks)
		next.lastMoveByOrigin = maps.Clone(p.lastMoveByOrigin)
		if p.log != nil {
			next.log = copied.log
		}
		copied.partitions[name] = &next
	}
	return copied
}
