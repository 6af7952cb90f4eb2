package health

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Code names a kind of problem. Metrics, alerts and scripts go by it, so a code never changes its meaning.
type Code string

// Problems that a host finds in itself.
const (
	// DiskLow: the disk of a data directory is nearly full. Only the largest queues may reject sends.
	DiskLow Code = "disk-low"
	// DiskFull: sends are rejected because the disk is out of space.
	DiskFull Code = "disk-full"
	// SyncSlow: writes to the disk are repeatedly slow.
	SyncSlow Code = "sync-slow"
	// ReadsFail: reads of stored messages repeatedly hang or fail.
	ReadsFail Code = "reads-fail"
	// SnapshotFails: the snapshot of a Raft group cannot be written to disk, so its Raft log keeps growing.
	SnapshotFails Code = "snapshot-fails"
	// MemoryLow: the messages in memory are close to the memory limit.
	MemoryLow Code = "memory-low"
	// MemoryFull: sends are rejected because the messages in memory have reached the memory limit.
	MemoryFull Code = "memory-full"
	// Rejoining: a host that lost its data is copying it from the other hosts, and does not vote yet.
	Rejoining Code = "rejoining"
	// CopyIncomplete: a replica lacks stored messages that another host may have. The subject is the slot.
	CopyIncomplete Code = "copy-incomplete"
	// FilesLost: files of a running host were deleted, truncated, replaced or moved, so the host could not restart. The
	// subject is the host.
	FilesLost Code = "files-lost"
	// DataVolatile: the data directory of a host is in memory (tmpfs, ramfs or a RAM disk), or is deleted with its
	// container or pod. The subject is the host.
	DataVolatile Code = "data-volatile"
	// DataLost: so many replicas of a Raft group have lost their data that they cannot recover it from the other replicas.
	// The group is unavailable.
	DataLost Code = "data-lost"
	// CatalogRewound: the catalog or a shard has continued from so few replicas that acknowledged changes may be lost.
	CatalogRewound Code = "catalog-rewound"
	// WritesLost: a Raft group has continued without acknowledged writes, usually because a machine has returned from a
	// VM snapshot. One host still has these writes, and has exited to keep them. The subject is the group.
	WritesLost Code = "writes-lost"
	// ConnectionsLow: the host is close to its limit of client connections.
	ConnectionsLow Code = "connections-low"
	// ConnectionsFull: clients are rejected because the host has reached its connection limit.
	ConnectionsFull Code = "connections-full"
	// Shortage: the host is out of file descriptors, ports or memory, or its DNS lookups fail, so it cannot reach other
	// hosts.
	Shortage Code = "shortage"
	// AddressLost: the host listens on an IP address that its machine no longer has. The subject is the address.
	AddressLost Code = "address-lost"
	// CertificateRefused: the files of a certificate have changed, and their new content cannot be used.
	CertificateRefused Code = "certificate-refused"
	// CertificateEnds: a certificate expires soon.
	CertificateEnds Code = "certificate-ends"
	// CertificateEnded: a certificate has expired.
	CertificateEnded Code = "certificate-ended"
	// MetadataUnreachable: the metadata service is unreachable.
	MetadataUnreachable Code = "metadata-unreachable"
	// MessagesLocked: a frontend cannot decrypt messages.
	MessagesLocked Code = "messages-locked"
	// KeyringFileLost: a frontend would lose a key that the cluster needs if it restarted with its keyring file.
	KeyringFileLost Code = "keyring-file-lost"
	// MessagesMissing: messages of a backlog are damaged on the disks of all hosts that should have them. The receive that
	// finds the damage may count toward their ApproximateReceiveCount.
	MessagesMissing Code = "messages-missing"
	// PushStopped: an application has asked chasqui to stop pushing the messages of a queue to it.
	PushStopped Code = "push-stopped"
	// SourceFails: messages cannot be fetched from a queue's source. The subject is the queue.
	SourceFails Code = "source-fails"
	// TopicRefused: messages of a topic went to a dead-letter queue, because the subscriber did not accept them.
	TopicRefused Code = "topic-refused"
	// TopicLost: messages of a topic are lost, because the subscriber's queue no longer exists, or they have expired.
	TopicLost Code = "topic-lost"
	// SecretLost: a secret of a queue or a topic was encrypted with a keyring that is lost. The subject is the queue.
	SecretLost Code = "secret-lost"
	// KeyServiceFails: a key management service denies a frontend the use of a key, or is unreachable.
	KeyServiceFails Code = "key-service-fails"
	// KeyRefused: a host is trying to connect with a key that this host does not know.
	KeyRefused Code = "key-refused"
	// PinsUnreadable: the file with the hosts' pinned keys cannot be read, so changes to it have no effect.
	PinsUnreadable Code = "pins-unreadable"
	// KnownUnsaved: the host keys that came from the metadata service cannot be written to disk.
	KnownUnsaved Code = "known-unsaved"
	// LogStalled: the server log of a host cannot be written, or drops lines. A closed pipe cannot be reopened, so if the
	// log's reader has exited, logging resumes only when the host restarts.
	LogStalled Code = "log-stalled"
	// Founding: a host is waiting for the other hosts to bootstrap the cluster. Nothing else can work yet.
	Founding Code = "founding"
	// SendsFail and ReceivesFail: requests fail with errors that are not the client's fault. The subject is a queue.
	SendsFail    Code = "sends-fail"
	ReceivesFail Code = "receives-fail"
	// VIPNotTaken: a balancer cannot take a virtual IP, although its peer does not hold the address either. The metadata
	// service then looks for another balancer.
	VIPNotTaken Code = "vip-not-taken"
)

