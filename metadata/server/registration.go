package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/hoststatus"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

const (
	// reachedInterval is the minimum time between two updates of the hosts' journal positions (Reached) in the catalog.
	// If a host comes back without the entries that it stored after the last update, the catalog cannot detect that.
	reachedInterval = time.Second
	// askTimeout bounds the request that finds out which host answers at a registered address.
	askTimeout = 500 * time.Millisecond
	// twinTime is how long heartbeats must come from two processes before both count as running. The last heartbeat
	// of a process that was killed may come a little late.
	twinTime = 2 * metadata.HeartbeatInterval
)

// standing compares a host's heartbeat with its registration. known is the registration, or nil if there is none. If
// the host must not serve, refusal says why, and what to do.
func (s *Server) standing(info *metadata.HeartbeatInfo) (known *catalog.Host, standing metadata.RegistrationState,
	refusal string) {
	var latest *catalog.Process
	var decided catalog.HostState
	s.machine.read(func(c *catalog.Catalog) {
		decided = c.HostState(info.Host.ID)
		known, _ = c.Host(info.Host.ID)
		latest, _ = c.Process(info.Host.ID)
	})
	if refusal := s.refusesLevel(info.Vitals.Level); refusal != "" {
		return known, metadata.RegistrationRefused, refusal
	}
	quiet, overlap := s.overlap(latest, info)
	switch {
	case decided.State == catalog.Removed && decided.Incarnation == info.Host.Incarnation:
		return known, metadata.RegistrationRefused, decided.Refusal()
	case known == nil && s.hasServedOthers(info):
		return known, metadata.RegistrationRefused,
			fmt.Sprintf("host %s stores messages for a catalog that these metadata hosts do not have: they have "+
				"lost their data, or belong to another cluster. Make no queues, and follow \"The catalog is lost\" in "+
				"docs/disaster.md. Only a host with an empty data folder can join", info.Host.ID)
	case known != nil && overlap >= twinTime && !info.Accepted &&
		(known.Incarnation == info.Host.Incarnation || known.ReplacedBy(&info.Host)):
		return known, metadata.RegistrationRefused, twinRefusal(known, &info.Host)
	case known == nil || known.ReplacedBy(&info.Host):
		return known, metadata.RegistrationPending, ""
	case known.Incarnation != info.Host.Incarnation:
		return known, metadata.RegistrationRefused, known.Refusal(info.Host.Incarnation) +
			". If the folder has the key of the host, in the files host-key*, leave these in it"
	case latest == nil:
		return known, metadata.RegistrationPending, ""
	case latest.Boot == info.Boot:
		return known, metadata.RegistrationAccepted, ""
	}
	// The advice for an outdated folder is --rejoin. It must not be given for the copy of a host that runs.
	if ok, refusal := processOf(info).Replaces(latest); !ok && (info.Accepted || quiet >= twinTime) {
		return known, metadata.RegistrationOutdated, refusal
	}
	return known, metadata.RegistrationPending, ""
}

// overlap compares the heartbeats of the registered process with those of another process of the host. quiet is the
// time since the last heartbeat of the registered process, at most DeadAfter. both is how long both have been heard,
// or 0 if the registered process is dead.
func (s *Server) overlap(latest *catalog.Process, info *metadata.HeartbeatInfo) (quiet, both time.Duration) {
	now := s.host.Clock.Now()
	registered, ok := s.liveness.of(latest)
	if !ok || !s.liveness.alive(registered, now) {
		return s.cfg.DeadAfter, 0
	}
	other := latest.Boot != info.Boot || latest.Incarnation != info.Host.Incarnation
	if twin, ok := s.liveness.of(processOf(info)); ok && other {
		both = max(0, min(registered.at.Sub(twin.since), registered.at.Sub(registered.since)))
	}
	return now.Sub(registered.at), both
}

// twinRefusal says why a second process of a running host is refused.
func twinRefusal(known, twin *catalog.Host) string {
	if known.Incarnation != twin.Incarnation {
		return fmt.Sprintf("host %s runs at %s and has its data, so another data folder cannot replace it: to add this "+
			"machine, invite it under a name of its own. To replace the host, end that process first", known.ID, known.Address)
	}
	return fmt.Sprintf("host %s runs at %s with this data folder or a copy of it: "+
		"end that process first, and never start a host on a copy", known.ID, known.Address)
}

// recordOf returns the record that the catalog should have for a host that describes itself as host. known is the
// current record, or nil.
//
// If the id belonged to a removed host, the data folder counts as created now. Otherwise the removed host could come
// back and displace it, if its own folder was created to replace an earlier one.
func (s *Server) recordOf(host catalog.Host, known *catalog.Host) catalog.Host {
	switch {
	case known == nil:
		s.machine.read(func(c *catalog.Catalog) {
			if c.HostState(host.ID).State == catalog.Removed {
				host.RejoinMs = max(host.RejoinMs, s.host.Clock.Now().UnixMilli())
			}
		})
	case known.Incarnation == host.Incarnation:
		host.RejoinMs = known.RejoinMs
	}
	return host
}

const (
	// bootBits is the part of a boot number (package node/identity) that does not count boots.
	bootBits = 24
	// unusedReached is the position of a journal that has never held a replica (package node/wal).
	unusedReached = 1
)

