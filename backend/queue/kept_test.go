package queue

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"chasqui/node/level/feature"
)

const testKeepMs = 80_000

var keptTarget = Target{Account: "1", Name: "q"}

// keptRun is one partition that keeps deleted messages, with a disk. Each message has its number as its ID and body.
type keptRun struct {
	t        require.TestingT
	state    *State
	disk     map[SegmentID][]byte
	settings Settings
	nowMs    int64
	sent     uint64
}

func newKeptRun(t require.TestingT, change func(*Settings)) *keptRun {
	r := &keptRun{t: t, state: NewState(), disk: map[SegmentID][]byte{}, nowMs: 1_000_000}
	r.state.SegmentsOnDisk = true
	r.settings = Settings{Account: "1", Name: "q", RetentionMs: RetentionMsMax, KeepDeletedMs: testKeepMs}
	r.configure(change)
	return r
}

func (r *keptRun) configure(change func(*Settings)) {
	change(&r.settings)
	r.settings.Version++
	r.apply(Command{Kind: KindConfigure, Settings: &r.settings})
}

func (r *keptRun) apply(c Command) *Result {
	c.Partition = sourceID
	c.SettingsVersion = r.settings.Version
	result := r.state.Apply(r.nowMs, [][]byte{c.Encode()})[0].(*Result)
	require.Equal(r.t, OK, result.Code, "%v", c.Kind)
	return result
}

func numberOf(id [16]byte) uint64 { return binary.LittleEndian.Uint64(id[:]) }

func keptBody(number uint64) []byte { return fmt.Append(nil, number, strings.Repeat(".", 100)) }

func (r *keptRun) send(group string, delayMs int64) uint64 {
	r.sent++
	send := Send{Body: keptBody(r.sent), Group: group, DedupID: fmt.Sprint(r.sent), DelayMs: delayMs}
	binary.LittleEndian.PutUint64(send.MessageID[:], r.sent)
	require.Equal(r.t, OK, r.apply(Command{Kind: KindSend, Sends: []Send{send}}).Sent[0].Code)
	return r.sent
}

func (r *keptRun) receive(most int) []Message {
	receive := &Receive{Max: most, VisibilityMs: 5000}
	return r.apply(Command{Kind: KindReceive, Receive: receive, Actor: Actor{Name: "reader"}}).Messages
}

func (r *keptRun) delete(m Message) {
	r.apply(Command{Kind: KindDelete, Deletes: []Handle{m.Handle()}, Actor: Actor{Name: "deleter"}})
}

// consume receives and deletes one batch.
func (r *keptRun) consume() []Message {
	messages := r.receive(BatchMax)
	for _, m := range messages {
		r.delete(m)
	}
	return messages
}

// store does the slot's work for closed segments, and removes the segments that the state no longer has.
func (r *keptRun) store() {
	for _, seg := range r.state.TakeClosedSegments() {
		if r.state.HoldsRecords(&seg) {
			r.disk[seg.ID] = seg.Records
			r.state.ReleaseRecords(&seg)
		}
	}
	inUse := map[SegmentID]bool{}
	for seg := range r.state.Segments().All() {
		inUse[seg.ID] = true
		require.Nil(r.t, seg.Records, "segment %d stays in memory", seg.ID.Number)
	}
	maps.DeleteFunc(r.disk, func(id SegmentID, _ []byte) bool { return !inUse[id] })
}

func (r *keptRun) read(seg *Segment) ([]byte, error) {
	if records, ok := r.state.HasSegment(seg); ok && records != nil {
		return records, nil
	}
	return r.disk[seg.ID], nil
}

func (r *keptRun) readBody(m Evictable) {
	if ref := m.BodyRef(); ref != nil {
		seg, ok := r.state.BodySegment(ref.Segment)
		require.True(r.t, ok, "the segment of a body is gone")
		records, _ := r.read(&seg)
		require.True(r.t, m.SetBody(ref.In(records, 0)))
	}
}

func (r *keptRun) restart() {
	r.store()
	var encoded bytes.Buffer
	snapshot, _ := r.state.Snapshot()
	_, err := snapshot.WriteTo(&encoded)
	require.NoError(r.t, err)
	restored := NewState()
	restored.SegmentsOnDisk = true
	require.NoError(r.t, restored.Restore(&encoded))
	require.Equal(r.t, r.state.Digest(), restored.Digest())
	require.Equal(r.t, r.state.KeptUse().Memory, restored.KeptUse().Memory)
	require.Equal(r.t, r.state.partitions[sourceID].keptDiskBytes(), restored.partitions[sourceID].keptDiskBytes())
	r.state = restored
}

