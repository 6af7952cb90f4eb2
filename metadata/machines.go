package metadata

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"chasqui/metadata/copies"
	"chasqui/node/health"
)

// This file works out which hosts run on the same machine. Addresses do not show that, because each container has its
// own. So hosts also report the boot ID of their kernel. Virtual machines on one server cannot be told from separate
// machines.

// mergeMachines gives all hosts on one kernel the same Machine, which is the first of their names.
func mergeMachines(hosts map[string]copies.Host) {
	names := map[string]string{} // by boot ID
	for _, id := range slices.Sorted(maps.Keys(hosts)) {
		host := hosts[id]
		if host.BootID == "" {
			continue
		}
		if names[host.BootID] == "" {
			names[host.BootID] = host.Machine
		}
		host.Machine = names[host.BootID]
		hosts[id] = host
	}
}

// SharedMachine returns a machine whose loss would stop a Raft group, or "". If the cluster survives the loss of any
// one host, such a machine must run several hosts.
func (s *Status) SharedMachine() string {
	machine, _ := s.firstFatalLoss(s.groups(), machineOf)
	return machine
}

func machineOf(c copies.Copy) string { return c.Machine }

// hostOnUnknownMachine returns a host that has a copy and has not reported its kernel, or "".
func (s *Status) hostOnUnknownMachine(groups []copies.Group) string {
	hosts := s.hosts()
	for _, id := range failureDomains(groups, func(c copies.Copy) string { return c.ID }) {
		if hosts[id].BootID == "" {
			return id
		}
	}
	return ""
}

// FrontendsShareMachine reports whether several frontends serve clients, and all of them run on one kernel.
func (s *Status) FrontendsShareMachine() bool {
	var kernels []string
	for i := range s.Edge {
		if e := &s.Edge[i]; e.Role == RoleFrontend && e.AgeMs < frontendSilenceMax.Milliseconds() && !e.Draining {
			kernels = append(kernels, e.Vitals.BootID)
		}
	}
	return len(kernels) > 1 && kernels[0] != "" && len(slices.Compact(kernels)) == 1
}

// sharedMachineProblems warns of each machine that has several copies of a group, and whose loss would stop that group
// even if all copies were in sync. Hosts at loopback addresses, as those of "chasqui up", need no warning.
func sharedMachineProblems(groups []copies.Group) (problems []health.Problem) {
	for _, machine := range failureDomains(groups, machineOf) {
		if ip, err := netip.ParseAddr(machine); machine == "localhost" || (err == nil && ip.IsLoopback()) {
			continue
		}
		lost := func(c copies.Copy) bool { return c.Machine == machine }
		at := slices.IndexFunc(groups, func(g copies.Group) bool {
			return g.Count(lost) > 1 && g.Repaired().Obstacle(lost) != ""
		})
		if at < 0 {
			continue
		}
		var ids []string
		for _, c := range groups[at].Copies {
			if lost(c) {
				ids = append(ids, c.ID)
			}
		}
		slices.Sort(ids)
		text := fmt.Sprintf("the loss of this machine would stop %s: it runs %s", groups[at].Name, strings.Join(ids, ", "))
		problems = append(problems, health.Problem{Code: health.MachineShared, Subject: "machine " + machine, Text: text})
	}
	return problems
}
