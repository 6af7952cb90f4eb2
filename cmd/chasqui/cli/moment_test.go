package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestARangeIncludesTheWholeTimestampAtItsEnd(t *testing.T) {
	at := time.Date(2026, 10, 14, 8, 0, 0, 0, time.UTC)
	const ms = time.Millisecond
	for text, want := range map[string][2]time.Duration{
		"2026-10-14T08:00:00Z":           {0, time.Second},
		at.Local().Format(time.DateTime): {0, time.Second},
		"2026-10-14T08:00:00.12Z":        {120 * ms, 121 * ms},
		"2026-10-14T08:00:00.000Z":       {0, ms},
		"1791964800":                     {0, time.Second},
		"1791964800.001":                 {ms, 2 * ms},
		"1791964800000":                  {0, ms},
		"1.5h":                           {-90 * time.Minute, -90 * time.Minute},
	} {
		var m Moment
		require.NoError(t, m.UnmarshalText([]byte(text)))
		require.Equal(t, want, [2]time.Duration{m.Time(at).Sub(at), m.End(at).Sub(at)}, text)
	}
	require.Zero(t, new(Moment).End(at))
}
