package queue

import "slices"

// Frontends encrypt messages, and each receive lists the IDs of the data keys (encryption keys) that its frontend has.
// A message under another key is not delivered, counted, removed or dead-lettered, because the frontend could not
// decrypt it. A standard queue skips the message. On a FIFO queue it also blocks the later messages of its group. The
// result lists the missing keys, so that the frontend can fetch them and retry.
//
// A receive stops after it has skipped SkippedMax messages, so the messages after these wait too. Otherwise every
// receive would scan a long backlog while the key management service is down.
//
// A move task (move_task.go) selects messages with the same code as a receive. Its filter skips the messages for which
// it finds no target queue.

// ReceiveFilter accepts the messages that a receiver can decrypt, and records the keys that it lacks. A nil
// ReceiveFilter accepts all messages.
type ReceiveFilter struct {
	keys []uint64
	// task is set if the filter selects messages for a move task instead of a receiver. keys is then unused.
	task    *TaskState
	skipped int
	// MissingKeys has the data keys of skipped messages, at most KeysMax.
	MissingKeys []uint64
}

// isForTask reports whether the filter selects messages for a move task. The filter may be nil.
func (filter *ReceiveFilter) isForTask() bool { return filter != nil && filter.task != nil }

// plaintextOnly has only key 0, which stands for unencrypted messages.
var plaintextOnly = []uint64{0}

// Filter returns a new filter for the receiver's keys.
func (r *Receive) Filter() *ReceiveFilter {
	if len(r.Keys) == 0 {
		return &ReceiveFilter{keys: plaintextOnly}
	}
	return &ReceiveFilter{keys: r.Keys}
}

// CanDecrypt reports whether the receiver has the given data key. If not, it counts a skipped message and adds the key
// to MissingKeys.
func (filter *ReceiveFilter) CanDecrypt(dataKey uint64) bool {
	if filter.hasKey(dataKey) {
		return true
	}
	filter.recordMissingKey(dataKey)
	return false
}

func (filter *ReceiveFilter) hasKey(dataKey uint64) bool {
	return filter == nil || slices.Contains(filter.keys, dataKey)
}

// recordMissingKey counts a message that is skipped because the receiver lacks its key, and adds the key to
// MissingKeys.
func (filter *ReceiveFilter) recordMissingKey(dataKey uint64) {
	filter.skipped++
	if len(filter.MissingKeys) < KeysMax && !slices.Contains(filter.MissingKeys, dataKey) {
		filter.MissingKeys = append(filter.MissingKeys, dataKey)
	}
}

// ScanLimitReached reports whether the filter has skipped so many messages that the caller must stop searching. A move
// task that selects messages by their origin (ReturnPolicy) skips many on purpose, so its limit is higher.
func (filter *ReceiveFilter) ScanLimitReached() bool {
	if filter.isForTask() && filter.task.policy != nil {
		return filter.skipped >= PolicySkippedMax
	}
	return filter != nil && filter.skipped >= SkippedMax
}

// passes reports whether the filter accepts m. If not, the filter counts m as skipped.
func (m *message) passes(filter *ReceiveFilter) bool {
	if !filter.isForTask() {
		return filter.CanDecrypt(m.content.DataKey)
	}
	_, ok := m.targetFor(filter.task)
	if !ok {
		filter.skipped++
	}
	return ok
}

// keyPasses is passes for the message with the given key in one of the partition's indexes.
func (p *partition) keyPasses(filter *ReceiveFilter, key timeKey) bool {
	if filter == nil {
		return true
	}
	m := p.mustGet(key.seq)
	return m.passes(filter)
}
