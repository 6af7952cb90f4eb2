package push

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/frontend/extension"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/metrics"
	"chasqui/node/wakeup"
)

const (
	// roundInterval is how often a Pusher asks which queues there are, and which frontends. While it has few of them it
	// asks each soonInterval, so that consumers hardly wait when a queue moves to another service.
	roundInterval = 2 * time.Second
	soonInterval  = 500 * time.Millisecond
	fewQueues     = 100
	// lookInterval is how often the names of hosts are looked up.
	lookInterval = time.Minute
	// roundTimeout bounds each question of a round.
	roundTimeout = 5 * time.Second
	// CloseTimeout is how long Close waits for requests in flight.
	CloseTimeout = 3 * time.Second
)

// Config says how a Pusher works.
type Config struct {
	// Region is the region in the ARNs of all queues.
	Region string
	// Targets are the addresses that messages may be pushed to.
	Targets Targets
	// Hosts are addresses of the cluster's hosts that its topology does not have, as "host:port".
	Hosts []string
	// Draining reports whether this frontend wants no more work. It may be called concurrently.
	Draining func() bool
	// Isolated, unless it is nil, reports whether this frontend serves no slot. It may be called concurrently.
	Isolated func() bool
}

// Workers are the services that a Pusher runs.
type Workers struct {
	// SinkOf returns the sink for the messages of a queue.
	SinkOf func(record *catalog.Queue) Sink
	// Fetch fetches the messages of a queue's source until ctx ends. Meanwhile the queue may have none.
	Fetch         func(ctx context.Context, queue metadata.QueueKey, through *Egress, duty *Duty)
	Subscriptions Subscriptions
}

// Catalog says which queues and hosts there are. *metadata.Client implements it.
type Catalog interface {
	ListPushed(ctx context.Context) ([]metadata.QueueKey, error)
	Topology(ctx context.Context) (*metadata.Topology, error)
}

// Records has the settings of queues. *metadata.Cache implements it.
type Records interface {
	Queue(ctx context.Context, account, name string) (*catalog.Queue, error)
	ConfirmLevel(ctx context.Context) error
}

var (
	_ Catalog = (*metadata.Client)(nil)
	_ Records = (*metadata.Cache)(nil)
)

// Pusher pushes the messages of the queues that fall to one frontend, and has those of their sources fetched.
type Pusher struct {
	host     node.Host
	config   Config
	catalog  Catalog
	records  Records
	frontend *extension.Frontend
	queues   extension.Queues
	workers  Workers
	guard    guard
	Egress
	feedMemory    *memory
	reportsExpiry atomic.Bool // see watchExpiry
	works         atomic.Bool // it knows which queues to push
	// loops has the tasks that find queues and fetch from sources, and runs those that receive messages.
	loops, runs *node.Tasks
	outcomes    metrics.By[atomic.Uint64]

	sharing  sync.Mutex // guards the two fields below
	declines metadata.Declines
	heard    map[string]heardDeclines // by frontend

	// names has the IP addresses of hosts that have names, as they were looked up last. Only follow uses it.
	names  map[string][]netip.AddrPort
	looked time.Time
	// absence is that of the other frontends. Only follow uses it.
	absence absence
}

// New returns a Pusher that works until Close.
func New(host node.Host, config Config, catalog Catalog, records Records, f *extension.Frontend,
	workers Workers) *Pusher {
	p := &Pusher{
		host: host.With("part", "push"), config: config, catalog: catalog, records: records,
		frontend: f, queues: f.Queues("chasqui, which pushes the messages"), workers: workers,
		guard: guard{targets: config.Targets}, names: map[string][]netip.AddrPort{},
		loops: host.Tasks.Group(), Egress: Egress{memory: newMemory(memoryMax), requests: host.Tasks.Group()},
		feedMemory: newMemory(feedMemoryMax), runs: host.Tasks.Group(), heard: map[string]heardDeclines{},
	}
	p.client = newClient(p.dial)
	p.loops.Go("push queues", p.follow)
	p.loops.Go("watch expiry", p.watchExpiry)
	return p
}

// Close ends the work. Requests in flight have CloseTimeout to end; the messages of others are pushed again, by another
// frontend.
func (p *Pusher) Close() {
	p.loops.Stop()
	began := p.host.Clock.Now()
	p.memory.drain(p.host.Clock, CloseTimeout)
	p.feedMemory.drain(p.host.Clock, max(0, CloseTimeout-node.Since(p.host.Clock, began)))
	p.runs.Stop()
	p.requests.Stop()
	p.client.CloseIdleConnections()
}

