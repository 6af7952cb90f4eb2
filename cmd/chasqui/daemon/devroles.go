package daemon

import (
	"cmp"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"chasqui/cmd/chasqui/adminserver"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/launcher"
	"chasqui/frontend/encryption"
	"chasqui/frontend/proxyheader"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/localcluster"
	"chasqui/node/replication"
)

// A system of one host per role has little to store.
const (
	devSegmentBytes = 16 << 20
	devRoles        = 4 // one of them with TLS only
)

// devSystem is a system in one operating system process. Each role has a process value of its own, with its own host,
// RPC server and data folder, and they talk over loopback connections: the same wiring as in a cluster.
type devSystem struct {
	flags     *DevCommand
	global    *cli.Global
	authority string // the file with certificates that the system may show
	trusted   proxyheader.Trusted
	layout    *localcluster.File // of the data folder
	keyring   *encryption.Keyring
	admin     *adminserver.Server // shows all roles
	stopAdmin func()
	failed    chan error // receives why a role cannot go on
	roles     []*role    // each of a process of its own
	// complete is true once the declared queues exist.
	complete  atomic.Bool
	slots     func() int   // slots that the backend runs; nil before it is started
	clientsAt string       // where clients connect
	local     *cli.Context // how commands reach the system; set by Start
	host      node.Host    // has the data directory; set by Open
	backend   BackendCommand
	catalog   *metadata.Client // of the frontend
	// timeOffset is how far tests have advanced the time of the queues.
	timeOffset node.TimeOffset
}

// Open implements launcher.Roles.
func (d *devSystem) Open(host node.Host) (err error) {
	d.host = host
	if err := d.loadTimeOffset(host); err != nil {
		return err
	}
	roles := devRoles
	if d.flags.Certificate == "" {
		roles--
	}
	d.admin, d.stopAdmin, err = adminserver.Open(host, d.flags.Admin, "--admin", roles)
	return err
}

// Start implements launcher.Roles.
func (d *devSystem) Start(
	ctx context.Context, layout *localcluster.File, keyring *encryption.Keyring,
) ([]localcluster.Process, error) {
	c := d.flags
	d.layout, d.keyring = layout, keyring
	if err := d.startRoles(ctx); err != nil {
		return nil, err
	}
	d.local = c.localContext(c.endpoint(d.clientsAt, c.Certificate != ""), d.authority, d.admin.Address(), c.Data)
	return d.processes(), nil
}

// Prepare implements launcher.Roles. It also makes the first access key and the declared queues.
func (d *devSystem) Prepare(ctx context.Context, host node.Host) bool {
	c, encrypted := d.flags, d.flags.Certificate != ""
	if !d.await(ctx, host) || !launcher.AwaitEndpoint(ctx, host, d.clientsAt, encrypted, d.trusted, "above") {
		return false
	}
	c.provideKey(ctx, host, d.global, c.Data)
	start := c.newStart(d.catalog)
	c.applyQueues(ctx, host, d.global, d.clientsAt, encrypted, d.trusted, *d.local, start)
	if at := slices.IndexFunc(d.roles, func(r *role) bool { return r.role == localcluster.Frontend }); at >= 0 {
		frontend, attempt := d.roles[at].host, applyAt(host, d.clientsAt, encrypted, d.trusted, *d.local, start)
		frontend.Tasks.Go("report skipped declarations", func(ctx context.Context) {
			reportSkipped(ctx, frontend, d.global, start, attempt, asProblems(frontend))
		})
	}
	d.awaitReported(ctx, host)
	d.complete.Store(true)
	return ctx.Err() == nil
}

// Announce implements launcher.Roles.
func (d *devSystem) Announce(host node.Host) error {
	c := d.flags
	console := c.shownConsole(d.global, host, d.admin.Address(), d.admin.HasTLS(), d.keyring)
	forPeople := *d.global
	if c.JSON {
		forPeople.Stdout = io.Discard
	}
	err := c.printEndpoint(host, &forPeople, d.clientsAt, d.local, console) // which also writes the context
	if err == nil && c.JSON {
		err = printEndpointJSON(d.global, d.local)
	}
	if err != nil {
		return err
	}
	if c.ready != nil {
		c.ready(d.local)
	}
	return nil
}

// Failed implements launcher.Roles.
func (d *devSystem) Failed() <-chan error { return d.failed }

