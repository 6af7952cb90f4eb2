package faults

import (
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

func (effects) Cut() effect { return holding((*Active).eachLink, cut) }

func (effects) CutOneWay() effect { return holding((*Active).eachPair, cut) }

func (effects) Ring() effect { return holding((*Active).eachRing, cut) }

func (effects) ZoneOutage() effect {
	return cutBetween(func(c *cluster.Cluster, a *Active) {
		a.Hosts = c.OfZone(int(a.Arg))
		a.Others = c.Others(a.Hosts)
	})
}

func (effects) NoPeer() effect {
	return cutBetween(func(c *cluster.Cluster, a *Active) {
		a.Hosts = c.OfRole(scenario.RoleBalancer)
		a.Others = a.Hosts
	})
}

// cutBetween is the effect of a cut that chooses its own sides.
func cutBetween(chooseSides func(c *cluster.Cluster, a *Active)) effect {
	e := effects{}.Cut()
	begin := e.begin
	e.begin = func(in *Injector, a *Active) bool {
		chooseSides(in.cluster, a)
		return begin(in, a)
	}
	return e
}

// holding is the effect of a fault that holds back packets on the links that each visits. set is called for each link
// at the beginning with true, and at the end with false.
func holding(each func(a *Active, visit func(from, to *cluster.Member)),
	set func(in *Injector, a *Active, from, to *cluster.Member, holds bool)) effect {
	return effect{
		holdsPackets: true,
		begin: func(in *Injector, a *Active) bool {
			a.held = in.World.HeldPackets()
			each(a, func(from, to *cluster.Member) { set(in, a, from, to, true) })
			return false
		},
		lift: func(in *Injector, a *Active) {
			each(a, func(from, to *cluster.Member) { set(in, a, from, to, false) })
			in.countHeld(a)
		},
	}
}

// Separate cuts the links between two groups of hosts for a workload, and returns the function that heals them.
func (in *Injector) Separate(on, and []*cluster.Member) (end func()) {
	a := &Active{Fault: scenario.Fault{Kind: scenario.Cut}, Hosts: on, Others: and, effect: effectOf(scenario.Cut)}
	a.effect.begin(in, a)
	return func() { a.effect.lift(in, a) }
}

// IsCut reports whether a fault has cut the link from one host to another.
func (in *Injector) IsCut(from, to *cluster.Member) bool {
	return in.cuts[[2]int{from.Index, to.Index}] > 0
}

// AnyCut reports whether a fault has cut any link.
func (in *Injector) AnyCut() bool {
	for _, cuts := range in.cuts {
		if cuts > 0 {
			return true
		}
	}
	return false
}

// cut cuts or heals a link. A link that several faults cut passes again when the last has ended.
func cut(in *Injector, _ *Active, from, to *cluster.Member, cuts bool) {
	key := [2]int{from.Index, to.Index}
	if cuts {
		in.cuts[key]++
	} else {
		in.cuts[key]--
	}
	if in.cuts[key] > 0 {
		in.World.Cut(from.Host, to.Host)
	} else {
		in.World.Heal(from.Host, to.Host)
	}
}

// countHeld counts a fault as effective if packets were held back while it lasted.
func (in *Injector) countHeld(a *Active) {
	if a.effect.holdsPackets && in.World.HeldPackets() > a.held {
		in.Effective[a.Kind]++
	}
}

// eachPair calls f for every pair of hosts of the two sides.
func (a *Active) eachPair(f func(one, other *cluster.Member)) {
	for _, one := range a.Hosts {
		for _, other := range a.Others {
			if one != other {
				f(one, other)
			}
		}
	}
}

// eachLink is eachPair in both directions.
func (a *Active) eachLink(f func(from, to *cluster.Member)) {
	a.eachPair(func(one, other *cluster.Member) {
		f(one, other)
		f(other, one)
	})
}

// eachRing calls f, in both directions, for the hosts that are no neighbours.
func (a *Active) eachRing(f func(one, other *cluster.Member)) {
	n := len(a.Hosts)
	for i, one := range a.Hosts {
		for j, other := range a.Hosts {
			if i != j && (i+1)%n != j && (j+1)%n != i {
				f(one, other)
			}
		}
	}
}

func (effects) StaleVIP() effect { return effect{begin: staleRoutes, lift: freshRoutes} }

// staleRoutes keeps the hosts from hearing of a new holder of the virtual IP.
func staleRoutes(in *Injector, a *Active) bool {
	a.held = in.World.Misled()
	for _, m := range a.Hosts {
		for _, ip := range cluster.VIPs(&in.Scenario.Topology) {
			in.World.StaleRoute(m.Host, ip, true)
		}
	}
	return false
}

func freshRoutes(in *Injector, a *Active) {
	if in.World.Misled() > a.held {
		in.Effective[scenario.StaleVIP]++
	}
	for _, m := range a.Hosts {
		for _, ip := range cluster.VIPs(&in.Scenario.Topology) {
			in.World.StaleRoute(m.Host, ip, false)
		}
	}
}

func (effects) Reset() effect { return effect{begin: resetAgain} }

// resetAgain resets connections at once and, if the fault says so, again and again: a single moment seldom meets a call
// whose answer is on its way.
func resetAgain(in *Injector, a *Active) bool {
	for i := range a.Arg {
		in.World.After(a.For*time.Duration(i+1)/time.Duration(a.Arg), func() {
			if !in.Healed && reset(in, a, false) {
				in.Effective[scenario.ResetAll]++
			}
		})
	}
	return reset(in, a, false)
}

// brokenFor is how long a host may keep a broken connection that it does not use.
const brokenFor = 30 * time.Second

func (effects) HalfOpen() effect { return effect{begin: dropSilently, lingers: brokenFor} }

// dropSilently drops connections, and tells neither side.
func dropSilently(in *Injector, a *Active) bool { return reset(in, a, true) }

func reset(in *Injector, a *Active, vanish bool) bool {
	n := 0
	a.eachPair(func(one, other *cluster.Member) { n += in.World.ResetConnections(one.Host, other.Host, vanish) })
	return n > 0
}

func (effects) OneWayClose() effect { return effect{begin: halfClose, lingers: brokenFor} }

func halfClose(in *Injector, a *Active) bool {
	n := 0
	a.eachPair(func(one, other *cluster.Member) { n += one.Host.HalfClose(other.Host) })
	return n > 0
}

func (effects) Lag() effect { return effect{begin: lag, lift: endLag} }

func lag(in *Injector, a *Active) bool {
	in.setLag(a, time.Duration(a.Arg)*time.Millisecond)
	return true
}

func endLag(in *Injector, a *Active) { in.setLag(a, 0) }

func (in *Injector) setLag(a *Active, lag time.Duration) {
	a.eachLink(func(from, to *cluster.Member) { in.World.Lag(from.Host, to.Host, lag) })
}

func (effects) SmallOnly() effect { return holding((*Active).eachLink, loseLarge) }

func loseLarge(in *Injector, a *Active, from, to *cluster.Member, loses bool) {
	largest := 0
	if loses {
		largest = int(a.Arg)
	}
	in.World.Limit(from.Host, to.Host, largest)
}

func (effects) ClosedPort() effect { return firewall((*world.World).DropIncoming) }

func (effects) NoNewConnections() effect { return firewall((*world.World).DropNew) }

// firewall is the effect of a rule that drops packets from the other side to the hosts of a fault.
func firewall(drop func(w *world.World, from, to *world.Host, drops bool)) effect {
	return holding((*Active).eachPair, func(in *Injector, _ *Active, one, other *cluster.Member, drops bool) {
		drop(in.World, other.Host, one.Host, drops)
	})
}

func (effects) Clog() effect { return holding((*Active).eachPair, clog) }

func clog(in *Injector, _ *Active, from, to *cluster.Member, clogs bool) {
	if clogs {
		in.World.Clog(from.Host, to.Host)
	} else {
		in.World.Unclog(from.Host, to.Host)
	}
}
