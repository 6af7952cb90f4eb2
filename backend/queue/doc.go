// Package queue is the pure state machine at the centre of chasqui. It implements the behaviour of a queue. Its main
// type is [State], the state of one slot: the queue partitions that are placed in the slot, and the client sessions
// that make retries safe.
//
// Only log entries change the state: [State.AdvanceTime] gets their time, and [State.ApplyCommand] takes a command
// and returns a result. This package uses no clock, lock, goroutine, disk, network or random number, and no result
// depends on the order of a Go map. So every replica that applies the same commands in the same order has the same
// state and returns the same results, as raft requires. It also means that plain function calls can test everything.
//
// A message is in one of three states. Two numbers determine which: the time from which it is visible, and its receive
// count.
//
//	           send                    receive
//	(nothing) ------> visible <------------------------> in flight ---> (deleted)
//	    |                ^        time passes, or the        |  delete
//	    | send with      |        timeout is set to 0        |
//	    | a delay        | time passes                       |
//	    +---------> delayed                                  |
//	                                                         v
//	retention, purge and drop remove a message in any state
//
// There are no timers. A command carries the leader's timestamp, and everything that was due in the partition by then
// happens before the command. Receiving is a write, because it sets a deadline and a count.
//
// # Terms
//
// A partition keeps its messages in partition.messages, by sequence number (seq), and has two indexes by time: ready
// for visible messages, and hidden for those that are delayed or in flight. Its clock is advancedMs, the time of its
// latest command. A [Handle] is the content of a receipt handle. A digest is a running hash with which replicas compare
// their states. To drop a partition is to delete it with its queue.
//
// The code also mentions these features. Sends and receives can be understood without their files.
//
//   - Spilling (spill.go): the newest part of a long backlog is spilled into segments, which are stored on the disk and
//     reloaded before consumers reach them. A message that is not spilled is resident.
//   - Moves (redrive.go, transfer.go): a move takes a message to another queue, usually the dead-letter queue. A move
//     task (task.go) is SQS's StartMessageMoveTask. A message that is marked for a move is not delivered any more.
//   - Fairness (fair.go): on a standard queue a message group is a tenant. A tenant that keeps consumers busy is noisy,
//     and is served last.
//   - Deferred messages (deferred.go): messages whose delay may exceed SQS's 15 minutes are kept apart until they are
//     due. A schedule (schedule.go) is a deferred message that recurs.
//   - Message logs (log.go): a message log is a queue that keeps its messages, like a Kafka topic. It is unrelated to
//     the raft log. Its readers, or consumer groups, are queues with an offset in it. A seek sets that offset.
//     An SNS FIFO topic keeps its messages in such a log until all its subscriptions have read them.
//   - External sources (fetch.go, sourcewait.go): a queue can import the messages of a queue in another system, while
//     its users switch to chasqui.
//   - Migration (migrate.go, import.go) takes a partition to another slot. A migrant is the copy in either slot, which
//     serves no client.
//   - Splits (grow.go): when a queue that deduplicates gets another partition, an existing partition is split.
//   - Backups (pausemoves.go, capture.go): a capture is the snapshot of a slot that a backup reads.
//   - Billing (counters.go, usage.go, bill.go): usage is counted for each hour and payer, which is the account that is
//     charged.
//
// The constants of package feature are the levels (protocol versions) from which a rule applies. Below its level the
// old rule stays, so that replicas of two versions agree.
//
// # Compile time
//
// Commands, results and other exported types must not have a method that takes a message or a partition, not even an
// unexported one. The compiler would follow it to the generic sets of a partition, and compile these again in each
// package that uses the type. Make it a method of the message instead. TestGenericCodeIsCompiledInFewPackages in
// cmd/chasqui checks this.
//
// # Reading order
//
// command.go and result.go (what goes in and out), kinds.go (the table of commands), state.go (Apply), session.go (why
// a retried command is not executed again), reject.go (when a partition rejects a command), partition.go (a partition,
// and how time affects it), tiers.go (where it keeps its messages), index.go (their order; package sorted has the data
// structure). Then the commands: configure.go, drop.go, delivery.go (delivery guarantees), send.go, receive.go (also
// deletes and visibility timeouts), dedup.go (retried sends and receives), group.go (the FIFO rule).
//
// reads.go has the read-only queries. snapshot.go and restore.go copy the state to another replica. The scripts in
// testdata show each rule at work.
package queue
