package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/applylog"
	"chasqui/backend/queue"
	"chasqui/backend/slot"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/replicas"
	"chasqui/node/replication"
	"chasqui/node/rpc"
)

// The metadata service decides which hosts have the replicas of each slot, and sends that topology to every backend
// host. This file makes the host follow it: it starts and stops replicas, and later deletes the data of those that were
// removed.
//
// An incarnation identifies a data directory. A host that has lost its disk returns with a new incarnation, and must
// not pose as the replica that it had before. It rejoins a Raft group instead, which means that it gets the group's
// data from the other replicas.
//
// A host stores each replica under a number. There are two cases. An original replica is one that the slot has had
// since its creation. It is stored under the number of its Raft group, and MemberName.Number returns 0 for it. A
// replica that was added later is stored under a number of its own, which MemberName.Number returns.

const (
	// deleteAfter is how long the data of a removed replica stays on the disk. The group has committed its removal, so
	// nothing needs it. It stays in case an operator must recover from an error.
	deleteAfter = time.Hour
	// deleteSoonAfter replaces deleteAfter while disk space is short, because the replica may have been moved to free it.
	deleteSoonAfter = 5 * time.Minute
	// deleteInterval is how often the host looks for such data.
	deleteInterval = time.Minute
	// retryInterval is how often a replica tries to start on a full disk.
	retryInterval = 500 * time.Millisecond
	// metadataFreshFor is how long the latest response of the metadata service counts as current.
	metadataFreshFor = 10 * time.Second
)

// Placement lists the replicas that a slot should have.
type Placement struct {
	Slot uint16
	// Members are the hosts of these replicas, each once. The first is preferred as leader, so the topology can spread the
	// leaders by varying the order from slot to slot. While a slot grows from one replica to three, the two new hosts are
	// left out.
	Members []replication.Member
	// Replicas are all replicas that should exist, including one that is about to be removed.
	Replicas []replicas.Placed
	// Changed is true if a replica was added or removed since the slot was created. A host then never bootstraps the
	// group.
	Changed bool
}

// soleHost returns the only host that serves a slot while it grows from one replica to three, and otherwise "".
func (p *Placement) soleHost() string {
	if len(p.Members) == 1 && len(p.Replicas) > 2 { // the two new hosts are in Replicas, but not yet in Members
		return p.Members[0].ID
	}
	return ""
}

// replicasBySlot has the replicas of all slots in the latest topology. It is immutable.
type replicasBySlot map[uint16][]replicas.Placed

// Ensure reconciles this host's replicas with a topology. It starts those that are missing, and stops those that no
// slot lists any more. Their data is deleted an hour later. Each topology must be newer than the one before, and calls
// must not overlap.
//
// Ensure returns an error if the host has data of another cell (an independent group of backend hosts and slots). That
// cell would otherwise consider the data lost.
func (s *Server) Ensure(slots []Placement) error {
	s.ensureMu.Lock()
	defer s.ensureMu.Unlock()
	listed := make(replicasBySlot, len(slots))
	soleHosts := map[uint16]string{}
	for _, p := range slots {
		listed[p.Slot] = p.Replicas
		soleHosts[p.Slot] = p.soleHost()
	}
	// The topology has all slots of this host's cell. So a slot that it lacks belongs to another cell.
	for _, number := range s.replicas.StoredReplicas() {
		slot, ok := cellSlotOf(number)
		if _, inThisCell := listed[slot]; ok && !inThisCell {
			return errors.New("this data directory has replicas of another cell: start the host with the --managers that it " +
				"had, or with an empty directory")
		}
	}
	// Store soleHosts first. Otherwise a new host of a growing slot could briefly seem to be a full member.
	s.soleHosts.Store(&soleHosts)
	s.placed.Store(&listed)
	if err := s.ensureMembers(); err != nil { // the replicas of leaderless queues
		return err
	}
	// A replica can have been removed only if the members of some slot have changed.
	if slices.ContainsFunc(slots, func(p Placement) bool { return p.Changed }) {
		s.stopRemoved(listed)
		s.markUnlisted(listed)
	}
	return s.ensureAll(slots)
}

