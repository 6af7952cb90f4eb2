package faults

import (
	"math"
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
	"chasqui/sim/world"
)

const (
	// produceAfterHeal is how long producers continue after the faults have ended, to show that sends work again.
	produceAfterHeal = 8 * time.Second
	// staleVIPExtra is added if a client had a stale ARP entry for the virtual IP. The client refreshes it only after five
	// seconds without a response (sim/world), and a connection may have to time out first.
	staleVIPExtra = 7 * time.Second
	// metadataDownExtra is added if a metadata host stays down. After all hosts have lost power, the other metadata hosts
	// wait about three seconds for its response (node/replication/rejoin_stale.go), and the backends wait for them.
	metadataDownExtra = 4 * time.Second
	// lastFrontendExtra is added if the last usable frontend is still stopping. It may drain for seven seconds, and the
	// balancers take the virtual IP again only after its restart.
	lastFrontendExtra = 4 * time.Second
)

// Heal ends all faults except the permanent ones (Fault.Stays). It resumes every paused host.
func (in *Injector) Heal() {
	var staying []string
	for _, a := range in.Active {
		if a.Stays {
			staying = append(staying, a.String())
		}
	}
	in.cluster.Tell(nil, "phase", "the faults end; what stays: "+cluster.OrNone(staying))
	in.endFaults()
	in.cluster.Congest(0)
	in.Clients.KeepQueues() // administrators stop deleting queues
	in.Healed, in.frontendsLate = true, in.lastFrontendStops()
	in.joinsLate = in.metadataHostJoinsLate()
	for _, m := range in.cluster.Members {
		m.Host.Resume()                                    // a permanent fault may have paused it
		m.Host.CrashAtCall(math.MaxInt64, world.CrashKill) // cancels a crash that is due at the nth system call
		m.ScheduledCrash = ""
		if in.Scenario.Failpoints[m.Spec.Name] != "" {
			m.Host.Crash(world.CrashKill) // it restarts without failpoints
		}
	}
}

// ProduceAfterHeal returns how long producers continue after the faults have ended.
func (in *Injector) ProduceAfterHeal() time.Duration {
	allowed := produceAfterHeal
	for _, e := range in.SendExcuses() {
		allowed += e.To - e.From
	}
	return allowed
}

// SendExcuses returns the times that follow produceAfterHeal, in which sends may still fail.
func (in *Injector) SendExcuses() (excuses []outcome.Excuse) {
	end := in.Scenario.FaultyPhase + produceAfterHeal
	add := func(name outcome.ExcuseName, extra time.Duration) {
		excuses = append(excuses, outcome.Excuse{Name: name, From: end, To: end + extra})
		end += extra
	}
	if slices.ContainsFunc(in.Scenario.Faults, func(f scenario.Fault) bool { return f.Kind == scenario.StaleVIP }) {
		add(outcome.StaleAddress, staleVIPExtra)
	}
	if in.repairer.repairsLate() {
		add(outcome.LateRepair, repairExtra)
	}
	if in.joinsLate || slices.ContainsFunc(in.Scenario.Faults, in.staysOnMetadataHost) {
		add(outcome.MetadataDown, metadataDownExtra)
	}
	if in.frontendsLate {
		add(outcome.LastFrontend, lastFrontendExtra)
	}
	return excuses
}

// metadataHostJoinsLate reports whether a metadata host has lost its data, and the service must wait for it. That is
// the case if the catalog has no leader, because such a host does not vote at once. With "chasqui serve" it is also the
// case while the host has not started yet, because its other roles wait for it to join.
func (in *Injector) metadataHostJoinsLate() bool {
	hosts := in.cluster.Present(scenario.RoleMetadata)
	if in.Scenario.Topology.Together && slices.ContainsFunc(hosts, (*cluster.Member).Blank) {
		return true
	}
	hasLostData := func(m *cluster.Member) bool { return m.Rejoin }
	return in.cluster.Witness.Leader(witness.CatalogGroup) == "" && slices.ContainsFunc(hosts, hasLostData)
}

// lastFrontendStops reports whether a frontend is stopping, and each other frontend is stopping too or has a fault
// of its own. A cut between many hosts and a backend is no fault of a frontend.
func (in *Injector) lastFrontendStops() (stops bool) {
	for _, m := range in.cluster.Present(scenario.RoleFrontend) {
		if slices.ContainsFunc(in.Active, func(a *Active) bool { return len(a.Hosts) == 1 && a.Hosts[0] == m }) {
			continue
		}
		if stops = m.StopRequested && m.Host.Running(); !stops {
			break
		}
	}
	return stops
}

func (in *Injector) staysOnMetadataHost(f scenario.Fault) bool {
	isMetadata := func(side []string) bool {
		return len(side) == 1 && slices.ContainsFunc(in.Scenario.Topology.Of(scenario.RoleMetadata),
			func(h scenario.Host) bool {
				return h.Name == side[0]
			})
	}
	return f.Stays && (isMetadata(f.On) || isMetadata(f.And)) // the fault's two sets of hosts
}

// preventsFounding reports whether a fault would take a metadata host away for good, before the catalog and all its
// shards have had a leader. Their first start needs all members (replication.Config.BootstrapNeedsAll).
func (in *Injector) preventsFounding(f *scenario.Fault) bool {
	if f.Kind == scenario.Lag || !in.staysOnMetadataHost(*f) {
		return false
	}
	term, _ := in.cluster.Witness.Term(witness.CatalogGroup)
	for shard := 1; shard <= in.Scenario.Topology.Shards && term > 0; shard++ {
		term, _ = in.cluster.Witness.Term(witness.ShardGroup(shard))
	}
	return term == 0
}
