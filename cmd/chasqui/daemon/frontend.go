package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/cmd/chasqui/hostsetup"
	"chasqui/cmd/chasqui/keyservices"
	"chasqui/frontend"
	"chasqui/frontend/bulkhead"
	"chasqui/frontend/encryption"
	"chasqui/frontend/identities"
	"chasqui/frontend/keyuses"
	"chasqui/frontend/rates"
	"chasqui/frontend/services"
	"chasqui/frontend/services/exam"
	"chasqui/frontend/services/push"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/drain"
)

// shutdownTimeout bounds the wait for requests under way when a frontend stops.
const shutdownTimeout = 3 * time.Second

// FrontendCommand is "chasqui frontend".
type FrontendCommand struct {
	ID             string        `help:"Name of this host, unique in the cluster. It never changes." required:"" placeholder:"frontend-1"`
	Listen         []string      `help:"Addresses of the HTTP server. One may be a Unix socket for chasqui tls or a balancer on this host." default:"127.0.0.1:9340" placeholder:"HOST:PORT,unix:FILE"`
	Advertise      cli.Address   `help:"Address at which balancers reach this frontend, or its chasqui tls, if it is not the first of --listen." placeholder:"HOST:PORT"`
	Control        string        `help:"Address for host status." default:"127.0.0.1:0"`
	Zone           string        `help:"Data center of this host." placeholder:"ZONE"`
	Metadata       []cli.Address `help:"RPC addresses of the metadata hosts. Default: the addresses that are pinned with their keys." placeholder:"HOST:PORT"`
	Keyring        string        `help:"File with the keys that decrypt messages and secrets; see chasqui keyring --help." placeholder:"FILE" type:"path"`
	RequestTimeout time.Duration `help:"Time limit for a request; a long poll adds its wait time." default:"5s"`
	DrainWait      time.Duration `help:"How long to fail health checks before stopping, so that balancers notice." default:"0s"`
	Endpoint       string        `help:"Client URL that the web console shows. Default: --public-url or the first address of --listen." placeholder:"URL"`
	Console        string        `help:"Address of the web console, for browsers that open the client URL. Default: the console at --admin." placeholder:"URL"`

	ConsoleCertificate    string `help:"PEM file with a certificate for the web console. Browsers on other machines must then use https." type:"path" placeholder:"FILE"`
	ConsoleCertificateKey string `help:"PEM file with the private key of that certificate." type:"path" placeholder:"FILE"`

	apiFlags     `embed:""`
	proxyFlags   `embed:""`
	cli.KeyFlags `embed:""`
	adminFlags   `embed:""`

	exam *exam.Exam // of "chasqui exam", nil otherwise
	// complete makes it answer as LocalStack and ElasticMQ do, for "chasqui dev". It is true once the declared queues
	// exist.
	complete *atomic.Bool
	// installControl adds the requests by which tests control "chasqui dev". It is nil otherwise.
	installControl func(*frontend.Server, *metadata.Client, *partitions.Client)
	// emulation makes it replace ElasticMQ, for "chasqui serve --compat". It is nil otherwise.
	emulation *emulation
	// holdClients, unless it is nil, returns when the connections of clients may be accepted.
	holdClients func(context.Context)
	api         *frontend.Server // set by start
	// proxyHasCertificate says that a TLS proxy beside the frontend uses the certificate of the console too.
	proxyHasCertificate bool
	// consoleTransport is set by start.
	consoleTransport hostsetup.Transport
}

// Help is shown by chasqui frontend --help.
func (*FrontendCommand) Help() string {
	return `A frontend is stateless; run as many as the load needs. Balancers with --metadata discover it automatically.

Balancers pass it the addresses of its clients. List the balancers in --trusted-proxies, unless they use a Unix socket.

If a push to an HTTP server gets no response, frontends probe the server with 10 KB of empty lines, which it may log
as a bad request. If no frontend reaches the server, the push counts as failed.

Example, with balancers at 10.0.0.1 and 10.0.0.2:

    chasqui frontend --id frontend-1 --listen 10.0.0.3:9340 --trusted-proxies 10.0.0.1,10.0.0.2 --keyring /etc/chasqui/keyring \
        --metadata 10.0.0.5:9351,10.0.0.6:9351,10.0.0.7:9351 \
        --pins /etc/chasqui/pins --host-key /var/lib/chasqui/host-key`
}