// Notices: problems of clients, subscribers and other partners. No host is at fault.
const (
	// ClientDenied: policies repeatedly deny the requests of a client. The subject begins with the client's account. The
	// notice appears after three rejections over at least 5 s. It ends when the request works again, or 15 s after the
	// last rejection. For a client that rarely sends requests, it stays up to 15 minutes. Each frontend counts in memory,
	// so after its restart the notice returns only with new rejections.
	ClientDenied Code = "client-denied"
	// ClientKeyRefused: requests with an existing access key are repeatedly rejected, because of the key or the signature.
	// The subject begins with the client's account. The cause is a wrong secret or clock, or a disabled, expired or
	// deleted key. The notice appears and ends like client-denied. A frontend that starts over an hour after the deletion
	// treats the key as unknown, and reports nothing.
	ClientKeyRefused Code = "client-key-refused"
	// ClientThrottled: a client is repeatedly throttled by a limit. The subject begins with the client's account. The
	// notice appears and ends like client-denied.
	ClientThrottled Code = "client-throttled"
	// CapReached: a queue or an account has reached its cap on stored bytes. The subject is a queue, or ACCOUNT/*. The
	// notice appears within 2 s, and ends within 5 s.
	CapReached Code = "cap-reached"
	// CapNear: a queue or an account uses 80 % of its cap. The notice also names the queues and subscriptions that use a
	// fifth of such an account's cap. It appears and ends like cap-reached.
	CapNear Code = "cap-near"
	// SendsDeduplicated: nearly all sends to a queue or a topic reuse a deduplication ID, and are dropped as duplicates.
	// That means over 90 % of the sends. The notice appears after ten drops over at least 30 s, or after 50 duplicates of
	// one message in a row. It ends when messages pass again, or 15 minutes after the last drop.
	SendsDeduplicated Code = "sends-deduplicated"
	// TopicUnheard: nearly all messages of a topic match no subscription. The notice appears and ends like
	// sends-deduplicated, but filters that have passed a message may first drop 1,000.
	TopicUnheard Code = "topic-unheard"
	// WebhookRefused: the webhook requests to a queue or a topic are rejected, because no sender has the right secret. The
	// notice appears and ends like sends-deduplicated.
	WebhookRefused Code = "webhook-refused"
	// ClientRefused: the requests of a client repeatedly fail with the same client error, such as a missing queue.
	// The notice appears and ends like client-denied, but appears only after a minute for Get and List actions.
	ClientRefused Code = "client-refused"
	// PolicyKeyUnknown: a stored policy has a rule that never applies, because no request has its condition key. The
	// notice appears when the policy is used or declared again, and ends 15 s later.
	PolicyKeyUnknown Code = "policy-key-unknown"
	// PolicyOutdated: a stored policy has a rule that, for another reason, does not apply as it is written. The notice
	// appears and ends like policy-key-unknown.
	PolicyOutdated Code = "policy-outdated"
	// DeliveryWaits: messages of a topic, a push or a move are stalled, and the receiving application is not the cause.
	// The subject is a subscription, a queue or a slot. The messages wait for chasqui, a KMS, a remote queue or a deleted
	// dead-letter queue. The notice appears and ends like delivery-fails.
	DeliveryWaits Code = "delivery-waits"
	// MoveTaskFailed: a redrive has failed, because its destination does not exist. Its messages stay in the dead-letter
	// queue. The notice ends after an hour, or when the next move task begins.
	MoveTaskFailed Code = "move-task-failed"
	// KeptErased: deleted messages that queues keep (ChasquiKeepDeleted) were erased before their time, the oldest first,
	// because a host is short of disk space or memory. The notice ends an hour after the last such erasure.
	KeptErased Code = "kept-erased"
	// TopicKept: a subscription keeps messages that its subscriber did not accept, and that no dead-letter queue has
	// taken. The subject is the subscription. The notice ends when they have been replayed, or after 14 days.
	TopicKept Code = "topic-kept"
	// DeadLetterQueueMissing: the RedrivePolicy of a queue names a queue that has been deleted, so failing messages are
	// delivered again and again. The subject is the queue. The notice appears at the next receive, and ends a few seconds
	// after the repair.
	DeadLetterQueueMissing Code = "dead-letter-queue-missing"
	// SubscriberDeleted: a topic delivers to a deleted queue that can still be restored. The subject is the subscription.
	// The notice ends a minute after the last such message.
	SubscriberDeleted Code = "subscriber-deleted"
	// SubscriptionFull: a topic rejects publishes, because it cannot store more messages for a subscription. The subject
	// is the subscription. The notice appears at the first rejection, and ends 10 s after the last.
	SubscriptionFull Code = "subscription-full"
	// DeliveryFails: HTTP deliveries to an application fail. The subject is a subscription or a queue. The notice appears
	// within 10 s, and ends within 20 s after the message has moved on. A rejected request to confirm a subscription is
	// shown for an hour.
	DeliveryFails Code = "delivery-fails"
	// DeliveryMoved: a frontend fails to push, deliver or fetch messages, and another frontend does it instead. The notice
	// appears 15 s after the move.
	DeliveryMoved Code = "delivery-moved"
	// IssuerUnreadable: the keys of a token issuer cannot be fetched. The subject is the issuer. The notice appears at
	// once, and ends within a minute of the repair.
	IssuerUnreadable Code = "issuer-unreadable"
)

