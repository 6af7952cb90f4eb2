package world

import (
	"math/rand/v2"
	"time"
)

// Latency is how long a packet takes from one host to another.
type Latency struct {
	// Near is between hosts of one zone, Far between zones, Loopback within a host.
	Near, Far, Loopback time.Duration
	// Jitter is the mean of what is added, drawn anew for each packet from an exponential distribution.
	Jitter time.Duration
	// PerKiB is the time on the wire for each KiB.
	PerKiB time.Duration
}

// DefaultLatency returns that of three data centers of one city.
func DefaultLatency() Latency {
	return Latency{
		Near: 80 * time.Microsecond, Far: 400 * time.Microsecond, Loopback: 10 * time.Microsecond,
		Jitter: 40 * time.Microsecond, PerKiB: 8 * time.Microsecond,
	}
}

// links is the network between hosts. A link has a direction.
type links struct {
	w      *World
	random *rand.Rand
	table  [][]link // by index of the sender and the receiver
	// floating says who answers at an address that is no host's own; names what a name resolves to.
	floating map[string]*floating
	names    map[string][]string
	// flows are the directions of connections that hold packets back, in the order in which they began to.
	held      []*flow
	heldCount uint64 // packets ever held back
	misled    uint64 // connections begun over a stale route
}

type link struct {
	cut     bool
	clogged bool
	slow    time.Duration // added to the latency
	largest int           // what a packet may have in bytes, 0 for any size
	// distance replaces Latency.Near and Latency.Far, unless it is 0.
	distance time.Duration
	// congestion is added to the latency too. portless says that no connection can be opened.
	congestion time.Duration
	portless   bool
	// The receiver has a firewall: see DropIncoming and DropNew.
	dropsIncoming, dropsNew bool
}

func (l *links) init(w *World) {
	l.w, l.random = w, w.Stream("network")
	l.floating, l.names = map[string]*floating{}, map[string][]string{}
}

func (l *links) addHost(h *Host) {
	for i := range l.table {
		l.table[i] = append(l.table[i], link{})
	}
	l.table = append(l.table, make([]link, len(l.w.hosts)))
}

func (l *links) at(from, to *Host) *link { return &l.table[from.index][to.index] }

// passes reports whether a packet of some bytes arrives.
func (l *links) passes(from, to *Host, size int) bool {
	k := l.at(from, to)
	return !k.cut && !k.clogged && (k.largest == 0 || size <= k.largest)
}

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
	return int64(base) + int64(l.at(from, to).slow+l.at(from, to).congestion) + jitter + int64(size)*int64(c.PerKiB)/1024
}

// Cut stops all packets from one host to another; the other direction is a link of its own. A host is never cut off
// from itself.
func (w *World) Cut(from, to *Host) {
	if from != to {
		w.links.at(from, to).cut = true
	}
}

// Heal lets packets pass again. What was held back arrives as TCP repeats it: after a while that grows with the time
// that was lost.
func (w *World) Heal(from, to *Host) {
	w.links.at(from, to).cut = false
	w.links.release(from, to)
}

// Clog holds all packets from one host to another back; Unclog lets them go, those of different connections in another
// order than they came.
func (w *World) Clog(from, to *Host) {
	if from != to {
		w.links.at(from, to).clogged = true
	}
}

// Unclog ends a clog.
func (w *World) Unclog(from, to *Host) {
	w.links.at(from, to).clogged = false
	w.links.release(from, to)
}

// SetDistance says how long a packet takes between two hosts in each direction, whatever their zones are.
func (w *World) SetDistance(one, other *Host, d time.Duration) {
	w.links.at(one, other).distance, w.links.at(other, one).distance = d, d
}

// Lag adds d to the latency from one host to another.
func (w *World) Lag(from, to *Host, d time.Duration) { w.links.at(from, to).slow = d }

// Congest is like Lag, and adds to it.
func (w *World) Congest(from, to *Host, d time.Duration) { w.links.at(from, to).congestion = d }

// ExhaustPorts says whether a host lacks free ports for new connections to another one.
func (w *World) ExhaustPorts(from, to *Host, exhausted bool) {
	w.links.at(from, to).portless = exhausted
}

// Limit loses packets of more than largest bytes from one host to another, until it is called with 0. TCP then repeats
// such a packet in vain, and what was sent after it waits. Real networks do that if a host does not hear that its
// packets are too large (RFC 2923, section 2.1).
func (w *World) Limit(from, to *Host, largest int) {
	if from != to {
		w.links.at(from, to).largest = largest
		w.links.release(from, to)
	}
}

// DropIncoming says whether a host drops the packets of all connections that another host opens to it, or has opened.
// Its own connections to that host work.
func (w *World) DropIncoming(from, to *Host, drops bool) {
	w.links.at(from, to).dropsIncoming = drops
	w.links.release(from, to)
}

// DropNew is like DropIncoming, but spares the connections that are open.
func (w *World) DropNew(from, to *Host, drops bool) {
	w.links.at(from, to).dropsNew = drops
	w.links.release(from, to)
}

// HeldPackets returns how many packets were ever held back, by a cut, a clog or a machine without power.
func (w *World) HeldPackets() uint64 { return w.links.heldCount }

// repeatMin and repeatMax bound the time after which a sender repeats packets that were lost.
const (
	repeatMin = 5 * time.Millisecond
	repeatMax = 3 * time.Second
)

// release lets the flows of a link that passes again repeat what they hold.
func (l *links) release(from, to *Host) {
	if !l.passes(from, to, 0) {
		return
	}
	for _, f := range l.held {
		if f.from.host == from && f.to.host == to {
			f.repeatSoon()
		}
	}
}

// hostIsBack lets packets arrive that were held back because the host was down.
func (l *links) hostIsBack(h *Host) {
	for _, f := range l.held {
		if f.to.host == h {
			f.repeatSoon()
		}
	}
}

func (l *links) hold(f *flow) {
	l.held = append(l.held, f)
}

func (l *links) unhold(f *flow) {
	for i, other := range l.held {
		if other == f {
			l.held = append(l.held[:i], l.held[i+1:]...)
			return
		}
	}
}
