package backend

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
)

func TestAListOfLostSegmentsSaysIfItMayBeIncomplete(t *testing.T) {
	sent := &LostResponse{Segments: make([]LostSegment, 100), Next: 7}
	var paged, unpaged LostResponse
	require.NoError(t, msgpack.Decode(msgpack.EncodeFor(feature.LostPages, sent), &paged))
	require.Len(t, paged.Segments, 100)
	require.EqualValues(t, 7, paged.Next)
	require.False(t, paged.Segments[0].Unpaged)

	require.NoError(t, msgpack.Decode(msgpack.EncodeFor(feature.LostPages-1, sent), &unpaged))
	require.Len(t, unpaged.Segments, unpagedMax)
	require.Zero(t, unpaged.Next)
	require.True(t, unpaged.Segments[0].Unpaged)
}