// Problems of a host or a group of replicas that other hosts see. The subject names that host or group, whichever host
// reports the problem.
const (
	// HostDown: a host is down or unreachable.
	HostDown Code = "host-down"
	// NameUnresolved: a command cannot resolve the name of a host, so it does not know whether the host is running.
	NameUnresolved Code = "name-unresolved"
	// HostRestarts: a host has restarted repeatedly, and has not been up for long since.
	HostRestarts Code = "host-restarts"
	// LinkBroken: a host is running, but another host of one of its Raft groups cannot reach it. The subject names both.
	LinkBroken Code = "link-broken"
	// HostRevoked: the key of a host was revoked, but the host still belongs to the cluster.
	HostRevoked Code = "host-revoked"
	// NotReady: a host is running, but is not ready to do its work.
	NotReady Code = "not-ready"
	// HostRefused: the cluster rejects a host, because its data directory is not the one that the other hosts know, or is
	// out of date.
	HostRefused Code = "host-refused"
	// NoLeader: a Raft group has no leader, so its data is unavailable.
	NoLeader Code = "no-leader"
	// ReplicaMissing: a Raft group has fewer working replicas than it should have.
	ReplicaMissing Code = "replica-missing"
	// FollowerLags: a replica is far behind its leader, or is not catching up.
	FollowerLags Code = "follower-lags"
	// LeaderDoubted: a host claims that it leads a Raft group and that this host has lost data, but another host knows of
	// no such leader.
	LeaderDoubted Code = "leader-doubted"
	// ClockOffset: the clock of a host differs from those of other hosts.
	ClockOffset Code = "clock-offset"
	// TimeAhead: the replicated time, which never goes back, is ahead of the clocks. A clock was ahead, or is behind now.
	TimeAhead Code = "time-ahead"
	// ExpiryPostponed: the time of a single machine has jumped ahead, and messages will expire after an hour's grace.
	ExpiryPostponed Code = "expiry-postponed"
	// StateMismatch: replicas that must be identical have diverged.
	StateMismatch Code = "state-mismatch"
	// GroupStopped: a Raft group cannot apply an entry of its log, so all its data is unavailable.
	GroupStopped Code = "group-stopped"
	// BackupFails: a scheduled backup has failed or is incomplete, a restore from its destination would fail, or old
	// backups cannot be deleted.
	BackupFails Code = "backup-fails"
	// BackupLost: a backup has disappeared from its destination. The subject is the machine that noticed it.
	BackupLost Code = "backup-lost"
	// BackupSameDisk: a backup destination is on the file system of the data directory. The subject is the machine.
	BackupSameDisk Code = "backup-same-disk"
	// KeyringNotCopied: the cluster makes backups, but they do not carry the keyring, and its active key was not exported.
	KeyringNotCopied Code = "keyring-not-copied"
	// RestoreUnfinished: queues of a backup are closed or missing, because a restore is in progress or has failed.
	RestoreUnfinished Code = "restore-unfinished"
	// SlotsUnassigned: fewer backend hosts have registered than the cluster needs to start.
	SlotsUnassigned Code = "slots-unassigned"
	// NoFrontend: a balancer has no healthy frontend to send clients to.
	NoFrontend Code = "no-frontend"
	// VIPUnheld: no balancer holds a virtual IP.
	VIPUnheld Code = "vip-unheld"
	// CellSilent: the metadata hosts cannot reach the managers of a cell.
	CellSilent Code = "cell-silent"
	// CellIncomplete: a cell lacks a manager, because it has not joined, or has joined without this role.
	CellIncomplete Code = "cell-incomplete"
	// CellsFull: no cell has capacity for new queues.
	CellsFull Code = "cells-full"
	// LayoutUnsafe: the loss of one data center or host would make a Raft group unavailable, even if all its replicas were
	// in sync. Either one data center has at least half of the replicas, or there are only two replicas.
	LayoutUnsafe Code = "layout-unsafe"
	// MachineShared: hosts with different addresses run on one kernel, for example as containers, and the loss of that
	// machine would make a Raft group unavailable.
	MachineShared Code = "machine-shared"
	// AloneOutdated: the first machine of a cluster that has grown still starts with --alone.
	AloneOutdated Code = "alone-outdated"
	// DeclarationSkipped: a server has left out a change of its file of queues at its start, because the change could
	// lose messages or restore revoked access. The subject is the queue or the topic. The notice ends soon after they
	// agree with the file, or when the server starts with a corrected file.
	DeclarationSkipped Code = "declaration-skipped"
	// CellForgotten: the managers of a cell have lost their state.
	CellForgotten Code = "cell-forgotten"
)

