package frontend

import (
	"errors"

	"chasqui/backend/partitions"
	"chasqui/metadata/catalog"
)

// batchEntry identifies an entry of a request's batch in one queue.
type batchEntry struct {
	queue uint64
	id    string
}

// executeEntries passes the entries of a batch to the partitions with do, and returns a result and an error for each
// entry, or an error for the whole batch.
//
// If a part of the batch finds the queue deleted, the request is retried. The retry may find the same queue restored.
// It then leaves out the entries that were executed, so that they are not billed twice.
func executeEntries[E, R any](w *requestState, record *catalog.Queue, entries []E, idOf func(i int) string,
	do func([]E) ([]R, error)) (results []R, failed []error, err error) {
	if w.executed == nil {
		results, err = do(entries)
		var partial *partitions.PartialError
		if errors.Is(err, partitions.ErrReplaced) && errors.As(err, &partial) {
			w.executed = map[batchEntry]any{}
			for i, failure := range partial.Messages {
				if failure == nil {
					w.executed[batchEntry{record.ID, idOf(i)}] = results[i]
				}
			}
		}
		failed, err = w.failedEntries(len(results), err)
		return results, failed, err
	}
	results, failed = make([]R, len(entries)), make([]error, len(entries))
	var rest []E
	var places []int
	for i := range entries {
		if result, ok := w.executed[batchEntry{record.ID, idOf(i)}]; ok {
			results[i] = result.(R)
		} else {
			rest, places = append(rest, entries[i]), append(places, i)
		}
	}
	if len(rest) == 0 {
		return results, failed, nil
	}
	restResults, err := do(rest)
	restFailed, err := w.failedEntries(len(restResults), err)
	for i := range restFailed {
		results[places[i]], failed[places[i]] = restResults[i], restFailed[i]
	}
	return results, failed, err
}

// failedEntries splits err into one error for each of the n entries if the batch succeeded in part. Otherwise it
// returns err for the whole batch. It also does so if the queue was deleted meanwhile, because the request is then
// retried.
func (w *requestState) failedEntries(n int, err error) ([]error, error) {
	var partial *partitions.PartialError
	switch {
	case err == nil:
		return make([]error, n), nil
	case errors.Is(err, partitions.ErrReplaced) || !errors.As(err, &partial):
		return nil, err
	}
	w.partialErr = err
	return partial.Messages, nil
}
