package workload

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/ledger"
)

// phase is what the threads of a run are about.
type phase int

const (
	producing phase = iota // everybody works
	draining               // consumers empty the queues
	over                   // every thread ends after its present operation
)

// Options say where a plan is carried out.
type Options struct {
	// Env returns the client host of a number from 0 to Hosts-1. It is called by Start, once for each thread.
	Env func(clientHost int) Env
	// Hosts is the number of client hosts that the threads are spread over, at least 1.
	Hosts int
	// Endpoint is the name of the cluster's endpoint, looked up by Env and used as Host of the requests.
	Endpoint string
	// Console returns the console of the plan's i-th administrator. It may be nil if the plan has none.
	Console func(administrator int) Console
	// Mover is the console with MoveFiles, also for webhooks. It may be nil unless Network.NeedsMover.
	Mover Console
	// Application starts a server that has serve called for each connection, and returns its address. It may be nil
	// unless Plan.NeedsApplication.
	Application func(serve func(net.Conn)) (address string, err error)
	// Outside returns the host of that server. It may be nil if Application is.
	Outside func() Env
	// Key returns the access key that signs all requests, or nil if there is none yet: the threads wait for it. If Key is
	// nil, requests only have the form of signed ones.
	Key func() *Key
	// Addresses are the IP addresses of the client hosts. If there are any, each queue has a policy that refuses requests
	// from elsewhere.
	Addresses []string
	// ARNs is how the ARNs of queues begin; empty is for the account that callers have whose access key does not tell.
	ARNs string
	// Lacks says what the clients must do without.
	Lacks Lacks
	// Leave has a request that did not succeed tried again on a new connection, which may lead to another host.
	Leave bool
	// ClockLeaps says that the clock of a frontend may be far off. That frontend refuses what signs the time.
	ClockLeaps bool
	// ClocksAgree says that no clock is ever wrong.
	ClocksAgree bool
	// Logs says that the cluster can have logs and FIFO topics. Only episodes ask.
	Logs bool
	// WithRelease says that hosts may run an earlier release, which stops delivering without a dead-letter queue.
	WithRelease bool
	// Splits says that the service may split partitions at any time.
	Splits bool
	// Calm reports whether no fault has happened so far. If it is nil, episodes assume that one has.
	Calm func() bool
	// Disturbed reports whether anything has failed between two times. If it is nil, the ledger assumes so.
	Disturbed func(from, to time.Duration) bool
	// Plan is what is to be done. It must not be changed while the run goes on.
	Plan Plan
	// Recorder takes down the history.
	Recorder Recorder
}

// Lacks is what a small service cannot do.
type Lacks struct {
	// Batches are requests about several messages. Each gets one of its own then.
	Batches bool
	// Attributes of messages are neither sent nor asked for. It is not known then how often a message was received, and
	// when it was sent.
	Attributes bool
	// Wide characters are those above U+FFFF. Producers leave them out.
	Wide bool
}

// Run is a plan being carried out. Its methods may be called at any time, by the threads' own scheduler too: they do
// not block.
type Run struct {
	options  Options
	recorder Recorder
	network  *Network
	address  string             // of the application
	sources  map[string]*source // by queue
	senders  []*sender

	mu        sync.Mutex // guards the fields below; nothing blocks while it is held
	now       phase
	done      bool // drained, once and for all
	batches   int
	producers int // producers that have not ended
	movers    int // movers and episodes that have not ended
	threads   int // threads that have not ended
	// creating counts, by queue, the threads that have not yet heard that it is there; kept says that queues are not
	// deleted any more by administrators.
	creating map[string]int
	kept     bool
	// urls has the URL of each queue that a thread has created.
	urls map[string]string
	graph
	// certificates has those of topics by their paths, and unverified the envelopes that wait for one.
	certificates map[string]*x509.Certificate
	unverified   []envelope
	queues       map[string]*emptiness // of the history
	counts       map[Count]int         // with Number 0
	byAction     map[string]Requests
	total        Stats
	violations   []string
	troubles     troubles
	started      int // threads so far
	// restored says that the network goes on after the run, from a backup or across a sleep. arrived says that it has
	// drained once more.
	restored, arrived bool
	// endsOnArrival says that the consumers then end, and slept that the clocks may have leapt.
	endsOnArrival, slept bool
	// triedAt is when the queue of Network.Trial was gone for good, or 0. retired says that its key is gone too.
	triedAt time.Duration
	retired bool
	// unrecordedMessages is the most messages that requests outside the history can have stored.
	unrecordedMessages int
	// delayedAt is when the message of LongDelay was acknowledged, or 0.
	delayedAt time.Duration
	gone      goneServer
	// calmAt is when SendCalmly was first called, or 0.
	calmAt time.Duration
	// passive says that the cluster is a copy, which must not push or fetch.
	passive bool
	// outage says that consumers of the network and sources are down.
	outage bool
	// subscribersFail says that the HTTP servers take no messages.
	subscribersFail bool
}

