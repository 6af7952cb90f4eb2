package experiments

// The cells that claims quote. The last three exist only in runs without faults.
var (
	sendBefore   = cell{"send, median", "before"}
	sendDuring   = cell{"send, median", "during"}
	slowestSends = cell{"send, 99th percentile", "during"}
	rateBefore   = cell{"messages sent", "before"}
	rateDuring   = cell{"messages sent", "during"}
	rateAfter    = cell{"messages sent", "after"}
	pause        = cell{"longest gap in sends", "during"}
	failed       = cell{"errors", "during"}
	late         = cell{"messages late", "during"}
	repeated     = cell{"messages repeated", "during"}
	unavailable  = cell{"messages unavailable", "during"}
	lostDuring   = cell{"messages lost", "during"}
	calmLatency  = cell{"end to end, median", "no fault"}
	calmLate     = cell{"messages late", "no fault"}
	calmRepeated = cell{"messages repeated", "no fault"}
)

const allBackends = "backend-1 backend-2 backend-3"

// Questions are the experiments of docs/design-review.md. Each runs its file as it is, and with one edit. Times are in
// milliseconds. The ranges are wide, because each version of the product and each seed gives other numbers.
var Questions = Set{
	{Name: "leader-dies", sides: []side{{
		claim: survives("Sends pause for %s, until the followers have elected a leader. Clients see %s errors, and "+
			"no message is lost.", pause.between(300, 2000), failed.zero()),
	}, {
		edit:    replacing("queue jobs", "queue jobs ChasquiReplication=leaderless"),
		setting: "The host that leads the only slot loses power, but the queue is leaderless.",
		claim:   survives("A queue without a leader needs no election, and pauses for %s.", pause.atMost(299)),
	}}},
	{Name: "split-brain", sides: []side{{
		claim: survives("The old leader cannot commit without a majority. The other two hosts take over after %s, "+
			"and %s messages are delivered twice.", pause.between(300, 2000), repeated.zero()),
	}, {
		edit: replacing("leader:slot-0", "backend-1 backend-2"),
		setting: "Each backend host is partitioned from the other two, but the frontends still reach all " +
			"three.",
		claim: survives("Now no host reaches another. Sends pause for %s, until the partition ends, and no message "+
			"is lost.", pause.between(4500, 10_000)),
	}}},
	{Name: "rolling-restart", sides: []side{{
		claim: survives("Each host hands over its leadership before it stops. The longest pause is %s, and clients "+
			"see %s errors.", pause.atMost(200), failed.zero()),
	}, {
		edit:    replacing("stop", "power"),
		setting: "The backend hosts lose power, one at a time.",
		claim:   survives("Without the handover, sends wait %s for an election.", pause.between(300, 2000)),
	}}},
	{Name: "metadata-down", sides: []side{{
		claim: survives("Frontends use their caches. The rate of sends is %s before the outage and %s during it, "+
			"with %s errors.", rateBefore.between(18, 22), rateDuring.between(18, 22), failed.zero()),
	}, {
		edit:    adding("12s kill frontend-1 frontend-2"),
		setting: "All metadata hosts lose power, and both frontends restart during that outage.",
		claim: survives("The frontends restart with empty caches, so %s requests fail before the metadata service "+
			"is back.", failed.atLeast(10)),
	}}},
	{Name: "wrong-clock", sides: []side{{
		claim: survives("Timeouts follow the clocks of a majority, so %s messages are delivered twice.",
			repeated.zero()),
	}, {
		edit: replacing("leader:slot-0", allBackends),
		setting: "The clocks of all backend hosts jump ahead by a minute, while consumers work on messages " +
			"that are hidden for 30 seconds.",
		claim: breaks("When all clocks jump, %s messages go to a second consumer while the first still works on "+
			"them.", repeated.atLeast(1)),
	}}},
	{Name: "power-loss", sides: []side{{
		claim: survives("After a power loss of 2 s, sends pause for %s in all. Every acknowledged message was "+
			"synced, so %s are lost.", pause.between(2000, 12_000), lostDuring.zero()),
	}, {
		edit: adding("9s lying-disk " + allBackends + " for 2s"),
		setting: "All machines lose power while messages wait. For the last second, the backend disks have " +
			"reported each fsync without doing it.",
		claim: breaks("These disks report an fsync without doing it, and %s acknowledged messages are lost.",
			lostDuring.atLeast(1)),
	}}},
	{Name: "slow-disk", sides: []side{{
		claim: survives("The slowest sends take %s (p99). Then another host takes the lead, so the median during "+
			"the fault is %s.", slowestSends.between(200, 2000), sendDuring.atMost(20)),
	}, {
		edit:    replacing("leader:slot-0", allBackends),
		setting: "Each fsync of every backend host takes 200 ms longer.",
		claim:   survives("With no fast disk left, the median send takes %s.", sendDuring.between(200, 800)),
	}}},
	{Name: "hung-disk", sides: []side{{
		claim: survives("The process exits when its disk has not responded for 3 s, and another host takes the "+
			"lead. Sends pause for %s.", pause.between(2500, 6000)),
	}, {
		edit: replacing("leader:slot-0", "backend-1 backend-2"),
		setting: "Two of the three backend disks stop responding, but the processes and the network still " +
			"work.",
		claim: survives("One working disk is no majority, so sends pause for %s, until the disks respond again.",
			pause.between(7500, 18_000)),
	}}},
	{Name: "full-disks", sides: []side{{
		claim: survives("Sends are rejected for %s, and resume when there is free space. Consumers still receive "+
			"the waiting messages, of which %s are late.", pause.between(5000, 12_000), late.zero()),
	}, {
		edit:    replacing(allBackends, "backend-1"),
		setting: "One of the three backend disks is full while messages wait.",
		claim:   survives("Two disks with free space are a majority, so the longest pause is %s.", pause.atMost(4000)),
	}}},
	{Name: "two-disks", sides: []side{{
		claim: breaks("The queue stops, because one replica cannot know whether it has every message. %s waiting "+
			"messages are unavailable until an operator acts, and in this run %s are lost.",
			unavailable.atLeast(20), lostDuring.zero()),
	}, {
		edit:    replacing("backend-1 backend-2", allBackends),
		setting: "All three disks die while messages wait.",
		claim:   breaks("No copy is left, and %s acknowledged messages are lost.", lostDuring.atLeast(20)),
	}}},
	{Name: "five-replicas", sides: []side{{
		claim: survives("Two lost disks now cause a pause of %s, and %s messages are unavailable. Before the "+
			"fault, the median send takes %s.", pause.atMost(3000), unavailable.zero(), sendBefore.atMost(6)),
	}, {
		edit:    replacing("backend-1 backend-2", allBackends),
		setting: "Three disks die while messages wait. Each message has five copies.",
		claim: breaks("The two remaining disks are no majority, so the queue stops with %s messages unavailable.",
			unavailable.atLeast(20)),
	}}},
	{Name: "three-zones", sides: []side{{
		claim: survives("With three data centers, sends pause for %s, and no message is lost. Before the fault, "+
			"the median send takes %s.", pause.atMost(10_000), sendBefore.atMost(6)),
	}, {
		edit:    adding("distance 10ms"),
		setting: "One of three data centers burns down. They are 10 ms apart.",
		claim: survives("The data centers are now 10 ms apart, so a round trip takes 20 ms. A send needs one to three "+
			"of them, and the median is %s even before the fault.", sendBefore.roundTrips(1, 3, 20)),
	}}},
	{Name: "two-zones", sides: []side{{
		claim: breaks("No. The data center with two of the three replicas is lost, and the rate of sends falls "+
			"from %s to %s until an operator acts.", rateBefore.atLeast(20), rateAfter.zero()),
	}, {
		edit:    replacing("zone-1", "zone-2"),
		setting: "The smaller of two data centers burns down.",
		claim:   survives("The smaller data center is lost, and sends continue at %s.", rateAfter.atLeast(20)),
	}}},
	{Name: "far-hosts", sides: []side{{
		claim: survives("With replicas that are 40 ms apart, the median send takes %s instead of %s. It waits for "+
			"one round trip of 80 ms.", sendDuring.roundTrips(1, 1, 80), sendBefore.atMost(localSendMs)),
	}, {
		edit:    replacing("queue jobs", "queue jobs ChasquiReplication=asynchronous"),
		setting: "A packet between any two backend hosts takes 40 ms longer, and replication is asynchronous.",
		claim:   survives("A send takes %s, but is acknowledged when only one disk has it.", sendDuring.atMost(6)),
	}}},
	{Name: "lost-responses", sides: []side{{
		claim: survives("Producers retry sends that had already succeeded, and consumers get %s messages more "+
			"than once.", repeated.atLeast(5)),
	}, {
		edit: replacing("queue jobs", "queue jobs ChasquiDelivery=exactlyOnce"),
		setting: "The clients' connections break five times while many sends are in flight, and the queue " +
			"deduplicates retries.",
		claim: survives("The queue recognises each retry by its deduplication ID, and consumers get %s messages "+
			"more than once.", repeated.zero()),
	}}},
	{Name: "slow-consumers", sides: []side{{
		claim: survives("Work takes 1 s on average, and so does the timeout. Although nothing fails, %s messages "+
			"are delivered more than once.", calmRepeated.atLeast(10)),
	}, {
		edit:    replacing("VisibilityTimeout=1", "VisibilityTimeout=10"),
		setting: "Consumers work for 1 s on average, and their messages are hidden for 10 s.",
		claim: survives("Now %s messages are delivered more than once, but a dead consumer's messages would wait "+
			"ten times as long.", calmRepeated.atMost(1)),
	}}},
	{Name: "failing-messages", sides: []side{{
		claim: survives("In a FIFO queue, yes. Consumers fail at 5 %% of the messages, and each failure blocks its "+
			"message group. %s messages are more than a second late, and the median message arrives after %s.",
			calmLate.atLeast(50), calmLatency.atLeast(100)),
	}, {
		edit: replacing("jobs.fifo", "jobs"),
		setting: "Consumers fail at one message in 20, which returns after its visibility timeout. The queue " +
			"has no order.",
		claim: survives("A standard queue delivers past a failed message: %s are late, and the median is %s.",
			calmLate.zero(), calmLatency.atMost(20)),
	}}},
}
