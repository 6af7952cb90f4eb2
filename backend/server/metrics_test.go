package server

import (
	"bytes"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/metrics"
	"chasqui/node/replication"
)

// shown returns the page of metrics that a host shows.
func (w *world) shown() string {
	page := metrics.NewPage()
	w.server.Metrics(page)
	var text bytes.Buffer
	_, err := page.WriteTo(&text)
	require.NoError(w.t, err)
	return text.String()
}

func TestMessagesAreCountedByState(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	w.send(queue.Send{Body: []byte("a")}, queue.Send{Body: []byte("b")}, queue.Send{Body: []byte("c")},
		queue.Send{Body: []byte("d"), DelayMs: 900_000})
	require.Len(t, w.do(receive(1, time.Hour), 0).Messages, 1)
	for _, line := range []string{
		`chasqui_messages{state="visible"} 2`, `chasqui_messages{state="in_flight"} 1`, `chasqui_messages{state="delayed"} 1`,
		`chasqui_queues 1`,
	} {
		require.Eventually(t, func() bool { return bytes.Contains([]byte(w.shown()), []byte(line+"\n")) }, patience,
			10*time.Millisecond, line)
	}
}

// TestManyQueuesTakeNoMoreLines has a host with 20,000 queues.
func TestManyQueuesTakeNoMoreLines(t *testing.T) {
	w := newWorld(t)
	w.configure(1, false)
	few := bytes.Count([]byte(w.shown()), []byte("\n"))
	slot, err := w.server.slot(slot0)
	require.NoError(t, err)
	const queues = 20_000
	settings := queue.Settings{Account: "1", Name: "q", Partitions: 1, Version: 1, RetentionMs: 345_600_000}
	var done sync.WaitGroup
	for i := range queues - 1 {
		command := queue.Command{Kind: queue.KindConfigure, Partition: queue.PartitionID{Queue: uint64(1000 + i)},
			Settings: &settings}
		done.Add(1)
		slot.Replica().Submit(replication.Operation{Data: command.Encode(), Done: func(any, error) { done.Done() }})
	}
	done.Wait()
	began := time.Now()
	w.shown()
	t.Logf("a scrape takes %v", time.Since(began))
	require.Eventually(t, func() bool { return bytes.Contains([]byte(w.shown()), []byte("chasqui_queues 20000\n")) },
		patience, 10*time.Millisecond)
	require.Equal(t, few, bytes.Count([]byte(w.shown()), []byte("\n")))
}

func TestMetricsOfQueuesIgnoreAWrongClockOfTheLeader(t *testing.T) {
	inSkewedCluster(t, time.Hour, []int64{0, 0, 0}, func(t *testing.T, hosts []*shortage) {
		require.Equal(t, 1, hosts[0].fill(101, 1, 10, queue.Send{}))
		page := httptest.NewRecorder()
		hosts[0].server.ServeQueueMetrics(page, httptest.NewRequest("GET", "/?active=1m", nil))
		require.Regexp(t, `oldest.*"q101".* 0\n`, page.Body.String())
		require.Contains(t, page.Body.String(), `"q102"`, "an empty queue was active")
	})
}
