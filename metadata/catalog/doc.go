// Package catalog is the replicated state machine of the metadata service. It stores all queues with their attributes,
// the backend hosts, and the slots. A slot is a Raft group of backend hosts that stores partitions of many queues. The
// catalog knows the slot of each partition, and the hosts of each slot. It also stores accounts, users and access keys.
//
// The package is pure: it uses no clock, lock, goroutine, I/O or random number. [Catalog.Apply] takes encoded [Command]
// values and the replicated time (the time that the Raft leader wrote into the log entry), and returns one [Result] for
// each command. The same commands give the same state and the same results on every host. Package metadata/server
// replicates the commands with Raft, serves clients, and holds the lock.
//
// Three rules make retries and caches safe:
//   - A command with a request ID takes effect once. Its result is cached for ten minutes of replicated time, so a
//     retry after an unknown outcome gets the result of the first attempt.
//   - Records are immutable. A change replaces a record with a new one. So a [*Queue] can always be read without a
//     lock, and a snapshot is a copy-on-write clone of the B-trees, which takes constant time.
//   - Versions come from one counter for the whole catalog, which grows with every change. Of two records with the same
//     name, the one with the higher version is newer, even if the queue was deleted and created again.
//
// # Terms
//
//   - A cell is a group of backend hosts with its own slots. Most installations have one. A zone is a data center.
//   - An incarnation is a random number that identifies the data directory of a host.
//   - A very large catalog is split into shards, which store the queue records, and a root, which stores everything
//     else. The [Ring] maps queues to shards.
//   - A log is a queue that keeps its messages after they are deleted. A consumer group, or just group, is a queue that
//     reads a log. A leaderless queue replicates its messages without Raft.
//   - SNS topics and their subscriptions are stored as queue records with special names.
//   - A source is a queue at another SQS service, from which a queue fetches messages. ([Catalog.ListSources] uses the
//     word as SQS does, for the queues that have a certain dead-letter queue.)
//   - An identity is an account, a user, a role or an access key.
//   - A rejection is the [Result] of a command that fails. A check returns nil, or "", if it finds no fault.
//
// # Conventions
//
// The feature level ([Catalog.Level]) is the protocol version on which all hosts have agreed. During a rolling upgrade,
// old and new binaries apply the same log, and must get the same results. So each change of behaviour depends on a
// check such as c.level >= feature.ScopeChanges. The rules of earlier releases are in replay.go.
//
// A Fields method both encodes and decodes a record (package node/msgpack). Its call of Begin takes the number of fixed
// fields, and one boolean for each optional field, which says whether to write that field. The optional fields before a
// written one are written too. Begin returns how many of the optional fields are present. Fields.Reads is true while
// decoding. The last argument of a call such as f.String is a size limit. f.Cut is like f.String, but truncates a
// longer string.
//
// In the B-trees, a lookup takes a record that has only its key fields set. The callback of a scan returns true to
// continue.
//
// # Files
//
// The core has no prefix. Read it in this order:
//
//	catalog.go          the state, Apply, and the basic queries
//	command.go          commands, their validation and encoding
//	kinds.go            the table that dispatches each kind of command
//	result.go           results and their codes
//	requests.go         the cache of results, which makes retries idempotent
//	queue.go            the record of a queue
//	queue_table.go      the records of all queues, which are kept encoded
//	queues.go           creating, changing and purging queues by the rules of SQS
//	deletion.go         deleting and restoring queues
//	deletion_jump.go    restore windows after a jump of the time
//	retention.go        deletion protection against a shorter retention
//	missingtarget.go    rejecting a missing dead-letter queue after all other mistakes
//	placement.go        choosing the slots of a new queue
//	attributes.go       the table of queue attributes
//	attributevalues.go  parsing, comparing and encoding attributes
//	attributechecks.go  rules that involve several attributes
//	patch.go            changes of some attributes
//	host.go             the record of a backend host
//	cluster.go          registering hosts, and the first assignment of slots
//	process.go          detecting hosts that have lost data
//	hoststate.go        draining and removing hosts
//	slot.go             the replicas of a slot, and membership changes
//	snapshot.go         the snapshot format
//	trees.go            iterators over B-trees
//	replay.go           the level, and the rules of earlier levels
//
// The files of a feature share a prefix:
//
//	audit_event.go      the audit event that describes a change
//	redact.go           hides the tokens in URLs from audit records
//	audit_trail.go      the store of audit events
//	audit_removal.go    events about messages that an operator has removed
//	backup.go           the progress of backups and restores
//	backup_import.go    importing a queue from a backup
//	backup_turns.go     the lease that allows one backup at a time
//	backup_reports.go   the results of inspections of backup destinations
//	backup_keys.go      the encryption keys that a backup needs
//	backup_passphrase.go  the passphrase of backups, and the exports of the keyring
//	queue_sequence.go   the sequence numbers of a restored FIFO queue
//	queue_scope.go      a change of the deduplication scope of a FIFO queue
//	cell.go             cells: groups of backend hosts with their own slots
//	cell_slots.go       adding slots to a cell
//	cell_evacuation.go  moving partitions out of cells and overfull slots
//	cell_lost.go        removing a cell whose machines are lost
//	identity.go         the record of an account, a user or an access key
//	identity_store.go   storing, changing and deleting identities
//	identity_role.go    IAM roles
//	identity_caps.go    storage quotas of accounts
//	identity_policy.go  unique IDs of users in queue policies
//	identity_uses.go    what access keys were used for
//	key_data.go         the keys that encrypt messages
//	key_host.go         the keys with which hosts authenticate each other
//	key_commands.go     inviting, admitting and revoking hosts
//	log.go              log queues and their consumer groups
//	migration.go        moving a partition to another slot
//	migration_grow.go   adding a partition to a queue
//	shard_ring.go       spreading the queues over several catalogs
//	source.go           queues that fetch messages from an external queue
//	topic.go            SNS topics and subscriptions, stored as queues
//	vip.go              the virtual IPs of the load balancers
package catalog
