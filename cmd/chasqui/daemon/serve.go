package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands"
	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/localcluster"
	"chasqui/node/rpc"
	"chasqui/node/secure"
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

	Tiebreaker bool `help:"This machine is at a third place, beside two data centers. It votes and stores encrypted messages, has no keyring, serves no clients, and leads only when it must."`

	apiFlags         `embed:""`
	certificateFlags `embed:""`
	proxyFlags       `embed:""`
	catalogFlags     `embed:""`
	backlogFlags     `embed:""`
	replicaFlags     `embed:""`
	adminFlags       `embed:""`

	commands.BackupSchedule `embed:""`
}

// Help is shown by chasqui serve --help.
func (*ServeCommand) Help() string {
	return `Run it on one machine with --alone, or start the same command on three. They wait for each other, and then form a cluster.
Each has all roles: metadata, backend, frontend and balancer. The first start needs all three; later any one may be down.

Example, on one machine. To grow to three, add two hosts as below:

    chasqui serve --alone --data /var/lib/chasqui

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
	if err := cmp.Or(c.validateTiebreaker(), c.validateAlone()); err != nil {
		return err
	}
	if len(c.Hosts) != founders && !c.Alone {
		return fmt.Errorf("--hosts %s: name the first three hosts, also on those that are added later",
			strings.Join(c.Hosts, ","))
	}
	if c.Cell != "" {
		if _, _, err := parseCell(c.Cell); err != nil {
			return err
		}
	}
	if _, _, err := net.SplitHostPort(c.Cluster); err != nil {
		return fmt.Errorf("--cluster %s: %w", c.Cluster, err)
	}
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		return fmt.Errorf("--listen %s: %w", c.Listen, err)
	}
	return cmp.Or(c.apiFlags.Validate(), c.certificateFlags.Validate(), c.proxyFlags.Validate(), c.catalogFlags.Validate(),
		c.backlogFlags.Validate(), c.CheckBackups(c.Data),
		c.replicaFlags.Validate())
}

// Run runs a host until it is told to stop.
func (c *ServeCommand) Run(g *cli.Global) error {
	m := &allRoles{ServeCommand: c, global: g}
	err := m.run()
	if m.beganAlone && !m.hasPeers {
		return explainSoleDamage(err, c.Data)
	}
	return explainDamage(err, c.Data, os.Args)
}

func (m *allRoles) run() error {
	c, g := m.ServeCommand, m.global
	if err := m.identify(); err != nil {
		return err
	}
	var err error
	if m.authority, err = c.check(g, m.endpoint()); err != nil {
		return err
	}
	p, err := openProcess(g, processOptions{
		role: everyRole, id: m.id, data: c.Data, spaceBytes: c.spaceBytes(), listen: m.listensAt(), listenFlag: "--cluster",
		admin: c.Admin, keys: m, address: m.address(m.name), managers: cli.Texts(m.managers()),
	})
	if err != nil {
		return err
	}
	defer p.stop()
	m.process, p.tiebreaker = p, m.Tiebreaker
	if err := m.prepare(); err != nil {
		return err
	}
	whole := p.as(everyRole)
	whole.ready = func(ctx context.Context) (bool, string) {
		return m.judge(func(r *role) (bool, string) { return r.ready(ctx) })
	}
	whole.serves = func(ctx context.Context) (bool, string) {
		return m.judge(func(r *role) (bool, string) { return r.serving(ctx) })
	}
	whole.serve(m.address(m.name), func(ctx context.Context) (bool, string) {
		return m.judge(func(r *role) (bool, string) { return r.health(ctx) })
	})
	starting := p.host.Tasks.Group()
	defer starting.Stop() // before the parts, which it starts
	starting.Go("start all roles", func(ctx context.Context) {
		if err := m.start(ctx); err != nil && ctx.Err() == nil {
			p.fail(err)
		} else if err == nil {
			c.RunBackups(ctx, g, p.host, c.Data)
		}
	})
	return p.await()
}

// allRoles is one host of "chasqui serve".
type allRoles struct {
	*ServeCommand
	global  *cli.Global
	process *process
	token   *secure.Token // nil if none was given
	id      string        // the name that the host had at its first start
	name    string        // in the network. It differs from id only if the host was renamed while it was alone
	place   int           // among the founders, -1 if it is none of them
	// authority is a file with certificates that clients must be told to trust, "" if there is none.
	authority string

	// cell is the further cell of the host, and cellHosts are those that manage it; both are empty in the first cell.
	cell      string
	cellHosts []string

	catalog  bool             // the host is a metadata host
	founding *secure.Founding // nil if the host is no founder
	founds   bool             // the cluster, together with the others

	// beganAlone is true if the host has founded the cluster by itself, or is about to. hasPeers then says whether other
	// hosts had joined when it started.
	beganAlone, hasPeers bool
}

// address returns where the host of a name answers other hosts.
func (m *allRoles) address(name string) string {
	_, port, _ := net.SplitHostPort(m.Cluster) // Validate has looked at it
	return net.JoinHostPort(name, port)
}

func (m *allRoles) metadataHosts() []cli.Address {
	if m.beganAlone { // it knows the others by their keys
		return []cli.Address{cli.Address(m.address(m.name))}
	}
	var all []cli.Address
	for _, name := range m.Hosts {
		all = append(all, cli.Address(m.address(name)))
	}
	return all
}

// listensAt returns where the host listens for others. The name of a machine often leads to a loopback address on the
// machine itself, so a host with a name listens on all addresses.
func (m *allRoles) listensAt() string {
	if given, _, _ := net.SplitHostPort(m.Cluster); given != "" || !m.listensOnName() {
		return m.Cluster
	}
	return m.address(m.name)
}

// listensOnName reports whether the host listens only on the IP address that is its name. A host that began alone must
// outlive its address.
func (m *allRoles) listensOnName() bool {
	return isIP(m.name) && (!m.beganAlone || cli.IsLoopback(m.address(m.name)))
}

func isIP(name string) bool {
	_, err := netip.ParseAddr(name)
	return err == nil
}

// prepare makes the host take part in founding the cluster, and tells commands on this machine where it is.
func (m *allRoles) prepare() error {
	p := m.process
	if m.place < 0 && len(p.network.MetadataHosts()) == 0 {
		return cli.Misconfigured("%s is none of the first three hosts, so it must be invited: run \"chasqui host invite "+
			"%[1]s --role all\" on one of them, and give the token with --join. If it has lost its disk, first run "+
			"\"chasqui host revoke %[1]s\" there", m.id)
	}
	// An invited host may take the place of one whose disk is lost. If it does not, it has forgotten nothing, and --rejoin
	// changes nothing. Founders and managers find out which is the case, because they form groups.
	if (!m.catalog || m.place < 0) && !m.manages() && !datadir.HoldsJournal(p.host.Disk) {
		m.Rejoin = true
	}
	if m.catalog && m.place >= 0 && !m.beganAlone {
		var hosts []secure.Pin
		for _, name := range m.Hosts {
			hosts = append(hosts, secure.Pin{Peer: rpc.Peer{Role: secure.FounderRoles, ID: name}, Address: m.address(name)})
		}
		hosts[m.place].Role = m.roles()
		var secret []byte
		if m.token != nil && m.token.ID == "" {
			secret = m.token.Secret
		}
		m.founds = len(p.network.MetadataHosts()) == 1 // it knows only itself
		var err error
		if m.founding, err = p.network.Found(hosts, m.place, secret, keyringFile); err != nil {
			return err
		}
		// it takes the place of a founder whose disk is lost, with all that this one has promised
		if !m.founds && !m.founding.Done() {
			m.Rejoin = true
		}
	}
	file := localcluster.New(m.commandsReach(), m.Slots, os.Getpid(), []localcluster.Process{{
		Role: everyRole, ID: m.id, Address: m.clientsReach(), RPC: m.address(m.name), Admin: p.admin.Address(),
		PID: os.Getpid(),
	}})
	file.Keyring, file.Secured, file.Metadata = true, true, cli.Texts(m.metadataHosts())
	if m.beganAlone {
		file.Local = cli.LocalAddress(m.listensAt())
	}
	// a host must also start to make room
	if err := file.Save(p.host.Disk); err != nil && !errors.Is(err, node.ErrDiskFull) {
		return err
	}
	return nil
}

// judge reports whether all roles are well, and what each says. If some are not, only they say why.
func (m *allRoles) judge(ask func(r *role) (bool, string)) (well bool, detail string) {
	p := m.process
	roles := p.running()[1:] // the first one speaks for all, and asks here
	if len(roles) == 0 {
		if m.founds && !m.founding.Done() {
			waits := "founds the cluster, and waits for " + cmp.Or(m.founding.WaitingFor(), "the others")
			p.host.Problems.Note(health.Founding, "", waits)
			return false, waits
		}
		return false, "starts"
	}
	var details, reasons []string
	for _, r := range roles {
		able, says := ask(r)
		details = append(details, r.name+": "+says)
		if !able {
			reasons = append(reasons, r.name+": "+says)
		}
	}
	if !slices.ContainsFunc(roles, func(r *role) bool { return r.name == m.lastRole() }) {
		return false, strings.Join(append(details, "the others start"), "; ")
	}
	if len(reasons) > 0 {
		return false, strings.Join(reasons, "; ")
	}
	return true, strings.Join(details, "; ")
}

// start starts the roles once the cluster is founded. The frontend comes late and stops first, because it needs the
// others.
func (m *allRoles) start(ctx context.Context) error {
	p := m.process
	if m.founds && !m.beganAlone {
		if err := m.found(ctx); err != nil {
			return err
		}
		m.process.host.Problems.Clear(health.Founding, "")
	}
	if m.catalog {
		if err := m.startMetadata(ctx); err != nil {
			return err
		}
	}
	if m.manages() {
		if err := m.startManager(ctx); err != nil {
			return err
		}
	}
	backend := BackendCommand{
		ID: m.id, Advertise: m.address(m.name), Metadata: m.metadataHosts(), Managers: m.managers(), Zone: m.Zone,
		MaxMemory: m.MaxMemory, ApplyLog: m.ApplyLog, backlogFlags: m.backlogFlags, replicaFlags: m.replicaFlags,
	}
	if _, err := backend.start(p.as(backendHost)); err != nil {
		return err
	}
	p.atStop(p.closeServer) // before these two, so that no call finds them closed
	if m.Tiebreaker {
		return m.tell(ctx)
	}
	if m.Keyring != "" && !m.founds {
		p.host.Log.Warn("--keyring is not read, because the cluster of this data folder exists already", "file", m.Keyring)
	}
	keyring, err := m.keyring(ctx)
	if err != nil {
		return err
	}
	frontend, err := m.startFrontend(ctx, keyring)
	if err != nil {
		return err
	}
	if err := m.startBalancer(); err != nil {
		return err
	}
	p.atStop(frontend.stops.stop) // before the balancer, which brings its last answers to clients
	return m.tell(ctx)
}

// startMetadata starts the role of a metadata host.
func (m *allRoles) startMetadata(ctx context.Context) error {
	metadata := MetadataCommand{
		ID: m.id, Members: map[string]string{}, ExpectBackends: founders, Slots: m.Slots, Replicas: founders,
		catalogFlags: m.catalogFlags, replicaFlags: m.replicaFlags,
	}
	for _, name := range m.Hosts {
		metadata.Members[name] = m.address(name)
	}
	if m.beganAlone {
		m.configureAlone(&metadata)
	} else if m.founding != nil && !m.founding.Done() {
		metadata.invited = ctx
	}
	if err := metadata.start(m.global, m.process.as(metadataHost)); err != nil {
		return err
	}
	if m.Alone {
		m.process.host.Tasks.Go("watch for growth", m.watchGrowth)
	}
	return nil
}

// found takes part in founding the cluster until that is done. The first host provides the keyring for all.
func (m *allRoles) found(ctx context.Context) (err error) {
	if m.founding.MakeShared, err = m.keyringMaker(m.process.host); err != nil {
		return err
	}
	return m.founding.Run(ctx)
}

// readyPause is the time between two looks whether all roles are well.
const readyPause = 250 * time.Millisecond

// tell says how to use the cluster as soon as it works. Commands on this machine then find it by themselves.
func (m *allRoles) tell(ctx context.Context) error {
	p := m.process
	for {
		if well, _ := m.judge(func(r *role) (bool, string) { return r.health(ctx) }); well {
			break
		}
		if err := node.Wait(ctx, p.host.Clock, readyPause); err != nil {
			return err
		}
	}
	if err := m.awaitCell(ctx); err != nil {
		return err
	}
	contexts, err := m.global.OpenContexts(true)
	if err == nil {
		err = contexts.Save(cli.LocalContext, m.localContext(m.endpoint(), m.authority, p.admin.Address(), m.Data))
	}
	if err != nil {
		p.host.Log.Info("commands on this machine need --data to find the cluster", "error", err)
	}
	if m.Tiebreaker {
		_, err := fmt.Fprintln(m.global.Stdout, "chasqui is ready as a tiebreaker. Clients use the other machines")
		return err
	}
	next, where := "", " on one of the first three hosts"
	if m.founds && m.beganAlone {
		next, where = m.describeNewAlone(), ""
	}
	if m.Auth == "on" && m.founds {
		next += "Make the first access key" + where + ": " + os.Args[0] + " key create --root --data " +
			cli.Quote(m.Data) + "\n"
	}
	// the link of that command logs a user in, so it must not be in the log of a service
	if admin := p.admin.Address(); admin != "" {
		next += "Look at it in a browser: " + os.Args[0] + " console --keyring " +
			cli.Quote(filepath.Join(m.Data, keyringFile)) +
			" --admin " + admin + "\n"
	}
	_, err = fmt.Fprintf(m.global.Stdout, "chasqui is ready at %s\n%s", m.endpoint(), next)
	return err
}
