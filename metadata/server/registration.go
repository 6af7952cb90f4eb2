package server

import (
	"fmt"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/exitcause"
	"chasqui/node/replicas"
)

// This file decides whether a process of a backend host may serve. Raft is only safe if a voter never forgets what it
// has acknowledged, and never runs twice. So a process is rejected if its data directory is empty, stale or in use by
// another process, unless the directory was created to replace a lost one (--rejoin).
//
// For each host, the catalog records the registered data directory (identified by its Incarnation), and the latest
// process on it (identified by its Boot number). This file compares a heartbeat with these records. register.go updates
// them.

// concurrentAfter is how long the heartbeats of two processes must overlap before both count as running. A shorter
// overlap proves nothing, because the last heartbeat of a killed process may arrive a little late.
const concurrentAfter = 2 * metadata.HeartbeatInterval

// registrationState compares a heartbeat with the catalog on this host. registered is the catalog's record of the
// sender's host, or nil. If the process must not serve, rejection tells the operator why, and what to do.
// RegistrationPending means that the process must wait, either for the leader to record it, or until it is clear
// whether the previous process still runs.
func (s *Server) registrationState(info *metadata.HeartbeatInfo) (registered *catalog.Host,
	state metadata.RegistrationState, rejection string) {
	var recorded *catalog.Process // the host's process according to the catalog, or nil
	var admin catalog.HostState   // says whether an operator has removed the host
	s.machine.read(func(c *catalog.Catalog) {
		admin = c.HostState(info.Host.ID)
		registered, _ = c.Host(info.Host.ID)
		recorded, _ = c.Process(info.Host.ID)
	})
	if tooOld := s.levelRejection(info.Vitals.Level); tooOld != "" {
		return registered, metadata.RegistrationRefused, tooOld
	}
	// silentFor is the time since the recorded process's last heartbeat. overlap is how long that process and the sender
	// have both been sending heartbeats.
	silentFor, overlap := s.compareProcesses(recorded, info)
	if isRemovedDirectory(admin, &info.Host) {
		return registered, metadata.RegistrationRefused, admin.Refusal() + exitcause.Removed.Tag()
	}

	// The host is new.
	if registered == nil {
		if s.servedLostCatalog(info) {
			return nil, metadata.RegistrationRefused, lostCatalogRejection(info.Host.ID)
		}
		return nil, metadata.RegistrationPending, ""
	}

	// The host is known. Check its data directory.
	sameDirectory := registered.Incarnation == info.Host.Incarnation
	replacesDirectory := registered.ReplacedBy(&info.Host)
	// After a long overlap, two processes are running. If the sender was accepted earlier (info.Accepted), it is the
	// first of the two, and may continue.
	isSecondProcess := overlap >= concurrentAfter && !info.Accepted
	switch {
	case isSecondProcess && (sameDirectory || replacesDirectory):
		return registered, metadata.RegistrationRefused, secondProcessRejection(registered, &info.Host)
	case replacesDirectory:
		return registered, metadata.RegistrationPending, ""
	case !sameDirectory:
		const advice = ". If the directory contains the host's key (the files host-key*), keep those files"
		rejection = registered.Refusal(info.Host.Incarnation) + advice + exitcause.NeedsData.Tag()
		return registered, metadata.RegistrationRefused, rejection
	}

	// The directory is the registered one. Check the process.
	switch {
	case recorded == nil:
		return registered, metadata.RegistrationPending, ""
	case recorded.Boot == info.Boot:
		return registered, metadata.RegistrationAccepted, ""
	}
	// The sender is not the recorded process. If its directory lacks acknowledged data, the sender is rejected as
	// outdated, with advice on how to recover from the loss.
	//
	// That advice would be wrong if the sender just runs on a copy of the directory, while the recorded process still runs
	// on the original. So an outdated sender that was never accepted stays pending until the recorded process is silent.
	upToDate, whyOutdated := processOf(info).MayReplace(recorded)
	if !upToDate && (info.Accepted || silentFor >= normalSilenceMax) {
		return registered, metadata.RegistrationOutdated, whyOutdated
	}
	return registered, metadata.RegistrationPending, ""
}

