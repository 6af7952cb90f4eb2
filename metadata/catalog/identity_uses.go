package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/google/btree"

	"chasqui/node/msgpack"
)

// This file stores what access keys were used for, so that an operator can investigate a leaked key. Frontends report
// the uses in batches (package frontend/keyuses). A report only widens what is known, so a retry changes nothing. The
// uses of a key outlive its deletion.

// Limits of the uses of keys.
const (
	// KeyUsesMax bounds the uses of all keys, each of which takes about 250 bytes of memory. UsesOfKeyMax bounds those of
	// one key, so that a leaked key cannot displace the uses of other keys. Above a limit, the oldest tenth is forgotten.
	KeyUsesMax   = 100_000
	UsesOfKeyMax = 25_000
	// NotedUsesMax bounds the uses in a command, and in a response.
	NotedUsesMax = 500
	// useActionsMax bounds the actions of a use. It is more than any API has.
	useActionsMax = 64
	// useTextBytesMax bounds the name of a service or an action, and an address.
	useTextBytesMax = 64
)

// These replace the action in a KeyUse without a resource.
const (
	// RejectedRequests are correctly signed requests that were not executed.
	RejectedRequests = "(rejected)"
	// UnlistedRequests are requests whose details a frontend had no memory for.
	UnlistedRequests = "(unlisted)"
)

// KeyUseID says which key was used for what, and from where.
type KeyUseID struct {
	// Key is the ID of the access key. For the sessions of a role, it is the result of SessionsKey.
	Key string
	// Service is sqs, sns or sts. Account and Resource name its queue, topic or role, and are "" if there is none.
	Service, Account, Resource string
	// Address is the IP address of the client, or "" if it is not known.
	Address string
}

// SessionsKey returns the name under which the uses of a role's temporary keys are stored. user is "role/NAME".
func SessionsKey(account, user string) string { return account + "/" + user }

// Compare orders uses by their fields.
func (id KeyUseID) Compare(other KeyUseID) int {
	return cmp.Or(strings.Compare(id.Key, other.Key), strings.Compare(id.Service, other.Service),
		strings.Compare(id.Account, other.Account), strings.Compare(id.Resource, other.Resource),
		strings.Compare(id.Address, other.Address))
}

// Fields implements msgpack.Record.
func (id *KeyUseID) Fields(f *msgpack.Fields) {
	f.Begin(5)
	f.Cut(&id.Key, KeyBytesMax)
	f.Cut(&id.Service, useTextBytesMax)
	f.Cut(&id.Account, AccountBytesMax)
	f.Cut(&id.Resource, NameBytesMax)
	f.Cut(&id.Address, useTextBytesMax)
}

// KeyUse summarizes all requests with the same KeyUseID. Stored records are immutable.
type KeyUse struct {
	KeyUseID
	// Actions are the names of the API actions. The catalog sorts them.
	Actions         []string
	FirstMs, LastMs int64
}

// Fields implements msgpack.Record.
func (u *KeyUse) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Record(&u.KeyUseID)
	f.Strings(&u.Actions, useActionsMax, useTextBytesMax)
	f.Int64(&u.FirstMs)
	f.Int64(&u.LastMs)
}

// LastUse says when a key was last used. It stays while the key exists, even if all its uses are forgotten.
type LastUse struct {
	Key    string
	LastMs int64
	// ForgottenMs is the time up to which some uses were forgotten because of a limit, or 0.
	ForgottenMs int64
}

// Fields implements msgpack.Record.
func (l *LastUse) Fields(f *msgpack.Fields) {
	f.Begin(3)
	f.String(&l.Key, KeyBytesMax)
	f.Int64(&l.LastMs)
	f.Int64(&l.ForgottenMs)
}

// keyHistory has all that is known about the use of one key. It is immutable once it is stored.
type keyHistory struct {
	LastUse
	uses []*KeyUse // sorted
}

// keyUses holds the histories of all keys.
type keyUses struct {
	byKey *btree.BTreeG[*keyHistory]
	count int // of the uses in all histories
}

func newKeyUses() keyUses {
	return keyUses{byKey: btree.NewG(treeDegree, func(a, b *keyHistory) bool { return a.Key < b.Key })}
}

// get returns the history of a key, which is empty if the key was never used.
func (s *keyUses) get(key string) *keyHistory {
	empty := &keyHistory{LastUse: LastUse{Key: key}}
	if known, ok := s.byKey.Get(empty); ok {
		return known
	}
	return empty
}

func (s *keyUses) put(h *keyHistory) {
	if replaced, ok := s.byKey.ReplaceOrInsert(h); ok {
		s.count -= len(replaced.uses)
	}
	s.count += len(h.uses)
}

// LastUses returns up to limit records of the keys whose IDs are at least from, sorted by key. next is where the next
// page begins, or "".
func (c *Catalog) LastUses(from string, limit int) (page []LastUse, next string) {
	for h := range ascendingFrom(c.keyUses.byKey, &keyHistory{Key: from}) {
		if len(page) == limit {
			return page, h.Key
		}
		page = append(page, h.LastUse)
	}
	return page, ""
}

