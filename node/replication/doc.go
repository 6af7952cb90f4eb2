// Package replication keeps a deterministic state machine identical on several hosts. It wraps hashicorp/raft. chasqui
// uses it for the backend's slots (Raft groups that store the partitions of queues) and for the metadata catalog.
//
// # Main types
//
// [Groups] holds everything that the Raft groups of one process share: the RPC connections and the journal, which is
// one write-ahead log for all groups (package wal). [Groups.Start] starts this host's [Replica] of one group, and
// [Replica.Submit] submits an [Operation] to the replica. The leader batches operations into log entries. Each entry is
// stored in the journal, replicated, committed, and applied to the [StateMachine] of every replica. The caller of
// Submit then gets the result of its operation.
//
// # Guarantees
//
// If an operation completes without an error, it is on the disks of a quorum and has been applied on this host.
// [ErrNotLeader], [ErrOverloaded], [ErrExpired] and [ErrClosed] mean that the operation was certainly not proposed. Any
// other error is [ErrUnknownOutcome]: the operation may still take effect later. Such an operation may be retried only
// if it has an ID by which the state machine detects duplicates.
//
// # Terms
//
//   - A host is a chasqui process with its data directory. "Terminates the host" means that the process exits with an
//     error (node.Host.Fail).
//   - A learner is a non-voter.
//   - A [MemberName] is the Raft server ID of a replica. It contains the ID of the replica's host.
//   - A replica number identifies a replica on its host, in RPCs and in the journal. The initial replicas of a group
//     use the ID of the group. A replica that is added later has a number of its own.
//   - A level is a protocol version: it fixes all formats and rules (package level).
//   - A problem is a warning for operators, which "chasqui status" shows (package health). Problems.Set reports one
//     until it is cleared. Problems.Note reports one that expires by itself.
//   - A task is a goroutine that its owner can cancel and wait for (node.Tasks). Tasks.Go returns false, and starts
//     nothing, once the owner has stopped.
//   - "Raft" as an actor is the library hashicorp/raft. Replica.currentRaft returns its running instance, or nil while
//     the replica has not started Raft yet.
//   - Replica.walGroup is the replica's own part of the journal: its log, and its hard state, which has the term, the
//     vote and a commit index. The journal's files are segments.
//   - A non-Raft log is a part of the journal that belongs to no replica ([NonRaftLog]). Its number is at least
//     replicas.FirstNonRaftLog.
//   - A replica is intact (Replica.isIntact) if it can be trusted to remember its votes and the entries that it has
//     acknowledged. It is not intact while it rejoins its group after the loss of its disk, or while it checks at
//     startup that its data is not stale.
//   - A replica is halted (fsm.halted) after its state machine has failed. It applies no further entries.
//   - The newest snapshot is the most recent one with a valid header and trailer.
//
// # Reading order
//
// The files without a prefix are the core. The first seven show the path of an operation:
//
//   - replica.go: starts and stops one replica
//   - batch.go: batches operations into log entries, and proposes them
//   - gate.go: lets the leader and the followers fsync in parallel, and proves that this is safe
//   - logstore.go: Raft's log store, on the journal
//   - transport.go: sends Raft's RPCs
//   - handlers.go: receives Raft's RPCs
//   - machine.go: the StateMachine interface, the format of entries, and how they are applied
//   - groups.go: the resources that the groups of a process share
//   - config.go: the settings of a replica
//   - errors.go: the errors of an operation
//   - status.go: the role and the progress of a replica
//   - stablestore.go: Raft's stable store, for the term and the vote
//   - wire.go: the encoding of Raft's RPCs
//   - entrychecksum.go: an entry's checksum, from the leader to all disks
//   - heartbeat.go: coalesces the heartbeats of all groups
//   - retry.go: retries failed AppendEntries and InstallSnapshot calls
//   - readahead.go: bounds the memory of committed entries that wait to be applied
//   - clock.go: the replicated time in log entries
//   - clock_jump.go: jumps of that time in a group with a single voter
//   - housekeeping.go: the periodic work of a replica
//   - halt.go: stops a replica whose state machine panics
//   - logging.go: adapts the log messages of hashicorp/raft
//   - lock.go: a read-write lock that works with testing/synctest
//
// Snapshots and log compaction:
//
//   - snapshot.go: decides when to take a snapshot, and how much log to keep
//   - snapshot_machine.go: captures and restores the state machine
//   - snapshot_store.go: the directory of snapshot files
//   - snapshot_file.go: the file format, and its reader
//   - snapshot_sink.go: writes a snapshot file
//   - snapshot_restorable.go: chooses the snapshots from which a replica may start
//   - snapshot_send.go: InstallSnapshot on the leader
//   - snapshot_install.go: InstallSnapshot on the follower
//   - snapshot_overlap.go: handles entries and snapshots that a follower already has
//   - snapshot_restart.go: restarts Raft after a snapshot has replaced a longer log
//   - snapshot_query.go: fetches the files that a snapshot refers to
//   - snapshot_copies.go: throttles bulk transfers on a busy host
//   - snapshot_ratelimit.go: the rate limiter for snapshot I/O
//
// Membership:
//
//   - member.go: tracks the Raft configuration
//   - member_change.go: adds, promotes and removes members
//   - member_removal.go: deletes the data of a removed replica
//   - member_force.go: forces a new configuration after a quorum is permanently lost
//
// Leadership:
//
//   - leader.go: tracks the terms in which this replica leads
//   - leader_handover.go: leadership transfer
//   - leader_lease.go: the time after a commit in which no other leader can be elected
//   - leader_failover.go: speeds up the election after a leader has died
//   - leader_fitness.go: moves the leadership to a voter with better links or a better disk
//   - leader_links.go: probes the network links between hosts
//   - leader_probe.go: the messages of these probes
//   - leader_disk.go: detects a slow or stalling disk
//   - leader_tiebreaker.go: a voter that leads only if it must
//
// Hosts that have lost data:
//
//   - rejoin.go: rejoins a group after the loss of the disk
//   - rejoin_mark.go: the file that records a rejoin in progress
//   - rejoin_stale.go: starts safely on a data directory that may be a stale copy
//   - rejoin_guard.go: detects lost entries while Raft runs
//   - rejoin_history.go: detects lost entries before a snapshot replaces them
//   - rejoin_report.go: tells the other members that they have lost entries
//   - rejoin_query.go: queries the other members for their terms and logs
//
// Full disks and lost files:
//
//   - disk_space.go: measures the free space of a host
//   - disk_quorum.go: decides from the disks of all voters whether a group may grow
//   - disk_reserve.go: a file that reserves space for snapshots
//   - disk_lostfiles.go: rewrites files that were deleted while the host runs
//
// Monitoring:
//
//   - health.go: reports problems to operators
//   - health_ready.go: whether a replica has caught up since its start
//   - health_digest.go: compares hashes of the replicas' states, to detect divergence
//   - health_metrics.go: the metrics
//
// Disaster recovery:
//
//   - repair.go: plans a new data directory from several damaged ones
//   - repair_source.go: examines a damaged data directory
//   - repair_join.go: merges damaged copies of a log
//   - repair_write.go: writes the new data directory
//   - repair_stopped.go: reads the replicas of a stopped host
//   - repair_salvage.go: reads the entries after a gap in the log
//   - repair_setaside.go: copies a replica before a leader's snapshot overwrites it
//
// Two features have a single file:
//
//   - pipeline.go: pipelines AppendEntries on a WAN
//   - level.go: raises the level of a group in a rolling upgrade
//
// traps_test.go lists the known pitfalls of hashicorp/raft, how each is avoided, and the test for it.
package replication
