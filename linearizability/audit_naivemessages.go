package linearizability

import (
	"cmp"
	"fmt"
	"slices"
)

// This part of the audit's reference model covers the core operations: send, receive, delete and change of visibility.
// Each method gets a command c with the result that the real replicas gave (c.code, c.results, c.handleCodes), updates
// the model, and returns an error if that result is wrong.
//
// A message m can be in three special states. It is spilled if it is on disk, where receives do not find it. It is
// deferred if it has a long delay and has not joined the queue yet. It is moving if it is marked for a move to another
// queue.
//
// Spilled messages are stored in segments, which are batches on disk. A standard queue keeps separate segments for its
// delayed messages, and for each tenant (message group). All other spilled messages form the backlog.

// send executes a "send" command.
func (p *naivePartition) send(nowMs int64, c *appliedCommand) error {
	if err := want(c.code, "ok"); err != nil {
		return err
	}
	if len(c.results) != len(c.sends) {
		return fmt.Errorf("%d sends and %d results", len(c.sends), len(c.results))
	}
	for i, s := range c.sends {
		sent := c.results[i]
		if sent.code != "ok" {
			continue // only this message was rejected
		}
		first := slices.IndexFunc(p.recentSends, func(a naiveSend) bool { return p.sameDedupID(&a, s) })
		if p.exactlyOnce() && first >= 0 {
			original := p.recentSends[first]
			if !sent.duplicate || sent.id != original.id || sent.seq != original.seq {
				return fmt.Errorf("message %s returned %s (%d), but is a duplicate of %s (%d)", s.id, sent.id, sent.seq,
					original.id, original.seq)
			}
			continue
		}

		// The message is new. It must get a higher sequence number than all before it, not counting deferredBit.
		number := sent.seq &^ deferredBit
		wasDeferred := number != sent.seq
		// A schedule (a recurring message) is always deferred. So is a message with a delay, if the queue defers such
		// messages.
		mustDefer := s.schedule != "" || (p.defers() && s.delayMs > 0)
		if sent.duplicate || sent.id != s.id || number <= p.lastSeq || wasDeferred != mustDefer {
			return fmt.Errorf("message %s returned %s (%d, duplicate: %v), but is a new message after %d", s.id, sent.id,
				sent.seq, sent.duplicate, p.lastSeq)
		}
		p.lastSeq = number
		m := &naiveMsg{
			appliedMsg: appliedMsg{id: s.id, group: s.group, dedup: s.dedup, seq: number}, sentMs: nowMs,
			visibleMs: nowMs + s.delayMs,
		}
		switch {
		case s.schedule != "":
			p.startSchedule(nowMs, m, s.schedule)
		case p.ownsLog: // a log queue appends to its message log
			p.log.sent = append(p.log.sent, m)
		default:
			p.add(nowMs, m)
		}
		if p.exactlyOnce() {
			p.recentSends = append(p.recentSends, naiveSend{
				group: s.group, dedup: s.dedup, perGroup: p.dedupsPerGroup(), id: s.id, seq: number, atMs: nowMs,
			})
		}
	}
	return nil
}

// store adds a new message. If the backlog has spilled messages, the new one is spilled too, so that it cannot overtake
// them. In a standard queue, that does not apply to a message with a delay or a message group.
func (p *naivePartition) store(nowMs int64, m *naiveMsg) {
	joinsBacklog := p.fifo || (m.group == "" && m.visibleMs <= nowMs)
	m.spilled = joinsBacklog && p.backlogSpilled()
	p.messages = append(p.messages, m)
}

// backlogSpilled reports whether any message is in the spilled backlog. Deferred messages do not count, because they
// block no others.
func (p *naivePartition) backlogSpilled() bool {
	return slices.ContainsFunc(p.messages, func(m *naiveMsg) bool {
		return m.spilled && !m.isDeferred() && m.spillKind == inBacklog
	})
}

// spillKindOf returns the kind of segment that m would be spilled to.
func (p *naivePartition) spillKindOf(m *naiveMsg, nowMs int64) spillKind {
	switch {
	case !p.fifo && m.visibleMs > nowMs:
		return inDelaySegment
	case !p.fifo && m.group != "":
		return inTenantSegment
	}
	return inBacklog
}

