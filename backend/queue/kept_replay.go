package queue

import "chasqui/node/msgpack"

// A take (inspect_take.go) with the states OnlyDeleted acts on kept messages (kept.go). TakeDelete erases them, and
// TakeMove replays them: one command removes a message from its segment and begins its move (move.go), normally to the
// queue itself. So a repeated take finds nothing, and no message is replayed twice. The move bypasses deduplication,
// and finds the partition of a FIFO message group even after a split.

// executeTakeKept handles a KindTake of kept messages.
func (p *partition) executeTakeKept(take *Take) *Result {
	found := make([]*message, len(take.Messages))
	for i := range take.Messages {
		m, wellFormed := p.findKept(&take.Messages[i])
		if !wellFormed || take.Action == TakeDeadLetter {
			return &Result{Code: BadCommand}
		}
		found[i] = m
	}

	result := &Result{Codes: make([]Code, len(take.Messages))}
	for i, m := range found {
		chosen := &take.Messages[i]
		if m == nil {
			result.Codes[i] = NotInFlight
			continue
		}
		p.removeKept(chosen, m)
		if take.Action == TakeDelete {
			p.releaseBody(m)
		} else {
			result.MovesStarted = append(result.MovesStarted, p.startReplay(m, chosen))
		}
	}
	return result
}

// findKept returns a chosen message if it is still kept, and otherwise nil. An offset never names another message, so
// the leader's copy cannot be outdated. wellFormed is false if the command is malformed.
func (p *partition) findKept(chosen *Chosen) (found *message, wellFormed bool) {
	if p.kept == nil || chosen.spilled == nil || chosen.Seq&keptSeqBit == 0 {
		return nil, true
	}
	r := msgpack.NewReader(chosen.spilled.record)
	m := p.decodeRecord(&r)
	if r.Finish() != nil || m.seq != chosen.Seq || !m.trail.IsDeleted() {
		return nil, false
	}
	offset := int64(chosen.Seq &^ keptSeqBit)
	seg, ok := p.kept.segmentAt(offset)
	isRemoved := !ok || seg.removed.has(int(offset-p.kept.offsetOf(&seg)))
	isOther := chosen.MessageID != [16]byte{} && chosen.MessageID != m.content.MessageID
	if isRemoved || isOther || p.bodyGivenUp(&m) || m.trail.Deletion.AtMs <= p.keptHorizonAt(p.clockMs) {
		return nil, true
	}
	return &m, true
}

// removeKept removes m, the result of findKept, from its segment. The caller becomes the owner of its reference to a
// body segment.
func (p *partition) removeKept(chosen *Chosen, m *message) {
	k := p.kept
	offset := int64(chosen.Seq &^ keptSeqBit)
	if offset >= k.closedEnd { // only closed segments have a bitmap
		p.closeKept()
	}
	seg, _ := k.segmentAt(offset)
	record := spilledRecord{index: int(offset - k.offsetOf(&seg)), bytes: chosen.spilled.bytes, body: m.content.evicted}
	p.removeRecord(&k.segmentList, &seg, record)
	if seg.messages == 0 {
		p.removeSegment(&k.segmentList, &seg)
	}
}

// startReplay makes a kept message resident under a new sequence number, and begins its move. It keeps its Deletion
// until the move ends, so that a cancelled move can keep it again.
func (p *partition) startReplay(kept *message, chosen *Chosen) StartedMove {
	p.kept.replayedMs = p.clockMs
	c := *kept.content
	c.setFromLog(logIdentity{})
	c.history = &history{sentMs: kept.reportedSentMs()}
	returnsHere := chosen.Target == Target{Account: p.settings.Account, Name: p.settings.Name}
	if source := kept.content.sourceARN(); source != "" && returnsHere {
		// It is a dead letter again, so that it can be redriven. The retention of a dead letter counts from its send.
		c.history = &history{sentMs: p.clockMs, receives: kept.earlierReceives(), sourceARN: source}
	}
	m := p.newMessage(&c, noDelay)
	m.trail = kept.trail
	p.put(&m)
	taken := &takenMove{replacement: chosen.Replacement.clone()}
	p.startMove(m, move{number: p.lastMove + 1, target: chosen.Target, taken: taken})
	return StartedMove{Number: p.lastMove, Seq: m.seq, MessageID: m.content.MessageID}
}

// finishReplay ends the move of a replayed message. It does not count as moved out, because it has left the queue
// before.
func (p *partition) finishReplay(m message, cancelled bool) {
	if !cancelled {
		p.remove(m)
		return
	}
	p.removeResident(m)
	m.moveNumber = 0
	p.keep(m)
}

// describeReplay adds to moved what a replayed message keeps: the time of its send, and the rest of its delay.
func (m *message) describeReplay(moved *Moved, nowMs int64) {
	moved.SentMs = m.originalSentMs()
	moved.Receives = m.earlierReceives()
	moved.SourceARN = m.content.sourceARN()
	moved.DelayMs = min(max(0, m.trail.Deletion.DueMs-nowMs), LongDelayMsMax)
	moved.Trail = &Trail{Replayed: true}
	if moved.SourceARN != "" {
		moved.Trail.Cause = m.trail.Cause
	}
}

// IsReplay reports whether a transfer from one partition to another replays the message. Trail.Replayed alone does not
// tell, because it stays set when the message later becomes a dead letter, is redriven or is restored.
func (m *Moved) IsReplay(from, to PartitionID) bool {
	if !m.Trail.Value().Replayed || from.FromBackup() {
		return false
	}
	if m.SourceARN != "" { // a replayed dead letter keeps its source only if it returns to the dead-letter queue
		return from.Queue == to.Queue
	}
	return m.SentMs != 0 // a redriven message has lost its time
}
