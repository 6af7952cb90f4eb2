package slot

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/replication"
)

// When the state machine spills messages, it closes a segment: an immutable batch whose encoded bytes, the records, are
// still in memory. Each replica writes its closed segments to its own disk (package segmentstore), and then frees that
// memory. It deletes a segment when the messages are consumed. Six rules ensure that no acknowledged message is lost:
//
//  1. An acknowledgement has its usual meaning: the Raft entry is on the disks of a quorum.
//  2. A snapshot contains only references to segments. It is complete only when each of them is on this host's disk,
//     unless the state has dropped that segment since.
//  3. The Raft log keeps all entries after the oldest snapshot that is kept.
//  4. A segment is deleted when the state no longer refers to it, and the entry that removed it is durable here. By
//     then each of its messages is gone, or has been reloaded through the log. Older snapshots may still refer to it.
//     That is harmless: applying an entry never reads a stored segment, so a replay reaches the removing entry without
//     it.
//  5. A replica installs a snapshot only when it has every segment that the leader refers to (spill_install.go). Until
//     then it keeps its own state, which may be the second copy of an acknowledged message.
//  6. No segment is used unless its checksum is right, whether it comes from the disk or from a peer.
//
// So a replica discards the Raft entry of a message only when a snapshot or a stored segment has the message, or the
// message is gone.
//
// There are two exceptions. If no reachable host has a segment, spill_incomplete.go relaxes rules 2 and 5. If the disk
// cannot hold both the old and the new state, spill_dropped.go relaxes rules 4 and 5.

const (
	// storeBatchBytes is about how many bytes of segments share one fsync.
	storeBatchBytes = 3 << 20
	// storeLinger is the pause after an fsync, so that several segments can share the next one. Their messages are safe
	// in the Raft log meanwhile.
	storeLinger = 25 * time.Millisecond
	// storeWaitMax is how long a Raft entry may wait for segments to be written. It polls every storePoll.
	storeWaitMax = time.Minute
	storePoll    = 2 * time.Millisecond
	// sweepInterval is how often the disk space of obsolete segments is freed.
	sweepInterval = 10 * time.Second
	// repackPause is the pause between the repacks of two files. New segments are written meanwhile.
	repackPause = 50 * time.Millisecond
)

// storeSegments writes closed segments to disk, and periodically frees the space of obsolete ones, until ctx ends.
func (s *Slot) storeSegments(ctx context.Context) {
	timer := s.host.Clock.NewTimer(node.UntilAligned(s.host.Clock, sweepInterval))
	defer timer.Stop()
	var sweptAt time.Time
	repacking := false // if true, the timer fires every repackPause, which is too often for a sweep
	for {
		select {
		case <-s.storeWake:
			s.storeClosed(ctx)
		case <-s.sweepWake:
			sweptAt = time.Time{}
			timer.Reset(0)
		case <-timer.C():
			if !repacking || node.Since(s.host.Clock, sweptAt) >= sweepInterval {
				s.sweep()
				sweptAt = s.host.Clock.Now()
			}
			repacking = s.repackFile()
			if repacking {
				timer.Reset(repackPause)
			} else {
				timer.Reset(node.UntilAligned(s.host.Clock, sweepInterval))
			}
		case <-ctx.Done():
			return
		}
	}
}

// storeClosed writes closed segments and frees their memory, until there are no more.
func (s *Slot) storeClosed(ctx context.Context) {
	for {
		s.mu.Lock()
		s.storingBytes.Store(s.state.ClosedSegmentBytes())
		s.closedBytes.Store(0)
		segments := s.state.TakeClosedSegments()
		s.mu.Unlock()
		if len(segments) == 0 {
			return
		}
		for len(segments) > 0 {
			n := 0
			for bytes := 0; n < len(segments) && bytes < storeBatchBytes; n++ {
				bytes += segments[n].Size
			}
			batch := slices.Clone(segments[:n])
			clear(segments[:n]) // so that the garbage collector can free their records once they are written
			segments = segments[n:]
			if !s.putWithRetry(ctx, batch) {
				return
			}
			s.releaseRecords(batch)
		}
		s.linger(ctx)
	}
}

