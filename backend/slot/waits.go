package slot

import (
	"container/heap"
	"container/list"
	"context"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/replication"
	"chasqui/node/wakeup"
)

// A long poll waits on the leader, outside the Raft log. Its waiter is woken when a receive would find a message, and
// the frontend then sends an ordinary receive. So a consumer that disconnects while it waits takes no message with it,
// and ten thousand waiting consumers write nothing to the log.
//
// A waiter is woken when
//   - a command on its partition has made a message receivable (a send, or a delete or visibility change that unlocks
//     a message group), or has changed the queue (a purge or a deletion);
//   - a message becomes receivable without a command, because a delay or a visibility timeout ends;
//   - this host no longer leads the slot, so the waiter must ask another host.
//
// Only as many waiters are woken as are needed for the receivable messages, the longest waiting first. If they do not
// receive the messages, others are woken after recheckInterval. So no message is stuck when a woken consumer has died.

const (
	// leaderInterval is how often the slot checks that this host still leads, while long polls wait.
	leaderInterval = 100 * time.Millisecond
	// recheckInterval is the time after which a partition is checked again if it has both receivable messages and
	// waiters.
	recheckInterval = 20 * time.Millisecond
)

// waiter is one waiting long poll.
type waiter struct {
	partition   queue.PartitionID
	version     uint64 // the version of the queue's settings that the waiting frontend knows
	maxMessages int    // the largest number of messages it wants
	finish      func(receivable bool, err error)
	element     *list.Element // its place in partitionWaits.waiters; nil once it is woken or cancelled
	cancelled   bool          // its context has ended
}

// wakeUp ends the long poll, and tells its frontend that a receive is worth trying.
func (w *waiter) wakeUp() { w.finish(true, nil) }

// fail ends the long poll with an error.
func (w *waiter) fail(err error) { w.finish(false, err) }

// waitTable holds the waiters of a slot. Slot.mu guards it.
type waitTable struct {
	partitions map[queue.PartitionID]*partitionWaits
	dirty      []queue.PartitionID // partitions with waiters that the current Raft entry may have changed
	alarm      wakeup.Signal       // wakes watchWaits when the next check may be due earlier
	checks     checkHeap           // the partitions whose nextCheckMs is not never
}

// checkHeap orders partitions by nextCheckMs. It implements heap.Interface.
type checkHeap []*partitionWaits

func (h checkHeap) Len() int { return len(h) }

func (h checkHeap) Less(i, j int) bool { return h[i].nextCheckMs < h[j].nextCheckMs }

func (h checkHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapIndex = i
	h[j].heapIndex = j
}

func (h *checkHeap) Push(x any) {
	p := x.(*partitionWaits)
	p.heapIndex = len(*h)
	*h = append(*h, p)
}

func (h *checkHeap) Pop() any {
	last := len(*h) - 1
	p := (*h)[last]
	*h = slices.Delete(*h, last, last+1)
	return p
}

// partitionWaits are the waiters of one partition, the longest waiting first.
type partitionWaits struct {
	id          queue.PartitionID
	waiters     list.List       // of *waiter
	version     settingsVersion // the version that all these waiters know
	nextCheckMs int64           // when to check again if no command comes, or never
	heapIndex   int             // its place in waitTable.checks
	dirty       bool            // the partition is in waitTable.dirty
}

// never is the value of nextCheckMs if no check is scheduled.
const never = 0

// settingsVersion identifies a version of a partition's settings. The zero value means that the partition has none.
type settingsVersion struct {
	version uint64
	ok      bool
}

func newWaitTable() waitTable {
	return waitTable{partitions: make(map[queue.PartitionID]*partitionWaits), alarm: wakeup.New()}
}

// notify wakes watchWaits, so that it computes the time of its next check again.
func (t *waitTable) notify() { t.alarm.Notify() }

// markDirty records that the long polls on a partition must be checked, because it may have changed.
func (t *waitTable) markDirty(id queue.PartitionID) {
	if p := t.partitions[id]; p != nil && !p.dirty {
		p.dirty = true
		t.dirty = append(t.dirty, id)
	}
}

func (t *waitTable) markAllDirty() {
	for id := range t.partitions {
		t.markDirty(id)
	}
}

func (t *waitTable) remove(w *waiter) {
	p := t.partitions[w.partition]
	p.waiters.Remove(w.element)
	w.element = nil
	if p.waiters.Len() == 0 {
		t.setNextCheck(p, never)
		delete(t.partitions, w.partition)
	}
}

