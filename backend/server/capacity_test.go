package server

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
)

// shortage is a host with little memory, in virtual time. Queues 101 and 102 are small, and of two accounts.
type shortage struct {
	*world
	disk *memdisk.Disk
	sent uint64 // numbers the messages
}

const shortMemory = 8 << 20

func inShortage(t *testing.T, test func(t *testing.T, w *shortage)) { withMemory(t, shortMemory, test) }

func withMemory(t *testing.T, limit int64, test func(t *testing.T, w *shortage)) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.MemoryHost(t, "host", new(nodetest.MemoryNetwork))
		w := &shortage{disk: memdisk.New()}
		host.Disk = w.disk
		w.world = newWorldOn(t, host, 4<<20, limit)
		w.create(101, queue.Settings{})
		w.create(102, queue.Settings{Account: "2"})
		test(t, w)
	})
}

func (w *shortage) at(id uint64, c queue.Command, wait time.Duration) (*queue.Result, error) {
	c.Partition, c.SettingsVersion = queue.PartitionID{Queue: id}, 1
	result, err := w.try(c, wait)
	if err == nil {
		require.Equal(w.t, queue.OK, result.Code)
	}
	synctest.Wait()
	return result, err
}

func (w *shortage) create(id uint64, s queue.Settings) queue.Settings {
	s.Account, s.Name, s.Partitions, s.Version = max(s.Account, "1"), cmp.Or(s.Name, fmt.Sprint("q", id)), 1, 1
	s.RetentionMs = queue.RetentionMsMax
	w.do(queue.Command{Kind: queue.KindConfigure, Partition: queue.PartitionID{Queue: id}, Settings: &s}, 0)
	return s
}

// fill sends up to n messages like the given one, and returns how many were accepted before the first refusal.
func (w *shortage) fill(id uint64, n, size int, like queue.Send) int {
	for i := range n {
		w.sent++
		like.Body, like.DedupID = make([]byte, size), fmt.Sprint(w.sent)
		binary.BigEndian.PutUint64(like.MessageID[:], w.sent)
		copy(like.Body, like.MessageID[:8])
		if _, err := w.at(id, queue.Command{Kind: queue.KindSend, Sends: []queue.Send{like}}, 0); err != nil {
			require.ErrorIs(w.t, err, backend.ErrUnavailable)
			require.NotContains(w.t, err.Error(), "1/q", "clients learn no names")
			return i
		}
	}
	return n
}

// take receives up to ten messages.
func (w *shortage) take(id uint64, visibility time.Duration) []queue.Message {
	w.server.CheckMemory()
	result, err := w.at(id, receive(10, visibility), time.Second)
	require.NoError(w.t, err)
	for _, m := range result.Messages {
		require.True(w.t, m.MessageID == [16]byte{} || bytes.HasPrefix(m.Body, m.MessageID[:8]), "a wrong body")
	}
	return result.Messages
}

func (w *shortage) delete(id uint64, messages []queue.Message) {
	for i := range messages {
		_, err := w.at(id, queue.Command{Kind: queue.KindDelete, Deletes: []queue.Handle{messages[i].Handle()}}, 0)
		require.NoError(w.t, err)
	}
}

// drain receives and deletes all messages, and returns their number.
func (w *shortage) drain(id uint64) (n int) {
	for got := w.take(id, time.Hour); len(got) > 0; got = w.take(id, time.Hour) {
		w.delete(id, got)
		n += len(got)
	}
	return n
}

// requireContained checks that the memory is near or below its limit, and that the small queues work.
func (w *shortage) requireContained() {
	w.t.Helper()
	w.server.CheckMemory()
	require.LessOrEqual(w.t, w.server.budget.Used(), int64(shortMemory+shortMemory/16))
	for _, id := range []uint64{101, 102} {
		require.Equal(w.t, 3, w.fill(id, 3, 1000, queue.Send{}))
		require.Equal(w.t, 3, w.drain(id))
	}
}

// problem returns the text of a problem, or "".
func (w *shortage) problem(code health.Code) string {
	w.server.CheckMemory()
	for _, p := range w.host.Problems.Problems() {
		if p.Code == code {
			return p.Text
		}
	}
	return ""
}

