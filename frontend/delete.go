package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/consumers"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// This file has DeleteMessage, ChangeMessageVisibility and their batch forms. All four name messages by receipt
// handles, and share one path: applyEntries verifies the handles, which say in which partition each message is, and
// sends the commands there. A single request is treated as a batch of one entry. "record" is the queue's entry in the
// catalog, which may come from a cache.

// Evidence: the limit of 12 hours in flight is from AWS's documentation, and its error text is moto's. gocloud.dev
// confirms the error code of a batch entry whose message was deleted.

// handleEntry is one entry of a request that names messages by their receipt handles.
type handleEntry struct {
	// id is the entry's ID in its batch. It is empty if the request is not a batch.
	id            string
	receiptHandle string
	visibilityMs  int64
	// explicitFailure moves the message to the dead-letter queue at once if it has been received too often. Only the
	// frontend's own background workers set it.
	explicitFailure bool
	// handle is the decoded receiptHandle.
	handle partitions.Handle
	// schedule is set if the entry deletes a schedule (a message that is sent repeatedly), which must be audited.
	schedule string
	// err says why the entry has failed. It is nil if the entry was executed.
	err error
}

func (e *handleEntry) isInBatch() bool { return e.id != "" }

// deleteMessage handles DeleteMessage.
func (s *Server) deleteMessage(ctx context.Context, c *caller,
	req *protocol.DeleteMessageRequest) (protocol.Response, error) {
	if req.Entry.ReceiptHandle == "" {
		return nil, missingParameter("ReceiptHandle")
	}
	return s.applyToMessage(ctx, c, queue.KindDelete, handleEntry{receiptHandle: req.Entry.ReceiptHandle})
}

// changeMessageVisibility handles ChangeMessageVisibility.
func (s *Server) changeMessageVisibility(ctx context.Context, c *caller,
	req *protocol.ChangeMessageVisibilityRequest) (protocol.Response, error) {
	if req.Entry.ReceiptHandle == "" {
		return nil, missingParameter("ReceiptHandle")
	}
	if !req.Entry.VisibilityTimeout.Set {
		return nil, missingParameter("VisibilityTimeout")
	}
	return s.applyToMessage(ctx, c, queue.KindVisibility, visibilityEntry(&req.Entry))
}

// applyToMessage deletes one message or changes its visibility, as kind says.
func (s *Server) applyToMessage(ctx context.Context, c *caller, kind queue.Kind,
	entry handleEntry) (protocol.Response, error) {
	record, err := s.queueOf(ctx, c)
	if err != nil {
		return nil, err
	}
	entries := []handleEntry{entry}
	consumerStats := func() *consumers.Consumer { return s.observer.consumerStats(c, record) }
	if err := s.applyEntries(ctx, &c.requestState, record, kind, entries, consumerStats, c); err != nil {
		return nil, err
	}
	if err := entries[0].err; err != nil {
		return nil, err
	}
	return protocol.Empty{}, nil
}

// deleteMessageBatch handles DeleteMessageBatch.
func (s *Server) deleteMessageBatch(ctx context.Context, c *caller,
	req *protocol.DeleteMessageBatchRequest) (protocol.Response, error) {
	result, err := s.applyToBatch(ctx, c, "DeleteMessageBatch", queue.KindDelete, deleteEntries(req.Entries))
	if err != nil {
		return nil, err
	}
	return &protocol.DeleteMessageBatchResponse{BatchResult: *result}, nil
}

func deleteEntries(given []protocol.DeleteEntry) []handleEntry {
	entries := make([]handleEntry, len(given))
	for i := range given {
		entries[i] = handleEntry{id: given[i].ID, receiptHandle: given[i].ReceiptHandle}
	}
	return entries
}

// changeMessageVisibilityBatch handles ChangeMessageVisibilityBatch.
func (s *Server) changeMessageVisibilityBatch(ctx context.Context, c *caller,
	req *protocol.ChangeMessageVisibilityBatchRequest) (protocol.Response, error) {
	result, err := s.applyToBatch(ctx, c, "ChangeMessageVisibilityBatch", queue.KindVisibility,
		visibilityEntries(req.Entries))
	if err != nil {
		return nil, err
	}
	return &protocol.ChangeMessageVisibilityBatchResponse{BatchResult: *result}, nil
}

