package placement

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node/replicas"

	"github.com/stretchr/testify/require"
)

// TestNext has a slot on h0, h1 and h2 that shall move from h0 to h3, as its leader h1 reports it in each state.
func TestNext(t *testing.T) {
	const added = "h3#65536"
	type state struct {
		voters, learners string
		uncommitted      bool
		made             bool // h3 has the replica
		leads            int
		change           func(c *Cell)
	}
	lose := func(host int) func(c *Cell) { return func(c *Cell) { c.loseDisk(host) } }
	die := func(host int) func(c *Cell) {
		return func(c *Cell) {
			c.Hosts[host].Alive, c.Hosts[host].SilentFor = false, time.Hour
			for i := range c.Slots[0].Reports[0].Followers {
				if f := &c.Slots[0].Reports[0].Followers[i]; f.ID == c.Hosts[host].ID {
					f.AgeMs = time.Hour.Milliseconds()
				}
			}
		}
	}
	away := func(host int, state catalog.State) func(c *Cell) {
		return func(c *Cell) {
			die(host)(c)
			c.Hosts[host].SilentFor, c.Hosts[host].Admin.State = time.Minute, state
		}
	}
	stall := func(since time.Duration, full bool) func(c *Cell) {
		return func(c *Cell) {
			c.Hosts[3].DiskFull, c.Slots[0].StalledFor, c.Slots[0].CaughtUpFor = full, since, 0
			for i := range c.Slots[0].Reports[0].Followers {
				if f := &c.Slots[0].Reports[0].Followers[i]; f.ID == "h3" {
					f.Lag = 1000
				}
			}
		}
	}
	for _, test := range []struct {
		name string
		state
		want string
	}{
		{"the host makes the replica", state{voters: "h0 h1 h2", leads: 1}, "wait: h3 is creating a replica"},
		{"it becomes a learner", state{voters: "h0 h1 h2", leads: 1, made: true}, "learner h3#65536"},
		{"it keeps up for a while", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true, change: func(c *Cell) {
			c.Slots[0].CaughtUpFor = time.Second
		}},
			"wait: h3 must keep up for 10s"},
		{"it gets its vote", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true}, "promote h3#65536"},
		{"not while another voter does not answer", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: func(c *Cell) {
				c.Slots[0].Leader().Followers[1].AgeMs = 5000
			}}, "wait: h2 must respond to its leader first"},
		{"the one that leaves need not answer", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: func(c *Cell) {
				c.Slots[0].Leader().Followers[0].AgeMs = 5000
			}}, "promote h3#65536"},
		{"the new one takes its place then, and the old one stays", state{voters: "h0 h1 " + added, leads: 1, made: true},
			"settle h0 h1 h3"},
		{"the old one leaves", state{voters: "h0 h1 h2 " + added, leads: 1, made: true}, "remove h0"},
		{"the old one hands over first", state{voters: "h0 h1 h2 " + added, leads: 0, made: true}, "hand over h1"},
		{"the catalog waits for the commit", state{voters: "h1 h2 " + added, leads: 1, made: true, uncommitted: true},
			"wait: the other replicas must agree on the membership"},
		{"the catalog takes the members over", state{voters: "h1 h2 " + added, leads: 1, made: true}, "settle h1 h2 h3"},
		{"a lost replica leaves first", state{voters: "h0 h1 h2", leads: 1, change: lose(0)}, "remove h0"},
		{"a dead one stays while the new one copies", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: func(c *Cell) { die(0)(c); stall(0, false)(c) }}, "wait: h3 is catching up, 1000 entries behind"},
		{"a dead one leaves before the new one votes", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: die(0)}, "remove h0"},
		{"then the new one votes", state{voters: "h1 h2", learners: added, leads: 1, made: true, change: die(0)},
			"promote h3#65536"},
		{"a silent one that is being removed leaves first", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: away(0, catalog.Leaving)}, "remove h0"},
		{"a silent one that may return is waited for", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: away(2, catalog.Serving)},
			"wait: h3 becomes a voter when h2 responds again, or is removed (chasqui host remove h2)"},
		{"a host that only its leader hears is not silent", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: func(c *Cell) { c.Hosts[2].Alive = false }}, "promote h3#65536"},
		{"another dead one leaves first too", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: die(2)}, "remove h2"},
		{"so does another lost one", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true, change: lose(2)},
			"remove h2"},
		{"it is not waited for if it returns", state{voters: "h0 h1", learners: added, leads: 1, made: true},
			"promote h3#65536"},
		{"a new replica is given up with its disk", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: lose(3)}, "remove h3#65536"},
		{"a new replica is given up with its host", state{voters: "h0 h1 h2", learners: added, leads: 1, change: die(3)},
			"remove h3#65536"},
		{"a new replica is given up if it gets no further", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: stall(time.Hour, false)},
			"remove h3#65536"},
		{"a large snapshot is given time", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: stall(59*time.Minute, false)},
			"wait: h3 is catching up, 1000 entries behind"},
		{"a host without room is given less", state{voters: "h0 h1 h2", learners: added, leads: 1, made: true,
			change: stall(5*time.Minute, true)},
			"remove h3#65536"},
		{"a replica that votes is not given up so", state{voters: "h0 h1 h2 " + added, leads: 1, made: true,
			change: stall(time.Hour, true)}, "remove h0"},
		{"what is given up leaves the catalog", state{voters: "h0 h1 h2", leads: 1, change: die(3)}, "settle h0 h1 h2"},
		{"nobody waits for a dead voter that has its successor", state{voters: "h1 h2 " + added, leads: 1, made: true,
			change: die(3)}, "settle h1 h2 h3"},
		{"a late addition is removed", state{voters: "h0 h1 h2", learners: "h4#65530", leads: 1, made: true},
			"remove h4#65530"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := cellOf("aaaaaaa", []int{0, 1, 2})
			s := &c.Slots[0]
			for i := range s.Replicas {
				s.Replicas[i].Incarnation = c.Hosts[i].Incarnation
			}
			s.Changed, s.Add, s.Remove, s.CaughtUpFor = true, catalog.Replica{HostID: "h3", Number: 65536, Incarnation: 103},
				s.Replicas[0], time.Minute
			configuration := replicas.Configuration{Index: 9, Committed: !test.uncommitted}
			s.Reports = nil
			leader := replicas.Status{HostID: fmt.Sprintf("h%d", test.leads), Role: replicas.RoleLeader}
			for name := range strings.FieldsSeq(test.voters) {
				configuration.Voters = append(configuration.Voters, replicas.MemberName(name))
			}
			for name := range strings.FieldsSeq(test.learners) {
				configuration.Learners = append(configuration.Learners, replicas.MemberName(name))
			}
			for _, name := range slices.Concat(configuration.Voters, configuration.Learners) {
				if name.HostID() != leader.HostID {
					leader.Followers = append(leader.Followers, replicas.FollowerStatus{ID: name.HostID(),
						Number: name.Number(), Match: 9})
				}
			}
			leader.Configuration = configuration
			s.Reports = append(s.Reports, leader)
			if test.made {
				s.Reports = append(s.Reports, replicas.Status{HostID: "h3", Number: 65536, Role: replicas.RoleFollower})
			}
			if test.change != nil {
				test.change(c)
			}
			require.Equal(t, test.want, showStep(c.Next(s, nil)))
		})
	}
}

