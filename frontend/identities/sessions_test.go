package identities

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/auth"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// TestASessionEnds also tries an outage of the metadata hosts.
func TestASessionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, set := newService(t)
		s.set(catalog.Identity{IdentityID: catalog.IdentityID{Account: account, User: catalog.RoleUser("deploy")},
			UniqueID: "R1", Trust: catalog.Trust{Policy: "{}", MaxSessionMs: catalog.SessionMax.Milliseconds()}})
		pass(interval)
		role, _ := set.Role(account, "deploy")
		require.NotNil(t, role)
		none, _ := set.Role(account, "none")
		require.Nil(t, none)
		state := func(key *SessionKey) string {
			_, err := set.Session(key.ID, key.Token)
			var refused *auth.Error
			switch {
			case err == nil:
				return "works"
			case errors.As(err, &refused):
				return string(refused.Kind)
			}
			require.ErrorIs(t, err, metadata.ErrUnavailable)
			return "unavailable"
		}
		short, long := set.NewSession(role, auth.Principal{}, "pod", "", catalog.SessionMin),
			set.NewSession(role, auth.Principal{}, "pod", "", catalog.SessionMax)
		require.Equal(t, "works", state(short))
		require.Equal(t, "unknown access key", state(&SessionKey{ID: long.ID, Token: short.Token}))
		pass(catalog.SessionMin)
		require.Equal(t, "works", state(short), "clients use it to the last moment")
		pass(sessionGrace)
		require.Equal(t, "expired access key", state(short))
		require.Equal(t, "works", state(long))

		s.setDown(true)
		pass(OutageMax - time.Minute)
		require.Equal(t, "works", state(long))
		pass(2 * time.Minute)
		require.Equal(t, "unavailable", state(long))
		s.setDown(false)
		pass(freshFor)
		require.Equal(t, "works", state(long))
		pass(catalog.SessionMax)
		require.Equal(t, "expired access key", state(long))
	})
}

func TestARevokedSessionEndsWithinASecond(t *testing.T) {
	role := catalog.Identity{
		IdentityID: catalog.IdentityID{Account: account, User: catalog.RoleUser("deploy")},
		UniqueID:   "R1",
		Trust:      catalog.Trust{Policy: "{}", MaxSessionMs: catalog.SessionMax.Milliseconds()},
	}
	revoked, successor := role, role
	revoked.Trust.Epoch++
	successor.UniqueID = "R2"
	for name, revoke := range map[string]func(*service){
		"the sessions are revoked": func(s *service) { s.set(revoked) },
		"the role is deleted":      func(s *service) { s.drop(role.IdentityID) },
		"another role has its name": func(s *service) {
			s.drop(role.IdentityID)
			s.set(successor)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, set := newService(t)
				s.set(role)
				pass(interval)
				known, _ := set.Role(account, "deploy")
				require.NotNil(t, known)
				key := set.NewSession(known, auth.Principal{}, "pod", "", catalog.SessionMax)
				_, err := set.Session(key.ID, key.Token)
				require.NoError(t, err)

				revoke(s)
				pass(time.Second)
				_, err = set.Session(key.ID, key.Token)
				require.ErrorAs(t, err, new(*auth.Error))
			})
		})
	}
}
