package queue

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// divideCommands returns the commands that divide the segments of a partition.
func divideCommands(t require.TestingT, s *State, id PartitionID, read RecordReader) (commands []Command) {
	plan, ok := s.SplitPlan(id)
	require.True(t, ok)
	require.NoError(t, plan.Divide(read, func(c Command) error {
		commands = append(commands, c)
		return nil
	}))
	require.Len(t, commands, plan.Undivided)
	return commands
}

// splittingPair is a pair with one FIFO queue that grows.
type splittingPair struct {
	*spilledPair
	settings Settings
	// late are divisions that were computed earlier, and have not been proposed yet.
	late []Command
}

// A partition that is split with its messages on disk ends like one that has them all in memory.
func TestASplitHasTheSameEffectInEveryTier(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const shortRetentionMs = 5000
		p := &splittingPair{spilledPair: newSpilledPair(t, anyLevel)}
		p.keepsBacklog = rapid.Bool().Draw(t, "keeps backlog")
		p.settings = Settings{Version: 1, Name: "q", FIFO: true, DedupPerGroup: true, Partitions: 1,
			RetentionMs: rapid.SampledFrom([]int64{RetentionMsMax, RetentionMsMax, shortRetentionMs}).Draw(t, "retention")}
		expires := p.settings.RetentionMs == shortRetentionMs // counts on disk are then estimates
		p.configure()
		for range rapid.IntRange(10, 100).Draw(t, "steps") {
			p.pass(rapid.SampledFrom([]int64{0, 1, 300}).Draw(t, "pass ms"))
			id := rapid.SampledFrom(p.plain.Partitions()).Draw(t, "partition")
			p.spill(&Command{Partition: id, Kind: KindExpire})
			switch step := rapid.IntRange(0, 19).Draw(t, "step"); {
			case step < 9:
				p.send(id)
			case step < 11:
				p.take(id)
			case step < 13:
				p.finishMoves(id)
			case step < 16:
				p.divideSome(id)
			case step < 18 && p.settings.Partitions < 5:
				p.split(id)
			case step == 18:
				p.reloadAll()
				p.do(id, Command{Kind: KindReceive, Receive: &Receive{Max: 2, VisibilityMs: 700}})
			case step == 19 && !expires && rapid.IntRange(0, 3).Draw(t, "purge") == 0:
				p.do(id, Command{Kind: KindPurge})
			}
			for _, id := range p.plain.Partitions() {
				p.requireGroupsInOrder(id)
				if !expires {
					p.requireSameCounts(id)
				}
			}
		}
		for _, id := range p.plain.Partitions() {
			p.finishAllMoves(id)
		}
		p.requireSameState()
	})
}

func (p *splittingPair) do(id PartitionID, c Command) {
	c.Partition = id
	c.SettingsVersion = p.settings.Version
	require.Equal(p, OK, p.apply(c).Code)
}

// configure gives the latest settings to all partitions that exist.
func (p *splittingPair) configure() {
	for partition := range max(1, len(p.plain.Partitions())) {
		p.do(PartitionID{Queue: 1, Partition: uint16(partition)}, Command{Kind: KindConfigure, Settings: new(p.settings)})
	}
}

func (p *splittingPair) send(id PartitionID) {
	layout := p.settings.layout(len(p.settings.SplitFrom))
	var groups []string
	for _, group := range "abcdefghijklmnopqrstuvwxyz0123456789" {
		if layout.Of(string(group)) == id.Partition {
			groups = append(groups, string(group))
		}
	}
	sends := make([]Send, rapid.IntRange(1, 5).Draw(p.T, "sends"))
	for i := range sends {
		sends[i] = Send{Group: rapid.SampledFrom(groups).Draw(p.T, "group"), DedupID: fmt.Sprint(p.sent + i)}
	}
	p.do(id, Command{Kind: KindSend, Sends: sends})
}

func (p *splittingPair) finishAllMoves(id PartitionID) {
	cancelled := rapid.Bool().Draw(p.T, "cancelled")
	p.do(id, Command{Kind: KindFinishMoves, FinishMoves: &FinishMoves{Through: math.MaxUint64, Cancelled: cancelled}})
}

