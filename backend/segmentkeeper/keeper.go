package segmentkeeper

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/wakeup"
)

// State is what a Keeper needs of queue.State, which documents the methods. They are called with Config.Mu held.
type State interface {
	ClosedSegmentBytes() int64
	TakeClosedSegments() []queue.Segment
	HoldsRecords(*queue.Segment) bool
	ReleaseRecords(*queue.Segment)

	Segments() queue.SegmentLists
	SegmentsOf(queue.PartitionID) (lists queue.SegmentLists, migrating bool)
	SegmentsDigest() uint64
	HasSegment(*queue.Segment) (records []byte, ok bool)
	BodySegment(queue.SegmentID) (queue.Segment, bool)
	RecentLogRecords(*queue.Segment) []byte
	Settings(queue.PartitionID) (queue.Settings, bool)
	Salvage(queue.PartitionID) (queue.Salvage, bool)
}

// Slot is what a Keeper needs of the rest of its slot. The methods are called with Config.Mu held, except for the last
// two.
type Slot interface {
	// HasCaptures reports whether backups are reading captures: older views of the state, whose segments must stay.
	HasCaptures() bool
	// CapturedSegments returns these segments.
	CapturedSegments() queue.SegmentLists
	// SizeChanged says that the size of the state must be measured again.
	SizeChanged()
	// RecordsWritten is like SizeChanged, and says how much memory has become free.
	RecordsWritten(bytes int64)

	// BeginSweep is called before each sweep, and swept after it.
	BeginSweep() (swept func())
	// RepackBodiesSoon starts a check for segments in which few bodies are still in use.
	RepackBodiesSoon()
}

// Config connects a Keeper to its slot and its host.
type Config struct {
	Host   node.Host
	Tasks  *node.Tasks // runs the background tasks
	Number uint16      // of the slot
	// Mu is the lock under which the slot applies Raft entries to State.
	Mu    *sync.Mutex
	State State
	Slot  Slot
	// Replicas has all Raft groups of the host, and knows its disk space.
	Replicas *replication.Groups
	// Dir is the directory of the segments, and FileBytes the approximate size of its files.
	Dir       string
	FileBytes int64
	Budget    *budget.Host
}

// retryInterval is the pause after a write has failed.
const retryInterval = time.Second

// Keeper keeps one replica's copies of the segments of a slot. Its methods may be called concurrently.
type Keeper struct {
	host      node.Host
	tasks     *node.Tasks
	number    uint16
	replicas  *replication.Groups
	fileBytes int64
	budget    *budget.Host
	store     *segmentstore.Store
	replica   *replication.Replica
	started   chan struct{} // closed when replica is set

	storeWake  wakeup.Signal // new segments must be written to disk
	sweepWake  wakeup.Signal // the disk space of obsolete segments is needed now
	repairWake wakeup.Signal // segments may be missing from the disk

	// prefetch tracks the segments that are copied from peers before a snapshot is installed.
	prefetch prefetch
	// previouslyUnavailable has the segments that the latest repair could not get. Only the repair task uses it.
	previouslyUnavailable map[queue.SegmentID]bool
	// sweptAt is the version of the segments that the latest sweep has marked. Only Store.Sweep's callback uses it.
	sweptAt segmentsVersion
	// losses has the segments that no member can read.
	losses losses
	// installedWithout has the segments that were missing when this replica last accepted an incomplete snapshot. Only
	// the task that prepares installs uses it.
	installedWithout []queue.Segment

	mu    *sync.Mutex // Config.Mu; guards the fields below
	state State
	slot  Slot
	// silentSince has the peers to which a query has recently timed out, and when. They are not queried for a while.
	silentSince map[replicas.MemberName]time.Time
	// completeAt is the latest version of the segments at which none was missing; see missingSegments.
	completeAt segmentsVersion

	// These fields need no lock.
	closedBytes        atomic.Int64  // size of the segments that wait to be written
	storingBytes       atomic.Int64  // size of the segments that are being written
	storeStalled       atomic.Bool   // writing them has failed, or has taken longer than storeWaitMax
	repaired           atomic.Bool   // a repair has ended since the start
	unreadableMessages atomic.Int64  // counts the messages that no host can read
	segmentsFromPeers  atomic.Uint64 // counts the segments that were damaged or missing here, and came from a peer
}

// Open opens the segments in cfg.Dir. The caller must then start its Raft replica, which may use the Keeper at once,
// and call Start. In the end it must stop cfg.Tasks, and close the Store.
func Open(cfg Config) (*Keeper, error) {
	store, err := segmentstore.Open(cfg.Host, cfg.Dir, cfg.FileBytes)
	if err != nil {
		return nil, err
	}
	// From now on, reads fail instead of waiting for a hung disk.
	store.LimitReads(cfg.Tasks.Context().Done())
	return &Keeper{
		host:        cfg.Host,
		tasks:       cfg.Tasks,
		number:      cfg.Number,
		replicas:    cfg.Replicas,
		fileBytes:   cfg.FileBytes,
		budget:      cfg.Budget,
		store:       store,
		started:     make(chan struct{}),
		storeWake:   wakeup.New(),
		sweepWake:   wakeup.New(),
		repairWake:  wakeup.New(),
		mu:          cfg.Mu,
		state:       cfg.State,
		slot:        cfg.Slot,
		silentSince: map[replicas.MemberName]time.Time{},
	}, nil
}

// Start gives the Keeper the slot's Raft replica, and starts the background tasks.
func (k *Keeper) Start(replica *replication.Replica) {
	k.replica = replica
	close(k.started)
	k.tasks.Go(fmt.Sprintf("slot %d stores", k.number), k.storeSegments)
	k.tasks.Go(fmt.Sprintf("slot %d scans", k.number), k.scanSegments)
	k.tasks.Go(fmt.Sprintf("slot %d repairs", k.number), k.repairSegments)
}

// Store returns the segments on this host's disk.
func (k *Keeper) Store() *segmentstore.Store { return k.store }

// stateSegments returns the closed segments of the current state.
func (k *Keeper) stateSegments() queue.SegmentLists {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state.Segments()
}

// stillNeeds reports whether the current state has a segment.
func (k *Keeper) stillNeeds(segment *queue.Segment) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, ok := k.state.HasSegment(segment)
	return ok
}

func (k *Keeper) bodySegment(id queue.SegmentID) (queue.Segment, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state.BodySegment(id)
}

// queueOf returns the account and the name of a partition's queue.
func (k *Keeper) queueOf(id queue.PartitionID) (account, name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	settings, _ := k.state.Settings(id)
	return settings.Account, settings.Name
}
