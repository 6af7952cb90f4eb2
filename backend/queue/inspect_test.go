package queue

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"chasqui/node/msgpack"
)

// scanAll returns the messages of all pages. Each page gets a new Scanner from scanner, and passes through the codec.
func scanAll(t require.TestingT, query ScanQuery, scanner func() *Scanner, read RecordReader) (all []Scanned) {
	for pages := 0; ; pages++ {
		require.Less(t, pages, 100_000, "the scan makes no progress")
		var decoded ScanQuery
		require.NoError(t, msgpack.Decode(msgpack.Encode(&query), &decoded))
		page, err := scanner().Page(&decoded, read)
		require.NoError(t, err)
		require.LessOrEqual(t, len(page.Messages), query.Limit)
		all = append(all, page.Messages...)
		query.After = page.Next
		if page.Done {
			return all
		}
	}
}

// scanState returns the messages of a state whose segments are all in memory.
func scanState(t require.TestingT, s *State, id PartitionID, query ScanQuery, nowMs int64) []Scanned {
	if query.Limit == 0 {
		query.Limit = ScanMax
	}
	return scanAll(t, query, func() *Scanner { return s.Scanner(id, nowMs) }, nil)
}

func (p *spilledPair) readDisk(segment *Segment) ([]byte, error) { return p.disk[segment.ID], nil }

// requireSameScan compares a scan of the spilling state with one of the plain state. It calls betweenPages before each
// page.
func (p *spilledPair) requireSameScan(id PartitionID, query ScanQuery, betweenPages func()) {
	var got []Scanned
	for done := false; !done; {
		betweenPages()
		scanner := p.spilling.Scanner(id, p.nowMs)
		page, err := scanner.Page(&query, p.readDisk)
		require.NoError(p, err)
		require.False(p, page.Incomplete)
		p.spilling.Learn(scanner)
		for i := range page.Messages {
			readEvicted(p, p.spilling, p.disk, &page.Messages[i])
		}
		got = append(got, page.Messages...)
		query.After = page.Next
		done = page.Done
		if n := len(page.Messages); n > 1 && rapid.Bool().Draw(p.T, "use a part of the page") {
			got = got[:len(got)-1]
			query.After = page.Messages[n-2].Position
			done = false
		}
	}

	everything := scanState(p, p.plain, id, ScanQuery{}, p.nowMs)
	want := slices.DeleteFunc(everything, func(m Scanned) bool {
		return !query.Selects(&m.Peeked, m.Seq&deferredSeqBit != 0)
	})
	if query.Newest {
		slices.Reverse(want)
	}
	encode := func(messages []Scanned, dropBodies bool) (encoded []string) {
		for _, m := range messages {
			if dropBodies {
				m.DropBody()
			}
			m.Position = ScanPosition{}
			encoded = append(encoded, fmt.Sprintf("%d %x", m.Seq, msgpack.Encode(&m)))
		}
		return encoded
	}
	require.Equal(p, encode(want, query.NoBodies), encode(got, false))
}

// runPair gives a pair random commands, and calls inspect now and then.
func runPair(t *rapid.T, level int, inspect func(p *spilledPair, id PartitionID)) {
	p := newSpilledPair(t, level)
	p.keepsBacklog = rapid.Bool().Draw(t, "keeps backlog")
	for id := range uint64(4) {
		c := Command{Partition: PartitionID{Queue: id + 1}, Kind: KindConfigure}
		c.Settings = drawSettings(t, &c, 1)
		p.step(c)
	}
	for range rapid.IntRange(1, 100).Draw(t, "steps") {
		p.pass(rapid.SampledFrom([]int64{0, 1, 300, 1000}).Draw(t, "pass ms"))
		c := drawCommand(t)
		// Most other commands would reload everything. A move task would end later in the state that spills.
		keepsOther := c.Kind != KindMoveTask && rapid.IntRange(0, 4).Draw(t, "other command") == 0
		if c.Kind == KindSend || c.Kind == KindTransfer || keepsOther {
			p.step(c)
		} else if p.plain.partition(c.Partition) != nil {
			p.spill(&Command{Partition: c.Partition, Kind: KindExpire})
			inspect(p, c.Partition)
		}
	}
	for _, id := range p.plain.Partitions() { // a move may remember a segment
		p.apply(Command{Partition: id, Kind: KindFinishMoves, FinishMoves: &FinishMoves{Through: math.MaxUint64}})
	}
	p.requireSameState()
}

