package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"strconv"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands"
	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/cmd/chasqui/lifecycle"
)

// founders is how many hosts found a cluster. They are its first metadata hosts.
const founders = hosts.Founders

// ServeCommand is "chasqui serve".
type ServeCommand struct {
	Data      string   `help:"Data directory. Each host needs its own." required:"" type:"path" placeholder:"DIR"`
	Hosts     []string `help:"Network names of the first three hosts, in the same order on every host. The list never changes." placeholder:"A,B,C"`
	Alone     bool     `help:"Run on one machine, without --hosts and a token. Two more machines can join later."`
	Join      string   `help:"Token from chasqui host invite. Only the first start needs it." placeholder:"TOKEN"`
	Keyring   string   `help:"Keyring of an earlier cluster whose backup you want to restore. Only the first host reads it, when the cluster is bootstrapped." type:"path" placeholder:"FILE"`
	Self      string   `help:"Name of this host in --hosts, if it cannot be detected from its IP addresses. With --alone: the name at which machines that join later can reach it, if that is not its hostname." placeholder:"NAME"`
	Cell      string   `help:"Additional cell to which this host belongs, and the cell's first three hosts. chasqui cell add prints the value." placeholder:"CELL=D,E,F"`
	Zone      string   `help:"Data center of this host." default:"local"`
	Listen    string   `help:"Address for clients. If you give only a port, the host listens on the address from which it reaches the other hosts, or on all addresses if it was first started with --alone." default:":9324"`
	Cluster   string   `help:"Address for traffic between hosts, for all roles. The port must be the same on all hosts." default:":9350"`
	Slots     int      `help:"Number of slots, the Raft groups that store the queues. After the first start, add more with chasqui cell grow." default:"8"`
	MaxMemory *int64   `help:"${maxMemory}" type:"size" mib:"" placeholder:"SIZE"`
	ApplyLog  bool     `help:"See chasqui backend." hidden:""`
	ClientCA  string   `name:"client-ca" help:"PEM file with certificate authorities. Clients must present a certificate from one of them." type:"path" placeholder:"FILE"`

	ServiceAddress cli.Address `help:"Address that routes to all hosts, such as a Kubernetes Service. Without --public-url, chasqui context env prints it instead of this host's address. Queue URLs do not change." placeholder:"HOST:PORT"`

	AdoptDev   bool `help:"With --alone: convert a data directory of chasqui dev, and keep its queues and messages. Only the first start needs it."`
	Tiebreaker bool `help:"Run as the tiebreaker for two data centers, at a third site. It votes and stores encrypted messages, but has no keyring, serves no clients, and leads only when it must."`

	apiFlags         `embed:""`
	certificateFlags `embed:""`
	proxyFlags       `embed:""`
	catalogFlags     `embed:""`
	backlogFlags     `embed:""`
	replicaFlags     `embed:""`
	clockFlags       `embed:""`
	adminFlags       `embed:""`
	queueFlags       `embed:""`
	compatFlags      `embed:""`

	commands.BackupSchedule `embed:""`
}

// Help is shown by chasqui serve --help.
func (*ServeCommand) Help() string {
	return `Run it on one machine with --alone, or run the same command on three machines, which wait for each other and then form a
cluster. Each host has all roles: metadata, backend, frontend and balancer. The first start needs all three hosts. After
that, any one of them may be down.

Example, on one machine (to grow to three later, add two hosts as shown below):

    chasqui serve --alone --data /var/lib/chasqui

As a replacement for ElasticMQ, without access keys:

    chasqui serve --alone --compat --data ./data --queues elasticmq.conf

On three machines:

    chasqui host invite --found          # once, anywhere; prints a token
    chasqui serve --data /var/lib/chasqui --hosts a.example,b.example,c.example --join TOKEN
    chasqui key create --root            # on one of the three

To add the host d.example, invite it on one of the three. Then run the same serve command on d.example, with the new token:

    chasqui host invite d.example --role all

If the disk of b.example is lost, revoke its old key and invite it again. Then start it with the new token:

    chasqui host revoke b.example
    chasqui host invite b.example --role all

If the replacement has a different name, such as d.example:

    chasqui host invite d.example --role metadata+all
    chasqui host remove b.example

At the address of --admin, /readyz?whole is a stricter form of /readyz. It also fails once a replica on this machine
has been incomplete or out of sync for ten seconds. It fails on only one machine at a time, and never on the last one
that serves clients.`
}

