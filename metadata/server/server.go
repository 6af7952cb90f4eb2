package server

import (
	"cmp"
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
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// Server is one metadata host. It is a member of the raft group that replicates the catalog. While it leads, it also
// manages the backend cluster.
type Server struct {
	*group                   // the root
	caller   metadata.Caller // reaches other hosts
	liveness *liveness
	restarts restarts
	tasks    *node.Tasks
	wake     chan struct{} // capacity 1: wakes the manager when a heartbeat needs action
	started  time.Time
	problems *health.List // cluster-wide problems that this host detects, not its own

	mismatches mismatches
	gaps       gapWatch

	own    *catalogService // the root
	shards shards

	edge         edgeHosts
	stored       storedReports
	reports      cellReports  // from the other cells; empty on their managers
	installation installation // latest response of the metadata hosts; only on managers of additional cells

	supported atomic.Pointer[supported] // next level that all hosts support; nil if there is none

	steps      atomic.Pointer[[]placement.Step] // next step of each slot; nil unless this host leads
	memberStep atomic.Pointer[placement.Step]   // the same for the catalog's own group
	standsBy   atomic.Bool                      // see IsStandby

	closeOnce sync.Once
}

// New starts this host's replica of the catalog on replicas, and registers the metadata methods with server. It uses
// caller to reach backend hosts. After the Server has been closed, the owner of replicas must close them.
func New(host node.Host, server *rpc.Server, caller metadata.Caller, replicas *replication.Groups,
	cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	group := cfg.Replication
	group.GroupID, group.Name, group.HostID, group.Members = groupCatalog, cmp.Or(cfg.Cell, catalogName),
		cfg.HostID, cfg.Members
	if group.Empty { // it joins an existing group later
		group.Members = nil
	}
	group.VerifyAtStart = true // the catalog checks the data folders of backend hosts only
	group.BootstrapNeedsAll = true
	group.OnLateJoin = func() error { return noteLate(host.Disk) }
	if group.Rejoin {
		holds, err := replicas.HasState(groupCatalog)
		if err != nil {
			return nil, fmt.Errorf("look for the metadata catalog: %w", err)
		}
		group.Rejoin = !holds
	}
	machine := newMachine()
	group.Level = func() int { return int(machine.risesTo.Load()) }
	group.InitialLevel = func() int {
		if cfg.Cell != "" { // a cell's level follows the installation's
			return feature.Cells
		}
		if cfg.HoldLevel {
			return cmp.Or(cfg.FoundLevel, group.Supports.Newest-1)
		}
		return cmp.Or(cfg.FoundLevel, group.Supports.Newest)
	}
	replica, err := replicas.Start(group, machine)
	if err != nil {
		return nil, fmt.Errorf("start the metadata catalog: %w", err)
	}
	s := newServer(host, replica, caller, machine, cfg)
	s.shards.groups.Store(replicas)
	s.wakeManager() // it starts the shards that this host knows of
	for method, handle := range s.handlers() {
		server.Handle(method, func(call *rpc.Call) {
			answer, err := handle(context.WithValue(withSender(call), callerLevelKey{}, call.CallerLevel()), call.Body())
			if err != nil {
				call.Fail(err)
				return
			}
			call.Reply(answer)
		})
	}
	return s, nil
}

func newServer(host node.Host, replica replica, caller metadata.Caller, machine *machine, cfg Config) *Server {
	if cfg.Started.IsZero() {
		cfg.Started = host.Clock.Now()
	}
	s := &Server{
		group: newGroup(host.With("part", "metadata"), &cfg, machine, replica), caller: caller,
		liveness: newLiveness(cfg.DeadAfter), tasks: host.Tasks.Group(), wake: make(chan struct{}, 1),
		started: host.Clock.Now(), problems: health.NewList(host.Clock.Now),
	}
	s.own = newCatalogService(s, s.group, 0)
	s.shards.init(s)
	s.edge.heard = make(map[edgeKey]edgeHeartbeat)
	s.tasks.Go("metadata manager", s.manage)
	if cfg.Ask != nil {
		s.tasks.Go("placement of replicas", s.place)
	}
	if cfg.Migrate != nil {
		s.tasks.Go("migrations", s.own.migrate)
		s.tasks.Go("balance", s.balance)
	}
	s.tasks.Go("audit log", s.logEvents)
	if cfg.Cell != "" {
		reporting := s.host
		reporting.Tasks = s.tasks // so that Close ends the reports
		metadata.StartCellReports(reporting, caller, cfg.Installation, s.report, s.recordInstallation)
	}
	if cfg.Network != nil {
		cfg.Network.Admit(s.decideOn)
		s.tasks.Go("replacement of metadata hosts", s.changeMembers)
	}
	return s
}

// Close ends the manager and waits for it. Handlers keep serving until the RPC server and the replica are closed.
func (s *Server) Close() { s.closeOnce.Do(s.tasks.Stop) }

// handlers returns the handler of each method that this host serves.
func (s *Server) handlers() map[rpc.Method]handler {
	all := map[rpc.Method]handler{
		metadata.MethodHeartbeat: answers(s.heartbeat),
		metadata.MethodStatus:    s.answerStatus,
		metadata.MethodGiveUp:    s.giveUp,
	}
	if s.cfg.Cell != "" { // a cell manager has no queues, and must not report that none exist
		for _, method := range []rpc.Method{metadata.MethodAdminister, metadata.MethodTopology, metadata.MethodEvents} {
			all[method] = s.routingHandler(method)
		}
		return all
	}
	for method := range s.own.handlers {
		all[method] = s.routingHandler(method)
	}
	all[metadata.MethodRouted] = s.answerRouted
	all[metadata.MethodShards] = s.handleShardReport
	all[metadata.MethodKnownKeys] = s.knownKeys
	all[metadata.MethodAnnounce] = answers(s.announce)
	all[metadata.MethodStored] = answers(s.handleStoredReport)
	all[metadata.MethodReport] = answers(s.handleCellReport)
	return all
}

func (s *Server) dataKeys(ctx context.Context, request *metadata.DataKeysRequest) (*metadata.DataKeysResponse, error) {
	if err := s.barrier(ctx); err != nil {
		return nil, err
	}
	var answer metadata.DataKeysResponse
	s.machine.read(func(c *catalog.Catalog) {
		if request.Following {
			answer.Keys, answer.More = c.AllDataKeys(request.Account, request.KMS, metadata.DataKeysMax)
		} else {
			answer.Keys = c.DataKeys(request.Account)
		}
	})
	return &answer, nil
}

func (s *Server) answerTopology(ctx context.Context, body []byte) ([]byte, error) {
	if len(body) > 0 {
		if err := s.barrier(ctx); err != nil {
			return nil, err
		}
	}
	t := s.wholeTopology()
	t.Ring = s.ringForClients()
	return msgpack.Encode(t), nil
}

func badRequest(err error) error {
	return &rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()}
}