func (r *keptRun) scan(query ScanQuery) []Scanned {
	found := scanAll(r.t, query, func() *Scanner { return r.state.Scanner(sourceID, r.nowMs) }, r.read)
	for i := range found {
		r.readBody(&found[i])
		require.Equal(r.t, keptBody(numberOf(found[i].MessageID)), found[i].Body)
	}
	return found
}

func (r *keptRun) kept() []Scanned { return r.scan(ScanQuery{Limit: ScanMax, States: OnlyDeleted}) }

func numbersOf(found []Scanned) (numbers []uint64) {
	for i := range found {
		numbers = append(numbers, numberOf(found[i].MessageID))
	}
	return numbers
}

// locate returns the take of some scanned messages.
func (r *keptRun) locate(action TakeAction, states StateSet, messages []Scanned) Command {
	take := &Take{Action: action, States: states}
	for i := range messages {
		chosen := Chosen{Seq: messages[i].Seq, MessageID: messages[i].MessageID}
		if action == TakeMove {
			chosen.Target = keptTarget
		}
		take.Messages = append(take.Messages, chosen)
	}
	require.NoError(r.t, r.state.Scanner(sourceID, r.nowMs).Locate(take, r.read))
	return Command{Kind: KindTake, Take: take, Actor: Actor{Name: "operator"}}
}

// finishMoves completes or cancels all moves, whose target is the queue itself.
func (r *keptRun) finishMoves(cancelled bool) {
	for moves := r.state.PendingMoves(); len(moves) > 0; moves = r.state.PendingMoves() {
		transfer := &Transfer{Origin: sourceID}
		for i := range moves {
			r.readBody(&moves[i])
			transfer.Messages = append(transfer.Messages, moves[i].Moved)
		}
		if !cancelled {
			r.apply(Command{Kind: KindTransfer, Transfer: transfer})
		}
		finish := &FinishMoves{Through: moves[len(moves)-1].Moved.Number, Cancelled: cancelled}
		r.apply(Command{Kind: KindFinishMoves, FinishMoves: finish})
	}
}

func (r *keptRun) reload() {
	if next, ok := r.state.NextReload(sourceID); ok {
		records, _ := r.read(&next.Segment)
		r.apply(next.Command(records))
	}
}

// spillIdle does what a slot does with an idle partition when memory is short.
func (r *keptRun) spillIdle() {
	limits := Keep{SegmentMessages: SegmentMessagesMax, FreedBytesMin: 1, Bodies: 1}
	round := r.state.PlanIdleSpills(1, r.nowMs, func(PartitionID) (Keep, bool) { return limits, true })
	for i := range round.Merges {
		records, _ := r.read(&round.Merges[i].Segment)
		r.apply(round.Merges[i].Command(records))
	}
	if len(round.Merges) > 0 {
		round.Commands = r.state.PlanSpillsOf(sourceID, limits)
	}
	for _, c := range round.Commands {
		r.apply(c)
	}
	r.store()
}

