package queue

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// logOfTwoReaders returns a log whose segments are on disk, and these segments. Each body begins with its offset.
func logOfTwoReaders(t *rapid.T) (*logTest, []Segment) {
	l := &logTest{T: t, state: NewState(), disk: map[SegmentID][]byte{}, nowMs: 1_000_000}
	l.state.SegmentsOnDisk = true
	l.configure(1, 0)
	l.configure(2, 0)
	for ; l.sent < 20; l.sent++ {
		l.apply(1, Command{Kind: KindSend, Sends: []Send{{Body: fmt.Appendf(nil, "%d %s", l.sent, make([]byte, 60_000))}}})
	}
	if rapid.Bool().Draw(t, "no active segment") {
		l.apply(1, Command{Kind: KindEvict, Evict: &Evict{MaxMessages: 1, Log: true}})
	}
	return l, slices.Collect(l.state.Segments().All())
}

// drain receives all messages of a reader, and returns their offsets.
func (l *logTest) drain(id uint64) (offsets []int) {
	partition := PartitionID{Queue: id}
	for {
		for l.state.NeedsReload(partition, 2, true) {
			next, ok := l.state.NextReload(partition)
			require.True(l, ok)
			l.apply(id, next.Command(l.disk[next.Segment.ID]))
		}
		got := l.apply(id, Command{Kind: KindReceive, Receive: &Receive{Max: 10, VisibilityMs: 30_000}}).Messages
		if len(got) == 0 {
			return offsets
		}
		for i := range got {
			offset, err := strconv.Atoi(string(bytes.Fields(got[i].Body)[0]))
			require.NoError(l, err)
			offsets = append(offsets, offset)
		}
	}
}

// Any segments of a log are given up. Its readers get all other messages, also after a snapshot or a migration, and so
// do a scan and a backup.
func TestReadersSkipTheGapsOfALog(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l, segments := logOfTwoReaders(t)
		lost := map[int]bool{}
		for _, seg := range rapid.Permutation(segments).Draw(t, "order")[:rapid.IntRange(1, len(segments)).Draw(t, "lost")] {
			giveUp := Command{Kind: KindGiveUp, GiveUp: &GiveUp{Segment: seg.ID.Number, Sum: seg.Sum}}
			require.Equal(t, seg.Messages, l.apply(1, giveUp).GivenUp)
			require.Zero(t, l.apply(1, giveUp).GivenUp)
			delete(l.disk, seg.ID)
			for i := range seg.Messages {
				lost[int(seg.Position)+i] = true
			}
		}
		var want []int
		for offset := range l.sent {
			if !lost[offset] {
				want = append(want, offset)
			}
		}

		next := NewState()
		next.SegmentsOnDisk = true
		switch rapid.SampledFrom([]string{"stay", "restore", "migrate"}).Draw(t, "step") {
		case "restore":
			require.NoError(t, next.Restore(bytes.NewReader(snapshotOf(l, l.state))))
			require.Equal(t, l.state.Digest(), next.Digest())
			require.Equal(t, snapshotOf(l, l.state), snapshotOf(l, next))
			l.state = next
		case "migrate":
			migrateAll(l, l.state, next, PartitionID{Queue: 1}, l.nowMs, l.disk)
			l.state = next
		}
		checkIndexes(t, l.state)

		read := func(seg *Segment) ([]byte, error) { return l.disk[seg.ID], nil }
		scanner := func() *Scanner { return l.state.Scanner(PartitionID{Queue: 2}, l.nowMs) }
		require.Len(t, scanAll(l, ScanQuery{Limit: 4, Newest: rapid.Bool().Draw(t, "newest")}, scanner, read), len(want))

		require.Equal(t, len(want), l.stats(2).Visible)
		require.Equal(t, want, l.drain(2))
		require.Zero(t, l.stats(2).Visible)
		require.EqualValues(t, len(lost), l.stats(2).Missed)

		capture := l.state.CaptureStopped()
		part, err := capture.Read(LogPart(PartitionID{Queue: 1}), CaptureCursor{}, read)
		require.NoError(t, err)
		require.EqualValues(t, len(want), part.Arrivals[PartitionID{Queue: 2}], "the group has read the whole log")
		saved := len(part.Messages)
		for part.Next != nil {
			part, err = capture.Read(LogPart(PartitionID{Queue: 1}), *part.Next, read)
			require.NoError(t, err)
			require.Zero(t, part.Lost)
			saved += len(part.Messages)
		}
		require.Equal(t, len(want), saved)

		l.apply(1, Command{Kind: KindSend, Sends: []Send{{Body: []byte("20 later")}}})
		require.Equal(t, append(want, 20), l.drain(1))
		require.Equal(t, []int{20}, l.drain(2))
	})
}

func TestALogGetsNoGapsAtLevel12(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l, segments := logOfTwoReaders(t)
		l.state.SetLevel(12)
		giveUp := &GiveUp{Segment: segments[1].ID.Number, Sum: segments[1].Sum}
		require.Zero(t, l.apply(1, Command{Kind: KindGiveUp, GiveUp: giveUp}).GivenUp)
		require.Len(t, l.drain(2), l.sent)
	})
}
