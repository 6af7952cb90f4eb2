package metadata

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
)

// Holder is something whose stored bytes are summed over all slots.
type Holder struct {
	Account string
	// Name is the name of a queue, WholeAccount or AllTopics.
	Name string
}

// Names of holders that are not queues.
const (
	WholeAccount = ""
	AllTopics    = "~"
)

const (
	// holdersMax bounds the holders of an encoded Stored. The smallest are left out.
	holdersMax = 65_536
	// holderBytesMax bounds the account and the name of a holder.
	holderBytesMax = 320
)

// Stored has the stored bytes of holders.
type Stored map[Holder]int64

// Largest returns up to n holders, the largest first.
func (s Stored) Largest(n int) []Holder {
	return slices.SortedFunc(maps.Keys(s), func(a, b Holder) int {
		return cmp.Or(cmp.Compare(s[b], s[a]), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Name, b.Name))
	})[:min(n, len(s))]
}

// StoredReport says what accounts with caps store in the slots that a backend host leads.
type StoredReport struct {
	// Version is the version of the catalog whose caps the host knows.
	Version uint64
	Slots   []SlotStored
}

// SlotStored is a slot in a StoredReport.
type SlotStored struct {
	Slot   uint16
	Stored Stored
}

// StoredResponse is a metadata host's answer to a StoredReport.
type StoredResponse struct {
	// Version is the version of the catalog. Accounts has all caps if it is above the version of the report.
	Version  uint64
	Accounts []AccountCaps
	// Leads is true if the host leads, and has had time to get all reports. Only then Elsewhere has the sums over the
	// slots that are not in the report.
	Leads     bool
	Elsewhere Stored
}

// AccountCaps are the caps of an account.
type AccountCaps struct {
	Account string
	Caps    catalog.Caps
}

// StartStoredReports periodically sends the result of report to the metadata hosts, unless the result is nil, and calls
// take with each response. Both functions may be called concurrently. The reports end with tasks.
func StartStoredReports(host node.Host, tasks *node.Tasks, caller Caller, hosts Hosts, report func() *StoredReport,
	take func(*StoredResponse)) {
	info := func() msgpack.Record {
		if report := report(); report != nil {
			return report
		}
		return nil
	}
	startHeartbeats(heartbeat{
		host: host, tasks: tasks, caller: caller, hosts: hosts, method: MethodStored, interval: HeartbeatInterval, info: info,
	}, func(_ string, answer *StoredResponse, err error) time.Duration {
		if err == nil {
			take(answer)
		}
		return 0
	})
}

// Fields implements msgpack.Record.
func (s *Stored) Fields(f *msgpack.Fields) {
	if f.Reads() {
		*s = Stored{}
	}
	holders := s.Largest(holdersMax)
	msgpack.List(f, &holders, holdersMax, func(f *msgpack.Fields, h *Holder) {
		f.Begin(3)
		f.String(&h.Account, holderBytesMax)
		f.String(&h.Name, holderBytesMax)
		bytes := (*s)[*h]
		if f.Int64(&bytes); f.Reads() {
			(*s)[*h] = bytes
		}
	})
}

// Fields implements msgpack.Record.
func (r *StoredReport) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Uint64(&r.Version)
	msgpack.List(f, &r.Slots, catalog.SlotsMax, func(f *msgpack.Fields, s *SlotStored) {
		f.Begin(2)
		msgpack.Number(f, &s.Slot, math.MaxUint16)
		f.Record(&s.Stored)
	})
}

// Fields implements msgpack.Record.
func (r *StoredResponse) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Uint64(&r.Version)
	msgpack.List(f, &r.Accounts, 2*catalog.IdentitiesMax, func(f *msgpack.Fields, a *AccountCaps) {
		f.Begin(2)
		f.String(&a.Account, holderBytesMax)
		f.Record(&a.Caps)
	})
	f.Bool(&r.Leads)
	f.Record(&r.Elsewhere)
}
