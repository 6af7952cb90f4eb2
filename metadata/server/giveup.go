package server

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node/level/feature"
	"chasqui/node/rpc"
)

// giveUp lets slots go on without most of their replicas, because an operator says that some hosts never come back.
//
// The catalog first decides that each such slot has only its survivors, and that the hosts are removed forever. So none
// of their processes runs an old replica again, whatever comes between the steps. Then the manager makes the survivors
// the only members of their group (placement.Next), and gives the slot others as soon as there are hosts for them.
func (s *Server) giveUp(ctx context.Context, body []byte) ([]byte, error) {
	var request metadata.GiveUpRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, badRequest(err)
	}
	if err := s.barrier(ctx); err != nil {
		return nil, err
	}
	v, now := s.view(), s.host.Clock.Now()
	hosts := slices.DeleteFunc(request.Hosts, func(id string) bool { return s.isRemoved(id) })
	lost, refusal := s.cell(&v, now).PlanForcedRecovery(hosts)
	if len(lost) == 0 && refusal == "" && !request.Do { // otherwise an earlier attempt may have come so far
		refusal = "they hold nothing any more: chasqui host remove locks them out"
	}
	if wrong := placement.RefuseFastClocks(lost, s.clocks(now)); wrong != "" {
		lost, refusal = nil, wrong
	}
	answer := metadata.GiveUpResponse{Refusal: refusal}
	for i := range lost {
		if s.level() < feature.WholeCopies {
			lost[i].Others = nil
		}
		answer.Slots = append(answer.Slots, s.describeSurvivingSlot(&lost[i]))
	}
	if refusal != "" || !request.Do {
		return json.Marshal(answer)
	}
	for i := range lost {
		if err := s.keepOnly(ctx, &lost[i]); err != nil {
			return nil, err
		}
	}
	for _, id := range hosts {
		command := &catalog.Command{
			Kind: catalog.KindSetHostState, HostState: catalog.HostState{HostID: id, State: catalog.Removed},
			Actor: (&catalog.Actor{Operator: request.Operator, Action: "GiveUpHost"}).Bounded(),
		}
		s.sign(ctx, command)
		if _, err := s.propose(ctx, command); err != nil { // it stays if other slots need it; chasqui host remove ends that
			return nil, err
		}
	}
	s.noteEvents()
	s.wakeManager()
	return json.Marshal(answer)
}

// clocks returns what the clocks of this host and of the running backend hosts show, by host.
func (s *Server) clocks(now time.Time) map[string]time.Time {
	clocks := map[string]time.Time{s.cfg.HostID: now}
	for _, h := range s.liveness.all() {
		if h.info.ClockMs != 0 && s.liveness.alive(h, now) {
			clocks[h.info.Host.ID] = time.UnixMilli(h.info.ClockMs).Add(now.Sub(h.at))
		}
	}
	return clocks
}

// isRemoved reports whether a backend host is locked out already.
func (s *Server) isRemoved(id string) (removed bool) {
	s.machine.read(func(c *catalog.Catalog) { removed = c.HostState(id).State == catalog.Removed })
	return removed
}

// keepOnly makes the catalog keep only the survivors of a slot. The slot first gets a change if it never had one,
// because only then the replicas that it has count for their data folders alone.
func (s *Server) keepOnly(ctx context.Context, r *placement.SurvivingReplica) error {
	its, kept := r.Slot.Slot, append([]catalog.Replica{r.Keep}, r.Others...)
	if !its.Changed {
		gone := its.Replicas[slices.IndexFunc(its.Replicas, func(r catalog.Replica) bool {
			return !slices.Contains(kept, r)
		})]
		if err := s.changeSlot(ctx, catalog.KindBeginChange, catalog.SlotChange{Slot: r.Number,
			Add: catalog.Replica{HostID: gone.HostID}, Remove: gone}); err != nil {
			return err
		}
		its = s.view().slots[r.Number]
	}
	return s.changeSlot(ctx, catalog.KindSettleSlot, catalog.SlotChange{Slot: r.Number, Add: its.Add, Remove: its.Remove,
		Replicas: kept})
}

func (s *Server) changeSlot(ctx context.Context, kind catalog.Kind, change catalog.SlotChange) error {
	result, err := s.propose(ctx, &catalog.Command{Kind: kind, Change: change})
	if err == nil && result.Code != catalog.OK {
		err = &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: result.Detail} // another attempt looks anew
	}
	return err
}

// describeSurvivingSlot says what a slot loses, as far as this host has heard of it.
func (s *Server) describeSurvivingSlot(r *placement.SurvivingReplica) metadata.SurvivingSlot {
	known := metadata.SurvivingSlot{Slot: r.Number, Partitions: r.Partitions, Keeps: r.Keep.HostID,
		Entry: r.Status.LastIndex, Gap: r.Gap}
	for _, other := range r.Others {
		known.AlsoKeeps = append(known.AlsoKeeps, other.HostID)
	}
	for _, h := range s.liveness.all() {
		for _, placed := range r.Placed() {
			group, ok := h.group(int(r.Number), placed.Number)
			if !ok || placed == r.Keep || slices.Contains(r.Others, placed) || placed.HostID != h.info.Host.ID {
				continue
			}
			// A longer log that ends in an earlier term has only entries more that were never acknowledged.
			if group.LastIndex > r.Status.LastIndex && cmp.Or(group.LastTerm, group.Term) >= r.Status.LastTerm {
				known.Ahead = max(known.Ahead, group.LastIndex-r.Status.LastIndex)
			}
			if at := h.at.UTC().Truncate(time.Second); at.After(known.LastHeard) {
				known.LastHeard = at
			}
		}
	}
	return known
}