func TestEachDeletedMessageIsKeptOnceAndReplayedAtMostOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fifo := rapid.Bool().Draw(t, "fifo")
		r := newKeptRun(t, func(s *Settings) { s.FIFO = fifo })
		waiting := map[uint64]bool{}
		deletedAt := map[uint64]int64{}
		noteDelete := func(number uint64) {
			require.True(t, waiting[number])
			delete(waiting, number)
			deletedAt[number] = r.nowMs
		}
		some := func(found []Scanned) []Scanned {
			if len(found) == 0 {
				t.Skip()
			}
			from := rapid.IntRange(0, len(found)-1).Draw(t, "from")
			return found[from:min(len(found), from+rapid.IntRange(1, 5).Draw(t, "count"))]
		}
		small := rapid.IntRange(1, 4)
		t.Repeat(map[string]func(*rapid.T){
			"send": func(t *rapid.T) {
				for range rapid.IntRange(1, 12).Draw(t, "count") {
					group := ""
					if fifo {
						group = fmt.Sprint(small.Draw(t, "group"))
					}
					waiting[r.send(group, 0)] = true
				}
			},
			"consume": func(t *rapid.T) {
				for _, m := range rapid.Permutation(r.receive(BatchMax)).Draw(t, "order") {
					if small.Draw(t, "deletes") > 1 {
						r.delete(m)
						noteDelete(numberOf(m.MessageID))
					}
				}
			},
			"remove": func(*rapid.T) {
				chosen := some(r.scan(ScanQuery{Limit: ScanMax}))
				r.apply(r.locate(TakeDelete, 0, chosen))
				for _, number := range numbersOf(chosen) {
					noteDelete(number)
				}
			},
			"purge": func(*rapid.T) {
				r.apply(Command{Kind: KindPurge})
				for number := range waiting {
					noteDelete(number)
				}
			},
			"replay": func(t *rapid.T) {
				chosen := some(r.kept())
				take := r.locate(TakeMove, OnlyDeleted, chosen)
				require.Equal(t, slices.Repeat([]Code{OK}, len(chosen)), r.apply(take).Codes)
				if rapid.Bool().Draw(t, "restart") {
					r.restart()
				}
				cancelled := small.Draw(t, "cancelled") == 4
				r.finishMoves(cancelled)
				require.Equal(t, slices.Repeat([]Code{NotInFlight}, len(chosen)), r.apply(take).Codes, "a late take")
				for _, number := range numbersOf(chosen) {
					if !cancelled {
						delete(deletedAt, number)
						waiting[number] = true
					}
				}
			},
			"erase": func(*rapid.T) {
				chosen := some(r.kept())
				r.apply(r.locate(TakeDelete, OnlyDeleted, chosen))
				for _, number := range numbersOf(chosen) {
					delete(deletedAt, number)
				}
			},
			"spill":   func(t *rapid.T) { r.apply(Command{Kind: KindSpill, Spill: &Spill{MaxMessages: small.Draw(t, "n")}}) },
			"evict":   func(t *rapid.T) { r.apply(Command{Kind: KindEvict, Evict: &Evict{MaxMessages: small.Draw(t, "n")}}) },
			"idle":    func(*rapid.T) { r.spillIdle() },
			"reload":  func(*rapid.T) { r.reload() },
			"store":   func(*rapid.T) { r.store() },
			"restart": func(*rapid.T) { r.restart() },
			"wait":    func(t *rapid.T) { r.nowMs += rapid.Int64Range(1, testKeepMs/2).Draw(t, "ms") },
			"": func(t *rapid.T) {
				maps.DeleteFunc(deletedAt, func(_ uint64, atMs int64) bool { return atMs+testKeepMs <= r.nowMs })
				query := ScanQuery{Limit: small.Draw(t, "limit"), States: OnlyDeleted}
				kept := r.scan(query)
				require.ElementsMatch(t, slices.Collect(maps.Keys(deletedAt)), numbersOf(kept))
				for i := range kept {
					require.Equal(t, deletedAt[numberOf(kept[i].MessageID)], kept[i].Trail.Deletion.AtMs)
				}
				query.Newest = true
				slices.Reverse(kept)
				require.Equal(t, numbersOf(kept), numbersOf(r.scan(query)))
				require.ElementsMatch(t, slices.Collect(maps.Keys(waiting)), numbersOf(r.scan(ScanQuery{Limit: ScanMax})))
				require.Equal(t, len(waiting), r.state.Totals().Messages)
				_, err := r.state.checkIndexes()
				require.NoError(t, err)
			},
		})

		r.apply(Command{Kind: KindPurge})
		r.nowMs += testKeepMs
		r.apply(Command{Kind: KindExpire})
		r.store()
		require.Empty(t, r.disk, "segments outlive their messages")
	})
}

func TestKeptMessagesTakeLittleMemory(t *testing.T) {
	messages := 20_000
	if testing.Short() {
		messages = 4000
	}
	t.Run("in a busy queue", func(t *testing.T) {
		r := newKeptRun(t, func(*Settings) {})
		before := r.state.Totals().Memory
		for range messages {
			r.send("", 0)
			r.consume()
		}
		r.store()
		require.Less(t, r.state.Totals().Memory-before, int64(segmentBytesMax+messages))
		require.Len(t, r.kept(), messages)
	})
	t.Run("in a queue that goes to disk after each delete", func(t *testing.T) {
		r := newKeptRun(t, func(*Settings) {})
		for range messages / 10 {
			r.send("", 0)
			r.consume()
			r.spillIdle()
		}
		require.Zero(t, r.state.WaitingMemory())
		require.Less(t, r.state.KeptUse().Memory, int64(2*messages/10))
		require.Len(t, r.kept(), messages/10)
	})
}

