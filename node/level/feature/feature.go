// Package feature is the table of all changes that need a level (package level), in the order of their levels. Each
// constant is the lowest level at which its change is in force:
//
//	if m.Level >= feature.LongDelays {
//
// Levels are stored, so the value of a constant never changes after a release. The table is separate from package level
// because state machines import it, and they must not know the level of the binary.
package feature

// Level 4.
const (
	// Migration lets partitions move between slots, and queues get more partitions.
	Migration = 4
)

// Level 5.
const (
	// Cells allows several cells.
	Cells = 5
	// Shards splits the catalog into shards.
	Shards = 5
	// ReplicationModes allows queues without a leader.
	ReplicationModes = 5
	// PauseMoves lets slots pause moves between queues during a backup.
	PauseMoves = 5
	// RestoredDataKeys lets data keys come from a backup.
	RestoredDataKeys = 5
	// OriginEviction lets a new origin of moved messages replace the origin that has been idle longest.
	OriginEviction = 5
	// GroupScopeRequired makes a new FIFO queue with several partitions deduplicate within its message groups: each
	// partition remembers only its own messages.
	GroupScopeRequired = 5
	// RequestBytesLimit bounds the size of the results that the catalog remembers.
	RequestBytesLimit = 5
)

// Level 6.
const (
	// HostFull lets the hosts of leaderless queues tell one another that they are full.
	HostFull = 6
	// GiveUpSegments lets a slot remove an unreadable run, and hosts ask each other what is left of it.
	GiveUpSegments = 6
	// RepeatOnlyReceive lets a receive ask only for the repeat of an earlier attempt.
	RepeatOnlyReceive = 6
	// OrderedRepeat makes a repeated receive keep the order of a FIFO group.
	OrderedRepeat = 6
	// MoveTaskSkips makes a move task skip messages that came from no other queue. Before, it fails at the first.
	MoveTaskSkips = 6
	// LogRestore lets logs accept messages from a backup.
	LogRestore = 6
	// PolicyUserIDs stores the unique IDs of users in policies.
	PolicyUserIDs = 6
)

// Level 7.
const (
	// LongDelays allows delays of more than 15 minutes, and schedules.
	LongDelays = 7
	// FlowControl lets queues hold messages back from consumers (queue.Flow).
	FlowControl = 7
	// AttributeTags updates a tag that stands for an attribute when the attribute changes.
	AttributeTags = 7
	// HeldTime adds Result.HeldMs to the answer to a delete.
	HeldTime = 7
	// ConsumerReports makes slots keep what frontends know of consumers.
	ConsumerReports = 7
	// Topics allows topics and subscriptions.
	Topics = 7
)

// Level 8.
const (
	// Sources lets a queue fetch messages from a queue elsewhere, or forward messages to one with an access key.
	Sources = 8
	// Webhooks gives queues addresses for webhooks.
	Webhooks = 8
	// Roles allows roles. Earlier frontends would apply a Deny that names a role to all callers.
	Roles = 8
	// Billing lets slots accept the requests that frontends have counted.
	Billing = 8
	// SenderReports adds Consumer.Sends to the reports of frontends.
	SenderReports = 8
	// ServedReports adds EdgeInfo.Served to what frontends tell metadata hosts.
	ServedReports = 8
	// LeaderlessRetention adds the retention to the statistics of leaderless queues.
	LeaderlessRetention = 8
	// ExpiryCounts adds the number of expired messages to snapshots and lists.
	ExpiryCounts = 8
	// LogMessageDelay makes a message of a log keep the delay that it was sent with.
	LogMessageDelay = 8
	// NoGroupDelay refuses a new delay for a consumer group.
	NoGroupDelay = 8
	// TopicDedup lets an unencrypted deduplication ID carry the DedupScope of its message, and the message groups of a
	// topic deduplicate for themselves.
	TopicDedup = 8
	// RandomSubscriptionIDs makes the IDs of new subscriptions random. So the catalog must check that an endpoint has only
	// one subscription.
	RandomSubscriptionIDs = 8
	// VerbatimDeliveryPolicy stores a DeliveryPolicy as it was sent. Before, it is stored with all members.
	VerbatimDeliveryPolicy = 8
	// SubscriptionRedrive lets dead letters return to their subscription.
	SubscriptionRedrive = 8
	// EndpointPasswords allows a user and a password in the URL of an HTTPS subscriber.
	EndpointPasswords = 8
	// CellGrowth lets cells get more slots.
	CellGrowth = 8
	// LostCells allows the removal of a cell whose machines are lost (CellChange.Lost).
	LostCells = 8
	// MetadataMembers makes the host keys say who the metadata hosts are (metadata/server/members.go).
	MetadataMembers = 8
)

