package identities

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"chasqui/frontend/auth"
	"chasqui/frontend/policy"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

// follow asks for changes until ctx ends. It logs when the answers stop, and when they come again.
func (s *Set) follow(ctx context.Context) {
	var outage node.Outage
	for {
		s.mu.Lock()
		awaited := s.next
		s.next = nil
		s.mu.Unlock()
		err := s.update(ctx)
		if awaited != nil {
			awaited.err = err
			close(awaited.done)
		}
		if ctx.Err() != nil {
			return
		}
		if s.WrongKeyring() {
			s.host.Problems.NoteFor(2*(interval+answerTimeout), health.MessagesLocked, "",
				"This frontend's keyring cannot decrypt any access key, so the frontend rejects all signed requests.")
		}
		outage.Record(s.host, err, "cannot refresh access keys and policies; using the cached ones for a limited time",
			"access keys and policies can be refreshed again")
		if s.pause(ctx) != nil {
			return
		}
	}
}

// pause waits until the next request for changes is due.
func (s *Set) pause(ctx context.Context) error {
	if node.WaitFor(ctx, s.host.Clock, s.awaited, node.UntilAligned(s.host.Clock, interval)) {
		return node.WaitAligned(ctx, s.host.Clock, renewInterval)
	}
	return ctx.Err()
}

// update asks until there are no more changes.
func (s *Set) update(ctx context.Context) error {
	if node.Since(s.host.Clock, s.read) > OutageMax { // deletions may have been forgotten
		s.clear()
	}
	for more := true; more; {
		asked := s.host.Clock.Now()
		var changed []*catalog.Identity
		var err error
		if changed, more, err = s.ask(ctx); err != nil {
			s.miss(err)
			return err
		}
		s.take(changed, asked, !more)
	}
	return nil
}

func (s *Set) ask(ctx context.Context) (changed []*catalog.Identity, more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return s.source.IdentityChanges(ctx, s.after) // only this task changes it
}

// miss notes that a request for changes was not answered. It ignores errors of this host itself, because they do not
// mean that the service is down. Otherwise a client could overload a frontend and continue to use a disabled key.
func (s *Set) miss(err error) {
	if errors.Is(err, rpc.ErrOverloaded) || errors.Is(err, node.ErrLocalResource) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.missed = s.host.Clock.Now()
}

func (s *Set) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owners, s.keys = map[catalog.IdentityID]*entry{}, map[string]*entry{}
	s.after, s.confirmed = 0, time.Time{}
}

// take adds the changes of an answer to the set. asked is when the request was sent, and last says that the answer
// completes the set.
func (s *Set) take(changed []*catalog.Identity, asked time.Time, last bool) {
	entries := s.prepare(changed) // takes a while, so it is done without the lock
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range entries {
		s.after = e.Version
		switch {
		case e.Key != "" && e.DeletedMs != 0:
			delete(s.keys, e.Key)
			s.deletedKeys = append(s.deletedKeys[max(0, len(s.deletedKeys)+1-deletedKeysMax):], e.IdentityID)
		case e.Key != "":
			s.keys[e.Key] = e
		case e.DeletedMs != 0:
			delete(s.owners, e.IdentityID)
		default:
			s.owners[e.IdentityID] = e
		}
	}
	s.read, s.missed = asked, time.Time{}
	if last {
		s.confirmed = asked
	}
}

// prepare opens the secrets of keys and reads the policies of users.
func (s *Set) prepare(changed []*catalog.Identity) []*entry {
	var entries []*entry
	for _, i := range changed {
		e := &entry{Identity: i}
		if i.Key != "" && i.DeletedMs == 0 {
			secret, err := s.keyring.DecryptSecret(i)
			if err == nil {
				e.key = auth.NewKey(i.Key, secret, i.Account, i.User)
			} else {
				s.host.Log.Error("an access key cannot be used: it was encrypted with another keyring", "key", i.Key, "error", err)
			}
		}
		if i.Role() != "" {
			e.trust = policy.Load(i.Trust.Policy, policy.OfRole)
		}
		for _, name := range slices.Sorted(maps.Keys(i.Policies)) {
			e.policies = append(e.policies, policy.Load(i.Policies[name], policy.OfUser))
		}
		entries = append(entries, e)
	}
	return entries
}
