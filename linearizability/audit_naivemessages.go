package linearizability

import (
	"cmp"
	"fmt"
	"slices"
)

// What clients do with the messages of a partition of the naive queue, and which answers are right.

func (p *naivePartition) send(nowMs int64, c *appliedCommand) error {
	if err := want(c.code, "ok"); err != nil {
		return err
	}
	if len(c.out) != len(c.sends) {
		return fmt.Errorf("%d sends and %d answers", len(c.sends), len(c.out))
	}
	for i, s := range c.sends {
		sent := c.out[i]
		if sent.code != "ok" {
			continue // refused by itself
		}
		first := slices.IndexFunc(p.accepted, func(a naiveSend) bool {
			return a.dedup == s.dedup && (!p.fifo || !p.perGroup || a.group == s.group)
		})
		if p.exact() && first >= 0 {
			if original := p.accepted[first]; !sent.duplicate || sent.id != original.id || sent.seq != original.seq {
				return fmt.Errorf("message %s was answered with %s (%d), it repeats %s (%d)", s.id, sent.id, sent.seq,
					original.id, original.seq)
			}
			continue
		}
		number := sent.seq &^ naiveApart
		if sent.duplicate || sent.id != s.id || number <= p.lastSeq || number != sent.seq != (s.schedule != "" ||
			p.setsApart() && s.ms > 0) {
			return fmt.Errorf("message %s was answered with %s (%d, duplicate: %v), and is a new one after %d", s.id, sent.id,
				sent.seq, sent.duplicate, p.lastSeq)
		}
		p.lastSeq = number
		m := &naiveMsg{
			appliedMsg: appliedMsg{id: s.id, group: s.group, dedup: s.dedup, seq: number}, sentMs: nowMs,
			visibleMs: nowMs + s.ms,
		}
		switch {
		case s.schedule != "":
			p.startSchedule(nowMs, m, s.schedule)
		case p.own:
			p.log.sent = append(p.log.sent, m)
		default:
			p.add(nowMs, m)
		}
		if p.exact() {
			p.accepted = append(p.accepted, naiveSend{s.group, s.dedup, s.id, number, nowMs, false})
		}
	}
	return nil
}

// store adds a new message. While some are folded, it joins them, unless it has a delay or a tenant.
func (p *naivePartition) store(nowMs int64, m *naiveMsg) {
	m.folded = p.anyFolded() && (p.fifo || m.group == "" && m.visibleMs <= nowMs)
	p.messages = append(p.messages, m)
}

// anyFolded reports whether messages are folded that do not wait apart. Messages that wait apart hold up no others.
func (p *naivePartition) anyFolded() bool {
	return slices.ContainsFunc(p.messages, func(m *naiveMsg) bool {
		return m.folded && m.seq < naiveApart && m.foldedAs == inLine
	})
}

func (p *naivePartition) foldsAs(m *naiveMsg, nowMs int64) foldedAs {
	switch {
	case !p.fifo && m.visibleMs > nowMs:
		return ofDelays
	case !p.fifo && m.group != "":
		return ofTenant
	}
	return inLine
}

// fold folds or unfolds messages. Which ones is up to the leader, within these rules.
func (p *naivePartition) fold(nowMs int64, c *appliedCommand) error {
	for i, seq := range slices.Concat(c.evicted, c.inlined) {
		if m := p.find(seq); m != nil {
			m.evicted = i < len(c.evicted)
		}
	}
	folds := c.kind == "fold"
	p.hadOwnSegments = p.hadOwnSegments || c.ownSegments
	for _, seq := range c.folded {
		m := p.find(seq)
		switch {
		case m == nil && !folds:
			continue // it has expired
		case m == nil:
			return fmt.Errorf("message %d was folded, which is not there", seq)
		case m.folded != folds && m.seq >= naiveApart && m.schedule == "":
			if m.folded = folds; !folds { // it is due now if it opens too late
				m.visibleMs = max(m.visibleMs, nowMs+1)
			}
			continue
		case m.folded == folds || folds && (m.receive > 0 || m.move > 0 || (p.foldsAs(m, nowMs) != inLine) != c.ownSegments):
			return fmt.Errorf("%s (%d) was moved by a %s, after %d receives", m.id, m.seq, c.kind, m.receive)
		}
		m.folded, m.foldedAs = folds, p.foldsAs(m, nowMs)
		if !folds && p.fifo && m.visibleMs > nowMs && p.delay != behindMs {
			m.visibleMs = m.sentMs + p.delay
		}
	}
	folded := map[string]uint64{} // the first folded message of each group
	for _, m := range slices.Backward(p.messages) {
		if m.folded {
			folded[m.group] = m.seq
		}
	}
	for _, m := range p.messages {
		if first, ok := folded[m.group]; ok && p.fifo && !m.folded && m.move == 0 && m.seq > first &&
			m.seq < naiveApart {
			return fmt.Errorf("%s (%d) is open after a %s, and %d of its group is not", m.id, m.seq, c.kind, first)
		}
	}
	return want(c.code, "ok")
}