func TestAKeptMessageSaysWhoHasHandledIt(t *testing.T) {
	r := newKeptRun(t, func(*Settings) {})
	sentMs := r.nowMs
	r.send("", 0)
	r.nowMs += 1000
	r.consume()
	r.send("", 0)
	r.apply(Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 1}})
	r.nowMs += 1000
	r.apply(Command{Kind: KindPurge, Actor: Actor{Name: "purger"}})
	r.restart()

	kept := r.kept()
	deleted := &Deletion{AtMs: sentMs + 1000, By: "deleter", EnqueuedMs: sentMs, Seq: 1}
	require.Equal(t, &Trail{Consumer: Actor{Name: "reader"}, Deletion: deleted}, kept[0].Trail)
	purged := &Deletion{AtMs: sentMs + 2000, By: "purger", Purged: true, EnqueuedMs: sentMs + 1000, Seq: 2}
	require.Equal(t, &Trail{Deletion: purged}, kept[1].Trail)
	require.Equal(t, []uint64{2}, numbersOf(r.scan(ScanQuery{Limit: 9, States: OnlyDeleted, DeletedFromMs: r.nowMs})))
	require.Equal(t, []uint64{1}, numbersOf(r.scan(ScanQuery{Limit: 9, States: OnlyDeleted, DeletedUntilMs: r.nowMs})))

	r.apply(r.locate(TakeMove, OnlyDeleted, kept[:1]))
	r.finishMoves(false)
	replayed := r.consume()
	require.Equal(t, sentMs, replayed[0].SentMs)
	require.EqualValues(t, 1, replayed[0].Receive+replayed[0].EarlierReceives)
	require.True(t, r.kept()[1].Trail.Replayed, "a repeated replay must be able to leave it out")
}

func TestAReplayedMessageKeepsTheRestOfItsDelay(t *testing.T) {
	const delayMs = 2 * RetentionMsMax
	r := newKeptRun(t, func(s *Settings) { s.Flow.MaxDelayMs = LongDelayMsMax })
	dueMs := r.nowMs + delayMs
	r.send("", delayMs)
	r.apply(Command{Kind: KindPurge})
	r.nowMs += 1000
	r.apply(r.locate(TakeMove, OnlyDeleted, r.kept()))
	r.finishMoves(false)
	r.nowMs = dueMs - 1
	require.Empty(t, r.receive(1))
	r.nowMs = dueMs
	require.Len(t, r.receive(1), 1)
}

func TestAPurgeKeepsNoMessageThatHadExpired(t *testing.T) {
	r := newKeptRun(t, func(s *Settings) { s.RetentionMs = 10_000 })
	r.send("", 0)
	r.nowMs += 6000
	r.send("", 0)
	r.apply(Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 2}})
	r.nowMs += 6000
	r.apply(Command{Kind: KindPurge})
	require.Equal(t, []uint64{2}, numbersOf(r.kept()))
}

func TestAQueueThatDeliversAtMostOnceKeepsWhatItHasDelivered(t *testing.T) {
	r := newKeptRun(t, func(s *Settings) { s.Delivery = AtMostOnce })
	r.send("", 0)
	r.receive(1)
	require.Equal(t, "reader", r.kept()[0].Trail.Deletion.By)
}

func TestAQueueCanKeepOnlyItsFailures(t *testing.T) {
	r := newKeptRun(t, func(s *Settings) { s.KeepFailuresOnly = true })
	for range 5 {
		r.send("", 0)
	}
	r.apply(Command{Kind: KindEvict, Evict: &Evict{MaxMessages: 5}})
	received := r.receive(2)
	r.delete(received[0])
	r.apply(Command{Kind: KindDelete, Deletes: []Handle{received[1].Handle()}, Failed: true,
		Actor: Actor{Failure: "status 404"}})
	r.apply(Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 2}})
	r.apply(r.locate(TakeDelete, 0, r.scan(ScanQuery{Limit: ScanMax})[:2]))
	r.apply(Command{Kind: KindPurge})
	r.restart()
	require.Equal(t, []uint64{2}, numbersOf(r.kept()))
	require.Equal(t, "status 404", r.kept()[0].Trail.Consumer.Failure)

	r.apply(r.locate(TakeMove, OnlyDeleted, r.kept()))
	r.finishMoves(true)
	require.Equal(t, []uint64{2}, numbersOf(r.kept()), "after a cancelled replay")
	r.apply(r.locate(TakeMove, OnlyDeleted, r.kept()))
	r.finishMoves(false)
	require.Len(t, r.consume(), 1)
	require.Empty(t, r.kept())
	r.store()
	require.Empty(t, r.disk, "segments outlive their messages")
}