// Messages move between the tiers while a scan runs. At level 12, snapshots lose the ranges of the segments.
func TestAScanSeesEachMessageOnceWhereverItIs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		level := rapid.SampledFrom([]int{anyLevel, 12}).Draw(t, "level")
		runPair(t, level, func(p *spilledPair, id PartitionID) {
			query := ScanQuery{
				Limit: rapid.IntRange(1, 5).Draw(t, "limit"), Newest: rapid.Bool().Draw(t, "newest"),
				NoBodies: rapid.Bool().Draw(t, "no bodies"),
			}
			all := scanState(t, p.plain, id, ScanQuery{}, p.nowMs)
			if len(all) > 0 {
				one := rapid.SampledFrom(all).Draw(t, "message")
				switch rapid.IntRange(0, 7).Draw(t, "condition") {
				case 0:
					query.IDs = [][16]byte{one.MessageID}
				case 1:
					query.Seqs = []uint64{one.Seq, one.Seq + 3}
				case 2:
					query.FromMs = one.SentMs
				case 3:
					query.UntilMs = one.SentMs
				case 4:
					query.States = States(one.State)
				case 5:
					query.Class = MessageClass(rapid.IntRange(1, int(Received)).Draw(t, "class"))
				}
			}
			p.requireSameScan(id, query, func() { p.shuffleTiers(id) })
		})
	})
}

func TestATakeHasTheSameEffectInEveryTier(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		runPair(t, anyLevel, func(p *spilledPair, id PartitionID) {
			if rapid.Bool().Draw(t, "finish") {
				p.finishMoves(id)
			} else {
				p.take(id)
			}
			p.requireSameScan(id, ScanQuery{Limit: 50}, func() {})
			p.requireGroupsInOrder(id)
		})
	})
}

// take takes random messages out of both states. They may change their tier after they have been located.
func (p *spilledPair) take(id PartitionID) {
	take := &Take{Action: TakeAction(rapid.SampledFrom([]int{1, 2, 3, 3}).Draw(p.T, "action"))}
	take.Messages = []Chosen{{Seq: p.plain.partitions[id].lastSeq + 1}} // which does not exist
	share := rapid.IntRange(0, 3).Draw(p.T, "share")
	for _, m := range scanState(p, p.plain, id, ScanQuery{}, p.nowMs) {
		if len(take.Messages) < TakeMax && rapid.IntRange(0, share).Draw(p.T, "choose") == 0 {
			take.Messages = append(take.Messages, Chosen{Seq: m.Seq, MessageID: m.MessageID})
		}
	}
	for i := range take.Messages {
		if take.Action == TakeMove {
			take.Messages[i].Target = Target{Account: "a", Name: "target"}
		}
		if take.Action == TakeMove && i%2 == 0 {
			take.Messages[i].Replacement = &Send{Body: []byte("changed"), Group: "g"}
		}
	}
	c := Command{Partition: id, Kind: KindTake, Take: take, SettingsVersion: p.plain.partitions[id].settings.Version}

	var got *Result
	for attempt := 0; got == nil || got.Code == Relocated; attempt++ {
		require.Less(p, attempt, 2, "nothing has moved since the messages were located")
		require.NoError(p, p.spilling.Scanner(id, p.nowMs).Locate(take, p.readDisk))
		if attempt == 0 {
			p.shuffleTiers(id)
		}
		got = p.spilling.Apply(p.nowMs, [][]byte{c.Encode()})[0].(*Result)
	}
	require.NoError(p, p.plain.Scanner(id, p.nowMs).Locate(take, nil))
	want := p.plain.Apply(p.nowMs, [][]byte{c.Encode()})[0].(*Result)
	require.Equal(p, want.Encode(), got.Encode())
	p.shuffleTiers(id)

	wantMoves, gotMoves := p.plain.PendingMoves(), p.spilling.PendingMoves()
	require.Len(p, gotMoves, len(wantMoves))
	for i := range gotMoves {
		readEvicted(p, p.spilling, p.disk, &gotMoves[i])
		require.Equal(p, msgpack.Encode(&wantMoves[i].Moved), msgpack.Encode(&gotMoves[i].Moved))
	}
}

