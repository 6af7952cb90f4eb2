package backup

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAQueueThatDoesNotFitStopsNoOther(t *testing.T) {
	const messages, memoryBytes = 1500, 1 << 20
	for _, kind := range []string{"leader", "leaderless"} {
		for _, acceptLoss := range []bool{false, true} {
			t.Run(fmt.Sprint(kind, " ", acceptLoss), func(t *testing.T) {
				if testing.Short() && acceptLoss != (kind == "leaderless") {
					t.Skip("-short runs each kind of queue once, and each choice once")
				}
				synctest.Test(t, func(t *testing.T) {
					lost := newCluster(t, 1, 1).withRoot()
					lost.create("before", "ChasquiReplication", kind)
					lost.create("large", "ChasquiReplication", kind, "ChasquiDeletionProtection", "true")
					lost.create("small")
					lost.create("small-leaderless", "ChasquiReplication", "leaderless")
					lost.create("log", "ChasquiRetention", "log")
					lost.create("group", "ChasquiLog", "log")
					lost.feed("news", "fed")
					lost.block("fed")
					lost.publish("news", numbered(12)...)
					for _, name := range []string{"before", "small", "small-leaderless", "log"} {
						lost.send(name, numbered(12)...)
					}
					lost.receive("group", 1, 0)
					for first := 0; first < messages; first += 10 {
						var entries []texts
						for i := range 10 {
							entries = append(entries, texts{"Id": fmt.Sprint(i), "MessageBody": strings.Repeat("x", 1000)})
							if kind == "leader" {
								entries[i]["MessageGroupId"] = fmt.Sprint(first + i) // each tenant takes memory
							}
						}
						lost.sqs("SendMessageBatch", "large", document{"Entries": entries})
					}
					store := lost.take(lost.installation())
					lost.stop()

					c := lost.another(1, 1, func(c *cluster) { c.memoryBytes = memoryBytes })
					in := c.installation()
					in.Count = func(string, int64, int64) { time.Sleep(10 * time.Millisecond) } // hosts measure at intervals
					done, err := in.Restore(t.Context(), store, RestoreOptions{TakeOver: true, AcceptLoss: acceptLoss})
					require.NoError(t, err)
					require.Len(t, done.Failures, 1)
					require.Regexp(t, "/large .*do not fit", fmt.Sprint(done.Failures))
					require.Equal(t, done.Manifest.Messages-messages, done.Messages)
					time.Sleep(settle)
					c.send("small", "the host has room")
					require.Len(t, c.drain("small"), 13)
					for _, name := range []string{"before", "small-leaderless", "log", "group", "fed"} {
						require.ElementsMatch(t, numbered(12), bodiesOf(c.drain(name)), name)
					}
					require.Equal(t, acceptLoss, c.status(root, "ReceiveMessage", "large", nil) == http.StatusOK)

					c.stop()
					c.memoryBytes = 0
					c.start()
					require.Empty(t, c.restore(store, takeOverAgain))
					require.Equal(t, messages, len(c.drain("large")))
					require.Empty(t, c.drain("small-leaderless"))
				})
			})
		}
	}
}
