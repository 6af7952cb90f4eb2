package budget

import "math"

// This file has the thresholds and allowances of the policy. The sizes of steps stand beside the code that takes them.

// use is a reason for which a queue takes more room.
type use struct {
	// percent is the part of the limit up to which all queues may grow.
	percent int64
	// overdraftMax is the overdraft of a host with much memory.
	overdraftMax int64
}

// overdraft returns by how many bytes small queues may take a host above its limit. Large queues may have filled the
// limit, because requests in progress are not counted, or because the limit was higher before a restart.
func (u use) overdraft(limit int64) int64 { return scaled(u.overdraftMax, limit) }

// scaled returns an allowance for a host with a limit. It shrinks with the limit from largeLimit down to smallLimit,
// because a small machine has little memory beyond its limit.
func scaled(allowance, limit int64) int64 {
	if limit == 0 {
		return allowance
	}
	return allowance * min(max(limit, smallLimit), largeLimit) / largeLimit
}

const smallLimit, largeLimit = 64 << 20, 256 << 20

// multiple returns what the queues divide while so many bytes are free.
func (u use) multiple(free int64) int64 { return free * u.percent / (100 - u.percent) }

// The thresholds from which shares begin.
var (
	// keeping holds messages in memory that consumers may not need.
	keeping = use{percent: 50}
	// draining brings messages for consumers. It ends before adding, so a queue whose consumers delete nothing still takes
	// messages, which go to the disk.
	draining = use{percent: 75, overdraftMax: 64 << 20}
	// adding accepts new messages, in memory and on the disk.
	adding = use{percent: 90, overdraftMax: 128 << 20}
)

// The thresholds that act before the shares do.
const (
	// The queues divide WaitingBytes for the messages that wait in memory, however much is free. The rest waits on the
	// disk. So a steady flow needs no disk reads, and snapshots stay small, which keeps the log and a restart short.
	WaitingBytes = 16 << 20
	// A partition may always keep waitingBytesMin, because less is not worth a segment. With consumers it may keep
	// flowingBytesMin, so that a steady flow stays in memory beside thousands of backlogs.
	waitingBytesMin, flowingBytesMin = 64 << 10, 256 << 10
	// A backlog without consumers keeps at most headBytesMax in memory, because each snapshot writes that again.
	headBytesMax = 2 << 20
	// reportPercent is the part of its limit from which a host tells its peers, so that they spill in time.
	reportPercent = 25
	// LowPercent is the part of the limit from which operators are warned, and no partition migrates to the host.
	LowPercent = 85
	// nearPercent is the part of its share of the disk from which a queue is named to peers and operators.
	nearPercent = 75
	// Deleted messages may occupy 1/wasteParts of the room on the disk before their files are repacked.
	wasteParts = 8
)

// The allowances, which do not shrink with the free room. They let small queues and consumers go on.
const (
	// The queues of a full host divide 1/fullParts of its limit, while the overdraft lasts.
	fullParts = 16
	// DiskBytesMin is the least that the queues divide of a disk. A message is written three times, and these writes fit
	// into the two default segments of the journal that lie between a low disk and a full disk.
	DiskBytesMin = 32 << 20
	// OverdraftBytes is what all full subscriptions of a host may store beyond their limits. It fits on a low disk.
	OverdraftBytes = DiskBytesMin
	// The allowance for windows is 1/searchParts of the limit, and at most the overdraft for draining.
	searchParts = 4
	// A partition above its share may keep fewSegments and fewBytes, which are more than its reloads bring.
	fewSegments, fewBytes = 3, 1 << 20
	// On an overdrawn host, turnsMax partitions of a slot may each reload turnBytes more than they had.
	turnsMax, turnBytes = 16, 256 << 10
	// Commands that wait to be applied may take 1/arrivalParts of the limit, but at least arrivalBytesMin and at most
	// arrivalBytesMax. One queue gets about half of that.
	arrivalParts, arrivalBytesMin, arrivalBytesMax = 4, 32 << 20, 256 << 20
	// A split brings up to splitBytesMax back into memory. That takes about a second, during which clients wait.
	splitBytesMax = 64 << 20
	// unwrittenBytesMax is how many bytes of segments may wait for the disk on a host with much memory.
	unwrittenBytesMax = 256 << 20
	// A queue that holds less than movedBytesMin takes messages from other queues.
	movedBytesMin = 1 << 20
	// A partition with up to smallMemory may migrate to any host that is not above its limit, and one with up to smallDisk
	// to any disk that is not full.
	smallMemory, smallDisk = 32 << 10, DiskBytesMin / 8
)

// Unlimited is more room than any disk has.
const Unlimited = math.MaxInt64 >> 8
