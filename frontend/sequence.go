package frontend

import (
	"context"
	"fmt"
	"slices"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// The sequence numbers that clients see of a restored FIFO queue depend on the splits in its record
// (metadata/catalog/queue_sequence.go). A partition may have split since the request got that record.

// numberingOfSent returns a record of the queue that can number the sent messages.
func (r *resolver) numberingOfSent(ctx context.Context, record *catalog.Queue,
	sent []queue.Sent) (*catalog.Queue, error) {
	if !slices.ContainsFunc(sent, func(m queue.Sent) bool { return !record.HasSequenceBase(m.Seq) }) {
		return record, nil
	}
	return r.renewNumbering(ctx, record)
}

// numberingOfReceived returns a record of the queue that can number the received messages.
func (r *resolver) numberingOfReceived(ctx context.Context, record *catalog.Queue,
	found []queue.Message) (*catalog.Queue, error) {
	for i := range found {
		if !record.HasSequenceBase(found[i].Seq) {
			return r.renewNumbering(ctx, record)
		}
	}
	return record, nil
}

// renewNumbering fetches the current record. The partition has executed the request, so an error must neither claim
// the opposite nor make the frontend repeat the request. It therefore wraps none of the causes.
func (r *resolver) renewNumbering(ctx context.Context, record *catalog.Queue) (*catalog.Queue, error) {
	current, err := r.own.records.Renew(ctx, record.Account, record.Name)
	if err == nil && current.ID != record.ID {
		err = partitions.ErrReplaced
	}
	if err != nil {
		return nil, fmt.Errorf("%w: find the sequence numbers after a split: %s", metadata.ErrUnknownOutcome, err.Error())
	}
	return current, nil
}
