package linearizability

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// This file is the core of the audit's reference model: a naive second implementation of the queue's state machine. It
// gets each command together with the result that the real replicas gave, and returns an error if that result is wrong.
// It uses plain lists and linear searches, so that it is easy to trust. Where SQS leaves a choice, it accepts every
// choice.
//
// A slot is a Raft group that stores partitions of many queues. To drop a partition is to delete it with its queue. The
// result code "elsewhere" means that the slot does not serve the partition at present. The other files audit_naive*.go
// add one feature each.
//
// A message is spilled if it is on disk, where receives do not find it. It is deferred if it has a long delay, and
// joins the queue only when that ends. An external source is a queue at another service from which a queue imports
// messages. The catalog is the versioned table of all queues and their settings.

// naiveSlot is the model of one slot. A message log holds the messages of a log queue, which keeps them after delivery
// like a Kafka topic. A partition migrates when it moves to another slot.
type naiveSlot struct {
	pause      naivePause
	gap        naiveGap // a new partition starts with it
	nowMs      int64
	partitions map[string]*naivePartition
	dropped    map[string]bool
	droppedMs  map[string]int64 // when each partition was first dropped
	sessions   map[uint64]*naiveSession
	logs       map[string]*naiveLog     // message logs, by the partition of their log queue
	shared     *sharedState             // moves, migrations and splits, which span slots
	migrants   map[string]*naiveMigrant // partitions that are migrating, by migrationUnit
	floors     map[uint64]uint64        // for each part of the catalog, the oldest version that may create a partition
	appliedAt  int64                    // Applied.Seen of the current entry
}

// naiveSession remembers the results of one client's commands, so that a retry gets the same result.
type naiveSession struct {
	lowWater uint64 // commands with a lower sessionSeq are stale
	lastMs   int64
	results  map[uint64]*appliedCommand // by sessionSeq
}

// naivePartition is one partition of a queue.
type naivePartition struct {
	// The settings; see appliedSettings.
	fifo, perGroup bool
	scopeFromMs    int64 // see dedupsPerGroup
	ofTopic        bool
	delivery       string
	version        uint64
	retentionMs    int64
	delayMs        int64
	maxReceives    uint64
	flow           appliedFlow

	dropAtMs    int64 // when a deleted queue stops being restorable; 0 if it is not deleted
	timeMs      int64 // the partition's clock, which can be ahead of the slot's after a migration
	gap         naiveGap
	lastSeq     uint64
	messages    []*naiveMsg // in order of seq
	recentSends []naiveSend // for deduplication
	attempts    []naiveAttempt
	reservation *naiveReservation // nil if there is none

	lastMoveNumber      uint64            // the number of the latest move to another queue
	lastMoveByOrigin    map[string]uint64 // for each other partition, the number of the latest move that came from it
	tasks               []naiveTask       // newest first
	lastEndedMigration  uint64            // a migration with this number or a lower one can no longer complete
	pacedUntilUs        int64             // for the rate limit: deliveries so far have used up the time until then
	plainIDs            map[string]int64  // until when the current external source's messages are recognized by MessageID
	otherIDs            map[string]int64  // until when all other imported IDs are remembered; see audit_naivefetch.go
	hadSeparateSegments bool              // messages were spilled to disk for one tenant, or for short delays

	naiveSplits    // the fields partitionCount and parents, and the progress of splits
	naiveLogReader // the fields log, ownsLog and seekVersion, and the position in that log
}

// naiveMsg is a message in a partition.
type naiveMsg struct {
	appliedMsg  // id, group, seq, receiveCount
	sentMs      int64
	visibleMs   int64
	receivedMs  int64
	delayEndsMs int64  // the end of the queue's delay, for a message that waited for an external source
	moveNumber  uint64 // see isMoving
	byTask      bool   // a move task started that move
	isReplay    bool   // the message was deleted, and that move brings it back
	origin      messageOrigin
	spilled     bool // it is spilled to disk, where no receive finds it
	spillKind   spillKind
	evicted     bool   // only its body is on disk
	schedule    string // its name, if it is a schedule (a recurring message)
	firedMs     int64  // when the schedule last fired, while it waits for its next time
}

