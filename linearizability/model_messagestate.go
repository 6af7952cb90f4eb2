package linearizability

import "slices"

// This file defines the state of the model in model_message.go. Porcupine remembers every state that it has visited, so
// a state must be immutable, and cheap to copy, hash and compare.

// messageState is the state of a window's messages, which are numbered from 0. In a FIFO group, the numbers are in the
// order of the sequence numbers.
type messageState struct {
	messages statusList
	// now is the earliest time at which the latest step can have taken effect.
	now int64
	// head only shortens the search for the first message of a FIFO group: all messages with lower numbers are gone.
	head   int
	paused bool
	ended  bool // stepEnd has happened
}

// messageStatus is the state of one message. The zero value is a message that has not been stored.
type messageStatus struct {
	phase phase
	// forgotten says that the message's deduplication ID may be used again.
	forgotten bool
	// hold is the latest hold of the message, or noHold. Its time may be over.
	hold holdID
	// handle is the receipt handle of the latest receive, or noHandle.
	handle handleID
}

// phase is a part of a message's stay in its queue.
type phase uint8

const (
	notStored phase = iota
	inQueue
	gone // deleted, purged, expired, or moved to another queue
)

// holdID is an index into messageModel.holds, and handleID into messageModel.receiveCounts.
type (
	holdID   int32
	handleID int32
)

const (
	noHold   holdID   = 0
	noHandle handleID = 0
)

func (s *messageState) equal(other *messageState) bool {
	sameFlags := s.paused == other.paused && s.ended == other.ended
	return sameFlags && s.now == other.now && s.messages.equal(other.messages)
}

func (s *messageState) hash() uint64 { return mixHash(s.messages.hash, uint64(s.now)) }

// waitUntil lets the current step take effect no earlier than moment.
func (s *messageState) waitUntil(moment int64) { s.now = max(s.now, moment) }

// statusList is an array with the status of each message. It is a persistent data structure: a copy of a list shares
// its chunks with the original, and set copies only the chunk that it changes.
type statusList struct {
	chunks []*statusChunk
	// hash combines the hashes of all statuses with XOR, so that set can update it.
	hash uint64
}

const statusesPerChunk = 32

type statusChunk [statusesPerChunk]messageStatus

// newStatusList returns a list of n messages that have not been stored.
func newStatusList(n int) statusList {
	chunks := (n + statusesPerChunk - 1) / statusesPerChunk
	return statusList{chunks: slices.Repeat([]*statusChunk{{}}, chunks)}
}

func (l statusList) at(i int) messageStatus { return l.chunks[i/statusesPerChunk][i%statusesPerChunk] }

// set changes the status of message i. Copies of the list keep the old status.
func (l *statusList) set(i int, status messageStatus) {
	l.hash ^= l.at(i).hash(i) ^ status.hash(i)
	chunk := *l.chunks[i/statusesPerChunk]
	chunk[i%statusesPerChunk] = status
	l.chunks = slices.Clone(l.chunks)
	l.chunks[i/statusesPerChunk] = &chunk
}

// setAllStored is like set for each message that has been stored, but copies each chunk at most once.
func (l *statusList) setAllStored(status messageStatus) {
	l.chunks = slices.Clone(l.chunks)
	for c, original := range l.chunks {
		chunk := *original
		for k, old := range chunk {
			if old.phase != notStored {
				i := c*statusesPerChunk + k
				l.hash ^= old.hash(i) ^ status.hash(i)
				chunk[k] = status
			}
		}
		if chunk != *original {
			l.chunks[c] = &chunk
		}
	}
}

func (l statusList) equal(other statusList) bool {
	sameChunk := func(a, b *statusChunk) bool { return a == b || *a == *b }
	return l.hash == other.hash && slices.EqualFunc(l.chunks, other.chunks, sameChunk)
}

// hash returns a hash of the status as that of message i.
func (status messageStatus) hash(i int) uint64 {
	h := mixHash(fnvOffset, uint64(i))
	h = mixHash(h, uint64(status.phase))
	h = mixHash(h, uint64(status.hold))
	return mixHash(h, uint64(status.handle))
}

// The parameters of the 64-bit FNV-1a hash.
const (
	fnvOffset = 14695981039346656037
	fnvPrime  = 1099511628211
)

// mixHash is one step of FNV-1a on a whole word. It also folds the high bits into the low ones.
func mixHash(h, word uint64) uint64 {
	h = (h ^ word) * fnvPrime
	return h ^ h>>29
}