// The replica of h2 has left, and its successor has died before it voted.
func TestARemovalEndsWhenTheSlotsAreWhole(t *testing.T) {
	c := cellOf("aaaa", []int{0, 1})
	leaving := &c.Hosts[2]
	leaving.Admin.State = catalog.Leaving
	require.Equal(t, "slot 0 has 2 of 3 replicas", c.StopOrRemovalBlocker(leaving))
	c.Slots[0].Add = catalog.Replica{HostID: "h3", Number: 9}
	require.Equal(t, "slot 0 has 2 of 3 replicas", c.StopOrRemovalBlocker(leaving))
	c.Slots[0].Add, c.Hosts[3].Alive = catalog.Replica{}, false
	require.Empty(t, c.StopOrRemovalBlocker(leaving), "no host can take a replica")
}

func TestARemovalNamesTheDeadSuccessor(t *testing.T) {
	c := cellOf("aaaaa", []int{0, 1, 2})
	leaving, s := &c.Hosts[2], &c.Slots[0]
	leaving.Admin.State, leaving.Alive, c.Hosts[4].Alive = catalog.Leaving, false, false
	s.Add, s.Remove = catalog.Replica{HostID: "h3", Number: 9}, s.Replicas[2]
	require.Equal(t, "1 replica still has to move", c.StopOrRemovalBlocker(leaving))
	c.Hosts[3].Alive = false
	require.Contains(t, c.StopOrRemovalBlocker(leaving), "h3 is not responding (run chasqui host remove h3 ")
}

