package linearizability

import "regexp"

// What a replica says that it applied (chasqui backend --apply-log; the format is in the comment of slot.ApplyLog).

// Applied is one entry of the log of a group of replicas.
type Applied struct {
	Group string
	Index uint64
	// AtMs is the replicated time of the entry, in milliseconds since 1970.
	AtMs int64
	// Seen is when the first replica said that it had applied it, in nanoseconds since the beginning of the run.
	Seen int64
	// Commands is the text of the entry's commands and results. It is the same on every replica, but for the names of
	// fields, which some versions leave out.
	Commands string
}

// fieldNames finds what earlier versions leave out of the text of commands: the names of fields, and that a receive has
// passed over locked messages.
var fieldNames = regexp.MustCompile(`\w+=|\+?\blocked\b`)

// Same reports whether two replicas have applied the same entry with the same results.
func (a *Applied) Same(b *Applied) bool {
	return a.AtMs == b.AtMs && (a.Commands == b.Commands ||
		fieldNames.ReplaceAllString(a.Commands, "") == fieldNames.ReplaceAllString(b.Commands, ""))
}

// appliedCommand is one command and its result.
type appliedCommand struct {
	kind                            string
	partition                       string // queue/partition
	session, seq, lowWater, version uint64
	code                            string

	// What it asks for, by its kind.
	settings  appliedSettings  // configure, drop
	sends     []appliedMsg     // send
	receive   appliedReceive   // receive
	handles   []appliedMsg     // delete, visibility
	transfer  appliedTransfer  // transfer
	settle    appliedSettle    // settle
	task      appliedMoveTask  // move-task
	seek      appliedSeek      // seek
	migration appliedMigration // migrate, bring
	next      appliedNextTime  // schedule
	fetch     appliedFetch     // fetch

	// What it has done.
	out    []appliedMsg   // send, receive: messages
	codes  []string       // delete, visibility: one for each handle
	tasks  []appliedTask  // move-task: what a list shows
	asides []appliedAside // receive, move-task: what was set aside to move
	folded []uint64       // fold, unfold: the messages
	// ownSegments says that a fold is for a tenant or for short delays.
	ownSegments bool
	// evicted and inlined are the messages whose bodies have left the memory, or have come back.
	evicted, inlined []uint64
	givenUp          uint64 // give-up: how many messages
	opened           []int  // receive, load: the messages of the log from the first to before the second were opened
	locked           bool   // receive: it has passed over messages that the receiver cannot decrypt
	pause            struct {
		backup uint64
		forMs  int64
	}
}

// appliedSettings holds the settings of one queue.
type appliedSettings struct {
	version        uint64
	fifo, perGroup bool
	retention      int64
	delay          int64 // that of a FIFO queue
	delivery       string
	maxReceives    uint64 // after how many receives messages move; 0 is never
	ofTopic        bool   // the queue is a topic or a subscription
	keep           int64  // drop: for how long the queue can be restored; 0 is not at all

	log          string // the partition of the log's own queue that this one reads
	startMs      int64  // a place in the log
	logRetention int64  // that of the log, if this is its own queue

	placed, asOf uint64 // the versions of the place and of the catalog
	partitions   int    // how many the queue has
	grown        []int  // from which its last ones were split

	flow appliedFlow
}

type appliedReceive struct {
	max        int
	visibility int64
	attempt    string
	spares     bool // no message moves, however often it was received
	removes    bool // what it delivered, as the naive queue says
}

// appliedTransfer brings messages from another queue.
type appliedTransfer struct {
	origin string // the partition that they come from
	moved  []appliedMoved
	stored []appliedMsg // those that had not come before, as the naive queue stores them
}

// appliedMoved is a message as it arrives in another queue. It has a source if it arrives in the dead-letter queue of
// that.
type appliedMoved struct {
	number    uint64
	id, group string
	sentMs    int64
	receives  uint64
	source    string
	delay     int64 // that a message from a backup still has
	schedule  string
}

type appliedSettle struct {
	through  uint64 // the number of the last move that has ended
	returned bool   // the messages stay where they were
}

type appliedMoveTask struct {
	operation string
	id        string // of the task that is started or cancelled
	rateMilli uint64 // of a task that is started
	targeted  bool   // its messages move to one queue, and not each to the one that it came from
	goesOn    bool   // an origin that is gone does not end it
}

// appliedTask is a partition's part of a message move task.
type appliedTask struct {
	id     string
	status taskStatus
	moved  uint64
}

type appliedSeek struct {
	toMs    int64
	version uint64
}

type appliedMigration struct {
	number uint64
	step   string // migrate
	asOf   uint64 // migrate: the version of the catalog
	state  string // migrate: that of the migrant to remove
	last   bool   // bring: it is the last part
}

// appliedNextTime takes a schedule from one time to the next.
type appliedNextTime struct {
	seq             uint64
	afterMs, nextMs int64
}

// appliedAside is a message that is set aside, by the number of its move.
type appliedAside struct{ number, seq uint64 }

// The operations on tasks and the states of tasks, as replicas number them.
const (
	taskStart  = "1"
	taskCancel = "2"
	taskStep   = "3"
	taskList   = "4"

	taskRunning   taskStatus = "0"
	taskCompleted taskStatus = "1"
	taskCancelled taskStatus = "2"
	taskFailed    taskStatus = "3"
)

type taskStatus = string

// appliedMsg is what a command or result says of one message. Which fields count depends on where it is.
type appliedMsg struct {
	id, group, dedup string
	seq, receive     uint64
	ms               int64 // a delay or a visibility timeout
	duplicate        bool
	failed           bool // the receiver says that the message is at fault
	ofSubscription   bool // it is sent as the dead letter of a subscription
	code             string
	schedule         string // its name, and in the next line its rule
}

// openIn opens the messages that the command has opened.
func (c *appliedCommand) openIn(p *naivePartition, nowMs int64) error {
	if c.opened == nil {
		return nil
	}
	return p.open(nowMs, c.opened[0], c.opened[1])
}
