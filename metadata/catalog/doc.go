// Package catalog is the state machine of the metadata service. It stores all queues with their attributes, the slots
// of their partitions, the backend hosts, and the hosts of each slot. It also stores the accounts, users and access
// keys.
//
// The package is pure: it uses no clock, lock, goroutine, I/O or random number. [Catalog.Apply] takes encoded [Command]
// values and the replicated time, and returns one [Result] for each command. The same commands give the same state and
// the same results on every host. Package metadata/server replicates the commands with raft, serves clients, and holds
// the lock.
//
// Three rules make retries and caches safe:
//   - A command with a request id takes effect once. Its result is remembered for ten minutes of replicated time, so a
//     retry after an unknown outcome gets the first attempt's result.
//   - Records are immutable. A change replaces the record by another one. So a *Queue may always be read without a
//     lock, and a snapshot is a copy-on-write clone of the B-trees that takes constant time.
//   - Versions come from one counter for the whole catalog and grow with every change, also when a queue is deleted and
//     created again. Of two records with the same name, the one with the higher version is the newer one.
//
// A large installation can spread its queues over shards. Each shard is a catalog too ([NewShard]), and holds only
// queues. The root catalog holds everything else, including the [Ring], which maps queue names to shards.
//
// Read catalog.go first, then queues.go (the rules of SQS), deletion.go (deleting and restoring queues), placement.go,
// cluster.go, slot.go and identities.go; snapshot.go defines the snapshot format.
package catalog
