package server

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node"
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// Metadata hosts can be replaced too. Operators define the membership through keys: an invited host gets a key with the
// metadata role, and a lost host's key is revoked. The leader changes the members of the catalog's raft group until
// they match the keys. It follows the rules for slots (placement.Cell.Next), so it keeps no durable state either, and
// does no harm if another host leads by now.

// membersInterval is how often the leader compares members and keys.
const membersInterval = time.Second

// changeMembers replaces metadata hosts while this host leads.
func (s *Server) changeMembers(ctx context.Context) {
	p := newPlacementState(s)
	for node.WaitAligned(ctx, s.host.Clock, membersInterval) == nil {
		if !s.replica.IsLeader() || s.level() < feature.MetadataMembers || s.ring() != nil {
			p = newPlacementState(s)
			s.memberStep.Store(nil)
			s.standsBy.Store(s.waitsForVoter(ctx))
			continue
		}
		step := p.memberStep(ctx)
		s.memberStep.Store(&step)
		// This host may have been elected a moment ago, and not know yet whose keys were revoked.
		if step.Action == 0 || s.barrierWithin(ctx, s.cfg.ProposeTimeout) != nil {
			continue
		}
		if step = p.memberStep(ctx); step.Action == 0 {
			continue
		}
		if err := s.changeMember(ctx, &step); err != nil {
			s.host.Log.Info("the metadata hosts have not changed", "wanted", step.Text, "error", err)
			continue
		}
		s.host.Log.Info(step.Text)
	}
}

// changeMember executes a step. After any error it may have been executed.
func (s *Server) changeMember(ctx context.Context, step *placement.Step) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.ProposeTimeout)
	defer cancel()
	switch step.Action {
	case placement.AddLearner:
		return s.replica.AddLearner(ctx, step.Member, step.Index)
	case placement.Promote:
		return s.replica.Promote(ctx, step.Member, step.Index)
	case placement.PromoteAll:
		return s.replica.PromoteAll(ctx, step.Index)
	case placement.Remove:
		return s.replica.Remove(ctx, step.Member, step.Index)
	default:
		return s.replica.HandOver(ctx, step.Member)
	}
}

// memberStep returns what to do next for the catalog's group. Its Action is 0 if there is nothing to do.
func (p *placementState) memberStep(ctx context.Context) placement.Step {
	s, now := p.server, p.server.host.Clock.Now()
	keys := s.metadataKeys()
	if len(keys) == 0 { // no host was ever invited or revoked
		return placement.Step{}
	}
	heard := s.queryMembers(ctx, keys, s.replica.Status())
	if s.cfg.BeganAlone && len(heard[0].Configuration.Voters) == 1 {
		v := s.view()
		cell := s.cell(&v, s.host.Clock.Now())
		cell.Alone = &heard[0]
		p.note(cell, now)
		// A removed newcomer loses its copy at once, also if it has been invited again.
		s.machine.read(func(c *catalog.Catalog) {
			maps.DeleteFunc(keys, func(id, _ string) bool { return c.HostState(id).State == catalog.Removed })
		})
		return cell.GrowCatalog(keys, heard)
	}
	cell, staying := catalogCell(keys, heard)
	cell.ReplaceAfter, cell.SettleTime = s.cfg.ReplaceAfter, s.cfg.SettleTime
	p.note(cell, now)
	return nextMember(cell, staying)
}

// alone returns the status of the catalog if this is a single machine that has not grown yet, and otherwise nil.
func (s *Server) alone() *replicas.Status {
	if !s.cfg.BeganAlone {
		return nil
	}
	if own := s.replica.Status(); own.Number == 0 && len(own.Configuration.Voters) == 1 {
		return &own
	}
	return nil
}