// setNextCheck sets p.nextCheckMs.
func (t *waitTable) setNextCheck(p *partitionWaits, atMs int64) {
	if p.nextCheckMs != never {
		heap.Remove(&t.checks, p.heapIndex)
	}
	p.nextCheckMs = atMs
	if atMs != never {
		heap.Push(&t.checks, p)
	}
}

// removeFirst removes and returns the waiter of p that has waited longest.
func (t *waitTable) removeFirst(p *partitionWaits) *waiter {
	w := p.waiters.Front().Value.(*waiter)
	t.remove(w)
	return w
}

func (t *waitTable) removeAll() []*waiter {
	var all []*waiter
	for _, p := range t.partitions {
		for e := p.waiters.Front(); e != nil; e = e.Next() {
			w := e.Value.(*waiter)
			w.element = nil
			all = append(all, w)
		}
	}
	clear(t.partitions)
	t.checks = nil
	return all
}

// Wait registers a long poll for up to maxMessages messages of the partition id, and returns at once. It calls finish
// exactly once, possibly before it returns. finish must not block. It gets true when a receive is worth trying, false
// when ctx ends during the wait, and an error when this host does not lead the slot. If ctx has ended before the wait
// begins, it may get either true or false.
//
// version is the version of the queue's settings that the caller knows. If the partition has or gets another version,
// finish gets true, so that the caller learns of the change from its receive.
func (s *Slot) Wait(ctx context.Context, id queue.PartitionID, version uint64, maxMessages int,
	finish func(receivable bool, err error)) {
	if !s.replica.IsLeader() {
		finish(false, replication.ErrNotLeader)
		return
	}
	w := &waiter{partition: id, version: version, maxMessages: maxMessages}
	// cancelWait runs when ctx ends. But ctx also ends after the long poll has completed normally, and cancelWait would
	// then only waste a goroutine and a lock. So w.finish calls stop, which unregisters cancelWait.
	stop := context.AfterFunc(ctx, func() { s.cancelWait(w) })
	w.finish = func(receivable bool, err error) {
		stop()
		finish(receivable, err)
	}
	for _, ready := range s.addWaiter(w) {
		ready.wakeUp()
	}
}

// cancelWait ends the wait of a waiter whose context has ended.
func (s *Slot) cancelWait(w *waiter) {
	s.mu.Lock()
	w.cancelled = true
	waiting := w.element != nil
	if waiting {
		s.waits.remove(w)
	}
	s.mu.Unlock()
	if waiting {
		w.finish(false, nil)
	}
}

// addWaiter adds w to the waiters. It returns the waiters that should receive at once, and w may be one of them.
func (s *Slot) addWaiter(w *waiter) []*waiter {
	now := s.replica.NowMs()
	s.mu.Lock()
	defer s.mu.Unlock()
	current := s.settingsVersion(w.partition)
	if w.cancelled { // cancelWait has run too early to find w in the list, so the caller must finish w
		return []*waiter{w}
	}
	if !current.ok || current.version != w.version { // the frontend must load the queue's settings again
		return []*waiter{w}
	}
	p := s.waits.partitions[w.partition]
	if p == nil {
		p = &partitionWaits{id: w.partition, version: current}
		s.waits.partitions[w.partition] = p
		if len(s.waits.partitions) == 1 {
			s.waits.notify() // watchWaits sleeps while there are no waiters
		}
	}
	w.element = p.waiters.PushBack(w)
	s.backlog.requestReload(w.partition) // its messages may be on disk
	if p.waiters.Len() > 1 {
		// Earlier waiters are still here. So enough waiters have been woken already, and the next check is scheduled.
		return nil
	}
	return s.wake(nil, w.partition, p, now)
}

// settingsVersion returns the version of a partition's settings.
func (s *Slot) settingsVersion(id queue.PartitionID) settingsVersion {
	settings, ok := s.state.Settings(id)
	return settingsVersion{version: settings.Version, ok: ok}
}

