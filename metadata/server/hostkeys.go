package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// Hosts authenticate each other with TLS keys, and accept only keys that they know by fingerprint. Such an accepted key
// is called a pin. Pins have two sources: a pin file on each host, and the replicated catalog, which every host polls.
//
// This file serves the catalog's keys, admits new hosts, and checks revocations. A new host (an applicant) proves its
// right to join with the token of an operator's invitation, or with a certificate from a trusted authority.

// KnownKeys returns the accepted and the revoked keys in this host's catalog, which may be stale. knownVersion is the
// version of the keys that the caller already has. KnownKeys returns nil if the catalog has nothing newer.
func (s *Server) KnownKeys(knownVersion uint64) *secure.Known {
	var known *secure.Known
	s.machine.read(func(c *catalog.Catalog) {
		if c.HostKeysVersion() <= knownVersion {
			return
		}
		keys, revoked, version := c.HostKeys()
		known = &secure.Known{Revoked: revoked, Version: version}
		for _, k := range keys {
			if k.Fingerprint == "" { // an invitation that has not been used yet
				continue
			}
			pin := secure.Pin{Peer: rpc.Peer{ID: k.ID, Role: k.Role}, Address: k.Address, Fingerprint: k.Fingerprint}
			known.Pins = append(known.Pins, pin)
		}
	})
	return known
}

// handleKnownKeys serves a host that polls for the accepted keys. The response is empty if there is nothing newer than
// the version in the request. A stale response does no lasting harm, because hosts poll all metadata hosts in turn.
func (s *Server) handleKnownKeys(_ context.Context, body []byte) ([]byte, error) {
	var request metadata.ChangesRequest
	if err := msgpack.Decode(body, &request); err != nil {
		return nil, badRequest(err)
	}
	if known := s.KnownKeys(request.After); known != nil {
		return msgpack.Encode(known), nil
	}
	return nil, nil
}

// listHosts lists all keys and invitations for operators. Keys that are only in this host's pin file come last.
func (s *Server) listHosts(ctx context.Context, _ []byte) ([]byte, error) {
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	var response metadata.HostKeys
	s.machine.read(func(c *catalog.Catalog) {
		response.Keys, response.Revoked, _ = c.HostKeys()
		response.Former = c.FormerHostKeys()
	})

	// An installation on a single machine may change its address. The pin file then has the new address, while a record in
	// the catalog still has the old one. Omit such outdated records.
	configured := s.configuredKeys()
	response.Keys = slices.DeleteFunc(response.Keys, func(k *catalog.HostKey) bool {
		return k.HasOutdatedAddress(configured)
	})
	// The list does not reveal the older tokens of an invitation. Records are immutable, so clear them in a copy.
	for i, k := range response.Keys {
		shown := *k
		shown.KeptSecrets = nil
		response.Keys[i] = &shown
	}

	// Append the keys that are only in the pin file.
	for _, k := range configured {
		isListed := slices.ContainsFunc(response.Keys, func(listed *catalog.HostKey) bool {
			return listed.Fingerprint == k.Fingerprint && listed.Address == k.Address
		})
		if !isListed && !slices.Contains(response.Revoked, k.Fingerprint) {
			response.Keys = append(response.Keys, &k)
		}
	}
	return msgpack.Encode(&response), nil
}

// configuredKeys returns the keys in this host's pin file.
func (s *Server) configuredKeys() (keys []catalog.HostKey) {
	if s.cfg.Network == nil {
		return nil
	}
	for _, p := range s.cfg.Network.ConfiguredPins() {
		keys = append(keys, catalog.HostKey{ID: p.ID, Role: p.Role, Address: p.Address, Fingerprint: p.Fingerprint})
	}
	return keys
}

// isLockedOut reports whether the cluster accepts no key of the host with this ID in this role. Without TLS, no host is
// locked out.
func (s *Server) isLockedOut(id, role string) bool {
	return s.cfg.Network != nil && len(s.cfg.Network.Addresses(rpc.Peer{Role: role, ID: id})) == 0
}

