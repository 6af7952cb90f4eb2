package catalog

import (
	"fmt"

	"github.com/google/btree"
)

// This file stores, changes and deletes identities: accounts, their users, and the access keys of either. Every
// frontend keeps a copy of all identities, to authenticate requests. It stays up to date by polling a change feed
// (IdentityChanges), in which a deletion appears as a tombstone: a record with DeletedMs.

// identities holds the identities, with several indexes.
type identities struct {
	byID       *btree.BTreeG[*Identity] // each account, then its own keys, then each of its users with their keys
	byKey      *btree.BTreeG[*Identity] // the access keys by key ID alone
	changes    *btree.BTreeG[*Identity] // the change feed: all current records and the tombstones, by version
	tombstones *btree.BTreeG[*Identity] // by version
	capped     *btree.BTreeG[*Identity] // the accounts that have a storage quota, by version
}

func newIdentities() identities {
	byVersion := func(a, b *Identity) bool { return a.Version < b.Version }
	return identities{
		byID:       btree.NewG(treeDegree, func(a, b *Identity) bool { return a.Compare(b.IdentityID) < 0 }),
		byKey:      btree.NewG(treeDegree, func(a, b *Identity) bool { return a.Key < b.Key }),
		changes:    btree.NewG(treeDegree, byVersion),
		capped:     btree.NewG(treeDegree, byVersion),
		tombstones: btree.NewG(treeDegree, byVersion),
	}
}

func (s *identities) add(i *Identity) {
	s.changes.ReplaceOrInsert(i)
	if i.DeletedMs != 0 {
		s.tombstones.ReplaceOrInsert(i)
		return
	}
	s.byID.ReplaceOrInsert(i)
	if i.Caps.Any() {
		s.capped.ReplaceOrInsert(i)
	}
	if i.Key != "" {
		s.byKey.ReplaceOrInsert(i)
	}
}

func (s *identities) remove(i *Identity) {
	s.changes.Delete(i)
	s.byID.Delete(i)
	s.capped.Delete(i)
	if i.Key != "" {
		s.byKey.Delete(i)
	}
}

// forget drops the tombstones that are older than DeletedKeep.
func (s *identities) forget(nowMs int64) {
	for {
		oldest, ok := s.tombstones.Min()
		if !ok || nowMs-oldest.DeletedMs < DeletedKeep.Milliseconds() {
			return
		}
		s.tombstones.Delete(oldest)
		s.changes.Delete(oldest)
	}
}

// Identity returns the record of an account, a user or a key.
func (c *Catalog) Identity(id IdentityID) (*Identity, bool) {
	return c.identities.byID.Get(&Identity{IdentityID: id})
}

// IdentityChanges returns up to limit records whose versions are above afterVersion, sorted by version. more reports
// whether there is another page.
//
// A reader gets all identities if it starts with version 0, and continues with the version of the last record that it
// received. It must poll again within DeletedKeep. Otherwise it may miss deletions, and must start again with 0.
func (c *Catalog) IdentityChanges(afterVersion uint64, limit int) (changed []*Identity, more bool) {
	for i := range ascendingFrom(c.identities.changes, &Identity{Version: afterVersion + 1}) {
		if len(changed) == limit {
			return changed, true
		}
		changed = append(changed, i)
	}
	return changed, false
}

// LastVersion returns the version of the latest change of queues, hosts or identities.
func (c *Catalog) LastVersion() uint64 { return c.lastVersion }

// setIdentity creates an identity if Command.IfVersion is 0. Otherwise it replaces the record that has this version.
func (c *Catalog) setIdentity(command *Command) *Result {
	next := command.Identity
	known, exists := c.Identity(next.IdentityID)
	switch {
	case !exists && command.replacesRecord():
		return &Result{Code: NoSuchIdentity, Detail: next.String() + " does not exist"}
	case exists && !command.replacesRecord():
		return &Result{Code: IdentityExists, Detail: next.String() + " exists"}
	case exists && command.IfVersion != known.Version:
		return &Result{Code: Conflict, Detail: fmt.Sprintf("version %d of %s is outdated, the latest is %d",
			command.IfVersion, next, known.Version)}
	}

	next.DeletedMs = 0
	if exists {
		next.CreatedMs = known.CreatedMs
	} else {
		next.CreatedMs = c.nowMs
		if rejection := c.prepareNewIdentity(&next, c.nowMs-command.CooldownMs); rejection != nil {
			return rejection
		}
	}
	wasActiveKey := exists && known.isActiveKey()
	addsActiveKey := next.isActiveKey() && !wasActiveKey
	if addsActiveKey && c.activeKeys(next.owner()) >= ActiveKeysMax {
		return &Result{Code: TooManyKeys, Detail: fmt.Sprintf("%s has %d active keys, its limit: disable or delete one first",
			next.owner(), ActiveKeysMax)}
	}
	if exists {
		c.identities.remove(known)
	}
	next.Version = c.nextVersion()
	c.identities.add(&next)
	return &Result{}
}

