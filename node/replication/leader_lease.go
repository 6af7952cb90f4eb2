package replication

import (
	"context"
	"time"

	"chasqui/node"
)

// A committed entry gives its leader a lease: a short time in which no other replica can be elected. Only a replica
// that has the entry can win an election, and it has received the entry after the leader proposed it. From then on it
// waits for a heartbeat timeout before it campaigns, also after a restart. So the lease counts from the proposal, and
// depends on the rate of the hosts' clocks, but not on their time.
//
// A handover makes a follower campaign at once, and its request may arrive late. So a leader that has sent such a
// request has no lease for the rest of its term.

// leaseDivisor makes a lease a fraction of the heartbeat timeout, as a margin for clocks that run at different rates.
const leaseDivisor = 5

// MayLease reports whether this replica leads, and is not giving its leadership away.
func (r *Replica) MayLease() bool {
	term, _, leads := r.leadership.current()
	return leads && r.handOvers.Load() == 0 && r.askedToCampaignIn.Load() != term
}

// HasLease reports whether no other replica can have been elected yet. proposedAt is a time before this replica
// submitted an operation that has succeeded.
func (r *Replica) HasLease(proposedAt time.Time) bool {
	isRecent := node.Since(r.groups.host.Clock, proposedAt) < r.cfg.HeartbeatTimeout/leaseDivisor
	return isRecent && !proposedAt.Before(r.leadership.electedAt()) && r.MayLease()
}

// endLeases waits until the state machine has finished what it does under a lease. MayLease must already be false.
func (r *Replica) endLeases(ctx context.Context) error {
	if r.cfg.BeforeHandOver == nil || !r.cfg.BeforeHandOver() {
		return nil
	}
	return r.ReadBarrier(ctx)
}
