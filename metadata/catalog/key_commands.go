package catalog

import (
	"fmt"
	"slices"
	"strings"
)

// This file executes the commands that decide whose public keys the cluster accepts. An operator invites a new host or
// operator, and hands it a token with a secret. The invitee joins by presenting the secret and its key, or by
// presenting a certificate instead. Later, its key can be revoked.
//
// One record type, HostKey, serves for all stages: an open invitation is a record that has no key fingerprint yet.
//
// Each command has a list of HostKeys. The first is the subject of the command. The others come from the pin file of
// the metadata host. A pin file is the static list of trusted keys with which a host is configured.

// validateHostKeys returns an error if an invitation, a join or a revocation is invalid in every state of the catalog.
func (c *Command) validateHostKeys() error {
	if len(c.HostKeys) == 0 || len(c.HostKeys) > HostKeysMax {
		return fmt.Errorf("%d keys of hosts, must be 1 to %d", len(c.HostKeys), HostKeysMax)
	}
	k := &c.HostKeys[0] // the other keys come from pin files, which may use any name
	identifiesNothing := k.ID == "" && k.Fingerprint == ""
	hasCredential := len(k.Secret) == secretBytes || k.Certificate != ""
	switch {
	case identifiesNothing || !consistsOf(k.ID, "_+=,.@-", HostIDBytesMax):
		return fmt.Errorf("host %q: must have 1 to %d letters, digits and _+=,.@-", k.ID, HostIDBytesMax)
	case c.Kind == KindRevokeHost:
		return nil
	case k.ID == "" || !hasCredential:
		return fmt.Errorf("host %q: an invitation needs an id, and a secret of %d bytes", k.ID, secretBytes)
	case k.lifetimeMs() < 0 || k.lifetimeMs() > InviteMax.Milliseconds():
		return fmt.Errorf("host %s: an invitation can be valid for up to %v", k.ID, InviteMax)
	}
	return nil
}

// changeHostKeys executes KindInviteHost, KindJoinHost and KindRevokeHost.
func (c *Catalog) changeHostKeys(command *Command) *Result {
	c.addPinFileKeys(command.HostKeys[1:])
	switch subject := command.HostKeys[0]; {
	case command.Kind == KindInviteHost:
		return c.inviteHost(subject)
	case command.Kind == KindJoinHost && subject.Certificate != "":
		return c.certifyHost(subject)
	case command.Kind == KindJoinHost:
		return c.joinHost(subject)
	default:
		return c.revokeHost(subject)
	}
}

// addPinFileKeys stores the keys from a pin file, so that hosts which joined by invitation learn them too.
func (c *Catalog) addPinFileKeys(keys []HostKey) {
	// An installation on a single machine may have changed its address. The records with the old address are deleted at
	// the end of this function.
	outdated := c.hostKeys.find(func(k *HostKey) bool {
		return !c.old.keepsOutdatedAddresses && k.HasOutdatedAddress(keys)
	})
	for i := range keys {
		k := keys[i]
		// A key can have several records, but only for different addresses of the same owner. So an existing record with k's
		// fingerprint conflicts with k if it has another owner, or if it has the same address (k is already stored).
		conflicts := c.hostKeys.find(func(other *HostKey) bool {
			otherOwner := other.ID != k.ID || other.Role != k.Role
			return other.Fingerprint == k.Fingerprint && (otherOwner || other.Address == k.Address)
		})
		if len(conflicts) == 0 && !c.hostKeys.isRevoked(k.Fingerprint) && c.hostKeys.known.Len() < HostKeysMax {
			k.Version = c.nextKeysVersion()
			c.hostKeys.add(&k)
		}
	}
	// Records with an outdated address are deleted last, so that their replacements get higher versions.
	for _, k := range outdated {
		c.hostKeys.known.Delete(k)
	}
}

