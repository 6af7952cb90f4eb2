//go:build unix

package commands_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// TestTopics plays testdata/topics.txt, as TestConsole does with another script.
func TestTopics(t *testing.T) {
	if !scriptBesideOthers(t, "testdata/topics.txt") {
		return
	}
	dev := drill.DevOf(t, "--slots=1", "--cooldown=0s")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	playScript(t, "testdata/topics.txt", drill.NewMask(dev.Listen, dev.Data))
	for _, topic := range []string{"payments.fifo", "returns"} { // a FIFO topic and a standard one
		drill.RunCommand(
			t,
			"topic publish "+topic+" hello"+map[bool]string{true: " --group g --dedup-id d"}[topic == "payments.fifo"],
		)
		require.Eventually(t, func() bool {
			return regexp.MustCompile(topic + ` +([1-9]|0\.[1-9])`).MatchString(
				drill.RunCommand(t, "topic ls --counts --data="+dev.Data),
			)
		}, drill.Patience, 100*time.Millisecond)
	}
	filter := filepath.Join(t.TempDir(), "filter.json") // as Windows saves it
	require.NoError(t, os.WriteFile(filter, []byte("\ufeff{\r\n  \"total\": [{\"numeric\": [\">\", 100]}]\r\n}\r\n"),
		0o600))
	drill.RunCommand(t, "queue create large")
	drill.RunCommand(t, "topic subscribe returns large --raw --filter "+filter)
	for _, total := range []string{"99", "120"} {
		drill.RunCommand(t, "topic publish returns "+total+" --attribute total:Number="+total)
	}
	require.Regexp(t, `^MESSAGE ID.*\n.*  120\n$`, drill.RunCommand(t, "msg receive large -n 10 --delete"))
	drill.RunCommand(t, "queue delete large")
	require.Equal(t, "payments.fifo\n", drill.RunCommand(t, "completion bash -- topic show pay"))
	require.Contains(t, drill.RunCommand(t, "queue delete ledger.fifo"), "deleted")
	require.Regexp(t, `\nledger.fifo +raw messages +- +\d +0 +0 +0 +there is no such queue +arn:\S+\n$`,
		drill.RunCommand(t, "topic show payments.fifo --data="+dev.Data))
	require.Contains(t, drill.RunCommand(t, "status --data="+dev.Data), "\n4 queues; ", "topics are none")
}
