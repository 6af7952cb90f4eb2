package server

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wakeup"
)

// This file starts a metadata host: its replica of the catalog (the table of queues, backend hosts and slots), its RPC
// handlers, and its background tasks. In a large installation the queue records are in further Raft groups, the shards,
// and the main group is called the root. Such an installation may also have further cells (groups of backend hosts),
// whose managers run this same Server without queues.

// Server is one metadata host. It is a member of the Raft group that replicates the catalog. While it is the leader, it
// also runs the manager: the control loops that look after the backend hosts. Its methods are safe for concurrent use.
type Server struct {
	*group                  // this host's replica of the root
	root    *catalogService // serves the client requests for the root
	shards  shards
	caller  metadata.Caller // makes RPCs to other hosts
	tasks   *node.Tasks     // the background tasks, which Close stops
	wake    wakeup.Signal   // wakes the manager when a heartbeat needs action
	started time.Time
	logouts storedLogouts // from the web console

	// The latest reports of other hosts. They are kept only in memory.
	liveness     *liveness         // heartbeats of backend hosts
	edge         edgeHosts         // heartbeats of frontends and balancers
	storedBytes  storedReports     // stored bytes of the slots
	cellReports  cellReports       // reports of further cells; only on metadata hosts
	installation installationCache // responses of the metadata hosts; only on the managers of further cells

	// Conclusions from these reports.
	problems   *health.List    // cluster-wide problems, as opposed to this host's own
	restarts   restarts        // hosts in a crash loop
	mismatches mismatches      // slots whose replicas have diverged
	outOfSync  outOfSyncPicker // the host that must fail its readiness probe

	// The background tasks publish their state here.
	pendingLevel atomic.Pointer[supportedLevel]   // the protocol level that waits for Config.RaiseAfter, or nil
	slotSteps    atomic.Pointer[[]placement.Step] // the next step of each slot; nil unless this host is the leader
	catalogStep  atomic.Pointer[placement.Step]   // the next step of the catalog's own Raft group
	standby      atomic.Bool                      // see IsStandby

	closeOnce sync.Once
}

// New starts a metadata host. It starts the catalog's replica in groups, which runs all Raft groups of this process,
// and registers the metadata service's RPC methods with server. caller is used to call other hosts.
//
// To shut the host down, call Close, and then close groups.
func New(host node.Host, server *rpc.Server, caller metadata.Caller, groups *replication.Groups,
	cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	machine := newMachine(catalog.New())
	raftConfig, err := rootRaftConfig(host, groups, machine, &cfg)
	if err != nil {
		return nil, err
	}
	replica, err := groups.Start(raftConfig, machine)
	if err != nil {
		return nil, fmt.Errorf("start the metadata catalog: %w", err)
	}

	s := newServer(host, replica, caller, machine, cfg)
	if err := s.logouts.load(host.Disk); err != nil { // no reason to stop: the frontends and other hosts have copies
		s.host.Log.Warn("cannot read the stored console logouts", "error", err)
	}
	s.shards.groups.Store(groups)
	s.wakeManager() // its loop starts the replicas of the shards that this host already knows
	for method, handle := range s.handlers() {
		server.Handle(method, func(call *rpc.Call) {
			ctx := context.WithValue(withSender(call), callerLevelKey{}, call.CallerLevel())
			response, err := handle(ctx, call.Body())
			if err != nil {
				call.Fail(err)
				return
			}
			call.Reply(response)
		})
	}
	return s, nil
}

// rootRaftConfig returns the configuration of this host's replica of the root.
func rootRaftConfig(host node.Host, groups *replication.Groups, machine *machine,
	cfg *Config) (replication.Config, error) {
	raft := cfg.Replication
	raft.GroupID = groupCatalog
	raft.Name = catalogName
	if cfg.managesFurtherCell() {
		raft.Name = cfg.Cell
	}
	raft.HostID = cfg.HostID
	raft.Members = cfg.Members
	if raft.Empty { // this host does not bootstrap the group: the leader will add it
		raft.Members = nil
	}

	// The catalog detects stale data directories of backend hosts, but nothing does so for metadata hosts. So the replica
	// must check its own directory against the other members.
	raft.VerifyAtStart = true
	// A quorum of empty disks does not prove that the group is new, so the bootstrap needs all members.
	raft.BootstrapNeedsAll = true
	// OnLateJoin is called if this host has no state and the others do. The host has then probably lost its disk.
	// markJoinedLate records that in a marker file, from which the host's replicas of the shards learn it too
	// (shardfiles.go).
	raft.OnLateJoin = func() error { return markJoinedLate(host.Disk) }

	if raft.Rejoin { // only a replica without any state may rejoin
		hasState, err := groups.HasState(groupCatalog)
		if err != nil {
			return raft, fmt.Errorf("look for the metadata catalog: %w", err)
		}
		raft.Rejoin = !hasState
	}

	// The leader raises the group's protocol level to the value that levels.go has approved.
	raft.Level = func() int { return int(machine.targetLevel.Load()) }
	raft.InitialLevel = func() int { return initialLevel(cfg) }
	if cfg.HoldsAllSlots {
		raft.OnTimeJump = machine.timeJumpCommand
	}
	return raft, nil
}