// prepareNewIdentity returns a rejection if an identity cannot be created, or nil. For a new key, it also deletes the
// keys of the same owner that have expired by expiredMs, so that applications which create temporary keys need not
// delete them.
func (c *Catalog) prepareNewIdentity(next *Identity, expiredMs int64) *Result {
	owner := next.owner()
	if _, exists := c.Identity(owner); !exists && !next.isAccount() {
		return &Result{Code: NoSuchIdentity, Detail: owner.String() + " does not exist"}
	}
	if next.Key != "" {
		for _, key := range c.keysOf(owner) {
			if key.ExpiresMs != 0 && key.ExpiresMs <= expiredMs {
				c.dropIdentity(key)
			}
		}
		if _, exists := c.identities.byKey.Get(next); exists { // key IDs are unique across all accounts
			return &Result{Code: IdentityExists, Detail: next.String() + " exists and belongs to somebody else"}
		}
	}
	if c.identities.changes.Len() >= IdentitiesMax {
		return &Result{Code: LimitReached, Detail: fmt.Sprintf("the catalog holds %d accounts, users and keys, its limit",
			IdentitiesMax)}
	}
	return nil
}

// isActiveKey reports whether the record is a key that counts towards ActiveKeysMax.
func (i *Identity) isActiveKey() bool { return i.Key != "" && !i.Disabled && i.ExpiresMs == 0 }

func (c *Catalog) activeKeys(owner IdentityID) int {
	active := 0
	for _, key := range c.keysOf(owner) {
		if key.isActiveKey() {
			active++
		}
	}
	return active
}

// keysOf returns the access keys of a user, or the root keys of an account. In byID they directly follow their owner.
func (c *Catalog) keysOf(owner IdentityID) (keys []*Identity) {
	for i := range ascendingFrom(c.identities.byID, &Identity{IdentityID: owner}) {
		if i.IdentityID == owner {
			continue
		}
		if i.Key == "" || i.owner() != owner {
			break
		}
		keys = append(keys, i)
	}
	return keys
}

// deleteIdentity deletes an identity, unless it still owns something.
func (c *Catalog) deleteIdentity(id IdentityID) *Result {
	known, exists := c.Identity(id)
	if !exists {
		return &Result{Code: NoSuchIdentity, Detail: id.String() + " does not exist"}
	}
	if owned := c.somethingOwnedBy(known); owned != "" {
		return &Result{Code: InUse, Detail: fmt.Sprintf("%s still has %s: delete what belongs to it first", id, owned)}
	}
	c.dropIdentity(known)
	return &Result{}
}

// somethingOwnedBy names one queue, user, key or topic that belongs to owner, or returns "" if there is none.
func (c *Catalog) somethingOwnedBy(owner *Identity) string {
	if owner.isAccount() {
		if queues, _ := c.List(owner.Account, "", "", 1); len(queues) > 0 { // the account's first queue
			return "queue " + queues[0].Name
		}
	}

	// If owner has a user or a key, then the record directly after it in byID is one of them.
	var owned string
	c.identities.byID.AscendGreaterOrEqual(owner, func(i *Identity) bool {
		if owner.owns(i.IdentityID) {
			owned = i.String()
		}
		return i == owner // the scan begins with owner, and stops after the next record
	})
	if owned != "" {
		return owned
	}

	// An SNS topic also prevents the deletion of its account. Topics are stored as hidden queues, whose names begin with
	// TopicRecord(""). At most one of them is the internal SignerTopic, which does not count. So listing two records is
	// enough to find a topic that counts.
	if owner.isAccount() && !c.old.topicsKeepNoAccount {
		records, _ := c.List(owner.Account, TopicRecord(""), "", 2)
		for _, record := range records {
			if record.Name != TopicRecord(SignerTopic) {
				return DisplayName(record.Name)
			}
		}
	}
	return ""
}

// dropIdentity replaces a record with a tombstone.
func (c *Catalog) dropIdentity(known *Identity) {
	c.identities.remove(known)
	c.identities.add(&Identity{IdentityID: known.IdentityID, Version: c.nextVersion(), DeletedMs: c.nowMs})
}
