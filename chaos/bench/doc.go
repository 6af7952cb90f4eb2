// Package bench benchmarks message queues. All systems get the same load, in alternating rounds, so that chasqui can be
// compared with its other versions, with other settings, and with other products. [Grow], [MeasureKinds] and
// [MeasureManyQueues] are benchmarks with their own loads. docs/performance.md has the results.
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
// Memory and writes are those of the host with the most, and CPU time is the sum of all hosts. The restart lasts until
// all three hosts are ready, which includes elections. The shapes deduplication, leaderless and full-disk do not fit,
// so their queues reject sends before the backlog has its full size. In many-clients, 300 clients each have a request
// of 1 MB in progress.
package bench