// eraseUpTo does what a leader does for a host that is short of space.
func (r *keptRun) eraseUpTo(cut KeptCut) {
	for _, c := range r.state.PlanErasures(cut) {
		r.apply(c)
	}
}

func TestOnlyTheNeededBytesOfAPurgeAreErased(t *testing.T) {
	const messages, perSegment = 100, 5
	purge := func(evictsBodies bool) *keptRun {
		r := newKeptRun(t, func(*Settings) {})
		for range messages / perSegment {
			for range perSegment {
				r.send("", 0)
			}
			if evictsBodies {
				r.apply(Command{Kind: KindEvict, Evict: &Evict{MaxMessages: perSegment}})
			}
			r.apply(Command{Kind: KindSpill, Spill: &Spill{MaxMessages: perSegment}})
		}
		r.apply(Command{Kind: KindPurge})
		return r
	}
	for _, evictsBodies := range []bool{false, true} {
		r := purge(evictsBodies)
		before := r.state.holdingOf(r.state.partitions[sourceID])
		require.Zero(t, before.Stored)
		require.Greater(t, before.Kept, int64(messages*len(keptBody(1))))

		needed := KeptSize{Disk: before.Kept / 4}
		cut := CutToFree(r.state.OldestKept(needed), needed)
		for range 2 { // a repeated request erases nothing more
			r.eraseUpTo(cut)
			require.InDelta(t, messages*3/4, len(r.kept()), perSegment)
			require.LessOrEqual(t, r.state.partitions[sourceID].keptDiskBytes(), before.Kept-needed.Disk)
			r.restart()
		}
		require.Contains(t, numbersOf(r.kept()), uint64(messages))
	}

	r := purge(false)
	r.state.SetLevel(feature.ErasedBytes - 1)
	cut := CutToFree(r.state.OldestKept(KeptSize{Disk: 1}), KeptSize{Disk: 1})
	require.Equal(t, &Erase{ForSpaceUntilMs: r.nowMs}, r.state.PlanErasures(cut)[0].Erase, "as the last release writes it")
}

func TestACutDividesThePartitionsThatWerePurgedTogether(t *testing.T) {
	const nowMs = 1_000_000
	state := NewState()
	apply := func(c Command) {
		c.SettingsVersion = 1
		require.Equal(t, OK, state.ApplyCommand(nowMs, &c).Code)
	}
	settings := &Settings{Version: 1, Name: "q", RetentionMs: RetentionMsMax, KeepDeletedMs: testKeepMs}
	for number := range uint64(3) {
		id := PartitionID{Queue: number + 1}
		apply(Command{Partition: id, Kind: KindConfigure, Settings: settings})
		apply(Command{Partition: id, Kind: KindSend, Sends: []Send{{Body: make([]byte, 1000)}}})
		apply(Command{Partition: id, Kind: KindPurge})
	}
	needed := KeptSize{Disk: 1500}
	for _, c := range state.PlanErasures(CutToFree(state.OldestKept(needed), needed)) {
		apply(c)
	}
	left := state.OldestKept(KeptSize{Disk: 1 << 20})
	require.Len(t, left, 1)
	require.Equal(t, PartitionID{Queue: 3}, left[0].Cut.Partition)
}

