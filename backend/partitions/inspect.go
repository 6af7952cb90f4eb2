package partitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"chasqui/backend/history"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// This file has the read-only requests of operators: statistics of queues, peeks at messages, message groups, and
// the history of a message. Each asks all relevant partitions or slots, and merges their responses.

// QueueStats has the statistics that lists and metrics show for a queue, summed over its partitions.
type QueueStats struct {
	ID uint64
	// Account and Name may be empty for a queue that an earlier release of chasqui has created. The queue's next command
	// sets them.
	Account, Name string
	FIFO          bool
	queue.Stats
	queue.Counters
	// GroupsInFlight is about how many message groups of a FIFO queue have messages in flight.
	GroupsInFlight int
	// LastMs is the time of the latest command.
	LastMs int64
	// TaskMs is when the newest message move task has started, or 0 if there is none. TaskRuns is true while it runs.
	TaskMs   int64
	TaskRuns bool
	// RetentionMs is the retention period, or 0 if it is not known. ExpiredMs is when a message last expired unread, or 0.
	RetentionMs, ExpiredMs int64
	// The retention of some dead letters counts from their original send. RetainedFromMs is the earliest such time, or 0.
	RetainedFromMs int64
	Outcomes       queue.Outcomes
	Caps           queue.Caps
}

// add adds the statistics of a partition. Some partitions of a queue may not know its name yet.
func (q *QueueStats) add(s *queue.PartitionStats) {
	q.ID = s.ID.Queue
	q.FIFO = s.FIFO
	if s.Name != "" {
		q.Account = s.Account
		q.Name = s.Name
		q.Caps = s.Caps
	}
	// expiresMs is the first expiry in any partition so far. It must be computed before the fields of q change below.
	expiresMs := earliest(expiryMs(q.OldestSentMs, q.RetainedFromMs, q.RetentionMs),
		expiryMs(s.OldestSentMs, s.RetainedFromMs, s.RetentionMs))
	q.Stats.Add(&s.Stats)
	q.Counters.Add(&s.Counters)
	q.Outcomes.Add(s.Outcomes)
	q.GroupsInFlight += s.GroupsInFlight
	q.LastMs = max(q.LastMs, s.LastMs)
	q.ExpiredMs = max(q.ExpiredMs, s.ExpiredMs)
	q.RetainedFromMs = earliest(q.RetainedFromMs, s.RetainedFromMs)
	if expiresMs == 0 {
		q.RetentionMs = max(q.RetentionMs, s.RetentionMs)
	} else {
		// The partitions may have different retention periods, but q has only one. Choose the period with which the oldest
		// message of q expires at expiresMs.
		q.RetentionMs = expiresMs - earliest(q.OldestSentMs, q.RetainedFromMs)
	}
	q.TaskMs = max(q.TaskMs, s.TaskMs)
	q.TaskRuns = q.TaskRuns || s.TaskRuns
}

// expiryMs returns when the first message expires, 0 if there is none or the retention is not known.
func expiryMs(oldestSentMs, retainedFromMs, retentionMs int64) int64 {
	if oldestSentMs == 0 || retentionMs == 0 {
		return 0
	}
	return earliest(oldestSentMs, retainedFromMs) + retentionMs
}

// earliest returns the earlier of two times. 0 stands for none.
func earliest(aMs, bMs int64) int64 {
	switch {
	case aMs == 0:
		return bMs
	case bMs == 0:
		return aMs
	}
	return min(aMs, bMs)
}

// Selection says which queues to list. With an empty Account and Prefix it selects all.
type Selection struct {
	Account string
	// Prefix selects queues by the beginning of their names. The internal queues of topics have names that begin with "~",
	// and are selected only by a prefix that begins with "~".
	Prefix string
	// Queues, if it is not empty, selects queues by ID. It has at most queue.PageMax elements.
	Queues []uint64
}

// AllQueues returns the statistics of the selected queues, ordered by ID. Queues whose name is unknown are always
// included. slots are the numbers of all slots. If a slot does not respond, AllQueues returns the results of the other
// slots together with the error.
func (c *Client) AllQueues(ctx context.Context, slots []uint16, selection Selection) ([]QueueStats, error) {
	query := queue.Query{Account: selection.Account, Prefix: selection.Prefix, Queues: selection.Queues,
		Max: queue.PageMax}
	found, _, err := c.list(ctx, slots, query)
	queues := sumByQueue(found)
	if len(selection.Queues) == 0 { // hide the internal queues of topics, unless they were asked for
		queues = slices.DeleteFunc(queues, func(q QueueStats) bool {
			return queue.IsHiddenFromPrefix(q.Name, selection.Prefix)
		})
	}
	slices.SortFunc(queues, func(a, b QueueStats) int { return cmp.Compare(a.ID, b.ID) })
	return queues, err
}

