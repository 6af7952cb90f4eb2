package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/wal"
)

// This file monitors the free space on a host's disk. A full disk must not stop a group. So operations that grow the
// state are rejected early (disk_quorum.go), while there is still space for everything else: for operations that shrink
// the state, for elections, and for snapshots, after which old log entries and older snapshots can be removed.
//
// Each host compares its free space with the space that it needs. It needs space for the largest snapshot that it may
// have to write, for the journal (the write-ahead log of all groups) to grow meanwhile, and for the writes between two
// measurements. Snapshots in non-Raft logs (NonRaftLog) need space too.
//
//	free space        state       reaction
//	---------------   ---------   -----------------------------------------------------------------------------
//	2*needed or more  SpaceFine   none
//	needed or more    SpaceLow    keeps one snapshot and little log per group; takes snapshots that free space
//	below needed      SpaceFull   as for SpaceLow, and the groups should not grow (Replica.CheckDiskSpace)
//
// Other applications may still fill the disk to the last byte. The host then continues within the files that it has:
//
//	journal      [oldest segment] [current segment] [spare segment]
//	snapshots    [newest of each group] [reserve file, with space for the next snapshots]
//
// When the current segment is full, the journal continues in the spare segment. Each group with entries in the oldest
// segment then writes a snapshot into the reserve file (disk_reserve.go). The space of its previous snapshot becomes
// the new reserve, and the oldest segment becomes the next spare. If operations arrive faster than this cycle frees
// segments, they wait (batcher.waitForSpace).
//
// Two simpler designs would not work. A fixed percentage of free space would be too much on a large disk, and too
// little on a small one. A ballast file that is deleted when the disk is full would not help, because other
// applications would take its space.

// SpaceState says how full a host's disk is.
type SpaceState uint8

// The states, from good to bad.
const (
	SpaceFine SpaceState = iota
	SpaceLow
	SpaceFull
)

// String returns "fine", "low" or "full".
func (s SpaceState) String() string {
	switch s {
	case SpaceFine:
		return "fine"
	case SpaceLow:
		return "low"
	default:
		return "full"
	}
}

const (
	// spaceInterval is how often the free space is measured.
	spaceInterval = 500 * time.Millisecond
	// spaceSegments is how many new journal segments must fit on the disk in addition to a snapshot. The first is for
	// the entries that are stored before a measurement takes effect. The second is for the operations that are still
	// allowed on a full disk.
	spaceSegments = 2
	// spaceSlack is for the overhead of a snapshot's files, beyond its contents.
	spaceSlack = 1 << 20
	// inodesSlack is the number of inodes that are needed for new files of the journal.
	inodesSlack = 8
	// inodesPerReplica is for one snapshot and one file of the state machine.
	inodesPerReplica = 2
	// lowSpaceTrailingBytes caps Config.TrailingBytes while the disk is low on space.
	lowSpaceTrailingBytes = 1 << 20
	// gainMin is the least space that a snapshot must free to be taken for that reason alone. It must also free a
	// quarter of the group's space, so that it writes at most four times as much as it frees.
	gainMin = 4 << 20
)

// Space is the result of the latest measurement of a host's disk.
type Space struct {
	State SpaceState
	// Free is the number of bytes that can still be written.
	Free int64
	// Needed is the number of bytes that should be free. With less, the state is SpaceFull.
	Needed int64
	// Headroom is by how many bytes the state machines can grow before the disk stays low on space.
	Headroom int64
	// Since is when State last changed.
	Since time.Time
	// lacksInodes is true if State is due to the inodes, and not to the bytes.
	lacksInodes bool
}

// spaceMonitor measures the free space of a host, for all its groups.
type spaceMonitor struct {
	groups *Groups

	mu           sync.Mutex // guards the fields below
	latest       Space
	nonRaftBytes func() int64  // see SetNonRaftSnapshotSize; may be nil
	details      func() string // see SetSpaceDetails; may be nil
	watcher      func(Space)   // see WatchSpace; may be nil
}

// Space returns the latest measurement of the host's disk.
func (g *Groups) Space() Space {
	g.space.mu.Lock()
	defer g.space.mu.Unlock()
	return g.space.latest
}

// WatchSpace registers a function that is called with each measurement. It must not block.
func (g *Groups) WatchSpace(watcher func(Space)) {
	g.space.mu.Lock()
	defer g.space.mu.Unlock()
	g.space.watcher = watcher
}

