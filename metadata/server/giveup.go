package server

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node/rpc"
)

// This file serves "chasqui host give-up", with which an operator declares that some backend hosts will never come
// back. Each slot (a Raft group that stores queues) that has lost its quorum then continues with its surviving
// replicas, which may lack acknowledged messages. The steps are:
//
//  1. The catalog records that each such slot has only its survivors, and that the lost hosts are removed
//     permanently. From then on, no lost host can run an old replica again, even if the procedure is interrupted.
//  2. The placement loop (place.go) makes the survivors the only members of their Raft group.
//  3. The same loop gives the slot new replicas, as soon as there are hosts for them.

// handleGiveUp handles a metadata.GiveUpRequest, and executes step 1. The request and the response are JSON. In a dry
// run (request.Execute is false), it only describes what would be lost. The request is idempotent.
func (s *Server) handleGiveUp(ctx context.Context, body []byte) ([]byte, error) {
	var request metadata.GiveUpRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, badRequest(err)
	}
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}

	v := s.view()
	now := s.host.Clock.Now()
	// Skip the hosts that an earlier attempt has removed.
	hosts := slices.DeleteFunc(request.Hosts, s.isRemoved)
	// There is one recovery for each slot that has lost its quorum.
	recoveries, rejection := s.placementCell(&v, now).PlanForcedRecovery(hosts)
	// Having nothing to recover is an error only in a dry run. A real run may be the retry of an attempt that has already
	// changed the slots, and must then still remove the hosts.
	if len(recoveries) == 0 && rejection == "" && !request.Execute {
		rejection = "they no longer hold any replicas: lock them out with chasqui host remove"
	}
	// A slot's replicated time normally does not depend on a single clock. But a lone survivor sets that time alone. If
	// its clock is fast, messages would expire early, so the request is rejected.
	if fastClock := placement.FastClockRejection(recoveries, s.clocks(now)); fastClock != "" {
		recoveries = nil
		rejection = fastClock
	}

	response := metadata.GiveUpResponse{Refusal: rejection}
	for i := range recoveries {
		response.Slots = append(response.Slots, s.describeSurvivingSlot(&recoveries[i]))
	}
	if rejection != "" || !request.Execute {
		return json.Marshal(response)
	}

	for i := range recoveries {
		if err := s.keepOnlySurvivors(ctx, &recoveries[i]); err != nil {
			return nil, err
		}
	}
	for _, id := range hosts {
		if err := s.removeLostHost(ctx, id, request.Operator); err != nil {
			return nil, err
		}
	}
	s.wakeAuditLog()
	s.wakeManager()
	return json.Marshal(response)
}

// removeLostHost proposes the permanent removal of a host. The catalog rejects it if the host still holds replicas of
// slots that have kept their quorum. That is no error: the operator then finishes with "chasqui host remove".
func (s *Server) removeLostHost(ctx context.Context, id, operator string) error {
	command := &catalog.Command{
		Kind:      catalog.KindSetHostState,
		HostState: catalog.HostState{HostID: id, State: catalog.Removed},
		Actor:     catalog.Actor{Operator: operator, Action: "GiveUpHost"}.Bounded(),
	}
	s.setActor(ctx, command)
	_, err := s.propose(ctx, command)
	return err
}

// clocks returns the current time on this host and on each live backend host, by host ID. The time of a backend host is
// extrapolated from its latest heartbeat.
func (s *Server) clocks(now time.Time) map[string]time.Time {
	clocks := map[string]time.Time{s.cfg.HostID: now}
	for _, h := range s.liveness.all() {
		if h.info.ClockMs != 0 && s.liveness.alive(h, now) { // 0 means that the clock is unknown
			clocks[h.info.Host.ID] = time.UnixMilli(h.info.ClockMs).Add(now.Sub(h.arrivedAt))
		}
	}
	return clocks
}

// isRemoved reports whether a backend host has already been removed from the cluster.
func (s *Server) isRemoved(id string) (removed bool) {
	s.machine.read(func(c *catalog.Catalog) { removed = c.HostState(id).State == catalog.Removed })
	return removed
}

