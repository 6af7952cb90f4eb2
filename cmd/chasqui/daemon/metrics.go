package daemon

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node"
	"chasqui/node/metrics"
)

// describe adds which program runs, and how much it logs.
func (p *process) describe(page *metrics.Page) {
	version, revision := cli.Version()
	page.Add("chasqui_build_info", 1, version, revision, p.role)
	page.AddCounters("chasqui_log_records_total", &p.logged)
	var dropped uint64
	if p.host.LogQueue != nil {
		dropped, _ = p.host.LogQueue.Health() // watchLog reports the trouble
	}
	page.Add("chasqui_log_dropped_total", float64(dropped))
}

// countLines returns a log that counts its lines by level.
func countLines(log *slog.Logger, lines *metrics.By[atomic.Uint64]) *slog.Logger {
	for _, level := range []string{"warn", "error"} {
		lines.Of(level) // they are shown as 0, so that the first one shows as a rise
	}
	return slog.New(countingHandler{log.Handler(), lines})
}

type countingHandler struct {
	slog.Handler
	lines *metrics.By[atomic.Uint64]
}

// Handle counts a record and passes it on.
func (h countingHandler) Handle(ctx context.Context, record slog.Record) error {
	level := strings.ToLower(record.Level.String())
	if record.Level == node.LevelAudit {
		level = "audit"
	}
	h.lines.Of(level).Add(1)
	return h.Handler.Handle(ctx, record)
}

// WithAttrs returns a handler that counts too.
func (h countingHandler) WithAttrs(attributes []slog.Attr) slog.Handler {
	return countingHandler{h.Handler.WithAttrs(attributes), h.lines}
}

// WithGroup returns a handler that counts too.
func (h countingHandler) WithGroup(name string) slog.Handler {
	return countingHandler{h.Handler.WithGroup(name), h.lines}
}