// fillMemory sends messages to a FIFO queue with a source until a send is rejected, and returns how many were accepted.
// They wait for the source, so they cannot be spilled.
func (w *shortage) fillMemory(id uint64) int {
	accepted := w.fill(id, 1000, 32<<10, queue.Send{Group: "g", DelayMs: queue.SourceWaitMs})
	require.Less(w.t, accepted, 1000)
	return accepted
}

// fetch brings a large message of the group "g" from a queue's source.
func (w *shortage) fetch(id uint64, released ...queue.ReleasedGroup) error {
	w.sent++
	one := queue.Fetched{Send: queue.Send{Group: "g", DedupID: fmt.Sprint(w.sent), Body: make([]byte, 100<<10)}}
	binary.BigEndian.PutUint64(one.MessageID[:], w.sent)
	copy(one.Body, one.MessageID[:8])
	_, err := w.at(id, queue.Command{Kind: queue.KindFetch,
		Fetch: &queue.Fetch{Messages: []queue.Fetched{one}, Released: released}}, 0)
	return err
}

// requireFetchesDrain checks a full queue in which so many messages of the group "g" wait for the source.
func (w *shortage) requireFetchesDrain(id uint64, waiting int) {
	for range queue.BatchMax {
		require.NoError(w.t, w.fetch(id))
	}
	require.Error(w.t, w.fetch(id), "consumers have enough")
	require.Equal(w.t, queue.BatchMax, w.drain(id))
	require.NoError(w.t, w.fetch(id, queue.ReleasedGroup{Group: "g", Through: math.MaxUint64}))
	require.Equal(w.t, waiting+1, w.drain(id))
}

func TestAQueueThatIsFullOfMessagesThatWaitForItsSourceDrains(t *testing.T) {
	inCluster(t, []int64{shortMemory}, func(t *testing.T, hosts []*shortage) {
		w := hosts[0]
		w.create(1, queue.Settings{FIFO: true, HasSource: true})
		waiting := w.fill(1, 200, 100<<10, queue.Send{Group: "g", DelayMs: queue.SourceWaitMs})
		require.Less(t, waiting, 200)
		w.requireFetchesDrain(1, waiting)
	})
}

func TestABacklogIsReloadedAlthoughMessagesThatWaitForTheSourceFillTheShare(t *testing.T) {
	inCluster(t, []int64{shortMemory}, func(t *testing.T, hosts []*shortage) {
		w := hosts[0]
		w.create(1, queue.Settings{FIFO: true, HasSource: true})
		require.Equal(t, 200, w.fill(1, 200, 100<<10, queue.Send{Group: "free"}))
		require.Less(t, w.fill(1, 200, 100<<10, queue.Send{Group: "g", DelayMs: queue.SourceWaitMs}), 200)
		w.server.budget.NewSource().Report(shortMemory/8, nil)
		require.Equal(t, 200, w.drain(1))
	})
}

func TestQueuesThatWaitForTheirSourcesTakeTurnsFarAboveTheLimit(t *testing.T) {
	inCluster(t, []int64{shortMemory}, func(t *testing.T, hosts []*shortage) {
		const queues, atOnce = 20, 16
		w := hosts[0]
		for id := uint64(1); id <= queues; id++ {
			w.create(id, queue.Settings{FIFO: true, HasSource: true})
			require.Equal(t, 3, w.fill(id, 3, 100, queue.Send{Group: "g", DelayMs: queue.SourceWaitMs}))
		}
		w.server.budget.NewSource().Report(1<<30, nil)
		all := queue.ReleasedGroup{Group: "g", Through: math.MaxUint64}
		for id := uint64(1); id <= queues; id++ {
			require.Error(t, w.fetch(id, all), "without a consumer")
			require.Empty(t, w.take(id, time.Hour))
		}
		for id := uint64(1); id <= atOnce; id++ {
			require.NoError(t, w.fetch(id, all))
		}
		require.Error(t, w.fetch(queues, all))
		for id := uint64(1); id <= queues; id++ {
			if id > atOnce {
				require.NoError(t, w.fetch(id, all))
			}
			require.Equal(t, 4, w.drain(id))
		}
	})
}

