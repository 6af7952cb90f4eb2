package queue

import "slices"

// A FIFO queue can have a source: a FIFO queue in another system, whose messages it imports (source.go). Producers may
// already send here while their earlier messages are still at the source. To keep the order, each message that is sent
// here waits until all older messages of its group have been imported.
//
// A frontend uses markers to find out when the older messages have all been imported. It looks for the groups with
// waiting messages, and sends a marker message to each of these groups at the source. The source delivers the marker
// only after all older messages of the group. When the marker comes back, the frontend releases the messages that had
// arrived here before it sent the marker. For example, in one group:
//
//  1. Messages a and b are at the source. Message c is sent here, and waits.
//  2. The frontend sends a marker to the source. The marker covers c.
//  3. Message d is sent here, and waits.
//  4. The frontend fetches a, b and the marker, and releases c.
//  5. Consumers get a, b and c. Message d waits for the next marker.
//
// Waiting messages are deferred, like messages with long delays (delay.go). They get their final sequence numbers, and
// their retention begins, when they are released. Removing the source from the queue's settings releases them all.

// SourceWaitMs is the delay of each message that is sent to a FIFO queue with a source. A marker usually ends the delay
// early. After the whole delay, all older messages have expired at the source.
const SourceWaitMs = RetentionMsMax + DelayMsMax

// ReleasedGroup identifies the waiting messages of a group that a marker has released.
type ReleasedGroup struct {
	Group string
	// Through is the sequence number of the last message of the group that had arrived before the marker was sent.
	Through uint64
}

// waitsForSource reports whether m waits for the queue's source. A FIFO queue has no other deferred messages.
func (p *partitionState) waitsForSource(m *message) bool { return p.settings.FIFO && m.deferred() }

// sourceWaiters indexes the messages that wait for the queue's source. It is empty on nearly all queues.
type sourceWaiters struct {
	count int
	// memory estimates the memory of the messages. Their bodies never move to disk.
	memory int64
	// groups has their sequence numbers by message group, in order.
	groups map[string][]uint64
	// ids has their sequence numbers by message group and deduplication ID. The key always includes the group, because the
	// queue's deduplication scope can change.
	ids map[dedupKey][]uint64
}

func (w *sourceWaiters) add(m *message) {
	if w.groups == nil {
		w.groups = map[string][]uint64{}
		w.ids = map[dedupKey][]uint64{}
	}
	w.count++
	w.memory += messageCost.memory + int64(m.content.size())
	key := dedupKey{group: m.content.Group, id: m.content.DedupID}
	w.groups[key.group] = append(w.groups[key.group], m.seq)
	w.ids[key] = append(w.ids[key], m.seq)
}

func (w *sourceWaiters) remove(m *message) {
	w.count--
	w.memory -= messageCost.memory + int64(m.content.size())
	removeSeq(w.groups, m.content.Group, m.seq)
	removeSeq(w.ids, dedupKey{group: m.content.Group, id: m.content.DedupID}, m.seq)
}

// removeSeq removes seq from the list from[key], and deletes the key if the list is then empty. seq is nearly always
// the first element.
func removeSeq[K comparable](from map[K][]uint64, key K, seq uint64) {
	seqs := from[key]
	if at := slices.Index(seqs, seq); at == 0 {
		seqs = seqs[1:]
	} else {
		seqs = slices.Delete(seqs, at, at+1)
	}
	from[key] = seqs
	if len(seqs) == 0 {
		delete(from, key)
	}
}

// NeedsFetch reports whether messages of partition id wait for its source, while less than one batch of other messages
// is left for consumers.
func (s *State) NeedsFetch(id PartitionID) bool {
	p := s.partition(id)
	if p == nil || p.sourceWaiters.count <= 0 {
		return false
	}
	others := p.messages.Len() - p.sourceWaiters.count + p.spilledVisible()
	return others < BatchMax
}

// releaseGroup releases the waiting messages that a marker covers, in their order. delayMs is the queue's delay.
func (p *partition) releaseGroup(released *ReleasedGroup, delayMs int64) {
	for {
		seqs := p.sourceWaiters.groups[released.Group]
		if len(seqs) == 0 || seqs[0] > released.Through {
			return
		}
		p.releaseWaiter(p.mustGet(seqs[0]), delayMs)
	}
}

// releaseWaiter ends the wait of message m. It stays delayed until delayMs after its send.
func (p *partition) releaseWaiter(m message, delayMs int64) {
	p.unhide(m.timeKey(), m.content.Group)
	p.releaseDeferred(m, delayMs)
}

// releaseMax bounds the messages that one command releases after the source has been removed, because other commands
// wait meanwhile. Until all messages of a group are released, new messages of that group wait behind them.
const releaseMax = 1000

// hasWaitersToRelease reports whether messages still wait although the source has been removed.
func (p *partition) hasWaitersToRelease() bool {
	return len(p.sourceWaiters.groups) > 0 && !p.settings.HasSource
}

// releaseSourceWaiters releases the next batch of waiting messages if the source has been removed.
func (p *partition) releaseSourceWaiters() {
	if !p.hasWaitersToRelease() {
		return
	}
	// The waiting messages are deferred, so their sequence numbers have deferredSeqBit, and they sort last.
	var next []message
	p.messages.AscendGreaterOrEqual(message{seq: deferredSeqBit}, func(m message) bool {
		next = append(next, m)
		return len(next) < releaseMax
	})

	delayMs := p.settings.DelayMs
	if p.old.waitersSkipQueueDelay {
		delayMs = 0
	}
	for _, m := range next {
		p.releaseWaiter(m, delayMs)
	}
}

// isDuplicateOfLocal reports whether the fetched message m was also sent directly to this queue, as a local message.
// That happens if a producer got no response from the source, switched to chasqui, and retried.
//
// The two messages are duplicates if they have the same deduplication ID, and were sent within the deduplication
// interval of each other. The time of the import does not count: a backlog is imported within minutes, so messages that
// were sent hours apart would look like duplicates.
func (p *partition) isDuplicateOfLocal(m *Fetched) bool {
	if !p.settings.exactlyOnce() || m.DedupID == "" {
		return false
	}
	// Only the commands of older releases lack copy IDs. They must keep their old effect.
	fromOlderRelease := !m.hasCopyID()
	withinInterval := func(sentMs int64) bool { return max(sentMs-m.SentMs, m.SentMs-sentMs) < DedupMs }
	for _, id := range []string{m.DedupID, m.PlaintextDedupID} { // the ID with and without encryption
		for _, seq := range p.sourceWaiters.ids[dedupKey{group: m.Group, id: id}] {
			if waiter := p.mustGet(seq); withinInterval(waiter.sentMs) {
				// The local message takes the place of m. Release it now, because the producer's next message may follow m at the
				// source. Older waiting messages of the group keep waiting. They are from other producers, which may still have
				// older messages at the source.
				if !fromOlderRelease {
					p.releaseWaiter(waiter, noDelay)
				}
				return true
			}
		}

		// The local message may have been released already. Then the deduplication table has it.
		sent, ok := p.findOriginal(&m.Send, id)
		if !ok || !withinInterval(sent.sentMs) {
			continue
		}
		// That table has fetched messages too, which are not local. Older releases recognised them only if they were known by
		// their message IDs alone (source_ids.go).
		var wasFetched bool
		if fromOlderRelease {
			wasFetched = p.sourceIDs.knownByMessageID(sent.messageID)
		} else {
			wasFetched = p.sourceIDs.has(sent.messageID)
		}
		if !wasFetched {
			return true
		}
	}
	return false
}