// spill executes a command that moves messages between memory and disk: "fold" spills them and "unfold" reloads them,
// while "evict" and "inline" do the same for their bodies only. The leader may choose the messages, within the limits
// that are checked here.
func (p *naivePartition) spill(nowMs int64, c *appliedCommand) error {
	// An evicted message has its body on disk, and the rest in memory.
	for _, seq := range c.evicted {
		if m := p.find(seq); m != nil {
			m.evicted = true
		}
	}
	for _, seq := range c.inlined {
		if m := p.find(seq); m != nil {
			m.evicted = false
		}
	}

	if c.separateSegments {
		p.hadSeparateSegments = true
	}
	for _, seq := range c.spilledOrReloaded {
		if err := p.spillOrReload(nowMs, c, seq); err != nil {
			return err
		}
	}
	if err := p.checkSpillOrder(c); err != nil {
		return err
	}
	return want(c.code, "ok")
}

// spillOrReload moves the message seq to disk if c is a "fold", and otherwise back into memory.
func (p *naivePartition) spillOrReload(nowMs int64, c *appliedCommand, seq uint64) error {
	toDisk := c.kind == "fold"
	m := p.find(seq)
	if m == nil {
		if toDisk {
			return fmt.Errorf("message %d was spilled, but is not in the queue", seq)
		}
		return nil // it has expired
	}
	alreadyThere := m.spilled == toDisk

	// A deferred message can always be spilled or reloaded, unless it is a schedule.
	if !alreadyThere && m.isDeferred() && m.schedule == "" {
		m.spilled = toDisk
		if !toDisk { // a deferred message that is reloaded late becomes due just after that
			m.visibleMs = max(m.visibleMs, nowMs+1)
		}
		return nil
	}

	// Any other message may be spilled only if it was never received and is not moving. It must also fit the command: a
	// "fold" writes either to the backlog or to separate segments, never to both.
	kind := p.spillKindOf(m, nowMs)
	needsSeparateSegments := kind != inBacklog
	maySpill := m.receiveCount == 0 && !m.isMoving() && needsSeparateSegments == c.separateSegments
	if alreadyThere || (toDisk && !maySpill) {
		return fmt.Errorf("%s (%d) was moved by a %s, after %d receives", m.id, m.seq, c.kind, m.receiveCount)
	}
	m.spilled = toDisk
	m.spillKind = kind

	// A delayed FIFO message that is reloaded gets the queue's current delay, which may have changed meanwhile. With an
	// external source, p.delayMs is no real delay.
	delayedInFIFO := p.fifo && m.visibleMs > nowMs
	if !toDisk && delayedInFIFO && !p.hasExternalSource() {
		m.visibleMs = m.sentMs + p.delayMs
	}
	return nil
}

// checkSpillOrder checks that after the command c, no message in memory comes after a spilled one of its FIFO group.
func (p *naivePartition) checkSpillOrder(c *appliedCommand) error {
	firstSpilled := map[string]uint64{} // by group
	for _, m := range slices.Backward(p.messages) {
		if m.spilled {
			firstSpilled[m.group] = m.seq
		}
	}
	for _, m := range p.messages {
		first, ok := firstSpilled[m.group]
		resident := !m.spilled && !m.isMoving() && !m.isDeferred()
		if p.fifo && resident && ok && m.seq > first {
			return fmt.Errorf("%s (%d) is open after a %s, and %d of its group is not", m.id, m.seq, c.kind, first)
		}
	}
	return nil
}

// receive executes a "receive" command. Besides delivering messages, it can mark some for the dead-letter queue.
func (s *naiveSlot) receive(p *naivePartition, c *appliedCommand) error {
	nowMs := p.timeMs
	if c.code == "over-limit" {
		return nil // too many messages are in flight
	}
	if err := want(c.code, "ok"); err != nil {
		return err
	}
	if p.flow.paused {
		return p.checkFlow(nowMs, c.results)
	}
	if handled, err := p.retryAttempt(nowMs, c); handled {
		return err
	}
	if c.receive.noRedrive && len(c.marked) > 0 { // noRedrive forbids moves to the dead-letter queue
		return fmt.Errorf("message %d was set aside by a receive that spares messages", c.marked[0].seq)
	}
	for _, mark := range c.marked {
		if err := s.markExhausted(p, c.partition, mark); err != nil {
			return err
		}
	}
	if err := p.checkDelivered(nowMs, c); err != nil {
		return err
	}
	return p.deliver(nowMs, c)
}

