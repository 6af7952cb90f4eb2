package frontendtest

import (
	"context"
	"fmt"
	"slices"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
)

// In production, most waiting messages are in segments on disk. So a World spills messages as soon as they are stored,
// and reloads them only for consumers. A feature that sees only the messages in memory then fails its tests.

// segmentMessages is how many messages a segment has.
const segmentMessages = 3

// maintain applies a command that the leader of a slot would propose. The caller holds Mu.
func (w *World) maintain(slot uint16, command queue.Command) *queue.Result {
	return stateOf(w, slot).ApplyCommand(w.NowMs(), &command)
}

// spill moves the waiting messages of a partition into segments. The caller holds Mu.
func (w *World) spill(slot uint16, id queue.PartitionID) {
	// A FIFO queue counts its delayed messages as visible while they are in segments.
	settings, _ := stateOf(w, slot).Settings(id)
	if w.KeepsInMemory || settings.DelayMs > 0 || stateOf(w, slot).HasMessagesToReload(id) {
		return
	}
	spill := queue.Command{Partition: id, Kind: queue.KindSpill, Spill: &queue.Spill{MaxMessages: segmentMessages}}
	for len(w.maintain(slot, spill).SpilledSeqs) > 0 {
	}
}

// reload brings the spilled messages of a partition back into memory. The caller holds Mu.
func (w *World) reload(slot uint16, id queue.PartitionID) {
	for {
		first, ok := stateOf(w, slot).FirstSegment(id)
		if !ok {
			return
		}
		if result := w.maintain(slot, first.ReloadCommand(first.Records)); result.Code != queue.OK {
			panic(fmt.Sprintf("reload of partition %v: %v", id, result.Code))
		}
	}
}

// prepare does what the leader of a slot does before a command. The caller holds Mu.
func (w *World) prepare(slot uint16, command *queue.Command) error {
	switch command.Kind {
	case queue.KindTake:
		return stateOf(w, slot).Scanner(command.Partition, w.NowMs()).Locate(command.Take, nil)
	case queue.KindReceive, queue.KindMoveTask:
		w.reload(slot, command.Partition)
	case queue.KindConfigure: // a split
		w.reload(slot, stateOf(w, slot).SplitParent(command))
	case queue.KindDelete:
		if slices.ContainsFunc(command.Deletes, queue.Handle.FromPeek) {
			w.reload(slot, command.Partition)
		}
	}
	return nil
}

// Scan implements partitions.Backend.
func (w *World) Scan(_ context.Context, slot uint16, id queue.PartitionID,
	query *queue.ScanQuery) (*queue.ScanPage, error) {
	if w.BeforeScan != nil {
		if err := w.BeforeScan(id); err != nil {
			return nil, err
		}
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	page, err := stateOf(w, slot).Scanner(id, w.NowMs()).Page(query, nil)
	if err != nil {
		return nil, err
	}
	received := new(queue.ScanPage) // as it comes over the network
	return received, msgpack.Decode(msgpack.Encode(page), received)
}
