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
	withScripts(t, func(d scriptedDrill) {
		d.play("topics.txt")
		for topic, flags := range map[string]string{"payments.fifo": " --group g --dedup-id d", "returns": ""} {
			d.Transcript("topic publish " + topic + " hello" + flags)
			require.Eventually(d, func() bool {
				return regexp.MustCompile(topic + ` +([1-9]|0\.[1-9])`).MatchString(
					d.Transcript("topic ls --counts --data=" + drill.DevData),
				)
			}, drill.Patience, time.Second)
		}
		filter := filepath.Join(d.TempDir(), "filter.json") // as Windows saves it
		require.NoError(d, os.WriteFile(filter, []byte("\ufeff{\r\n  \"total\": [{\"numeric\": [\">\", 100]}]\r\n}\r\n"),
			0o600))
		d.Transcript("queue create large")
		d.Transcript("topic subscribe returns large --raw --filter " + filter)
		for _, total := range []string{"99", "120"} {
			d.Transcript("topic publish returns " + total + " --attribute total:Number=" + total)
		}
		require.Regexp(d, `^MESSAGE ID.*\n.*  120\n$`, d.Transcript("msg receive large -n 10 --delete"))
		d.Transcript("queue delete large")
		require.Equal(d, "payments.fifo\n", d.Transcript("completion bash -- topic show pay"))
		require.Contains(d, d.Transcript("queue delete ledger.fifo"), "deleted")
		require.Regexp(d, `\nledger.fifo +raw messages +- +\d +0 +0 +0 +there is no such queue +arn:\S+\n$`,
			d.Transcript("topic show payments.fifo --data="+drill.DevData))
		require.Contains(d, d.Transcript("status --data="+drill.DevData), "\n4 queues; ", "topics are none")
	})
}
