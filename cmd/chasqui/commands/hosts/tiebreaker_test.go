package hosts

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/secure"
)

func TestALostTiebreakerIsReplacedByATiebreaker(t *testing.T) {
	m := newMachines(t, "a", "b", "c")
	for _, step := range [][2]string{{"tiebreaker", secure.TiebreakerRoles}, {"all", secure.TiebreakerRoles},
		{metadataToo, secure.FounderRoles}, {"all", secure.FounderRoles}} {
		require.NoError(t, hostRevoke("c")(t.Context(), m))
		token, err := m.invite(t.Context(), "c", step[0])
		require.NoError(t, err)
		require.Equal(t, step[1], m.join(token))
	}
}

func TestASecondTiebreakerNeedsTwoMachinesWithTheKeyring(t *testing.T) {
	keys := &metadata.HostKeys{Keys: []*catalog.HostKey{{ID: "a", Role: secure.FounderRoles},
		{ID: "b", Role: secure.TiebreakerRoles}}}
	require.NoError(t, tiebreakerJoins("b", keys), "its invitation is repeated")
	require.ErrorContains(t, tiebreakerJoins("c", keys), "b is already a tiebreaker")
	keys.Keys = append(keys.Keys, &catalog.HostKey{ID: "d", Role: secure.FounderRoles})
	require.NoError(t, tiebreakerJoins("c", keys))
}