// putWithRetry writes a batch of closed segments. While that fails, for example on a full disk, they stay in memory. It
// returns false if ctx ends first.
func (s *Slot) putWithRetry(ctx context.Context, batch []queue.Segment) (written bool) {
	for {
		err := s.put(s.stillToWrite(batch))
		if err == nil {
			s.storeStalled.Store(false)
			return true
		}
		if !errors.Is(err, node.ErrDiskFull) {
			s.host.Log.Error("messages cannot be stored and stay in memory; trying again", "slot", s.number, "error", err)
		}
		s.storeStalled.Store(true)
		s.sweep() // this and the repack may free disk space
		s.repackFile()
		if node.Wait(ctx, s.host.Clock, failedInterval) != nil {
			return false
		}
	}
}

// stillToWrite returns a copy of segments without those that were reloaded or deleted since they were closed. These
// need not be written.
func (s *Slot) stillToWrite(segments []queue.Segment) []queue.Segment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(segments), func(segment queue.Segment) bool {
		return !s.state.HoldsRecords(&segment)
	})
}

// put writes segments durably. It returns node.ErrDiskFull if the remaining disk space is reserved for the Raft log.
// Segments that are already on disk, as after a replay of the log, are skipped and need no space.
func (s *Slot) put(segments []queue.Segment) error {
	segments = slices.DeleteFunc(slices.Clone(segments), s.store.Complete)
	if len(segments) == 0 {
		return nil
	}
	if s.replicas.Space().State == replication.SpaceFull {
		return node.ErrDiskFull
	}
	return s.store.Put(segments)
}

// releaseRecords frees the memory of segments that have been written.
func (s *Slot) releaseRecords(written []queue.Segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range written {
		s.storingBytes.Add(-int64(written[i].Size))
		s.state.ReleaseRecords(&written[i])
		s.unmeasuredBytes += int64(written[i].Size) // a change of memory that the budget does not know yet
	}
	s.sizeStale = true
	if s.unmeasuredBytes >= s.limits.Budget.Step() {
		s.computeSize()
	}
}

// linger waits for storeLinger. It returns earlier if a full batch of segments is waiting, or if memory is short.
func (s *Slot) linger(ctx context.Context) {
	timer := s.host.Clock.NewTimer(storeLinger)
	defer timer.Stop()
	for s.closedBytes.Load() < storeBatchBytes && !s.limits.Budget.Load().Short() {
		select {
		case <-s.storeWake:
		case <-timer.C():
			return
		case <-ctx.Done():
			return
		}
	}
}

// Segments that wait for a slow disk take memory. Three kinds of backpressure bound it: the leader postpones optional
// work (HasWriteBacklog), a replica pauses before it applies an entry (awaitStore), and a follower rejects new entries
// (checkWriteBacklog).

// unwrittenBytes returns the size of this slot's segments that wait for the disk. closedBytes counts those that
// storeClosed has not taken from the state yet. storingBytes counts those that it has taken and is writing.
func (s *Slot) unwrittenBytes() int64 { return s.closedBytes.Load() + s.storingBytes.Load() }

// hasSeveralBatches reports whether this slot has more segments to write than share one fsync.
func (s *Slot) hasSeveralBatches() bool { return s.unwrittenBytes() > storeBatchBytes }

// HasWriteBacklog reports whether so many segments wait for the disk that spills and incoming migrations should be
// postponed. The host has a limit for unwritten segments, at which its followers reject entries. HasWriteBacklog
// becomes true well below that limit, in two cases. Either this slot alone takes a quarter of the limit. Or all slots
// together take half of it, and this slot has more than one batch to write.
func (s *Slot) HasWriteBacklog() bool {
	limit := s.limits.Budget.Load().UnwrittenMax() // for all slots of the host together
	if s.unwrittenBytes() > limit/4 {
		return true
	}
	return s.hasSeveralBatches() && s.limits.Budget.Unwritten() > limit/2
}

