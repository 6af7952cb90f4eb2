package budget

import (
	"sync"
	"time"

	"chasqui/backend/queue"
)

// arrivals counts the bytes of messages that a host has accepted, and that no source holds yet.
type arrivals struct {
	mu    sync.Mutex // guards the fields below
	total int64
	// queues has the bytes that were accepted while the host was busy.
	queues map[uint64]int64
	copies map[queue.PartitionID]reservation
}

// Arrival is a command with messages between its admission and its result. The zero value counts nothing.
type Arrival struct {
	in    *arrivals
	queue uint64
	bytes int64
}

// Arrive admits a command, unless its queue has more on the way than is left for all. queueOf is called
// only if the host is busy, because it decodes the command. After true the caller must call Done.
func (h *Host) Arrive(bytes int64, queueOf func() uint64) (Arrival, bool) {
	limit, all := h.Limit(), &h.arrivals
	if limit == 0 {
		return Arrival{}, true
	}
	most, a := min(max(limit/arrivalParts, arrivalBytesMin), arrivalBytesMax), Arrival{in: all, bytes: bytes}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.total > most/4 {
		if a.queue = queueOf(); all.queues[a.queue]+2*bytes > most-all.total {
			return Arrival{}, false
		}
	}
	all.add(a.queue, bytes)
	return a, true
}

// Done ends the arrival.
func (a Arrival) Done() {
	if a.in != nil {
		a.in.mu.Lock()
		defer a.in.mu.Unlock()
		a.in.add(a.queue, -a.bytes)
	}
}

func (a *arrivals) add(queue uint64, bytes int64) {
	if a.total += bytes; queue == 0 {
		return
	}
	if a.queues[queue] += bytes; a.queues[queue] == 0 {
		delete(a.queues, queue)
	}
}

// ReservationTime lets a partition arrive and be measured. A migration that is refused meanwhile retries for longer.
const ReservationTime = 5 * time.Second

// reservation keeps a host from granting the same room to two migrations.
type reservation struct {
	Size
	until time.Time
}

// Reserve grants a migrating partition room on the hosts of its new slot, or returns why not. A migration asks with
// each segment, so it also ends if sends or other leaders' migrations take the room. The disks of followers that are
// behind do not count.
func (h *Host) Reserve(id queue.PartitionID, size Size, hosts, behind []string, now time.Time) Refusal {
	plan, all := h.Plan(), &h.arrivals
	all.mu.Lock()
	defer all.mu.Unlock()
	var others Size
	for other, r := range all.copies {
		if !now.Before(r.until) {
			delete(all.copies, other)
		} else if other != id {
			others = Size{others.Memory + r.Memory, others.Disk + r.Disk}
		}
	}
	refusal := plan.admitCopy(size, others, hosts, behind)
	if refusal == "" && (size.Memory > smallMemory || size.Disk > smallDisk) {
		size.Memory = max(size.Memory, all.copies[id].Memory) // only announcements state it
		all.copies[id] = reservation{size, now.Add(ReservationTime)}
	}
	return refusal
}