// messageOrigin is the past of a message that was moved here as a dead letter, was imported, or was deferred. It is
// zero for all other messages.
type messageOrigin struct {
	sentMs   int64  // the time of the original send
	source   string // for a dead letter, the queue that it came from
	receives uint64 // for a dead letter, its earlier receives; 0 if it was imported
}

// isMoving reports whether m is marked to move to another queue.
func (m *naiveMsg) isMoving() bool { return m.moveNumber != 0 }

// isDeferred reports whether m waits outside the queue (see audit_naiveflow.go).
func (m *naiveMsg) isDeferred() bool { return m.seq >= deferredBit }

// isSoftDeleted reports whether the partition's queue is deleted, but can still be restored.
func (p *naivePartition) isSoftDeleted() bool { return p.dropAtMs > 0 }

// hasExternalSource reports whether the queue imports messages. The logged settings have no field for that. They show
// the special delay sourceWaitMs instead.
func (p *naivePartition) hasExternalSource() bool { return p.delayMs == sourceWaitMs }

// spillKind says in which kind of on-disk segment a spilled message is.
type spillKind int

const (
	inBacklog       spillKind = iota // the partition's backlog: all messages that are not of the other kinds
	inTenantSegment                  // the messages of one tenant, which is a message group of a standard queue
	inDelaySegment                   // the delayed messages of a standard queue
)

// naiveSend is an accepted send that counts for deduplication.
type naiveSend struct {
	group, dedup, id string
	perGroup         bool // the scope at the time of the send
	seq              uint64
	atMs             int64
	fetched          bool // it was sent to the queue's external source, and imported
}

// naiveAttempt is a receive with an attempt ID.
type naiveAttempt struct {
	id        string
	atMs      int64
	visibleMs int64
	got       []appliedMsg
}

// The delivery guarantees.
const (
	deliveredAtLeastOnce = "at-least-once"
	deliveredAtMostOnce  = "at-most-once" // a receive also deletes
	deliveredExactlyOnce = "exactly-once" // sends are deduplicated and outdated handles rejected, as with FIFO
)

const (
	naiveDedupMs       = 5 * 60 * 1000       // how long deduplication IDs and attempt IDs are remembered
	naiveSessionMs     = 15 * 60 * 1000      // how long an idle session is remembered
	naiveVisibilityMax = 12 * 60 * 60 * 1000 // how long a message can be in flight after one receive
)

func newNaiveSlot(shared *sharedState) *naiveSlot {
	return &naiveSlot{partitions: map[string]*naivePartition{}, dropped: map[string]bool{}, droppedMs: map[string]int64{},
		sessions: map[uint64]*naiveSession{}, logs: map[string]*naiveLog{}, shared: shared,
		migrants: map[string]*naiveMigrant{}, floors: map[uint64]uint64{}}
}

// apply executes a command at the time atMs, and returns an error if its recorded result is wrong.
func (s *naiveSlot) apply(atMs int64, c *appliedCommand) error {
	s.nowMs = max(s.nowMs, atMs)
	if err := s.forfeit(c); err != nil {
		return err
	}
	if c.session == 0 { // without a session, a retry is not recognized
		return s.execute(c)
	}
	session := s.sessions[c.session]
	if session == nil || session.lastMs+naiveSessionMs <= s.nowMs {
		session = &naiveSession{results: map[uint64]*appliedCommand{}}
		s.sessions[c.session] = session
	}
	session.lastMs = s.nowMs
	session.lowWater = max(session.lowWater, c.lowWater)
	if c.sessionSeq < session.lowWater {
		if c.receive.claimed != nil { // the leader has responded, so the receive must take effect
			return s.execute(c)
		}
		return want(c.code, "stale-session")
	}
	if first := session.results[c.sessionSeq]; first != nil {
		return s.checkRetry(first, c)
	}
	err := s.execute(c)
	// The session remembers neither rejections nor reads, so their retries are executed again.
	rejections := []string{"need-settings", "stale-settings", "overloaded", "bad-command", "elsewhere", "withheld",
		"relocated"}
	if !slices.Contains(rejections, c.code) && c.task.operation != taskList {
		session.results[c.sessionSeq] = c
	}
	return err
}