// awaitStore is called before a Raft entry is applied. A host that replays its log, or gets a burst of sends, closes
// segments faster than it can write them. So if too many segments wait for the disk, awaitStore blocks until some are
// written.
//
// It does not block if the writes are stalled. Only deletes can then free memory, and these are in further entries.
func (s *Slot) awaitStore() {
	storingBefore := s.storingBytes.Load()
	for range storeWaitMax / storePoll {
		if !s.mustWaitForDisk() {
			return
		}
		// storingBytes changes when a batch has been written, or when the next segments are taken up.
		madeProgress := s.storingBytes.Load() != storingBefore
		if madeProgress || s.storeStalled.Load() {
			return
		}
		if node.Wait(s.tasks.Context(), s.host.Clock, storePoll) != nil {
			return
		}
	}
	s.storeStalled.Store(true) // storeWaitMax has passed, so the next entries do not wait
}

// mustWaitForDisk reports whether Raft entries should wait for the disk. They should if this slot has more than one
// batch to write, and the host as a whole has many unwritten segments or is far above its memory limit.
func (s *Slot) mustWaitForDisk() bool {
	hostBudget := s.limits.Budget
	return s.hasSeveralBatches() && (hostBudget.Unwritten() > budget.WaitingBytes || hostBudget.Load().Overdrawn())
}

// checkWriteBacklog returns an error if too many segments of the host wait for the disk, and this slot has more than
// one batch of them. The replica then accepts no more entries from its leader. Otherwise a host with a slow or full
// disk would run out of memory.
func (s *Slot) checkWriteBacklog() error {
	waiting := s.limits.Budget.Unwritten()
	if waiting > s.limits.Budget.Load().UnwrittenMax() && s.hasSeveralBatches() {
		return fmt.Errorf("%d MiB of messages are waiting to be written to this host's disk", waiting>>20)
	}
	return nil
}

// SweepSoon frees the disk space of obsolete segments without waiting for the periodic sweep. It does not block.
func (s *Slot) SweepSoon() { signal(s.sweepWake) }

// sweep frees the disk space of the segments that are no longer needed.
func (s *Slot) sweep() {
	s.expireCaptures()    // a capture is a copy of the state that a backup reads
	if !s.hasCaptures() { // their segments stay on disk until the backup ends
		swept := s.budgetSource.BeginSweep()
		defer swept()
	}
	if s.store.IsEmpty() {
		return
	}
	signal(s.backlog.repackWake) // a periodic check for segments in which few bodies are still in use
	if err := s.store.Sweep(s.segmentsToKeep); err != nil {
		s.host.Log.Warn("the space of old messages could not be freed; trying again later", "slot", s.number, "error", err)
	}
}

func (s *Slot) hasCaptures() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for range s.captures.All() {
		return true
	}
	return false
}

// segmentsVersion identifies the segments of the state and those in the store. Sweeps and repairs visit all segments,
// and skip that while the version stays the same. The zero value equals no version of a slot.
type segmentsVersion struct {
	known        bool
	state, store uint64
}

// currentSegmentsVersion must be called before the segments are listed. The caller holds mu.
func (s *Slot) currentSegmentsVersion() segmentsVersion {
	return segmentsVersion{known: true, state: s.state.SegmentsDigest(), store: s.store.Version()}
}

// missingSegments returns the segments of the state that are neither in memory nor intact on this host's disk.
func (s *Slot) missingSegments() (missing []queue.Segment) {
	s.mu.Lock()
	version := s.currentSegmentsVersion()
	var segments queue.SegmentLists
	if version != s.completeAt {
		segments = s.state.Segments()
	}
	s.mu.Unlock()

	for segment := range segments.All() {
		if s.isMissing(&segment) {
			missing = append(missing, segment)
		}
	}
	if len(missing) == 0 {
		s.mu.Lock()
		s.completeAt = version
		s.mu.Unlock()
	}
	return missing
}

