package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/chaos/load"
)

// System is a message queue that can be measured.
type System struct {
	Name string
	// IsPeer is true for the other products with which the speed goal is measured.
	IsPeer bool
	// Start starts it, with its data in an empty folder.
	Start func(dir string) (Service, error)
}

// Service is a system that runs.
type Service interface {
	CreateQueue(name string) error
	// Connect returns a client with a number. Its requests and answers have up to batch messages.
	Connect(queue string, number, batch int, bodies load.Bodies) (load.Client, error)
	// PIDs are the processes of the servers.
	PIDs() []int
	// Internal are addresses with all the ports at which the servers reach each other.
	Internal() []string
	Stop()
}

// Options of a run. The struct tags are for the flag parser kong.
type Options struct {
	Rounds int    `help:"How many turns each system has. Medians are reported." default:"3"`
	Only   string `help:"Do only the work whose name contains this, such as \"128 clients|idle\"." default:""`
	Costs  bool   `help:"Also measure what a message costs at fixed loads. Their names begin with \"costs of\"."`

	Steady    time.Duration `help:"How long a steady load lasts." default:"30s"`
	RoundTrip time.Duration `help:"Delay packets between hosts by this much there and back. It needs unshare -rn."`
}

// work is what a system does in a turn: it takes messages, and then hands them out. Its queue is empty at the end, so
// that all turns are alike.
type work struct {
	name                     string
	clients, batch, messages int
	// bodyBytes is 0 for the usual size.
	bodyBytes int
	// random makes the bodies incompressible.
	random bool
	// attempts is how often a client tries each request, as SDKs do, before it has failed. 0 is once.
	attempts int
	// late are messages that are sent while all others wait, and measured by themselves.
	late int
	// every is the time between two sends of a steady load, and duration how long it lasts. Without them, each client
	// sends again when it has its answer.
	every, duration time.Duration
	// flow lets half of the clients send while the others receive.
	flow bool
	// atLeader connects all clients to the machine that leads the queue.
	atLeader bool
}

// works take two to five seconds in each direction on two cores, less for a single client, and more for a backlog or a
// flood.
var works = []work{
	{name: "batches of 10, 16 clients", clients: 16, batch: 10, messages: 50_000},
	{name: "batches of 10, 128 clients", clients: 128, batch: 10, messages: 100_000},
	{name: "one by one, 64 clients", clients: 64, batch: 1, messages: 20_000},
	{name: "one by one, one client", clients: 1, batch: 1, messages: 5000},
	{name: "64 KiB, one by one, 16 clients", clients: 16, batch: 1, messages: 4000, bodyBytes: 64 << 10},
	{name: "a flow, batches of 10, 32 clients", clients: 32, batch: 10, messages: 50_000, flow: true},
	{name: "a flow, unbatched, 64 clients", clients: 64, batch: 1, messages: 15_000, flow: true},
	{name: "steady, 500 batches of 10 per second", clients: steadyReceivers + 63, batch: 10, every: time.Second / 500},
	{name: "500 batches a second at the leader's machine", clients: steadyReceivers + 63, batch: 10,
		every: time.Second / 500, atLeader: true},
	{name: "light, 100 batches of 10 per second", clients: steadyReceivers + 63, batch: 10, every: time.Second / 100},
	{name: "one by one, 1,500 programs with an SDK", clients: 1500, batch: 1, messages: 60_000, attempts: sdkAttempts},
	{name: "one by one, 3,000 programs with an SDK", clients: 3000, batch: 1, messages: 60_000, attempts: sdkAttempts},
	{name: "one by one, 4,500 clients without a pause", clients: 4500, batch: 1, messages: 60_000},
	{name: "a backlog, 16 clients", clients: 16, batch: 10, messages: 200_000},
	{name: "a flood, 64 clients", clients: 64, batch: 10, messages: 600_000, late: 100_000},
	{name: "incompressible, small, in batches", clients: 16, batch: 10, messages: 50_000, random: true},
	{name: "incompressible, large", clients: 16, batch: 1, messages: 4000, bodyBytes: 64 << 10, random: true},
	// No system keeps so much in memory.
	{name: "2 GiB, small, in batches", clients: 16, batch: 10, messages: 2 << 20},
	{name: "2 GiB, large", clients: 16, batch: 1, messages: 2 << 14, bodyBytes: 64 << 10},
	{name: "idle, for a second"},
}

// randomBodies returns bodies that take their full size in memory and on disk, because they do not compress.
func randomBodies(bytes int) load.Bodies { return load.Bodies{Bytes: bytes, Random: true} }

const (
	bodyBytes = 1024
	// sdkAttempts is how often AWS's SDKs try a request.
	sdkAttempts = 3
	// directionMax bounds the time in which the messages of a turn are sent, and the time in which they are received.
	directionMax = 15 * time.Minute
	// settling is how long systems may have something to do after their start, and after other work.
	settling = 3 * time.Second
	// A system has finished its background work once it uses less than quietShare of a core for quietPeriod. The next
	// turn waits for that, but no longer than quietWaitMax.
	quietShare   = 0.1
	quietPeriod  = time.Second
	quietWaitMax = time.Minute
	// idling is how long an idle system is watched.
	idling = 3 * time.Second
	// gcPercent is high, because what the load spends the systems lack.
	gcPercent = 400
)

