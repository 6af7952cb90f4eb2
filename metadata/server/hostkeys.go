package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// knownKeys returns the accepted keys to a host that polls for them. The response is empty if there is nothing newer.
// It may be stale by some seconds: hosts ask the metadata hosts in turn.
func (s *Server) knownKeys(_ context.Context, body []byte) ([]byte, error) {
	var request metadata.ChangesRequest
	if err := msgpack.Decode(body, &request); err != nil {
		return nil, badRequest(err)
	}
	if known := s.Known(request.After); known != nil {
		return msgpack.Encode(known), nil
	}
	return nil, nil
}

// listHosts lists all keys for operators. Keys that are only in this host's file of pins come last.
func (s *Server) listHosts(ctx context.Context, request []byte) ([]byte, error) {
	if err := s.barrier(ctx); err != nil {
		return nil, err
	}
	var answer metadata.HostKeys
	s.machine.read(func(c *catalog.Catalog) {
		if answer.Keys, answer.Revoked, _ = c.HostKeys(); len(request) > 0 {
			answer.Former = c.FormerHostKeys()
		}
	})
	configured := s.configuredKeys()
	answer.Keys = slices.DeleteFunc(answer.Keys, func(k *catalog.HostKey) bool { return k.IsFormer(configured) })
	for i, k := range answer.Keys {
		shown := *k
		shown.Earlier = nil // which the commands of earlier programs cannot read
		answer.Keys[i] = &shown
	}
	for _, k := range configured {
		if !slices.Contains(answer.Revoked, k.Fingerprint) && !slices.ContainsFunc(answer.Keys,
			func(other *catalog.HostKey) bool {
				return other.Fingerprint == k.Fingerprint && other.Address == k.Address
			}) {
			answer.Keys = append(answer.Keys, &k)
		}
	}
	return msgpack.Encode(&answer), nil
}

// configuredKeys returns the keys in the file of this host.
func (s *Server) configuredKeys() (keys []catalog.HostKey) {
	if s.cfg.Network != nil {
		for _, p := range s.cfg.Network.ConfiguredPins() {
			keys = append(keys, catalog.HostKey{ID: p.ID, Role: p.Role, Address: p.Address, Fingerprint: p.Fingerprint})
		}
	}
	return keys
}

// Known returns the accepted and revoked keys as applied on this host, or nil if their version is not above after.
func (s *Server) Known(after uint64) *secure.Known {
	var known *secure.Known
	s.machine.read(func(c *catalog.Catalog) {
		if c.HostKeysVersion() <= after {
			return
		}
		known = new(secure.Known)
		var keys []*catalog.HostKey
		keys, known.Revoked, known.Version = c.HostKeys()
		for _, k := range keys {
			if k.Fingerprint != "" {
				known.Pins = append(known.Pins, secure.Pin{Peer: rpc.Peer{ID: k.ID, Role: k.Role}, Address: k.Address,
					Fingerprint: k.Fingerprint})
			}
		}
	})
	return known
}

// undecided answers an applicant that must ask again. It names the leader, which the applicant may not know.
func (s *Server) undecided(reason string) *secure.Admission {
	leader := s.replica.Status().Leader
	pins := slices.DeleteFunc(s.cfg.Network.MetadataPins(), func(p secure.Pin) bool { return p.ID != leader })
	return &secure.Admission{Verdict: secure.Undecided, Reason: reason, Known: secure.Known{Pins: pins}}
}

// decideOn decides on a host's request to join. It writes to the log only for one that has an invitation, because any
// peer can send the request.
func (s *Server) decideOn(ctx context.Context, a secure.Applicant) *secure.Admission {
	host := catalog.HostKey{ID: a.ID, Fingerprint: a.Fingerprint}
	var refusal *secure.Admission
	if a.Certificates == nil {
		refusal = s.checkToken(&a, &host)
	} else {
		refusal = s.checkCertificate(&a, &host)
	}
	if refusal != nil {
		return refusal
	}
	command := &catalog.Command{
		Kind: catalog.KindJoinHost, HostKeys: append([]catalog.HostKey{host}, s.configuredKeys()...),
		Actor: (&catalog.Actor{Host: a.From}).Bounded(), Logged: s.trailLog.logged.Load(),
	}
	result, err := s.propose(ctx, command)
	if err != nil {
		return s.undecided(err.Error())
	}
	s.noteEvents()
	switch result.Code {
	case catalog.OK:
		s.cfg.Network.RefreshKeys(ctx) // the host comes back at once
		return &secure.Admission{Verdict: secure.Admitted, Known: *s.Known(0)}
	case catalog.KeyRevoked:
		return &secure.Admission{Verdict: secure.NeedsNewKey, Reason: result.Detail, Removed: s.removedDirectory(a.ID)}
	default:
		return &secure.Admission{Verdict: secure.Declined, Reason: result.Detail}
	}
}

