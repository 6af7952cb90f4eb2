// Package kernel holds the state that all parts of a deterministic simulation share. Its main type is [Run], with the
// scenario, the simulated world, the clients and the result.
//
// Read run.go first. wait.go has the only ways to let virtual time pass, and rules.go the only ways to report that a
// rule (a guarantee that is checked) was violated.
//
// # Terms
//
//   - A scenario describes a run: the topology, the clients' work and the faults. The world is the discrete-event
//     simulator with its hosts, its network and its virtual time.
//   - A run has phases: it starts the cluster, injects faults, heals them, drains the queues, and checks the results.
//   - A workload is a plug-in that acts in these phases, such as a backup. A checker is one that only observes.
//   - A simulated thread is a coroutine on a simulated host. The operator is the host on which workloads run theirs.
//   - The history is the record of the clients' operations, for package linearizability.
//   - An excuse records that a liveness rule was relaxed for some period, and why.
//   - A leaderless queue is replicated without Raft.
package kernel

import (
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// Run is the shared state of one simulation. Only one goroutine uses it at a time.
type Run struct {
	Scenario *scenario.Scenario
	World    *world.World
	Result   *outcome.Result

	// Clients are the simulated producers and consumers. Recorder records the history of their operations.
	Clients  *workload.Run
	Recorder *linearizability.Recorder
	// Key returns the clients' access key, or nil while that key has not been created yet. If the clients need no access
	// key, the field Key itself is nil.
	Key func() *workload.Key
	// Operator is the first client host. Workloads and checkers run their simulated threads on it.
	Operator world.Native

	// Checked counts how often each rule was applied.
	Checked map[string]int
	// Injected and Effective count the faults that have begun, and the faults that have had an effect.
	Injected, Effective map[scenario.FaultKind]int

	// Healed says that the phase with faults is over. Finished says that the whole run is over.
	Healed, Finished bool
	// OriginalGone says that the original cluster is gone. Either it was replaced by a cluster that is restored from a
	// backup, and then FromBackup is set too, or its encryption keys were lost.
	OriginalGone, FromBackup bool
	// LogsMayFork says that an operator may have accepted the loss of Raft log entries, so a log may continue with
	// different entries.
	LogsMayFork bool
	// BackingUp says that an operator's backup command is running.
	BackingUp bool
	// Sequences are the FIFO queues of workloads whose order a restore must keep.
	Sequences []*Sequence

	sought   []string        // the only rules that matter to the caller of New; see Needs
	reported map[string]bool // the clients' findings that CheckResponses has handled
	tasks    []*Task         // see AwaitTasks
	lastTick int64           // the latest result of Tick
}

// Sequence describes a FIFO queue of a workload.
type Sequence struct {
	Queue string
	// CreatedAt is when the queue was known to exist.
	CreatedAt time.Duration
	// Entered has the IDs of the messages in the order in which they enter the queue. A replay enters an ID again.
	Entered []string
}

// NewSequence adds a queue that has just been created to r.Sequences.
func (r *Run) NewSequence(queue string) *Sequence {
	s := &Sequence{Queue: queue, CreatedAt: r.World.Now()}
	r.Sequences = append(r.Sequences, s)
	return s
}

// New returns a run of the scenario s, with a world that has no hosts yet. sought lists the only rules that matter to
// the caller. If it is empty, all rules matter.
func New(s *scenario.Scenario, sought []string) *Run {
	cfg := world.DefaultConfig()
	cfg.Latency.Near = s.Network.Near // within a zone
	cfg.Latency.Far = s.Network.Far   // between zones
	cfg.Latency.Jitter = s.Network.Jitter
	cfg.ShortReadChance = s.Network.ShortReads
	cfg.ShortWriteChance = s.Network.ShortWrites
	r := &Run{
		Scenario: s, World: world.New(s.Seed, cfg), Result: &outcome.Result{Scenario: s}, sought: sought,
		Injected: map[scenario.FaultKind]int{}, Effective: map[scenario.FaultKind]int{},
		Checked: map[string]int{}, reported: map[string]bool{},
	}
	r.Recorder = linearizability.NewRecorder(r.Tick)
	return r
}

// Tick is the recorder's clock: the virtual time, made strictly increasing so that events of the same instant keep
// their order.
func (r *Run) Tick() int64 {
	r.lastTick = max(r.lastTick+1, int64(r.World.Now()))
	return r.lastTick
}

// BeforeFaults reports whether no fault has begun so far.
func (r *Run) BeforeFaults() bool {
	return !slices.ContainsFunc(r.Scenario.Faults, func(f scenario.Fault) bool { return f.At <= r.World.Now() })
}

// PeekHistory returns the history so far without advancing the recorder's clock, so calling it does not change the run.
func (r *Run) PeekHistory() []linearizability.Operation {
	before := r.lastTick
	history := r.Recorder.History() // calls Tick
	r.lastTick = before
	return history
}
