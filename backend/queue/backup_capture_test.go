package queue

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// backupRun makes a backup while messages move from one state to another.
type backupRun struct {
	*redriveRun
	settled uint64 // the number through which some leader knows that moves have arrived
	// deleted has the messages that consumers have deleted.
	deleted map[string]bool
}

// try executes a command on the source or the target, and reports whether moves were not paused.
func (b *backupRun) try(m *State, c Command) bool {
	c.Partition, c.SettingsVersion = sourceID, b.version
	if m == b.target {
		c.Partition, c.SettingsVersion = targetID, 1
	}
	code := m.Apply(b.nowMs, [][]byte{c.Encode()})[0].(*Result).Code
	require.Contains(b.t, []Code{OK, MovesPaused}, code)
	return code == OK
}

// step does one thing of those that a cluster does at any time.
func (b *backupRun) step(t *rapid.T) {
	switch rapid.IntRange(0, 9).Draw(t, "step") {
	case 0, 1:
		b.send(rapid.SampledFrom([]string{"a", "b"}).Draw(t, "group"))
	case 2, 3:
		b.receive(b.source, rapid.IntRange(1, 4).Draw(t, "max"), 10)
	case 4:
		b.nowMs += 15
	case 5, 6:
		outgoing := b.source.PendingMoves()
		if len(outgoing) == 0 {
			return
		}
		c := Command{Kind: KindTransfer, Transfer: &Transfer{Origin: sourceID}}
		for _, o := range outgoing[:rapid.IntRange(1, len(outgoing)).Draw(t, "batch")] {
			c.Transfer.Messages = append(c.Transfer.Messages, o.Moved)
		}
		b.late = append(b.late, c)
		if b.try(b.target, c) {
			b.settled = max(b.settled, c.Transfer.Messages[len(c.Transfer.Messages)-1].Number)
		}
	case 7:
		if b.settled > 0 {
			b.try(b.source, Command{Kind: KindFinishMoves, FinishMoves: &FinishMoves{Through: b.settled}})
		}
		if len(b.late) > 0 {
			b.try(b.target, rapid.SampledFrom(b.late).Draw(t, "late"))
		}
	case 8:
		m := rapid.SampledFrom([]*State{b.source, b.target}).Draw(t, "queue")
		for _, received := range b.receive(m, 1, 1000) {
			b.deleted[string(received.Body)] = true
			b.on(m, Command{Kind: KindDelete, Deletes: []Handle{received.Handle()}})
		}
	case 9:
		m := rapid.SampledFrom([]*State{b.source, b.target}).Draw(t, "folds")
		b.on(m, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 2}})
		b.source, b.target = restore(b.t, snapshotOf(b.t, b.source)), restore(b.t, snapshotOf(b.t, b.target))
	}
}

// TestABackupHasEachMessageOnce captures two slots, one after the other, while messages move from one to the other and
// everything goes wrong that can. A message that was there all the time is in the backup once.
func TestABackupHasEachMessageOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := &backupRun{redriveRun: newRedriveRun(t, rapid.Bool().Draw(t, "fifo"), 1), deleted: map[string]bool{}}
		steps := func(most int) {
			for range rapid.IntRange(most/2, most).Draw(t, "steps") {
				b.step(t)
			}
		}
		steps(60)
		sent, deletedBefore := b.sent, len(b.deleted)
		gone := map[string]bool{}
		for name := range b.deleted {
			gone[name] = true
		}
		require.Len(t, gone, deletedBefore)

		withhold := Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 7, ForMs: 150}}
		sourceFirst := rapid.Bool().Draw(t, "source first")
		for i := range 2 {
			if (i == 0) == sourceFirst {
				b.on(b.source, withhold)
			} else {
				b.on(b.target, withhold)
			}
			steps(20)
		}
		captures := map[bool]*Capture{}
		sourceFirst = rapid.Bool().Draw(t, "source captured first")
		for i := range 2 {
			if first := i == 0; first == sourceFirst {
				captures[true] = b.source.Capture(7)
			} else {
				captures[false] = b.target.Capture(7)
			}
			steps(20)
		}
		if captures[true] == nil || captures[false] == nil {
			return // the time was over
		}
		steps(20)
		found, arrived := map[string]int{}, readAll(t, captures[false], targetID, nil)
		for _, m := range arrived.Messages {
			found[string(m.Moved.Body)]++
		}
		for _, m := range readAll(t, captures[true], sourceID, nil).Messages {
			if m.Moved.Number == 0 || m.Moved.Number > arrived.Arrivals[sourceID] {
				found[string(m.Moved.Body)]++
			}
		}
		for n := 1; n <= b.sent; n++ {
			switch name := fmt.Sprint(n); {
			case gone[name]:
				require.Zero(t, found[name], "message %s was deleted before the backup", name)
			case n <= sent && !b.deleted[name]:
				require.Equal(t, 1, found[name], "message %s was there all the time", name)
			default:
				require.LessOrEqual(t, found[name], 1)
			}
		}
	})
}

