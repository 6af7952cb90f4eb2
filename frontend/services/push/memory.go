package push

import (
	"context"
	"sync"
	"time"

	"chasqui/node"
)

// memoryMax bounds the bytes of the messages that a frontend has received and not yet pushed, or has from sources and
// not yet stored. One account can have half
// of that, so that its slow servers do not keep out the messages of others.
const memoryMax = 128 << 20

// memory counts those bytes. Its methods may be called concurrently.
type memory struct {
	mu       sync.Mutex // guards the fields below
	held     int
	accounts map[string]int
	freed    chan struct{} // closed and replaced when there is more room
}

func newMemory() *memory { return &memory{accounts: map[string]int{}, freed: make(chan struct{})} }

// take waits until there is room for a message of the size each, and takes the room for up to most of them. It returns
// their number, or 0 if ctx ends.
func (m *memory) take(ctx context.Context, account string, each, most int) int {
	for {
		m.mu.Lock()
		n := min(most, (memoryMax-m.held)/each, (memoryMax/2-m.accounts[account])/each)
		if n > 0 {
			m.held += n * each
			m.accounts[account] += n * each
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

// give returns room.
func (m *memory) give(account string, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held -= bytes
	if m.accounts[account] -= bytes; m.accounts[account] == 0 {
		delete(m.accounts, account)
	}
	close(m.freed)
	m.freed = make(chan struct{})
}

// drain waits until no message is held, or until the time is over.
func (m *memory) drain(clock node.Clock, most time.Duration) {
	timer := clock.NewTimer(most)
	defer timer.Stop()
	for {
		m.mu.Lock()
		held, freed := m.held, m.freed
		m.mu.Unlock()
		if held == 0 {
			return
		}
		select {
		case <-freed:
		case <-timer.C():
			return
		}
	}
}
