package queue

import "chasqui/node/msgpack"

// This file encodes the statistics of partitions (stats_list.go) for responses between hosts, in msgpack.

// An encoded PartitionStats has partitionStatsValues values. Three optional sections follow them, in this order.
// Each can be present only if those before it are.
const (
	partitionStatsValues = 16
	expiryValues         = 3 // missed, retention ms, expired ms
	ageValues            = 1 // retained from ms
	balanceValues        = 2 // outcomes and caps
)

// EncodeTo writes the statistics as an array:
//
//	queue, partition, account, name, partitions, fifo, visible, in flight, delayed, oldest sent ms, bytes,
//	groups in flight, last ms, task ms, task runs, counters, and then the optional sections
//
// An optional section is left out if it is empty.
func (s *PartitionStats) EncodeTo(w *msgpack.Writer) {
	// Decide from the last section to the first, because a section that is written forces all earlier ones to be written.
	withBalance := s.Outcomes != Outcomes{} || s.Caps != Caps{}
	withAge := withBalance || s.RetainedFromMs != 0
	withExpiry := withAge || s.RetentionMs > 0
	values := partitionStatsValues
	if withExpiry {
		values += expiryValues
	}
	if withAge {
		values += ageValues
	}
	if withBalance {
		values += balanceValues
	}

	w.ArrayLen(values)
	s.ID.encode(w) // two values
	w.String(s.Account)
	w.String(s.Name)
	w.Uint64(uint64(s.Partitions))
	w.Bool(s.FIFO)
	s.Stats.encode(w)
	w.Int64(int64(s.GroupsInFlight))
	w.Int64(s.LastMs)
	w.Int64(s.TaskMs)
	w.Bool(s.TaskRuns)
	s.Counters.encode(w)
	if withExpiry {
		w.Uint64(s.Missed)
		w.Int64(s.RetentionMs)
		w.Int64(s.ExpiredMs)
	}
	if withAge {
		w.Int64(s.RetainedFromMs)
	}
	if withBalance {
		w.Value(&s.Outcomes)
		w.Value(&s.Caps)
	}
}

// DecodeFrom reads what EncodeTo wrote.
func (s *PartitionStats) DecodeFrom(r *msgpack.Reader) {
	values := r.ArrayLen(partitionStatsValues + expiryValues + ageValues + balanceValues)
	if values != partitionStatsValues && values < partitionStatsValues+expiryValues {
		r.Fail("statistics of %d values", values)
	}
	s.ID = decodePartitionID(r)
	s.Account = r.String(NameBytesMax)
	s.Name = r.String(NameBytesMax)
	s.Partitions = r.Uint16()
	s.FIFO = r.Bool()
	s.Stats.decode(r)
	s.GroupsInFlight = int(r.Int64())
	s.LastMs = r.Int64()
	s.TaskMs = r.Int64()
	s.TaskRuns = r.Bool()
	s.Counters.decode(r)
	if values > partitionStatsValues {
		s.Missed = r.Uint64()
		s.RetentionMs = r.Int64()
		s.ExpiredMs = r.Int64()
	}
	if values > partitionStatsValues+expiryValues {
		s.RetainedFromMs = r.Int64()
	}
	if values > partitionStatsValues+expiryValues+ageValues {
		r.Value(&s.Outcomes)
		r.Value(&s.Caps)
	}
}

// Fields writes or reads the caps.
func (c *Caps) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Int64(&c.QueueBytes)
	f.Int64(&c.AccountBytes)
	f.Int64(&c.AccountStoredBytes)
}

// sumValues is the number of values in an encoded Sum.
const sumValues = 7

// EncodeTo writes queues, visible, in flight, delayed, oldest sent ms, bytes, counters.
func (s *Sum) EncodeTo(w *msgpack.Writer) {
	w.ArrayLen(sumValues)
	w.Int64(int64(s.Queues))
	s.Stats.encode(w)
	s.Counters.encode(w)
}

// DecodeFrom reads what EncodeTo wrote.
func (s *Sum) DecodeFrom(r *msgpack.Reader) {
	r.ArrayExactly(sumValues)
	s.Queues = int(r.Int64())
	s.Stats.decode(r)
	s.Counters.decode(r)
}

// encode writes five values, without an array around them.
func (s *Stats) encode(w *msgpack.Writer) {
	for _, value := range []int64{int64(s.Visible), int64(s.InFlight), int64(s.Delayed), s.OldestSentMs, s.Bytes} {
		w.Int64(value)
	}
}

func (s *Stats) decode(r *msgpack.Reader) {
	s.Visible = int(r.Int64())
	s.InFlight = int(r.Int64())
	s.Delayed = int(r.Int64())
	s.OldestSentMs = r.Int64()
	s.Bytes = r.Int64()
}
