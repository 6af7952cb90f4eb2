package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/identity"
	"chasqui/node/level"
	"chasqui/node/level/feature"
	"chasqui/node/localcluster"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// With --alone a machine founds a cluster by itself. From then on its data folder decides, and not the flag: the host
// starts with --alone or --hosts, before and after two more machines have joined (metadata/placement/newcomers.go).

// validateAlone returns an error if the flags do not say how the cluster begins, or contradict --alone.
func (c *ServeCommand) validateAlone() error {
	switch {
	case !c.Alone && len(c.Hosts) == 0 && c.Join != "":
		return errors.New("--join needs --hosts with the first three machines. If one machine grows to three, these are " +
			"that machine and the two new ones")
	case !c.Alone && len(c.Hosts) == 0:
		return errors.New("give --hosts with the first three machines of the cluster, or --alone for a single machine")
	case !c.Alone:
		return nil
	case len(c.Hosts) > 0:
		return errors.New("--alone excludes --hosts: keep --alone for a single machine, or --hosts for three and more")
	case c.Join != "":
		return errors.New("--alone excludes --join: a single machine needs no token, and a machine that joins a " +
			"cluster needs --hosts instead of --alone")
	case c.FoundLevel != 0 && c.FoundLevel < feature.Newcomers:
		return fmt.Errorf("--found-level %d: --alone needs level %d", c.FoundLevel, feature.Newcomers)
	}
	return cmp.Or(c.validateFirstMachine(), c.validatePorts())
}

// validatePorts refuses addresses on which a single machine could never listen together.
func (c *ServeCommand) validatePorts() error {
	flags, addresses := []string{"--listen", "--cluster", "--admin"}, []string{c.Listen, c.Cluster, c.Admin}
	for i, address := range addresses {
		host, port, _ := net.SplitHostPort(address) // other checks refuse a malformed address
		if number, err := strconv.Atoi(port); err != nil || number == 0 {
			continue
		} else if number < 0 || number > math.MaxUint16 {
			return fmt.Errorf("%s %s: a port is between 1 and %d", flags[i], address, math.MaxUint16)
		}
		for j, other := range addresses[:i] {
			otherHost, otherPort, _ := net.SplitHostPort(other)
			if port == otherPort && (host == otherHost || cli.IsEveryAddress(host) || cli.IsEveryAddress(otherHost)) {
				return fmt.Errorf("%s %s and %s %s need different ports", flags[j], other, flags[i], address)
			}
		}
	}
	return nil
}

// validateFirstMachine refuses the flags that a machine never has if it begins alone.
func (c *ServeCommand) validateFirstMachine() error {
	switch {
	case c.Cell != "":
		return errors.New("--cell: a machine that begins with --alone belongs to the first cell")
	case c.Shards > 0:
		return errors.New("--shards: a cluster that begins with --alone has no shards, because it could not grow")
	}
	return nil
}

// identifyAlone finds out whether the host begins or began alone, and then its ID and name. It changes no file.
func (m *allRoles) identifyAlone(host node.Host, owner identity.Identity) error {
	first, known, unreadable := secure.ReadPeers(host.Disk)
	if file, err := localcluster.Load(host.Disk); err == nil && len(first) == 0 && len(file.Metadata) == 1 {
		first = []secure.Pin{{Peer: rpc.Peer{ID: owner.ID}, Address: file.Metadata[0]}} // its own file is lost
	}
	switch {
	case len(first) != 1 && !m.Alone:
		return nil // a damaged file is reported when the network is opened
	case unreadable != nil && len(first) == 1:
		return fmt.Errorf("data folder %s: %w. If the file is damaged, delete it: this host writes it again", m.Data,
			unreadable)
	case unreadable != nil:
		return fmt.Errorf("data folder %s: %w", m.Data, unreadable)
	case len(first) == 1:
	case len(first) > 1 || len(known) > 0 || owner.Role == everyRole && datadir.HoldsJournal(host.Disk):
		return cli.Misconfigured("--alone: %s belongs to a cluster of several machines, and cannot go on without them. "+
			"Start it with its --hosts. To move to one machine, restore a backup into an empty folder", m.Data)
	default:
		first, m.founds = []secure.Pin{{}}, true
	}
	m.beganAlone, m.id = true, cmp.Or(owner.ID, first[0].ID)
	peers := slices.DeleteFunc(known, func(p secure.Pin) bool { return p.ID == m.id || p.Address == secure.NoAddress })
	m.hasPeers = len(peers) > 0
	if err := m.chooseName(first[0].Address); err != nil {
		return err
	}
	m.id = cmp.Or(m.id, m.name)
	if err := m.checkAlone(host, peers); err != nil {
		return cli.Misconfigured("%w", err)
	}
	if m.hasPeers {
		return nil
	}
	// No other host would notice that this one has forgotten everything.
	if err := datadir.CheckJournalKept(host.Disk); err != nil {
		return fmt.Errorf("data folder %s: %w", m.Data, err)
	}
	return nil
}

// chooseName sets the host's name in the network. before is its last address, or "". The name follows the flags and the
// machine until other hosts rely on it.
func (m *allRoles) chooseName(before string) (err error) {
	stored, _, _ := net.SplitHostPort(before)
	given, _, _ := net.SplitHostPort(m.Cluster)
	switch {
	case m.Self != "" || m.hasPeers || !m.Alone:
		m.name = cmp.Or(m.Self, stored)
	case !cli.IsEveryAddress(given):
		m.name = given
	default:
		if m.name, err = os.Hostname(); err != nil {
			return cli.Misconfigured("give --self, because the name of this machine is unknown: %w", err)
		}
	}
	switch {
	case !hosts.IsPlainName(m.name):
		return cli.Misconfigured("%q cannot be the name of a host: give --self with a DNS name or an IPv4 address, "+
			"without a port", m.name)
	case m.hasPeers && m.address(m.name) != before:
		return cli.Misconfigured("--self and --cluster give this host the address %s, and the other hosts know it as %s. "+
			"Only a host that is alone can change its name or port", m.address(m.name), before)
	}
	return nil
}

