package replication

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// A replica that may have lost data queries the other members for their terms and the ends of their logs before it
// starts Raft (rejoin.go, rejoin_stale.go). This file implements that query.
//
// The query also detects a duplicate: a second process that runs as the same host, for example on a copy of its data
// directory. Each process has a random ID. The responder calls back the address that it knows for the caller, and
// checks that the process at that address has the caller's ID.
//
// The messages use the notation of wire.go:
//
//	request:   number of the queried replica(4) | caller's process ID(8) | caller's member name
//	response:  term(8) | lastTerm(8) | lastIndex(8) | flags(1)

// The flags in a response.
const (
	memberLeads     = 1
	memberRejoining = 2
	memberDuplicate = 4
)

// logEnd is the term and the index of the last entry of a log. Both are 0 for an empty log.
type logEnd struct{ term, index uint64 }

// before reports whether the log that ends at e is less up-to-date than the log that ends at other (section 5.4.1 of
// the Raft paper). It may then lack committed entries.
func (e logEnd) before(other logEnd) bool {
	return e.term < other.term || (e.term == other.term && e.index < other.index)
}

// memberState is a member's response to the query.
type memberState struct {
	term       uint64 // the member's current term
	last       logEnd
	leads      bool      // the member is the leader of term
	rejoining  bool      // the member has lost its own data, and has not caught up yet
	duplicate  bool      // the member reaches another process at the caller's address
	receivedAt time.Time // set by the caller
}

// hasNoEntries reports whether the member's log has at most the bootstrap configuration, which is entry 1 of term 1.
func (m memberState) hasNoEntries() bool { return m.last.index <= 1 }

// hasNoHistory reports whether the member has no entries after the bootstrap, and has seen no election.
func (m memberState) hasNoHistory() bool { return m.hasNoEntries() && m.term <= 1 && !m.leads }

func (m memberState) encode() []byte {
	e := encoder{}
	e.u64(m.term)
	e.u64(m.last.term)
	e.u64(m.last.index)
	e.u8(flagIf(m.leads, memberLeads) | flagIf(m.rejoining, memberRejoining) | flagIf(m.duplicate, memberDuplicate))
	return e.b
}

func decodeMemberState(b []byte) (memberState, error) {
	d := decoder{b: b}
	m := memberState{term: d.u64(), last: logEnd{term: d.u64(), index: d.u64()}}
	flags := d.u8()
	m.leads = flags&memberLeads != 0
	m.rejoining = flags&memberRejoining != 0
	m.duplicate = flags&memberDuplicate != 0
	return m, d.end()
}

// memberQuery is the result of one query of all other voters.
type memberQuery struct {
	// responses are by member name. They include rejoining members, but not members that report a duplicate.
	responses map[string]memberState
	// missing has a text for operators about each member that did not respond, is rejoining, or reports a duplicate.
	missing []string
	// duplicateSeenBy is a member that reaches another process at this host's address, or "" if there is none.
	duplicateSeenBy string
}

// queryMembers queries all other voters once, concurrently.
func (r *Replica) queryMembers(ctx context.Context) memberQuery {
	others := r.otherVoters()
	states := make([]memberState, len(others))
	failures := make([]error, len(others))
	r.groups.host.Tasks.Each("query a member", len(others), func(i int) {
		states[i], failures[i] = r.queryMember(ctx, others[i])
	})

	query := memberQuery{responses: make(map[string]memberState)}
	for i, name := range others {
		id := string(name)
		switch {
		case failures[i] != nil:
			query.missing = append(query.missing, fmt.Sprintf("%s: %v", id, failures[i]))
			continue
		case states[i].duplicate:
			query.missing = append(query.missing, id+": reaches another process instead of this one")
			query.duplicateSeenBy = id
			continue
		case states[i].rejoining:
			query.missing = append(query.missing, id+": is rejoining too")
		}
		query.responses[id] = states[i]
	}
	return query
}

