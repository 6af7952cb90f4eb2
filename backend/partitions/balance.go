package partitions

// Balance says where the messages of a queue went. Its JSON form is the attribute ChasquiBalance.
//
// Invariant: Accepted + MovedIn + OtherIn is the sum of the fields after them.
type Balance struct {
	Refused uint64 `json:"refused"`

	// Accepted counts the messages of successful sends, also duplicates.
	Accepted uint64 `json:"accepted"`
	MovedIn  uint64 `json:"moved_in"`
	// OtherIn and OtherOut are what no counter explains, such as the messages of schedules. One of them is 0.
	OtherIn uint64 `json:"other_in"`

	Deduplicated uint64 `json:"deduplicated"`
	Deleted      uint64 `json:"deleted"`
	Dead         uint64 `json:"dead"`
	Expired      uint64 `json:"expired"`
	Purged       uint64 `json:"purged"`
	MovedOut     uint64 `json:"moved_out"`
	OtherOut     uint64 `json:"other_out"`
	// Waiting counts the stored messages in all states.
	Waiting uint64 `json:"waiting"`
}

// Balance returns the balance of the queue. Only frontends know how many messages were refused.
func (q *QueueStats) Balance(refused uint64) Balance {
	o := &q.Outcomes
	b := Balance{
		Refused: refused, Accepted: q.Sent + q.Deduplicated, MovedIn: o.MovedIn, Deduplicated: q.Deduplicated,
		Deleted: q.Deleted + o.Taken, Dead: o.Dead, Expired: q.Missed + o.Abandoned, Purged: o.Purged,
		MovedOut: o.MovedOut, Waiting: uint64(q.Visible + q.InFlight + q.Delayed),
	}
	in, out := b.Accepted+b.MovedIn, b.Deduplicated+b.Deleted+b.Dead+b.Expired+b.Purged+b.MovedOut+b.Waiting
	b.OtherIn, b.OtherOut = max(in, out)-in, max(in, out)-out
	return b
}