// Active reports whether this frontend pushes messages, and others need not do it in its place.
func (p *Pusher) Active() bool { return p.config.Targets.Any() && p.works.Load() }

// Metrics adds the number of requests to a page.
func (p *Pusher) Metrics(page *metrics.Page) { page.AddCounters("chasqui_pushes_total", &p.outcomes) }

// follow begins to push the queues that fall to this frontend, and ends that for those which fall to others, until ctx
// ends. While the metadata service does not answer, everything stays as it is.
func (p *Pusher) follow(ctx context.Context) {
	duties, queues := map[dutyKey]*Duty{}, map[dutyKey]*queue{}
	var stranded []metadata.QueueKey
	var outage node.Outage
	for {
		own, unserved, err := p.share(ctx)
		if ctx.Err() != nil {
			return
		}
		uninformed := outage.Record(p.host, err, "cannot refresh the list of push queues; using the cached list",
			"the list of push queues can be refreshed again")
		p.works.Store(err == nil) // if not, others take over that know more
		if err == nil {
			stranded = unserved
			for key, d := range duties {
				if _, stays := own[key]; !stays {
					d.stop()
					delete(duties, key)
					delete(queues, key)
				}
			}
			for key, c := range own {
				if duties[key] == nil {
					duties[key] = p.start(ctx, key, c, queues)
				}
				duties[key].setClaim(c)
			}
		}
		p.announce(duties, uninformed)
		p.showMoved(duties)
		p.showWaiting(queues, stranded)
		interval := roundInterval
		if p.config.Targets.Any() && len(queues) <= fewQueues {
			interval = soonInterval
		}
		if node.WaitAligned(ctx, p.host.Clock, interval) != nil {
			return
		}
	}
}

// start begins a duty. If it is a push, start adds its queue to queues.
func (p *Pusher) start(ctx context.Context, key dutyKey, c claim, queues map[dutyKey]*queue) *Duty {
	d := &Duty{pusher: p, key: key, claim: c}
	d.ctx, d.stop = context.WithCancel(ctx)
	client := *p.client
	client.Transport = d
	through := &Egress{client: &client, memory: p.memory, requests: p.requests}
	if key.fetches {
		p.loops.Go("fetch "+key.Name, func(context.Context) { p.workers.Fetch(d.ctx, key.QueueKey, through, d) })
		return d
	}
	q := &queue{Pusher: p, key: key.QueueKey, duty: d, through: through, memory: p.memory, ended: wakeup.New(),
		deadTurn: make(chan struct{}, 1), failed: wakeup.New()}
	if isFeed(key.Name) {
		q.memory = p.feedMemory
	}
	queues[key] = q
	p.runs.Go("push "+key.Name, func(lasting context.Context) { q.run(d.ctx, lasting) })
	return d
}

// addresses returns the addresses of all hosts of the cluster.
func (p *Pusher) addresses(ctx context.Context, t *metadata.Topology) []netip.AddrPort {
	names := append([]string{}, p.config.Hosts...)
	for i := range t.Hosts {
		names = append(names, t.Hosts[i].Address)
	}
	for i := range t.Edge {
		names = append(names, t.Edge[i].Address, t.Edge[i].Control)
		names = append(names, t.Edge[i].HeldVIPs...)
	}
	for _, vip := range t.VIPs.List {
		names = append(names, vip.Address)
	}
	now := p.host.Clock.Now()
	again := now.Sub(p.looked) >= lookInterval
	if again {
		p.looked = now
	}
	var found []netip.AddrPort
	for _, name := range names {
		if address, err := netip.ParseAddrPort(name); err == nil {
			found = append(found, address)
			continue
		}
		if name == "" || strings.HasPrefix(name, node.LocalPrefix) {
			continue
		}
		if _, known := p.names[name]; !known || again {
			if ips := p.lookUp(ctx, name); !known || len(ips) > 0 { // the name service may be away
				p.names[name] = ips
			}
		}
		found = append(found, p.names[name]...)
	}
	return found
}

// errNoted ends a connection whose address was all that mattered.
var errNoted = errors.New("the address was noted")

// lookUp returns the IP addresses that a name stands for.
func (p *Pusher) lookUp(ctx context.Context, address string) []netip.AddrPort {
	var mu sync.Mutex
	var found []netip.AddrPort
	_, err := p.host.External.Dial(ctx, address, func(to netip.AddrPort) error {
		mu.Lock()
		defer mu.Unlock()
		found = append(found, to)
		return errNoted
	})
	if !errors.Is(err, errNoted) {
		p.host.Log.Debug("cannot resolve a host name", "address", address, "error", err)
	}
	return found
}
