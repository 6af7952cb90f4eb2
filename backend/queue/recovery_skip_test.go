package queue

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// A copy that lacks the last entries goes on. It must use no number that these entries have given out.
func TestNumbersOfLostEntriesAreNotUsedAgain(t *testing.T) {
	old, later := PartitionID{Queue: 1}, PartitionID{Queue: 2}
	apply := func(m *State, id PartitionID, c Command) *Result {
		c.Partition, c.SettingsVersion = id, 1
		result := m.Apply(1, [][]byte{c.Encode()})[0].(*Result)
		require.Equal(t, OK, result.Code)
		return result
	}
	configure := Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: RetentionMsMax,
		Redrive: Redrive{MaxReceives: 1, Target: Target{"000000000000", "dead"}, SourceARN: "arn"}}}
	// use sends a message, and receives it until it moves.
	use := func(m *State, id PartitionID) StartedMove {
		configure.Partition = id
		m.Apply(1, [][]byte{configure.Encode()})
		for _, migrant := range m.Migrants() {
			apply(m, migrant.Unit, Command{Kind: KindMigrate, Migrate: &Migrate{Step: Confirm, Migration: migrant.Migration}})
		}
		apply(m, id, Command{Kind: KindSend, Sends: []Send{{Body: []byte("a")}}})
		apply(m, id, Command{Kind: KindReceive, Receive: &Receive{Max: 1}})
		return apply(m, id, Command{Kind: KindReceive, Receive: &Receive{Max: 1}}).MovesStarted[0]
	}
	copyOf := func(m *State) *State {
		copied := NewState()
		require.NoError(t, copied.Restore(bytes.NewReader(snapshotOf(t, m))))
		return copied
	}
	lost := NewState()
	use(lost, old)
	kept := copyOf(lost)
	apply(kept, PartitionID{}, Command{Kind: KindSkip})
	kept = copyOf(kept)
	for _, id := range []PartitionID{old, later} {
		before, after := use(lost, id), use(kept, id)
		require.Greater(t, after.Seq, before.Seq, "an old receipt handle would delete the message")
		require.Greater(t, after.Number, before.Number, "the dead-letter queue would not store the message")
	}
}

// Any partition may have migrated away in the lost entries, also one that this copy has never heard of.
func TestNoPartitionServesAfterLostEntriesUntilItIsConfirmed(t *testing.T) {
	stays, left, frozen, unknown := PartitionID{Queue: 1}, PartitionID{Queue: 2}, PartitionID{Queue: 3},
		PartitionID{Queue: 4}
	m := NewState()
	code := func(id PartitionID, c Command) Code {
		c.Partition, c.SettingsVersion = id, 1
		return m.Apply(1, [][]byte{c.Encode()})[0].(*Result).Code
	}
	configure := func(id PartitionID, asOf uint64) Code {
		return code(id, Command{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, PlacementVersion: 1,
			AsOf: asOf, RetentionMs: RetentionMsMax}})
	}
	send := func(id PartitionID) Code {
		return code(id, Command{Kind: KindSend, Sends: []Send{{Body: []byte("a")}}})
	}
	step := func(id PartitionID, s Migrate) Code { return code(id, Command{Kind: KindMigrate, Migrate: &s}) }
	for _, id := range []PartitionID{stays, left, frozen} {
		require.Equal(t, OK, configure(id, 1))
		require.Equal(t, OK, send(id))
	}
	require.Equal(t, OK, step(frozen, Migrate{Step: Freeze, Migration: 5}))
	require.Equal(t, OK, code(PartitionID{}, Command{Kind: KindSkip}))
	digest := m.Digest()
	require.NoError(t, m.Restore(bytes.NewReader(snapshotOf(t, m))))
	require.Equal(t, digest, m.Digest())

	require.Equal(t, Misrouted, step(frozen, Migrate{Step: Unfreeze, Migration: 5}), "its release may be lost")
	for _, id := range []PartitionID{stays, left, frozen, unknown} {
		require.Equal(t, Misrouted, configure(id, 1), id)
		require.Equal(t, NeedSettings, send(id), id)
	}
	require.Len(t, m.Migrants(), 4)

	require.Equal(t, OK, step(stays, Migrate{Step: Confirm, Migration: 1, AsOf: 9}))
	require.Equal(t, OK, send(stays))
	require.Equal(t, 2, m.partitions[stays].messages.Len())
	require.Equal(t, OK, step(left, Migrate{Step: Discard, Migration: 1, AsOf: 9, State: Unconfirmed}))
	require.Equal(t, Misrouted, configure(left, 8))
	require.Equal(t, Misrouted, configure(PartitionID{Queue: 5}, 8))
	require.Equal(t, OK, configure(PartitionID{Queue: 5}, 9), "the doubt has ended")
}

