// Package shortage lets backlogs outgrow the memory of the backend hosts, and checks the guarantees of docs/sizing.md.
//
//	a backlog grows to several   a second backlog, which must stay   the second   the first
//	times the memory             in memory, grows until a refusal    drains       drains
//	---------------------------|-----------------------------------|------------|----------->
//
// Meanwhile the workload reads the hosts' memory, and uses small queues of two accounts. shapes.go has the backlogs,
// queue.go their client, hosts.go the rules for memory and writes, and caps.go the rule for caps. kept.go is a
// separate finale, in which kept messages run short of disk space.
package shortage

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

const (
	// ruleMemory: no backlog takes a host far above its limit.
	ruleMemory = "memory-bounded"
	// ruleSmall: small queues work beside any backlog.
	ruleSmall = "small-queues-work"
	// ruleFlows: a queue with a leader is neither refused nor starved for its bodies, and each backlog drains.
	ruleFlows = "backlog-flows"
	// ruleWrites: a host writes a bounded multiple of the bytes that enter queues.
	ruleWrites = "writes-bounded"
)

const (
	// shortageTime bounds the whole ending.
	shortageTime = cluster.PlacedTime + 10*time.Minute
	// looksPerLimit is how often the workload looks at hosts and small queues while a limit's worth of bytes passes.
	looksPerLimit = 2
	// A crash comes within crashWithin after a look, and lasts up to downMax.
	crashWithin, downMax = 300 * time.Millisecond, 3 * time.Second

	firstAccount, otherAccount = "000000000000", "555555555555"
	smallBytes                 = 1 << 10
)

// Shortage is the ending of scenario.Shortage. Its methods run on one thread of the operator. After the first broken
// rule they make no more requests.
type Shortage struct {
	harness.Base
	// Heal ends all faults, and AwaitReplicas waits until all replicas are in their places and have caught up.
	Heal          func()
	AwaitReplicas func() error

	plan   *scenario.Shortage
	random *rand.Rand
	limit  int                      // of each host's memory, in bytes
	keys   map[string]*workload.Key // by account
	small  []*queue
	began  time.Duration
	// settled says that no replica was moving or behind at the beginning.
	settled bool
	// entered counts the bytes that have entered queues, and unseen the bytes sent or received since the latest look.
	entered, unseen   int
	requests, crashes int
	// before and peak are the most memory that a host has used at the beginning, and since then.
	before, peak int
}

// Finale builds the backlogs, and drains them.
func (w *Shortage) Finale() error {
	if w.plan = w.Scenario.Shortage; w.plan == nil || !w.Clients.Drained() || w.failed() {
		return nil
	}
	w.Heal()
	if err := w.Cluster.Versions.CompleteUpgrade(); err != nil { // releases do not keep the rules
		return err
	}
	w.random, w.limit = w.World.Stream("shortage"), w.Scenario.Topology.MaxMemory<<20
	return w.Do(ruleFlows, "shortage", shortageTime, w.run, nil)
}

func (w *Shortage) run() {
	w.settled = w.AwaitReplicas() == nil // other rules judge the replicas
	w.createKeys()
	for _, account := range []string{firstAccount, otherAccount} {
		w.small = append(w.small, w.createIn(account, ruleSmall, "small"))
	}
	if w.began = w.Operator.Now(); w.plan.Cap != "" {
		w.reachCap()
	}
	_, w.before = w.fullestHost()
	checkWrites := w.measureWrites()
	w.began, w.entered, w.requests = w.Operator.Now(), 0, 0
	drainStored := w.build(w.plan.Stored)
	drainResident := w.build(w.plan.Resident)
	drainResident()
	drainStored()
	w.look()
	checkWrites()
	w.tell("the backlogs are gone. The fullest host has used %d KiB before, and %d of %d KiB at most", w.before>>10,
		w.peak>>10, w.limit>>10)
	if w.crashes > 0 { // the next finale gets a whole cluster
		w.Operator.Sleep(crashWithin + downMax + cluster.FrontendRestartTime)
	}
}

func (w *Shortage) build(shape string) (drain func()) {
	w.tell("a backlog of the shape %s grows", shape)
	drain = shapes[shape](w)
	w.look()
	return drain
}

func (w *Shortage) createKeys() {
	for ; ; w.Operator.Sleep(cluster.RetryPause) {
		end := w.Cluster.Admin().Run(w.Operator, []string{"account", "create", otherAccount}, 0)
		if cluster.Succeeded(end) || strings.Contains(end.Said, "exists") {
			break
		}
	}
	w.keys = map[string]*workload.Key{}
	if w.Scenario.Topology.Protected { // otherwise the first account needs no key
		w.keys[firstAccount] = w.Cluster.AccountKey(w.Operator, firstAccount)
	}
	w.keys[otherAccount] = w.Cluster.AccountKey(w.Operator, otherAccount)
}

// pass notes that a backlog has taken or delivered so many bytes.
func (w *Shortage) pass(bytes int) {
	if w.unseen += bytes; w.unseen >= w.limit/looksPerLimit {
		w.look()
	}
}

// look judges the memory and the small queues. A crash may follow.
func (w *Shortage) look() {
	w.unseen = 0
	w.checkMemory()
	for _, q := range w.small {
		q.useSmall()
	}
	if w.crashes < w.plan.Crashes && w.random.IntN(2*looksPerLimit*w.plan.Times) <= w.plan.Crashes {
		w.crashes++
		hosts := w.Cluster.Present(scenario.RoleBackend)
		f := scenario.Fault{Kind: scenario.Power, On: []string{hosts[w.random.IntN(len(hosts))].Spec.Name},
			For: w.upTo(downMax)}
		w.World.After(w.upTo(crashWithin), func() { w.Faults.BeginLate(f) })
	}
}

// useSmall passes one message through an empty queue.
func (q *queue) useSmall() {
	if err := q.offer([]entry{q.newEntry(smallBytes)}); err != nil {
		q.violate(ruleSmall, "%s is empty, but rejects a message: %v", q.url, err)
	}
	q.drain()
}

func (w *Shortage) upTo(most time.Duration) time.Duration {
	return time.Duration(1+w.random.Int64N(most.Milliseconds())) * time.Millisecond
}

// calm reports whether the backlogs have met neither a fault nor a migration.
func (w *Shortage) calm() bool {
	return w.settled && w.crashes == 0 && !w.Scenario.Topology.Migrates() &&
		!w.Cluster.Disturbed(w.began, w.Operator.Now())
}

func (w *Shortage) failed() bool { return len(w.Result.Violations) > 0 }

func (w *Shortage) violate(rule, format string, values ...any) {
	if w.failed() {
		return
	}
	text := cluster.Excerpt(fmt.Sprintf(format, values...))
	if w.plan != nil { // PressKept has none
		text = fmt.Sprintf("with the backlogs %s and %s, %s", w.plan.Stored, w.plan.Resident, text)
	}
	w.Violate(rule, text)
}

func (w *Shortage) tell(format string, values ...any) {
	if !w.failed() {
		w.Cluster.Tell(nil, "operator", fmt.Sprintf(format, values...))
	}
}
