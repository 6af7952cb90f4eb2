// Package wal implements the journal of a host, its write-ahead log. Raft entries, terms and votes become durable here
// and nowhere else. All raft groups of a host write to one [Journal], so that one write and one sync cover the pending
// requests of all groups (group commit). Each group accesses its own log and hard state through a [Group].
//
//	Group.Append --+
//	Group.Append --+--> queue --> writer: one frame, one WriteAt, one Sync, then the index in memory --> replies
//	SetHardState --+                 |                                         ^
//	                                 | full                                    | Get: cache, or one verified read
//	                                 v                                         v
//	       [seg-7 oldest] [seg-8] [seg-9 current] [seg-10 spare, filled with zeros ahead of use]
//	          |  no live entries any more                        ^
//	          +--------------------------- recycled as seg-11 ---+
//
// A segment is a preallocated file, and a frame is the batch of records of one write. Each segment starts with a
// checkpoint: the index range and hard state of every group, and a seal record that says where the previous segment
// ends. The segment's header has a watermark: an offset up to which the segment is known to be durable.
//
// # Guarantees
//
// Append, SetHardState, TruncateAfter and Reset are durable when they return nil. CompactTo is durable with the next
// frame; until then a crash restores the removed entries, which is harmless.
//
// A crash at any point loses nothing that was acknowledged, and produces no entry that was never appended. It can leave
// one torn frame, at the end, because the writer syncs each frame before it writes the next one. So recovery can
// distinguish a torn write from corruption. It truncates a frame that fails verification only if no other frame follows
// it, and no watermark, seal or checkpoint says that it was durable. Only the last file may lack a header, because a
// segment's header is durable before the next file is created. Everything else is a [CorruptionError]: Open never
// truncates what may have been acknowledged (Protocol-Aware Recovery, FAST 2018; NATS #7549 and raft-wal lost data that
// way).
//
// A failed write or sync is fatal (fsyncgate; USENIX ATC 2020): the journal is poisoned, so that all later calls fail,
// and it terminates the host. So does a write that hangs, and an entry that cannot be read back. A full disk is not
// fatal. The spare segment is allocated in advance, so the journal notices the full disk while no data is at risk, and
// calls return node.ErrDiskFull until there is space. The end of each segment is reserved for compactions, which free
// space, and for some hard states, so that replicas can still take part in elections. A freed segment is then reused as
// the next one, whatever its size. A file system that copies on write allows no such reserve. There a full disk fails a
// write or a sync, which is fatal, and Open returns node.ErrDiskFull until there is space.
//
// A segment file that is deleted, truncated or replaced while the journal is open is not fatal either. The journal
// moves its entries to a new segment, or asks their groups for snapshots.
//
// # Files
//
// frame.go and segment.go define the format, and read.go reads it. index.go is the in-memory index, which both the
// writer and recovery update. request.go, writer.go, build.go and roll.go are the writer. allocate.go allocates
// segments, and lost.go replaces lost ones. recover.go opens a journal, and stopped.go reads a possibly damaged journal
// offline.
package wal