// checkRetry checks the result of c, which is a retry of the command first. The result must be the same, except that a
// receive omits the messages that it no longer holds.
func (s *naiveSlot) checkRetry(first, c *appliedCommand) error {
	if err := want(c.code, first.code); err != nil {
		return fmt.Errorf("a retried command: %w", err)
	}

	// Slots below protocol version 6 respond with allHeld, and newer ones with inGroupOrder.
	allHeld, inGroupOrder := s.retryResults(first)
	messagesMatch := slices.Equal(allHeld, c.results) || slices.Equal(inGroupOrder, c.results)
	if !messagesMatch || !slices.Equal(first.handleCodes, c.handleCodes) {
		return fmt.Errorf("a retried command returned %s, must be %s", formatResults(c.results, c.handleCodes),
			formatResults(allHeld, first.handleCodes))
	}
	return nil
}

// retryResults returns the two results that a retry of the command first may have. For a receive, allHeld has all
// messages of the first result that the receive still holds. inGroupOrder also keeps the order of FIFO queues: a
// message that the receive no longer holds blocks the later messages of its group.
func (s *naiveSlot) retryResults(first *appliedCommand) (allHeld, inGroupOrder []appliedMsg) {
	var blocked []string // message groups
	// While a partition migrates, this slot cannot see whether the other slot has delivered a message again. So a message
	// counts as held only if it stays hidden until minDeadlineMs. Otherwise minDeadlineMs is 0, and has no effect.
	var minDeadlineMs int64
	p := s.partitions[first.partition]
	if p == nil {
		p = s.migrating(first.partition)
		minDeadlineMs = s.nowMs + naiveMigrationMarginMs
	} else {
		p.advanceTime(s.nowMs)
	}
	for _, m := range first.results {
		if first.kind != "receive" || first.receive.removes { // no other consumer can have taken the message
			allHeld = append(allHeld, m)
			inGroupOrder = append(inGroupOrder, m)
			continue
		}
		if p == nil {
			continue
		}
		held := s.findAcrossSplits(first.partition, p, m.seq)
		switch {
		case held == nil || held.isMoving(): // it has left the queue, and blocks no other message
		case held.receiveCount != m.receiveCount || held.visibleMs < minDeadlineMs: // received again, or visible too soon
			if p.fifo {
				blocked = append(blocked, held.group)
			}
		default:
			allHeld = append(allHeld, m)
			if !slices.Contains(blocked, held.group) {
				inGroupOrder = append(inGroupOrder, m)
			}
		}
	}
	return allHeld, inGroupOrder
}

// formatResults formats messages and result codes for an error text.
func formatResults(messages []appliedMsg, codes []string) string {
	names := slices.Clone(codes)
	for _, m := range messages {
		names = append(names, fmt.Sprintf("%s (%d, receive %d)", m.id, m.seq, m.receiveCount))
	}
	return orNone(names)
}

// errGivenUp ends the audit of a partition without a violation. An operator has abandoned damaged messages, and the log
// does not say which ones.
var errGivenUp = errors.New("messages were given up")

// want returns an error unless a command's result code is the expected one.
func want(code, expected string) error {
	if code != expected {
		return fmt.Errorf("returned %s, must be %s", code, expected)
	}
	return nil
}

