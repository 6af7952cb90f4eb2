// Package failures tracks the sends and receives that fail through the server's fault, so that "chasqui status" can
// show what clients experience. It keeps two things. The totals of the last seconds go into the frontend's heartbeats.
// And each queue with recent failures gets an entry in the host's list of problems, which says how many of its requests
// fail, and why.
package failures

import (
	"sync"
	"sync/atomic"
	"time"

	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/health"
)

const (
	// totalsWindow is the period that the reported totals cover.
	totalsWindow = 10 * time.Second
	// failingQueuesMax bounds the queues that are tracked individually. Failures in even more queues usually have a common
	// cause, and share one entry.
	failingQueuesMax = 20
	// recentRequestsMax is roughly how many of a queue's latest requests determine its share of failures.
	recentRequestsMax = 64
	// recoveredAfter is how long after the last failure a successful request ends the problem.
	recoveredAfter = 5 * time.Second
)

// Tracker counts successful and failed requests. It is safe for concurrent use.
type Tracker struct {
	host node.Host
	// succeeded and failed count the requests since the start. Their index is a metadata.RequestClass: sends or receives.
	succeeded, failed [len(metadata.Served{})]atomic.Uint64
	// queueCount is len(queues). It lets successful requests skip the lock while no queue is failing.
	queueCount atomic.Int32

	mu      sync.Mutex // guards the fields below
	queues  map[failingKey]*recentOutcomes
	samples []totalsSample // snapshots of the totals, the oldest first; never empty
}

// failureCodes has the problem code for each metadata.RequestClass.
var failureCodes = [...]health.Code{metadata.Sends: health.SendsFail, metadata.Receives: health.ReceivesFail}

// New returns a Tracker that reports to the problems of a host.
func New(host node.Host) *Tracker {
	return &Tracker{
		host:    host,
		queues:  map[failingKey]*recentOutcomes{},
		samples: []totalsSample{{at: host.Clock.Now()}},
	}
}

// failingKey identifies the sends or the receives of one queue. name is "account/queue", or "" for the shared entry of
// all requests whose queue is unknown or is not tracked individually.
type failingKey struct {
	class metadata.RequestClass
	name  string
}

// recentOutcomes counts the latest requests of a failingKey.
type recentOutcomes struct {
	succeeded, failed int
	failedAt          time.Time // the time of the last failure
}

// totalsSample is a snapshot of the totals.
type totalsSample struct {
	at     time.Time
	totals metadata.Served
}

// Count counts a request, and updates the problem of its queue. cause says why the request has failed, and is "" after
// a success. nameQueue is called only if the queue's name is needed.
func (t *Tracker) Count(class metadata.RequestClass, nameQueue func() (account, name string), cause string) {
	failed := cause != ""
	if failed {
		t.failed[class].Add(1)
	} else {
		t.succeeded[class].Add(1)
		if t.queueCount.Load() == 0 {
			return
		}
	}
	account, name := nameQueue()
	if name != "" {
		name = account + "/" + name
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.host.Clock.Now()
	key := t.keyFor(class, name, failed)
	recent := t.queues[key]
	if recent == nil {
		if !failed { // only a failure creates an entry
			return
		}
		recent = &recentOutcomes{}
		t.queues[key] = recent
	}
	recent.count(failed)

	code := failureCodes[class]
	if failed {
		recent.failedAt = now
		details := health.RequestFailure{Share: recent.share(), Cause: cause}
		t.host.Problems.NoteProblem(code.Keep(), details.Problem(code, key.name))
	} else if now.Sub(recent.failedAt) >= recoveredAfter {
		delete(t.queues, key)
		t.host.Problems.Clear(code, key.name)
	}
	t.queueCount.Store(int32(len(t.queues)))
}

// keyFor returns the key of the entry in which a request for the named queue counts. The caller holds t.mu.
func (t *Tracker) keyFor(class metadata.RequestClass, name string, failed bool) failingKey {
	queueKey := failingKey{class: class, name: name}
	sharedKey := failingKey{class: class}
	switch {
	case t.queues[queueKey] != nil:
		return queueKey
	case !failed:
		// Without these successes, the shared entry would see only failures, and would claim that all requests fail.
		return sharedKey
	case len(t.queues) >= failingQueuesMax:
		return sharedKey
	default:
		return queueKey
	}
}

// count counts a request. It halves both counts when their sum reaches recentRequestsMax, so that old requests fade
// out.
func (r *recentOutcomes) count(failed bool) {
	if r.succeeded+r.failed >= recentRequestsMax {
		r.succeeded /= 2
		r.failed /= 2
	}
	if failed {
		r.failed++
	} else {
		r.succeeded++
	}
}

// share says whether all, most or some of the requests have failed.
func (r *recentOutcomes) share() health.Share {
	switch {
	case r.succeeded == 0:
		return health.ShareAll
	case r.failed > r.succeeded:
		return health.ShareMost
	default:
		return health.ShareSome
	}
}

// Served returns how many sends and receives have succeeded and failed in about the last ten seconds. It must be called
// regularly, because each call also takes the snapshots that define this window.
func (t *Tracker) Served() metadata.Served {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.host.Clock.Now()
	var totals metadata.Served
	for class := range t.succeeded {
		totals[class].Done = t.succeeded[class].Load()
		totals[class].Failed = t.failed[class].Load()
	}

	// Forget the queues whose problem has expired. Normally a success removes a queue's entry, but a queue that nobody
	// uses any more has no successes. As long as its entry exists, every request must take the lock.
	for key, recent := range t.queues {
		if now.Sub(recent.failedAt) > failureCodes[key.class].Keep() {
			delete(t.queues, key)
		}
	}
	t.queueCount.Store(int32(len(t.queues)))

	// The result is the difference between the current totals and a baseline: the newest sample that is at least
	// totalsWindow old. Drop the older samples, so that the baseline is samples[0].
	for len(t.samples) > 1 && now.Sub(t.samples[1].at) >= totalsWindow {
		t.samples = t.samples[1:]
	}
	// Take a new sample at most once per EdgeInterval, the time between two heartbeats.
	if now.Sub(t.samples[len(t.samples)-1].at) >= metadata.EdgeInterval {
		t.samples = append(t.samples, totalsSample{at: now, totals: totals})
	}
	return totals.Since(&t.samples[0].totals)
}
