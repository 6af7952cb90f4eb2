package queue

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"chasqui/node/msgpack"
)

// Partitions count most billable requests themselves. But some requests cause no command in any partition: those that
// manage queues and topics, and empty receives. Frontends count these in memory, and send the counts to a slot with
// KindBill once a minute. As with any command, the sender's session makes a retry count only once. The slot sums the
// counts of an hour, and appends them to its usage log when the hour is over (billing_usage.go).

const (
	// BillMax is the largest number of counts in one command.
	BillMax = 1000
	// requestCountsMax bounds State.requestCounts. Above it, the counts go to the usage log before the hour is over.
	requestCountsMax = 20_000
)

// Bill is the payload of KindBill. It has the counts of the requests that clients have made at one frontend. The
// command addresses the slot, not a partition.
type Bill struct{ Counts []RequestCount }

// RequestCount is the number of requests for one API action, on one queue or topic, that one account pays for.
type RequestCount struct {
	// Account and Name identify the queue, or the internal queue of the topic. Name is empty if the requests concerned
	// neither.
	Account, Name string
	// Payer is the account that pays, or a role in the form "account/role" (RolePayer). It is OtherPayers for accounts
	// that are not counted separately. Action is the name of the API action.
	Payer, Action string
	Requests      uint64
}

// Fields implements msgpack.Record.
func (b *Bill) Fields(f *msgpack.Fields) { f.Records(&b.Counts, BillMax) }

// Fields implements msgpack.Record.
func (c *RequestCount) Fields(f *msgpack.Fields) {
	f.Begin(requestCountValues)
	f.String(&c.Account, NameBytesMax)
	f.String(&c.Name, NameBytesMax)
	f.String(&c.Payer, NameBytesMax)
	f.String(&c.Action, NameBytesMax)
	f.Uint64(&c.Requests)
}

// requestCountValues is the number of values in an encoded RequestCount. DecodeUsage recognises the record by it.
const requestCountValues = 5

// Compare orders counts by payer, queue and action. It ignores Requests.
func (c RequestCount) Compare(b RequestCount) int {
	return cmp.Or(cmp.Compare(c.Payer, b.Payer), cmp.Compare(c.Account, b.Account), cmp.Compare(c.Name, b.Name),
		cmp.Compare(c.Action, b.Action))
}

// hash returns a hash of all fields except Requests.
func (c RequestCount) hash() (sum uint64) {
	for _, text := range []string{c.Payer, c.Account, c.Name, c.Action} {
		sum = mix(sum, xxhash.Sum64String(text))
	}
	return sum
}

func (b *Bill) check() error {
	if slices.ContainsFunc(b.Counts, func(a RequestCount) bool { return a.Action == "" || a.Requests == 0 }) {
		return errors.New("a bill for no action or no request")
	}
	return nil
}

// bill handles KindBill: it adds the counts to those of the current hour.
func (s *State) bill(b *Bill) *Result {
	for _, count := range b.Counts {
		s.requestCounts[count.key()] += count.Requests
	}
	if len(s.requestCounts) > requestCountsMax {
		s.flushRequestCounts(s.nowMs / hourMs)
	}
	return &Result{}
}

// key returns the count's key in State.requestCounts: a copy without Requests.
func (c RequestCount) key() RequestCount {
	c.Requests = 0
	return c
}

// flushRequestCounts appends the counts to the usage log for the given hour, and resets them.
func (s *State) flushRequestCounts(hour int64) {
	for _, count := range sortedRequestCounts(s.requestCounts) {
		s.writeUsage(hour, func(w *msgpack.Writer) { w.Value(&count) })
	}
	s.requestCounts = map[RequestCount]uint64{} // a cleared map would keep its size
}

// sortedRequestCounts converts a map like State.requestCounts into a sorted list, with Requests filled in.
func sortedRequestCounts(counts map[RequestCount]uint64) []RequestCount {
	list := slices.SortedFunc(maps.Keys(counts), RequestCount.Compare)
	for i := range list {
		list[i].Requests = counts[list[i]]
	}
	return list
}
