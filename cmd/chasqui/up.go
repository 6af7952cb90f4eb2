package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/frontend/balancer"
	"chasqui/frontend/proxyheader"
	"chasqui/frontend/seal"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/localcluster"
	"chasqui/node/real/supervisor"
	"chasqui/node/rpc"
)

const (
	// logsDir is the folder of the processes' logs in the cluster's data folder.
	logsDir = "logs"
	// probePause and probeTimeout are for the health checks while a system starts.
	probePause   = 20 * time.Millisecond
	probeTimeout = time.Second
	// hintAfter is how long a system may take to start before the user is told where to look.
	hintAfter = 15 * time.Second
)

type upCommand struct {
	Data      string `help:"Folder for the data, logs and cluster.json of the cluster." default:"./data" type:"path"`
	Listen    string `help:"Address that clients use." default:"127.0.0.1:9324"`
	Admin     string `help:"Address of /livez, /readyz, /metrics and /debug/pprof/ of the first frontend; chasqui status shows the others." default:"127.0.0.1:9325"`
	Balancers int    `help:"Balancers, 1 or 2." default:"2"`
	Frontends int    `help:"Frontends." default:"2"`
	Metadata  int    `help:"Metadata hosts; 3 survive the loss of 1. Fixed when the cluster is made." default:"3"`
	Backends  int    `help:"Backend hosts; each slot is on 3 of them." default:"3"`
	Slots     int    `help:"Slots: raft groups that share the queues. After the first start, add more with chasqui cell grow." default:"8"`
	Cells     int    `help:"Cells, each with --backends backend hosts, --slots slots, and --metadata managers. Default: 1, or as before."`
	Zones     int    `help:"Data centers for the hosts of each role. Default: 1, or as before."`
	MaxMemory *int64 `help:"MiB for the messages of each backend host; see backend --help."`
	NoRestart bool   `help:"Do not restart a process that exits, for experiments."`

	PlainCluster bool `help:"Let the processes talk to one another without TLS, for experiments."`

	apiFlags         `embed:""`
	certificateFlags `embed:""`
	proxyFlags       `embed:""`
	catalogFlags     `embed:""`
	queueFlags       `embed:""`
}

// Help is shown by chasqui up --help.
func (*upCommand) Help() string {
	return `The processes run until Ctrl-C. A process that dies is restarted after a second, unless its data or settings
must be fixed first. The output then says why. If no host of a role is left, the cluster stops. Ports and process ids are
in DATA/cluster.json, logs in DATA/logs. The same --data brings the same cluster back.

Examples:

    chasqui up
    chasqui up --data /tmp/cluster --frontends 3 --backends 5
    chasqui up --zones 3
    chasqui up --certificate cert.pem --certificate-key key.pem
    chasqui status --data /tmp/cluster`
}

// Validate is called with the command line. Without it neither Validate of the embedded flags would be.
func (c *upCommand) Validate() error {
	if strings.HasSuffix(c.Listen, ":0") {
		return fmt.Errorf("--listen %s: name a port, because both balancers must have the same one", c.Listen)
	}
	return cmp.Or(c.apiFlags.Validate(), c.certificateFlags.Validate(), c.proxyFlags.Validate(), c.catalogFlags.Validate())
}

// Run runs a local cluster until it is told to stop.
func (c *upCommand) Run(g *cli.Global) error {
	signalled, release := untilSignal()
	defer release()
	return c.run(signalled, g)
}

// run runs a local cluster until ctx ends.
func (c *upCommand) run(ctx context.Context, g *cli.Global) (err error) {
	if err := c.readQueues(g); err != nil {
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
	host, err := cli.OpenHost(g, "up", c.Data)
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	folder, err := datadir.Claim(host, "cluster", "up", c.Data, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, folder.Close()) }()
	file, err := c.plan(host)
	if err != nil {
		return err
	}
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	keeper := &fileKeeper{host: host, screen: g.Stderr, giveUp: giveUp, file: file, ended: map[string]int{}}
	children, err := supervisor.New(host, keeper.config())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopAll(file, children), keeper.finish()) }()
	if err := c.startAll(g, file, children); err != nil {
		return err
	}
	if err := keeper.print(g.Stdout); err != nil {
		return err
	}
	inside := host
	if inside.Network, err = file.Network(host, host.Disk); err != nil {
		return err
	}
	if awaitSlots(ctx, inside, file) && awaitEndpoint(ctx, host, c.Listen, encrypted, trusted,
		filepath.Join(c.Data, logsDir)) {
		c.provideKey(ctx, host, g, c.Data)
		keyring, err := seal.Load(host.Disk, keyringFile)
		if err != nil {
			return err
		}
		admin := file.Of(localcluster.Frontend)[0].Admin
		local := c.localContext(endpoint, authority, admin, c.Data)
		c.applyQueues(ctx, host, g, c.Listen, encrypted, trusted, *local)
		if ctx.Err() == nil {
			if err := c.printEndpoint(host, g, c.Listen, local, shownConsole(g, host, admin, keyring, c.Auth == "on")); err !=
				nil {
				return err
			}
		}
	}
	<-ctx.Done()
	host.Log.Info("stopping the cluster")
	var code exitCode
	if errors.As(context.Cause(ctx), &code) {
		return code
	}
	return nil
}

