package queue

import "chasqui/node/msgpack"

// This file writes the kept messages of a partition (kept.go) to snapshots and backups, and reads them from there.

// write adds the list to a snapshot, unless it is nil. If onDisk is true, the closed segments are only referred to.
func (k *keptList) write(out *chunkWriter, onDisk bool) {
	if k == nil {
		return
	}
	out.encode(recordKept, 3, func(w *msgpack.Writer) {
		w.Int64(k.closedEnd)
		w.Int64(k.horizonMs)
		w.Int64(k.erasedUntilMs)
	})
	for seg := range k.ascend {
		out.encode(recordKeptOffset, 1, func(w *msgpack.Writer) { w.Int64(k.offsetOf(&seg)) })
		seg.write(out, onDisk && !seg.isActive())
	}
}

// readKept reads the record that precedes the segments of the current partition's kept messages.
func (rs *restorer) readKept(r *msgpack.Reader) {
	k := newKeptList(noHorizon)
	k.closedEnd = r.Int64()
	k.horizonMs = r.Int64()
	k.erasedUntilMs = r.Int64()
	if rs.partition.kept != nil || k.closedEnd < 1 || k.closedEnd >= keptPositionBit {
		r.Fail("kept messages twice, or up to offset %d", k.closedEnd)
		return
	}
	rs.partition.kept = k
	rs.state.trackWork(rs.partition.id)
}

// restoreKeptSegment adds the next segment of a snapshot, whose first record has the given offset. It returns false if
// the snapshot is invalid.
func (k *keptList) restoreKeptSegment(seg segment, offset int64) bool {
	if k == nil || k.active.messages > 0 || seg.messages == 0 {
		return false
	}
	if seg.isActive() {
		k.active = seg
		k.addToTotals(&seg)
		return offset == k.closedEnd
	}
	last, _ := k.closed.Max()
	seg.position = keptPositionBit | offset
	k.insert(seg)
	return offset > 0 && seg.position > last.position && offset+int64(seg.recordCount()) <= k.closedEnd
}

// KeptCursor is where Capture.Read begins to return the kept messages of a partition, each with a Deletion in its
// trail. The parts that begin at the zero cursor have none of them.
func KeptCursor() CaptureCursor { return CaptureCursor{Spilled: true, At: keptPositionBit} }

// readKept fills part with the first segment of kept messages whose position is at least from, and sets part.Next.
func (p *partitionState) readKept(scratch *partition, part *CapturedPart, from int64, readRecords RecordReader) error {
	k := p.kept
	if k.list() == nil {
		return nil
	}
	scratch.kept = k
	seg := k.active
	if closed, ok := k.closed.FirstFrom(segment{position: from}); ok {
		seg = closed
		part.Next = &CaptureCursor{Spilled: true, At: closed.position + 1}
	}
	records := seg.records
	if records == nil && seg.messages > 0 {
		var err error
		records, err = readRecords(new(seg.export(p.id)))
		if err != nil {
			return err
		}
	}
	if len(records) == 0 {
		part.Lost = seg.messages
	}
	return scratch.eachKept(&seg, records, scratch.clockMs, func(_ int, m *message) {
		captured := PendingMove{Partition: p.id, Moved: m.toMovedWithHistory()}
		part.Messages = append(part.Messages, captured)
	})
}

// keepRestored keeps a message from a backup again.
func (p *partition) keepRestored(m *Moved) {
	c := &storedContent{}
	c.set(&m.Content, m.SenderID)
	c.history = &history{sentMs: m.SentMs, receives: m.Receives, sourceARN: m.SourceARN}
	deletion := m.Trail.Deletion
	p.keep(message{seq: deletion.Seq, sentMs: deletion.EnqueuedMs, content: c, trail: m.Trail})
}
