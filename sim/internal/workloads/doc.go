// Package workloads has the table of all workloads and checkers, and the workloads that fit into one file. Each larger
// workload has a subpackage.
//
// A workload does something to the cluster and checks the outcome, such as a backup and its restore. Its simulated
// operator runs real chasqui commands, and may interrupt and retry them (mistakes.go in sim/internal/cluster).
// commands_test.go in that package lists the commands that no operator runs. A checker only observes.
//
// # Phases
//
// Each workload and checker is a type with its own state, and has a method of [harness.Workload] for each phase in
// which it takes part. sim/phases.go calls them in the order of [All].
//
//	phase       when it is called                             for example
//	Attach      before the hosts exist                        tap the bytes that reach a host
//	Setup       before the clients start                      create their access key
//	Start       before the faults                             start a thread that makes backups
//	Watch       after Start; then time runs, and faults hit   start a thread that reads the status
//	Recovered   after the faults and the drain                check that sends worked again in time
//	Check       5 seconds later                               check that each replica is in its place
//	CheckIdle   after the clients were told to stop           compare the metrics with the clients' counts
//	Finale      after all checks; it may break the cluster    restore a backup, sleep for months, lose hosts
//	Judge       after the world has ended                     compare the bill with the history
//
// Before Recovered, all faults but the permanent ones heal, and the queues get a minute to drain. Pushes, sources and
// rate limits each add another minute. Sends must work again within 8 seconds, except that a queue that rejects them
// for lack of memory has until the end of the drain.
//
// The scenarios closed-port, a-year, lost-hosts and shortage each show a finale: bin/sim replay closed-port.
//
// # How to add a workload
//
//  1. Write one file in this package. queuelist.go is a short example to copy.
//  2. Add a row at the end of sim/scenario/features.go, like the one below.
//  3. Add a sentence for each new rule to sim/report/rules.go. Reports quote it, and a test fails if a rule has none.
//
// The name "queue-list" in this row finds the method QueueList:
//
//	namedWorkload(feature{name: "queue-list", about: "a client lists the queues"}),
//
// With chance: 0.2 in the row, a fifth of the seeds run the workload. Other fields (sim/scenario/feature.go) say what
// it needs. "sim explain" lists it, and "sim shrink" removes it from a failure that does not need it. A scenario can
// also name it:
//
//	make sim-build
//	bin/sim explain --seed 7 | sed '1s/{/{"workloads": ["queue-list"],/' > mine.json
//	bin/sim replay mine.json
//
// A checker for all runs is a file in sim/internal/checkers, and a row in [All].
//
// # Rules for the code of a workload
//
//   - Requests, commands (w.Cluster.Admin().Run) and sleeps belong on a thread of w.Operator. Check, CheckIdle and
//     Finale wait for the thread with Do or Await. Each wait names the rule that is violated if the time runs out.
//   - A thread of w.Go must end before the finales, or after them if a finale has started it. The run waits three
//     minutes for it.
//   - A thread waits only with w.Operator.Sleep or a request. A channel, a lock or an endless loop stops virtual time.
//     The simulator then names client-1 within two minutes, and exits with code 6.
//   - w.Violate(rule, text) reports a wrong response. It does nothing after the restore of a backup, so Judge needs
//     w.ViolateAlways. A phase returns an error only if the simulator itself has failed.
//   - w.FailPreparation(rule, text, w.Cluster.Ailment()) reports that the workload cannot begin. If a fault explains
//     that, the run is inconclusive. On a healthy cluster it violates the rule.
//   - w.Excuse records that a liveness rule demands less for some time. sim/outcome/excuses.go has the reasons, and
//     "sim run -o json" prints the interval of each case.
//   - Random numbers come from w.World.Stream("a name"), and the order of map iteration must not matter.
//   - Create queues and send messages only in Finale. Before it, checkers compare the cluster's counts and records
//     with what the clients did.
//
// # Checkers and their limitations
//
// docs/simulator.md describes the four main checkers of messages. These check the rest:
//
// Status (status.go) checks that "chasqui status" reports a failing client or a rejected message within 10 s, and is
// quiet a minute after the end. It looks four times in a run, and not while versions are mixed.
//
// Views (package views) checks that "chasqui msg peek" shows only intact messages that were sent and not deleted, and
// that "msg trace" shows only deletes that clients asked for. It also checks the web console and the metrics of queues,
// with their counts. It demands complete responses only before the first fault and without migrations, and exact
// counts also at the end. In seeds without an ending, a peek must show all messages of a backlog on disk.
//
// Calm (calm.go) checks that no message loses a delivery attempt while all hosts are healthy, even if frontends run out
// of ports and the keys of sources change. With a key service, it demands only that the messages arrive.
//
// MayStop (maystop.go) checks that all slots and the catalog work without one or two hosts that "chasqui host may-stop"
// has allowed to stop. It is skipped while a fault other than a power loss persists.
//
// Liveness (package liveness) lets some faults persist for 32 s. It checks that a healthy majority serves within 10 s,
// that leaders settle on the best hosts, and that replicas catch up within 30 s. It does not run in seeds that stall
// raft's main loops, and sends nothing to a slot that gets no new queue. Its low load still causes snapshots in seeds
// that take one every 15 or 40 entries.
//
// Moves (liveness/moves.go) takes the quorum from one slot. Another slot then has dead letters for that slot and for
// itself, and the latter must arrive within 5 s. It follows the check of liveness if two slots have different hosts,
// and does not run beside a release, with migrations, or on machines that have all roles.
//
// Pushes (liveness/pushes.go) checks that messages are pushed within a minute while faults persist and one frontend
// cannot reach the application. It runs only in seeds that have an application and one version.
//
// Export (backup/export.go) runs "chasqui export" on copies of the data directories from one moment. The export must
// have only intact messages that were sent, and all that were acknowledged and not deleted. At most one backend host's
// directory is missing, and the exported messages are not sent again.
//
// Restored order (backup/order.go) checks the sequence of each FIFO group after a restore: in the queues of the history
// that receive no moves, and in the queues to which the workloads "takes", "replays" and transit.go move or replay
// messages. The latter moves messages during each backup. The order is not checked after --accept-loss.
//
// Scheduled backups (backup/schedule.go) checks after every change of a file that the shared destination has a
// restorable backup, which never gets older. The destination hangs, fills up or is emptied, and the holder of the lease
// is paused. After the faults, a new backup must appear within two minutes, no more than --backup-keep may stay, and
// "restore --check" must accept the newest. The lease is shortened to 2 s, and the destination is a directory that
// never loses power. The checker compares hashes, and leaves the messages to the restore of an operator's backup. It
// ends the schedule before the other finales, and does not run beside a release.
//
// Deadlines (package sleep, and sim/workload/aging.go) checks that these end on time across sleeps: delays, visibility
// timeouts, retention, deduplication, restore windows, schedules, retries of a FIFO topic, access keys, sessions and CA
// certificates. Hosts must then release the memory. The checker uses its own queues and topic, no request is in
// progress during a sleep, and a subscriber fails only in seeds with a key service.
//
// Wrong clock (wrongclock.go) sets the clock of a single machine ahead and back, by months and then by hours or days.
// No message may expire, the timestamps must be right after the large jump, and the status must report the small one.
// It ends the seeds in which the machine stays alone, and does not wait for the hour after which expiry resumes.
//
// Adoption (adoption.go) runs "chasqui dev" on a machine beside the cluster, and then "serve --adopt-dev". It cuts the
// power or kills the process at about half of the steps of the adoption, and sometimes returns to dev in between. The
// adoption must complete, with all acknowledged messages and without the deleted ones. The machine has two queues, no
// topics, no access keys, and no other faults.
//
// Declared queues (declared.go) gives each machine a queue file that changes at each start. As soon as the machine
// says that it is ready, in its output or at /readyz, it must have these queues with their settings. Their messages
// must survive the restarts. It declares no topics, does not use --compat, and ends before the finales.
//
// Takes (takes.go) scans a queue of its own while hosts fail, and deletes, moves or changes messages in it. A scan must
// show each waiting message once, a moved message must arrive once, and consumers must get what a scan shows. It
// deletes no destination, moves nothing back to an origin, and does not run beside a release.
//
// Replays (replays.go) consumes, removes and purges the messages of a queue that keeps them, and replays some while
// hosts fail. Each deleted message must be kept once, and return at most once, in the order of its group. It calls
// the actions itself instead of "msg replay", accepts an erasure that the queue reports, and does not run beside a
// release.
//
// Kept messages under pressure (shortage/kept.go) ends half of the runs of Replays. It fills one disk, shrinks all, and
// then sends and replays messages. Only the needed bytes may be erased, and no send may be rejected. It runs only on a
// healthy cluster without migrations, scheduled backups or a memory limit, and does not wait for a lasting shortage.
//
// Old copy (oldcopy.go) gives the first machine its disk from before the growth to three machines. It must exit within
// 30 s, and must not start again. No client uses the machine meanwhile.
//
// Losses (package loss) checks that only what an operator has given up is lost or redelivered. Afterwards the queues
// must work, and the status must have no new problem. It checks only its own queues, and destroys nothing unless the
// cluster is healthy. The audit ends where something is given up.
//
// Shortage (package shortage) builds backlogs of twelve shapes (sim/scenario/memory.go), with a --max-memory of 1 to
// 6 MiB. Memory must stay near the limit, small queues of two accounts must work, and caps must hold. Bodies of 2 to 4
// times the limit must arrive, and hosts may write at most six times these bytes. The checker trusts the memory that
// hosts count, and runs with one client after an upgrade is complete. It checks writes and the wait of a quiet tenant
// only without faults and migrations, and does not count forced snapshots. It does not fill disks or measure CPU time.
//
// Sessions (identity/issuer.go) checks that each frontend rejects expired, foreign and withdrawn tokens, keeps
// accepting a known key, and learns a new key within 20 s. It demands the new key only when no fault is left.
//
// Self-checks (sim/selfcheck) compare the indexes and counts in each host's memory with its data. They check a large
// state only now and then, and do not run in the scenario "playground".
package workloads
