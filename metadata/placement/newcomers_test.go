package placement

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/replicas"
)

// copiedCell returns a single machine a with two slots, of which the newcomers b and c have copied everything.
func copiedCell() *Cell {
	group := func(name string) []replicas.Status {
		return []replicas.Status{{Name: name, HostID: "a", Role: replicas.RoleLeader,
			Configuration: replicas.Configuration{Committed: true, Voters: []replicas.MemberName{"a"},
				Learners: []replicas.MemberName{"b#1", "c#2"}},
			Followers: []replicas.FollowerStatus{{ID: "b", Number: 1, Match: 9}, {ID: "c", Number: 2, Match: 9}},
		}, {HostID: "b", Number: 1}, {HostID: "c", Number: 2}}
	}
	c := &Cell{ReplicasPerSlot: 3, ReplaceAfter: time.Minute, SettleTime: time.Second, SingleMachine: &group("catalog")[0],
		Hosts: []Host{{ID: "a", Alive: true}, {ID: "b", Alive: true}, {ID: "c", Alive: true}}}
	for i, name := range []string{"slot-0", "slot-1"} {
		c.Slots = append(c.Slots, Slot{Number: uint16(i), Reports: group(name), CaughtUpFor: time.Second, Slot: catalog.Slot{
			Replicas: []catalog.Replica{{HostID: "a"}}, Add: catalog.Replica{HostID: "b", Number: 1},
			SecondAdd: catalog.Replica{HostID: "c", Number: 2}, Changed: true}})
	}
	return c
}

func growCatalog(c *Cell) Step {
	return c.GrowCatalog(map[string]string{"a": "", "b": "", "c": ""}, nil)
}

func TestNewcomersVoteInNoGroupWhileEitherLacksAnything(t *testing.T) {
	for reason, change := range map[string]func(c *Cell){
		"c is not responding":      func(c *Cell) { c.Hosts[2].Alive = false },
		"the disk of b":            func(c *Cell) { c.Hosts[1].DiskFull = true },
		"b is drained":             func(c *Cell) { c.Hosts[1].Admin.State = catalog.Drained },
		"c is copying the catalog": func(c *Cell) { c.SingleMachine.Followers[1].Match = 0 },
		"copied 1 of 2 slots":      func(c *Cell) { c.Slots[1].Reports[0].Followers[1].Lag = CaughtUpLagMax + 1 },
		"must keep up":             func(c *Cell) { c.Slots[1].CaughtUpFor = 0 },
		"b and c have copied 1": func(c *Cell) {
			c.Hosts[2].Problems = []health.Problem{{Code: health.CopyIncomplete, Subject: "slot-1"}}
		},
	} {
		c := copiedCell()
		change(c)
		require.Empty(t, c.Steps(), reason)
		require.Zero(t, growCatalog(c).Action, reason)
		require.Contains(t, growCatalog(c).Text, reason)
	}
}

func TestNewcomersVoteInTheCatalogLast(t *testing.T) {
	c := copiedCell()
	for i := range c.Slots {
		s := &c.Slots[i]
		require.Zero(t, growCatalog(c).Action)
		require.Equal(t, replicas.PromoteAll, c.Next(s, nil).Action)
		members := &s.Reports[0].Configuration
		members.Voters, members.Learners = append(members.Voters, "b#1"), members.Learners[1:]
		s.CaughtUpFor = 0
		require.Equal(t, replicas.Promote, c.Next(s, nil).Action, "two voters wait for nothing")
		members.Voters, members.Learners = append(members.Voters, "c#2"), nil
		s.Slot = catalog.Slot{Replicas: c.Next(s, nil).Command.Change.Replicas}
		require.Len(t, s.Replicas, 3)
	}
	require.Equal(t, replicas.PromoteAll, growCatalog(c).Action)
}