// A queue ends its turn when the fetched messages are on the disk. So all queues fetch, and memory stays bounded.
func TestFetchesWithoutDeletesGoToTheDiskFarAboveTheLimit(t *testing.T) {
	inCluster(t, []int64{shortMemory}, func(t *testing.T, hosts []*shortage) {
		const queues = 40
		w := hosts[0]
		for id := uint64(1); id <= queues; id++ {
			w.create(id, queue.Settings{FIFO: true, HasSource: true})
			require.Equal(t, 3, w.fill(id, 3, 100, queue.Send{Group: "g", DelayMs: queue.SourceWaitMs}))
		}
		w.server.budget.NewSource().Report(1<<30, nil)
		w.server.CheckMemory()
		before, _ := w.server.Memory()
		for id := uint64(1); id <= queues; id++ {
			require.Empty(t, w.take(id, time.Hour))
			require.NoError(t, w.fetch(id, queue.ReleasedGroup{Group: "g", Through: math.MaxUint64}))
			w.server.CheckMemory()
			used, _ := w.server.Memory()
			require.Less(t, used-before, int64(200<<10), "more than one fetched message is in memory")
		}
		for id := uint64(1); id <= queues; id++ {
			require.Equal(t, 4, w.drain(id))
		}
	})
}

func TestASubscriptionThatFillsTheMemoryIsNamedAsOne(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{Name: catalog.SubscriptionRecord("orders", "7"), FIFO: true, HasSource: true})
		w.fillMemory(1)
		require.Regexp(t, "1/subscription orders:7 .*chasqui topic show", w.problem(health.MemoryFull))
	})
}

func TestOnlyTheQueueThatFillsTheMemoryIsRefused(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{FIFO: true, HasSource: true})
		accepted := w.fillMemory(1)
		require.InDelta(t, 230, accepted, 10)
		w.requireContained()
		require.Contains(t, w.problem(health.MemoryFull), "Largest queues: 1/q1 (7 MiB)")
		require.NoError(t, w.fetch(1, queue.ReleasedGroup{Group: "g", Through: math.MaxUint64}))
		require.Equal(t, accepted+1, w.drain(1))
		require.Empty(t, w.problem(health.MemoryFull))
	})
}

func TestADeletedQueueIsNamedAsTheLargest(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		deletion := queue.SoftDelete{Settings: w.create(1, queue.Settings{FIFO: true, HasSource: true}), KeepMs: 3600_000}
		w.fillMemory(1)
		deletion.Settings.Version++
		w.do(queue.Command{Kind: queue.KindDrop, Partition: partition, SoftDelete: &deletion}, 0)
		require.Regexp(t, `1/q1 \(7 MiB, deleted\).* delete NAME --admin --final`, w.problem(health.MemoryFull))
	})
}

// Bodies in flight are evicted, so it takes many messages until their headers fill the memory.
func TestAConsumerThatDeletesNothingLeavesTheBacklogOnTheDisk(t *testing.T) {
	const limit, backlog = 2 << 20, 10_000
	withMemory(t, limit, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{})
		w.create(2, queue.Settings{})
		require.Equal(t, backlog, w.flood(1, backlog, queue.Send{}))
		held := w.hold(1, time.Hour)
		require.Less(t, len(held), backlog)
		require.LessOrEqual(t, w.server.budget.Used(), int64(limit))
		w.requireContained()
		require.Regexp(t, "until others are deleted. Largest queues: 1/q1 ", w.problem(health.MemoryLow))
		require.Equal(t, 100, w.fill(1, 100, 25<<10, queue.Send{}), "sends go to the disk")
		require.Equal(t, 100, w.fill(2, 100, 25<<10, queue.Send{}))
		require.Equal(t, 100, w.drain(2), "another backlog comes from the disk")
		w.delete(1, held)
		require.Equal(t, backlog+100-len(held), w.drain(1))
		require.Empty(t, w.problem(health.MemoryLow))
	})
}

