package replication

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	legacyrand "math/rand"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chasqui/node/memdisk"
)

// searchRun carries out one plan.
type searchRun struct {
	t         *testing.T
	plan      searchPlan
	latency   time.Duration
	random    searchRandom
	hosts     [searchHostsMax]*searchHost
	used      int // hosts that were ever started
	processes []*searchProcess
	voters    [][]MemberName // of each configuration that may be in effect
	snapshots sync.WaitGroup
	ids       atomic.Uint64
	failure   atomic.Pointer[searchFailure] // the first

	mu      sync.Mutex
	history []uint64 // the ids of the operations that any replica has applied, in order
}

type searchFailure struct{ rule, text string }

// run returns nil if no rule is broken. seed decides raft's timeouts and what a crash leaves on the disk.
func (p searchPlan) run(t *testing.T, seed int) (failure *searchFailure) {
	//lint:ignore SA1019 raft draws its timeouts from the global source
	legacyrand.Seed(int64(seed))
	synctest.Test(t, func(t *testing.T) {
		r := &searchRun{t: t, plan: p, used: p.setting("members"), voters: make([][]MemberName, 1),
			latency: latency + time.Duration(p.setting("latency-ms"))*time.Millisecond}
		r.random.source = rand.NewChaCha8([32]byte{byte(seed)})
		for i := range r.hosts {
			r.hosts[i] = &searchHost{run: r, number: i}
			r.hosts[i].disk.Store(memdisk.New())
		}
		for _, h := range r.hosts[:r.used] {
			r.voters[0] = append(r.voters[0], h.name())
			h.start()
		}
		r.await("start", func() bool { return r.write(1, 0) })
		for _, step := range p {
			if synctest.Wait(); r.failure.Load() == nil {
				r.take(step)
			}
		}
		for _, process := range r.processes {
			process.stop()
		}
		r.snapshots.Wait()
		time.Sleep(closeWithin) // a host that could not stop is alone now
		failure = r.failure.Load()
	})
	return failure
}

func (r *searchRun) breaks(rule, format string, arguments ...any) {
	r.failure.CompareAndSwap(nil, &searchFailure{rule, fmt.Sprintf(format, arguments...)})
}

// take carries out a step. A step that is impossible at the moment does nothing, so any part of a plan is a plan.
func (r *searchRun) take(s searchStep) {
	if *searchLog {
		r.t.Log(time.Now().UTC().Format(time.StampMilli), "STEP", searchPlan{s}, r.describe())
	}
	h, leader := r.hosts[s.a%r.used], r.leader()
	switch s.verb {
	case "members", "latency-ms", "trailing-bytes", "state-bytes", "restore-ms", "verify-at-start", "snapshot-every",
		"chunk-ms":
	case "wait":
		time.Sleep(time.Duration(s.a) * time.Millisecond)
	case "write":
		for i := 0; i < s.a && r.write(1, s.b); i++ {
		}
	case "burst":
		r.write(s.a, s.b)
	case "snapshot":
		r.snapshots.Go(func() { r.snapshot(h.replica()) })
	case "compact":
		r.snapshot(leader)
		if leader != nil {
			leader.freeDiskSpace()
		}
	case "lead", "add", "promote", "remove":
		if leader != nil {
			r.change(leader, s.verb, h)
		}
	case "stop":
		h.process.Load().stop()
	case "crash":
		if h.crashIn.Store(int64(s.b)); s.b == 0 {
			h.process.Load().crash()
		}
	case "start":
		h.start()
	case "fill": // with b = 0 another program also takes all room that the host frees
		h.full.Store(true)
		h.disk.Load().SetCapacity(int64(s.b) * h.disk.Load().Used())
	case "slow":
		h.syncMs.Store(int64(s.b))
	case "heal-disk":
		h.healDisk()
	case "cut":
		r.breakRoutes(h, s.b, losesAll, losesAll)
	case "mute":
		r.breakRoutes(h, s.b, losesAll, 0)
	case "deafen":
		r.breakRoutes(h, s.b, 0, losesAll)
	case "close-port":
		r.breakRoutes(h, s.b, 0, losesDials)
	case "lose-large":
		r.breakRoutes(h, s.b, losesLarge, losesLarge)
	case "heal-links":
		h.healLinks(r.hosts[:])
	case "lose-requests", "lose-answers", "delay-requests", "delay-answers", "repeat-requests":
		h.messages.Store(&messageFault{s.verb, s.b})
	case "heal-all":
		r.healAll(h)
	case "heal-majority":
		r.healMajority(h, s.b)
	default:
		r.breaks("bad-plan", "there is no step %q", s.verb)
	}
}