// inviteHost creates an invitation. It replaces any open invitation with the same ID. It fails if that host has already
// joined, or if another host has the address.
func (c *Catalog) inviteHost(wanted HostKey) *Result {
	replaced := c.hostKeys.find(func(k *HostKey) bool { return k.ID == wanted.ID || k.listensAt(wanted.Address) })
	for _, k := range replaced {
		switch {
		case k.ID != wanted.ID:
			return &Result{Code: InUse, Detail: fmt.Sprintf("%s has the address %s", k.ID, k.Address)}
		case !k.isOpenInvitation():
			return &Result{Code: IdentityExists, Detail: fmt.Sprintf("%s is in the cluster already: revoke its key first", k.ID)}
		}
	}
	if c.hostKeys.known.Len() >= HostKeysMax {
		return &Result{Code: LimitReached, Detail: fmt.Sprintf("there are %d keys of hosts and invitations, the limit",
			HostKeysMax)}
	}

	invitation := wanted
	invitation.Version = c.nextKeysVersion()
	invitation.ExpiresMs = c.nowMs + wanted.lifetimeMs()
	invitation.KeptSecrets = nil
	for _, old := range replaced {
		c.hostKeys.known.Delete(old)
		if c.keepsTokens(&wanted, old) {
			secrets := append(slices.Clone(old.KeptSecrets), old.Secret)
			invitation.KeptSecrets = secrets[max(0, len(secrets)-keptSecretsMax):] // the newest ones
		}
	}
	c.hostKeys.add(&invitation)
	return &Result{}
}

// keepsTokens reports whether the tokens of the invitation old stay valid when the invitation in a command replaces it.
// They do only if the command asks for that.
func (c *Catalog) keepsTokens(wanted, old *HostKey) bool {
	askedToKeep := wanted.asksToKeepTokens() && old.MatchesSecret(wanted.secretToKeep())
	sameTerms := old.Role == wanted.Role && old.Address == wanted.Address
	return askedToKeep && sameTerms && c.nowMs < old.ExpiresMs
}

// joinHost redeems an invitation: if the host knows the secret, its key is stored in the invitation's record. The same
// host may repeat this, because it may have lost the response.
func (c *Catalog) joinHost(host HostKey) *Result {
	invitation, ok := c.Invitation(host.ID)
	owners := c.hostKeys.find(func(k *HostKey) bool { return k.Fingerprint == host.Fingerprint })
	switch {
	case c.hostKeys.isRevoked(host.Fingerprint):
		return &Result{Code: KeyRevoked, Detail: fmt.Sprintf("the key %s was revoked", host.Fingerprint)}
	case !ok || !invitation.MatchesSecret(host.Secret):
		return &Result{Code: NoSuchIdentity, Detail: fmt.Sprintf("there is no such invitation for %s", host.ID)}
	case invitation.Fingerprint == host.Fingerprint: // this host has already joined
		return &Result{}
	case !invitation.isOpenInvitation():
		return &Result{Code: InUse,
			Detail: fmt.Sprintf("the invitation was used by a host with the key %s: if that is not this host, "+
				"somebody else had the token, and %s must be revoked", invitation.Fingerprint, host.ID)}
	case c.nowMs >= invitation.ExpiresMs:
		return &Result{Code: NoSuchIdentity, Detail: fmt.Sprintf("the invitation for %s was valid until %s", host.ID,
			formatTime(invitation.ExpiresMs))}
	case len(owners) > 0:
		return &Result{Code: IdentityExists, Detail: fmt.Sprintf("the key %s is that of %s", host.Fingerprint, owners[0].ID)}
	}
	joined := *invitation
	joined.Fingerprint = host.Fingerprint
	joined.Version = c.nextKeysVersion()
	c.hostKeys.known.Delete(invitation)
	c.hostKeys.add(&joined)
	return &Result{}
}

