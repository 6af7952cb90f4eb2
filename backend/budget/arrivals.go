package budget

import "sync"

// Commands that wait to be applied may take 1/arrivalParts of the limit, but at least arrivalBytesMin and at most
// arrivalBytesMax. One queue gets about half of that.
const arrivalParts, arrivalBytesMin, arrivalBytesMax = 4, 32 << 20, 256 << 20

// arrivals counts the bytes of messages that a host has accepted, and that no source holds yet.
type arrivals struct {
	mu    sync.Mutex // guards the fields below
	total int64
	// queues has the bytes that were accepted while the host was busy.
	queues map[uint64]int64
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