// plan lays the cluster out and makes sure that the client's address is free.
func (c *upCommand) plan(host node.Host) (*localcluster.File, error) {
	previous, err := localcluster.Load(host.Disk)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := checkHosts(host, c.Data, previous); err != nil {
		return nil, err
	}
	shape := localcluster.Shape{
		Listen: c.Listen, Admin: c.Admin, Balancers: c.Balancers, Frontends: c.Frontends, Metadata: c.Metadata,
		Backends: c.Backends, Slots: c.Slots, Shards: c.Shards, Zones: c.Zones, Cells: c.Cells, TLS: c.Certificate != "",
	}
	file, err := localcluster.Plan(host, shape, previous, filepath.Join(c.Data, logsDir))
	if err != nil {
		return nil, cli.Misconfigured("%w", err)
	}
	if err := cli.TryListen(host, c.Listen, "--listen"); err != nil {
		return nil, err
	}
	if admin := file.Of(localcluster.Frontend)[0].Admin; admin != "" {
		if err := cli.TryListen(host, admin, "--admin"); err != nil {
			return nil, err
		}
	}
	if _, err := datadir.ProvideKeyring(host, previous, c.Data); err != nil {
		return nil, err
	}
	file.Keyring = true
	if !c.PlainCluster {
		if err := file.Secure(host); err != nil {
			return nil, err
		}
	}
	if err := host.Disk.MakeDir(logsDir); err != nil {
		return nil, fmt.Errorf("make folder for logs: %w", err)
	}
	file.SupervisorPID = os.Getpid()
	err = file.Save(host.Disk)
	if previous != nil && errors.Is(err, node.ErrDiskFull) {
		host.Log.Warn("cluster.json is out of date: the cluster starts all the same, to make room", "error", err)
		err = nil
	}
	return file, err
}

func (c *upCommand) startAll(g *cli.Global, file *localcluster.File, children *supervisor.Supervisor) error {
	executable, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program's own file: %w", err)
	}
	common := []string{"--log-level=" + g.LogLevel.String(), "--log-format=" + cmp.Or(string(g.LogFormat),
		string(node.LogText))}
	if g.Config != "" {
		common = append(common, "--config="+g.Config)
	}
	common = append(common, "--pprof=") // one address is not enough for all: each has profiles at its --admin
	for _, p := range append([]localcluster.Process(nil), file.Processes...) {
		args := slices.Concat(common, file.Args(p, c.Data))
		switch p.Role {
		case localcluster.Frontend:
			args = append(args, "--keyring="+filepath.Join(c.Data, keyringFile), "--endpoint="+c.endpoint(c.Listen,
				c.Certificate != ""),
				"--console="+consoleURL(file.Of(localcluster.Frontend)[0].Admin))
			args = append(args, argsFor(&c.apiFlags)...)
		case localcluster.TLS:
			args = append(args, "--certificate="+c.Certificate, "--certificate-key="+c.CertificateKey)
		case localcluster.Balancer:
			args = append(args, "--trusted-proxies="+strings.Join(c.TrustedProxies, ","))
		case localcluster.Metadata:
			args = append(args, argsFor(&c.catalogFlags)...)
			if c.Shards > 0 {
				args = append(args, "--member-zones="+zonesOf(file.Of(localcluster.Metadata)))
			}
		case localcluster.Manager:
			args = append(args, "--replace-after="+c.ReplaceAfter.String())
		case localcluster.Backend:
			if c.MaxMemory != nil {
				args = append(args, fmt.Sprintf("--max-memory=%d", *c.MaxMemory))
			}
		}
		child := supervisor.Child{Name: p.ID, Path: executable, Args: args, LogFile: p.Log, NoRestart: c.NoRestart}
		if !c.NoRestart { // the others go on in an experiment
			child.Final = []int{cli.ExitDamaged, cli.ExitMisconfigured}
		}
		if err := children.Start(child); err != nil {
			return err
		}
	}
	return nil
}