// OneQueue returns the statistics of one queue. They include its caps even if the queue was never used.
func (c *Client) OneQueue(ctx context.Context, record *catalog.Queue) (QueueStats, error) {
	found, err := c.AllQueues(ctx, slices.Compact(slices.Sorted(slices.Values(record.Slots))),
		Selection{Account: record.Account, Prefix: record.Name, Queues: []uint64{record.ID}})
	if err != nil || len(found) == 0 {
		return QueueStats{}, err
	}
	return found[0], nil
}

// TopQueues ranks the selected queues by a column, which must not be queue.ByID, and returns the highest-ranked ones.
// limit says how many, from 1 to queue.PageMax. total is the sum over all selected queues.
//
// Each slot sorts and sums its own partitions, so the responses stay small however many queues there are. slots and the
// error are as for AllQueues.
func (c *Client) TopQueues(ctx context.Context, slots []uint16, selection Selection, by queue.Column,
	limit int) (top []QueueStats, total queue.Sum, err error) {
	// A slot ranks partitions and not queues, and may have several partitions of each queue. So multiply the number of
	// wanted queues by the number of partitions that one queue may have in a slot.
	found, total, err := c.list(ctx, slots, queue.Query{
		Account: selection.Account, Prefix: selection.Prefix, Queues: selection.Queues, By: by,
		Max: min(queue.PageMax, limit*partitionsPerSlotMax(len(slots))),
	})
	// A slot returns only its top partitions, so some partitions of a queue may be missing from found. Such incomplete
	// queues are fetched again by ID, but only as many as the caller has asked for. The sort ensures that these are the
	// highest-ranked ones.
	slices.SortFunc(found, func(a, b queue.PartitionStats) int { return by.Compare(&a, &b) })
	complete, incomplete := splitByCompleteness(found, limit)
	if len(incomplete) > 0 && err == nil {
		found, _, err = c.list(ctx, slots, queue.Query{Queues: incomplete, Max: queue.PageMax})
		complete = append(complete, found...)
	}
	top = sumByQueue(complete)
	slices.SortFunc(top, func(a, b QueueStats) int { return by.Compare(a.asPartition(), b.asPartition()) })
	return top[:min(limit, len(top))], total, err
}

// splitByCompleteness returns the partitions of those queues that have all their partitions in found. It also returns
// the IDs of the first incompleteMax other queues.
func splitByCompleteness(found []queue.PartitionStats,
	incompleteMax int) (complete []queue.PartitionStats, incomplete []uint64) {
	counts := map[uint64]int{} // by queue ID: how many of its partitions were found
	for i := range found {
		counts[found[i].ID.Queue]++
	}
	complete = make([]queue.PartitionStats, 0, len(found))
	for i := range found {
		id := found[i].ID.Queue
		switch {
		case counts[id] >= int(found[i].Partitions):
			complete = append(complete, found[i])
		case counts[id] > 0 && len(incomplete) < incompleteMax:
			incomplete = append(incomplete, id)
			counts[id] = 0 // so that the queue's other partitions do not add it again
		}
	}
	return complete, incomplete
}

// partitionsPerSlotMax returns how many partitions of one queue a slot may have, given the number of slots in the
// cluster. Usually that is catalog.PartitionsPerSlot. A small cluster needs more to hold a queue of
// catalog.PartitionsMax partitions.
func partitionsPerSlotMax(slots int) int {
	ofLargestQueue := (catalog.PartitionsMax + slots - 1) / max(1, slots) // rounded up
	return max(catalog.PartitionsPerSlot, ofLargestQueue)
}

// asPartition returns the queue as if it had a single partition.
func (q *QueueStats) asPartition() *queue.PartitionStats {
	return &queue.PartitionStats{ID: queue.PartitionID{Queue: q.ID}, Account: q.Account, Name: q.Name, Stats: q.Stats,
		LastMs: q.LastMs}
}