// hasServedOthers reports whether a backend host that the catalog does not know has served before. Its catalog is then
// lost. A new one would give the ids of old queues to new queues, which would get their messages. The first process on
// a data folder may have to wait for its registration, and is trusted. A host that runs all roles has a journal before
// it is registered, but it cannot lose the catalog alone.
func (s *Server) hasServedOthers(info *metadata.HeartbeatInfo) bool {
	isMember := slices.ContainsFunc(s.cfg.Members, func(m replicas.Member) bool { return m.ID == info.Host.ID })
	_, joins := s.metadataKeys()[info.Host.ID]
	return s.cfg.Cell == "" && !isMember && !joins &&
		(info.Accepted || info.Boot>>bootBits > 1 && info.Reached > unusedReached)
}

// processOf returns the catalog's record for the sender of a heartbeat.
func processOf(h *metadata.HeartbeatInfo) *catalog.Process {
	return &catalog.Process{HostID: h.Host.ID, Incarnation: h.Host.Incarnation, Boot: h.Boot, Reached: h.Reached}
}

// registration registers backend hosts in the catalog while this host leads. Only the manager's task uses it.
type registration struct {
	server *Server
	since  time.Time // when the manager noticed that this host leads
	noted  time.Time // when the journal positions were last recorded
}

// register checks all hosts with a recent heartbeat. It registers those that are new or have changed, and records their
// processes and journal positions.
func (r *registration) register(ctx context.Context) {
	s, now := r.server, r.server.host.Clock.Now()
	if r.since.IsZero() {
		r.since = now
	}
	v := s.view()
	var processes []catalog.Process
	begun, grown := false, false
	for _, h := range s.liveness.all() {
		known, standing, refusal := s.standing(&h.info)
		if refusal != "" || !s.liveness.alive(h, now) {
			continue
		}
		if standing == metadata.RegistrationPending && known != nil &&
			r.mustWait(ctx, known, v.processes[known.ID], &h.info) {
			continue
		}
		replaces := known != nil && known.ReplacedBy(&h.info.Host)
		if standing == metadata.RegistrationPending && known != nil && !replaces && !r.isFree(ctx, known,
			v.processes[known.ID], &h.info) {
			continue
		}
		if record := s.recordOf(h.info.Host, known); known == nil || *known != record {
			message := "registered a backend host"
			if replaces {
				message = "replaced the data folder of a backend host"
			}
			s.decide(ctx, &catalog.Command{Kind: catalog.KindRegisterHost, Host: record},
				message, "backend", record.ID, "address", record.Address, "zone", record.Zone)
		}
		latest := v.processes[h.info.Host.ID]
		begun = begun || standing == metadata.RegistrationPending
		grown = grown || latest != nil && h.info.Reached > latest.Reached+s.framesOfNote(h.info.Host.ID)
		processes = append(processes, *processOf(&h.info))
	}
	if begun || grown && now.Sub(r.noted) >= reachedInterval {
		r.noted = now
		s.note(ctx, processes)
	}
}

// framesOfNote returns how many frames the recording of the journal positions adds to the journal of a host. A host
// that runs all roles has the catalog in the same journal, and writes the entry and later its commit index. If these
// frames were recorded too, an idle host would write forever.
func (s *Server) framesOfNote(hostID string) uint64 {
	members := s.replica.Status().Configuration
	isHost := func(name replicas.MemberName) bool { return name.HostID() == hostID }
	if slices.ContainsFunc(members.Voters, isHost) || slices.ContainsFunc(members.Learners, isHost) {
		return 2
	}
	return 0
}

// mustWait reports whether a new process must not take the place of the registered process, because that one may
// still run. The new process may claim the registered address although it runs on another machine.
func (r *registration) mustWait(ctx context.Context, known *catalog.Host, latest *catalog.Process,
	info *metadata.HeartbeatInfo) bool {
	if latest == nil {
		return false
	}
	s := r.server
	if ok, _ := processOf(info).Replaces(latest); !ok && latest.Incarnation == info.Host.Incarnation {
		return true // for its refusal
	}
	quiet, overlap := s.overlap(latest, info)
	if overlap > 0 && quiet < twinTime {
		return true
	}
	if quiet >= s.cfg.DeadAfter && s.host.Clock.Now().Sub(s.started) >= s.cfg.DeadAfter {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer, err := hoststatus.Ask(ctx, s.caller, known.Address)
	if ctx.Err() != nil {
		return quiet < twinTime
	}
	return err == nil && answer.ID == known.ID && answer.StartedMs != info.StartedMs
}

// isFree reports whether the latest process with a registered data folder is gone, so that a new process may use the
// folder. A new process at the registered address has taken over that address, so the old one is gone. If the address
// is another one, two processes may be running on copies of one folder. The second then waits until the first is
// certainly gone.
func (r *registration) isFree(ctx context.Context, known *catalog.Host, latest *catalog.Process,
	info *metadata.HeartbeatInfo) bool {
	if latest == nil || known.Address == info.Host.Address {
		return true
	}
	s := r.server
	if last, ok := s.liveness.of(latest); ok && s.liveness.alive(last, s.host.Clock.Now()) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer, err := hoststatus.Ask(ctx, s.caller, known.Address)
	if ctx.Err() != nil { // the old process may be alive, but cut off
		return s.host.Clock.Now().Sub(r.since) >= s.cfg.DeadAfter
	}
	var refused *rpc.RemoteError
	if errors.As(err, &refused) {
		return false // a process answers there, although it does not say which one
	}
	return err != nil || answer.ID != known.ID
}
