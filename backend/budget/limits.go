package budget

import "math"

// This file has the thresholds and allowances by which a host divides its memory and disk among its queues. doc.go
// explains the scheme.

// use is an activity for which a queue takes more space. Each use has its own pool, from which the queues get shares.
type use struct {
	// percent is the part of the host's limit up to which the use is unrestricted.
	percent int64
	// overdraftMax is the overdraft of a host with much memory; see overdraft.
	overdraftMax int64
}

// The three uses.
var (
	// keeping is keeping messages in memory that consumers may not need soon.
	keeping = use{percent: 50}
	// draining is reloading messages from disk for consumers. It stops earlier than adding. So a queue whose consumers
	// receive but never delete still accepts sends, which go to disk.
	draining = use{percent: 75, overdraftMax: 64 << 20}
	// adding is accepting new messages. It applies to both memory and disk.
	adding = use{percent: 90, overdraftMax: 128 << 20}
)

// pool returns how many bytes the queues divide while free bytes are unused. The factor is chosen so that a single
// queue reaches its share exactly when it has filled u.percent of the limit.
func (u use) pool(free int64) int64 { return free * u.percent / (100 - u.percent) }

// overdraft returns by how many bytes small queues may take a host above its memory limit. They need that because large
// queues may have filled the limit: requests in progress are not counted, or the limit was higher before a restart.
func (u use) overdraft(limit int64) int64 { return scaled(u.overdraftMax, limit) }

// The range of memory limits in which scaled is proportional to the limit.
const (
	smallLimit = 64 << 20
	largeLimit = 256 << 20
)

// scaled reduces an allowance on a host whose memory limit is below largeLimit, because a small machine has little
// memory beyond its limit. A limit of 0 means no limit.
func scaled(allowance, limit int64) int64 {
	if limit == 0 {
		return allowance
	}
	clamped := min(max(limit, smallLimit), largeLimit)
	return allowance * clamped / largeLimit
}

// These thresholds take effect before the shares of the three uses do.
const (
	// WaitingBytes is the memory that all queues together get for waiting messages, however much is free. The other
	// messages wait on disk. It is enough for a steady flow to need no disk reads. And it keeps snapshots small, and so
	// the Raft log and restarts short.
	WaitingBytes = 16 << 20
	// A partition's share is at least waitingBytesMin, because less is not worth spilling while it is in use. If such
	// amounts add up to more than WaitingBytes, the slots move idle partitions to disk (Source.ReportWaiting).
	waitingBytesMin = 64 << 10
	// A partition with consumers may keep flowingBytesMin, so that a steady flow stays in memory beside thousands of
	// backlogs.
	flowingBytesMin = 256 << 10
	// A backlog without consumers keeps at most headBytesMax in memory, because each snapshot writes that again.
	headBytesMax = 2 << 20
	// A host that uses more than reportPercent of its memory limit reports that to its peers, so that they spill in time.
	reportPercent = 25
	// LowPercent is the part of the memory limit above which operators are warned, and only small partitions migrate to
	// the host.
	LowPercent = 85
	// A queue that uses more than nearPercent of its share of the disk is reported to peers and operators.
	nearPercent = 75
	// Deleted messages may occupy 1/wasteParts of the free disk space before their files are compacted.
	wasteParts = 8
)

// These allowances do not shrink with the free space. They keep small queues and consumers working on a full host.
const (
	// On a full host, a pool is still 1/fullParts of the memory limit, until the overdraft is spent.
	fullParts = 16
	// DiskBytesMin is the smallest pool of disk space. A message is written three times, and three times this pool fits
	// between the thresholds for a low disk and a full disk. These are two default-sized files of the write-ahead log
	// apart.
	DiskBytesMin = 32 << 20
	// OverdraftBytes is how much topics may store in all full queues of a host together; see Overdraft. It fits on a low
	// disk.
	OverdraftBytes = DiskBytesMin
	// The windows of FIFO queues (keep.go) divide 1/searchParts of the memory limit, but at most the overdraft for
	// draining.
	searchParts = 4
	// A partition above its share for keeping may still keep fewSegments segments' worth of messages, and fewBytes of
	// bodies. That is more than it reloads, so that spills and reloads do not undo each other.
	fewSegments = 3
	fewBytes    = 1 << 20
	// When a host has spent the overdraft for draining, only turnsMax partitions of a slot may reload at a time. Each may
	// grow by turnBytes; see Turns.
	turnsMax  = 16
	turnBytes = 256 << 10
	// Commands that wait to be applied may take 1/arrivalParts of the memory limit, but at least arrivalBytesMin and at
	// most arrivalBytesMax. One queue gets about half of that.
	arrivalParts    = 4
	arrivalBytesMin = 32 << 20
	arrivalBytesMax = 256 << 20
	// unwrittenBytesMax is how many bytes of spilled messages may wait to be written, on a host with much memory.
	unwrittenBytesMax = 256 << 20
	// A queue that holds less than movedBytesMin always accepts dead letters and redriven messages.
	movedBytesMin = 1 << 20
	// A partition that needs at most smallMemory may migrate to any host that is not above its memory limit.
	smallMemory = 32 << 10
	// A partition that needs at most smallDisk may migrate to any disk that is not full.
	smallDisk = DiskBytesMin / 8
)

// Unlimited is a size larger than any disk. It is small enough to be multiplied by a percentage without overflow.
const Unlimited = math.MaxInt64 >> 8
