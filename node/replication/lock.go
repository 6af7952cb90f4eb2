package replication

import "sync"

// fifoLock is a sync.RWMutex for holders that wait for other hosts, the disk or a timer. Callers acquire it in FIFO
// order. The clock of testing/synctest does not advance while a goroutine waits for a sync.RWMutex, so the holder's
// timer would never fire. It does advance while a goroutine waits for a fifoLock. The zero value is unlocked.
type fifoLock struct {
	mu      sync.Mutex // guards the fields below
	changed sync.Cond
	tickets uint64 // how many callers have come
	turn    uint64 // the ticket of the writer that holds the lock, or of the next caller
	readers int
}

// Lock waits until all earlier callers have unlocked.
func (l *fifoLock) Lock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitTurn()
	for l.readers > 0 {
		l.changed.Wait()
	}
}

// Unlock releases the write lock.
func (l *fifoLock) Unlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.passTurn()
}

// RLock waits until all earlier writers have unlocked.
func (l *fifoLock) RLock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitTurn()
	l.readers++
	l.passTurn()
}

// RUnlock releases a read lock.
func (l *fifoLock) RUnlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.readers == 0 {
		panic("replication: RUnlock of a lock that has no reader")
	}
	l.readers--
	l.changed.Broadcast()
}

func (l *fifoLock) awaitTurn() {
	if l.changed.L == nil {
		l.changed.L = &l.mu
	}
	ticket := l.tickets
	l.tickets++
	for l.turn != ticket {
		l.changed.Wait()
	}
}

func (l *fifoLock) passTurn() {
	if l.turn == l.tickets {
		panic("replication: Unlock of a lock that is not held")
	}
	l.turn++
	l.changed.Broadcast()
}
