// Package segmentstore keeps the segments of a slot on a host's disk (backend/queue/spill.go): messages and
// bodies that would take too much memory.
//
// Segments are appended to files. A file gets new segments until it is full, and is never changed afterwards.
// It begins with a table:
//
//	+------------------+---------+---------+-----     --+-------+-------+----
//	| magic "chqruns1" | entry 1 | entry 2 | ...  0 0 0 | seg 1 | seg 2 | ...
//	| 8 bytes          | 48      |         |            |       |       |
//	+------------------+---------+---------+-----     --+-------+-------+----
//
//	entry:  queue(8) partition(4) size(4) number(8) sum(8) offset(8) 0(4) crc32c of these 44 bytes(4)
//
// All integers are little-endian. sum is the xxhash of the segment. Entries that do not verify do not count. After a
// crash the table may name a segment that was not written completely. So a segment from before the start counts only
// when it was read and its sum is right.
//
// Obsolete segments stay until Sweep. It removes files without a live segment, and compacts files with few of them by
// copying these to the newest file. Repack does the same for fuller files.
package segmentstore
