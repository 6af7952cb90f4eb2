package leaderless

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/backend/queue/sorted"
	"chasqui/node"
)

// A backup (package backend/backup) captures the queues on one host, once that host has caught up with the others. It
// then reads them page by page.
//
// A restore stores the messages as operations of a dedicated boot, which belongs to no host. The number of an operation
// follows from the number of the message in the backup. So duplicates are detected, whichever host gets a message and
// however often.

// capture is what a backup reads.
type capture struct {
	queues map[uint64]*sorted.Set[message]
	atMs   int64
}

// backups is this host's state for backups and restores.
type backups struct {
	captures backend.Captures[capture]
	restores map[Boot]bool // the boots whose restored messages were sent to this host
}

// ReleaseCapture frees the memory of a backup's capture.
func (m *Member) ReleaseCapture(backup uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.backups.captures.Release(backup)
}

// capturePause is how often Capture checks whether this host has caught up.
const capturePause = 20 * time.Millisecond

// Capture captures the queues for a backup, including all that any reachable host had applied when the call began. A
// majority of the hosts must be reachable. Operations that only unreachable hosts have are missing.
func (m *Member) Capture(ctx context.Context, backup uint64) error {
	now := m.host.Clock.Now()
	m.mu.Lock()
	body, members := m.says(now).encode(m.Slot), len(m.roster.members)
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(m.peers)), func(name string) bool {
		return !m.roster.hears(name, now)
	})
	if m.roster.isSole() {
		others, members = nil, 1
	}
	m.mu.Unlock()
	if 2*(len(others)+1) <= members {
		return unavailable("this host can reach too few other hosts")
	}
	goal := vector{}
	for _, name := range others {
		address, ok := m.Address(name)
		if !ok {
			return unavailable(errAddress.Error())
		}
		answer, err := m.Client.CallWithin(ctx, silentAfter, address, MethodBeat, body)
		var said *beat
		if err == nil {
			said, err = decodeBeat(answer)
		}
		if err != nil {
			return unavailable(fmt.Sprintf("cannot get the state of %s: %v", name, err))
		}
		goal.raise(said.rows[name].seen)
	}
	for !m.captureFrom(backup, goal) {
		if node.Wait(ctx, m.host.Clock, capturePause) != nil {
			return unavailable("this host has not caught up with the others")
		}
	}
	return nil
}

// captureFrom captures the queues if this host has applied all of goal, and reports whether it has.
func (m *Member) captureFrom(backup uint64, goal vector) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.machine.seen.has(goal) {
		return false
	}
	now := m.host.Clock.Now()
	m.expire(now)
	c := &capture{queues: map[uint64]*sorted.Set[message]{}, atMs: m.ms(now)}
	for id, q := range m.machine.queues {
		c.queues[id] = new(q.messages.Clone())
	}
	m.backups.captures.Put(backup, c, now)
	return true
}

// ReadCapture returns a part of a queue as the backup captured it. ok is false if this host does not have the capture.
func (m *Member) ReadCapture(
	backup uint64, id queue.PartitionID, from queue.CaptureCursor,
) (part *queue.CapturedPart, ok bool) {
	m.mu.Lock()
	c := m.backups.captures.Use(backup, m.host.Clock.Now())
	m.mu.Unlock()
	if c == nil {
		return nil, false
	}
	part = &queue.CapturedPart{}
	messages := c.queues[id.Queue]
	if messages == nil {
		return part, true
	}
	size := 0
	messages.AscendGreaterOrEqual(message{dot: Dot(from.At) + 1}, func(stored message) bool {
		if size += int(sizeOf(stored.send)); len(part.Messages) > 0 && size > queue.ScanBytesMax {
			part.Next = &from
			return false
		}
		from.At = int64(stored.dot)
		saved := queue.PendingMove{Partition: id, Moved: queue.Moved{Send: *stored.send, SentMs: stored.sentMs,
			Receives: stored.receives}}
		if saved.Moved.DelayMs = 0; stored.receives == 0 {
			saved.Moved.DelayMs = max(0, stored.visibleAtMs-c.atMs)
		}
		part.Messages = append(part.Messages, saved)
		return true
	})
	return part, true
}

// restored is the pseudo host that owns the boots of backups. No host has this id, so the first host of the ring
// delivers their messages.
const restored = "(backup)"

// bootFrom returns the boot with the messages of a file of a backup.
func bootFrom(origin queue.PartitionID) Boot {
	name := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(nil, origin.Queue), origin.Partition)
	return Boot(xxhash.Sum64(name)%bootMax) + 1
}

// takeBack stores the messages of a backup, skipping duplicates. Their numbers are consecutive from 1 in each slot.
func (m *Member) takeBack(t *task, now time.Time) error {
	transfer := t.command.Transfer
	b := bootFrom(transfer.Origin)
	switch {
	case m.disk.waiting > waitingMax:
		return errWaiting
	case m.machine.seen[b] > 0 && m.machine.origins[b].host != restored:
		return unavailable("a host has the same boot ID as the backup; restore another backup")
	}
	m.backups.restores[b] = true
	if m.machine.seen[b] == 0 {
		begin := &operation{kind: kindBegin, host: restored, beganMs: m.ms(now)}
		m.apply(b, begin, begin.encode())
	}
	for i := range transfer.Messages {
		moved := &transfer.Messages[i]
		at := dotOf(b, moved.Number+1) // operation 1 is kindBegin
		known := m.machine.seen.covers(at)
		if !known && m.machine.seen[b]+1 != at.number() {
			return unavailable("the preceding messages have not reached this host yet")
		}
		if t.last = at; known {
			continue
		}
		id := t.command.Partition.Queue
		if _, err := m.keep(b, id, moved.SentMs, moved.SentMs, &moved.Send); err != nil {
			return err
		}
		if moved.Receives > 0 {
			m.do(&operation{kind: kindHold, queue: id, target: at, hold: hold{receives: moved.Receives, changes: 1,
				visibleAtMs: moved.SentMs}})
		}
	}
	m.wake(t.command.Partition.Queue, now)
	return nil
}
