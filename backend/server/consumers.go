package server

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/node/rpc"
)

// Each frontend reports the consumers that it has seen to the leaders of their queues' slots (backend.ConsumersReport).
// This file keeps these reports in memory, so that any frontend or operator can list all consumers of a queue.

// reportsMax bounds the frontends whose reports are kept for each slot.
const reportsMax = 256

// consumerReports has the latest reports of frontends about consumers, by slot and frontend.
type consumerReports struct {
	mu      sync.Mutex // guards reports
	reports map[uint16]map[string]report
}

type report struct {
	at        time.Time
	consumers []backend.Consumer
}

// put replaces a frontend's previous report, and drops the expired reports of the slot.
func (b *consumerReports) put(r *backend.ConsumersReport, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	byFrontend := b.reports[r.Slot]
	if byFrontend == nil {
		byFrontend = map[string]report{}
		if b.reports == nil {
			b.reports = map[uint16]map[string]report{}
		}
		b.reports[r.Slot] = byFrontend
	}
	byFrontend[r.Frontend] = report{now, r.Found}
	maps.DeleteFunc(byFrontend, func(_ string, old report) bool { return now.Sub(old.at) > backend.ConsumersKeep })
	if len(byFrontend) > reportsMax {
		frontends := slices.Sorted(maps.Keys(byFrontend)) // sorted, so that ties are broken deterministically
		oldest := slices.MinFunc(frontends, func(a, b string) int { return byFrontend[a].at.Compare(byFrontend[b].at) })
		delete(byFrontend, oldest)
	}
}

// list returns the consumers of one queue of a slot, or of backend.AllQueues.
//
// Not every backend.Consumer describes a consumer. If its field Deliveries is set, it counts the deliveries of a
// topic's subscription instead. The list for all queues omits such entries, because they can be many.
func (b *consumerReports) list(slot uint16, queue uint64, now time.Time) (found []backend.Consumer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, frontend := range slices.Sorted(maps.Keys(b.reports[slot])) {
		report := b.reports[slot][frontend]
		if now.Sub(report.at) > backend.ConsumersKeep {
			continue
		}
		for i := range report.consumers {
			c := &report.consumers[i]
			if c.Queue == queue || (queue == backend.AllQueues && c.Deliveries == nil) {
				found = append(found, *c)
			}
		}
	}
	return found
}

// reportConsumers serves MethodReportConsumers.
func (s *Server) reportConsumers(call *rpc.Call, r *backend.ConsumersReport) (*backend.EmptyResponse, error) {
	if _, err := s.ledSlot(r.Slot); err != nil {
		return nil, err
	}
	r.Frontend = cmp.Or(call.Peer().ID, r.Frontend) // an authenticated ID takes precedence over the claimed one
	s.consumerReports.put(r, s.host.Clock.Now())
	return &backend.EmptyResponse{}, nil
}

// consumers serves MethodConsumers.
func (s *Server) consumers(_ *rpc.Call, q *backend.ConsumersRequest) (*backend.Consumers, error) {
	if _, err := s.ledSlot(q.Slot); err != nil {
		return nil, err
	}
	return &backend.Consumers{Found: s.consumerReports.list(q.Slot, q.Queue, s.host.Clock.Now())}, nil
}
