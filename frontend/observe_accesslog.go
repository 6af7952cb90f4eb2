package frontend

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/protocol"
	"chasqui/frontend/tracing"
)

// This file writes the access log.

// AccessLog says which requests a server logs. Internal failures, which are bugs of chasqui, are always logged.
type AccessLog string

const (
	// LogOff logs no other requests.
	LogOff AccessLog = "off"
	// LogErrors logs requests that were rejected or have failed.
	LogErrors AccessLog = "errors"
	// LogSlow also logs requests that took a second or longer, not counting the wait of a long poll. It is the default.
	LogSlow AccessLog = "slow"
	// LogAll logs every request, which costs about 10 µs per request.
	LogAll AccessLog = "all"
)

const (
	// slowAfter is how long a request may take before LogSlow logs it.
	slowAfter = time.Second
	// linesBurst and linesPerSecond are the rate limit of log lines about errors. Without it, a server that rejects all
	// sends because its disks are full could fill another disk with its log.
	linesBurst     = 100
	linesPerSecond = 1
)

// logLimiters limits the rate of log lines about errors, except with LogAll. Server errors and client errors have
// separate limits, so that one broken client cannot hide the server's failures.
type logLimiters struct{ serverErrors, clientErrors *rate.Limiter }

func newLogLimiters() logLimiters {
	return logLimiters{
		serverErrors: rate.NewLimiter(linesPerSecond, linesBurst),
		clientErrors: rate.NewLimiter(linesPerSecond, linesBurst),
	}
}

// logRequest writes a request to the access log, if Config.AccessLog asks for it.
func (o *observer) logRequest(ctx context.Context, state *requestState, nameQueue queueNamer, action *protocol.Action,
	apiErr *apierror.Error, err error, took time.Duration) {
	level := slog.LevelInfo
	switch {
	case apiErr == nil || ctx.Err() != nil: // a success, or a failure that the client has caused by disconnecting
		logAsSlow := o.config.AccessLog == LogSlow && took >= slowAfter
		if o.config.AccessLog != LogAll && !logAsSlow {
			return
		}
	case apiErr.Kind == apierror.InternalFailure:
		level = slog.LevelError
	case !o.shouldLogError(apiErr, err):
		return
	case !apiErr.Kind.Sender: // the server is at fault
		level = slog.LevelWarn
	}

	attributes := []any{"request_id", state.requestID, "account", state.account}
	if owner, name := nameQueue(); name != "" {
		attributes = append(attributes, "queue", name)
		if owner != state.account {
			attributes = append(attributes, "owner", owner)
		}
	}
	if action != nil {
		attributes = append(attributes, "action", action.Name)
	}
	attributes = append(attributes, "took", took.Round(time.Microsecond))
	if state.waited > 0 {
		attributes = append(attributes, "waited", state.waited.Round(time.Millisecond))
	}
	if trace := tracing.ParseAmazon(state.traceContext); trace.Valid() {
		attributes = append(attributes, "trace_id", trace.TraceID())
	}
	if apiErr != nil {
		attributes = append(attributes, "status", apiErr.Kind.Status, "error", apiErr.Kind.Type)
		if !apiErr.Kind.Sender { // the text of a client error is left out, because it may quote the request
			attributes = append(attributes, "cause", err)
		}
	}
	if panicked, ok := errors.AsType[*panicError](err); ok {
		attributes = append(attributes, "panic", panicked.value, "stack", string(panicked.stack))
	}
	o.host.Log.Log(ctx, level, "request", attributes...)
}

// shouldLogError reports whether a failed request gets a line in the access log, and counts the line against its rate
// limit. Failed authentications are left to the audit log (auditRejection), except with LogAll.
func (o *observer) shouldLogError(apiErr *apierror.Error, err error) bool {
	var authErr *auth.Error
	switch {
	case o.config.AccessLog == LogAll:
		return true
	case o.config.AccessLog == LogOff || errors.As(err, &authErr):
		return false
	case apiErr.Kind.Sender:
		return o.logLimits.clientErrors.AllowN(o.host.Clock.Now(), 1)
	}
	return o.logLimits.serverErrors.AllowN(o.host.Clock.Now(), 1)
}
