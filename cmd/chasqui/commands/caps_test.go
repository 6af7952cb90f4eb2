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
	if !drill.BesideOthers(t) {
		return
	}
	dev := drill.DevOf(t, "--slots=2")
	defer drill.StartSystem(t, dev.Listen, dev.RunUntil).Stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	t.Setenv("CHASQUI_DATA", dev.Data)
	const set = "account set 000000000000 "
	awaitNotice := func(subject string) {
		require.Eventually(t, func() bool {
			return strings.Contains(drill.RunCommand(t, "status"), "cap-reached: 000000000000/"+subject)
		}, drill.Patience, 100*time.Millisecond)
	}
	drill.RunCommand(t, "account create 000000000000") // unless it exists
	require.Contains(t, drill.RunCommand(t, set+"--queue a/b --queue-bytes 1"), "not the name of a queue")
	drill.MustRun(t, "queue create q", "queue create dead", "topic create t",
		"topic subscribe t q --raw --dead-letter dead",
		"msg send q first", set+"--queue q --queue-bytes 1")
	awaitNotice("q")
	require.Regexp(t, "queue has reached its cap of 1B.*RequestThrottled", drill.RunCommand(t, "msg send q refused"))
	large := strings.Repeat("x", 2000)
	drill.MustRun(t, "topic publish t "+large, set+"--bytes 1KiB")
	require.Regexp(t, `1KiB +no cap, q=1B`, drill.MustRun(t, "account ls"))
	awaitNotice("*")
	require.Contains(t, drill.RunCommand(t, "topic publish t refused"), "account has reached its cap of 1KiB")
	requireBodies(t, "q", "first", large)
	requireBodies(t, "dead")
}
