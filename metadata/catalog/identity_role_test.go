package catalog_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
)

// TestARoleIsAUserWithATrustPolicy also reads the audit trail.
func TestARoleIsAUserWithATrustPolicy(t *testing.T) {
	c := catalog.New()
	role := catalog.Identity{IdentityID: catalog.IdentityID{Account: "111122223333", User: catalog.RoleUser("deploy")},
		UniqueID: "R1", Trust: catalog.Trust{Policy: "{}", MaxSessionMs: time.Hour.Milliseconds()}}
	set := func(i catalog.Identity) {
		t.Helper()
		known, _ := c.Identity(i.IdentityID)
		command := catalog.Command{Kind: catalog.KindSetIdentity, Identity: i, Actor: &catalog.Actor{Operator: "ann@console"}}
		if known != nil {
			command.IfVersion = known.Version
		}
		applyOne(t, c, command)
	}
	set(catalog.Identity{IdentityID: catalog.IdentityID{Account: "111122223333"}})
	set(role)
	role.Trust.Epoch++
	set(role)
	role.Policies = map[string]string{"send": "{}"}
	set(role)
	require.Equal(t, "role deploy of account 111122223333", role.String())
	found, ok := c.Identity(role.IdentityID)
	require.True(t, ok)
	require.Equal(t, role.Trust, found.Trust)
	var names []string
	events, _ := c.Events("111122223333", 0, 10)
	for _, e := range events {
		names = append(names, e.Name)
	}
	require.Equal(t, []string{"CreateAccount", "CreateRole", "RevokeSessions", "PutRolePolicy"}, names)
	require.Equal(t, map[string]string{"trustPolicy": "{}", "maxSessionSeconds": "3600"}, events[1].Changed)
}

func TestRolesHaveLimits(t *testing.T) {
	for reason, change := range map[string]func(*catalog.Identity){
		"has no trust policy":       func(i *catalog.Identity) { i.Trust.Policy = "" },
		"must be 15m0s to 12h0m0s":  func(i *catalog.Identity) { i.Trust.MaxSessionMs-- },
		"cannot have an access key": func(i *catalog.Identity) { i.Key, i.Secret = "K1", []byte("sealed") },
		"only roles have sessions":  func(i *catalog.Identity) { i.User = "deploy" },
		"must have up to 64": func(i *catalog.Identity) {
			i.User = catalog.RoleUser(strings.Repeat("x", catalog.UserBytesMax))
		},
		`user "role/": must have`:    func(i *catalog.Identity) { i.User = catalog.RoleUser("") },
		`user "role/a/b": must have`: func(i *catalog.Identity) { i.User = catalog.RoleUser("a/b") },
	} {
		role := catalog.Identity{IdentityID: catalog.IdentityID{Account: "111122223333", User: catalog.RoleUser("deploy")},
			Trust: catalog.Trust{Policy: "{}", MaxSessionMs: catalog.SessionMin.Milliseconds()}}
		command := catalog.Command{Kind: catalog.KindSetIdentity, Identity: role}
		require.NoError(t, command.Validate())
		change(&command.Identity)
		require.ErrorContains(t, command.Validate(), reason)
	}
}

// TestEscapedNamesGetTheirIDs: some programs write the slashes in JSON with a backslash.
func TestEscapedNamesGetTheirIDs(t *testing.T) {
	for name, user := range map[string]string{`user\/ann`: "ann", `role\/deploy`: "role/deploy", "user/ann": "ann"} {
		text := `{"AWS":"arn:aws:iam::111122223333:` + name + `"}`
		require.Equal(t, `{"AWS":"arn:aws:iam::111122223333:`+name+`#ID"}`, catalog.ReplaceUsers(text,
			func(id catalog.IdentityID, arn, _ string) string {
				require.Equal(t, catalog.IdentityID{Account: "111122223333", User: user}, id)
				return arn + "#ID"
			}))
	}
}
