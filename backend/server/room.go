package server

import (
	"sync"
	"time"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
)

// This file decides whether a migrating partition fits into the memory of its new slot. It has no share there yet.

const (
	// smallPartitionBytes is the memory up to which a partition may migrate to any host that is not above its limit.
	smallPartitionBytes = 32 << 10
	// reservationTime lets a partition arrive and be measured. A migration that is refused meanwhile retries for longer.
	reservationTime = 5 * time.Second
)

// reservations has the memory that this host has granted to migrations, so that it does not grant the same room twice.
type reservations struct {
	mu sync.Mutex
	of map[queue.PartitionID]reservation
}

type reservation struct {
	bytes int64
	until time.Time
}

// reserveRoom reports whether all hosts of a slot have memory for a migrating partition, and reserves that memory.
func (s *Server) reserveRoom(slot uint16, id queue.PartitionID, part *queue.Import) bool {
	if part.Parts > 0 { // the partition has asked for room, and is unavailable until these parts have arrived
		return !s.budget.Overdrawn(budget.Send)
	}
	allFit := func(fits func(used, limit int64) bool) bool {
		return (s.cfg.MaxStateBytes == 0 || fits(s.Memory())) && s.shortages.allFit(s.hostsOf(slot), fits)
	}
	if part.Memory <= smallPartitionBytes {
		return allFit(func(used, limit int64) bool { return used <= limit })
	}
	s.reserved.mu.Lock()
	defer s.reserved.mu.Unlock()
	now, others := s.host.Clock.Now(), int64(0)
	kept := map[queue.PartitionID]reservation{id: {part.Memory, now.Add(reservationTime)}}
	for other, r := range s.reserved.of {
		if other != id && now.Before(r.until) {
			kept[other], others = r, others+r.bytes
		}
	}
	// The partitions must not make other queues refuse sends.
	if !allFit(func(used, limit int64) bool { return part.Memory <= limit/100*memoryLowPercent-used-others }) {
		return false
	}
	s.reserved.of = kept
	return true
}
