package server

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/replicas"
)

// heardMax bounds the number of processes whose heartbeats are kept. Beyond it, the process with the oldest last
// heartbeat is evicted.
const heardMax = metadata.BackendsMax - catalog.HostsMax

// liveness remembers the last heartbeat of every backend host, in memory only. It is safe for concurrent use.
type liveness struct {
	deadAfter time.Duration

	mu    sync.Mutex // guards heard
	heard map[heartbeatKey]lastHeartbeat
}

// heartbeatKey identifies a process. Several processes may use the same host id.
type heartbeatKey struct {
	id                string
	incarnation, boot uint64
}

// lastHeartbeat is a process's last heartbeat, and the time of its arrival by this host's clock.
type lastHeartbeat struct {
	info  metadata.HeartbeatInfo
	at    time.Time
	since time.Time // when the first heartbeat came
}

func newLiveness(deadAfter time.Duration) *liveness {
	return &liveness{deadAfter: deadAfter, heard: make(map[heartbeatKey]lastHeartbeat)}
}

// recordHeartbeat stores a heartbeat and reports whether it is the first of its process.
func (l *liveness) recordHeartbeat(info metadata.HeartbeatInfo, now time.Time) (first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := heartbeatKey{info.Host.ID, info.Host.Incarnation, info.Boot}
	last, known := l.heard[key]
	if !known {
		last.since = now
	}
	l.heard[key] = lastHeartbeat{info: info, at: now, since: last.since}
	if len(l.heard) > heardMax {
		l.dropOldest()
	}
	return !known
}

// dropOldest evicts the process with the oldest last heartbeat. The caller holds l.mu.
func (l *liveness) dropOldest() {
	var oldest heartbeatKey
	for key, h := range l.heard {
		if oldest == (heartbeatKey{}) || h.at.Before(l.heard[oldest].at) {
			oldest = key
		}
	}
	delete(l.heard, oldest)
}

// of returns the last heartbeat of exactly this process. ok is false if there is none, or if p is nil.
func (l *liveness) of(p *catalog.Process) (lastHeartbeat, bool) {
	if p == nil {
		return lastHeartbeat{}, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	last, ok := l.heard[heartbeatKey{p.HostID, p.Incarnation, p.Boot}]
	return last, ok
}

// all returns the last heartbeats in order of host id, data folder and boot.
func (l *liveness) all() []lastHeartbeat {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedFunc(maps.Values(l.heard), func(a, b lastHeartbeat) int {
		return cmp.Or(cmp.Compare(a.info.Host.ID, b.info.Host.ID), cmp.Compare(a.info.Host.Incarnation,
			b.info.Host.Incarnation),
			cmp.Compare(a.info.Boot, b.info.Boot))
	})
}

// alive reports whether the heartbeat is recent enough at now.
func (l *liveness) alive(h lastHeartbeat, now time.Time) bool { return now.Sub(h.at) < l.deadAfter }

// group returns the status that the heartbeat reports for the slot's replica with the given number.
func (h *lastHeartbeat) group(slot int, number uint32) (*replicas.Status, bool) {
	for i := range h.info.Groups {
		if h.info.Groups[i].Group == uint32(slot) && h.info.Groups[i].Number == number {
			return &h.info.Groups[i], true
		}
	}
	return nil, false
}
