package slot

import (
	"bytes"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node/memdisk"
	"chasqui/node/nodetest"
)

// The search runs three replicas of a slot on small disks, in virtual time. In each round one host has drawn faults
// while the backlog turns over, and a second host may get damaged files. Then each copy must become whole. In the end
// all acknowledged bodies must arrive, and their space must return. A seed fixes the steps, but Go orders simultaneous
// events at random.
//
//	go test ./backend/slot -run 'TestSearch$' -timeout 0 -search.first 5000 -search.for 10m
var (
	searchFirst = flag.Uint64("search.first", 1, "the first seed of the search")
	searchFor   = flag.Duration("search.for", 0, "how long to search; by default the seeds of the gate run")
	searchLog   = flag.Bool("search.log", false, "print the logs of the hosts")
)

const (
	searchRounds           = 2
	searchDisk, searchBody = 32 << 20, 32 << 10
	// searchReserves is added for the journal and the reserves, which are a small part of a real disk.
	searchReserves = 6 << 20
	// searchPatience bounds each wait, and searchStep lies between two looks at the hosts, in virtual time.
	searchPatience, searchStep = 2 * time.Minute, 500 * time.Millisecond
)

// gateSeeds find the planted bugs that name TestSearch.
var gateSeeds = []uint64{3, 6, 7, 11, 270185}

func TestSearch(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // runs repeat themselves better
	try := func(seed uint64) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { startSearch(t, seed).run() })
		})
	}
	if *searchFor == 0 {
		seeds := gateSeeds
		if testing.Short() {
			seeds = gateSeeds[:1]
		}
		for _, seed := range seeds {
			try(seed)
		}
		return
	}
	began, runs := time.Now(), uint64(0)
	for ; time.Since(began) < *searchFor && !t.Failed(); runs++ {
		try(*searchFirst + runs)
	}
	t.Logf("%d runs from seed %d in %s", runs, *searchFirst, time.Since(began))
}

func TestASmallDiskCatchesUpOnceTheBacklogFits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSearch(t, 1)
		r.hosts[2].disk.SetCapacity(searchDisk / 2)
		r.sendUpTo(searchDisk / searchBody / 2)
		require.False(t, r.isWhole(&r.hosts[2]))
		r.consumeDownTo(0)
		r.sendUpTo(50)
		r.awaitWhole(2)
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
	for round := 1; round <= searchRounds; round++ {
		order := r.random.Perm(len(r.hosts))
		victim, second, intact := order[0], order[1], order[2]
		faults := [][]string{absences, hostFaults}[r.random.IntN(2)]
		for range 1 + r.random.IntN(3) {
			r.harm(victim, faults)
			faults = hostFaults
			if r.random.IntN(3) > 0 {
				r.turnOver(backlog, backlog*[]int{0, 10, 33, 66, 95}[r.random.IntN(5)]/100)
			}
			r.sleep(time.Duration(r.random.Int64N(int64(sweepInterval))))
		}
		if r.random.IntN(2) == 0 {
			r.awaitWhole(intact)
			faults = []string{losesFile, rottenFile}
			if round == searchRounds { // a host cannot start without a snapshot
				faults = append(faults, rottenSnapshots)
			}
			r.harm(second, faults)
		}
		r.start(victim)
		r.awaitWhole(intact, victim, second)
	}
	r.consumeDownTo(0)
	r.await("the space returns", func() bool {
		return !slices.ContainsFunc(r.hosts[:], func(h searchHost) bool { return len(h.filesOf(r.t, ".runs")) > 2 })
	})
}

func (r *search) turnOver(backlog, left int) {
	r.t.Logf("the backlog turns over, except for %d messages", left)
	r.consumeDownTo(left)
	r.sendUpTo(backlog)
}

func (r *search) awaitWhole(hosts ...int) {
	for _, i := range hosts {
		h := &r.hosts[i]
		r.await("each copy becomes whole", func() bool { return r.isWhole(h) })
		h.damaged = false
		h.disk.SetFault(nil)
	}
}

// isWhole reports whether a host follows its leader, and would have all segments after a power cut.
func (r *search) isWhole(h *searchHost) bool {
	applied := r.leader().replica.Applied()
	synctest.Wait()
	if h.dead.Load() || !h.replica.Ready() || h.replica.Applied() < applied || len(h.missingSegments()) > 0 {
		return false
	}
	after, whole := h.host, true
	after.Disk = h.disk.CrashLosingEverythingUnsynced()
	durable, err := segmentstore.Open(after, segmentsDir, 0)
	require.NoError(r.t, err)
	for segment := range h.stateSegments().All() {
		if !durable.Complete(segment) {
			_, _ = h.keeper.Store().Get(&segment) // which stands in for the weekly scan
			whole = false
		}
	}
	return whole
}

// checkKept fails if a host without damage has lost a segment that its own state and the leader's state name.
func (r *search) checkKept() {
	leader := r.findLeader()
	for i, h := range r.hosts {
		if leader == nil || h.stop == nil || h.damaged {
			continue
		}
		missing := h.missingSegments()
		if len(missing) == 0 {
			continue
		}
		ctx, cancel := context.WithTimeout(r.t.Context(), searchStep)
		err := leader.replica.ReadBarrier(ctx)
		cancel()
		for segment := range leader.stateSegments().All() {
			if err == nil && slices.ContainsFunc(missing, func(m queue.Segment) bool { return m.ID == segment.ID }) {
				r.t.Fatalf("broken rule: a host keeps the segments that are needed: host %d lacks %v", i, segment.ID)
			}
		}
	}
}

// sleep lets time pass. Meanwhile killed hosts restart.
func (r *search) sleep(d time.Duration) {
	for ; d > 0; d -= searchStep {
		time.Sleep(min(d, searchStep))
		synctest.Wait()
		for i := range r.hosts {
			if h := &r.hosts[i]; h.stop != nil && h.dead.Load() {
				r.stop(i)
				r.start(i)
			}
		}
		r.checkKept()
	}
}

func (r *search) await(rule string, holds func() bool) {
	for end, pause := time.Now().Add(searchPatience), 10*time.Millisecond; !holds(); pause = min(2*pause, 4*searchStep) {
		if r.sleep(pause); time.Now().After(end) {
			for i, h := range r.hosts {
				r.t.Logf("host %d has applied %d entries, and reports %v", i, h.replica.Applied(), h.host.Problems.Problems())
			}
			r.t.Fatalf("broken rule: %s", rule)
		}
	}
}

func (r *search) findLeader() *searchHost {
	for i, h := range r.hosts {
		if h.stop != nil && !h.dead.Load() && h.replica.IsLeader() {
			return &r.hosts[i]
		}
	}
	return nil
}

func (r *search) leader() (leader *searchHost) {
	r.await("a host leads", func() bool {
		leader = r.findLeader()
		return leader != nil
	})
	return leader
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
		return err == nil && !leader.dead.Load()
	})
	require.Equal(r.t, queue.OK, result.Code)
	return result
}

func bodyOf(number uint64) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, number), searchBody/8)
}

func (r *search) sendUpTo(backlog int) {
	for ; len(r.waiting) < backlog; r.sleep(100 * time.Millisecond) {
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
