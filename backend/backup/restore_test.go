package backup

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/memdisk"
)

var (
	takeOver      = RestoreOptions{TakeOver: true}
	takeOverAgain = RestoreOptions{TakeOver: true, Again: true}
)

// numbered returns bodies in three message groups.
func numbered(n int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprintf("g%d:%03d", i%3, i))
	}
	return bodies
}

// lose makes a backup of a cluster, stops it, and returns an empty one in the same world.
func (c *cluster) lose() (Store, *cluster) {
	store := c.take(c.installation())
	c.stop()
	next := c.another(1, 2)
	next.outside.change(func(o *outside) { o.open, o.queues = true, c.outside.queues })
	return store, next
}

func (c *cluster) status(key accessKey, action, name string, request document) int {
	status, _ := c.try(key, action, name, request)
	return status
}

func TestNothingMovesBeforeARestorationHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot()
		lost.feed("news.fifo", "fed.fifo")
		lost.create("pushed", "ChasquiPushUrl", outsideURL+"/pushed")
		lost.send("pushed", "pushed")
		lost.publish("news.fifo", numbered(30)[:15]...)
		lost.await("the queue is fed", func() bool { return len(lost.receive("fed.fifo", 1, 0)) > 0 })
		time.Sleep(time.Second)
		lost.block("fed.fifo")
		lost.publish("news.fifo", numbered(30)[15:]...)
		store, c := lost.lose()

		c.interrupt(store, "messages restored", 40)
		time.Sleep(settle)
		require.Equal(t, http.StatusServiceUnavailable, c.status(root, "ReceiveMessage", "fed.fifo", nil))
		require.Equal(t, http.StatusServiceUnavailable, c.status(root, "SendMessage", "pushed", sending("pushed", "early")))
		status, _ := c.form(root, "sns", "Publish", publishing("news.fifo", "g0:early")...)
		require.Equal(t, http.StatusServiceUnavailable, status)
		asked, _ := c.outside.seen()
		require.Zero(t, asked)
		_, err := c.installation().Restore(t.Context(), store, takeOver)
		require.ErrorContains(t, err, "Use --again")

		require.Empty(t, c.restore(store, takeOverAgain))
		time.Sleep(settle)
		requireInOrder(t, numbered(30), bodiesOf(c.drain("fed.fifo")))
		_, posts := c.outside.seen()
		require.Equal(t, []post{{path: "/pushed", body: "pushed"}}, posts)
	})
}

func replayFrom(start time.Time) string {
	return `{"PointType":"Timestamp","StartingPoint":"` + start.UTC().Format(time.RFC3339Nano) + `"}`
}

// The archive is replayed from a restored cluster, in which most of it is in segments on disk.
func TestTheArchiveOfATopicIsRestored(t *testing.T) {
	messages := 2000
	if testing.Short() {
		messages = 300
	}
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot()
		lost.feed("news.fifo", "fed.fifo")
		lost.sns("SetTopicAttributes", "TopicArn", topicARN("news.fifo"),
			"AttributeName", "ArchivePolicy", "AttributeValue", `{"MessageRetentionPeriod":"1"}`)
		start := time.Now()
		bodies := numbered(messages)
		lost.publish("news.fifo", bodies...)
		time.Sleep(settle)
		requireInOrder(t, bodies, bodiesOf(lost.drain("fed.fifo")))
		store, c := lost.lose()

		require.Empty(t, c.restore(store, takeOver))
		time.Sleep(settle)
		c.publish("news.fifo", "g0:new") // a publish trims the log
		time.Sleep(settle)
		require.Equal(t, []string{"g0:new"}, bodiesOf(c.drain("fed.fifo")), "the restore replays nothing")
		c.sns("SetSubscriptionAttributes", "SubscriptionArn", c.subscribe("news.fifo", queueARN("fed.fifo")),
			"AttributeName", "ReplayPolicy", "AttributeValue", replayFrom(start))
		time.Sleep(settle)
		requireInOrder(t, append(bodies, "g0:new"), bodiesOf(c.drain("fed.fifo")))
	})
}

