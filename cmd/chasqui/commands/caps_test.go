//go:build unix

package commands_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// The messages that wait in the topic fill the account, and must still reach their queue.
func TestATopicWaitsForAQueueAtItsCap(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartDev("--slots 2")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		d.Setenv("CHASQUI_DATA", drill.DevData)
		const set = "account set 000000000000 "
		awaitNotice := func(subject string) {
			require.Eventually(d, func() bool {
				return strings.Contains(d.Transcript("status"), "cap-reached: 000000000000/"+subject)
			}, drill.Patience, time.Second)
		}
		d.Transcript("account create 000000000000") // unless it exists
		require.Contains(d, d.Transcript(set+"--queue a/b --queue-bytes 1"), "not the name of a queue")
		d.MustRun("queue create q", "queue create dead", "topic create t",
			"topic subscribe t q --raw --dead-letter dead",
			"msg send q first", set+"--queue q --queue-bytes 1")
		awaitNotice("q")
		require.Regexp(d, "queue has reached its cap of 1B.*RequestThrottled", d.Transcript("msg send q refused"))
		large := strings.Repeat("x", 2000)
		d.MustRun("topic publish t "+large, set+"--bytes 1KiB")
		require.Regexp(d, `1KiB +no cap, q=1B`, d.MustRun("account ls"))
		awaitNotice("*")
		require.Contains(d, d.Transcript("topic publish t refused"), "account has reached its cap of 1KiB")
		requireConsumed(d, "q", "first", large)
		requireConsumed(d, "dead")
	})
}
