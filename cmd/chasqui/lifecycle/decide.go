package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/datadir"
	"chasqui/node/exitcause"
	"chasqui/node/identity"
	"chasqui/node/localcluster"
	"chasqui/node/secure"
)

// Decide returns as what a machine starts. An error says how the flags contradict each other or the directory, and
// what to do about it. The same arguments give the same result.
func Decide(s Settings, d Directory) (*Plan, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	token, err := s.Token()
	if err != nil {
		return nil, err
	}
	in := &inputs{Settings: s, dir: d, token: token}
	if d.needsAdoption() {
		return in.adoption()
	}
	if d.Owner.Role != "" && d.Owner.Role != localcluster.AllRoles {
		return nil, in.foreign(cmp.Or(s.Self, d.Owner.ID))
	}
	decide := in.oneOfSeveral
	if s.Alone || len(d.Founders) == 1 {
		decide = in.firstMachine
	}
	plan, err := decide()
	if err != nil {
		return nil, err
	}
	return plan, nil
}

// NeedsOwnHosts reports whether only its addresses can tell which of --hosts a machine is. Finding that out asks DNS,
// which a restart must not wait for.
func NeedsOwnHosts(s Settings, d Directory) bool {
	token, _ := s.Token() // Decide reports the error
	in := &inputs{Settings: s, dir: d, token: token}
	return len(d.Founders) != 1 && in.givenID() == ""
}

// inputs are the arguments of Decide.
type inputs struct {
	Settings
	dir   Directory
	token *secure.Token // nil if there is none
}

// foreign returns the error for a directory of another host.
func (in *inputs) foreign(id string) error {
	mismatch := &identity.ForeignError{Owner: in.dir.Owner, WantRole: localcluster.AllRoles, WantID: id}
	return datadir.Foreign(in.Data, mismatch)
}

// givenID returns the ID that the flags or the directory give the host, or "". Only the key is left in a directory
// whose data was set aside.
func (in *inputs) givenID() string {
	invited := ""
	if in.token != nil {
		invited = in.token.ID
	}
	stored, _ := in.dir.self()
	return cmp.Or(in.Self, in.dir.Owner.ID, invited, stored.ID)
}

// oneOfSeveral is Decide for a machine that did not begin alone.
func (in *inputs) oneOfSeveral() (*Plan, error) {
	id := in.givenID()
	switch {
	case id == "" && len(in.OwnHosts) != 1:
		return nil, fmt.Errorf("%d of the hosts %s have an address of this machine: use --self to say which host this is",
			len(in.OwnHosts), strings.Join(in.Hosts, ", "))
	case id == "":
		id = in.OwnHosts[0]
	case in.dir.Owner.ID != "" && id != in.dir.Owner.ID:
		return nil, in.foreign(id)
	}
	p := &Plan{Host: Host{ID: id, Name: id}}
	for _, name := range in.Hosts {
		p.Founders = append(p.Founders, Host{ID: name, Name: name})
	}
	p.Cell, p.Managers, _ = in.parseCell() // Validate has checked it
	p.Roles = in.roles(p)
	if err := cmp.Or(in.checkTiebreaker(p), in.checkCell(p)); err != nil {
		return nil, err
	}
	var err error
	if p.Token, err = in.useOfToken(p); err != nil {
		return nil, err
	}
	p.State, err = in.stateAmongSeveral(p)
	return p, err
}

// stateAmongSeveral returns the state of a machine that did not begin alone.
func (in *inputs) stateAmongSeveral(p *Plan) (State, error) {
	d := &in.dir
	if !d.knowsCluster() && p.Token != TokenRedeemed {
		return Founding, in.checkFounding(p)
	}
	if err := in.checkKey(p); err != nil {
		return 0, err
	}
	hasFounded := len(d.Founders) > 0 && !d.Unconfirmed
	switch {
	case d.HasJournal:
		return Member, nil
	case in.Rejoin || d.Rejoined:
		return Rejoining, nil
	case in.hasNewInvitation(p) || !hasFounded:
		return Joining, nil
	}
	// A founder has no journal just after the bootstrap. If it has lost its journal, the other hosts reject it.
	return Member, nil
}

// checkFounding returns an error unless a machine that knows no cluster can bootstrap one.
func (in *inputs) checkFounding(p *Plan) error {
	switch {
	case p.Position() < 0:
		return fmt.Errorf("%s is not one of the first three hosts, so it must be invited: run \"chasqui host invite %[1]s "+
			"--role all\" on one of them, and give the token with --join. If it has lost its disk, "+
			"first run \"chasqui host revoke %[1]s\" there", p.ID)
	case in.dir.Unconfirmed: // it has the keys of the other founders, and no longer needs the token
		return nil
	case in.token == nil:
		return secure.ErrNoToken
	}
	return nil
}

// checkKey returns an error if the cluster would not accept the key of a machine that has no new invitation.
func (in *inputs) checkKey(p *Plan) error {
	accepted := func(pin secure.Pin) bool { return pin.Fingerprint == in.dir.Fingerprint && pin.Peer == p.Peer() }
	if in.hasNewInvitation(p) || slices.ContainsFunc(in.dir.pins(), accepted) {
		return nil
	}
	return fmt.Errorf("the key of %s was revoked or is lost: invite it again (chasqui host invite %[1]s --role all), "+
		"and start it with the new token. If the cluster still has its old key, first run \"chasqui host revoke %[1]s\"%s",
		p.ID, exitcause.NeedsInvitation.Tag())
}
