package linearizability

import (
	"fmt"
	"slices"
)

// This part of the audit's reference model covers external sources. A queue can import the messages of a queue at
// another SQS service, its source. A frontend receives them there, stores them here with a "fetch" command, and then
// deletes them at the source. Each method that gets a command checks its recorded result, and returns an error if that
// is wrong.
//
// The source can deliver a message again, so the partition remembers the IDs of what it has imported. A MessageID is
// not enough for that, because different messages at the source can share one. So the frontend adds a second ID, the
// copy ID, which repeats only if the source delivers the same message again. Older versions of chasqui add no copy ID.
// A message without one is called plain, and is recognized by its MessageID.
//
// A producer can also send directly to the queue. In a FIFO queue, such a message must not overtake older ones that are
// still at the source. So it is deferred: it waits outside the queue until its visibleMs, and releaseDue then lets it
// join.

// A partition has two tables that map an ID to the time until which it is remembered. p.plainIDs has the MessageIDs of
// the plain messages from the current source. p.otherIDs has the rest: both IDs of each message with a copy ID, and the
// IDs from sources that the queue had earlier. These constants say how long an ID is remembered.
const (
	rememberDeletedMs   = 15 * 60 * 1000                       // after the source has deleted it
	rememberUndeletedMs = 14*24*60*60*1000 + rememberDeletedMs // otherwise: as long as the source can keep it
)

// sourceWaitMs is the longest time for which a direct send to a FIFO queue is deferred. It is the longest retention
// plus the longest delay of SQS, so after it the source can have no older message. The frontend releases the message
// earlier, once all older messages of its group have been imported.
const sourceWaitMs = 14*24*60*60*1000 + 15*60*1000

// appliedFetch is the input of a "fetch" command.
type appliedFetch struct {
	// The messages to import. The three lists have the same length.
	messages     []appliedMsg
	deadLetterOf []string // the queue whose dead letter the message is, or ""
	copyIDs      []string // "" for a plain message

	// The messages that the source has deleted since they were imported.
	deletedPlain      []string // the MessageIDs of plain messages
	deletedWithCopyID []string // the MessageIDs and the copy IDs of the others

	// queriedIDs are MessageIDs. For each, the frontend asks whether the partition has imported such a message.
	queriedIDs []string

	releases []appliedRelease
}

// appliedRelease says that the deferred messages of a group, up to throughSeq, need not wait any longer.
type appliedRelease struct {
	group      string
	throughSeq uint64
	delayMs    int64 // the queue's ordinary delay, which still applies to these messages
}

// read parses one entry of the command's text. An entry is a list of fields, and the first says what kind of entry it
// is.
func (f *appliedFetch) read(r *appliedReader, entry []string) {
	var m appliedMsg
	switch entry[0] {
	case "message":
		var source, copyID string
		rest := r.scanPrefix(entry[1:], "id", &m.id, "group", &m.group, "dedup", &m.dedup, "sentMs", &m.sentToSourceMs)
		if len(rest) > 0 {
			rest = r.scanPrefix(rest, "source", &source)
		}
		if len(rest) > 0 {
			r.scanAll(rest, "copy", &copyID)
		}
		f.messages = append(f.messages, m)
		f.deadLetterOf = append(f.deadLetterOf, source)
		f.copyIDs = append(f.copyIDs, copyID)
	case "gone":
		r.scanAll(entry[1:], "id", &m.id)
		f.deletedWithCopyID = append(f.deletedWithCopyID, m.id)
	case "deleted":
		r.scanAll(entry[1:], "id", &m.id)
		f.deletedPlain = append(f.deletedPlain, m.id)
	case "asked":
		r.scanAll(entry[1:], "id", &m.id)
		f.queriedIDs = append(f.queriedIDs, m.id)
	case "freed":
		var release appliedRelease
		rest := r.scanPrefix(entry[1:], "group", &release.group, "through", &release.throughSeq)
		rest = r.scanOptional(rest, "delayMs", &release.delayMs)
		r.requireEnd(rest)
		f.releases = append(f.releases, release)
	default:
		r.fail("a fetch has %q", entry)
	}
}

// fetch executes a "fetch" command. Its output has one result for each message, and then one for each of its
// queriedIDs.
func (p *naivePartition) fetch(nowMs int64, c *appliedCommand) error {
	if err := want(c.code, "ok"); err != nil {
		return err
	}
	if len(c.results) != len(c.fetch.messages)+len(c.fetch.queriedIDs) {
		return fmt.Errorf("%d fetched messages, %d queried, and %d results",
			len(c.fetch.messages), len(c.fetch.queriedIDs), len(c.results))
	}

	// The IDs of messages that the source has deleted can be forgotten soon.
	for _, id := range slices.Concat(c.fetch.deletedPlain, c.fetch.deletedWithCopyID) {
		if p.hasPlainID(id, nowMs) {
			p.plainIDs[id] = min(p.plainIDs[id], nowMs+rememberDeletedMs)
		}
	}
	for _, id := range c.fetch.deletedWithCopyID {
		p.otherIDs[id] = min(p.otherIDs[id], nowMs+rememberDeletedMs)
	}

	for _, release := range c.fetch.releases {
		for _, m := range p.messages {
			if m.isDeferred() && m.seq <= release.throughSeq && m.group == release.group {
				m.visibleMs = nowMs                        // it joins the queue now
				m.delayEndsMs = m.sentMs + release.delayMs // but stays hidden there until its ordinary delay ends
			}
		}
		p.releaseDue(nowMs)
	}

	for i := range c.fetch.messages {
		if err := p.importMessage(nowMs, c, i); err != nil {
			return err
		}
	}
	for i, id := range c.fetch.queriedIDs {
		result := c.results[len(c.fetch.messages)+i]
		if result.id != id || result.duplicate != p.remembers(id, nowMs) {
			return fmt.Errorf("the query about message %s returned %s, stored: %v", id, result.id, result.duplicate)
		}
	}
	return nil
}

