package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"chasqui/chaos/load"
)

// Recovery says with which backlogs a host fails. The struct tags are for the flag parser kong.
type Recovery struct {
	Megabytes []int `help:"Sizes of the backlog. Peers get only the smallest." default:"500,5000"`
	BodyBytes int   `help:"Size of its messages." default:"4096"`
}

// Recoverer is a Service whose last server, the victim, can fail and return.
type Recoverer interface {
	Service
	// Kill kills the victim, and Folder returns its data folder.
	Kill()
	Folder() string
	// LoseDisk removes the data of the killed victim.
	LoseDisk() error
	// Return starts the victim as an operator would.
	Return(lostDisk bool) error
	// CheckWhole returns an error until the victim has a whole copy of a queue.
	CheckWhole(queue string) error
}

const (
	backlogQueue, steadyQueue = "backlog", "steady"
	// missedBytes of the backlog turn over during an absence.
	missedBytes = 200e6
	// wholePoll is the time between two looks at the victim, and recoveryMax bounds a fill and a steady load.
	wholePoll, recoveryMax = 20 * time.Millisecond, 30 * time.Minute
	// After aging, chasqui has moved the bodies of a backlog to the disk, and is idle.
	aging = 80 * time.Second
	// recoveryClients send batches of recoveryBatch messages, under a steady load every steadyEvery.
	recoveryClients, recoveryBatch, steadyEvery = 16, 10, time.Second / 100
)

// outage is what happens while the victim is down.
type outage struct {
	name string
	// harm returns how many bytes the victim lacks afterwards.
	harm                      func(*recoveryRun) (int64, error)
	lostDisk, distant, loaded bool
	// young says that it follows the sends at once. Part of the backlog is then still in memory, and in the log.
	young bool
}

var outages = []outage{
	{name: "a lost disk, right after the sends", harm: (*recoveryRun).loseDisk, lostDisk: true, young: true},
	{name: "a restart", harm: func(*recoveryRun) (int64, error) { return 0, nil }},
	{name: "lost files, idle", harm: (*recoveryRun).loseFiles},
	{name: "a lost disk, idle", harm: (*recoveryRun).loseDisk, lostDisk: true},
	{name: "lost files, distant", harm: (*recoveryRun).loseFiles, distant: true},
	{name: "a lost disk, distant", harm: (*recoveryRun).loseDisk, lostDisk: true, distant: true},
	{name: "lost files, under load", harm: (*recoveryRun).loseFiles, loaded: true},
	{name: "a lost disk, under load", harm: (*recoveryRun).loseDisk, lostDisk: true, loaded: true},
	{name: "an absence", harm: (*recoveryRun).turnOver},
}

// MeasureRecovery writes a table of the times from the start of a failed host until its copy is whole. The first system
// is chasqui, and the others only lose a disk after the sends. One backlog serves all outages, and grows.
func MeasureRecovery(ctx context.Context, o Options, backlog Recovery, systems []System, out io.Writer) (err error) {
	chosen := slices.DeleteFunc(slices.Clone(outages), func(c outage) bool {
		return !o.chooses(c.name) || c.distant && o.RoundTrip == 0
	})
	sizes := slices.Sorted(slices.Values(backlog.Megabytes))
	switch {
	case len(chosen) == 0:
		return fmt.Errorf("--only %q: no outage has this in its name, or it needs --round-trip", o.Only)
	case len(sizes) == 0 || sizes[0] < 1 || backlog.BodyBytes < 1 || o.Rounds < 1 || o.Steady < steadyEvery:
		return errors.New("--megabytes, --body-bytes, --rounds and --steady must be positive")
	case o.RoundTrip < 0 || o.Costs:
		return errors.New("a recovery takes no --costs, and no negative --round-trip")
	}
	var network *slowNetwork
	if o.RoundTrip > 0 {
		if network, err = newSlowNetwork(o.RoundTrip); err != nil {
			return err
		}
	}
	fmt.Fprint(out, "| system | backlog, MB | after | lacking, MB | whole, s | plain copy, s |",
		" 99 % of sends before, ms | meanwhile, ms |\n|---|--:|---|--:|--:|--:|--:|--:|\n")
	for _, system := range systems {
		r := &recoveryRun{ctx: ctx, options: o, bodyBytes: backlog.BodyBytes, network: network}
		if err := r.run(system, sizes, chosen, out); err != nil {
			return fmt.Errorf("%s: %w", system.Name, err)
		}
		sizes, chosen = sizes[:1], slices.DeleteFunc(chosen, func(c outage) bool { return !c.young })
	}
	return nil
}

type recoveryRun struct {
	Recoverer
	ctx       context.Context
	options   Options
	bodyBytes int
	network   *slowNetwork
	backlog   int64 // bytes
}

// recovered is the result of one round.
type recovered struct {
	lacking                         int64
	whole, plain, before, meanwhile time.Duration
}

