package sim

import (
	"time"

	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// cutOff cuts the links between the two sides of a fault, in both directions.
func cutOff(r *run, a *activeFault) bool {
	a.held = r.world.HeldPackets()
	a.eachPair(func(one, other *member) {
		r.cutLink(one, other, +1)
		r.cutLink(other, one, +1)
	})
	return false
}

func cutOneWay(r *run, a *activeFault) bool {
	a.held = r.world.HeldPackets()
	a.eachPair(func(one, other *member) { r.cutLink(one, other, +1) })
	return false
}

func cutZone(r *run, a *activeFault) bool {
	a.on = r.ofZone(int(a.Arg))
	a.and = r.others(a.on)
	return cutOff(r, a)
}

func cutBalancers(r *run, a *activeFault) bool {
	a.on = r.ofRole(scenario.RoleBalancer)
	a.and = a.on
	return cutOff(r, a)
}

func cutToRing(r *run, a *activeFault) bool {
	a.held = r.world.HeldPackets()
	a.eachRing(func(one, other *member) { r.cutLink(one, other, +1) })
	return false
}

// heal ends the cuts of a fault. A link that several faults cut passes again when the last has ended.
func heal(r *run, a *activeFault) {
	if a.Kind == scenario.Ring {
		a.eachRing(func(one, other *member) { r.cutLink(one, other, -1) })
	} else {
		a.eachPair(func(one, other *member) {
			r.cutLink(one, other, -1)
			if a.Kind != scenario.CutOneWay {
				r.cutLink(other, one, -1)
			}
		})
	}
	r.countHeld(a)
}

func (r *run) cutLink(from, to *member, by int) {
	key := [2]int{from.index, to.index}
	r.cuts[key] += by
	if r.cuts[key] > 0 {
		r.world.Cut(from.host, to.host)
	} else {
		r.world.Heal(from.host, to.host)
	}
}

// countHeld notes that a fault that holds packets back has happened if there were any.
func (r *run) countHeld(a *activeFault) {
	switch a.Kind {
	case scenario.Cut, scenario.CutOneWay, scenario.Ring, scenario.ZoneOutage, scenario.Clog, scenario.SmallOnly,
		scenario.NoPeer, scenario.ClosedPort, scenario.NoNewConnections:
	default:
		return
	}
	if r.world.HeldPackets() > a.held {
		r.effective[a.Kind]++
	}
}

// eachPair calls f for every pair of hosts of the two sides.
func (a *activeFault) eachPair(f func(one, other *member)) {
	for _, one := range a.on {
		for _, other := range a.and {
			if one != other {
				f(one, other)
			}
		}
	}
}

// eachRing calls f, in both directions, for the hosts that are no neighbours.
func (a *activeFault) eachRing(f func(one, other *member)) {
	n := len(a.on)
	for i, one := range a.on {
		for j, other := range a.on {
			if i != j && (i+1)%n != j && (j+1)%n != i {
				f(one, other)
			}
		}
	}
}

// mislead keeps the hosts from hearing of a new holder of the virtual IP.
func mislead(r *run, a *activeFault) bool {
	a.held = r.world.Misled()
	for _, m := range a.on {
		for _, ip := range vipsOf(&r.scenario.Topology) {
			r.world.StaleRoute(m.host, ip, true)
		}
	}
	return false
}

func endMislead(r *run, a *activeFault) {
	if r.world.Misled() > a.held {
		r.effective[scenario.StaleVIP]++
	}
	for _, m := range a.on {
		for _, ip := range vipsOf(&r.scenario.Topology) {
			r.world.StaleRoute(m.host, ip, false)
		}
	}
}

// resetAgain resets connections at once and, if the fault says so, again and again: a single moment seldom meets a call
// whose answer is on its way.
func resetAgain(r *run, a *activeFault) bool {
	for i := range a.Arg {
		r.world.After(a.For*time.Duration(i+1)/time.Duration(a.Arg), func() {
			if !r.healed && reset(r, a, false) {
				r.effective[scenario.ResetAll]++
			}
		})
	}
	return reset(r, a, false)
}

// forget lets connections vanish without a word to either side.
func forget(r *run, a *activeFault) bool { return reset(r, a, true) }

func reset(r *run, a *activeFault, vanish bool) bool {
	n := 0
	a.eachPair(func(one, other *member) { n += r.world.ResetConnections(one.host, other.host, vanish) })
	return n > 0
}

func halfClose(_ *run, a *activeFault) bool {
	n := 0
	a.eachPair(func(one, other *member) { n += one.host.HalfClose(other.host) })
	return n > 0
}

func lag(r *run, a *activeFault) bool {
	r.setLag(a, time.Duration(a.Arg)*time.Millisecond)
	return true
}

func endLag(r *run, a *activeFault) { r.setLag(a, 0) }

func (r *run) setLag(a *activeFault, lag time.Duration) {
	a.eachPair(func(one, other *member) {
		r.world.Lag(one.host, other.host, lag)
		r.world.Lag(other.host, one.host, lag)
	})
}

func loseLarge(r *run, a *activeFault) bool {
	a.held = r.world.HeldPackets()
	r.setLimit(a, int(a.Arg))
	return false
}

func endLoseLarge(r *run, a *activeFault) {
	r.setLimit(a, 0)
	r.countHeld(a)
}

func (r *run) setLimit(a *activeFault, largest int) {
	a.eachPair(func(one, other *member) {
		r.world.Limit(one.host, other.host, largest)
		r.world.Limit(other.host, one.host, largest)
	})
}

// firewall is the effect of a rule that drops packets from the other side to the hosts of a fault.
func firewall(drop func(w *world.World, from, to *world.Host, drops bool)) effect {
	set := func(r *run, a *activeFault, drops bool) {
		a.eachPair(func(one, other *member) { drop(r.world, other.host, one.host, drops) })
	}
	return effect{
		begin: func(r *run, a *activeFault) bool {
			a.held = r.world.HeldPackets()
			set(r, a, true)
			return false
		},
		lift: func(r *run, a *activeFault) {
			set(r, a, false)
			r.countHeld(a)
		},
	}
}

func clog(r *run, a *activeFault) bool {
	a.held = r.world.HeldPackets()
	a.eachPair(func(one, other *member) { r.world.Clog(one.host, other.host) })
	return false
}

func unclog(r *run, a *activeFault) {
	a.eachPair(func(one, other *member) { r.world.Unclog(one.host, other.host) })
	r.countHeld(a)
}
