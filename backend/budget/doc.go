// Package budget divides the memory and the disk of a backend host among its queues, so that a shortage throttles the
// queue that causes it, and not its neighbours. [Decide] is the policy: a pure function from [Facts] to a [Plan], which
// says what each queue may add, keep in memory and reload from disk. [Host] collects the facts, and caches the plan.
//
// Nothing here is replicated, and no applied command depends on it. Each host counts all its replicas, and decides for
// the slots (Raft groups) that it leads.
//
// # Terms
//
//   - A queue consists of partitions, and belongs to an account. A message is resident while it is in memory.
//   - A partition frees memory by spilling waiting messages into segments, which are batches on disk, and reloads them
//     for its consumers. It can also keep only a message's header in memory, which is everything except the body.
//   - The window of a FIFO partition is its resident headers, among which receives search for a message group that is
//     not locked by a message in flight.
//   - An overdraft is a bounded allowance beyond a limit, which keeps small queues and consumers working.
//   - A host's peers are the hosts with which it shares a slot.
//
// # Shares
//
// Waiting messages get [WaitingBytes] of memory, whatever the host's limit is, and the rest of them wait on disk.
// Each queue gets a share of it, and so does each slot, whose idle queues go to disk first. These rules never reject a
// send or stop a reload. The limit is for data that cannot leave memory, such as deduplication IDs and messages in
// flight.
//
// As the host fills, it forms a pool that is a multiple of the free space. It divides the pool fairly among the
// accounts, and each account's share among its queues. A queue above its share must not grow. So one queue alone can
// fill most of a host, and all shares shrink as the host fills. Network switches divide their buffers in the same way
// (dynamic queue length thresholds). There is one pool for each of three activities, with a different multiple:
//
//	          0 %           50 %             75 %             90 %     100 %
//	memory    |--------------|----------------|----------------|--------|-- overdraft --|
//	the largest queues:      spill            stop reloading   reject sends
//	disk      |------------------------------------------------|--------|-- reserve ----|
//
// # Reading order
//
// A new limit belongs in the file that answers its question:
//
//	limits.go      how much? All thresholds and allowances
//	policy.go      which pools are there, and how large are they?
//	table.go       what is a queue's share of a pool?
//	sizes.go       how is a share found without visiting all queues?
//	admit.go       which commands obey a limit (Kind.Rules), and may a queue add messages (Plan.Admit)?
//	keep.go        may a partition keep or reload messages (Plan.Keep, Plan.MaySearch, Turns.MayReload)?
//	host.go        what do the replicas of this host hold?
//	arrivals.go    how much may be on its way (Host.Arrive), or migrate here (Host.Reserve)?
//	kept.go        when must the deleted messages that queues keep be erased (KeptPolicy)?
//	overdraft.go   how much may a topic store in full queues (Overdraft)?
//
// Limits that do not depend on a host's free space are in other packages: the caps and rates that operators set, and
// the disk space that is reserved for the write-ahead log.
package budget
