//go:build unix

package app_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

func TestTheFirstCommandsAfterAnInstallationWork(t *testing.T) {
	commands := drill.CommandsBelow(t, "install.md", "make the first access key")
	policies, err := filepath.Abs("../../../deploy/debian")
	require.NoError(t, err)
	drill.Run(t, "", func(d *drill.Drill) {
		token := d.Run("host invite --found")
		for _, name := range []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"} {
			d.Start(name, fmt.Sprintf("serve --self %s --data %[1]s --contexts contexts-%[1]s --slots 1 --admin %[1]s:9325 "+
				"--hosts 127.0.0.2,127.0.0.3,127.0.0.4 --join %s"+drill.SmallJournal, name, token))
		}
		d.AwaitCommand("status --data 127.0.0.2")
		for _, command := range commands {
			d.Run(strings.NewReplacer("127.0.0.1", "127.0.0.2", "/var/lib/chasqui", "127.0.0.2", "~/", "",
				"/usr/share/chasqui", policies, `"`, "'").Replace(command))
		}
		require.NoError(d, os.Remove("127.0.0.2/root-key"))
		require.Contains(d, d.Run("console"), "http://127.0.0.2:9325/")
		require.Contains(d, d.Run("msg receive hello"), "hello, world")
	})
}

func TestTheExamplesOfLimitsWorkWithoutAuthentication(t *testing.T) {
	commands := drill.CommandsBelow(t, "quotas.md", "## Rate limits")
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		for _, command := range commands {
			d.Run(command)
		}
		require.Contains(d, d.Run("account ls"), "orders=50GiB")
		const other = "account set 111122223333 --bytes 1GiB"
		require.Contains(d, d.Said(other), "chasqui account create")
		d.Run("queue create q --access-key 111122223333 --secret-key any")
		d.Run(other)
		d.Restart("dev", "--auth on")
		d.AwaitCommand("queue create with-the-first-key")
	})
}

func TestASubscriptionLosesNoSettingSilently(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("topic create t")
		d.Run("queue create q")
		const whole = `topic subscribe t q --raw --filter-body {"a":[1]} --dead-letter dead`
		settings := regexp.MustCompile(`"raw": true|MessageBody|MessageAttributes|:dead|:other`)
		for flags, want := range map[string]string{
			"--dead-letter other": `"raw": true MessageBody :other`, "--no-dead-letter": `"raw": true MessageBody`,
			"--no-raw": "MessageBody :dead", "--no-filter": `"raw": true :dead`,
			`--filter {"a":[1]}`: `"raw": true MessageAttributes :dead`,
		} {
			require.Equal(d, "subscribed q", d.Run(whole))
			d.Run("topic set-subscription t q " + flags)
			require.Equal(d, want, strings.Join(settings.FindAllString(d.Run("topic show t -o json"), -1), " "), flags)
		}
		require.Contains(d, d.Said("topic set-subscription t steady --raw"), "is not subscribed to topic")
		require.Contains(d, d.Said("topic set-subscription t q"), "nothing to change")
		d.Write("t.yaml", "topics: {t: {subscriptions: [q]}}")
		for _, command := range []string{"topic subscribe t q", "queue apply t.yaml --dry-run", "queue apply t.yaml"} {
			d.Run(whole)
			require.Contains(d, d.Run(command),
				`removes raw delivery and the body filter {"a":[1]} and the dead-letter queue dead`)
		}
	})
}

func TestADeadLetterQueueKeepsItsMessages(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("topic create t")
		d.Write("q.yaml", "queues: {q: {dlq: dead-3}}")
		for i, command := range []string{"queue create q MessageRetentionPeriod=14d --dlq dead-0",
			"queue set q --dlq dead-1", "topic subscribe t q --dead-letter dead-2", "queue apply q.yaml"} {
			require.NotContains(d, d.Run(command), "warning")
			require.Regexp(d, "MessageRetentionPeriod +1209600", d.Run(fmt.Sprint("queue show dead-", i)))
		}
		require.Contains(d, d.Run("queue set dead-3 MessageRetentionPeriod=1m -y"), "warning: q keeps messages for 14d")
		for _, command := range []string{"queue set q --max-receives 3", "queue apply q.yaml"} {
			require.Contains(d, d.Run(command),
				"warning: q keeps messages for 14d, but its dead-letter queue keeps them only for 1m")
		}
		remove := "msg remove q --dead-letter " + strings.Fields(d.Run("msg send q order"))[2]
		d.Run("msg receive q")
		time.Sleep(time.Minute)
		d.Advice = d.Said(remove)
		d.Says("would expire on arrival")
		d.Follow("queue set .*", "")
		d.Run("queue delete dead-3 --yes")
		require.Contains(d, d.Said(remove), "dead-3 does not exist")
		d.Run("queue restore dead-3")
		d.Run(remove)
		require.Contains(d, d.Run("msg receive dead-3 --wait 10s"), "order")
	})
}

func TestSizesAreWrittenAlikeEverywhere(t *testing.T) {
	for text, mib := range map[string]int64{"2GiB": 2048, "2g": 2048, "500MB": 476, "4096": 4096, "0x10": 16, "0": 0} {
		for _, flag := range []string{"--max-memory=" + text, "--config=" + drill.WriteConfig(t, "max-memory: '"+text+"'")} {
			require.Equal(t, mib, *drill.UpOf(t, flag).MaxMemory, text)
		}
	}
	for _, text := range []string{"100KiB", "1.5", "2 cows"} {
		_, err := drill.Parse(t, "up", "--max-memory="+text)
		require.ErrorContains(t, err, text)
	}
	t.Setenv("CHASQUI_MAX_MEMORY", "1GiB")
	line, err := drill.Parse(t, "serve", "--data=d", "--hosts=a,b,c", "--segment-bytes=8MiB",
		"--config="+drill.WriteConfig(t, "trailing-bytes: 1.0e+6"))
	require.NoError(t, err)
	require.Equal(t, []int64{1024, 8 << 20, 1e6},
		[]int64{*line.Serve.MaxMemory, line.Serve.SegmentBytes, line.Serve.TrailingBytes})
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		for text, bytes := range map[string]string{"2KiB": "2048", "3 kilobytes": "3000", "0.5m": "524288"} {
			own := strings.NewReplacer("#", bytes, "SIZE", text).Replace
			d.Write("f.yaml", own("{queues: {a#: {maximumMessageSize: SIZE}}, topics: {a#: {maximumMessageSize: SIZE}}}"))
			d.Run("queue apply f.yaml")
			d.Run(own("account set 000000000000 --queue a# --queue-bytes 'SIZE'"))
			for _, kind := range []string{"queue", "topic"} {
				d.Run(own(kind + " create b# -a 'MaximumMessageSize=SIZE'"))
				require.Regexp(d, own("(?s)Size +#.*Size +#"), d.Run(own(kind+" show a#"))+d.Run(own(kind+" show b#")))
			}
		}
		d.Run("queue create log ChasquiRetention=log ChasquiRetentionBytes=10GiB")
		d.Write("f.yaml", "queues: {log: {retentionBytes: 10GiB}}")
		require.Contains(d, d.Run("queue apply f.yaml"), "nothing to change")
	})
}
