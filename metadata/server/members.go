package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// This file replaces metadata hosts, by changing the members of the catalog's own Raft group. Operators define the
// desired members through TLS keys: they invite a new host, which gets a key with the metadata role, and they revoke
// the key of a lost host. The leader then changes the Raft configuration until it matches the keys.
//
// The steps are the same as for the Raft groups of backend hosts, the slots. So the leader describes its own group as a
// placement.Cell with a single slot, and lets package placement choose each step. It keeps no durable state, and does
// no harm if it has been deposed meanwhile.

// Two values describe the hosts throughout this file:
//
//   - invited has the address of each metadata host that has a key or an invitation, by host ID.
//   - reports has the Raft status of the catalog's replica on each reachable host, beginning with the leader's.

// bootstrapReplica is the number of the replicas that have bootstrapped a Raft group. Each replica that is added later
// has a new number.
const bootstrapReplica = 0

// membersInterval is how often the leader compares the members with the keys.
const membersInterval = time.Second

// reconcileMembers replaces metadata hosts while this host is the leader. It runs until ctx ends. The hosts of a
// sharded catalog cannot be replaced in this way.
func (s *Server) reconcileMembers(ctx context.Context) {
	// p remembers between rounds how long a new replica has kept up, and how long a host has been down.
	p := newPlacementState(s)
	for node.WaitAligned(ctx, s.host.Clock, membersInterval) == nil {
		if !s.mayChangeMembers() {
			p = newPlacementState(s)
			s.catalogStep.Store(nil)
			s.standby.Store(s.waitsForVoter(ctx))
			continue
		}
		step := p.nextCatalogStep(ctx)
		s.catalogStep.Store(&step) // for the status
		if step.Action == replicas.NoAction {
			continue
		}

		// This host may have been elected a moment ago, and not have applied all revocations yet. So the step is computed
		// again after a read barrier.
		if s.readBarrierWithin(ctx, s.cfg.ProposeTimeout) != nil {
			continue
		}
		step = p.nextCatalogStep(ctx)
		if step.Action == replicas.NoAction {
			continue
		}
		if err := s.executeMemberStep(ctx, &step); err != nil {
			s.host.Log.Info("cannot change the metadata hosts' membership", "wanted", step.Text, "error", err)
			continue
		}
		s.host.Log.Info(step.Text)
	}
}

// mayChangeMembers reports whether this host is the leader, and the catalog has no shards.
func (s *Server) mayChangeMembers() bool {
	return s.replica.IsLeader() && s.ring() == nil
}

// executeMemberStep executes a step on the catalog's Raft group. After any error the step may still have been executed.
func (s *Server) executeMemberStep(ctx context.Context, step *placement.Step) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.ProposeTimeout)
	defer cancel()
	switch step.Action {
	case replicas.AddLearner:
		return s.replica.AddLearner(ctx, step.Member, step.Index)
	case replicas.Promote:
		return s.replica.Promote(ctx, step.Member, step.Index)
	case replicas.PromoteAll:
		return s.replica.PromoteAll(ctx, step.Index)
	case replicas.Remove:
		return s.replica.Remove(ctx, step.Member, step.Index)
	default:
		return s.replica.HandOver(ctx, step.Member)
	}
}

// nextCatalogStep returns the next step for the catalog's Raft group. It has NoAction if there is nothing to do now.
func (p *placementState) nextCatalogStep(ctx context.Context) placement.Step {
	s := p.server
	now := s.host.Clock.Now()
	invited := s.invitedMetadataHosts()
	if len(invited) == 0 { // no host was ever invited or revoked
		return placement.Step{}
	}
	reports := s.queryMembers(ctx, invited, s.replica.Status())
	leader := &reports[0] // this host's own Raft status

	// A single machine grows to three by special steps, which also depend on the state of the real slots.
	if s.cfg.BeganAlone && len(leader.Configuration.Voters) == 1 {
		v := s.view()
		cell := s.placementCell(&v, s.host.Clock.Now())
		cell.SingleMachine = leader
		p.updateDurations(cell, now)
		// A joining machine that an operator has removed must leave the group at once, even if it has been invited again. So
		// it is treated as if it had no key.
		s.machine.read(func(c *catalog.Catalog) {
			maps.DeleteFunc(invited, func(id, _ string) bool { return c.HostState(id).State == catalog.Removed })
		})
		return cell.GrowCatalog(invited, reports)
	}

	cell, staying := catalogCell(invited, reports)
	cell.ReplaceAfter = s.cfg.ReplaceAfter
	cell.SettleTime = s.cfg.SettleTime
	p.updateDurations(cell, now)
	return replacementStep(cell, staying)
}

