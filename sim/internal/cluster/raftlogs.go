package cluster

import (
	"fmt"
	"reflect"
	"strconv"
	"time"

	"chasqui/sim/disk"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/witness"
)

// raftLogsEvery is the longest time between two readings of the Raft logs.
const raftLogsEvery = 250 * time.Millisecond

// replicaID names the replica of a Raft group on a host.
type replicaID struct{ host, group string }

// raftLogs reads the Raft logs of the slots from the backend hosts' disks.
type raftLogs struct {
	*Cluster
	applied map[replicaID]uint64
	last    map[replicaID]outcome.RaftLog // without its time
}

// FollowRaftLogs fills Result.RaftLogs. The logs are read periodically, and also whenever a host becomes a leader or
// logs an error, because reports show those moments. Reading does not change the run.
func (c *Cluster) FollowRaftLogs() {
	logs := &raftLogs{Cluster: c, applied: map[replicaID]uint64{}, last: map[replicaID]outcome.RaftLog{}}
	c.Hooks.Applied = append(c.Hooks.Applied, func(m *Member, fields map[string]string) {
		index, _ := strconv.ParseUint(fields["index"], 10, 64) // checkers.Applied reports the error
		logs.applied[replicaID{m.Spec.Name, fields["group"]}] = index
	})
	c.Hooks.Logged = append(c.Hooks.Logged, func(_ *Member, fields map[string]string) {
		if fields["msg"] == "leads" || fields["level"] == "ERROR" {
			logs.readAll()
		}
	})
	var tick func()
	tick = func() {
		logs.readAll()
		c.World.Aside(c.World.Now()+raftLogsEvery, tick)
	}
	c.World.Aside(0, tick)
}

func (l *raftLogs) readAll() {
	for _, m := range l.Members {
		if m.Spec.Role != scenario.RoleBackend || m.Harm == Damaged {
			continue
		}
		stored, err := disk.SlotLogs(m.Disk.View(), l.Scenario.Topology.SlotCount())
		if err != nil {
			l.World.Fail(fmt.Errorf("read the Raft logs of %s: %w", m.Spec.Name, err))
			return
		}
		for slot, log := range stored {
			l.note(replicaID{m.Spec.Name, witness.SlotGroup(slot)}, log)
		}
	}
}

// note adds the state of a replica to the result, if it has changed.
func (l *raftLogs) note(id replicaID, stored disk.SlotLog) {
	log := outcome.RaftLog{
		Host: id.host, Group: id.group, Term: stored.Term, Vote: stored.Vote, Applied: l.applied[id],
	}
	for i, term := range stored.EntryTerms {
		index := stored.First + uint64(i)
		if i == 0 || term != stored.EntryTerms[i-1] {
			log.Entries = append(log.Entries, outcome.Entries{First: index, Term: term})
		}
		log.Entries[len(log.Entries)-1].Last = index
	}
	if reflect.DeepEqual(log, l.last[id]) {
		return
	}
	l.last[id] = log
	log.At = l.World.Now()
	l.Result.RaftLogs = append(l.Result.RaftLogs, log)
}
