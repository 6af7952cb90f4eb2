package wal

import (
	"context"
	"fmt"
	"sync"
	"time"

	"chasqui/node"
	"chasqui/node/health"
)

// This file detects a hung disk. Each goroutine of the journal (the write-ahead log) runs its disk operations through a
// diskMonitor. The watchdog goroutine checks the monitors periodically.

// ticksPerDeadline is the number of watchdog ticks within Config.WriteDeadline.
const ticksPerDeadline = 8

// diskMonitor times the disk operations of one goroutine, so that the watchdog can detect an operation that does not
// return. It tracks one operation at a time.
type diskMonitor struct {
	journal *Journal

	mu         sync.Mutex // guards the fields below
	inProgress string     // describes the operation in progress; "" if there is none
	ticks      int        // watchdog ticks since the operation started

	began           time.Time                       // when the operation in progress started
	recentDurations [recentOperations]time.Duration // how long the latest operations took, newest first
}

func newDiskMonitor(j *Journal) *diskMonitor { return &diskMonitor{journal: j} }

// do runs a disk operation under the watchdog, and returns how long it took. what describes the operation in logs and
// errors.
func (m *diskMonitor) do(what string, operation func() error) (time.Duration, error) {
	m.begin(what)
	err := operation()
	elapsed := m.end()
	if elapsed > m.journal.cfg.SlowWrite {
		m.journal.host.Log.Warn("the disk is slow", "operation", what, "took", elapsed)
		// Also show a warning in "chasqui status". The warning expires by itself.
		m.journal.host.Problems.Note(health.SyncSlow, m.journal.dir, fmt.Sprintf("%s took %v", what,
			elapsed.Round(time.Millisecond)))
	}
	return elapsed, err
}

func (m *diskMonitor) begin(what string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.inProgress = what
	m.ticks = 0
	m.began = m.journal.host.Clock.Now()
}

func (m *diskMonitor) end() (elapsed time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	copy(m.recentDurations[1:], m.recentDurations[:]) // drops the oldest duration
	m.inProgress = ""
	m.recentDurations[0] = node.Since(m.journal.host.Clock, m.began)
	return m.recentDurations[0]
}

// isBusyLocked reports whether an operation is in progress.
func (m *diskMonitor) isBusyLocked() bool { return m.inProgress != "" }

// checkDeadline counts one watchdog tick against the operation in progress, if there is one. It returns an error if the
// operation has taken longer than Config.WriteDeadline.
func (m *diskMonitor) checkDeadline() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.isBusyLocked() {
		return nil
	}
	m.ticks++
	if m.ticks <= ticksPerDeadline {
		return nil
	}
	return fmt.Errorf("the disk hangs: %s has taken longer than %v", m.inProgress, m.journal.cfg.WriteDeadline)
}

// watchdog terminates the host when a disk operation takes longer than Config.WriteDeadline. Without it, a leader with
// a hung disk keeps sending heartbeats, and no other member can take over (hashicorp/raft #503, #614).
//
// It counts ticks instead of comparing times. So a process that was paused for a minute sees only one tick, and does
// not mistake the pause for a hung disk.
func watchdog(ctx context.Context, j *Journal, monitors ...*diskMonitor) {
	interval := max(j.cfg.WriteDeadline/ticksPerDeadline, time.Millisecond)
	// The ticks are aligned with other periodic work of the same interval, to save wakeups.
	for node.WaitAligned(ctx, j.host.Clock, interval) == nil {
		for _, m := range monitors {
			if err := m.checkDeadline(); err != nil {
				j.poison(err)
				return
			}
		}
	}
}
