//go:build unix

package commands_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/nodetest"
)

// deleteKilobytes makes the queue q keep messages of 1 KiB each.
func deleteKilobytes(d *drill.Drill, messages int) {
	d.Run("queue create q -a ChasquiKeepDeleted=1h -a ChasquiPartitions=1")
	d.Write("lines", strings.Repeat(strings.Repeat("x", 1<<10)+"\n", messages))
	d.Run("msg send q --lines < lines")
	require.Len(d, consumeAll(d, "q"), messages)
}

func TestAReplayStopsAtTheCapOfItsDestination(t *testing.T) {
	for to, replay := range map[string]string{"q": "msg replay q --yes", "other": "msg replay q --yes --to other"} {
		t.Run(to, func(t *testing.T) {
			drill.Run(t, "", func(d *drill.Drill) {
				startQuietDev(d, "")
				d.Run("queue create other")
				deleteKilobytes(d, 300)
				setCap := "account set " + drill.Account + " --queue " + to + " --queue-bytes "
				d.Run(setCap + "32KiB")
				time.Sleep(drill.Step)

				began := time.Now()
				var out nodetest.Output
				err := d.Execute(d.Context(), replay, &out, &out)
				require.Equal(d, cli.ExitIncomplete, cli.ExitCode(err, 0))
				said := fmt.Sprint(&out, err)
				require.Less(d, time.Since(began), 15*time.Second)
				require.Regexp(d, to+", has reached its cap of 32 ?KiB.*raise the cap.*repeat the command", said)
				d.Rejects(cli.ExitFailed, replay)
				arrived := len(consumeAll(d, to))
				require.InDelta(d, 32, arrived, 3)
				require.Contains(d, said, "replayed "+cli.Count(arrived, "message"))

				d.Run(setCap + "1MiB")
				time.Sleep(drill.Step)
				require.Contains(d, d.Run(replay), "replayed "+cli.Count(300-arrived, "message"))
				require.Len(d, consumeAll(d, to), 300-arrived)
			})
		})
	}
}

func TestAReplayContinuesWhileConsumersMakeSpace(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		deleteKilobytes(d, 300)
		d.Run("account set " + drill.Account + " --queue q --queue-bytes 32KiB")
		time.Sleep(drill.Step)

		said := make(chan string, 1)
		d.Background("replay", func(context.Context) { said <- d.Said("msg replay q --yes") })
		for received := 0; received < 300; time.Sleep(100 * time.Millisecond) {
			batch := messagesOf(d, "msg receive q -n 10 --delete --wait 20s")
			require.NotEmpty(d, batch)
			received += len(batch)
		}
		require.Contains(d, <-said, "replayed 300 messages")
	})
}

func TestAReplayDoesNotCountMessagesThatHaveNotArrived(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		startQuietDev(d, "")
		deleteKilobytes(d, 5)
		// The moves of a partition are executed in order, so a dead letter that cannot move holds up the replay.
		d.Run("queue set q --dlq dead --max-receives 1")
		d.Run("msg send dead filler")
		setCap := "account set " + drill.Account + " --queue dead --queue-bytes "
		d.Run(setCap + "1")
		time.Sleep(drill.Step)
		d.Run("msg send q poison")
		d.Run("msg receive q --visibility 0s")
		d.Run("msg receive q")

		require.Regexp(d, `(?s)replayed 0 messages.*still on the way to q: 4 messages`, d.Said("msg replay q --yes -n 4"))
		require.Contains(d, d.Run("status"), "has reached its cap")
		d.Rejects(cli.ExitIncomplete, "msg replay q --yes")
		d.Run(setCap + "0")
		time.Sleep(drill.Step)
		require.Len(d, consumeAll(d, "q"), 5)
	})
}