// catalogCell describes the metadata hosts and their Raft group as if they were backend hosts with one slot. staying
// are the voters that should remain members.
func catalogCell(invited map[string]string,
	reports []replicas.Status) (cell *placement.Cell, staying []catalog.Replica) {
	members := &reports[0].Configuration // the leader's

	// There are three kinds of hosts: invited ones, voters, and reachable ones. Each loop overrides the entries of the
	// previous one. An unreachable voter is marked as drained, which tells package placement that the host is expected
	// back, and must not be replaced automatically.
	hosts := map[string]placement.Host{}
	for id := range invited {
		hosts[id] = placement.Host{ID: id}
	}
	for _, name := range members.Voters {
		hosts[name.HostID()] = placement.Host{ID: name.HostID(), Admin: catalog.HostState{State: catalog.Drained}}
	}
	for _, r := range reports {
		hosts[r.HostID] = placement.Host{ID: r.HostID, Alive: true}
	}

	slot := placement.Slot{Name: catalogName, Reports: reports}
	for _, name := range members.Voters {
		replica := catalog.Replica{HostID: name.HostID(), Number: name.Number()}
		slot.Replicas = append(slot.Replicas, replica)
		if voterStays(name, invited, reports) {
			staying = append(staying, replica)
		}
	}
	slot.Add = joiningReplica(members, invited, reports) // the replica that a membership change adds

	cell = &placement.Cell{ReplicasPerSlot: metadata.MembersMin, Slots: []placement.Slot{slot}}
	for _, id := range slices.Sorted(maps.Keys(hosts)) {
		cell.Hosts = append(cell.Hosts, hosts[id])
	}
	return cell, staying
}

// voterStays reports whether a voter should remain a member. An unreachable voter stays unless its key was revoked,
// because only an operator knows whether it is lost.
func voterStays(name replicas.MemberName, invited map[string]string, reports []replicas.Status) bool {
	for _, r := range reports {
		// A host that responds has a valid key, whatever the catalog says. But if the host now runs a replica with a
		// different number, then the voter's disk was lost, and the voter must leave.
		if r.HostID == name.HostID() {
			return r.Number == name.Number()
		}
	}
	_, isInvited := invited[name.HostID()]
	return isInvited
}

// joiningReplica returns the replica that should become a voter next, or the zero value. It prefers a replica that is
// already a learner.
func joiningReplica(members *replicas.Configuration, invited map[string]string,
	reports []replicas.Status) (joining catalog.Replica) {
	for _, r := range reports {
		name := replicas.NameOf(r.HostID, r.Number)
		if _, isInvited := invited[r.HostID]; !isInvited || members.Votes(name) {
			continue
		}
		if members.Has(name) { // a learner
			joining = catalog.Replica{HostID: r.HostID, Number: r.Number}
			continue
		}
		if isBootstrapReplicaWithoutLog(&r) {
			continue
		}
		if joining == (catalog.Replica{}) && len(members.Voters) < catalog.ReplicasMax {
			joining = catalog.Replica{HostID: r.HostID, Number: r.Number}
		}
	}
	return joining
}

// isBootstrapReplicaWithoutLog reports whether a replica outside the group must not be added again.
//
// A replica that has bootstrapped the group is outside it if its key was revoked, and its host was then invited again.
// It may return only if it still has its log. On a new disk it would have the same number and name as before, so Raft
// could not detect the loss of the old disk.
func isBootstrapReplicaWithoutLog(r *replicas.Status) bool {
	isStartingUp := r.Role == replicas.RoleRejoining || r.Role == replicas.RoleStarting
	lacksLog := r.LastIndex <= 1 || isStartingUp // the bootstrap itself writes entry 1
	return r.Number == bootstrapReplica && lacksLog
}

// replacementStep returns the next step for the results of catalogCell.
//
// A voter that must leave is removed before its replacement (the joiner) is promoted. In the opposite order, the quorum
// would briefly need every live voter. But if the removal would leave fewer than MembersMin (three) voters, it waits
// until the replacement is ready for its promotion. Until then, an operator can still invite the old voter back.
func replacementStep(cell *placement.Cell, staying []catalog.Replica) placement.Step {
	slot := &cell.Slots[0]
	replacementIsReady := slot.JoinerCaughtUp() && slot.CaughtUpFor >= cell.SettleTime
	if len(staying) >= metadata.MembersMin || replacementIsReady {
		slot.Replicas = staying // Next removes the members that are not listed here
	}
	step := cell.Next(slot, nil) // nil: no move is planned, apart from slot.Add

	// If the removal was postponed above, slot.Replicas still includes the voter that must leave.
	removalWaits := len(staying) < len(slot.Replicas)
	// Two voters remain if the replacement has died between the old voter's removal and its own promotion.
	onlyTwoVoters := len(slot.Replicas) == metadata.MembersMin-1
	if step.Text == "" && (removalWaits || onlyTwoVoters) { // there is no step, so only an operator can help
		step.Text = slot.Name + " has lost a metadata host: invite another one (chasqui host invite --help)"
	}
	return step
}

// IsStandby reports whether this host has joined the metadata hosts, but cannot be promoted to voter until an
// unreachable voter returns or is removed. That can take a long time, and restarting this host would not help.
func (s *Server) IsStandby() bool { return s.standby.Load() }

