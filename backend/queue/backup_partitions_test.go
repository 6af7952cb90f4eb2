package queue

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// Three slots are captured at different moments, while a partition migrates between them. The newest copy in the
// captures has all that was acknowledged before.
func TestABackupFindsAPartitionThatMigrates(t *testing.T) {
	several := 0
	walks := walkCount()
	for seed := range uint64(walks) {
		w := newWalk(t, seed)
		steps := func(most int) {
			for range w.random.IntN(most) {
				w.step()
			}
		}
		steps(400)
		acked := slices.Concat(w.clients[0].acked, w.clients[1].acked)
		withhold := Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 7, ForMs: PauseMovesMsMax, All: true}}
		for _, slot := range w.random.Perm(3) {
			require.Equal(t, OK, w.slots[slot].Apply(w.nowMs, [][]byte{withhold.Encode()})[0].(*Result).Code)
			steps(30)
		}
		var newest *CapturedPartition
		var in *Capture
		for _, slot := range w.random.Perm(3) {
			capture := w.slots[slot].Capture(7)
			for _, c := range capture.Partitions() {
				if several += boolToInt(newest != nil); newest == nil || c.Newer(newest) {
					newest, in = &c, capture
				}
			}
			steps(300)
		}
		var texts []string
		if in != nil {
			for _, m := range readAll(t, in, walked, func(r *Segment) ([]byte, error) { return w.disk[r.ID], nil }).Messages {
				texts = append(texts, string(m.Moved.Body))
			}
		}
		require.Subset(t, texts, acked, "seed %d", seed)
	}
	require.Greater(t, several, walks/10)
}

// backedUp returns a slot with one partition, and a function that executes a command on it.
func backedUp(t *testing.T, settings Settings) (*State, func(Command) *Result) {
	m := NewState()
	apply := func(c Command) *Result {
		c.Partition, c.SettingsVersion = walked, 1
		return m.Apply(1000, [][]byte{c.Encode()})[0].(*Result)
	}
	settings.Version, settings.Account, settings.Partitions, settings.RetentionMs = 1, "1", 1, RetentionMsMax
	require.Equal(t, OK, apply(Command{Kind: KindConfigure, Settings: &settings}).Code)
	return m, apply
}

var withholdAll = Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 7, ForMs: 100, All: true}}

func TestOnlySubscriptionsKeepWhatIsDeletedDuringABackup(t *testing.T) {
	for name, want := range map[string]Code{"orders": OK, "~~news~1": MovesPaused} {
		_, apply := backedUp(t, Settings{Name: name})
		apply(Command{Kind: KindSend, Sends: []Send{{Body: []byte("a")}}})
		receive := Command{Kind: KindReceive, Receive: &Receive{Max: 1, VisibilityMs: 1000}}
		got := apply(receive).Messages
		require.Equal(t, OK, apply(withholdAll).Code)
		require.Equal(t, want, apply(receive).Code, name)
		remove := Command{Kind: KindDelete, Deletes: []Handle{got[0].Handle()}}
		require.Equal(t, want, apply(remove).Code, name)
		apply(Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 7}})
		require.Equal(t, OK, apply(remove).Code, name)
	}
}

func TestNoPartitionFreezesDuringABackup(t *testing.T) {
	_, apply := backedUp(t, Settings{Name: "orders"})
	freeze := Command{Kind: KindMigrate, Migrate: &Migrate{Step: Freeze, Migration: 5}}
	apply(withholdAll)
	require.Equal(t, MovesPaused, apply(freeze).Code)
	apply(Command{Kind: KindPauseMoves, PauseMoves: &PauseMoves{Backup: 7}})
	require.Equal(t, OK, apply(freeze).Code)
}

// After a restoration, what waited for the source waits on, and what the source returns again is not stored again.
func TestABackupKeepsWhatAQueueKnowsOfItsSource(t *testing.T) {
	settings := Settings{Name: "q.fifo", FIFO: true, HasSource: true}
	fetch := func(n int) Command {
		return Command{Kind: KindFetch, Fetch: &Fetch{Messages: []Fetched{{CopyID: [16]byte{1, byte(n)},
			Send: Send{MessageID: [16]byte{2, byte(n)}, Body: fmt.Append(nil, n), Group: "g"}}}}}
	}
	lost, apply := backedUp(t, settings)
	apply(Command{Kind: KindSend, Sends: []Send{{Body: []byte("last"), Group: "g", DedupID: "d", DelayMs: SourceWaitMs}}})
	apply(fetch(1))
	apply(withholdAll)
	capture := lost.Capture(7)

	_, apply = backedUp(t, settings)
	transfer := &Transfer{Origin: BackupOrigin(7, 0)}
	for i, m := range readAll(t, capture, walked, nil).Messages {
		m.Moved.Number = uint64(i + 1)
		transfer.Messages = append(transfer.Messages, m.Moved)
	}
	require.Equal(t, OK, apply(Command{Kind: KindTransfer, Transfer: transfer}).Code)
	for _, c := range capture.Partitions() {
		if len(c.Fetched) > 0 {
			require.Equal(t, OK, apply(Command{Kind: KindFetch, Fetch: &Fetch{RestoredIDs: c.Fetched}}).Code)
		}
	}
	apply(fetch(1))
	apply(fetch(2))
	apply(Command{Kind: KindFetch, Fetch: &Fetch{Released: []ReleasedGroup{{Group: "g", Through: notLoadedBit}}}})
	var bodies []string
	for _, m := range apply(Command{Kind: KindReceive, Receive: &Receive{Max: 10, VisibilityMs: 1000}}).Messages {
		bodies = append(bodies, string(m.Body))
	}
	require.Equal(t, []string{"1", "2", "last"}, bodies)
}

// The source of a copy is never asked, and that of another queue may be gone.
func TestAMessageThatWaitsForItsSourceInVainBecomesReceivable(t *testing.T) {
	m, apply := backedUp(t, Settings{Name: "q.fifo", FIFO: true, HasSource: true})
	apply(Command{Kind: KindSend, Sends: []Send{{Body: []byte("a"), Group: "g", DedupID: "d", DelayMs: SourceWaitMs}}})
	const dueMs = 1000 + SourceWaitMs
	require.False(t, m.Receivable(walked, dueMs-1))
	require.True(t, m.Receivable(walked, dueMs))
	require.False(t, m.Receivable(walked, dueMs+RetentionMsMax))
}