func showStep(s Step) string {
	switch {
	case s.Command != nil && s.Command.Kind == catalog.KindBeginChange:
		return "begin " + s.Command.Change.Remove.HostID + ">" + s.Command.Change.Add.HostID
	case s.Command != nil:
		text := "settle"
		for _, r := range s.Command.Change.Replicas {
			text += " " + r.HostID
		}
		return text
	case s.Action != 0:
		return map[replicas.Action]string{replicas.AddLearner: "learner", replicas.Promote: "promote",
			replicas.Remove: "remove", replicas.HandOver: "hand over"}[s.Action] + " " + string(s.Member)
	case s.Text == "":
		return ""
	}
	_, state, _ := strings.Cut(s.Text, ": ")
	return "wait: " + state
}

// group is a slot's raft group, as small as it can be: messages arrive at once or never. Its replicas vote and commit
// by the rules of the raft paper (sections 5 and 6), each with the configurations in its own log.
type group struct {
	rng      *rand.Rand
	catalog  *catalog.Catalog
	now      int64
	hosts    []*modelHost
	logs     map[replicas.MemberName]*modelLog
	gone     map[replicas.MemberName]bool // deleted, or lost with their disks
	lost     map[replicas.MemberName]bool // lost with their disks, and still members
	accepted []modelEntry                 // all that was ever committed
	late     []Step                       // steps of earlier managers that are still on their way
	stalls   bool                         // at some looks a new replica seems to get no further
	trace    []string
}

type modelHost struct {
	catalog.Host
	up     bool
	silent time.Duration
}

type modelEntry struct {
	term    int
	number  int // different in each entry
	members *replicas.Configuration
}

// modelLog is what a replica has on its disk.
type modelLog struct {
	term    int
	entries []modelEntry
	commit  int
	leads   bool
}

// configuration returns the latest members in a log, and the index of their entry.
func (l *modelLog) configuration() (members replicas.Configuration) {
	for i, e := range l.entries {
		if e.members != nil {
			members = *e.members
			members.Index = uint64(i + 1)
		}
	}
	members.Committed = int(members.Index) <= l.commit
	return members
}

func newGroup(t *testing.T, seed uint64) *group {
	g := &group{
		rng: rand.New(rand.NewPCG(seed, 1)), catalog: catalog.New(), now: 1, logs: map[replicas.MemberName]*modelLog{},
		gone: map[replicas.MemberName]bool{}, lost: map[replicas.MemberName]bool{}, stalls: true,
	}
	first := replicas.Configuration{}
	assignment := catalog.Assignment{nil}
	for i, zone := range "aabbcc" {
		id := fmt.Sprintf("h%d", i)
		h := &modelHost{Host: catalog.Host{ID: id, Incarnation: uint64(i + 1), Address: id, Zone: string(zone)}, up: true}
		g.hosts = append(g.hosts, h)
		g.commit(t, &catalog.Command{Kind: catalog.KindRegisterHost, Host: h.Host})
		if i%2 == 0 {
			first.Voters = append(first.Voters, replicas.MemberName(id))
			assignment[0] = append(assignment[0], id)
		}
	}
	for _, name := range first.Voters {
		g.logs[name] = &modelLog{term: 1, entries: []modelEntry{{term: 1, members: &first}}}
	}
	g.commit(t, &catalog.Command{Kind: catalog.KindAssignSlots, Assignment: assignment})
	return g
}

