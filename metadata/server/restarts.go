package server

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"chasqui/node/health"
)

// A host that crashes again and again looks healthy between two crashes. Each leadership that it gets then costs an
// election. So the metadata hosts remember when they first heard of its latest processes.

const (
	// A host is in a crash loop if its last shortLives processes have each lasted less than shortLife. The loop ends
	// when a process has run twice as long as the longest of them, and for probationMin.
	shortLives   = 2
	shortLife    = 5 * time.Minute
	probationMin = 30 * time.Second
	// restartsMax bounds the hosts that are remembered. Frontends may get a new name with each start.
	restartsMax = 4096
)

// restarts is safe for concurrent use.
type restarts struct {
	mu    sync.Mutex             // guards hosts
	hosts map[hostInRole][]start // the oldest first, at most shortLives+1
}

type hostInRole struct{ id, role string }

type start struct {
	process uint64
	at      time.Time // zero for the first process that this host has heard of, which may be of any age
}

// observe records that a process of a host runs.
func (r *restarts) observe(host hostInRole, process uint64, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	starts := r.hosts[host]
	switch {
	case len(starts) == 0:
		if r.hosts == nil || len(r.hosts) >= restartsMax {
			r.hosts = map[hostInRole][]start{}
		}
		r.hosts[host] = []start{{process: process}}
	case !slices.ContainsFunc(starts, func(s start) bool { return s.process == process }):
		r.hosts[host] = append(starts[max(0, len(starts)-shortLives):], start{process, now})
	}
}

// loops reports whether a host is in a crash loop.
func (r *restarts) loops(host hostInRole, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return isCrashLoop(r.hosts[host], now)
}

func isCrashLoop(starts []start, now time.Time) bool {
	if len(starts) <= shortLives || starts[0].at.IsZero() {
		return false
	}
	var longest time.Duration
	for i := range shortLives {
		longest = max(longest, starts[i+1].at.Sub(starts[i].at))
	}
	return longest < shortLife && now.Sub(starts[shortLives].at) < max(2*longest, probationMin)
}

// problems names each host that is in a crash loop.
func (r *restarts) problems(now time.Time) (problems []health.Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, host := range slices.SortedFunc(maps.Keys(r.hosts), func(a, b hostInRole) int {
		return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.role, b.role))
	}) {
		if starts := r.hosts[host]; isCrashLoop(starts, now) {
			problems = append(problems, health.Problem{Code: health.HostRestarts, Subject: host.id, Age: now.Sub(starts[0].at),
				Text: fmt.Sprintf("it crashes or is restarted again and again: %d starts within %v", len(starts),
					starts[shortLives].at.Sub(starts[0].at).Round(time.Second))})
		}
	}
	return slices.CompactFunc(problems, func(a, b health.Problem) bool { return a.Subject == b.Subject })
}
