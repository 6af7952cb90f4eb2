package queue

// Times are in milliseconds, as in commands. Limits whose comments name SQS are limits that SQS publishes.
const (
	// SessionIdleMs is how long a session is remembered after its last command, in replicated time. A session never
	// ends while a retry can come, because the deadlines of requests are seconds, and clients give up then.
	SessionIdleMs = 15 * 60 * 1000
	// TombstoneMs is how long a dropped partition is remembered; see [KindDrop].
	TombstoneMs = 24 * 60 * 60 * 1000
	// KeepMsMax bounds how long the data of a deleted queue is kept. It is the longest time during which package
	// catalog lets a queue be restored, and one day more for clocks that differ.
	KeepMsMax = 31 * 24 * 60 * 60 * 1000
	// DedupMs is SQS's deduplication interval, from the first accepted send.
	DedupMs = 5 * 60 * 1000
	// AttemptMs is how long a FIFO queue remembers a receive request attempt ID (SQS: the deduplication interval).
	AttemptMs = DedupMs
	// VisibilityMsMax is SQS's limit of 12 hours for a visibility timeout, also for the sum of its extensions.
	VisibilityMsMax = 12 * 60 * 60 * 1000
	// DelayMsMax is SQS's limit for the delay of a message.
	DelayMsMax = 15 * 60 * 1000
	// RetentionMsMax is SQS's limit for the message retention period, 14 days.
	RetentionMsMax = 14 * 24 * 60 * 60 * 1000
)

// Limits of the state of one slot. They are constants and not configuration because every replica must reject the
// same commands.
const (
	// InFlightMax is SQS's limit of messages in flight in one queue, here of one partition.
	InFlightMax = 120_000
	// SessionsMax bounds the sessions of a slot. The first command of one more session returns [Overloaded]. A
	// client process has one or two sessions, and those idle for SessionIdleMs do not count.
	SessionsMax = 4096
	// CachedResultsMax bounds the results kept for one session, from the oldest command whose response the client still
	// awaits to the newest. One more command returns [Overloaded].
	CachedResultsMax = 65_536
	// OutgoingMax bounds the messages that one receive marks for a move. It also bounds the pending moves of a move task
	// in one partition at any time.
	OutgoingMax = 100
	// SkippedMax bounds the messages that one receive skips because the receiver cannot decrypt them, and those that
	// a step of a move task skips because they came from no other queue.
	SkippedMax = 1000
	// ReturnsSkippedMax is the same for a task with Returns. Each of its steps walks past them.
	ReturnsSkippedMax = 20_000
	// BarredMax bounds the origins whose messages such a task leaves.
	BarredMax = 1000
	// TasksMax is how many move tasks a partition remembers (SQS lists 10).
	TasksMax = 10
	// OriginsMax bounds the partitions from which messages move into one partition. Those idle for twice
	// RetentionMsMax do not count. One more replaces the one that has been silent longest.
	OriginsMax = 16_384
	// PartitionsMax bounds the partitions of a slot, not counting tombstones. Creating one more returns [Overloaded].
	PartitionsMax = 65_536
)

// Limits of one command, checked before anything is allocated for it.
const (
	// BatchMax is the number of entries of a batch, and of messages that one receive may ask for (SQS: 10).
	BatchMax = 10
	// TransferMax is the number of messages of a transfer. Below feature.LargeTransfers it must not exceed BatchMax.
	TransferMax = 100
	// BodyBytesMax bounds a message body: the 1 MiB of SQS, and the overhead of encryption.
	BodyBytesMax = 1<<20 + 64<<10
	// AttributesBytesMax bounds a message's encoded attributes. SQS counts attributes as part of the 1 MiB, and
	// encoding adds some bytes.
	AttributesBytesMax = 1<<20 + 64<<10
	// SystemAttributesBytesMax bounds a message's encoded system attributes (a trace header is at most a few hundred
	// bytes).
	SystemAttributesBytesMax = 64 << 10
	// NameBytesMax bounds a group, a deduplication ID, an attempt ID (SQS: 128 each), a sender ID, and the name,
	// account and ARN of a queue. The names of subscriptions are the longest (metadata/catalog/topic.go).
	NameBytesMax = 320
	// KeysMax bounds the data keys that one receive names.
	KeysMax = 64
	// RedriveReceivesMax is SQS's limit for how often a message is delivered before it moves to the dead-letter queue.
	RedriveReceivesMax = 1000
)
