package backup

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/level"
)

// An installation has each of these levels during an upgrade. TestRecordedDataOfReleasesOpens restores the backups that
// the releases made, and so the older formats.
func TestBackupAndRestoreWorkAtEveryLevel(t *testing.T) {
	for at := level.Supported().Oldest; at <= level.Newest; at++ {
		t.Run(fmt.Sprint(at), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				lost := newCluster(t, 1, 2, atLevel(at)).withRoot()
				names := []string{"orders", "log", "leaderless"}
				lost.create("orders", "ChasquiPartitions", "2")
				lost.create("pushed", "ChasquiPushUrl", outsideURL+"/pushed")
				lost.create("log", "ChasquiRetention", "log")
				lost.create("leaderless", "ChasquiReplication", "leaderless")
				lost.feed("news", "fed")
				due := time.Now().Add(40 * time.Second)
				for _, name := range names {
					lost.send(name, numbered(5)...)
					lost.sqs("SendMessage", name, document{"MessageBody": "delayed", "DelaySeconds": 40})
				}
				store := lost.take(lost.installation())
				lost.stop()

				c := lost.another(1, 1, atLevel(at)).withRoot()
				done, err := c.installation().Restore(t.Context(), store, RestoreOptions{})
				require.NoError(t, err)
				require.Empty(t, done.Failures)
				require.Equal(t, []string{account + "/pushed"}, done.Unpushed)
				require.Empty(t, c.record("pushed").Attributes.PushUrl)
				require.Empty(t, c.restore(store, RestoreOptions{Again: true}))
				got := map[string][]string{}
				for _, name := range names {
					if got[name] = bodiesOf(c.drain(name)); time.Now().Before(due) {
						require.NotContains(t, got[name], "delayed", name)
					}
				}
				time.Sleep(time.Until(due) + time.Second)
				for _, name := range names {
					require.ElementsMatch(t, append(numbered(5), "delayed"), append(got[name], bodiesOf(c.drain(name))...), name)
				}
				c.publish("news", "new")
				require.Equal(t, []string{"new"}, c.collect("fed", 1))
			})
		})
	}
}

// A new cluster with --hold-level has the level before the newest.
func TestABackupTakesOverWithAHeldLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 1, atLevel(level.Newest-1)).withRoot()
		lost.create("reminders", "ChasquiMaximumDelay", "3600", "MessageRetentionPeriod", "60")
		lost.sqs("SendMessage", "reminders", document{"MessageBody": "renew", "DelaySeconds": 3600})
		lost.sqs("SetQueueAttributes", "reminders", document{"Attributes": texts{"ChasquiMaximumDelay": "0"}})
		store := lost.take(lost.installation())
		lost.stop()
		c := lost.another(1, 1, atLevel(level.Newest-1))
		require.Empty(t, c.restore(store, takeOver))
		require.Empty(t, c.drain("reminders"))
		c.stop()
		time.Sleep(time.Hour)
		c.start()
		require.Equal(t, []string{"renew"}, bodiesOf(c.drain("reminders")))
	})
}
