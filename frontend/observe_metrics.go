package frontend

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/protocol"
	"chasqui/node/metrics"
)

// This file has the Prometheus metrics of a frontend's requests. A metrics.By holds one counter or histogram for each
// combination of label values, and its method Of selects one.

// requestMetrics has the counters and histograms of finished requests. Gauges are not stored here: Server.Metrics reads
// them from the server's state.
type requestMetrics struct {
	requests, errors, rateLimited, authFailures metrics.By[atomic.Uint64]
	durations                                   metrics.By[metrics.Histogram]
	bytesIn, bytesOut                           atomic.Uint64
}

// noAction is the label of requests that name no action of the API.
const noAction = "none"

// The values of the label that says whether a request has succeeded, and otherwise who is at fault.
const (
	outcomeOK          = "ok"
	outcomeThrottled   = "throttled"
	outcomeClientError = "client"
	outcomeUnavailable = "unavailable"
	outcomeFault       = "fault"
)

// count counts a finished request. outcome is the result of outcomeOf. err is the internal error and apiErr is the form
// in which the client got it; both are nil after a success. took is 0 if the request was rejected before its body had
// arrived.
func (m *requestMetrics) count(c *caller, action *protocol.Action, outcome string, apiErr *apierror.Error, err error,
	responseBytes int, took time.Duration) {
	name := noAction
	if action != nil {
		name = action.Name
	}
	m.requests.Of(name, outcome).Add(1)
	m.bytesIn.Add(uint64(c.bodyBytes))
	m.bytesOut.Add(uint64(responseBytes))
	if took > 0 {
		m.durations.Of(name).AddTime(took)
	}
	if apiErr == nil {
		return
	}

	m.errors.Of(apiErr.Kind.Type).Add(1)
	var authErr *auth.Error
	switch {
	case errors.As(err, &authErr):
		m.authFailures.Of(strings.ReplaceAll(string(authErr.Kind), " ", "_")).Add(1)
	case apiErr.Kind == apierror.AccessDenied:
		m.authFailures.Of("denied").Add(1)
	case errors.As(err, new(backend.CapError)): // no rate limit; the backend hosts count it as a refused send
	case errors.Is(err, backend.ErrThrottled):
		m.rateLimited.Of("queue").Add(1)
	case apiErr.Kind.Throttles():
		m.rateLimited.Of("account").Add(1)
	}
}

// outcomeOf returns the outcome label of a request. apiErr is nil after a success.
func outcomeOf(ctx context.Context, apiErr *apierror.Error) string {
	switch {
	case apiErr == nil:
		return outcomeOK
	case apiErr.Kind.Throttles():
		return outcomeThrottled
	case apiErr.Kind.Sender || errors.Is(ctx.Err(), context.Canceled): // an invalid request, or a disconnect
		return outcomeClientError
	case apiErr.Kind == apierror.Unavailable:
		return outcomeUnavailable
	default:
		return outcomeFault
	}
}

// Metrics adds the server's metrics to a Prometheus page.
func (s *Server) Metrics(page *metrics.Page) {
	m := &s.observer.counters
	page.AddCounters("chasqui_requests_total", &m.requests)
	page.AddCounters("chasqui_request_errors_total", &m.errors)
	page.AddHistograms("chasqui_request_duration_seconds", &m.durations)
	page.Add("chasqui_requests_in_flight", float64(s.admission.inFlight.Load()))
	page.Add("chasqui_long_polls", float64(s.admission.longPolls.Load()))
	page.Add("chasqui_request_bytes_total", float64(m.bytesIn.Load()), "in")
	page.Add("chasqui_request_bytes_total", float64(m.bytesOut.Load()), "out")
	s.resolver.own.readPermits.Metrics(page, "metadata-own-queues")
	s.resolver.foreign.readPermits.Metrics(page, "metadata-foreign-queues")
	s.resolver.changePermits.Metrics(page, "metadata-changes")
	page.AddCounters("chasqui_rate_limited_total", &m.rateLimited)
	page.AddCounters("chasqui_auth_failures_total", &m.authFailures)
}