// segmentsToKeep returns the segments that a sweep must not delete, or nil if they are the same as in the last sweep.
// After an error, the sweep deletes nothing.
func (s *Slot) segmentsToKeep() (iter.Seq[queue.Segment], error) {
	// Prefetched segments are those that were copied from peers for a snapshot that is not installed yet. The install
	// turns them into segments of the state. So they must be listed before the state's segments. In the other order, an
	// install between the two calls would leave them out of both lists.
	prefetched := s.prefetchedToKeep()
	needed, version, changed := s.neededOnDisk(len(prefetched) > 0)
	if !changed {
		return nil, nil
	}
	if err := s.replica.Flush(); err != nil { // rule 4: the entries that removed all other segments must be durable
		return nil, err
	}
	s.sweptAt = version
	return func(yield func(queue.Segment) bool) {
		for _, segment := range prefetched {
			if !yield(segment) {
				return
			}
		}
		needed.All()(yield)
	}, nil
}

// neededOnDisk returns the segments to which the state, or the capture of a running backup, refers. It lists none if
// nothing has changed since the last sweep. A version covers neither captures nor prefetched segments, so it is unknown
// while there are any.
func (s *Slot) neededOnDisk(hasPrefetched bool) (segments queue.SegmentLists, version segmentsVersion, changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	version = s.currentSegmentsVersion()
	version.known = !hasPrefetched
	for captured := range s.captures.All() {
		segments = append(segments, captured.state.Segments()...)
		version.known = false
	}
	if version.known && version == s.sweptAt {
		return nil, version, false
	}
	return append(segments, s.state.Segments()...), version, true
}

// repackFile rewrites one file without its obsolete segments, if these take more disk space than the budget allows. It
// reports whether another call may free more.
func (s *Slot) repackFile() (again bool) {
	hostBudget := s.limits.Budget
	if wasted := s.store.Wasted(); wasted == 0 || wasted <= hostBudget.Plan().WasteMax() {
		return false
	}
	if hostBudget.Repacking.Swap(true) { // another slot of this host is repacking
		return true
	}
	defer hostBudget.Repacking.Store(false)

	// RemoveGarbage removes a file whose table of contents is destroyed. Such a file may still contain messages, so it is
	// removed only if peers can replace it. Two facts are the evidence for that: some segments have arrived from peers,
	// and no segment is known to be unreadable on all hosts.
	var freed bool
	var err error
	peersSupplyAll := s.segmentsFromPeers.Load() > 0 && s.unreadableMessages.Load() == 0
	if peersSupplyAll {
		freed, err = s.store.RemoveGarbage()
	}
	if !freed && err == nil {
		freed, err = s.store.Repack(s.replicas.Space().Free / 2) // the temporary copy may take half of the free space
	}
	if err != nil {
		s.host.Log.Warn("the space of old messages could not be freed; trying again later", "slot", s.number, "error", err)
	}
	return freed
}

// stateSegments returns the closed segments of the current state.
func (s *Slot) stateSegments() queue.SegmentLists {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Segments()
}

// recordsOf returns the records of a segment from this host's memory or disk. It does not ask peers.
func (s *Slot) recordsOf(segment *queue.Segment) ([]byte, error) {
	isActive := segment.ID.Number == 0 // it is not closed yet, and so is never on disk
	if segment.Records != nil || isActive {
		return segment.Records, nil
	}
	return s.store.Get(segment)
}

// snapshot is a replication.Snapshot that refers to segments in store.
type snapshot struct {
	*queue.Snapshot
	store *segmentstore.Store
}

// Store writes the segments that were still in memory when the snapshot was taken, as rule 2 demands.
func (s snapshot) Store() error {
	var segments []queue.Segment
	for segment := range s.Segments().All() {
		if segment.Records != nil {
			segments = append(segments, segment)
		}
	}
	if err := s.store.Put(segments); err != nil {
		return fmt.Errorf("store the messages that a snapshot refers to: %w", err)
	}
	return nil
}