// Severity says how bad a problem is.
type Severity string

const (
	// Critical: some clients are not served, or one more fault would stop the service or lose data.
	Critical Severity = "critical"
	// Warning: the service works, but an operator should act to prevent an outage.
	Warning Severity = "warning"
	// Notice: the hosts are well, but a client or a message is blocked. Upgrades do not wait for a notice.
	Notice Severity = "notice"
)

// Compare orders severities, the worst first. The empty one comes last.
func (s Severity) Compare(other Severity) int {
	fromMildest := []Severity{Notice, Warning, Critical}
	return cmp.Compare(slices.Index(fromMildest, other), slices.Index(fromMildest, s))
}

// noteKeep is how long a problem counts as present after it was last noted. For messages that are lost or set aside it
// is lossKeep, because people must hear of them later too.
const (
	noteKeep = 15 * time.Second
	lossKeep = 24 * time.Hour
)

const remedyConnections = "Raise the open file limit (ulimit -n, LimitNOFILE), from which the connection limits are " +
	"derived, and a balancer's --max-connections if it is set. Or add frontends, " +
	"or make clients keep fewer connections open."

// remedyStays ends the remedy of a problem that is kept for lossKeep.
const remedyStays = " This warning stays for a day after the last such message."

// remedyLostDisk is for hosts that are started in different ways.
const remedyLostDisk = "If its data directory is lost, see \"A disk is lost\" in docs/disaster.md."

// When a leader dies, requests may fail until the next one is there. SDKs retry them, so no action is needed.
const failureAfter = 2 * time.Second

// failureKeep is longer than the gap between two errors during a total outage: a request may take ten seconds, and then
// the client backs off. With a shorter time the outage would appear to start again.
const failureKeep = 30 * time.Second

const failureRemedy = "Read the logs of the frontends."

// Category classifies notices by the party that has the problem.
type Category int

const (
	CategoryNone     Category = iota // the code is not a notice
	CategoryClient                   // requests of a client are refused
	CategoryDelivery                 // messages do not reach a subscriber or an application
	CategoryIssuer                   // an issuer of tokens is unreachable
	CategoryPolicy                   // a stored policy does not apply as it is written
	CategoryDropped                  // nearly all messages for a queue or a topic are dropped
	CategoryCap                      // a cap is nearly reached
	CategoryFrontend                 // other frontends do the background work of a frontend
	CategoryLayout                   // copies are too few, or too many are in one data center
	CategorySetting                  // a setting of a host no longer fits the cluster
	CategoryErased                   // messages that were deleted before are no longer kept
	CategoryKept                     // failed deliveries wait for an operator
	CategoryMoveTask                 // dead letters have not moved
	CategoryRedrive                  // failing messages cannot move to a dead-letter queue
)

// kind has the properties that all problems with one code share.
type kind struct {
	severity Severity
	// after is how long the problem must have lasted before it is shown.
	after time.Duration
	// ofSubject is set if the problem belongs to its subject, and not to the reporting host.
	ofSubject bool
	// failsRequests is set if clients get errors. The subject is then a queue, whichever host reports the problem.
	failsRequests bool
	// advance is set for a warning that comes ahead of the harm. The cluster stays healthy, so that upgrades go on.
	advance bool
	// ofSetup is set for a warning about how the cluster was set up. A trial may keep it forever, and "chasqui status" is
	// the health check of containers, so the cluster stays healthy.
	ofSetup bool
	// ofQueue is set if the owner of a queue must act, and no host is at fault.
	ofQueue bool
	// keep is how long the problem stays after it was last noted, noteKeep if it is 0.
	keep time.Duration
	// category is set if and only if the severity is Notice.
	category Category
	// remedy tells an operator what to do.
	remedy string
}