// compareProcesses checks whether the process that the catalog has recorded runs at the same time as the sender of a
// heartbeat. recorded may be nil.
//
// silentFor is the time since the last heartbeat of the recorded process, at most Config.DeadAfter. overlap is how long
// both processes have been sending heartbeats. It is 0 if the recorded process is dead, or is itself the sender.
func (s *Server) compareProcesses(recorded *catalog.Process,
	info *metadata.HeartbeatInfo) (silentFor, overlap time.Duration) {
	now := s.host.Clock.Now()
	ofRecorded, ok := s.liveness.of(recorded)
	if !ok || !s.liveness.alive(ofRecorded, now) {
		return s.cfg.DeadAfter, 0
	}
	isOtherProcess := recorded.Boot != info.Boot || recorded.Incarnation != info.Host.Incarnation
	if ofSender, ok := s.liveness.of(processOf(info)); ok && isOtherProcess {
		// The overlap begins at the first heartbeat of whichever process has started later, and ends at the recorded
		// process's last heartbeat.
		afterSenderBegan := ofRecorded.arrivedAt.Sub(ofSender.firstArrivedAt)
		afterRecordedBegan := ofRecorded.arrivedAt.Sub(ofRecorded.firstArrivedAt)
		overlap = max(0, min(afterSenderBegan, afterRecordedBegan))
	}
	return now.Sub(ofRecorded.arrivedAt), overlap
}

// isRemovedDirectory reports whether an operator has removed a host with the data directory that it uses now. The ID
// alone is not enough, because a new host may reuse the ID of a removed one.
func isRemovedDirectory(admin catalog.HostState, host *catalog.Host) bool {
	return admin.State == catalog.Removed && admin.Incarnation == host.Incarnation
}

// secondProcessRejection returns the text that rejects a second process of a running host.
func secondProcessRejection(running, second *catalog.Host) string {
	if running.Incarnation != second.Incarnation {
		return fmt.Sprintf("host %s is running at %s with its data, so another data directory cannot replace it: "+
			"to add this machine, invite it under a different name. To replace the host, stop that process first",
			running.ID, running.Address)
	}
	return fmt.Sprintf("host %s is running at %s with this data directory or a copy of it: stop that process first, "+
		"and never start a host on a copy", running.ID, running.Address)
}

const (
	// bootRandomBits is the number of random low bits in a boot number. The bits above them count the starts on the data
	// directory (package node/identity).
	bootRandomBits = 24
	// unusedLogPosition is the position (HeartbeatInfo.DurableFrame) of a write-ahead log that has never held a replica
	// (package node/wal).
	unusedLogPosition = 1
)

// servedLostCatalog reports whether a backend host has served before, although this catalog does not know it. The host
// has then served another catalog, which is lost or belongs to another cluster. Such a host must be rejected: this
// catalog would reuse the IDs of the old queues, and new queues would get the old messages.
func (s *Server) servedLostCatalog(info *metadata.HeartbeatInfo) bool {
	if s.cfg.managesFurtherCell() { // its catalog assigns no queue IDs
		return false
	}
	// A backend host that is also a metadata host cannot have lost the catalog and kept its messages. It also writes to
	// its write-ahead log before it is registered, so the test below could wrongly reject it.
	isConfigured := slices.ContainsFunc(s.cfg.Members, func(m replicas.Member) bool { return m.ID == info.Host.ID })
	_, isInvited := s.invitedMetadataHosts()[info.Host.ID]
	if isConfigured || isInvited {
		return false
	}

	// The host has served if its process was accepted, or if an earlier process has written to its log. The log proves
	// nothing for the first process on a directory, which cannot have served before it was accepted.
	startCount := info.Boot >> bootRandomBits
	hasRestarted := startCount > 1
	return info.Accepted || (hasRestarted && info.DurableFrame > unusedLogPosition)
}

// lostCatalogRejection returns the text that rejects a host for which servedLostCatalog is true.
func lostCatalogRejection(hostID string) string {
	return fmt.Sprintf("host %s stores messages for a catalog that these metadata hosts do not have: they have lost "+
		"their data, or belong to another cluster. Do not create any queues, and follow \"The catalog is lost\" in "+
		"docs/disaster.md. Only a host with an empty data directory can join", hostID)
}

// wantedHostRecord returns the record that the catalog should have for a host, given the description in its heartbeat.
// registered is the current record, or nil.
//
// The result differs from reported only in RejoinMs, the creation time of a directory that replaces a lost one. Of two
// directories of a host, the one with the later RejoinMs wins.
func (s *Server) wantedHostRecord(reported catalog.Host, registered *catalog.Host) catalog.Host {
	record := reported
	switch {
	case registered == nil:
		// If the ID belonged to a removed host, the new directory counts as created now. Otherwise the removed host could
		// come back and displace the new one, if its own directory has a RejoinMs.
		s.machine.read(func(c *catalog.Catalog) {
			if c.HostState(record.ID).State == catalog.Removed {
				record.RejoinMs = max(record.RejoinMs, s.host.Clock.Now().UnixMilli())
			}
		})
	case registered.Incarnation == record.Incarnation:
		record.RejoinMs = registered.RejoinMs // keep the value that the case above may have set
	}
	return record
}

// processOf returns the process record that describes the sender of a heartbeat.
func processOf(h *metadata.HeartbeatInfo) *catalog.Process {
	return &catalog.Process{HostID: h.Host.ID, Incarnation: h.Host.Incarnation, Boot: h.Boot, DurableFrame: h.DurableFrame}
}
