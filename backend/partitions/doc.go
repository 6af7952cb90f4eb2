// Package partitions routes requests to the partitions of a queue: it chooses the partitions, keeps their settings up
// to date, and fans requests out to several concurrently. It is used by frontends, by administrative commands, and by
// slots that move messages to other queues.
//
// A queue's record in the catalog lists the slot of each partition. A caller may hold a stale record. So every command
// carries the settings version that its sender knows, and a partition with a different version rejects it. [Client]
// then updates the stale side and retries.
//
// A request may succeed on only some of the partitions. The error then wraps [ErrPartial], so that the caller does not
// assume that the request had no effect.
package partitions
