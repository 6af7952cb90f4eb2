package queue

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// The client has sent 50,000 bytes, of which hosts store 100.
func compressedSend() Send {
	return Send{Body: make([]byte, 100), DataKey: 7, SizeBytes: 50_000, Compressed: true}
}

func TestACompressedMessageCountsAsItWasSentInEveryTier(t *testing.T) {
	const messages, nowMs = 30, 1_000_000
	id := PartitionID{Queue: 1}
	s := NewState()
	apply := func(c Command) *Result {
		c.Partition, c.SettingsVersion = id, 1
		result := s.Apply(nowMs, [][]byte{c.Encode()})[0].(*Result)
		require.Equal(t, OK, result.Code, c.Kind)
		return result
	}
	check := func(when string) {
		t.Helper()
		var snapshot bytes.Buffer
		captured, err := s.Snapshot()
		require.NoError(t, err)
		_, err = captured.WriteTo(&snapshot)
		require.NoError(t, err)
		require.Less(t, snapshot.Len(), 50_000, when)
		restored := NewState()
		require.NoError(t, restored.Restore(&snapshot))
		for _, state := range []*State{s, restored} {
			require.EqualValues(t, messages*50_000, state.partition(id).stats(nowMs).Bytes, when)
		}
	}

	apply(Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: RetentionMsMax}})
	for range messages / 2 {
		apply(Command{Kind: KindSend, Sends: []Send{compressedSend()}})
	}
	for s.partition(id).messages.Len() > 0 {
		apply(Command{Kind: KindSpill, Spill: &Spill{MaxMessages: SegmentMessagesMax}})
	}
	for range messages / 2 { // these go to the active segment
		apply(Command{Kind: KindSend, Sends: []Send{compressedSend()}})
	}
	check("in segments")
	s.partition(id).spilledMain.ascend(func(seg segment) bool {
		require.LessOrEqual(t, seg.bytes, int64(segmentBytesMax))
		return true
	})

	for reload, ok := s.NextReload(id); ok; reload, ok = s.NextReload(id) {
		apply(reload.Command(reload.Segment.Records))
	}
	check("after the reloads")

	receive := &Receive{Max: 1, VisibilityMs: 1000, Keys: []uint64{7}}
	received := apply(Command{Kind: KindReceive, Receive: receive}).Messages
	require.Equal(t, 50_000, received[0].ExpandedBytes)
	require.EqualValues(t, 50_000, s.partition(id).counters().ReceivedBytes)
	m, _ := s.partition(id).messages.Min()
	require.True(t, m.toMovedAsNew().Compressed)
}

func TestOneEntryReloadsFewLargeMessagesHoweverWellTheyShrink(t *testing.T) {
	id := PartitionID{Queue: 1}
	s := NewState()
	s.SegmentsOnDisk = true
	apply := func(c Command) {
		c.Partition, c.SettingsVersion = id, 1
		require.Equal(t, OK, s.ApplyCommand(1_000_000, &c).Code, c.Kind)
	}
	apply(Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: RetentionMsMax}})
	large := compressedSend()
	large.SizeBytes = 1 << 20
	for range 50 {
		apply(Command{Kind: KindSend, Sends: []Send{large}})
	}
	for s.partition(id).messages.Len() > 0 {
		apply(Command{Kind: KindSpill, Spill: &Spill{MaxMessages: SegmentMessagesMax}})
	}
	require.Len(t, s.EarlyReloads(id, 1000), reloadCountedBytesMax>>20-1) // NextReload has the first
}

func TestTheExpandedSizeReachesTheFrontend(t *testing.T) {
	for _, m := range []Message{
		{Body: []byte("b"), DataKey: 7, Compressed: true, ExpandedBytes: 50_000},
		{Body: []byte("b"), DataKey: 7, Compressed: true, ExpandedBytes: 600, LogSeq: 3, EarlierReceives: 2,
			SourceARN: "arn"},
	} {
		decoded, err := DecodeResult((&Result{Messages: []Message{m}}).Encode())
		require.NoError(t, err)
		require.Equal(t, []Message{m}, decoded.Messages)
	}
}
