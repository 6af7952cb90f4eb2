// Package backend is the client of the backend hosts. It sends commands to slots. A slot is a Raft group on some of the
// backend hosts, and stores partitions of many queues. The metadata service knows the hosts of each slot, and the slot
// of each partition.
//
// [Client.Do] sends a command to the leader of its slot, and retries it across failovers. The command takes effect at
// most once. If its outcome is unknown, the error says so.
//
// Terms:
//   - A partition holds a part of the messages of one queue, and is in exactly one slot.
//   - The catalog is the metadata service's table of queues. The topology is its list of the hosts of each slot.
//   - A frontend is a server of the SQS API, and the main user of this package.
//   - A leaderless queue is replicated without Raft, so any host of its slot serves it.
//   - A cap is an operator's limit on the stored bytes of a queue or an account.
//
// Most requests and responses have a method Fields, which both encodes and decodes them (package node/msgpack). In it,
// f.Begin(n, ...) begins a record of n fields. Each further argument says whether an optional last field is written,
// and Begin returns how many of these are present. f.Cut is a string that is truncated to a limit, f.Coded is a value
// with its own encoding, and msgpack.Fields.Rest is a list that extends to the end of the body.
//
// Read client.go first, then wire.go (the formats), reads.go (long polls and counts) and monitor.go (the failure
// detector). The other files have the calls of further features: leaderless queues (leaderless.go,
// leaderless_zone.go), topics (admission.go), backups (backup.go, captures.go), balancing (membership.go,
// migration.go), resource limits (shortage.go), and operators' tools (inspect.go, activity.go, consumers.go, bill.go,
// lost.go, probe.go). method.go has their shared code.
//
// Package backend/partitions is one layer above, and reaches all partitions of a queue. Package backend/server is the
// server side, and backend/queue is the state machine that executes the commands.
package backend
