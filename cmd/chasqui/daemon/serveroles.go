package daemon

import (
	"context"
	"errors"
	"os"
	"sync/atomic"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/lifecycle"
	"chasqui/frontend"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/localcluster"
	"chasqui/node/secure"
)

// allRoles is one machine of "chasqui serve": a process with all roles.
type allRoles struct {
	*ServeCommand
	global *cli.Global
	// job, unless it is nil, runs when the machine is ready, and the machine stops when it returns.
	job func(context.Context) error
	// plan and authority are set by decide. authority is a file with certificates that clients must be told to trust,
	// or "".
	plan      *lifecycle.Plan
	authority string
	// hasImportedKeyring is set by decide. It says that the data directory has a keyring before any host has used it.
	hasImportedKeyring bool
	// process and founding are set by run. founding is nil if the host is none of the plan's founders.
	process  *process
	founding *secure.Founding
	// clientsAt is where the host listens for clients. It is "" before the frontend starts, and on a tiebreaker.
	clientsAt string
	// hasGrown is true once a machine that began alone has seen three hosts vote.
	hasGrown atomic.Bool
	// emulation is nil without --compat.
	emulation *emulation
	// declaration is set by run, and api by startFrontend.
	declaration *declaration
	api         *frontend.Server
}

// run runs the roles of the plan until the process is told to stop.
func (m *allRoles) run() error {
	p, err := openProcess(m.global, processOptions{
		role: everyRole, id: m.plan.ID, data: m.Data, spaceBytes: m.spaceBytes(), listen: m.listensAt(),
		listenFlag: "--cluster", admin: m.Admin, keys: m, address: m.ownAddress(), managers: cli.Texts(m.managers()),
	})
	if err != nil {
		return err
	}
	defer p.stop()
	m.process = p
	p.tiebreaker = m.Tiebreaker
	p.temporary = m.job != nil
	if m.plan.State.HasOnlyCopy() {
		p.clockFlags = &m.clockFlags
	}
	p.host.Log.Info("the machine is starting", "state", m.plan.State.String())
	if err := m.describeForCommands(); err != nil {
		return err
	}
	m.planDeclaration()
	whole := p.as(everyRole)
	whole.ready = func(ctx context.Context) (bool, string) {
		return m.declaration.gate(m.judge(func(r *role) (bool, string) { return r.ready(ctx) }))
	}
	whole.serves = func(ctx context.Context) (bool, string) {
		return m.judge(func(r *role) (bool, string) { return r.serving(ctx) })
	}
	whole.serve(m.ownAddress(), func(ctx context.Context) (bool, string) {
		return m.judge(func(r *role) (bool, string) { return r.health(ctx) })
	})
	starting := p.host.Tasks.Group()
	defer starting.Stop() // before the parts, which it starts
	if m.declaration != nil {
		starting.Go("create the declared queues", m.declareQueues)
	}
	starting.Go("start all roles", func(ctx context.Context) {
		err := m.start(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			p.fail(err)
		case err == nil && m.job != nil:
			p.fail(m.job(ctx))
		case err == nil:
			m.runBackups(ctx)
		}
	})
	err = p.await()
	if errors.Is(err, metadata.ErrOutdated) && m.plan.State == lifecycle.Growing && !m.hasGrown.Load() {
		return m.markOutdated(err.Error()) // the other hosts can say so only if they vote
	}
	return err
}

// describeForCommands writes the file from which commands on this machine learn where the cluster is.
func (m *allRoles) describeForCommands() error {
	p := m.process
	file := localcluster.New(m.commandsReach(), m.Slots, os.Getpid(), []localcluster.Process{{
		Role: everyRole, ID: m.plan.ID, Address: m.clientsReach(), RPC: m.ownAddress(), Admin: p.admin.Address(),
		PID: os.Getpid(),
	}})
	file.Keyring = true
	file.Secured = true
	file.Metadata = cli.Texts(m.metadataHosts())
	file.Local = cli.LocalAddress(p.rpcAddress())
	if address, known := m.fixedClientAddress(); known && !m.Tiebreaker {
		file.LocalListen = m.shortcut(address)
	}
	// A host must also start on a full disk, so that operators can free space.
	if err := file.Save(p.host.Disk); err != nil && !errors.Is(err, node.ErrDiskFull) {
		return err
	}
	return nil
}

