package slot

import (
	"bytes"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/budget"
	"chasqui/backend/queue"
	"chasqui/node/level"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/wal"
)

// The search runs three replicas of a slot on small disks, in virtual time. In each round one host has drawn faults
// while the backlog turns over. Then each copy must become whole. In the end all acknowledged bodies must arrive, and
// their space must return. A seed fixes the steps, but Go orders simultaneous events at random.
//
//	go test ./backend/slot -run 'TestSearch$' -timeout 0 -search.first 5000 -search.for 10m
var (
	searchFirst = flag.Uint64("search.first", 1, "the first seed of the search")
	searchFor   = flag.Duration("search.for", 0, "how long to search; by default a few seeds run")
	searchLog   = flag.Bool("search.log", false, "print the logs of the hosts")
)

const (
	searchSeeds, searchRounds = 6, 2
	searchDisk, searchBody    = 32 << 20, 32 << 10
	// searchReserves is added for the journal and the reserves, which are a small part of a real disk.
	searchReserves = 6 << 20
	// searchPatience bounds each wait, in virtual time.
	searchPatience = 2 * time.Minute
)

func TestSearch(t *testing.T) {
	began, runs := time.Now(), uint64(0)
	for ; time.Since(began) < *searchFor || *searchFor == 0 && runs < searchSeeds; runs++ {
		t.Run(fmt.Sprint(*searchFirst+runs), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { startSearch(t, *searchFirst+runs).run() })
		})
	}
	t.Logf("%d runs from seed %d in %s", runs, *searchFirst, time.Since(began))
}

func TestASmallDiskCatchesUpOnceTheBacklogFits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSearch(t, 1)
		r.hosts[2].disk.SetCapacity(searchDisk / 2)
		r.sendUpTo(searchDisk / searchBody / 2)
		require.True(t, r.isIncomplete(r.hosts[2]))
		r.consumeDownTo(0)
		r.sendUpTo(50)
		r.await("the copy becomes whole", func() bool { return !r.isIncomplete(r.hosts[2]) })
	})
}

type search struct {
	t       *testing.T
	random  *rand.Rand
	network nodetest.MemoryNetwork
	hosts   [3]searchHost
	sent    uint64
	waiting map[uint64]bool // the numbers of the messages that were acknowledged, and not yet received
}

type searchHost struct {
	*Slot
	disk *memdisk.Disk
	stop func() // nil while the host is down
}

func startSearch(t *testing.T, seed uint64) *search {
	r := &search{t: t, random: rand.New(rand.NewPCG(seed, 0)), waiting: map[uint64]bool{}}
	for i := range r.hosts {
		r.hosts[i].disk = memdisk.New()
		r.start(i)
	}
	r.do(queue.Command{Kind: queue.KindConfigure,
		Settings: &queue.Settings{Name: "q", Version: 1, RetentionMs: queue.RetentionMsMax}})
	return r
}

func (r *search) run() {
	percent := []int{5, 20, 55, 70}[r.random.IntN(4)]
	backlog := searchDisk / searchBody * percent / 100
	r.t.Logf("the backlog takes %d %% of each disk", percent)
	r.sendUpTo(backlog)
	for range searchRounds {
		victim := r.random.IntN(len(r.hosts))
		for range 2 + r.random.IntN(3) {
			r.harm(victim)
			if r.random.IntN(2) == 0 {
				left := backlog * r.random.IntN(3) / 3
				r.t.Logf("the backlog turns over, except for %d messages", left)
				r.consumeDownTo(left)
				time.Sleep(sweepInterval)
				r.sendUpTo(backlog)
			}
			time.Sleep(time.Duration(r.random.Int64N(int64(2 * sweepInterval))))
		}
		r.start(victim)
		r.await("each copy becomes whole", func() bool { return !slices.ContainsFunc(r.hosts[:], r.isIncomplete) })
	}
	r.consumeDownTo(0)
	r.await("the space returns", func() bool {
		return !slices.ContainsFunc(r.hosts[:], func(h searchHost) bool { return len(h.filesOf(r.t, ".runs")) > 2 })
	})
}

func (r *search) harm(i int) {
	synctest.Wait()
	h := &r.hosts[i]
	fault := []string{"stops", "loses power", "restarts", "loses a file", "has a rotten file"}[r.random.IntN(5)]
	r.t.Logf("host %d %s", i, fault)
	files := h.filesOf(r.t, ".runs")
	switch at := r.random.Int(); {
	case fault == "stops":
		r.stop(i)
	case fault == "loses power":
		left := h.disk.Crash(rand.New(rand.NewPCG(uint64(at), 0)))
		r.stop(i)
		h.disk, h.host.Disk = left, left
	case fault == "restarts":
		r.stop(i)
		r.start(i)
	case len(files) == 0:
	case fault == "loses a file":
		require.NoError(r.t, h.disk.Remove(files[at%len(files)]))
	default:
		file, err := h.disk.Open(files[at%len(files)])
		require.NoError(r.t, err)
		defer file.Close()
		size, err := file.Size()
		require.NoError(r.t, err)
		for offset := int64(at % searchBody); offset < size; offset += searchBody {
			require.NoError(r.t, h.disk.Corrupt(files[at%len(files)], offset, []byte{'#'}))
		}
	}
}

