package catalog

import (
	"fmt"
	"slices"
	"strings"
)

// This file is disaster recovery for a cell (a group of backend hosts with its own Raft groups, the slots) whose
// machines are permanently lost. The queues of the cell are recreated in other cells, with their settings but without
// their messages.
//
// A log is a queue that keeps its messages, and a consumer group is a queue that reads a log from the same slots. SNS
// topics and subscriptions are stored as queues too.

// listedQueuesMax is how many queues a rejection lists by name.
const listedQueuesMax = 5

// recreateLostQueues recreates the queues of the lost cell cells[at] in other cells. cells must be a copy of the
// catalog's list of cells. On success, the catalog adopts that copy, and the result is "". Otherwise the result is the
// reason for rejecting the removal of the cell, and nothing has changed.
//
// The queues get new IDs. With the old IDs, an old receipt handle could delete a new message, and dead-letter queues
// could mistake new messages for duplicates.
//
// A queue that also has partitions in other cells cannot get a new ID, because those partitions still have messages
// under the old one. Such a queue blocks the removal.
func (c *Catalog) recreateLostQueues(cells []Cell, at int) (rejection string) {
	cell := &cells[at]
	isOutside := func(slot uint16) bool { return !cell.Has(slot) }
	var lost []*Queue
	var blockers []string
	for q := range c.queues.all() {
		if !slices.ContainsFunc(q.Slots, cell.Has) {
			continue
		}
		// A queue with a partition in another cell blocks the removal. A consumer group needs no check of its own, because it
		// has the same slots as its log. If these reach into another cell, the log blocks the removal, and deletionOrder
		// lists the group together with the log.
		if slices.ContainsFunc(q.Slots, isOutside) && !q.IsGroup() {
			for _, name := range c.deletionOrder(q) {
				blockers = append(blockers, q.Account+"/"+DisplayName(name))
			}
		} else {
			lost = append(lost, q)
		}
	}
	if len(blockers) > 0 {
		return fmt.Sprintf("%d queues also have partitions in other cells. Receive the messages that are left there, and "+
			"delete these queues: %s", len(blockers), strings.Join(blockers[:min(len(blockers), listedQueuesMax)], ", "))
	}

	cell.State = CellEvacuating // so that placeQueue chooses other cells
	c.cells = cells
	for _, m := range c.Migrations() {
		if cell.Has(m.From) || cell.Has(m.To) {
			c.abortMigration(m.QueueID)
		}
	}

	for _, q := range lost {
		if !q.IsGroup() {
			c.recreateQueue(q.Account, q.Name)
		}
	}
	// Consumer groups come last, because they need the new ID and slots of their log.
	for _, q := range lost {
		if q.IsGroup() {
			c.recreateQueue(q.Account, q.Name)
		}
	}
	return ""
}

// deletionOrder returns the names that an operator must delete, in order, to delete the queue q. The consumer groups of
// a log must be deleted before the log. Deleting a topic also deletes its subscriptions.
func (c *Catalog) deletionOrder(q *Queue) []string {
	if topic, _ := ParseTopicRecord(q.Name); topic != "" {
		return []string{q.Name}
	}
	return append(slices.Clone(c.consumerGroups[q.ID]), q.Name)
}

// recreateQueue gives a queue a new ID and new slots.
func (c *Catalog) recreateQueue(account, name string) {
	q, _ := c.Queue(account, name)
	next := *q
	c.updateCounts(q, -1) // takes the old record out of the slots' partition counts

	// A standard topic keeps its ID: it stores no messages, and the IDs of its subscriptions are derived from its ID.
	topic, subscription := ParseTopicRecord(name)
	isStandardTopic := topic != "" && subscription == "" && !q.IsLog() // a FIFO topic is a log
	if !isStandardTopic {
		c.lastQueueID++
		next.ID = c.lastQueueID
	}

	// The new queue starts with as many partitions as the old one had in the end. It has no history of added (Grown) or
	// migrated (PlacementVersion) partitions.
	next.Attributes.Partitions = len(q.Slots)
	next.Grown = nil
	next.PlacementVersion = 0
	if q.IsLog() {
		next.LogID = next.ID
	}
	if q.IsGroup() {
		log, _ := c.Queue(account, q.Attributes.Log)
		next.LogID = log.ID
		next.Slots = log.Slots
	} else {
		next.Slots = c.placeQueue(len(q.Slots))
	}

	next.Version = c.nextVersion()
	c.putQueue(&next)
	c.updateCounts(&next, 1)
	c.bumpTopicVersion(&next) // if the record is a subscription, cached records of its topic become stale
}