func visibilityEntries(given []protocol.VisibilityEntry) []handleEntry {
	entries := make([]handleEntry, len(given))
	for i := range given {
		entries[i] = visibilityEntry(&given[i])
		if !given[i].VisibilityTimeout.Set {
			// Real clients have sent such entries, because their SDK left out a timeout of 0.
			entries[i].err = missingParameter("ChangeMessageVisibilityBatchRequestEntry." + strconv.Itoa(i+1) +
				".VisibilityTimeout")
		}
	}
	return entries
}

// visibilityEntry converts an entry of a request. It sets the entry's err if the timeout is out of range.
func visibilityEntry(req *protocol.VisibilityEntry) handleEntry {
	entry := handleEntry{id: req.ID, receiptHandle: req.ReceiptHandle, explicitFailure: req.Failed}
	seconds := req.VisibilityTimeout.Value
	if seconds < 0 || seconds > visibilitySecondsMax {
		entry.err = invalidParameter(strconv.FormatInt(seconds, 10), "VisibilityTimeout", "Must be between 0 and 43200.")
		return entry
	}
	entry.visibilityMs = seconds * 1000
	return entry
}

// applyToBatch looks up the queue of a client's request, and calls applyBatch.
func (s *Server) applyToBatch(ctx context.Context, c *caller, action string, kind queue.Kind,
	entries []handleEntry) (*protocol.BatchResult, error) {
	record, err := s.queueOf(ctx, c)
	if err != nil {
		return nil, err
	}
	consumerStats := func() *consumers.Consumer { return s.observer.consumerStats(c, record) }
	return s.applyBatch(ctx, &c.requestState, record, action, kind, entries, consumerStats, c)
}

// applyBatch validates the entry IDs of a batch, calls applyEntries, and lists which entries have succeeded and which
// have failed. action names the request in error texts.
func (s *Server) applyBatch(ctx context.Context, state *requestState, record *catalog.Queue, action string,
	kind queue.Kind, entries []handleEntry, consumerStats func() *consumers.Consumer,
	client *caller) (*protocol.BatchResult, error) {
	if err := checkEntryIDs(action, len(entries), func(i int) string { return entries[i].id }); err != nil {
		return nil, err
	}
	if err := s.applyEntries(ctx, state, record, kind, entries, consumerStats, client); err != nil {
		return nil, err
	}
	result := new(protocol.BatchResult)
	for i := range entries {
		if err := entries[i].err; err != nil {
			state.entryErr = apiErrorOf(err)
			result.Failed = append(result.Failed, protocol.FailedEntry{ID: entries[i].id, Fault: state.entryErr.Fault()})
		} else {
			result.Successful = append(result.Successful, entries[i].id)
		}
	}
	return result, nil
}

// applyEntries deletes the messages of the entries, or changes their visibility, as kind says. It skips entries that
// already have an error, and sets the error of each entry that fails. If it returns an error itself, the outcome of the
// entries is unknown, and it is safe to retry them all.
//
// consumerStats returns the statistics of the consumer, or nil if it is not counted. client is the caller whom the
// audit log names. It is nil for a background worker.
func (s *Server) applyEntries(ctx context.Context, state *requestState, record *catalog.Queue, kind queue.Kind,
	entries []handleEntry, consumerStats func() *consumers.Consumer, client *caller) error {
	valid, err := s.decodeHandles(ctx, state, record, entries)
	if err != nil || len(valid) == 0 {
		return err
	}

	// A client's deletion of a schedule is audited twice: the attempt now, and the outcome below.
	if kind == queue.KindDelete && client != nil {
		if err := s.auditScheduleDeleteAttempts(ctx, client, record, valid); err != nil {
			return err
		}
	}

	// From here on, the partitions detect a stale record. So tell checkStaleRecord that it has nothing left to refresh.
	state.unconfirmedRecord = nil
	// Each valid entry gets either the partition's result in codes, or an error in entryErrs.
	codes, entryErrs, err := executeEntries(state, record, valid, func(i int) string { return valid[i].id },
		func(entries []*handleEntry) ([]queue.Code, error) {
			return s.applyHandles(ctx, state, record, kind, entries)
		})
	defer s.auditDeletedSchedules(ctx, client, record, entries, err) // deferred until the entries' errors are set
	if err != nil {
		return err
	}
	for i, entry := range valid {
		entry.err = cmp.Or(entryErrs[i], entryError(entry, codes[i]))
	}
	if consumer := consumerStats(); consumer != nil {
		countApplied(consumer, state, record, kind, valid)
	}
	return nil
}

