package sleep

import (
	"fmt"
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// checkReleased waits until the backend hosts have released the memory of all that has expired.
func (s *Sleeps) checkReleased() {
	leaderless := slices.ContainsFunc(s.Scenario.Workload.Queues, func(q workload.Queue) bool { return q.Leaderless })
	if leaderless && len(s.Faults.Active) > 0 {
		return // hosts keep the recent operations of such a queue for a host that stays away, up to a limit
	}
	s.Checked[RuleReleased]++
	for began := s.Operator.Now(); ; s.Operator.Sleep(releasedWithin / 18) {
		wrong := s.checkMemory(began)
		if wrong == "" {
			return
		}
		if s.Operator.Now() > began+releasedWithin {
			s.ViolateAlways(RuleReleased, wrong)
			return
		}
	}
}

// checkMemory describes a host that holds too much, or returns "". It skips hosts that a fault keeps away.
func (s *Sleeps) checkMemory(began time.Duration) string {
	queues, most, name := 0.0, 0.0, ""
	for _, m := range s.Cluster.OfRole(scenario.RoleBackend) {
		if metrics, err := s.Cluster.Scrape(m); err == nil {
			queues += metrics.Sum("chasqui_queues", "")
			if used := metrics.Sum("chasqui_message_memory_used_bytes", ""); used > most {
				most, name = used, m.Spec.Name
			}
		}
	}
	if most == 0 { // even empty queues need memory
		return "no backend host reports the memory that it uses"
	}
	if most <= idleBytesMax+queues*emptyQueueBytesMax {
		return ""
	}
	partitions := s.countPartitions()
	if most > idleBytesMax+partitions/queuePartitions*emptyQueueBytesMax+s.scheduledSince(began)*scheduledBytesMax {
		return fmt.Sprintf("%v after all deadlines have passed, %s counts %.0f bytes of memory for %.0f queues "+
			"and %.0f partitions. These have messages: %s",
			releasedWithin, name, most, queues, partitions, s.queuesWithMessages())
	}
	return ""
}

// scheduledBytesMax is the memory of a message that a schedule has sent.
const scheduledBytesMax = 768

// scheduledSince counts the new messages of schedules, which go on after the consumers have ended. A queue counts with
// the messages that it has, but with no more than its schedules can have sent.
func (s *Sleeps) scheduledSince(began time.Duration) (count float64) {
	sent, waiting := map[string]int64{}, map[string]float64{}
	for _, e := range s.Scenario.Workload.Whole().Edges {
		if e.Kind == workload.ScheduleEdge {
			sent[e.To] += (s.Operator.Now() - began).Milliseconds() / int64(e.EveryMs)
		}
	}
	for _, m := range s.Cluster.OfRole(scenario.RoleBackend) {
		metrics, _ := s.Cluster.ScrapePath(m, "/metrics/queues?active=1h") // a host that is away has none
		for queue := range sent {
			waiting[queue] += metrics.OfQueue("chasqui_queue_messages", queue)
		}
	}
	for queue, most := range sent {
		count += min(waiting[queue], float64(most))
	}
	return count
}

// countPartitions returns how many partitions the status shows. Queues grow, and topics have partitions too.
func (s *Sleeps) countPartitions() (count float64) {
	if len(s.Cluster.Consoles) == 0 {
		return 0
	}
	var status struct {
		Slots []struct{ Partitions float64 }
	}
	cluster.DecodeOutput(s.Cluster.Admin().Run(s.Operator, []string{"status", "--output=json"}, 0).Said, &status)
	for _, slot := range status.Slots {
		count += slot.Partitions
	}
	return count
}

// queuesWithMessages returns the names of such queues, and their counts.
func (s *Sleeps) queuesWithMessages() (names []string) {
	for _, m := range s.Cluster.OfRole(scenario.RoleBackend) {
		metrics, _ := s.Cluster.ScrapePath(m, "/metrics/queues?active=1h") // a host that is away has none
		for _, line := range metrics["chasqui_queue_messages"].GetMetric() {
			if count := line.GetGauge().GetValue(); count > 0 {
				names = append(names, fmt.Sprint(line.Label, count))
			}
		}
	}
	return names
}