// finishMoves finishes or cancels some of the moves, without a reload.
func (p *spilledPair) finishMoves(id PartitionID) {
	through := p.plain.partitions[id].lastMove
	through -= min(through, rapid.Uint64Range(0, 2).Draw(p.T, "unfinished"))
	finish := &FinishMoves{Through: through, Cancelled: rapid.Bool().Draw(p.T, "cancelled")}
	p.apply(Command{Partition: id, Kind: KindFinishMoves, FinishMoves: finish})
}

// requireGroupsInOrder checks that consumers of a FIFO queue would get each group in order: first from memory, and then
// from one segment after the other.
func (p *spilledPair) requireGroupsInOrder(id PartitionID) {
	own := p.spilling.partitions[id]
	if !own.settings.FIFO || own.spilledMain == nil {
		return
	}
	latest := map[string]uint64{}
	for name, group := range own.groups {
		latest[name] = slices.Max(group.seqs)
	}
	require.Positive(p, own.spilledMain.first().messages)
	for seg := range own.spilledMain.ascend {
		messages, err := own.readSegment(&seg, id, p.readDisk)
		require.NoError(p, err)
		require.Len(p, messages, seg.messages)
		for _, m := range messages {
			require.Greater(p, m.seq, latest[m.content.Group])
			latest[m.content.Group] = m.seq
		}
	}
}

// storedBacklog is a state with one partition, whose messages are on a disk.
type storedBacklog struct {
	*State
	disk map[SegmentID][]byte
	// reads counts the segments that were read.
	reads int
}

var storedID = PartitionID{Queue: 1}

func newStoredBacklog(t testing.TB, level, messages, bodyBytes int) *storedBacklog {
	b := &storedBacklog{State: NewState(), disk: map[SegmentID][]byte{}}
	b.SegmentsOnDisk = true
	b.SetLevel(level)
	settings := &Settings{Version: 1, RetentionMs: RetentionMsMax, Name: "q", Partitions: 1}
	b.ApplyCommand(1, &Command{Partition: storedID, Kind: KindConfigure, Settings: settings})
	spill := &Command{Partition: storedID, Kind: KindSpill, Spill: &Spill{MaxMessages: SegmentMessagesMax}}
	body := make([]byte, bodyBytes)
	for i := range messages {
		sends := []Send{{MessageID: [16]byte{byte(i), byte(i >> 8), byte(i >> 16), 1}, Body: body}}
		result := b.ApplyCommand(int64(1+i), &Command{Partition: storedID, Kind: KindSend, SettingsVersion: 1, Sends: sends})
		require.Equal(t, OK, result.Code)
		if i == 0 || i == messages-1 {
			b.ApplyCommand(0, spill)
		}
	}
	for _, segment := range b.TakeClosedSegments() {
		b.disk[segment.ID] = segment.Records
		b.ReleaseRecords(&segment)
	}
	return b
}

func (b *storedBacklog) read(segment *Segment) ([]byte, error) {
	b.reads++
	return b.disk[segment.ID], nil
}

