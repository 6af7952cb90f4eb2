package budget

import (
	"time"

	"chasqui/backend/queue"
)

// The deleted messages that queues keep must never get a send rejected. So they count as free space in the pools
// (policy.go), and a host has the oldest of them erased before its disk is low on space:
//
//	                    0 %                              75 %        85 %     95 %   100 %
//	capacity            |---------------------------------|-----------|--------|------|-- disk is low --|
//	kept messages                                         are erased
//	during a replay                                                   it waits  are erased
//
// The capacity is the space that a disk has for messages: what they take now, and the headroom. A replay writes copies
// of its messages before the space of the originals is free. It therefore raises the threshold, and waits below it.
//
// Erasing removes messages from all replicas, so one host's accident must not cause it. A host therefore names two
// demands. The recent one is for the capacity that it has now. The lasting one is for the largest capacity of the last
// ten minutes, and so ignores a file that has just filled the disk. Leaders always obey a lasting demand, and a recent
// one only as far as a quorum needs it (backend/server/kept.go).

const (
	// The thresholds of the diagram, in percent of the capacity.
	keptPercent, replayPercent, keptInReplayPercent = 75, 85, 95
	// replayProtection is how long after its latest batch a replay counts as running. That leaves time to repeat one
	// that has stopped.
	replayProtection = 5 * time.Minute
	// recoveryTime is how long a disk that has lost capacity gets to recover it.
	recoveryTime = 10 * time.Minute
	// settleTime is how long a loss of capacity is ignored altogether. It covers the time between the removal of a file
	// and the next measurement of the disk, and the time that the journal needs to release its space.
	settleTime = 5 * time.Second
	// Kept messages may always take 1/keptDiskParts of the headroom, and 1/keptMemoryParts of the memory limit. They are
	// then not the cause of a shortage, and erasing them would not end it. For the same reason, they may take
	// 1/keptMarginParts of the margin between a low and a full disk, up to DiskBytesMin.
	keptDiskParts, keptMemoryParts, keptMarginParts = 16, 50, 4
	// Obsolete segments are removed early whenever the headroom has shrunk by 1/sweepParts.
	sweepParts = 8
)

// KeptDemand is what a host needs from the kept messages of its slots.
type KeptDemand struct {
	// Erase is how much of them must be erased.
	Erase queue.KeptSize
	// PauseReplays is true if the disk has no space for the copies that a replay writes.
	PauseReplays bool
}

// KeptDecision is the result of KeptPolicy.Decide.
type KeptDecision struct {
	Recent, Lasting KeptDemand
	// Sweep is true if the host should free the disk space of obsolete segments now.
	Sweep bool
}

// KeptPolicy decides when a host needs the space of kept messages. It remembers the recent capacities of the disk. The
// zero value is ready to use. It is not safe for concurrent use.
type KeptPolicy struct {
	recent, lasting slidingMax
	// hasSeenKept is true once the replicas have reported enough kept messages to erase some.
	hasSeenKept bool
	// headroomPeak is the largest headroom since the latest early sweep.
	headroomPeak int64
}

// Decide must be called periodically, with the host's current plan. It calls measure only if space is short. That
// function returns the memory of the kept messages, and how long ago some were last replayed.
func (k *KeptPolicy) Decide(p *Plan, now time.Time,
	measure func() (memory int64, sinceReplay time.Duration)) (decision KeptDecision) {
	f := &p.facts
	recent, lasting := k.capacities(f, now)
	decision.Sweep = k.shouldSweep(p)
	decision.Recent.PauseReplays = p.PausesReplays()
	decision.Lasting.PauseReplays = f.keptAbove(replayPercent, lasting) > 0

	// Segments that wait for a slow or full disk are no reason to erase anything.
	excessMemory := f.Used - f.Unwritten - f.Limit/100*draining.percent
	memoryIsShort := f.Limit != 0 && excessMemory > 0
	if !memoryIsShort && f.keptAbove(keptPercent, recent) == 0 {
		return decision
	}
	memory, sinceReplay := measure()
	percent := int64(keptPercent)
	if sinceReplay < replayProtection {
		percent = keptInReplayPercent
	}
	decision.Recent.Erase.Disk = f.keptAbove(percent, recent)
	decision.Lasting.Erase.Disk = f.keptAbove(percent, lasting)
	if memoryIsShort { // one host without memory rejects the sends of all, so this cannot wait
		decision.Lasting.Erase.Memory = max(0, min(excessMemory, memory-f.Limit/keptMemoryParts))
	}
	return decision
}

