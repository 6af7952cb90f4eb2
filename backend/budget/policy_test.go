package budget

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"chasqui/backend/queue"
)

const gb = 1_000_000_000

var alone = Group{Self: "a", Voters: 1, Responding: []string{"a"}}

// model is a host whose queues have one partition each. A queue's id is its index plus 1.
type model struct {
	limit, disk int64
	queues      []queue.Holding
	peers       map[string]Report
}

// drawSize draws each order of magnitude equally often.
func drawSize(t *rapid.T, least, most int64, name string) int64 {
	var sizes []int64
	for size := least; size < 2*most; size *= 2 {
		sizes = append(sizes, size)
	}
	size := rapid.SampledFrom(sizes).Draw(t, name)
	return min(most, size+rapid.Int64Range(0, size).Draw(t, "more "+name))
}

func drawModel(t *rapid.T) *model {
	m := &model{limit: drawSize(t, 16*mib, 8<<30, "memory"), disk: drawSize(t, 400*mib, 2000*gb, "disk")}
	for i, account := range rapid.SliceOfN(rapid.IntRange(0, 3), 2, 24).Draw(t, "accounts") {
		m.queues = append(m.queues, queue.Holding{Queue: uint64(i + 1), Account: fmt.Sprint(account)})
	}
	return m
}

// fill gives the queues drawn parts of 40 to so many percent of memory and disk.
func (m *model) fill(t *rapid.T, percent int64) {
	percent = rapid.Int64Range(40, percent).Draw(t, "percent")
	weights, sum := make([]int64, len(m.queues)), int64(0)
	for i := range weights {
		weights[i] = drawSize(t, 1, 1000, "weight")
		sum += weights[i]
	}
	for i, w := range weights {
		m.queues[i].Memory, m.queues[i].Stored = m.limit/100*percent*w/sum, m.disk/100*percent*w/sum
	}
}

func (m *model) decide() *Plan {
	f := Facts{Load: Load{Limit: m.limit}, Peers: m.peers, table: newTable()}
	for _, q := range m.queues {
		f.table.replace(nil, &q)
		f.Used, f.Stored = f.Used+q.Memory, f.Stored+q.Stored
	}
	f.Headroom = max(0, m.disk-f.Stored)
	return Decide(f)
}

// The leader has plenty of memory, and learns late that its follower, which has other slots too, is full.
func TestMemoryIsBoundedAlthoughReportsAreLate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		follower, late := drawModel(t), rapid.IntRange(0, 4).Draw(t, "late")
		follower.queues[0].Memory = rapid.Int64Range(0, follower.limit).Draw(t, "other slots")
		leader := &model{limit: 16 << 30, queues: follower.queues[1:]}
		round, reports := follower.limit/stepParts, make([]Report, late)
		request := round / int64(len(leader.queues))
		for range 3 * stepParts {
			reports = append(reports, follower.decide().Report(len(follower.queues)))
			leader.peers, reports = map[string]Report{"b": reports[0]}, reports[1:]
			plan := leader.decide()
			for i := range leader.queues {
				if q := &leader.queues[i]; plan.Admit(Send, q.Queue, request, Group{}) == "" {
					q.Memory += request
				}
			}
		}
		end := follower.decide()
		require.True(t, end.Above(LowPercent), "memory is used")
		require.LessOrEqual(t, end.Used, end.Limit+min(end.Limit/8, adding.overdraft(end.Limit))+int64(late+1)*2*round)
	})
}

func TestTheLargestHolderIsRefusedFirst(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, r := drawModel(t), rapid.SampledFrom([]Resource{InMemory, OnDisk}).Draw(t, "resource")
		if m.fill(t, 130); r == InMemory {
			m.disk = Unlimited
		} else {
			m.limit = 0
		}
		plan, sums, hit := m.decide(), map[string]int64{}, map[string]bool{}
		refused := func(q queue.Holding) bool { return plan.Admit(Send, q.Queue, 0, alone) != "" }
		for _, q := range m.queues {
			sums[q.Account], hit[q.Account] = sums[q.Account]+r.Of(&q), hit[q.Account] || refused(q)
			require.False(t, refused(q) && plan.AdmitsAll(alone))
		}
		if plan.Above(100) || plan.facts.Stored > m.disk {
			require.True(t, slices.ContainsFunc(m.queues, refused))
		}
		for _, small := range m.queues {
			for _, large := range m.queues {
				if refused(small) && (small.Account == large.Account && r.Of(&large) >= r.Of(&small) && !refused(large) ||
					sums[large.Account] > sums[small.Account] && !hit[large.Account]) {
					t.Fatalf("%+v is refused before %+v", small, large)
				}
			}
		}
	})
}