func (b *storedBacklog) scan(t testing.TB, query ScanQuery) []Scanned {
	previous := &Scanner{}
	defer func() { b.Learn(previous) }()
	return scanAll(t, query, func() *Scanner {
		b.Learn(previous)
		previous = b.Scanner(storedID, 0)
		return previous
	}, b.read)
}

func (b *storedBacklog) restart(t testing.TB) {
	level := b.level
	require.NoError(t, b.Restore(bytes.NewReader(snapshotOf(t, b.State))))
	b.SetLevel(level)
}

// A page must not read the whole backlog, neither to find its beginning nor to find an address.
func TestAScanReadsOnlyWhatItNeeds(t *testing.T) {
	for _, level := range []int{anyLevel, 12} {
		const messages = 10_000
		b := newStoredBacklog(t, level, messages, 8<<10) // more than two pages may read
		b.restart(t)
		last := b.scan(t, ScanQuery{Limit: 1, Seqs: []uint64{messages}})
		require.Len(t, last, 1)
		if level == anyLevel {
			require.Equal(t, 1, b.reads)
		}

		b.reads = 0
		require.Len(t, b.scan(t, ScanQuery{Limit: 1, IDs: [][16]byte{last[0].MessageID}}), 1)
		require.Equal(t, len(b.disk), b.reads, "each segment is read once")

		b.reads = 0
		page, err := b.Scanner(storedID, 0).Page(&ScanQuery{Limit: 10, Newest: true}, b.read)
		require.NoError(t, err)
		require.Equal(t, last[0].Seq, page.Messages[0].Seq)
		require.LessOrEqual(t, b.reads, 2)

		b.reads = 0
		require.Len(t, b.scan(t, ScanQuery{Limit: ScanMax}), messages)
		require.Less(t, b.reads, 2*len(b.disk))
	}
}

func TestAScanSaysThatItLacksUnreadableMessages(t *testing.T) {
	b := newStoredBacklog(t, anyLevel, 2000, 1000)
	lost := b.Segments().After(PartitionID{}, 0, 3)[2]
	delete(b.disk, lost.ID)
	page, err := b.Scanner(storedID, 0).Page(&ScanQuery{Limit: ScanMax, NoBodies: true}, b.read)
	require.NoError(t, err)
	require.True(t, page.Incomplete)
	require.Len(t, b.scan(t, ScanQuery{Limit: ScanMax}), 2000-lost.Messages)

	take := &Take{Action: TakeDelete, Messages: []Chosen{{Seq: 300}}}
	require.ErrorIs(t, b.Scanner(storedID, 0).Locate(take, b.read), ErrUnreadable)
}

func TestAScanEndsOnABusyQueue(t *testing.T) {
	b := newStoredBacklog(t, anyLevel, 30, 10)
	busy := func() *Scanner {
		scanner := b.Scanner(storedID, 0)
		sends := make([]Send, BatchMax)
		b.ApplyCommand(b.nowMs+1, &Command{Partition: storedID, Kind: KindSend, SettingsVersion: 1, Sends: sends})
		return scanner
	}
	require.Len(t, scanAll(t, ScanQuery{Limit: 2}, busy, b.read), 30)
}

func BenchmarkFindID(b *testing.B) {
	const messages = 100_000
	backlog := newStoredBacklog(b, anyLevel, messages, 1<<10)
	for b.Loop() {
		require.Empty(b, backlog.scan(b, ScanQuery{Limit: 1, IDs: [][16]byte{{}}}))
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*messages), "ns/message")
}

