// Package metadata is the client of the metadata service, and defines its RPC messages. The service knows which queues
// exist, and which slots hold their partitions. A slot is a Raft group of backend hosts that stores partitions of many
// queues. Three or five metadata hosts replicate this table, the catalog, with Raft (package metadata/catalog is the
// state machine). The service tolerates the failure of a minority of these hosts.
//
// The main types are:
//
//   - [Cache] keeps queue records and slot leaders in memory. Frontends use it for every request. Stale entries are
//     safe, even during an outage of the service, because backend hosts check the version of the queue's settings in
//     every command.
//   - [Client] sends requests to the service. Writes and reads go to the leader and are linearizable: if two clients
//     create a queue with different attributes at the same time, one of them fails. A write has a request ID and takes
//     effect once, however often the client retries it.
//   - [Registrar] sends the heartbeats of a backend host to the metadata hosts twice a second.
//   - [Announcer] sends the heartbeats of a frontend or a balancer. Balancers find the frontends in the [Topology].
//   - [Status] describes the whole cluster for operators. No request depends on it.
//
// An acknowledged write is on the disks of a majority of the metadata hosts, and every later read sees it. The slot
// leaders in a [Topology] are only hints from the latest heartbeats. If a hint is stale, the backend host responds that
// it is not the leader.
//
// Package metadata/server implements a metadata host. Only binaries that run such a host import it. Package
// frontend/services/console/diagnosis interprets a [Status].
//
// # Terms
//
//   - A host is one chasqui process with its data directory. A machine is a computer, and a zone is a data center.
//   - A cell is a group of backend hosts with its own slots. The metadata hosts manage the first cell. Each further
//     cell has its own managers, which report to the metadata hosts.
//   - A very large catalog is split into shards, which are Raft groups that store the queue records, and a root, which
//     stores everything else. The ring is the table that maps queues to shards.
//   - A version is the value of a counter that grows with every change of the catalog. A record has the version of its
//     latest change.
//   - A copy is a voting replica. An obstacle is a text that says why an operation is not safe, or "" if it is.
//   - A parameter or field of the type node.Host is no other host, but this process's access to the clock, the log,
//     random numbers and goroutines (tasks).
//
// # Conventions
//
// The feature level is the protocol version on which all hosts have agreed. A constant such as feature.ErasedBytes is
// the level from which a feature, or a field of a message, may be used.
//
// A Fields method both encodes and decodes a message (package node/msgpack). Its call of Begin takes the number of
// fixed fields, and one boolean for each optional field, which says whether to write that field. The optional fields
// before a written one are written too. Begin returns how many of the optional fields are present. Fields.Reads is true
// while decoding. The last argument of a call such as f.String is a size limit. f.Cut is like f.String, but truncates a
// longer string.
//
// # Files
//
// The path of a request, in reading order:
//
//	cache.go          the cache that frontends use
//	cachequeues.go    its queue records
//	cachetopology.go  its slot members and leaders
//	client.go         the client, and its basic requests
//	deletion.go       deleting and restoring queues
//	present.go        which of many queues exist or can be restored
//	attempts.go       finding the leader, retries and hedging
//	routing.go        choosing the shard, if the catalog is split into shards
//	methods.go        the RPC methods
//	errors.go         the errors
//
// Heartbeats:
//
//	beat.go           the loop that sends any kind of heartbeat
//	registrar.go      the registration of a backend host
//	heartbeat.go      the messages of a backend host
//	topology.go       the members and leaders of all slots
//	edge.go           the heartbeats of frontends and balancers, which carry the next three
//	served.go         counts of requests
//	declines.go       background work that a frontend cannot do
//	logouts.go        logouts from the web console
//	logoutstore.go    how frontends store them at the metadata hosts
//	stored.go         stored bytes, for storage quotas
//	cells.go          reports about cells (further groups of backend hosts)
//	shardreport.go    reports about shards of the catalog
//
// The status of the cluster:
//
//	status.go         the message
//	clientstatus.go   collecting it from all metadata hosts
//	raftgroups.go     the Raft groups in a status, and their voters
//	maystop.go        whether a host can be stopped safely
//	survival.go       which failures the cluster would survive
//	machines.go       which hosts share a machine
//	layout.go         unsafe placements of replicas
//	lag.go            followers that lag
//
// Further requests:
//
//	records.go        lists of queues and subscriptions
//	pages.go          reading lists to their end
//	migrations.go     moving and adding partitions
//	identities.go     accounts, users and access keys
//	datakeys.go       the keys that encrypt messages
//	hostkeys.go       inviting, revoking and draining hosts
//	giveup.go         continuing without hosts that are permanently lost
//	backups.go        backups and restores
//	trail.go          the audit trail
//	vips.go           the virtual IPs of the balancers
package metadata