// initialLevel returns the protocol level with which a new catalog is bootstrapped.
func initialLevel(cfg *Config) int {
	switch {
	case cfg.managesFurtherCell(): // a new cell starts at the oldest level, and then follows the installation
		return cfg.Replication.Supports.Oldest
	case cfg.FoundLevel != 0: // the configuration names a level
		return cfg.FoundLevel
	case cfg.HoldLevel: // the operator wants to keep the previous release usable
		return cfg.Replication.Supports.Newest - 1
	default:
		return cfg.Replication.Supports.Newest
	}
}

// newServer returns a Server for a running replica, and starts its background tasks.
func newServer(host node.Host, replica replica, caller metadata.Caller, machine *machine, cfg Config) *Server {
	if cfg.Started.IsZero() {
		cfg.Started = host.Clock.Now()
	}
	s := &Server{
		group:    newGroup(host.With("part", "metadata"), &cfg, machine, replica),
		caller:   caller,
		liveness: newLiveness(cfg.DeadAfter),
		tasks:    host.Tasks.Group(),
		wake:     wakeup.New(),
		started:  host.Clock.Now(),
		problems: health.NewList(host.Clock.Now),
	}
	s.root = newCatalogService(s, s.group, rootShard)
	s.shards.init(s)
	s.logouts.turn = make(chan struct{}, 1)
	s.edge.latest = make(map[edgeKey]edgeHeartbeat)

	s.tasks.Go("metadata manager", s.manage)
	if cfg.RequestAction != nil {
		s.tasks.Go("placement of replicas", s.placeReplicas)
	}
	if cfg.Migrate != nil {
		s.tasks.Go("migrations", s.root.driveMigrations)
		s.tasks.Go("balance", s.balanceLoad)
	}
	s.tasks.Go("audit log", s.writeAuditLog)
	if cfg.managesFurtherCell() {
		reporter := s.host
		reporter.Tasks = s.tasks // so that Close stops the reports
		metadata.StartCellReports(reporter, caller, cfg.Installation, s.buildCellReport, s.recordInstallation)
	}
	if cfg.Network != nil {
		cfg.Network.Admit(s.admitHost) // admitHost decides on the requests of new hosts to join the cluster
		s.tasks.Go("replacement of metadata hosts", s.reconcileMembers)
	}
	return s
}

// Close stops the background tasks and waits for them. The RPC handlers keep serving until the RPC server and the
// replica are closed. Close may be called more than once.
func (s *Server) Close() { s.closeOnce.Do(s.tasks.Stop) }

// KnowsLeader reports whether this host knows the leader of the metadata hosts.
func (s *Server) KnowsLeader() bool { return s.replica.Status().Leader != "" }

// handlers returns the handler of each RPC method that this host serves.
func (s *Server) handlers() map[rpc.Method]handler {
	all := map[rpc.Method]handler{
		metadata.MethodHeartbeat: typedHandler(s.handleHeartbeat),
		metadata.MethodStatus:    s.handleStatus,
		metadata.MethodGiveUp:    s.handleGiveUp,
	}
	// The manager of a further cell has no queues. It must not serve the methods about queues, because it would respond
	// that they do not exist.
	if s.cfg.managesFurtherCell() {
		for _, method := range []rpc.Method{metadata.MethodAdminister, metadata.MethodTopology, metadata.MethodEvents} {
			all[method] = s.routingHandler(method)
		}
		return all
	}

	// The methods in root.handlers are routed to the leader of the root, or of a shard. The others need no routing.
	for method := range s.root.handlers {
		all[method] = s.routingHandler(method)
	}
	all[metadata.MethodRouted] = s.handleRouted
	all[metadata.MethodShards] = s.handleShardReport
	all[metadata.MethodKnownKeys] = s.handleKnownKeys
	all[metadata.MethodAnnounce] = typedHandler(s.handleEdgeHeartbeat)
	all[metadata.MethodLogouts] = typedHandler(s.handleLogouts)
	all[metadata.MethodStored] = typedHandler(s.handleStoredReport)
	all[metadata.MethodReport] = typedHandler(s.handleCellReport)
	return all
}

// badRequest returns the RPC error for a request that is malformed or not allowed.
func badRequest(err error) error {
	return &rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()}
}
