package queue

import (
	"fmt"
	"math"

	"chasqui/node/msgpack"
)

// This file encodes the statistics of partitions (stats_list.go) for responses between hosts, in msgpack.

// The number of optional values in an encoded PartitionStats, if it ends after the named section.
const (
	throughExpiry  = 3
	throughAge     = 4
	throughBalance = 6
)

// Fields implements msgpack.Record.
func (s *PartitionStats) Fields(f *msgpack.Fields) {
	hasExpiry := s.RetentionMs > 0
	hasBalance := s.Outcomes != Outcomes{} || s.Caps != Caps{}
	optional := f.Begin(16, hasExpiry, hasExpiry, hasExpiry, s.RetainedFromMs != 0, hasBalance, hasBalance)
	if optional != 0 && optional != throughExpiry && optional != throughAge && optional != throughBalance {
		f.Fail(fmt.Errorf("statistics with %d optional values", optional))
	}
	s.ID.fields(f)
	f.String(&s.Account, NameBytesMax)
	f.String(&s.Name, NameBytesMax)
	f.Number(&s.Partitions, math.MaxUint16)
	f.Bool(&s.FIFO)
	s.Stats.fields(f)
	f.Int(&s.GroupsInFlight)
	f.Int64(&s.LastMs)
	f.Int64(&s.TaskMs)
	f.Bool(&s.TaskRuns)
	f.Record(&s.Counters)
	if optional >= throughExpiry {
		f.Uint64(&s.Missed)
		f.Int64(&s.RetentionMs)
		f.Int64(&s.ExpiredMs)
	}
	if optional >= throughAge {
		f.Int64(&s.RetainedFromMs)
	}
	if optional >= throughBalance {
		f.Record(&s.Outcomes)
		f.Record(&s.Caps)
	}
}

// Fields writes or reads the caps.
func (c *Caps) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.Int64(&c.QueueBytes)
	f.Int64(&c.AccountBytes)
	f.Int64(&c.AccountStoredBytes)
}

// Fields implements msgpack.Record.
func (s *Sum) Fields(f *msgpack.Fields) {
	f.Begin(7)
	f.Int(&s.Queues)
	s.Stats.fields(f)
	f.Record(&s.Counters)
}

// fields writes or reads five values, without an array around them.
func (s *Stats) fields(f *msgpack.Fields) {
	f.Int(&s.Visible)
	f.Int(&s.InFlight)
	f.Int(&s.Delayed)
	f.Int64(&s.OldestSentMs)
	f.Int64(&s.Bytes)
}
