package server

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/leaderless"
	"chasqui/backend/queue"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// A leaderless queue is replicated without Raft, and any host of its slot serves it (package backend/leaderless). A
// leaderless.Member is one host's replica of all such queues of one slot. This file starts and stops the members, and
// passes requests to them. The slot's Raft leader has only one task here: it alone reports these queues in listings, so
// that no queue appears twice.

// leaderlessMembers returns this host's replicas of leaderless queues, by slot. The map must not be modified.
func (s *Server) leaderlessMembers() map[uint16]*leaderless.Member { return *s.members.Load() }

// memberHandler serves one RPC between the members of a slot.
type memberHandler func(member *leaderless.Member, request []byte) (response []byte, err error)

// registerLeaderless registers the RPCs between the hosts of a slot for its leaderless queues.
func (s *Server) registerLeaderless(server *rpc.Server) {
	handlers := map[rpc.Method]memberHandler{
		leaderless.MethodBeat:  (*leaderless.Member).HandleHeartbeat,
		leaderless.MethodShip:  (*leaderless.Member).HandleShip,
		leaderless.MethodState: (*leaderless.Member).HandleState,
	}
	for method, handle := range handlers {
		server.Handle(method, func(call *rpc.Call) { s.serveMemberCall(call, handle) })
	}
	server.Handle(leaderless.MethodForward, s.serveForward)
}

// serveMemberCall passes the request of another host's member to this host's member of the same slot.
func (s *Server) serveMemberCall(call *rpc.Call, handle memberHandler) {
	number, sender, err := leaderless.SenderOf(call.Body())
	if err != nil {
		call.Fail(badRequest(err))
		return
	}
	if !call.Peer().Speaks(sender) { // the caller is not the host that the request names as its sender
		call.Fail(&rpc.RemoteError{Code: rpc.CodeForbidden, Message: "a host cannot act on behalf of another host"})
		return
	}
	member, err := s.placedMember(number)
	if err != nil {
		call.Fail(err)
		return
	}
	response, err := handle(member, call.Body())
	if err != nil {
		call.Fail(err)
		return
	}
	call.Reply(response)
}

// serveForward executes a client's command that another host of the slot has forwarded.
func (s *Server) serveForward(call *rpc.Call) {
	request, err := backend.DecodeExecute(call.Body())
	if err != nil {
		call.Fail(badRequest(err))
		return
	}
	if !s.mayForward(call.Peer(), &request) {
		call.Fail(&rpc.RemoteError{Code: rpc.CodeForbidden,
			Message: "only hosts of the slot may forward commands, and only certain kinds"})
		return
	}
	member, err := s.placedMember(request.Slot)
	if err != nil {
		call.Fail(err)
		return
	}
	const forwarded = true
	s.runLeaderless(call, member, &request, forwarded)
}

// mayForward reports whether a peer may forward a command. Only hosts of the slot may, and only receives, visibility
// changes and purges.
func (s *Server) mayForward(peer rpc.Peer, request *backend.Execute) bool {
	kind := queue.KindOf(request.Command)
	// The peer is zero if the server does not authenticate its callers.
	isMember := peer == rpc.Peer{} || slices.Contains(s.hostsOf(request.Slot), peer.ID)
	return isMember && kind.Has(queue.Forwardable)
}

// placedMember returns the Member of a slot, and starts it if needed. It returns an error if no member runs and the
// topology does not place the slot on this host.
func (s *Server) placedMember(slot uint16) (*leaderless.Member, error) {
	const onlyIfPlaced = true
	member, err := s.ensureMember(slot, onlyIfPlaced)
	if err == nil && member == nil {
		err = &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "this host does not have the slot"}
	}
	return member, err
}

// servingMember is like placedMember, but is for the requests of clients. It also returns an error if this host may
// have lost its disk, and would report queues as empty. The client should then ask another host.
func (s *Server) servingMember(slot uint16) (*leaderless.Member, error) {
	member, err := s.placedMember(slot)
	if err != nil {
		return nil, err
	}
	return member, member.CheckServing()
}

// ensureMember returns the Member of a slot, and starts it if needed. If onlyIfPlaced is true, it is started only if
// the topology places the slot on this host. The result is nil if no member runs or was started.
func (s *Server) ensureMember(slot uint16, onlyIfPlaced bool) (*leaderless.Member, error) {
	if member := s.leaderlessMembers()[slot]; member != nil {
		return member, nil
	}
	s.membersMu.Lock()
	defer s.membersMu.Unlock()
	if member := s.leaderlessMembers()[slot]; member != nil { // another call has started it
		return member, nil
	}
	hosts := s.hostsOf(slot)
	isPlacedHere := slices.Contains(hosts, s.group.HostID)
	if s.membersClosed || (onlyIfPlaced && !isPlacedHere) {
		return nil, nil
	}
	member, err := leaderless.Start(s.host, leaderless.Config{
		Self:        s.group.HostID,
		Slot:        slot,
		RecentBytes: s.recentBytes(),
		Mover:       s.mover,
		Budget:      s.budget,
		NonRaftLog:  s.replicas.NonRaftLog(replicas.FirstNonRaftLog | uint32(slot)),
	})
	if err != nil {
		return nil, err
	}
	member.SetSole(s.soleHostOf(slot))
	member.SetMembers(hosts)
	members := maps.Clone(s.leaderlessMembers())
	members[slot] = member
	s.members.Store(&members)
	return member, nil
}

