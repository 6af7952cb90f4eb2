package experiments

import (
	"fmt"
	"slices"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/bugs"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// noRecovery ends a run with its load.
const noRecovery time.Duration = 1

// work is the load of each queue of an experiment.
type work struct {
	producers, consumers int
	producer             workload.Producer
	consumer             workload.Consumer
}

// steady has producers that send one message at a time, and a consumer that keeps up.
func steady(producers int, rate float64) work {
	return work{producers, 1, workload.Producer{Rate: rate}, workload.Consumer{Max: 10, WaitSeconds: 5, ThinkMs: 20}}
}

// even is steady with equal gaps between sends.
func even(producers int, rate float64) work {
	w := steady(producers, rate)
	w.producer.Even = true
	return w
}

// unchanged reports whether two rates of an even load differ by less than a tenth.
func unchanged(before, after float64) bool { return after > 0.9*before && after < 1.1*before }

// on adds queues with this work to a plan.
func (w work) on(plan *workload.Plan, queues ...workload.Queue) {
	for _, q := range queues {
		q.VisibilitySeconds = 2
		w.producer.Queue, w.consumer.Queue, w.producer.BatchMax = q.Name, q.Name, max(1, w.producer.BatchMax)
		w.producer.BodyBytesMin, w.producer.BodyBytesMax = 100, 100
		plan.Queues = append(plan.Queues, q)
		plan.Producers = append(plan.Producers, slices.Repeat([]workload.Producer{w.producer}, w.producers)...)
		plan.Consumers = append(plan.Consumers, slices.Repeat([]workload.Consumer{w.consumer}, w.consumers)...)
	}
}

// only makes these queues all the work of a scenario.
func (w work) only(s *scenario.Scenario, queues ...workload.Queue) {
	s.Workload = workload.Plan{}
	w.on(&s.Workload, queues...)
}

func organised(o scenario.Organisation) func(*scenario.Scenario) { return o.Apply }

// patched is what a choice needs if a side has patches.
const patched = "a modified build of chasqui"

var orders = workload.Queue{Name: "orders"}

// Choices are the experiments of the pages in docs/interview. In holds, f[side][figure] is a cell of the table.
var Choices = Set{
	{
		Name:    "balancers",
		setting: "24 producers each send one message per second. The balancer that holds the first virtual IP loses power.",
		compare: "The fault comes after 70 seconds. Compare the longest gap in sends, in which no producer at all could " +
			"send.",
		// Clients choose anew when all addresses are held, and after a minute each is at its primary.
		text: `queue orders VisibilityTimeout=2
send orders rate=24 producers=24
receive orders consumers=1 work=20ms
5s reset client-1 client-2
70s power holder for 8s`,
		sides: []side{{title: "one pair", edit: adding("balancers 2")},
			{title: "four virtual IPs", edit: adding("balancers 4")}},
		figures: []figure{takes("median send", sends, calm, 0.5), disturbed("producers", sends, faulty),
			takes("longest send", sends, faulty, 1)},
		finding: "With several virtual IPs, fewer clients notice a dead balancer. Their wait is not shorter.",
		holds:   func(f [][]float64) bool { return f[1][1] < f[0][1]*0.6 && f[1][2] > f[0][2]/2 },
	},
	{
		Name:  "cache",
		needs: patched,
		setting: "Four producers each send 5 messages per second. A packet to the metadata hosts takes 5 ms, and they all " +
			"lose power for 8 seconds.",
		text: "0s lag frontend-1 frontend-2 from metadata-1 metadata-2 metadata-3 for 10s by 5\n" +
			"10s power metadata-1 metadata-2 metadata-3 for 8s",
		load:  func(s *scenario.Scenario) { even(4, 5).only(s, orders) },
		sides: []side{{title: "with the cache"}, {title: "without", planted: []string{bugs.WithoutCache}}},
		figures: []figure{takes("median send", sends, calm, 0.5), perSecond("sends before", sends, calm),
			perSecond("sends during the fault", sends, faulty)},
		finding: "The cache makes a send faster, and keeps queues available without the metadata service.",
		holds:   func(f [][]float64) bool { return f[0][0] < f[1][0]/2 && unchanged(f[0][1], f[0][2]) && f[1][2] == 0 },
	},
	{
		Name:  "rate-limit",
		needs: patched,
		setting: "64 producers flood one queue, and four producers each send 2 messages per second to another queue " +
			"in the same slot. An fsync takes 100 ms, and the only frontend holds 32 requests, so a small flood fills it.",
		text: "0s slow-sync backend-1 backend-2 backend-3 for ever by 100",
		load: func(s *scenario.Scenario) {
			even(4, 2).only(s, orders)
			flood := steady(64, 1000)
			flood.consumer.ThinkMs = int(time.Hour.Milliseconds())
			flood.on(&s.Workload, workload.Queue{Name: "flood"})
			s.Topology.Slots, s.Topology.Protected, s.Topology.QueueRate, s.Topology.Consoles = 1, true, 20, 1
			s.Topology.Frontends, s.FaultyPhase, s.Recovery = 1, 24*time.Second, noRecovery
		},
		sides: []side{{title: "20 requests per second for each queue", planted: []string{bugs.SmallFrontends}},
			{title: "without a limit", planted: []string{bugs.SmallFrontends, bugs.WithoutRateLimits}}},
		figures: []figure{ofQueue("flood", perSecond("messages of the flood", sends, flooded)),
			ofQueue(orders.Name, failing("sends of its neighbour that fail", sends, flooded))},
		finding: "With a limit, only the flood is rejected. Without it, the frontend fills up, and rejects all queues alike.",
		holds:   func(f [][]float64) bool { return f[0][0] < f[1][0]/4 && f[0][1] == 0 && f[1][1] > 25 },
	},
	{
		Name:  "bulkheads",
		needs: patched,
		setting: "Two queues in different slots each have 40 producers, which send once per second. The only " +
			"frontend cannot reach the leader of one slot for 8 seconds. The frontend is limited to 32 requests.",
		text: "10s cut leader:slot-0 from frontend-1 for 8s",
		load: func(s *scenario.Scenario) {
			even(40, 1).only(s, orders, workload.Queue{Name: "invoices"})
			s.Topology.Frontends = 1
		},
		sides: []side{{title: "with bulkheads and breakers", planted: []string{bugs.SmallFrontends}},
			{title: "without", planted: []string{bugs.SmallFrontends, bugs.WithoutBulkheads}}},
		figures: []figure{ofBestQueue(perSecond("sends to the other queue before", sends, calm)),
			ofBestQueue(perSecond("during the fault", sends, faulty))},
		finding: "Without bulkheads, requests for the unreachable slot fill the frontend, and the healthy slot suffers too.",
		holds:   func(f [][]float64) bool { return unchanged(f[0][0], f[0][1]) && f[1][1] < f[0][1]/3 },
	},
	{
		Name:  "deduplication",
		needs: patched,
		setting: "24 producers retry a send when they get no response. Their connections to the only frontend break " +
			"five times. Later there are two frontends, which are killed in turn. " +
			"An fsync takes 100 ms, so many sends are in flight.",
		text: "0s slow-sync backend-1 backend-2 backend-3 for 30s by 100\n1s power frontend-2 for 11s\n" +
			"7s reset client-1 client-2 for 4s by 4\n16s kill frontend-1\n22s kill frontend-2\n28s kill frontend-1",
		load: func(s *scenario.Scenario) {
			w := even(24, 8)
			w.consumers, w.consumer.BatchDelete = 3, true
			w.only(s, workload.Queue{Name: "orders", Delivery: linearizability.DeliveredExactlyOnce})
		},
		sides: []side{{title: "no IDs", change: func(s *scenario.Scenario) { s.Workload.Queues[0].Delivery = "" }},
			{title: "IDs in a cache of the frontend", planted: []string{"request-ids-in-a-cache"}},
			{title: "IDs in the replicated log"}},
		figures: []figure{messages("acknowledged", running, acknowledged),
			messages("stored twice after broken connections", between(started, 12*time.Second), storedTwice),
			messages("after a frontend's death", between(12*time.Second, time.Minute), storedTwice)},
		finding: "A cache of request IDs removes duplicates only as long as its frontend lives.",
		holds:   func(f [][]float64) bool { return f[0][1] > 9 && f[1][1] == 0 && f[1][2] > 9 && f[2][1]+f[2][2] == 0 },
	},
	{
		Name:  "metadata",
		needs: "metadata shards",
		setting: "Twelve clients each read and change their own queue's settings, while other clients send. For 8 " +
			"seconds the frontends cannot reach the leading metadata host, although the other hosts can.",
		text: "like metadata-host-missed\n10s cut leader:catalog from frontend-1 frontend-2 for 8s",
		load: func(s *scenario.Scenario) {
			s.Workload.Producers = nil
			even(4, 5).on(&s.Workload, workload.Queue{Name: "invoices"})
		},
		sides: []side{{title: "everything on each host"},
			{title: "shards that frontends know", change: organised(scenario.Organisation{Shards: 4})},
			{title: "shards, and any host forwards", change: organised(scenario.Organisation{Shards: 4, PassOn: true})}},
		figures: []figure{takes("median request", settings, calm, 0.5), disturbed("clients", settings, faulty),
			takes("longest request", settings, faulty, 1), ofQueue("invoices", perSecond("sends before", sends, calm)),
			ofQueue("invoices", perSecond("during the fault", sends, faulty))},
		finding: "Shards limit the fault to some queues. Forwarding gets around it within seconds. " +
			"The rate of sends does not fall.",
		holds: func(f [][]float64) bool {
			flows := !slices.ContainsFunc(f, func(row []float64) bool { return !unchanged(row[3], row[4]) })
			return f[1][1] < f[0][1] && f[2][2] < f[0][2]/2 && flows
		},
	},
	// Without a leader, each frontend stays with one backend host. So the next two choices have each host fail once.
	{
		Name: "backend",
		setting: "Each queue has twelve producers, which each send 5 messages per second. The three backend hosts lose " +
			"power for 2 seconds, one after the other.",
		compare: "Compare the longest gap in sends of the queues leader and leaderless.",
		text: `slots 1
queue leader VisibilityTimeout=2
send leader rate=60 producers=12
receive leader consumers=1 work=20ms
queue leaderless VisibilityTimeout=2 ChasquiReplication=leaderless
send leaderless rate=60 producers=12
receive leaderless consumers=1 work=20ms
10s power backend-1 for 2s
16s power backend-2 for 2s
22s power backend-3 for 2s`,
		sides: []side{{title: "a leader", queue: "leader"}, {title: "independent hosts", queue: "leaderless"}},
		figures: []figure{takes("median send", sends, calm, 0.5), takes("longest send", sends, running, 1),
			messages("lost", running, lost)},
		finding: "When a leader dies, all its clients wait for an election. Independent hosts take over sooner. " +
			"Neither side loses a message.",
		holds: func(f [][]float64) bool { return f[1][1] < 0.75*f[0][1] && f[0][2]+f[1][2] == 0 },
	},
	{
		Name: "replication",
		setting: "A packet between backend hosts takes 5 ms. Each host in turn is partitioned from the other two, " +
			"and loses its disk three seconds later. Consumers get each message only after 4 seconds, so it is still stored.",
		compare: "Compare the median send and the lost messages of the queues leader, leaderless and asynchronous.",
		text: `slots 1
distance 5ms backend-1 from backend-2 backend-3
distance 5ms backend-2 from backend-3
queue leader VisibilityTimeout=2 DelaySeconds=4
send leader rate=12 producers=6
receive leader consumers=1 work=20ms
queue leaderless VisibilityTimeout=2 DelaySeconds=4 ChasquiReplication=leaderless
send leaderless rate=12 producers=6
receive leaderless consumers=1 work=20ms
queue asynchronous VisibilityTimeout=2 DelaySeconds=4 ChasquiReplication=asynchronous
send asynchronous rate=12 producers=6
receive asynchronous consumers=1 work=20ms
10s cut backend-1 from backend-2 backend-3 for 4s
13s wipe backend-1 for 1s
22s cut backend-2 from backend-1 backend-3 for 4s
25s wipe backend-2 for 1s
34s cut backend-3 from backend-1 backend-2 for 4s
37s wipe backend-3 for 1s`,
		sides: []side{{title: "synchronous, with a leader", queue: "leader"},
			{title: "synchronous, independent hosts", queue: "leaderless"},
			{title: "asynchronous, independent hosts", queue: "asynchronous"}},
		figures: []figure{takes("median send", sends, calm, 0.5), messages("acknowledged", running, acknowledged),
			messages("of these lost", running, lost)},
		finding: "Asynchronous replication saves the round trip to a second host, and loses acknowledged messages.",
		holds: func(f [][]float64) bool {
			return f[2][0] < min(f[0][0], f[1][0])/2 && f[0][2]+f[1][2] == 0 && f[2][2] > 0
		},
	},
	distance,
	{
		Name:  "clusters",
		needs: "a second cluster",
		setting: "Eight queues each get 5 messages per second. All backend hosts and metadata hosts of the first cluster " +
			"lose power for 10 seconds.",
		text: "25s power backend-1 backend-2 backend-3 metadata-1 metadata-2 metadata-3 for 10s",
		load: func(s *scenario.Scenario) {
			s.Workload = workload.Plan{}
			for i := range 8 { // after the second cluster has started
				even(1, 5).on(&s.Workload, workload.Queue{Name: fmt.Sprint("jobs-", i), LateMs: 15_000})
			}
		},
		sides: []side{{title: "one cluster"}, {title: "two clusters", change: func(s *scenario.Scenario) {
			organised(scenario.Organisation{Cells: 2})(s)
			s.Topology.MigrateEvery = 0 // the queues stay where the product has placed them
		}}},
		figures: []figure{perSecond("sends before", sends, between(20*time.Second, 25*time.Second)),
			perSecond("during the fault", sends, faulty), messages("lost", running, lost)},
		finding: "The second cluster has half of the queues, and these keep working.",
		holds:   func(f [][]float64) bool { return f[0][1] == 0 && unchanged(f[1][0]/2, f[1][1]) && f[0][2]+f[1][2] == 0 },
	},
	{
		Name:  "deletion",
		needs: "a consumer that moves its offset in a log",
		setting: "A consumer receives and deletes 100 messages, while their leader loses power. Then the consumer finds a " +
			"bug in its own code, and wants them again.",
		text:  "10s power leader:slot-0 for 3s",
		load:  func(s *scenario.Scenario) { steady(1, 1).only(s, orders); s.Topology.Slots = 1 },
		guest: replay,
		sides: []side{{title: "visibility timeouts", queue: "queue"}, {title: "offsets in a log", queue: "group"}},
		figures: []figure{reaches("median end-to-end latency", calm, 0.5), messages("lost", running, lost),
			messages("received again", running, deliveredAgain)},
		finding: "Only the log can be read again.",
		holds:   func(f [][]float64) bool { return f[0][1]+f[1][1]+f[0][2] == 0 && f[1][2] == replayed },
	},
	{
		Name: "delivery",
		setting: "Each queue has six producers, which retry when they get no response. Frontends are killed four " +
			"times, and consumers abandon about one message in 50. The backend hosts are 100 ms away.",
		compare: "Compare the lost and the repeated messages of the three queues. A message that a consumer abandons does " +
			"not count as lost there, because it was delivered.",
		text: `queue at-most-once VisibilityTimeout=2 ChasquiDelivery=atMostOnce
send at-most-once rate=24 producers=6
receive at-most-once consumers=2 work=20ms fail=2%
queue at-least-once VisibilityTimeout=2
send at-least-once rate=24 producers=6
receive at-least-once consumers=2 work=20ms fail=2%
queue exactly-once VisibilityTimeout=2 ChasquiDelivery=exactlyOnce
send exactly-once rate=24 producers=6
receive exactly-once consumers=2 work=20ms fail=2%
0s lag frontend-1 frontend-2 from backend-1 backend-2 backend-3 for 20s by 100
8s kill frontend-1
11s kill frontend-2
14s kill frontend-1
17s kill frontend-2`,
		sides: []side{{title: "at most once", queue: "at-most-once"}, {title: "at least once", queue: "at-least-once"},
			{title: "exactly once", queue: "exactly-once"}},
		figures: []figure{messages("acknowledged", running, acknowledged), messages("never processed", running, unfinished),
			messages("stored twice", running, storedTwice), messages("delivered again", running, deliveredAgain)},
		finding: "At most once loses work. Only exactly once keeps a producer's retry from becoming a second message. " +
			"It still redelivers a message that its consumer has not deleted.",
		holds: func(f [][]float64) bool {
			return f[0][1] > 0 && f[0][3] == 0 && f[1][1] == 0 && f[1][2] > 0 && f[2][1]+f[2][2] == 0 && f[2][3] > 0
		},
	},
	{
		Name:    "push",
		needs:   "an application that receives pushes",
		setting: "Each queue gets 2 messages per second. The only frontend is killed, and started again.",
		text:    "16s kill frontend-1",
		load: func(s *scenario.Scenario) {
			w := even(1, 2)
			w.only(s, workload.Queue{Name: "long"})
			w.consumer.WaitSeconds = 0
			w.on(&s.Workload, workload.Queue{Name: "short"})
			s.Workload.Pushed = []workload.Pushed{{Queue: "pushed", EveryMs: 500}}
			s.Topology.Frontends, s.Topology.Applications = 1, 1
		},
		sides: []side{{title: "pull, every 200 ms", queue: "short"}, {title: "pull, with long polls", queue: "long"},
			{title: "push", queue: "pushed"}},
		figures: []figure{reaches("median end-to-end latency", calm, 0.5), emptyReceives("empty responses", calm),
			messages("lost", running, lost)},
		finding: "A long poll is about as fast as a push. Short polls are slow, and most of them bring nothing.",
		holds: func(f [][]float64) bool {
			return f[1][0] < 1.5*f[2][0] && f[0][0] > 5*f[1][0] && f[0][1] > 10*f[1][1] && f[0][2]+f[1][2]+f[2][2] == 0
		},
	},
	{
		Name: "order",
		setting: "Each queue gets 30 messages per second, and has eight consumers. A consumer needs 200 ms for a message, " +
			"and fails at one in 50, which comes again after 2 seconds. A queue without an order counts as one group.",
		compare: "Compare the received messages and the end-to-end latency of the three queues.",
		text: `queue no-order VisibilityTimeout=2
send no-order rate=30 producers=1
receive no-order consumers=8 batch=1 work=200ms fail=2%
queue one-group.fifo VisibilityTimeout=2
send one-group.fifo rate=30 producers=1 groups=1
receive one-group.fifo consumers=8 batch=1 work=200ms fail=2%
queue 20-groups.fifo VisibilityTimeout=2
send 20-groups.fifo rate=30 producers=1 groups=20
receive 20-groups.fifo consumers=8 batch=1 work=200ms fail=2%`,
		sides: []side{{title: "no order", queue: "no-order"}, {title: "one order for all", queue: "one-group.fifo"},
			{title: "20 groups, and half of all messages in one", queue: "20-groups.fifo"}},
		figures: []figure{perSecond("processed", deletes, between(started, 20*time.Second)),
			overtaken("overtaken within their group", between(started, 20*time.Second))},
		finding: "A single order allows only one active consumer. More groups bring much of the speed back.",
		holds: func(f [][]float64) bool {
			return f[1][0] < 6 && f[2][0] > 3*f[1][0] && f[0][0] > f[2][0] && f[0][1] > 20 && f[1][1]+f[2][1] == 0
		},
	},
}

// flooded is when slow hosts have started, and all clients of the choice "rate-limit" have their access key.
var flooded = between(14*time.Second, 24*time.Second)