// list queries all slots concurrently. If the query is ordered by ID, list fetches all its pages.
func (c *Client) list(ctx context.Context, slots []uint16, query queue.Query) (found []queue.PartitionStats,
	total queue.Sum, err error) {
	var mu sync.Mutex // guards found and total
	numbers := make([]int, len(slots))
	for i, slot := range slots {
		numbers[i] = int(slot)
	}
	err = c.fanOut(numbers, func(slot int) error {
		query := query // each slot pages with its own copy
		for {
			page, err := c.backend.List(ctx, uint16(slot), &query)
			if err != nil {
				return fmt.Errorf("list the queues of slot %d: %w", slot, err)
			}
			mu.Lock()
			found = append(found, page.Found...)
			total.Add(&page.Sum)
			mu.Unlock()
			if !page.More || query.By != queue.ByID {
				return nil
			}
			query.After = page.Found[len(page.Found)-1].ID
		}
	})
	return found, total, err
}

// sumByQueue adds up the partitions of each queue. The result is not sorted.
func sumByQueue(found []queue.PartitionStats) []QueueStats {
	queues := make([]QueueStats, 0, len(found))
	indexOf := make(map[uint64]int, len(found))
	for i := range found {
		at, ok := indexOf[found[i].ID.Queue]
		if !ok {
			at = len(queues)
			indexOf[found[i].ID.Queue] = at
			queues = append(queues, QueueStats{})
		}
		queues[at].add(&found[i])
	}
	return queues
}

// Group is a message group of a queue.
type Group struct {
	// Partition is the partition of the message that blocks the group, if there is one.
	Partition int
	queue.GroupStats
}

// Groups returns up to limit message groups of a queue that are blocked or busy (see queue.State.Groups). limit is 1 to
// queue.GroupsMax. spentMs is the time that consumers have spent on all messages.
func (c *Client) Groups(ctx context.Context, record *catalog.Queue,
	limit int) (found []Group, spentMs int64, err error) {
	var mu sync.Mutex // guards spentMs and groups
	groups := map[string]Group{}
	err = c.fanOut(allPartitions(record), func(partition int) error {
		var spent int64
		part, err := readAndFollow(ctx, c, record, partition,
			func(slot uint16, id queue.PartitionID) (part []queue.GroupStats, err error) {
				part, spent, err = c.backendOf(record).Groups(ctx, slot, id, queue.GroupsMax)
				return part, err
			})
		if err != nil {
			return fmt.Errorf("inspect the message groups of partition %d: %w", partition, err)
		}
		mu.Lock()
		defer mu.Unlock()
		spentMs += spent
		for _, g := range part {
			// A group of a standard queue can have messages in several partitions, so its numbers are added up.
			known := groups[g.Group]
			g.Waiting += known.Waiting
			g.InFlight += known.InFlight
			g.SpentMs += known.SpentMs
			g.Noisy = g.Noisy || known.Noisy
			groups[g.Group] = Group{partition, g}
		}
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	found = slices.AppendSeq(found, maps.Values(groups))
	slices.SortFunc(found, func(a, b Group) int { return queue.CompareGroups(a.GroupStats, b.GroupStats) })
	return found[:min(len(found), limit)], spentMs, nil
}

// HistoryReader reads the history of a message from the hosts of a slot. *backend.Client implements it.
type HistoryReader interface {
	History(ctx context.Context, slot uint16, partition queue.PartitionID, message [16]byte) ([]history.Event, error)
}

// History returns the events of the message with the given ID in one queue, as far as the hosts still have them. They
// may lack events until forgottenMs. If some partitions are unreachable, it may return both events and an error.
func History(ctx context.Context, hosts HistoryReader, record *catalog.Queue,
	message [16]byte) (all []history.Event, forgottenMs int64, err error) {
	for partition, slot := range record.Slots {
		events, partitionErr := hosts.History(ctx, slot, IDOf(record, partition), message)
		all = append(all, events...)
		err = errors.Join(err, partitionErr)
	}
	slices.SortStableFunc(all, func(a, b history.Event) int { return cmp.Compare(a.AtMs, b.AtMs) })
	all, forgottenMs = history.CutForgotten(all)
	if forgottenMs < max(record.CreatedMs, record.ImportedMs) {
		forgottenMs = 0
	}
	return all, forgottenMs, err
}