// divideSome computes the divisions of a partition, and proposes some of them and of the earlier ones.
func (p *splittingPair) divideSome(id PartitionID) {
	p.late = append(p.late, divideCommands(p, p.spilling, id, p.readDisk)...)
	p.late = slices.DeleteFunc(p.late, func(c Command) bool {
		proposed := rapid.Bool().Draw(p.T, "proposed")
		if proposed {
			p.spill(&c)
		}
		return proposed
	})
}

func (p *splittingPair) split(parent PartitionID) {
	p.finishAllMoves(parent)
	child := PartitionID{Queue: 1, Partition: p.settings.Partitions}
	p.settings.Version++
	p.settings.Partitions++
	p.settings.SplitFrom = append(slices.Clone(p.settings.SplitFrom), parent.Partition)
	p.configure()

	if p.spilling.SplitWaitsForLeader(parent) {
		for _, c := range divideCommands(p, p.spilling, parent, p.readDisk) {
			require.Equal(p, Misrouted, p.spilling.ApplyCommand(p.nowMs, &Command{Partition: parent, Kind: KindSplit}).Code)
			p.spill(&c)
		}
		p.shuffleTiers(parent) // the state machine divides the new segments itself
		p.spill(&Command{Partition: parent, Kind: KindSplit})
	}
	require.Equal(p, p.plain.Partitions(), p.spilling.Partitions())

	for _, segment := range p.spilling.TakeClosedSegments() {
		p.disk[segment.ID] = segment.Records
		p.spilling.ReleaseRecords(&segment)
	}
	for segment := range p.spilling.UnitSegments(child).All() {
		require.True(p, segment.Records == nil || !p.spilling.SegmentsOnDisk, "an inherited segment is never written")
		if p.disk[segment.ID] == nil { // as the store shares it
			p.disk[segment.ID] = p.disk[SegmentID{Partition: parent, Number: segment.ID.Number}]
		}
	}
	checkIndexes(p, p.spilling)
	p.requireSameMessages()
}

func (p *splittingPair) requireSameCounts(id PartitionID) {
	want, _ := p.plain.Stats(id, p.nowMs)
	got, _ := p.spilling.Stats(id, p.nowMs)
	got.OldestSentMs = want.OldestSentMs // after a take, a segment knows only a lower bound
	require.Equal(p, want, got)
}

// backlogToSplit returns a FIFO partition at a level, with 40 messages of 8 groups in 4 segments. It also returns the
// settings that split it.
func backlogToSplit(t *testing.T, level int) (*limitTest, *Settings) {
	l := newLimitTest(t, true)
	l.machine.SetLevel(level)
	settings, _ := l.machine.Settings(PartitionID{Queue: 1})
	settings.Partitions = 1
	l.machine.partitions[PartitionID{Queue: 1}].settings = settings
	for i := range 40 {
		l.apply(int64(100+i), Command{Kind: KindSend, Sends: []Send{{Group: fmt.Sprint(i % 8), DedupID: fmt.Sprint(i)}}})
	}
	for range 4 {
		l.apply(200, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 10}})
	}
	settings.Version++
	settings.Partitions = 2
	settings.SplitFrom = []uint16{0}
	return l, &settings
}

func TestASplitReloadsNothing(t *testing.T) {
	l, grown := backlogToSplit(t, anyLevel)
	parent, child := PartitionID{Queue: 1}, PartitionID{Queue: 1, Partition: 1}
	for _, c := range divideCommands(t, l.machine, parent, nil) {
		l.apply(200, c)
	}
	l.apply(200, Command{Kind: KindConfigure, Settings: grown})
	require.Equal(t, OK, l.apply(200, Command{Kind: KindSplit}).Code)
	require.Equal(t, Misrouted, l.apply(200, Command{Kind: KindSplit}).Code, "once more")

	var oldest []int64
	for _, id := range []PartitionID{parent, child} {
		stats, _ := l.machine.Stats(id, 200)
		require.Equal(t, 20, stats.Visible)
		require.Zero(t, l.machine.ResidentMessages(id))
		oldest = append(oldest, stats.OldestSentMs)
	}
	require.ElementsMatch(t, []int64{100, 101}, oldest)
}

