package checkers

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/faults"
	"chasqui/sim/internal/harness"
	"chasqui/sim/scenario"
	"chasqui/sim/spills"
)

// droppedFor is about how long hosts take to notice that a connection has died silently.
const droppedFor = 5 * time.Second

// Pairs measures in which states the features of a run have worked (scenario.StatePair). It checks no rule. It reads
// the commands that slots apply, so it sees nothing of a cluster that was restored from a backup.
type Pairs struct {
	harness.Base

	works      []scenario.Work
	subscribed []string // the names of the queues that topics feed
	reached    map[scenario.StatePair]bool
	queues     map[string]*watchedQueue // by ID
	slots      map[string]*watchedSlot  // by the name of the Raft group
	// drops counts the faults that have dropped connections silently, and droppedUntil is when the latest is noticed.
	drops        int
	droppedUntil time.Duration
}

type watchedQueue struct {
	name string // of its topic, if it belongs to one
	slot string // the Raft group of its latest command
	// spilled and evicted have the messages and the bodies that are on disk, by partition and sequence number.
	spilled, evicted map[string]map[string]bool
	logOnDisk        bool
}

type watchedSlot struct {
	first, last uint64 // the lowest and the highest index that any host has applied
	voters      int
	promoting   bool // a new replica votes besides the voters
	// starts has the first index that each process has applied.
	starts map[process]uint64
}

type process struct {
	host        *cluster.Member
	incarnation uint64
}

// appliedCommand has the parts of a command in the log of backend/applylog.
type appliedCommand struct {
	kind, queue, partition string
	output                 []string
}

// Attach follows the hosts' logs.
func (c *Pairs) Attach() {
	c.works, c.subscribed = c.Scenario.Works(), c.Scenario.Workload.SubscribedQueues()
	c.reached, c.queues, c.slots = map[scenario.StatePair]bool{}, map[string]*watchedQueue{}, map[string]*watchedSlot{}
	hooks := &c.Cluster.Hooks
	hooks.Applied, hooks.Logged = append(hooks.Applied, c.readEntry), append(hooks.Logged, c.readLine)
}

// Judge adds the pairs to the result.
func (c *Pairs) Judge() {
	c.Result.Pairs = slices.DeleteFunc(scenario.StatePairs(), func(p scenario.StatePair) bool { return !c.reached[p] })
}

func (c *Pairs) queue(id string) *watchedQueue {
	if c.queues[id] == nil {
		c.queues[id] = &watchedQueue{spilled: map[string]map[string]bool{}, evicted: map[string]map[string]bool{}}
	}
	return c.queues[id]
}

func (c *Pairs) slot(group string) *watchedSlot {
	if c.slots[group] == nil {
		c.slots[group] = &watchedSlot{voters: c.Scenario.Topology.ReplicaCount(), starts: map[process]uint64{}}
	}
	return c.slots[group]
}

func (c *Pairs) readLine(_ *cluster.Member, fields map[string]string) {
	switch group := "slot-" + fields["slot"]; {
	case fields["msg"] == spills.QueueNamed:
		c.queue(fields["id"]).name = strings.TrimLeft(fields["name"], "~")
	case fields["hosts_after"] != "":
		s := c.slot(group)
		s.voters, s.promoting = strings.Count(fields["hosts_after"], ",")+1, false
	case strings.HasSuffix(fields["msg"], " is promoted to voter"):
		c.slot(group).promoting = true
	}
}

// readEntry looks at an entry when the first replica applies it, which is usually the leader.
func (c *Pairs) readEntry(m *cluster.Member, fields map[string]string) {
	index, err := strconv.ParseUint(fields["index"], 10, 64)
	if err != nil { // Applied reports it
		return
	}
	s, applier := c.slot(fields["group"]), process{m, m.Host.Incarnation()}
	if s.first == 0 {
		s.first = index
	}
	if s.starts[applier] == 0 {
		s.starts[applier] = index
	}
	if index <= s.last {
		return
	}
	s.last = index
	holds := map[scenario.State]bool{
		scenario.EvenVoters:     (s.voters%2 == 0) != s.promoting,
		scenario.SubscriberAway: c.isSubscriberDown(),
		scenario.DroppedLink:    c.isLinkDropped(),
		scenario.FromSnapshot:   s.starts[applier] > s.first,
	}
	for text := range strings.SplitSeq(fields["commands"], ";") {
		parts := strings.Split(text, "/")
		if len(parts) < 3 { // of an early release
			continue
		}
		command := appliedCommand{kind: parts[0], queue: strings.TrimPrefix(parts[1], "queue="), partition: parts[2],
			output: strings.Split(parts[len(parts)-1], "+")}
		q := c.queue(command.queue)
		holds[scenario.BacklogOnDisk] = q.isOnDisk() || (command.isOfSlot() && c.anyOnDisk(fields["group"]))
		c.noteWork(&command, q, holds)
		q.slot = fields["group"]
		q.apply(&command)
	}
}