func TestManyShortBacklogsGoToTheDisk(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		const first, queues, each = 1000, 100, 16
		for i := range uint64(queues * each) {
			if i < queues {
				w.create(first+i, queue.Settings{})
			}
			require.Equal(t, 1, w.fill(first+i%queues, 1, 16<<10, queue.Send{}), i)
			if i/queues == each/2 { // slow consumers
				_, err := w.at(first+i%queues, receive(1, 0), 0)
				require.NoError(t, err)
			}
		}
		w.requireContained()
		for i := range uint64(queues) {
			require.Equal(t, each, w.drain(first+i))
		}
	})
}

func TestWhatASearchHasReloadedDoesNotSpillAgain(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{FIFO: true})
		require.Equal(t, 1000, w.fill(1, 1000, 16<<10, queue.Send{Group: "g"}))
		work := func(rounds int) (entries uint64) {
			before := w.server.Status()[0].LastIndex
			for range rounds {
				got := w.take(1, time.Hour)
				require.NotEmpty(t, got)
				require.Empty(t, w.take(1, time.Hour), "a second consumer searches")
				w.delete(1, got)
			}
			return w.server.Status()[0].LastIndex - before
		}
		work(2)
		require.Less(t, work(20), uint64(20*15), "two receives, ten deletes and a reload in each round")
		w.requireContained()
	})
}

func TestASearchFindsAGroupBesideAnotherBacklog(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{FIFO: true})
		w.create(2, queue.Settings{FIFO: true, HasSource: true})
		w.fill(1, 40, 16<<10, queue.Send{Group: "locked"})
		w.fill(1, 1, 16<<10, queue.Send{Group: "free"})
		for range 3 {
			spill := &queue.Spill{MaxMessages: 10}
			_, err := w.at(1, queue.Command{Kind: queue.KindSpill, Spill: spill}, 0)
			require.NoError(t, err)
		}
		w.fill(2, 130, 32<<10, queue.Send{Group: "g", DelayMs: queue.SourceWaitMs})
		require.Len(t, w.take(1, time.Hour), 10)
		require.Len(t, w.take(1, time.Hour), 1)
	})
}

// Resident bodies and the active segment give way, so a search needs room only for its headers.
func TestBodiesDoNotStopASearch(t *testing.T) {
	most := 205
	if testing.Short() {
		most = 201
	}
	for messages := 200; messages <= most; messages++ { // each number leaves another active segment
		const limit, others = 1 << 20, 250 << 10
		withMemory(t, limit, func(t *testing.T, w *shortage) {
			w.server.budget.NewSource().Report(others, []queue.Holding{{Queue: 2, Account: "other", Memory: others}})
			w.create(1, queue.Settings{FIFO: true})
			require.Equal(t, messages, w.fill(1, messages, 28<<10, queue.Send{Group: "locked"}))
			require.Equal(t, 1, w.fill(1, 1, 100, queue.Send{Group: "free"}))
			require.NotEmpty(t, w.take(1, time.Hour))
			var found []queue.Message
			for range 10 {
				found = append(found, w.take(1, time.Hour)...)
			}
			require.Len(t, found, 1, messages)
		})
	}
}

func TestWritesStayBoundedWhileASearchWaitsForMemory(t *testing.T) {
	for _, size := range []int{1 << 10, 28 << 10} {
		const limit, others, rounds, batch = 1 << 20, 450 << 10, 140, 8
		withMemory(t, limit, func(t *testing.T, w *shortage) {
			w.server.budget.NewSource().Report(others, []queue.Holding{{Queue: 2, Account: "other", Memory: others}})
			w.create(1, queue.Settings{FIFO: true})
			var written atomic.Int64
			w.disk.SetFault(func(op memdisk.Op) error {
				if op.Kind == memdisk.OpWrite {
					written.Add(int64(op.Len))
				}
				return nil
			})
			for range rounds {
				require.Equal(t, batch, w.fill(1, batch, size, queue.Send{Group: "locked"}))
				w.take(1, time.Hour)
			}
			require.Equal(t, 1, w.fill(1, 1, 100, queue.Send{Group: "free"}))
			require.Empty(t, w.take(1, time.Hour), "the search has stopped")
			const perRequest = 8 << 10 // as in the simulator: a block of the journal, and the zeros before it
			times := float64(written.Load()-rounds*(batch+1)*perRequest) / float64(rounds*batch*size)
			t.Logf("bodies of %d bytes are written %.1f times", size, times)
			require.LessOrEqual(t, times, 6.0)
		})
	}
}

