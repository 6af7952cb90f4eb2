package server

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/backend/activity"
	"chasqui/backend/budget"
	"chasqui/backend/caps"
	"chasqui/backend/history"
	"chasqui/backend/leaderless"
	"chasqui/backend/moves"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node"
	"chasqui/node/level/feature"
	"chasqui/node/meter"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// Server is one backend host: its slots, and the RPCs by which frontends reach them. Its methods may be called
// concurrently.
type Server struct {
	host     node.Host
	replicas *replication.Groups
	cfg      Config
	group    replication.Config // the settings that all slots share
	mover    moves.Mover        // moves messages to other queues; nil if they are not moved
	migrator slot.Migrator      // migrates partitions; nil if they do not migrate

	tasks *node.Tasks

	// These fields decide whether a command is admitted.
	budget              *budget.Host
	overdraft           budget.Overdraft
	caps                *caps.Keeper
	rateLimits          rateLimits
	shortages           shortages
	deletedBytesMax     int64        // defaultDeletedBytesMax, except in tests
	rejectedForMemory   atomic.Bool  // a command was rejected during the current memory shortage
	queuesNearDiskShare atomic.Int64 // how many queues are near their shares of the disk

	readPermits readPermits // limits the concurrent reads of message bodies

	// These fields serve operators.
	metrics         serverMetrics
	consumerReports consumerReports
	activity        atomic.Pointer[activity.Recorder] // records the queues' traffic in periodic rounds; nil at first
	latestRound     atomic.Pointer[roundEnd]          // the state at the end of the latest round; nil at first
	logLimiter      *meter.Meter                      // rate-limits the log lines about commands

	// These fields come from the metadata service.
	metadataRespondedAt atomic.Pointer[time.Time]      // when it last responded; nil if never
	catalogVersion      atomic.Uint64                  // see ObserveVersion
	versionConfirmedAt  atomic.Pointer[time.Time]      // when catalogVersion was last confirmed
	shards              shardVersions                  // the versions of the catalog's shards
	level               atomic.Int64                   // the cluster's protocol version; see ObserveLevel
	placed              atomic.Pointer[replicasBySlot] // the replicas of all slots; nil before the first topology
	// soleHosts has, for each slot that is growing from one replica to three, the host of that one replica.
	soleHosts atomic.Pointer[map[uint16]string]

	// members has the leaderless replicas by slot. The map is copy-on-write, because every send reads it. Writers hold
	// membersMu.
	members       atomic.Pointer[map[uint16]*leaderless.Member]
	membersMu     sync.Mutex
	membersClosed bool // guarded by membersMu
	// initialSlots are the slots that this host had at its start, according to the first topology.
	initialSlots atomic.Pointer[[]uint16]

	ensureMu  sync.Mutex  // is held while replicas start, and guards the two fields below
	postponed []Placement // the slots whose replicas cannot start because the disk is full
	retrying  bool        // startPostponed is scheduled

	mu    sync.RWMutex // guards the fields below
	slots map[uint16]*slot.Slot
	// unlistedSince has the replicas on this disk that the topology no longer lists, and since when. The key is the
	// replica's number; see NumberOf.
	unlistedSince map[uint32]time.Time
	closed        bool
}

// Config holds a backend host's limits.
type Config struct {
	// MaxStateBytes limits the memory for the messages of all slots together. Backlogs wait on disk regardless of this
	// limit. Package budget says what happens near it. 0 means no limit. Default 8 GiB.
	MaxStateBytes int64
	// Backlog configures how messages are spilled to disk. New sets its field Budget. Default 65,536 messages in memory,
	// segments of 512 messages, and files of 64 MiB.
	Backlog slot.Backlog
	// Replication holds the settings that all slots share: HostID, timeouts and limits. The rest is set for each slot.
	// Rejoin says that the host's data directory replaces a lost one. The host then rejoins every slot of which the
	// directory has no data, unless the slot's members have changed.
	Replication replication.Config
	// Incarnation identifies the host's data directory (package node/identity). Default 0.
	Incarnation uint64
	// ApplyLog makes the host log every command that it applies (package applylog), for audits. Default false.
	ApplyLog bool
}

// residentMax is the default of Backlog.ResidentMax.
const residentMax = 65_536

// DefaultConfig returns the defaults. The caller must set Replication.HostID.
func DefaultConfig() Config {
	return Config{
		MaxStateBytes: 8 << 30, Replication: replication.DefaultConfig(),
		Backlog: slot.Backlog{
			ResidentMax: residentMax, SegmentMessages: queue.SegmentMessagesMax, Ahead: time.Minute, FileBytes: 64 << 20,
		},
	}
}