func (r *recoveryRun) run(system System, sizes []int, chosen []outage, out io.Writer) (err error) {
	dir, err := os.MkdirTemp("", "chasqui-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	service, err := system.Start(dir)
	if err != nil {
		return err
	}
	defer service.Stop()
	r.Recoverer = service.(Recoverer)
	if err := errors.Join(r.CreateQueue(backlogQueue), r.CreateQueue(steadyQueue)); err != nil {
		return err
	}
	for _, size := range sizes {
		if err := r.move(int64(size)*1e6-r.backlog, load.Send); err != nil {
			return err
		}
		r.backlog = int64(size) * 1e6
		idleAt := time.Now().Add(aging)
		for _, c := range chosen {
			if !c.young {
				if err := pause(r.ctx, time.Until(idleAt)); err != nil {
					return err
				}
			}
			rounds := make([]recovered, r.options.Rounds)
			for i := range rounds {
				if rounds[i], err = r.measure(c); err != nil {
					return fmt.Errorf("%s: %w", c.name, err)
				}
			}
			fmt.Fprintf(out, "| %s | %d | %s | %s |\n", system.Name, size, c.name, cellsOf(rounds))
		}
	}
	return nil
}

// cellsOf returns the median and the range of each figure.
func cellsOf(rounds []recovered) string {
	var columns [4][]float64
	for _, r := range rounds {
		for i, took := range []time.Duration{r.whole, r.plain, 1000 * r.before, 1000 * r.meanwhile} {
			columns[i] = append(columns[i], took.Seconds())
		}
	}
	cells := []string{fmt.Sprint(rounds[0].lacking / 1e6)}
	for _, values := range columns {
		cell := show(rate, middle(values))
		if cell != "" && len(values) > 1 {
			cell += fmt.Sprintf(" (%s to %s)", show(rate, slices.Min(values)), show(rate, slices.Max(values)))
		}
		cells = append(cells, cell)
	}
	return strings.Join(cells, " | ")
}

func (r *recoveryRun) measure(c outage) (result recovered, err error) {
	var network *slowNetwork
	if c.distant {
		network = r.network
		if err := network.delay(r.Internal()[0]); err != nil {
			return result, err
		}
		defer func() { err = errors.Join(err, network.endDelays()) }()
	}
	if err := pause(r.ctx, time.Second); err != nil {
		return result, err
	}
	if c.loaded {
		if result.before, err = r.underLoad(func() error { return pause(r.ctx, r.options.Steady) }); err != nil {
			return result, err
		}
	}
	r.Kill()
	if result.lacking, err = c.harm(r); err != nil {
		return result, err
	}
	if err := pause(r.ctx, settling); err != nil { // for the elections
		return result, err
	}
	comeBack := func() (err error) {
		result.whole, err = r.comeBack(c.lostDisk)
		return err
	}
	if c.loaded {
		result.meanwhile, err = r.underLoad(comeBack)
	} else if err = comeBack(); err == nil && result.lacking > 0 {
		if err = pause(r.ctx, settling); err == nil { // a busy victim would slow the plain copy
			result.plain, err = plainCopy(r.ctx, r.Folder(), result.lacking, network)
		}
	}
	return result, err
}

// comeBack starts the victim, and waits until its folder has the size of the backlog and it calls its copy whole.
func (r *recoveryRun) comeBack(lostDisk bool) (time.Duration, error) {
	began := time.Now()
	if err := r.Return(lostDisk); err != nil {
		return 0, err
	}
	for had, grewAt := int64(0), began; pause(r.ctx, max(wholePoll, time.Since(began)/50)) == nil; {
		_, bytes, err := filesIn(r.Folder(), "")
		if err == nil && bytes < r.backlog {
			err = fmt.Errorf("the host has only %d MB", bytes/1e6)
		} else if err == nil {
			err = r.CheckWhole(backlogQueue)
		}
		if bytes > had {
			had, grewAt = bytes, time.Now()
		}
		if err == nil || time.Since(grewAt) > directionMax {
			return time.Since(began), err
		}
	}
	return 0, r.ctx.Err()
}

func (r *recoveryRun) loseDisk() (int64, error) { return r.backlog, r.LoseDisk() }

func (r *recoveryRun) loseFiles() (int64, error) {
	files, bytes, err := filesIn(r.Folder(), ".runs")
	for _, file := range files {
		err = errors.Join(err, os.Remove(file))
	}
	return bytes, err
}

func (r *recoveryRun) turnOver() (int64, error) {
	bytes := min(missedBytes, r.backlog)
	return bytes, errors.Join(r.move(bytes, load.Send), r.move(bytes, load.ReceiveDelete))
}

// move sends or consumes so many bytes of the backlog.
func (r *recoveryRun) move(bytes int64, request func(load.Client) (int, error)) error {
	return r.withClients(backlogQueue, r.bodyBytes, func(clients []load.Client) error {
		o := load.Options{Messages: 1 + int(bytes)/r.bodyBytes, Duration: recoveryMax, Attempts: sdkAttempts}
		if done := load.Run(r.ctx, "", o, clients, request); done.Messages < o.Messages {
			return errors.Join(fmt.Errorf("only %d of %d messages were handled", done.Messages, o.Messages), done.Err)
		}
		return nil
	})
}

// underLoad returns the 99th percentile of steady sends during some work.
func (r *recoveryRun) underLoad(work func() error) (p99 time.Duration, err error) {
	err = r.withClients(steadyQueue, bodyBytes, func(clients []load.Client) error {
		ctx, stop := context.WithCancel(r.ctx)
		done := make(chan error, 1)
		go func() {
			defer stop()
			done <- work()
		}()
		sent, _ := load.Steady(ctx, steadyEvery, recoveryMax, clients[:len(clients)/2], clients[len(clients)/2:])
		p99 = sent.P99
		return errors.Join(<-done, sent.Err)
	})
	return p99, err
}

// withClients connects clients to all servers but the victim.
func (r *recoveryRun) withClients(queue string, bodyBytes int, use func([]load.Client) error) error {
	var clients []load.Client
	for i := range recoveryClients {
		client, err := r.Connect(queue, i*machines+i%(machines-1), recoveryBatch, randomBodies(bodyBytes))
		if err != nil {
			return err
		}
		defer client.Close()
		clients = append(clients, client)
	}
	return use(clients)
}
