package linearizability

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// A naive queue: what each applied command must have been answered with, written down as plainly as possible. Lists are
// searched from end to end, and nothing is indexed. Where SQS leaves a choice, every choice is allowed.

// naiveSlot is the state of one group of replicas.
type naiveSlot struct {
	pause      naivePause
	nowMs      int64
	partitions map[string]*naivePartition
	dropped    map[string]bool
	droppedMs  map[string]int64 // the earliest time of each drop
	sessions   map[uint64]*naiveSession
	logs       map[string]*naiveLog // by the partition of the log's own queue
	moves      *naiveMoves
	migrants   map[string]*naiveMigrant // by partition, or that of the log's own queue
	floors     map[uint64]uint64        // by the shard of the catalog of queues
	seen       int64                    // when the present entry was applied
}

// naiveSession remembers the answers to the commands of one client of the slot.
type naiveSession struct {
	lowWater uint64
	lastMs   int64
	answered map[uint64]*appliedCommand
}

// naivePartition is one partition of a queue.
type naivePartition struct {
	fifo, perGroup bool
	ofTopic        bool
	delivery       string
	version        uint64
	retention      int64
	delay          int64 // of a FIFO queue
	dropAtMs       int64 // of a deleted queue; 0 while it is not deleted
	timeMs         int64 // how far time has passed, perhaps in a slot whose clock is ahead
	lastSeq        uint64
	messages       []*naiveMsg // in order of seq
	accepted       []naiveSend
	attempts       []naiveAttempt
	maxReceives    uint64 // after which a message moves to the dead-letter queue; 0 is never
	lastMove       uint64
	arrivals       map[string]uint64 // the number of the last move that came from each partition
	tasks          []naiveTask       // the newest first
	fence          uint64            // no migration up to this one can stop the partition
	flow           appliedFlow
	pacedUs        int64            // until when the deliveries take that flow.everyUs counts
	fetched        map[string]int64 // until when messages of the queue's source are known
	fetchedBefore  map[string]int64 // the same of earlier sources, and of messages with copies
	hadOwnSegments bool             // of a tenant or of short delays
	naiveSplits
	naiveReading
}

type naiveMsg struct {
	appliedMsg // id, group, seq, receive
	sentMs     int64
	visibleMs  int64
	receivedMs int64
	delayedMs  int64        // until when the queue's delay lasts, if it has waited for a source
	move       uint64       // the number of its move, if it is set aside
	byTask     bool         // its move is a task's
	came       appliedMoved // from a queue whose dead-letter queue this is, if it has a source
	folded     bool         // it is on the disk, where no receive finds it
	foldedAs   foldedAs
	evicted    bool   // its body is on the disk
	schedule   string // the name of the schedule that it is
	servedMs   int64  // when the schedule sent its latest copy, while it rests
}

// foldedAs says in which segments a folded message is.
type foldedAs int

const (
	inLine foldedAs = iota // new messages go behind it
	ofTenant
	ofDelays
)

// naiveSend is an accepted send that counts for deduplication.
type naiveSend struct {
	group, dedup, id string
	seq              uint64
	atMs             int64
	fetched          bool // it was sent to the queue's source
}

// naiveAttempt is a receive with an attempt ID.
type naiveAttempt struct {
	id        string
	atMs      int64
	visibleMs int64
	got       []appliedMsg
}

// How often a queue delivers a message.
const (
	deliveredAtLeastOnce = "at-least-once"
	deliveredAtMostOnce  = "at-most-once" // a receive removes
	deliveredExactlyOnce = "exactly-once" // sends are deduplicated and handles fenced, as on any FIFO queue
)

const (
	naiveForgetMs      = 5 * 60 * 1000       // deduplication and attempt IDs
	naiveSessionMs     = 15 * 60 * 1000      // sessions without a command
	naiveVisibilityMax = 12 * 60 * 60 * 1000 // a message's time in flight since its receive
)

func newNaiveSlot(moves *naiveMoves) *naiveSlot {
	return &naiveSlot{partitions: map[string]*naivePartition{}, dropped: map[string]bool{}, droppedMs: map[string]int64{},
		sessions: map[uint64]*naiveSession{}, logs: map[string]*naiveLog{}, moves: moves,
		migrants: map[string]*naiveMigrant{}, floors: map[uint64]uint64{}}
}

