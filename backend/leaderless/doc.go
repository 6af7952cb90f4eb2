// Package leaderless implements queues without a leader: any host of a slot accepts sends, receives and deletes.
//
//	producer --send--> host A --operation--> host B      A responds when two hosts have the message on disk
//	                      \-----operation--> host C
//	consumer --receive--> host B --forward--> host A     the accepting host delivers a message, while it is alive
//	consumer --delete---> host C --operation--> A, B     C responds when A has applied it, and two hosts have it on disk
//
// A host numbers its operations, and begins a new sequence (a [Boot]) each time it starts. The boot and the number form
// the [Dot] that identifies a message. Hosts ship their operations to each other, and relay those that do not reach a
// third host directly. Operations of different boots are not ordered, and need not be: machine.go explains why all
// hosts converge.
//
// Only one host delivers a message: the first live one in a ring that begins at the host that accepted it (roster.go).
// If that host is silent for a second, the next one takes over. So a message has two consumers at a time only when a
// host is declared down, rejoins or leaves the slot.
//
// A host keeps its state in memory, and writes each operation to its journal (disk.go). A host that lags beyond the
// operations that its peers retain gets a snapshot from one of them, and merges it.
//
// An asynchronous queue (partition queue.Asynchronous) works the same way, but a write needs only one disk.
//
// Messages that were received too often go to a dead-letter queue, which has a leader (deadletter.go).
//
// [Member] is one host's replica of all such queues of a slot. Read operation.go and machine.go first, then roster.go,
// member.go, copies.go and exchange.go.
package leaderless
