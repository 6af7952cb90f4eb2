package scenario

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Liveness is an ending in which a healthy majority must serve although other hosts and links stay broken. It begins
// with a healthy cluster, when the clients of the workload are done. Its times count from then, and its faults name
// their hosts.
type Liveness struct {
	// Before are faults of any hosts. They end at the time At, or earlier.
	Before []Fault       `json:"before,omitempty"`
	At     time.Duration `json:"at,omitempty"`
	// CatchUp demands that each replica then catches up, before the next faults begin.
	CatchUp bool `json:"catch_up,omitempty"`
	// Staying are the faults that follow, and last until the end. They spare the core: a majority of each raft group.
	Staying []Fault `json:"staying,omitempty"`
	// Still says that the staying faults are no reason to move a leader.
	Still bool `json:"still,omitempty"`
	// Backlog has a queue outgrow Topology.MaxMemory, before and under the staying faults.
	Backlog bool `json:"backlog,omitempty"`
}

// Faults returns all faults of the ending. l may be nil.
func (l *Liveness) Faults() []Fault {
	if l == nil {
		return nil
	}
	return slices.Concat(l.Before, l.Staying)
}

// feature names the sort of the ending.
func (l *Liveness) feature() string {
	switch {
	case l.CatchUp:
		return "catch-up"
	case l.Still:
		return "still-leaders"
	}
	return "core"
}

// ending returns the row of one sort of Liveness.
func ending(name, about string) feature {
	return feature{name: name, about: about, validate: (*Scenario).validateLiveness,
		has:    func(s *Scenario) bool { return s.Liveness != nil && s.Liveness.feature() == name },
		remove: func(s *Scenario) { s.Liveness = nil }}
}

// BreaksLinks reports whether a fault of a Liveness is between hosts, and leaves the hosts themselves healthy.
func (f *Fault) BreaksLinks() bool { return f.Kind.is(staysOnLinks) }

func (s *Scenario) validateLiveness() error {
	l := s.Liveness
	if l.At < 0 || l.At > PhaseMax || len(l.Faults()) > faultsMax {
		return fmt.Errorf("scenario: liveness: the limits are %v and %d faults", PhaseMax, faultsMax)
	}
	if s.Yields {
		return errors.New("scenario: liveness excludes yields, which stall the hosts of the core too")
	}
	names, kinds := s.Topology.names(), kindsWith(staysOnLinks, staysOnHosts)
	for i, f := range l.Faults() {
		if err := f.validate(names); err != nil {
			return fmt.Errorf("scenario: liveness: fault %d: %w", i, err)
		}
		if !slices.Contains(kinds, f.Kind) || f.At > l.At || f.Aim != nil ||
			slices.ContainsFunc(slices.Concat(f.On, f.And), IsPart) {
			return fmt.Errorf("scenario: liveness: fault %d must be one of %s, name its hosts, and begin by %v", i, kinds, l.At)
		}
	}
	return nil
}

// staysBroken returns what is special about a short run of three machines that ends with a staying fault. Each machine
// leads a slot.
func staysBroken(f Fault) Scenario {
	return Scenario{Topology: Topology{Together: true, Slots: 3}, FaultyPhase: time.Second,
		Liveness: &Liveness{Staying: []Fault{f}}}
}

// relayedRegistration returns a short run in which two of three backend hosts restart without a link to the catalog's
// leader, whichever host leads.
func relayedRegistration() Scenario {
	l := &Liveness{At: 2 * time.Second}
	metadata := []string{"metadata-1", "metadata-2", "metadata-3"}
	for i, host := range []string{"backend-1", "backend-2", "backend-3"} {
		others := slices.Concat(metadata[:i], metadata[i+1:])
		l.Before = append(l.Before, Fault{Kind: Power, On: []string{host}, For: l.At})
		l.Staying = append(l.Staying, Fault{Kind: Cut, On: []string{host}, And: others})
	}
	return Scenario{Topology: Topology{Secured: true}, FaultyPhase: time.Second, Liveness: l}
}

const (
	// The shares of the endings, among the seeds without yields.
	coreChance, catchUpChance, stillChance = 0.3, 0.12, 0.05
	// beforeMax bounds Liveness.At. The replicas of a host that is away for longer are replaced.
	beforeMax       = 8 * time.Second
	faultsBeforeMax = 4
	// A slow sync takes from slowSyncMs to one and a half times as long.
	slowSyncMs = 300
	// A link that loses large packets passes from packetBytes to twice as many.
	packetBytes = 700
)