// Each half saves its own messages from a shared segment that is damaged.
func TestASalvageLeavesOutTheMessagesOfTheOtherHalf(t *testing.T) {
	l, grown := backlogToSplit(t, anyLevel)
	l.apply(200, Command{Kind: KindConfigure, Settings: grown})
	for _, c := range divideCommands(t, l.machine, PartitionID{Queue: 1}, nil) {
		l.apply(200, c)
	}
	l.apply(200, Command{Kind: KindSplit})

	var saved []uint64
	for _, id := range l.machine.Partitions() {
		segment, _ := l.machine.FirstSegment(id)
		damaged := slices.Clone(segment.Records)
		damaged[len(damaged)/10*4] ^= 0xff // the first byte of the fifth record
		salvage, _ := l.machine.Salvage(id)
		for _, m := range salvage.Readable(&segment, [][]byte{damaged}) {
			require.Equal(t, id.Partition, grown.layout(1).Of(m.Group))
			saved = append(saved, m.Seq)
		}
	}
	require.ElementsMatch(t, []uint64{1, 2, 3, 4, 6, 7, 8, 9, 10}, saved)
}

func TestProducersDoNotOutrunTheDivisionOfSegments(t *testing.T) {
	l, _ := backlogToSplit(t, anyLevel)
	id := PartitionID{Queue: 1}
	l.apply(200, divideCommands(t, l.machine, id, nil)[0])
	for i := range 100 {
		l.apply(200, Command{Kind: KindSend, Sends: []Send{{Group: "g", DedupID: fmt.Sprint("later ", i)}}})
	}
	plan, _ := l.machine.SplitPlan(id)
	require.Equal(t, []int{3, 13}, []int{plan.Undivided, plan.Segments})
}

func TestADivisionMustFitItsSegment(t *testing.T) {
	for name, damage := range map[string]func(*division){
		"a record too many": func(d *division) { d.leaving[2] = 1 },
		"too many bytes":    func(d *division) { d.bytes = 1 },
		"a foreign pin":     func(d *division) { d.pins = []pin{{segment: 9, messages: 1}} },
		"reversed times":    func(d *division) { d.leavingMs.newest = 1 },
	} {
		l, _ := backlogToSplit(t, anyLevel)
		c := divideCommands(t, l.machine, PartitionID{Queue: 1}, nil)[0]
		damage(&c.Divide.division)
		require.Equal(t, BadCommand, l.apply(200, c).Code, name)
	}
}

func TestASplitOfLevel12ContinuesOnDiskAfterTheUpgrade(t *testing.T) {
	l, grown := backlogToSplit(t, 12)
	id := PartitionID{Queue: 1}
	l.apply(200, Command{Kind: KindConfigure, Settings: grown})
	require.False(t, l.machine.SplitWaitsForLeader(id))
	require.Equal(t, BadCommand, l.apply(200, Command{Kind: KindSplit}).Code)

	l.machine.SetLevel(anyLevel) // while the split waits
	for _, c := range divideCommands(t, l.machine, id, nil) {
		l.apply(200, c)
	}
	require.Equal(t, OK, l.apply(200, Command{Kind: KindSplit}).Code)
}

func TestInheritedDeduplicationIDsExpire(t *testing.T) {
	whole := newDedupTable()
	for i, id := range []string{"stays", "leaves"} {
		whole.add(dedupEntry{seq: uint64(i + 1), sentMs: 1, key: dedupKey{id: id}})
	}
	_, table := whole.split(func(key dedupKey) (stays, leaves bool) { return key.id != "leaves", key.id == "leaves" })
	table.add(dedupEntry{seq: 3, sentMs: 2, key: dedupKey{id: "later"}})
	found := func() (ids []string) {
		for _, id := range []string{"stays", "leaves", "later"} {
			if _, ok := table.find(dedupKey{id: id}); ok {
				ids = append(ids, id)
			}
		}
		return ids
	}
	table.expire(DedupMs)
	require.Equal(t, []string{"leaves", "later"}, found())
	table.expire(DedupMs + 1)
	require.Equal(t, []string{"later"}, found())
	require.Nil(t, table.inherited, "the maps from before the split are freed")
}