// ensureAll starts this host's replicas of some slots. s.ensureMu is held.
func (s *Server) ensureAll(slots []Placement) error {
	var postponed []Placement
	for _, p := range slots {
		name, ok := s.localReplica(p.Slot, p.Replicas)
		if !ok {
			continue
		}
		if err := s.ensureReplica(&p, name); errors.Is(err, node.ErrDiskFull) {
			postponed = append(postponed, p) // an error would stop the host, and with it the replicas of other slots
		} else if err != nil {
			return err
		}
	}
	s.postpone(postponed)
	return nil
}

// postpone records the slots whose replicas cannot start because the disk is full, and schedules the next attempt.
// s.ensureMu is held.
func (s *Server) postpone(slots []Placement) {
	const subject = "replicas"
	before := len(s.postponed)
	s.postponed = slots
	if len(slots) == 0 {
		s.host.Problems.Clear(health.DiskFull, subject)
		return
	}
	var numbers []uint16
	for _, p := range slots {
		numbers = append(numbers, p.Slot)
	}
	if len(slots) != before {
		s.host.Log.Warn("replicas are waiting for free disk space", "slots", numbers)
	}
	s.host.Problems.Set(health.DiskFull, subject,
		fmt.Sprintf("its replicas of slots %v cannot start until there is free disk space", numbers))
	if !s.retrying {
		s.retrying = s.tasks.Go("start postponed replicas", s.startPostponed)
	}
}

// startPostponed tries again, after retryInterval, to start the replicas that wait for disk space.
func (s *Server) startPostponed(ctx context.Context) {
	if node.Wait(ctx, s.host.Clock, retryInterval) != nil {
		return
	}
	s.ensureMu.Lock()
	defer s.ensureMu.Unlock()
	s.retrying = false
	if err := s.ensureAll(s.postponed); err != nil && ctx.Err() == nil {
		s.host.Fail(err)
	}
}

// cellSlotOf returns some slot of the cell to which the stored replica with the given number belongs. ok is false for a
// replica of the metadata service.
func cellSlotOf(number uint32) (slot uint16, ok bool) {
	if slot, ok := replicas.CellSlotOfAdded(number); ok {
		return slot, true
	}
	// An original replica has the number of its Raft group, which is firstGroup plus the number of the slot.
	return uint16(number - firstGroup), IsSlot(number)
}

// localReplica returns the replica of a slot that this host should run. If several match, the latest wins, because it
// replaces an earlier one of this host.
//
// The topology may list a replica of this host with another incarnation. That replica is normally ignored, because its
// Raft group removes it. But if this directory has the replica's data, localReplica returns it. In that case the
// directory is still the same one, and an operator has accepted the loss of its latest data.
func (s *Server) localReplica(slot uint16, placed []replicas.Placed) (replicas.MemberName, bool) {
	stored := s.replicas.StoredReplicas()
	for _, r := range slices.Backward(placed) {
		if r.Name.HostID() != s.group.HostID {
			continue
		}
		sameIncarnation := r.Incarnation == 0 || r.Incarnation == s.cfg.Incarnation // 0 matches any directory
		if sameIncarnation || slices.Contains(stored, r.Name.NumberIn(groupOf(slot))) {
			return r.Name, true
		}
	}
	return "", false
}

// LostReplicas returns how many slots still list a replica from an earlier data directory of this host. Their Raft
// groups replace these by replicas in the current directory, one at a time.
func (s *Server) LostReplicas() (lost int) {
	placed := s.placed.Load()
	if placed == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for number, listed := range *placed {
		running := s.slots[number]
		isLost := func(r replicas.Placed) bool {
			if r.Name.HostID() != s.group.HostID {
				return false
			}
			return running == nil || running.Replica().Name() != r.Name
		}
		if slices.ContainsFunc(listed, isLost) {
			lost++
		}
	}
	return lost
}

// stopRemoved stops the replicas that this host should no longer run.
func (s *Server) stopRemoved(listed replicasBySlot) {
	var removed []*slot.Slot
	s.mu.Lock()
	for number, running := range s.slots {
		if name, _ := s.localReplica(number, listed[number]); name != running.Replica().Name() {
			removed = append(removed, running)
			delete(s.slots, number)
		}
	}
	s.mu.Unlock()
	for _, slot := range removed {
		s.host.Log.Info("this replica was removed from its slot and is stopping", "replica", slot.Replica().Name())
		stop := func(context.Context) {
			slot.Close()
			slot.Replica().Close()
		}
		// Stop it in the background: Raft may be restoring a large snapshot, and this host's heartbeats wait for Ensure.
		if !s.tasks.Go("stop a removed replica", stop) {
			stop(s.tasks.Context())
		}
	}
}

