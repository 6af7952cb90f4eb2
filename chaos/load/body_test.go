package load

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestABodyIsJSONOfItsSize(t *testing.T) {
	for size := 1; size < 300; size++ {
		body := Body(size)
		require.Len(t, body, size)
		require.True(t, json.Valid(body), "%s", body)
	}
}

func TestSQSGetsTheBodyThatPeersGet(t *testing.T) {
	c := SQS{Endpoints: []string{""}}.Client("url", 0, 2, 4096).(*client)
	due, want := epoch.Add(time.Hour), Body(4096)
	var arrivals []time.Time
	for _, body := range append(c.bodies, want) {
		Stamp(body, due)
		ReadStamp(body[:StampBytes], func(at time.Time) { arrivals = append(arrivals, at) })
	}
	require.Equal(t, []time.Time{due, due, due}, arrivals)
	var request struct {
		Entries []struct{ MessageBody string }
	}
	require.NoError(t, json.Unmarshal(c.send, &request))
	require.Equal(t, []struct{ MessageBody string }{{string(want)}, {string(want)}}, request.Entries)
}
