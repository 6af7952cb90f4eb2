package frontend

import (
	"errors"

	"chasqui/backend/partitions"
	"chasqui/metadata/catalog"
)

// The entries of one batch may go to several partitions of a queue, and only some partitions may execute theirs. This
// file turns such a partial success into one error per entry.
//
// There is one special case. If a partition reports that the queue was deleted (partitions.ErrReplaced), the whole
// request is retried (resolver.retryIfStale), because the queue may have been restored since. The retry must skip the
// entries that the first attempt has executed, so that they are not executed and billed twice.

// batchEntry identifies one entry of a request's batch.
type batchEntry struct {
	queue uint64 // the queue's ID, which a restored queue keeps and a new queue of the same name does not
	id    string // the entry's ID in the batch
}

// executeEntries executes the entries of a batch by calling execute, which sends them to the partitions of the queue.
// record is that queue's record, and idOf(i) returns the batch entry ID of entries[i]. executeEntries returns either a
// result and an error for each entry, or err for the whole batch.
func executeEntries[E, R any](state *requestState, record *catalog.Queue, entries []E, idOf func(i int) string,
	execute func([]E) ([]R, error)) (results []R, entryErrs []error, err error) {
	if state.executedEntries != nil { // this is the retry of a batch that was partly executed
		return executeRemaining(state, record, entries, idOf, execute)
	}
	results, err = execute(entries)

	// If the request is going to be retried, remember the entries that have succeeded.
	var partial *partitions.PartialError
	if errors.Is(err, partitions.ErrReplaced) && errors.As(err, &partial) {
		state.executedEntries = map[batchEntry]any{}
		for i, failure := range partial.Messages { // one error per entry, or nil
			if failure == nil {
				state.executedEntries[batchEntry{queue: record.ID, id: idOf(i)}] = results[i]
			}
		}
	}
	entryErrs, err = state.splitBatchError(len(results), err)
	return results, entryErrs, err
}

// executeRemaining is executeEntries for the retry. It reuses the results of the first attempt, and passes only the
// other entries to execute.
func executeRemaining[E, R any](state *requestState, record *catalog.Queue, entries []E, idOf func(i int) string,
	execute func([]E) ([]R, error)) (results []R, entryErrs []error, err error) {
	results = make([]R, len(entries))
	entryErrs = make([]error, len(entries))
	var remaining []E
	var indexes []int // the index in entries of each remaining entry
	for i := range entries {
		if result, ok := state.executedEntries[batchEntry{queue: record.ID, id: idOf(i)}]; ok {
			results[i] = result.(R)
		} else {
			remaining = append(remaining, entries[i])
			indexes = append(indexes, i)
		}
	}
	if len(remaining) == 0 {
		return results, entryErrs, nil
	}

	newResults, err := execute(remaining)
	newEntryErrs, err := state.splitBatchError(len(newResults), err)
	for i := range newEntryErrs {
		results[indexes[i]] = newResults[i]
		entryErrs[indexes[i]] = newEntryErrs[i]
	}
	return results, entryErrs, err
}

// splitBatchError interprets the error of a batch of n entries. If the batch has succeeded fully or in part, it returns
// one error per entry, nil for those that have succeeded. If the batch has failed as a whole, or is going to be retried
// because the queue was deleted, it returns err as batchErr.
func (state *requestState) splitBatchError(n int, err error) (entryErrs []error, batchErr error) {
	if err == nil {
		return make([]error, n), nil
	}
	var partial *partitions.PartialError
	willBeRetried := errors.Is(err, partitions.ErrReplaced)
	if willBeRetried || !errors.As(err, &partial) {
		return nil, err
	}
	state.partialErr = err
	return partial.Messages, nil
}
