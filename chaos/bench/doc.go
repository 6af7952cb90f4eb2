// Package bench benchmarks message queues. All systems get the same load, in alternating rounds, so that chasqui can be
// compared with its other versions, with other settings, and with other products. [Grow], [MeasureKinds] and
// [MeasureManyQueues] are benchmarks with their own loads. docs/performance.md has the main results. The results below
// are also from two cores of an AMD EPYC, which the hosts shared with the clients.
//
// # Commands
//
//	bin/bench bin/chasqui "GOMAXPROCS=1 bin/chasqui"            compare any two commands
//	make peers ONLY=light STEADY=10s                            latency at a steady 100 batches per second
//	make peers ROUND_TRIP=5ms                                   delay packets between hosts, on Linux
//	make features ONLY="FIFO|push"                              compare features with a plain send, drain or file copy
//	TMPDIR=/dev/shm bin/bench --only "one client"               a single send on an idle cluster, without a disk
//	go test ./chaos -run - -bench Failover                      the outage after a kill; fails above five seconds
//	go test ./frontend -run - -bench 'SignedSend|Webhook'       the frontend's CPU time for one request
//
// With ROUND_TRIP, the output says how long a round trip really took. "make footprint" fails if a result misses its
// target. "make recovery" needs 25 GB of disk, and with PEERS=1 measures JetStream and RabbitMQ too.
//
// # Small differences
//
// "make compare ONLY=costs" gives both programs the same requests, and alternates many times per second. It reports the
// rate, and the CPU time, allocations and written bytes per message. Where perf can count them, it adds instructions,
// system calls and fsyncs. The background work of one program also slows the turns of the other, so read the rate
// together with the costs. To see the noise, compare a program with itself:
//
//	bin/bench --costs --only costs bin/chasqui bin/chasqui
//
// # Stalls
//
// Clients that wait for each response hide stalls. So a steady load counts each send from the moment at which it was
// due, and lists each stall above 20 ms with the times of two probes in the same period. One probe syncs the same disk,
// and the other only wakes up. A late wake-up means that the machine had no free CPU. For other stalls, fetch
// /debug/pprof/trace from the admin address of each host. Tracing itself pauses a host for about 10 ms each second.
//
// Hosts on one machine stall together. They share a disk, and all do their periodic work at the same moments.
//
// # Where the time goes
//
// With 16 clients that send batches, the cores are idle for a quarter of the time, because each client waits for its
// response. An execution trace shows that a request spends 66 % of its time waiting for the slot's leader to commit it,
// and 26 % waiting for a core. The leader has one log entry in flight at a time, so a request first waits for the
// previous entry.
//
// An incompressible send of 64 KiB allocates twelve times its size on the three hosts together, but each copy costs
// less than 1 % of the CPU time. Reusing these buffers would therefore gain little, and risk their use after release.
// Reading a request into one buffer, a smaller buffer for RPC, and GOGC=100 also make little difference.
//
// No single function dominates a request. Each of these changes saved less than 5 % of the CPU time in most rows:
// profile-guided optimization, huge pages for the heap, one system call for each response, and a table for JSON
// escapes. A longer wait for larger log entries saves up to a tenth, but leaves the cores idle for as long.
// Direct I/O for the followers' segments gains about 6 %, and would need a second way to write them. The pages in
// docs/decisions say why chasqui neither uses a faster HTTP server nor responds to a delete before its commit.
//
// # Backlogs
//
// [MeasureBacklogs] checks the rules of docs/sizing.md on three hosts with --max-memory 16. It builds backlogs of 2 and
// 20 times the limit in each shape, kills and restarts all hosts, and drains the backlog. A run fails if a message is
// missing or damaged, if a small queue beside the backlog gets an error, or if it exceeds a bound in backlogs.go. The
// bound on writes applies to bodies of 1 KiB and more.
//
//	make backlogs SHAPES=plain,noisy-tenant FACTORS=20
//	make backlogs SHAPES=plain,noisy-tenant FACTORS=128 DEFAULTS=1    # 2 GiB, with the default --max-memory
//
// All shapes take about 30 minutes, and full-disk needs root. PEERS=1 runs RabbitMQ and JetStream too. Delayed and
// retried messages wait 15 seconds in the smaller backlog, and 90 in the larger one.
//
// Each cell has one run for 32 MiB and one for 320 MiB. Memory and writes are those of the host with the most, and CPU
// time is the sum of all hosts. The restart lasts until all three hosts are ready, which includes elections.
//
//	shape            body, KiB   peak memory, MiB   written per byte   CPU per message, ms   restart, s
//	plain            1           91, 109            3.6, 2.7           0.081, 0.093          4.2, 4.9
//	never-deleted    256         116, 121           2.2, 2.1           7, 5.8                4.9, 6.1
//	four-groups      16          112, 119           2.3, 2.1           0.45, 0.35            4.1, 4.6
//	locked-group     48          101, 114           2.2, 2.1           1, 1                  4.2, 5.7
//	noisy-tenant     4           116, 115           2.4, 2.3           0.18, 0.14            4.4, 4.9
//	delayed          32          107, 126           2.0, 2.2           0.94, 0.74            4.9, 5.5
//	retried          32          97, 104            2.2, 2.1           1.2, 1                4.4, 5.2
//	dead-letters     4           102, 103           2.2, 2.2           0.45, 0.37            4.2, 5.8
//	subscriber-503   32          110, 98            3.0, 2.5           2.6, 2.3              4.4, 4.6
//	many-queues      4           94, 122            3.3, 2.5           0.43, 0.47            5.3, 5.6
//	all-slots        100         117, 121           2.0, 2.1           2.5, 2.8              4.3, 5.7
//	consumed-logs    10          106, 113           3.8, 4.1           0.7, 0.7              4.3, 5.8
//	many-clients     100         121, 227           2.1, 2.1           3.3, 2.8              4.1, 4.8
//	deduplication    0.2         105, 109           11.4, 17.1         0.14, 0.19            4.6, 6.6
//	leaderless       16          121, 115           5.2, 3.5           1.4, 1                5.7, 5.6
//	full-disk        64          99, 98             not counted        1.5, 1.9              4.8, 4.7
//
// Small queues got no errors, and the redrive had at least 0.64 of the rate of sends. The last three shapes do not fit,
// so their queues reject sends before the backlog has its full size. In many-clients, 300 clients each have a request
// of 1 MB in progress.
//
// With default settings and a backlog of 1 GiB, a host takes 102 MiB in plain, 116 MiB in locked-group, and 334 MiB in
// many-clients, where its frontend holds the requests.
package bench
