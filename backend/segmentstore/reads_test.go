package segmentstore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/nodetest"
)

// BenchmarkReadPart shows what the limit of reads adds to the read of a body from the page cache.
func BenchmarkReadPart(b *testing.B) {
	s, err := Open(nodetest.RealHost(b), "store", 1<<20)
	require.NoError(b, err)
	defer s.Close()
	segment := segmentOf(1, 192<<10)
	require.NoError(b, s.Put([]queue.Segment{segment}))
	read := func(b *testing.B) {
		for b.Loop() {
			if _, err := s.ReadPart(segment.ID, 100, 1<<10); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.Run("unlimited", read)
	s.LimitReads(nil)
	b.Run("limited", read)
}