// violationsMax bounds the violations that are kept; a service that violates often is judged by the first ones.
const violationsMax = 100

// Start begins to carry out a plan. An error means that the options or the plan cannot be so, and nothing was started.
func Start(options Options) (*Run, error) {
	if options.Hosts < 1 {
		return nil, fmt.Errorf("%d client hosts, must be at least 1", options.Hosts)
	}
	if err := options.Plan.Validate(); err != nil {
		return nil, fmt.Errorf("plan: %w", err)
	}
	if len(options.Plan.Administrators) > 0 && options.Console == nil ||
		options.Plan.Network.NeedsMover() && options.Mover == nil {
		return nil, errors.New("the plan has administrators, and there are no consoles for them")
	}
	r := &Run{options: options, recorder: options.Recorder, network: options.Plan.Whole(),
		queues: make(map[string]*emptiness), counts: make(map[Count]int), byAction: make(map[string]Requests),
		creating: make(map[string]int), sources: make(map[string]*source)}
	r.urls = map[string]string{}
	r.certificates = map[string]*x509.Certificate{}
	r.options.ARNs, r.graph = cmp.Or(r.options.ARNs, arn("")), newGraph(r.network, options.Disturbed)
	plan := &r.options.Plan
	for i := range plan.Queues {
		r.queues[plan.Queues[i].Name] = newEmptiness()
	}
	if err := r.startApplication(); err != nil {
		return nil, err
	}
	for _, queue := range plan.users() {
		r.creating[queue]++
	}
	r.producers, r.movers = len(plan.Producers), len(plan.Movers)
	start := func(name, queue string, loop func(t *thread)) { r.start(name, plan.queue(queue), loop) }
	for i := range plan.Producers {
		p := producer{Producer: &plan.Producers[i]}
		start(ProducerName(i), p.Queue, func(t *thread) {
			defer r.ended(&r.producers)
			p.run(t)
		})
	}
	for i := range plan.Consumers {
		c := consumer{Consumer: &plan.Consumers[i]}
		start(fmt.Sprintf("consumer-%d", i), c.Queue, func(t *thread) {
			t.drains = true
			c.run(t)
		})
	}
	for i := range plan.Keepers {
		k := keeper{Keeper: &plan.Keepers[i], number: i, late: make(map[int]bool)}
		k.alone = plan.hasOneKeeper(k.Queue)
		if k.Limits || k.Pause > 0 {
			r.begins(&r.producers) // it sends messages, or keeps consumers from them
		}
		start(fmt.Sprintf("keeper-%d", i), k.Queue, func(t *thread) {
			if k.Limits || k.Pause > 0 {
				defer r.ended(&r.producers)
			}
			k.run(t)
		})
	}
	for i := range plan.Movers {
		m := mover{Mover: &plan.Movers[i]}
		start(fmt.Sprintf("mover-%d", i), m.Queue, func(t *thread) {
			defer r.ended(&r.movers)
			t.drains = true
			m.run(t)
		})
	}
	for i := range plan.Administrators {
		a := administrator{Administrator: &plan.Administrators[i], console: options.Console(i)}
		start(fmt.Sprintf("administrator-%d", i), a.Queue, func(t *thread) {
			t.drains = true
			a.run(t)
		})
	}
	r.startNetwork()
	r.startEpisodes()
	return r, nil
}

// startApplication starts the server that the service calls, with the sources.
func (r *Run) startApplication() (err error) {
	plan := &r.options.Plan
	if !plan.NeedsApplication() {
		return nil
	}
	if r.options.Application == nil {
		return errors.New("the plan has pushed queues or sources, and there is no application")
	}
	a := &application{run: r, random: r.options.Env(0).Random("workload/application"),
		keysAway: map[string]time.Duration{}}
	if r.address, err = r.options.Application(a.serve); err != nil {
		return fmt.Errorf("start the application: %w", err)
	}
	for i := range plan.Producers {
		if p := &plan.Producers[i]; p.Source != nil {
			s := r.newSource(p.Source, p.Queue)
			if r.sources[p.Queue] = s; p.Source.MaxReceives > 0 {
				dead := plan.queue(p.Queue).DeadLetter
				s.dead = r.newSource(p.Source, dead)
				s.dead.origin, r.sources[dead] = arn(p.Queue), s.dead
			}
		}
	}
	for _, e := range r.edges {
		if e.Source != nil {
			r.sources[e.To] = r.newSource(e.Source, e.To)
		}
	}
	return nil
}