func (s *naiveSlot) receive(p *naivePartition, c *appliedCommand) error {
	nowMs := p.timeMs
	if c.code == "over-limit" {
		return nil // a limit of the service
	}
	if err := want(c.code, "ok"); err != nil {
		return err
	}
	if p.flow.paused {
		return p.checkFlow(nowMs, c.out)
	}
	if done, err := p.receiveAgain(nowMs, c); done {
		return err
	}
	if c.receive.spares && len(c.asides) > 0 {
		return fmt.Errorf("message %d was set aside by a receive that spares messages", c.asides[0].seq)
	}
	for _, aside := range c.asides {
		if err := s.setAside(p, c.partition, aside); err != nil {
			return err
		}
	}
	if len(c.out) > c.receive.max {
		return fmt.Errorf("%d messages, %d were asked for", len(c.out), c.receive.max)
	}
	if offered := p.offered(nowMs); len(c.out) == 0 && len(offered) > 0 && len(c.asides) < naiveAsidesMax &&
		!p.mayBeEmpty(nowMs) && !c.locked && c.receive.max > 0 { // with 0 it asks only for the repeat of an attempt
		return fmt.Errorf("no message, though %s (%d) is visible", offered[0].id, offered[0].seq)
	}
	for _, got := range c.out {
		m := p.find(got.seq)
		switch {
		case m == nil || m.id != got.id:
			return fmt.Errorf("got %s (%d), which is not there", got.id, got.seq)
		case m.folded:
			return fmt.Errorf("got %s (%d), which is folded", got.id, got.seq)
		case m.move > 0 || p.exhausted(m) && !c.receive.spares:
			return fmt.Errorf("got %s (%d), which must move after %d receives and had %d", got.id, got.seq,
				p.maxReceives, m.receive)
		case m.visibleMs > nowMs:
			return fmt.Errorf("got %s (%d), which is hidden until %d, at %d", got.id, got.seq, m.visibleMs, nowMs)
		case got.receive != m.receive+1:
			return fmt.Errorf("got %s (%d) with receive count %d after %d", got.id, got.seq, got.receive, m.receive)
		case p.fifo:
			if before := p.before(m, c.out); before != nil {
				return fmt.Errorf("got %s (%d) of group %q before %s (%d)", got.id, got.seq, m.group, before.id, before.seq)
			}
		}
	}
	if err := p.checkFlow(nowMs, c.out); err != nil {
		return err
	}
	if first, later := p.passedOver(nowMs, c.out); first != nil && !c.locked {
		return fmt.Errorf("got %s (%d) before %s (%d), whose turn it was", later.id, later.seq, first.id, first.seq)
	}
	for i, got := range c.out {
		m := p.find(got.seq)
		if m.receive == got.receive {
			return fmt.Errorf("got %s (%d) twice in one answer", got.id, got.seq)
		}
		if p.fifo && slices.ContainsFunc(c.out[:i], func(earlier appliedMsg) bool {
			return earlier.seq > got.seq && p.find(earlier.seq).group == m.group
		}) {
			return fmt.Errorf("got %s (%d) after a later message of its group", got.id, got.seq)
		}
		m.receive, m.receivedMs = got.receive, nowMs
		m.visibleMs = nowMs + max(c.receive.visibility, p.flow.away(got.receive))
	}
	if p.delivery == deliveredAtMostOnce {
		c.receive.removes = true
		p.messages = slices.DeleteFunc(p.messages, func(m *naiveMsg) bool { return m.receive > 0 })
		return nil
	}
	if p.fifo && c.receive.attempt != "" && len(c.out) > 0 {
		p.attempts = append(p.attempts, naiveAttempt{c.receive.attempt, nowMs, nowMs + c.receive.visibility, c.out})
	}
	return nil
}

// receiveAgain carries out a receive that repeats an attempt whose messages are all still held as it left them.
func (p *naivePartition) receiveAgain(nowMs int64, c *appliedCommand) (bool, error) {
	i := slices.IndexFunc(
		p.attempts, func(a naiveAttempt) bool { return c.receive.attempt != "" && a.id == c.receive.attempt },
	)
	if !p.fifo || i < 0 {
		return false, nil
	}
	a := &p.attempts[i]
	for _, got := range a.got {
		if m := p.find(got.seq); m == nil || m.receive != got.receive || m.visibleMs != p.returnsMs(m, a.visibleMs) ||
			m.visibleMs <= nowMs {
			p.attempts = slices.Delete(p.attempts, i, i+1)
			return false, nil
		}
	}
	if c.locked && len(c.out) == 0 {
		return true, nil // the receiver cannot decrypt them
	}
	if !slices.Equal(a.got, c.out) {
		return true, fmt.Errorf("a repeated attempt got %s, at first %s", listed(c.out, nil), listed(a.got, nil))
	}
	a.visibleMs = nowMs + c.receive.visibility
	for _, got := range a.got {
		m := p.find(got.seq)
		m.visibleMs = p.returnsMs(m, a.visibleMs)
	}
	return true, nil
}