var kinds = map[Code]kind{
	DiskLow: {severity: Warning,
		remedy: "Free up disk space, or enlarge the disk. The space of deleted messages is reclaimed by the next snapshots."},
	DiskFull: {severity: Critical,
		remedy: "Free up disk space, or enlarge the disk. Unless the host is paused until it has free space, " +
			"consumers are not affected, and the space of the messages that they delete is reclaimed by the next snapshots."},
	SyncSlow: {severity: Warning, after: 10 * time.Second,
		remedy: "Look for other processes that use this disk, and for hardware faults. " +
			"Every acknowledged message waits for this disk."},
	ReadsFail: {severity: Warning, after: 2 * time.Second,
		remedy: "Look for errors of this disk in the kernel log, and replace the disk if it is failing. " +
			"Keep the other hosts running: their replicas serve the messages in the meantime."},
	SnapshotFails: {severity: Critical,
		remedy: "Fix the cause named above. The snapshot is retried automatically. Until it succeeds, " +
			"the Raft log grows and will fill the disk."},
	MemoryLow: {severity: Warning,
		remedy: "Add consumers, or purge queues that are not needed. Or restart the host with a larger --max-memory."},
	MemoryFull: {severity: Critical,
		remedy: "Receive and delete messages, or purge queues that are not needed. Sends are then accepted again. " +
			"Or restart the host with a larger --max-memory."},
	ClockOffset: {severity: Warning, ofSubject: true, remedy: "Check the time service (NTP, chrony) of the host."},
	TimeAhead: {severity: Warning, advance: true,
		remedy: "If the clock is behind, correct it. Otherwise timestamps and schedules stay ahead, and the difference " +
			"shrinks by 14 minutes per day. To end it at once, restore a new backup into an empty data directory."},
	ExpiryPostponed: {severity: Warning, advance: true,
		remedy: "If the clock is wrong, correct it before that time, and the messages keep their full retention. " +
			"If it is right, consume them before that time, or raise MessageRetentionPeriod."},
	Rejoining: {severity: Warning,
		remedy: "Wait, and keep the other hosts running: until the host has caught up, " +
			"the loss of another one makes the slots that they share unavailable."},
	CopyIncomplete: {severity: Warning,
		remedy: "Keep the other hosts running until the replica is complete. Unless this host is new or was down, " +
			"check the kernel log to find out why its disk has lost or damaged files."},
	FilesLost: {severity: Critical, ofSubject: true,
		remedy: "Do not stop this host or the others. The host rewrites lost files if it can. If the data directory was " +
			"moved or unmounted, put it back. See \"Files of a running host are lost\" in docs/disaster.md."},
	LayoutUnsafe: {severity: Notice, category: CategoryLayout, ofSubject: true,
		remedy: "Add hosts, so that no data center and no host has half of the replicas. That takes three of each: " +
			"see docs/data-centers.md. Until then, keep backups at another site."},
	MachineShared: {severity: Warning, ofSetup: true, ofSubject: true,
		remedy: "Unless this is a trial, move the hosts to separate machines, one at a time: see docs/cluster.md. " +
			"Until then, keep backups on another machine."},
	DataVolatile: {severity: Warning, ofSetup: true, ofSubject: true,
		remedy: "Unless this is a trial, move the data to a disk or a persistent volume before the next restart: " +
			"see \"The data directory is not on a disk\" in docs/disaster.md."},
	AloneOutdated: {severity: Notice, category: CategorySetting, ofSubject: true,
		remedy: "In the settings of this machine, replace --alone with the same --hosts as on the other two. " +
			"Then restart it."},
	DeclarationSkipped: {severity: Notice, category: CategorySetting, ofSubject: true,
		remedy: "If the file is current, apply it with chasqui queue apply. Otherwise correct the file on this machine."},
	// Others that have lost theirs may be about to learn it.
	DataLost: {severity: Critical, after: 10 * time.Second,
		remedy: "Keep all old data directories of these hosts, even damaged ones: " +
			"chasqui repair builds a new directory from them. See \"Several hosts have lost their data\" in docs/disaster.md."},
	CatalogRewound: {severity: Warning, ofSubject: true, keep: lossKeep,
		remedy: "Do not create queues until you have checked that \"chasqui audit\" has the latest changes. " +
			"See \"The catalog is lost\" in docs/disaster.md."},
	WritesLost: {severity: Critical, ofSubject: true, keep: lossKeep,
		remedy: "Keep the data directory of that host, because it is the only copy. First save its messages with " +
			"\"chasqui export\", and then follow \"A machine has returned from a snapshot\" in docs/disaster.md. " +
			"This problem stays for a day."},
	ConnectionsLow:  {severity: Warning, remedy: remedyConnections},
	ConnectionsFull: {severity: Critical, remedy: remedyConnections},
	AddressLost: {severity: Critical, remedy: "Give the machine its old address back. To keep the new one, see " +
		"\"A machine gets another address\" in docs/cluster.md."},
	Shortage: {severity: Critical,
		remedy: "Fix the cause named above: raise the open file limit (ulimit -n, LimitNOFILE), " +
			"widen the ephemeral port range, or repair DNS."},
	CertificateRefused: {severity: Warning, remedy: "Fix the certificate files. They are reloaded within 30 seconds."},
	CertificateEnds: {severity: Warning, advance: true,
		remedy: "Renew the certificate and replace its files. No restart is needed."},
	CertificateEnded: {severity: Critical,
		remedy: "Renew the certificate and replace its files. No restart is needed."},
	MetadataUnreachable: {severity: Critical, after: 5 * time.Second,
		remedy: "Check that the metadata hosts are running, and that this host can reach them."},
	MessagesLocked: {severity: Critical,
		remedy: "Start all frontends with the keyring (--keyring) with which the messages were encrypted. With serve, dev " +
			"and up it is the file keyring in the data directory. If other frontends work, this file may be damaged: move it " +
			"aside and keep it, copy theirs, and restart the host. If this keyring is lost, follow \"chasqui keyring renew " +
			"--help\": replace the access keys (chasqui key rotate), recreate the schedules, " +
			"and then purge the queue (chasqui queue purge). If the problem names another cause, fix that."},
	// A file that is being copied may be incomplete at one read, so it must be lost at three reads in a row.
	KeyringFileLost: {severity: Critical, after: 12 * time.Second,
		remedy: "Run \"chasqui keyring save\" now: the host then rewrites the file from memory. Or put the right file " +
			"back. The host needs it at every start, so keep a copy in a safe place instead of moving it."},
	MessagesMissing: {severity: Critical,
		remedy: "Bring back the hosts that are down, or restart the hosts named above: they may have the messages. " +
			"If that does not help, \"chasqui queue give-up\" shows what is lost, saves the rest, and unblocks the queue."},
	KeyServiceFails: {severity: Critical,
		remedy: "Check in the key management service that the key is enabled, and that chasqui may use it. " +
			"Only queues with this key are affected."},
	PushStopped: {severity: Warning, ofQueue: true,
		remedy: "Set the queue's ChasquiPushUrl to the application's new address, to the old address to retry, " +
			"or to \"\" to stop pushing. Messages wait in the queue."},
	// One failure alone ends by itself.
	SourceFails: {severity: Warning, ofQueue: true, after: 10 * time.Second,
		remedy: "Check the source and the queue's ChasquiSource attributes (chasqui queue show). Messages wait at the " +
			"source, and are moved once the cause is fixed. To end the move, set ChasquiSourceUrl to \"\"."},
	TopicRefused: {severity: Warning, keep: lossKeep,
		remedy: "Fix the cause named above, or delete the subscription (chasqui topic unsubscribe)." + remedyStays},
	TopicLost: {severity: Warning, keep: lossKeep,
		remedy: "Fix the cause named above. Give the subscription a dead-letter queue (chasqui topic set-subscription " +
			"TOPIC SUBSCRIBER --dead-letter QUEUE), or delete the subscription." +
			remedyStays},
	// An election ends sooner.
	DeliveryWaits: {severity: Notice, after: 5 * time.Second, category: CategoryDelivery,
		remedy: "Fix the cause named above. The messages are then delivered, unless they have expired."},
	MoveTaskFailed: {severity: Notice, category: CategoryMoveTask,
		remedy: "Start the redrive again, with a destination that exists."},
	KeptErased: {severity: Notice, category: CategoryErased,
		remedy: "Give the host more disk space or memory, drain large backlogs, " +
			"or let busy queues keep deleted messages for a shorter time."},
	TopicKept: {severity: Notice, category: CategoryKept, ofSubject: true,
		remedy: "Fix the cause named above, and then replay the messages. " +
			"\"chasqui msg trace TOPIC TEXT\" finds single ones."},
	DeadLetterQueueMissing: {severity: Notice, category: CategoryRedrive, ofSubject: true,
		remedy: "Restore the dead-letter queue with its messages (chasqui queue restore QUEUE), create it again, " +
			"or change the RedrivePolicy."},
	SubscriberDeleted: {severity: Notice, category: CategoryDelivery,
		remedy: "If the queue is no longer needed, end its subscription with chasqui topic unsubscribe."},
	SubscriptionFull: {severity: Notice, category: CategoryDelivery,
		remedy: "Start this subscriber's consumers, or repair its server. If it is no longer needed, " +
			"delete its subscription, which discards its pending messages."},
	DeliveryFails: {severity: Notice, after: 5 * time.Second, category: CategoryDelivery,
		remedy: "Read the application's log. Deliveries are retried until the attempts are used up or the messages expire. " +
			"They then go to the dead-letter queue. A subscription without one keeps them for 14 days."},
	DeliveryMoved: {severity: Notice, category: CategoryFrontend,
		remedy: "Fix the cause named above: check the frontend's routes, firewalls, MTU and DNS. " +
			"The frontend resumes its work within a minute of the repair."},
	ClientDenied: {severity: Notice, category: CategoryClient,
		remedy: "Grant the permission in the client's policy (chasqui policy attach), in the policy of the queue or topic, " +
			"or in the trust policy of the role (chasqui role set). Or stop the client."},
	ClientKeyRefused: {severity: Notice, category: CategoryClient,
		remedy: "Give the client a valid key (chasqui key create), and check its clock. If the client is not yours, " +
			"it knows only the ID of the key, and has no access."},
	ClientThrottled: {severity: Notice, category: CategoryClient,
		remedy: "Raise the limit (chasqui account set --help), or reduce the client's request rate."},
	CapReached: {severity: Notice, category: CategoryClient,
		remedy: "Consume or purge messages (chasqui queue ls --counts), or raise the cap (chasqui account set --help)."},
	CapNear: {severity: Notice, category: CategoryCap,
		remedy: "Sends are rejected at the cap. Consume or purge messages, " +
			"repair or delete a stalled subscription (chasqui topic show), or raise the cap (chasqui account set --help)."},
	SendsDeduplicated: {severity: Notice, category: CategoryDropped,
		remedy: "Give each message its own MessageDeduplicationId, and reuse an ID only in a retry. " +
			"With ContentBasedDeduplication, messages with identical bodies need such IDs too."},
	TopicUnheard: {severity: Notice, category: CategoryDropped,
		remedy: "Check the subscriptions and their filters (chasqui topic show). A filter tests message attributes unless " +
			"its FilterPolicyScope is MessageBody. A topic keeps no messages for later subscribers."},
	WebhookRefused: {severity: Notice, category: CategoryDropped,
		remedy: "Give the sender the current secret, or create a new secret (chasqui queue webhook, " +
			"chasqui topic webhook). If the sender is not yours, nothing is lost."},
	ClientRefused: {severity: Notice, category: CategoryClient,
		remedy: "Correct the client's request, or create the queue or topic that it names. " +
			"The client receives the full error message."},
	IssuerUnreadable: {severity: Notice, category: CategoryIssuer,
		remedy: "Check that the frontends can reach the issuer and trust its certificate (--issuer-ca). " +
			"Cached keys stay in use for a day. The frontends retry within a minute."},
	BackupFails: {severity: Warning, advance: true,
		remedy: "Fix the cause named above, or correct --backup-to. The host retries automatically."},
	BackupLost: {severity: Warning, advance: true, ofSubject: true,
		remedy: "Check that the destination is mounted, and that nothing else deletes or changes its files. The schedule " +
			"makes a new backup, but older backups may be lost. This warning stays for a day."},
	BackupSameDisk: {severity: Warning, ofSetup: true, ofSubject: true,
		remedy: "Mount the backup disk or file server at the destination, or send the backups to S3."},
	KeyringNotCopied: {severity: Warning, ofSetup: true, ofSubject: true,
		remedy: "Write a passphrase into a file, keep it on another machine, and run \"chasqui keyring set-passphrase " +
			"DATA/keyring --passphrase FILE\". The next backup then carries the keyring. " +
			"Or run \"chasqui keyring export\" now and after each key rotation, while the cluster is running."},
	RestoreUnfinished: {severity: Warning, ofSubject: true,
		remedy: "Wait for chasqui restore. If it has exited, rerun it with --again, " +
			"which names the affected queues and the causes."},
	SecretLost: {severity: Warning, ofQueue: true, remedy: "Set the secret again, with the command named above."},
	PolicyOutdated: {severity: Notice, category: CategoryPolicy,
		remedy: "Correct the rule, or remove it from the policy."},
	PolicyKeyUnknown: {severity: Notice, category: CategoryPolicy,
		remedy: "Correct the key, which may be misspelt, or remove the rule from the policy."},
	HostDown: {severity: Warning, ofSubject: true,
		remedy: "Restart the host. If it exits again, read its log. If it is running, check firewalls, " +
			"routes and the MTU between it and the other hosts."},
	NameUnresolved: {severity: Warning, ofSubject: true,
		remedy: "Check the DNS servers of this machine (/etc/resolv.conf), and the DNS record of the name. Until then, " +
			"do not restart running hosts: they have cached the addresses of the others."},
	// An operator may have restarted the host on purpose, and an upgrade may be the cure.
	HostRestarts: {severity: Warning, advance: true, ofSubject: true,
		remedy: "Unless you have restarted the host, look for the cause of the crashes, such as running out of memory, " +
			"in its log and in the kernel log. It gets no share of the leaders until it has run for a while."},
	// The other hosts notice a crash or a start some seconds apart.
	LinkBroken: {severity: Critical, after: 4 * time.Second, ofSubject: true,
		remedy: "Repair the network between the two hosts: check firewalls for this port, routes, the MTU, " +
			"and whether the host still has this address. Until then, do not stop any other host."},
	HostRevoked: {severity: Warning, ofSubject: true, remedy: "Do not start the host: no other host accepts its key. " +
		"Remove it (chasqui host remove), or invite it again (chasqui host invite)."},
	NotReady: {severity: Warning, ofSubject: true,
		remedy: "Wait if the host has just started. Otherwise check the other problems and its log."},
	// A host that has just joined may meet one that has not heard of it yet.
	KeyRefused: {severity: Warning, after: 2 * time.Second, ofSubject: true,
		remedy: "If the host is yours, invite it (chasqui host invite). If not, block its access to this network."},
	PinsUnreadable: {severity: Warning, remedy: "Fix the file. Until then, the keys that it listed before are accepted."},
	KnownUnsaved: {severity: Warning,
		remedy: "Give the host write permission for the directory of its key, or free up disk space. " +
			"If it restarts while no metadata host is reachable, it may reject other hosts."},
	LogStalled: {severity: Warning,
		remedy: "Repair the process that reads the host's output, or the disk of its log. Sends and receives continue. " +
			"The host rejects new role sessions, and changes that only its log would record."},
	HostRefused: {severity: Critical, ofSubject: true,
		remedy: "Stop the process. Start the host on its own data directory. " + remedyLostDisk},
	NoLeader: {severity: Critical, ofSubject: true,
		remedy: "Bring back the hosts that are down: a majority of a Raft group's replicas must be running and able to " +
			"reach each other. If most of a slot's hosts run on new, empty disks, stop these hosts and see \"chasqui host " +
			"give-up --help\". If their data is damaged, see docs/disaster.md before you empty a directory."},
	ReplicaMissing: {severity: Critical, ofSubject: true,
		remedy: "Bring back the missing host, or wait if it is copying its data. " + remedyLostDisk},
	FollowerLags: {severity: Warning, after: 30 * time.Second, ofSubject: true,
		remedy: "Keep the other hosts running. If the lag does not shrink, check the disk, " +
			"CPU and network of the lagging host."},
	StateMismatch: {severity: Critical, ofSubject: true,
		remedy: "Keep the data directories of all replicas: a host is broken, a machine has returned from a snapshot, or " +
			"chasqui has a bug. The replica that has diverged may have the only copy of some messages, so export them " +
			"first: see \"A machine has returned from a snapshot\" in docs/disaster.md."},
	GroupStopped: {severity: Critical, ofSubject: true,
		remedy: "Keep the data directories, and report the line of the host's log that names the entry. Nothing is lost: " +
			"a version of chasqui that can apply the entry continues from it."},
	SlotsUnassigned: {severity: Critical, ofSubject: true, remedy: "Start the missing backend hosts."},
	LeaderDoubted: {severity: Critical, remedy: "If the problem lasts longer than a minute, a host of the group " +
		"may be compromised: " +
		"check who has access to its hosts, and revoke the key of the leader that the others do not follow " +
		"(chasqui host revoke)."},
	NoFrontend: {severity: Critical,
		remedy: "Start a frontend, or find out why the running ones fail their health checks."},
	// Others take the address within seconds if they can.
	VIPUnheld: {severity: Critical, after: 5 * time.Second, ofSubject: true,
		remedy: "Restart a balancer in its data center, or fix what keeps the running balancers from taking the address. " +
			"If it belongs to another data center, remove it, and add it again with the right --zone (chasqui vip --help)."},
	CellSilent: {severity: Critical, after: 5 * time.Second, ofSubject: true,
		remedy: "Bring back the managers of the cell, or the network to them. " +
			"The cell keeps serving as long as its backend hosts are running."},
	// The machines of a new cell do not start at the same moment.
	CellIncomplete: {severity: Warning, after: 5 * time.Second, ofSubject: true,
		remedy: "Run \"chasqui cell add\" again with the cell and its first three machines, " +
			"and start them with the commands that it prints."},
	CellsFull: {severity: Warning, ofSubject: true,
		remedy: "Add backend hosts to a cell, or add another cell (chasqui cell add --help)."},
	CellForgotten: {severity: Critical, ofSubject: true,
		remedy: "Restore the data directory of a manager from before the loss. " +
			"Do not create the cell again under this name: its backend hosts would lose their messages."},
	Founding: {severity: Warning,
		remedy: "Start \"chasqui serve\" with the same --hosts and --join on all three machines. " +
			"If a host is running but unreachable, check firewalls and its DNS record."},
	SendsFail:    {severity: Critical, after: failureAfter, failsRequests: true, keep: failureKeep, remedy: failureRemedy},
	ReceivesFail: {severity: Critical, after: failureAfter, failsRequests: true, keep: failureKeep, remedy: failureRemedy},
	VIPNotTaken: {severity: Warning, after: 3 * time.Second,
		remedy: "Fix the cause named above, then restart the balancer. To take the address, " +
			"it needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW, an interface in the address's subnet, and the port."},
}

