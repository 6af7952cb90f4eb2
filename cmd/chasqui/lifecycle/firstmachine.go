package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node/exitcause"
	"chasqui/node/secure"
)

// firstMachine is Decide for a machine that begins or began with --alone.
func (in *inputs) firstMachine() (*Plan, error) {
	d := &in.dir
	var stored secure.Pin
	switch {
	case d.Outdated:
		return nil, OutdatedError(in.Data, d.Owner.ID)
	case len(d.Founders) == 1:
		stored = d.Founders[0]
	case len(d.Founders) > 1 || len(d.Known.Pins) > 0 || d.Owner.ID != "" && d.HasJournal:
		return nil, fmt.Errorf("--alone: %s belongs to a cluster of several machines, and cannot run without them. "+
			"Start it with its --hosts. To move to one machine, restore a backup into an empty directory", in.Data)
	}
	p := &Plan{Host: Host{ID: cmp.Or(d.Owner.ID, stored.ID)}, Roles: secure.FounderRoles}
	p.State = in.stateOfFirstMachine(p)
	var err error
	if p.Name, err = in.nameOfFirstMachine(p.State, stored.Address); err != nil {
		return nil, err
	}
	p.ID = cmp.Or(p.ID, p.Name)
	p.Founders = []Host{p.Host}
	if err := cmp.Or(in.checkFirstMachine(p), in.validateFirstMachine(), in.checkTiebreaker(p)); err != nil {
		return nil, err
	}
	if p.State.HasNoPeers() {
		return p, nil // it may have the settings for its growth already, with the token of another machine
	}
	if p.Token, err = in.useOfToken(p); err != nil {
		return nil, err
	}
	return p, in.checkKey(p)
}

func (in *inputs) stateOfFirstMachine(p *Plan) State {
	d := &in.dir
	hasPeers := len(d.peers(p.ID)) > 0 || d.Grown
	switch {
	case len(d.Founders) == 0 || !hasPeers && d.hasOnlyKeys():
		return FoundingAlone
	case !hasPeers: // also after "chasqui repair", whose directory counts as rejoined
		return Alone
	case d.HasJournal && (d.Grown || d.Rejoined):
		return Member
	case d.HasJournal:
		return Growing
	case in.Rejoin || d.Rejoined:
		return Rejoining
	case in.hasNewInvitation(p):
		return Joining
	case d.Grown:
		return Member // it has lost its journal, so the other hosts reject it
	}
	return Growing
}

// nameOfFirstMachine returns the name of the host in the network. before is its last address, or "". The name follows
// the flags and the machine until other hosts rely on it.
func (in *inputs) nameOfFirstMachine(state State, before string) (name string, err error) {
	stored, _, _ := net.SplitHostPort(before)
	given, _, _ := net.SplitHostPort(in.Cluster)
	switch {
	case in.Self != "" || !state.HasNoPeers() || !in.Alone:
		name = cmp.Or(in.Self, stored)
	case !cli.IsEveryAddress(given):
		name = given
	case in.Hostname == "":
		return "", errors.New("give --self, because the name of this machine is unknown")
	default:
		name = in.Hostname
	}
	switch {
	case !hosts.IsPlainName(name):
		return "", fmt.Errorf("%q is not a valid host name: give --self with a DNS name or an IPv4 address, without a port",
			name)
	case !state.HasNoPeers() && in.Address(name) != before:
		return "", fmt.Errorf("--self and --cluster give this host the address %s, but the other hosts know it as %s. "+
			"Only a host that runs alone can change its name or port", in.Address(name), before)
	}
	return name, nil
}

// checkFirstMachine returns an error if the flags contradict the directory of a machine that began alone.
func (in *inputs) checkFirstMachine(p *Plan) error {
	peers := in.dir.peers(p.ID)
	isPeer := func(pin secure.Pin) bool { return slices.Contains(peers, pin) }
	invited := in.token != nil && (in.token.ID == p.ID || in.token.ID == p.Name)
	switch {
	case in.token != nil && in.token.ID == "" && p.State.HasNoPeers():
		return fmt.Errorf("--join: the token bootstraps a new cluster, but %s already has a cluster that began with "+
			"--alone. To grow, start this machine without a token, and invite two others (chasqui host invite NAME --role all)",
			in.Data)
	case in.dir.Grown && len(peers) == 0: // it would reject the other hosts, and wait for them forever
		return fmt.Errorf("%s lacks the keys of the other machines: copy %s from one of them", in.Data, knownFile)
	case invited && !slices.ContainsFunc(in.token.Metadata, isPeer):
		return fmt.Errorf("--join: %s belongs to a cluster that began with --alone, "+
			"and the token is for a different cluster. To join, move that directory away. The token was not used", in.Data)
	case !in.Alone && !slices.Contains(in.Hosts, p.Name):
		return fmt.Errorf("--hosts %s: this machine began with --alone, and is called %s. Use that name in --hosts",
			in.hostList(), p.Name)
	case in.Rejoin && p.State.HasNoPeers():
		return errors.New("--rejoin: a single machine has no other host to copy from. To replace a machine of a cluster, " +
			"give --hosts and a new token. Otherwise restore a backup" + exitcause.NeedsData.Tag())
	case in.Rejoin && p.State != Member && !in.dir.Rejoined && !in.dir.CanHaveGrown(p.ID):
		return ErrNoCopyElsewhere
	case p.State == Growing && in.dir.hasOnlyKeys():
		return fmt.Errorf("%s has only the keys of a machine that other hosts have joined. Put its data back. If the data "+
			"is lost and the growth to three machines had finished, start with --rejoin%s", in.Data,
			exitcause.NeedsData.Tag())
	}
	return nil
}

// ErrNoCopyElsewhere rejects --rejoin on a machine whose growth has not finished.
var ErrNoCopyElsewhere = errors.New("--rejoin: the growth to three machines has not finished, so this machine had " +
	"the only complete copy. Put its data back, or restore a backup: see docs/one-machine.md" + exitcause.NeedsData.Tag())

// CanHaveGrown reports whether the first machine, which has this ID, knows the two metadata hosts that a growth needs.
func (d *Directory) CanHaveGrown(id string) bool {
	ids := map[string]bool{}
	for _, pin := range d.peers(id) {
		if pin.Has(secure.MetadataHost) {
			ids[pin.ID] = true
		}
	}
	return len(ids) >= hosts.Founders-1
}

// OutdatedError says that a data directory is a copy from before its cluster grew, and what to do. id is its host.
func OutdatedError(data, id string) error {
	return fmt.Errorf("%s is a copy of this machine's data from before its cluster grew to three machines, and must not "+
		"run alongside them.\n%s\nIf the other machines are permanently lost, stop them and delete %s: this machine then "+
		"serves its old data alone", data, ReplaceOldCopy(data, id), filepath.Join(data, datadir.OutdatedFile))
}

// ReplaceOldCopy says how a machine with an outdated data directory returns to its cluster.
func ReplaceOldCopy(data, id string) string {
	return fmt.Sprintf("To return to the cluster, move %s away, and run \"chasqui host revoke %s\" and \"chasqui host "+
		"invite %[2]s --role all\" on another machine. Then start this machine with --hosts and the new token. "+
		"\"chasqui export\" reads the messages that the old copy has accepted in the meantime.", data, id)
}