// checkDelivered checks that a receive was allowed to deliver exactly the messages in c.results.
func (p *naivePartition) checkDelivered(nowMs int64, c *appliedCommand) error {
	if len(c.results) > c.receive.max {
		return fmt.Errorf("%d messages were returned, but %d were requested", len(c.results), c.receive.max)
	}
	// A receive may be empty although messages are visible, for four reasons: it has marked many messages for a move, the
	// queue limits its deliveries, the receiver cannot decrypt the messages, or max is 0. A receive with max 0 only asks
	// for the result of an earlier attempt.
	excused := len(c.marked) >= naiveMarksMax || p.mayBeEmpty(nowMs) || c.undecryptable || c.receive.max <= 0
	visible := p.available(nowMs)
	if len(c.results) == 0 && len(visible) > 0 && !excused {
		return fmt.Errorf("no message, though %s (%d) is visible", visible[0].id, visible[0].seq)
	}
	for _, got := range c.results {
		m := p.find(got.seq)
		switch {
		case m == nil || m.id != got.id:
			return fmt.Errorf("got %s (%d), which is not in the queue", got.id, got.seq)
		case m.spilled:
			return fmt.Errorf("got %s (%d), which is spilled to disk", got.id, got.seq)
		case m.isMoving() || (p.exhausted(m) && !c.receive.noRedrive):
			return fmt.Errorf("got %s (%d), which must move after %d receives and had %d", got.id, got.seq,
				p.maxReceives, m.receiveCount)
		case m.visibleMs > nowMs:
			return fmt.Errorf("got %s (%d), which is hidden until %d, at %d", got.id, got.seq, m.visibleMs, nowMs)
		case got.receiveCount != m.receiveCount+1:
			return fmt.Errorf("got %s (%d) with receive count %d after %d", got.id, got.seq, got.receiveCount, m.receiveCount)
		case p.fifo:
			if before := p.skippedBefore(m, c.results); before != nil {
				return fmt.Errorf("got %s (%d) of group %q before %s (%d)", got.id, got.seq, m.group, before.id, before.seq)
			}
		}
	}
	if err := p.checkFlow(nowMs, c.results); err != nil {
		return err
	}
	// A receiver that cannot decrypt some messages skips them, so its order is not checked.
	if skipped, later := p.findOvertaken(nowMs, c.results); skipped != nil && !c.undecryptable {
		return fmt.Errorf("got %s (%d) before %s (%d), whose turn it was", later.id, later.seq, skipped.id, skipped.seq)
	}
	return nil
}

// deliver puts the messages of a receive in flight, and checks their order in the result.
func (p *naivePartition) deliver(nowMs int64, c *appliedCommand) error {
	for i, got := range c.results {
		m := p.find(got.seq)
		if m.receiveCount == got.receiveCount { // an earlier round of this loop has delivered it
			return fmt.Errorf("got %s (%d) twice in one response", got.id, got.seq)
		}
		laterInGroup := func(other appliedMsg) bool { return other.seq > got.seq && p.find(other.seq).group == m.group }
		if p.fifo && slices.ContainsFunc(c.results[:i], laterInGroup) {
			return fmt.Errorf("got %s (%d) after a later message of its group", got.id, got.seq)
		}
		m.receiveCount = got.receiveCount
		m.receivedMs = nowMs
		m.visibleMs = nowMs + max(c.receive.visibilityMs, p.flow.retryDelayMs(got.receiveCount))
	}
	if p.delivery == deliveredAtMostOnce {
		c.receive.removes = true // for retryResults
		p.messages = slices.DeleteFunc(p.messages, func(m *naiveMsg) bool { return m.receiveCount > 0 })
		return nil
	}
	if p.fifo && c.receive.attempt != "" && len(c.results) > 0 {
		attempt := naiveAttempt{id: c.receive.attempt, atMs: nowMs, visibleMs: nowMs + c.receive.visibilityMs, got: c.results}
		p.attempts = append(p.attempts, attempt)
	}
	return nil
}

