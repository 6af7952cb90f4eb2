// Package identities keeps all accounts, users and access keys in a frontend's memory, with the secrets of the keys and
// the policies of the users. So a frontend can check any access key without asking the metadata hosts.
//
// A [Set] asks the metadata service for changes every second. A key that is disabled is therefore rejected about a
// second later. Before a request is rejected, [Set.Refresh] fetches the latest changes immediately. [Set.CheckFresh]
// says whether the data is recent enough to decide about a request.
package identities

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chasqui/frontend/auth"
	"chasqui/frontend/encryption"
	"chasqui/frontend/policy"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/wakeup"
)

const (
	// interval is the pause between two requests for changes.
	interval = time.Second
	// KnownAfter is when all frontends have heard of a new access key: node.UntilAligned waits for up to one and a half
	// intervals, and the rest is for the answer.
	KnownAfter = 5 * interval / 2
	// renewInterval is the pause between two requests for changes while clients are about to be refused. So they cannot
	// flood the metadata service.
	renewInterval = 50 * time.Millisecond
	// answerTimeout is how long one request may take. It leaves time for the election of a leader.
	answerTimeout = 3 * time.Second
	// freshFor is how long a confirmation is valid. It is also how long a request without an answer counts as a sign
	// of an outage.
	freshFor = 10 * time.Second
	// OutageMax is how long actions on messages are still allowed while the metadata service does not answer.
	OutageMax = 15 * time.Minute
	// deletedKeysMax is how many deleted access keys are remembered.
	deletedKeysMax = 1000
)

// Set has all identities. Its methods may be called concurrently.
type Set struct {
	host    node.Host
	source  metadata.IdentityFeed
	keyring *encryption.Keyring
	tasks   *node.Tasks
	awaited wakeup.Signal // a Refresh waits for the next request

	sessions struct {
		sync.Mutex // guards the field below
		byToken    map[string]*auth.Key
	}

	mu sync.RWMutex // guards the fields below
	// next is the next request for changes, if a Refresh waits for it.
	next *renewal
	// owners has the accounts and users, and keys has the access keys by their own ids.
	owners map[catalog.IdentityID]*entry
	keys   map[string]*entry
	// deletedKeys has the keys that were deleted last, so that their clients are not taken for strangers.
	deletedKeys []catalog.IdentityID
	// after is the version of the latest record, and read is when the request that brought it was sent.
	after uint64
	read  time.Time
	// confirmed is when the latest request was sent whose answer completed the set.
	confirmed time.Time
	// missed is when the latest request failed, or zero if it was answered.
	missed time.Time
}

// entry is a record, with its policies and its key ready for use.
type entry struct {
	*catalog.Identity
	policies []*policy.Policy // of a user or a role
	trust    *policy.Policy   // of a role
	key      *auth.Key        // of an access key; nil if the keyring does not open its secret
}

// renewal is a request for changes. err is set before done closes.
type renewal struct {
	done chan struct{}
	err  error
}

// New returns an empty set, which gets the identities in the background until Close.
func New(host node.Host, from metadata.IdentityFeed, keyring *encryption.Keyring) *Set {
	s := &Set{host: host.With("part", "identities"), source: from, keyring: keyring, tasks: host.Tasks.Group(),
		awaited: wakeup.New()}
	s.clear()
	s.tasks.Go("identities", s.follow)
	return s
}

// Close ends the requests for changes, and waits for the one in flight.
func (s *Set) Close() { s.tasks.Stop() }

// CheckFresh returns nil if the identities are recent enough to decide about a request. Otherwise it returns a
// metadata.ErrUnavailable.
//
// The leader of the metadata hosts must have confirmed them within the last 10 s. If no metadata host answers, the
// known identities can still decide about actions on messages for OutageMax.
func (s *Set) CheckFresh(onMessages bool) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.fresh(s.host.Clock.Now(), onMessages)
}

func (s *Set) fresh(now time.Time, onMessages bool) error {
	age, outage := now.Sub(s.confirmed), now.Sub(s.missed) <= freshFor
	if age <= freshFor || onMessages && outage && age <= OutageMax {
		return nil
	}
	return fmt.Errorf("%w: access keys and policies cannot be refreshed", metadata.ErrUnavailable)
}

// Key returns an access key that can be used now. The error is an *auth.Error if it cannot be used, and
// metadata.ErrUnavailable if that is not known.
func (s *Set) Key(id string) (*auth.Key, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	now, k := s.host.Clock.Now(), s.keys[id]
	if err := s.fresh(now, k != nil); err != nil { // an unknown key may be new
		return nil, err
	}
	switch {
	case k == nil || k.Disabled || !s.enabled(k.Account, k.User):
		return nil, &auth.Error{Kind: auth.UnknownKey}
	case k.ExpiresMs != 0 && now.UnixMilli() >= k.ExpiresMs:
		return nil, &auth.Error{Kind: auth.ExpiredKey}
	case k.key == nil:
		return nil, fmt.Errorf("%w: this frontend's keyring cannot decrypt the secret of %s", metadata.ErrUnavailable, k)
	}
	return k.key, nil
}

