// Package sim is chasqui's deterministic simulation test. It runs whole clusters in a simulated world, injects faults,
// and checks the guarantees. One seed determines everything: the topology, the workload, the faults, the latencies and
// the order of simultaneous events. The same seed and the same binary always give exactly the same run.
//
// A [scenario.Scenario] describes a run. [scenario.Draw] generates one from a seed, or it can be written by hand. [Run]
// executes it: it boots the real chasqui binary, built for wasip1, on each simulated server, and lets clients produce
// and consume while faults happen. It then heals enough of the cluster for it to recover, and waits until every
// acknowledged message is delivered. The [outcome.Result] has the verdict, the clients' history, a timeline of notable
// events (the story), and a hash of all events.
//
// Messages are checked in two ways. The operations on some queues are recorded in a history, which package
// linearizability checks. The other queues form a network with topics and all other ways in and out, and a ledger
// tracks where each of their messages must arrive. Each guarantee that is checked is called a rule.
//
// This package has the API: run.go and phases.go execute one run, batch.go runs many seeds, shrink.go minimizes a
// failing scenario, hunt.go searches for a planted bug, and live.go and guest.go support interactive runs. clients.go
// and watch.go start a run's clients and observers. The rest is in these packages, each of which imports only those
// below it:
//
//	internal/workloads   workloads such as backups, and the table that orders them and the checkers
//	internal/checkers    checkers that only observe
//	internal/harness     the interface of a workload, with one method for each phase
//	internal/faults      fault injection
//	internal/cluster     the hosts, their supervisor, and the operators' consoles
//	internal/kernel      the shared state of a run, waiting, and reporting violations
//	scenario             the description of a run, with tables of all faults and features
//	workload             the clients: coroutines that send real HTTP requests
//	internal/ledger      where each message must arrive, how often, and in which order
//	wasi, disk           one WebAssembly instance for each host; disks with page caches, power cuts and corruption
//	world                the discrete-event loop, hosts, links, TCP, and a hash over all events
//
// Related packages are sim/outcome and sim/report (results), sim/bugs (planted bugs that must be found), sim/selfcheck
// (hosts that check themselves), sim/knobs (smaller limits), sim/spills (why messages move to disk), sim/reach (code
// coverage) and sim/teaching (tour, lessons, playground and experiments).
//
// Reading order: scenario/scenario.go, phases.go, internal/harness, internal/workloads/table.go, and then any workload.
// The package comments of internal/workloads and internal/faults say how to add a workload, a checker or a fault.
//
// Events happen one at a time, and each is added to a hash chain. To check determinism, a replay runs twice, and so
// do one seed in ten of a batch and each failing seed. The first event that differs is an error.
//
// In a CPU profile of small seeds, nine tenths of the time go to the hosts: chasqui itself and its Go runtime. The
// clients, the network, the disks and all checkers share the rest.
//
// Rejected alternatives:
//   - One WebAssembly instance for all hosts: hosts could not crash alone or have clocks of their own.
//   - A patched Go runtime: faster, but each new version of Go needs the patch.
//   - Clients in WebAssembly: ten times the cost of native ones.
//   - A client of the internal RPC instead of `chasqui` commands: the real commands would go untested.
//   - A model of TCP segments: more events, and programs see no difference.
//   - Porcupine on whole histories: the search does not end.
//   - Coarser timers and fewer heartbeats than in production: little gain, or slower failover.
package sim
