// Package queue is the pure state machine at the centre of chasqui: it implements the behaviour of SQS queues. A queue
// consists of one or more partitions. Each partition is stored in a slot, which is a Raft group that holds partitions
// of many queues. The main type is [State], the state of one slot. It takes a [Command] and returns a [Result].
//
// Only Raft entries change the state, through [State.ApplyEntry]. This package uses no clock, lock, goroutine, disk,
// network or random number, and no result depends on the order of a Go map. So every replica that applies the same
// entries has the same state and returns the same results, as Raft requires. It also means that plain function calls
// can test everything. Package slot connects the state to Raft, to the disk and to background tasks.
//
// A message is in one of three states. Two numbers determine which: the time from which it is visible, and its receive
// count.
//
//	           send                    receive
//	(nothing) ------> visible <------------------------> in flight ---> (deleted)
//	    |                ^        time passes, or the        |  delete
//	    | send with      |        timeout is set to 0        |
//	    | a delay        | time passes                       |
//	    +---------> delayed                                  |
//	                                                         v
//	retention, purge and drop remove a message in any state
//
// There are no timers. A command carries the leader's timestamp, and everything that was due in the partition by then
// happens before the command. Receiving is a write, because it sets a deadline and a count.
//
// # Terms
//
//   - A partition keeps its messages by sequence number (seq), and has two indexes by time: ready for visible messages,
//     and hidden for those that are delayed or in flight. Of a FIFO message group, ready has only the first message,
//     and for a tenant it has one entry. Its clock, clockMs, is the time of its latest command.
//   - A frontend is a stateless server that turns SQS requests into commands. The catalog is the replicated table of
//     all queues, from which frontends get a queue's [Settings].
//   - A [Handle] is the content of a receipt handle. To drop a partition is to delete it with its queue.
//   - A deferred message is kept apart until it is due: its sequence number has deferredSeqBit, so it sorts after all
//     other messages. On a standard queue, it has a delay that may exceed SQS's 15 minutes, or it recurs (a schedule).
//     On a FIFO queue, it waits until older messages have been imported from a source.
//   - A tenant is a message group of a standard queue. A FIFO message group is locked while its first message is not
//     visible.
//   - A resident message is in memory. To spill messages is to move them into a segment, a batch on disk, and to reload
//     them is the reverse. A segment's records are its encoded messages. A segment is active (number 0, in memory)
//     while it grows, and then closed (numbered, immutable).
//   - The main backlog (partition.spilledMain) is a partition's usual list of segments. A standard queue has separate
//     lists for delayed messages and for tenants. Each list has a horizon: its messages have expired if their retention
//     began at or before that time.
//   - To evict a body is to move it to disk, while the rest of the message, its header, stays resident.
//   - A message log keeps its messages like a Kafka topic. Its readers are partitions that load (copy) messages from
//     it: those of its consumer groups, and of the queue that owns it. A reader's lag is what it has not loaded yet.
//   - A move takes a message to another queue, usually the dead-letter queue. A move task empties a dead-letter queue.
//     The origin of a move is the partition that the message leaves. The origin of a dead letter is the queue or SNS
//     subscription in which it failed.
//   - A migration takes a whole partition to another slot. Meanwhile its copies, the migrants, serve no client. A split
//     hands half of a partition's message groups or deduplication IDs to a new partition.
//   - A source is a queue in another system, whose messages a queue imports. But SourceARN uses the word as SQS does,
//     for the queue that a dead letter came from. And KindImport belongs to migrations: a source's messages arrive with
//     KindFetch.
//   - A slot's level is its protocol version. The constants of package feature are the levels from which unreleased
//     rules apply, so that replicas of two releases agree. A condition such as "p.old.noOutcomes" keeps the behaviour
//     of an earlier release, only for the replay of its Raft entries.
//
// # The core
//
// The files without a feature's prefix are the classic queue. In reading order:
//
//	command.go       what goes in
//	result.go        what comes out
//	content.go       the fields of a message
//	settings.go      the attributes of a queue that a partition needs
//	state.go         the state of a slot, and the loop that applies a Raft entry
//	session.go       why a retried command is not executed twice
//	execute.go       from a command to its handler
//	kinds.go         the table of commands and handlers
//	kinds_traits.go  its columns that other packages read
//	partition.go     a partition, and the passage of time
//	message.go       a stored message
//	message_size.go  the stored, counted and reported size of a message
//	index.go         the indexes of messages, and their order (package sorted has the data structure)
//	send.go          sends
//	receive.go       receives, deletes and visibility changes
//	group.go         the order within a FIFO message group
//	dedup.go         deduplication IDs of sends
//	attempt.go       attempt IDs of FIFO receives
//	delivery.go      the delivery guarantees
//	filter.go        skipping messages that a receiver cannot decrypt
//	expiry.go        retention
//	expiry_gap.go    retention after a jump of the time
//	configure.go     creating, changing and purging a partition
//	drop.go          deleting and restoring a partition
//	reads.go         read-only queries, for example for long polls
//	lookahead.go     how these queries see a later time
//	summary.go       how background tasks find their work without visiting all partitions
//	tiers.go         operations that cover the messages in memory and on disk
//	entrymemory.go   how bodies share the buffers of Raft entries
//	check.go         validation of commands
//	limits.go        limits
//	level.go         protocol versions
//	replay.go        the rules of earlier releases
//
// The scripts in testdata show each rule at work.
//
// # Formats
//
// A record has positional values, which never change, and may end in a map of tagged fields (msgpack.Tags). The table
// of these stands below the record's struct, so a new field needs none of the following files.
//
//	codec_command.go      commands
//	codec_payload.go      the payloads of the rarer commands
//	codec_result.go       results
//	codec_settings.go     settings (frozen)
//	codec_forms.go        the optional positional values of earlier releases (frozen)
//	snapshot.go           taking and writing a snapshot
//	snapshot_restore.go   reading a snapshot
//	snapshot_segments.go  reading its segments
//	snapshot_message.go   the record of one message
//	snapshot_chunk.go     framing and checksums
//	snapshot_digest.go    a hash with which replicas compare their states
//
// # Features
//
// Sends and receives can be understood without these files.
//
// Moves between queues:
//
//	move.go               the protocol, and dead-letter queues
//	move_transfer.go      the receiving side
//	move_task.go          move tasks (SQS: StartMessageMoveTask)
//	move_returns.go       tasks that select dead letters by their origin
//
// Backlogs on disk:
//
//	spill.go              spilling a backlog into segments, and reloading it
//	spill_segment.go      one segment
//	spill_removed.go      the messages that a segment has, and those that were taken out
//	spill_list.go         lists of segments
//	spill_delayed.go      segments of delayed messages
//	spill_tenants.go      segments of one message group
//	spill_settings.go     changes of settings that affect spilled messages
//	spill_evict.go        moving only bodies to disk
//	spill_body.go         references to such bodies
//	spill_plan.go         choosing what to spill or evict
//	spill_idle.go         choosing idle partitions, when many small backlogs add up
//	spill_reload.go       choosing what to reload
//	spill_store.go        handing segments to the disk
//	spill_giveup.go       discarding a damaged segment
//	spill_salvage.go      saving its readable messages
//
// Deleted messages that a queue keeps, and who has handled a message:
//
//	kept.go               keeping them in segments, and their expiry
//	kept_scan.go          listing them
//	kept_replay.go        sending them back, or erasing chosen ones
//	kept_space.go         freeing their disk space and memory early
//	kept_snapshot.go      their records in snapshots and backups
//	trail.go              the last consumer, the cause of a dead letter, and the delete
//
// When messages are delivered:
//
//	fair.go               fairness between the message groups (tenants) of a standard queue
//	flow.go               pause, retry backoff, rate limit and concurrency limit
//	delay.go              delays beyond SQS's 15 minutes (deferred messages)
//	delay_schedule.go     recurring messages
//
// Receives that do not wait for a Raft entry:
//
//	reserve.go            reservations, claims and forfeits
//	reserve_cursor.go     what the leader may deliver from a reservation
//
// Message logs, which keep their messages like Kafka topics, and are unrelated to the Raft log:
//
//	log.go                the log
//	log_reader.go         its consumer groups
//	log_snapshot.go       its records in a snapshot
//	log_removed.go        the messages of a log that a reader has deleted without loading them
//	log_gaps.go           the gaps that segments leave when an operator gives them up
//
// Importing the messages of a source, which is a queue in another system:
//
//	source.go             storing fetched messages
//	source_ids.go         detecting duplicates
//	source_wait.go        keeping the FIFO order
//
// Growth and placement:
//
//	migrate.go            taking a partition to another slot
//	migrate_import.go     copying its data
//	migrate_snapshot.go   unfinished migrations in a snapshot
//	split.go              splitting a partition when its queue gains one
//	split_divide.go       finding out which of its messages on disk will leave
//	split_segments.go     handing these over
//	split_layout.go       which partition has a key
//
// Backups and disasters:
//
//	backup_pause.go       pausing moves, so that a backup misses no message
//	backup_capture.go     reading a slot's messages for a backup
//	backup_partitions.go  listing its partitions
//	recovery_skip.go      continuing after Raft entries were lost
//
// Operators and monitoring:
//
//	inspect_peek.go       a stored message as operators see it
//	inspect_query.go      the queries and pages of a scan
//	inspect_scan.go       listing messages without receiving them
//	inspect_scan_log.go   listing the unread messages of a message log
//	inspect_take.go       deleting or moving chosen messages
//	inspect_remove.go     the same in the Raft entries of earlier releases
//	stats_list.go         listing partitions with their counts
//	stats_codec.go        the format of such lists
//	stats_groups.go       blocked and busy message groups
//	stats_changes.go      recent activity
//	stats_lateness.go     deletes after the visibility timeout
//	stats_outcomes.go     counts of moved, purged and abandoned messages
//	stats_memory.go       the size of a slot
//	stats_holding.go      the memory and disk space of a partition
//	stats_stored.go       bytes that count towards quotas
//
// Billing:
//
//	billing_counters.go   counts for each paying account
//	billing_usage.go      hourly records
//	billing_requests.go   requests that frontends count
//
// # Compile time
//
// Commands, results and other exported types must not have a method that takes a message or a partition, not even an
// unexported one. The compiler would follow it to the generic sets of a partition, and compile these again in each
// package that uses the type. Make it a method of the message instead. "make lint" checks this, in
// TestGenericCodeIsCompiledInFewPackages.
package queue
