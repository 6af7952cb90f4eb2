package frontend

import (
	"context"
	"net/http"
	"sync"
	"time"

	"chasqui/frontend/reach"
	"chasqui/node/health"
)

// This file serves the health checks with which balancers decide whether to send clients to this frontend. A response
// has two parts. Its status says whether the frontend is ready. A header gives its "reach": whether it can reach the
// backend hosts that store the messages (package reach).

// healthPath is the URL path of health checks.
const healthPath = "/healthz"

// probeInterval is the shortest time between two probes of the metadata service, however many health checks arrive.
const probeInterval = time.Second

// probe remembers whether the metadata service is reachable.
type probe struct {
	mu      sync.Mutex // guards the fields below; not held during a probe
	at      time.Time  // when the latest probe began
	running bool       // a probe is in progress
	err     error      // the result of the latest finished probe
}

// beginIfDue marks a new probe as running if one is due. The caller must then run it, and call finish. lastErr is the
// result of the latest finished probe.
func (p *probe) beginIfDue(now time.Time) (due bool, lastErr error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	due = !p.running && (p.at.IsZero() || now.Sub(p.at) >= probeInterval)
	if due {
		p.running = true
		p.at = now
	}
	return due, p.err
}

// finish stores the result of a probe.
func (p *probe) finish(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = false
	p.err = err
}

// probeMetadata returns the result of the latest probe of the metadata service, and starts a new one in the background
// if one is due. It must not wait: balancers give a health check little time, so an unresponsive metadata service would
// make every frontend look dead.
func (s *Server) probeMetadata() error {
	due, lastErr := s.probe.beginIfDue(s.host.Clock.Now())
	runProbe := func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, s.config.RequestTimeout)
		defer cancel()
		err := s.records.Refresh(ctx)
		if err == nil {
			s.host.Problems.Clear(health.MetadataUnreachable, "")
		} else {
			s.host.Problems.Set(health.MetadataUnreachable, "",
				"this frontend cannot reach any metadata host, and is using only cached metadata")
		}
		s.probe.finish(err)
	}
	if due && !s.host.Tasks.Go("probe", runProbe) {
		s.probe.finish(lastErr) // the task has not started, because the server is closing
	}
	return lastErr
}

// Ready reports whether this frontend can serve requests and is not draining. detail describes its state in a few
// words.
//
// A new frontend is not ready until the metadata service has confirmed the cluster's level (its protocol version).
// After that it stays ready even if the metadata service is down, because sends and receives need only cached data.
// Otherwise an outage of that service would make all frontends fail their health checks at once.
func (s *Server) Ready(ctx context.Context) (ready bool, detail string) {
	if s.draining.Load() {
		return false, "draining"
	}
	reachable := s.probeMetadata() == nil
	confirmed := s.records.ConfirmLevel(ctx) == nil
	switch {
	case confirmed && reachable:
		return true, "ok"
	case confirmed:
		return true, "ok, but the metadata service is unreachable"
	default:
		return false, "metadata service is unreachable"
	}
}

// MonitorReach starts to probe the backend hosts in the background, and returns the monitor that has the results.
// probeLeaders probes the Raft leaders of the slots, and probeLeaderless probes the hosts of leaderless queues.
// MonitorReach must be called at most once.
func (s *Server) MonitorReach(probeLeaders, probeLeaderless reach.Probe) *reach.Monitor {
	s.host.Tasks.Go("reach", func(ctx context.Context) { s.reach.Run(ctx, s.host, probeLeaders, probeLeaderless) })
	return &s.reach
}

// Isolated reports whether this frontend reaches no slot's leader, and so can serve at most leaderless queues.
func (s *Server) Isolated() bool { return s.reach.Reach() != reach.Leaders }

// serveHealth responds with status 200 if this frontend is ready, and 503 otherwise. A poor reach does not fail the
// check, because balancers must keep using this frontend if no other one reaches more.
func (s *Server) serveHealth(w http.ResponseWriter, r *http.Request) {
	status := http.StatusOK
	ready, detail := s.Ready(r.Context())
	if !ready {
		status = http.StatusServiceUnavailable
		// Otherwise a balancer may keep the connection open, and a drain would wait for it.
		w.Header().Set("Connection", "close")
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set(reach.Header, s.reach.Reach().String())
	w.WriteHeader(status)
	s.write(w, []byte(detail+"\n"))
}
