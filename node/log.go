package node

import (
	"context"
	"io"
	"log/slog"
	"time"
)

// LevelAudit is the level of log records that say who has done what. It is above all others, so that no setting leaves
// them out.
const LevelAudit = slog.LevelError + 8

// LogOptions returns the options of a host's log, which has the records of a level and those above it.
func LogOptions(least slog.Level) *slog.HandlerOptions {
	return &slog.HandlerOptions{Level: min(least, LevelAudit), ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
		if level, ok := a.Value.Any().(slog.Level); ok && len(groups) == 0 && a.Key == slog.LevelKey && level == LevelAudit {
			return slog.String(slog.LevelKey, "AUDIT")
		}
		return a
	}}
}

// LogFormat is how log records are written.
type LogFormat string

const (
	// LogText is a line of key=value pairs for each record. It is the default.
	LogText LogFormat = "text"
	// LogJSON is a JSON object on a line of its own for each record.
	LogJSON LogFormat = "json"
)

// NewLog returns a host's log, which writes the records of a level and those above it to output.
func NewLog(output io.Writer, format LogFormat, least slog.Level) *slog.Logger {
	if format == LogJSON {
		return slog.New(slog.NewJSONHandler(output, LogOptions(least)))
	}
	return slog.New(slog.NewTextHandler(output, LogOptions(least)))
}

// LogQueue stands between a log and its output, so that logging never waits. Its methods may be called concurrently.
type LogQueue interface {
	// Confirm calls log, and returns nil when the output has taken the lines of the call. After an error they may still
	// be written. Confirm does not call log while the output is known to stall.
	Confirm(ctx context.Context, log func()) error
	// Health returns how many lines were dropped so far, and what is wrong with the output at the moment.
	Health() (dropped uint64, trouble error)
}

// auditTimeout is how long an audit record may take to be written.
const auditTimeout = 3 * time.Second

// Audit logs a record at LevelAudit, and returns nil when it is written. After an error it may still be written.
func (h Host) Audit(ctx context.Context, message string, attributes ...any) error {
	log := func() { h.Log.Log(ctx, LevelAudit, message, attributes...) }
	if h.LogQueue == nil {
		log()
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	return h.LogQueue.Confirm(limited, log)
}
