package frontend

import (
	"cmp"
	"context"
	"time"

	"chasqui/backend/partitions"
	"chasqui/frontend/apierror"
	"chasqui/frontend/bills"
	"chasqui/frontend/consumers"
	"chasqui/frontend/drops"
	"chasqui/frontend/failures"
	"chasqui/frontend/keyuses"
	"chasqui/frontend/protocol"
	"chasqui/frontend/rejections"
	"chasqui/frontend/tracing"
	"chasqui/node"
)

// observer records what clients do: in logs, metrics, traces and bills, and in the trackers that warn operators. It
// decides nothing about a request. The files observe_* and audit_rejections.go have its other methods.
type observer struct {
	host    node.Host
	config  *Config
	access  *accessControl
	records Records

	logLimits        logLimiters      // rate limits of the access log
	rejectionCounter rejectionCounter // limits the audit log's lines about rejected requests
	counters         requestMetrics
	failures         *failures.Tracker   // finds queues whose requests fail
	rejectedClients  *rejections.Tracker // finds clients that are rejected repeatedly
	drops            *drops.Watcher      // finds queues that drop nearly all messages, for example as duplicates
	consumers        *consumers.Table    // counts the messages of each consumer and sender
	bills            *bills.Counts       // counts billable requests
	keyUses          *keyuses.Table      // nil unless the uses of access keys are recorded
	tracer           tracing.Tracer      // nil if tracing is off
}

// newObserver returns an observer that reports its counts to the backend, in tasks of the host.
func newObserver(host node.Host, config *Config, access *accessControl, records Records,
	backend partitions.Backend) *observer {
	return &observer{
		host: host, config: config, access: access, records: records,

		logLimits:       newLogLimiters(),
		failures:        failures.New(host),
		rejectedClients: rejections.New(host),
		drops:           drops.New(host, config.Region),
		consumers:       consumers.New(host, backend),
		bills:           bills.New(host, backend, records.Slots),
	}
}

// recordRequest records a finished request. err is the internal error, and apiErr is the form in which the client got
// it. Both are nil if the client got status 200. A batch can get that status although some entries have failed.
func (o *observer) recordRequest(ctx context.Context, c *caller, action *protocol.Action, apiErr *apierror.Error,
	err error, responseBytes int) {
	if err == nil && c.partialErr != nil { // a batch that some partitions have not executed counts as a failure
		err = c.partialErr
		apiErr = apiErrorOf(c.partialErr)
	}
	var took time.Duration
	if !c.began.IsZero() { // zero if the request was rejected before it had arrived completely
		took = node.Since(o.host.Clock, c.began) - c.waited // the wait of a long poll is no latency
	}

	outcome := outcomeOf(ctx, apiErr)
	o.counters.count(c, action, outcome, apiErr, err, responseBytes, took)
	isServerError := outcome == outcomeUnavailable || outcome == outcomeFault
	if apiErr == nil || isServerError {
		o.trackFailure(c, action, err)
	}
	requestOrEntryErr := cmp.Or(apiErr, c.entryErr) // a batch can succeed although an entry was rejected
	o.countRejectedSends(c, action, requestOrEntryErr)
	o.trackClientErrors(c, action, requestOrEntryErr, err)
	o.noteKeyUse(c, action, apiErr)
	o.logRequest(ctx, &c.requestState, c.namedQueue, action, apiErr, err, took)
}