// ProducerName is what histories call the plan's i-th producer.
func ProducerName(i int) string { return fmt.Sprintf("producer-%d", i) }

// startSpread is the mean time after which threads begin, so that they do not all begin at once.
const startSpread = 200 * time.Millisecond

// keyPause is the time between two looks whether there is an access key.
const keyPause = 50 * time.Millisecond

// start starts one thread.
func (r *Run) start(name string, queue *Queue, loop func(t *thread)) {
	r.newThread(name, queue).start(startSpread, loop)
}

// newThread returns a thread on the next client host.
func (r *Run) newThread(name string, queue *Queue) *thread {
	env := r.options.Env(r.started % r.options.Hosts)
	r.started++
	random := env.Random("workload/" + name)
	t := &thread{run: r, env: env, random: random, name: name, queue: queue,
		client: newClient(env, random, r.options.Endpoint)}
	t.mortal = queue.Exempt || r.options.Plan.administered(queue.Name)
	t.client.tried, t.client.leaves = r.tried, r.options.Leave
	return t
}

// start runs loop after a random time with the mean spread, and once there is an access key.
func (t *thread) start(spread time.Duration, loop func(t *thread)) {
	r, env := t.run, t.env
	r.begins(&r.threads)
	env.Go(t.name, func() {
		defer r.ended(&r.threads)
		defer t.client.close()
		env.Sleep(t.jitter(spread))
		if r.options.Key != nil {
			for t.client.key = r.options.Key(); t.client.key == nil; t.client.key = r.options.Key() {
				env.Sleep(keyPause)
			}
		}
		loop(t)
	})
}

// StopProducing ends the first phase: producers and keepers end, and consumers go on until nothing is left.
func (r *Run) StopProducing() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now = max(r.now, draining)
	r.settle()
}

// KeepQueues ends the deletions by administrators. What is deleted is restored soon.
func (r *Run) KeepQueues() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.kept = true
}

// created notes that a thread has heard that its queue is there.
func (r *Run) created(queue, url string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.creating[queue]--
	r.urls[queue] = url
}

// knownToAll reports whether all threads that use a queue have heard that it is there.
func (r *Run) knownToAll(queue string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.creating[queue] == 0
}

// mayDelete reports whether an administrator may delete a queue: messages are produced, and all who use it know that it
// was made, so that no client tries to make it once more.
func (r *Run) mayDelete(queue string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now == producing && !r.kept && r.creating[queue] == 0
}

// Stop ends the run, drained or not. Threads end after the operation that they are at.
func (r *Run) Stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now = over
}

// Drained reports whether production has stopped, every message that was acknowledged has been received (but those of
// exempt queues), and nothing else is left in any queue. Once it is so, it stays so, and the threads end by themselves.
func (r *Run) Drained() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.done
}

// settle ends the run if the queues are drained.
func (r *Run) settle() {
	if r.now != producing && r.producers == 0 && r.movers == 0 && len(r.ledger.Owed) == 0 &&
		(r.restored || len(r.undrained()) == 0) {
		r.arrived, r.done = r.restored, true
		if !r.restored || r.endsOnArrival { // otherwise the consumers go on, for copies that must not be there
			r.now = over
		}
	}
}

// Empty reports whether production has stopped and nothing is left in any queue, though messages may be missing.
func (r *Run) Empty() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now != producing && r.producers == 0 && r.movers == 0 &&
		!slices.ContainsFunc(
			slices.Collect(maps.Values(r.queues)), func(l *emptiness) bool { return !l.drained() },
		)
}

// Running returns the number of threads that have not ended.
func (r *Run) Running() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.threads
}

// Outstanding returns the messages that were acknowledged and have not arrived, in the order of their sends, without
// those of exempt queues. Then come those that are still at a source.
func (r *Run) Outstanding() []Missing {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.outstanding()
}

func (r *Run) outstanding() (list []Missing) {
	for _, m := range ledger.Sorted(r.ledger.Owed) {
		list = append(list, Missing(m.Missing))
	}
	for _, queue := range slices.Sorted(maps.Keys(r.sources)) {
		list = append(list, r.sources[queue].left()...)
	}
	return list
}