// startRoles starts the roles in the order in which they need each other.
func (d *devSystem) startRoles(ctx context.Context) error {
	c := d.flags
	defaults := replication.DefaultConfig()
	replicas := replicaFlags{
		Heartbeat: defaults.HeartbeatTimeout, SegmentBytes: devSegmentBytes,
		SnapshotEntries: defaults.SnapshotEntries, TrailingBytes: defaults.TrailingBytes, lossFlags: c.lossFlags,
	}
	catalog, err := d.open(processOptions{
		role: localcluster.Metadata, id: "metadata-1", data: filepath.Join(c.Data, "metadata-1"),
		spaceBytes: replicas.spaceBytes(),
	})
	if err != nil {
		return err
	}
	metadata := MetadataCommand{
		ID: "metadata-1", Members: map[string]string{"metadata-1": catalog.rpcAddress()},
		ExpectBackends: 1, Slots: c.Slots, Replicas: 1, catalogFlags: c.catalogFlags, replicaFlags: replicas,
	}
	if err := metadata.start(d.global, catalog); err != nil {
		return err
	}
	// With its leader elected the catalog registers the backend at the first heartbeat, not at the second.
	if !d.await(ctx, catalog.host) {
		return ctx.Err()
	}
	store, err := d.open(processOptions{
		role: localcluster.Backend, id: "backend-1", data: filepath.Join(c.Data, "backend-1"),
		spaceBytes: replicas.spaceBytes(),
	})
	if err != nil {
		return err
	}
	addresses := []cli.Address{cli.Address(catalog.rpcAddress())}
	d.backend = BackendCommand{ID: "backend-1", Metadata: addresses, Zone: "local", replicaFlags: replicas}
	d.slots, err = d.backend.start(store)
	if err != nil {
		return err
	}
	options := processOptions{role: localcluster.Frontend, id: "frontend-1"}
	if c.Certificate == "" {
		options.sharers = devRoles / 2 // it has the files of the TLS proxy too: each client takes one
	}
	edge, err := d.open(options)
	if err != nil {
		return err
	}
	frontend := FrontendCommand{
		ID: "frontend-1", Listen: []string{c.Listen}, Metadata: addresses, RequestTimeout: 5 * time.Second,
		apiFlags: c.apiFlags, proxyFlags: c.proxyFlags, Endpoint: c.endpoint(c.Listen, c.Certificate != ""), exam: c.Exam,
		complete: &d.complete, installControl: d.installControl, Keyring: filepath.Join(c.Data, keyringFile),
	}
	if c.Certificate != "" {
		frontend.Listen = []string{localcluster.Socket(c.Data, "frontend-1")}
		frontend.shareCertificate(c.certificateFlags)
	}
	if d.clientsAt, err = frontend.start(d.global, edge, d.keyring); err != nil || c.Certificate == "" {
		return err
	}
	outside, err := d.open(processOptions{role: localcluster.TLS, id: "tls-1"})
	if err != nil {
		return err
	}
	proxy := TLSCommand{ID: "tls-1", Listen: []string{c.Listen}, Frontend: frontend.Listen[0],
		certificateFlags: c.certificateFlags, proxyFlags: c.proxyFlags}
	_, d.clientsAt, err = proxy.start(d.global, outside)
	return err
}

// open opens a process for one role.
func (d *devSystem) open(o processOptions) (*role, error) {
	o.listen, o.listenFlag, o.sharers = d.layout.Find(o.id).RPC, "--listen", cmp.Or(o.sharers, devRoles)
	key, pins := localcluster.KeyFiles(o.id, d.flags.Data)
	o.keys = &cli.KeyFlags{HostKey: key, Pins: pins}
	o.sharedAdmin = d.admin
	o.timeOffset = &d.timeOffset
	flags := *d.global
	if len(d.roles) > 0 {
		flags.Pprof = "" // the first role's profiles cover all roles
	}
	p, err := openProcess(&flags, o)
	if err != nil {
		return nil, err
	}
	p.failed = d.failed
	r := p.as(o.role)
	d.roles = append(d.roles, r)
	return r, nil
}

// await returns true once every role started so far is well and, with a backend, every slot has a leader; false if ctx
// ends first.
func (d *devSystem) await(ctx context.Context, host node.Host) bool {
	return launcher.Await(ctx, host, func() bool {
		for _, p := range d.roles {
			if healthy, _ := p.health(ctx); !healthy {
				return false
			}
		}
		return d.slots == nil || d.slots() >= d.flags.Slots // it may have got more
	})
}

// reportWaitMax bounds awaitReported. The slots of other cells may have no leader for long.
const reportWaitMax = 4 * metadata.HeartbeatInterval

// awaitReported waits until the metadata host knows the leaders of the slots, which it learns from the next heartbeat.
// Until then, "chasqui status" would report that all queues are unavailable.
func (d *devSystem) awaitReported(ctx context.Context, host node.Host) {
	ctx, cancel := context.WithTimeout(ctx, reportWaitMax)
	defer cancel()
	isLeaderless := func(slot metadata.SlotAssignment) bool { return slot.Leader == "" }
	launcher.Await(ctx, host, func() bool {
		topology, err := d.catalog.Topology(ctx)
		return err == nil && !slices.ContainsFunc(topology.Slots, isLeaderless)
	})
}

// processes describes the roles for cluster.json.
func (d *devSystem) processes() []localcluster.Process {
	var processes []localcluster.Process
	for _, p := range d.roles {
		address := p.rpcAddress()
		if p.role == localcluster.Frontend || p.role == localcluster.TLS {
			address = d.clientsAt
		}
		processes = append(processes, localcluster.Process{Role: p.role, ID: p.host.Name, Address: address,
			RPC: p.rpcAddress(), Admin: d.admin.Address(), PID: os.Getpid()})
	}
	return processes
}

// Stop implements launcher.Roles. It stops the last started role first. The frontend comes before all others: the TLS
// proxy still brings its last answers to clients.
func (d *devSystem) Stop() {
	for _, p := range d.roles {
		if p.role == localcluster.Frontend {
			p.process.stop()
		}
	}
	for _, started := range slices.Backward(d.roles) {
		started.process.stop()
	}
	d.stopAdmin()
}