// markUnlisted finds the replicas that are stored on this host but no longer listed in the topology. It records in
// s.unlistedSince when each was first found so, which starts the countdown to its deletion. The data of a listed
// replica must stay, because its Raft group may still rely on it.
func (s *Server) markUnlisted(listed replicasBySlot) {
	needed := make(map[uint32]bool)
	for number, placed := range listed {
		for _, r := range placed {
			if r.Name.HostID() == s.group.HostID {
				needed[r.Name.NumberIn(groupOf(number))] = true
			}
		}
	}
	now := s.host.Clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.unlistedSince, func(number uint32, _ time.Time) bool { return needed[number] })
	for _, number := range s.replicas.StoredReplicas() {
		_, isMarked := s.unlistedSince[number]
		isUnlisted := IsSlot(number) && !needed[number]
		if isUnlisted && !isMarked {
			s.unlistedSince[number] = now
		}
	}
}

// ensureReplica starts this host's replica of a slot if it does not run.
func (s *Server) ensureReplica(p *Placement, name replicas.MemberName) error {
	if _, err := s.slot(p.Slot); err == nil {
		return nil
	}
	group, ok, err := s.configure(p, name)
	if err != nil || !ok {
		return err
	}
	started, err := slot.Start(s.host, s.replicas, p.Slot, group, s.mover, s.migrator, s.cfg.Backlog)
	if err != nil {
		return err
	}
	s.mu.Lock()
	closed := s.closed
	if !closed {
		s.slots[p.Slot] = started
	}
	s.mu.Unlock()
	if closed {
		started.Close()
	}
	return nil
}

// configure returns the settings of this host's replica of a slot. ok is false if the host must not start it.
func (s *Server) configure(p *Placement, name replicas.MemberName) (group replication.Config, ok bool, err error) {
	group = s.group
	group.GroupID = groupOf(p.Slot)
	group.Name = fmt.Sprintf("slot-%d", p.Slot)
	group.Replica = name.Number()
	group.Level = func() int { return int(s.level.Load()) }
	group.InitialLevel = group.Level
	group.IsMember = func(name replicas.MemberName) bool { return s.acceptsRaftPeer(p.Slot, name) }
	if s.cfg.ApplyLog {
		group.Audit = applylog.New(s.host.Log, group.Name)
	}
	replacesLostDirectory := group.Rejoin // the setting of the whole host; the replica's own Rejoin is decided below
	hasData, err := s.replicas.HasState(name.NumberIn(groupOf(p.Slot)))
	if err != nil {
		return group, false, fmt.Errorf("look for slot %d: %w", p.Slot, err)
	}
	group.Preferred = p.Members[0].ID == s.group.HostID
	if p.Changed {
		// The slot's members have changed, so an original replica that was lost with its disk cannot rejoin. It is not
		// started, and the metadata service replaces it by a new replica.
		isOriginal := name.Number() == 0
		lost := replacesLostDirectory && isOriginal && !hasData
		group.Empty = true // the replica waits for the leader, and does not bootstrap the group
		group.Rejoin = false
		return group, !lost, nil
	}
	group.Members = p.Members
	// Only a slot that has existed since the cluster was bootstrapped can need a rejoin. Such a slot lists its replicas
	// without an incarnation.
	//
	// A slot that was added later lists the incarnation of each replica. If this host has no data of such a slot,
	// localReplica has returned the replica only because its incarnation is that of the current directory. So the replica
	// was placed after the loss of the disk, and has lost nothing.
	listedWithoutIncarnation := slices.Contains(p.Replicas, replicas.Placed{Name: name})
	group.Rejoin = replacesLostDirectory && !hasData && listedWithoutIncarnation
	return group, true, nil
}