// apply carries out a command and returns an error if it must not have been answered so.
func (s *naiveSlot) apply(atMs int64, c *appliedCommand) error {
	s.nowMs = max(s.nowMs, atMs)
	if c.session == 0 {
		return s.execute(c)
	}
	session := s.sessions[c.session]
	if session == nil || session.lastMs+naiveSessionMs <= s.nowMs {
		session = &naiveSession{answered: map[uint64]*appliedCommand{}}
		s.sessions[c.session] = session
	}
	session.lastMs, session.lowWater = s.nowMs, max(session.lowWater, c.lowWater)
	if c.seq < session.lowWater {
		return want(c.code, "stale-session")
	}
	if first := session.answered[c.seq]; first != nil {
		return s.repeat(first, c)
	}
	err := s.execute(c)
	refusals := []string{"need-settings", "stale-settings", "overloaded", "bad-command", "elsewhere", "withheld"}
	if !slices.Contains(refusals, c.code) && c.task.operation != taskList {
		session.answered[c.seq] = c
	}
	return err
}

// repeat checks the answer to a command that was carried out before: the same once more, without messages that went
// elsewhere since.
func (s *naiveSlot) repeat(first, c *appliedCommand) error {
	if err := want(c.code, first.code); err != nil {
		return fmt.Errorf("a repeated command: %w", err)
	}
	var expected, ordered []appliedMsg // ordered lacks those behind a message of their group that another consumer has
	var locked []string
	p, hiddenMs := s.partitions[first.partition], int64(0)
	if p == nil {
		p, hiddenMs = s.away(first.partition), s.nowMs+naiveStillHiddenMs
	} else {
		p.pass(s.nowMs)
	}
	for _, m := range first.out {
		if first.kind != "receive" || first.receive.removes { // in the second case no other consumer can have it
			expected, ordered = append(expected, m), append(ordered, m)
			continue
		}
		if p == nil {
			continue
		}
		held := s.follow(first.partition, p, m.seq)
		switch {
		case held == nil || held.move != 0:
		case held.receive != m.receive || held.visibleMs < hiddenMs:
			if p.fifo {
				locked = append(locked, held.group)
			}
		default:
			expected = append(expected, m)
			if !slices.Contains(locked, held.group) {
				ordered = append(ordered, m)
			}
		}
	}
	// Below level 6 a slot does not look at the order.
	if !slices.Equal(expected, c.out) && !slices.Equal(ordered, c.out) || !slices.Equal(first.codes, c.codes) {
		return fmt.Errorf("a repeated command was answered with %s, must be %s", listed(c.out, c.codes),
			listed(expected, first.codes))
	}
	return nil
}

// listed names messages and codes for people.
func listed(messages []appliedMsg, codes []string) string {
	names := slices.Clone(codes)
	for _, m := range messages {
		names = append(names, fmt.Sprintf("%s (%d, receive %d)", m.id, m.seq, m.receive))
	}
	return orNone(names)
}

// errGivenUp ends the judgement of a partition. An operator has given up damaged messages, and nothing says which.
var errGivenUp = errors.New("messages were given up")

func want(code, expected string) error {
	if code != expected {
		return fmt.Errorf("answered %s, must be %s", code, expected)
	}
	return nil
}

