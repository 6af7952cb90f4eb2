package keyuses

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/auth"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
)

// cluster is the catalog and the keys of a Table.
type cluster struct {
	mu             sync.Mutex
	down, disabled bool
	noted          []catalog.KeyUse
}

func (c *cluster) NoteKeyUses(_ context.Context, uses []catalog.KeyUse) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.down {
		return errors.New("no leader")
	}
	c.noted = append(c.noted, uses...)
	return nil
}

func (c *cluster) CheckKeyValid(auth.Principal) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.disabled {
		return errors.New("disabled")
	}
	return nil
}

func (c *cluster) change(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// notedWithin returns what is reported in a time.
func (c *cluster) notedWithin(d time.Duration) (noted []catalog.KeyUse) {
	time.Sleep(d)
	synctest.Wait()
	c.change(func() { noted, c.noted = c.noted, nil })
	return noted
}

func requestTo(queue, action string) *Request {
	return &Request{Principal: auth.NewKey("KEY", "secret", "111122223333", "alice").Principal(), Service: "sqs",
		Account: "111122223333", Resource: queue, Action: action, From: netip.MustParseAddr("203.0.113.9")}
}

func withTable(t *testing.T, test func(*testing.T, *Table, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		table := New(nodetest.RealHost(t), c, c)
		defer table.Close()
		test(t, table, c)
	})
}

func TestNewsIsReportedSoonAndRepetitionsRarely(t *testing.T) {
	withTable(t, func(t *testing.T, table *Table, c *cluster) {
		table.Add(requestTo("orders", "SendMessage"))
		require.Len(t, c.notedWithin(Interval), 1)

		lastMs := time.Now().UnixMilli()
		table.Add(requestTo("orders", "SendMessage"))
		require.Empty(t, c.notedWithin(RefreshInterval-Interval))
		require.Equal(t, lastMs, c.notedWithin(Interval)[0].LastMs)

		table.Add(requestTo("orders", "PurgeQueue"))
		require.Equal(t, []string{"SendMessage", "PurgeQueue"}, c.notedWithin(Interval)[0].Actions)

		table.Add(requestTo("orders", "SendMessage"))
		c.change(func() { c.disabled = true })
		require.Len(t, c.notedWithin(Interval), 1)

		require.Empty(t, c.notedWithin(time.Hour), "an idle frontend writes nothing")
		require.Empty(t, table.entries)
	})
}

func TestUsesWaitForTheCatalog(t *testing.T) {
	withTable(t, func(t *testing.T, table *Table, c *cluster) {
		c.down = true
		table.Add(requestTo("orders", "SendMessage"))
		require.Empty(t, c.notedWithin(time.Hour))
		c.change(func() { c.down = false })
		require.Len(t, c.notedWithin(Interval), 1)

		table.Add(requestTo("orders", "SendMessage"))
		table.Close()
		require.Len(t, c.notedWithin(0), 1, "a frontend that stops reports the rest")
	})
}

func TestAFullTableStillShowsThatAKeyWasUsed(t *testing.T) {
	withTable(t, func(t *testing.T, table *Table, c *cluster) {
		for i := range entriesMax + 100 {
			table.Add(requestTo(fmt.Sprint("queue-", i), "SendMessage"))
		}
		noted := c.notedWithin(Interval)
		require.Len(t, noted, entriesMax+1)
		require.Equal(t, catalog.KeyUseID{Key: "KEY"}, noted[0].KeyUseID)
		require.Equal(t, []string{catalog.UnlistedRequests}, noted[0].Actions)
	})
}

func TestAKnownUseAllocatesNothing(t *testing.T) {
	withTable(t, func(t *testing.T, table *Table, _ *cluster) {
		request := requestTo("orders", "SendMessage")
		require.Zero(t, testing.AllocsPerRun(100, func() { table.Add(request) }))
	})
}

func TestAnEntryTakesLittleMemory(t *testing.T) {
	heapBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	withTable(t, func(t *testing.T, table *Table, _ *cluster) {
		before := heapBytes()
		for i := range entriesMax {
			table.Add(requestTo(fmt.Sprint("queue-", i), "SendMessage"))
		}
		require.Less(t, (heapBytes()-before)/entriesMax, int64(220))
	})
}

func BenchmarkAdd(b *testing.B) {
	c := new(cluster)
	table := New(nodetest.RealHost(b), c, c)
	defer table.Close()
	request := requestTo("orders", "SendMessage")
	for b.Loop() {
		table.Add(request)
	}
}
