package server

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"chasqui/metadata/placement"
)

// Kubernetes drains a pod only while all others are ready. So a machine without a whole copy fails the chart's probe,
// /readyz?whole. That also takes its clients away, and one such pod is enough. So the leader picks one machine.

// gapLasts is how long a copy must have had a gap before its machine is picked. Elections leave shorter gaps.
const gapLasts = 10 * time.Second

// gapWatch picks that machine. It is safe for concurrent use.
type gapWatch struct {
	mu sync.Mutex // guards the fields below
	// since has the start of the gaps of each running host.
	since map[string]time.Time
	// picked is the ID of the host, or "", and gap says what it lacks.
	picked, gap string
}

// observe looks at the copies of a cell's slots.
func (w *gapWatch) observe(cell *placement.Cell, now time.Time) {
	gaps := map[string]string{}
	for i := range cell.Slots {
		if group := cell.Copies(&cell.Slots[i]); group.Led {
			for _, c := range group.Copies {
				gaps[c.ID] = cmp.Or(gaps[c.ID], c.Gap)
			}
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.since
	w.since = map[string]time.Time{}
	for i := range cell.Hosts {
		if h := &cell.Hosts[i]; h.Alive && gaps[h.ID] != "" && !h.Tiebreaker { // only frontends hear of the pick
			w.since[h.ID] = cmp.Or(before[h.ID], now)
		}
	}
	if _, stays := w.since[w.picked]; !stays {
		w.picked = ""
		for _, id := range slices.Sorted(maps.Keys(w.since)) {
			if now.Sub(w.since[id]) >= gapLasts {
				w.picked = id
			}
		}
	}
	w.gap = gaps[w.picked]
}

// of returns what a host lacks if it is picked, and otherwise "".
func (w *gapWatch) of(id string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if id != w.picked {
		return ""
	}
	return w.gap
}