func TestAFullQueueBecomesDeadLetters(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.records.set("dead", deadQueue(2, 1, 1))
		w.create(1, queue.Settings{FIFO: true, HasSource: true, Redrive: queue.Redrive{MaxReceives: 1,
			SourceARN: "arn:aws:sqs:r:1:q", Target: queue.Target{Account: "1", Name: "dead"}}})
		accepted := w.fillMemory(1)
		require.NoError(t, w.fetch(1, queue.ReleasedGroup{Group: "g", Through: math.MaxUint64}))
		accepted++
		for range accepted / 4 {
			w.take(1, 0)
		}
		stats, _, err := w.server.slots[slot0].Stats(t.Context(), deadPartition)
		require.NoError(t, err)
		require.Equal(t, accepted, stats.Visible)
	})
}

func TestDeadLettersWaitForAFullQueue(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		for id, target := range map[uint64]string{1: "dead", 3: "other"} {
			w.records.set(target, deadQueue(id+1, 1, 1))
			w.create(id, queue.Settings{Redrive: queue.Redrive{MaxReceives: 1, SourceARN: "arn:aws:sqs:r:1:q",
				Target: queue.Target{Account: "1", Name: target}}})
		}
		const full, accepted = shortMemory + shortMemory/32, 5
		memory := w.server.budget.NewSource()
		memory.Report(full, []queue.Holding{{Queue: 2, Account: "1", Memory: full}})
		require.Equal(t, accepted, w.fill(1, accepted, 1<<10, queue.Send{}))
		w.take(1, 0)
		w.take(1, 0)
		w.requireContained()
		require.Equal(t, 100, w.fill(3, 100, 10, queue.Send{}))
		for range 10 {
			w.take(3, 5*time.Second)
		}
		time.Sleep(5 * time.Second)
		w.take(3, 0)
		stats, _, err := w.server.slots[slot0].Stats(t.Context(), queue.PartitionID{Queue: 4})
		require.NoError(t, err)
		require.Equal(t, 100, stats.Visible, "the dead letters of another queue do not wait")
		waiting, _, err := w.server.slots[slot0].Stats(t.Context(), deadPartition)
		require.NoError(t, err)
		require.Zero(t, waiting.Visible)
		memory.Report(0, nil)
		w.server.CheckMemory()
		time.Sleep(5 * time.Second)
		require.Equal(t, accepted, w.drain(2))
	})
}

func TestOnlyTheQueueThatFillsTheDiskIsRefused(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.disk.SetCapacity(100 << 20)
		w.create(1, queue.Settings{})
		accepted := 0
		for refusals := 0; refusals < 30; time.Sleep(time.Second) { // snapshots free the journal meanwhile
			n := w.fill(1, 10, 100<<10, queue.Send{})
			if accepted += n; n < 10 {
				refusals++
			}
			require.Equal(t, 1, w.fill(101, 1, 10, queue.Send{}))
		}
		require.Contains(t, w.problem(health.DiskLow), "Largest queues: 1/q1 (")
		require.Contains(t, w.problem(health.DiskLow), "ChasquiRetentionPeriod")
		require.Greater(t, accepted, 500)
		require.Equal(t, accepted, w.drain(1))
	})
}

func TestQueuesAreNotBlamedForTheFilesOfOtherPrograms(t *testing.T) {
	inShortage(t, func(t *testing.T, w *shortage) {
		w.create(1, queue.Settings{})
		require.Equal(t, 10, w.fill(1, 10, 1<<10, queue.Send{}))
		w.disk.SetCapacity(1 << 20)
		time.Sleep(10 * time.Second)
		require.Regexp(t, `store only \d+ KiB, so look for other files`, w.problem(health.DiskFull))
		require.NotContains(t, w.problem(health.DiskFull), "purge")
	})
	require.False(t, queuesFillDisk(5<<30, 100<<30))
	require.True(t, queuesFillDisk(30<<30, 100<<30), "three hosts on one disk")
}
