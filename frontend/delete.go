package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/consumers"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

// handleEntry is one entry of a request that names messages by their receipt handles.
type handleEntry struct {
	// id is the id of the entry in its batch. It is empty if the request is no batch.
	id            string
	receiptHandle string
	visibilityMs  int64
	failed        bool // see protocol.VisibilityEntry
	handle        partitions.Handle
	// schedule is set if the entry deletes a schedule.
	schedule string
	// err says why the entry is refused. It is nil if the entry was executed.
	err error
}

// deleteMessage answers DeleteMessage.
func (s *Server) deleteMessage(ctx context.Context, c *caller,
	q *protocol.DeleteMessageRequest) (protocol.Response, error) {
	if q.Entry.ReceiptHandle == "" {
		return nil, missingParameter("ReceiptHandle")
	}
	if c.visitAction != "" {
		if done, err := s.removeForVisitor(ctx, c, q.Entry.ReceiptHandle); done || err != nil {
			return protocol.Empty{}, err
		}
	}
	return s.applyToMessage(ctx, c, queue.KindDelete, handleEntry{receiptHandle: q.Entry.ReceiptHandle})
}

// changeMessageVisibility answers ChangeMessageVisibility.
func (s *Server) changeMessageVisibility(ctx context.Context, c *caller,
	q *protocol.ChangeMessageVisibilityRequest) (protocol.Response, error) {
	if q.Entry.ReceiptHandle == "" {
		return nil, missingParameter("ReceiptHandle")
	}
	if !q.Entry.VisibilityTimeout.Set {
		return nil, missingParameter("VisibilityTimeout")
	}
	return s.applyToMessage(ctx, c, queue.KindVisibility, visibilityEntry(&q.Entry))
}

// applyToMessage deletes a message or changes its visibility.
func (s *Server) applyToMessage(ctx context.Context, c *caller, kind queue.Kind,
	entry handleEntry) (protocol.Response, error) {
	record, err := s.queueOf(ctx, c)
	if err != nil {
		return nil, err
	}
	entries := []handleEntry{entry}
	consumerOf := func() *consumers.Consumer { return s.consumerOf(c, record) }
	if err := s.apply(ctx, &c.requestState, record, kind, entries, consumerOf, c); err != nil {
		return nil, err
	}
	if err := entries[0].err; err != nil {
		return nil, err
	}
	return protocol.Empty{}, nil
}