// capacities records the disk's capacity, and returns the values for the recent and for the lasting demand.
func (k *KeptPolicy) capacities(f *Facts, now time.Time) (recent, lasting int64) {
	if f.Headroom >= Unlimited { // the disk has not been measured yet
		return Unlimited, Unlimited
	}
	// Erased messages count as free space before their files are gone. Otherwise more would be erased meanwhile.
	recent = k.recent.add(now, settleTime, f.capacity()+f.Unswept)
	if !k.hasSeenKept && f.Kept > f.keptMin() {
		k.hasSeenKept = true
		if f.keptAbove(keptPercent, recent) > 0 { // the capacity may have been larger before the host started
			k.lasting.add(now, recoveryTime, Unlimited)
		}
	}
	return recent, max(recent, k.lasting.add(now, recoveryTime, f.capacity()))
}

// shouldSweep reports whether the periodic sweep would come too late. Kept messages leave only a part of the disk for
// the obsolete segments that accumulate in between.
func (k *KeptPolicy) shouldSweep(p *Plan) bool {
	f := &p.facts
	k.headroomPeak = max(k.headroomPeak, f.Headroom)
	hasShrunk := f.Headroom < k.headroomPeak-k.headroomPeak/sweepParts
	isNearlyFull := f.Stored+f.Kept > f.capacity()/100*replayPercent
	sweep := (hasShrunk && f.Kept > f.keptMin()) || (isNearlyFull && f.Unswept > f.keptMin())
	if sweep {
		k.headroomPeak = f.Headroom
	}
	return sweep
}

// PausesReplays reports whether the host's disk has no space for the copies that a replay writes.
func (p *Plan) PausesReplays() bool { return p.facts.keptAbove(replayPercent, p.facts.capacity()) > 0 }

func (f *Facts) capacity() int64 { return f.Stored + f.Kept + min(f.Headroom, Unlimited) }

// keptMin returns how many bytes of kept messages are never erased for disk space.
func (f *Facts) keptMin() int64 {
	return max(f.Headroom/keptDiskParts, min(f.Margin/keptMarginParts, DiskBytesMin))
}

// keptAbove returns how many bytes of kept messages must be erased, so that all messages take at most the given
// percentage of a capacity.
func (f *Facts) keptAbove(percent, capacity int64) int64 {
	excess := f.Stored + f.Kept - capacity/100*percent
	return max(0, min(excess, f.Kept-f.keptMin()))
}

// slidingMax finds the largest value of a recent time span. It holds at most the values of that span.
type slidingMax struct {
	// candidates are the values that are larger than all later ones, the oldest first.
	candidates []timedValue
}

type timedValue struct {
	at    time.Time
	value int64
}

// add records a value, and returns the largest one of the span that ends now.
func (m *slidingMax) add(now time.Time, span time.Duration, value int64) int64 {
	for len(m.candidates) > 0 && m.candidates[len(m.candidates)-1].value <= value {
		m.candidates = m.candidates[:len(m.candidates)-1]
	}
	m.candidates = append(m.candidates, timedValue{at: now, value: value})
	for now.Sub(m.candidates[0].at) > span {
		m.candidates = m.candidates[1:]
	}
	return m.candidates[0].value
}