// Level 9.
const (
	// RolePayers lets a payer name a role of its account.
	RolePayers = 9
	// SourceCopies gives fetched messages a Copy, and messages that have waited for a source the delay of their queue.
	SourceCopies = 9
	// SourceOptions gives queues elsewhere a region, lets a FIFO source be read without markers, and refuses the settings
	// that do not work with a source (Catalog.checkSource).
	SourceOptions = 9
	// ExplicitFailures lets a receiver decide which messages have failed (Receive.NoRedrive, VisibilityChange.Failed).
	ExplicitFailures = 9
	// PauseAllMoves lets slots also pause subscriptions and migrations during a backup.
	PauseAllMoves = 9
	// CatalogBackups makes the catalog record backups and restorations.
	CatalogBackups = 9
	// IdempotentHostCommands makes commands about hosts safe to repeat: the catalog remembers whose keys were revoked, an
	// invitation can have several tokens, and a lost cell is removed in one step.
	IdempotentHostCommands = 9
	// HealthNotices lets frontends report notices among their problems (package health).
	HealthNotices = 9
	// Logouts: heartbeats of frontends carry the logouts at web consoles.
	Logouts = 9
	// TopicsKeepAccount refuses the deletion of an account that has topics.
	TopicsKeepAccount = 9
	// PipelinedAppends lets a leader send an append before the previous one is acknowledged. Earlier followers reject
	// an append whose handler overtakes that of the previous one.
	PipelinedAppends = 9
	// ReceiveTime adds Message.ReceivedMs to the answer to a receive from a subscription.
	ReceiveTime = 9
	// SkippedNumbers lets a slot that goes on with one copy leave out the numbers that its lost entries may have used.
	SkippedNumbers = 9
	// HeartbeatClocks adds the clock of a backend host to its heartbeats.
	HeartbeatClocks = 9
)

// Level 10.
const (
	// LastTerms adds the terms of the replicas' last entries to the heartbeats of a backend host.
	LastTerms = 10
	// RepeatedLevel writes the level of a data folder twice, so that damage shows.
	RepeatedLevel = 10
	// Caps lets accounts have caps of stored bytes, and backend hosts ask for them.
	Caps = 10
	// Shortages lets a backend host tell its peers that it is short of memory. It replaces HostFull.
	Shortages = 10
	// LargeTransfers lets a transfer have up to queue.TransferMax messages, and marks long runs of moves
	// (queue.MoveBlocksBit).
	LargeTransfers = 10
	// PrincipalPaths lets policies name users and roles with a path. Earlier frontends would ignore such a Deny.
	PrincipalPaths = 10
	// PolicyNotices lets frontends report outdated policies. Earlier programs would call the cluster unhealthy.
	PolicyNotices = 10
	// WildcardFilters allows wildcards and "$any" in filters, anything-but with a suffix or with a list of patterns, and
	// equals-ignore-case inside other rules.
	WildcardFilters = 10
	// EndpointLookups lets frontends ask for the subscription of one endpoint, instead of all subscriptions of a topic.
	EndpointLookups = 10
	// DeliveryReports adds the counts of subscriptions to the reports about consumers.
	DeliveryReports = 10
	// AllExpiries counts the messages that expire in consumer groups, and those of subscriptions after failed attempts.
	AllExpiries = 10
	// DeliveryScopes marks the stored messages of topics, so that queues deduplicate them for each subscription.
	DeliveryScopes = 10
	// ConcurrentBackups keeps a backup from replacing another backup's pause of moves, and lets it release its captures.
	ConcurrentBackups = 10
	// RestoredDelays lets messages from a backup keep their delays in logs, and in queues without long delays.
	RestoredDelays = 10
	// DataKeysFirst lets a data key from a backup keep its CreatedAfterQueues, so that it can be restored before the
	// queues.
	DataKeysFirst = 10
	// RetentionExtensions extends the retention of a restored log without changing its attributes. The extension of any
	// queue ends only when its retention gets another value.
	RetentionExtensions = 10
	// DeadLetterOrigins makes the dead letters of a subscription name it, and lets a move task choose by the origin of
	// each message (queue.ReturnPolicy).
	DeadLetterOrigins = 10
	// Removals lets operators take a message in flight out of its queue, and records that in the audit trail.
	Removals = 10
	// LateDeletes tells frontends, and their reports about consumers, which deletes came after the visibility timeout.
	LateDeletes = 10
	// DeadLetterAges adds PartitionStats.RetainedFromMs to lists of partitions.
	DeadLetterAges = 10
	// EvictedBodies lets a message refer to its body in a segment, and lets tenants and short delays spill.
	EvictedBodies = 10
	// DeclinedDuties lets a frontend leave pushes, subscriptions and sources to other frontends (EdgeInfo.Declines).
	DeclinedDuties = 11
)

