package chaos

import (
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
)

// TestKillsLoseNothing kills hosts under producers and consumers. Every acknowledged message must be delivered, and
// FIFO groups in order and once. It sets no bound on the duration of an outage, so it can run on a busy machine.
//
// With -short, it kills only the leader of the one slot of a small cluster, under a light load.
func TestKillsLoseNothing(t *testing.T) {
	if testing.Short() {
		c := startCluster(t, "--slots=1", "--metadata=1", "--frontends=1", "--balancers=1")
		w := startWorkload(t, c, 20*time.Millisecond)
		w.killHost(t, c, leadingBackend)
		w.finish(t)
		return
	}
	c := startCluster(t)
	w := startWorkload(t, c, 0)
	for _, o := range w.killEachRole(t, c) {
		t.Logf("%s: the endpoint responded after %s", o.victim, o.duration.Round(time.Millisecond))
	}
	w.finish(t)
	w.compareSeries(t, c)
}

// outageMax is how long the endpoint may fail to respond after a kill, on an idle machine.
const outageMax = 5 * time.Second

// BenchmarkFailover reports how long sends fail after the kill of each role, and fails if that exceeds outageMax.
// TestADeadLeaderIsReplacedSoon in package sim bounds the failover of a slot in virtual time.
//
//	go test ./chaos -run - -bench Failover
func BenchmarkFailover(b *testing.B) {
	c := startCluster(b)
	w := startWorkload(b, c, 0)
	longest := map[string]time.Duration{}
	for b.Loop() {
		for _, o := range w.killEachRole(b, c) {
			longest[o.victim] = max(longest[o.victim], o.duration)
			assert.Less(b, o.duration, outageMax, o.victim)
		}
	}
	w.finish(b)
	for victim, duration := range longest {
		b.ReportMetric(duration.Seconds(), "s/"+victim)
	}
}

// outage is the time for which sends have failed after a kill.
type outage struct {
	victim   string
	duration time.Duration
}

// killEachRole kills one host of each role in turn, and at last all backends at once.
func (w *workload) killEachRole(t testing.TB, c *procs.Cluster) []outage {
	t.Helper()
	return []outage{
		{"slot-leader", w.killHost(t, c, leadingBackend)},
		{"metadata-leader", w.killHost(t, c, (*procs.Status).MetadataLeader)},
		{"frontend", w.killHost(t, c, func(*procs.Status) string { return "frontend-1" })},
		{"vip-holder", w.killHost(t, c, (*procs.Status).VIPHolder)},
		{"slot-leader", w.killHost(t, c, leadingBackend)},
		{"all-backends", w.killAllBackends(t, c)},
	}
}

// killHost kills the host that pick chooses, and returns the duration of the outage.
func (w *workload) killHost(t testing.TB, c *procs.Cluster, pick func(*procs.Status) string) time.Duration {
	t.Helper()
	w.awaitProgress(t)
	var victim string
	eventually(t, "the cluster is healthy, and has the host to kill", func() bool {
		status, err := c.Status(t.Context())
		if err != nil || !status.Healthy {
			return false
		}
		victim = pick(status)
		return victim != ""
	})
	require.NoError(t, c.Kill(victim))
	duration := w.untilAnswered(t)
	w.awaitProgress(t)
	return duration
}

// killAllBackends returns how long the outage lasts after the supervisor has restarted them.
func (w *workload) killAllBackends(t testing.TB, c *procs.Cluster) time.Duration {
	t.Helper()
	eventually(t, "the cluster is whole before the last kill", func() bool {
		status, err := c.Status(t.Context())
		return err == nil && status.Healthy
	})
	f, err := c.File()
	require.NoError(t, err)
	backends := []string{"backend-1", "backend-2", "backend-3"}
	require.NoError(t, c.Kill(backends...))
	eventually(t, "all backends are started again", func() bool {
		now, err := c.File()
		if err != nil {
			return false
		}
		for _, id := range backends {
			if p := now.Find(id); p.PID == 0 || p.PID == f.Find(id).PID {
				return false
			}
		}
		return true
	})
	return w.untilAnswered(t)
}

// compareSeries compares what the hosts show of the FIFO queue with what clients know. Bills have the same numbers, so
// neither a failover nor a death of all hosts may reset or double them. At the end of each producer one message may
// have been stored without a response.
func (w *workload) compareSeries(t *testing.T, c *procs.Cluster) {
	t.Helper()
	counted, acknowledged := sentTo(t, c, "groups.fifo"), w.sent(w.fifo)
	require.GreaterOrEqual(t, counted, acknowledged)
	require.LessOrEqual(t, counted, acknowledged+fifoGroups)
}

// sentTo returns how many messages the hosts have counted that came to a queue.
func sentTo(t *testing.T, c *procs.Cluster, queue string) (counted int) {
	t.Helper()
	file, err := c.File()
	require.NoError(t, err)
	sent := map[string]float64{} // by partition; while a slot changes its leader, two hosts show the same one
	for _, p := range file.Processes {
		answer, err := http.Get("http://" + p.Admin + "/metrics/queues")
		require.NoError(t, err)
		parser := expfmt.NewTextParser(model.LegacyValidation)
		families, err := parser.TextToMetricFamilies(answer.Body)
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		for _, m := range families["chasqui_queue_messages_sent_total"].GetMetric() {
			labels := map[string]string{}
			for _, label := range m.Label {
				labels[label.GetName()] = label.GetValue()
			}
			if labels["queue"] == queue {
				sent[labels["partition"]] = max(sent[labels["partition"]], m.GetCounter().GetValue())
			}
		}
	}
	for _, n := range sent {
		counted += int(n)
	}
	return counted
}

func leadingBackend(s *procs.Status) string {
	leads := map[string]int{}
	best := ""
	for _, slot := range s.Slots {
		leads[slot.Leader]++
		if best == "" || leads[slot.Leader] > leads[best] {
			best = slot.Leader
		}
	}
	return best
}
