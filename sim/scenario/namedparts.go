package scenario

import (
	"fmt"

	"chasqui/sim/workload"
)

// What clients do in the scenarios of named.go.

// backlogs are two queues that get more than their consumers take.
func backlogs() workload.Plan {
	return workload.Plan{
		Queues: []workload.Queue{{Name: "jobs", VisibilitySeconds: 5}, {Name: "steps.fifo", VisibilitySeconds: 5}},
		Producers: []workload.Producer{
			{Queue: "jobs", Rate: 10, BatchMax: 10, BodyBytesMin: 50, BodyBytesMax: 500},
			{Queue: "steps.fifo", Rate: 10, BatchMax: 10, BodyBytesMin: 50, BodyBytesMax: 500, Groups: 5},
		},
		Consumers: []workload.Consumer{
			{Queue: "jobs", Max: 5, WaitSeconds: 5, ThinkMs: 1000}, {Queue: "steps.fifo", Max: 5, WaitSeconds: 5, ThinkMs: 1000},
		},
	}
}

// groupedBacklogs are backlogs in FIFO queues that can be split.
func groupedBacklogs() (plan workload.Plan) {
	for i := range 3 {
		name := fmt.Sprintf("lines-%d.fifo", i+1)
		plan.Queues = append(plan.Queues, workload.Queue{Name: name, VisibilitySeconds: 5, DedupPerGroup: true})
		plan.Producers = append(plan.Producers, workload.Producer{Queue: name, Rate: 6, BatchMax: 10, BodyBytesMin: 50,
			BodyBytesMax: 500, Groups: 12})
		plan.Consumers = append(plan.Consumers, workload.Consumer{Queue: name, Max: 10, WaitSeconds: 5, ThinkMs: 1000,
			BatchDelete: true})
	}
	return plan
}

// reminderQueues is how many queues reminders has. Each is in one slot, and what is lost may be lost in one of them
// only.
const reminderQueues = 8

// reminders are messages that cannot be received for a while. So those that are lost meanwhile are missed.
func reminders() (plan workload.Plan) {
	for i := range reminderQueues {
		name := fmt.Sprintf("reminders-%d", i+1)
		plan.Queues = append(plan.Queues, workload.Queue{Name: name, VisibilitySeconds: 5, DelaySeconds: 15})
		plan.Producers = append(plan.Producers, workload.Producer{Queue: name, Rate: 6, BatchMax: 1, BodyBytesMin: 50,
			BodyBytesMax: 500})
		plan.Consumers = append(plan.Consumers, workload.Consumer{Queue: name, Max: 10, WaitSeconds: 5, ThinkMs: 50})
	}
	return plan
}

// lateReminders are reminders of queues that permit long delays.
func lateReminders() workload.Plan {
	plan := reminders()
	for i := range plan.Queues {
		plan.Queues[i].LongDelays = true
	}
	return plan
}

// sharedQueues is how many queues shared has.
const sharedQueues = 4

// shared are queues in which messages wait. Their consumers seldom delete, so they do not wait for the answer to that.
func shared() (plan workload.Plan) {
	for i := range sharedQueues {
		name := fmt.Sprintf("jobs-%d", i+1)
		plan.Queues = append(plan.Queues, workload.Queue{Name: name, VisibilitySeconds: 5})
		plan.Producers = append(plan.Producers, workload.Producer{Queue: name, Rate: 3, BatchMax: 5, BodyBytesMin: 50,
			BodyBytesMax: 500})
		for range 2 {
			plan.Consumers = append(plan.Consumers, workload.Consumer{Queue: name, Max: 2, WaitSeconds: 1,
				ThinkMs: 600, Forget: 0.8})
		}
	}
	return plan
}

// waiting are queues in which ever more messages wait. A consumer that receives one may keep it for so long that it
// does not come back meanwhile.
func waiting() (plan workload.Plan) {
	plan = shared()
	for i := range plan.Queues {
		plan.Queues[i].VisibilitySeconds = 30
	}
	for i := range plan.Consumers {
		plan.Consumers[i].Max, plan.Consumers[i].Forget = 1, 0.9
	}
	return plan
}

