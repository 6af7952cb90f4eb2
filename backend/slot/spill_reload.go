package slot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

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

// requestReload records that a consumer is using a partition. If the partition needs a segment, it wakes the reload
// task and returns true. The caller holds mu.
func (b *backlog) requestReload(id queue.PartitionID) bool {
	hasMessagesToReload := b.state.HasMessagesToReload(id)
	b.noteConsumer(id)
	// The question is only whether any segment is needed, so ask neededReloads for as few as possible.
	const tenantsMax = 1
	const withEarly = false
	if !hasMessagesToReload || len(b.neededReloads(id, tenantsMax, withEarly)) == 0 {
		return false
	}
	b.needReload[id] = struct{}{}
	b.reloadWake.Notify()
	return true
}

// noteConsumer updates lastReceiveAt. The caller holds mu.
func (b *backlog) noteConsumer(id queue.PartitionID) {
	if b.limits.Budget.Load().Crowded() || b.state.HasMessagesToReload(id) { // Crowded: some queues may have to spill
		b.lastReceiveAt[id] = b.host.Clock.Now()
	}
}

// neededReloads returns the segments that a partition needs now. At most tenantsMax of them belong to tenants. If
// withEarly is true, it adds early reloads. These are the following segments, which are not needed yet, but can be
// reloaded in the same Raft entry. The caller holds mu.
func (b *backlog) neededReloads(id queue.PartitionID, tenantsMax int, withEarly bool) []queue.PendingReload {
	segmentsAhead := 2 // how many segments' worth of messages should be in memory
	search := true     // whether to reload more if there are enough messages, but none can be delivered
	plan := b.limits.Budget.Plan()
	hasSpareMemory := plan.HasSpareMemory(id.Queue, b.limits.SegmentMessages)
	if !hasSpareMemory || b.isFarAboveShare() { // reload only what is needed right now
		segmentsAhead = 0
		tenantsMax = 1
		search = plan.MaySearch(b.budgetView(id))
	}

	reloads := b.state.TenantReloads(id, segmentsAhead, search, tenantsMax)
	if b.state.NeedsReload(id, segmentsAhead, search) {
		if next, ok := b.state.NextReload(id); ok {
			reloads = append(reloads, next)
		}
		switch {
		case withEarly && segmentsAhead > 0:
			messages := plan.ReloadAtOnce(id.Queue, b.limits.SegmentMessages)
			reloads = append(reloads, b.state.EarlyReloads(id, messages)...)
		case withEarly && plan.HasSpareMemory(id.Queue, queue.BatchMax):
			reloads = append(reloads, b.state.EarlyReloadsForOneReceive(id)...)
		}
	}
	return reloads
}

// reloadSegments reloads segments for consumers whenever it is woken, until ctx ends.
func (b *backlog) reloadSegments(ctx context.Context) {
	for b.reloadWake.Wait(ctx) {
		for {
			reloads := b.segmentsToReload()
			if len(reloads) == 0 || ctx.Err() != nil {
				break
			}
			if err := b.proposeReloads(ctx, reloads); err != nil {
				b.backOff(ctx, "stored messages could not be reloaded; trying again", "error", err)
			}
			b.paceIfDiskIsFull(ctx)
		}
	}
}

// segmentsToReload returns the next round of reloads, for the partitions that need segments and have the memory for
// them. It removes the partitions that need none from needReload.
func (b *backlog) segmentsToReload() (reloads []queue.PendingReload) {
	isLeader := b.replica.IsLeader()
	withEarly := b.replica.CheckDiskSpace() == nil // early reloads would take disk space in the Raft log
	b.mu.Lock()
	defer b.mu.Unlock()

	// Start after the partition that was served last, and wrap around.
	ids := slices.SortedFunc(maps.Keys(b.needReload), queue.PartitionID.Compare)
	start := slices.IndexFunc(ids, func(id queue.PartitionID) bool { return id.Compare(b.lastReloaded) > 0 })
	if start < 0 {
		start = 0
	}
	for _, id := range slices.Concat(ids[start:], ids[:start]) {
		needed := b.neededReloads(id, tenantReloadsMax, withEarly)
		if !isLeader || len(needed) == 0 {
			delete(b.needReload, id)
			continue
		}
		_, waitsForPeer := b.fetching[id]
		if waitsForPeer || len(reloads) >= reloadsMax {
			continue
		}
		if b.mayReload(id) {
			reloads = append(reloads, needed...)
		}
	}

	reloads = b.withinBudgetStep(reloads)
	if len(reloads) > 0 {
		b.lastReloaded = reloads[len(reloads)-1].Partition
	}
	return reloads
}

// withinBudgetStep shortens a list of reloads. It cuts the list after the reload that uses up the budget's step, which
// is how much memory a slot may take before it must report its size again.
func (b *backlog) withinBudgetStep(reloads []queue.PendingReload) []queue.PendingReload {
	bytesLeft := max(b.limits.Budget.Step(), reloadRoundBytesMin)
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
func (b *backlog) proposeReloads(ctx context.Context, reloads []queue.PendingReload) error {
	var commands []queue.Command
	for i := range reloads {
		if records, err := b.keeper.ReadLocal(&reloads[i].Segment); err == nil {
			commands = append(commands, reloads[i].Command(records))
		} else if !reloads[i].Early {
			b.reloadFromPeer(reloads[i])
		}
	}
	_, err := b.proposeAll(ctx, commands)
	return err
}

// reloadFromPeer starts a task that fetches a segment from a peer, and reloads it. Only the segment's own partition
// waits for that.
func (b *backlog) reloadFromPeer(reload queue.PendingReload) {
	segment := reload.Segment
	b.mu.Lock()
	b.fetching[reload.Partition] = struct{}{}
	b.mu.Unlock()
	b.tasks.Go(fmt.Sprintf("slot %d fetches a segment", b.number), func(ctx context.Context) {
		records, err := b.keeper.Fetch(ctx, &segment)
		if err == nil {
			_, err = b.proposeAll(ctx, []queue.Command{reload.Command(records)})
		}
		if err != nil && ctx.Err() == nil {
			b.warn(ctx, "stored messages could not be reloaded; trying again",
				"partition", reload.Partition.String(), "error", err)
			if errors.Is(err, segmentstore.ErrMissing) {
				b.keeper.ReportLost(&segment, err)
			}
			_ = node.Wait(ctx, b.host.Clock, failedInterval) // it fails only if ctx has ended
		}

		b.mu.Lock()
		delete(b.fetching, reload.Partition)
		b.mu.Unlock()
		b.reloadWake.Notify()
	})
}
