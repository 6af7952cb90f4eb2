package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node/health"
	"chasqui/node/hoststatus"
	"chasqui/node/level"
	"chasqui/node/replicas"

	"github.com/stretchr/testify/require"
)

// backends are backend hosts whose slots do at once what the manager asks for.
type backends struct {
	cluster *cluster
	hosts   []int           // those that are alive
	full    map[string]bool // those without room for new replicas
	cut     map[string]bool // those that the leaders of slots do not hear

	mu     sync.Mutex // guards the fields below
	groups []replicas.Configuration
	leads  []replicas.MemberName
	told   *metadata.Topology
}

// ask does what the manager wants of a slot's leader.
func (b *backends) ask(_ context.Context, address string, step *placement.Step) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	group, is := &b.groups[step.Slot], func(name replicas.MemberName) bool { return name == step.Member }
	if !strings.HasPrefix(address, b.leads[step.Slot].HostID()) || group.Index != step.Index {
		return errors.New("not now")
	}
	if step.Action == replicas.HandOver {
		b.leads[step.Slot] = step.Member
		return nil
	}
	group.Index++
	group.Learners = slices.DeleteFunc(slices.Clone(group.Learners), is)
	switch step.Action {
	case replicas.AddLearner:
		group.Learners = append(group.Learners, step.Member)
	case replicas.Promote:
		group.Voters = append(slices.Clone(group.Voters), step.Member)
	case replicas.Remove:
		group.Voters = slices.DeleteFunc(slices.Clone(group.Voters), is)
	}
	return nil
}

// report returns what a host's replicas say.
func (b *backends) report(host string) (groups []replicas.Status) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.told == nil {
		return nil
	}
	for i := range b.told.Slots {
		s := &b.told.Slots[i]
		if len(b.groups) <= i {
			b.groups, b.leads = append(b.groups, replicas.Configuration{Index: 1, Committed: true}),
				append(b.leads, s.Replicas[0].Name)
			for _, r := range s.Replicas {
				b.groups[i].Voters = append(b.groups[i].Voters, r.Name)
			}
		}
		for _, r := range s.Replicas {
			if r.Name.HostID() != host {
				continue
			}
			status := replicas.Status{Group: uint32(i), HostID: host, Number: r.Name.Number(), Role: replicas.RoleFollower,
				Leader: b.leads[i].HostID(), Term: 1, Configuration: b.groups[i]}
			if r.Name == b.leads[i] {
				status.Role = replicas.RoleLeader
				for _, name := range slices.Concat(b.groups[i].Voters, b.groups[i].Learners) {
					if name != r.Name {
						f := replicas.FollowerStatus{ID: name.HostID(), Number: name.Number(), Match: b.groups[i].Index}
						if b.full[f.ID] && !b.groups[i].Votes(name) {
							f.Match, f.Lag = 0, 1000
						}
						if !b.alive(name) || b.cut[f.ID] {
							f.AgeMs = time.Hour.Milliseconds()
						}
						status.Followers = append(status.Followers, f)
					}
				}
			}
			groups = append(groups, status)
		}
	}
	return groups
}

func (b *backends) alive(name replicas.MemberName) bool {
	return slices.ContainsFunc(b.hosts, func(i int) bool { return backendHost(i).ID == name.HostID() })
}

// run lets all hosts that are alive send heartbeats for a while.
func (b *backends) run(d time.Duration) {
	for i := range b.groups { // slots whose leader is gone have elected another
		if !b.alive(b.leads[i]) {
			b.leads[i] = b.groups[i].Voters[slices.IndexFunc(b.groups[i].Voters, b.alive)]
		}
	}
	for range d / metadata.HeartbeatInterval {
		for _, i := range b.hosts {
			info := metadata.HeartbeatInfo{Host: backendHost(i), PID: 7, StartedMs: 8, Groups: b.report(backendHost(i).ID),
				Vitals: hoststatus.Vitals{Level: level.Newest}}
			if b.full[info.Host.ID] {
				info.Problems = hoststatus.Problems{{Code: health.DiskFull}}
			}
			b.cluster.send(info)
		}
		told := b.cluster.servers[b.cluster.leader].ownCellTopology()
		b.mu.Lock()
		if b.told == nil || told.Version > b.told.Version {
			b.told = told
		}
		b.mu.Unlock()
		time.Sleep(metadata.HeartbeatInterval)
	}
}

// held returns how many replicas and leaderships each host has.
func (b *backends) held() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	held, leads := [6]int{}, [6]int{}
	for i := range b.groups {
		for _, name := range b.groups[i].Voters {
			held[name.HostID()[len("backend-")]-'0']++
		}
		leads[b.leads[i].HostID()[len("backend-")]-'0']++
	}
	return fmt.Sprint(held, leads)
}

func TestReplicasMoveWhileHostsComeAndGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backends{hosts: []int{0, 1, 2}}
		b.cluster = newCluster(t, threeHostsOr(2), func(cfg *Config) { cfg.RequestAction = b.ask })
		b.run(10 * time.Second)
		require.Equal(t, "[8 8 8 0 0 0] [3 3 2 0 0 0]", b.held())
		status := func() string { return strings.Join(b.cluster.servers[b.cluster.leader].status().Placement, "\n") }
		require.Empty(t, status())

		b.hosts = append(b.hosts, 3)
		b.run(5 * time.Second)
		require.Contains(t, status(), "to backend-3: backend-3 must keep up for 10s")
		b.run(3 * time.Minute)
		require.Equal(t, "[6 6 6 6 0 0] [2 2 2 2 0 0]", b.held())
		require.Empty(t, status())

		client := b.cluster.client()
		require.NoError(t, client.SetHostState(t.Context(), "backend-1", catalog.Drained))
		b.run(2 * time.Second)
		require.Contains(t, b.held(), "[6 6 6 6 0 0] [")
		require.Contains(t, status(), "backend-1 is drained and safe to stop")
		require.NoError(t, client.SetHostState(t.Context(), "backend-1", catalog.Serving))
		b.run(time.Minute)
		require.Equal(t, "[6 6 6 6 0 0] [2 2 2 2 0 0]", b.held())

		b.hosts = []int{0, 1, 3}
		b.run(4 * time.Minute)
		require.Contains(t, b.held(), "[6 6 6 6 0 0]")
		require.Contains(t, status(), "its replicas will be replaced after 5m0s")
		b.cluster.set(func() { b.cluster.leader = 1 }) // which gives the host five minutes of its own
		b.run(4 * time.Minute)
		require.Contains(t, b.held(), "[6 6 6 6 0 0]")
		b.run(5 * time.Minute)
		require.Contains(t, b.held(), "[8 8 0 8 0 0]")

		require.NoError(t, client.SetHostState(t.Context(), "backend-2", catalog.Removed), "it holds nothing")
		require.ErrorIs(t, client.SetHostState(t.Context(), "backend-0", catalog.Leaving), metadata.ErrInUse)
		b.hosts = []int{0, 1, 3, 4}
		b.run(10 * time.Second)
		require.NoError(t, client.SetHostState(t.Context(), "backend-0", catalog.Leaving))
		require.ErrorIs(t, client.SetHostState(t.Context(), "backend-0", catalog.Removed), metadata.ErrInUse)
		b.run(5 * time.Minute)
		require.Contains(t, b.held(), "[0 8 0 8 8 0]")
		require.Contains(t, status(), "backend-0 holds nothing any more and can be removed")
		require.NoError(t, client.SetHostState(t.Context(), "backend-0", catalog.Removed))
		require.Equal(t, metadata.RegistrationRefused,
			b.cluster.servers[b.cluster.leader].mustBeat(t, backendHost(0)).Registration)
	})
}

// A host takes part in two changes at a time. Two copies without room on its disk would keep all other changes from it.
func TestACopyThatDoesNotFitIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backends{hosts: []int{0, 1, 2}, full: map[string]bool{}}
		b.cluster = newCluster(t, threeHostsOr(1), func(cfg *Config) { cfg.RequestAction = b.ask })
		b.run(5 * time.Second)
		changing := func() (slots int) {
			for _, s := range b.cluster.servers[b.cluster.leader].status().Slots {
				if s.Changing {
					slots++
				}
			}
			return slots
		}
		b.hosts = append(b.hosts, 3)
		b.run(5 * time.Second)
		b.full["backend-3"] = true
		b.run(4 * time.Minute)
		require.Equal(t, 2, changing(), "it may get room")
		b.run(2 * time.Minute)
		require.Zero(t, changing())
		require.Equal(t, "[8 8 8 0 0 0] [3 3 2 0 0 0]", b.held())
	})
}

// The leader of a slot hears nothing of a new replica that copies what the slot has stored, but the disk of its host
// fills.
func TestACopyThatTakesHoursIsNotStalled(t *testing.T) {
	joins := catalog.Replica{HostID: "backend-3", Number: 70000}
	leads := replicas.Status{HostID: "backend-0", Role: replicas.RoleLeader, Followers: []replicas.FollowerStatus{
		{ID: joins.HostID, Number: joins.Number, Lag: 1000},
	}}
	for name, c := range map[string]struct {
		perHour int64
		want    time.Duration
	}{
		"the disk fills":              {perHour: 10 << 30, want: 0},
		"the disk stays as it is":     {perHour: 0, want: 5 * time.Hour},
		"others leave more room":      {perHour: -10 << 30, want: 5 * time.Hour},
		"only the log of others grew": {perHour: 64 << 20, want: 5 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			p, stalled := newPlacementState(nil), time.Duration(0)
			for hour := range 6 {
				cell := &placement.Cell{
					Hosts: []placement.Host{{ID: joins.HostID, Alive: true, FreeBytes: 1<<40 - int64(hour)*c.perHour}},
					Slots: []placement.Slot{{Slot: catalog.Slot{Add: joins}, Reports: []replicas.Status{leads}}},
				}
				p.updateDurations(cell, time.Unix(0, 0).Add(time.Duration(hour)*time.Hour))
				stalled = cell.Slots[0].StalledFor
			}
			require.Equal(t, c.want, stalled)
		})
	}
}

func TestStatusSaysWhatANewReplicaWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backends{hosts: []int{0, 1, 2}, cut: map[string]bool{}}
		b.cluster = newCluster(t, 3, func(cfg *Config) { cfg.RequestAction = b.ask })
		b.run(5 * time.Second)
		b.hosts, b.cut["backend-2"] = append(b.hosts, 3), true
		b.run(5 * time.Second)
		status := func() string { return strings.Join(b.cluster.servers[b.cluster.leader].status().Placement, "\n") }
		require.Contains(t, status(), "backend-3 must keep up for 10s")
		b.run(10 * time.Second)
		require.Contains(t, status(), "backend-2 must respond to its leader first")
	})
}