func (g *group) commit(t *testing.T, command *catalog.Command) catalog.Code {
	t.Helper()
	g.now++
	result := g.catalog.Apply(g.now, [][]byte{command.Encode()})[0].(*catalog.Result)
	require.NotEqual(t, catalog.BadCommand, result.Code, "%s\n%s", result.Detail, strings.Join(g.trace, "\n"))
	return result.Code
}

func (g *group) host(id string) *modelHost { return g.hosts[id[1]-'0'] }

// reach returns the log of a replica, or nil if it does not answer.
func (g *group) reach(name replicas.MemberName) *modelLog {
	if !g.host(name.HostID()).up {
		return nil
	}
	return g.logs[name]
}

func majority(configuration *replicas.Configuration, agree func(replicas.MemberName) bool) bool {
	n := 0
	for _, name := range configuration.Voters {
		if agree(name) {
			n++
		}
	}
	return n > len(configuration.Voters)/2
}

// elect lets a replica ask for votes.
func (g *group) elect(name replicas.MemberName) {
	log := g.reach(name)
	if log == nil {
		return
	}
	members := log.configuration()
	if !members.Votes(name) {
		return
	}
	term := 0
	for _, l := range g.logs {
		term = max(term, l.term+1)
	}
	last := log.entries[len(log.entries)-1].term
	votes := func(voter replicas.MemberName) bool {
		other := g.reach(voter)
		if other == nil {
			return false
		}
		theirs := 0
		if len(other.entries) > 0 {
			theirs = other.entries[len(other.entries)-1].term
		}
		return last > theirs || last == theirs && len(log.entries) >= len(other.entries)
	}
	if !majority(&members, votes) {
		return
	}
	for _, voter := range members.Voters {
		if votes(voter) {
			g.logs[voter].term, g.logs[voter].leads = term, false
		}
	}
	log.leads = true
	log.entries = append(log.entries, modelEntry{term: term, number: g.rng.Int()})
	g.trace = append(g.trace, fmt.Sprintf("%s leads in term %d", name, term))
}

// replicate sends a leader's log to some members, and commits what a majority has.
func (g *group) replicate(t *testing.T, name replicas.MemberName, to func() bool) {
	log := g.reach(name)
	if log == nil || !log.leads {
		return
	}
	members := log.configuration()
	if !majority(&members, func(other replicas.MemberName) bool { return g.reach(other) != nil }) {
		log.leads = false // its lease has ended
		return
	}
	for _, other := range slices.Concat(members.Voters, members.Learners) {
		switch l := g.reach(other); {
		case l == nil || l == log || !to():
		case l.term > log.term:
			log.term, log.leads = l.term, false
			return
		default:
			l.term, l.leads, l.entries = log.term, false, slices.Clone(log.entries)
			l.commit = max(l.commit, log.commit)
		}
	}
	has := func(other replicas.MemberName) bool {
		l := g.reach(other)
		return l != nil && l.term == log.term && len(l.entries) == len(log.entries) && l.entries[len(l.entries)-1] ==
			log.entries[len(log.entries)-1]
	}
	if !majority(&members, has) {
		return
	}
	log.commit = len(log.entries)
	for i, e := range g.accepted {
		if i >= log.commit || log.entries[i].number != e.number {
			t.Fatalf("entry %d is lost:\n%s", i+1, strings.Join(g.trace, "\n"))
		}
	}
	g.accepted = slices.Clone(log.entries)
	for lost := range g.lost {
		if !members.Has(lost) {
			delete(g.lost, lost)
		}
	}
}

