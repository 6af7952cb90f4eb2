package replication

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"chasqui/node"
)

// logRepeatInterval is how long a message of raft's is held back after it was written: a peer that is down makes
// raft complain several times a second.
const logRepeatInterval = 5 * time.Second

// newLogger returns a logger for raft that writes to the host's log.
func newLogger(host node.Host, name string) hclog.Logger {
	level := hclog.Warn
	if host.Log.Enabled(context.Background(), slog.LevelDebug) {
		level = hclog.Debug
	}
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: name, Level: level, Output: io.Discard})
	logger.RegisterSink(&logSink{host: host, level: level, written: make(map[string]repeated)})
	return logger
}

// levels has the messages that raft takes more seriously than an operator should. An ERROR means that this host cannot
// do its work, and a WARN that an operator should look. So elections are no more than news. If a peer does not answer,
// raft says so many times a second, for each group. watchFollowers says it once.
var levels = map[string]slog.Level{
	"heartbeat timeout reached, starting election":               slog.LevelInfo,
	"Election timeout reached, restarting election":              slog.LevelInfo,
	"new leader elected, stepping down":                          slog.LevelInfo,
	"peer has newer term, stopping replication":                  slog.LevelInfo,
	"clearing log suffix":                                        slog.LevelInfo,
	"rejecting vote request since we have a leader":              slog.LevelDebug,
	"rejecting vote request since our last term is greater":      slog.LevelDebug,
	"rejecting vote request since our last index is greater":     slog.LevelDebug,
	"rejecting pre-vote request since we have a leader":          slog.LevelDebug,
	"rejecting pre-vote request since our last term is greater":  slog.LevelDebug,
	"rejecting pre-vote request since our last index is greater": slog.LevelDebug,
	"duplicate requestVote from":                                 slog.LevelDebug,
	"failed to contact":                                          slog.LevelDebug,
	"failed to heartbeat to":                                     slog.LevelDebug,
	"failed to appendEntries to":                                 slog.LevelDebug,
	"failed to pipeline appendEntries":                           slog.LevelDebug,
	"failed to make requestVote RPC":                             slog.LevelDebug,
	"failed to send snapshot to":                                 slog.LevelDebug,
	// a follower was away for so long that it gets a snapshot instead
	"failed to get log":          slog.LevelDebug,
	"failed to install snapshot": slog.LevelWarn, // the follower has died, or says why
	// the transfer broke off, or a newer one began: the leader tries again
	"failed to copy snapshot":                    slog.LevelWarn,
	"appendEntries rejected, sending older logs": slog.LevelDebug,
	// a follower that was away lacks it, and gets it next
	"failed to get previous log":  slog.LevelDebug,
	"previous log term mis-match": slog.LevelDebug,
	// housekeeping says so, unless the replica was stopped meanwhile
	"failed to take snapshot":                             slog.LevelDebug,
	"no known peers, aborting election":                   slog.LevelDebug, // the replica waits to be added
	"not part of stable configuration, aborting election": slog.LevelInfo,  // it was removed, or only learns
	"heartbeat timeout reached, not part of a stable configuration or a non-voter, " +
		"not triggering a leader election": slog.LevelInfo,
}

type repeated struct {
	at   time.Time
	held int
}

// logSink passes raft's messages on, each text at most once per logRepeatInterval.
type logSink struct {
	host  node.Host
	level hclog.Level

	mu      sync.Mutex // guards written
	written map[string]repeated
}

var _ hclog.SinkAdapter = (*logSink)(nil)

// Accept writes one message.
func (s *logSink) Accept(name string, level hclog.Level, message string, arguments ...any) {
	if level < s.level {
		return
	}
	as, known := levels[message]
	if !known {
		as = slogLevel(level)
	}
	if slices.Contains(arguments, any(raft.ErrRaftShutdown)) {
		as = slog.LevelDebug // this replica is closed, and what was under way ends
	}
	for _, argument := range arguments {
		if err, ok := argument.(error); ok && (errors.Is(err, errOvertaken) || errors.Is(err, errAbandoned)) {
			as = slog.LevelDebug
		} else if ok && errors.Is(err, node.ErrDiskFull) {
			as = min(as, slog.LevelWarn) // a full disk is a problem of its own (space.go)
		}
	}
	if !s.host.Log.Enabled(context.Background(), as) {
		return
	}
	now := s.host.Clock.Now()
	s.mu.Lock()
	last, seen := s.written[message]
	if seen && now.Sub(last.at) < logRepeatInterval {
		last.held++
		s.written[message] = last
		s.mu.Unlock()
		return
	}
	s.written[message] = repeated{at: now} // raft's texts are constants, so the map stays small
	s.mu.Unlock()
	attributes := append([]any{"group", name}, arguments...)
	if last.held > 0 {
		attributes = append(attributes, "held_back", last.held)
	}
	s.host.Log.Log(context.Background(), as, "raft: "+message, attributes...)
}

func slogLevel(level hclog.Level) slog.Level {
	switch level {
	case hclog.Trace, hclog.Debug:
		return slog.LevelDebug
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Error:
		return slog.LevelError
	default:
		return slog.LevelInfo
	}
}