// afterSkip is a slot with partitions of a FIFO queue whose partition 1 was split from 0.
type afterSkip struct {
	*testing.T
	*State
}

func (s afterSkip) do(partition uint16, c Command) *Result {
	c.Partition, c.SettingsVersion = PartitionID{Queue: 1, Partition: partition}, 1
	return s.Apply(1, [][]byte{c.Encode()})[0].(*Result)
}

func (s afterSkip) configure(partition uint16) Code {
	return s.do(partition, Command{Kind: KindConfigure, Settings: &Settings{Name: "q.fifo", Version: 1, AsOf: 9,
		FIFO: true, Partitions: 2, SplitFrom: []uint16{0}, RetentionMs: RetentionMsMax}}).Code
}

func (s afterSkip) step(partition uint16, step Migrate) Code {
	return s.do(partition, Command{Kind: KindMigrate, Migrate: &step}).Code
}

// skipWithout returns a slot that has lost the entries in which one of the two partitions came back to it.
func skipWithout(t *testing.T, lost uint16) afterSkip {
	s := afterSkip{t, NewState()}
	require.Equal(t, OK, s.configure(0))
	require.Equal(t, OK, s.step(lost, Migrate{Step: Freeze, Migration: 2}))
	require.Equal(t, OK, s.step(lost, Migrate{Step: Discard, Migration: 2, State: Frozen, AsOf: 3}))
	require.Equal(t, OK, s.do(0, Command{Kind: KindSkip}).Code)
	return s
}

func TestALostParentDoesNotReplaceItsChild(t *testing.T) {
	s := skipWithout(t, 0)
	child := s.migratingPartition(PartitionID{Queue: 1, Partition: 1})
	require.Equal(t, Misrouted, s.configure(0))
	require.Equal(t, OK, s.step(0, Migrate{Step: Confirm, Migration: 1, AsOf: 9}))
	require.Equal(t, OK, s.configure(0))
	require.NoError(t, NewState().Restore(bytes.NewReader(snapshotOf(t, s.State))), "while the child is unconfirmed")

	s = skipWithout(t, 0)
	require.Equal(t, OK, s.step(1, Migrate{Step: Confirm, Migration: 1, AsOf: 9}))
	child = s.partitions[child.id]
	require.Equal(t, OK, s.configure(0))
	require.Same(t, child, s.partitions[child.id])
}

func TestALostChildBeginsEmpty(t *testing.T) {
	s := skipWithout(t, 1)
	require.Equal(t, OK, s.step(0, Migrate{Step: Confirm, Migration: 1, AsOf: 9}))
	require.Equal(t, OK, s.configure(1))
	require.Equal(t, uint64(3<<splitShift+skipLength), s.partitions[PartitionID{Queue: 1, Partition: 1}].lastSeq)
}

// The other slot may have all of it from the lost entries. It would ignore a second copy, with the sends since then.
func TestAMigrationFromBeforeTheConfirmationCannotGoOn(t *testing.T) {
	s := skipWithout(t, 1)
	require.Equal(t, OK, s.step(0, Migrate{Step: Confirm, Migration: 1, AsOf: 9}))
	require.Equal(t, Misrouted, s.step(0, Migrate{Step: Freeze, Migration: 9}))
	require.Equal(t, OK, s.step(0, Migrate{Step: Freeze, Migration: 10}))
}

func TestAMigrantOwesTheSplitsThatItHasNotMade(t *testing.T) {
	grown := &Command{Settings: &Settings{FIFO: true, SplitFrom: []uint16{0, 1}}}
	require.True(t, (&Migrant{}).OwesSplit(grown))
	require.False(t, (&Migrant{splitsProcessed: 1}).OwesSplit(grown))
	require.True(t, (&Migrant{Unit: PartitionID{Partition: 1}, splitsProcessed: 1}).OwesSplit(grown))
	require.False(t, (&Migrant{splitsProcessed: 3}).OwesSplit(grown))
}
