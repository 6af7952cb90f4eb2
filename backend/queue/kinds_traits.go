package queue

// This file defines the columns of the table in kinds.go that other packages read.

// Senders says from which peers a backend host accepts a kind of command.
type Senders uint8

// The senders. The zero value accepts no peer.
const (
	OwnLeader Senders = iota // only the slot's own leader proposes it
	Clients                  // all but backend hosts, which must not act as clients
	Frontends
	Backends
	Operators
	Anyone // also backend hosts, which need it to move dead letters
)

// Traits is a set of facts about all commands of a kind.
type Traits uint16

// Each of these traits lifts a precaution, so a kind that lacks one by mistake is still safe.
const (
	// KeepsReservation means that it takes no visible message from its partition's memory, except by retention. Deletes
	// and visibility changes do not, unless their handles name reserved messages. Other kinds end a reservation.
	KeepsReservation Traits = 1 << iota
	// RemovesNoMessages means that a recovery, which cannot execute the commands after a lost part of the Raft log, may
	// ignore it. After other kinds, the recovery marks the partition's messages as uncertain.
	RemovesNoMessages
	// AddsNoMessages exempts it from the budgets of memory and disk space.
	AddsNoMessages
	// ignoresBackups means that it carries no message between slots. Other kinds are paused during a backup.
	ignoresBackups

	// The remaining traits describe the SQS actions on messages.

	// RateLimited means that it counts against the queue's limit of requests per second.
	RateLimited
	// UsesAttributes means that its sender builds it from the queue's attributes, and must start again if they change.
	UsesAttributes
	// Acknowledges means that it ends a delivery. A frontend does not let other commands starve it.
	Acknowledges
	// Forwardable means that a host of a leaderless queue may pass it on to another one.
	Forwardable
	// StartsMoves means that it may mark messages for a move, so that the leader must look for moves at once.
	StartsMoves
)

// Has reports whether the kind has a trait.
//
// Neither it nor Senders may be inlined. The table would lead the compiler to the sets of a partition; see doc.go.
//
//go:noinline
func (k Kind) Has(trait Traits) bool { return kinds[k.row()].traits&trait == trait }

// Senders returns who may send the kind.
//
//go:noinline
func (k Kind) Senders() Senders { return kinds[k.row()].senders }

// row returns the index of the kind in the table.
func (k Kind) row() int {
	if !k.known() {
		return 0
	}
	return int(k)
}
