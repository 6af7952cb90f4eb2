package segmentkeeper

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/replication"
)

// This file writes the segments that the state machine has closed, and then frees their memory.

const (
	// storeBatchBytes is about how many bytes of segments share one fsync.
	storeBatchBytes = 3 << 20
	// storeLinger is the pause after an fsync, so that several segments can share the next one. Their messages are safe
	// in the Raft log meanwhile.
	storeLinger = 25 * time.Millisecond
	// storeWaitMax is how long a Raft entry may wait for segments to be written. It polls every storePoll.
	storeWaitMax = time.Minute
	storePoll    = 2 * time.Millisecond
)

// storeSegments writes closed segments to disk, and periodically frees the space of obsolete ones, until ctx ends.
func (k *Keeper) storeSegments(ctx context.Context) {
	timer := k.host.Clock.NewTimer(node.UntilAligned(k.host.Clock, sweepInterval))
	defer timer.Stop()
	var sweptAt time.Time
	repacking := false // if true, the timer fires every repackPause, which is too often for a sweep
	for {
		select {
		case <-k.storeWake:
			k.storeClosed(ctx)
		case <-k.sweepWake:
			sweptAt = time.Time{}
			timer.Reset(0)
		case <-timer.C():
			if !repacking || node.Since(k.host.Clock, sweptAt) >= sweepInterval {
				k.sweep()
				sweptAt = k.host.Clock.Now()
			}
			repacking = k.repackFile()
			if repacking {
				timer.Reset(repackPause)
			} else {
				timer.Reset(node.UntilAligned(k.host.Clock, sweepInterval))
			}
		case <-ctx.Done():
			return
		}
	}
}

// WriteSoon wakes the task that writes segments, if the state has closed some. The slot calls it after each Raft entry,
// with Config.Mu held.
func (k *Keeper) WriteSoon() {
	if bytes := k.state.ClosedSegmentBytes(); bytes > 0 {
		k.closedBytes.Store(bytes)
		k.storeWake.Notify()
	}
}

// WriteForSnapshot writes those of a snapshot's segments that were still in memory when it was taken (rule 2).
func (k *Keeper) WriteForSnapshot(segments queue.SegmentLists) error {
	var unwritten []queue.Segment
	for segment := range segments.All() {
		if segment.Records != nil {
			unwritten = append(unwritten, segment)
		}
	}
	if err := k.store.Put(unwritten); err != nil {
		return fmt.Errorf("store the messages that a snapshot refers to: %w", err)
	}
	return nil
}

// storeClosed writes closed segments and frees their memory, until there are no more.
func (k *Keeper) storeClosed(ctx context.Context) {
	for {
		k.mu.Lock()
		k.storingBytes.Store(k.state.ClosedSegmentBytes())
		k.closedBytes.Store(0)
		segments := k.state.TakeClosedSegments()
		k.mu.Unlock()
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
			if !k.putWithRetry(ctx, batch) {
				return
			}
			k.releaseRecords(batch)
		}
		k.linger(ctx)
	}
}

// putWithRetry writes a batch of closed segments. While that fails, for example on a full disk, they stay in memory. It
// returns false if ctx ends first.
func (k *Keeper) putWithRetry(ctx context.Context, batch []queue.Segment) (written bool) {
	for {
		err := k.put(k.stillToWrite(batch))
		if err == nil {
			k.storeStalled.Store(false)
			return true
		}
		if !errors.Is(err, node.ErrDiskFull) {
			k.host.Log.Error("messages cannot be stored and stay in memory; trying again", "slot", k.number, "error", err)
		}
		k.storeStalled.Store(true)
		k.sweep() // this and the repack may free disk space
		k.repackFile()
		if node.Wait(ctx, k.host.Clock, retryInterval) != nil {
			return false
		}
	}
}

// stillToWrite returns a copy of segments without those that were reloaded or deleted since they were closed. These
// need not be written.
func (k *Keeper) stillToWrite(segments []queue.Segment) []queue.Segment {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(segments), func(segment queue.Segment) bool {
		return !k.state.HoldsRecords(&segment)
	})
}

// put writes segments durably. It returns node.ErrDiskFull if the remaining disk space is reserved for the Raft log.
// Segments that are already on disk, as after a replay of the log, are skipped and need no space.
func (k *Keeper) put(segments []queue.Segment) error {
	segments = slices.DeleteFunc(slices.Clone(segments), k.store.Complete)
	if len(segments) == 0 {
		return nil
	}
	if k.replicas.Space().State == replication.SpaceFull {
		return node.ErrDiskFull
	}
	return k.store.Put(segments)
}

