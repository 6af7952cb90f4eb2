package chaos

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/chaos/procs"
	"chasqui/node/localcluster"
)

// TestACellServesWhileAllElseIsAway stops the metadata hosts and the first cell, and kills a host of the second one
// meanwhile: clients with a queue there notice nothing. Then that cell is evacuated and switched off.
func TestACellServesWhileAllElseIsAway(t *testing.T) {
	skipIfShort(t)
	t.Parallel() // it measures nothing
	c := startCluster(t, "--cells=2", "--slots=2")
	queuesInBothCells(t, c)
	_, others := partitionsOfCells(t, c)
	clients := startTraffic(t, c, 1)
	clients.wait(t, 50)
	eventually(t, "the second cell has the queue", func() bool {
		_, second := partitionsOfCells(t, c)
		return second == others+1
	})

	back, err := c.TakeAway(func(p localcluster.Process) bool {
		return p.Role == localcluster.Metadata || p.Role == localcluster.Backend && p.Cell == ""
	})
	require.NoError(t, err)
	clients.wait(t, 50)
	require.NoError(t, c.Kill("backend-4"))
	clients.wait(t, 50)
	require.NoError(t, back())

	eventually(t, "all is well again", func() bool {
		status, err := c.Status(t.Context())
		return err == nil && status.Healthy
	})
	command(t, c, "cell", "evacuate", "cell-2")
	eventually(t, "the second cell is empty", func() bool { _, second := partitionsOfCells(t, c); return second == 0 })
	command(t, c, "cell", "remove", "cell-2")
	back, err = c.TakeAway(func(p localcluster.Process) bool { return p.Cell != "" })
	require.NoError(t, err)
	clients.wait(t, 50)
	clients.finish(t)
	require.NoError(t, back()) // so that they can be ended
}

// queuesInBothCells makes queues until both of two cells with two slots have some, the first one more than the second,
// and returns their names. The second cell takes queues soon after the first one. A queue goes where there are fewer.
func queuesInBothCells(t *testing.T, c *procs.Cluster) (names []string) {
	t.Helper()
	for next := false; !next; {
		names = append(names, fmt.Sprint("other-", len(names)+1))
		createQueue(t, newClient(c.Endpoint), names[len(names)-1], nil)
		eventually(t, "the queue is in a cell", func() bool {
			first, second := partitionsOfCells(t, c)
			next = second > 0 && first > second
			return first+second == len(names)
		})
	}
	return names
}

// partitionsOfCells returns how many partitions each of two cells with two slots has.
func partitionsOfCells(t *testing.T, c *procs.Cluster) (first, second int) {
	t.Helper()
	status, err := c.Status(t.Context())
	require.NoError(t, err)
	for _, slot := range status.Slots {
		if slot.Slot < 2 {
			first += slot.Partitions
		} else {
			second += slot.Partitions
		}
	}
	return first, second
}

// TestALostCellIsRemoved takes all machines of a cell away for good. Its queues work again without their messages.
func TestALostCellIsRemoved(t *testing.T) {
	skipIfShort(t)
	t.Parallel() // it measures nothing
	c := startCluster(t, "--cells=2", "--slots=2")
	names := queuesInBothCells(t, c)
	for _, name := range names {
		done(t, c, "", "msg", "send", name, "before")
	}
	_, lost := partitionsOfCells(t, c)
	back, err := c.TakeAway(func(p localcluster.Process) bool { return p.Cell != "" })
	require.NoError(t, err)
	remove := func() error {
		_, err := operator(t, c, "", "cell", "remove", "cell-2", "--accept-loss", "cell-2")
		return err
	}
	require.Error(t, remove(), "its managers have answered a moment ago")
	eventually(t, "the cell is removed", func() bool { return remove() == nil })
	empty := 0
	for _, name := range names {
		eventually(t, name+" works", func() bool {
			_, err := operator(t, c, "", "msg", "send", name, "after")
			return err == nil
		})
		got := done(t, c, "", "msg", "receive", name, "-n", "10", "--wait", "1")
		require.Contains(t, got, "after")
		if !strings.Contains(got, "before") {
			empty++
		}
	}
	require.Equal(t, lost, empty, "the other cell has lost nothing")
	require.NoError(t, back()) // so that they can be ended
}
