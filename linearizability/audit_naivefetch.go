package linearizability

import (
	"fmt"
	"slices"
)

// How long a partition remembers a message of the queue's source: fetchedMs after the source has deleted it, and until
// then for as long as the source may return it.
const (
	fetchedMs   = 15 * 60 * 1000
	undeletedMs = 14*24*60*60*1000 + fetchedMs
)

// behindMs is the delay of what is sent to a FIFO queue with a source. It ends when everything older has come from
// there.
const behindMs = 14*24*60*60*1000 + 15*60*1000

// appliedFetch is what a command brings from the queue's source: messages with the times of their sends, the IDs of
// deleted ones and of those that are asked about, and up to which numbers the messages of groups need not wait longer.
type appliedFetch struct {
	messages, freed []appliedMsg
	sources         []string // of the messages: whose dead letters they are
	copies          []string // of the messages: what identifies them at the source, "" if only their IDs do
	deleted, asked  []string
	gone            []string // IDs and copies of deleted messages that have copies
}

func (f *appliedFetch) read(r *appliedReader, entry []string) {
	var m appliedMsg
	switch entry[0] {
	case "message":
		var source, copied string
		rest := r.first(entry[1:], "id", &m.id, "group", &m.group, "dedup", &m.dedup, "sentMs", &m.ms)
		if len(rest) > 0 {
			rest = r.first(rest, "source", &source)
		}
		if len(rest) > 0 {
			r.fields(rest, "copy", &copied)
		}
		f.messages, f.sources, f.copies = append(f.messages, m), append(f.sources, source), append(f.copies, copied)
	case "gone":
		r.fields(entry[1:], "id", &m.id)
		f.gone = append(f.gone, m.id)
	case "deleted":
		r.fields(entry[1:], "id", &m.id)
		f.deleted = append(f.deleted, m.id)
	case "asked":
		r.fields(entry[1:], "id", &m.id)
		f.asked = append(f.asked, m.id)
	case "freed":
		r.fields(r.further(r.first(entry[1:], "group", &m.group, "through", &m.seq), "delayMs", &m.ms))
		f.freed = append(f.freed, m)
	default:
		r.fail("a fetch has %q", entry)
	}
}

// fetch stores each message of the source once.
func (p *naivePartition) fetch(nowMs int64, c *appliedCommand) error {
	if err := want(c.code, "ok"); err != nil {
		return err
	}
	if len(c.out) != len(c.fetch.messages)+len(c.fetch.asked) {
		return fmt.Errorf("%d fetched messages, %d asked about, and %d answers", len(c.fetch.messages), len(c.fetch.asked),
			len(c.out))
	}
	known := func(id string) bool { return p.fetched[id] > nowMs }
	had := func(id string) bool { return known(id) || p.fetchedBefore[id] > nowMs }
	for _, id := range slices.Concat(c.fetch.deleted, c.fetch.gone) {
		if known(id) {
			p.fetched[id] = min(p.fetched[id], nowMs+fetchedMs)
		}
	}
	for _, id := range c.fetch.gone {
		p.fetchedBefore[id] = min(p.fetchedBefore[id], nowMs+fetchedMs)
	}
	for _, freed := range c.fetch.freed {
		for _, m := range p.messages {
			if m.seq >= naiveApart && m.seq <= freed.seq && m.group == freed.group {
				m.visibleMs, m.delayedMs = nowMs, m.sentMs+freed.ms
			}
		}
		p.beDue(nowMs)
	}
	for i, m := range c.fetch.messages {
		answer, copied := c.out[i], c.fetch.copies[i]
		came := known(m.id) || had(copied)
		if answer.id != m.id || answer.duplicate != (came || p.sentHere(m)) {
			return fmt.Errorf("fetched message %s was answered with %s, stored before: %v", m.id, answer.id, answer.duplicate)
		}
		if repeat := p.waitingRepeat(m); !came && copied != "" && repeat != nil {
			repeat.visibleMs = nowMs
			p.beDue(nowMs)
		}
		if !answer.duplicate {
			p.lastSeq++
			m.seq = p.lastSeq
			if answer.seq != m.seq {
				return fmt.Errorf("fetched message %s was stored as %d, must be %d", m.id, answer.seq, m.seq)
			}
			p.add(nowMs, &naiveMsg{appliedMsg: m, sentMs: nowMs, visibleMs: nowMs, came: appliedMoved{sentMs: m.ms,
				source: c.fetch.sources[i]}})
			if p.exact() && m.dedup != "" {
				p.accepted = append(slices.DeleteFunc(p.accepted, func(a naiveSend) bool { return p.same(&a, m) }),
					naiveSend{m.group, m.dedup, m.id, m.seq, min(m.ms, nowMs), true})
				p.pass(nowMs)
			}
		}
		if copied != "" && !known(m.id) {
			p.fetchedBefore[m.id], p.fetchedBefore[copied] = nowMs+undeletedMs, nowMs+undeletedMs
			continue
		}
		p.fetched[m.id] = nowMs + undeletedMs
		delete(p.fetchedBefore, m.id)
	}
	for i, id := range c.fetch.asked {
		if answer := c.out[len(c.fetch.messages)+i]; answer.id != id || answer.duplicate != had(id) {
			return fmt.Errorf("the question about message %s was answered with %s, stored: %v", id, answer.id, answer.duplicate)
		}
	}
	return nil
}

// same reports whether a message has the deduplication ID of an accepted one.
func (p *naivePartition) same(a *naiveSend, m appliedMsg) bool {
	return a.dedup == m.dedup && (!p.fifo || !p.perGroup || a.group == m.group)
}

// sentHere reports whether a message of the source was sent here too, at about the same time.
func (p *naivePartition) sentHere(m appliedMsg) bool {
	if !p.exact() || m.dedup == "" {
		return false
	}
	accepted := func(a naiveSend) bool { return !a.fetched && p.same(&a, m) && sentNear(m, a.atMs) }
	return slices.ContainsFunc(p.accepted, accepted) || p.waitingRepeat(m) != nil
}

// waitingRepeat returns the same message as one of the source, if it was sent here and waits. Otherwise it returns nil.
func (p *naivePartition) waitingRepeat(m appliedMsg) *naiveMsg {
	for _, w := range p.messages {
		if p.fifo && w.seq >= naiveApart && sentNear(m, w.sentMs) && w.group == m.group && w.dedup == m.dedup {
			return w
		}
	}
	return nil
}

func sentNear(m appliedMsg, ms int64) bool { return max(ms-m.ms, m.ms-ms) < naiveForgetMs }