// requireInOrder checks that all bodies have come once, and those of a message group in their order.
func requireInOrder(t *testing.T, want, got []string) {
	t.Helper()
	byGroup := func(a, b string) int { return strings.Compare(groupOf(a), groupOf(b)) }
	require.Equal(t, slices.SortedStableFunc(slices.Values(want), byGroup),
		slices.SortedStableFunc(slices.Values(got), byGroup))
}

func TestADamagedFileStopsOnlyItsQueues(t *testing.T) {
	for _, remedy := range []string{"good file", "accept loss"} {
		t.Run(remedy, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lost := newCluster(t, 1, 2).withRoot()
				lost.create("both", "ChasquiPartitions", "2")
				lost.create("hit")
				lost.create("spared")
				for _, name := range []string{"both", "hit", "spared"} {
					lost.send(name, numbered(20)...)
				}
				slot := lost.record("hit").Slots[0]
				lost.migrate("spared", 1-slot)
				lost.migrate("both", 1-lost.record("both").Slots[1])
				store, c := lost.lose()

				failed := c.restore(damaged(t, store, slot), takeOver)
				require.Len(t, failed, 2)
				require.Regexp(t, "^"+account+"/both: read .*damaged", failed[0])
				require.Regexp(t, "^"+account+"/hit: read .*damaged", failed[1])
				require.ElementsMatch(t, numbered(20), bodiesOf(c.drain("spared")))
				require.Equal(t, http.StatusServiceUnavailable, c.status(root, "ReceiveMessage", "both", nil))
				require.Equal(t, failed, c.restore(damaged(t, store, slot), takeOverAgain))

				if remedy == "accept loss" {
					require.Equal(t, failed, c.restore(damaged(t, store, slot), RestoreOptions{Again: true, AcceptLoss: true}))
					require.Empty(t, c.drain("hit"))
					require.Len(t, c.drain("both"), 10)
					require.Empty(t, c.restore(store, RestoreOptions{Again: true}), "a good file is found after all")
					require.Len(t, c.drain("hit"), 20)
					require.Len(t, c.drain("both"), 10)
				} else {
					require.Empty(t, c.restore(store, takeOverAgain))
					require.ElementsMatch(t, numbered(20), bodiesOf(c.drain("hit")))
					require.ElementsMatch(t, numbered(20), bodiesOf(c.drain("both")))
				}
				require.Empty(t, c.drain("spared"))
			})
		})
	}
}

func TestAClosedQueueLosesNothingAndIsNoSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 1).withRoot()
		kinds := map[string][]string{
			"plain": nil, "log": {"ChasquiRetention", "log"}, "leaderless": {"ChasquiReplication", "leaderless"},
		}
		for name, attributes := range kinds {
			lost.create(name, append(attributes, "MessageRetentionPeriod", "60")...)
			lost.send(name, numbered(3)...)
		}
		store, c := lost.lose()
		unfinished := func() bool {
			status, err := c.installation().Catalog.Status(c.soon())
			require.NoError(t, err)
			return slices.ContainsFunc(status.Problems, func(p health.Problem) bool {
				return p.Code == health.RestoreUnfinished
			})
		}
		ctx, interrupt := context.WithCancel(t.Context())
		in := c.installation()
		in.Count = func(step string, _, _ int64) {
			if step == "messages restored" {
				time.AfterFunc(identityLag/2, interrupt)
			}
		}
		_, err := in.Restore(ctx, store, takeOver)
		require.ErrorContains(t, err, "again with --again")
		time.Sleep(3 * time.Minute)
		require.True(t, unfinished())
		require.Empty(t, c.restore(store, takeOverAgain))
		require.False(t, unfinished())
		for name := range kinds {
			require.Len(t, c.drain(name), 3, name)
		}
	})
}

func TestATopicStaysClosedWithItsSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 1).withRoot()
		lost.createTopic("news")
		lost.feed("news", "reader")
		lost.publish("news", "before")
		store, c := lost.lose()
		require.Contains(t, strings.Join(c.restore(damaged(t, store, 0), takeOver), "\n"), "/topic news: it depends on")
		require.Empty(t, c.restore(store, takeOverAgain))
		c.publish("news", "after")
		require.Len(t, c.drain("reader"), 2)
	})
}

// withGuest makes a user with a key, and a role that trusts the user.
func (c *cluster) withGuest() *cluster {
	c.add(catalog.Identity{IdentityID: catalog.IdentityID{Account: account, User: "guest"}, UniqueID: "CHSUGUEST"},
		catalog.Identity{IdentityID: guestKey}, catalog.Identity{IdentityID: worker, UniqueID: "CHSRW", Trust: trustsGuest})
	return c
}

var (
	guestKey = catalog.IdentityID{Account: account, User: "guest", Key: "GUEST"}
	worker   = catalog.IdentityID{Account: account, User: catalog.RoleUser("worker")}
)

func (c *cluster) knows(key accessKey) bool {
	status, _ := c.form(key, "sts", "GetCallerIdentity")
	return status == http.StatusOK
}

func TestAnotherRunRevivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot().withGuest()
		for _, name := range []string{"deleted", "drained"} {
			lost.create(name)
			lost.send(name, "a")
		}
		store, c := lost.lose()
		require.Empty(t, c.restore(store, takeOver))
		require.True(t, c.knows(keyNamed("GUEST")))
		require.NoError(t, c.catalog.DeleteIdentity(c.soon(), guestKey))
		c.sqs("DeleteQueue", "deleted", nil)
		require.Len(t, c.drain("drained"), 1)
		c.stop()
		time.Sleep(30 * 24 * time.Hour) // the catalog has forgotten the deletions
		c.start()

		require.Empty(t, c.restore(store, takeOverAgain))
		require.False(t, c.knows(keyNamed("GUEST")))
		require.Len(t, c.records(), 1)
		require.Empty(t, c.drain("drained"))
	})
}

func TestNoSessionOutlivesItsCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 1).withRoot().withGuest()
		guest := keyNamed("GUEST")
		sessions := []accessKey{lost.assume(guest, "worker")}
		store := lost.take(lost.installation())
		for range 3 { // each is of another epoch
			session := lost.assume(guest, "worker")
			require.True(t, lost.knows(session))
			sessions = append(sessions, session)
			changed, _, err := lost.catalog.IdentityChanges(lost.soon(), 0)
			require.NoError(t, err)
			role := changed[slices.IndexFunc(changed, func(i *catalog.Identity) bool { return i.IdentityID == worker })]
			role.Trust.Epoch++
			require.NoError(t, lost.catalog.SetIdentity(lost.soon(), role, role.Version))
		}
		lost.stop()

		c := lost.another(1, 1)
		require.Empty(t, c.restore(store, takeOver))
		for i, session := range sessions {
			require.False(t, c.knows(session), "session %d", i)
		}
		session := c.assume(guest, "worker")
		require.Empty(t, c.restore(store, takeOverAgain))
		require.True(t, c.knows(session))
	})
}

func TestOnlyASignedBackupTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 1).withRoot().withGuest()
		lost.create("orders")
		lost.send("orders", "a")
		store, in := NewFolder(memdisk.New(), "monday"), lost.installation()
		in.SigningKey = func(context.Context, uint64, []*catalog.DataKey) ([]byte, error) {
			return nil, errors.New("no frontend answers")
		}
		made, err := in.Take(t.Context(), store)
		require.NoError(t, err)
		require.ErrorContains(t, made.Lacks, "not signed")

		c := lost.another(1, 1)
		_, err = c.installation().Restore(t.Context(), store, takeOver)
		require.ErrorContains(t, err, "the backup is not signed")
		require.Empty(t, c.records())
		require.Empty(t, c.restore(store, RestoreOptions{}))
		_, err = c.installation().Restore(t.Context(), store, takeOverAgain)
		require.ErrorContains(t, err, "the backup is not signed")
		require.Empty(t, c.identities())
		require.Equal(t, []string{"a"}, bodiesOf(c.withRoot().drain("orders")))
	})
}

