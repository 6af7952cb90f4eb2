package segmentkeeper

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/replicas"
	"chasqui/node/replication"
)

// A Raft snapshot contains only references to segments. So before a replica installs the leader's snapshot, it must
// copy the segments that it lacks. This is the prefetch. It may take far longer than one InstallSnapshot call, so it
// runs in the background, and the replica rejects the snapshot until it is done.
//
// The replica copies the segments of the leader's current state, which is newer than the snapshot. The snapshot may
// refer to segments that this state no longer has. These are not needed, because the Raft entries after the snapshot
// remove them.

// prefetchKeep is for how long prefetched segments are kept if no snapshot is installed after all.
const prefetchKeep = time.Hour

// prefetch is the state of a replica's running or latest prefetch.
type prefetch struct {
	mu         sync.Mutex    // guards the fields below
	readyIndex uint64        // snapshots up to this index can be installed, because their segments are here
	touchedAt  time.Time     // when a prefetch last began or ended, or readyIndex last admitted a snapshot
	done       chan struct{} // closed when the running prefetch ends; nil if none is running
	err        error         // the result of the latest prefetch
	// wanted has the segments that the latest prefetch has listed. They must not be deleted, although the replica's
	// state does not refer to them yet.
	wanted []queue.Segment
	// offeredIndex is the index of the newest snapshot that a peer has tried to send. If the replica gets beyond it by
	// applying Raft entries, it no longer needs the wanted segments.
	offeredIndex uint64
	// installed is true if a snapshot has been installed since the latest prefetch.
	installed bool
}

// isRunning reports whether a prefetch is in progress. The caller holds p.mu.
func (p *prefetch) isRunning() bool { return p.done != nil }