// execute executes a command that is not a retry, and returns an error if its result is wrong.
func (s *naiveSlot) execute(c *appliedCommand) error {
	switch c.code {
	case "overloaded", "bad-command", "withheld", "relocated":
		return nil // rejected without any effect, because of a limit, a running backup or a recent spill
	}
	if err := s.checkBackupPause(c); err != nil {
		return err
	}
	switch c.kind {
	case "withhold", "bill", "skip":
		// These pause moves for a backup, count billable requests, and skip sequence numbers after a disaster. The model
		// of a partition does not change.
		return nil
	case "open-gap", "shorten-gap":
		return s.changeGaps(c)
	case "migrate":
		return s.migrate(c)
	case "bring":
		return s.importPart(c)
	}
	if !s.admit(c) { // the partition is migrating, or has left
		return want(c.code, "elsewhere")
	}

	s.expireDeletion(c)
	// A partition that comes from a split cannot be used until its parent has performed that split.
	if parent, ok := s.parentToSplit(c); ok && !s.dropped[c.partition] {
		s.applyToParent(c, parent)
		if s.partitions[c.partition] == nil { // the split has to wait
			return want(c.code, "elsewhere")
		}
	}

	p := s.partitions[c.partition]
	switch {
	case c.kind == "drop" && c.settings.restorableMs > 0:
		return s.softDelete(c)
	case c.kind == "drop":
		delete(s.partitions, c.partition)
		s.dropped[c.partition] = true
		if s.droppedMs[c.partition] == 0 {
			s.droppedMs[c.partition] = s.nowMs
		}
		return want(c.code, "ok")
	case s.dropped[c.partition]:
		return want(c.code, "queue-dropped")
	case c.kind == "configure":
		return s.configure(c)
	case p == nil:
		return want(c.code, "need-settings")
	}
	p.advanceTime(s.nowMs)
	s.split(c.partition, p) // performs the splits that had to wait, if any
	return s.executeOn(p, c)
}

// expireDeletion drops c's partition if its queue can no longer be restored, and forgets an old drop.
func (s *naiveSlot) expireDeletion(c *appliedCommand) {
	p := s.partitions[c.partition]
	if p != nil && p.isSoftDeleted() && p.dropAtMs <= s.nowMs {
		delete(s.partitions, c.partition)
		s.dropped[c.partition] = true
		s.droppedMs[c.partition] = p.dropAtMs
	}
	// A slot must remember a drop for a day, and may forget it afterwards. The result "need-settings" shows that it has
	// forgotten, because that is the result for an unknown partition.
	const dayMs = 24 * 60 * 60 * 1000
	if c.code == "need-settings" && s.droppedMs[c.partition]+dayMs <= s.nowMs {
		delete(s.dropped, c.partition)
		delete(s.droppedMs, c.partition)
	}
}

// executeOn executes a command on an existing partition.
func (s *naiveSlot) executeOn(p *naivePartition, c *appliedCommand) error {
	switch {
	// The leader's own maintenance commands do not depend on the version of the settings.
	case c.kind == "expire" || c.kind == "divide":
		return want(c.code, "ok")
	case c.kind == "erase": // it concerns only deleted messages, which the model does not have
		return nil
	case c.kind == "reserve":
		return p.reserve(c)
	case c.kind == "split":
		return s.splitOnDisk(p, c)
	case c.kind == "fold" || c.kind == "unfold" || c.kind == "evict" || c.kind == "inline":
		return p.spill(p.timeMs, c) // these move messages, or only their bodies, between memory and disk
	case c.kind == "give-up" && c.givenUp > 0:
		return errGivenUp
	case c.kind == "give-up":
		return want(c.code, "ok")
	case c.kind == "load":
		if err := c.loadFromLog(p, p.timeMs); err != nil {
			return err
		}
		return want(c.code, "ok")
	case c.kind == "settle":
		return s.settle(p, c) // finishes or cancels moves of messages to another queue
	case c.kind == "schedule":
		p.advanceSchedule(c)
		return want(c.code, "ok")
	case c.kind == "move-task" && c.task.operation == taskStep && p.splitPending():
		return want(c.code, "elsewhere")
	case c.kind == "move-task" && c.task.operation == taskStep:
		return s.stepTask(p, c)

	// All other commands come from clients, and must have the partition's version of the settings.
	case c.version > p.version:
		return want(c.code, "need-settings")
	case p.isSoftDeleted() && (c.kind != "send" || c.version != p.version):
		// Only a topic sends with the version of the deletion, and the queue keeps its messages for a restore.
		return want(c.code, "queue-dropped")
	case c.version < p.version:
		return want(c.code, "stale-settings")
	case c.kind == "receive" && p.splitPending():
		return want(c.code, "elsewhere")
	case p.misrouted(c): // a split has moved the key of a message to another partition
		return want(c.code, "elsewhere")
	}
	return s.executeRequest(p, c)
}