// A version that wrote format 2 saved a subscription without its topic if that was made between two pages.
func TestASubscriptionWithoutItsTopicStopsNoQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot()
		lost.feed("news", "orders")
		lost.publish("news", "a")
		in := lost.installation()
		store := lost.take(in)
		b, err := Open(t.Context(), store, quiet, in.Keys)
		require.NoError(t, err)
		earlier := &taking{store: store, id: 2, manifest: *b.Manifest, records: records{keys: b.keys,
			queues: slices.DeleteFunc(b.queues, func(q *catalog.Queue) bool { return q.Name == catalog.TopicRecord("news") })}}
		earlier.manifest.Format, earlier.manifest.Signature = 2, ""
		require.NoError(t, earlier.saveCatalog(t.Context(), nil))
		require.NoError(t, store.Remove(t.Context(), ManifestName))
		require.NoError(t, earlier.manifest.write(t.Context(), store))

		c := lost.another(1, 1).withRoot()
		failed := c.restore(store, RestoreOptions{})
		require.Len(t, failed, 1)
		require.Regexp(t, "/subscription news:.*its topic or log is not in the backup", failed[0])
		require.Equal(t, []string{"a"}, bodiesOf(c.drain("orders")))
	})
}

func TestARetiredKeyConcernsOnlyItsMessages(t *testing.T) {
	for _, deleted := range []bool{true, false} {
		t.Run(fmt.Sprint("queue deleted ", deleted), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lost := newCluster(t, 1, 2).withRoot()
				lost.create("orders")
				lost.create("sealed", "KmsMasterKeyId", kmsKey)
				lost.send("orders", "a")
				lost.send("sealed", "b")
				if deleted {
					lost.sqs("DeleteQueue", "sealed", nil)
				}
				store, c := lost.lose()
				c.kms.retired.Store(true)
				failed := c.restore(store, takeOver)
				require.Equal(t, []string{"a"}, bodiesOf(c.drain("orders")))
				if deleted {
					require.Empty(t, failed)
					return
				}
				require.Len(t, failed, 1)
				require.Regexp(t, "/sealed: .*until the frontends can use "+kmsKey, failed[0])
				c.kms.retired.Store(false)
				require.Empty(t, c.restore(store, takeOverAgain))
				require.Equal(t, []string{"b"}, bodiesOf(c.drain("sealed")))
			})
		})
	}
}

// A producer does not wait for the restoration. Its send must not make another data key for the key service.
func TestAnEarlySendLeavesTheDataKeysOfTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot()
		lost.create("sealed", "KmsMasterKeyId", kmsKey)
		lost.send("sealed", "a")
		store, c := lost.lose()
		in, status := c.withRoot().installation(), 0
		in.Count = func(step string, _, _ int64) {
			if step == "queues created" {
				status, _ = c.try(root, "SendMessage", "sealed", sending("sealed", "early"))
			}
		}
		done, err := in.Restore(t.Context(), store, RestoreOptions{Early: true})
		require.NoError(t, err)
		require.Equal(t, http.StatusServiceUnavailable, status)
		require.Empty(t, done.Failures)
		time.Sleep(identityLag)
		require.Equal(t, []string{"a"}, bodiesOf(c.drain("sealed")))
	})
}