func (r *Replica) queryMember(ctx context.Context, member MemberName) (memberState, error) {
	address, err := r.groups.address(&r.cfg, member.HostID())
	if err != nil {
		return memberState{}, err
	}
	// Before it responds, the member calls this host back (processOf). That call may take one HeartbeatTimeout.
	ctx, cancel := context.WithTimeout(ctx, 2*r.cfg.HeartbeatTimeout)
	defer cancel()

	request := encoder{}
	request.u32(member.NumberIn(r.cfg.GroupID))
	request.u64(r.groups.processID)
	request.bytes([]byte(r.name))
	body, err := r.groups.client.Call(ctx, address, MethodMemberState, request.b)
	if err != nil {
		return memberState{}, err
	}
	m, err := decodeMemberState(body)
	m.receivedAt = r.groups.host.Clock.Now()
	return m, err
}

// handleMemberState responds to the query of another member.
func (g *Groups) handleMemberState(call *rpc.Call) {
	d := &decoder{b: call.Body()}
	number := d.u32()
	callerProcess := d.u64()
	caller := string(d.bytes())
	replica, err := g.admitMember(call, d, number, caller)
	if err != nil {
		call.Fail(err)
		return
	}

	processAtAddress, err := replica.processOf(call.Context(), caller)
	if err != nil {
		message := fmt.Sprintf("this host cannot reach %s: %v", caller, err)
		call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: message})
		return
	}
	response, err := replica.localState()
	if err != nil {
		call.Fail(err)
		return
	}
	response.duplicate = processAtAddress != callerProcess
	call.Reply(response.encode())
}

// processOf returns the ID of the process at the address of the member id. This is the process that gets Raft's
// messages for that member.
func (r *Replica) processOf(ctx context.Context, id string) (uint64, error) {
	address, err := r.groups.address(&r.cfg, MemberName(id).HostID())
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.HeartbeatTimeout)
	defer cancel()
	r.groups.client.EndBackoff(address) // the member has just called, so it is up
	body, err := r.groups.client.Call(ctx, address, MethodProcessID, nil)
	if err != nil {
		return 0, err
	}
	d := decoder{b: body}
	process := d.u64()
	return process, d.end()
}

// localState returns this replica's response to the query.
func (r *Replica) localState() (memberState, error) {
	m := memberState{rejoining: isRejoining(r.recovery.Load())}
	instance := r.currentRaft()
	if instance == nil {
		m.term = r.walGroup.HardState().Term
	} else {
		// The role and the term cannot be read atomically. The role belongs to the term only if the term is the same
		// before and after the role is read.
		termBefore := instance.raft.CurrentTerm()
		isLeader := instance.raft.State() == raft.Leader
		m.term = instance.raft.CurrentTerm()
		m.leads = isLeader && m.term == termBefore
	}

	var err error
	m.last, err = r.lastEntry()
	// A replica without history normally belongs to a new group, and has lost nothing. But with JoinedLate, this host
	// also had no state of another group, which already existed when the host started.
	if r.cfg.JoinedLate && instance == nil && m.hasNoHistory() {
		m.rejoining = true // the host has probably lost its disk
	}
	return m, err
}

// lastEntry returns the last entry that this replica has, in its log or else in a snapshot.
func (r *Replica) lastEntry() (logEnd, error) {
	for {
		last := r.logs.lastIndex()
		if last == 0 {
			metas, err := r.snapshots.List()
			if err != nil || len(metas) == 0 {
				return logEnd{}, err
			}
			return logEnd{term: metas[0].Term, index: metas[0].Index}, nil
		}
		entry, err := r.logs.get(last)
		if err == nil {
			return logEnd{term: entry.Term, index: last}, nil
		}
		if !errors.Is(err, wal.ErrNotFound) || last == r.logs.lastIndex() {
			return logEnd{}, err
		}
		// The end of the log has moved, so the entry was removed concurrently. Try again.
	}
}
