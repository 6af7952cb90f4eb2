package catalog_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/replicas"
)

func metadataHosts(count int) (hosts []replicas.Member, zones map[string]string) {
	zones = map[string]string{}
	for i := range count {
		hosts = append(hosts, replicas.Member{ID: fmt.Sprintf("metadata-%d", i+1), Address: fmt.Sprintf("10.0.0.%d:1", i+1)})
		zones[hosts[i].ID] = fmt.Sprint(i % 3)
	}
	return hosts, zones
}

func TestAFurtherShardTakesQueuesFromAllOthers(t *testing.T) {
	hosts, zones := metadataHosts(3)
	before, after := catalog.NewRing(hosts, zones, 8), catalog.NewRing(hosts, zones, 9)
	held := map[byte]int{}
	for bucket, shard := range after.Buckets {
		if held[shard]++; shard != 9 {
			require.Equal(t, before.Buckets[bucket], shard, "no bucket goes from one old shard to another")
		}
	}
	require.Len(t, held, 9)
	for shard, buckets := range held {
		require.InDelta(t, 1024/9, buckets, 40, "shard %d", shard)
	}
}

func TestShardsAreInAllDataCentersAndEachHostLeadsItsPart(t *testing.T) {
	for _, count := range []int{1, 2, 3, 5, 7} {
		hosts, zones := metadataHosts(count)
		held, led := map[string]int{}, map[string]int{}
		for _, members := range catalog.NewRing(hosts, zones, 14).Shards {
			seen := map[string]bool{}
			led[members[0].ID]++
			for _, m := range members {
				held[m.ID]++
				seen[zones[m.ID]] = true
			}
			require.Len(t, members, min(3, count))
			require.Len(t, seen, min(3, count), "one replica in each data center")
		}
		require.Len(t, held, count)
		for _, h := range hosts {
			require.InDelta(t, 14/float64(count), led[h.ID], 2, "%d hosts: %v", count, led)
		}
	}
}

// sampleShards is a root with a ring.
func sampleShards(t *testing.T) *catalog.Catalog {
	c := catalog.New()
	return applied(t, applied(t, c, "register-host"), "assign-shards")
}

func TestTheRootHasNoQueuesOnceThereAreShards(t *testing.T) {
	c := sampleShards(t)
	for _, sample := range sampleCommands() {
		if _, _, ok := sample.command.Queue(); ok {
			result := c.Apply(1, [][]byte{sample.command.Encode()})[0].(*catalog.Result)
			require.Equal(t, catalog.NotReady, result.Code, "%s came from a host that did not know the ring yet", sample.name)
		}
	}
	other := catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"backend-1"}, {"backend-1"}}}
	require.Equal(t, catalog.AlreadyAssigned, c.Apply(1, [][]byte{other.Encode()})[0].(*catalog.Result).Code,
		"shards are there for ever")
	grow := catalog.Command{Kind: catalog.KindChangeCell,
		CellChange: catalog.CellChange{ID: catalog.FirstCell, TotalSlots: 4}}
	require.Contains(t, c.Apply(1, [][]byte{grow.Encode()})[0].(*catalog.Result).Detail, "gets no more slots")
}

func TestAShardNumbersItsQueuesAndKeepsThatInSnapshots(t *testing.T) {
	c := catalog.NewShard(3, 2)
	create := func(name string) *catalog.Queue {
		command := catalog.Command{Kind: catalog.KindCreateQueue, Account: "111122223333", Name: name,
			Actor: &catalog.Actor{}}
		result := c.Apply(1_700_000_000_000, [][]byte{command.Encode()})[0].(*catalog.Result)
		require.Equal(t, catalog.OK, result.Code, result.Detail)
		return result.Queue
	}
	first := create("a")
	require.Equal(t, 3, catalog.ShardOf(first.ID))
	require.Equal(t, []uint16{1}, first.Slots, "shards begin with different slots")

	var snapshot bytes.Buffer
	_, err := c.Snapshot().WriteTo(&snapshot)
	require.NoError(t, err)
	c = c.NewEmpty()
	require.NoError(t, c.Restore(&snapshot))
	second := create("b")
	require.Equal(t, first.ID+1, second.ID)
	require.Equal(t, []uint16{0}, second.Slots)
	events, _ := c.Events("111122223333", 0, 10)
	require.Equal(t, 3, catalog.ShardOf(events[1].Number), "events of all shards have numbers of their own")
}