// execute carries out a command regardless of sessions.
func (s *naiveSlot) execute(c *appliedCommand) error {
	if slices.Contains([]string{"overloaded", "bad-command", "withheld"}, c.code) {
		return nil // refused as a whole: limits of the service, and moves that wait for a backup
	}
	if err := s.withhold(c); err != nil || c.kind == "withhold" || c.kind == "bill" || c.kind == "skip" {
		return err // no partition notices these
	}
	switch c.kind {
	case "migrate":
		return s.migrate(c)
	case "bring":
		return s.bring(c)
	}
	if !s.admit(c) {
		return want(c.code, "elsewhere")
	}
	p := s.partitions[c.partition]
	if p != nil && p.dropAtMs > 0 && p.dropAtMs <= s.nowMs {
		delete(s.partitions, c.partition)
		s.dropped[c.partition], s.droppedMs[c.partition] = true, p.dropAtMs
	}
	const dayMs = 24 * 60 * 60 * 1000 // for so long a slot must remember a drop
	if c.code == "need-settings" && s.droppedMs[c.partition]+dayMs <= s.nowMs {
		delete(s.dropped, c.partition)
		delete(s.droppedMs, c.partition)
	}
	if !s.dropped[c.partition] && !s.splitFor(c) {
		return want(c.code, "elsewhere")
	}
	p = s.partitions[c.partition]
	switch {
	case c.kind == "drop" && c.settings.keep > 0:
		return s.close(c)
	case c.kind == "drop":
		delete(s.partitions, c.partition)
		s.dropped[c.partition], s.droppedMs[c.partition] = true, cmp.Or(s.droppedMs[c.partition], s.nowMs)
		return want(c.code, "ok")
	case s.dropped[c.partition]:
		return want(c.code, "queue-dropped")
	case c.kind == "configure":
		return s.configure(c)
	case p == nil:
		return want(c.code, "need-settings")
	}
	p.pass(s.nowMs)
	s.split(c.partition, p)
	switch {
	case c.kind == "expire":
		return want(c.code, "ok")
	case c.kind == "fold" || c.kind == "unfold" || c.kind == "evict" || c.kind == "inline":
		return p.fold(p.timeMs, c)
	case c.kind == "give-up" && c.givenUp > 0:
		return errGivenUp
	case c.kind == "give-up":
		return want(c.code, "ok")
	case c.kind == "load":
		return cmp.Or(c.openIn(p, p.timeMs), want(c.code, "ok"))
	case c.kind == "settle":
		return s.settle(p, c)
	case c.kind == "schedule":
		p.goOn(c)
		return want(c.code, "ok")
	case c.kind == "move-task" && c.task.operation == taskStep && p.unsplit():
		return want(c.code, "elsewhere")
	case c.kind == "move-task" && c.task.operation == taskStep:
		return s.step(p, c)
	case c.version > p.version:
		return want(c.code, "need-settings")
	case p.dropAtMs > 0:
		return want(c.code, "queue-dropped")
	case c.version < p.version:
		return want(c.code, "stale-settings")
	case c.kind == "receive" && p.unsplit(), p.misplaced(c):
		return want(c.code, "elsewhere")
	}
	switch c.kind {
	case "send":
		return p.send(p.timeMs, c)
	case "receive":
		return cmp.Or(c.openIn(p, p.timeMs), s.receive(p, c))
	case "seek":
		if c.seek.version >= p.sought {
			p.sought = c.seek.version
			p.seek(c.seek.toMs)
		}
		return want(c.code, "ok")
	case "delete":
		return p.each(c, func(m *naiveMsg, handle appliedMsg) string { return p.remove(p.timeMs, m, handle) })
	case "visibility":
		return cmp.Or(p.each(c, func(m *naiveMsg, handle appliedMsg) string { return p.hide(p.timeMs, m, handle) }),
			s.setFailedAside(p, c))
	case "transfer":
		return p.transfer(p.timeMs, c)
	case "fetch":
		return p.fetch(p.timeMs, c)
	case "move-task":
		return p.task(p.timeMs, c)
	}
	if p.log != nil {
		p.seek(naiveLogEnd)
	} else {
		p.messages = slices.DeleteFunc(p.messages, func(m *naiveMsg) bool { return m.schedule == "" }) // purge
		p.accepted, p.attempts = nil, nil
	}
	return want(c.code, "ok")
}

func (s *naiveSlot) newPartition(c *appliedCommand) *naivePartition {
	p := &naivePartition{fifo: c.settings.fifo, ofTopic: c.settings.ofTopic, arrivals: map[string]uint64{},
		fetched: map[string]int64{}, fetchedBefore: map[string]int64{}}
	s.partitions[c.partition] = p
	s.join(p, c)
	return p
}