// SetSpaceDetails registers a function whose result is appended to the warning about a low or full disk.
func (g *Groups) SetSpaceDetails(details func() string) {
	g.space.mu.Lock()
	defer g.space.mu.Unlock()
	g.space.details = details
}

// SetNonRaftSnapshotSize registers a function that returns the size of the snapshots that are written into non-Raft
// logs. This size is added to the needed space.
func (g *Groups) SetNonRaftSnapshotSize(bytes func() int64) {
	g.space.mu.Lock()
	defer g.space.mu.Unlock()
	g.space.nonRaftBytes = bytes
}

// run measures the free space until ctx is done. It does so every spaceInterval, and also whenever the journal creates
// a segment, so that a flood of writes cannot fill the disk between two measurements.
func (s *spaceMonitor) run(ctx context.Context) {
	timer := s.groups.host.Clock.NewTimer(node.UntilAligned(s.groups.host.Clock, spaceInterval))
	defer timer.Stop()
	for {
		err := s.groups.journal.CheckDir()
		deleted := errors.Is(err, wal.ErrDirectoryDeleted)
		s.groups.directoryDeleted.Store(deleted)
		if err != nil && !deleted {
			s.groups.host.Log.Warn("cannot check the directory of the journal", "error", err)
		}
		if err := s.measure(); err != nil {
			s.groups.host.Log.Error("cannot measure free disk space", "error", err)
		}
		select {
		case <-timer.C():
			timer.Reset(node.UntilAligned(s.groups.host.Clock, spaceInterval))
		case <-s.groups.journal.SegmentCreated():
		case <-ctx.Done():
			return
		}
	}
}

// measure resizes the reserve file, determines the state of the disk, and publishes the result.
func (s *spaceMonitor) measure() error {
	g := s.groups
	all := g.allReplicas()
	snapshotNeeds, err := s.resizeReserve(all)
	if err != nil {
		return err
	}
	deleted := g.directoryDeleted.Load()
	var free int64 // stays 0 without a data directory, so that no send is acknowledged which a restart would lose
	if !deleted {
		free, err = g.host.Disk.Free()
		if err != nil {
			return err
		}
	}
	s.mu.Lock()
	nonRaftBytes := s.nonRaftBytes
	watcher := s.watcher
	s.mu.Unlock()

	needed := snapshotNeeds + spaceSegments*g.journal.SegmentBytes()
	// recyclable is how many bytes the journal could free: all its segments but one.
	recyclable := max(0, g.journal.Stats().SizeBytes-g.journal.SegmentBytes())
	if nonRaftBytes != nil {
		// Non-Raft logs write their snapshots into the journal. These bytes need free space, and cannot be recycled.
		bytes := nonRaftBytes()
		needed += bytes
		recyclable -= bytes
	}

	before := g.Space()
	space, text := s.classify(before, free, needed, recyclable, all)
	s.mu.Lock()
	s.latest = space
	s.mu.Unlock()

	// On a low or full disk, the journal must use few segments, and leave the space for a snapshot free.
	if space.State == SpaceFine {
		g.journal.KeepFree(0)
	} else {
		g.journal.KeepFree(snapshotNeeds)
	}
	if watcher != nil {
		watcher(space)
	}
	s.report(before.State, space, text)
	for _, r := range all {
		r.decideGrowth(space.State) // on a leader, updates the result of CheckDiskSpace
	}
	return nil
}

// resizeReserve sizes the reserve file for the next snapshots of all replicas. It returns the free space that the
// largest snapshot needs in addition to the reserve.
func (s *spaceMonitor) resizeReserve(all []*Replica) (snapshotNeeds int64, err error) {
	// The reserve must hold the largest snapshot, plus the growth of all states since their last snapshots. A snapshot
	// takes its space from the reserve, and gives back only the space of the group's previous snapshot. So the reserve
	// loses the growth, and must contain it in advance.
	var largestState, growth int64
	for _, r := range all {
		bytes := r.stateBytes()
		r.measuredStateBytes.Store(bytes)
		largestState = max(largestState, bytes)
		growth += max(0, bytes-r.snapshots.NewestSize())
	}
	largestSnapshot := spaceForSnapshot(largestState)
	reserved, err := s.groups.reserve.resize(largestSnapshot + growth)
	if err != nil && !s.groups.directoryDeleted.Load() {
		return 0, fmt.Errorf("reserve space for the next snapshot: %w", err)
	}

	// The reserve's minimum size, reserveBytes, is not counted as available for the snapshot.
	coveredByReserve := max(0, reserved-reserveBytes)
	return max(spaceSlack, largestSnapshot-coveredByReserve), nil
}

