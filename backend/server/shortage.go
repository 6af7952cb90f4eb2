package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/backend/budget"
	"chasqui/backend/slot"
	"chasqui/node"
	"chasqui/node/rpc"
)

// A leader decides whether to accept a send, but its followers must store the message too. So a host that runs short of
// memory or disk space sends its budget.Report to its peers, the hosts with which it shares a slot. In the slots that
// they lead, the peers then reject sends to the queues that the report names. A host sends no reports while it has
// enough space and no partition is migrating to it.

const (
	// shortageInterval is the time between two reports.
	shortageInterval = 500 * time.Millisecond
	// shortageKeep is how long a report stays valid.
	shortageKeep = 3 * time.Second
)

// shortages has the latest reports of the peers, and this host's own requests about kept messages.
type shortages struct {
	mu      sync.Mutex // guards the fields below
	byHost  map[string]peerReport
	ownKept backend.KeptRequests
}

type peerReport struct {
	budget.Report
	at   time.Time
	kept backend.KeptRequests
}

func (all *shortages) setOwnKept(requests backend.KeptRequests) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.ownKept = requests
}

// keptRequests returns a new map with the requests of all hosts that have some. self is the ID of this host.
func (all *shortages) keptRequests(self string) map[string]backend.KeptRequests {
	all.mu.Lock()
	defer all.mu.Unlock()
	byHost := map[string]backend.KeptRequests{self: all.ownKept}
	for host, report := range all.byHost {
		byHost[host] = report.kept
	}
	maps.DeleteFunc(byHost, func(_ string, r backend.KeptRequests) bool { return r == backend.KeptRequests{} })
	return byHost
}

// reportShortages reports this host's shortage periodically until ctx ends. After a shortage, it sends one empty
// report. In the same rhythm, it erases the kept messages whose space a host needs (kept.go).
func (s *Server) reportShortages(ctx context.Context) {
	client, addressOf := s.replicas.Peers()
	wasShort := false // at the time of the previous report
	var keptPolicy budget.KeptPolicy
	for node.Wait(ctx, s.host.Clock, node.UntilAligned(s.host.Clock, shortageInterval)) == nil {
		s.updatePeerReports(nil) // expires the old reports of peers
		report := s.budget.Plan().Report(backend.ShortageQueuesMax)
		s.warnOfDiskShares(&report)
		shortage := s.shortageOf(&report)
		kept := s.decideAboutKept(&keptPolicy)
		s.addKeptRequests(shortage, kept)
		s.shortages.setOwnKept(kept)
		s.eraseKept()
		isShort := shortage.IsShortOfMemory() || shortage.Disk != nil || kept != backend.KeptRequests{}
		if !isShort && !wasShort {
			continue
		}
		wasShort = isShort
		for _, peer := range s.peers() {
			s.tasks.Go("tell of a shortage", func(ctx context.Context) {
				ctx, cancel := context.WithTimeout(ctx, shortageKeep)
				defer cancel()
				if address, known := addressOf(peer); known {
					if err := shortage.Send(ctx, client, address); err != nil {
						s.host.Log.Debug("cannot notify a peer of a resource shortage", "peer", peer, "error", err)
					}
				}
			})
		}
	}
}

// shortageOf converts this host's report to its wire form. In both forms, Full has the queues above their shares of the
// memory, and Near has the queues near or above their shares of the disk.
func (s *Server) shortageOf(r *budget.Report) *backend.Shortage {
	shortage := &backend.Shortage{Host: s.group.HostID, Limit: r.Limit, Used: r.Used}
	for _, id := range slices.Sorted(maps.Keys(r.Full)) {
		shortage.Full = append(shortage.Full, backend.FullQueue{Queue: id, Held: r.Full[id]})
	}
	// While a partition is migrating to this host, the leader needs to know its disk space even without a shortage.
	if len(r.Near) > 0 || slices.ContainsFunc(s.allSlots(), (*slot.Slot).IsImporting) {
		shortage.Disk = &backend.DiskShortage{Headroom: r.Headroom}
		for _, id := range slices.Sorted(maps.Keys(r.Near)) {
			share := backend.DiskShare{Queue: id, Held: r.Near[id].Held, Max: r.Near[id].Max}
			shortage.Disk.Near = append(shortage.Disk.Near, share)
		}
	}
	return shortage
}

// reportOf reverses shortageOf.
func reportOf(s *backend.Shortage) budget.Report {
	r := budget.Report{
		Load:     budget.Load{Limit: s.Limit, Used: s.Used},
		Full:     map[uint64]int64{},
		Headroom: budget.Unlimited,
	}
	for _, q := range s.Full {
		r.Full[q.Queue] = q.Held
	}
	if s.Disk != nil {
		r.Headroom = s.Disk.Headroom
		r.Near = map[uint64]budget.Share{}
		for _, q := range s.Disk.Near {
			r.Near[q.Queue] = budget.Share{Held: q.Held, Max: q.Max}
		}
	}
	return r
}

// peers returns the other hosts of this host's slots, in order.
func (s *Server) peers() (hosts []string) {
	for _, slot := range s.allSlots() {
		hosts = append(hosts, s.hostsOf(slot.Number())...)
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(host string) bool { return host == s.group.HostID })
}

// receiveShortage serves MethodShortage.
func (s *Server) receiveShortage(call *rpc.Call, report *backend.Shortage) (*backend.EmptyResponse, error) {
	caller := call.Peer().ID // "" if the server does not authenticate its callers
	isImpostor := caller != "" && caller != report.Host
	if isImpostor || !slices.Contains(s.peers(), report.Host) {
		return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "the sender shares no slot with this host"}
	}
	s.updatePeerReports(report)
	return &backend.EmptyResponse{}, nil
}

// updatePeerReports stores a peer's report unless it is nil, drops expired reports, and passes the rest to the budget.
func (s *Server) updatePeerReports(report *backend.Shortage) {
	all := &s.shortages
	now := s.host.Clock.Now()
	all.mu.Lock()
	defer all.mu.Unlock()
	if report != nil {
		all.byHost[report.Host] = peerReport{Report: reportOf(report), at: now, kept: keptRequestsIn(report)}
	}
	maps.DeleteFunc(all.byHost, func(_ string, h peerReport) bool { return now.Sub(h.at) > shortageKeep })
	peers := map[string]budget.Report{}
	for host, h := range all.byHost {
		peers[host] = h.Report
	}
	s.budget.SetPeers(peers)
}
