package linearizability

// This file has the types for the input of the audit: the commands that a replica applied, and their results. A backend
// logs them when it runs with --apply-log. Package backend/applylog describes the text, and audit_reading.go parses
// it.
//
// The commands mirror those of package backend/queue, whose package comment explains the features. The strings in the
// comments below, such as "fold", are the kinds of commands as the log spells them. A slot is a Raft group that stores
// partitions of many queues, and the catalog is the versioned table of all queues. "The model" is the naive second
// implementation of the queue in audit_naive.go.

// Applied is one entry of a Raft log that the replicas have applied.
type Applied struct {
	Group string // the Raft group, such as "slot-3"
	Index uint64 // the entry's index in the Raft log
	// AtMs is the timestamp that the leader gave the entry, in Unix milliseconds.
	AtMs int64
	// Seen is when the first replica reported that it had applied the entry, in nanoseconds since the start of the run.
	Seen int64
	// Commands is the text of the entry's commands and results. It is the same on every replica.
	Commands string
}

// Same reports whether a and b, as logged by two replicas, have the same time, commands and results.
func (a *Applied) Same(b *Applied) bool { return a.AtMs == b.AtMs && a.Commands == b.Commands }

// appliedCommand is one command and its result.
type appliedCommand struct {
	kind      string
	partition string // "queue/partition", both as numbers
	code      string // the result code, such as "ok"
	version   uint64 // the version of the queue's settings that the sender knew

	// session and sessionSeq identify the command, so that a retry is recognized. The sender will not retry any command of
	// the session whose sessionSeq is below lowWater.
	session, sessionSeq, lowWater uint64

	// The input. Each field is used by the kinds that its comment lists.
	settings  appliedSettings  // "configure", "drop"
	sends     []appliedMsg     // "send"
	receive   appliedReceive   // "receive"
	handles   []appliedMsg     // "delete", "visibility"
	chosen    []appliedChosen  // "take"
	transfer  appliedTransfer  // "transfer"
	settle    appliedSettle    // "settle"
	task      appliedMoveTask  // "move-task"
	seek      appliedSeek      // "seek"
	migration appliedMigration // "migrate", "bring"
	next      appliedNextTime  // "schedule"
	fetch     appliedFetch     // "fetch"
	reserve   appliedReserve   // "reserve"
	gapMs     int64            // "open-gap", "shorten-gap"
	pause     struct {         // "withhold": a backup pauses moves between queues
		backup uint64
		forMs  int64
	}
	// separateSegments belongs to "fold", which spills messages to disk in batches called segments. Most messages go to
	// the common segments, which are the partition's backlog. If separateSegments is true, the messages of this command
	// get separate segments instead. That is done for delayed messages, and for the messages of a single message group in
	// a standard queue.
	separateSegments bool

	// The output.
	results           []appliedMsg    // "send", "receive", "fetch": one result for each message
	handleCodes       []string        // "delete", "visibility", "take": one result code for each message
	tasks             []appliedTask   // "move-task": the list of tasks
	marked            []appliedMove   // "receive", "visibility", "move-task", "take": messages marked to move
	spilledOrReloaded []uint64        // "fold", "unfold": messages that were spilled to disk, or reloaded
	evicted           []uint64        // messages whose bodies were moved to disk
	inlined           []uint64        // messages whose bodies came back into memory
	givenUp           uint64          // "give-up": how many damaged messages an operator abandoned
	loaded            *logRange       // "receive", "load": what was loaded from a message log, or nil
	undecryptable     bool            // "receive": it skipped messages that the receiver cannot decrypt
	forfeit           *appliedForfeit // any kind: it has forfeited a reservation, or nil
}

// logRange is the range [from, to) of indexes in a message log.
type logRange struct{ from, to int }

// hasSettings reports whether the command carries the settings of its queue.
func (c *appliedCommand) hasSettings() bool { return c.settings.version != 0 }