// The account had a queue before its first data key. A program declares its queue during the restore.
func TestAnEarlyClientLeavesALateDataKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot()
		_, err := lost.catalog.CreateQueue(lost.soon(),
			metadata.CreateRequest{Account: account, Name: "orders", ReceiptKey: [32]byte{1}})
		require.NoError(t, err)
		lost.send("orders", "a")
		store, c := lost.lose()
		in := c.withRoot().installation()
		in.Count = func(step string, _, _ int64) {
			if step == "queues created" {
				c.try(root, "CreateQueue", "orders", map[string]any{"QueueName": "orders"})
			}
		}
		done, err := in.Restore(t.Context(), store, RestoreOptions{Early: true})
		require.NoError(t, err)
		require.Empty(t, done.Failures)
		keys, err := c.catalog.DataKeys(c.soon(), account)
		require.NoError(t, err)
		require.True(t, keys[0].CreatedAfterQueues, "unencrypted messages would be refused")
		c.try(root, "ReceiveMessage", "orders", map[string]any{"VisibilityTimeout": 0}) // a 503 renews the cache
		time.Sleep(identityLag)
		require.Equal(t, []string{"a"}, bodiesOf(c.drain("orders")))
	})
}

func TestAnotherDataKeyStaysRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot()
		lost.create("orders")
		lost.send("orders", "a")
		saved, err := lost.catalog.DataKeys(lost.soon(), account)
		require.NoError(t, err)
		store, c := lost.lose()
		c.withRoot().create("trial")
		c.send("trial", "b")
		c.sqs("DeleteQueue", "trial", nil)
		own, err := c.catalog.DataKeys(c.soon(), account)
		require.NoError(t, err)
		require.Equal(t, saved[0].ID, own[0].ID, "two new clusters number their keys alike")
		for _, choices := range []RestoreOptions{{}, {Again: true}, takeOver} {
			_, err := c.installation().Restore(t.Context(), store, choices)
			require.ErrorContains(t, err, "nothing was changed")
			require.ErrorContains(t, err, startAnew)
			noted, err := c.catalog.Backups(c.soon())
			require.NoError(t, err)
			require.Zero(t, noted.RestoredID)
			require.Zero(t, noted.LatestMs)
		}
	})
}

// A client makes its own data key after the restore has checked the keys.
func TestARestoreWithMissingQueuesHasNotEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 2).withRoot()
		lost.create("orders.fifo")
		lost.send("orders.fifo", "g:a")
		store, c := lost.lose()
		in := c.withRoot().installation()
		in.Say = func(string) { // that it depends on the end of deduplication
			c.create("trial")
			c.sqs("DeleteQueue", "trial", nil)
		}
		done, err := in.Restore(t.Context(), store, RestoreOptions{Again: true})
		require.NoError(t, err)
		require.Len(t, done.Failures, 1)
		made, err := c.installation().Take(t.Context(), NewFolder(memdisk.New(), "tuesday"))
		require.NoError(t, err)
		require.ErrorContains(t, made.Lacks, "has not finished")
	})
}

func TestARestoreThatHasWaitedDisplacesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := newCluster(t, 1, 1).withRoot()
		lost.create("orders.fifo")
		other := lost.take(lost.installation())
		store, c := lost.lose()
		in := c.withRoot().installation()
		in.Say = func(string) { // that it depends on the end of deduplication
			require.Empty(t, c.restore(other, RestoreOptions{Early: true}))
		}
		_, err := in.Restore(t.Context(), store, RestoreOptions{})
		require.ErrorContains(t, err, "nothing was changed")
		noted, err := c.catalog.Backups(c.soon())
		require.NoError(t, err)
		require.False(t, noted.Restoring)
	})
}

func TestALogKeepsItsMessagesAndItsAttributesThroughOldBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, declared := newCluster(t, 1, 1).withRoot(), []string{"ChasquiRetention", "log", "ChasquiRetentionPeriod", "300"}
		c.create("sales", declared...)
		c.send("sales", "a")
		for range 2 {
			store := c.take(c.installation())
			c.stop()
			time.Sleep(time.Hour)
			c = c.another(1, 1)
			done, err := c.installation().Restore(t.Context(), store, takeOver)
			require.NoError(t, err)
			require.Equal(t, []string{account + "/sales"}, done.Prolonged)
			c.create("sales", declared...)
			c.sqs("SetQueueAttributes", "sales", document{"Attributes": texts{"ChasquiRetentionPeriod": "300"}})
			c.send("sales", "b")
		}
		require.Equal(t, "3 visible, 0 in flight", c.count("sales"))
		c.sqs("SetQueueAttributes", "sales", document{"Attributes": texts{"ChasquiRetentionPeriod": "301"}})
		require.Zero(t, c.record("sales").ImportDurationMs)
	})
}

