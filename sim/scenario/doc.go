// Package scenario says what happens in a run: which hosts there are, what their clients do, and what breaks when.
//
// A [Scenario] is a value. [Draw] makes one from a seed, [Named] returns one that was written by hand, and [Read] reads
// one from a file. Package sim executes scenarios in a simulated world, and package chaos/suite does so with real
// processes, where fewer kinds of faults are possible.
//
// To keep a scenario, give it a name in named.txt. "sim explain --seed 7" prints the scenario of a seed as JSON, which
// you can edit and replay. "sim replay --keep DIR" writes the same JSON to DIR/config.json.
//
// Reading order: scenario.go, topology.go (the hosts), faultkinds.go and features.go (one row for each kind of fault
// and each feature), draw.go, drawfaults.go, named.go, find.go.
//
// # What seeds draw
//
// A seed draws from three tables: the kinds of faults (faultkinds.go), the features of clusters and operators
// (features.go), and the features of clients (sim/workload/features.go). Small seeds, validation, shrinking and
// "sim explain" read the same rows. Seeds never have the faults lying-disk and stale-read, which violate the
// guarantees.
//
// Every pair of features, and every pair of a feature and a fault, occurs in some seed, unless chasqui rejects the pair
// or a release cannot take part. "sim explain --seeds 300" lists the pairs that seeds 1 to 300 lack, and why.
//
// A large seed has about 21 features, 11 hosts, and 13 faults in 25 s. A small seed (small.go) keeps one or two
// features of a drawn scenario, and their dependencies. It has one or two slots, about 13 faults in 13 s, and the same
// checkers. Only large seeds open the data of old releases, and are long enough for "chasqui move back".
//
// Endings that test only the cluster, such as faults that persist, run mostly in small seeds (endings.go).
//
// A storm (storm.go) has a standard queue and a FIFO queue in one slot, frequent snapshots, and no ending. Four rounds
// of transient faults come before the faults of a small seed. A batch mixes the three sizes (mix.go), and "sim mix"
// measures how soon a mix finds injected bugs.
//
// Some seeds mix this version with a release or with the next version. "make sim" postpones them during its first
// minute, and builds each version when a seed first needs it.
//
// # Rare moments
//
// Faults at random times seldom hit a short operation, or the same process twice. So seeds also have:
//
//   - Aimed faults (aim.go). A host crashes, pauses or loses its links within 100 ms after a step of an operation, such
//     as a handover, a transfer, a backup or a replacement. The fault recurs at up to three later steps.
//   - Repeated faults. A drawn fault recurs on the same hosts.
//   - Relapses (relapse.go). At the end, a fault hits each new leader of a Raft group, until one process has been hit
//     twice. Liveness is checked each time.
//   - Turns (turns.go). Every third small seed sets up the conditions that some rare rules about loss or order need,
//     and may have more hosts, slots and features. Any 160 consecutive seeds of "make sim" have all turns.
//   - Pair seeds (pairseeds.go). Another third of the small seeds let about five features work in the states that
//     states.go lists: a backlog on disk, an even number of voters, a subscriber outage, silently dropped connections,
//     and a restart from a snapshot. Rounds of 24 such seeds share out all features, including new ones. Any 360
//     consecutive small seeds draw each pair of a feature and a state, except those that states.go lists as impossible.
//     "sim run --details" prints the pairs that a batch has really reached (sim/internal/checkers/pairs.go).
//
// "sim bugs --group moments" searches for the bugs that need these seeds.
//
// # Layouts
//
// Most seeds have three equal zones. The others are in alone.go and datacenters.go:
//
//   - One seed in 25 begins with one machine, which usually grows to three. These seeds have all features of clients,
//     few features of clusters, and no damaged disk.
//   - Two data centers have a tiebreaker, 1 to 20 ms away. The link between the data centers breaks, also in one
//     direction and permanently, or a site loses power or is destroyed. The rules about loss and liveness must hold.
//     The tiebreaker must never store the keyring, and must hand over within a minute when it is not needed.
//   - Zones are unequal: three replicas are on 2+1, 2+2, 2+1+1 or 2+2+1 backend hosts, or five on 2+2+1, 3+2+1, 3+2 or
//     3+3. A host dies whose replacement could give a zone a majority. No finished change of a slot may give a zone a
//     majority that it did not have, until an operator removes a host.
package scenario
