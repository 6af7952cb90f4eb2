package push

import (
	"context"
	"sync"
	"time"

	"chasqui/metadata"
	"chasqui/node"
)

const (
	// memoryMax bounds the bytes of the messages that a frontend has received and not yet pushed, or has from sources
	// and not yet stored. feedMemoryMax is apart from it, for messages of topics on their way to queues, which must wait
	// for no server outside.
	memoryMax     = 128 << 20
	feedMemoryMax = 64 << 20
	// smallBytes is how much a holder can have and still use the reserve.
	smallBytes = 256 << 10
)

// holder is a queue that has room. Answers of a queue elsewhere count separately, because a forwarded message is
// released only after its answer was read.
type holder struct {
	metadata.QueueKey
	answers bool
	server  string // where the messages go, "" if that is no server outside
}

// ofServer returns the holder that stands for all queues of the account with the same server.
func (h holder) ofServer() holder {
	return holder{QueueKey: metadata.QueueKey{Account: h.Account}, server: h.server}
}

// memory counts those bytes, so that slow servers do not keep out the messages of others. One account can have half of
// the limit. A holder gets more only while it has less than it leaves to others, and the last eighth of the limit is a
// reserve for holders that have little. A quarter of the reserve is for servers that have little, because many queues
// may share a slow server. The methods may be called concurrently.
type memory struct {
	limit int

	mu       sync.Mutex // guards the fields below
	held     int
	accounts map[string]int
	holders  map[holder]int
	freed    chan struct{} // closed and replaced when there is more room
}

func newMemory(limit int) *memory {
	return &memory{limit: limit, accounts: map[string]int{}, holders: map[holder]int{}, freed: make(chan struct{})}
}

// take waits until there is room for a message of the size each, and takes the room for up to most of them. It returns
// their number, or 0 if ctx ends.
func (m *memory) take(ctx context.Context, by holder, each, most int) int {
	for {
		m.mu.Lock()
		n := 0
		for ; n < most && m.fits(by, each); n++ {
			m.add(by, each)
		}
		freed := m.freed
		m.mu.Unlock()
		if n > 0 {
			return n
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return 0
		}
	}
}

// fits reports whether a holder may have so many more bytes.
func (m *memory) fits(by holder, bytes int) bool {
	left := min(m.limit-m.held, m.limit/2-m.accounts[by.Account]) - bytes
	return left >= 0 && m.holders[by] <= max(smallBytes, left-m.limit/8) &&
		(by.server == "" || left >= m.limit/32 || m.holders[by.ofServer()] <= smallBytes)
}

func (m *memory) add(by holder, bytes int) {
	m.held += bytes
	if m.accounts[by.Account] += bytes; m.accounts[by.Account] == 0 {
		delete(m.accounts, by.Account)
	}
	for _, h := range []holder{by, by.ofServer()} {
		if m.holders[h] += bytes; m.holders[h] == 0 {
			delete(m.holders, h)
		}
	}
}

// force takes room for messages that are in memory already.
func (m *memory) force(by holder, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.add(by, bytes)
}

// give returns room.
func (m *memory) give(by holder, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.add(by, -bytes)
	close(m.freed)
	m.freed = make(chan struct{})
}

// drain waits until no message is held, or until the time is over.
func (m *memory) drain(clock node.Clock, most time.Duration) {
	end := clock.Now().Add(most)
	for {
		m.mu.Lock()
		held, freed := m.held, m.freed
		m.mu.Unlock()
		if held == 0 || !node.WaitFor(context.Background(), clock, freed, end.Sub(clock.Now())) {
			return
		}
	}
}