// PrepareInstall implements replication.Config.PrepareRestore. sender is the peer that wants to send a snapshot, and
// index is the snapshot's index. The result is nil if the snapshot can be installed. If necessary, PrepareInstall
// starts a prefetch, and waits for it. If ctx ends first, it returns an error, and the prefetch continues for the
// sender's next attempt.
func (k *Keeper) PrepareInstall(ctx context.Context, sender replicas.MemberName, index uint64) error {
	select {
	case <-k.started: // Raft may call this before Start
	case <-ctx.Done():
		return ctx.Err()
	}

	p := &k.prefetch
	p.mu.Lock()
	p.offeredIndex = max(p.offeredIndex, index)
	if index <= p.readyIndex {
		p.touchedAt = k.host.Clock.Now()
		p.mu.Unlock()
		return nil
	}
	if !p.isRunning() {
		done := make(chan struct{})
		p.done = done
		p.touchedAt = k.host.Clock.Now()
		run := func(ctx context.Context) { k.runPrefetch(ctx, sender, done) }
		if !k.tasks.Go(fmt.Sprintf("slot %d prefetches segments", k.number), run) {
			close(done)
		}
	}
	done := p.done
	p.mu.Unlock()

	select {
	case <-done:
	case <-ctx.Done():
		return errors.New("this host must first fetch the stored messages that the snapshot refers to")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if index > p.readyIndex {
		return fmt.Errorf("this host does not have the stored messages that the snapshot refers to: %w", p.err)
	}
	return nil
}

// runPrefetch executes a prefetch, records its result, and closes done.
func (k *Keeper) runPrefetch(ctx context.Context, sender replicas.MemberName, done chan struct{}) {
	index, err := k.prefetchSegments(ctx, sender)
	p := &k.prefetch
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = err
	if err == nil {
		p.readyIndex = index
	}
	p.done = nil
	p.touchedAt = k.host.Clock.Now()
	close(done)
}

// prefetchSegments copies those segments of the peer's state that this replica lacks. It returns the index of the
// peer's newest snapshot. If the error is nil, that snapshot may be installed.
func (k *Keeper) prefetchSegments(ctx context.Context, sender replicas.MemberName) (index uint64, err error) {
	index, listed, err := k.listSegments(ctx, sender)
	if err != nil {
		return 0, err
	}
	k.prefetch.mu.Lock()
	k.prefetch.readyIndex = 0 // the segments of the previous prefetch are no longer protected
	k.prefetch.wanted = listed
	k.prefetch.installed = false
	k.prefetch.mu.Unlock()
	k.store.AwaitSweep() // a running sweep may still delete listed segments, but later sweeps keep them

	unverified := k.notKnownDurable(listed)
	ignoreFetched := func(*queue.Segment, replicas.MemberName) {}
	failedCopies, err := k.copySegments(ctx, sender, unverified, ignoreFetched, k.reportCopy(unverified))
	if err != nil {
		k.reportIncomplete(sizeOf(unverified), ", and cannot copy them: "+err.Error())
		return index, err
	}
	if len(failedCopies) == 0 {
		k.host.Problems.Clear(health.CopyIncomplete, k.groupName())
		return index, nil
	}

	// No reachable host has supplied these segments. incomplete.go decides whether to install without them.
	var onNoHost []queue.Segment
	for _, failed := range failedCopies {
		onNoHost = append(onNoHost, failed.segment)
	}
	listedSums := map[queue.SegmentID]uint64{}
	for _, segment := range listed {
		listedSums[segment.ID] = segment.Sum
	}
	return index, k.allowIncompleteInstall(ctx, sender, onNoHost, listedSums)
}

// notKnownDurable returns those of a peer's segments that are not known to be durable on this host. copySegments
// verifies them, and fetches only those that are not intact.
func (k *Keeper) notKnownDurable(listed []queue.Segment) (unverified []queue.Segment) {
	// That the store has a segment is not enough, because it may be a torn write of an earlier process. But the state
	// frees a segment's copy in memory (Records) only after the write has completed. So a stored segment is durable if the
	// state refers to it, and has no such copy.
	durable := map[queue.SegmentID]bool{}
	for segment := range k.stateSegments().All() {
		durable[segment.ID] = segment.Records == nil && k.store.Has(&segment)
	}
	for _, segment := range listed {
		// The local segment with this ID may differ from the peer's. Has also compares the checksums.
		if !durable[segment.ID] || !k.store.Has(&segment) {
			unverified = append(unverified, segment)
		}
	}
	return unverified
}

// prefetchedToKeep returns the prefetched segments that a sweep of the disk must not delete. It forgets them once they
// are no longer useful, or have not been used for prefetchKeep.
func (k *Keeper) prefetchedToKeep() []queue.Segment {
	p := &k.prefetch
	applied := k.replica.Applied()
	// Some of the segments are newer than the snapshot. If they were deleted after the install, applying the Raft log
	// would write them again. So they stay until the replica has caught up, if the disk has enough space. Ready is false
	// until the replica has caught up for the first time since its start.
	usefulForCatchUp := !k.replica.Ready() && k.replicas.Space().State == replication.SpaceFine

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isRunning() {
		return p.wanted
	}
	// An install needs the segments until it succeeds, or until the replica passes the snapshot by applying entries. So
	// they survive a failed install. Otherwise a host with little disk space would copy them again and again.
	neededForInstall := !p.installed && applied <= p.offeredIndex
	isUseful := neededForInstall || usefulForCatchUp
	if isUseful && node.Since(k.host.Clock, p.touchedAt) < prefetchKeep {
		return p.wanted
	}
	p.readyIndex = 0
	p.wanted = nil
	return nil
}

// MarkInstalled records that a snapshot has been installed. From now on the state itself refers to its segments.
func (k *Keeper) MarkInstalled() {
	p := &k.prefetch
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readyIndex = 0
	p.installed = !p.isRunning() // a prefetch that is still running is for a later snapshot
}

// cannotInstallSnapshot reports whether this replica cannot install a snapshot, because no host has supplied some of
// the snapshot's segments.
func (k *Keeper) cannotInstallSnapshot() bool {
	k.prefetch.mu.Lock()
	defer k.prefetch.mu.Unlock()
	return errors.Is(k.prefetch.err, segmentstore.ErrMissing)
}