// Level 11.
const (
	// Balances makes partitions count queue.Outcomes and frontends report refused sends. Lists show these, and the caps.
	Balances = 11
	// WholeCopies adds MemberStatus.Zone and EdgeResponse.Gap, and lets "host give-up" keep several replicas of a slot.
	WholeCopies = 11
	// Tiebreakers lets a machine join that leads only when it must. Earlier managers would give it leaderships.
	Tiebreakers = 11
	// RecentQueues lets caches refresh their records with metadata.MethodRecentQueue.
	RecentQueues = 11
	// SpilledSettings applies changes of the retention and of a FIFO delay to spilled messages as to resident ones.
	SpilledSettings = 11
	// FullSubscriptions gives topics a share of their account's cap, and lets frontends use backend.Admission.
	FullSubscriptions = 11
	// DiskShares lets the shares of a disk follow its room. Hosts report them, and migrations ask for room on the disks.
	DiskShares = 11
	// UnlimitedRetries exempts standard queues with a retry delay from queue.InFlightMax.
	UnlimitedRetries = 11
	// DatedBackups adds catalog.BackupTurns, with which machines take turns at backups and know their own backups.
	DatedBackups = 11
	// BackupGaps lets a backup leave out and name the messages that no host can read.
	BackupGaps = 11
	// Newcomers lets a slot with one replica get two more at once, and a single machine change its address.
	Newcomers = 11
)

// Level 12.
const (
	// PushBatchSize lets a queue limit the number of records in one push. Earlier frontends would push up to ten.
	PushBatchSize = 12
	// RemovedDirectories tells a host that joins again which of its data directories was removed from the cluster.
	RemovedDirectories = 12
	// BackupReports lets the catalog keep what machines find in the destinations of backups, and the IDs of its latest
	// backups. It also lets a cluster begin a new series of backups.
	BackupReports = 12
	// AuthorizedRoles lets trust policies test sts:RoleAuthorizedByIdp. Earlier frontends would ignore such a Deny.
	AuthorizedRoles = 12
	// BackupFingerprints makes the catalog record which keys of the keyring its latest backups need.
	BackupFingerprints = 12
)

// Level 13.
const (
	// ClockJumps postpones the expiry of messages after the replicated time has jumped ahead.
	ClockJumps = 13
	// DeliveryToDeleted lets topics deliver to a deleted queue for as long as it can be restored.
	DeliveryToDeleted = 13
	// ScheduleOwners lets only the user or role that has created a schedule replace it.
	ScheduleOwners = 13
	// SealedPasswords encrypts the passwords of HTTPS subscribers. Earlier frontends would send no password.
	SealedPasswords = 13
	// StoredLogouts lets frontends call metadata.MethodLogouts.
	StoredLogouts = 13
	// ConsoleTransport makes a frontend tell "chasqui check" whether its web console uses TLS.
	ConsoleTransport = 13
	// ErrorDetails adds the leader and the needed level to RPC errors, as fields.
	ErrorDetails = 13
	// ProblemDetails adds the details of a health problem to its text, as fields.
	ProblemDetails = 13
	// CopyStates makes a replica report the state of its copy of a segment as a number.
	CopyStates = 13
	// UnreplicatedTexts keeps the catalog's explanations out of its replicated state.
	UnreplicatedTexts = 13
	// BootIDs adds to the vitals of a host which kernel it runs on.
	BootIDs = 13
	// TermHistories makes snapshots say where the latest terms of the Raft log ended.
	TermHistories = 13
	// MemberProblems adds the problems of each metadata host to the status, so that the web console shows them.
	MemberProblems = 13
	// SequenceBases lets a restored FIFO queue continue above the sequence numbers of the lost cluster.
	SequenceBases = 13
	// BackupPassphrases lets backups carry the keyring, the catalog record its exports, and its file keep retired keys.
	BackupPassphrases = 13
	// ProtectedRetention makes deletion protection reject a shorter retention.
	ProtectedRetention = 13
	// MissingTargetLast lets frontends send catalog.MissingTarget. Earlier catalogs would store it.
	MissingTargetLast = 13
)
