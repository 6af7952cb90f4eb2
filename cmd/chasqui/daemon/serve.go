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
	Data      string   `help:"Data folder. Each host needs its own." required:"" type:"path" placeholder:"DIR"`
	Hosts     []string `help:"Names of the first three hosts in the network, in the same order on all hosts. They never change." placeholder:"A,B,C"`
	Alone     bool     `help:"Run on one machine, without --hosts and a token. Two more machines can join later."`
	Join      string   `help:"Token of chasqui host invite. Only the first start needs it." placeholder:"TOKEN"`
	Keyring   string   `help:"Keyring of an earlier cluster, to restore its backup here. Only the first host reads it, when the cluster is founded." type:"path" placeholder:"FILE"`
	Self      string   `help:"Name of this host in --hosts, if it cannot be detected from its addresses. With --alone: the name at which further machines will reach it, if that is not its host name." placeholder:"NAME"`
	Cell      string   `help:"Further cell to which this host belongs, and its first three hosts. chasqui cell add prints it." placeholder:"CELL=D,E,F"`
	Zone      string   `help:"Data center of this host." default:"local"`
	Listen    string   `help:"Address for clients. With only a port, the address by which this host reaches the others is used, or all addresses if it began with --alone." default:":9324"`
	Cluster   string   `help:"Address for the other hosts, for all roles. The port must be the same on all hosts." default:":9350"`
	Slots     int      `help:"Slots: raft groups that share the queues. After the first start, add more with chasqui cell grow." default:"8"`
	MaxMemory *int64   `help:"${maxMemory}" type:"size" mib:"" placeholder:"SIZE"`
	ApplyLog  bool     `help:"See chasqui backend." hidden:""`
	ClientCA  string   `name:"client-ca" help:"PEM file with certificate authorities. Clients must present a certificate from one of them." type:"path" placeholder:"FILE"`

	ServiceAddress cli.Address `help:"Address that leads to all hosts, such as a Kubernetes Service. Without --public-url, chasqui context env prints it instead of this host. Queue URLs do not change." placeholder:"HOST:PORT"`

	AdoptDev   bool `help:"With --alone: if the data directory is from chasqui dev, convert it, with its queues and messages. Only the first start needs it."`
	Tiebreaker bool `help:"This machine is at a third place, beside two data centers. It votes and stores encrypted messages, has no keyring, serves no clients, and leads only when it must."`

	apiFlags         `embed:""`
	certificateFlags `embed:""`
	proxyFlags       `embed:""`
	catalogFlags     `embed:""`
	backlogFlags     `embed:""`
	replicaFlags     `embed:""`
	adminFlags       `embed:""`
	queueFlags       `embed:""`
	compatFlags      `embed:""`

	commands.BackupSchedule `embed:""`
}

// Help is shown by chasqui serve --help.
func (*ServeCommand) Help() string {
	return `Run it on one machine with --alone, or start the same command on three. They wait for each other, and then form a cluster.
Each has all roles: metadata, backend, frontend and balancer. The first start needs all three; later any one may be down.

Example, on one machine. To grow to three, add two hosts as below:

    chasqui serve --alone --data /var/lib/chasqui

In place of ElasticMQ, without access keys:

    chasqui serve --alone --compat --data ./data --queues elasticmq.conf

On three machines:

    chasqui host invite --found          # once, anywhere; prints a token
    chasqui serve --data /var/lib/chasqui --hosts a.example,b.example,c.example --join TOKEN
    chasqui key create --root            # on one of the three

To add a host d.example, run this on one of the three, and the same command as before with the new token on d.example:

    chasqui host invite d.example --role all

If the disk of b.example is lost, lock its old key out and invite it again. Then start it with the new token:

    chasqui host revoke b.example
    chasqui host invite b.example --role all

If the replacement has another name, here d.example:

    chasqui host invite d.example --role metadata+all
    chasqui host remove b.example`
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
		validateMaxMemory(c.MaxMemory), c.backlogFlags.Validate(), c.CheckBackups(c.Data), c.replicaFlags.Validate())
}

// settings returns the flags from which the lifecycle is derived.
func (c *ServeCommand) settings() lifecycle.Settings {
	return lifecycle.Settings{
		Data: c.Data, Self: c.Self, Cluster: c.Cluster, Cell: c.Cell, Zone: c.Zone, Hosts: c.Hosts, Alone: c.Alone,
		Tiebreaker: c.Tiebreaker, Rejoin: c.Rejoin, Shards: c.Shards, FoundLevel: c.FoundLevel, Join: c.Join,
		AdoptDev: c.AdoptDev,
	}
}

// validateTiebreakerFiles rejects the secrets that a tiebreaker must not have.
func (c *ServeCommand) validateTiebreakerFiles() error {
	if !c.Tiebreaker {
		return nil
	}
	if c.Keyring != "" {
		return errors.New("--tiebreaker excludes --keyring: a tiebreaker must not have the keyring. " +
			"Give it to the first of --hosts")
	}
	for _, flag := range []struct{ name, file string }{
		{"--certificate", c.Certificate}, {"--certificate-key", c.CertificateKey}, {"--client-ca", c.ClientCA},
		{"--kms-token", c.KmsToken}, {"--login-secret", c.LoginSecret},
	} {
		if flag.file != "" {
			return fmt.Errorf("--tiebreaker excludes %s: a tiebreaker serves no clients, so keep that file off it", flag.name)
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