// Validate is called with the command line. Without it neither Validate of the embedded flags would be.
func (c *FrontendCommand) Validate() error {
	if (c.ConsoleCertificate == "") != (c.ConsoleCertificateKey == "") {
		return errors.New("--console-certificate and --console-certificate-key must be used together")
	}
	return cmp.Or(c.apiFlags.Validate(), c.proxyFlags.Validate())
}

// Run runs a frontend until it is told to stop.
func (c *FrontendCommand) Run(g *cli.Global) error {
	for _, address := range c.Listen {
		if err := c.chooseAuth(address, "on"); err != nil {
			return err
		}
	}
	p, err := openProcess(g, processOptions{role: "frontend", id: c.ID, listen: c.Control, listenFlag: "--control",
		admin: c.Admin, keys: &c.KeyFlags})
	if err != nil {
		return err
	}
	defer p.stop()
	var keyring *encryption.Keyring
	if c.Keyring != "" {
		if keyring, err = accounts.LoadKeyring(g, c.Keyring); err != nil {
			return err
		}
	}
	if _, err := c.start(g, p.as(frontendHost), keyring); err != nil {
		return err
	}
	return p.await()
}

// start puts a frontend together and returns the first address of its HTTP server. Without a keyring it knows no access
// keys, and does not seal messages.
func (c *FrontendCommand) start(g *cli.Global, p *role, keyring *encryption.Keyring) (address string, err error) {
	p.drainWait.Store(int64(c.DrainWait))
	cfg := frontend.DefaultConfig()
	c.configure(&cfg)
	cfg.MaxHeldBytes = heldBytes(p.host.MemoryMax, cfg.MaxHeldBytes)
	c.emulation.configure(&cfg)
	cfg.RequestTimeout = c.RequestTimeout
	if cfg.TrustedProxies, err = c.trusted(); err != nil {
		return "", err
	}
	hosts := p.metadataHosts(c.Metadata)
	if hosts == nil {
		return "", errNoMetadata
	}
	client := metadata.NewClient(p.host, p.client, hosts)
	cache, err := metadata.NewCache(p.host, client, metadata.DefaultCacheConfig())
	if err != nil {
		return "", fmt.Errorf("metadata cache: %w", err)
	}
	p.atStop(cache.Close)
	var known *identities.Set
	var limits *rates.Rates // nil if the frontend knows no accounts
	if keyring != nil {
		known = identities.New(p.host, client, keyring)
		p.atStop(known.Close)
		limits = rates.New(p.host.Clock, known)
		encryption.Serve(p.server, p.host.Random, keyring)
		encryption.ServeNeeded(p.server, client, keyring)
		p.atStop(accounts.WatchKeyring(g, p.host, p.server, client, keyring, c.Keyring))
	}
	encryption.ServeBackups(p.server, keyring, known.WrongKeyring)
	if err := cfg.Validate(); err != nil {
		return "", cli.Misconfigured("%w", err)
	}
	backends := backend.NewClient(p.host, p.client, cache)
	backends.PreferZone(c.Zone, cache)
	slots := bulkhead.NewSlots(p.host, backends, cache)
	server, err := frontend.NewServer(p.host, cfg, client, cache, slots)
	if err != nil {
		return "", err
	}
	c.api = server
	slots.SetCapacityFunc(server.FreeCapacity)
	keyServices, err := keyservices.Open(g, p.host.Network, c.Kms, c.KmsToken)
	if err != nil {
		return "", err
	}
	keys := encryption.NewDataKeys(p.host, client, keyring, keyServices)
	p.atStop(keys.Close)
	keys.Serve(p.server)
	server.EnableEncryption(keys)
	if keyring == nil {
		p.run("sealed-messages", func() error { return refuseSealed(p.host, client) })
	}
	server.SetRateLimits(limits)
	if c.Auth == "on" {
		if known == nil {
			return "", cli.Misconfigured("--auth on needs the --keyring that decrypts the secrets of access keys " +
				"(see chasqui keyring --help). To accept any key, use --auth off")
		}
		server.EnableAuth(known)
		uses := keyuses.New(p.host, client, known)
		p.atStop(uses.Close)
		server.RecordKeyUses(uses)
	}
	issuers, err := c.issuerFlags.open(g, p.host)
	if err != nil {
		return "", err
	}
	if issuers != nil && c.Auth != "on" {
		return "", cli.Misconfigured("--issuer needs --auth on: without authentication, tokens are not used")
	}
	p.admin.AllowHosts(cfg.OwnHosts())
	if err := c.enableConsoleTLS(g, p); err != nil {
		return "", err
	}
	ofServices := c.servicesConfig()
	ofServices.STS.Roles, ofServices.STS.Issuers, ofServices.Exam = known, issuers, c.exam
	ofServices.ConsoleURL = cmp.Or(c.Console, consoleRedirect(p.admin.Address(), p.admin.HasTLS()))
	if known != nil {
		ofServices.Caps = known
	}
	installed := services.Install(server.ForServices(), ofServices, client)
	installed.Operator.Serve(p.server)
	if c.complete != nil || c.emulation != nil {
		queues := partitions.NewClient(p.host, cache, backends)
		p.atStop(queues.Close)
		c.serveLikeEmulators(p, server, client, queues)
		if c.installControl != nil {
			c.installControl(server, client, queues)
		}
	}
	if err := sendTraces(p, server); err != nil {
		return "", err
	}
	p.atStop(func() { c.shutdown(p, server) })
	pusher, err := c.startPush(p, client, cache, server, installed, hosts)
	if err != nil {
		return "", err
	}
	for _, at := range c.Listen {
		listener, err := cli.Listen(p.host, at, "--listen")
		if err != nil {
			return "", err
		}
		if !strings.HasPrefix(at, node.LocalPrefix) {
			at = listener.Addr().String() // with the port, if the system has chosen it
		}
		address = cmp.Or(address, at)
		p.watchEntrance(at)
		p.run("frontend-server", func() error {
			if c.holdClients != nil && !strings.HasPrefix(at, node.LocalPrefix) { // the balancer's check must not wait
				c.holdClients(p.host.Tasks.Context())
			}
			return server.Serve(listener)
		})
	}
	c.Endpoint = cmp.Or(c.Endpoint, c.endpoint(address, false))
	logouts := metadata.NewLogoutStore(p.host, p.client, hosts)
	if err := c.serveConsole(g, p, server, client, cache, backends, keyring, known, logouts, installed); err != nil {
		return "", err
	}
	p.setup.frontend.Store(c.describeSetup(keyring != nil))
	p.ready = func(ctx context.Context) (bool, string) {
		if c.complete != nil && !c.complete.Load() {
			return false, "creating the first access key and the declared queues"
		}
		return server.Ready(ctx)
	}
	reach := server.MonitorReach(
		func(ctx context.Context) bool { return backends.ReachesLeader(ctx, cache.Slots()) },
		func(ctx context.Context) bool { return backends.ReachesLeaderless(ctx, cache.LeaderlessSlots()) })
	p.serves = func(context.Context) (bool, string) { return reach.Serving() }
	p.drain = func(draining bool) drain.State {
		server.Drain(draining)
		return drain.State{Connections: server.Connections()}
	}
	p.shows(server.Metrics, installed.Metrics, slots.Metrics, cache.Metrics)
	p.serve(address, func(ctx context.Context) (bool, string) {
		const leaderWait = 500 * time.Millisecond // chasqui status must get the answer before its own timeout
		brief, cancel := context.WithTimeout(ctx, leaderWait)
		defer cancel()
		if cache.ConfirmLevel(brief) != nil {
			return false, "waiting for the catalog's leader"
		}
		if err := cache.Refresh(ctx); err != nil {
			return false, err.Error()
		}
		return true, "knows " + cli.Count(len(cache.Slots()), "slot")
	})
	readVitals := vitalsOf(nil)
	p.followLevel(cache.Level)
	announcer := metadata.NewAnnouncer(p.host, p.client, hosts, func() metadata.EdgeInfo {
		vitals := readVitals()
		vitals.BootID = p.host.BootID
		problems := p.host.Problems.Problems()
		return metadata.EdgeInfo{
			Role: metadata.RoleFrontend, ID: p.host.Name, Address: c.advertised(address), Control: p.control, Zone: c.Zone,
			Connections: server.Connections(), Draining: server.Draining(), Pushes: pusher.Active(), PID: os.Getpid(),
			StartedMs: p.started.UnixMilli(), Problems: problems, Demands: limits.Demands(), Vitals: vitals,
			Served: server.Served(), Logouts: logouts.Known.Latest(), Declines: pusher.Declines(),
		}
	}, func(answer *metadata.EdgeResponse) {
		pusher.TakeDecliners(answer.Decliners)
		if answer.FromLeader {
			limits.Take(answer)
			p.gap.Store(&reportedGap{answer.Gap, p.host.Clock.Now()})
			logouts.TakeLatest(answer.Logouts)
		}
	}, p.fail)
	p.atStop(announcer.Close)
	// first, because the parts above may wait for answers of slots without a leader
	p.atStop(func() { server.Drain(true) })
	p.host.Log.Info("frontend is serving", "address", address)
	return address, nil
}