// What the queues hold at first cannot be freed, and may be far above the limit. In each round, the queues reload all
// that they may, and then consumers delete it.
func TestEveryQueueDrains(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, turns := drawModel(t), Turns{}
		m.fill(t, 1000)
		step, first := max(turnBytes, m.limit/64), slices.Clone(m.queues)
		most := max(m.decide().Used, m.limit+draining.overdraft(m.limit)+step) + turnsMax*step
		const rounds = 3
		served := make([]int, len(m.queues))
		for range rounds * (1 + len(m.queues)/turnsMax) {
			for i := range m.queues {
				part := Partition{ID: queue.PartitionID{Queue: m.queues[i].Queue}, HasConsumers: true}
				for plan := m.decide(); served[i] < rounds && turns.MayReload(plan, part); {
					part.Resident, m.queues[i].Memory = part.Resident+step, m.queues[i].Memory+step
					plan = m.decide()
					require.LessOrEqual(t, plan.Used, most)
				}
				if part.Resident > 0 {
					served[i]++
				}
			}
			copy(m.queues, first)
			turns.EndDrained(func(queue.PartitionID) int64 { return 0 })
		}
		require.Equal(t, rounds, slices.Min(served))
	})
}

func TestOnAnOverdrawnHostOnlyAPartitionWithConsumersFetches(t *testing.T) {
	m, turns := &model{limit: 16 * mib, queues: []queue.Holding{{Queue: 1, Memory: 17 * mib}}}, Turns{}
	part := Partition{ID: queue.PartitionID{Queue: 1}}
	require.True(t, turns.MayFetch(m.decide(), part))
	m.queues[0].Memory += draining.overdraft(m.limit)
	require.False(t, turns.MayFetch(m.decide(), part))
	part.HasConsumers = true
	require.True(t, turns.MayFetch(m.decide(), part))
	part.Resident = turnBytes
	require.False(t, turns.MayFetch(m.decide(), part), "consumers must delete first")
}

// FIFO queues search endless locked backlogs, beside memory that cannot spill. The state spills a window down to two
// segments if it may keep no messages, and leaves it alone otherwise.
func TestSearchesGetRoomAndComeToRest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, turns := drawModel(t), Turns{}
		m.fill(t, 100)
		searchers := m.queues[:rapid.IntRange(1, min(4, len(m.queues))).Draw(t, "searchers")]
		segment := max(queue.SegmentMessagesMax, int(m.limit/256/queue.HeaderBytes)) // fewer steps on large hosts
		step, spills := headersOf(segment), 0
		for changed := true; changed; {
			changed = false
			for i := range searchers {
				q, plan := &searchers[i], m.decide()
				part := Partition{ID: queue.PartitionID{Queue: q.Queue}, Resident: q.Window, Window: q.Window,
					SegmentMessages: segment, HasConsumers: true, Locked: true}
				if keep, _ := plan.Keep(part); keep.Messages == 0 && q.Window > 2*step {
					q.Window, spills = 2*step, spills+1
				} else if q.Window == 0 || plan.MaySearch(part) && turns.MayReload(plan, part) {
					q.Window, q.Locked = q.Window+step, true
				}
				q.Memory, changed = q.Memory+q.Window-part.Window, changed || q.Window != part.Window
			}
			require.LessOrEqual(t, spills, 2*len(searchers), "spills and reloads undo each other")
		}
		end, n := m.decide(), int64(len(searchers))
		require.LessOrEqual(t, end.Used, m.limit+min(m.limit/2, draining.overdraft(m.limit))+n*step)
		for _, q := range searchers {
			require.True(t, end.Overdrawn() || q.Window >= min(m.limit/searchParts, draining.overdraft(m.limit))/n/n)
		}
	})
}

