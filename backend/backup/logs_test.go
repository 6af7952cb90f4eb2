package backup

import (
	"encoding/json"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
)

// inspect calls the action for a scan or a take.
func (c *cluster) inspect(action, name string, request, result any) {
	encoded, err := json.Marshal(request)
	require.NoError(c.t, err)
	status, text := c.try(root, action, name, document{"Request": string(encoded)})
	require.Equal(c.t, http.StatusOK, status, text)
	var response struct{ Result string }
	require.NoError(c.t, json.Unmarshal([]byte(text), &response))
	require.NoError(c.t, json.Unmarshal([]byte(response.Result), result))
}

// removeEvery deletes every nth message of a queue, and returns the bodies of the others.
func (c *cluster) removeEvery(n int, name string) (left []string) {
	take := peek.Take{Action: peek.Delete}
	for page := (peek.Page{}); !page.Done; {
		c.inspect(protocol.ScanAction, name, peek.Scan{Limit: 20, Cursor: page.Cursor}, &page)
		for _, m := range page.Messages {
			if (len(left)+len(take.Addresses))%n == 0 {
				take.Addresses = append(take.Addresses, m.Address)
			} else {
				left = append(left, m.Body)
			}
		}
	}
	var taken peek.Taken
	c.inspect(protocol.TakeAction, name, take, &taken)
	for _, outcome := range taken.Outcomes {
		require.Equal(c.t, peek.Done, outcome.Status, outcome.Reason)
	}
	return left
}

func TestMessagesThatWereRemovedFromAConsumerGroupStayRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1).withRoot()
		c.create("log", "ChasquiRetention", "log")
		c.create("group", "ChasquiLog", "log")
		c.create("untouched", "ChasquiLog", "log")
		sent := padded(100, 20_000)
		c.send("log", sent...)
		want := map[string][]string{"log": c.removeEvery(7, "log"), "group": c.removeEvery(3, "group"), "untouched": sent}
		require.Len(t, want["group"], 66)

		store, restored := c.lose()
		require.Empty(t, restored.restore(store, takeOver))
		for name, bodies := range want {
			require.ElementsMatch(t, bodies, restored.collect(name, len(bodies)), name)
			require.Empty(t, restored.drain(name), name)
		}
	})
}