// queryMembers returns the status of the catalog's replica on each reachable host, the leader's first.
func (s *Server) queryMembers(ctx context.Context, keys map[string]string, leader replicas.Status) []replicas.Status {
	heard := []replicas.Status{leader}
	for _, f := range leader.Followers {
		if f.AgeMs <= heardWithin.Milliseconds() {
			heard = append(heard, replicas.Status{HostID: f.ID, Number: f.Number})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(keys)) {
		if slices.ContainsFunc(heard, func(r replicas.Status) bool { return r.HostID == id }) {
			continue
		}
		if its := s.askMember(ctx, keys[id]); its != nil && its.HostID == id {
			heard = append(heard, *its)
		}
	}
	return heard
}

// IsStandby reports whether this host has joined the metadata hosts but cannot be promoted until an unreachable voter
// returns or is removed. That can last long, and the host can do nothing about it.
func (s *Server) IsStandby() bool { return s.standsBy.Load() }

// waitsForVoter asks the leader for the group's status, and computes the value of IsStandby from it.
func (s *Server) waitsForVoter(ctx context.Context) bool {
	own := s.replica.Status()
	if own.Number == 0 || own.Configuration.Votes(replicas.NameOf(own.HostID, own.Number)) {
		return false
	}
	keys := map[string]string{}
	for _, pin := range s.cfg.Network.MetadataPins() { // the catalog of this host may be empty
		keys[pin.ID] = pin.Address
	}
	for _, id := range slices.Sorted(maps.Keys(keys)) {
		if its := s.askMember(ctx, keys[id]); its != nil && its.Role == replicas.RoleLeader {
			return missesVoter(catalogCell(keys, s.queryMembers(ctx, keys, *its)))
		}
	}
	return false
}

// missesVoter reports whether an unreachable voter that must stay blocks promotions, in a cell that catalogCell has
// made.
func missesVoter(cell *placement.Cell, staying []catalog.Replica) bool {
	return slices.ContainsFunc(cell.UnreachableVoters(&cell.Slots[0]), func(r catalog.Replica) bool {
		return slices.Contains(staying, r)
	})
}

// nextMember returns what to do next in a cell that catalogCell has made. One change is made at a time. A member that
// has lost its key leaves before another one votes in its place. Otherwise all that are left would have to agree for a
// moment. If fewer than MembersMin would be left, it stays until the other one could vote, and is one again if it is
// invited meanwhile. A silent member with a key never leaves: only an operator knows whether it is lost.
func nextMember(cell *placement.Cell, staying []catalog.Replica) placement.Step {
	slot := &cell.Slots[0]
	if len(staying) >= metadata.MembersMin || slot.JoinerCaughtUp() && slot.Close >= cell.SettleTime {
		slot.Replicas = staying
	}
	step := cell.Next(slot, nil)
	// Two voters are left if the new host has died between the two changes.
	if step.Text == "" && (len(staying) < len(slot.Replicas) || len(slot.Replicas) == metadata.MembersMin-1) {
		step.Text = slot.Name + " has lost a metadata host: invite another one (chasqui host invite --help)"
	}
	return step
}

// catalogCell describes the metadata hosts and their group as if they were backend hosts with one slot. heard has the
// replicas on reachable hosts, the leader's first. staying are the voters that shall stay.
func catalogCell(keys map[string]string, heard []replicas.Status) (cell *placement.Cell, staying []catalog.Replica) {
	members := &heard[0].Configuration
	slot, hosts := placement.Slot{Name: catalogName, Heard: heard}, map[string]placement.Host{}
	for id := range keys {
		hosts[id] = placement.Host{ID: id}
	}
	for _, name := range members.Voters { // a silent one is expected back, like a drained host
		hosts[name.HostID()] = placement.Host{ID: name.HostID(), Decided: catalog.HostState{State: catalog.Drained}}
	}
	for _, r := range heard {
		hosts[r.HostID] = placement.Host{ID: r.HostID, Alive: true}
	}
	for _, name := range members.Voters {
		replica := catalog.Replica{HostID: name.HostID(), Number: name.Number()}
		slot.Replicas = append(slot.Replicas, replica)
		at := slices.IndexFunc(heard, func(r replicas.Status) bool { return r.HostID == name.HostID() })
		_, keyed := keys[name.HostID()]
		// A host that answers with another replica has lost the disk with this one. A host that answers has a key, whatever
		// the catalog says.
		if at >= 0 && heard[at].Number == name.Number() || at < 0 && keyed {
			staying = append(staying, replica)
		}
	}
	for _, r := range heard {
		name := replicas.NameOf(r.HostID, r.Number)
		// A founding replica has the same name on every folder, so it joins again only with the log that it had. Its host
		// was locked out, and then invited again.
		forgot := r.Number == 0 && !members.Has(name) &&
			(r.LastIndex <= 1 || r.Role == replicas.RoleRejoining || r.Role == replicas.RoleStarting)
		if _, keyed := keys[r.HostID]; !keyed || forgot || members.Votes(name) {
			continue
		}
		if members.Has(name) || slot.Add == (catalog.Replica{}) && len(members.Voters) < catalog.ReplicasMax {
			slot.Add = catalog.Replica{HostID: r.HostID, Number: r.Number}
		}
	}
	cell = &placement.Cell{Replicas: metadata.MembersMin, Slots: []placement.Slot{slot}}
	for _, id := range slices.Sorted(maps.Keys(hosts)) {
		cell.Hosts = append(cell.Hosts, hosts[id])
	}
	return cell, staying
}

// metadataKeys returns the addresses of the metadata hosts that have a key or are invited, by their ids. There are none
// as long as all keys come from files of pins. After that, files still count: the catalog may lack hosts that they
// have.
func (s *Server) metadataKeys() map[string]string {
	found := map[string]string{}
	s.machine.read(func(c *catalog.Catalog) {
		keys, _, _ := c.HostKeys()
		for _, k := range keys {
			if (rpc.Peer{Role: k.Role}).Has(secure.MetadataHost) {
				found[k.ID] = k.Address
			}
		}
	})
	if len(found) > 0 && s.cfg.Network != nil {
		for _, pin := range s.cfg.Network.MetadataPins() {
			found[pin.ID] = cmp.Or(found[pin.ID], pin.Address)
		}
	}
	return found
}

// askMember asks the metadata host at an address for its replica of the catalog. It returns nil if the host does not
// answer.
func (s *Server) askMember(ctx context.Context, address string) *replicas.Status {
	ctx, cancel := context.WithTimeout(ctx, membersInterval)
	defer cancel()
	body, err := s.caller.Call(ctx, address, metadata.MethodStatus, nil)
	status := new(metadata.Status)
	if err != nil || msgpack.Decode(body, status) != nil || len(status.Members) != 1 {
		return nil
	}
	return &status.Members[0].Group
}

// KnowsLeader reports whether this host knows the leader of the metadata hosts.
func (s *Server) KnowsLeader() bool { return s.replica.Status().Leader != "" }

// presentMembers returns the metadata hosts that vote, with their addresses.
func (s *Server) presentMembers() (members []replicas.Member) {
	if s.cfg.Network == nil || s.cfg.Cell != "" {
		return s.cfg.Members
	}
	for _, name := range s.replica.Status().Configuration.Voters {
		id, given := name.HostID(), ""
		if at := slices.IndexFunc(s.cfg.Members, func(m replicas.Member) bool { return m.ID == id }); at >= 0 {
			given = s.cfg.Members[at].Address
		}
		members = append(members, replicas.Member{ID: id, Address: s.cfg.Network.MetadataAddress(id, given)})
	}
	if len(members) == 0 { // this host has not heard of the group yet
		return s.cfg.Members
	}
	return members
}
