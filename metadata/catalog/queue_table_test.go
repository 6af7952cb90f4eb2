package catalog

import (
	"runtime"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func recordOf(account, name string) *Queue {
	return &Queue{Account: account, Name: name, Attributes: DefaultAttributes(false), Slots: []uint16{0}}
}

func TestTheTableKeepsAccountsAndNamesApart(t *testing.T) {
	table := newQueueTable()
	want := []*Queue{recordOf("1", "23"), recordOf("1", "z"), recordOf("12", "3")}
	for _, i := range []int{2, 0, 1} {
		table.put(want[i])
	}
	var got []*Queue
	for q := range table.all() {
		got = append(got, q)
	}
	require.Equal(t, want, got)
	_, found := table.get("123", "")
	require.False(t, found)
}

func TestOnlyTheRedrivePolicyMakesAQueueASource(t *testing.T) {
	const policy = `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:1:dead","maxReceiveCount":3}`
	source := recordOf("1", "source")
	source.Attributes.RedrivePolicy = policy
	tagged := recordOf("1", "tagged")
	tagged.Tags = map[string]string{"note": policy}
	c := New()
	c.putQueue(source)
	c.putQueue(tagged)

	found, more := c.ListSources("1", "dead", "", 10)
	require.Equal(t, []*Queue{source}, found)
	require.False(t, more)
}

func TestARecordInTheTableTakesLittleMemory(t *testing.T) {
	const queues, bytesMax = 10_000, 350
	heapBytes := func() int64 {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := heapBytes()
	table := newQueueTable()
	for i := range queues {
		table.put(recordOf("000000000000", "queue-"+strconv.Itoa(i)))
	}
	require.Less(t, heapBytes()-before, int64(queues*bytesMax))
	require.Equal(t, queues, table.len())
}
