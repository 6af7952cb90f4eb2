package replication

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
)

// housekeeping does what must be done now and then: it ends the slow start once a leader is known, watches the
// followers and the clocks, asks for digests, raises the level, and takes snapshots by bytes.
func (r *Replica) housekeeping(ctx context.Context) {
	clock := r.groups.host.Clock
	timer := clock.NewTimer(node.UntilAligned(clock, r.cfg.CheckInterval))
	defer timer.Stop()
	slow, firstTerm := !r.cfg.Preferred, r.group.HardState().Term
	var followers []FollowerStatus
	for round := 1; ; round++ {
		if !r.awaitCheck(ctx, timer) || r.fsm.halted.Load() {
			return
		}
		// A candidate with a slow disk may lose election after election. Each vote for it makes this replica wait anew.
		if _, known := r.Leader(); slow && (known || r.group.HardState().Term > firstTerm) {
			slow = false
			r.endSlowStart()
		}
		followers = r.watchFollowers(followers)
		r.watchClocks()
		r.askForDigest(ctx)
		r.raiseLevel(ctx)
		if r.groups.directoryDeleted.Load() { // no file can be written, and lostfiles.go reports that
			timer.Reset(node.UntilAligned(clock, r.cfg.CheckInterval))
			continue
		}
		r.freeDiskSpace()
		var failed error
		lost := (round%folderRounds == 0 || r.snapshots.lost.Load()) && r.snapshotIsLost()
		if r.snapshotDue() || (lost || r.stateHasShrunk() || r.snapshotIsDamaged()) && r.snapshotFits() {
			if err := r.Snapshot(); err != nil && ctx.Err() == nil && !r.snapshots.abandoned() {
				r.logDiskError("snapshot not taken; the log keeps growing", err)
				failed = err
			}
		}
		r.reportSnapshot(failed)
		timer.Reset(node.UntilAligned(clock, r.cfg.CheckInterval))
	}
}

// awaitCheck waits for the timer, and returns false if ctx ends first. Meanwhile it takes the snapshots that a heavy
// load makes due.
func (r *Replica) awaitCheck(ctx context.Context, timer node.Timer) bool {
	for {
		select {
		case <-timer.C():
			return true
		case <-ctx.Done():
			return false
		case <-r.fsm.logGrown:
		}
		if r.fsm.halted.Load() || r.groups.directoryDeleted.Load() || !r.snapshotDue() {
			continue
		}
		if err := r.Snapshot(); err != nil {
			return ctx.Err() == nil // the check tries again, and reports the error
		}
	}
}

// endSlowStart sets the timeout after which this replica campaigns to what it is for all.
func (r *Replica) endSlowStart() {
	if err := r.configure(r.currentRaft().raft, func(conf *raft.ReloadableConfig) {
		if conf.ElectionTimeout == conf.HeartbeatTimeout { // otherwise slow disks need it longer (adaptElections)
			conf.ElectionTimeout = r.cfg.HeartbeatTimeout
		}
		conf.HeartbeatTimeout = r.cfg.HeartbeatTimeout
	}); err != nil {
		r.groups.host.Log.Error("cannot set the heartbeat timeout", "group", r.cfg.Name, "error", err)
	}
}

// snapshotDue reports whether the log behind the newest snapshot has outgrown its bounds, or holds old segments of the
// journal that all groups of this host share.
func (r *Replica) snapshotDue() bool {
	newest, changed := r.snapshots.NewestIndex(), r.fsm.lastApplied.Load()
	if changed <= newest {
		// A snapshot would be the same again. But it replaces the older snapshot, whose log may keep a segment in use.
		oldest := r.snapshots.OldestIndex()
		return changed == newest && oldest < newest && !r.lowOnSpace() && r.group.PinningIndex() > oldest
	}
	if bytes := r.group.BytesFrom(newest + 1); bytes >= r.logBytesMax() || changed-newest >= r.logEntriesMax(bytes) {
		return true
	}
	return r.group.PinningIndex() > 0 || r.lowOnSpace() && r.snapshotFreesSpace() && r.snapshotFits()
}