// start starts the roles. The frontend comes late and stops first, because it needs the others.
func (m *allRoles) start(ctx context.Context) error {
	if err := m.enterCluster(ctx); err != nil {
		return err
	}
	awaitStrangers := m.watchForOutdatedCopy()
	if err := m.startReplicas(ctx); err != nil {
		return err
	}
	if !m.Tiebreaker {
		if err := awaitStrangers(ctx); err != nil {
			return err
		}
		if err := m.startEdge(ctx); err != nil {
			return err
		}
	}
	return m.tell(ctx)
}

// enterCluster does what the state of the machine requires before any role starts.
func (m *allRoles) enterCluster(ctx context.Context) (err error) {
	switch m.plan.State {
	case lifecycle.Founding:
		return m.found(ctx)
	case lifecycle.Joining:
		// The host may replace one whose disk is lost, so it must not vote before it has caught up. If it replaces none,
		// it has forgotten nothing, and that does no harm. But the managers of a new cell must vote to form their group.
		replaces := true
		if m.plan.IsManager() {
			replaces, err = m.replacesManager(ctx)
		}
		m.Rejoin = replaces
		return err
	case lifecycle.Rejoining:
		return m.checkOthersVote(ctx)
	}
	return nil
}

// startReplicas starts the roles that store data.
func (m *allRoles) startReplicas(ctx context.Context) error {
	p := m.process
	if m.plan.IsMetadataHost() {
		if err := m.startMetadata(ctx); err != nil {
			return err
		}
	}
	if m.plan.IsManager() {
		if err := m.startManager(); err != nil {
			return err
		}
	}
	backend := BackendCommand{
		ID: m.plan.ID, Advertise: m.ownAddress(), Metadata: m.metadataHosts(), Managers: m.managers(), Zone: m.Zone,
		MaxMemory: m.MaxMemory, ApplyLog: m.ApplyLog, backlogFlags: m.backlogFlags, replicaFlags: m.replicaFlags,
	}
	if _, err := backend.start(p.as(backendHost)); err != nil {
		return err
	}
	p.atStop(p.closeServer) // before these roles, so that no call finds them closed
	return nil
}

// startMetadata starts the role of a metadata host.
func (m *allRoles) startMetadata(ctx context.Context) error {
	plan := m.plan
	metadata := MetadataCommand{
		ID: plan.ID, Members: map[string]string{}, ExpectBackends: len(plan.Founders), Slots: m.Slots, Replicas: founders,
		catalogFlags: m.catalogFlags, replicaFlags: m.replicaFlags,
		beganAlone: plan.BeganAlone(), hasPeers: plan.BeganAlone() && !plan.State.HasNoPeers(),
	}
	for _, founder := range plan.Founders {
		metadata.Members[founder.ID] = m.address(founder.Name)
	}
	if m.founding != nil && !m.founding.Done() {
		metadata.invited = ctx
	}
	if err := metadata.start(m.global, m.process.as(metadataHost)); err != nil {
		return err
	}
	if plan.BeganAlone() {
		m.process.host.Tasks.Go("watch for growth", m.watchGrowth)
	}
	return nil
}

// startEdge starts the roles that serve clients.
func (m *allRoles) startEdge(ctx context.Context) error {
	p := m.process
	if m.Keyring != "" && !m.plan.State.Founds() {
		p.host.Log.Warn("--keyring is ignored, because this data directory already belongs to a cluster", "file", m.Keyring)
	}
	keyring, err := m.keyring(ctx)
	if err != nil {
		return err
	}
	edge, err := m.startFrontend(ctx, keyring)
	if err != nil {
		return err
	}
	if err := m.startBalancer(); err != nil {
		return err
	}
	p.atStop(edge.stops.stop) // before the balancer, which brings its last responses to clients
	return nil
}

// runBackups takes turns with the other machines at the scheduled backups, until ctx ends. A tiebreaker takes no turn:
// its site usually shares no file system with the data centers, and has a slow link to them.
func (m *allRoles) runBackups(ctx context.Context) {
	host := m.process.host
	switch {
	case !m.Tiebreaker:
		m.RunBackups(ctx, m.global, host, m.Data)
	case m.BackupTo != "":
		host.Log.Info("a tiebreaker leaves backups to the other machines")
	}
}