// retryAttempt handles a FIFO receive that repeats the attempt ID of an earlier one. It must get the same messages, if
// they are all still in flight and unchanged. Otherwise handled is false, and c must be executed as a new receive.
func (p *naivePartition) retryAttempt(nowMs int64, c *appliedCommand) (handled bool, err error) {
	i := slices.IndexFunc(p.attempts, func(a naiveAttempt) bool {
		return c.receive.attempt != "" && a.id == c.receive.attempt
	})
	if !p.fifo || i < 0 {
		return false, nil
	}
	a := &p.attempts[i]
	for _, got := range a.got {
		m := p.find(got.seq)
		// Another receive would have changed receiveCount. A visibility change would have changed visibleMs.
		unchanged := m != nil && m.receiveCount == got.receiveCount && m.visibleMs == p.visibleAgainMs(m, a.visibleMs)
		if !unchanged || m.visibleMs <= nowMs {
			p.attempts = slices.Delete(p.attempts, i, i+1)
			return false, nil
		}
	}
	if c.undecryptable && len(c.results) == 0 {
		return true, nil // the receiver cannot decrypt them
	}
	if !slices.Equal(a.got, c.results) {
		return true, fmt.Errorf("a retried receive attempt got %s, but first got %s",
			formatResults(c.results, nil), formatResults(a.got, nil))
	}
	a.visibleMs = nowMs + c.receive.visibilityMs
	for _, got := range a.got {
		m := p.find(got.seq)
		m.visibleMs = p.visibleAgainMs(m, a.visibleMs)
	}
	return true, nil
}

// available returns the messages that a receive could deliver first: the visible ones, and in a FIFO queue only the
// first of each group.
func (p *naivePartition) available(nowMs int64) []*naiveMsg {
	var visible []*naiveMsg
	seen := map[string]bool{}
	for _, m := range p.messages {
		if m.isMoving() || m.spilled {
			continue
		}
		if p.fifo && (seen[m.group] || m.isDeferred()) {
			continue
		}
		seen[m.group] = true
		if m.visibleMs <= nowMs {
			visible = append(visible, m)
		}
	}
	return visible
}

// skippedBefore returns an earlier message of m's FIFO group that is missing from the result of a receive, or nil.
func (p *naivePartition) skippedBefore(m *naiveMsg, result []appliedMsg) *naiveMsg {
	for _, other := range p.messages {
		if !other.isMoving() && other.group == m.group && other.seq < m.seq && !containsSeq(result, other.seq) {
			return other
		}
	}
	return nil
}

func containsSeq(messages []appliedMsg, seq uint64) bool {
	return slices.ContainsFunc(messages, func(m appliedMsg) bool { return m.seq == seq })
}

// naiveRequeueAfter is the number of receives after which a message of a standard queue loses its position, and goes to
// the back when it becomes visible again.
const naiveRequeueAfter = 3

// turnMs returns the time by which a standard queue orders a visible message for delivery.
func (m *naiveMsg) turnMs() int64 {
	if m.receiveCount > 0 && m.receiveCount < naiveRequeueAfter {
		return m.sentMs
	}
	return m.visibleMs
}

// findOvertaken checks the delivery order of a standard queue. If the result of a receive skips a message, it returns
// that message, and a delivered one whose turn came later. Otherwise it returns nil for both. Messages with a group are
// ignored, because the queue may serve a busy group last for fairness.
func (p *naivePartition) findOvertaken(nowMs int64, result []appliedMsg) (skipped, later *naiveMsg) {
	if p.fifo {
		return nil, nil
	}
	before := func(a, b *naiveMsg) bool {
		return cmp.Or(cmp.Compare(a.turnMs(), b.turnMs()), cmp.Compare(a.seq, b.seq)) < 0
	}
	// Among the delivered messages, find the one whose turn came last.
	for _, got := range result {
		m := p.find(got.seq)
		if m.group == "" && (later == nil || before(later, m)) {
			later = m
		}
	}
	if later == nil {
		return nil, nil
	}
	for _, m := range p.messages {
		deliverable := !m.isMoving() && !m.spilled && m.visibleMs <= nowMs && !p.exhausted(m)
		if m.group == "" && deliverable && before(m, later) && !containsSeq(result, m.seq) {
			return m, later
		}
	}
	return nil, nil
}