// removedDirectory returns secure.Admission.Removed for a host.
func (s *Server) removedDirectory(id string) (number uint64) {
	s.machine.read(func(c *catalog.Catalog) {
		if decided := c.HostState(id); decided.State == catalog.Removed && c.Level >= feature.RemovedDirectories {
			number = decided.Incarnation
		}
	})
	return number
}

// checkToken completes the record of a host with a token, unless there is no invitation for it.
func (s *Server) checkToken(a *secure.Applicant, host *catalog.HostKey) (refusal *secure.Admission) {
	host.Secret = secure.HashSecret(a.Secret)
	invited := false
	s.machine.read(func(c *catalog.Catalog) {
		invitation, ok := c.Invitation(a.ID)
		invited = ok && invitation.Admits(host.Secret)
	})
	if invited {
		return nil
	}
	if s.replica.Status().Leader == "" { // then its copy of the catalog may be old
		return s.undecided("the metadata hosts have no leader")
	}
	// It may have been invited a moment ago.
	return s.undecided("it does not know this invitation: it was withdrawn or replaced by another, or never made here")
}

// checkCertificate completes the record of a host with a certificate, unless the authority does not vouch for it.
func (s *Server) checkCertificate(a *secure.Applicant, host *catalog.HostKey) (refusal *secure.Admission) {
	if s.cfg.Authority == nil {
		return s.undecided("it was started without --authority, so no certificate counts there")
	}
	// The clock of this host may be wrong, and only the leader knows the time of the group well.
	if !s.replica.IsLeader() {
		return s.undecided("it does not lead the metadata hosts")
	}
	var err error
	host.Certificate, err = s.cfg.Authority.Certify(a, time.UnixMilli(s.replica.NowMs()))
	switch {
	case errors.Is(err, secure.ErrNoAuthority):
		return s.undecided(err.Error())
	case err != nil:
		return &secure.Admission{Verdict: secure.Declined, Reason: err.Error()}
	}
	host.Role, host.Address = a.Role, a.Address
	return nil
}

// completeHostKeys adds to an operator's command what only this host knows: the operator's identity, and the keys that
// it was given. It refuses a revocation after which the cluster, or the operator, would be locked out.
func (s *Server) completeHostKeys(ctx context.Context, command *catalog.Command) (refusal string) {
	if s.cfg.Network == nil {
		return "the hosts of this cluster talk without TLS (--plain-cluster), so hosts have no keys"
	}
	peer, _ := ctx.Value(peerKey{}).(rpc.Peer)
	subject := &command.HostKeys[0]
	subject.By = peer.ID
	given, fixed := s.configuredKeys(), s.level() < feature.MetadataMembers
	for _, k := range given {
		if fixed && command.Kind == catalog.KindRevokeHost && k.Role == secure.MetadataHost &&
			(k.ID == subject.ID || k.Fingerprint == subject.Fingerprint) {
			return fmt.Sprintf("%s is a metadata host, which the others find in their files (--pins): replace its line there, "+
				"and then revoke the old key", k.ID)
		}
	}
	command.HostKeys = append(command.HostKeys[:1], given...)
	if command.Kind == catalog.KindRevokeHost && (subject.ID == peer.ID ||
		s.cfg.Network.IsOnlyKey(peer, subject.Fingerprint)) {
		return "this is your own key, and without it you could not undo that: ask another operator"
	}
	if command.Kind == catalog.KindRevokeHost && s.losesMajority(ctx, subject) {
		return "most metadata hosts would then be locked out or silent, and no host could ever join again: first start " +
			"those that are silent, or invite another one"
	}
	return ""
}

// losesMajority reports whether most metadata hosts would be silent or without an accepted key after a revocation. The
// catalog might never have a leader again, so no invitation could change that.
func (s *Server) losesMajority(ctx context.Context, revoked *catalog.HostKey) bool {
	s.cfg.Network.RefreshKeys(ctx) // an earlier leader may have revoked others a moment ago
	pins := s.cfg.Network.MetadataPins()
	left := slices.DeleteFunc(slices.Clone(pins), func(p secure.Pin) bool {
		return p.ID == revoked.ID || p.Fingerprint == revoked.Fingerprint
	})
	accepted, members := 0, s.presentMembers()
	for _, m := range members {
		if slices.ContainsFunc(left, func(p secure.Pin) bool { return p.Address == m.Address }) {
			accepted++
		}
	}
	if len(left) == len(pins) {
		return false
	}
	// A host that is down may never be back, so it does not count.
	group := metadata.Status{Members: []metadata.MemberStatus{{Reachable: true, Group: s.replica.Status()}}}
	needed := slices.ContainsFunc(pins, func(p secure.Pin) bool {
		return !slices.ContainsFunc(left, func(other secure.Pin) bool { return other.ID == p.ID }) &&
			group.GroupLosingQuorum(p.ID) != ""
	})
	return needed || accepted <= len(members)/2
}
