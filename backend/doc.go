// Package backend sends commands to the slots in which queues live. A slot is a raft group on some of the backend
// hosts. The metadata service knows these hosts, and the slot of each partition of a queue.
//
// [Client.Do] sends a command to the leader of its slot and retries it across failovers. The command takes effect
// at most once. If it cannot be known whether it did, the error says so.
//
// Package backend/partitions is one level above: it reaches all partitions of a queue. Package backend/server is the
// server side, and only programs that run such a host import it.
//
// The pure state machine is in backend/queue; read its doc.go first.
package backend