// obey makes the replicas that the catalog has placed on hosts that are up, and deletes those that it no longer names.
func (g *group) obey() {
	placed := g.catalog.Slots()[0].Placed()
	for _, r := range placed {
		h, name := g.host(r.HostID), nameOf(r)
		if h.up && r.Incarnation == h.Incarnation && g.logs[name] == nil && !g.gone[name] {
			g.logs[name] = &modelLog{}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(g.logs)) {
		if g.host(name.HostID()).up && !slices.ContainsFunc(placed, func(r catalog.Replica) bool {
			return nameOf(r) == name
		}) {
			g.trace = append(g.trace, fmt.Sprintf("%s is deleted", name))
			delete(g.logs, name)
			g.gone[name] = true
		}
	}
}

// cell is what a manager sees.
func (g *group) cell() *Cell {
	c := &Cell{ReplicasPerSlot: 3, ReplaceAfter: 5 * time.Minute}
	for _, h := range g.hosts {
		c.Hosts = append(c.Hosts, Host{
			ID: h.ID, Zone: h.Zone, Incarnation: h.Incarnation, Admin: g.catalog.HostState(h.ID), Alive: h.up,
			SilentFor: h.silent,
		})
	}
	s := Slot{Slot: g.catalog.Slots()[0]}
	if g.stalls && g.rng.IntN(8) == 0 {
		s.StalledFor = stalledMax
	}
	for _, name := range slices.Sorted(maps.Keys(g.logs)) {
		log := g.reach(name)
		if log == nil {
			continue
		}
		status := replicas.Status{HostID: name.HostID(), Number: name.Number(), Role: replicas.RoleFollower,
			Term: uint64(log.term), Configuration: log.configuration()}
		if log.leads {
			status.Role = replicas.RoleLeader
			for _, other := range slices.Concat(status.Configuration.Voters, status.Configuration.Learners) {
				if other == name {
					continue
				}
				f := replicas.FollowerStatus{ID: other.HostID(), Number: other.Number(), Lag: 1000, AgeMs: 60_000}
				if l := g.reach(other); l != nil && l.term == log.term {
					f.Match, f.AgeMs = uint64(len(l.entries)), 0
					f.Lag = uint64(len(log.entries) - len(l.entries))
				}
				status.Followers = append(status.Followers, f)
			}
		}
		s.Reports = append(s.Reports, status)
	}
	c.Slots = []Slot{s}
	return c
}

// manage computes the next step and carries it out, unless the manager ends before. Then the step may still arrive
// later.
func (g *group) manage(t *testing.T) Step {
	c := g.cell()
	var move *Move
	if moves := c.Plan(); len(moves) > 0 {
		move = &moves[0]
	}
	step := c.Next(&c.Slots[0], move)
	if step.Action == replicas.Promote {
		after := c.Slots[0].Leader().Configuration
		after.Voters = append(slices.Clone(after.Voters), step.Member)
		survives := majority(&after, func(name replicas.MemberName) bool {
			return name != step.Member && g.reach(name) != nil
		})
		require.True(t, survives || len(after.Voters) == 2, "the death of %s would stop the slot:\n%s", step.Member,
			strings.Join(g.trace, "\n"))
	}
	if g.rng.IntN(5) == 0 {
		g.late = append(g.late, step)
	} else {
		g.carryOut(t, step)
	}
	return step
}

func (g *group) carryOut(t *testing.T, step Step) {
	if step.Command != nil {
		code := g.commit(t, step.Command)
		g.trace = append(g.trace, fmt.Sprintf("%s: %v", showStep(step), code))
		return
	}
	if step.Action == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(g.logs)) {
		log := g.reach(name)
		if name.HostID() != step.Leader || log == nil || !log.leads {
			continue
		}
		members := log.configuration()
		if step.Action == replicas.HandOver {
			g.elect(step.Member)
			return
		}
		if members.Index != step.Index || !members.Committed || log.entries[log.commit-1].term != log.term {
			g.trace = append(g.trace, "refused: "+showStep(step))
			return
		}
		next := replicas.Configuration{Voters: slices.Clone(members.Voters), Learners: slices.Clone(members.Learners)}
		is := func(name replicas.MemberName) bool { return name == step.Member }
		next.Learners = slices.DeleteFunc(next.Learners, is)
		switch step.Action {
		case replicas.AddLearner:
			next.Learners = append(next.Learners, step.Member)
		case replicas.Promote:
			next.Voters = append(next.Voters, step.Member)
		case replicas.Remove:
			next.Voters = slices.DeleteFunc(next.Voters, is)
		}
		log.entries = append(log.entries, modelEntry{term: log.term, number: g.rng.Int(), members: &next})
		g.trace = append(g.trace, fmt.Sprintf("%s: %v %v", showStep(step), next.Voters, next.Learners))
		return
	}
}