// longJobs are queues whose consumers work on each message for some seconds, and may take 20. By so much clocks do not
// differ, unless they are wrong.
func longJobs() (plan workload.Plan) {
	for i := range sharedQueues {
		name := fmt.Sprintf("jobs-%d", i+1)
		plan.Queues = append(plan.Queues, workload.Queue{Name: name, VisibilitySeconds: 20})
		plan.Producers = append(plan.Producers, workload.Producer{Queue: name, Rate: 0.5, BatchMax: 1, BodyBytesMin: 50,
			BodyBytesMax: 500})
		for range 4 {
			plan.Consumers = append(plan.Consumers, workload.Consumer{Queue: name, Max: 1, WaitSeconds: 5, ThinkMs: 4000})
		}
	}
	return plan
}

// deadAtTheSource are messages of a source that moves many of them to its dead-letter queue.
func deadAtTheSource() workload.Plan {
	return workload.Plan{
		Queues: []workload.Queue{
			{Name: "invoices", VisibilitySeconds: 2, DeadLetter: "dead-invoices", MaxReceives: 3, Poison: 0.05},
			{Name: "dead-invoices", VisibilitySeconds: 3},
		},
		Producers: []workload.Producer{
			{Queue: "invoices", Rate: 10, BatchMax: 1, BodyBytesMin: 50, BodyBytesMax: 500, Marked: 0.5,
				Source: &workload.Source{Refused: 0.1, Slow: 0.1, Silent: 0.3, Empty: 0.2, Repeated: 0.1, Forgotten: 0.4,
					MaxReceives: 1}},
		},
		Consumers: []workload.Consumer{
			{Queue: "invoices", Max: 10, WaitSeconds: 5, ThinkMs: 50}, {Queue: "dead-invoices", Max: 10, WaitSeconds: 5,
				ThinkMs: 50},
		},
	}
}

// withoutLeader is a queue without a leader.
func withoutLeader() workload.Plan {
	return workload.Plan{
		Queues: []workload.Queue{
			{Name: "sensors", VisibilitySeconds: 3, Leaderless: true, DeadLetter: "dead-sensors", MaxReceives: 3, Poison: 0.03},
			{Name: "dead-sensors", VisibilitySeconds: 3},
		},
		Producers: []workload.Producer{
			{Queue: "sensors", Rate: 15, BatchMax: 3, BodyBytesMin: 50, BodyBytesMax: 500, Delay: 0.1, DelaySecondsMax: 2},
			{Queue: "sensors", Rate: 5, BatchMax: 10, BodyBytesMin: 50, BodyBytesMax: 500},
		},
		Consumers: []workload.Consumer{
			{Queue: "sensors", Max: 10, WaitSeconds: 5, ThinkMs: 50, BatchDelete: true, Forget: 0.05, Extend: 0.1,
				ExtendSeconds: 5},
			{Queue: "sensors", Max: 3, WaitSeconds: 1, ThinkMs: 50, Release: 0.05, Again: 0.1},
			{Queue: "dead-sensors", Max: 3, WaitSeconds: 1, ThinkMs: 50},
		},
	}
}

// fewMessages are so few that people can follow them. Each client has producers and consumers of both queues, and
// consumers take most of a second for a message.
func fewMessages() (plan workload.Plan) {
	plan.Queues = []workload.Queue{
		{Name: "orders", VisibilitySeconds: 5, DelaySeconds: 2},
		{Name: "sensors", VisibilitySeconds: 5, DelaySeconds: 2, Leaderless: true},
	}
	for _, q := range plan.Queues {
		for range 2 {
			plan.Producers = append(
				plan.Producers,
				workload.Producer{Queue: q.Name, Rate: 1.5, BatchMax: 1, BodyBytesMin: 50, BodyBytesMax: 500},
			)
		}
		for range 4 {
			plan.Consumers = append(
				plan.Consumers, workload.Consumer{Queue: q.Name, Max: 1, WaitSeconds: 5, ThinkMs: 700},
			)
		}
	}
	return plan
}