// phase is one direction of a work, with what was measured by system and round.
type phase struct {
	name string
	of   [][]figures
}

// Run measures systems, and writes tables to out and progress to progress. The first system is compared with each of
// the others.
func Run(ctx context.Context, o Options, systems []System, out, progress io.Writer) error {
	var jobs []job
	for _, w := range works {
		if o.chooses(w.name) {
			if w.duration = o.Steady; w.duration < w.every && o.Rounds > 0 {
				return fmt.Errorf("--steady %v: must be at least %v", o.Steady, w.every)
			}
			jobs = append(jobs, job{w.name, func(r *runner) ([]phase, error) { return r.measure(ctx, w, o.Rounds) }})
		}
	}
	for _, l := range fixedLoads {
		if name := "costs of " + l.name; o.Costs && o.chooses(name) {
			jobs = append(jobs, job{name, func(r *runner) ([]phase, error) { return l.measure(ctx, r, o.Rounds) }})
		}
	}
	return runJobs(ctx, o, jobs, systems, out, progress)
}

func (o Options) chooses(name string) bool {
	return slices.ContainsFunc(strings.Split(o.Only, "|"), func(part string) bool { return strings.Contains(name, part) })
}

// job measures a work or a fixed load on all systems.
type job struct {
	name    string
	measure func(*runner) ([]phase, error)
}

