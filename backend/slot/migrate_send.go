package slot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/replication"
)

// This file sends the data of a migrating partition to its new slot (see migrate.go). All data travels in KindImport
// commands, and so through the new slot's Raft log. First come the segments (batches of messages on disk), one per
// command. When the partition is frozen, a snapshot of its state in memory follows in several parts.

const (
	// importTimeout bounds one KindImport command, with its retries.
	importTimeout = 10 * time.Second
	// importsInFlightMax is how many segments are sent concurrently.
	importsInFlightMax = 4
	// partBytes is the size of the parts into which the snapshot is cut.
	partBytes = 128 << 10
)

// sendSegments sends the segments that have not been sent yet, and returns their total size.
func (e *export) sendSegments(ctx context.Context, segments queue.SegmentLists) (totalBytes int64, err error) {
	var unsent []queue.Segment
	for segment := range segments.All() {
		if !e.sent[segment.ID] {
			unsent = append(unsent, segment)
			totalBytes += int64(segment.Size)
		}
	}
	// While the partition still serves, each command asks the new slot to reserve disk space for the remaining segments.
	// Once the partition is frozen, the commands no longer ask. By then the new slot has admitted the partition. And a
	// frozen partition is unavailable to clients, so it must not wait for disk space.
	e.mu.Lock()
	reservesSpace := migrantState(e.state, e.Migration) == notFrozen
	e.mu.Unlock()

	bytesLeft := totalBytes
	for batch := range slices.Chunk(unsent, importsInFlightMax) {
		payload := queue.Import{Migration: e.Number}
		if reservesSpace {
			payload.Disk = bytesLeft
		}
		if err := e.sendConcurrently(ctx, batch, payload); err != nil {
			return 0, err
		}
		for i := range batch {
			e.sent[batch[i].ID] = true
			bytesLeft -= int64(batch[i].Size)
		}
		e.mu.Lock()
		e.progress.Text = fmt.Sprintf("%d segments of stored messages are copied", len(e.sent))
		e.mu.Unlock()
	}
	return totalBytes, nil
}

// sendConcurrently calls sendSegment for all segments at once, and waits for them. It returns the first error.
func (e *export) sendConcurrently(ctx context.Context, segments []queue.Segment,
	payload queue.Import) (firstErr error) {
	results := make(chan error, len(segments))
	for i := range segments {
		send := func(context.Context) { results <- e.sendSegment(ctx, &segments[i], payload) }
		if !e.tasks.Go("send a segment", send) {
			results <- context.Canceled
		}
	}
	for range segments {
		if err := <-results; firstErr == nil {
			firstErr = err
		}
	}
	return firstErr
}

// sendSegment adds one segment to payload, and sends it. If this host cannot read the segment, it fetches it from a
// peer. It sends nothing if the segment is gone, because consumers have reached it meanwhile.
func (e *export) sendSegment(ctx context.Context, segment *queue.Segment, payload queue.Import) error {
	records, err := e.keeper.ReadIfNeeded(ctx, segment)
	if err != nil || records == nil {
		return err
	}
	payload.Segment = queue.Segment{ID: segment.ID, Sum: segment.Sum}
	payload.Data = records
	return e.sendImport(ctx, payload)
}

// sendResidentState completes the copy of a frozen partition. It sends the segments that have not been sent yet, and
// then the snapshot.
func (e *export) sendResidentState(ctx context.Context) error {
	e.mu.Lock()
	frozen := e.state.UnitSnapshot(e.Partition, e.Number)
	e.mu.Unlock()
	if frozen == nil { // the partition has been unfrozen meanwhile
		return errors.New("the partition is no longer paused")
	}
	if _, err := e.sendSegments(ctx, frozen.Segments()); err != nil {
		return err
	}

	var encoded bytes.Buffer
	if _, err := frozen.WriteTo(&encoded); err != nil {
		return err
	}
	frozen.Release() // frees the snapshot's memory
	for _, part := range queue.ImportCommands(e.Number, encoded.Bytes(), partBytes) {
		if err := e.sendImport(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

// sendImport executes one KindImport command in the new slot. It retries while that slot is unavailable or paused for a
// backup. It stops if this host loses the leadership, because the next leader sends everything again.
func (e *export) sendImport(ctx context.Context, payload queue.Import) error {
	ctx, cancel := context.WithTimeout(ctx, importTimeout)
	defer cancel()
	for e.replica.IsLeader() {
		command := &queue.Command{Partition: e.Partition, Kind: queue.KindImport, Import: &payload}
		result, err := e.migrator.Do(ctx, e.To, command)
		var retryable bool
		switch {
		case err != nil:
			retryable = errors.Is(err, backend.ErrUnavailable)
			err = fmt.Errorf("slot %d rejected the partition: %w", e.To, err)
		case result.Code != queue.OK:
			retryable = result.Code == queue.MovesPaused
			err = fmt.Errorf("slot %d rejected the partition: %v", e.To, result.Code)
		}
		if !retryable || node.Wait(ctx, e.host.Clock, retryPause) != nil {
			return err
		}
	}
	return replication.ErrNotLeader
}