// KeyUses returns up to limit uses of the key from.Key, beginning at from. next is where the next page begins, or nil.
func (c *Catalog) KeyUses(from KeyUseID, limit int) (last LastUse, page []*KeyUse, next *KeyUseID) {
	h := c.keyUses.get(from.Key)
	at, _ := h.find(from)
	page = h.uses[at:]
	if len(page) > limit {
		return h.LastUse, page[:limit], &page[limit].KeyUseID
	}
	return h.LastUse, page, nil
}

func (h *keyHistory) find(id KeyUseID) (at int, found bool) {
	return slices.BinarySearchFunc(h.uses, id, func(u *KeyUse, id KeyUseID) int { return u.Compare(id) })
}

func (c *Command) validateKeyUses() error {
	if len(c.KeyUses) > NotedUsesMax {
		return fmt.Errorf("%d uses of keys, at most %d", len(c.KeyUses), NotedUsesMax)
	}
	for i := range c.KeyUses {
		if use := &c.KeyUses[i]; use.Key == "" || use.FirstMs <= 0 || use.LastMs < use.FirstMs {
			return fmt.Errorf("use of the key %q from %d to %d ms", use.Key, use.FirstMs, use.LastMs)
		}
	}
	return nil
}

// noteKeyUses executes KindNoteKeyUses.
func (c *Catalog) noteKeyUses(command *Command) *Result {
	for rest := command.KeyUses; len(rest) > 0; {
		key := rest[0].Key
		h := *c.keyUses.get(key)
		h.uses = slices.Clone(h.uses) // a snapshot may share the old list
		for ; len(rest) > 0 && rest[0].Key == key; rest = rest[1:] {
			h.add(rest[0], c.nowMs)
		}
		if len(h.uses) > UsesOfKeyMax {
			h = h.after(endOfOldestTenth(h.uses))
		}
		c.keyUses.put(&h)
	}
	if c.keyUses.count > KeyUsesMax {
		c.forgetOldestKeyUses()
	}
	return &Result{}
}

// add merges a reported use into a history that is not stored yet.
func (h *keyHistory) add(use KeyUse, nowMs int64) {
	// A frontend whose clock is ahead must not hide later uses.
	use.FirstMs = min(use.FirstMs, nowMs)
	use.LastMs = min(use.LastMs, nowMs)
	h.LastMs = max(h.LastMs, use.LastMs)

	at, found := h.find(use.KeyUseID)
	if found {
		known := h.uses[at]
		use.FirstMs = min(use.FirstMs, known.FirstMs)
		use.LastMs = max(use.LastMs, known.LastMs)
		use.Actions = slices.Concat(use.Actions, known.Actions)
		h.uses[at] = &use
	} else {
		h.uses = slices.Insert(h.uses, at, &use)
	}
	slices.Sort(use.Actions)
	use.Actions = slices.Compact(use.Actions)
	use.Actions = slices.Clone(use.Actions[:min(len(use.Actions), useActionsMax)])
}

// endOfOldestTenth returns the time of the last request among the oldest tenth of some uses.
func endOfOldestTenth(uses []*KeyUse) int64 {
	times := make([]int64, len(uses))
	for i, use := range uses {
		times[i] = use.LastMs
	}
	slices.Sort(times)
	return times[len(times)/10]
}

// after returns the history without the uses that have ended by a time.
func (h *keyHistory) after(endMs int64) keyHistory {
	rest := keyHistory{LastUse: h.LastUse}
	for _, use := range h.uses {
		if use.LastMs > endMs {
			rest.uses = append(rest.uses, use)
		} else {
			rest.ForgottenMs = max(rest.ForgottenMs, use.LastMs)
		}
	}
	return rest
}

// forgetOldestKeyUses forgets the oldest tenth of all uses, and the deleted keys that then have none.
func (c *Catalog) forgetOldestKeyUses() {
	histories := slices.Collect(ascending(c.keyUses.byKey))
	var uses []*KeyUse
	for _, h := range histories {
		uses = append(uses, h.uses...)
	}
	endMs := endOfOldestTenth(uses)
	for _, h := range histories {
		rest := h.after(endMs)
		c.keyUses.put(&rest)
		exists := c.identities.byKey.Has(&Identity{IdentityID: IdentityID{Key: h.Key}})
		if len(rest.uses) == 0 && !exists {
			c.keyUses.byKey.Delete(h)
		}
	}
}

// write adds the histories to a snapshot: for each key a frameLastUse, followed by a frameKeyUse for each use.
func (s *keyUses) write(f *frameWriter) {
	s.byKey.Ascend(func(h *keyHistory) bool {
		f.frame(frameLastUse, &h.LastUse)
		for _, use := range h.uses {
			f.frame(frameKeyUse, use)
		}
		return f.err == nil
	})
}

// restoreUse adds a use from a snapshot. No snapshot shares the history yet, so it is changed in place.
func (s *keyUses) restoreUse(record []byte) error {
	use := new(KeyUse)
	if err := msgpack.Decode(record, use); err != nil {
		return err
	}
	h, ok := s.byKey.Max()
	if !ok || h.Key != use.Key {
		return fmt.Errorf("a use of the key %q does not follow its last use", use.Key)
	}
	h.uses = append(h.uses, use)
	s.count++
	return nil
}