// A member retains recent operations in memory, so that a host that was down can catch up without a snapshot. For that,
// all members of a host together may use 1/recentShare of the host's memory limit. If a peer is only slow, and not
// down, the members retain up to four times that amount (package leaderless).
const recentShare = 16

// recentBytes returns how much memory a member that starts now may use for recent operations. Each slot of this host
// gets an equal part.
func (s *Server) recentBytes() int64 {
	slots := int64(len(s.placedSlots()))
	memoryLimit := cmp.Or(s.cfg.MaxStateBytes, DefaultConfig().MaxStateBytes)
	return memoryLimit / recentShare / max(1, slots)
}

// hostsOf returns the hosts that have a slot.
func (s *Server) hostsOf(slot uint16) []string {
	placed := s.placed.Load()
	if placed == nil {
		return nil
	}
	var hosts []string
	for _, r := range (*placed)[slot] {
		hosts = append(hosts, r.Name.HostID())
	}
	return hosts
}

// isPlacedHere reports whether the topology gives this host a replica of a slot.
func (s *Server) isPlacedHere(slot uint16) bool {
	return slices.Contains(s.hostsOf(slot), s.group.HostID)
}

// placedSlots returns the slots of which the topology gives this host a replica, in any order.
func (s *Server) placedSlots() (slots []uint16) {
	placed := s.placed.Load()
	if placed == nil {
		return nil
	}
	for slot := range *placed {
		if s.isPlacedHere(slot) {
			slots = append(slots, slot)
		}
	}
	return slots
}

// soleHostOf returns the only host that serves a slot while it grows from one replica to three, and otherwise "".
func (s *Server) soleHostOf(slot uint16) string {
	if soleHosts := s.soleHosts.Load(); soleHosts != nil {
		return (*soleHosts)[slot]
	}
	return ""
}

// leaderlessCopied reports whether, in every slot that grows from one replica to three, the new hosts have stored all
// messages of the leaderless queues.
func (s *Server) leaderlessCopied() bool {
	for slot, member := range s.leaderlessMembers() {
		soleHost := s.soleHostOf(slot)
		// The host does not leave, but MayLeave answers the right question: do the other hosts have all its messages?
		if soleHost != "" && !member.MayLeave(soleHost) {
			return false
		}
	}
	return true
}

// ensureMembers starts the members that have data on disk, and updates the host lists of all members.
func (s *Server) ensureMembers() error {
	// Each member has a log in the journal, with the number FirstNonRaftLog + slot. Start a member for each such log. Do
	// so even if this host has left the slot, because the other hosts may still need its messages.
	const onlyIfPlaced = false
	for _, number := range s.replicas.NonRaftLogNumbers() {
		if _, err := s.ensureMember(uint16(number-replicas.FirstNonRaftLog), onlyIfPlaced); err != nil {
			return err
		}
	}
	for slot, member := range s.leaderlessMembers() {
		member.SetSole(s.soleHostOf(slot))
		member.SetMembers(s.hostsOf(slot))
	}
	if s.initialSlots.Load() == nil { // the first topology: remember this host's slots for MembersNotReady
		slots := s.placedSlots()
		s.initialSlots.Store(&slots)
	}
	return nil
}

// deleteObsoleteMembers cleans up the slots that this host has left. It deletes its copy of a slot's leaderless queues
// as soon as the remaining hosts have all the messages.
func (s *Server) deleteObsoleteMembers() {
	for slot, member := range s.leaderlessMembers() {
		if member.HasLeft() {
			s.deleteMember(slot, member)
		}
	}
}

// deleteMember stops a member and deletes its data, unless the slot was placed on this host again. It holds membersMu
// throughout, so that no new member starts on the old data.
func (s *Server) deleteMember(slot uint16, member *leaderless.Member) {
	s.membersMu.Lock()
	defer s.membersMu.Unlock()
	if s.isPlacedHere(slot) {
		return
	}
	if initial := s.initialSlots.Load(); initial != nil {
		remaining := slices.DeleteFunc(slices.Clone(*initial), func(other uint16) bool { return other == slot })
		s.initialSlots.Store(&remaining)
	}
	members := maps.Clone(s.leaderlessMembers())
	delete(members, slot)
	s.members.Store(&members)
	member.Close()
	if err := s.replicas.NonRaftLog(replicas.FirstNonRaftLog | uint32(slot)).Log.Reset(); err != nil {
		s.host.Log.Error("the leaderless queues of a slot that this host has left cannot be deleted", "slot",
			slot, "error", err)
	}
}

