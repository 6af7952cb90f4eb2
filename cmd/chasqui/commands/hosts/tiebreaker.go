package hosts

import (
	"fmt"
	"slices"

	"chasqui/metadata"
	"chasqui/node/localcluster"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// keyringsMin is how many machines must have the keyring, so that one may be lost.
const keyringsMin = 2

// isTiebreaker reports whether the invited machine becomes a tiebreaker: by --role, or in place of a lost tiebreaker.
func (c *inviteCommand) isTiebreaker(status *metadata.Status, keys *metadata.HostKeys) bool {
	replaces := lastRole(keys.Former, c.ID) == secure.TiebreakerRoles &&
		(status.IsMetadataHost(c.ID) || isRegistered(status, c.ID))
	return c.Roles == localcluster.Tiebreaker || replaces && c.Roles != metadataToo
}

// tiebreakerJoins returns why a machine cannot become a tiebreaker, or nil.
func tiebreakerJoins(id string, keys *metadata.HostKeys) error {
	other, keyrings := "", []string{}
	for _, k := range keys.Keys {
		switch {
		case k.ID == id:
		case k.Role == secure.TiebreakerRoles:
			other = k.ID
		case rpc.Peer{Role: k.Role}.Has(localcluster.Frontend) && !slices.Contains(keyrings, k.ID):
			keyrings = append(keyrings, k.ID)
		}
	}
	if other != "" && len(keyrings) < keyringsMin {
		return fmt.Errorf("%s is already a tiebreaker, so only one machine would have the keyring and serve clients: "+
			"invite %s with --role %s", other, id, metadataToo)
	}
	return nil
}
