package scenario

import (
	"maps"
	"slices"
	"strings"

	"chasqui/sim/witness"
	"chasqui/sim/workload"
)

// Removal takes something out of a shallow copy of a scenario, with all that depends on it. The result may be
// unchanged, or not valid.
type Removal = func(s *Scenario)

// Removals returns a removal for each feature, also for the features of clients. A feature comes before the features of
// its table that it needs.
func Removals() []Removal { return removalsOf(allFeatures()) }

func removalsOf(rows []feature) (removals []Removal) {
	for _, f := range slices.Backward(rows) {
		if f.remove != nil {
			removals = append(removals, func(s *Scenario) {
				if f.has == nil || f.has(s) {
					s.take(f.remove)
				}
			})
		}
	}
	return removals
}

// QueueRemovals returns removals of the network, of each node and of each queue.
func (s *Scenario) QueueRemovals() []Removal { return ofPlan(s.Workload.QueueRemovals()) }

// ThreadRemovals returns a removal for each thread of the clients. They must be used in their order.
func (s *Scenario) ThreadRemovals() []Removal { return ofPlan(s.Workload.ThreadRemovals()) }

func ofPlan(all []func(*workload.Plan)) (removals []Removal) {
	for _, remove := range all {
		removals = append(removals, func(s *Scenario) { s.take(inPlan(remove)) })
	}
	return removals
}

func inPlan(remove func(*workload.Plan)) func(s *Scenario) {
	return func(s *Scenario) {
		s.Workload = s.Workload.Clone()
		remove(&s.Workload)
	}
}

// take calls remove. Then it removes the features that no longer fit, and the hosts that have lost their purpose.
func (s *Scenario) take(remove func(s *Scenario)) {
	before, t := *s, &s.Topology
	remove(s)
	for i := range features {
		if f := &features[i]; f.name != "" && f.has(s) && !f.possible(s) && f.possible(&before) {
			f.remove(s)
		}
	}
	t.Applications -= before.applications() - s.applications()
	t.Consoles -= max(1, before.consoles()) - max(1, s.consoles())
	t.SpareMetadata = max(0, t.SpareMetadata-before.sparesForLosses()+s.sparesForLosses())
	if before.Loses(LossHosts) && !s.Loses(LossHosts) {
		t.Replacements = 0
	}
	if *t != before.Topology {
		names, groups := t.names(), s.raftGroups()
		s.dropTargets(func(name string) bool {
			group, leads := strings.CutPrefix(name, LeaderPrefix)
			return !names[name] && name != VIPHolder && !takesPart(name) && !(leads && slices.Contains(groups, group))
		})
	}
}

// editFaults calls edit with a copy of each fault, also in the ending. A fault goes if edit returns false.
func (s *Scenario) editFaults(edit func(f *Fault) bool) {
	edited := func(faults []Fault) (left []Fault) {
		for _, f := range faults {
			if edit(&f) {
				left = append(left, f)
			}
		}
		return left
	}
	if s.Faults = edited(s.Faults); s.Liveness != nil {
		l := *s.Liveness
		l.Before, l.Staying = edited(l.Before), edited(l.Staying)
		s.Liveness = &l
	}
}

func (s *Scenario) dropFaults(kinds ...FaultKind) {
	s.editFaults(func(f *Fault) bool { return !slices.Contains(kinds, f.Kind) })
}

// retarget gives faults and failpoints other hosts. The empty name is no host, and a fault that loses a side goes.
func (s *Scenario) retarget(rename func(name string) string) {
	side := func(names *[]string) bool {
		old := *names
		*names = nil
		for _, name := range old {
			if name = rename(name); name != "" {
				*names = append(*names, name)
			}
		}
		return len(*names) > 0 || len(old) == 0
	}
	s.editFaults(func(f *Fault) bool { return side(&f.On) && side(&f.And) })
	points := map[string]string{}
	for _, host := range slices.Sorted(maps.Keys(s.Failpoints)) {
		if name := rename(host); name != "" {
			points[name] = s.Failpoints[host]
		}
	}
	if s.Failpoints = nil; len(points) > 0 {
		s.Failpoints = points
	}
}

func (s *Scenario) dropTargets(gone func(name string) bool) {
	s.retarget(func(name string) string {
		if gone(name) {
			return ""
		}
		return name
	})
}

// mergeLeaders aims the faults of the leaders of some raft groups at the leader of another group.
func (s *Scenario) mergeLeaders(group func(int) string, last int, into string) {
	s.retarget(func(name string) string {
		for i := 1; i <= last; i++ {
			if name == LeaderPrefix+group(i) {
				return LeaderPrefix + into
			}
		}
		return name
	})
}

// removeServe gives each role its own hosts. The backend hosts get the faults of the machines.
func (s *Scenario) removeServe() {
	s.Topology.Together, s.Topology.Backends = false, s.Topology.Metadata
	s.retarget(func(name string) string { return strings.Replace(name, RoleServe, RoleBackend, 1) })
	s.removeHostKeys()
}

func (s *Scenario) removeHostKeys() {
	if !s.Topology.Together {
		s.Topology.Secured, s.Topology.SpareMetadata = false, 0
		s.dropFaults(MetadataReplaced, Growth)
	}
}

func (s *Scenario) removeBacklog() {
	s.Topology.OpenMessages, s.Topology.RunMessages, s.Topology.HeadersAhead = 0, 0, 0
	s.editFaults(func(f *Fault) bool {
		if f.Kind == FolderRot && f.Arg == decayRuns {
			f.Arg = 0
		}
		return f.Kind != BacklogRot
	})
}

func (s *Scenario) removeVirtualIPs() {
	t := &s.Topology
	if t.VIPs, t.Zoned, t.Balancers = 0, false, min(t.Balancers, 2); t.Together {
		s.dropFaults(kindsWith(needsVIP)...)
		s.dropTargets(func(name string) bool { return name == VIPHolder })
	}
}

func (s *Scenario) removeCells() {
	hosts := s.Topology.Hosts() // spare hosts inherit the names
	s.dropTargets(func(name string) bool {
		return slices.ContainsFunc(hosts, func(h Host) bool { return h.Name == name && h.Cell > 0 })
	})
	s.dropFaults(CellRemoved)
	s.Topology.Cells = 0
}

func (s *Scenario) removeShards() {
	s.mergeLeaders(witness.ShardGroup, s.Topology.Shards, witness.CatalogGroup)
	s.Topology.Shards = 0
}

func (s *Scenario) removeVersions() {
	s.Versions = ""
	s.dropFaults(Exchange)
}

// removeSlots leaves one slot, unless messages or partitions could move between slots.
func (s *Scenario) removeSlots() {
	t, plan := &s.Topology, &s.Workload
	if len(plan.Queues) > 1 || len(plan.Whole().Nodes) > 1 || len(plan.Episodes) > 0 || t.Migrates() || t.Cells > 1 ||
		s.AdminTask == TaskPartitions || len(s.Losses) > 0 {
		return
	}
	s.mergeLeaders(witness.SlotGroup, t.Slots-1, witness.SlotGroup(0))
	t.Slots = 1
}
