package lifecycle

import (
	"fmt"
	"path/filepath"
	"strings"

	"chasqui/node/exitcause"
	"chasqui/node/identity"
	"chasqui/node/secure"
)

// isServe reports whether a key with these roles belongs to a machine of "chasqui serve".
func isServe(roles string) bool {
	switch roles {
	case secure.AllRoles, secure.FounderRoles, secure.ManagerRoles, secure.TiebreakerRoles:
		return true
	}
	return false
}

// roles returns the roles of the host's key. An invitation or the cluster has decided them, unless the host founds it.
func (in *inputs) roles(p *Plan) string {
	stored, known := in.dir.self()
	switch {
	case in.isInvited(p):
		return in.token.Role
	case known && stored.ID == p.ID && isServe(stored.Role):
		return stored.Role
	case in.Tiebreaker:
		return secure.TiebreakerRoles
	case p.Position() >= 0:
		return secure.FounderRoles
	}
	return secure.AllRoles
}

// checkTiebreaker returns an error if --tiebreaker contradicts the token or the directory. The key of a tiebreaker
// lacks the role of a frontend, so the other hosts never give it the keyring, whatever its flags say.
func (in *inputs) checkTiebreaker(p *Plan) error {
	stored, _ := in.dir.self()
	invited := in.token != nil && in.token.ID == p.ID
	roles := stored.Role
	if invited {
		roles = in.token.Role
	}
	isTiebreaker := roles == secure.TiebreakerRoles
	switch {
	case isTiebreaker && !in.Tiebreaker:
		return fmt.Errorf("the cluster knows %s as a tiebreaker: start it with --tiebreaker. To let it serve clients, "+
			"revoke it, invite it with --role metadata+all, and start it on an empty data directory", p.ID)
	case !in.Tiebreaker:
		return nil
	case !isTiebreaker && invited && stored.Role != roles:
		return fmt.Errorf("--tiebreaker: the token is not for a tiebreaker, and was not used. "+
			"Get a token from \"chasqui host invite %s --role tiebreaker\"", p.ID)
	case !isTiebreaker && roles != "":
		return fmt.Errorf("--tiebreaker: the cluster knows %s as a machine that serves clients. To change that, "+
			"revoke it, invite it with --role tiebreaker, and start it on an empty data directory", p.ID)
	case !isTiebreaker && p.Position() < 0:
		return fmt.Errorf("--tiebreaker: %s is not one of the first three hosts, "+
			"so it needs --join with a token from \"chasqui host invite %[1]s --role tiebreaker\"", p.ID)
	case !isTiebreaker && p.Position() == 0:
		return fmt.Errorf("--tiebreaker: %s is the first host in --hosts, which creates the keyring. "+
			"Put the tiebreaker last, on all three machines", p.ID)
	case in.dir.HasKeyring:
		return fmt.Errorf("--tiebreaker: a tiebreaker must not have the keyring: move %s off this machine",
			filepath.Join(in.Data, identity.KeyringName))
	}
	return nil
}

// checkCell returns an error if --cell contradicts --hosts, or the roles in the invitation of a new host. The metadata
// hosts would not listen to a manager whose key lacks that role.
func (in *inputs) checkCell(p *Plan) error {
	switch {
	case p.Cell != "" && p.Position() >= 0:
		return fmt.Errorf("--cell %s: %s is one of --hosts, which belong to the first cell", in.Cell, p.ID)
	case in.token == nil || in.token.ID != p.ID || in.dir.HasJournal:
		return nil
	case p.IsManager() && in.token.Role != secure.ManagerRoles:
		return fmt.Errorf("%s manages %s, but the token is not for a manager: "+
			"use the token that \"chasqui cell add %[2]s %s\" prints%s", p.ID, p.Cell, strings.Join(p.Managers, " "),
			exitcause.NoManagerToken.Tag())
	case !p.IsManager() && in.token.Role == secure.ManagerRoles:
		return fmt.Errorf("the token is for one of the first three machines of a cell: start %s with the same --cell as "+
			"the other two. If it belongs to no such cell, run \"chasqui host revoke %[1]s\", and invite it again", p.ID)
	case p.Cell != "" && in.token.Role == secure.FounderRoles:
		return fmt.Errorf("the token is for a metadata host, which belongs to the first cell: omit --cell, "+
			"or get a token from \"chasqui host invite %s --role all\"", p.ID)
	}
	return nil
}
