package frontend

import (
	"context"
	"net/http"
	"sync"
	"time"

	"chasqui/frontend/reach"
	"chasqui/node/health"
)

// healthPath is the path of health checks. Balancers use them to decide whether to send requests here.
const healthPath = "/healthz"

// probeInterval is how long an answer of the metadata service stays valid. So many health checks cause few requests
// to it.
const probeInterval = time.Second

// probe remembers whether the metadata service can be reached.
type probe struct {
	mu     sync.Mutex // guards the fields below; not held while the service is asked
	at     time.Time  // when the service was last asked
	asking bool
	err    error
}

// look returns the latest answer. If due is true, the caller must ask the service and call note with its answer.
func (p *probe) look(now time.Time) (due bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	due = !p.asking && (p.at.IsZero() || now.Sub(p.at) >= probeInterval)
	if due {
		p.asking, p.at = true, now
	}
	return due, p.err
}

func (p *probe) note(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asking, p.err = false, err
}

// probeMetadata returns the latest result of asking the metadata service, and asks again in the background. Balancers
// do not wait long for a health check, so a silent metadata service would otherwise make every frontend look dead.
func (s *Server) probeMetadata() error {
	due, err := s.probe.look(s.host.Clock.Now())
	ask := func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, s.config.RequestTimeout)
		defer cancel()
		err := s.records.Refresh(ctx)
		if err == nil {
			s.host.Problems.Clear(health.MetadataUnreachable, "")
		} else {
			s.host.Problems.Set(health.MetadataUnreachable, "",
				"no metadata host answers this frontend; it knows only what it has cached")
		}
		s.probe.note(err)
	}
	if due && !s.tasks.Go("probe", ask) {
		s.probe.note(err) // this server is closing
	}
	return err
}

// Ready reports whether this frontend can do its work and is not draining, and says more in a few words. A frontend
// refuses requests until the catalog's leader has confirmed the level. From then on it can work without the metadata
// service, because sends and receives need only cached records. If it were not ready without the service, all frontends
// would fail their health checks at the same time.
func (s *Server) Ready(ctx context.Context) (ready bool, detail string) {
	if s.draining.Load() {
		return false, "draining"
	}
	reachable := s.probeMetadata() == nil
	switch confirmed := s.records.ConfirmLevel(ctx) == nil; {
	case confirmed && reachable:
		return true, "ok"
	case confirmed:
		return true, "ok, but the metadata service is out of reach"
	default:
		return false, "metadata service is out of reach"
	}
}

// MonitorReach starts to probe which queues this frontend can serve. It must be called at most once.
func (s *Server) MonitorReach(leaders, leaderless reach.Probe) *reach.Monitor {
	s.tasks.Go("reach", func(ctx context.Context) { s.reach.Run(ctx, s.host, leaders, leaderless) })
	return &s.reach
}

// Isolated reports whether this frontend can serve no queue that has a leader.
func (s *Server) Isolated() bool { return s.reach.Reach() != reach.Leaders }

// serveHealth answers 200 if this frontend is ready, and 503 otherwise. Its reach is only a header, because balancers
// must keep using it if no other frontend reaches more.
func (s *Server) serveHealth(w http.ResponseWriter, r *http.Request) {
	status := http.StatusOK
	ready, detail := s.Ready(r.Context())
	if !ready {
		status = http.StatusServiceUnavailable
		w.Header().Set("Connection", "close") // a balancer may keep the connection otherwise, and drains would wait for it
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set(reach.Header, s.reach.Reach().String())
	w.WriteHeader(status)
	s.write(w, []byte(detail+"\n"))
}
