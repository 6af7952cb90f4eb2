// Package segmentkeeper keeps one replica's copies of the segments of a slot, and repairs them with those of its peers.
//
// When the state machine spills messages, it closes a segment: an immutable batch whose encoded bytes, the records, are
// still in memory. Raft does not protect segments, because its snapshots only refer to them. So each replica has a
// [Keeper], which writes closed segments to the host's disk (package segmentstore), and then frees their memory. It
// deletes a segment when its messages are consumed, and copies those that the replica lacks from the other replicas.
// Package slot defines the other terms.
//
// # The rules
//
// Six rules ensure that no acknowledged message is lost:
//
//  1. An acknowledgement has its usual meaning: the Raft entry is on the disks of a quorum.
//  2. A snapshot contains only references to segments. It is complete only when each of them is on this host's disk,
//     unless the state has dropped that segment since.
//  3. The Raft log keeps all entries after the oldest snapshot that is kept.
//  4. A segment is deleted when the state no longer refers to it, and the entry that removed it is durable here. By
//     then each of its messages is gone, or has been reloaded through the log. Older snapshots may still refer to it.
//     That is harmless: applying an entry never reads a stored segment, so a replay reaches the removing entry without
//     it.
//  5. A replica installs a snapshot only when it has every segment that the leader refers to (install.go). Until
//     then it keeps its own state, which may be the second copy of an acknowledged message.
//  6. No segment is used unless its checksum is right, whether it comes from the disk or from a peer.
//
// So a replica discards the Raft entry of a message only when a snapshot or a stored segment has the message, or the
// message is gone.
//
// There are two exceptions. If no reachable host has a segment, incomplete.go relaxes rules 2 and 5. If the disk cannot
// hold both the old and the new state, dropped.go relaxes rules 4 and 5.
//
// # The Keeper and its slot
//
// A Keeper sees its slot through [State] and [Slot]. It shares the lock under which Raft entries are applied, because
// it must decide and act on one version of the state, as when it frees the segments that the leader has dropped.
//
// The slot calls its Keeper
//
//   - around each Raft entry: [Keeper.AwaitDisk] before it, and [Keeper.WriteSoon] after it;
//   - for snapshots: [Keeper.WriteForSnapshot], [Keeper.PrepareInstall] and [Keeper.MarkInstalled];
//   - to read messages: [Keeper.Read], [Keeper.ReadBodies] and their variants. If no host has an intact copy, the error
//     is a [DamagedError], and [Keeper.ReportLost] tells operators.
//
// # Reading order
//
//	keeper.go       starting a Keeper
//	write.go        writing segments, and backpressure if the disk is slow
//	sweep.go        deleting obsolete segments
//	read.go         reading segments
//	peers.go        the queries between replicas
//	copy.go         copying many segments from peers
//	install.go      copying them before a snapshot is installed
//	incomplete.go   installing a snapshot although no host has one of its segments
//	dropped.go      freeing disk space on a replica that is behind
//	repair.go       finding and replacing damaged segments
//	damaged.go      combining damaged copies
//	status.go       whether a member may still have an intact copy
//	lost.go         counting the messages that no host can read
//	giveup.go       discarding a segment that is damaged on all hosts
package segmentkeeper