// threeKinds has queues of the three kinds of replication, with the same work. loses says that a disk is lost, so that
// the asynchronous one may lose messages: they wait for a while before consumers can receive them. There are more
// producers then, so that some of them use any given host.
func threeKinds(loses bool) (plan workload.Plan) {
	for _, q := range []workload.Queue{{Name: "with-a-leader"}, {Name: "leaderless", Leaderless: true},
		{Name: "asynchronous", Leaderless: true, Asynchronous: true, Exempt: loses}} {
		q.VisibilitySeconds = 3
		producers := 1
		if loses {
			q.DelaySeconds, producers = 2, 12
		}
		plan.Queues = append(plan.Queues, q)
		for range producers {
			plan.Producers = append(plan.Producers, workload.Producer{Queue: q.Name, Rate: 10 / float64(producers), BatchMax: 1,
				BodyBytesMin: 50, BodyBytesMax: 500})
		}
		plan.Consumers = append(plan.Consumers, workload.Consumer{Queue: q.Name, Max: 10, WaitSeconds: 5, ThinkMs: 50})
	}
	return plan
}

// settingsQueues is how many queues manySettings has.
const settingsQueues = 12

// manySettings has queues whose settings are read and changed all the time.
func manySettings() (plan workload.Plan) {
	for i := range settingsQueues {
		name := fmt.Sprintf("q%d", i+1)
		plan.Queues = append(plan.Queues, workload.Queue{Name: name, VisibilitySeconds: 3})
		plan.Consumers = append(plan.Consumers, workload.Consumer{Queue: name, Max: 1, WaitSeconds: 20})
		plan.Keepers = append(plan.Keepers, workload.Keeper{Queue: name, EveryMs: 300, Change: 0.5, Limits: true})
	}
	return plan
}

// rates has a queue with tenants whose consumers get more and fewer messages all the time.
func rates() (plan workload.Plan) {
	plan.Queues = []workload.Queue{{Name: "limited", VisibilitySeconds: 3}}
	plan.Keepers = []workload.Keeper{{Queue: "limited", EveryMs: 300, Change: 0.9, Flow: true}}
	for range 3 {
		plan.Producers = append(plan.Producers, workload.Producer{
			Queue: "limited", Rate: 10, BatchMax: 3, BodyBytesMin: 50, BodyBytesMax: 500, Groups: 4,
		})
		plan.Consumers = append(plan.Consumers, workload.Consumer{
			Queue: "limited", Max: 10, WaitSeconds: 1, ThinkMs: 20,
		})
	}
	return plan
}

// undeliverable are messages of which many go to a dead-letter queue, and from there back. Others are sent to that
// queue directly, and stay there.
func undeliverable() workload.Plan {
	return workload.Plan{
		Queues: []workload.Queue{
			{Name: "letters", VisibilitySeconds: 2, Partitions: 2, DeadLetter: "dead-letters", MaxReceives: 1},
			{Name: "dead-letters", VisibilitySeconds: 2, Partitions: 2},
		},
		Producers: []workload.Producer{
			{Queue: "letters", Rate: 5, BatchMax: 10, BodyBytesMin: 50, BodyBytesMax: 500},
			{Queue: "dead-letters", Rate: 1, BatchMax: 1, BodyBytesMin: 50, BodyBytesMax: 500},
		},
		Consumers: []workload.Consumer{
			{Queue: "letters", Max: 5, WaitSeconds: 1, ThinkMs: 100, Release: 0.8}, {Queue: "dead-letters", Max: 1,
				WaitSeconds: 1, ThinkMs: 300},
		},
		Movers: []workload.Mover{{Queue: "dead-letters", EveryMs: 1000, Rate: 20}},
	}
}

// backedUp has queues of all kinds, because a backup must have them all.
func backedUp() workload.Plan {
	plan := undeliverable()
	plan.Queues = append(plan.Queues, workload.Queue{Name: "sensors", VisibilitySeconds: 3, Leaderless: true})
	plan.Producers = append(plan.Producers, workload.Producer{Queue: "sensors", Rate: 5, BatchMax: 3, BodyBytesMin: 50,
		BodyBytesMax: 500})
	plan.Consumers = append(plan.Consumers, workload.Consumer{Queue: "sensors", Max: 2, WaitSeconds: 1, ThinkMs: 200})
	plan.Logged = []workload.Logged{{Queue: "log.fifo", FIFO: true, EveryMs: 100, Groups: 2, BodyBytesMax: 5000}}
	return plan
}

func smallTopology() Topology {
	return Topology{Balancers: 2, Frontends: 2, Metadata: 3, Backends: 3, Clients: 2, Zones: 3, Slots: 2,
		SegmentBytes: segmentBytes}
}