// eachHandle calls execute for each receipt handle in c, and compares the result code that it returns with the recorded
// one. Its argument m is nil if the message is not in memory.
func (p *naivePartition) eachHandle(c *appliedCommand, execute func(m *naiveMsg, handle appliedMsg) string) error {
	if err := want(c.code, "ok"); err != nil {
		return err
	}
	for i, handle := range c.handles {
		m := p.find(handle.seq)
		if m != nil && m.spilled {
			m = nil // no client has a handle for it
		}
		expected := execute(m, handle)
		code := "nothing"
		if i < len(c.handleCodes) {
			code = c.handleCodes[i]
		}
		// An operator can delete a message without receiving it. That must fail if the message is spilled to a separate
		// segment, for a tenant or for delayed messages. The replicas cannot always tell such a message from one that is
		// gone. So if the partition ever had separate segments, the delete of a message that is gone may fail too.
		byOperator := c.kind == "delete" && isOperatorHandle(handle)
		if byOperator && m == nil && p.hadSeparateSegments {
			spilled := p.find(handle.seq) != nil
			if spilled || code == "handle-expired" {
				expected = "handle-expired"
			}
		}
		if code != expected {
			return fmt.Errorf("the handle of receive %d of message %d returned %s, must be %s",
				handle.receiveCount, handle.seq, code, expected)
		}
	}
	return nil
}

// isOperatorHandle reports whether handle is an operator's, which deletes a message without a receive. Such a handle
// has an artificial, very high receive count.
func isOperatorHandle(handle appliedMsg) bool { return handle.receiveCount >= 1<<31 }

// remove deletes m, which may be nil, and returns the expected result code.
func (p *naivePartition) remove(nowMs int64, m *naiveMsg, handle appliedMsg) string {
	byOperator := isOperatorHandle(handle)
	inFlight := m != nil && m.receiveCount > 0 && m.visibleMs > nowMs
	switch {
	case byOperator && m == nil && (p.backlogSpilled() || handle.seq > p.lastSeq):
		// The message may be on disk. Either the backlog is spilled, or the handle has an artificial seq beyond lastSeq. An
		// operator is shown such a seq for a message that is not in memory.
		return "handle-expired"
	case byOperator && m != nil && (m.isMoving() || inFlight):
		return "handle-expired"
	case m == nil && handle.seq <= p.lastSeqAtSplit:
		return "elsewhere" // it is older than the latest split, and may be in the partition that was split off
	case m == nil:
		return "ok"
	case byOperator: // needs no valid receive count
	case handle.receiveCount < 1 || handle.receiveCount > m.receiveCount:
		return "bad-command"
	case p.exactlyOnce() && (handle.receiveCount != m.receiveCount || m.visibleMs <= nowMs):
		return "handle-expired"
	}
	p.messages = slices.DeleteFunc(p.messages, func(other *naiveMsg) bool { return other == m })
	return "ok"
}

// changeVisibility changes the visibility timeout of m, which may be nil, to handle.timeoutMs. It returns the expected
// result code.
func (p *naivePartition) changeVisibility(nowMs int64, m *naiveMsg, handle appliedMsg) string {
	switch {
	case m == nil && handle.seq <= p.lastSeqAtSplit:
		return "elsewhere" // as in remove
	case m == nil || m.isMoving():
		return "not-in-flight"
	case handle.receiveCount < 1 || handle.receiveCount > m.receiveCount:
		return "bad-command"
	case p.exactlyOnce() && handle.receiveCount != m.receiveCount:
		return "handle-expired"
	}
	// The total time in flight is limited. The time since the receive is rounded down to whole seconds, so that the
	// longest timeout is accepted right after a receive.
	inFlightMs := (nowMs - m.receivedMs) / 1000 * 1000
	if handle.timeoutMs > 0 && inFlightMs+handle.timeoutMs > naiveVisibilityMax {
		return "visibility-too-long"
	}
	m.visibleMs = nowMs + max(handle.timeoutMs, p.flow.retryDelayMs(m.receiveCount))
	return "ok"
}
