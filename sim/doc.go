// Package sim runs whole clusters of chasqui in a simulated world and judges what they did. One seed decides
// everything: topology, workload, faults, latencies, the order of simultaneous events. The same seed and the same
// binary give the same run, byte for byte.
//
// A [scenario.Scenario] is a run written down as a value: [scenario.Draw] makes one from a seed, and one written by
// hand runs just as well. [Run] carries it out: it boots the product's own binary (built for wasip1) once per host,
// lets native clients produce and consume while faults happen, heals a core of the cluster, waits for every
// acknowledged message to drain, and returns an [outcome.Result] with the verdict, the history, the story and the hash.
//
// Some queues are in the history, which package linearizability judges. The others are a network of queues and topics
// with every way in and out, and a ledger knows where their messages must arrive (sim/workload).
//
// Reading order: sim/scenario (what a run is), run.go (a run from beginning to end), commandline.go (how hosts'
// programs are started), cluster.go (who restarts what), faults.go (how faults are carried out), console.go (what
// administrators type), mistakes.go (how they interrupt and repeat it), observe.go (what the hosts' logs tell),
// invariants.go (what must hold all along), judge.go, live.go (who disturbs a run by hand), sleep.go (months pass),
// machines.go (chasqui serve), liveness.go (faults that do not heal).
//
// Below are sim/world (time, network, hosts), sim/disk (disks that fail), sim/wasi (the hypervisor), sim/workload (the
// clients), sim/outcome (what a run has shown), sim/bugs (deliberate bugs that must be found), sim/selfcheck (hosts
// that check themselves), sim/reach (which code seeds run).
//
//	sim.Run: scenario -> world -> verdict
//	  |
//	  |  sim/workload: clients, as coroutines that send real HTTP bytes
//	  |        |
//	sim/world: one clock, one queue of events, hosts, links, TCP, floating addresses, a hash over everything
//	  |        |                                   |
//	sim/wasi: one instance per host             sim/disk: page cache, syncs, power cuts, damage
//	  |
//	chasqui.wasm: node/virtual -> the product, unchanged
//
// Rejected alternatives:
//   - One WebAssembly instance for all hosts: hosts could not crash alone or have clocks of their own.
//   - A patched Go runtime: faster, but each new version of Go needs the patch.
//   - Clients in WebAssembly: ten times the cost of native ones.
//   - A client of the internal RPC instead of `chasqui` commands: a second implementation, which would test itself.
//   - A model of TCP segments: more events, and programs see no difference.
//   - Porcupine on whole histories: the search does not end.
//   - Coarser timers and fewer heartbeats than in production: little gain, or slower failover.
package sim