// noteWork notes the states for each feature to which a command belongs.
func (c *Pairs) noteWork(command *appliedCommand, q *watchedQueue, holds map[scenario.State]bool) {
	isOwn := func(beginning string) bool { return strings.HasPrefix(q.name, beginning) }
	for _, w := range c.works {
		concerns := len(w.Queues) == 0 || command.isOfSlot() || slices.ContainsFunc(w.Queues, isOwn)
		if !concerns || !command.is(w.Command) || w.Late != c.Clients.Drained() {
			continue
		}
		for state, isHeld := range holds {
			if isHeld {
				c.reached[scenario.StatePair{Feature: w.Feature, State: state}] = true
			}
		}
	}
}

// isOfSlot reports whether the command concerns all queues of its slot.
func (a *appliedCommand) isOfSlot() bool { return a.kind == "withhold" }

// is reports whether the command matches a scenario.Work.Command.
func (a *appliedCommand) is(kind string) bool {
	if kind == scenario.DeadLetterMove {
		return slices.ContainsFunc(a.output, func(entry string) bool { return strings.HasPrefix(entry, kind) })
	}
	return a.kind == kind || (kind == "" && !a.isOfSlot())
}

// isSubscriberDown reports whether the application is down, or the slot of a subscribed queue has no leader.
func (c *Pairs) isSubscriberDown() bool {
	for _, q := range c.queues {
		if q.slot == "" || !slices.Contains(c.subscribed, q.name) {
			continue
		}
		if _, over := c.Cluster.Witness.Term(q.slot); over || c.Cluster.Witness.Leader(q.slot) == "" {
			return true
		}
	}
	return slices.ContainsFunc(c.Faults.Active, func(a *faults.Active) bool { return a.Kind == scenario.SubscriberDown })
}

// isLinkDropped reports whether packets are lost for good without notice. A partition that heals does not count,
// because it also ends the wait of a caller without a timeout.
func (c *Pairs) isLinkDropped() bool {
	if drops := c.Effective[scenario.HalfOpen]; drops > c.drops {
		c.drops, c.droppedUntil = drops, c.World.Now()+droppedFor
	}
	return c.World.Now() < c.droppedUntil ||
		slices.ContainsFunc(c.Faults.Active, func(a *faults.Active) bool { return a.Stays && a.BreaksLinks() })
}

func (c *Pairs) anyOnDisk(group string) bool {
	for _, q := range c.queues {
		if q.slot == group && q.isOnDisk() {
			return true
		}
	}
	return false
}

func (q *watchedQueue) isOnDisk() bool {
	for partition := range q.spilled {
		if len(q.spilled[partition])+len(q.evicted[partition]) > 0 {
			return true
		}
	}
	return q.logOnDisk
}

// apply follows the messages that a command moves between memory and disk.
func (q *watchedQueue) apply(command *appliedCommand) {
	p := command.partition
	if q.spilled[p] == nil || command.kind == "purge" || command.kind == "drop" {
		q.spilled[p], q.evicted[p] = map[string]bool{}, map[string]bool{}
	}
	q.logOnDisk = q.logOnDisk || (command.kind == "evict" && command.output[0] == "")
	for _, entry := range command.output {
		_, seq, found := strings.Cut(entry, "seq=")
		seq, _, _ = strings.Cut(seq, ":")
		switch {
		case !found:
		case strings.HasPrefix(entry, "evicted"):
			q.evicted[p][seq] = true
		case command.kind == "fold", command.kind == "send" && len(q.spilled[p]) > 0:
			q.spilled[p][seq] = true
		default: // it is reloaded, received, or set aside
			delete(q.spilled[p], seq)
			if command.kind != "unfold" {
				delete(q.evicted[p], seq)
			}
		}
	}
}
