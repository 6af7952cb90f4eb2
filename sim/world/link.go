package world

import (
	"math/rand/v2"
	"time"
)

// This file models the network between hosts: latency, and the faults that can be injected into a link, such as network
// partitions, congestion and firewalls. A link has a direction, so a fault from A to B does not affect packets from B
// to A. Packets that cannot get through are held back and retransmitted later (see conn.go).

// Latency is how long a packet takes from one host to another.
type Latency struct {
	// Near applies between hosts in the same zone (data center), Far between zones, and Loopback within a host.
	Near, Far, Loopback time.Duration
	// Jitter is the mean of an extra delay, which is drawn for each packet from an exponential distribution.
	Jitter time.Duration
	// PerKiB is the time on the wire for each KiB.
	PerKiB time.Duration
}

// DefaultLatency returns typical latencies for three data centers in one city.
func DefaultLatency() Latency {
	return Latency{
		Near: 80 * time.Microsecond, Far: 400 * time.Microsecond, Loopback: 10 * time.Microsecond,
		Jitter: 40 * time.Microsecond, PerKiB: 8 * time.Microsecond,
	}
}

// links is the network between all hosts.
type links struct {
	w        *World
	random   *rand.Rand
	table    [][]link             // table[sender.index][receiver.index]
	floating map[string]*floating // the virtual IP addresses, which move between hosts
	names    map[string][]string  // the addresses that each DNS name resolves to
	// held lists the flows that are holding packets back, in the order in which they began to do so. A flow is one
	// direction of a connection.
	held      []*flow
	heldCount uint64 // see World.HeldPackets
	misled    uint64 // see World.Misled
}

// link is the state of one direction between two hosts. Each comment names the method of World that sets the field.
type link struct {
	cut            bool          // Cut
	clogged        bool          // Clog
	lag            time.Duration // Lag
	congestion     time.Duration // Congest
	distance       time.Duration // SetDistance; unless it is 0, it replaces Latency.Near and Latency.Far
	largestPacket  int           // Limit; 0 allows any size
	portsExhausted bool          // ExhaustPorts
	dropsIncoming  bool          // DropIncoming
	dropsNew       bool          // DropNew
}

func (l *links) init(w *World) {
	l.w = w
	l.random = w.Stream("network")
	l.floating = map[string]*floating{}
	l.names = map[string][]string{}
}

func (l *links) addHost(h *Host) {
	for i := range l.table {
		l.table[i] = append(l.table[i], link{})
	}
	l.table = append(l.table, make([]link, len(l.w.hosts)))
}

func (l *links) at(from, to *Host) *link { return &l.table[from.index][to.index] }

// passes reports whether a packet of size bytes can get through at present.
func (l *links) passes(from, to *Host, size int) bool {
	k := l.at(from, to)
	return !k.cut && !k.clogged && (k.largestPacket == 0 || size <= k.largestPacket)
}

// latency draws the travel time of a packet of size bytes, in nanoseconds.
func (l *links) latency(from, to *Host, size int) int64 {
	c := &l.w.cfg.Latency
	base := c.Far
	switch {
	case from == to:
		base = c.Loopback
	case l.at(from, to).distance > 0:
		base = l.at(from, to).distance
	case from.zone == to.zone:
		base = c.Near
	}
	jitter := int64(l.random.ExpFloat64() * float64(c.Jitter))
	injected := int64(l.at(from, to).lag + l.at(from, to).congestion)
	transmission := int64(size) * int64(c.PerKiB) / 1024
	return int64(base) + injected + jitter + transmission
}

// Cut creates a one-way network partition: it blocks all packets from one host to another until Heal is called. It does
// nothing if from and to are the same host.
func (w *World) Cut(from, to *Host) {
	if from != to {
		w.links.at(from, to).cut = true
	}
}

// Heal ends a Cut. The blocked packets are retransmitted after a delay that grows with the length of the outage.
func (w *World) Heal(from, to *Host) {
	w.links.at(from, to).cut = false
	w.links.retransmitOn(from, to)
}

// Clog blocks all packets from one host to another until Unclog is called. It works like Cut, but the two are
// independent: a link passes packets only if it is neither cut nor clogged.
func (w *World) Clog(from, to *Host) {
	if from != to {
		w.links.at(from, to).clogged = true
	}
}

// Unclog ends a Clog. Each connection resumes after its own random delay, so packets of different connections are
// reordered.
func (w *World) Unclog(from, to *Host) {
	w.links.at(from, to).clogged = false
	w.links.retransmitOn(from, to)
}

// SetDistance sets the one-way latency between two hosts to d in both directions, regardless of their zones.
func (w *World) SetDistance(one, other *Host, d time.Duration) {
	w.links.at(one, other).distance = d
	w.links.at(other, one).distance = d
}

// Lag sets an extra latency of d from one host to another. 0 removes it.
func (w *World) Lag(from, to *Host, d time.Duration) { w.links.at(from, to).lag = d }

// Congest is like Lag. The two delays are set independently, and add up.
func (w *World) Congest(from, to *Host, d time.Duration) { w.links.at(from, to).congestion = d }

// ExhaustPorts sets whether new connections from one host to another fail for lack of ephemeral ports.
func (w *World) ExhaustPorts(from, to *Host, exhausted bool) {
	w.links.at(from, to).portsExhausted = exhausted
}

// Limit blocks the packets from one host to another that are larger than maxBytes. 0 removes the limit. Later packets
// of the same connection wait for the blocked one. This is a path MTU black hole (RFC 2923, section 2.1).
func (w *World) Limit(from, to *Host, maxBytes int) {
	if from != to {
		w.links.at(from, to).largestPacket = maxBytes
		w.links.retransmitOn(from, to)
	}
}

// DropIncoming turns a firewall on the host "to" on or off. The firewall drops the packets that the host "from" sends
// on connections that it has opened itself, whether old or new. Connections that "to" has opened keep working.
func (w *World) DropIncoming(from, to *Host, drops bool) {
	w.links.at(from, to).dropsIncoming = drops
	w.links.retransmitOn(from, to)
}

// DropNew is like DropIncoming, but established connections keep working.
func (w *World) DropNew(from, to *Host, drops bool) {
	w.links.at(from, to).dropsNew = drops
	w.links.retransmitOn(from, to)
}

// HeldPackets returns how many packets have been held back so far, by a link fault or because the receiver had no
// power.
func (w *World) HeldPackets() uint64 { return w.links.heldCount }

// retransmitMin and retransmitMax bound the range from which the delay of a retransmission is drawn.
const (
	retransmitMin = 5 * time.Millisecond
	retransmitMax = 3 * time.Second
)

// retransmitOn schedules the retransmission of the packets that are held back on a link, if the link works again.
func (l *links) retransmitOn(from, to *Host) {
	if !l.passes(from, to, 0) { // not even an empty packet gets through
		return
	}
	for _, f := range l.held {
		if f.from.host == from && f.to.host == to {
			f.retransmitSoon()
		}
	}
}

// retransmitTo schedules the retransmission of the packets that were held back because h was down.
func (l *links) retransmitTo(h *Host) {
	for _, f := range l.held {
		if f.to.host == h {
			f.retransmitSoon()
		}
	}
}