// New returns a backend host without slots, and registers its RPCs with server. replicas runs the Raft groups. Call
// Ensure to start the slots.
func New(host node.Host, server *rpc.Server, replicas *replication.Groups, cfg Config) *Server {
	s := &Server{
		host: host, replicas: replicas, cfg: cfg, group: cfg.Replication, slots: make(map[uint16]*slot.Slot),
		unlistedSince: make(map[uint32]time.Time), logLimiter: meter.New(linesPerSecond), tasks: host.Tasks.Group(),
		budget: budget.New(cfg.MaxStateBytes), readPermits: newReadPermits(),
		deletedBytesMax: defaultDeletedBytesMax,
	}
	s.cfg.Backlog.Budget = s.budget
	s.tasks.Go("delete removed replicas", s.watchRemoved)
	s.tasks.Go("watch queues", s.recordActivity)
	s.caps = caps.New(host, s.measureStored, s.measureChanges)
	s.shortages.byHost = map[string]peerReport{}
	s.tasks.Go("tell of shortages", s.reportShortages)

	s.registerHandlers(server)

	s.members.Store(&map[uint16]*leaderless.Member{})
	// The journal reserves disk space for the snapshots of the leaderless queues, so it needs their size.
	replicas.SetNonRaftSnapshotSize(s.membersBytes)
	// The journal's warnings about disk space name the largest queues.
	replicas.SetSpaceDetails(func() string { return s.describeLargestQueues(budget.OnDisk) })
	// The journal tells the budget how much disk space there is for messages.
	replicas.WatchSpace(func(space replication.Space) { s.budget.SetHeadroom(space.Headroom, space.Needed) })
	s.registerLeaderless(server)
	return s
}

// registerHandlers registers the RPCs of package backend.
func (s *Server) registerHandlers(server *rpc.Server) {
	backend.Handle(server, backend.ShortageRPC, s.receiveShortage)
	server.HandleInline(backend.MethodExecute, s.execute)
	server.HandleInline(backend.MethodOverdraw, s.sendOnLeader(s.overdraw))
	server.HandleInline(backend.MethodCheckSpace, s.sendOnLeader(s.checkSpace))
	server.Handle(backend.MethodSendToDeleted, s.sendToDeleted)
	server.HandleInline(backend.MethodWait, s.wait)
	server.Handle(backend.MethodStats, s.stats)
	server.Handle(backend.MethodHistory, s.history)
	backend.Handle(server, backend.ListRPC, s.list)
	backend.Handle(server, backend.ScanRPC, s.scan)
	backend.Handle(server, backend.UsageRPC, s.usage)
	backend.Handle(server, backend.GroupsRPC, s.groups)
	backend.Handle(server, backend.ReportConsumersRPC, s.reportConsumers)
	backend.Handle(server, backend.ConsumersRPC, s.consumers)
	backend.Handle(server, backend.ActivityRPC, s.serveActivity)
	server.Handle(backend.MethodMembership, s.membership)
	backend.Handle(server, backend.MigrateRPC, s.migrate)
	server.Handle(backend.MethodLoad, s.load)
	backend.Handle(server, backend.RefreshRPC, s.refresh)
	backend.Handle(server, backend.PrepareSplitRPC, s.prepareSplit)
	backend.Handle(server, backend.CaptureRPC, s.capture)
	backend.Handle(server, backend.ReadCaptureRPC, s.readCapture)
	backend.Handle(server, backend.ReadIntactRPC, s.readIntact)
	backend.Handle(server, backend.ListCaptureRPC, s.listCapture)
	backend.Handle(server, backend.ReleaseCaptureRPC, s.releaseCapture)
	backend.Handle(server, backend.LostRPC, s.lost)
	backend.Handle(server, backend.GiveUpRPC, s.giveUp)
}

// SetMovers sets the mover, which transfers messages to other queues, and the migrator, which transfers partitions to
// other slots. It must be called before the first Ensure.
func (s *Server) SetMovers(mover moves.Mover, migrator slot.Migrator) {
	s.mover = mover
	s.migrator = migrator
}

// firstGroup is the number of slot 0's Raft group. Group 0 belongs to the metadata service, so that both can share a
// journal.
const firstGroup = 1

// IsSlot reports whether the number of a Raft group, or of a replica (see NumberOf), belongs to a slot. All other
// numbers belong to the metadata service.
func IsSlot(number uint32) bool {
	_, isShard := replicas.ShardOfGroup(number)
	return !isShard && !replicas.IsOfCatalog(number)
}

// groupOf returns the number of a slot's Raft group.
func groupOf(slot uint16) uint32 { return firstGroup + uint32(slot) }

// NumberOf returns the number under which a host stores its replica of a slot. A replica that was added after the
// slot's creation has its own number, which is passed as ownNumber. For an original replica, ownNumber is 0, and the
// result is the number of the Raft group.
func NumberOf(slot uint16, ownNumber uint32) uint32 { return cmp.Or(ownNumber, groupOf(slot)) }

// Status returns the status of every slot's replica on this host, in order; Group is the slot's number.
func (s *Server) Status() []replication.Status {
	// If this process is also a metadata host, the list includes the replicas of the catalog.
	slots := slices.DeleteFunc(s.replicas.Replicas(), func(r replication.Status) bool { return !IsSlot(r.Group) })
	for i := range slots {
		slots[i].Group -= firstGroup
	}
	return slots
}