// KeyOwnerName returns the name of the owner of an access key, also of a disabled, expired or recently deleted one, or
// "" if there is no such key. token is a session token, or "".
func (s *Set) KeyOwnerName(id, token string) string {
	if token != "" {
		if key, _ := s.Session(id, token); key != nil { // also if the session has ended
			return key.OwnerName()
		}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if k := s.keys[id]; k != nil {
		return auth.NewKey(id, "", k.Account, k.User).OwnerName()
	}
	for _, k := range s.deletedKeys {
		if k.Key == id {
			return auth.NewKey(id, "", k.Account, k.User).OwnerName()
		}
	}
	return ""
}

// User returns the policies and tags of a user or a role. ok is false if the user or its account is gone or disabled.
func (s *Set) User(account, name string) (policies []*policy.Policy, tags map[string]string, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if u := s.owners[catalog.IdentityID{Account: account, User: name}]; u != nil && s.enabled(account, name) {
		return u.policies, u.Tags, true
	}
	return nil, nil, false
}

// Refresh returns when the set has all changes that were answered before the call. Concurrent calls share the requests.
// Error: metadata.ErrUnavailable.
func (s *Set) Refresh(ctx context.Context) error {
	s.mu.Lock()
	if s.next == nil {
		s.next = &renewal{done: make(chan struct{})}
	}
	next := s.next
	s.mu.Unlock()
	s.awaited.Notify()
	select {
	case <-next.done:
		return next.err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", metadata.ErrUnavailable, context.Cause(ctx))
	case <-s.tasks.Context().Done():
		return fmt.Errorf("%w: the server has stopped", metadata.ErrUnavailable)
	}
}

// Find returns the record of an account or, unless user is "", of a user. One that it does not know may have been made
// a moment ago, so it asks the metadata service for newer ones. The record is nil if there is none. Error:
// metadata.ErrUnavailable.
func (s *Set) Find(ctx context.Context, account, user string) (*catalog.Identity, error) {
	id := catalog.IdentityID{Account: account, User: user}
	s.mu.RLock()
	after, known := s.after, s.owners[id]
	s.mu.RUnlock()
	if known != nil {
		return known.Identity, nil
	}
	var found *catalog.Identity
	err := metadata.EachIdentityChange(ctx, s.source, after, func(i *catalog.Identity) {
		if i.IdentityID == id {
			found = i
		}
	})
	if err != nil {
		return nil, err
	}
	if found != nil && found.DeletedMs != 0 {
		return nil, nil
	}
	return found, nil
}

// UniqueID returns the unique ID of a user or a role, also of a disabled one, or "" if there is none.
func (s *Set) UniqueID(account, name string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if u := s.owners[catalog.IdentityID{Account: account, User: name}]; u != nil {
		return u.UniqueID
	}
	return ""
}

// Accounts returns the accounts in their order.
func (s *Set) Accounts() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var accounts []string
	for id := range s.owners {
		if id.User == "" {
			accounts = append(accounts, id.Account)
		}
	}
	slices.Sort(accounts)
	return accounts
}

// Limits returns the limits of an account, none if it is not known.
func (s *Set) Limits(account string) catalog.Limits {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if a := s.owners[catalog.IdentityID{Account: account}]; a != nil {
		return a.Identity.Limits
	}
	return catalog.Limits{}
}

// QueueCap returns the bytes that a queue may store, or 0 if it has no cap.
func (s *Set) QueueCap(account, name string) int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if a := s.owners[catalog.IdentityID{Account: account}]; a != nil {
		return a.Identity.Caps.OfQueue(name)
	}
	return 0
}

// Organisation returns the organisation of an account, or "" if it has none.
func (s *Set) Organisation(account string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if a := s.owners[catalog.IdentityID{Account: account}]; a != nil {
		return a.Organisation
	}
	return ""
}

// Disabled reports whether an account is disabled.
func (s *Set) Disabled(account string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	a := s.owners[catalog.IdentityID{Account: account}]
	return a != nil && a.Disabled
}

// enabled reports whether a user and its account exist and are not disabled. name is "" for the account's root. The
// caller holds s.mu.
func (s *Set) enabled(account, name string) bool {
	a, u := s.owners[catalog.IdentityID{Account: account}], s.owners[catalog.IdentityID{Account: account, User: name}]
	return a != nil && !a.Disabled && u != nil && !u.Disabled
}

// WrongKeyring reports whether there are access keys, and the keyring decrypts none of them.
func (s *Set) WrongKeyring() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, e := range s.keys {
		if e.key != nil {
			return false
		}
	}
	return len(s.keys) > 0
}
