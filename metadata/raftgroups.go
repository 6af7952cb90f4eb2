package metadata

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"

	"chasqui/metadata/copies"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// This file extracts the Raft groups from a Status, for the checks in maystop.go, survival.go, layout.go and lag.go.
// There are two kinds of group:
//
//   - The slots run on the backend hosts, and store the partitions of queues.
//   - The control plane is the catalog of the metadata hosts. A large installation also has shards of the catalog, or
//     further cells (groups of backend hosts), each with a Raft group of managers.
//
// A copy is a voting replica. Package copies determines which copies are in sync.

// groups returns the copies of all Raft groups: first the slots, then the control plane.
func (s *Status) groups() (groups []copies.Group) {
	hosts := s.hosts()
	for i := range s.Slots {
		groups = append(groups, s.Slots[i].copies(hosts))
	}
	return append(groups, s.controlPlaneCopies(hosts)...)
}

// copies returns the copies of the slot's Raft group. hosts is the result of Status.hosts.
func (s *SlotStatus) copies(hosts map[string]copies.Host) copies.Group {
	var placed []replicas.MemberName
	for i := range s.Replicas {
		// placed names the replicas that the slot should have. copies.Of uses these names only if the slot has no leader.
		//
		// A name consists of a host ID and a replica number. The number is unknown for a replica that is missing from the
		// heartbeats. So every name gets 0, which is the number of an initial replica.
		placed = append(placed, replicas.NameOf(s.Replicas[i].HostID, 0))
	}
	reports := s.reportedReplicas()
	return copies.Of(s.name(), reports, placed, func(id string) copies.Host {
		host := hosts[id]
		host.Silent = !copies.Reports(reports, id)
		return host
	})
}

// reportedReplicas returns the Raft status of each replica of the slot that appears in a recent heartbeat.
func (s *SlotStatus) reportedReplicas() (group []replicas.Status) {
	for _, r := range s.Replicas {
		if r.Reported {
			group = append(group, r.Group)
		}
	}
	return group
}

func (s *SlotStatus) name() string { return fmt.Sprint("slot-", s.Slot) }

// joiner returns the host of the new replica of a slot whose membership is changing. That replica is listed last.
func (s *SlotStatus) joiner() string { return s.Replicas[len(s.Replicas)-1].HostID }

// controlPlaneCopies returns the copies of each Raft group of the control plane. hosts is the result of s.hosts.
func (s *Status) controlPlaneCopies(hosts map[string]copies.Host) (groups []copies.Group) {
	for _, reports := range s.controlPlaneGroups() {
		// There is no list of placed replicas (nil), so the voters are taken from the reports alone.
		groups = append(groups, copies.Of(reports[0].Name, reports, nil, func(id string) copies.Host {
			return copies.Host{Zone: hosts[id].Zone, Machine: hosts[id].Machine, Problems: s.lostFiles(id, hosts[id])}
		}))
	}
	return groups
}

// lostFiles returns the problems which say that the host with this ID has lost files, and so could not restart.
//
// A member of the control plane can also be a backend host, with problems of many kinds. Of these, only lost files
// affect the host's replicas in the control plane.
func (s *Status) lostFiles(id string, host copies.Host) []health.Problem {
	return slices.DeleteFunc(slices.Concat(s.Problems, host.Problems), func(p health.Problem) bool {
		return p.Code != health.FilesLost || p.Subject != id
	})
}

// controlPlaneGroups returns, for each Raft group of the control plane, the reports of its replicas.
func (s *Status) controlPlaneGroups() [][]replicas.Status {
	groups := groupsOf(s.Members)
	for i := range s.Cells {
		groups = append(groups, groupsOf(s.Cells[i].Members)...)
	}
	return groups
}

// groupsOf regroups the reports of the reachable members by Raft group. The result is sorted by group number, so the
// root catalog comes first, and its shards follow.
func groupsOf(members []MemberStatus) (groups [][]replicas.Status) {
	reported := map[uint32][]replicas.Status{}
	for i := range members {
		if !members[i].Reachable {
			continue
		}
		for _, group := range append([]replicas.Status{members[i].Group}, members[i].Shards...) {
			reported[group.Group] = append(reported[group.Group], group)
		}
	}
	for _, number := range slices.Sorted(maps.Keys(reported)) {
		groups = append(groups, reported[number])
	}
	return groups
}

// CatalogVoters returns the voters in the Raft group of the metadata hosts, according to its leader. Without a leader,
// it uses the configuration of any reachable member.
func (s *Status) CatalogVoters() []replicas.MemberName {
	groups := groupsOf(s.Members)
	if len(groups) == 0 {
		return nil
	}
	if leader := copies.Leader(groups[0]); leader != nil {
		return leader.Configuration.Voters
	}
	return groups[0][0].Configuration.Voters
}

// VotesOnCatalog reports whether the reachable metadata host m is a voter, as opposed to a non-voter that is still
// copying the catalog.
func (s *Status) VotesOnCatalog(m *MemberStatus) bool {
	return slices.Contains(s.CatalogVoters(), replicas.NameOf(m.Group.HostID, m.Group.Number))
}

// IsMetadataHost reports whether the host id is a voter in the Raft group of the metadata hosts, even if it is
// unreachable.
func (s *Status) IsMetadataHost(id string) bool {
	return slices.ContainsFunc(s.CatalogVoters(), func(m replicas.MemberName) bool { return m.HostID() == id })
}

// hosts returns the hosts that store data, by their IDs. These are the metadata hosts, the managers of further cells,
// and the accepted backend hosts.
func (s *Status) hosts() map[string]copies.Host {
	hosts := map[string]copies.Host{}
	add := func(id, zone, address string, host copies.Host) {
		if zone == "" {
			zone = hosts[id].Zone // a host with several roles is added once for each, and one of them may lack the zone
		}
		host.BootID = cmp.Or(host.BootID, hosts[id].BootID)
		if zone != defaultZone {
			host.Zone = zone
		}
		host.Machine, _, _ = net.SplitHostPort(address) // if the address has no port, the machine stays unknown
		hosts[id] = host
	}
	members := s.Members
	for i := range s.Cells {
		members = slices.Concat(members, s.Cells[i].Members)
	}
	for i := range members {
		add(members[i].ID, members[i].Zone, members[i].Address, copies.Host{BootID: members[i].Vitals.BootID})
	}
	for i := range s.Backends {
		if b := &s.Backends[i]; b.Registration == RegistrationAccepted {
			add(b.Host.ID, b.Host.Zone, b.Host.Address, copies.Host{BootID: b.Vitals.BootID, Problems: b.Problems})
		}
	}
	mergeMachines(hosts)
	return hosts
}

// defaultZone is the zone of a host that was started without --zone. It is treated as unknown, so that it does not
// count as a further data center.
const defaultZone = "local"