// importMessage stores the i-th message of a "fetch" command. It stores nothing if the message was imported before, or
// if the producer also sent it directly to this queue. In both cases, result.duplicate must be set.
func (p *naivePartition) importMessage(nowMs int64, c *appliedCommand, i int) error {
	m := c.fetch.messages[i]
	copyID := c.fetch.copyIDs[i]
	result := c.results[i]
	importedBefore := p.hasPlainID(m.id, nowMs) || p.remembers(copyID, nowMs)
	isDuplicate := importedBefore || p.sentHere(m)
	if result.id != m.id || result.duplicate != isDuplicate {
		return fmt.Errorf("fetched message %s returned %s, stored before: %v", m.id, result.id, result.duplicate)
	}
	// If the producer also sent m directly to this queue, that second message is m's twin. A twin that is still deferred
	// is released now, and takes the place of m. Older versions, which send no copy ID, do not release it.
	twin := p.deferredTwin(m)
	if !importedBefore && copyID != "" && twin != nil {
		twin.visibleMs = nowMs
		p.releaseDue(nowMs)
	}

	if !result.duplicate {
		p.lastSeq++
		m.seq = p.lastSeq
		if result.seq != m.seq {
			return fmt.Errorf("fetched message %s was stored as %d, must be %d", m.id, result.seq, m.seq)
		}
		origin := messageOrigin{sentMs: m.sentToSourceMs, source: c.fetch.deadLetterOf[i]}
		p.add(nowMs, &naiveMsg{appliedMsg: m, sentMs: nowMs, visibleMs: nowMs, origin: origin})
		if p.exactlyOnce() && m.dedup != "" {
			// The import counts as a send for deduplication, and replaces any send with the same ID in p.recentSends. Its
			// deduplication interval starts with the send to the source.
			startMs := min(m.sentToSourceMs, nowMs)
			send := naiveSend{group: m.group, dedup: m.dedup, id: m.id, seq: m.seq, atMs: startMs, fetched: true}
			send.perGroup = p.dedupsPerGroup()
			p.recentSends = slices.DeleteFunc(p.recentSends, func(a naiveSend) bool { return p.sameDedupID(&a, m) })
			p.recentSends = append(p.recentSends, send)
			p.advanceTime(nowMs) // removes the send again if its interval is already over
		}
	}

	p.rememberImport(nowMs, m.id, copyID)
	return nil
}

// rememberImport records the IDs of an imported message. If it has a copy ID, both IDs go into p.otherIDs. In
// p.plainIDs, its MessageID would make different messages with the same MessageID look like duplicates. But if
// p.plainIDs has that MessageID already, the message is treated as plain.
func (p *naivePartition) rememberImport(nowMs int64, id, copyID string) {
	if copyID != "" && !p.hasPlainID(id, nowMs) {
		p.otherIDs[id] = nowMs + rememberUndeletedMs
		p.otherIDs[copyID] = nowMs + rememberUndeletedMs
		return
	}
	p.plainIDs[id] = nowMs + rememberUndeletedMs
	delete(p.otherIDs, id)
}

// hasPlainID reports whether a plain message with this MessageID came from the current source.
func (p *naivePartition) hasPlainID(id string, nowMs int64) bool { return p.plainIDs[id] > nowMs }

// remembers reports whether either table has id, which is a MessageID or a copy ID.
func (p *naivePartition) remembers(id string, nowMs int64) bool {
	return p.hasPlainID(id, nowMs) || p.otherIDs[id] > nowMs
}

// sameDedupID reports whether m has the same deduplication ID as the accepted send a. If the queue deduplicates per
// group, or did so at that send, the groups must match too.
func (p *naivePartition) sameDedupID(a *naiveSend, m appliedMsg) bool {
	if (p.dedupsPerGroup() || a.perGroup) && a.group != m.group {
		return false
	}
	return a.dedup == m.dedup
}

// dedupsPerGroup reports whether the scope is the message group now. Until a change takes effect, the other holds.
func (p *naivePartition) dedupsPerGroup() bool {
	if p.timeMs < p.scopeFromMs {
		return p.fifo && !p.perGroup
	}
	return p.fifo && p.perGroup
}

// sentHere reports whether the producer also sent the source's message m directly to this queue, at about the same
// time.
func (p *naivePartition) sentHere(m appliedMsg) bool {
	if !p.exactlyOnce() || m.dedup == "" {
		return false
	}
	isTwin := func(a naiveSend) bool { return !a.fetched && p.sameDedupID(&a, m) && sentNear(m, a.atMs) }
	return slices.ContainsFunc(p.recentSends, isTwin) || p.deferredTwin(m) != nil
}

// deferredTwin gets a message m from the source. If the producer also sent it directly to this queue, and that second
// message is still deferred, deferredTwin returns the second message. Otherwise it returns nil.
func (p *naivePartition) deferredTwin(m appliedMsg) *naiveMsg {
	for _, w := range p.messages {
		deferred := p.fifo && w.isDeferred()
		if deferred && sentNear(m, w.sentMs) && w.group == m.group && w.dedup == m.dedup {
			return w
		}
	}
	return nil
}

// sentNear reports whether m was sent to the source less than one deduplication interval before or after atMs.
func sentNear(m appliedMsg, atMs int64) bool {
	return max(atMs-m.sentToSourceMs, m.sentToSourceMs-atMs) < naiveDedupMs
}
