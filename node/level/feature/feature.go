// Package feature is the table of the changes since the last release that need a level (package level). Each constant
// is the lowest level at which its change is in force:
//
//	if p.level >= feature.ScheduleOwners {
//
// After a release, its constants go, and the state machines keep their old rules in replay.go. The table is separate
// from package level because state machines import it, and they must not know the level of the binary.
package feature

// Level 13.
const (
	// ClockJumps postpones the expiry of messages after the replicated time has jumped ahead.
	ClockJumps = 13
	// DeliveryToDeleted lets topics deliver to a deleted queue for as long as it can be restored.
	DeliveryToDeleted = 13
	// PresentQueues lets frontends call metadata.MethodPresentQueues.
	PresentQueues = 13
	// ScheduleOwners lets only the user or role that has created a schedule replace it.
	ScheduleOwners = 13
	// SealedPasswords encrypts the passwords of HTTPS subscribers. Earlier frontends would send no password.
	SealedPasswords = 13
	// StoredLogouts lets frontends call metadata.MethodLogouts.
	StoredLogouts = 13
	// SessionPrincipals lets a policy name a role's session. For earlier frontends, such a Deny would apply to everybody.
	SessionPrincipals = 13
	// SubscriberKeys files the subscription of a queue under an ARN that does not depend on the region. Earlier frontends
	// would not find it, and would subscribe the queue again.
	SubscriberKeys = 13
	// ConsoleTransport makes a frontend tell "chasqui check" whether its web console uses TLS.
	ConsoleTransport = 13
	// ErrorDetails adds the leader and the needed level to RPC errors, as fields.
	ErrorDetails = 13
	// ProblemDetails adds the details of a health problem to its text, as fields.
	ProblemDetails = 13
	// LostPages makes a slot list the lost segments of a partition in pages, and include those of its message log.
	LostPages = 13
	// LogGaps lets an operator give up a segment of a message log.
	LogGaps = 13
	// CopyStates makes a replica report the state of its copy of a segment as a number.
	CopyStates = 13
	// UnreplicatedTexts keeps the catalog's explanations out of its replicated state.
	UnreplicatedTexts = 13
	// TopicArchives lets the log of a FIFO topic keep messages that all subscriptions have read.
	TopicArchives = 13
	// ForwardedHistory lets frontends ask backend hosts for the IDs that a topic has given to the copies of a message.
	ForwardedHistory = 13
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
	// Takes lets operators take messages out of segments, whose snapshots then say which messages they have.
	Takes = 13
	// SplitsOnDisk splits a partition without reloading its backlog. Its halves then share segments on disk.
	SplitsOnDisk = 13
	// Compression lets frontends compress the body of a message before they encrypt it.
	Compression = 13
	// KeyUses lets frontends report to the catalog what access keys were used for.
	KeyUses = 13
	// Reservations lets the leader of a busy queue respond to a receive before its Raft entry is committed.
	Reservations = 13
	// KeptMessages lets a queue keep its deleted messages, and commands and messages name who has handled them.
	KeptMessages = 13
	// AdvancedTime tells the catalog and commands how far a test has advanced the time of the queues.
	AdvancedTime = 13
)