// Undrained returns the names of the queues that keep Drained false: a message is missing, or they are not known to be
// empty.
func (r *Run) Undrained() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.done {
		return nil // receives that were under way may have ended in doubt since
	}
	return r.undrained()
}

func (r *Run) undrained() []string {
	var names []string
	for name, q := range r.queues {
		if !q.drained() {
			names = append(names, name)
		}
	}
	for _, m := range r.outstanding() {
		names = append(names, m.Queue)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Violations returns the answers so far that no correct service gives, whatever else happened: malformed ones, those
// with a digest of another body, batches with an entry missing. At most 100 are kept.
func (r *Run) Violations() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.violations)
}

// Count is the number of operations of one kind that had one outcome.
type Count struct {
	Kind    linearizability.Kind    `json:"kind"`
	Outcome linearizability.Outcome `json:"outcome"`
	Number  int                     `json:"number"`
}

// Stats are what a run has done so far.
type Stats struct {
	Operations  []Count `json:"operations"`  // ended ones, sorted by kind and outcome
	Requests    int     `json:"requests"`    // tries of all requests
	Retries     int     `json:"retries"`     // those that were not the first
	Connections int     `json:"connections"` // dialled
	Deliveries  int     `json:"deliveries"`  // messages received
	Again       int     `json:"again"`       // those of them that had been received before
	Violations  int     `json:"violations"`
}

// Number returns how many operations of a kind had an outcome.
func (s *Stats) Number(kind linearizability.Kind, outcome linearizability.Outcome) int {
	for _, c := range s.Operations {
		if c.Kind == kind && c.Outcome == outcome {
			return c.Number
		}
	}
	return 0
}

// Stats returns what the run has done so far.
func (r *Run) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.total
	for c, number := range r.counts {
		c.Number = number
		s.Operations = append(s.Operations, c)
	}
	slices.SortFunc(s.Operations, func(a, b Count) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Outcome, b.Outcome))
	})
	for _, l := range r.queues {
		s.Deliveries += l.deliveries
		s.Again += l.again
	}
	return s
}

// phase returns what the threads are to do.
func (r *Run) phase() phase {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now
}

// begins counts threads up.
func (r *Run) begins(threads *int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*threads++
}

// ended counts down threads.
func (r *Run) ended(threads *int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*threads--
	r.settle()
}

func (r *Run) newBatch() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.batches++
	return r.batches
}

// with lets f use the ledger, its nodes and its edges.
func (r *Run) with(f func(l *ledger.Ledger)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.ledger)
	r.settle()
}

// locked is like with, for a function that does not need the ledger.
func (r *Run) locked(f func()) { r.with(func(*ledger.Ledger) { f() }) }

// note changes what is known of a queue of the history.
func (r *Run) note(queue string, f func(l *emptiness)) {
	r.locked(func() { f(r.queues[queue]) })
}

// moved notes after a receive that messages move on which were received as often as they may be. inDoubt says that some
// may have been received without us being told.
func (r *Run) moved(q *Queue, messages []linearizability.Message, until time.Duration, inDoubt bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q.DeadLetter == "" {
		return
	}
	target, by := r.queues[q.DeadLetter], until+r.moveSlack()
	for i := range messages {
		if messages[i].ReceiveCount >= q.MaxReceives {
			target.mayCome(&messages[i], by)
		}
	}
	if inDoubt {
		target.quiet(by)
	}
}

// moveSlack is how long a move may take. r.mu is held.
func (r *Run) moveSlack() time.Duration {
	if r.now == producing {
		return moveSlack
	}
	return moveSlackDrained
}

func (r *Run) count(kind linearizability.Kind, outcome linearizability.Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[Count{Kind: kind, Outcome: outcome}]++
}

// Requests counts the tries of all requests for one action.
type Requests struct {
	// Succeeded were answered with success. The others may have been carried out as well.
	Tried, Succeeded int
}

// Requests returns the counts of an action.
func (r *Run) Requests(action string) Requests {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byAction[action]
}

func (r *Run) tried(action string, succeeded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	counts := r.byAction[action]
	counts.Tried++
	if succeeded {
		counts.Succeeded++
	}
	r.byAction[action] = counts
}

func (r *Run) requests(answer *reply) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.total.Requests += answer.tries
	r.total.Retries += answer.tries - 1
	r.total.Connections += answer.dials
}

func (r *Run) violation(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.total.Violations++
	if len(r.violations) < violationsMax {
		r.violations = append(r.violations, text)
	}
}
