package identities

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/frontend/auth"
	"chasqui/frontend/encryption"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/nodetest"

	"github.com/stretchr/testify/require"
)

const account = "111122223333"

// service is a catalog that answers at once or not at all.
type service struct {
	t       *testing.T
	host    node.Host
	keyring *encryption.Keyring

	mu      sync.Mutex // guards the fields below
	catalog *catalog.Catalog
	down    bool
	asked   int           // how often it was asked
	slow    time.Duration // how long an answer takes
}

func newService(t *testing.T) (*service, *Set) {
	t.Helper()
	host := nodetest.RealHost(t)
	keyring, err := encryption.NewKeyring(host.Random)
	require.NoError(t, err)
	s := &service{t: t, host: host, keyring: keyring, catalog: catalog.New()}
	s.set(catalog.Identity{IdentityID: catalog.IdentityID{Account: account}})
	s.set(catalog.Identity{IdentityID: catalog.IdentityID{Account: account, User: "ann"},
		Tags:     map[string]string{"team": "blue"},
		Policies: map[string]string{"all": `{"Statement":[{"Effect":"Allow","Action":"sqs:*","Resource":"*"}]}`}})
	s.set(s.key("ann", "ANN"))
	s.set(s.key("", "ROOT"))
	time.Sleep(node.UntilAligned(host.Clock, interval))
	set := New(host, s, keyring)
	t.Cleanup(set.Close)
	synctest.Wait()
	return s, set
}

// IdentityChanges answers with one record at a time.
func (s *service) IdentityChanges(ctx context.Context, after uint64) ([]*catalog.Identity, bool, error) {
	s.mu.Lock()
	down, slow := s.down, s.slow
	s.asked++
	s.mu.Unlock()
	time.Sleep(slow)
	if down {
		<-ctx.Done()
		return nil, false, errors.New("no answer")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, more := s.catalog.IdentityChanges(after, 1)
	return changed, more, nil
}

func (s *service) key(user, id string) catalog.Identity {
	key := catalog.Identity{IdentityID: catalog.IdentityID{Account: account, User: user, Key: id}}
	var err error
	key.Secret = s.keyring.EncryptSecret(s.host.Random, key.IdentityID, "secret of "+id)
	require.NoError(s.t, err)
	return key
}

// set makes an identity or changes it.
func (s *service) set(i catalog.Identity) {
	command := catalog.Command{Kind: catalog.KindSetIdentity, Identity: i}
	s.mu.Lock()
	if known, ok := s.catalog.Identity(i.IdentityID); ok {
		command.IfVersion = known.Version
	}
	s.mu.Unlock()
	s.apply(command)
}

func (s *service) drop(id catalog.IdentityID) {
	s.apply(catalog.Command{Kind: catalog.KindDeleteIdentity, Identity: catalog.Identity{IdentityID: id}})
}

func (s *service) apply(command catalog.Command) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	result := s.catalog.Apply(s.host.Clock.Now().UnixMilli(), [][]byte{command.Encode()})[0].(*catalog.Result)
	require.Equal(s.t, catalog.OK, result.Code, result.Detail)
}

func (s *service) setDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = down
}

// stateOf returns the outcome of a request with a key.
func stateOf(set *Set, id string) string {
	key, err := set.Key(id)
	var refused *auth.Error
	switch {
	case err == nil:
		return key.String()
	case errors.As(err, &refused):
		return string(refused.Kind)
	case errors.Is(err, metadata.ErrUnavailable):
		return "unavailable"
	default:
		return err.Error()
	}
}

// pass waits for d and a little longer, so that changes have arrived.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestChangesArriveWithinASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, set := newService(t)
		require.Equal(t, "ANN", stateOf(set, "ANN"))
		require.Equal(t, "ROOT", stateOf(set, "ROOT"))
		require.Equal(t, "unknown access key", stateOf(set, "NONE"))
		policies, tags, ok := set.User(account, "ann")
		require.True(t, ok)
		require.Len(t, policies, 1)
		require.Equal(t, map[string]string{"team": "blue"}, tags)
		_, _, ok = set.User(account, "bob")
		require.False(t, ok)

		key := s.key("ann", "ANN")
		for _, disabled := range []bool{true, false} {
			key.Disabled = disabled
			s.set(key)
			pass(interval)
			require.Equal(t, disabled, stateOf(set, "ANN") == "unknown access key")
		}
		s.set(catalog.Identity{IdentityID: catalog.IdentityID{Account: account, User: "ann"}, Disabled: true})
		pass(interval)
		require.Equal(t, "unknown access key", stateOf(set, "ANN"))
		require.Equal(t, "ROOT", stateOf(set, "ROOT"))
		_, _, ok = set.User(account, "ann")
		require.False(t, ok)
		s.set(catalog.Identity{IdentityID: catalog.IdentityID{Account: account}, Disabled: true})
		pass(interval)
		require.Equal(t, "unknown access key", stateOf(set, "ROOT"))

		s.drop(key.IdentityID)
		s.drop(catalog.IdentityID{Account: account, User: "ann"})
		pass(interval)
		require.Len(t, set.keys, 1)
		require.Len(t, set.owners, 1)
	})
}