// executeRequest executes a client's command on a partition that serves it, and has the same settings as the client.
func (s *naiveSlot) executeRequest(p *naivePartition, c *appliedCommand) error {
	switch c.kind {
	case "send":
		return p.send(p.timeMs, c)
	case "receive":
		if c.receive.claimed != nil {
			return p.claim(c)
		}
		loadErr := c.loadFromLog(p, p.timeMs)
		receiveErr := s.receive(p, c)
		return cmp.Or(loadErr, receiveErr)
	case "seek":
		if c.seek.version >= p.seekVersion {
			p.seekVersion = c.seek.version
			p.seek(c.seek.toMs)
		}
		return want(c.code, "ok")
	case "delete":
		return p.eachHandle(c, func(m *naiveMsg, handle appliedMsg) string { return p.remove(p.timeMs, m, handle) })
	case "visibility":
		changeErr := p.eachHandle(c, func(m *naiveMsg, handle appliedMsg) string {
			return p.changeVisibility(p.timeMs, m, handle)
		})
		moveErr := s.markFailed(p, c)
		return cmp.Or(changeErr, moveErr)
	case "take":
		return s.take(p, c)
	case "transfer":
		return p.transfer(p.timeMs, c)
	case "fetch":
		return p.fetch(p.timeMs, c)
	case "move-task":
		return p.executeTaskRequest(p.timeMs, c)
	}

	// The only remaining kind is "purge". It keeps schedules.
	if p.log != nil { // a reader of a message log skips to the end of the log
		p.seek(naiveLogEnd)
	} else {
		p.messages = slices.DeleteFunc(p.messages, func(m *naiveMsg) bool { return m.schedule == "" })
		p.recentSends = nil
		p.attempts = nil
	}
	return want(c.code, "ok")
}

func (s *naiveSlot) newPartition(c *appliedCommand) *naivePartition {
	p := &naivePartition{fifo: c.settings.fifo, ofTopic: c.settings.ofTopic, lastMoveByOrigin: map[string]uint64{},
		plainIDs: map[string]int64{}, otherIDs: map[string]int64{}, gap: s.gap}
	s.partitions[c.partition] = p
	s.attachLog(p, c)
	return p
}

// softDelete executes the deletion of a queue that stays restorable for a while.
func (s *naiveSlot) softDelete(c *appliedCommand) error {
	p := s.partitions[c.partition]
	switch {
	case s.dropped[c.partition]:
		return want(c.code, "ok")
	case p == nil:
		p = s.newPartition(c)
	case p.isSoftDeleted() && c.settings.version == p.version: // the same deletion again
		return want(c.code, "ok")
	case c.settings.version <= p.version:
		return want(c.code, "stale-settings")
	}
	p.advanceTime(s.nowMs)
	p.applySettings(p.timeMs, c)
	p.dropAtMs = s.nowMs + c.settings.restorableMs
	p.failTask() // a running move task cannot continue
	s.split(c.partition, p)
	return want(c.code, "ok")
}

