package queue

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"chasqui/node/msgpack"
)

// Bills need the usage of each hour. So each slot keeps a usage log as part of its replicated state. When the first
// command of an hour arrives, the slot appends what every partition has counted in the previous hour
// (billing_counters.go), and resets these counts. The counts of a partition that is deleted or migrates are appended at
// once. All this happens inside the state machine, so a crash can neither lose a count nor count it twice. Only
// requests that reach no partition are counted outside (billing_requests.go).
//
//	     13:00                                    14:00
//	-------|--- commands count in each partition ---|--- the first command of the hour
//	                                                     appends the records for 13:00
//
// The usage log is bounded, and the oldest hours are removed first. An operator who needs them for longer must export
// them in time.

// Limits of the usage log of a slot.
const (
	// UsageHoursMax is how many hours the log covers.
	UsageHoursMax = 62 * 24
	// UsageBytesMax bounds the log in bytes. A record takes some 60 to 100 bytes.
	UsageBytesMax = 16 << 20
	// usageChunkBytes is the size at which a chunk is full.
	usageChunkBytes = 256 << 10
)

const hourMs = 60 * 60 * 1000

// UsageRecord is the usage of one payer in one hour. There are two kinds. A record from a partition has Partition and
// Counters. A record of requests that frontends have counted has Action and Requests instead.
type UsageRecord struct {
	Partition PartitionID
	// Account and Name identify the queue. They are empty if the partition still has settings from an older release.
	Account, Name string
	// Payer is the account that pays, or a role in the form "account/role" (RolePayer). It is OtherPayers for accounts
	// that are not counted separately.
	Payer string
	Counters
	// Action is the name of the API action, and Requests is how often it was called.
	Action   string
	Requests uint64
}

// usageRecordValues is the number of values in the encoded record of a partition.
const usageRecordValues = 6

// usageChunk has encoded records of one hour. Records are only appended, so a snapshot can share the memory.
type usageChunk struct {
	hour    int64 // in hours since 1970
	records []byte
}

// flushHourlyUsage appends all counts of the given hour, which has just ended, to the usage log. It then removes the
// oldest hours until the log is within its limits.
func (s *State) flushHourlyUsage(hour int64) {
	for _, id := range slices.SortedFunc(maps.Keys(s.partitions), PartitionID.Compare) {
		s.flushUsage(hour, s.partitions[id])
	}
	s.flushRequestCounts(hour)
	for len(s.usage) > 0 && (s.usage[0].hour <= hour-UsageHoursMax || s.usageBytes() > UsageBytesMax) {
		oldest := s.usage[0].hour
		s.usage = slices.DeleteFunc(s.usage, func(c usageChunk) bool { return c.hour == oldest })
	}
}

// flushUsage appends p's counts to the usage log as records of the given hour, and resets the counts.
func (s *State) flushUsage(hour int64, p *partition) {
	for i := range p.payers {
		payer := &p.payers[i]
		if payer.thisHour == (Counters{}) {
			continue
		}
		record := p.usageOf(payer)
		s.writeUsage(hour, record.encode)
		payer.thisHour = Counters{}
	}
}

// writeUsage appends the record that encode writes to the usage log.
func (s *State) writeUsage(hour int64, encode func(*msgpack.Writer)) {
	last := len(s.usage) - 1
	if last < 0 || s.usage[last].hour != hour || len(s.usage[last].records) >= usageChunkBytes {
		s.usage = append(s.usage, usageChunk{hour: hour})
		last++
	}
	var w msgpack.Writer
	w.Reset(s.usage[last].records)
	encode(&w)
	s.usage[last].records = w.Body()
}

// usageOf returns the record of a payer for the current hour.
func (p *partition) usageOf(payer *payer) UsageRecord {
	payerName := cmp.Or(payer.name, p.settings.Account) // the empty name stands for the queue's own account
	return UsageRecord{
		Partition: p.id, Account: p.settings.Account, Name: p.settings.Name, Payer: payerName, Counters: payer.thisHour,
	}
}

// usageBytes returns the size of the usage log.
func (s *State) usageBytes() int {
	sum := 0
	for i := range s.usage {
		sum += len(s.usage[i].records)
	}
	return sum
}

func (u *UsageRecord) encode(w *msgpack.Writer) {
	w.ArrayLen(usageRecordValues)
	u.Partition.encode(w)
	w.String(u.Account)
	w.String(u.Name)
	w.String(u.Payer)
	w.Value(&u.Counters)
}

func (u *UsageRecord) decode(r *msgpack.Reader) {
	// The two kinds of records differ in their number of values. Read that number from a copy of the reader.
	peek := *r
	if peek.ArrayLen(usageRecordValues) == requestCountValues {
		var c RequestCount
		r.Value(&c)
		*u = UsageRecord{Account: c.Account, Name: c.Name, Payer: c.Payer, Action: c.Action, Requests: c.Requests}
		return
	}
	r.ArrayExactly(usageRecordValues)
	u.Partition = decodePartitionID(r)
	u.Account = r.String(NameBytesMax)
	u.Name = r.String(NameBytesMax)
	u.Payer = r.String(NameBytesMax)
	r.Value(&u.Counters)
}

// Fields implements msgpack.Record.
func (c *Counters) Fields(f *msgpack.Fields) {
	f.Begin(countersValues)
	for _, value := range c.values() {
		f.Uint64(value)
	}
}

// DecodeUsage decodes the records that State.Usage or State.UsageNow has returned.
func DecodeUsage(b []byte) ([]UsageRecord, error) {
	r := msgpack.NewReader(b)
	var records []UsageRecord
	for r.Len() > 0 && r.Err() == nil {
		var record UsageRecord
		record.decode(&r)
		records = append(records, record)
	}
	if err := r.Finish(); err != nil {
		return nil, fmt.Errorf("decoding usage: %w", err)
	}
	return records, nil
}

// UsageNow returns the encoded records of the current hour so far, and that hour (in hours since 1970). A later call
// for the same hour includes all of this usage again.
func (s *State) UsageNow() (records []byte, hour int64) {
	hour = s.nowMs / hourMs
	w := msgpack.NewWriter()
	for i := range s.usage {
		if s.usage[i].hour == hour {
			w.Raw(s.usage[i].records...)
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(s.partitions), PartitionID.Compare) {
		p := s.partitions[id]
		for i := range p.payers {
			if p.payers[i].thisHour != (Counters{}) {
				record := p.usageOf(&p.payers[i])
				record.encode(w)
			}
		}
	}
	for _, count := range sortedRequestCounts(s.requestCounts) {
		w.Value(&count)
	}
	return w.Finish(), hour
}

// Usage reads the usage log of past hours, one chunk of encoded records per call. The parameter skip is how many chunks
// of the given hour the caller already has, and Usage returns the next one. If that hour has no more, it returns the
// first chunk of the next hour that has any. foundHour is the hour of the returned chunk. ok is false at the end of the
// log. The records of a past hour never change.
func (s *State) Usage(hour int64, skip int) (records []byte, foundHour int64, ok bool) {
	for i := range s.usage {
		chunk := &s.usage[i]
		switch {
		case chunk.hour < hour:
			continue
		case chunk.hour >= s.nowMs/hourMs: // the current hour is not complete
			return nil, 0, false
		case chunk.hour == hour && skip > 0:
			skip--
		default:
			return chunk.records, chunk.hour, true
		}
	}
	return nil, 0, false
}