// certifyHost accepts the key of a host that has presented a valid certificate. If the same host has joined with a
// certificate before, the new record replaces the old one. If the host's existing record comes from a pin file or an
// invitation, the command is rejected.
func (c *Catalog) certifyHost(host HostKey) *Result {
	if c.hostKeys.isRevoked(host.Certificate) {
		return &Result{Code: InUse, Detail: fmt.Sprintf("the certificate of %s was revoked: its authority must issue another",
			host.ID)}
	}
	if c.hostKeys.isRevoked(host.Fingerprint) {
		return &Result{Code: KeyRevoked, Detail: fmt.Sprintf("the key %s was revoked", host.Fingerprint)}
	}
	replaced := c.hostKeys.find(func(k *HostKey) bool {
		return k.ID == host.ID || k.Fingerprint == host.Fingerprint || k.listensAt(host.Address)
	})
	for _, k := range replaced {
		isRetry := k.Fingerprint == host.Fingerprint && k.Address == host.Address && k.Certificate == host.Certificate
		switch {
		case k.ID != host.ID || k.Role != host.Role:
			return &Result{Code: InUse, Detail: fmt.Sprintf("the %s %s has the same name, the same key, or the address %s",
				k.Role, k.ID, host.Address)}
		case k.Certificate == "":
			return &Result{Code: IdentityExists, Detail: fmt.Sprintf("%s has joined without a certificate: revoke it first",
				k.ID)}
		case isRetry:
			return &Result{}
		}
	}
	if c.hostKeys.known.Len() >= HostKeysMax {
		return &Result{Code: LimitReached, Detail: fmt.Sprintf("there are %d keys of hosts and invitations, the limit",
			HostKeysMax)}
	}
	host.Version = c.nextKeysVersion()
	for _, k := range replaced {
		c.hostKeys.known.Delete(k)
		if k.Certificate != host.Certificate { // revoke the old certificate, because a copy of it may still exist
			c.hostKeys.revoke(&revokedKey{version: host.Version, fingerprint: k.Certificate})
		}
	}
	c.hostKeys.add(&host)
	return &Result{}
}

// revokeHost revokes all keys of the host or operator target.ID, and withdraws the open invitations that it has issued.
// If target has a Fingerprint, only that key is revoked, whoever owns it.
func (c *Catalog) revokeHost(target HostKey) *Result {
	found := c.hostKeys.find(func(k *HostKey) bool {
		if target.Fingerprint != "" {
			return k.Fingerprint == target.Fingerprint
		}
		return k.ID == target.ID || (k.isOpenInvitation() && k.InvitedBy == target.ID)
	})
	if len(found) == 0 && target.Fingerprint == "" {
		return &Result{Code: NoSuchIdentity, Detail: fmt.Sprintf("there is no %s", target.ID)}
	}

	c.nextVersion() // withdrawing an invitation is a change too, even if no key is revoked
	for _, k := range found {
		// The record of a revocation should name the owner's ID and role. If an operator repeats the command, such a record
		// shows that the command has already succeeded. revokeKey would record only the fingerprint, so the full record is
		// stored here first.
		isNewRevocation := k.isOpenInvitation() || !c.hostKeys.isRevoked(k.Fingerprint)
		if !c.old.anonymousRevocations && isNewRevocation {
			c.hostKeys.revoke(&revokedKey{version: c.nextKeysVersion(), fingerprint: k.Fingerprint, id: k.ID, role: k.Role})
		}
		c.revokeKey(k)
	}
	c.revokeKey(&target) // a fingerprint can be revoked even if the catalog has no record of it
	return &Result{}
}

// revokeKey revokes the key and the certificate of k, unless they are revoked already, and deletes its record.
func (c *Catalog) revokeKey(k *HostKey) {
	for _, fingerprint := range []string{k.Fingerprint, k.Certificate} {
		if fingerprint != "" && !c.hostKeys.isRevoked(fingerprint) {
			c.hostKeys.revoke(&revokedKey{version: c.nextKeysVersion(), fingerprint: fingerprint})
		}
	}
	c.hostKeys.known.Delete(k)
}

// listensAt reports whether the key's owner has this address. Only an address with a port counts. Peers that are never
// dialled, such as operators, all share the placeholder "-".
func (k *HostKey) listensAt(address string) bool {
	return k.Address == address && strings.Contains(address, ":")
}

// describeHostKey fills in the audit event for an invitation, a join or a revocation.
func (e *Event) describeHostKey(command *Command) {
	e.Account = operatorsAccount
	switch command.Kind {
	case KindInviteHost:
		e.Name = "InviteHost"
	case KindJoinHost:
		e.Name = "JoinHost"
	case KindRevokeHost:
		e.Name = "RevokeHost"
	}
	setUnlessEmpty := func(name, value string) {
		if value != "" {
			e.set(name, value)
		}
	}
	k := &command.HostKeys[0]
	setUnlessEmpty("host", k.ID)
	setUnlessEmpty("role", k.Role)
	setUnlessEmpty("address", k.Address)
	setUnlessEmpty("hostKey", k.Fingerprint)
}