// appliedSettings holds the settings of one queue.
type appliedSettings struct {
	version      uint64
	fifo         bool
	perGroup     bool  // the scope of deduplication is the message group
	scopeFromMs  int64 // before this time, the other scope applies
	retentionMs  int64
	delayMs      int64 // of a FIFO queue
	delivery     string
	maxReceives  uint64 // receives before a message moves to the dead-letter queue; 0 means never
	ofTopic      bool   // the queue belongs to a topic or a subscription
	restorableMs int64  // "drop": for how long the deleted queue can be restored

	// A log queue keeps its messages in a message log, which other queues read as consumer groups.
	log            string // the partition of the log queue that this partition reads
	startMs        int64  // reading starts with the messages that were sent at this time
	logRetentionMs int64  // the retention of the log, if this is the log queue itself

	placedVersion  uint64 // the catalog's version when the partition was assigned to its slot
	catalogVersion uint64 // the catalog's version when these settings were read
	partitionCount int    // how many partitions the queue has
	parents        []int  // for each partition that was added later, the partition that it was split from

	flow appliedFlow
}

type appliedReceive struct {
	max          int
	visibilityMs int64
	attempt      string
	noRedrive    bool // this receive moves no message to the dead-letter queue
	removes      bool // set by the model: the receive also deleted its messages (at-most-once)
	// claimed has the messages with which the leader has already responded at claimedAtMs, or is nil.
	claimed     []uint64
	claimedAtMs int64
}

// appliedTransfer stores messages that move here from another queue.
type appliedTransfer struct {
	origin string // the partition that they come from
	moved  []appliedMoved
	stored []appliedMsg // set by the model: the messages that were not duplicates
}

// appliedMoved is one message of a transfer.
type appliedMoved struct {
	number    uint64 // the number of the move in its origin
	id, group string
	sentMs    int64
	receives  uint64
	source    string // for a dead letter, the queue that it comes from
	delayMs   int64  // the remaining delay of a message that is restored from a backup
	schedule  string
}

// appliedSettle finishes moves to another queue, in the partition that they started from. That partition numbers its
// moves consecutively.
type appliedSettle struct {
	through   uint64 // all moves up to this number have ended
	cancelled bool   // the moves were cancelled, and the messages stay
}

type appliedMoveTask struct {
	operation    string
	id           string // of the task that is started or cancelled
	rateMilli    uint64 // the rate limit of a new task, in thousandths of a message per second
	targeted     bool   // all messages move to one given queue, instead of back to their sources
	skipsOrphans bool   // the task continues if the source queue of a message no longer exists
}

// appliedTask is a partition's part of a message move task.
type appliedTask struct {
	id     string
	status taskStatus
	moved  uint64
}

// appliedSeek sets a consumer group's position in a message log to a time.
type appliedSeek struct {
	toMs    int64
	version uint64
}

// appliedMigration is a step in the migration of a partition to another slot (Raft group).
type appliedMigration struct {
	number         uint64
	step           string // "migrate"
	catalogVersion uint64 // "migrate": the version of the catalog
	state          string // "migrate": the state that a copy must be in to be discarded
	isLastPart     bool   // "bring", which imports a part of the partition: this is the last part
}

// appliedNextTime advances a schedule (a recurring message) that fired at afterMs to its next time, nextMs.
type appliedNextTime struct {
	seq             uint64
	afterMs, nextMs int64
}

// appliedMove says that the message seq was marked to move to another queue, and gives the number of that move.
type appliedMove struct{ number, seq uint64 }

// The operations on move tasks, as the log numbers them.
const (
	taskStart  = "1"
	taskCancel = "2"
	taskStep   = "3"
	taskList   = "4"
)

// taskStatus is the state of a move task, as the log numbers it.
type taskStatus = string

const (
	taskRunning   taskStatus = "0"
	taskCompleted taskStatus = "1"
	taskCancelled taskStatus = "2"
	taskFailed    taskStatus = "3"
)

// appliedMsg is one message in a command or in a result. The kind of command determines which fields are set.
type appliedMsg struct {
	id, group, dedup  string
	seq, receiveCount uint64 // the sequence number and the receive count, which together form a receipt handle
	delayMs           int64  // "send"
	timeoutMs         int64  // "visibility"
	sentToSourceMs    int64  // "fetch"
	duplicate         bool
	failed            bool // the consumer reports that processing the message has failed
	ofSubscription    bool // the message is a dead letter of a subscription
	code              string
	schedule          string // the schedule's name, a newline, and its rule
}

// loadFromLog loads messages from a message log into the model's partition p. They are the same messages that the real
// command has loaded, if it has loaded any.
func (c *appliedCommand) loadFromLog(p *naivePartition, nowMs int64) error {
	if c.loaded == nil {
		return nil
	}
	return p.load(nowMs, c.loaded.from, c.loaded.to)
}