// A standard queue reloads two segments ahead while it is roomy, and otherwise what consumers need now.
func TestAPartitionMayKeepWhatItReloads(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := drawModel(t)
		m.fill(t, 130)
		plan := m.decide()
		for _, q := range m.queues {
			part := Partition{ID: queue.PartitionID{Queue: q.Queue}, Resident: q.Memory,
				SegmentMessages: queue.SegmentMessagesMax, HasConsumers: true}
			keep, limited := plan.Keep(part)
			if limited && plan.HasSpareMemory(q.Queue, part.SegmentMessages) {
				require.Greater(t, part.Resident, max(plan.waiting.perPartition(q.Queue), waitingBytesMin), "%+v", q)
				require.GreaterOrEqual(t, keep.Bytes, int64(waitingBytesMin/2), "%+v", q)
			}
			if plan.drain.share(q.Queue).Fits(1) {
				require.Greater(t, keep.Messages, 2*part.SegmentMessages, "%+v", q)
			}
		}
	})
}

// Otherwise consumers would cause refusals, and refusals and deletes could take turns forever.
func TestADeleteTakesNothingFromAnyQueue(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := drawModel(t)
		m.fill(t, 130)
		for i := range m.queues {
			before, freed := m.decide(), &m.queues[i]
			left := rapid.Int64Range(0, 99).Draw(t, "percent left")
			freed.Memory, freed.Stored = freed.Memory*left/100, freed.Stored*left/100
			after := m.decide()
			for _, q := range m.queues {
				if before.Admit(Send, q.Queue, 1, alone) == "" {
					require.Empty(t, after.Admit(Send, q.Queue, 1, alone), "%+v", q)
				}
				require.False(t, before.HasSpareMemory(q.Queue, 1) && !after.HasSpareMemory(q.Queue, 1), "%+v must spill", q)
			}
		}
	})
}

// All partitions of a backlog migrate to a host at once.
func TestMigrationsLeaveRoomForSmallQueues(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, now := drawModel(t), time.Now()
		h, backlog := New(0), m.disk/100*rapid.Int64Range(55, 300).Draw(t, "percent")
		m.queues[1].Stored = m.disk / 20
		h.SetHeadroom(m.disk-m.queues[1].Stored, 0)
		partitions := rapid.Int64Range(4, 32).Draw(t, "partitions")
		for i := range uint64(partitions) {
			if h.Reserve(queue.PartitionID{Queue: i}, Size{Disk: backlog / partitions}, nil, nil, now) == "" {
				m.queues[0].Stored += backlog / partitions
			}
		}
		require.Positive(t, m.queues[0].Stored)
		require.LessOrEqual(t, m.queues[0].Stored, m.disk/10*9)
		require.Empty(t, m.decide().Admit(Send, 2, mib, alone))
	})
}

// runAway lets queue 1 grow beside a steady log until it is refused, and returns its size and the room that is left.
func runAway(t require.TestingT, disk, log int64, account string) (held, room int64) {
	m := &model{disk: disk, queues: []queue.Holding{{Queue: 1}, {Queue: 2, Account: account, Stored: log}}}
	for ; ; m.queues[0].Stored += disk / 500 {
		plan := m.decide()
		require.Empty(t, plan.Admit(Send, 2, mib, alone), "the log goes on")
		if plan.Admit(Send, 1, mib, alone) != "" {
			require.Contains(t, plan.Report(2).Near, uint64(1))
			return m.queues[0].Stored, plan.facts.Headroom
		}
	}
}

func TestASteadyLogGoesOnBesideARunaway(t *testing.T) {
	held, room := runAway(t, 578*gb, 20*gb, "")
	require.InDelta(t, 500*gb, held, 2*gb)
	require.InDelta(t, 58*gb, room, 2*gb)
	rapid.Check(t, func(t *rapid.T) {
		disk := drawSize(t, 400*mib, 2000*gb, "disk")
		_, room := runAway(t, disk, rapid.Int64Range(0, disk*2/5).Draw(t, "log"),
			rapid.SampledFrom([]string{"", "other"}).Draw(t, "account"))
		require.InEpsilon(t, disk/10, room, 0.05)
	})
}