// readAll reads a captured partition as a backup does.
func readAll(t require.TestingT, c *Capture, id PartitionID, records func(*Segment) ([]byte, error)) *CapturedPart {
	all, err := c.Read(id, CaptureCursor{}, records)
	require.NoError(t, err)
	for next := all.Next; next != nil; {
		part, err := c.Read(id, *next, records)
		require.NoError(t, err)
		all.Messages = append(all.Messages, part.Messages...)
		next = part.Next
	}
	return all
}

// A slot is captured only as long as moves are paused for this backup.
func TestMovesRestForOneBackup(t *testing.T) {
	m := NewState()
	apply := func(nowMs int64, w PauseMoves) Code {
		return m.ApplyCommand(nowMs, &Command{Kind: KindPauseMoves, PauseMoves: &w}).Code
	}
	require.Nil(t, m.Capture(0))
	require.Equal(t, OK, apply(1000, PauseMoves{Backup: 1, ForMs: 100}))
	require.NotNil(t, m.Capture(1))
	m.AdvanceTime(1099)
	require.True(t, m.MovesPaused())
	digest := m.Digest()
	m.AdvanceTime(1100)
	require.False(t, m.MovesPaused())
	require.NotEqual(t, digest, m.Digest())
	require.Nil(t, m.Capture(1))

	require.Equal(t, OK, apply(1200, PauseMoves{Backup: 1, ForMs: 100}))
	require.Equal(t, MovesPaused, apply(1200, PauseMoves{Backup: 2, ForMs: 100}))
	require.NotNil(t, m.Capture(1))
	m.SetLevel(9)
	require.Equal(t, OK, apply(1200, PauseMoves{Backup: 2, ForMs: 100}), "in a replay, a later one takes its place")
	require.Nil(t, m.Capture(1))
	require.Equal(t, OK, apply(1200, PauseMoves{Backup: 1}))
	require.True(t, m.MovesPaused(), "only its own backup ends it")
	require.Equal(t, OK, apply(1200, PauseMoves{Backup: 2}))
	require.False(t, m.MovesPaused())
}

// What a backup reads of a queue is in order, however it is stored, and with all that consumers are told.
func TestACaptureIsReadInOrder(t *testing.T) {
	r := newRedriveRun(t, true, 0)
	r.source.SegmentsOnDisk = true
	for i := range 40 {
		r.send([]string{"a", "b"}[i%2])
	}
	received := r.receive(r.source, 2, 1000)
	stored := map[uint64][]byte{}
	for range 5 {
		r.on(r.source, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 4}})
	}
	for range 10 {
		r.send("a") // which closes segments, and leaves one that grows
	}
	for _, run := range r.source.TakeClosedSegments() {
		stored[run.ID.Number] = run.Records
		r.source.ReleaseRecords(&run)
	}
	r.on(r.source, Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 7, ForMs: 200}})
	c := r.source.Capture(7)
	r.on(r.source, Command{Kind: KindPurge})

	_, err := c.Read(sourceID, *must(c.Read(sourceID, CaptureCursor{}, nil)).Next, func(*Segment) ([]byte, error) {
		return nil, errors.New("disk")
	})
	require.ErrorContains(t, err, "disk")
	all := readAll(t, c, sourceID, func(run *Segment) ([]byte, error) { return stored[run.ID.Number], nil })
	require.Equal(t, uint64(50), all.LastSeq)
	last := map[string]int{}
	for _, m := range all.Messages {
		var n int
		_, err := fmt.Sscan(string(m.Moved.Body), &n)
		require.NoError(t, err)
		require.Greater(t, n, last[m.Moved.Group])
		last[m.Moved.Group] = n
	}
	require.Len(t, all.Messages, 50)
	first := all.Messages[0].Moved
	require.Equal(t, received[0].MessageID, first.MessageID)
	require.Equal(t, received[0].SentMs, first.SentMs)
	require.Equal(t, uint32(1), first.Receives)
	require.Equal(t, &CapturedPart{}, must(c.Read(targetID, CaptureCursor{}, nil)), "the slot has no such partition")
}

