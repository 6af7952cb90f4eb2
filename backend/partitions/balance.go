package partitions

// Balance accounts for all messages of a queue: how they came in, and where they went. Its JSON form is the queue
// attribute ChasquiBalance.
//
// Invariant: Accepted + MovedIn + OtherIn equals the sum of the fields from Deduplicated to Waiting.
type Balance struct {
	// Refused counts the messages of rejected sends. They never entered the queue. Frontends report the count
	// every backend.ConsumersInterval, and forget it when they restart, or a day after the last rejection.
	Refused uint64 `json:"refused"`

	// Accepted counts the messages of successful sends, including duplicates.
	Accepted uint64 `json:"accepted"`
	MovedIn  uint64 `json:"moved_in"`
	// OtherIn and OtherOut make the two sides equal. At least one of the two is 0. They stand for the messages that no
	// counter covers:
	//   - Recurring messages that a schedule has sent.
	//   - Messages that a consumer group loads from its log.
	//   - Messages that were moved or purged by a release below level 11.
	//   - Messages that were purged from a leaderless queue.
	OtherIn uint64 `json:"other_in"`

	Deduplicated uint64 `json:"deduplicated"`
	Deleted      uint64 `json:"deleted"` // includes the dead letters of a leaderless queue
	Dead         uint64 `json:"dead"`
	Expired      uint64 `json:"expired"`
	Purged       uint64 `json:"purged"`
	MovedOut     uint64 `json:"moved_out"`
	OtherOut     uint64 `json:"other_out"`
	// Waiting counts the stored messages in all states.
	Waiting uint64 `json:"waiting"`
}

// Balance returns the balance of the queue. The caller supplies the number of rejected messages, because only frontends
// count those.
func (q *QueueStats) Balance(refused uint64) Balance {
	o := &q.Outcomes
	deleted := q.Deleted + o.Taken    // Taken: removed by the receive itself, on an at-most-once queue
	expired := q.Missed + o.Abandoned // Missed: expired before any receive; Abandoned: expired after a receive
	b := Balance{
		Refused: refused, Accepted: q.Sent + q.Deduplicated, MovedIn: o.MovedIn, Deduplicated: q.Deduplicated,
		Deleted: deleted, Dead: o.Dead, Expired: expired, Purged: o.Purged,
		MovedOut: o.MovedOut, Waiting: uint64(q.Visible + q.InFlight + q.Delayed),
	}
	in := b.Accepted + b.MovedIn
	out := b.Deduplicated + b.Deleted + b.Dead + b.Expired + b.Purged + b.MovedOut + b.Waiting
	if out > in {
		b.OtherIn = out - in
	} else {
		b.OtherOut = in - out
	}
	return b
}