// decodeHandles sets the handle or the error of each entry that has no error yet, and returns the entries whose handles
// are valid. It returns partitions.ErrChanged if record is stale, so that the whole request must be retried.
func (s *Server) decodeHandles(ctx context.Context, state *requestState, record *catalog.Queue,
	entries []handleEntry) ([]*handleEntry, error) {
	receipts := newReceiptCodec(record)
	valid := make([]*handleEntry, 0, len(entries))
	for i := range entries {
		entry := &entries[i]
		if entry.err != nil {
			continue
		}
		handle, err := receipts.decode(entry.receiptHandle)
		if err == nil {
			entry.handle = handle
			valid = append(valid, entry)
			continue
		}

		// If the record is stale, the handle may belong to a new queue of the same name.
		entry.err = s.resolver.confirmRejection(ctx, state, err)
		if errors.Is(entry.err, partitions.ErrChanged) {
			return nil, entry.err
		}
	}
	return valid, nil
}

// countApplied adds a request's deletes or visibility changes to the statistics of its consumer.
func countApplied(stats *consumers.Consumer, state *requestState, record *catalog.Queue, kind queue.Kind,
	entries []*handleEntry) {
	if kind != queue.KindDelete {
		stats.ChangeVisibility(state.began)
		return
	}
	deleted := 0
	for _, entry := range entries {
		if entry.err == nil {
			deleted++
		}
	}
	// The partitions have reported how long the messages were held, and how many deletes were late.
	stats.Delete(deleted, state.deleteTiming.HeldMs, state.began)
	stats.NoteLate(state.deleteTiming.Lateness, time.Duration(record.Attributes.VisibilityTimeout)*time.Second)
}

// applyHandles sends entries with valid handles to their partitions, and returns a result code for each.
func (s *Server) applyHandles(ctx context.Context, state *requestState, record *catalog.Queue, kind queue.Kind,
	entries []*handleEntry) ([]queue.Code, error) {
	if kind == queue.KindDelete {
		handles := make([]partitions.Handle, len(entries))
		for i, entry := range entries {
			handles[i] = entry.handle
		}
		if state.failure != "" {
			return s.partitionsFor(state, record).DeleteFailed(ctx, record, handles)
		}
		return s.partitionsFor(state, record).Delete(ctx, record, handles)
	}
	changes := make([]partitions.VisibilityChange, len(entries))
	for i, entry := range entries {
		// A cancelled move would make the message visible at once, instead of after its backoff.
		mayMove := entry.explicitFailure && !s.redrives.LacksTarget(ctx, record)
		changes[i] = partitions.VisibilityChange{
			Handle:       entry.handle,
			VisibilityMs: entry.visibilityMs,
			Failed:       mayMove,
		}
	}
	return s.partitionsFor(state, record).ChangeVisibility(ctx, record, changes)
}

// entryError converts a partition's result code for one entry to the API's error, or to nil.
func entryError(entry *handleEntry, code queue.Code) error {
	switch code {
	case queue.OK:
		return nil
	case queue.HandleExpired:
		return receiptHandleUnusable(entry, "The receipt handle has expired")
	case queue.NotInFlight, queue.BadCommand: // BadCommand: the handle can only delete, like that of a schedule
		return receiptHandleUnusable(entry, "Message does not exist or is not available for visibility timeout change")
	case queue.VisibilityTooLong:
		return invalidParameter(strconv.FormatInt(entry.visibilityMs/1000, 10), "VisibilityTimeout",
			"Total VisibilityTimeout for the message is beyond the limit [43200 seconds]")
	default:
		return fmt.Errorf("partition %d returned %v for an entry", entry.handle.Partition, code)
	}
}
