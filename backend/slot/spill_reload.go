package slot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
)

// Receives see only messages in memory. So the leader reloads spilled messages from their segments (batches on disk;
// see spill.go) while a partition has consumers, and tries to stay two segments ahead of them. A receive that catches
// up waits for the next segment. If messages that consumers have not deleted yet fill a queue's share of memory
// (package budget), its reloads wait until some are deleted.
//
// On a standard queue, a message group (a tenant) may have segments of its own, which are reloaded independently.

const (
	// reloadsMax bounds the segments that are reloaded in one round.
	reloadsMax = 64
	// tenantReloadsMax bounds the segments of tenants that one partition reloads in one round.
	tenantReloadsMax = 8
	// reloadRoundBytesMin is how much memory a round may take even if the budget's step is smaller. It is enough for the
	// headers of one receive, and far less than a single full segment takes.
	reloadRoundBytesMin = queue.BatchMax * queue.HeaderBytes
)

// backlog is the state of the tasks that spill and reload messages. It is not replicated. Slot.mu guards it. (The
// configuration of these tasks is Slot.limits, of the exported type Backlog.)
type backlog struct {
	// needReload has the partitions that may need another segment. They are served round-robin, starting after
	// lastReloaded.
	needReload   map[queue.PartitionID]struct{}
	lastReloaded queue.PartitionID
	// lastReceiveAt has the time of each partition's latest receive. A receive is recorded only if the partition has
	// segments, or if the host has so many messages in memory that some may have to be spilled.
	lastReceiveAt map[queue.PartitionID]time.Time
	// fetching has the partitions whose next segment is unreadable here, and is being fetched from a peer.
	fetching map[queue.PartitionID]struct{}
	// lostBodies has the partitions that are blocked because no host can read a segment with their bodies. The value is
	// the ID of that segment; see ReadBodies.
	lostBodies map[queue.PartitionID]queue.SegmentID
	// turns says which partitions may reload while the host is far above its memory limit.
	turns budget.Turns
	// stuck has the FIFO partitions that need more messages to find an unlocked group, but may not reload any, as of the
	// latest checkLockedWindows.
	stuck map[queue.PartitionID]bool
	// waiting is the memory of the slot's waiting messages, and waitingShare how much the budget allows, as of the latest
	// reportWaiting.
	waiting, waitingShare int64
	// goingToDisk has the partitions without active consumers whose spills are proposed, but perhaps not applied yet. A
	// receive that followed such a spill in the Raft log could find nothing, so it waits for the reload instead.
	goingToDisk map[queue.PartitionID]bool
	// These channels have capacity 1, and wake the background tasks; see signal.
	reloadWake, spillWake, repackWake chan struct{}
}

func newBacklog() backlog {
	return backlog{
		needReload:    map[queue.PartitionID]struct{}{},
		lastReceiveAt: map[queue.PartitionID]time.Time{},
		goingToDisk:   map[queue.PartitionID]bool{},
		fetching:      map[queue.PartitionID]struct{}{},
		lostBodies:    map[queue.PartitionID]queue.SegmentID{},
		turns:         budget.Turns{},
		reloadWake:    make(chan struct{}, 1),
		spillWake:     make(chan struct{}, 1),
		repackWake:    make(chan struct{}, 1),
	}
}

// requestReload records that a consumer is using a partition. If the partition needs a segment, it wakes the reload
// task and returns true. The caller holds mu.
func (s *Slot) requestReload(id queue.PartitionID) bool {
	hasMessagesToReload := s.state.HasMessagesToReload(id)
	s.noteConsumer(id)
	// The question is only whether any segment is needed, so ask neededReloads for as few as possible.
	const tenantsMax = 1
	const withEarly = false
	if !hasMessagesToReload || len(s.neededReloads(id, tenantsMax, withEarly)) == 0 {
		return false
	}
	s.backlog.needReload[id] = struct{}{}
	signal(s.backlog.reloadWake)
	return true
}

// noteConsumer updates lastReceiveAt. The caller holds mu.
func (s *Slot) noteConsumer(id queue.PartitionID) {
	if s.limits.Budget.Load().Crowded() || s.state.HasMessagesToReload(id) { // Crowded: some queues may have to spill
		s.backlog.lastReceiveAt[id] = s.host.Clock.Now()
	}
}

// neededReloads returns the segments that a partition needs now. At most tenantsMax of them belong to tenants. If
// withEarly is true, it adds early reloads. These are the following segments, which are not needed yet, but can be
// reloaded in the same Raft entry. The caller holds mu.
func (s *Slot) neededReloads(id queue.PartitionID, tenantsMax int, withEarly bool) []queue.PendingReload {
	segmentsAhead := 2 // how many segments' worth of messages should be in memory
	search := true     // whether to reload more if there are enough messages, but none can be delivered
	plan := s.limits.Budget.Plan()
	hasSpareMemory := plan.HasSpareMemory(id.Queue, s.limits.SegmentMessages)
	if !hasSpareMemory || s.backlog.isFarAboveShare() { // reload only what is needed right now
		segmentsAhead = 0
		tenantsMax = 1
		search = plan.MaySearch(s.budgetView(id))
	}

	reloads := s.state.TenantReloads(id, segmentsAhead, search, tenantsMax)
	if s.state.NeedsReload(id, segmentsAhead, search) {
		if next, ok := s.state.NextReload(id); ok {
			reloads = append(reloads, next)
		}
		switch {
		case withEarly && segmentsAhead > 0:
			messages := plan.ReloadAtOnce(id.Queue, s.limits.SegmentMessages)
			reloads = append(reloads, s.state.EarlyReloads(id, messages)...)
		case withEarly && plan.HasSpareMemory(id.Queue, queue.BatchMax):
			reloads = append(reloads, s.state.EarlyReloadsForOneReceive(id)...)
		}
	}
	return reloads
}