// Validate is called with the command line. Without it neither Validate of the embedded flags would be.
func (c *ServeCommand) Validate() error {
	settings := c.settings()
	if err := cmp.Or(settings.Validate(), c.validateTiebreakerFiles(), c.validateCompat(c.Alone)); err != nil {
		return err
	}
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		return fmt.Errorf("--listen %s: %w", c.Listen, err)
	}
	if c.Alone {
		if err := c.validatePorts(); err != nil {
			return err
		}
	}
	return cmp.Or(c.apiFlags.Validate(), c.certificateFlags.Validate(), c.proxyFlags.Validate(), c.catalogFlags.Validate(),
		validateMaxMemory(c.MaxMemory), c.backlogFlags.Validate(), c.CheckBackups(c.Data), c.replicaFlags.Validate(),
		c.clockFlags.Validate())
}

// settings returns the flags from which the lifecycle is derived.
func (c *ServeCommand) settings() lifecycle.Settings {
	return lifecycle.Settings{
		Data: c.Data, Self: c.Self, Cluster: c.Cluster, Cell: c.Cell, Zone: c.Zone, Hosts: c.Hosts, Alone: c.Alone,
		Tiebreaker: c.Tiebreaker, Rejoin: c.Rejoin, Shards: c.Shards, Join: c.Join,
		AdoptDev: c.AdoptDev,
	}
}

// validateTiebreakerFiles rejects the secrets that a tiebreaker must not have.
func (c *ServeCommand) validateTiebreakerFiles() error {
	if !c.Tiebreaker {
		return nil
	}
	if c.Keyring != "" {
		return errors.New("--tiebreaker cannot be used with --keyring: a tiebreaker must not have the keyring. " +
			"Give it to the first host in --hosts")
	}
	for _, flag := range []struct{ name, file string }{
		{"--certificate", c.Certificate}, {"--certificate-key", c.CertificateKey}, {"--client-ca", c.ClientCA},
		{"--kms-token", c.KmsToken}, {"--login-secret", c.LoginSecret},
	} {
		if flag.file != "" {
			return fmt.Errorf("--tiebreaker cannot be used with %s: a tiebreaker serves no clients, "+
				"so keep that file off this machine", flag.name)
		}
	}
	return nil
}

// validatePorts refuses addresses on which a single machine could never listen together.
func (c *ServeCommand) validatePorts() error {
	flags, addresses := []string{"--listen", "--cluster", "--admin"}, []string{c.Listen, c.Cluster, c.Admin}
	for i, address := range addresses {
		host, port, _ := net.SplitHostPort(address) // other checks refuse a malformed address
		if number, err := strconv.Atoi(port); err != nil || number == 0 {
			continue
		} else if number < 0 || number > math.MaxUint16 {
			return fmt.Errorf("%s %s: the port must be between 1 and %d", flags[i], address, math.MaxUint16)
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

// Run runs a host until it is told to stop.
func (c *ServeCommand) Run(g *cli.Global, selected *kong.Context) error {
	m := &allRoles{ServeCommand: c, global: g}
	if err := m.readDeclaration(selected); err != nil {
		return err
	}
	err := m.decide()
	if err == nil && m.plan.State.Adopts() {
		if err := m.adopt(); err != nil {
			return err
		}
		err = m.decide()
	}
	if err == nil {
		err = m.run()
	}
	return m.explain(err)
}