// admitHost decides on a host's request to join the cluster. Anyone who can connect may send that request. So the token
// or certificate is checked first, and only a valid one causes a write to the Raft log.
func (s *Server) admitHost(ctx context.Context, applicant secure.Applicant) *secure.Admission {
	key := catalog.HostKey{ID: applicant.ID, Fingerprint: applicant.Fingerprint}
	var rejection *secure.Admission
	if applicant.Certificates == nil {
		rejection = s.checkToken(&applicant, &key)
	} else {
		rejection = s.checkCertificate(&applicant, &key)
	}
	if rejection != nil {
		return rejection
	}

	// The applicant's key comes first. The pinned keys follow, because the catalog cannot read the pin file.
	command := &catalog.Command{
		Kind:       catalog.KindJoinHost,
		HostKeys:   append([]catalog.HostKey{key}, s.configuredKeys()...),
		Actor:      catalog.Actor{Host: applicant.From}.Bounded(), // the author in the audit trail
		LoggedUpTo: s.auditLog.loggedUpTo.Load(),                  // the latest audit event that is in the server log
	}
	result, err := s.propose(ctx, command)
	if err != nil {
		return s.undecidedAdmission(err.Error())
	}
	s.wakeAuditLog()

	switch result.Code {
	case catalog.OK:
		s.cfg.Network.RefreshKeys(ctx) // the new host will connect with its key at once, so do not wait for the next poll
		// KnownKeys(0) returns all accepted keys, which the new host needs to recognize the others.
		return &secure.Admission{Verdict: secure.Admitted, Known: *s.KnownKeys(0)}
	case catalog.KeyRevoked:
		removed := s.removedDirectory(applicant.ID)
		return &secure.Admission{Verdict: secure.NeedsNewKey, Reason: result.Detail, Removed: removed}
	default:
		return &secure.Admission{Verdict: secure.Declined, Reason: result.Detail}
	}
}

// undecidedAdmission returns the response that makes an applicant retry, or ask another metadata host. It includes the
// leader's pin, because the applicant may not know the leader.
func (s *Server) undecidedAdmission(reason string) *secure.Admission {
	leader := s.replica.Status().Leader
	pins := slices.DeleteFunc(s.cfg.Network.MetadataPins(), func(p secure.Pin) bool { return p.ID != leader })
	return &secure.Admission{Verdict: secure.Undecided, Reason: reason, Known: secure.Known{Pins: pins}}
}

// removedDirectory returns the incarnation number of the data directory with which a host was removed from the cluster,
// or 0. The cluster never accepts that directory again.
func (s *Server) removedDirectory(id string) (incarnation uint64) {
	s.machine.read(func(c *catalog.Catalog) {
		if host := c.HostState(id); host.State == catalog.Removed {
			incarnation = host.Incarnation
		}
	})
	return incarnation
}

// checkToken checks that an applicant's token matches an invitation, and adds the hash of the token's secret to key. It
// returns nil if the token is valid, and otherwise the response for the applicant.
func (s *Server) checkToken(applicant *secure.Applicant, key *catalog.HostKey) (rejection *secure.Admission) {
	key.Secret = secure.HashSecret(applicant.Secret)
	invited := false
	s.machine.read(func(c *catalog.Catalog) {
		invitation, ok := c.Invitation(applicant.ID)
		invited = ok && invitation.MatchesSecret(key.Secret)
	})
	if invited {
		return nil
	}
	// There was no read barrier, so this host's catalog may lack a recent invitation. The rejection is therefore not
	// final.
	if !s.KnowsLeader() {
		return s.undecidedAdmission("the metadata hosts have no leader")
	}
	reason := "it does not know this invitation, which was revoked, replaced, or not created in this cluster"
	return s.undecidedAdmission(reason)
}

