package frontend

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

// This file tracks the sends and receives that fail through the server's fault, so that "chasqui status" can show what
// clients experience. It keeps two things. The totals of the last seconds go into this frontend's heartbeats. And each
// queue with recent failures gets an entry in the host's list of problems, which says how many of its requests fail,
// and why. Invalid and throttled requests are not counted at all.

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

// failureTracker counts successful and failed requests. It is safe for concurrent use.
type failureTracker struct {
	host node.Host
	// succeeded and failed count the requests since the start. Their index is a metadata.RequestClass: sends or receives.
	succeeded, failed [len(metadata.Served{})]atomic.Uint64
	// queueCount is len(queues). It lets successful requests skip the lock while no queue is failing.
	queueCount atomic.Int32

	mu      sync.Mutex // guards the fields below
	queues  map[failingKey]*recentOutcomes
	samples []totalsSample // snapshots of the totals, the oldest first; never empty
}

// requestClassOf classifies an action as a send or a receive. Deletes and visibility changes count as receives. ok is
// false for administrative actions, which are not tracked.
func requestClassOf(action *protocol.Action) (class metadata.RequestClass, ok bool) {
	switch {
	case action == nil || action.Priority == protocol.PriorityAdministration:
		return 0, false
	case action.Priority == protocol.PrioritySend:
		return metadata.Sends, true
	default:
		return metadata.Receives, true
	}
}

// failureCodes has the problem code for each metadata.RequestClass.
var failureCodes = [...]health.Code{metadata.Sends: health.SendsFail, metadata.Receives: health.ReceivesFail}

func newFailureTracker(host node.Host) *failureTracker {
	return &failureTracker{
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

// count counts a request, and updates the problem of its queue. failure is nil after a success. nameQueue is called
// only if the queue's name is needed.
func (t *failureTracker) count(class metadata.RequestClass, nameQueue queueNamer, failure error) {
	if failure == nil {
		t.succeeded[class].Add(1)
		if t.queueCount.Load() == 0 {
			return
		}
	} else {
		t.failed[class].Add(1)
	}
	account, name := nameQueue()
	if name != "" {
		name = account + "/" + name
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.host.Clock.Now()
	key := t.keyFor(class, name, failure)
	recent := t.queues[key]
	if recent == nil {
		if failure == nil { // only a failure creates an entry
			return
		}
		recent = &recentOutcomes{}
		t.queues[key] = recent
	}
	recent.count(failure)

	code := failureCodes[class]
	if failure != nil {
		recent.failedAt = now
		details := health.RequestFailure{Share: recent.share(), Cause: causeOf(failure)}
		t.host.Problems.NoteProblem(code.Keep(), details.Problem(code, key.name))
	} else if now.Sub(recent.failedAt) >= recoveredAfter {
		delete(t.queues, key)
		t.host.Problems.Clear(code, key.name)
	}
	t.queueCount.Store(int32(len(t.queues)))
}

// keyFor returns the key of the entry in which a request for the named queue counts. The caller holds t.mu.
func (t *failureTracker) keyFor(class metadata.RequestClass, name string, failure error) failingKey {
	queueKey := failingKey{class: class, name: name}
	sharedKey := failingKey{class: class}
	switch {
	case t.queues[queueKey] != nil:
		return queueKey
	case failure == nil:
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
func (r *recentOutcomes) count(failure error) {
	if r.succeeded+r.failed >= recentRequestsMax {
		r.succeeded /= 2
		r.failed /= 2
	}
	if failure == nil {
		r.succeeded++
	} else {
		r.failed++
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

// causeOf says in a few words why a request has failed. It quotes nothing that a client has sent.
func causeOf(failure error) string {
	var remote *rpc.RemoteError
	apiErr := apiErrorOf(failure)
	switch {
	case errors.As(failure, &remote) && remote.Code == rpc.CodeOverloaded:
		return remote.Message
	case apiErr == apierror.ErrOverloaded:
		return "a frontend is overloaded"
	case apiErr == errNoKeyring:
		return "a frontend does not have the encryption key for the messages"
	case errors.Is(failure, metadata.ErrUnavailable):
		return "the metadata hosts are not responding"
	case apiErr.Kind == apierror.Unavailable:
		return "the backend hosts are not responding"
	default:
		return "an internal error (see the frontends' server logs)"
	}
}

// Served returns how many sends and receives have succeeded and failed in about the last ten seconds. It must be called
// regularly, because each call also takes the snapshots that define this window.
func (s *Server) Served() metadata.Served { return s.failures.recentTotals() }

// recentTotals implements Server.Served.
func (t *failureTracker) recentTotals() metadata.Served {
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