// keepOnlySurvivors records in the catalog that a slot has no replicas except its survivors.
func (s *Server) keepOnlySurvivors(ctx context.Context, recovery *placement.ForcedRecovery) error {
	slot := recovery.Slot.Slot // the catalog's record
	survivors := append([]catalog.Replica{recovery.BestSurvivor}, recovery.OtherSurvivors...)

	// A replica is normally bound to its data directory. But until a slot's first membership change, a replica may rejoin
	// on an empty directory. The lost replicas must not be able to do that. So if the slot has never changed, begin a
	// dummy change, which would replace one lost replica with a new one on the same host. KindSettleSlot below ends this
	// change again.
	if !slot.Changed {
		at := slices.IndexFunc(slot.Replicas, func(r catalog.Replica) bool { return !slices.Contains(survivors, r) })
		lost := slot.Replicas[at]
		dummy := catalog.SlotChange{Slot: recovery.Number, Add: catalog.Replica{HostID: lost.HostID}, Remove: lost}
		if err := s.changeSlot(ctx, catalog.KindBeginChange, dummy); err != nil {
			return err
		}
		slot = s.view().slots[recovery.Number]
	}

	// KindSettleSlot ends the change in progress (Add and Remove), if any, and records the survivors as the only members.
	end := catalog.SlotChange{Slot: recovery.Number, Add: slot.Add, Remove: slot.Remove, Replicas: survivors}
	return s.changeSlot(ctx, catalog.KindSettleSlot, end)
}

// changeSlot proposes a change of a slot's record. If the catalog rejects the change, the error is CodeUnavailable, so
// that the client retries, and the recovery is planned again.
func (s *Server) changeSlot(ctx context.Context, kind catalog.Kind, change catalog.SlotChange) error {
	result, err := s.propose(ctx, &catalog.Command{Kind: kind, Change: change})
	if err != nil {
		return err
	}
	if result.Code != catalog.OK {
		return &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: result.Detail}
	}
	return nil
}

// describeSurvivingSlot tells the operator which replicas a slot keeps, and how many log entries it loses at least. The
// loss is estimated from the last heartbeats that this host has received from the lost replicas.
func (s *Server) describeSurvivingSlot(recovery *placement.ForcedRecovery) metadata.SurvivingSlot {
	best := recovery.BestStatus
	description := metadata.SurvivingSlot{
		Slot:       recovery.Number,
		Partitions: recovery.Partitions,
		Survivor:   recovery.BestSurvivor.HostID,
		LastIndex:  best.LastIndex,
		Gap:        recovery.MissingMessages,
	}
	for _, other := range recovery.OtherSurvivors {
		description.OtherSurvivors = append(description.OtherSurvivors, other.HostID)
	}

	for _, h := range s.liveness.all() {
		// Placed lists all replicas of the slot. Find the lost ones on the host that has sent the heartbeat h.
		for _, replica := range recovery.Placed() {
			survives := replica == recovery.BestSurvivor || slices.Contains(recovery.OtherSurvivors, replica)
			if survives || replica.HostID != h.info.Host.ID {
				continue
			}
			lost, ok := h.replicaStatus(int(recovery.Number), replica.Number)
			if !ok {
				continue
			}

			lastTerm := lost.LastTerm
			if lastTerm == 0 { // a replica with a leader does not report it
				lastTerm = lost.Term
			}
			// A lost replica is ahead if its log is longer than the best survivor's. The exception is a log that ends in an
			// earlier term than the survivor's: its extra entries were never acknowledged, so they are no loss.
			if lost.LastIndex > best.LastIndex && lastTerm >= best.LastTerm {
				description.LostEntries = max(description.LostEntries, lost.LastIndex-best.LastIndex)
			}
			if at := h.arrivedAt.UTC().Truncate(time.Second); at.After(description.LastHeard) {
				description.LastHeard = at
			}
		}
	}
	return description
}