// classify determines the state of the disk from the free, the needed and the recyclable bytes, and from the free
// inodes. before is the previous measurement. text describes the free space for operators.
func (s *spaceMonitor) classify(before Space, free, needed, recyclable int64,
	all []*Replica) (space Space, text string) {
	g := s.groups
	space = Space{
		State:    spaceStateOf(before.State, free, needed),
		Free:     free,
		Needed:   needed,
		Headroom: headroom(free, needed, recyclable),
		Since:    before.Since,
	}
	if g.directoryDeleted.Load() {
		text = "the data directory was deleted, so this host cannot store new messages"
	} else {
		text = fmt.Sprintf("%d MiB are free on the disk; this host needs %d MiB for its journal and its snapshots",
			free>>20, needed>>20)
	}

	// A shortage of inodes counts like a shortage of bytes. The worse of the two decides.
	if disk, ok := g.host.Disk.(node.InodeDisk); ok {
		freeInodes, known := disk.FreeInodes()
		neededInodes := int64(inodesSlack + inodesPerReplica*len(all))
		inodeState := spaceStateOf(before.State, freeInodes, neededInodes)
		inodesAreScarcer := inodeState > space.State // the states are ordered from good to bad
		if known && inodesAreScarcer {
			space.State = inodeState
			space.Headroom = 0
			space.lacksInodes = true
			text = fmt.Sprintf("%d inodes are free on the disk (df -i), and this host needs %d for new files, "+
				"so delete files of other applications", freeInodes, neededInodes)
		}
	}

	// After a shortage, stay low until snapshots have freed the space of deleted data. Otherwise the disk would soon be
	// full again.
	recovering := space.State == SpaceFine && before.State != SpaceFine
	if recovering && slices.ContainsFunc(all, (*Replica).snapshotFreesSpace) {
		space.State = SpaceLow
	}
	if space.State != before.State {
		space.Since = g.host.Clock.Now()
	}
	return space, text
}

// headroom returns Space.Headroom, which is the free space above 2*needed, the threshold for SpaceLow. The journal's
// recyclable bytes count as free, because the journal releases them when the disk gets low.
func headroom(free, needed, recyclable int64) int64 {
	bytes := free - 2*needed + max(0, recyclable)
	if free < 2*needed {
		// The disk is already low, and releasing the recyclable bytes may be slow or impossible. So allow at most half of
		// the space that is left until the disk is full.
		bytes = min(bytes, (free-needed)/2)
	}
	return max(0, bytes)
}

// spaceForSnapshot returns the disk space that a snapshot may need, given an estimate of the state's size. It adds an
// eighth as a margin.
func spaceForSnapshot(stateBytes int64) int64 { return stateBytes + stateBytes/8 + spaceSlack }

// releaseReserve implements wal.SpaceProvider. It frees n bytes from the reserve file, and calls take, which allocates
// them.
//
// Only a snapshot can free a segment of the journal. So releaseReserve refuses if a snapshot is due, and would no
// longer fit afterwards. If no snapshot is due, the journal may take the entire reserve. A host that has just started
// depends on that: it must store a term and an entry before it has a state for a snapshot.
func (s *spaceMonitor) releaseReserve(n int64, take func() error) error {
	free, err := s.groups.host.Disk.Free()
	if err != nil {
		return err
	}
	available := free + s.groups.reserve.size()
	for _, r := range s.groups.allReplicas() {
		// Use the last measurement. The journal's writer is blocked in this call, so it must not wait for the state
		// machine.
		stateBytes := r.measuredStateBytes.Load()
		if stateBytes == 0 {
			stateBytes = r.snapshots.NewestSize()
		}
		// Keeping the reserve helps only a snapshot that fits now and will be written. A halted replica writes none.
		fitsNow := stateBytes < available
		fitsAfterwards := spaceForSnapshot(stateBytes) <= available-n
		if fitsNow && !fitsAfterwards && r.snapshotDue() && !r.fsm.halted.Load() {
			return fmt.Errorf("%w: a snapshot of %s needs the reserve", node.ErrDiskFull, r.cfg.Name)
		}
	}
	return s.groups.reserve.release(n, take)
}