// close carries out the deletion of a queue that can be restored.
func (s *naiveSlot) close(c *appliedCommand) error {
	p := s.partitions[c.partition]
	switch {
	case s.dropped[c.partition]:
		return want(c.code, "ok")
	case p == nil:
		p = s.newPartition(c)
	case p.dropAtMs > 0 && c.settings.version == p.version:
		return want(c.code, "ok")
	case c.settings.version <= p.version:
		return want(c.code, "stale-settings")
	}
	p.pass(s.nowMs)
	p.set(p.timeMs, c)
	p.dropAtMs = s.nowMs + c.settings.keep
	p.failTask()
	s.split(c.partition, p)
	return want(c.code, "ok")
}

// set gives the partition the settings of a command. A FIFO queue's delay counts for the messages that are delayed.
func (p *naivePartition) set(nowMs int64, c *appliedCommand) {
	if p.delay == behindMs && c.settings.delay != behindMs {
		for id, until := range p.fetched {
			p.fetchedBefore[id] = until
		}
		p.fetched = map[string]int64{}
	}
	for _, m := range p.messages {
		switch {
		case c.settings.delay == p.delay || c.settings.delay == behindMs || !p.fifo:
		case p.delay == behindMs && m.seq >= naiveApart:
			m.visibleMs = nowMs // the source has ended
		case p.delay != behindMs && m.receive == 0 && m.visibleMs > nowMs && !m.folded:
			m.visibleMs = m.sentMs + c.settings.delay
		}
	}
	if p.delay = c.settings.delay; p.own {
		p.log.retention = c.settings.logRetention
	}
	p.version, p.retention, p.perGroup, p.delivery, p.maxReceives = c.settings.version, c.settings.retention,
		c.settings.perGroup, c.settings.delivery, c.settings.maxReceives
	if c.settings.flow.everyUs != p.flow.everyUs {
		p.pacedUs = 0
	}
	p.flow = c.settings.flow
	p.partitions, p.grown = c.settings.partitions, c.settings.grown
}

// exact reports whether sends are deduplicated and handles fenced.
func (p *naivePartition) exact() bool { return p.fifo || p.delivery == deliveredExactlyOnce }

func (s *naiveSlot) configure(c *appliedCommand) error {
	p := s.partitions[c.partition]
	if p == nil {
		p = s.newPartition(c)
	}
	if err := s.serve(c.partition); err != nil {
		return err
	}
	p.pass(s.nowMs)
	s.split(c.partition, p)
	switch {
	case p.dropAtMs > 0 && c.settings.version <= p.version:
		return want(c.code, "queue-dropped")
	case c.settings.version < p.version:
		return want(c.code, "stale-settings")
	case c.settings.version > p.version:
		p.set(p.timeMs, c)
		p.dropAtMs = 0
		p.pass(s.nowMs)
		s.split(c.partition, p)
	}
	return want(c.code, "ok")
}

// pass lets time pass. It does not go back if the partition comes to a slot whose clock is behind.
func (p *naivePartition) pass(nowMs int64) {
	p.timeMs = max(p.timeMs, nowMs)
	nowMs = p.timeMs
	p.beDue(nowMs)
	p.messages = slices.DeleteFunc(p.messages, func(m *naiveMsg) bool {
		begun := !m.folded || m.seq < naiveApart
		return begun && p.retention > 0 && p.bornMs(m)+p.retention <= nowMs
	})
	p.accepted = slices.DeleteFunc(p.accepted, func(s naiveSend) bool { return s.atMs+naiveForgetMs <= nowMs })
	p.attempts = slices.DeleteFunc(p.attempts, func(a naiveAttempt) bool { return a.atMs+naiveForgetMs <= nowMs })
}

// bornMs is when the retention of a message began: on a standard queue it goes on in the dead-letter queue.
func (p *naivePartition) bornMs(m *naiveMsg) int64 {
	if m.seq >= naiveApart {
		return m.visibleMs
	}
	if m.came.source != "" && m.came.receives > 0 && !p.fifo {
		return m.came.sentMs
	}
	return m.sentMs
}

func (p *naivePartition) find(seq uint64) *naiveMsg {
	i := slices.IndexFunc(p.messages, func(m *naiveMsg) bool { return m.seq == seq })
	if i < 0 {
		return nil
	}
	return p.messages[i]
}