// withSource returns a cluster whose queue has a source, and the cluster of the source.
func withSource(t *testing.T, name string) (here, there *cluster) {
	here, there = newCluster(t, 1, 1).withRoot(), newCluster(t, 1, 1).withRoot()
	there.create(name)
	here.outside.change(func(o *outside) { o.open, o.queues = true, there })
	here.create(name, "ChasquiSourceUrl", outsideQueue(name), "ChasquiSourceKey", outsideKey)
	return here, there
}

// collect consumes a queue until it has given so many messages.
func (c *cluster) collect(name string, n int) (bodies []string) {
	c.t.Helper()
	c.await(fmt.Sprintf("%s has given %d messages", name, n), func() bool {
		bodies = append(bodies, bodiesOf(c.drain(name))...)
		return len(bodies) >= n
	})
	return bodies
}

func (c *cluster) count(name string) string {
	a := c.sqs("GetQueueAttributes", name, document{"AttributeNames": []string{"All"}}).Attributes
	return a["ApproximateNumberOfMessages"] + " visible, " + a["ApproximateNumberOfMessagesNotVisible"] + " in flight"
}

func TestWhatASourceReturnsAgainIsNotStoredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost, there := withSource(t, "orders")
		lost.outside.change(func(o *outside) { o.stall = "DeleteMessageBatch" })
		there.send("orders", "a")
		lost.await("the message is fetched", func() bool { return lost.count("orders") == "1 visible, 0 in flight" })
		store, c := lost.lose()
		require.Equal(t, "0 visible, 1 in flight", there.count("orders"))
		require.Empty(t, c.restore(store, takeOver))
		c.await("the source is empty", func() bool { return there.count("orders") == "0 visible, 0 in flight" })
		require.Equal(t, []string{"a"}, bodiesOf(c.drain("orders")))
	})
}

// The source has a marker of the lost queue, and behind it a message that is older than one that waits here.
func TestRestoredMessagesWaitForOlderOnesAtTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "orders.fifo"
		lost, there := withSource(t, name)
		lost.send(name, numbered(9)...) // so that its numbers are higher than those of the restored queue
		lost.collect(name, 9)
		lost.outside.change(func(o *outside) { o.stall = "ReceiveMessage" })
		time.Sleep(30 * time.Second) // until the last long poll has ended
		lost.send(name, "g:first")
		lost.await("the marker is sent", func() bool { return there.count(name) == "1 visible, 0 in flight" })
		there.send(name, "g:older")
		lost.send(name, "g:newer")
		store, c := lost.lose()
		require.Empty(t, c.restore(store, takeOver))
		require.Equal(t, []string{"g:older", "g:first", "g:newer"}, c.collect(name, 3))
	})
}

// The log is restored first, and the older messages that a reader had taken from it come later.
func TestAReaderThatLagsKeepsItsOrder(t *testing.T) {
	for _, reader := range []string{"group.fifo", "log.fifo"} {
		t.Run(reader, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lost, sent := newCluster(t, 1, 1).withRoot(), numbered(60)
				lost.create("log.fifo", "ChasquiRetention", "log")
				lost.create("group.fifo", "ChasquiLog", "log.fifo")
				for i, body := range sent {
					request := sending("log.fifo", body)
					request["MessageBody"] = body + strings.Repeat(" ", 40_000)
					if lost.sqs("SendMessage", "log.fifo", request); i == 5 {
						require.NotEmpty(t, lost.receive(reader, 1, 0))
					}
				}
				store, c := lost.lose()
				c.interrupt(store, "messages restored", int64(len(sent))+1)
				time.Sleep(settle)
				require.Empty(t, c.restore(store, takeOverAgain))
				requireInOrder(t, sent, strings.Fields(strings.Join(bodiesOf(c.drain(reader)), " ")))
			})
		})
	}
}
