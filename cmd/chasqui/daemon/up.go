package daemon

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/launcher"
	"chasqui/frontend/encryption"
	"chasqui/node"
	"chasqui/node/localcluster"
)

// UpCommand is "chasqui up".
type UpCommand struct {
	Data      string `help:"Directory for the data, logs and cluster.json of the cluster." default:"./data" type:"path"`
	Listen    string `help:"Address that clients use." default:"127.0.0.1:9324"`
	Admin     string `help:"${firstAdmin}" default:"127.0.0.1:9325"`
	Balancers int    `help:"Number of balancers, 1 or 2." default:"2"`
	Frontends int    `help:"Number of frontends." default:"2"`
	Metadata  int    `help:"Number of metadata hosts; 3 survive the loss of 1. Fixed when the cluster is created." default:"3"`
	Backends  int    `help:"Number of backend hosts; each slot is replicated on 3 of them." default:"3"`
	Slots     int    `help:"Number of slots, the Raft groups that store the queues. After the first start, add more with chasqui cell grow." default:"8"`
	Cells     int    `help:"Number of cells, each with --backends backend hosts, --slots slots, and --metadata managers. Default: 1, or as at the last start."`
	Zones     int    `help:"Number of data centers over which the hosts of each role are spread. Default: 1, or as at the last start."`
	MaxMemory *int64 `help:"Memory limit for the messages of each backend host; see chasqui backend --help." type:"size" mib:"" placeholder:"SIZE"`
	NoRestart bool   `help:"Do not restart a process that exits, for experiments."`

	PlainCluster bool `help:"Disable TLS between the processes, for experiments."`

	apiFlags         `embed:""`
	certificateFlags `embed:""`
	proxyFlags       `embed:""`
	catalogFlags     `embed:""`
	queueFlags       `embed:""`
}

// Help is shown by chasqui up --help.
func (*UpCommand) Help() string {
	return `The processes run until Ctrl-C. A process that dies is restarted after a second, unless its data or settings
must be fixed first. The output then says why. If no host of a role is left, the cluster stops. Ports and process ids are
in DATA/cluster.json, logs in DATA/logs. Start with the same --data to get the same cluster again.

Examples:

    chasqui up
    chasqui up --data /tmp/cluster --frontends 3 --backends 5
    chasqui up --zones 3
    chasqui up --certificate cert.pem --certificate-key key.pem
    chasqui status --data /tmp/cluster`
}

// Validate is called with the command line. Without it neither Validate of the embedded flags would be.
func (c *UpCommand) Validate() error {
	if strings.HasSuffix(c.Listen, ":0") {
		return fmt.Errorf("--listen %s: give a fixed port, because both balancers must use the same port", c.Listen)
	}
	return cmp.Or(c.apiFlags.Validate(), c.certificateFlags.Validate(), c.proxyFlags.Validate(), c.catalogFlags.Validate(),
		validateMaxMemory(c.MaxMemory))
}

// Run runs a local cluster until it is told to stop.
func (c *UpCommand) Run(g *cli.Global) error {
	signalled, release := untilSignal(g.Machine)
	defer release()
	return c.RunUntil(signalled, g)
}

// RunUntil runs a local cluster until ctx ends.
func (c *UpCommand) RunUntil(ctx context.Context, g *cli.Global) error {
	if err := c.readQueues(g, &c.apiFlags); err != nil {
		return err
	}
	if err := c.chooseAuth(c.Listen, "on"); err != nil {
		return err
	}
	c.guardLoopback(c.Listen)
	encrypted := c.Certificate != ""
	endpoint := c.endpoint(c.Listen, encrypted)
	authority, err := c.check(g, endpoint)
	if err != nil {
		return err
	}
	trusted, err := c.trusted()
	if err != nil {
		return err
	}
	ready := func(ctx context.Context, host node.Host, file *localcluster.File) error {
		c.provideKey(ctx, host, g, c.Data)
		keyring, err := encryption.Load(host.Disk, keyringFile)
		if err != nil {
			return err
		}
		admin := file.Of(localcluster.Frontend)[0].Admin
		local := c.localContext(endpoint, authority, admin, c.Data)
		operator, err := access.Open(g, &cli.ClusterFlags{Data: c.Data})
		if err != nil {
			return err
		}
		defer operator.Close()
		start := c.newStart(operator.Client)
		c.applyQueues(ctx, host, g, c.Listen, encrypted, trusted, *local, start)
		if ctx.Err() != nil {
			return nil
		}
		console := c.shownConsole(g, host, admin, encrypted, keyring)
		if err := c.printEndpoint(host, g, c.Listen, local, console); err != nil {
			return err
		}
		reportSkipped(ctx, host, g, start, applyAt(host, c.Listen, encrypted, trusted, *local, start), inFile(host))
		return nil
	}
	up := &launcher.Up{
		Data: c.Data, Trusted: trusted, PlainCluster: c.PlainCluster, NoRestart: c.NoRestart, Args: c.args, Ready: ready,
		Shape: localcluster.Shape{
			Listen: c.Listen, Admin: c.Admin, Balancers: c.Balancers, Frontends: c.Frontends, Metadata: c.Metadata,
			Backends: c.Backends, Slots: c.Slots, Shards: c.Shards, Zones: c.Zones, Cells: c.Cells, TLS: encrypted,
		},
	}
	return up.Run(ctx, g)
}

// args returns the flags that a process gets from those of the command.
func (c *UpCommand) args(file *localcluster.File, p localcluster.Process) (args []string) {
	switch p.Role {
	case localcluster.Frontend:
		args = append(args, "--keyring="+filepath.Join(c.Data, keyringFile), "--endpoint="+c.endpoint(c.Listen,
			c.Certificate != ""),
			"--console="+consoleRedirect(file.Of(localcluster.Frontend)[0].Admin, c.Certificate != ""))
		if c.Certificate != "" {
			args = append(args, "--console-certificate="+c.Certificate, "--console-certificate-key="+c.CertificateKey)
		}
		args = append(args, argsFor(&c.apiFlags)...)
	case localcluster.TLS:
		args = append(args, "--certificate="+c.Certificate, "--certificate-key="+c.CertificateKey)
	case localcluster.Balancer:
		args = append(args, "--trusted-proxies="+strings.Join(c.TrustedProxies, ","))
	case localcluster.Metadata:
		args = append(args, argsFor(&c.catalogFlags)...)
		if c.Shards > 0 || p.Zone != "local" {
			args = append(args, "--member-zones="+zonesOf(file.Of(localcluster.Metadata)))
		}
	case localcluster.Manager:
		args = append(args, "--replace-after="+c.ReplaceAfter.String())
		if p.Zone != "local" {
			args = append(args, "--zone="+p.Zone)
		}
	case localcluster.Backend:
		if c.MaxMemory != nil {
			args = append(args, fmt.Sprintf("--max-memory=%d", *c.MaxMemory))
		}
	}
	return args
}

// zonesOf returns the data centers of metadata hosts as --member-zones has them.
func zonesOf(hosts []localcluster.Process) string {
	var zones []string
	for _, p := range hosts {
		zones = append(zones, p.ID+"="+p.Zone)
	}
	return strings.Join(zones, ",")
}