// offered are the messages that a receive may begin with.
func (p *naivePartition) offered(nowMs int64) []*naiveMsg {
	var offered []*naiveMsg
	seen := map[string]bool{}
	for _, m := range p.messages {
		if m.move > 0 || m.folded || p.fifo && (seen[m.group] || m.seq >= naiveApart) {
			continue
		}
		seen[m.group] = true
		if m.visibleMs <= nowMs {
			offered = append(offered, m)
		}
	}
	return offered
}

// before returns a message of m's group that stands before it and is not in the answer.
func (p *naivePartition) before(m *naiveMsg, answer []appliedMsg) *naiveMsg {
	for _, other := range p.messages {
		if other.move == 0 && other.group == m.group && other.seq < m.seq && !slices.ContainsFunc(answer,
			func(got appliedMsg) bool {
				return got.seq == other.seq
			}) {
			return other
		}
	}
	return nil
}

// naiveBackAfter is how many receives put a message of a standard queue that comes back behind the others.
const naiveBackAfter = 3

// turnMs is when a visible message of a standard queue began to wait for its turn. What comes back keeps its turn.
func (m *naiveMsg) turnMs() int64 {
	if m.receive > 0 && m.receive < naiveBackAfter {
		return m.sentMs
	}
	return m.visibleMs
}

// passedOver returns a message of a standard queue that should have been delivered before one in the answer, and that
// one. Messages with a group may have to let others go first, because their group is noisy.
func (p *naivePartition) passedOver(nowMs int64, answer []appliedMsg) (first, later *naiveMsg) {
	if p.fifo {
		return nil, nil
	}
	before := func(a, b *naiveMsg) bool {
		return cmp.Or(cmp.Compare(a.turnMs(), b.turnMs()), cmp.Compare(a.seq, b.seq)) < 0
	}
	for _, got := range answer {
		if m := p.find(got.seq); m.group == "" && (later == nil || before(later, m)) {
			later = m
		}
	}
	for _, m := range p.messages {
		if later != nil && m.group == "" && m.move == 0 && !m.folded && m.visibleMs <= nowMs && !p.exhausted(m) &&
			before(m, later) &&
			!slices.ContainsFunc(answer, func(got appliedMsg) bool { return got.seq == m.seq }) {
			return m, later
		}
	}
	return nil, nil
}

// each carries out the entries of a command on handles, and compares the codes.
func (p *naivePartition) each(c *appliedCommand, do func(m *naiveMsg, handle appliedMsg) string) error {
	if err := want(c.code, "ok"); err != nil {
		return err
	}
	for i, handle := range c.handles {
		m := p.find(handle.seq)
		if m != nil && m.folded {
			m = nil // no client has a handle for it
		}
		expected := do(m, handle)
		answer := "nothing"
		if i < len(c.codes) {
			answer = c.codes[i]
		}
		// An operator's delete must not report a folded message as gone. It may fail for a message that is gone.
		if m == nil && c.kind == "delete" && handle.receive >= naiveAnyReceive && p.hadOwnSegments &&
			(p.find(handle.seq) != nil || answer == "handle-expired") {
			expected = "handle-expired"
		}
		if answer != expected {
			return fmt.Errorf("the handle of receive %d of message %d was answered %s, must be %s", handle.receive, handle.seq,
				answer, expected)
		}
	}
	return nil
}

// naiveAnyReceive is the least receive in the handles of people who delete messages without having received them.
const naiveAnyReceive = 1 << 31

func (p *naivePartition) remove(nowMs int64, m *naiveMsg, handle appliedMsg) string {
	anyReceive := handle.receive >= naiveAnyReceive
	switch {
	case anyReceive && m == nil && (p.anyFolded() || handle.seq > p.lastSeq), anyReceive && m != nil &&
		(m.move > 0 || m.receive > 0 && m.visibleMs > nowMs):
		return "handle-expired"
	case m == nil && handle.seq <= p.splitSeq:
		return "elsewhere"
	case m == nil:
		return "ok"
	case anyReceive:
	case handle.receive < 1 || handle.receive > m.receive:
		return "bad-command"
	case p.exact() && (handle.receive != m.receive || m.visibleMs <= nowMs):
		return "handle-expired"
	}
	p.messages = slices.DeleteFunc(p.messages, func(other *naiveMsg) bool { return other == m })
	return "ok"
}

func (p *naivePartition) hide(nowMs int64, m *naiveMsg, handle appliedMsg) string {
	switch {
	case m == nil && handle.seq <= p.splitSeq:
		return "elsewhere"
	case m == nil || m.move > 0:
		return "not-in-flight"
	case handle.receive < 1 || handle.receive > m.receive:
		return "bad-command"
	case p.exact() && handle.receive != m.receive:
		return "handle-expired"
	case handle.ms > 0 && (nowMs-m.receivedMs)/1000*1000+handle.ms > naiveVisibilityMax:
		return "visibility-too-long"
	}
	m.visibleMs = nowMs + max(handle.ms, p.flow.away(m.receive))
	return "ok"
}
