package scenario

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/sim/witness"
)

// Bounds of the faults that are drawn.
const (
	faultsDrawnMax   = 14
	lastingMin       = 100 * time.Millisecond
	kindChance       = 0.3
	roleTargetChance = 0.4
	brokenChance     = 0.4
	failpointChance  = 0.25
	slowPairMaxMs    = 30
	resetsMax        = 40
	// A host is certain to be refused with an old disk if the catalog has noted since how far its journal had come.
	// That takes a second or two, and a metadata service that works.
	oldDiskImage, oldDiskAt = 3 * time.Second, 7 * time.Second
	rotsMax                 = 3
	rottenBacklogChance     = 0.2
	leapChance              = 0.4
	leap                    = 365 * 24 * time.Hour
)

// drawer draws a scenario. random is the stream of the present row of features.
type drawer struct {
	*Scenario
	size
	random *rand.Rand
	// victims are the hosts whose disks may be damaged and whose clocks may be wild: one of each role that has disks.
	victims []string
}

// faults draws the faulty phase, with faults of a few kinds.
func (d *drawer) faults() {
	d.FaultyPhase = d.between(d.faultyMin, d.faultyMax).Round(time.Millisecond)
	d.victims = []string{d.pick(RoleBackend), d.pick(RoleMetadata)}
	if d.Topology.Together {
		d.victims[1] = d.victims[0]
	}
	quiet := d.random.Float64() < d.quietChance
	sharesVIP := d.Topology.VIPs > 0 || !d.Topology.Together && d.Topology.Balancers > 1
	possible := slices.DeleteFunc(slices.Clone(faultRows), func(k faultRow) bool {
		return k.draw == nil || !sharesVIP && k.kind.is(needsVIP)
	})
	var kinds []faultRow
	for _, k := range possible {
		if d.random.Float64() < kindChance {
			kinds = append(kinds, k)
		}
	}
	if len(kinds) == 0 {
		kinds = append(kinds, possible[d.random.IntN(len(possible))])
	}
	count := d.faultsMin + d.random.IntN(faultsDrawnMax-d.faultsMin+1)
	if quiet {
		count = 0
	}
	damages := false
	for range count {
		k := kinds[d.random.IntN(len(kinds))]
		f := Fault{Kind: k.kind, At: d.between(firstFault, d.FaultyPhase).Round(time.Millisecond)}
		if k.kind.is(lasts | timed) {
			f.For = d.lasting()
		}
		k.draw(d, &f)
		damages = damages || k.kind.damagesVictim()
		d.Faults = append(d.Faults, f)
	}
	d.calmBeforeOldDisk()
	if count > 0 {
		d.broken(damages)
		d.failpoints()
	}
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// rottenBacklog lets parts of long backlogs rot on all hosts, once.
func (d *drawer) rottenBacklog() {
	possible := d.Topology.OpenMessages > 0
	if d.random.Float64() >= rottenBacklogChance || !possible {
		return
	}
	d.Faults = append(d.Faults, Fault{
		Kind: BacklogRot, At: d.between(firstFault, d.FaultyPhase).Round(time.Millisecond), On: d.all(RoleBackend),
		Arg: int64(1 + d.random.IntN(rotsMax)),
	})
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// laterDisk lets a host lose its disk that was added, or belongs to a further cell. No other disk may be damaged then.
func (d *drawer) laterDisk() {
	hosts, from := d.inLaterCells(), firstFault
	for _, f := range d.Faults {
		if f.Stays || f.Kind == FolderRot || f.Kind.damagesVictim() {
			return
		}
		if f.Kind == HostAdded && f.At < d.FaultyPhase-joinTime && !slices.Contains(hosts, f.On[0]) {
			hosts, from = f.On, f.At
		}
	}
	if len(hosts) == 0 || d.random.Float64() >= laterDiskChance {
		return
	}
	d.Faults = append(d.Faults, Fault{Kind: Wipe, On: []string{hosts[d.random.IntN(len(hosts))]}, For: d.lasting(),
		At: d.between(from+joinTime, d.FaultyPhase).Round(time.Millisecond)})
	slices.SortStableFunc(d.Faults, func(a, b Fault) int { return int(a.At - b.At) })
}

// calmBeforeOldDisk moves all other faults behind that of an old disk. There is one at most.
func (d *drawer) calmBeforeOldDisk() {
	first := slices.IndexFunc(d.Faults, func(f Fault) bool { return f.Kind == OldDisk })
	if first < 0 {
		return
	}
	old := d.Faults[first]
	d.Faults = slices.DeleteFunc(d.Faults, func(f Fault) bool { return f.Kind == OldDisk })
	for i := range d.Faults {
		d.Faults[i].At = max(d.Faults[i].At, old.At)
	}
	d.Faults = append(d.Faults, old)
}

// failpointNames are the marked places in the product's code.
var failpointNames = []string{
	"chasqui/node/wal/wal/beforeNewSegment", "chasqui/node/wal/wal/beforeWrite", "chasqui/node/wal/wal/afterWrite",
	"chasqui/node/wal/wal/beforeSync", "chasqui/node/wal/wal/afterSync",
}

// failpoints are active in a quarter of the seeds, on one host that has a disk, each with a quarter's chance: the
// program ends or sleeps there now and then.
func (d *drawer) failpoints() {
	host := d.pick([]string{RoleBackend, RoleMetadata}[d.random.IntN(2)])
	if d.random.Float64() >= failpointChance {
		return
	}
	var terms []string
	for _, name := range failpointNames {
		if d.random.Float64() >= failpointChance {
			continue
		}
		term := fmt.Sprintf("%.1f%%panic", 0.1+d.random.Float64()*2)
		if d.random.IntN(2) == 0 {
			term = fmt.Sprintf("%.1f%%sleep(%d)", 0.5+d.random.Float64()*10, 1+int(d.exponential(100)))
		}
		terms = append(terms, name+"="+term)
	}
	if len(terms) > 0 {
		d.Failpoints = map[string]string{host: strings.Join(terms, ";")}
	}
}

// broken draws hosts that do not come back when the faults end: at most one of each role.
func (d *drawer) broken(damages bool) {
	roles := []string{RoleBackend, RoleMetadata, RoleFrontend, RoleBalancer}
	if d.Topology.Together {
		roles = []string{RoleServe}
	}
	for _, role := range roles {
		if d.random.Float64() >= brokenChance || len(d.all(role)) == 1 {
			continue
		}
		name := d.pick(role)
		if damages {
			for _, victim := range d.victims {
				if d.role(victim) == role {
					name = victim
				}
			}
		}
		at := d.between(d.FaultyPhase/2, d.FaultyPhase).Round(time.Millisecond)
		f := Fault{At: at, On: []string{name}, Stays: true}
		ways := []FaultKind{Power, Cut, CutOneWay, HungDisk}
		if role == RoleFrontend || role == RoleBalancer {
			ways = ways[:3]
		}
		f.Kind = ways[d.random.IntN(len(ways))]
		if f.Kind == CutOneWay && d.random.IntN(2) == 0 {
			// The host hears the others and is not heard, or the other way round.
			f.On, f.And = d.everybodyBut(name), f.On
		}
		d.Faults = append(d.Faults, f)
	}
}

func (d *drawer) everybodyBut(name string) []string {
	return namesWhere(d.Topology.Hosts(), func(h Host) bool { return h.Name != name })
}

// inLaterCells returns the hosts of all cells but the first.
func (d *drawer) inLaterCells() []string {
	return namesWhere(d.Topology.Hosts(), func(h Host) bool { return h.Cell > 0 })
}

// spare is the backend host that was not there from the beginning.
func (d *drawer) spare() string {
	hosts := d.Topology.Of(RoleBackend)
	return hosts[slices.IndexFunc(hosts, func(h Host) bool { return h.Spare })].Name
}

// readAgain repeats a damage and, in half of the cases, restarts its victim soon: that is when journals are read.
func (d *drawer) readAgain(f *Fault, more int) {
	for range more {
		d.Faults = append(d.Faults, *f)
	}
	if d.random.IntN(2) == 0 {
		soon := time.Duration(d.exponential(float64(time.Second))).Round(time.Millisecond)
		d.Faults = append(d.Faults, Fault{Kind: Kill, At: min(f.At+soon, d.FaultyPhase), On: f.On})
	}
}

// target picks one host: any host, or the one that has a given role when the fault begins.
func (d *drawer) target() []string {
	if d.random.Float64() < roleTargetChance {
		return []string{d.part()}
	}
	var all []string
	for _, role := range []string{RoleBalancer, RoleFrontend, RoleMetadata, RoleBackend, RoleBackend} {
		all = append(all, d.all(role)...)
	}
	return []string{all[d.random.IntN(len(all))]}
}

// part is a part that some host plays at the moment of the fault.
func (d *drawer) part() string {
	switch n := d.random.IntN(d.Topology.Slots + 2); n {
	case 0:
		return LeaderPrefix + witness.CatalogGroup
	case 1:
		if d.Topology.Together && d.Topology.VIPs == 0 {
			return d.pick(RoleFrontend)
		}
		return VIPHolder
	default:
		return LeaderPrefix + witness.SlotGroup(n-2)
	}
}

// withDisk is one host that has a disk.
func (d *drawer) withDisk() []string {
	if d.random.Float64() < roleTargetChance {
		return []string{LeaderPrefix + witness.SlotGroup(d.random.IntN(d.Topology.Slots))}
	}
	return []string{d.pick([]string{RoleBackend, RoleBackend, RoleMetadata}[d.random.IntN(3)])}
}

// victim is the backend host, or more seldom the metadata host, whose disk may be damaged.
func (d *drawer) victim() []string {
	if d.random.IntN(3) == 0 {
		return d.victims[1:]
	}
	return d.victims[:1]
}

// sides draws the two sides of a fault between hosts: one host against all, a frontend against the backends, a leader
// against the other backends (clients still reach it), or a group against a group.
func (d *drawer) sides(f *Fault) {
	switch d.random.IntN(5) {
	case 0:
		f.On = d.target()
		return
	case 1: // commands arrive and answers do not, or the other way round
		f.On, f.And = d.all(RoleBackend), []string{d.pick(RoleFrontend)}
		if d.random.IntN(2) == 0 {
			f.On, f.And = f.And, f.On
		}
		return
	case 2:
		f.On, f.And = []string{LeaderPrefix + witness.SlotGroup(d.random.IntN(d.Topology.Slots))}, d.all(RoleBackend)
		if d.random.IntN(2) == 0 {
			f.For = min(f.For, time.Second+f.For/4) // about as long as an election takes
		}
		return
	}
	for _, h := range d.Topology.Hosts() {
		switch d.random.IntN(3) {
		case 0:
			f.On = append(f.On, h.Name)
		case 1:
			f.And = append(f.And, h.Name)
		}
	}
	if len(f.On) == 0 || len(f.And) == 0 {
		f.On, f.And = d.target(), nil
	}
}

func (d *drawer) all(role string) []string { return Names(d.Topology.Of(role)) }

func (d *drawer) pick(role string) string {
	all := d.all(role)
	return all[d.random.IntN(len(all))]
}

func (d *drawer) role(name string) string {
	for _, h := range d.Topology.Hosts() {
		if h.Name == name {
			return h.Role
		}
	}
	panic(fmt.Sprintf("no host is called %s", name))
}

func (d *drawer) between(from, to time.Duration) time.Duration {
	return from + time.Duration(d.random.Int64N(int64(to-from)))
}

// lasting draws a duration: short ones are as likely as long ones on a logarithmic scale.
func (d *drawer) lasting() time.Duration {
	scale := math.Log(float64(d.lastingMax) / float64(lastingMin))
	return time.Duration(float64(lastingMin) * math.Exp(d.random.Float64()*scale)).Round(time.Millisecond)
}

func (d *drawer) exponential(mean float64) float64 { return d.random.ExpFloat64() * mean }

// calls draws a number of system calls after which a program ends.
func (d *drawer) calls() int64 { return 1 + int64(math.Exp(d.random.Float64()*math.Log(30_000))) }