// deleteMessageBatch answers DeleteMessageBatch.
func (s *Server) deleteMessageBatch(ctx context.Context, c *caller,
	q *protocol.DeleteMessageBatchRequest) (protocol.Response, error) {
	result, err := s.applyToBatch(ctx, c, "DeleteMessageBatch", queue.KindDelete, deleteEntries(q.Entries))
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

// changeMessageVisibilityBatch answers ChangeMessageVisibilityBatch.
func (s *Server) changeMessageVisibilityBatch(ctx context.Context, c *caller,
	q *protocol.ChangeMessageVisibilityBatchRequest) (protocol.Response, error) {
	result, err := s.applyToBatch(ctx, c, "ChangeMessageVisibilityBatch", queue.KindVisibility,
		visibilityEntries(q.Entries))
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

// visibilityEntry returns the entry. It sets its err if the timeout is out of range.
func visibilityEntry(q *protocol.VisibilityEntry) handleEntry {
	entry := handleEntry{id: q.ID, receiptHandle: q.ReceiptHandle, failed: q.Failed}
	seconds := q.VisibilityTimeout.Value
	if seconds < 0 || seconds > visibilitySecondsMax {
		entry.err = invalidParameter(strconv.FormatInt(seconds, 10), "VisibilityTimeout", "Must be between 0 and 43200.")
		return entry
	}
	entry.visibilityMs = seconds * 1000
	return entry
}

// applyToBatch deletes the messages of a batch or changes their visibility.
func (s *Server) applyToBatch(ctx context.Context, c *caller, action string, kind queue.Kind,
	entries []handleEntry) (*protocol.BatchResult, error) {
	record, err := s.queueOf(ctx, c)
	if err != nil {
		return nil, err
	}
	consumerOf := func() *consumers.Consumer { return s.consumerOf(c, record) }
	return s.applyBatch(ctx, &c.requestState, record, action, kind, entries, consumerOf, c)
}

// applyBatch is apply for the entries of a batch.
func (s *Server) applyBatch(ctx context.Context, w *requestState, record *catalog.Queue, action string, kind queue.Kind,
	entries []handleEntry, consumerOf func() *consumers.Consumer, by *caller) (*protocol.BatchResult, error) {
	if err := checkEntryIDs(action, len(entries), func(i int) string { return entries[i].id }); err != nil {
		return nil, err
	}
	if err := s.apply(ctx, w, record, kind, entries, consumerOf, by); err != nil {
		return nil, err
	}
	result := new(protocol.BatchResult)
	for i := range entries {
		if err := entries[i].err; err != nil {
			w.entryErr = apiErrorOf(err)
			result.Failed = append(result.Failed, protocol.FailedEntry{ID: entries[i].id, Fault: w.entryErr.Fault()})
		} else {
			result.Successful = append(result.Successful, entries[i].id)
		}
	}
	return result, nil
}

// apply deletes the messages of all entries without an error, or changes their visibility. It sets the errors of
// entries that are not executed. If apply itself returns an error, that may be so for all entries. It is safe to
// repeat them. consumerOf returns what counts deleted messages, or nil. by is nil for a worker.
func (s *Server) apply(ctx context.Context, w *requestState, record *catalog.Queue, kind queue.Kind,
	entries []handleEntry,
	consumerOf func() *consumers.Consumer, by *caller) error {
	receipts := newReceiptCodec(record)
	valid := make([]*handleEntry, 0, len(entries))
	for i := range entries {
		entry := &entries[i]
		if entry.err == nil {
			entry.handle, entry.err = receipts.decode(entry.receiptHandle)
			unsure := s.checkStaleRecord(ctx, w, entry.err)
			if errors.Is(unsure, partitions.ErrChanged) {
				return unsure
			}
			entry.err = cmp.Or(unsure, entry.err)
		}
		if entry.err == nil {
			valid = append(valid, entry)
		}
	}
	if len(valid) == 0 {
		return nil
	}
	if kind == queue.KindDelete && by != nil {
		if err := s.findSchedules(ctx, by, record, valid); err != nil {
			return err
		}
	}
	w.unconfirmedRecord = nil // the partitions judge
	codes, failed, err := executeEntries(w, record, valid, func(i int) string { return valid[i].id },
		func(entries []*handleEntry) ([]queue.Code, error) {
			return s.applyHandles(ctx, w, record, kind, entries)
		})
	defer s.auditDeletedSchedules(ctx, by, record, entries, err) // when the entries have their errors
	if err != nil {
		return err
	}
	for i, entry := range valid {
		entry.err = cmp.Or(failed[i], entryError(entry, codes[i]))
	}
	if consumer := consumerOf(); consumer != nil && kind == queue.KindDelete {
		refused := func(entry *handleEntry) bool { return entry.err != nil }
		consumer.Delete(len(slices.DeleteFunc(valid, refused)), w.timing.HeldMs, w.began)
		consumer.NoteLate(w.timing.Lateness, time.Duration(record.Attributes.VisibilityTimeout)*time.Second)
	} else if consumer != nil {
		consumer.ChangeVisibility(w.began)
	}
	return nil
}

// applyHandles sends entries with valid handles to their partitions.
func (s *Server) applyHandles(ctx context.Context, w *requestState, record *catalog.Queue, kind queue.Kind,
	entries []*handleEntry) ([]queue.Code, error) {
	if kind == queue.KindDelete {
		handles := make([]partitions.Handle, len(entries))
		for i, entry := range entries {
			handles[i] = entry.handle
		}
		return s.partitionsFor(w, record).Delete(ctx, record, handles)
	}
	changes := make([]partitions.VisibilityChange, len(entries))
	for i, entry := range entries {
		changes[i] = partitions.VisibilityChange{Handle: entry.handle, VisibilityMs: entry.visibilityMs,
			Failed: entry.failed && s.records.Level() >= feature.ExplicitFailures}
	}
	return s.partitionsFor(w, record).ChangeVisibility(ctx, record, changes)
}

// entryError returns the API's error for a partition's answer to one entry.
func entryError(entry *handleEntry, code queue.Code) error {
	switch code {
	case queue.OK:
		return nil
	case queue.HandleExpired:
		return receiptHandleUseless(entry, "The receipt handle has expired")
	case queue.NotInFlight, queue.BadCommand: // the latter for a handle that only deletes, such as that of a schedule
		return receiptHandleUseless(entry, "Message does not exist or is not available for visibility timeout change")
	case queue.VisibilityTooLong:
		return invalidParameter(strconv.FormatInt(entry.visibilityMs/1000, 10), "VisibilityTimeout",
			"Total VisibilityTimeout for the message is beyond the limit [43200 seconds]")
	default:
		return fmt.Errorf("partition %d answered an entry with %v", entry.handle.Partition, code)
	}
}