func TestKeptMessagesAreErased(t *testing.T) {
	newRun := func() *keptRun {
		r := newKeptRun(t, func(*Settings) {})
		for range 3 { // each gets a segment, because they are so far apart
			r.nowMs += testKeepMs / 4
			r.send("", 0)
			r.consume()
		}
		return r
	}
	t.Run("the oldest first, for lack of space", func(t *testing.T) {
		r := newRun()
		firstMs := r.kept()[0].Trail.Deletion.AtMs
		require.Empty(t, r.state.PlanErasures(KeptCutAfter(firstMs-1)))
		r.eraseUpTo(KeptCutAfter(firstMs))
		r.restart()
		require.Equal(t, []uint64{2, 3}, numbersOf(r.kept()))
		page, err := r.state.Scanner(sourceID, r.nowMs).Page(&ScanQuery{Limit: 1, States: OnlyDeleted}, r.read)
		require.NoError(t, err)
		require.Equal(t, firstMs, page.ErasedUntilMs)
	})
	t.Run("by a user", func(t *testing.T) {
		r := newRun()
		r.apply(Command{Kind: KindErase, Erase: &Erase{}})
		require.Empty(t, r.kept())
		require.Zero(t, r.state.KeptUse())
	})
	t.Run("when keeping is turned off", func(t *testing.T) {
		r := newRun()
		r.configure(func(s *Settings) { s.KeepDeletedMs = 0 })
		r.send("", 0)
		r.consume()
		r.configure(func(s *Settings) { s.KeepDeletedMs = testKeepMs })
		require.Empty(t, r.kept())
	})
	t.Run("for good, although the time is extended later", func(t *testing.T) {
		r := newRun()
		r.configure(func(s *Settings) { s.KeepDeletedMs = 1 })
		r.configure(func(s *Settings) { s.KeepDeletedMs = testKeepMs })
		require.Equal(t, []uint64{3}, numbersOf(r.kept()))
	})
}

func TestABackupHasTheKeptMessages(t *testing.T) {
	r := newKeptRun(t, func(*Settings) {})
	for range 4 {
		r.send("", 0)
	}
	r.apply(Command{Kind: KindEvict, Evict: &Evict{MaxMessages: 1}})
	r.delete(r.receive(1)[0])
	r.apply(Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 2}})
	r.apply(Command{Kind: KindPurge, Actor: Actor{Name: "purger"}})
	r.send("", 0)
	r.consume()
	r.store()

	capture := r.state.CaptureStopped()
	transfer := &Transfer{Origin: BackupOrigin(1, 0)}
	for next := new(KeptCursor()); next != nil; {
		part, err := capture.Read(sourceID, *next, r.read)
		require.NoError(t, err)
		for i := range part.Messages {
			r.readBody(&part.Messages[i])
			part.Messages[i].Moved.Number = uint64(len(transfer.Messages) + 1)
			transfer.Messages = append(transfer.Messages, part.Messages[i].Moved)
		}
		next = part.Next
	}
	restored := newKeptRun(t, func(*Settings) {})
	for range 2 { // a repeated restore stores nothing twice
		restored.apply(Command{Kind: KindTransfer, Transfer: transfer})
	}
	require.Empty(t, restored.receive(1))
	before, after := r.kept(), restored.kept()
	require.Equal(t, []uint64{1, 2, 3, 4, 5}, numbersOf(after))
	for i := range before {
		require.Equal(t, before[i].Trail, after[i].Trail)
		require.Equal(t, before[i].SentMs, after[i].SentMs)
	}
}

func TestADeadLetterSaysWhyItDied(t *testing.T) {
	r := newRedriveRun(t, false, 1)
	r.send("")
	r.send("")
	receive := Command{Kind: KindReceive, Receive: &Receive{Max: 2, VisibilityMs: 1000}, Actor: Actor{Name: "worker"}}
	received := r.on(r.source, receive).Messages
	failed := []VisibilityChange{{Handle: received[0].Handle(), Failed: true}}
	r.on(r.source, Command{Kind: KindVisibility, Changes: failed, Actor: Actor{Name: "worker", Failure: "status 500"}})
	r.nowMs += 1000
	receive.Actor.Name = "the next worker"
	require.Empty(t, r.on(r.source, receive).Messages)
	r.settle(r.transfer(2), false)
	r.on(r.target, Command{Kind: KindReceive, Receive: &Receive{Max: 1}, Actor: Actor{Name: "inspector"}})

	dead := scanState(t, r.target, targetID, ScanQuery{Limit: 2}, r.nowMs)
	pushed := Trail{Cause: Actor{Name: "worker", Failure: "status 500"}, Consumer: Actor{Name: "inspector"}}
	require.Equal(t, &pushed, dead[0].Trail)
	require.Equal(t, &Trail{Cause: Actor{Name: "worker"}}, dead[1].Trail)
}
