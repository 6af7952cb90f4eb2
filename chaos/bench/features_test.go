package bench

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAFeatureIsComparedWithTheBaselineOfItsKindAndSize(t *testing.T) {
	r := &featureRun{progress: io.Discard, plainRates: map[plainRate]float64{}}
	ratio := func(size int, like baseline, seconds time.Duration) float64 {
		r.size = size
		r.record("", like, seconds*time.Second, cpuTimes{})
		return r.results[len(r.results)-1].ratio
	}
	require.Equal(t, 1.0, ratio(smallSize, likeSend, 1))
	require.Equal(t, 1.0, ratio(backlogSize, likeSend, 4))
	require.Equal(t, 1.0, ratio(backlogSize, likeDrain, 10))
	require.Equal(t, 0.5, ratio(smallSize, likeSend, 2))
	require.Equal(t, 0.2, ratio(backlogSize/5, likeSend, 4))
	require.Equal(t, 2.0, ratio(backlogSize, likeDrain, 5))
}
