// Package server implements a metadata host. Three or five of these hosts replicate the catalog with Raft. The catalog
// (package metadata/catalog) is the state machine that knows all queues, all backend hosts, and the slots. A slot is a
// Raft group of backend hosts that stores partitions of many queues. Clients import package metadata instead, which
// links neither Raft nor the write-ahead log.
//
// A [Server] has three jobs:
//
//   - On the leader, it executes the writes and reads of clients. Both are linearizable, except for a few reads that
//     clients poll.
//   - On the leader, it runs the manager: the control loops that register backend hosts, assign slots to them, and move
//     replicas. The loops store no plans, so a new leader continues from what it observes.
//   - On every host, it receives the heartbeats of all other hosts, and tells clients which host leads each slot.
//
// Large installations have two more features. The queues can be split over additional Raft groups, the shards; the
// group that holds everything else is the root. And the backend hosts can be split into cells, each with its own slots.
// The metadata hosts manage the first cell. Each further cell has its own managers, which run the same Server on a
// catalog without queues.
//
// The level is the protocol version on which all hosts have agreed. A constant such as feature.ErasedBytes is the
// level from which a feature may be used.
//
// # Terms
//
//   - An installation, or cluster, is all hosts together. A host is one chasqui process with its data directory. It can
//     have several roles: metadata host, backend host, frontend and load balancer. A machine is a computer.
//   - A single machine is an installation that one host with all roles has bootstrapped alone. It can grow to three.
//   - An incarnation is a random number that identifies a data directory. A boot number identifies one process that has
//     run on that directory.
//   - A replica is identified by its host's ID and a number. The replicas that bootstrapped a Raft group have the
//     number 0, and each replica that is added later has a new number.
//   - An operator drains a backend host before a temporary stop, which moves its leaderships away. A leaving host is
//     being removed, which moves its replicas away too.
//   - The edge hosts are the frontends and the load balancers. A zone is a data center.
//   - A cell is bootstrapped when its slots get their first hosts. It is open while it gets new queues, and
//     otherwise closed.
//   - The ring is the table that maps queues to shards. It is nil if there are no shards.
//   - A pin is a TLS key that the hosts accept. A pin file is the static list of pins with which a host is configured.
//   - A blocker is a text that tells operators why something cannot happen yet. It is "" if nothing prevents it.
//
// # Conventions
//
// The field host (a node.Host) is this process's access to the clock, the disk, the log and goroutines. The field
// machine is the Raft state machine: machine.read(f) calls f with this host's catalog, under a lock. [Server.view]
// returns a snapshot of the catalog's records of hosts and slots. Both may be stale, unless a read barrier precedes
// them. node.WaitAligned waits for the next tick of an interval, and fails when its context ends.
//
// # Files
//
// Serving requests, in reading order:
//
//	config.go         the settings
//	server.go         the Server, its background tasks and its RPC methods
//	machine.go        the lock around the catalog
//	group.go          proposals and read barriers
//	routing.go        finding the leader that must serve a request
//	service.go        reads of queues
//	change.go         writes
//	identities.go     reads of accounts, users and encryption keys
//	sender.go         who has sent a request
//	trail.go          the audit trail
//
// Managing backend hosts:
//
//	heartbeat.go      the handler of their heartbeats
//	liveness.go       the latest heartbeat of each process
//	relay.go          relaying a heartbeat to the leader
//	registration.go   which process of a host may serve
//	register.go       recording hosts and their processes in the catalog
//	manage.go         the manager's main loop, and the first assignment of slots
//	topology.go       the members and the leader of each slot
//	place.go          moving replicas and leaderships
//	restarts.go       detecting crash loops
//	grow.go           adding slots
//	giveup.go         recovering slots that have permanently lost their quorum
//	stored.go         summing up stored bytes, for storage quotas
//
// Moving partitions between slots:
//
//	migrate.go        driving a migration
//	split.go          giving a queue another partition
//	balance.go        taking load off hot slots
//	evacuate.go       emptying cells and overfull slots
//
// Frontends and load balancers:
//
//	edge.go           their heartbeats, and the division of rate limits
//	vips.go           assigning virtual IPs to balancers
//	outofsync.go      making Kubernetes wait for replicas that are out of sync
//
// The cluster as a whole:
//
//	hostkeys.go       admitting hosts, and revoking their keys
//	members.go        replacing metadata hosts
//	levels.go         raising the level after a rolling upgrade
//
// Cells and shards:
//
//	report.go         how the managers of a cell report to the metadata hosts
//	cells.go          how the metadata hosts receive these reports
//	celldecisions.go  registering, opening and closing cells
//	cellstatus.go     the status and the problems of cells
//	shards.go         starting the replicas of shards
//	shardfiles.go     what a host stores on disk about shards
//	logouts.go        what it stores about logouts from the web console
//	shardreports.go   how the leaders of shards report to the other hosts
//
// For operators:
//
//	status.go         the status of the cluster
//	problems.go       cluster-wide health problems
//	backups.go        the age and the problems of backups
//	metrics.go        the metrics
//	stopped.go        reading the catalog from the disk of a stopped host
package server
