package bulkhead

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestASlotWithSlowDisksKeepsItsPlaces has a slot that executes all commands that wait at once. So its latency does
// not depend on their number.
func TestASlotWithSlowDisksKeepsItsPlaces(t *testing.T) {
	for _, latency := range []time.Duration{10 * time.Millisecond, 300 * time.Millisecond, 600 * time.Millisecond} {
		now := time.Unix(1_000_000, 0)
		p := newAdaptiveLimit(now)
		now = now.Add(time.Second)
		places := p.update(now, 2*time.Second, true) // one hiccup
		require.Equal(t, slotPermitsMin, places)
		for range 10 {
			now = now.Add(latency)
			for range places {
				places = p.update(now, latency, true)
			}
		}
		require.Equal(t, slotPermitsMax, places, latency)
	}
}