// isIncomplete reads all segments, and so also stands in for the weekly scan.
func (r *search) isIncomplete(h searchHost) (incomplete bool) {
	if !h.replica.Ready() || h.replica.Applied() < r.leader().replica.Applied() {
		return true
	}
	for segment := range h.stateSegments().All() {
		_, err := h.store.Get(&segment)
		incomplete = incomplete || err != nil
	}
	return incomplete
}

func (r *search) start(i int) {
	h := &r.hosts[i]
	if h.stop != nil {
		return
	}
	config, journalConfig := replication.DefaultConfig(), wal.DefaultConfig()
	config.GroupID, config.Name, config.Level = 1, "slot-0", func() int { return level.Newest }
	config.HostID, config.Preferred, config.InitialLevel = fmt.Sprint(i), i == 0, config.Level
	config.Members = []replication.Member{{ID: "0"}, {ID: "1"}, {ID: "2"}}
	config.SnapshotBytes, config.TrailingBytes, journalConfig.SegmentBytes = 1<<20, 256<<10, 512<<10
	address := func(id string) (string, bool) { return "127.0.0.1:900" + id, true }
	host := nodetest.MemoryHost(r.t, config.HostID, &r.network)
	h.disk.SetCapacity(searchDisk + searchReserves)
	if host.Disk = h.disk; !*searchLog {
		host.Log = slog.New(slog.DiscardHandler)
	}
	own, _ := address(config.HostID)
	listener, err := host.Network.Listen(own)
	require.NoError(r.t, err)
	journal, err := wal.Open(host, "journal", journalConfig)
	require.NoError(r.t, err)
	server, client := rpc.NewServer(host, rpc.DefaultConfig()), rpc.NewClient(host, rpc.DefaultConfig())
	groups := replication.NewGroups(host, server, client, journal, "snapshots", address)
	host.Tasks.Go("serve", func(context.Context) { _ = server.Serve(listener) }) // the search fails if it ends early
	h.Slot, err = Start(host, groups, 0, config, nil, nil,
		Backlog{ResidentMax: 8, SegmentMessages: 4, Ahead: time.Minute, FileBytes: 1 << 20, Budget: budget.New(0)})
	require.NoError(r.t, err)
	r.t.Cleanup(func() { r.stop(i) }) // before the cleanup of the host, which waits for its tasks
	h.stop = func() {
		server.Close()
		h.Close()
		groups.Close()
		client.Close()
		require.NoError(r.t, journal.Close())
		host.Tasks.Stop()
	}
}

func (r *search) stop(i int) {
	if h := &r.hosts[i]; h.stop != nil {
		h.stop()
		h.stop = nil
	}
}

func (r *search) await(rule string, holds func() bool) {
	for end, pause := time.Now().Add(searchPatience), 10*time.Millisecond; !holds(); pause = min(2*pause, sweepInterval) {
		if time.Sleep(pause); time.Now().After(end) {
			for i, h := range r.hosts {
				r.t.Logf("host %d has applied %d entries, and reports %v", i, h.replica.Applied(), h.host.Problems.Problems())
			}
			r.t.Fatalf("broken rule: %s", rule)
		}
	}
}

func (r *search) leader() *Slot {
	at := -1
	r.await("a host leads", func() bool {
		at = slices.IndexFunc(r.hosts[:], func(h searchHost) bool { return h.stop != nil && h.replica.IsLeader() })
		return at >= 0
	})
	return r.hosts[at].Slot
}

// do repeats a command until it is acknowledged, and returns its result with all bodies.
func (r *search) do(c queue.Command) (result *queue.Result) {
	c.Partition, c.SettingsVersion = partition, 1
	r.await("the slot takes a "+c.Kind.String(), func() bool {
		ctx, cancel := context.WithTimeout(r.t.Context(), sweepInterval)
		defer cancel()
		leader := r.leader()
		if c.Kind == queue.KindSend && leader.replica.CheckDiskSpace() != nil {
			return false
		}
		answer, err := leader.replica.Propose(ctx, c.Encode())
		if err == nil {
			result, err = leader.ReadBodies(ctx, answer.(*queue.Result))
		}
		return err == nil
	})
	require.Equal(r.t, queue.OK, result.Code)
	return result
}

func bodyOf(number uint64) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, number), searchBody/8)
}

func (r *search) sendUpTo(backlog int) {
	for ; len(r.waiting) < backlog; time.Sleep(100 * time.Millisecond) {
		send := queue.Command{Kind: queue.KindSend}
		for range 4 {
			r.sent++
			send.Sends, r.waiting[r.sent] = append(send.Sends, queue.Send{Body: bodyOf(r.sent)}), true
		}
		r.do(send)
	}
}

func (r *search) consumeDownTo(backlog int) {
	for len(r.waiting) > backlog {
		var got []queue.Message
		r.await("acknowledged bodies stay", func() bool {
			got = r.do(queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 10, VisibilityMs: 30_000}}).Messages
			return len(got) > 0
		})
		done := queue.Command{Kind: queue.KindDelete}
		for i := range got {
			number := binary.BigEndian.Uint64(got[i].Body)
			require.True(r.t, bytes.Equal(bodyOf(number), got[i].Body), "a wrong body")
			delete(r.waiting, number)
			done.Deletes = append(done.Deletes, got[i].Handle())
		}
		r.do(done)
	}
}
