package linearizability

import (
	"fmt"
	"slices"
)

// This part of the audit's reference model covers message logs. A log queue keeps its messages after delivery, like a
// Kafka topic. Its consumer groups are queues that each have a position in the log, and load messages from there into
// their own partition. The model keeps a list of all messages that were ever sent to the log.

// naiveLog is one partition of a message log.
type naiveLog struct {
	sent        []*naiveMsg // in order of arrival
	retentionMs int64
}

// naiveLogReader is a partition's position in a message log.
type naiveLogReader struct {
	log          *naiveLog // nil if the partition reads no log
	ownsLog      bool      // the partition belongs to the log queue itself, not to a consumer group
	next         int       // the index in log.sent of the next message to load
	skipBeforeMs int64     // messages that were sent before this time are skipped
	seekVersion  uint64    // the version of the latest seek; older seeks are ignored
	// removed has the indexes of the messages that a take has deleted before they were loaded.
	removed map[int]bool
}

// naiveLogEnd is the latest possible time. A seek to it skips all messages.
const naiveLogEnd = 1<<63 - 1

// attachLog makes the new partition p read the log that the settings in c name, if any.
func (s *naiveSlot) attachLog(p *naivePartition, c *appliedCommand) {
	if c.settings.log == "" {
		return
	}
	log := s.logs[c.settings.log]
	if log == nil {
		log = &naiveLog{}
		s.logs[c.settings.log] = log
	}
	p.naiveLogReader = naiveLogReader{log: log, ownsLog: c.settings.log == c.partition}
	p.seek(c.settings.startMs)

	// owner is the partition of the log queue. It may be marked as deleted. But no consumer group can be created for a
	// deleted queue. So if p's settings are newer than the owner's, the log queue must have been restored meanwhile, and
	// the mark is removed.
	owner := s.partitions[c.settings.log]
	ownerDeleted := owner != nil && owner != p && owner.isSoftDeleted()
	if ownerDeleted && c.settings.version > owner.version {
		owner.dropAtMs = 0
	}
}

// seek discards the loaded messages, and makes the partition continue with the messages that were sent at or after
// toMs.
func (p *naivePartition) seek(toMs int64) {
	p.messages = nil
	p.attempts = nil
	p.removed = map[int]bool{}

	// Rewind to the start of the log. The method load will skip the messages that are too early or have expired.
	p.next = 0
	p.skipBeforeMs = toMs

	// If all messages are too early, go to the end of the log instead. No message that arrives later is skipped then.
	if !slices.ContainsFunc(p.log.sent, func(m *naiveMsg) bool { return m.sentMs >= toMs }) {
		p.next = len(p.log.sent)
		p.skipBeforeMs = 0
	}
}

// load copies the messages log.sent[from:to] into the partition, as the real replicas reported doing. It returns an
// error if the range is invalid, or skips a message that has not expired. The errors call loaded messages "opened".
func (p *naivePartition) load(nowMs int64, from, to int) error {
	if p.log == nil {
		return fmt.Errorf("messages %d to %d of a log were opened, but the partition reads no log", from, to)
	}
	if from < p.next || to > len(p.log.sent) {
		return fmt.Errorf("messages %d to %d of the log were opened; the log has %d, and the reader's next one is %d", from,
			to, len(p.log.sent), p.next)
	}
	for i := p.next; i < from; i++ {
		if p.mustLoad(nowMs, i) {
			return fmt.Errorf("%s was left out when messages from %d on were opened", p.log.sent[i].id, from)
		}
	}
	for i, m := range p.log.sent[from:to] {
		if m.sentMs < p.skipBeforeMs || p.removed[from+i] {
			continue
		}
		p.lastSeq++
		p.messages = append(p.messages, &naiveMsg{
			appliedMsg: appliedMsg{id: m.id, group: m.group, seq: p.lastSeq}, sentMs: nowMs, visibleMs: max(m.visibleMs, nowMs),
		})
	}
	p.next = to
	return nil
}

// mustLoad reports whether the partition is still owed the message log.sent[index].
func (p *naivePartition) mustLoad(nowMs int64, index int) bool {
	m := p.log.sent[index]
	return index >= p.next && !p.removed[index] && m.sentMs >= p.skipBeforeMs &&
		p.gap.ageMs(m.sentMs, nowMs) < p.log.retentionMs
}

// naiveInLog is set in the sequence number by which a take names a message that is not loaded. The rest is its index.
const naiveInLog = 1 << 52

// takeFromLog executes the take of a message that is only in the log, with the result that the real replicas reported.
func (p *naivePartition) takeFromLog(chosen appliedChosen, code string) error {
	index := int(chosen.seq - naiveInLog)
	isAhead := index >= p.next && index < len(p.log.sent) && !p.removed[index]
	expected := "not-in-flight"
	// The log may still have an expired message, because only whole segments expire.
	if isAhead && (code != expected || p.mustLoad(p.timeMs, index)) {
		expected = p.takeCode(p.log.sent[index], chosen)
	}
	if code != expected || (code == "ok" && chosen.action != takeDelete) {
		return fmt.Errorf("the take of message %d of the log returned %s, must be %s", index, code, expected)
	}
	if code == "ok" {
		p.removed[index] = true
	}
	return nil
}