// Close ends long polls and stops the slots. The owner of the replication.Groups closes it afterwards.
func (s *Server) Close() {
	s.mu.Lock()
	s.closed = true
	slots := slices.Collect(maps.Values(s.slots))
	s.mu.Unlock()
	s.closeMembers()
	s.tasks.Stop()
	for _, slot := range slots {
		slot.Close()
	}
}

// slotOrFail returns the slot that a request is for. If the request could not be decoded, or cannot be served here,
// slotOrFail fails the call and returns nil.
func (s *Server) slotOrFail(call *rpc.Call, number uint16, decodeErr error) *slot.Slot {
	if decodeErr != nil {
		call.Fail(badRequest(decodeErr))
		return nil
	}
	slot, err := s.slot(number)
	if err != nil {
		call.Fail(err)
		return nil
	}
	return slot
}

// wait serves MethodWait, the long poll. It does not block: the slot calls back when a message is available.
func (s *Server) wait(call *rpc.Call) {
	request, err := backend.DecodeWait(call.Body())
	if err == nil && !request.Partition.HasLeader() {
		s.waitLeaderless(call, &request)
		return
	}
	slot := s.slotOrFail(call, request.Slot, err)
	if slot == nil {
		return
	}
	slot.Wait(call.Context(), request.Partition, request.Version, int(request.Max), func(receivable bool, err error) {
		switch {
		case err != nil:
			call.Fail(remoteError(slot, err))
		case receivable:
			call.Reply([]byte{1})
		default:
			call.Reply([]byte{0})
		}
	})
}

// stats serves MethodStats, which counts the messages of a partition.
func (s *Server) stats(call *rpc.Call) {
	number, partition, err := backend.DecodeStatsRequest(call.Body())
	if err == nil && !partition.HasLeader() {
		member, err := s.servingMember(number)
		if err != nil {
			call.Fail(err)
			return
		}
		call.Reply(backend.EncodeStats(member.Stats(partition.Queue)))
		return
	}
	slot := s.slotOrFail(call, number, err)
	if slot == nil {
		return
	}
	stats, found, err := slot.Stats(call.Context(), partition)
	if err != nil {
		call.Fail(remoteError(slot, err))
		return
	}
	call.Reply(backend.EncodeStats(stats, found))
}

// migrate serves MethodMigrate, which transfers a partition to another slot.
func (s *Server) migrate(call *rpc.Call, m *backend.Migration) (*backend.Progress, error) {
	slot, err := s.slot(m.From)
	if err != nil {
		return nil, err
	}
	progress, err := slot.Migrate(call.Context(), *m)
	return &progress, remoteError(slot, err)
}

// refresh serves MethodRefresh, which gives a partition the latest settings of its queue.
func (s *Server) refresh(call *rpc.Call, m *backend.Migration) (*backend.RefreshResponse, error) {
	slot, err := s.slot(m.From)
	if err != nil {
		return nil, err
	}
	err = slot.Refresh(call.Context(), m.Partition, m.Account, m.Name)
	return &backend.RefreshResponse{}, remoteError(slot, err)
}

// prepareSplit serves MethodPrepareSplit, which prepares a partition for its next split.
func (s *Server) prepareSplit(call *rpc.Call, m *backend.Migration) (*backend.SplitProgress, error) {
	slot, err := s.slot(m.From)
	if err != nil {
		return nil, err
	}
	progress, err := slot.PrepareSplit(call.Context(), m.Partition, m.Account, m.Name)
	return &progress, remoteError(slot, err)
}

// load serves MethodLoad, which reports how busy a slot is. Only the leader responds.
func (s *Server) load(call *rpc.Call) {
	number, err := backend.DecodeLoadRequest(call.Body())
	slot := s.slotOrFail(call, number, err)
	if slot == nil {
		return
	}
	if !slot.Replica().IsLeader() {
		call.Fail(remoteError(slot, replication.ErrNotLeader))
		return
	}
	load := slot.Load()
	call.Reply(msgpack.Encode(&load))
}

// history serves MethodHistory, which returns the recorded events of one message, or the IDs with some prefixes.
func (s *Server) history(call *rpc.Call) {
	request, err := backend.DecodeHistoryRequest(call.Body())
	slot := s.slotOrFail(call, request.Slot, err)
	if slot == nil {
		return
	}
	if len(request.Prefixes) > 0 {
		var response []byte
		for _, id := range slot.Forwarded(request.Partition, request.Prefixes) {
			response = append(response, id[:]...)
		}
		call.Reply(response)
		return
	}
	events, forgottenMs := slot.History(request.Partition, request.MessageID)
	if forgottenMs != 0 && call.CallerLevel() >= feature.ForgottenHistory {
		events = append(events, history.Event{Kind: history.Forgotten, AtMs: forgottenMs})
	}
	call.Reply(history.Encode(events))
}
