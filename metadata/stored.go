package metadata

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
)

// This file has the messages with which the backend hosts enforce caps, the storage quotas of accounts and queues. The
// data of an account is spread over many slots (Raft groups of backend hosts), so no backend host knows the total. Each
// host reports the stored bytes in the slots that it leads. The leader of the metadata hosts responds with the sums
// over all other slots.

// Holder is the unit for which stored bytes are summed: one queue, all topics of an account, or a whole account.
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
	// holdersMax bounds the number of holders in an encoded Stored. Those with the fewest bytes are omitted.
	holdersMax = 65_536
	// holderBytesMax bounds the account and the name of a holder.
	holderBytesMax = 320
)

// Stored maps each holder to its stored bytes.
type Stored map[Holder]int64

// Largest returns the n holders with the most bytes, or all if there are fewer. The largest is first.
func (s Stored) Largest(n int) []Holder {
	holders := slices.SortedFunc(maps.Keys(s), func(a, b Holder) int {
		return cmp.Or(cmp.Compare(s[b], s[a]), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Name, b.Name))
	})
	return holders[:min(n, len(holders))]
}

// StoredReport has the stored bytes in the slots that a backend host leads. It covers only accounts that have caps.
type StoredReport struct {
	// Version is the version of the catalog from which the host last got the caps.
	Version uint64
	Slots   []SlotStored
}

// SlotStored has the stored bytes in one slot.
type SlotStored struct {
	Slot   uint16
	Stored Stored
}

// StoredResponse is a metadata host's response to a StoredReport.
type StoredResponse struct {
	// Version is the current version of the catalog. If it is above the version in the report, Accounts has all caps.
	// Otherwise Accounts is empty, because the caps cannot have changed.
	Version  uint64
	Accounts []AccountCaps
	// FromLeader is true if the responding host is the leader, and has had time to receive all reports. Only then is
	// OtherSlots set, to the sums over the slots that are not in the report.
	FromLeader bool
	OtherSlots Stored
}

// AccountCaps are the caps of an account.
type AccountCaps struct {
	Account string
	Caps    catalog.Caps
}

// StartStoredReports calls report once per HeartbeatInterval for each metadata host, and sends the result unless it is
// nil. It calls onResponse with each response. Both functions may be called concurrently. The reports end when tasks is
// stopped.
func StartStoredReports(host node.Host, tasks *node.Tasks, caller Caller, hosts Hosts, report func() *StoredReport,
	onResponse func(*StoredResponse)) {
	config := heartbeatConfig{
		host: host, tasks: tasks, caller: caller, hosts: hosts, method: MethodStored, interval: HeartbeatInterval,
	}
	startReports(config, report, onResponse)
}

// Fields encodes or decodes the map as a list of (account, name, bytes).
func (s *Stored) Fields(f *msgpack.Fields) {
	if f.Reads() {
		*s = Stored{}
	}
	// When decoding, holders starts empty, and List fills it. The callback then copies each element into the map.
	holders := s.Largest(holdersMax)
	f.List(&holders, holdersMax, func(f *msgpack.Fields, h *Holder) {
		f.Begin(3)
		f.String(&h.Account, holderBytesMax)
		f.String(&h.Name, holderBytesMax)
		bytes := (*s)[*h]
		f.Int64(&bytes)
		if f.Reads() {
			(*s)[*h] = bytes
		}
	})
}

// Fields implements msgpack.Record.
func (r *StoredReport) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Uint64(&r.Version)
	f.List(&r.Slots, catalog.SlotsMax, func(f *msgpack.Fields, s *SlotStored) {
		f.Begin(2)
		f.Number(&s.Slot, math.MaxUint16)
		f.Record(&s.Stored)
	})
}

// Fields implements msgpack.Record.
func (r *StoredResponse) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Uint64(&r.Version)
	f.List(&r.Accounts, 2*catalog.IdentitiesMax, func(f *msgpack.Fields, a *AccountCaps) {
		f.Begin(2)
		f.String(&a.Account, holderBytesMax)
		f.Record(&a.Caps)
	})
	f.Bool(&r.FromLeader)
	f.Record(&r.OtherSlots)
}
