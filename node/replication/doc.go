// Package replication keeps a deterministic state machine identical on several hosts. It wraps hashicorp/raft, and is
// used both for the backend's slots and for the metadata catalog.
//
// A [Groups] holds what all raft groups of one process share: the connections and the journal. [Groups.Start] starts
// this host's [Replica] of one group, and [Replica.Submit] submits an operation to it. Operations are batched into log
// entries (batch.go). An entry is stored in the journal, replicated, committed, and applied to the [StateMachine] of
// every host. The caller of Submit gets its operation's result. On a far network, entries overlap (pipeline.go).
//
// If an operation completes without an error, it is on the disks of a majority and applied on this host. ErrNotLeader,
// ErrOverloaded, ErrExpired and ErrClosed mean that it was certainly not proposed. Any other error is
// ErrUnknownOutcome: the operation may take effect later. Such an operation may be retried only if it has an id by
// which the state machine detects duplicates.
//
// A group is bootstrapped with its initial members. Membership can change while the group runs (change.go, members.go),
// and leadership can be transferred (handover.go). It moves by itself to a host with better links or a better disk
// (links.go, fitness.go).
//
// Replicas compare hashes of their states to detect divergence (digest.go).
//
// traps_test.go lists the known pitfalls of hashicorp/raft, how each is avoided, and the test for it.
package replication
