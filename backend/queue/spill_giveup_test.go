package queue

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// spilledInThrees returns a partition with nine messages in three segments, and those segments in order.
func spilledInThrees(t *testing.T) (l *limitTest, runs []Segment) {
	l = newLimitTest(t, false)
	for i := range 9 {
		l.apply(1+int64(i), Command{Kind: KindSend, Sends: []Send{{Body: []byte(fmt.Sprint("message ", i))}}})
	}
	for range 3 {
		l.apply(10, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 3}})
	}
	return l, slices.Collect(l.machine.Segments().All())
}

func TestASegmentIsGivenUp(t *testing.T) {
	l, runs := spilledInThrees(t)
	giveUp := func(run, sum uint64) *Result {
		return l.apply(10, Command{Kind: KindGiveUp, GiveUp: &GiveUp{Segment: run, Sum: sum}})
	}
	require.Equal(t, &Result{}, giveUp(runs[1].ID.Number, runs[1].Sum+1), "another run")
	require.Equal(t, &Result{GivenUp: 3}, giveUp(runs[1].ID.Number, runs[1].Sum))
	require.Equal(t, &Result{}, giveUp(runs[1].ID.Number, runs[1].Sum), "once more")
	require.Equal(t, BadCommand, giveUp(0, 0).Code, "all hosts have the messages of a run that grows")
	stats, _ := l.machine.Stats(PartitionID{Queue: 1}, 10)
	require.Equal(t, 6, stats.Visible)

	restored := NewState()
	require.NoError(t, restored.Restore(bytes.NewReader(snapshotOf(t, l.machine))))
	require.Equal(t, l.machine.Digest(), restored.Digest())

	for _, run := range []Segment{runs[0], runs[2]} {
		require.Equal(t, OK, l.apply(10, run.ReloadCommand(run.Records)).Code)
	}
	var bodies []string
	for _, m := range l.receive(10).Messages {
		bodies = append(bodies, string(m.Body))
	}
	require.Equal(t, []string{"message 0", "message 1", "message 2", "message 6", "message 7", "message 8"}, bodies)
	require.Nil(t, l.machine.partitions[PartitionID{Queue: 1}].spilledMain)
}

func TestMessagesOfADamagedSegmentAreRead(t *testing.T) {
	l, runs := spilledInThrees(t)
	run := runs[0]
	salvage, ok := l.machine.Salvage(run.ID.Partition)
	require.True(t, ok)
	_, ok = l.machine.Salvage(PartitionID{Queue: 2})
	require.False(t, ok)
	damaged := func(word string, with byte) []byte {
		records := bytes.Clone(run.Records)
		records[bytes.Index(records, []byte(word))] = with
		return records
	}
	headless, wrong := bytes.Clone(run.Records), damaged("message 1", 'x')
	headless[0] ^= 0xff
	all := []string{"message 0", "message 1", "message 2"}
	for name, c := range map[string]struct {
		copies [][]byte
		want   []string
	}{
		"whole":                      {[][]byte{run.Records}, all},
		"the first does not begin":   {[][]byte{headless}, []string{"message 1", "message 2"}},
		"most copies agree":          {[][]byte{wrong, run.Records, run.Records}, all},
		"nothing says which is true": {[][]byte{wrong, run.Records}, []string{"message 0", "message 2"}},
		"nothing is left":            {[][]byte{make([]byte, run.Size)}, nil},
		"no copy":                    {nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var bodies []string
			for _, m := range salvage.Readable(&run, c.copies) {
				bodies = append(bodies, string(m.Body))
			}
			require.Equal(t, c.want, bodies)
		})
	}
}

// "chasqui queue give-up" must save the readable messages first, so no wrong byte may keep them from being written.
func TestDamagedMessagesHavePossibleTimes(t *testing.T) {
	const nowMs = 1_800_000_000_000
	l := newLimitTest(t, false)
	l.apply(nowMs, Command{Kind: KindSend, Sends: []Send{{Body: []byte("a")}}})
	l.apply(nowMs, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 1}})
	run := slices.Collect(l.machine.Segments().All())[0]
	salvage, _ := l.machine.Salvage(run.ID.Partition)
	for at := range run.Records {
		records := bytes.Clone(run.Records)
		records[at] ^= 0x40
		for _, m := range salvage.Readable(&run, [][]byte{records}) {
			_, err := json.Marshal([]time.Time{time.UnixMilli(m.SentMs), time.UnixMilli(m.VisibleAtMs)})
			require.NoError(t, err, "byte %d", at)
		}
	}
}