func TestAQueueGrowsWhileAMajorityOfDisksAdmitsIt(t *testing.T) {
	const full, near, free = 105 * gb, 113 * gb, 1000 * gb
	for _, c := range []struct {
		disks []int64 // of the leader and of the followers that answer
		want  Refusal
	}{
		{[]int64{full, free, free}, ""}, {[]int64{free, full, free}, ""}, {[]int64{near, near, full}, ""},
		{[]int64{free, full, full}, DiskShort}, {[]int64{full, near, free}, DiskShort}, {[]int64{free, full}, DiskShort},
	} {
		queues, g := []queue.Holding{{Queue: 1, Stored: 100 * gb}}, Group{Self: "0", Voters: 3, Responding: []string{"0"}}
		leader := &model{disk: c.disks[0], queues: queues, peers: map[string]Report{}}
		for i, disk := range c.disks[1:] {
			g.Responding = append(g.Responding, fmt.Sprint(i+1))
			leader.peers[g.Responding[i+1]] = (&model{disk: disk, queues: queues}).decide().Report(1)
		}
		require.Equal(t, c.want, leader.decide().Admit(Send, 1, 1, g), c.disks)
		require.Empty(t, leader.decide().Admit(Send, 2, mib, g))
	}
}

func TestASickFollowerCausesNoRefusal(t *testing.T) {
	follower, leader := New(16*mib), New(16*mib)
	source := follower.NewSource()
	report(source, []queue.Holding{{Queue: 1, Memory: 40 * mib}})
	admit := func(behind ...string) Refusal {
		follower.Refresh()
		leader.SetPeers(map[string]Report{"b": follower.Plan().Report(1)})
		return leader.Plan().Admit(Send, 1, 1, Group{Behind: behind})
	}
	require.Equal(t, PeerFull, admit())
	require.Empty(t, admit("b"), "it is behind")
	source.ReportUnwritten(30 * mib)
	require.Empty(t, admit(), "its segments wait for its disk")
}

func TestWhatAPartitionKeepsOnAnEmptyHost(t *testing.T) {
	kept := func(queues int, part Partition) int64 {
		holdings := newTable()
		for i := range queues {
			holdings.replace(nil, &queue.Holding{Queue: uint64(i + 1), Memory: part.Resident})
		}
		load := Load{Limit: 8 << 30, Used: int64(queues) * part.Resident}
		plan := Decide(Facts{Load: load, table: holdings})
		part.ID.Queue, part.SegmentMessages = 1, queue.SegmentMessagesMax
		keep, _ := plan.Keep(part)
		return min(keep.Bytes, part.Resident)
	}
	require.EqualValues(t, 12<<20, kept(1, Partition{Resident: 12 << 20}), "a short burst")
	require.EqualValues(t, 8<<20, kept(1, Partition{Resident: 17 << 20}), "a long burst")
	require.EqualValues(t, 1<<20, kept(1, Partition{Resident: 12 << 20, Backlogged: true}), "the head of a backlog")
	require.EqualValues(t, 32<<10, kept(1000, Partition{Resident: 200 << 10}), "many short backlogs")
	require.EqualValues(t, 200<<10, kept(1000, Partition{Resident: 200 << 10, HasConsumers: true}), "many flows")
}

// Other slots have filled the follower. The leader has plenty of memory, but nobody else can spill for the follower.
func TestALeaderSpillsAQueueThatItsFollowerRejects(t *testing.T) {
	const rejected, other, ofAnotherSlot = 1, 2, 3
	shared := []queue.Holding{{Queue: rejected, Memory: 2 * mib}, {Queue: other, Memory: 100 << 10}}
	follower, leader := New(16*mib), New(16*mib)
	report(follower.NewSource(), append(shared, queue.Holding{Queue: ofAnotherSlot, Memory: 15 * mib}))
	report(leader.NewSource(), shared)
	leader.SetPeers(map[string]Report{"b": follower.Plan().Report(3)})
	plan := leader.Plan()
	require.Equal(t, PeerFull, plan.Admit(Send, rejected, 1, Group{}))
	require.True(t, plan.PeerIsFull())

	part := Partition{ID: queue.PartitionID{Queue: rejected}, Resident: 2 * mib, SegmentMessages: 100}
	keep, limited := plan.Keep(part)
	require.True(t, limited)
	require.Zero(t, keep.Bytes, "all bodies go to disk")
	require.Zero(t, plan.ReloadAtOnce(rejected, part.SegmentMessages), "a reload would undo the spill")

	part.ID.Queue, part.Resident = other, 100<<10
	_, limited = plan.Keep(part)
	require.False(t, limited, "a queue that the follower accepts stays in memory")
}
