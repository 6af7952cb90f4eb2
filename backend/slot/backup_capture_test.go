package slot

import (
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/level"
)

// A backup reads a long backlog from the disk although consumers have got all of it meanwhile.
func TestACaptureOutlivesItsMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startAlone(t)
		(*machine)(s).SetLevel(level.Newest)
		const messages = 500
		s.fillUp(t, messages)
		require.NotZero(t, s.keeper.Store().Len())
		require.ErrorIs(t, s.Capture(t.Context(), 7), ErrMovesNotPaused)
		s.do(t, queue.Command{Kind: queue.KindPauseMoves, PauseMoves: &queue.PauseMoves{Backup: 7, ForMs: 1000}})
		require.NoError(t, s.Capture(t.Context(), 7))
		s.receiveAll(t, messages)
		time.Sleep(backend.CaptureKeep / 2)

		_, ok, err := s.ReadCapture(t.Context(), 8, partition, queue.CaptureCursor{})
		require.NoError(t, err)
		require.False(t, ok, "that is another backup")
		next := uint64(0)
		for from := (&queue.CaptureCursor{}); from != nil; {
			part, ok, err := s.ReadCapture(t.Context(), 7, partition, *from)
			require.NoError(t, err)
			require.True(t, ok)
			for i := range part.Messages {
				require.Equal(t, next, binary.BigEndian.Uint64(part.Messages[i].Moved.Body[300:]))
				next++
			}
			from = part.Next
		}
		require.Equal(t, uint64(messages), next)

		time.Sleep(2 * backend.CaptureKeep)
		_, ok, err = s.ReadCapture(t.Context(), 7, partition, queue.CaptureCursor{})
		require.NoError(t, err)
		require.False(t, ok, "nobody has read it for a while")
		require.Zero(t, s.keeper.Store().Len(), "the space is free again")
	})
}
