// Package segmentstore keeps the segments of one replica on its host's disk. A segment is an immutable batch of
// messages, or of message bodies, that would take too much memory (backend/queue/spill.go). Its encoded bytes are its
// records. Each replica of a slot (a Raft group) has its own [Store]. So a damaged segment is not fatal: package
// segmentkeeper copies it from another replica.
//
// # Files
//
// Segments are appended to the current file until it is full. After that the file never changes. It begins with a
// table of its segments:
//
//	+------------------+---------+---------+-----     --+-------+-------+----
//	| magic "chqruns1" | entry 1 | entry 2 | ...  0 0 0 | seg 1 | seg 2 | ...
//	| 8 bytes          | 48      |         |            |       |       |
//	+------------------+---------+---------+-----     --+-------+-------+----
//
//	entry:  queue(8) partition(4) size(4) number(8) sum(8) offset(8) 0(4) crc32c of these 44 bytes(4)
//
// All integers are little-endian. sum is the xxhash of the segment. An entry with a wrong CRC is ignored. After a
// crash, the table may list a segment that was not written completely. So a segment of an earlier process counts as
// complete only after it has been read and its sum is right. File names, the magic and server logs say "run" for
// segment.
//
// A segment is live while the replica needs it. Obsolete segments stay until [Store.Sweep]. That removes the files
// without a live segment, and compacts files with few of them by copying these to the current file. [Store.Repack]
// compacts fuller files too.
//
// # Reading order
//
//	store.go       the store, and its index of segments
//	file.go        the format of a file
//	write.go       writing segments
//	get.go         reading them
//	bodies.go      reading single bodies of messages
//	shared.go      segments that several partitions have since a split
//	sweep.go       deleting obsolete segments
//	repack.go      freeing more space on a nearly full disk
//	openfiles.go   a cache of open files
//	reads.go       timeouts for reads that hang
//	check.go       the background scan for damage
//	suspects.go    verifying chosen segments soon
//	lostfiles.go   files that were deleted, truncated or replaced
//	damaged.go     reading a damaged segment as far as possible
//	combine.go     combining damaged copies from several hosts
//	repair.go      copying segments between stopped hosts
package segmentstore
