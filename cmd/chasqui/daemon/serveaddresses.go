package daemon

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node"
	"chasqui/node/localcluster"
)

// Where other hosts, clients and commands reach a machine of "chasqui serve".

// address returns where the host with a name listens for other hosts.
func (m *allRoles) address(name string) string {
	settings := m.settings()
	return settings.Address(name)
}

func (m *allRoles) ownAddress() string { return m.address(m.plan.Name) }

// metadataHosts returns the addresses of the founders. The host knows later metadata hosts by their keys.
func (m *allRoles) metadataHosts() (all []cli.Address) {
	for _, founder := range m.plan.Founders {
		all = append(all, cli.Address(m.address(founder.Name)))
	}
	return all
}

// listensAt returns where the host listens for others. The name of a machine often leads to a loopback address on the
// machine itself, so a host with a name listens on all addresses.
func (m *allRoles) listensAt() string {
	if given, _, _ := net.SplitHostPort(m.Cluster); given != "" || !m.listensOnName() {
		return m.Cluster
	}
	return m.ownAddress()
}

// listensOnName reports whether the host listens only on the IP address that is its name. A host that began alone must
// outlive its address.
func (m *allRoles) listensOnName() bool {
	return isIP(m.plan.Name) && (!m.plan.BeganAlone() || cli.IsLoopback(m.ownAddress()))
}

func isIP(name string) bool {
	_, err := netip.ParseAddr(name)
	return err == nil
}

// endpoint returns the URL that clients use.
func (m *allRoles) endpoint() string {
	return m.apiFlags.endpoint(m.commandsReach(), m.Certificate != "")
}

// serviceURL returns the URL of --service-address. It is "" without that flag, or if --public-url names the service.
func (m *allRoles) serviceURL() string {
	if m.ServiceAddress == "" || m.PublicURL != "" {
		return ""
	}
	return cli.Endpoint(string(m.ServiceAddress), m.Certificate != "")
}

// commandsReach returns the address of this host for clients on its machine. No DNS may know the host name of a single
// machine.
func (m *allRoles) commandsReach() string {
	if m.Alone && m.Self == "" && m.Certificate == "" && !m.listensOnName() {
		return cli.LocalAddress(m.Listen)
	}
	return m.clientsReach()
}

// shortcut returns the address at which commands on this machine reach the endpoint without DNS, if the host listens
// for clients at listen. It is "" if they must go through a proxy that does more than forward connections.
func (m *allRoles) shortcut(listen string) string {
	local := cli.LocalAddress(listen)
	trusted, _ := m.trusted() // Validate has checked it
	if at, err := netip.ParseAddrPort(local); err == nil && trusted.Includes(net.TCPAddrFromAddrPort(at)) {
		return "" // connections from this address must begin with a PROXY header
	}
	changesScheme := strings.HasPrefix(m.PublicURL, "https:") != (m.Certificate != "")
	if m.PublicURL != "" && (changesScheme || m.BehindHTTPProxy || m.ClientCA != "") {
		return ""
	}
	return local
}

// clientsReach returns the address of this host for clients.
func (m *allRoles) clientsReach() string {
	if m.Tiebreaker {
		return m.frontendElsewhere()
	}
	given, port, _ := net.SplitHostPort(m.Listen)
	if cli.IsEveryAddress(given) {
		return net.JoinHostPort(m.plan.Name, port)
	}
	return m.Listen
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

// balancersReach returns the address of the frontend for the balancers of other hosts. They believe it only if it has
// the name under which they know this host.
func (m *allRoles) balancersReach() string {
	_, port, _ := net.SplitHostPort(m.Listen)
	return net.JoinHostPort(m.plan.Name, port)
}

// entrance is the socket by which balancers reach what serves clients on this host.
func (m *allRoles) entrance() string {
	if m.Certificate != "" {
		return localcluster.Socket(m.Data, tlsHost)
	}
	return localcluster.Socket(m.Data, frontendHost)
}

// fixedClientAddress returns where clients are served, if the flags and the plan decide that. It must not be all
// addresses, because the balancer beside the frontend has others for the same port. But a host that began alone keeps
// all addresses, because its clients may use any.
func (m *allRoles) fixedClientAddress() (address string, known bool) {
	if given, _, _ := net.SplitHostPort(m.Listen); given != "" {
		return m.Listen, true
	}
	if m.listensOnName() {
		return m.clientsReach(), true
	}
	return m.Listen, m.plan.BeganAlone()
}

// clientAddresses returns where clients are served. Without a fixed address it waits until another host is reachable.
func (m *allRoles) clientAddresses(ctx context.Context) ([]string, error) {
	if address, known := m.fixedClientAddress(); known {
		return []string{address}, nil
	}
	own, err := m.outwardAddress(ctx)
	if err != nil {
		return nil, err
	}
	m.followAddress(own)
	addresses := []string{own}
	listener, err := m.process.host.Network.Listen(m.clientsReach())
	if err != nil {
		return addresses, nil // its name leads elsewhere, perhaps to a router
	}
	if cli.IsLoopback(listener.Addr().String()) { // on the machine itself, where programs use the name too
		addresses = append(addresses, m.clientsReach())
	}
	return addresses, listener.Close()
}

// outwardTimeout is how long one host may take to answer when this one looks for its own address.
const outwardTimeout = time.Second

// outwardAddress returns the address by which this host reaches another one, with the port for clients.
func (m *allRoles) outwardAddress(ctx context.Context) (string, error) {
	_, port, _ := net.SplitHostPort(m.Listen)
	host := m.process.host
	for {
		// The hosts of --hosts may all have been replaced.
		for _, address := range m.process.network.PresentMetadataHosts(cli.Texts(m.metadataHosts())) {
			if address == m.ownAddress() {
				continue
			}
			soon, cancel := context.WithTimeout(ctx, outwardTimeout) // the system itself tries for two minutes
			conn, err := host.Network.Dial(soon, address)
			cancel()
			if err != nil {
				continue
			}
			own, _, err := net.SplitHostPort(conn.LocalAddr().String())
			if closed := conn.Close(); err != nil || closed != nil {
				return "", errors.Join(err, closed)
			}
			return net.JoinHostPort(own, port), nil
		}
		if err := node.Wait(ctx, host.Clock, keyringPause); err != nil {
			return "", err
		}
	}
}
