package catalog_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/replicas"
)

func TestThereAreAtMostCellsMaxCells(t *testing.T) {
	s := &script{t: t, catalog: catalog.New()}
	s.run([]string{"register", "b", "1", "b:1"})
	s.run([]string{"assign", "1", "1"})
	for i := 2; i <= catalog.CellsMax+1; i++ {
		want := map[bool]string{true: "limit reached"}[i > catalog.CellsMax]
		require.Contains(t, s.run([]string{"cell", fmt.Sprint("cell-", i), "2", "new", "m1=m1:1"})[0], want)
	}
	require.Len(t, s.catalog.Cells(), catalog.CellsMax)
}

func TestPartitionsLeaveCrowdedSlotsForNewOnes(t *testing.T) {
	s := &script{t: t, catalog: catalog.New()}
	s.run([]string{"register", "b", "1", "b:1"})
	s.run([]string{"assign", "1", "1"})
	queues := 0
	create := func(partitions, most int) {
		command := s.queueCommand([]string{"create", "1", "", fmt.Sprint("Partitions=", partitions)})
		for ; most > 0; most-- {
			queues++
			command.Name = fmt.Sprint("q", queues)
			applyOne(t, s.catalog, *command)
		}
	}
	create(64, 768)
	require.Empty(t, s.catalog.SlotsToVacate(), "there is no other slot")
	s.run([]string{"cell", "cell-1", "slots", "2"})
	require.Empty(t, s.catalog.SlotsToVacate(), "the other slot has had no leader")
	s.run([]string{"cell", "cell-1", "led", "1"})
	require.Equal(t, map[uint16]string{0: "slot 0 has 49152 partitions"}, s.catalog.SlotsToVacate())
	leaving, _, _ := s.catalog.EvacuationCandidates("", "", 1)
	require.Len(t, leaving, 64)
	create(4, 49_152/2/4)
	require.Equal(t, []int{49_152, 49_152 / 2}, s.catalog.SlotLoad())
	require.Empty(t, s.catalog.SlotsToVacate())
}

// A replica of a slot that was added belongs to one data folder. The next change must not take another for it.
func TestAnAddedSlotKnowsTheFoldersOfItsHosts(t *testing.T) {
	c := sampleGrown(t)
	lost := catalog.Replica{HostID: "backend-1", Incarnation: 1 << 60}
	require.Equal(t, catalog.Slot{Replicas: []catalog.Replica{lost}}, c.Slots()[2])
	applied(t, c, "replace-host")
	applyOne(t, c, catalog.Command{Kind: catalog.KindBeginChange, Change: catalog.SlotChange{Slot: 2,
		Add: catalog.Replica{HostID: "backend-1"}, Remove: catalog.Replica{HostID: "backend-1"}}})
	require.Equal(t, lost, c.Slots()[2].Remove)
	restored := catalog.New()
	require.NoError(t, restored.Restore(bytes.NewReader(snapshotBytes(t, c))))
	require.Equal(t, c.Slots(), restored.Slots())
}

// A further cell has its own catalog, in which the slots of others have no replicas.
func TestSlotsOfAFurtherCellBeginLater(t *testing.T) {
	s := &script{t: t, catalog: catalog.New()}
	s.run([]string{"register", "b", "1", "b:1"})
	s.run([]string{"register", "d", "1", "d:1"})
	applyOne(t, s.catalog, catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{nil, nil, {"b"}}})
	require.Contains(t, s.run([]string{"begin", "1", "d", "-"})[0], "bad command")
	require.Equal(t, "ok", s.run([]string{"begin", "2", "d", "-"})[0])
	added := s.catalog.Slots()[2].Add.Number
	require.Equal(t, replicas.FirstAdded(2), added)
	near, ok := replicas.CellSlotOfAdded(added)
	require.True(t, ok)
	require.EqualValues(t, 2, near)
	restored := catalog.New()
	require.NoError(t, restored.Restore(bytes.NewReader(snapshotBytes(t, s.catalog))))
	require.Equal(t, s.catalog.Slots(), restored.Slots())
}

func TestASlotGetsTwoReplicasAtOnce(t *testing.T) {
	s := &script{t: t, catalog: catalog.New()}
	s.run([]string{"register", "a", "1", "a:1"})
	s.run([]string{"assign", "1", "1"})
	s.run([]string{"register", "b", "2", "b:1"})
	s.run([]string{"register", "c", "3", "c:1"})
	begin := func(second string) string {
		return s.apply(&catalog.Command{Kind: catalog.KindBeginChange, Change: catalog.SlotChange{
			Add: catalog.Replica{HostID: "b"}, SecondAdd: catalog.Replica{HostID: second}}})[0]
	}
	for _, second := range []string{"a", "b", "unknown"} {
		require.Contains(t, begin(second), "cannot grow")
	}
	require.Equal(t, "ok", begin("c"))
	restored := catalog.New()
	require.NoError(t, restored.Restore(bytes.NewReader(snapshotBytes(t, s.catalog))))
	slot := restored.Slots()[0]
	require.Equal(t, catalog.Replica{HostID: "c", Number: slot.Add.Number + 1, Incarnation: 3}, slot.SecondAdd)
	applyOne(t, restored, catalog.Command{Kind: catalog.KindSettleSlot,
		Change: catalog.SlotChange{Add: slot.Add, Replicas: slot.Placed()}})
	require.Equal(t, catalog.Slot{Replicas: slot.Placed(), Changed: true}, restored.Slots()[0])
}