// snapshotIsDamaged reports whether a leader must replace its newest snapshot, without which followers cannot catch up.
func (r *Replica) snapshotIsDamaged() bool {
	latest := r.snapshots.latestIndex()
	return r.IsLeader() && r.Applied() >= latest &&
		(r.snapshots.damaged.Load() != nil || r.snapshots.NewestIndex() < latest)
}

// folderRounds is after how many checks a replica looks into its folder.
const folderRounds = 10

// snapshotIsLost reports whether the snapshots were deleted, truncated or replaced, so that the replica could not start
// again.
func (r *Replica) snapshotIsLost() bool {
	first, applied := r.group.FirstIndex(), r.Applied() // before the look, because a snapshot comes before it cuts the log
	latest, err := r.snapshots.latestIntact()
	if err != nil {
		if !errors.Is(err, errSnapshotsChanged) {
			r.groups.host.Log.Warn("cannot check the snapshots", "group", r.cfg.Name, "error", err)
		}
		return false
	}
	lost := first > latest+1 || first == 0 && applied > latest
	if wasLost := r.snapshots.lost.Swap(lost); lost && !wasLost {
		r.groups.host.Log.Warn("the snapshot is missing, and is written again", "group", r.cfg.Name)
	}
	return lost
}

// stateHasShrunk reports whether the newest snapshot is large, and much larger than the state. After a restart all
// groups hold their snapshots in memory at once, even if they were large at different times.
func (r *Replica) stateHasShrunk() bool {
	size := r.snapshots.NewestSize()
	return size > r.cfg.SnapshotBytes/16 && r.fsm.lastApplied.Load() > r.snapshots.NewestIndex() && size > 4*r.stateBytes()
}

// logBytesMax returns how much log may follow the newest snapshot. A small state is written sooner, because that costs
// little, and a host reads all of the log when it starts.
func (r *Replica) logBytesMax() int64 {
	size, most := r.snapshots.NewestSize(), r.cfg.SnapshotBytes
	return max(size, min(most, max(most/4, 4*size)))
}

// A large state may wait for largeStateFactor times Config.SnapshotEntries, and for at most largeStateEntries.
const largeStateFactor, largeStateEntries = 16, 1 << 20

// logEntriesMax returns how many entries may follow the newest snapshot, if they have so many bytes. A large state
// waits for a log of its own size. Otherwise a trickle of tiny entries would write it again and again.
func (r *Replica) logEntriesMax(logBytes int64) uint64 {
	if r.measured.Load() > max(logBytes, r.cfg.SnapshotBytes/16) {
		return max(r.cfg.SnapshotEntries, min(largeStateEntries, largeStateFactor*r.cfg.SnapshotEntries))
	}
	return r.cfg.SnapshotEntries
}

// freeDiskSpace frees room on the disk without a new snapshot, if room is short or this log keeps the journal from
// being recycled. It removes the older snapshot too, unless a new snapshot will replace it in time.
func (r *Replica) freeDiskSpace() {
	var err error
	switch pinning := r.group.PinningIndex(); {
	case r.lowOnSpace() || pinning > r.snapshots.OldestIndex() && !r.snapshotDue():
		err = r.snapshots.keepNewest()
	case pinning == 0:
		return
	}
	if err == nil { // also if there was no older one: an earlier attempt may have found no room
		err = r.logs.compact(r.trailingEntries())
	}
	if err != nil && !r.snapshots.abandoned() {
		r.logDiskError("cannot remove an older snapshot to gain room", err)
	}
}

// logDiskError logs a failed write. A full disk gets only a warning, because it is a problem of its own (space.go).
func (r *Replica) logDiskError(message string, err error) {
	log := r.groups.host.Log.Error
	if errors.Is(err, node.ErrDiskFull) {
		log = r.groups.host.Log.Warn
	}
	log(message, "group", r.cfg.Name, "error", err)
}

// snapshotLater begins raft's refusal to take a snapshot in the moment between the commit of a change of members and
// its application. The next check tries again.
const snapshotLater = "cannot take snapshot now"