// checkCertificate checks that the authority vouches for an applicant's certificate, and adds the certificate, the role
// and the address to key. It returns nil if the certificate is valid, and otherwise the response for the applicant.
func (s *Server) checkCertificate(applicant *secure.Applicant, key *catalog.HostKey) (rejection *secure.Admission) {
	if s.cfg.Authority == nil {
		return s.undecidedAdmission("it was started without --authority, so it does not accept certificates")
	}
	// This host's clock may be wrong, so the validity period is checked against the Raft group's replicated time. Only the
	// leader knows that time well.
	if !s.replica.IsLeader() {
		return s.undecidedAdmission("it is not the metadata leader")
	}
	var err error
	key.Certificate, err = s.cfg.Authority.Certify(applicant, time.UnixMilli(s.replica.NowMs()))
	switch {
	case errors.Is(err, secure.ErrNoAuthority):
		return s.undecidedAdmission(err.Error())
	case err != nil:
		return &secure.Admission{Verdict: secure.Declined, Reason: err.Error()}
	}
	key.Role = applicant.Role
	key.Address = applicant.Address
	return nil
}

// completeHostKeys prepares an operator's command that invites a host or revokes a key. It adds the operator's
// identity, and the keys in this host's pin file. It returns a rejection if a revocation would lock out the operator or
// the cluster, and otherwise "".
func (s *Server) completeHostKeys(ctx context.Context, command *catalog.Command) (rejection string) {
	if s.cfg.Network == nil {
		return "the hosts of this cluster communicate without TLS (--plain-cluster), so hosts have no keys"
	}
	operator := peerOf(ctx)
	subject := &command.HostKeys[0] // the key to invite or revoke
	subject.InvitedBy = operator.ID

	command.HostKeys = append(command.HostKeys[:1], s.configuredKeys()...)
	if command.Kind != catalog.KindRevokeHost {
		return ""
	}

	if subject.ID == operator.ID || s.cfg.Network.IsOnlyKey(operator, subject.Fingerprint) {
		return "this is your own key, and without it you could not undo the revocation: ask another operator"
	}
	if s.revocationLosesQuorum(ctx, subject) {
		return "a majority of the metadata hosts would then be locked out or down, and no host could ever join again: " +
			"first start the hosts that are down, or invite another metadata host"
	}
	return ""
}

// revocationLosesQuorum reports whether the metadata hosts would lose their quorum if a key were revoked. The catalog
// might then never have a leader again, and without a leader no host can be invited to repair it.
func (s *Server) revocationLosesQuorum(ctx context.Context, revoked *catalog.HostKey) bool {
	s.cfg.Network.RefreshKeys(ctx) // the previous leader may have revoked other keys a moment ago
	pins := s.cfg.Network.MetadataPins()
	remaining := slices.DeleteFunc(slices.Clone(pins), func(p secure.Pin) bool {
		return p.ID == revoked.ID || p.Fingerprint == revoked.Fingerprint
	})
	if len(remaining) == len(pins) { // the key is not that of a metadata host
		return false
	}

	// A quorum of the voters must keep a key.
	voters := s.currentMembers()
	votersWithKey := 0
	for _, m := range voters {
		if slices.ContainsFunc(remaining, func(p secure.Pin) bool { return p.Address == m.Address }) {
			votersWithKey++
		}
	}
	if votersWithKey <= len(voters)/2 {
		return true
	}

	// That is not enough, because a voter that is down may never come back. Without each host that loses its last key, the
	// voters that are up and in sync must still be a quorum. MetadataGroupLosingQuorum checks that for a whole cluster's
	// status, so this leader's Raft status is wrapped in one.
	status := metadata.Status{Members: []metadata.MemberStatus{{Reachable: true, Group: s.replica.Status()}}}
	return slices.ContainsFunc(pins, func(p secure.Pin) bool {
		keepsAKey := slices.ContainsFunc(remaining, func(other secure.Pin) bool { return other.ID == p.ID })
		return !keepsAKey && status.MetadataGroupLosingQuorum(p.ID) != ""
	})
}