// reloadSegments reloads segments for consumers whenever it is woken, until ctx ends.
func (s *Slot) reloadSegments(ctx context.Context) {
	for {
		select {
		case <-s.backlog.reloadWake:
		case <-ctx.Done():
			return
		}
		for {
			reloads := s.segmentsToReload()
			if len(reloads) == 0 || ctx.Err() != nil {
				break
			}
			if err := s.proposeReloads(ctx, reloads); err != nil && ctx.Err() == nil {
				s.host.Log.Warn("stored messages could not be reloaded; trying again", "slot", s.number, "error", err)
				_ = node.Wait(ctx, s.host.Clock, failedInterval) // it fails only if ctx has ended
			}
			s.paceIfDiskIsFull(ctx)
		}
	}
}

// segmentsToReload returns the next round of reloads, for the partitions that need segments and have the memory for
// them. It removes the partitions that need none from needReload.
func (s *Slot) segmentsToReload() (reloads []queue.PendingReload) {
	isLeader := s.replica.IsLeader()
	withEarly := s.replica.CheckDiskSpace() == nil // early reloads would take disk space in the Raft log
	s.mu.Lock()
	defer s.mu.Unlock()

	// Start after the partition that was served last, and wrap around.
	ids := slices.SortedFunc(maps.Keys(s.backlog.needReload), queue.PartitionID.Compare)
	start := slices.IndexFunc(ids, func(id queue.PartitionID) bool { return id.Compare(s.backlog.lastReloaded) > 0 })
	if start < 0 {
		start = 0
	}
	for _, id := range slices.Concat(ids[start:], ids[:start]) {
		needed := s.neededReloads(id, tenantReloadsMax, withEarly)
		if !isLeader || len(needed) == 0 {
			delete(s.backlog.needReload, id)
			continue
		}
		_, waitsForPeer := s.backlog.fetching[id]
		if waitsForPeer || len(reloads) >= reloadsMax {
			continue
		}
		if s.mayReload(id) {
			reloads = append(reloads, needed...)
		}
	}

	reloads = s.withinBudgetStep(reloads)
	if len(reloads) > 0 {
		s.backlog.lastReloaded = reloads[len(reloads)-1].Partition
	}
	return reloads
}

// withinBudgetStep shortens a list of reloads. It cuts the list after the reload that uses up the budget's step, which
// is how much memory a slot may take before it must report its size again.
func (s *Slot) withinBudgetStep(reloads []queue.PendingReload) []queue.PendingReload {
	bytesLeft := max(s.limits.Budget.Step(), reloadRoundBytesMin)
	for i := range reloads {
		bytesLeft -= reloads[i].Memory()
		if bytesLeft <= 0 {
			return reloads[:i+1]
		}
	}
	return reloads
}

// proposeReloads reads the segments, proposes their reloads, and waits until these are applied. It returns the first
// error. If this host cannot read a segment, the segment is reloaded in the background from a peer's copy. An early
// reload of such a segment is skipped, because it can wait.
func (s *Slot) proposeReloads(ctx context.Context, reloads []queue.PendingReload) error {
	var commands []queue.Command
	for i := range reloads {
		if records, err := s.recordsOf(&reloads[i].Segment); err == nil {
			commands = append(commands, reloads[i].Command(records))
		} else if !reloads[i].Early {
			s.reloadFromPeer(reloads[i])
		}
	}
	_, err := s.proposeAll(ctx, commands)
	return err
}

// reloadFromPeer starts a task that fetches a segment from a peer, and reloads it. Only the segment's own partition
// waits for that.
func (s *Slot) reloadFromPeer(reload queue.PendingReload) {
	segment := reload.Segment
	s.mu.Lock()
	s.backlog.fetching[reload.Partition] = struct{}{}
	s.mu.Unlock()
	s.tasks.Go(fmt.Sprintf("slot %d fetches a segment", s.number), func(ctx context.Context) {
		records, err := s.fetchSegment(ctx, &segment)
		if err == nil {
			_, err = s.proposeAll(ctx, []queue.Command{reload.Command(records)})
		}
		if err != nil && ctx.Err() == nil {
			s.host.Log.Warn("stored messages could not be reloaded; trying again", "slot", s.number, "partition",
				reload.Partition.String(), "error", err)
			if errors.Is(err, segmentstore.ErrMissing) {
				s.reportLostSegment(&segment, err)
			}
			_ = node.Wait(ctx, s.host.Clock, failedInterval) // it fails only if ctx has ended
		}

		s.mu.Lock()
		delete(s.backlog.fetching, reload.Partition)
		s.mu.Unlock()
		signal(s.backlog.reloadWake)
	})
}