// applySettings gives the partition the settings in c. A FIFO queue's new delay also applies to messages that are still
// delayed.
//
// If a FIFO queue has an external source, a message that is sent directly is deferred until the older ones have been
// imported. That wait ends when the source is removed.
func (p *naivePartition) applySettings(nowMs int64, c *appliedCommand) {
	hadSource := p.hasExternalSource()
	hasSource := c.settings.delayMs == sourceWaitMs // see hasExternalSource
	if hadSource && !hasSource {
		maps.Copy(p.otherIDs, p.plainIDs)
		p.plainIDs = map[string]int64{}
	}
	if p.fifo && !hasSource && c.settings.delayMs != p.delayMs {
		for _, m := range p.messages {
			stillDelayed := m.receiveCount == 0 && m.visibleMs > nowMs
			switch {
			case hadSource && m.isDeferred():
				m.visibleMs = nowMs // the message need not wait for the source any longer
			case !hadSource && stillDelayed && !m.spilled:
				m.visibleMs = m.sentMs + c.settings.delayMs // a spilled message gets the new delay when it is reloaded
			}
		}
	}
	p.delayMs = c.settings.delayMs
	if p.ownsLog {
		p.log.retentionMs = c.settings.logRetentionMs
	}
	p.version = c.settings.version
	p.retentionMs = c.settings.retentionMs
	p.perGroup = c.settings.perGroup
	p.scopeFromMs = c.settings.scopeFromMs
	p.delivery = c.settings.delivery
	p.maxReceives = c.settings.maxReceives
	if c.settings.flow.intervalUs != p.flow.intervalUs {
		p.pacedUntilUs = 0 // a new rate limit starts afresh
	}
	p.flow = c.settings.flow
	p.partitionCount = c.settings.partitionCount
	p.parents = c.settings.parents
}

// exactlyOnce reports whether sends are deduplicated and outdated receipt handles are rejected.
func (p *naivePartition) exactlyOnce() bool { return p.fifo || p.delivery == deliveredExactlyOnce }

// configure creates a partition or updates its settings. Newer settings also restore a deleted queue.
func (s *naiveSlot) configure(c *appliedCommand) error {
	p := s.partitions[c.partition]
	if p == nil {
		p = s.newPartition(c)
	}
	if err := s.startServing(c.partition); err != nil {
		return err
	}
	p.advanceTime(s.nowMs)
	s.split(c.partition, p)
	switch {
	case p.isSoftDeleted() && c.settings.version <= p.version:
		return want(c.code, "queue-dropped")
	case c.settings.version < p.version:
		return want(c.code, "stale-settings")
	case c.settings.version > p.version:
		p.applySettings(p.timeMs, c)
		p.dropAtMs = 0
		p.advanceTime(s.nowMs)
		s.split(c.partition, p)
	}
	return want(c.code, "ok")
}

// advanceTime moves the partition's clock forward to nowMs, and does everything that is due by then. The clock never
// goes back, even if the partition migrates to a slot whose clock is behind.
func (p *naivePartition) advanceTime(nowMs int64) {
	p.timeMs = max(p.timeMs, nowMs)
	nowMs = p.timeMs
	p.releaseDue(nowMs)
	p.messages = slices.DeleteFunc(p.messages, func(m *naiveMsg) bool {
		if m.spilled && m.isDeferred() {
			return false // a spilled message with a long delay: its retention has not begun
		}
		return p.retentionMs > 0 && p.gap.ageMs(p.retentionStartMs(m), nowMs) >= p.retentionMs
	})
	p.recentSends = slices.DeleteFunc(p.recentSends, func(s naiveSend) bool { return s.atMs+naiveDedupMs <= nowMs })
	p.attempts = slices.DeleteFunc(p.attempts, func(a naiveAttempt) bool { return a.atMs+naiveDedupMs <= nowMs })
}

// retentionStartMs returns when m's retention period begins.
func (p *naivePartition) retentionStartMs(m *naiveMsg) int64 {
	if m.isDeferred() {
		return m.visibleMs // a deferred message's retention begins when it becomes due
	}
	// A dead letter in a standard queue keeps the start that it had in the queue that it came from. A dead letter that was
	// imported from an external source starts afresh.
	isLocalDeadLetter := m.origin.source != "" && m.origin.receives > 0
	if isLocalDeadLetter && !p.fifo {
		return m.origin.sentMs
	}
	return m.sentMs
}

// find returns the message with a sequence number, or nil.
func (p *naivePartition) find(seq uint64) *naiveMsg {
	i := slices.IndexFunc(p.messages, func(m *naiveMsg) bool { return m.seq == seq })
	if i < 0 {
		return nil
	}
	return p.messages[i]
}