// A move is cancelled if its target has been deleted. The messages of the middle segment are only headers, and all of
// them are moving, while a repack tries to release their body segment.
func TestACancelledMoveKeepsTheOrderOfAGroupOnDisk(t *testing.T) {
	b := &storedBacklog{State: NewState(), disk: map[SegmentID][]byte{}}
	apply := func(c Command) *Result {
		c.Partition = storedID
		c.SettingsVersion = 1
		result := b.Apply(1, [][]byte{c.Encode()})[0].(*Result)
		require.Equal(t, OK, result.Code)
		require.NoError(t, b.Restore(bytes.NewReader(snapshotOf(t, b.State))))
		checkIndexes(t, b.State)
		return result
	}
	apply(Command{Kind: KindConfigure, Settings: &Settings{Version: 1, FIFO: true, RetentionMs: 1000, Name: "q"}})
	for _, body := range "abcdef" {
		apply(Command{Kind: KindSend, Sends: []Send{{Body: []byte{byte(body)}, Group: "g", DedupID: string(body)}}})
	}
	apply(Command{Kind: KindEvict, Evict: &Evict{MaxMessages: 6}})
	for range 3 {
		apply(Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 2}})
	}

	target := Target{Account: "a", Name: "missing.fifo"}
	take := &Take{Action: TakeMove, Messages: []Chosen{{Seq: 3, Target: target}, {Seq: 4, Target: target}}}
	require.NoError(t, b.Scanner(storedID, 1).Locate(take, nil))
	require.Equal(t, []Code{OK, OK}, apply(Command{Kind: KindTake, Take: take}).Codes)
	for _, c := range inlineAll(t, b.State, b.disk, storedID) {
		require.Empty(t, apply(c).InlinedSeqs)
	}
	apply(Command{Kind: KindFinishMoves, FinishMoves: &FinishMoves{Through: 2, Cancelled: true}})

	received := ""
	for range 3 {
		first, ok := b.FirstSegment(storedID)
		require.True(t, ok)
		apply(first.ReloadCommand(first.Records))
		for _, m := range apply(Command{Kind: KindReceive, Receive: &Receive{Max: BatchMax, VisibilityMs: 1}}).Messages {
			readEvicted(t, b.State, b.disk, &m)
			received += string(m.Body)
			apply(Command{Kind: KindDelete, Deletes: []Handle{m.Handle()}})
		}
	}
	require.Equal(t, "abcdef", received)
	require.Empty(t, slices.Collect(b.Segments().All()))
}

func TestAScanChangesNothing(t *testing.T) {
	m := furnishedFully()
	before, digest := snapshotOf(t, m), m.Digest()
	var bodies, states []string
	for _, found := range scanState(t, m, PartitionID{Queue: 4}, ScanQuery{}, m.nowMs) { // has messages that move
		var decoded Scanned
		require.NoError(t, msgpack.Decode(msgpack.Encode(&found), &decoded))
		found.SizeBytes = 0 // it does not travel
		require.Equal(t, found, decoded)
		bodies = append(bodies, string(found.Body))
		states = append(states, found.State.String())
	}
	require.Equal(t, []string{"goes", "stays"}, bodies)
	require.Equal(t, []string{"moving", "in flight"}, states)
	require.Empty(t, scanState(t, m, PartitionID{Queue: 5}, ScanQuery{}, m.nowMs), "the queue is deleted")
	require.Equal(t, before, snapshotOf(t, m))
	require.Equal(t, digest, m.Digest())
}

func TestAPageIsBounded(t *testing.T) {
	m := NewState()
	m.ApplyCommand(1, &Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: 60_000}})
	for _, size := range []int{ScanBytesMax + 1, 10, ScanBytesMax / 2, ScanBytesMax / 2} {
		m.ApplyCommand(1, &Command{SettingsVersion: 1, Kind: KindSend, Sends: []Send{{Body: make([]byte, size)}}})
	}
	var pages []int
	query := &ScanQuery{Limit: ScanMax}
	for done := false; !done; {
		page, err := m.Scanner(PartitionID{}, 1).Page(query, nil)
		require.NoError(t, err)
		pages = append(pages, len(page.Messages))
		query.After = page.Next
		done = page.Done
	}
	require.Equal(t, []int{1, 2, 1}, pages)
}