// Codes returns all codes, in order. If it could be inlined, each importer would compile the generic sort again.
//
//go:noinline
func Codes() []Code { return slices.Sorted(maps.Keys(kinds)) }

// Severity returns how bad problems of the code are. A code that this program does not know is critical.
func (c Code) Severity() Severity {
	if k, ok := kinds[c]; ok {
		return k.severity
	}
	return Critical
}

// Keep returns how long problems of the code stay after they were last noted.
func (c Code) Keep() time.Duration { return cmp.Or(kinds[c].keep, noteKeep) }

// IsPastLoss reports whether the code describes a past loss of data, rather than a current condition.
func (c Code) IsPastLoss() bool { return kinds[c].keep == lossKeep }

// Unhealthy reports whether problems of the code make the cluster unhealthy.
func (c Code) Unhealthy() bool {
	return c.Severity() != Notice && !c.IsPastLoss() && !kinds[c].advance && !c.IsAboutSetup()
}

// IsAboutSetup reports whether the code describes a risk in the setup of a cluster that works.
func (c Code) IsAboutSetup() bool { return kinds[c].ofSetup }

// BelongsToQueue reports whether the code is a warning for the owner of one queue or topic.
func (c Code) BelongsToQueue() bool { return kinds[c].ofQueue }

// Category returns the category of a notice, and CategoryNone for other codes.
func (c Code) Category() Category { return kinds[c].category }

// BelongsToSubject reports whether problems with the code belong to their subject, and not to the reporting host.
func (c Code) BelongsToSubject() bool { return kinds[c].ofSubject }

// FailsRequests reports whether the code means that requests of clients fail. The subject is then a queue.
func (c Code) FailsRequests() bool { return kinds[c].failsRequests }

// Remedy returns what an operator should do; "" if this program does not know the code.
func (c Code) Remedy() string { return kinds[c].remedy }