// spaceStateOf returns the state of a disk whose previous state was before. To leave a state, the disk needs a quarter
// more free space than the threshold for entering it. This hysteresis keeps the state from flapping with every segment.
func spaceStateOf(before SpaceState, free, needed int64) SpaceState {
	fullBelow := needed
	lowBelow := 2 * needed
	if before == SpaceFull {
		fullBelow += fullBelow / 4
	}
	if before != SpaceFine {
		lowBelow += lowBelow / 4
	}
	switch {
	case free < fullBelow:
		return SpaceFull
	case free < lowBelow:
		return SpaceLow
	default:
		return SpaceFine
	}
}

// report tells operators about a low or full disk, and logs a change of state. text describes the free space.
func (s *spaceMonitor) report(before SpaceState, space Space, text string) {
	if space.State == SpaceFull {
		text = "sends are refused: " + text
	}
	s.mu.Lock()
	details := s.details
	s.mu.Unlock()
	// The details suggest which data to delete, which would not help if the data directory is gone, or inodes are short.
	if space.State != SpaceFine && details != nil && !space.lacksInodes && !s.groups.directoryDeleted.Load() {
		text += details()
	}

	problems := s.groups.host.Problems
	for state, code := range map[SpaceState]health.Code{SpaceLow: health.DiskLow, SpaceFull: health.DiskFull} {
		if space.State == state {
			problems.Set(code, "", text)
		} else {
			problems.Clear(code, "")
		}
	}
	if space.State != before {
		s.groups.host.Log.Warn("the free disk space has crossed a threshold",
			"level", space.State.String(), "free", space.Free,
			"needed", space.Needed)
	}
}

// stateBytes estimates the size of a snapshot of the group's current state.
func (r *Replica) stateBytes() int64 {
	if r.cfg.StateBytes == nil {
		return r.snapshots.NewestSize()
	}
	bytes := r.cfg.StateBytes()
	// If a recent snapshot was larger than estimated, add the difference (the excess).
	if e := r.lastExcess.Load(); e != nil && node.Since(r.groups.host.Clock, e.at) < excessAge {
		bytes += e.bytes
	}
	return bytes
}

// snapshotExcess records by how much a snapshot was larger than the estimate of Config.StateBytes. It corrects later
// estimates. Without it, a host that is low on space would write the same snapshot again and again, each time expecting
// it to free space.
type snapshotExcess struct {
	bytes int64
	at    time.Time
}

// excessAge is how long an excess is applied. After that time, the state may have changed too much.
const excessAge = 5 * time.Minute

// expectSnapshot is called before a snapshot. It returns a function to call afterwards, which records the snapshot's
// excess. The state may grow before it is captured, and shrink while it is written. So its size is estimated both
// before and after the snapshot, and the excess is measured against the larger estimate.
func (r *Replica) expectSnapshot() (recordExcess func()) {
	if r.cfg.StateBytes == nil {
		return func() {}
	}
	before := r.cfg.StateBytes()
	return func() {
		bytes := r.snapshots.NewestSize() - max(before, r.cfg.StateBytes())
		r.lastExcess.Store(&snapshotExcess{bytes: max(0, bytes), at: r.groups.host.Clock.Now()})
	}
}

// lowOnSpace reports whether the disk is low or full, so that the replica should use as little space as it can.
func (r *Replica) lowOnSpace() bool { return r.groups.Space().State != SpaceFine }

// snapshotFreesSpace reports whether a snapshot would free a large part of the group's disk space. The journal frees
// only entire segments, so the entries in its current segment do not count.
func (r *Replica) snapshotFreesSpace() bool {
	used := r.snapshots.NewestSize() + r.walGroup.SealedBytes() // SealedBytes is the log outside the current segment
	gain := used - r.stateBytes()
	return gain >= max(gainMin, used/4)
}

// snapshotFits reports whether a snapshot fits into the free space and the reserve together.
func (r *Replica) snapshotFits() bool {
	return r.stateBytes() < r.groups.Space().Free+r.groups.reserve.size()
}