// Snapshot writes the state to disk and removes the log that it covers, except for what a follower that was away for a
// moment needs to catch up. It runs beside normal work, and first waits until no other group writes a snapshot.
func (r *Replica) Snapshot() error {
	select {
	case r.groups.snapshotPermit <- struct{}{}:
		defer func() { <-r.groups.snapshotPermit }()
	case <-r.snapshots.closed:
		return errAbandoned
	}
	in := r.currentRaft()
	if in == nil {
		return nil // it has no state
	}
	if !r.snapshotting.TryLock() {
		return nil // a leader's snapshot is about to replace the state
	}
	defer r.snapshotting.Unlock()
	running := in.raft
	// At least one, because logStore.DeleteRange takes the removal of all entries for the installation of a snapshot,
	// and then keeps none for an older snapshot.
	trailing := max(1, r.trailingEntries())
	if err := r.configure(running, func(conf *raft.ReloadableConfig) { conf.TrailingLogs = trailing }); err != nil {
		return fmt.Errorf("set trailing log of %s: %w", r.cfg.Name, err)
	}
	began, noteExcess := r.groups.host.Clock.Now(), r.expectSnapshot()
	switch err := running.Snapshot().Error(); {
	case err == nil:
		r.metrics.snapshots.AddTime(node.Since(r.groups.host.Clock, began))
		r.metrics.snapshotAtMs.Store(r.groups.host.Clock.Now().UnixMilli())
	case strings.Contains(err.Error(), node.ErrDiskFull.Error()): // raft keeps only the text of an error
		before, after, _ := strings.Cut(err.Error(), node.ErrDiskFull.Error())
		return fmt.Errorf("snapshot of %s: %s%w%s", r.cfg.Name, before, node.ErrDiskFull, after)
	case !errors.Is(err, raft.ErrNothingNewToSnapshot) && !strings.HasPrefix(err.Error(), snapshotLater):
		return fmt.Errorf("snapshot of %s: %w", r.cfg.Name, err)
	}
	noteExcess()
	return r.snapshots.dropDamaged()
}

// Flush returns when everything that was applied so far is durable in this host's log.
func (r *Replica) Flush() error { return r.logs.flush() }

// trailingEntries returns how many of the newest entries fit into TrailingBytes: raft counts entries, and an entry may
// hold one operation or a megabyte of them. On a full disk it is 0, because the last entry of a quiet group would keep
// a segment. Entries that keep the journal from being recycled do not stay either.
func (r *Replica) trailingEntries() uint64 {
	trailing := r.cfg.TrailingBytes
	switch r.groups.Space().State {
	case SpaceLow:
		trailing = min(trailing, savingTrailingBytes)
	case SpaceFull:
		return 0
	}
	first, last := r.group.FirstIndex(), r.group.LastIndex()
	if last == 0 {
		return 1
	}
	lo, hi := first, last // the answer is last+1-lo for the smallest lo whose bytes fit, or for the last entry
	for lo < hi {
		mid := lo + (hi-lo)/2
		if r.group.BytesFrom(mid) <= trailing {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	return min(last+1-lo, last-min(last, r.group.PinningIndex()))
}

// snapshotBytesPerSecond is how fast a host writes snapshots and reads them back, all its groups together. At the
// disk's own speed, a snapshot of a gigabyte would take the disk and a processor away from appends for seconds.
const snapshotBytesPerSecond = 64 << 20

// errAbandoned means that a snapshot was not finished because the replica is closing.
var errAbandoned = errors.New("snapshot abandoned: the replica is closing")

// rateLimiter spreads the work on snapshots over time. Its methods may be called concurrently.
type rateLimiter struct {
	clock node.Clock

	mu   sync.Mutex // guards free
	free time.Time  // when the next bytes may be written or read
}

// take waits until n bytes may be written or read. It does not wait if there were none for a while. It returns
// errAbandoned if stop is closed.
func (p *rateLimiter) take(n int, stop <-chan struct{}) error {
	return p.takeAt(snapshotBytesPerSecond, n, stop)
}

// takeAt is take at another rate.
func (p *rateLimiter) takeAt(bytesPerSecond int64, n int, stop <-chan struct{}) error {
	p.mu.Lock()
	now := p.clock.Now()
	if p.free.Before(now) {
		p.free = now
	}
	wait := p.free.Sub(now)
	p.free = p.free.Add(time.Duration(n) * time.Second / time.Duration(bytesPerSecond))
	p.mu.Unlock()
	if wait <= 0 {
		return nil
	}
	timer := p.clock.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C():
		return nil
	case <-stop:
		return errAbandoned
	}
}