// waitsForVoter computes the value of IsStandby. It asks the other metadata hosts until it finds the leader, and
// evaluates the leader's view of the group.
func (s *Server) waitsForVoter(ctx context.Context) bool {
	self := s.replica.Status()
	isVoter := self.Configuration.Votes(replicas.NameOf(self.HostID, self.Number))
	if self.Number == bootstrapReplica || isVoter {
		return false
	}
	// The keys come from the TLS layer, because this host's catalog may still be empty.
	invited := map[string]string{}
	for _, pin := range s.cfg.Network.MetadataPins() {
		invited[pin.ID] = pin.Address
	}
	for _, id := range slices.Sorted(maps.Keys(invited)) {
		if status := s.fetchMemberStatus(ctx, invited[id]); status != nil && status.Role == replicas.RoleLeader {
			cell, staying := catalogCell(invited, s.queryMembers(ctx, invited, *status))
			return unreachableVoterBlocksPromotion(cell, staying)
		}
	}
	return false
}

// unreachableVoterBlocksPromotion reports whether promotions are blocked by an unreachable voter that must stay. Its
// arguments are the results of catalogCell.
func unreachableVoterBlocksPromotion(cell *placement.Cell, staying []catalog.Replica) bool {
	return slices.ContainsFunc(cell.UnreachableVoters(&cell.Slots[0]), func(r catalog.Replica) bool {
		return slices.Contains(staying, r)
	})
}

// queryMembers returns the status of the catalog's replica on each reachable host, beginning with the leader's. For
// followers that have recently responded to the leader, it makes no RPC, and sets only HostID and Number.
func (s *Server) queryMembers(ctx context.Context, invited map[string]string,
	leader replicas.Status) []replicas.Status {
	reports := []replicas.Status{leader}
	for _, f := range leader.Followers {
		if hasRespondedRecently(&f) {
			reports = append(reports, replicas.Status{HostID: f.ID, Number: f.Number})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(invited)) {
		if slices.ContainsFunc(reports, func(r replicas.Status) bool { return r.HostID == id }) {
			continue
		}
		if status := s.fetchMemberStatus(ctx, invited[id]); status != nil && status.HostID == id {
			reports = append(reports, *status)
		}
	}
	return reports
}

// fetchMemberStatus asks the metadata host at an address for the status of its replica of the catalog. It returns nil
// if the host does not respond.
func (s *Server) fetchMemberStatus(ctx context.Context, address string) *replicas.Status {
	ctx, cancel := context.WithTimeout(ctx, membersInterval)
	defer cancel()
	body, err := s.caller.Call(ctx, address, metadata.MethodStatus, nil)
	status := new(metadata.Status)
	if err != nil || msgpack.Decode(body, status) != nil || len(status.Members) != 1 {
		return nil
	}
	return &status.Members[0].Group // each host lists only itself
}

// invitedMetadataHosts returns the address of each metadata host that has a key or an invitation, by host ID.
//
// Keys are in the catalog, or are "pinned" in the hosts' configuration files. The result is empty while the catalog has
// no keys of metadata hosts. After that it includes the pinned keys, because the catalog may lack some of those hosts.
func (s *Server) invitedMetadataHosts() map[string]string {
	addresses := map[string]string{}
	s.machine.read(func(c *catalog.Catalog) {
		keys, _, _ := c.HostKeys()
		for _, k := range keys {
			if (rpc.Peer{Role: k.Role}).Has(secure.MetadataHost) {
				addresses[k.ID] = k.Address
			}
		}
	})
	if len(addresses) == 0 || s.cfg.Network == nil {
		return addresses
	}
	for _, pin := range s.cfg.Network.MetadataPins() {
		if addresses[pin.ID] == "" {
			addresses[pin.ID] = pin.Address
		}
	}
	return addresses
}

// currentMembers returns the voters of this host's Raft group, with their addresses. They differ from Config.Members
// after a metadata host has been replaced.
func (s *Server) currentMembers() (members []replicas.Member) {
	if s.cfg.Network == nil || s.cfg.managesFurtherCell() { // there are no keys, so the members never change
		return s.cfg.Members
	}
	for _, name := range s.replica.Status().Configuration.Voters {
		id := name.HostID()
		configuredAddress := ""
		if at := slices.IndexFunc(s.cfg.Members, func(m replicas.Member) bool { return m.ID == id }); at >= 0 {
			configuredAddress = s.cfg.Members[at].Address
		}
		members = append(members, replicas.Member{ID: id, Address: s.cfg.Network.MetadataAddress(id, configuredAddress)})
	}
	if len(members) == 0 { // this host has not received a Raft configuration yet
		return s.cfg.Members
	}
	return members
}

// memberRole returns the role that the members of this host's Raft group have in their TLS keys. The members are either
// the metadata hosts, or the managers of a further cell (a group of backend hosts).
func (s *Server) memberRole() string {
	if s.cfg.managesFurtherCell() {
		return secure.Manager
	}
	return secure.MetadataHost
}

// singleMachineStatus returns the Raft status of the catalog if this machine has bootstrapped the cluster by itself,
// and is still the only voter. Otherwise it returns nil.
func (s *Server) singleMachineStatus() *replicas.Status {
	if !s.cfg.BeganAlone {
		return nil
	}
	if self := s.replica.Status(); self.Number == bootstrapReplica && len(self.Configuration.Voters) == 1 {
		return &self
	}
	return nil
}
