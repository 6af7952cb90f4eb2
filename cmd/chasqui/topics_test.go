//go:build unix

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestTopics plays testdata/topics.txt, as TestConsole does with another script.
func TestTopics(t *testing.T) {
	if !scriptBesideOthers(t, "testdata/topics.txt") {
		return
	}
	dev := devOf(t, "--slots=1", "--cooldown=0s")
	system := start(t, dev.Listen, dev.RunUntil)
	defer system.stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	playScript(t, "testdata/topics.txt", newMask(dev.Listen, dev.Data))
	for _, topic := range []string{"payments.fifo", "returns"} { // a FIFO topic and a standard one
		runCommand(
			t,
			"topic publish "+topic+" hello"+map[bool]string{true: " --group g --dedup-id d"}[topic == "payments.fifo"],
		)
		require.Eventually(t, func() bool {
			return regexp.MustCompile(topic + ` +([1-9]|0\.[1-9])`).MatchString(
				runCommand(t, "topic ls --counts --data="+dev.Data),
			)
		}, patience, 100*time.Millisecond)
	}
	filter := filepath.Join(t.TempDir(), "filter.json") // as Windows saves it
	require.NoError(t, os.WriteFile(filter, []byte("\ufeff{\r\n  \"total\": [{\"numeric\": [\">\", 100]}]\r\n}\r\n"),
		0o600))
	runCommand(t, "queue create large")
	runCommand(t, "topic subscribe returns large --raw --filter "+filter)
	for _, total := range []string{"99", "120"} {
		runCommand(t, "topic publish returns "+total+" --attribute total:Number="+total)
	}
	require.Regexp(t, `^MESSAGE ID.*\n.*  120\n$`, runCommand(t, "msg receive large -n 10 --delete"))
	runCommand(t, "queue delete large")
	require.Equal(t, "payments.fifo\n", runCommand(t, "completion bash -- topic show pay"))
	require.Contains(t, runCommand(t, "queue delete ledger.fifo"), "deleted")
	require.Regexp(t, `\nledger.fifo +raw messages +- +\d +0 +0 +0 +there is no such queue +arn:\S+\n$`,
		runCommand(t, "topic show payments.fifo --data="+dev.Data))
	require.Contains(t, runCommand(t, "status --data="+dev.Data), "\n4 queues; ", "topics are none")
}