func runJobs(ctx context.Context, o Options, jobs []job, systems []System, out, progress io.Writer) (err error) {
	switch {
	case o.Rounds < 1:
		return fmt.Errorf("--rounds %d: must be at least 1", o.Rounds)
	case o.RoundTrip < 0:
		return fmt.Errorf("--round-trip %v: must not be negative", o.RoundTrip)
	case len(jobs) == 0:
		return fmt.Errorf("--only %q: no work has this in its name", o.Only)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	dir, err := os.MkdirTemp("", "chasqui-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	r := runner{systems: systems, progress: progress}
	defer r.stop()
	if o.RoundTrip > 0 {
		if r.network, err = newSlowNetwork(o.RoundTrip); err != nil {
			return err
		}
	}
	if err := r.start(ctx, dir); err != nil {
		return err
	}
	reportNetwork := r.probeNetwork(ctx)
	var phases []phase
	for _, j := range jobs {
		of, err := j.measure(&r)
		if err != nil {
			return fmt.Errorf("%s: %w", j.name, err)
		}
		phases = append(phases, of...)
	}
	return errors.Join(reportNetwork(out), write(out, systems, phases))
}

// runner measures systems that run side by side. One of them has work, and the others are idle.
type runner struct {
	systems  []System
	services []Service
	progress io.Writer
	network  *slowNetwork // nil without a delay
}

// probeNetwork measures how long the delay between hosts really is, until the returned function writes the result.
func (r *runner) probeNetwork(ctx context.Context) (report func(out io.Writer) error) {
	if r.network == nil {
		return func(io.Writer) error { return nil }
	}
	ctx, stop := context.WithCancel(ctx)
	var roundTrip time.Duration
	probed := make(chan error, 1)
	go func() {
		var err error
		roundTrip, err = r.network.probe(ctx)
		probed <- err
	}()
	return func(out io.Writer) error {
		stop()
		if err := <-probed; err != nil {
			return fmt.Errorf("measure the round trip: %w", err)
		}
		_, err := fmt.Fprintf(out, "A round trip between hosts took %s (median).\n\n", show(median, roundTrip.Seconds()))
		return err
	}
}

func (r *runner) start(ctx context.Context, dir string) error {
	for i, system := range r.systems {
		if err := ctx.Err(); err != nil {
			return err
		}
		fmt.Fprintln(r.progress, "starting", system.Name)
		data := filepath.Join(dir, strconv.Itoa(i))
		if err := os.Mkdir(data, 0o700); err != nil {
			return err
		}
		service, err := system.Start(data)
		if err != nil {
			return fmt.Errorf("start %s: %w", system.Name, err)
		}
		r.services = append(r.services, service)
		for _, address := range service.Internal() {
			if r.network != nil {
				if err := r.network.delay(address); err != nil {
					return err
				}
			}
		}
	}
	return pause(ctx, settling)
}

func (r *runner) stop() {
	for _, service := range r.services {
		service.Stop()
	}
}

// measure gives a work to all systems in turns.
func (r *runner) measure(ctx context.Context, w work, rounds int) ([]phase, error) {
	var phases []phase
	for _, d := range w.directions() {
		phases = append(phases, phase{name: d.name + ", " + w.name, of: make([][]figures, len(r.systems))})
	}
	if len(phases) == 0 {
		phases = []phase{{name: w.name, of: make([][]figures, len(r.systems))}}
		if err := pause(ctx, settling); err != nil {
			return nil, err
		}
	}
	for round := range rounds {
		for turn := range r.systems {
			if round%2 == 1 { // so that none always follows the same one
				turn = len(r.systems) - 1 - turn
			}
			fmt.Fprintf(r.progress, "%s, round %d of %d: %s\n", w.name, round+1, rounds, r.systems[turn].Name)
			results, err := w.do(ctx, r.services[turn], r.progress)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", r.systems[turn].Name, err)
			}
			for i, result := range results {
				phases[i].of[turn] = append(phases[i].of[turn], result)
			}
			if err := r.awaitQuiet(ctx, turn); err != nil {
				return nil, err
			}
		}
	}
	return phases, nil
}

// awaitQuiet waits until a system has finished the work that it has put off, which would slow the next one.
func (r *runner) awaitQuiet(ctx context.Context, system int) error {
	for range quietWaitMax / quietPeriod {
		share, err := processorShare(r.services[system].PIDs(), func() error { return pause(ctx, quietPeriod) })
		if err != nil || share < quietShare {
			return err
		}
	}
	fmt.Fprintf(r.progress, "  %s is still busy after %v\n", r.systems[system].Name, quietWaitMax)
	return nil
}

// direction is a part of a work.
type direction struct {
	name     string
	messages int // 0: as many as were sent
	request  func(load.Client) (int, error)
}

func (w work) directions() []direction {
	if w.clients == 0 {
		return nil
	}
	if w.every > 0 {
		return []direction{{name: "send"}, {name: "from send to receive"}, {name: "a sync of the probe"}}
	}
	if w.flow {
		return []direction{{name: "send, receive and delete"}}
	}
	all := []direction{{"send", w.messages, load.Send}}
	if w.late > 0 {
		all = append(all, direction{"send the last of", w.late, load.Send})
	}
	return append(all, direction{"receive and delete", 0, load.ReceiveDelete})
}

// do does the work once, and returns the figures of each direction.
func (w work) do(ctx context.Context, service Service, progress io.Writer) ([]figures, error) {
	if w.clients == 0 {
		share, err := processorShare(service.PIDs(), func() error { return pause(ctx, idling) })
		return []figures{{processor: share}}, err
	}
	queue := fmt.Sprintf("bench-%d-%d", w.clients, w.batch)
	if err := service.CreateQueue(queue); err != nil {
		return nil, err
	}
	clients := make([]load.Client, w.clients)
	first, step := 0, 1
	if w.atLeader {
		leader, err := findLeader(ctx, service, queue)
		if err != nil {
			return nil, err
		}
		first, step = leader, machines
	}
	bodies := load.Bodies{Bytes: cmp.Or(w.bodyBytes, bodyBytes), Random: w.random}
	for i := range clients {
		client, err := service.Connect(queue, first+i*step, w.batch, bodies)
		if err != nil {
			return nil, err
		}
		defer client.Close()
		clients[i] = client
	}
	if w.every > 0 {
		return w.doSteady(ctx, service, queue, clients, progress)
	}
	if w.flow {
		return w.doFlow(ctx, service, clients, progress)
	}
	var all []figures
	sent := 0
	for _, direction := range w.directions() {
		before, err := readCPUTimes(service)
		if err != nil {
			return nil, err
		}
		var after cpuTimes
		var failed error
		result := load.Run(ctx, direction.name, load.Options{
			Messages: cmp.Or(direction.messages, sent), Duration: directionMax, Attempts: w.attempts,
			Ended: func() { after, failed = readCPUTimes(service) },
		}, clients, direction.request)
		if err := errors.Join(ctx.Err(), failed); err != nil {
			return nil, err
		}
		fmt.Fprintln(progress, " ", result)
		if result.Messages == 0 {
			return nil, fmt.Errorf("%s: no message was acknowledged: %w", direction.name, result.Err)
		}
		sent += result.Messages // when they are received, no direction follows
		of, err := figuresOf(result, before, after, service)
		if err != nil {
			return nil, err
		}
		all = append(all, of)
	}
	return all, nil
}

// timesOf returns the figures that say how long requests took.
func timesOf(r load.Result) figures {
	return figures{median: r.P50.Seconds(), tail: r.P99.Seconds(), farTail: r.P999.Seconds(), slowest: r.Slowest.Seconds()}
}

// cpuTimes is the CPU time that the servers and the load generator have used so far. They share the cores.
type cpuTimes struct{ servers, generator time.Duration }

func readCPUTimes(service Service) (cpuTimes, error) {
	servers, errServers := processorTime(service.PIDs())
	own, errOwn := processorTime([]int{os.Getpid()})
	return cpuTimes{servers: servers, generator: own}, errors.Join(errServers, errOwn)
}

// figuresOf returns all figures of a result. before and after were read at its start and at its end.
func figuresOf(r load.Result, before, after cpuTimes, service Service) (figures, error) {
	resident, err := residentBytes(service.PIDs())
	f := timesOf(r)
	f[rate] = r.PerSecond()
	f[processor] = (after.servers - before.servers).Seconds() / float64(r.Messages)
	f[generator] = (after.generator - before.generator).Seconds() / float64(r.Messages)
	f[failures], f[memory] = float64(r.Errors)/float64(r.Errors+r.Requests), float64(resident)
	return f, err
}

// pause waits for d, or until ctx ends, which is an error.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