// survives reports whether a slot must survive that a host loses its disk: no other replica is lost, and the others are
// a majority.
func (g *group) survives(host string) bool {
	if len(g.lost) > 0 || !g.catalog.Slots()[0].Changed {
		return false
	}
	for _, log := range g.logs {
		members := log.configuration()
		if len(members.Voters) > 0 && !majority(&members, func(name replicas.MemberName) bool {
			return g.logs[name] != nil && name.HostID() != host
		}) {
			return false
		}
	}
	return true
}

// fail lets a host stop, come back, or lose its disk.
func (g *group) fail(t *testing.T) {
	h := g.hosts[g.rng.IntN(len(g.hosts))]
	down := 0
	for _, other := range g.hosts {
		if !other.up {
			down++
		}
	}
	switch {
	case !h.up:
		h.up, h.silent = true, 0
	case down < 2:
		h.up, h.silent = false, time.Duration(g.rng.IntN(2))*time.Hour
	}
	if g.rng.IntN(4) > 0 || !g.survives(h.ID) {
		return
	}
	g.trace = append(g.trace, h.ID+" loses its disk")
	for name := range g.logs {
		if name.HostID() == h.ID {
			delete(g.logs, name)
			g.gone[name], g.lost[name] = true, true
		}
	}
	h.Incarnation += 100
	h.RejoinMs = g.now
	h.up, h.silent = true, 0
	require.Equal(t, catalog.OK, g.commit(t, &catalog.Command{Kind: catalog.KindRegisterHost, Host: h.Host}))
}

func (g *group) step(t *testing.T, calm bool) {
	names := slices.Sorted(maps.Keys(g.logs))
	some := func() bool { return calm || g.rng.IntN(2) == 0 }
	for _, name := range names {
		g.replicate(t, name, some)
	}
	led := slices.ContainsFunc(names, func(name replicas.MemberName) bool {
		return g.reach(name) != nil && g.logs[name].leads
	})
	if !led || !calm && g.rng.IntN(10) == 0 {
		g.elect(names[g.rng.IntN(len(names))])
	}
	if g.rng.IntN(3) > 0 || calm {
		g.obey()
	}
	if len(g.late) > 0 && g.rng.IntN(3) == 0 {
		i := g.rng.IntN(len(g.late))
		late := g.late[i]
		if g.rng.IntN(2) == 0 { // otherwise it comes twice
			g.late = slices.Delete(g.late, i, i+1)
		}
		g.carryOut(t, late)
	}
}

// TestReplicasMoveWithoutLoss lets managers end and hosts fail between any two steps. Nothing that was committed may
// ever be missing. In the end the slot has a replica in each of three zones, and no change.
func TestReplicasMoveWithoutLoss(t *testing.T) {
	changes := uint32(0)
	seeds := uint64(1000)
	if testing.Short() {
		seeds = 200
	}
	for seed := range seeds {
		g := newGroup(t, seed)
		for range 150 {
			g.step(t, false)
			if g.rng.IntN(4) == 0 {
				g.manage(t)
			}
			if g.rng.IntN(12) == 0 {
				g.fail(t)
			}
		}
		g.late, g.stalls = nil, false
		for _, h := range g.hosts {
			h.up, h.silent = true, 0
		}
		for rounds := 0; ; rounds++ {
			g.step(t, true)
			if step := g.manage(t); step == (Step{}) && rounds > 20 {
				break
			}
			require.Less(t, rounds, 400, "seed %d never comes to rest:\n%s", seed, strings.Join(g.trace, "\n"))
		}
		s := g.catalog.Slots()[0]
		zones := map[string]bool{}
		for _, r := range s.Replicas {
			zones[g.host(r.HostID).Zone] = true
			changes = max(changes, r.Number)
		}
		require.Len(t, s.Replicas, 3, "seed %d", seed)
		require.Len(t, zones, 3, "seed %d: %v", seed, s.Replicas)
		require.False(t, s.Changing(), "seed %d", seed)
	}
	require.Greater(t, changes, replicas.FirstAdded(0)+2, "replicas moved")
}