// startPush has the frontend give the messages of topics to their queues, and push messages to HTTP servers, if the
// operator allows some addresses.
func (c *FrontendCommand) startPush(
	p *role, client *metadata.Client, cache *metadata.Cache, server *frontend.Server, installed *services.Set,
	hosts metadata.Hosts,
) (*push.Pusher, error) {
	targets, err := push.ParseTargets(c.PushAllow)
	if err != nil {
		return nil, err
	}
	cfg := push.Config{Region: c.Region, Targets: targets, Hosts: append([]string{p.admin.Address()}, hosts()...),
		Draining: server.Draining, Isolated: server.Isolated}
	pusher := installed.StartWorkers(p.host, cfg, client, cache)
	p.atStop(pusher.Close)
	p.shows(pusher.Metrics)
	return pusher, nil
}

// sealedInterval is how often a frontend without a keyring looks for data keys.
const sealedInterval = time.Minute

// refuseSealed returns an error as soon as other frontends seal messages, because a frontend without a keyring could
// not open them.
func refuseSealed(host node.Host, client *metadata.Client) error {
	ctx := host.Tasks.Context()
	for {
		// Without an answer this frontend cannot serve anyway, or goes on with what it knows.
		if keys, _, err := client.AllDataKeys(ctx, "", ""); err == nil && len(keys) > 0 {
			return cli.Misconfigured("the messages of this cluster are encrypted: give the same --keyring as on " +
				"the other frontends")
		}
		if node.Wait(ctx, host.Clock, sealedInterval) != nil {
			return nil
		}
	}
}

// advertised returns the address that balancers use, or "" if it is not known. The frontend listens on address.
func (c *FrontendCommand) advertised(address string) string {
	if c.Advertise != "" {
		return string(c.Advertise)
	}
	if strings.HasPrefix(address, node.LocalPrefix) {
		return "" // balancers on other hosts cannot use it
	}
	if at, err := netip.ParseAddrPort(address); err == nil && at.Addr().IsUnspecified() {
		return "" // it listens on all addresses, and cannot tell which of them others reach
	}
	return address
}

// shutdown lets balancers and requests under way have their time, then ends the rest.
func (c *FrontendCommand) shutdown(p *role, server *frontend.Server) {
	if c.DrainWait > 0 {
		if err := node.Wait(context.Background(), p.host.Clock, c.DrainWait); err != nil {
			p.host.Log.Warn("waiting for balancers to notice", "error", err)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		p.host.Log.Warn("requests in progress were aborted", "error", err)
	}
	server.Close()
}