// breakRoutes breaks the routes between h and another host. If other is h itself, it stands for all hosts.
func (r *searchRun) breakRoutes(h *searchHost, other int, out, in routeFault) {
	for i, peer := range r.hosts {
		if peer != h && (i == other%r.used || h.number == other%r.used) {
			h.routes[i].Or(uint32(out))
			peer.routes[h.number].Or(uint32(in))
		}
	}
}

func (h *searchHost) healLinks(peers []*searchHost) {
	for _, peer := range peers {
		h.routes[peer.number].Store(0)
		peer.routes[h.number].Store(0)
	}
}

func (h *searchHost) healDisk() {
	h.disk.Load().SetCapacity(1 << 40)
	h.full.Store(false)
	h.syncMs.Store(0)
}

// leader returns the leader with the highest term, or nil.
func (r *searchRun) leader() (leader *Replica) {
	for _, h := range r.hosts {
		if c := h.replica(); c != nil && c.IsLeader() && (leader == nil || c.Status().Term > leader.Status().Term) {
			leader = c
		}
	}
	return leader
}

// stepTimeout is how long a step waits for a leader and for its answer.
const stepTimeout = 2 * time.Second

// write proposes n operations at once, and reports whether all were acknowledged.
func (r *searchRun) write(n, bytes int) bool {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	leader := r.leader()
	for ; leader == nil; leader = r.leader() {
		if time.Sleep(searchPoll); ctx.Err() != nil {
			return false
		}
	}
	errs := make([]error, n)
	leader.tasks.Each("write", n, func(i int) { errs[i] = r.propose(ctx, leader, bytes) })
	err := errors.Join(errs...)
	if every := uint64(r.plan.setting("snapshot-every")); err == nil && every > 0 && r.ids.Load()%every == 0 {
		r.snapshot(leader)
	}
	return err == nil
}

func (r *searchRun) propose(ctx context.Context, replica *Replica, bytes int) error {
	data := make([]byte, 8+bytes)
	binary.LittleEndian.PutUint64(data, r.ids.Add(1))
	_, err := replica.Propose(ctx, data)
	return err
}

func (r *searchRun) snapshot(replica *Replica) {
	if replica == nil {
		return
	}
	if err := replica.Snapshot(); err != nil {
		replica.groups.host.Log.Info("a fault has prevented a snapshot", "error", err)
	}
}

// change changes the leader or the members. Three voters stay at least.
func (r *searchRun) change(leader *Replica, verb string, h *searchHost) {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	before, err := leader.Configuration(), ErrChanged
	voters := slices.Clone(before.Voters)
	switch {
	case verb == "lead":
		leader.groups.host.Log.Info("was asked to hand over", "error", leader.HandOver(ctx, h.name()))
	case verb == "add" && r.used < searchHostsMax:
		h = r.hosts[r.used]
		r.used++
		h.start()
		err = leader.AddLearner(ctx, h.name(), before.Index)
	case verb == "promote" && len(before.Learners) > 0:
		voters = append(voters, before.Learners[0])
		err = leader.Promote(ctx, before.Learners[0], before.Index)
	case verb == "remove" && len(voters) > 3:
		voters = slices.DeleteFunc(voters, func(name MemberName) bool { return name == h.name() })
		err = leader.removeNow(ctx, h.name(), before.Index) // voters can fail just after they have answered
	}
	if err == nil {
		r.voters = [][]MemberName{voters}
	} else if errors.Is(err, ErrUnknownOutcome) {
		r.voters = append(r.voters, voters)
	}
}
