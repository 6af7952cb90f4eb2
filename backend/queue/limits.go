package queue

// Time limits, in milliseconds. Where a comment names SQS, the value is a limit that SQS publishes.
const (
	// SessionIdleMs is how long a client's session is remembered after its last command. No retry can arrive that late,
	// because clients give up at a request's deadline, which is a matter of seconds.
	SessionIdleMs = 15 * 60 * 1000
	// TombstoneMs is how long a slot remembers that a partition was deleted; see [KindDrop].
	TombstoneMs = 24 * 60 * 60 * 1000
	// KeepMsMax bounds how long the data of a deleted queue is kept. It is the longest restore window that package catalog
	// allows, plus one day for clock skew.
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

// Limits of the state of one slot (a Raft group that stores partitions of many queues). They are constants and not
// configuration, because every replica must reject the same commands.
const (
	// InFlightMax is SQS's limit of messages in flight per queue. Here it applies to each partition.
	InFlightMax = 120_000
	// SessionsMax bounds the sessions of a slot. The first command of one more session returns [Overloaded]. A
	// client process has one or two sessions, and those idle for SessionIdleMs do not count.
	SessionsMax = 4096
	// CachedResultsMax bounds the results that one session caches for retries. One more command returns [Overloaded].
	CachedResultsMax = 65_536
	// OutgoingMax bounds the messages that one receive starts to move to the dead-letter queue. It also bounds the
	// unfinished moves of a move task (SQS: StartMessageMoveTask) in one partition.
	OutgoingMax = 100
	// SkippedMax bounds the messages that one receive skips because the receiver cannot decrypt them. It also bounds the
	// messages that a move task skips because they have no source queue to return to.
	SkippedMax = 1000
	// PolicySkippedMax replaces SkippedMax for a move task that selects messages by their source queue ([ReturnPolicy]).
	// Such a task still needs a limit, because each of its steps scans the skipped messages again.
	PolicySkippedMax = 20_000
	// ExcludedMax bounds the source queues that such a task excludes ([ReturnPolicy.Excluded]).
	ExcludedMax = 1000
	// TasksMax is how many move tasks a partition remembers (SQS lists 10).
	TasksMax = 10
	// OriginsMax bounds the origins that a partition remembers: the partitions from which messages have moved to it. An
	// origin is forgotten when it has been idle for twice RetentionMsMax. At the limit, a new origin replaces the one that
	// has been idle longest.
	OriginsMax = 16_384
	// PartitionsMax bounds the partitions of a slot, not counting tombstones. Creating one more returns [Overloaded].
	PartitionsMax = 65_536
)

// Limits of one command, checked before anything is allocated for it.
const (
	// BatchMax bounds the entries of a batch, and the messages that one receive may ask for (SQS: 10).
	BatchMax = 10
	// TransferMax bounds the messages that one command moves to another queue.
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
	// KeysMax bounds the encryption keys that one receive lists.
	KeysMax = 64
	// RedriveReceivesMax is SQS's limit for how often a message is delivered before it moves to the dead-letter queue.
	RedriveReceivesMax = 1000
)