// liveness draws the ending.
func (d *drawer) liveness() {
	chance := d.random.Float64()
	if d.Topology.Together { // there a broken link also separates frontends from leaders
		chance /= 2
	}
	switch {
	case d.Yields:
	case chance < coreChance:
		d.Liveness = d.faultsBefore(d.random.IntN(faultsBeforeMax + 1))
		for _, outsider := range d.outsiders() {
			d.leaveBroken(outsider)
		}
		if l := d.Liveness; !d.Topology.Together && d.random.IntN(3) == 0 { // it then has no connections and no caches
			l.Before = append(l.Before, Fault{Kind: Power, At: l.At, On: []string{d.pick(RoleFrontend)}})
		}
	case chance < coreChance+catchUpChance:
		d.Liveness = d.faultsBefore(1 + d.random.IntN(faultsBeforeMax))
		d.Liveness.CatchUp = true
		d.Liveness.Staying = []Fault{d.faultOf(oneOf(d, d.outsiders()), []FaultKind{Stop, Power})}
	case chance < coreChance+catchUpChance+stillChance:
		f := Fault{Kind: Cut, On: []string{d.pick(RoleFrontend)}}
		if d.Topology.Together || d.Topology.Frontends == 1 || d.random.IntN(2) == 0 {
			f = Fault{Kind: SlowSync, Arg: slowSyncMs, On: namesWhere(d.Topology.Hosts(), Host.KeepsData)}
		}
		d.Liveness = &Liveness{Staying: []Fault{f}, Still: true}
	}
}

func oneOf[T any](d *drawer, all []T) T { return all[d.random.IntN(len(all))] }

// storing returns the hosts that have replicas from the beginning.
func (d *drawer) storing() []Host {
	return slices.DeleteFunc(d.Topology.Hosts(), func(h Host) bool { return !h.KeepsData() || h.Spare })
}

// peers returns the hosts that may be in a raft group with h, and h itself.
func (d *drawer) peers(h Host) []Host {
	return slices.DeleteFunc(d.storing(), func(p Host) bool { return p.Role != h.Role || p.Cell != h.Cell })
}

// ails reports whether a host gets a wild clock, or hidden damage on its disk.
func (s *Scenario) ails(h Host) bool {
	return s.ClockLeapsOn(h.Name) || slices.ContainsFunc(s.Faults, func(f Fault) bool {
		return (f.Kind == BitRot || f.Kind == Misdirected) && slices.Contains(f.On, h.Name)
	})
}

// outsiders draws the hosts that are not in the core: one of each role in each cell. A host that ails comes first.
func (d *drawer) outsiders() (outside []Host) {
	for _, h := range d.storing() {
		peers := d.peers(h)
		switch at := slices.IndexFunc(peers, d.ails); {
		case h != peers[0]:
		case at >= 0:
			outside = append(outside, peers[at])
		default:
			outside = append(outside, oneOf(d, peers))
		}
	}
	return outside
}

// faultsBefore draws the beginning of an ending.
func (d *drawer) faultsBefore(count int) *Liveness {
	l := &Liveness{}
	if count > 0 {
		l.At = d.between(beforeMax/4, beforeMax).Round(time.Millisecond)
	}
	for range count {
		f := d.faultOf(oneOf(d, d.storing()), kindsWith(staysOnLinks, staysOnHosts))
		f.At = d.between(0, l.At).Truncate(time.Millisecond)
		f.For = min(d.between(lastingMin, beforeMax).Round(time.Millisecond), l.At-f.At)
		l.Before = append(l.Before, f)
	}
	return l
}

// leaveBroken lets the faults stay that an outsider has when the core heals, and draws further ones.
func (d *drawer) leaveBroken(outsider Host) {
	l, alone := d.Liveness, []string{outsider.Name}
	more := 1 + d.random.IntN(4)/3
	for _, f := range l.Before {
		switch {
		case f.At+f.For < l.At:
			continue
		case slices.Contains(f.On, outsider.Name):
			f.On = alone
		case f.BreaksLinks() && (len(f.And) == 0 || slices.Contains(f.And, outsider.Name)):
			f.And = alone
		default:
			continue
		}
		f.At, f.For = 0, 0
		l.Staying = append(l.Staying, f)
	}
	for range more { // the faulty phase has staying faults of whole hosts too, so links count twice here
		l.Staying = append(l.Staying, d.faultOf(outsider, kindsWith(staysOnLinks, staysOnLinks, staysOnHosts)))
	}
}

// faultOf draws a fault of a host, of one of its links, or of all its links.
func (d *drawer) faultOf(h Host, kinds []FaultKind) Fault {
	f := Fault{Kind: oneOf(d, kinds), On: []string{h.Name}}
	switch f.Kind {
	case SmallOnly:
		f.Arg = packetBytes + d.random.Int64N(packetBytes)
	case SlowSync:
		f.Arg = slowSyncMs + d.random.Int64N(slowSyncMs/2)
	case FullDisk:
		f.Arg = oneOf(d, []int64{0, RoomLeast})
	}
	if !f.BreaksLinks() {
		return f
	}
	if d.random.IntN(2) == 0 {
		f.And = []string{oneOf(d, slices.DeleteFunc(d.peers(h), func(p Host) bool { return p == h })).Name}
	}
	if directed := f.Kind != Cut && f.Kind != SmallOnly; directed && d.random.IntN(3) == 0 {
		if f.On, f.And = f.And, f.On; f.On == nil {
			f.On = d.everybodyBut(h.Name)
		}
	}
	return f
}
