// Package segmentstore keeps the runs of a slot on a host's disk (backend/queue/spill.go): messages that nobody has
// received yet, and that would take too much memory.
//
// Runs lie in files, one behind the other. A file gets new runs until it is full, and is never changed afterwards. It
// begins with a table:
//
//	+------------------+---------+---------+-----     --+-------+-------+----
//	| magic "chqruns1" | entry 1 | entry 2 | ...  0 0 0 | run 1 | run 2 | ...
//	| 8 bytes          | 48      |         |            |       |       |
//	+------------------+---------+---------+-----     --+-------+-------+----
//
//	entry:  queue(8) partition(4) size(4) number(8) sum(8) offset(8) 0(4) crc32c of these 44 bytes(4)
//
// All integers are little-endian. sum is the xxhash of the run. Entries that do not verify do not count. After a crash
// the table may name a run that was not written completely. So a run from before the start counts only when it was read
// and its sum is right.
//
// What is not needed any more stays until Sweep. Then files without a run that is needed are removed, and from those
// with few of them these are copied to the newest file.
package segmentstore