// wake removes the waiters of one partition that should receive at time now, and appends them to woken.
func (s *Slot) wake(woken []*waiter, id queue.PartitionID, p *partitionWaits, now int64) []*waiter {
	if s.settingsVersion(id) != p.version { // all frontends must load the queue's settings again
		for p.waiters.Len() > 0 {
			woken = append(woken, s.waits.removeFirst(p))
		}
	}
	isBlocked := s.backlog.isBlockedByLostBodies(id) || s.backlog.goingToDisk[id]
	if p.waiters.Len() > 0 && s.state.Receivable(id, now) && !isBlocked {
		// On a FIFO queue, visible messages may be blocked by earlier messages of their group. The number of receivable
		// messages is unknown there, so one waiter is woken at a time.
		unclaimed := 1
		if settings, _ := s.state.Settings(id); !settings.FIFO {
			unclaimed = s.state.ReceivableInMemory(id, now) - s.reservations.UnappliedClaims(id)
		}
		s.backlog.noteConsumer(id) // so that the partition is not spilled as idle before the receives are applied
		for unclaimed > 0 && p.waiters.Len() > 0 {
			w := s.waits.removeFirst(p)
			woken = append(woken, w)
			unclaimed -= w.maxMessages
		}
	}
	if p.waiters.Len() > 0 {
		s.backlog.requestReload(id) // the new messages may have gone straight to disk
		s.scheduleCheck(id, p, now)
	}
	return woken
}

// scheduleCheck sets the time at which the partition is checked again if no command comes.
func (s *Slot) scheduleCheck(id queue.PartitionID, p *partitionWaits, now int64) {
	next, ok := s.state.NextEvent(id, now) // such as the end of a delay or a visibility timeout
	// If messages are receivable now, check again soon. The waiters that were woken for them may never receive them.
	if s.state.Receivable(id, now) {
		next = now + recheckInterval.Milliseconds()
		ok = true
	}
	if !ok {
		s.waits.setNextCheck(p, never)
		return
	}
	sooner := p.nextCheckMs == never || next < p.nextCheckMs
	s.waits.setNextCheck(p, next)
	if sooner {
		s.waits.notify()
	}
}

// watchWaits wakes waiters when a message becomes receivable without a command. It ends all waits when this host no
// longer leads the slot. It sleeps while there are no waiters.
func (s *Slot) watchWaits(ctx context.Context) {
	timer := s.host.Clock.NewTimer(leaderInterval)
	defer timer.Stop()
	for {
		select {
		case <-timer.C():
		case <-s.waits.alarm:
		case <-ctx.Done():
			return
		}
		deposed := !s.replica.IsLeader()
		now := s.replica.NowMs()
		s.mu.Lock()
		var woken []*waiter
		pause := time.Duration(0)
		if deposed {
			woken = s.waits.removeAll()
		} else {
			woken, pause = s.wakeDue(now)
		}
		s.mu.Unlock()
		for _, w := range woken {
			if deposed {
				w.fail(replication.ErrNotLeader)
			} else {
				w.wakeUp()
			}
		}
		if pause > 0 {
			timer.Reset(pause)
		} else {
			timer.Stop()
		}
	}
}

// wakeDue checks the partitions whose time has come. It returns the waiters to wake, and the time until the next check,
// which is 0 if no waiters are left.
func (s *Slot) wakeDue(now int64) (woken []*waiter, pause time.Duration) {
	var due []*partitionWaits // collected first, because wake may schedule the next check
	for len(s.waits.checks) > 0 && s.waits.checks[0].nextCheckMs <= now {
		p := s.waits.checks[0]
		s.waits.setNextCheck(p, never)
		due = append(due, p)
	}
	for _, p := range due {
		woken = s.wake(woken, p.id, p, now)
	}

	switch {
	case len(s.waits.partitions) == 0:
		return woken, 0
	case len(s.waits.checks) == 0:
		return woken, leaderInterval
	}
	untilDue := time.Duration(s.waits.checks[0].nextCheckMs-now) * time.Millisecond
	return woken, min(leaderInterval, max(time.Millisecond, untilDue))
}

// hasLongPolls reports whether long polls wait on a partition. The caller holds mu.
func (s *Slot) hasLongPolls(id queue.PartitionID) bool { return s.waits.partitions[id] != nil }

// recheckLongPolls removes and returns those long polls on the partitions that should now retry their receive. The
// caller holds mu.
func (s *Slot) recheckLongPolls(ids []queue.PartitionID, now int64) (woken []*waiter) {
	for _, id := range ids {
		s.waits.markDirty(id)
	}
	return s.wakeDirty(now)
}

// Waiting returns the number of long polls that wait.
func (s *Slot) Waiting() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, p := range s.waits.partitions {
		n += p.waiters.Len()
	}
	return n
}