// MembersNotReady returns the slots whose leaderless queues have not caught up since this host started. It considers
// only the slots that the host had at its start and still has.
func (s *Server) MembersNotReady() (behind []uint16) {
	initial := s.initialSlots.Load()
	for slot, member := range s.leaderlessMembers() {
		hadAtStart := initial != nil && slices.Contains(*initial, slot)
		if hadAtStart && s.isPlacedHere(slot) && !member.Ready() {
			behind = append(behind, slot)
		}
	}
	slices.Sort(behind)
	return behind
}

// membersBytes estimates the total size of the snapshots of all members. The journal may have to write all these
// snapshots before it can free any disk space.
func (s *Server) membersBytes() int64 {
	sum := int64(0)
	for _, member := range s.leaderlessMembers() {
		sum += member.Bytes()
	}
	return sum
}

func (s *Server) closeMembers() {
	s.membersMu.Lock()
	s.membersClosed = true
	s.membersMu.Unlock()
	for _, member := range s.leaderlessMembers() {
		member.Close()
	}
}

// executeLeaderless executes a command on a queue without a leader.
func (s *Server) executeLeaderless(call *rpc.Call, request *backend.Execute) {
	run := func(context.Context) {
		member, err := s.placedMember(request.Slot)
		if err != nil {
			call.Fail(err)
			return
		}
		kindForBudget := budgetKind(request)
		if s.failIfCapped(call, member, request, kindForBudget) {
			return
		}
		if reason := s.leaderlessOverloadReason(request, kindForBudget); reason != "" {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeOverloaded, Message: reason})
			return
		}
		countsHere := func() bool { return true } // without a leader, every host counts the commands that it gets
		if request.Limit != nil && !s.rateLimits.allow(request, countsHere, s.host.Clock.Now()) {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeThrottled})
			return
		}
		arrival, ok := s.trackPending(call, request)
		if !ok { // too many bytes are pending, and trackPending has failed the call
			return
		}
		defer arrival.Done()
		const forwarded = false
		s.runLeaderless(call, member, request, forwarded)
	}
	if !s.tasks.Go("leaderless command", run) {
		call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "this host is shutting down"})
	}
}

// runLeaderless executes an admitted command, and replies. forwarded is true if it comes from another host of the slot.
func (s *Server) runLeaderless(call *rpc.Call, member *leaderless.Member, request *backend.Execute, forwarded bool) {
	c, err := queue.DecodeCommand(request.Command)
	if err != nil {
		call.Fail(badRequest(err))
		return
	}
	result, err := member.Do(call.Context(), &c, forwarded)
	if err != nil {
		call.Fail(err)
		return
	}
	// The rate limit has counted the command in advance. Now add the size of received messages to that count. Take the
	// count back if the command was rejected, or was a receive that found nothing.
	switch {
	case request.Limit == nil: // the queue has no rate limit to adjust
	case len(result.Messages) > 0:
		s.rateLimits.charge(request, result.Messages, s.host.Clock.Now())
	case result.Code.Rejected() || request.Kind == queue.KindReceive:
		s.rateLimits.refund(request, s.host.Clock.Now())
	}
	call.ReplyWhenRoom(result.EncodeIn)
}

// waitLeaderless serves MethodWait for a leaderless queue.
func (s *Server) waitLeaderless(call *rpc.Call, request *backend.WaitRequest) {
	run := func(context.Context) {
		member, err := s.servingMember(request.Slot)
		if err != nil {
			call.Fail(err)
			return
		}
		ready := []byte{0} // the response is one byte, which is 1 if a receive is worth trying
		if member.Wait(call.Context(), request.Partition.Queue, request.Version, int(request.Max)) {
			ready[0] = 1
		}
		call.Reply(ready)
	}
	if !s.tasks.Go("leaderless wait", run) {
		call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "this host is shutting down"})
	}
}

// listSlot lists the queues of a slot that this host leads, those without a leader included.
func (s *Server) listSlot(ctx context.Context, number uint16, query *queue.Query) (*backend.ListResponse, error) {
	slot, err := s.slot(number)
	if err != nil {
		return nil, err
	}
	found, more, sum, err := slot.List(ctx, query)
	if err != nil {
		return nil, remoteError(slot, err)
	}
	listed := &backend.ListResponse{Found: found, More: more, Sum: sum}
	if member := s.leaderlessMembers()[number]; member != nil {
		listed.Found, listed.More = query.Include(member.List(), listed.Found, listed.More, &listed.Sum)
	}
	s.addCaps(query, listed)
	return listed, nil
}

// unshipped returns how many messages are only on this host's disk, and the age of the oldest. They belong to
// asynchronous queues: leaderless queues that acknowledge a send before they ship it to the other hosts.
func (s *Server) unshipped() (messages int, age time.Duration) {
	for _, member := range s.leaderlessMembers() {
		count, oldest := member.Unshipped()
		messages += count
		age = max(age, oldest)
	}
	return messages, age
}
