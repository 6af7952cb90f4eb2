package server

import (
	"context"
	"maps"
	"sync"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// storedKeep is how long the report of a slot counts. The slot may have no leader, or may have been removed.
const storedKeep = time.Minute

// storedReports has the latest stored bytes of each slot, in memory only. It is safe for concurrent use.
type storedReports struct {
	mu    sync.Mutex // guards slots
	slots map[uint16]slotReport
}

type slotReport struct {
	stored metadata.Stored
	at     time.Time
}

// exchange records the reports of some slots, and returns the sums over the other slots.
func (r *storedReports) exchange(reported []metadata.SlotStored, now time.Time) metadata.Stored {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.slots == nil {
		r.slots = map[uint16]slotReport{}
	}
	maps.DeleteFunc(r.slots, func(_ uint16, last slotReport) bool { return now.Sub(last.at) >= storedKeep })
	for _, own := range reported {
		delete(r.slots, own.Slot)
	}
	elsewhere := metadata.Stored{}
	for _, other := range r.slots {
		for holder, bytes := range other.stored {
			elsewhere[holder] += bytes
		}
	}
	for _, own := range reported {
		r.slots[own.Slot] = slotReport{own.Stored, now}
	}
	return elsewhere
}

// handleStoredReport answers a backend host of any cell. Every metadata host receives its report, so a new leader knows
// the sums at once.
func (s *Server) handleStoredReport(_ context.Context, r *metadata.StoredReport) (*metadata.StoredResponse, error) {
	now, answer := s.host.Clock.Now(), new(metadata.StoredResponse)
	if elsewhere := s.stored.exchange(r.Slots, now); s.replica.IsLeader() && now.Sub(s.started) >= leaderAfter {
		answer.Leads, answer.Elsewhere = true, elsewhere
	}
	s.machine.read(func(c *catalog.Catalog) {
		if answer.Version = c.LastVersion(); answer.Version > r.Version {
			for _, i := range c.CappedAccounts() {
				answer.Accounts = append(answer.Accounts, metadata.AccountCaps{Account: i.Account, Caps: i.Caps})
			}
		}
	})
	return answer, nil
}
