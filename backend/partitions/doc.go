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
//
// Terms:
//   - A slot is a Raft group that stores partitions of many queues. The catalog is the metadata service's table of
//     queues, and a record (catalog.Queue) is its entry for one queue. record.Slots has one element for each partition.
//   - A partition can migrate to another slot. A busy queue can also grow by further partitions. If the queue chooses
//     partitions by a hash, each new one is split from an existing one, and takes over some of its messages.
//   - A message moves when it goes to another queue, as a dead letter or by a redrive.
//   - A leaderless queue is replicated without Raft, and has a single partition.
//   - A log is a queue that keeps its messages, and a consumer group is a queue that reads a log.
//   - A queue's source is a remote SQS queue whose messages it imports.
//
// Read client.go first, then the path of a message: messages.go (send), receive.go and handles.go (delete, change of
// visibility). fanout.go runs a request on several partitions, follow.go finds a partition that has migrated, and
// settings.go and queue.go configure and delete queues. transfer.go, tasks.go, fetch.go and migrator.go move messages
// between queues and slots. The other files serve operators: scan.go, inspect.go, lost.go, timeline.go,
// balance.go, consumers.go, deliveries.go, and concerns.go with trend.go and late.go.
package partitions
