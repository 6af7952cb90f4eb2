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
)

// replica is this host's replica of a raft group, as a group uses it. *replication.Replica implements it.
type replica interface {
	// Propose returns the operation's result once it is committed and applied on this host.
	Propose(ctx context.Context, operation []byte) (any, error)
	// ReadBarrier returns nil once everything acknowledged before the call is applied on this host.
	ReadBarrier(ctx context.Context) error
	IsLeader() bool
	LeaderHint() string
	// NowMs returns the time of the group, which no single clock decides.
	NowMs() int64
	Status() replicas.Status
	// The rest changes the members of the group, as package replication says.
	AddLearner(ctx context.Context, name replicas.MemberName, index uint64) error
	Promote(ctx context.Context, name replicas.MemberName, index uint64) error
	PromoteAll(ctx context.Context, index uint64) error
	Remove(ctx context.Context, name replicas.MemberName, index uint64) error
	HandOver(ctx context.Context, to replicas.MemberName) error
}

var _ replica = (*replication.Replica)(nil)

// group is this host's replica of a raft group whose state machine is a catalog: the root, or a shard.
type group struct {
	host     node.Host
	cfg      *Config
	machine  *machine
	replica  replica
	trailLog trailLog
	// caughtUp is the last term in which recentRead has passed a read barrier.
	caughtUp atomic.Uint64
}

func newGroup(host node.Host, cfg *Config, machine *machine, replica replica) *group {
	return &group{host: host, cfg: cfg, machine: machine, replica: replica,
		trailLog: trailLog{wake: make(chan struct{}, 1)}}
}

// level returns the catalog's level as applied on this host. The root's level is the installation's level.
func (g *group) level() (level int) {
	g.machine.read(func(c *catalog.Catalog) { level = c.Level })
	return level
}

// propose replicates a command and returns its result. Errors are *rpc.RemoteError.
func (g *group) propose(ctx context.Context, command *catalog.Command) (*catalog.Result, error) {
	needed := command.Level()
	if g.level() < needed { // or the log is not replayed yet
		if err := g.barrier(ctx); err != nil {
			return nil, err
		}
	}
	if g.level() < needed {
		return &catalog.Result{Code: catalog.NotReady, Detail: (&metadata.LevelError{Level: needed}).Error()}, nil
	}
	answer, err := g.replica.Propose(ctx, command.Encode())
	if err != nil {
		return nil, replication.RemoteError(err, rpc.CodeUnknownOutcome, g.replica.LeaderHint())
	}
	result, ok := answer.(*catalog.Result)
	if !ok {
		panic(fmt.Sprintf("metadata: the catalog answered command kind %d with a %T", command.Kind, answer))
	}
	return result, nil
}

// decide proposes a command of the manager. If that fails, the next round proposes it again if it is still needed.
func (g *group) decide(ctx context.Context, command *catalog.Command, message string, attributes ...any) {
	ctx, cancel := context.WithTimeout(ctx, g.cfg.ProposeTimeout)
	defer cancel()
	result, err := g.propose(ctx, command)
	switch {
	case err != nil:
		g.host.Log.Warn("the manager's proposal was not committed", append(attributes, "wanted", message, "error", err)...)
	case result.Code != catalog.OK:
		g.host.Log.Warn("the catalog refused the manager's proposal",
			append(attributes, "wanted", message, "code", result.Code.String(), "detail", result.Detail)...)
	default:
		g.host.Log.Info(message, attributes...)
	}
}

// barrier makes the read that follows linearizable. After any error the read may be tried again, because it changes
// nothing.
func (g *group) barrier(ctx context.Context) error {
	if err := g.replica.ReadBarrier(ctx); err != nil {
		return replication.RemoteError(err, rpc.CodeUnavailable, g.replica.LeaderHint())
	}
	return nil
}

func (g *group) barrierWithin(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return g.barrier(ctx)
}

// heardWithin is how recently a majority must have responded to the leader for it to serve reads without a read
// barrier.
const heardWithin = 2 * time.Second

// recentRead makes the read that follows at most heardWithin stale. It needs one read barrier in each term, because a
// new leader may not have applied its log yet: after a restart its catalog is empty, or as old as its snapshot.
func (g *group) recentRead(ctx context.Context) error {
	if !g.hasRecentQuorum() {
		return &rpc.RemoteError{Code: rpc.CodeNotLeader, Message: g.replica.LeaderHint()}
	}
	if term := g.replica.Status().Term; g.caughtUp.Load() != term {
		if err := g.barrier(ctx); err != nil {
			return err
		}
		g.caughtUp.Store(term)
	}
	return nil
}

// hasRecentQuorum reports whether this host leads and a majority has responded to it within heardWithin. If so, no
// other leader can have changed anything longer ago than that.
func (g *group) hasRecentQuorum() bool {
	status := g.replica.Status()
	heard, voters := 1, 1 // itself
	for _, f := range status.Followers {
		if slices.Contains(status.Configuration.Learners, f.Name()) {
			continue
		}
		if voters++; f.AgeMs <= heardWithin.Milliseconds() {
			heard++
		}
	}
	return status.Role == replicas.RoleLeader && heard > voters/2
}
