package segmentkeeper

import (
	"iter"
	"time"

	"chasqui/backend/queue"
)

// This file frees the disk space of obsolete segments.

const (
	// sweepInterval is how often the disk space of obsolete segments is freed.
	sweepInterval = 10 * time.Second
	// repackPause is the pause between the repacks of two files. New segments are written meanwhile.
	repackPause = 50 * time.Millisecond
)

// SweepSoon frees the disk space of obsolete segments without waiting for the periodic sweep. It does not block.
func (k *Keeper) SweepSoon() { k.sweepWake.Notify() }

// sweep frees the disk space of the segments that are no longer needed.
func (k *Keeper) sweep() {
	swept := k.slot.BeginSweep()
	defer swept()
	if k.store.IsEmpty() {
		return
	}
	k.slot.RepackBodiesSoon()
	if err := k.store.Sweep(k.segmentsToKeep); err != nil {
		k.host.Log.Warn("the space of old messages could not be freed; trying again later", "slot", k.number, "error", err)
	}
}

// segmentsVersion identifies the segments of the state and those in the store. Sweeps and repairs visit all segments,
// and skip that while the version stays the same. The zero value equals no version of a slot.
type segmentsVersion struct {
	known        bool
	state, store uint64
}

// currentSegmentsVersion must be called before the segments are listed. The caller holds mu.
func (k *Keeper) currentSegmentsVersion() segmentsVersion {
	return segmentsVersion{known: true, state: k.state.SegmentsDigest(), store: k.store.Version()}
}

// segmentsToKeep returns the segments that a sweep must not delete, or nil if they are the same as in the last sweep.
// After an error, the sweep deletes nothing.
func (k *Keeper) segmentsToKeep() (iter.Seq[queue.Segment], error) {
	// Prefetched segments are those that were copied from peers for a snapshot that is not installed yet. The install
	// turns them into segments of the state. So they must be listed before the state's segments. In the other order, an
	// install between the two calls would leave them out of both lists.
	prefetched := k.prefetchedToKeep()
	needed, version, changed := k.neededOnDisk(len(prefetched) > 0)
	if !changed {
		return nil, nil
	}
	if err := k.replica.Flush(); err != nil { // rule 4: the entries that removed all other segments must be durable
		return nil, err
	}
	k.sweptAt = version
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
func (k *Keeper) neededOnDisk(hasPrefetched bool) (segments queue.SegmentLists, version segmentsVersion, changed bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	version = k.currentSegmentsVersion()
	version.known = !hasPrefetched && !k.slot.HasCaptures()
	if version.known && version == k.sweptAt {
		return nil, version, false
	}
	return append(k.slot.CapturedSegments(), k.state.Segments()...), version, true
}

// repackFile rewrites one file without its obsolete segments, if these take more disk space than the budget allows. It
// reports whether another call may free more.
func (k *Keeper) repackFile() (again bool) {
	if wasted := k.store.Wasted(); wasted == 0 || wasted <= k.budget.Plan().WasteMax() {
		return false
	}
	if k.budget.Repacking.Swap(true) { // another slot of this host is repacking
		return true
	}
	defer k.budget.Repacking.Store(false)

	// RemoveGarbage removes a file whose table of contents is destroyed. Such a file may still contain messages, so it is
	// removed only if peers can replace it. Two facts are the evidence for that: some segments have arrived from peers,
	// and no segment is known to be unreadable on all hosts.
	var freed bool
	var err error
	peersSupplyAll := k.segmentsFromPeers.Load() > 0 && k.unreadableMessages.Load() == 0
	if peersSupplyAll {
		freed, err = k.store.RemoveGarbage()
	}
	if !freed && err == nil {
		freed, err = k.store.Repack(k.replicas.Space().Free / 2) // the temporary copy may take half of the free space
	}
	if err != nil {
		k.host.Log.Warn("the space of old messages could not be freed; trying again later", "slot", k.number, "error", err)
	}
	return freed
}