// TestANewKeyIsKnownInTime also if the set has just asked, has to wait long for the next round, and gets a slow answer.
func TestANewKeyIsKnownInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pass(interval/2 + time.Millisecond)
		s, set := newService(t)
		s.slow = interval / 2
		s.set(s.key("ann", "NEW"))
		pass(KnownAfter)
		require.Equal(t, "NEW", stateOf(set, "NEW"))
	})
}

// TestARenewedSetHasEarlierChanges also asks all the time, as for clients that are refused.
func TestARenewedSetHasEarlierChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, set := newService(t)
		began, before := time.Now(), s.asked
		for i := range 20 {
			user := fmt.Sprint("user-", i)
			s.set(catalog.Identity{IdentityID: catalog.IdentityID{Account: account, User: user}})
			require.NoError(t, set.Refresh(t.Context()))
			_, _, ok := set.User(account, user)
			require.True(t, ok)
		}
		require.Less(t, time.Since(began), 20*3*renewInterval/2+time.Millisecond)
		for time.Since(began) < 10*time.Second {
			require.NoError(t, set.Refresh(t.Context()))
		}
		require.LessOrEqual(t, s.asked-before, int(10*time.Second/renewInterval)+20)
		s.setDown(true)
		require.Error(t, set.Refresh(t.Context()))
	})
}

// A policy can name a user as soon as the user was made, although changes arrive only every second.
func TestANewUserExistsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, set := newService(t)
		exists := func(account, user string) bool {
			t.Helper()
			found, err := set.Find(t.Context(), account, user)
			require.NoError(t, err)
			return found != nil
		}
		bob := catalog.IdentityID{Account: account, User: "bob"}
		require.True(t, exists(account, ""))
		require.True(t, exists(account, "ann"))
		require.False(t, exists(account, "bob"))
		require.False(t, exists("999999999999", ""))
		s.set(s.key("ann", "OTHER")) // more changes than one answer has
		s.set(catalog.Identity{IdentityID: bob})
		require.True(t, exists(account, "bob"))
		s.drop(bob)
		require.False(t, exists(account, "bob"))

		s.setDown(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := set.Find(ctx, account, "bob")
		require.Error(t, err, "nobody knows")
		require.True(t, exists(account, "ann"))
	})
}

func TestKeysThatExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, set := newService(t)
		key := s.key("ann", "SHORT")
		key.ExpiresMs = time.Now().Add(time.Minute).UnixMilli()
		s.set(key)
		pass(interval)
		require.Equal(t, "SHORT", stateOf(set, "SHORT"))
		pass(time.Minute)
		require.Equal(t, "expired access key", stateOf(set, "SHORT"))
	})
}

func TestActionsOnMessagesContinueDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, set := newService(t)
		key := s.key("ann", "ANN")
		state := func() string {
			return fmt.Sprint(stateOf(set, "ANN"), " ", set.CheckFresh(true) == nil, " ", set.CheckFresh(false) == nil)
		}
		s.setDown(true)
		pass(freshFor - time.Second)
		require.Equal(t, "ANN true true", state())
		pass(5 * time.Second)
		require.Equal(t, "ANN true false", state(), "actions on messages go on")
		require.Equal(t, "unavailable", stateOf(set, "NEW"), "it may have been made meanwhile")
		pass(OutageMax - freshFor - 5*time.Second)
		require.Equal(t, "ANN true false", state())
		pass(10 * time.Second)
		require.Equal(t, "unavailable false false", state())

		// The key is deleted. When the service answers again, it has already forgotten the deletion.
		s.drop(key.IdentityID)
		pass(catalog.DeletedKeep)
		s.catalog.Apply(time.Now().UnixMilli(), nil)
		s.setDown(false)
		pass(answerTimeout + interval)
		require.Equal(t, "unknown access key true true", state())
		require.Equal(t, "ROOT", stateOf(set, "ROOT"))
	})
}

// A process that was paused does not know what has changed meanwhile. That does not count as an outage of the
// service.
func TestAPausedFrontendDoesNotDecideByOldIdentities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, set := newService(t)
		set.Close()
		pass(freshFor + time.Second)
		require.Equal(t, "unavailable", stateOf(set, "ANN"))
	})
}

func TestASecretOfAnotherKeyring(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, set := newService(t)
		key := s.key("ann", "ANN")
		key.Key = "STOLEN"
		s.set(key)
		pass(interval)
		require.Equal(t, "unavailable", stateOf(set, "STOLEN"))
		require.False(t, set.WrongKeyring())

		other, err := encryption.NewKeyring(s.host.Random)
		require.NoError(t, err)
		host := s.host
		host.Problems = health.NewList(host.Clock.Now)
		wrong := New(host, s, other)
		defer wrong.Close()
		pass(interval)
		require.True(t, wrong.WrongKeyring())
		require.Len(t, host.Problems.Problems(), 1)
		require.Equal(t, health.MessagesLocked, host.Problems.Problems()[0].Code)
	})
}
