package server

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wakeup"
)

// This file has the Raft operations on a catalog (the state machine of the metadata service): proposing a command, and
// the barriers that make a read linearizable or at least recent.

// replica is this host's replica of a Raft group. *replication.Replica implements it, and tests use a fake.
type replica interface {
	// Propose returns the operation's result once it is committed, and applied on this host.
	Propose(ctx context.Context, operation []byte) (any, error)
	// ReadBarrier returns nil once everything that was acknowledged before the call is applied on this host.
	ReadBarrier(ctx context.Context) error
	IsLeader() bool
	// LeaderHint names the leader, or returns the zero value if no other host is known to lead.
	LeaderHint() rpc.Hint
	// NowMs returns the group's replicated time in ms since 1970, which does not depend on a single host's clock.
	NowMs() int64
	// AheadOfClocks returns how far the replicated time is ahead of the clocks of a quorum, or 0 if that is unknown.
	AheadOfClocks() (ahead time.Duration, ok bool)
	Status() replicas.Status

	// These methods change the members or the leader of the group; see package replication. index is the log index of the
	// Raft configuration on which the change is based. The change is rejected if there is a newer configuration.
	AddLearner(ctx context.Context, name replicas.MemberName, index uint64) error
	Promote(ctx context.Context, name replicas.MemberName, index uint64) error
	PromoteAll(ctx context.Context, index uint64) error
	Remove(ctx context.Context, name replicas.MemberName, index uint64) error
	HandOver(ctx context.Context, to replicas.MemberName) error
}

var _ replica = (*replication.Replica)(nil)

// group combines this host's replica of a Raft group with the catalog that it replicates. Every metadata host has one
// for the main catalog (the root). If the queues are sharded, it also has one for each shard that it holds.
type group struct {
	host     node.Host
	cfg      *Config
	machine  *machine
	replica  replica
	auditLog auditLogState // copies audit events to the server log (trail.go)
	// barrierTerm is the latest Raft term in which recentReadBarrier has passed a read barrier.
	barrierTerm atomic.Uint64
}

func newGroup(host node.Host, cfg *Config, machine *machine, replica replica) *group {
	return &group{
		host:     host,
		cfg:      cfg,
		machine:  machine,
		replica:  replica,
		auditLog: auditLogState{wake: wakeup.New()},
	}
}

// level returns the catalog's level (its protocol version), as applied on this host. The root's level is the level of
// the whole installation.
func (g *group) level() (level int) {
	g.machine.read(func(c *catalog.Catalog) { level = c.Level() })
	return level
}

// propose replicates a command and returns its result. If the command needs a higher level than the catalog has, it is
// not proposed, and the error has that level. Errors are *rpc.RemoteError.
func (g *group) propose(ctx context.Context, command *catalog.Command) (*catalog.Result, error) {
	needed := command.Level()
	if g.level() < needed {
		// The level may only seem too low, because this host has not applied its whole log yet.
		if err := g.readBarrier(ctx); err != nil {
			return nil, err
		}
	}
	if g.level() < needed {
		tooLow := &metadata.LevelError{Level: needed}
		return nil, &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: tooLow.Error(), NeededLevel: needed}
	}

	applied, err := g.replica.Propose(ctx, command.Encode())
	if err != nil {
		// The error tells the client who leads. A failed proposal may still be committed, so its outcome can be unknown.
		return nil, replication.RemoteError(err, rpc.CodeUnknownOutcome, g.replica.LeaderHint())
	}
	result, ok := applied.(*catalog.Result)
	if !ok {
		panic(fmt.Sprintf("metadata: the catalog answered command kind %d with a %T", command.Kind, applied))
	}
	return result, nil
}

// proposeAndLog proposes a command of one of the leader's control loops. On success it logs message with the
// attributes. On failure it only logs a warning, because the loop's next round proposes the command again if it is
// still needed.
func (g *group) proposeAndLog(ctx context.Context, command *catalog.Command, message string, attributes ...any) {
	ctx, cancel := context.WithTimeout(ctx, g.cfg.ProposeTimeout)
	defer cancel()
	result, err := g.propose(ctx, command)
	switch {
	case err != nil:
		g.host.Log.Warn("the manager's proposal was not committed", append(attributes, "wanted", message, "error", err)...)
	case result.Code != catalog.OK:
		g.host.Log.Warn("the catalog rejected the manager's proposal",
			append(attributes, "wanted", message, "code", result.Code.String(), "detail", result.Detail)...)
	default:
		g.host.Log.Info(message, attributes...)
	}
}

// readBarrier makes the read that follows linearizable. It succeeds only on the leader, and costs a log entry. It
// changes nothing, so the caller may retry after any error.
func (g *group) readBarrier(ctx context.Context) error {
	if err := g.replica.ReadBarrier(ctx); err != nil {
		return replication.RemoteError(err, rpc.CodeUnavailable, g.replica.LeaderHint())
	}
	return nil
}

// readBarrierWithin is readBarrier with a timeout.
func (g *group) readBarrierWithin(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return g.readBarrier(ctx)
}

// A leader may serve reads without a read barrier if a quorum has responded to it within stalenessMax.
const stalenessMax = 2 * time.Second

// recentReadBarrier is a cheaper readBarrier: it guarantees that the read that follows is at most stalenessMax stale.
//
// It needs one real read barrier in each term, because a new leader may not have applied its log yet. For example, the
// catalog of a host that has just restarted is empty, or as old as its snapshot.
func (g *group) recentReadBarrier(ctx context.Context) error {
	if !g.hasRecentQuorum() {
		return &rpc.RemoteError{Code: rpc.CodeNotLeader, Leader: g.replica.LeaderHint()}
	}
	if term := g.replica.Status().Term; g.barrierTerm.Load() != term {
		if err := g.readBarrier(ctx); err != nil {
			return err
		}
		g.barrierTerm.Store(term)
	}
	return nil
}

// hasRecentQuorum reports whether this host is the leader, and a quorum has responded to it within stalenessMax. If so,
// a newer leader can have been elected only since these responses. So this host has every write that is older than
// stalenessMax.
func (g *group) hasRecentQuorum() bool {
	status := g.replica.Status()
	voters := 1 // both counts include this host
	responsive := 1
	for _, f := range status.Followers {
		if slices.Contains(status.Configuration.Learners, f.Name()) {
			continue
		}
		voters++
		if hasRespondedRecently(&f) {
			responsive++
		}
	}
	return status.Role == replicas.RoleLeader && responsive > voters/2
}

// hasRespondedRecently reports whether a follower has responded to its leader within stalenessMax.
func hasRespondedRecently(f *replicas.FollowerStatus) bool {
	return f.AgeMs <= stalenessMax.Milliseconds()
}
