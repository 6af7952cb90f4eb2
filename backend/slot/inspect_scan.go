package slot

import (
	"context"
	"errors"
	"slices"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
)

// This file does the I/O of a scan, which lists the messages of a partition wherever they are
// (backend/queue/inspect_scan.go). It holds the slot's lock only to copy the partition, so no consumer waits for it.

// errSegmentMoved means that a segment was reloaded or deleted after a scan had copied its partition.
var errSegmentMoved = errors.New("stored messages were reloaded or deleted while they were read")

// Scan returns one page of the messages of a partition, from this host's memory or disk, or else from a peer. The read
// is linearizable, and fails on a follower.
func (s *Slot) Scan(ctx context.Context, id queue.PartitionID, query *queue.ScanQuery) (*queue.ScanPage, error) {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return nil, err
	}
	var page *queue.ScanPage
	err := s.withScanner(ctx, id, func(scanner *queue.Scanner, readRecords queue.RecordReader) (err error) {
		page, err = scanner.Page(query, readRecords)
		if err != nil {
			return err
		}
		return s.readPageBodies(ctx, page)
	})
	return page, err
}

// withScanner calls use with a copy of a partition, and with a reader for its segments. Nothing keeps these segments on
// the disk meanwhile. So if one is gone, use is called again with a newer copy.
func (s *Slot) withScanner(ctx context.Context, id queue.PartitionID,
	use func(*queue.Scanner, queue.RecordReader) error) error {
	for ctx.Err() == nil {
		nowMs := s.replica.NowMs()
		s.mu.Lock()
		scanner := s.state.Scanner(id, nowMs)
		s.mu.Unlock()

		err := use(scanner, func(segment *queue.Segment) ([]byte, error) { return s.readForScan(ctx, segment) })

		s.mu.Lock()
		s.state.Learn(scanner)
		s.mu.Unlock()
		if !errors.Is(err, errSegmentMoved) && !errors.Is(err, segmentstore.ErrBodyMoved) {
			return err
		}
	}
	return ctx.Err()
}

// readForScan returns the records of a segment, or no bytes if no reachable host can read them. Operators are then
// warned.
func (s *Slot) readForScan(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if records, err := s.keeper.ReadLocal(segment); err == nil {
		return records, nil
	}
	isInUse := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		_, ok := s.state.HasSegment(segment)
		return ok
	}
	if !isInUse() {
		return nil, errSegmentMoved
	}
	records, err := s.keeper.Fetch(ctx, segment)
	switch {
	case !errors.Is(err, segmentstore.ErrMissing):
		return records, err
	case !isInUse():
		return nil, errSegmentMoved
	default:
		s.keeper.ReportLost(segment, err)
		return nil, nil
	}
}

// readPageBodies reads the evicted bodies of a page. It leaves out the messages whose bodies no reachable host has.
func (s *Slot) readPageBodies(ctx context.Context, page *queue.ScanPage) error {
	err := s.keeper.ReadBodies(ctx, segmentstore.LackingBodies(page.Messages))
	if !errors.Is(err, segmentstore.ErrMissing) {
		return err
	}
	page.Messages = slices.DeleteFunc(page.Messages, func(m queue.Scanned) bool { return m.BodyRef() != nil })
	page.Incomplete = true
	return nil
}