// acceptsRaftPeer reports whether to accept Raft messages from a replica that this host's Raft log does not list.
// Normally the replica is accepted if the topology lists it. But while the metadata service is unreachable, the
// topology may be as stale as the log. Then every replica is accepted, because the slot could otherwise stay without a
// leader until the service is back.
func (s *Server) acceptsRaftPeer(slot uint16, name replicas.MemberName) bool {
	if at := s.metadataRespondedAt.Load(); at == nil || node.Since(s.host.Clock, *at) > metadataFreshFor {
		return true
	}
	placed := s.placed.Load()
	return placed != nil && slices.ContainsFunc((*placed)[slot], func(r replicas.Placed) bool { return r.Name == name })
}

// watchRemoved periodically deletes the data of removed replicas.
func (s *Server) watchRemoved(ctx context.Context) {
	for node.WaitAligned(ctx, s.host.Clock, deleteInterval) == nil {
		s.deleteRemoved()
		s.deleteObsoleteMembers() // the same for the leaderless queues of slots that this host has left
	}
}

// deleteRemoved deletes the data of replicas that no topology has listed for deleteAfter.
func (s *Server) deleteRemoved() {
	for _, number := range s.dueForDeletion() {
		if err := s.replicas.Delete(number); err != nil {
			s.host.Log.Error("a removed replica cannot be deleted", "replica", number, "error", err)
			continue
		}
		s.mu.Lock()
		delete(s.unlistedSince, number)
		s.mu.Unlock()
		s.host.Log.Info("deleted a removed replica", "replica", number)
	}
}

// dueForDeletion returns the replicas whose data can be deleted.
func (s *Server) dueForDeletion() []uint32 {
	// Disk space is short if some queues are near their shares of it, or if the whole disk is low.
	lowOnSpace := s.queuesNearDiskShare.Load() > 0 || s.replicas.Space().State != replication.SpaceFine
	s.mu.Lock()
	defer s.mu.Unlock()
	keep := deleteAfter
	if lowOnSpace {
		keep = deleteSoonAfter
	}
	var due []uint32
	for _, number := range slices.Sorted(maps.Keys(s.unlistedSince)) {
		if node.Since(s.host.Clock, s.unlistedSince[number]) >= keep {
			due = append(due, number)
		}
	}
	return due
}

// membership serves MethodMembership: it changes the Raft configuration of a slot that this host leads. Raft does not
// cover the slot's leaderless queues, so some changes must also wait until those are copied.
func (s *Server) membership(call *rpc.Call) {
	m, err := backend.DecodeMembership(call.Body())
	slot := s.slotOrFail(call, m.Slot, err)
	if slot == nil {
		return
	}
	replica := slot.Replica()
	switch m.Action {
	case replicas.AddLearner:
		err = replica.AddLearner(call.Context(), m.Member, m.Index)
	case replicas.Promote:
		err = replica.Promote(call.Context(), m.Member, m.Index)
	case replicas.PromoteAll:
		if !s.leaderlessCopied() {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable,
				Message: "the new hosts do not have all messages of the leaderless queues yet"})
			return
		}
		err = replica.PromoteAll(call.Context(), m.Index)
	case replicas.Remove:
		if member := s.leaderlessMembers()[m.Slot]; member != nil && !member.MayLeave(m.Member.HostID()) {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable,
				Message: "the other hosts do not have all messages of the slot's leaderless queues yet"})
			return
		}
		err = replica.Remove(call.Context(), m.Member, m.Index)
	case replicas.HandOver:
		err = replica.HandOver(call.Context(), m.Member)
	case replicas.ForceSingleMember, replicas.ForceMembers: // after the permanent loss of the quorum; needs no leader
		err = s.forceMembers(call.Context(), replica, m)
	}
	if err != nil {
		call.Fail(remoteError(slot, err))
		return
	}
	call.Reply(nil)
}

// forceMembers executes the actions ForceSingleMember and ForceMembers.
func (s *Server) forceMembers(ctx context.Context, replica *replication.Replica, m backend.Membership) error {
	var kept []replicas.MemberName // stays empty for ForceSingleMember
	if m.Action == replicas.ForceMembers {
		for _, r := range (*s.placed.Load())[m.Slot] {
			kept = append(kept, r.Name)
		}
	}
	if replica.Name() != m.Member {
		return fmt.Errorf("%w: this host has %s", replication.ErrChanged, replica.Name())
	}
	// The lost members may have given out sequence numbers that this replica does not know. KindSkip jumps past them.
	skip := queue.Command{Kind: queue.KindSkip}
	return replica.ForceMembers(ctx, m.Index, kept, skip.Encode())
}
