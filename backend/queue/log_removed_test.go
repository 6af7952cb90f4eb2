package queue

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"chasqui/node/msgpack"
)

func (l *logTest) readDisk(seg *Segment) ([]byte, error) { return l.disk[seg.ID], nil }

// take applies a take of the messages at some offsets of the log to a reader.
func (l *logTest) take(id uint64, action TakeAction, offsets ...int) []Code {
	take := &Take{Action: action}
	for _, offset := range offsets {
		chosen := Chosen{Seq: SeqInLog(uint64(offset))}
		if action == TakeMove {
			chosen.Target = Target{Account: "123456789012", Name: "other"}
		}
		take.Messages = append(take.Messages, chosen)
	}
	require.NoError(l, l.state.Scanner(PartitionID{Queue: id}, l.nowMs).Locate(take, l.readDisk))
	return l.apply(id, Command{Kind: KindTake, Take: take}).Codes
}

// A consumer group deletes any messages that it has not loaded. Its counts, its consumers, a scan and a backup agree on
// the rest, also after a snapshot or a migration. The other reader gets all messages, as the group does after a seek.
func TestAReaderDeletesMessagesOfItsLog(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l, _ := logOfTwoReaders(t)
		var all []int
		for offset := range l.sent {
			all = append(all, offset)
		}
		removed := rapid.Permutation(all).Draw(t, "order")[:rapid.IntRange(1, l.sent).Draw(t, "removed")]
		want := slices.DeleteFunc(slices.Clone(all), func(offset int) bool { return slices.Contains(removed, offset) })
		require.Equal(t, []Code{HandleExpired}, l.take(2, TakeMove, removed[0]))
		for batch := range slices.Chunk(removed, 3) {
			require.Equal(t, slices.Repeat([]Code{OK}, len(batch)), l.take(2, TakeDelete, batch...))
		}
		require.Equal(t, []Code{NotInFlight, NotInFlight}, l.take(2, TakeDelete, removed[0], l.sent))

		next := NewState()
		next.SegmentsOnDisk = true
		switch rapid.SampledFrom([]string{"stay", "restore", "migrate"}).Draw(t, "step") {
		case "restore":
			require.NoError(t, next.Restore(bytes.NewReader(snapshotOf(l, l.state))))
			require.Equal(t, l.state.Digest(), next.Digest())
			l.state = next
		case "migrate":
			migrateAll(l, l.state, next, PartitionID{Queue: 1}, l.nowMs, l.disk)
			l.state = next
		}
		checkIndexes(t, l.state)

		scanner := func() *Scanner { return l.state.Scanner(PartitionID{Queue: 2}, l.nowMs) }
		class := rapid.SampledFrom([]MessageClass{AnyClass, Enqueued}).Draw(t, "class")
		query := ScanQuery{Limit: 4, Newest: rapid.Bool().Draw(t, "newest"), Class: class}
		require.Len(t, scanAll(l, query, scanner, l.readDisk), len(want))
		require.Equal(t, len(want), l.stats(2).Visible)
		require.ElementsMatch(t, want, l.savedFor(2))
		require.ElementsMatch(t, all, l.savedFor(1))

		require.ElementsMatch(t, want, l.drain(2))
		require.Zero(t, l.stats(2).Visible)
		require.Zero(t, l.stats(2).Missed)
		require.Equal(t, all, l.drain(1))
		l.apply(2, Command{Kind: KindSeek, Seek: &Seek{Version: 9}})
		require.Equal(t, all, l.drain(2))
	})
}

// savedFor returns the offsets of the messages that a backup of the log has for a reader.
func (l *logTest) savedFor(id uint64) (offsets []int) {
	capture := l.state.CaptureStopped()
	offset, passed := 0, 0
	for next := (&CaptureCursor{}); next != nil; {
		read, err := capture.Read(LogPart(PartitionID{Queue: 1}), *next, l.readDisk)
		require.NoError(l, err)
		w := msgpack.NewWriter()
		read.EncodeTo(w)
		r := msgpack.NewReader(w.Finish())
		var part CapturedPart
		part.DecodeFrom(&r)
		require.NoError(l, r.Finish())

		passed += int(part.ReaderPositions()[PartitionID{Queue: id}])
		for i := range part.Messages {
			if offset >= passed && !slices.Contains(part.Removed, RemovedInLog{Queue: id, Index: i}) {
				offsets = append(offsets, offset)
			}
			offset++
		}
		next = part.Next
	}
	return offsets
}

func TestDeletedMessagesOfALogAreNotMissed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l, segments := logOfTwoReaders(t)
		removed := rapid.SliceOfNDistinct(rapid.IntRange(0, l.sent-1), 1, l.sent, rapid.ID).Draw(t, "removed")
		l.take(2, TakeDelete, removed...)
		lost := rapid.SampledFrom(segments).Draw(t, "lost")
		l.apply(1, Command{Kind: KindGiveUp, GiveUp: &GiveUp{Segment: lost.ID.Number, Sum: lost.Sum}})

		var want []int
		missed := 0
		for offset := range l.sent {
			switch index := offset - int(lost.Position); {
			case slices.Contains(removed, offset):
			case index >= 0 && index < lost.Messages:
				missed++
			default:
				want = append(want, offset)
			}
		}
		require.Equal(t, len(want), l.stats(2).Visible)
		require.Equal(t, want, l.drain(2))
		l.apply(1, Command{Kind: KindSend, Sends: []Send{{Body: []byte("20 later")}}})
		require.Equal(t, []int{20}, l.drain(2))
		require.EqualValues(t, missed, l.stats(2).Missed)
	})
}

func TestRemovedOffsetsAreCounted(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		anyOffset := rapid.Int64Range(0, 5*blockOffsets)
		offsets := rapid.SliceOfDistinct(anyOffset, rapid.ID).Draw(t, "offsets")
		from, to := anyOffset.Draw(t, "from"), anyOffset.Draw(t, "to")
		set := removedOffsets(nil).with(offsets)
		require.Equal(t, slices.Contains(offsets, from), set.has(from))
		inRange := slices.DeleteFunc(offsets, func(offset int64) bool { return offset < from || offset >= to })
		require.EqualValues(t, len(inRange), set.between(from, to))
	})
}