func must(s *CapturedPart, err error) *CapturedPart {
	if err != nil {
		panic(err)
	}
	return s
}

// A delay that is not over goes into the backup, and what has expired does not.
func TestACaptureKnowsTime(t *testing.T) {
	r := newRedriveRun(t, false, 0)
	r.send("")
	r.nowMs += RetentionMsMax
	r.source.Apply(r.nowMs, [][]byte{(&Command{Kind: KindPauseMoves,
		PauseMoves: &PauseMoves{Backup: 7, ForMs: 9000}}).Encode()})
	require.Empty(t, readAll(t, r.source.Capture(7), sourceID, nil).Messages, "nobody has removed it yet")
	r.on(r.source, Command{Kind: KindSend, Sends: []Send{{Body: []byte("later"), DelayMs: 5000}}})
	r.nowMs += 2000
	r.source.AdvanceTime(r.nowMs)
	require.Equal(t, int64(3000), readAll(t, r.source.Capture(7), sourceID, nil).Messages[0].Moved.DelayMs)
}

// A message from a backup keeps the time of its send and its receives, and begins a new retention.
func TestMessagesFromABackup(t *testing.T) {
	r := newRedriveRun(t, false, 0)
	moved := Moved{Number: 1, SentMs: 5, Receives: 3, Send: Send{Body: []byte("saved")}}
	r.on(r.target, Command{Kind: KindTransfer, Transfer: &Transfer{Origin: sourceID, Messages: []Moved{moved}}})
	r.target = restore(t, snapshotOf(t, r.target))
	r.nowMs += RetentionMsMax - 1
	got := r.receive(r.target, 1, 0)
	require.Len(t, got, 1)
	require.Equal(t, []any{int64(5), uint32(3), ""}, []any{got[0].SentMs, got[0].EarlierReceives, got[0].SourceARN})
	r.nowMs++
	require.Empty(t, r.receive(r.target, 1, 0))
}

// A slot that is captured may go on before the others are. What it takes then must not leave its origin before that is
// captured.
func TestASettlementWaitsForTheCapture(t *testing.T) {
	r := newRedriveRun(t, false, 1)
	r.send("")
	r.receive(r.source, 1, 0)
	require.Empty(t, r.receive(r.source, 1, 0), "it is set aside")
	for _, m := range []*State{r.source, r.target} {
		r.on(m, Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 7, ForMs: 1000}})
	}
	target := r.target.Capture(7)
	r.on(r.target, Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 7}})
	through := r.transfer(1)
	settle := Command{Kind: KindFinishMoves, Partition: sourceID, FinishMoves: &FinishMoves{Through: through}}
	require.Equal(t, MovesPaused, r.source.ApplyCommand(r.nowMs, &settle).Code)
	require.Len(t, readAll(t, r.source.Capture(7), sourceID, nil).Messages, 1)
	require.Empty(t, readAll(t, target, targetID, nil).Messages)
}

