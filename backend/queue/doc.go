// Package queue is the pure state machine at the centre of chasqui. It decides what a queue does. Its main type is
// [State], the state of one slot: the partitions of queues that are placed in the slot, and the sessions that make
// retries harmless.
//
// All writes go through [State.Apply], which takes commands and a time and returns results. This package uses no
// clock, lock, goroutine, disk, network or random number, and no result depends on the order of a Go map. So every
// replica that applies the same commands in the same order has the same state and gives the same answers, as raft
// requires. It also means that plain function calls can test everything here.
//
// A message is in one of three states. Two numbers determine which: the time from which it is visible, and how often
// it has been received.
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
// Nothing here waits for a timeout. A command carries the time that its leader stamped on it, and everything that was
// due in the partition by then happens before the command. Receiving is a write, because it sets a deadline and a
// count.
//
// Reading order: command.go and result.go (what goes in and out), kinds.go (the table of commands), state.go (Apply),
// session.go (why a retried command is answered and not executed again), reject.go (when a partition executes no
// command), partition.go (a partition, and what time does to it), tiers.go (where it has its messages), index.go (in
// which order they come; package sorted has the data structure). Then there are files for the commands: configure.go,
// drop.go, delivery.go (how often a queue delivers), send.go, receive.go (also deletes and visibility timeouts),
// dedup.go (what repeated sends and receives get), group.go (the FIFO rule), fair.go (how message groups change the
// order of a standard queue). spill.go keeps a long backlog in little memory.
//
// migrate.go and import.go let a partition go to another slot, and grow.go gives a queue more partitions.
//
// redrive.go and transfer.go move messages between queues, and task.go does so when a user asks for it. pausemoves.go
// and capture.go are for backups. reads.go answers questions between commands. snapshot.go and restore.go carry the
// state to another replica. The scripts in testdata show each rule at work.
package queue
