package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/secure"
)

// With --tiebreaker a machine is only a metadata host and a backend host. Its key has no other role of a host, so the
// others refuse it the keyring whatever its flags say. The flag must agree with that key.

// validateTiebreaker returns an error if other flags contradict --tiebreaker.
func (c *ServeCommand) validateTiebreaker() error {
	switch {
	case !c.Tiebreaker:
		return nil
	case c.Alone:
		return errors.New("--tiebreaker excludes --alone: a tiebreaker serves no clients, and needs two other machines")
	case c.Cell != "":
		return errors.New("--tiebreaker excludes --cell: a tiebreaker is a metadata host, and belongs to the first cell")
	case c.Keyring != "":
		return errors.New("--tiebreaker excludes --keyring: a tiebreaker must not have the keyring. " +
			"Give it to the first of --hosts")
	case c.Zone == "" || c.Zone == "local":
		return errors.New("--tiebreaker needs --zone with the name of its place, which is neither of the data centers")
	}
	for _, flag := range []struct{ name, file string }{{"--certificate", c.Certificate},
		{"--certificate-key", c.CertificateKey}, {"--client-ca", c.ClientCA}, {"--kms-token", c.KmsToken},
		{"--login-secret", c.LoginSecret}} {
		if flag.file != "" {
			return fmt.Errorf("--tiebreaker excludes %s: a tiebreaker serves no clients, so keep that file off it", flag.name)
		}
	}
	return nil
}

// checkTiebreaker returns an error if the flag contradicts the token or the data folder. It changes no file.
func (m *allRoles) checkTiebreaker(host node.Host) error {
	stored, readable := storedRole(host)
	if !readable {
		return nil // a damaged file is reported when the network is opened
	}
	invited, role := m.token != nil && m.token.ID == m.id, stored
	if invited {
		role = m.token.Role
	}
	switch is := role == secure.TiebreakerRoles; {
	case is && !m.Tiebreaker:
		return cli.Misconfigured("the cluster knows %s as a tiebreaker: start it with --tiebreaker. To let it serve "+
			"clients, revoke it, invite it with --role metadata+all, and start it on an empty data folder", m.id)
	case !m.Tiebreaker:
		return nil
	case !is && invited && stored != role:
		return cli.Misconfigured("--tiebreaker: the token is not for a tiebreaker, and was not used. Take a token of "+
			"\"chasqui host invite %s --role tiebreaker\"", m.id)
	case !is && role != "":
		return cli.Misconfigured("--tiebreaker: the cluster knows %s as a machine that serves clients. To change that, "+
			"revoke it, invite it with --role tiebreaker, and start it on an empty data folder", m.id)
	case !is && m.place < 0:
		return cli.Misconfigured("--tiebreaker: %s is none of the first three hosts, so it needs --join with a token of "+
			"\"chasqui host invite %[1]s --role tiebreaker\"", m.id)
	case !is && m.place == 0:
		return cli.Misconfigured("--tiebreaker: %s is the first of --hosts, which makes the keyring. Put the tiebreaker "+
			"last, on all three machines", m.id)
	}
	names, err := host.Disk.List(".")
	if err != nil {
		return fmt.Errorf("data folder %s: %w", m.Data, err)
	}
	if slices.Contains(names, keyringFile) {
		return cli.Misconfigured("--tiebreaker: a tiebreaker must not have the keyring: move %s off this machine",
			filepath.Join(m.Data, keyringFile))
	}
	return nil
}

// storedRole returns the role of the key in a data folder, or "".
func storedRole(host node.Host) (role string, readable bool) {
	key, err := secure.LoadKey(host, identity.KeyName)
	if err != nil {
		return "", errors.Is(err, fs.ErrNotExist)
	}
	first, known, err := secure.ReadPeers(host.Disk)
	for _, pin := range slices.Concat(first, known) {
		if pin.Fingerprint == key.Fingerprint {
			return pin.Role, true
		}
	}
	return "", err == nil
}

// frontendElsewhere returns the address for clients of another machine, for the commands on a tiebreaker.
func (m *allRoles) frontendElsewhere() string {
	name := m.Hosts[0]
	if m.process != nil {
		if known := m.process.network.Frontends(); len(known) > 0 {
			name, _, _ = net.SplitHostPort(known[0])
		}
	}
	_, port, _ := net.SplitHostPort(m.Listen)
	return net.JoinHostPort(name, port)
}

// lastRole returns the role that starts last.
func (m *allRoles) lastRole() string {
	if m.Tiebreaker {
		return backendHost
	}
	return balancerHost
}
