package load

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestABodyIsJSONOfItsSize(t *testing.T) {
	for size := 1; size < 300; size += 1 + size/50 {
		for _, random := range []bool{false, true} {
			body := Bodies{Bytes: size, Random: random}.Source(0).Append(nil, epoch)
			require.Len(t, body, size)
			require.True(t, json.Valid(body), "%s", body)
		}
	}
}

func TestBodiesVary(t *testing.T) {
	for _, random := range []bool{false, true} {
		source := Bodies{Bytes: 1024, Random: random}.Source(7)
		seen := map[string]bool{}
		for range variantsMax {
			seen[string(source.Append(nil, epoch))] = true
		}
		require.Len(t, seen, variantsMax)
	}
}

func TestSQSGetsTheBodiesThatPeersGet(t *testing.T) {
	bodies := Bodies{Bytes: 4096}
	due := epoch.Add(time.Hour)
	for batch := 1; batch <= 2; batch++ {
		c := SQS{Endpoints: []string{""}}.Client("url", 3, batch, bodies).(*client)
		ofPeer := bodies.Source(3)
		for range 2 {
			type entry struct{ MessageBody string }
			var request struct {
				entry
				Entries []entry
			}
			_, encoded := c.nextSend(due)
			require.NoError(t, json.Unmarshal(encoded, &request))
			if batch == 1 {
				request.Entries = []entry{request.entry}
			}
			require.Len(t, request.Entries, batch)
			for _, sent := range request.Entries {
				require.Equal(t, string(ofPeer.Append(nil, due)), sent.MessageBody)
			}
		}
	}
}

func TestABodySaysWhenItWasDue(t *testing.T) {
	source := Bodies{Bytes: 100}.Source(0)
	due := epoch.Add(time.Hour)
	var arrivals []time.Time
	for _, body := range [][]byte{source.Append(nil, due), source.appendEscaped(nil, due)} {
		ReadStamp(body[:StampBytes], func(at time.Time) { arrivals = append(arrivals, at) })
	}
	require.Equal(t, []time.Time{due, due}, arrivals)
}
