package chaos

import (
	"bufio"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/node/localcluster"
)

const (
	// zoneRecovery is how long a producer's sends may be refused when a data center has vanished.
	zoneRecovery = 8 * time.Second
	// zoneAway is how long each data center is away at least.
	zoneAway = 6 * time.Second
)

// TestADataCenterVanishes takes each of three data centers away in turn, without a word to the others, under producers
// and consumers with the retries that their SDK has by default. Each producer's sends must be accepted again in time,
// and nothing may be lost. With two backends in each data center this holds only if the replicas of each slot are in
// different ones.
func TestADataCenterVanishes(t *testing.T) {
	skipIfShort(t)
	c := startCluster(t, "--zones=3", "--backends=6")
	requireOwnZone(t, c)
	w := startWorkload(t, c, 0)
	for _, zone := range []string{"zone-1", "zone-2", "zone-3"} {
		untilHealthy(t, c)
		w.note(func() { w.gap = 0 })
		began := time.Now()
		back, err := c.TakeAway(func(p localcluster.Process) bool { return p.Zone == zone })
		require.NoError(t, err)
		again := assert.Eventually(t, func() bool { return time.Since(began) > zoneAway && w.allAccepted() },
			patience, 20*time.Millisecond, "all producers' sends are accepted without %s", zone)
		require.NoError(t, back())
		require.True(t, again)
		w.note(func() {
			t.Logf("without %s: up to %v between two accepted sends of a producer", zone, w.gap.Round(time.Millisecond))
			assert.Less(t, w.gap, zoneRecovery, zone)
		})
	}
	w.finish(t)
}

// requireOwnZone checks that the balancer in the first data center gives clients to the frontend there, as long as they
// are few.
func requireOwnZone(t *testing.T, c *procs.Cluster) {
	t.Helper()
	url := createQueue(t, newClient(c.Endpoint), "near", nil)
	for began := time.Now(); ; {
		before := answered(t, c, "frontend-2")
		for range 3 {
			_, err := newClient(c.Endpoint).SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: url,
				MessageBody: aws.String("near")})
			require.NoError(t, err)
		}
		if answered(t, c, "frontend-2") == before {
			return
		}
		require.Less(t, time.Since(began), 10*time.Second, "the balancer knows where the frontends are")
	}
}

// answered returns how many requests a frontend has answered.
func answered(t *testing.T, c *procs.Cluster, id string) (total int) {
	t.Helper()
	f, err := c.File()
	require.NoError(t, err)
	page, err := http.Get("http://" + f.Find(id).Admin + "/metrics")
	require.NoError(t, err)
	defer page.Body.Close()
	for lines := bufio.NewScanner(page.Body); lines.Scan(); {
		if line := lines.Text(); strings.HasPrefix(line, "chasqui_requests_total{") {
			number, err := strconv.Atoi(line[strings.LastIndexByte(line, ' ')+1:])
			require.NoError(t, err)
			total += number
		}
	}
	return total
}

// acceptLocked notes that a send was accepted. The caller holds mu.
func (w *workload) acceptLocked(producer string) {
	now := time.Now()
	if last, ok := w.accepted[producer]; ok {
		w.gap = max(w.gap, now.Sub(last))
	}
	w.accepted[producer] = now
}

// allAccepted reports whether a send of each producer was accepted within the last second.
func (w *workload) allAccepted() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, last := range w.accepted {
		if time.Since(last) > time.Second {
			return false
		}
	}
	return true
}