// checkAlone returns an error if the flags contradict the data folder. peers are the other hosts of the cluster.
func (m *allRoles) checkAlone(host node.Host, peers []secure.Pin) error {
	isPeer := func(p secure.Pin) bool { return slices.Contains(peers, p) }
	switch {
	case m.token != nil && m.token.ID == "" && !m.hasPeers:
		return fmt.Errorf("--join: the token founds a new cluster, and %s has a cluster that began with --alone. To grow, "+
			"start this machine without a token, and invite two others (chasqui host invite NAME --role all)", m.Data)
	case m.token != nil && (m.token.ID == m.id || m.token.ID == m.name) && !slices.ContainsFunc(m.token.Metadata, isPeer):
		return fmt.Errorf("--join: %s has another cluster than the token, which began with --alone. To join, move that "+
			"folder away. The token was not used", m.Data)
	case !m.Alone && !slices.Contains(m.Hosts, m.name):
		return fmt.Errorf("--hosts %s: this machine began with --alone, and is called %s. Name it in --hosts",
			strings.Join(m.Hosts, ","), m.name)
	case m.Rejoin && !m.hasPeers:
		return errors.New("--rejoin: a machine that is alone has no host to copy from. To replace a machine of a " +
			"cluster, give --hosts and a new token. Otherwise restore a backup")
	}
	if m.founds {
		if _, err := m.keyringMaker(host); err != nil {
			return err
		}
	}
	listen, err := m.clientAddresses(host.Tasks.Context())
	if err != nil {
		return err
	}
	return cmp.Or(m.validateFirstMachine(), m.chooseAuth(listen[0], "on"))
}

// checkNewcomer refuses --hosts that lack the single machine from which the token comes, before the token is used.
func (m *allRoles) checkNewcomer(disk node.Disk) error {
	if m.token == nil || len(m.token.Metadata) != 1 || datadir.HoldsJournal(disk) {
		return nil
	}
	first := m.token.Metadata[0]
	name, _, _ := net.SplitHostPort(first.Address)
	if first.Role != secure.FounderRoles || slices.Contains(m.Hosts, name) {
		return nil
	}
	return cli.Misconfigured("--hosts %s: the first machine is called %s. Name it in --hosts. If that name does not lead "+
		"to it, restart it with --self NAME, and invite this machine again", strings.Join(m.Hosts, ","), name)
}

// foundAlone is join for the only founder. The keyring is durable before the folder counts as founded.
func (m *allRoles) foundAlone(g *cli.Global, host node.Host, address string) (network *secure.Network, err error) {
	if m.founds {
		makeKeyring, err := m.keyringMaker(host)
		if err == nil {
			err = makeKeyring()
		}
		if err != nil {
			return nil, err
		}
	}
	self := secure.Pin{Peer: rpc.Peer{Role: secure.FounderRoles, ID: m.id}, Address: address}
	if m.hasPeers {
		network, err = m.join(g, host, address)
	} else {
		network, err = secure.Resume(host, self)
	}
	if err != nil {
		return nil, err
	}
	m.founding, err = network.FoundAlone(self)
	if errors.Is(err, node.ErrDiskFull) && !m.founds { // a host must also start to make room
		host.Log.Warn("the new name of this host is not stored: restart it when the disk has room", "error", err)
		return network, nil
	}
	return network, err
}

// configureAlone makes the host the only founding member of the catalog.
func (m *allRoles) configureAlone(c *MetadataCommand) {
	c.Members, c.ExpectBackends = map[string]string{m.id: m.address(m.name)}, 1
	c.beganAlone, c.hasPeers = true, m.hasPeers
	if c.HoldLevel { // no program of an earlier level can run alone
		c.FoundLevel = cmp.Or(c.FoundLevel, max(level.Newest-1, feature.Newcomers))
	}
}

// growthPause is the time between two looks whether the cluster has grown.
const growthPause = 2 * time.Second

// watchGrowth reports --alone once other hosts vote. On an empty disk the flag would found a second cluster.
func (m *allRoles) watchGrowth(ctx context.Context) {
	p := m.process
	grown := func(r replicas.Status) bool { return r.Group == 0 && len(r.Configuration.Voters) >= founders }
	for !slices.ContainsFunc(p.replicas.Replicas(), grown) {
		if node.WaitAligned(ctx, p.host.Clock, growthPause) != nil {
			return
		}
	}
	p.host.Problems.Set(health.AloneOutdated, m.id, "the cluster has grown, and this machine still has --alone. "+
		"After the loss of its disk it would found a second, empty cluster")
}

// describeNewAlone returns what the operator of a new single machine must know.
func (m *allRoles) describeNewAlone() string {
	return "This is a new cluster with one copy of its data. Backups cannot be read without its keyring, so keep a copy " +
		"elsewhere: " + os.Args[0] + " keyring export " + cli.Quote(filepath.Join(m.Data, keyringFile)) +
		" COPY --passphrase FILE\n"
}

// explainSoleDamage is explainDamage for a host that has no other host to copy from.
func explainSoleDamage(err error, data string) error {
	if !errors.Is(err, node.ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w\nThis machine has the only copy, so keep %s. Start on an empty folder with --keyring %s, and "+
		"restore the newest backup. chasqui export reads the later messages from the old folder: see docs/disaster.md",
		err, cli.Quote(data), cli.Quote(filepath.Join(data, keyringFile)))
}
