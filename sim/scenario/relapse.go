package scenario

import (
	"errors"
	"fmt"
	"slices"

	"chasqui/sim/witness"
)

// Relapse is an ending in which a fault hits the leader of a group and heals, until the same host has had it twice.
// No process restarts, so the second time meets all that the first time has left in memory. The rules of a Liveness
// hold each time.
type Relapse struct {
	Group string    `json:"group"`
	Kind  FaultKind `json:"kind"`
	Arg   int64     `json:"arg,omitempty"`
	// OneLink restricts a fault of links to the link between the leader and one follower.
	OneLink bool `json:"one_link,omitempty"`
}

var (
	relapseGroups = []string{witness.SlotGroup(0), witness.CatalogGroup}
	relapseKinds  = []FaultKind{Cut, CutOneWay, ClosedPort, SmallOnly, SlowSync, HungDisk, FullDisk, Pause}
)

// weakens reports whether the leader keeps its majority, so that it must give way by itself.
func (r *Relapse) weakens() bool { return r.Kind == SlowSync || r.OneLink && r.Kind != SmallOnly }

func relapses() feature {
	return setting(func(s *Scenario) **Relapse { return &s.Relapse }, feature{
		name: "relapses", about: "at the end a fault hits each new leader, until one host has been hit twice",
		chance: 0.15, draw: (*drawer).relapse, validate: (*Scenario).validateRelapse,
		needs: "hosts without yields, wild clocks and hidden damage, because any two of three must be a healthy majority",
		fits:  func(s *Scenario) bool { return !s.Yields && !slices.ContainsFunc(s.Topology.Hosts(), s.ails) }})
}

func (d *drawer) relapse() {
	f := d.faultOf(d.storing()[0], relapseKinds)
	d.Relapse = &Relapse{Group: relapseGroups[d.random.IntN(4)/3], Kind: f.Kind, Arg: f.Arg,
		OneLink: f.BreaksLinks() && d.random.IntN(3) > 0}
}

func (s *Scenario) validateRelapse() error {
	r := s.Relapse
	if !slices.Contains(relapseGroups, r.Group) || !slices.Contains(relapseKinds, r.Kind) ||
		r.OneLink && !r.Kind.is(staysOnLinks) {
		return fmt.Errorf("scenario: relapse is %+v: the group must be one of %q, the kind one of %q, "+
			"and one_link needs a network fault", *r, relapseGroups, relapseKinds)
	}
	if s.Topology.Metadata < 3 || min(s.Topology.ReplicaCount(), len(s.Topology.Of(RoleBackend))) < 3 {
		return errors.New("scenario: relapse needs three metadata hosts and three replicas of each slot")
	}
	return nil
}
