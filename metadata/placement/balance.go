package placement

import "fmt"

// SlotLoad is the request rate of a slot.
type SlotLoad struct {
	Slot uint16
	// Rate is in requests per second. Hot lists the busiest partitions, in descending order.
	Rate float64
	Hot  []PartitionLoad
	// Closed slots get no more partitions; see catalog.SlotsForPartitions.
	Closed bool
}

// PartitionLoad is the request rate of a partition.
type PartitionLoad struct {
	Account, Name string
	Partition     uint16
	Rate          float64
	// Stays is true if the partition cannot migrate now. Grows is true if its queue can get another partition.
	// Partitions is the queue's current number of partitions.
	Stays, Grows bool
	Partitions   int
}

const (
	// hotRate is the minimum rate, in requests per second, at which a slot is rebalanced. A slot can handle several
	// times as much.
	hotRate = 1000
	// hotRatio is the minimum ratio of a hot slot's rate to the average.
	hotRatio = 1.5
	// reliefRatio bounds the rates of both slots after a migration, as a fraction of the hot slot's rate before.
	reliefRatio = 0.8
	// keyRatio detects a hot key. A partition with this many times its queue's average rate is dominated by one message
	// group, which a split cannot divide.
	keyRatio = 3
)

// Rebalance is a migration or split that relieves a hot slot.
type Rebalance struct {
	PartitionLoad
	From, To uint16
	// Grow gives the queue another partition. Otherwise the partition goes from one slot to the other.
	Grow   bool
	Reason string
}

// Hottest returns the busiest slot. ok is true if its rate reaches hotRate and hotRatio times the average.
func Hottest(slots []SlotLoad) (hot *SlotLoad, ok bool) {
	sum := 0.0
	for i := range slots {
		if sum += slots[i].Rate; hot == nil || slots[i].Rate > hot.Rate {
			hot = &slots[i]
		}
	}
	return hot, len(slots) > 1 && hot.Rate >= hotRate && hot.Rate*float64(len(slots)) >= hotRatio*sum
}

// PlanRebalance returns what to do for the hottest slot. The busiest partition that fits migrates to the least loaded
// slot. If one partition is too busy for that, its queue gets another one.
func PlanRebalance(slots []SlotLoad) (r Rebalance, ok bool) {
	hot, ok := Hottest(slots)
	if !ok {
		return r, false
	}
	cool, sum := hot, 0.0
	for i := range slots {
		if sum += slots[i].Rate; slots[i].Rate < cool.Rate && !slots[i].Closed {
			cool = &slots[i]
		}
	}
	r = Rebalance{From: hot.Slot, To: cool.Slot,
		Reason: fmt.Sprintf("slot %d has %.0f requests a second, and the average is %.0f", hot.Slot, hot.Rate,
			sum/float64(len(slots)))}
	for _, p := range hot.Hot {
		if !p.Stays && max(hot.Rate-p.Rate, cool.Rate+p.Rate) <= reliefRatio*hot.Rate {
			r.PartitionLoad = p
			return r, true
		}
	}
	for _, p := range hot.Hot {
		if p.Grows && p.Rate >= hot.Rate/2 && p.Rate*float64(p.Partitions) < keyRatio*queueRate(slots, &p) {
			r.PartitionLoad, r.Grow = p, true
			return r, true
		}
	}
	return r, false
}

// queueRate returns how many requests a second the queue of a partition has.
func queueRate(slots []SlotLoad, of *PartitionLoad) (rate float64) {
	for i := range slots {
		for _, p := range slots[i].Hot {
			if p.Account == of.Account && p.Name == of.Name {
				rate += p.Rate
			}
		}
	}
	return rate
}
