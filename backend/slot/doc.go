// Package slot runs one host's replica of a slot. A slot is a Raft group that stores partitions of many queues. Its
// leader serves all requests for these partitions, and its followers replicate the Raft log.
//
// [Slot] wraps the pure state machine of package backend/queue, which may neither wait nor do I/O. The Slot does both
// for it: it connects the state to Raft, holds long polls, writes backlogs to disk, and runs background tasks that
// propose commands. The leader and the followers run the same code. Commands of clients enter the Raft log through
// [Slot.Replica].
//
// # Terms
//
//   - A member is a replica of the slot on any host, and a peer is another member.
//   - A resident message is in memory. To free memory, the leader spills messages into segments (immutable batches on
//     disk), and reloads them when consumers need them. It can also evict only the body of a message, and keep the
//     rest, the header, in memory. The records of a segment are its encoded bytes.
//   - A segment is active while it grows in memory, and is then closed. The store (package segmentstore) keeps the
//     closed segments on this host's disk. A sweep deletes those that are no longer needed.
//   - To repack is to rewrite data that is mostly obsolete: either the bodies in a segment, or the segments in a file.
//   - The budget (package budget) gives each queue a share of the host's memory and disk. Its plan has the current
//     shares. Its step is the number of bytes by which a slot may change before it must report its size again.
//   - A tenant is a message group of a standard queue. A message log is a queue that keeps its messages like a Kafka
//     topic, for consumer groups. It is unrelated to the Raft log.
//   - A move takes a message to another queue. A migration takes a whole partition to another slot. A split hands part
//     of a partition to a new one.
//   - The catalog is the replicated table of all queues. It says which slot has each partition.
//   - A slot's level is its protocol version. Package feature names the levels from which newer rules apply.
//   - A problem is a warning that a host shows to operators in "chasqui status".
//
// Flags, server logs and metrics use older words: run for segment, fold for spill, and unfold or open for reload.
//
// # The parts
//
// Three parts of a slot are packages, each of which declares the few methods of the state that it needs:
//
//	segmentkeeper   writes segments to disk, and repairs them with the copies of peers
//	reservation     completes the receives of busy partitions without waiting for a Raft entry
//	moves           transfers messages to other queues
//
// Spills, migrations and splits need much more of the state, so their parts are types in this package. All parts share
// the slot's lock. Package applylog writes the lines for audits, and stoppedslot reads the data of a stopped host.
//
// # The core
//
// The files without a feature's prefix are the classic design. In reading order:
//
//	slot.go       starting a slot, and simple reads
//	core.go       what the parts share
//	machine.go    applying Raft entries
//	waits.go      long polls
//	expiry.go     retention in idle partitions
//	expiry_gap.go retention after a jump of the time
//	size.go       reporting the size of the state to the budget
//
// # Features
//
// Moves between queues:
//
//	move.go               delaying a response until they have finished
//
// Backlogs on disk:
//
//	spill.go              spilling and evicting
//	spill_idle.go         spilling idle partitions, when many small backlogs add up
//	spill_reload.go       reloading segments for consumers
//	spill_delayed.go      reloading delayed messages before they are due
//	spill_budget.go       following the budget, and reporting blocked deliveries
//	spill_body.go         reading evicted bodies
//	spill_keeper.go       what package segmentkeeper needs of the slot
//
// Recurring messages:
//
//	delay_schedule.go     advancing their schedules
//
// Tests that advance the time:
//
//	catchup.go            doing at once what has become due
//
// Migrations and splits:
//
//	migrate.go            taking a partition to another slot
//	migrate_send.go       sending its data
//	migrate_migrants.go   activating or discarding the copies afterwards
//	split.go              splitting a partition that has a backlog on disk
//
// Backups:
//
//	backup_capture.go     reading a slot for a backup
//
// Operators and monitoring:
//
//	inspect_scan.go       listing messages without receiving them
//	inspect_take.go       deleting or moving chosen messages
//	kept.go               erasing the deleted messages that queues keep
//	inspect.go            message groups, and the history of a message
//	stats.go              counts, usage and request rates
package slot
