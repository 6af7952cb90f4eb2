package linearizability

import (
	"fmt"
	"slices"
)

// A naive log: a list of all messages that were ever sent to it, and for each reader the position of the next one to
// open.

// naiveLog is one partition of a log.
type naiveLog struct {
	sent      []*naiveMsg // as the log got them
	retention int64
}

// naiveReading is a partition's place in a log.
type naiveReading struct {
	log    *naiveLog // nil if it reads none
	own    bool      // the partition belongs to the log's own queue
	next   int       // the position in log.sent of the next message to open
	skipMs int64     // what was sent before is skipped
	sought uint64    // the version of the latest seek
}

// naiveLogEnd is the place after the last message.
const naiveLogEnd = 1<<63 - 1

// join makes a new partition read the log that its settings name.
func (s *naiveSlot) join(p *naivePartition, c *appliedCommand) {
	if c.settings.log == "" {
		return
	}
	log := s.logs[c.settings.log]
	if log == nil {
		log = &naiveLog{}
		s.logs[c.settings.log] = log
	}
	p.naiveReading = naiveReading{log: log, own: c.settings.log == c.partition}
	p.seek(c.settings.startMs)
	if own := s.partitions[c.settings.log]; own != nil && own != p && own.dropAtMs > 0 &&
		c.settings.version > own.version {
		own.dropAtMs = 0 // a deleted log has no groups, so the log was restored
	}
}

// seek goes to another place. Which messages are still there shows when they are opened.
func (p *naivePartition) seek(toMs int64) {
	p.messages, p.attempts = nil, nil
	p.next, p.skipMs = 0, toMs
	if !slices.ContainsFunc(p.log.sent, func(m *naiveMsg) bool { return m.sentMs >= toMs }) {
		p.next, p.skipMs = len(p.log.sent), 0
	}
}

// open opens messages of the log, as a receive or a load says that it has done.
func (p *naivePartition) open(nowMs int64, from, to int) error {
	if p.log == nil || from < p.next || to > len(p.log.sent) {
		return fmt.Errorf("messages %d to %d of the log were opened; the log has %d, and the reader's next one is %d", from,
			to, len(p.log.sent), p.next)
	}
	for _, m := range p.log.sent[p.next:from] {
		if m.sentMs >= p.skipMs && m.sentMs+p.log.retention > nowMs {
			return fmt.Errorf("%s was left out when messages from %d on were opened", m.id, from)
		}
	}
	for _, m := range p.log.sent[from:to] {
		if m.sentMs < p.skipMs {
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
