package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// Which host a machine of "chasqui serve" is, and how the other hosts come to know it.

// roles returns the roles that the host has if it is new. Its token says that, unless the host founds the cluster.
func (m *allRoles) roles() string {
	switch {
	case m.token != nil && m.token.ID == m.id && isServe(m.token.Role):
		return m.token.Role
	case m.Tiebreaker:
		return secure.TiebreakerRoles
	case m.place >= 0:
		return secure.FounderRoles
	}
	return secure.AllRoles
}

// isServe reports whether a role is one of chasqui serve.
func isServe(role string) bool {
	return role == secure.AllRoles || role == secure.FounderRoles || role == secure.ManagerRoles ||
		role == secure.TiebreakerRoles
}

// identify finds out which host this is. The data folder knows, once it was used.
func (m *allRoles) identify() error {
	if m.Join != "" {
		var err error
		if m.token, err = secure.ParseToken(m.Join); err != nil {
			return cli.Misconfigured("--join: %w", err)
		}
	}
	host, err := cli.OpenHost(m.global, "serve", m.Data)
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	owner, err := identity.Owner(host.Disk)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("data folder %s: %w", m.Data, err)
	}
	if err := cmp.Or(refuseLoopback(host, "--cluster", m.Cluster), refuseLoopback(host, "--listen", m.Listen)); err !=
		nil {
		return err
	}
	if err := m.identifyAlone(host, owner); err != nil || m.beganAlone {
		return cmp.Or(err, m.checkTiebreaker(host))
	}
	if m.id = cmp.Or(m.Self, owner.ID); m.id == "" && m.token != nil {
		m.id = m.token.ID
	}
	if m.id == "" {
		if m.id, err = ownerOfKey(host); err != nil {
			return fmt.Errorf("data folder %s: %w", m.Data, err)
		}
	}
	if m.id == "" {
		own := slices.DeleteFunc(slices.Clone(m.Hosts), func(name string) bool { return !isOwn(host, m.address(name)) })
		if len(own) != 1 {
			return cli.Misconfigured("%d of the hosts %s have an address of this machine: say with --self which one it is",
				len(own), strings.Join(m.Hosts, ", "))
		}
		m.id = own[0]
	}
	m.name, m.place = m.id, slices.Index(m.Hosts, m.id)
	return cmp.Or(m.checkTiebreaker(host), m.checkNewcomer(host.Disk), m.findCell(host.Disk))
}

// ownerOfKey returns the name of the host whose key is in a data folder, or "". The key is all that is left in a folder
// whose data was set aside.
func ownerOfKey(host node.Host) (string, error) {
	if _, err := secure.LoadKey(host, identity.KeyName); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	network, err := secure.Resume(host, secure.Pin{})
	if err != nil {
		return "", err
	}
	self, _ := network.Self() // a key that is not known has no name
	return self.ID, nil
}

// refuseLoopback returns an error if a flag has a name that leads to this machine alone. Debian writes such a line for
// the machine's own name into /etc/hosts.
func refuseLoopback(host node.Host, flag, address string) error {
	name, port, _ := net.SplitHostPort(address)
	if name == "" || isIP(name) {
		return nil
	}
	listener, err := host.Network.Listen(address)
	if err != nil {
		return nil // the listener reports the error later
	}
	at := listener.Addr().String()
	if err := listener.Close(); err != nil || !cli.IsLoopback(at) {
		return err
	}
	return cli.Misconfigured("%s %s: on this machine the name leads to %s, where other machines cannot reach it "+
		"(see /etc/hosts). Leave the name out (%[1]s :%[4]s), or give the IP address", flag, address, at, port)
}

// isOwn reports whether an address belongs to this machine: listening on any other address fails.
func isOwn(host node.Host, address string) bool {
	listener, err := host.Network.Listen(address)
	if err != nil {
		return errors.Is(err, node.ErrAddressInUse)
	}
	return listener.Close() == nil
}

// Open returns the network between the hosts, as openProcess asks for it. A host that is not known yet gets one that
// reaches only itself.
func (m *allRoles) Open(g *cli.Global, host node.Host, _ rpc.Peer, address string) (*secure.Network, error) {
	join := m.join
	if m.beganAlone {
		join = m.foundAlone
	}
	network, err := join(g, host, address)
	if err != nil {
		return nil, err
	}
	self, _ := network.Self()
	m.catalog = self.Has(secure.MetadataHost)
	return network, nil
}

func (m *allRoles) join(g *cli.Global, host node.Host, address string) (*secure.Network, error) {
	self := rpc.Peer{Role: m.roles(), ID: m.id}
	invited := m.token != nil && m.token.ID != ""
	if invited && m.token.Peer == self {
		return (&cli.KeyFlags{Join: m.Join}).Open(g, host, self, address)
	}
	network, err := secure.Resume(host, secure.Pin{Peer: self, Address: address})
	if err != nil {
		return nil, err
	}
	if known, ok := network.Self(); ok && known.ID == m.id && isServe(known.Role) {
		self = known // which it has joined as
	}
	if invited {
		me, _ := network.Self()
		pinned := network.Addresses(rpc.Peer{Role: backendHost, ID: m.id})
		alone := len(network.MetadataHosts()) <= 1 // it knows only itself
		if alone || me != self || !slices.Contains(pinned, address) {
			return (&cli.KeyFlags{Join: m.Join}).Open(g, host, self, address) // which says what is wrong with the token
		}
		host.Log.Warn("the token is for another host and was not used; the cluster knows this one",
			"token_for", m.token.ID, "role", m.token.Role)
	}
	if known, ok := network.Self(); !ok || known != self {
		return nil, cli.Misconfigured("the key of %s was revoked: invite it again (chasqui host invite %[1]s --role all), "+
			"and start it with the new token", m.id)
	}
	return network, nil
}