// TestALogReturnsFromABackup restores a log in a new slot. Then each reader goes on where it was, and gets each message
// once, with the time of its send.
func TestALogReturnsFromABackup(t *testing.T) {
	stepsMax := 40
	if testing.Short() {
		stepsMax = 20
	}
	rapid.Check(t, func(t *rapid.T) {
		l := logTest{T: t, state: NewState(), fifo: rapid.Bool().Draw(t, "fifo"), disk: map[SegmentID][]byte{},
			nowMs: 1_000_000,
			next:  map[uint64]int{1: 0}}
		l.state.SegmentsOnDisk = rapid.Bool().Draw(t, "disk")
		l.configure(1, LogEnd)
		for range rapid.IntRange(1, stepsMax).Draw(t, "steps") {
			l.nowMs += rapid.SampledFrom([]int64{0, 1, 500, 20_000}).Draw(t, "pass ms")
			l.step()
		}
		l.state.ApplyCommand(l.nowMs, &Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 7, ForMs: 1000}})
		source, c, disk := l.state, l.state.Capture(7), l.disk
		records := func(run *Segment) ([]byte, error) { return disk[run.ID], nil }
		saved := readAll(t, c, LogPart(PartitionID{Queue: 1}), records)
		require.Len(t, saved.Messages, l.sent)

		l.state, l.disk, l.nowMs = NewState(), map[SegmentID][]byte{}, l.nowMs+RetentionMsMax
		l.configure(1, LogEnd)
		transfer := func(id uint64, m Moved) {
			for range rapid.IntRange(1, 2).Draw(t, "times") {
				l.apply(id, Command{Kind: KindTransfer, Transfer: &Transfer{Origin: LogOrigin(7, 0), Messages: []Moved{m}}})
			}
		}
		for n := range l.sent + 1 {
			for id := uint64(2); id <= uint64(len(l.next)); id++ {
				if int(saved.Arrivals[PartitionID{Queue: id}]) == n {
					l.configure(id, LogEnd)
				}
			}
			if n < l.sent {
				m := saved.Messages[n].Moved
				m.Number, m.DelayMs, m.Receives = uint64(n)+1, 0, 0
				if n < int(saved.Arrivals[PartitionID{Queue: 1}]) {
					m.Receives = 1
				}
				transfer(1, m)
			}
		}
		for id := uint64(1); id <= uint64(len(l.next)); id++ {
			next := l.next[id]
			for i, m := range readAll(t, c, PartitionID{Queue: id}, records).Messages {
				m.Moved.Number, m.Moved.DelayMs = uint64(i)+1, 0
				readEvicted(t, source, disk, &m)
				l.apply(id, Command{Kind: KindTransfer, Transfer: &Transfer{Origin: BackupOrigin(7, 0),
					Messages: []Moved{m.Moved}}})
			}
			for ; next < l.sent; next++ {
				for l.state.NeedsReload(PartitionID{Queue: id}, 2, true) {
					run, _ := l.state.NextReload(PartitionID{Queue: id})
					l.apply(id, run.Command(run.Segment.Records))
				}
				got := l.apply(id, Command{Kind: KindReceive, Receive: &Receive{Max: 1, VisibilityMs: 1000}}).Messages
				require.Len(t, got, 1)
				readEvicted(t, l.state, l.disk, &got[0])
				require.Equal(t, fmt.Sprint(next), string(bytes.Fields(got[0].Body)[0]), "reader %d", id)
				require.Equal(t, saved.Messages[next].Moved.SentMs, got[0].SentMs)
				l.apply(id, Command{Kind: KindDelete, Deletes: []Handle{got[0].Handle()}})
			}
			require.Zero(t, l.stats(id).Visible)
		}
	})
}

// After a seek to a time, a reader passes what was sent before, and a backup knows that.
func TestABackupKnowsWhereAReaderWent(t *testing.T) {
	m, log, group := NewState(), PartitionID{Queue: 1}, PartitionID{Queue: 2}
	apply := func(nowMs int64, id PartitionID, c Command) Code {
		c.Partition, c.SettingsVersion = id, 1
		return m.ApplyCommand(nowMs, &c).Code
	}
	settings := Settings{Version: 1, Name: "q", RetentionMs: RetentionMsMax, Log: LogSettings{Queue: 1, StartMs: LogEnd,
		RetentionMs: LogRetentionMsMax}}
	for _, id := range []PartitionID{log, group} {
		require.Equal(t, OK, apply(1, id, Command{Kind: KindConfigure, Settings: &settings}))
	}
	for nowMs := range int64(5) {
		require.Equal(t, OK, apply(10+nowMs, log, Command{Kind: KindSend, Sends: []Send{{}}}))
	}
	require.Equal(t, OK, apply(20, group, Command{Kind: KindSeek, Seek: &Seek{ToMs: 13}}))
	require.Equal(t, OK, apply(20, log, Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 7, ForMs: 1000}}))
	saved := readAll(t, m.Capture(7), LogPart(log), nil)
	require.Equal(t, map[PartitionID]uint64{log: 0, group: 3}, saved.Arrivals)

	back := Command{Kind: KindTransfer, Transfer: &Transfer{Origin: LogOrigin(7, 0),
		Messages: []Moved{{Number: 1, SentMs: 5}}}}
	require.Equal(t, BadCommand, apply(2000, group, back), "only a log takes back what it had")
}
