//go:build unix

package commands_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

func TestBenchKeepsARate(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartDev("")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		var lines []struct {
			Name      string
			PerSecond float64 `json:"messages_per_second"`
			Slowest   float64 `json:"request_max_ms"`
			Errors    int
		}
		_, output, _ := strings.Cut(d.Transcript("bench --rate 100 --batch 5 --for 1s --size 16 -o json"), "[")
		require.NoError(d, json.NewDecoder(strings.NewReader("["+output)).Decode(&lines))
		require.Len(d, lines, 4)
		require.LessOrEqual(d, lines[0].PerSecond, 105.0)
		require.Equal(d, "send to receive", lines[3].Name)
		for _, line := range lines {
			require.Zero(d, line.Errors, line.Name)
			require.Less(d, line.Slowest, float64(drill.Patience.Milliseconds()), line.Name)
		}
		require.Contains(d, d.Transcript("bench --rate 1 --size 15"), "needs 16 bytes")
		require.Contains(d, d.Transcript("bench --rate=-1"), "--rate -1")
	})
}

// The server answers no send, so half of them wait for more than half of the time.
func TestBenchShowsAStallThatLastsToTheEnd(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if strings.HasSuffix(r.Header.Get("X-Amz-Target"), "Queue") {
			fmt.Fprint(w, `{"QueueUrl":"q"}`)
			return
		}
		<-r.Context().Done()
	}))
	defer server.Close()
	var lines []struct {
		Median  float64 `json:"request_p50_ms"`
		Slowest float64 `json:"request_max_ms"`
	}
	command := "bench --rate 1000 --clients 1 --for 400ms -o json --endpoint " + server.URL
	_, output, _ := strings.Cut(drill.RunCommand(t, command), "[")
	require.NoError(t, json.NewDecoder(strings.NewReader("["+output)).Decode(&lines))
	require.GreaterOrEqual(t, lines[0].Slowest, 400.0)
	require.InDelta(t, 0.5, lines[0].Median/lines[0].Slowest, 0.25)
	require.Contains(t, drill.RunCommand(t, "bench --for 0s"), "--for 0s")
}