// releaseRecords frees the memory of segments that have been written.
func (k *Keeper) releaseRecords(written []queue.Segment) {
	k.mu.Lock()
	defer k.mu.Unlock()
	bytes := sizeOf(written)
	k.storingBytes.Add(-bytes)
	for i := range written {
		k.state.ReleaseRecords(&written[i])
	}
	k.slot.RecordsWritten(bytes)
}

// linger waits for storeLinger. It returns earlier if a full batch of segments is waiting, or if memory is short.
func (k *Keeper) linger(ctx context.Context) {
	end := k.host.Clock.Now().Add(storeLinger)
	for k.closedBytes.Load() < storeBatchBytes && !k.budget.Load().Short() {
		if !node.WaitFor(ctx, k.host.Clock, k.storeWake, end.Sub(k.host.Clock.Now())) {
			return
		}
	}
}

// Segments that wait for a slow disk take memory. Three kinds of backpressure bound it: the leader postpones optional
// work (HasWriteBacklog), a replica pauses before it applies an entry (AwaitDisk), and a follower rejects new entries
// (CheckWriteBacklog).

// UnwrittenBytes returns the size of this slot's segments that wait for the disk. closedBytes counts those that
// storeClosed has not taken from the state yet. storingBytes counts those that it has taken and is writing.
func (k *Keeper) UnwrittenBytes() int64 { return k.closedBytes.Load() + k.storingBytes.Load() }

// hasSeveralBatches reports whether this slot has more segments to write than share one fsync.
func (k *Keeper) hasSeveralBatches() bool { return k.UnwrittenBytes() > storeBatchBytes }

// HasWriteBacklog reports whether so many segments wait for the disk that spills and incoming migrations should be
// postponed. The host has a limit for unwritten segments, at which its followers reject entries. HasWriteBacklog
// becomes true well below that limit, in two cases. Either this slot alone takes a quarter of the limit. Or all slots
// together take half of it, and this slot has more than one batch to write.
func (k *Keeper) HasWriteBacklog() bool {
	limit := k.budget.Load().UnwrittenMax() // for all slots of the host together
	if k.UnwrittenBytes() > limit/4 {
		return true
	}
	return k.hasSeveralBatches() && k.budget.Unwritten() > limit/2
}

// AwaitDisk is called before a Raft entry is applied. A host that replays its log, or gets a burst of sends, closes
// segments faster than it can write them. So if too many segments wait for the disk, AwaitDisk blocks until some are
// written.
//
// It does not block if the writes are stalled. Only deletes can then free memory, and these are in further entries.
func (k *Keeper) AwaitDisk() {
	storingBefore := k.storingBytes.Load()
	for range storeWaitMax / storePoll {
		if !k.mustWaitForDisk() {
			return
		}
		// storingBytes changes when a batch has been written, or when the next segments are taken up.
		madeProgress := k.storingBytes.Load() != storingBefore
		if madeProgress || k.storeStalled.Load() {
			return
		}
		if node.Wait(k.tasks.Context(), k.host.Clock, storePoll) != nil {
			return
		}
	}
	k.storeStalled.Store(true) // storeWaitMax has passed, so the next entries do not wait
}

// mustWaitForDisk reports whether Raft entries should wait for the disk. They should if this slot has more than one
// batch to write, and the host as a whole has many unwritten segments or is far above its memory limit.
func (k *Keeper) mustWaitForDisk() bool {
	return k.hasSeveralBatches() && (k.budget.Unwritten() > budget.WaitingBytes || k.budget.Load().Overdrawn())
}

// CheckWriteBacklog implements replication.Config.CheckBackpressure. It returns an error if too many segments of the
// host wait for the disk, and this slot has more than one batch of them. The replica then accepts no more entries from
// its leader. Otherwise a host with a slow or full disk would run out of memory.
func (k *Keeper) CheckWriteBacklog() error {
	waiting := k.budget.Unwritten()
	if waiting > k.budget.Load().UnwrittenMax() && k.hasSeveralBatches() {
		return fmt.Errorf("%d MiB of messages are waiting to be written to this host's disk", waiting>>20)
	}
	return nil
}