// stopAll stops the frontends first: the other processes still bring their last answers to clients.
func stopAll(file *localcluster.File, children *supervisor.Supervisor) error {
	var errs []error
	for _, child := range children.Statuses() {
		if file.Find(child.Name).Role == localcluster.Frontend {
			errs = append(errs, children.StopChild(child.Name))
		}
	}
	return errors.Join(append(errs, children.Stop())...)
}

// zonesOf returns the data centers of metadata hosts as --member-zones has them.
func zonesOf(hosts []localcluster.Process) string {
	var zones []string
	for _, p := range hosts {
		zones = append(zones, p.ID+"="+p.Zone)
	}
	return strings.Join(zones, ",")
}

// fileKeeper keeps cluster.json true while the processes run.
type fileKeeper struct {
	host   node.Host
	screen io.Writer               // shows why a process is not started again
	giveUp context.CancelCauseFunc // ends the cluster, with an exitCode
	mu     sync.Mutex              // guards all below, and is held while file is written
	file   *localcluster.File
	ended  map[string]int // processes of a role that are not started again
}

// config returns a supervisor's configuration that reports to the keeper.
func (k *fileKeeper) config() supervisor.Config {
	cfg := supervisor.DefaultConfig()
	cfg.Changed = k.changed
	return cfg
}

// changed notes what became of a child.
func (k *fileKeeper) changed(status supervisor.Status) {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.file.Find(status.Name)
	p.PID, p.Restarts, p.LastExit = status.PID, status.Restarts, status.LastExit
	if err := k.file.Save(k.host.Disk); err != nil {
		k.host.Log.Error("cluster.json is out of date", "error", err)
	}
	if status.Final != 0 {
		words, err := lastWords(k.host.Disk, path.Join(logsDir, path.Base(p.Log)))
		if err != nil {
			words = fmt.Sprintf("its log %s cannot be read: %v", p.Log, err)
		}
		fmt.Fprintf(k.screen, "\n%s is not started again, because that does not help:\n%s\n\n", status.Name, words)
		if k.ended[p.Role]++; k.ended[p.Role] == len(k.file.Of(p.Role)) {
			k.giveUp(exitCode(status.Final))
		}
	}
}

// finish notes that nothing runs any more.
func (k *fileKeeper) finish() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.file.SupervisorPID = 0
	return k.file.Save(k.host.Disk)
}

// print shows the processes as a table.
func (k *fileKeeper) print(w io.Writer) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	rows := [][]string{{"ROLE", "ID", "ADDRESS", "PID", "LOG"}}
	for _, p := range k.file.Processes {
		rows = append(rows, []string{p.Role, p.ID, p.Address, showPID(p.PID), p.Log})
	}
	return cli.WriteTable(w, rows)
}

// awaitSlots returns true once the metadata hosts know a leader for every slot of all cells, false if ctx ends first.
func awaitSlots(ctx context.Context, host node.Host, file *localcluster.File) bool {
	client := rpc.NewClient(host, rpc.DefaultConfig())
	defer client.Close()
	service := metadata.NewClient(host, client, metadata.At(file.Addresses(localcluster.Metadata)...))
	for {
		probeCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		topology, err := service.Topology(probeCtx)
		cancel()
		if err == nil && allServe(topology, file.CellCount()) {
			return true
		}
		if node.Wait(ctx, host.Clock, probePause) != nil {
			return false
		}
	}
}

// allServe reports whether a number of cells can take queues. A topology has no slots of a cell that is not founded.
func allServe(topology *metadata.Topology, cells int) bool {
	isNew := func(cell metadata.CellView) bool { return !cell.Founded && cell.State != catalog.CellRemoved }
	isLeaderless := func(slot metadata.SlotAssignment) bool { return slot.Leader == "" }
	return max(1, len(topology.Cells)) == cells && !slices.ContainsFunc(topology.Cells, isNew) &&
		len(topology.Slots) > 0 && !slices.ContainsFunc(topology.Slots, isLeaderless)
}

// awaitEndpoint returns true once a health check of address succeeds (balancer.Probe), false if ctx ends first. logs is
// where a user should look if it takes long.
func awaitEndpoint(ctx context.Context, host node.Host, address string, encrypted bool, trusted proxyheader.Trusted,
	logs string) bool {
	started, hinted := host.Clock.Now(), false
	for {
		probeCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		err := balancer.Probe(probeCtx, host.Network, address, encrypted, trusted)
		cancel()
		if err == nil {
			return true
		}
		if !hinted && node.Since(host.Clock, started) > hintAfter {
			hinted = true
			host.Log.Warn("the endpoint does not answer yet; the logs may say why", "logs", logs, "error", err)
		}
		if node.Wait(ctx, host.Clock, probePause) != nil {
			return false
		}
	}
}
