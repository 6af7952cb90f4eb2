package placement

import "fmt"

// SlotLoad is how busy a slot is.
type SlotLoad struct {
	Slot uint16
	// Rate is how many requests a second it has. Hot has the busiest of its partitions, the busiest first.
	Rate float64
	Hot  []PartitionLoad
	// Closed slots get no more partitions; see catalog.SlotsForPartitions.
	Closed bool
}

// PartitionLoad is how busy a partition is.
type PartitionLoad struct {
	Account, Name string
	Partition     uint16
	Rate          float64
	// Stays is true if the partition cannot migrate now, and Grows if its queue, which has so many Partitions, can get
	// another one.
	Stays, Grows bool
	Partitions   int
}

const (
	// hotRate is how many requests a second a slot must have before anything is done for it. A slot can do several times
	// as much.
	hotRate = 1000
	// hotRatio is how many times the average it must have.
	hotRatio = 1.5
	// reliefRatio is how much of its load the slot may have afterwards, and so may the one that takes some.
	reliefRatio = 0.8
	// keyRatio is how many times the average of its queue a partition may have. If it has more, one message group does
	// that, and no split divides it.
	keyRatio = 3
)

// Rebalance is what makes a busy slot less busy.
type Rebalance struct {
	PartitionLoad
	From, To uint16
	// Grow gives the queue another partition. Otherwise the partition goes from one slot to the other.
	Grow   bool
	Reason string
}

// Hottest returns the slot that has much more to do than the average, or false if there is none.
func Hottest(slots []SlotLoad) (hot *SlotLoad, ok bool) {
	sum := 0.0
	for i := range slots {
		if sum += slots[i].Rate; hot == nil || slots[i].Rate > hot.Rate {
			hot = &slots[i]
		}
	}
	return hot, len(slots) > 1 && hot.Rate >= hotRate && hot.Rate*float64(len(slots)) >= hotRatio*sum
}

// PlanRebalance returns what to do for the hottest slot. The busiest partition that fits goes to the slot with the
// least to do. If one partition is too busy for that, its queue gets another one.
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
