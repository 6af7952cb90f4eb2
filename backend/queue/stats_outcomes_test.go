package queue

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOutcomesBeginWithTheirLevelAndSurviveASnapshot(t *testing.T) {
	for level, want := range map[int]Outcomes{10: {}, 11: {Dead: 1, Purged: 1}} {
		r := newRedriveRun(t, false, 1)
		r.source.SetLevel(level)
		r.send("g")
		r.receive(r.source, 1, 0)
		r.receive(r.source, 1, 0)
		r.settle(1, true) // a cancelled move does not count
		r.receive(r.source, 1, 0)
		r.settle(r.transfer(1), false)
		r.send("g")
		r.on(r.source, Command{Kind: KindPurge})
		require.Equal(t, want, restore(t, snapshotOf(t, r.source)).partitions[sourceID].outcomes)
	}
}
