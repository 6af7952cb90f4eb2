package backend

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"chasqui/backend/queue"
	"chasqui/node/rpc"
)

// Probes ask about a partition that does not exist. Every release answers them at once, and without a log entry.

// replicaAt names the replica of a slot on one host.
type replicaAt struct {
	slot    uint16
	address string
}

// ReachesLeader reports whether the leader of some slot answers before ctx's deadline. It makes no call if a leader has
// executed a command since the last time, so a busy leader does not seem absent. Otherwise it asks only the leader that
// answered last. After a failure, the next call asks all hosts of the slots.
func (c *Client) ReachesLeader(ctx context.Context, slots []uint16) bool {
	if c.executed.Swap(false) {
		return true
	}
	candidates := map[string][]uint16{}
	if last := c.probed.Load(); last != nil {
		candidates[last.address] = []uint16{last.slot}
	} else {
		candidates = c.slotsByHost(slots)
	}
	found := c.probe(ctx, candidates, MethodWait, func(slot uint16) []byte {
		return WaitRequest{Slot: slot, Max: 1}.encode()
	})
	c.probed.Store(found)
	return found != nil
}

// ReachesLeaderless reports whether some host of the slots serves queues without a leader. ctx must have a deadline.
func (c *Client) ReachesLeaderless(ctx context.Context, slots []uint16) bool {
	return c.probe(ctx, c.slotsByHost(slots), MethodStats, func(slot uint16) []byte {
		return encodeStatsRequest(slot, queue.PartitionID{Partition: queue.Leaderless})
	}) != nil
}

// slotsByHost returns the slots of each address. They begin at a random slot, because a far host may have more slots
// than one probe has time for.
func (c *Client) slotsByHost(slots []uint16) map[string][]uint16 {
	byHost, first := map[string][]uint16{}, int(uint16(c.host.Random.Uint64()))
	for i := range slots {
		slot := slots[(first+i)%len(slots)]
		for _, address := range c.topology.SlotMembers(slot) {
			byHost[address] = append(byHost[address], slot)
		}
	}
	return byHost
}

// probe asks all hosts concurrently, each about one slot at a time. It returns a replica that has answered, or nil.
func (c *Client) probe(
	ctx context.Context, candidates map[string][]uint16, method rpc.Method, request func(slot uint16) []byte,
) *replicaAt {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var found atomic.Pointer[replicaAt]
	addresses := slices.Sorted(maps.Keys(candidates))
	c.host.Tasks.Each("probe a backend host", len(addresses), func(i int) {
		for _, slot := range candidates[addresses[i]] {
			_, err := c.rpc.Call(ctx, addresses[i], method, request(slot))
			if err == nil {
				found.Store(&replicaAt{slot, addresses[i]})
				cancel()
			}
			if refusal := (*rpc.RemoteError)(nil); !errors.As(err, &refusal) {
				return
			}
		}
	})
	return found.Load()
}
