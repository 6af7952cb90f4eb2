package export

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/backend/leaderless"
	"chasqui/backend/queue"
	"chasqui/backend/server"
	"chasqui/backend/stoppedslot"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node/identity"
	"chasqui/node/replication"
	"chasqui/node/wal"
)

// replica is one copy of a slot.
type replica struct {
	*datadir.Stopped
	number uint32
}

// replicaWithGaps is a copy of a slot that has been read, and whose messages have yet to be written.
type replicaWithGaps struct {
	*stoppedslot.Replica
	number uint32
}

// slotCopies returns the copies of each slot. Only the catalog knows to which slot a replica belongs that was added
// later. If it does not know one any more, because another took its place, the replica's number has copies of its own.
// Those come last, and the one with the latest entry first: if two are of one slot, it has the most.
func (e *exporter) slotCopies(hosts []*datadir.Stopped) (slots [][]replica) {
	known, others := map[uint16][]replica{}, map[uint32][]replica{}
	for _, host := range hosts {
		owner, _ := identity.Owner(host.Disk) // without an owner its replicas are among the others
		for _, number := range host.Replicas.Numbers() {
			if slot, ok := e.placed[placedReplica{owner.ID, number}]; ok {
				known[slot] = append(known[slot], replica{host, number})
			} else if server.IsSlot(number) {
				others[number] = append(others[number], replica{host, number})
			}
		}
	}
	for _, slot := range slices.Sorted(maps.Keys(known)) {
		slots = append(slots, known[slot])
	}
	return append(slots, slices.SortedFunc(maps.Values(others), func(a, b []replica) int {
		latestA, latestB := latestOf(a), latestOf(b)
		return cmp.Or(slices.Compare(latestB[:], latestA[:]), cmp.Compare(b[0].number, a[0].number))
	})...)
}

// latestOf returns the term and the index of the last entry that any of some copies has.
func latestOf(copies []replica) (latest [2]uint64) {
	for _, one := range copies {
		if its := one.Replicas.Latest(one.number); slices.Compare(its[:], latest[:]) > 0 {
			latest = its
		}
	}
	return latest
}

// readAll writes the messages of all slots. Partitions that were on their way to another slot come last, because that
// slot may have them too. Only replicas with gaps come after them.
func (e *exporter) readAll(ctx context.Context, hosts []*datadir.Stopped) error {
	var moving []*stoppedslot.Replica
	for i, copies := range e.slotCopies(hosts) {
		found, err := e.readSlot(ctx, i+1, copies)
		if err != nil {
			return err
		}
		moving = append(moving, found...)
	}
	var incomplete []queue.PartitionID
	for _, read := range moving {
		incomplete = append(incomplete, read.OpenMigrants()...)
		if err := e.readPartitions(ctx, read, 0); err != nil { // which is no slot's number here
			return err
		}
	}
	for _, one := range e.withGaps {
		if err := e.readWithGaps(ctx, one); err != nil {
			return err
		}
	}
	if err := e.addInTransit(ctx); err != nil {
		return err
	}
	for _, id := range incomplete {
		if _, ok := e.slots[id]; !ok {
			e.damaged = append(e.damaged,
				fmt.Sprintf("partition %v was migrating to another slot, and only a part of it is here", id))
		}
	}
	return nil
}

// readSlot writes the messages of one slot, and returns the copies that have partitions on their way to other slots.
// The copy that has come furthest is enough if it is whole, or if the logs of all copies are together. Otherwise the
// others may have what it lacks.
func (e *exporter) readSlot(ctx context.Context, slotNumber int,
	copies []replica) (moving []*stoppedslot.Replica, err error) {
	slices.SortStableFunc(copies, func(a, b replica) int {
		latestA, latestB := a.Replicas.Latest(a.number), b.Replicas.Latest(b.number)
		return slices.Compare(latestB[:], latestA[:])
	})
	var damaged []string
	var withGaps []replicaWithGaps
	last := uint64(0)
	for _, one := range copies {
		last = max(last, one.Replicas.Latest(one.number)[1])
		read, err := stoppedslot.Read(one.Host, one.Replicas, one.number, othersOf(copies, one)...)
		if err != nil {
			damaged = append(damaged, err.Error())
			continue
		}
		last = max(last, read.Last)
		if len(read.Gaps()) > 0 {
			damaged = append(damaged, describeGaps(one.number, read)...)
			withGaps = append(withGaps, replicaWithGaps{read, one.number})
			continue
		}
		if err := e.readPartitions(ctx, read, slotNumber); err != nil {
			return nil, err
		}
		if read.HasMigrants() {
			moving = append(moving, read)
		}
		damaged = append(damaged, describeUnread(one.number, read)...)
		if read.Unread == 0 {
			if read.Index == last {
				damaged, withGaps = nil, nil // this copy has what the others lack
			}
			break
		}
	}
	e.damaged, e.withGaps = append(e.damaged, damaged...), append(e.withGaps, withGaps...)
	return moving, nil
}

// describeUnread says which stored messages of a replica could not be read.
func describeUnread(number uint32, read *stoppedslot.Replica) []string {
	if read.Unread == 0 {
		return nil
	}
	return []string{fmt.Sprintf("replica %d: %d segments of long backlogs are damaged or missing", number, read.Unread)}
}

// othersOf returns the other copies of a slot if any journal is damaged.
func othersOf(copies []replica, one replica) (others []replication.Copy) {
	if !slices.ContainsFunc(copies, func(r replica) bool { return r.Replicas.Damage != nil }) {
		return nil
	}
	for _, other := range copies {
		if other != one {
			others = append(others, replication.Copy{Stopped: other.Replicas, Number: other.number})
		}
	}
	return others
}

// readPartitions writes the messages of all partitions of a replica that were not read from another one. A replica
// with gaps may be out of date about where a partition is, so all its partitions are read.
func (e *exporter) readPartitions(ctx context.Context, read *stoppedslot.Replica, slotNumber int) error {
	settings := read.Queues()
	for _, id := range slices.SortedFunc(maps.Keys(settings), queue.PartitionID.Compare) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		its := settings[id]
		from, wasRead := e.slots[id]
		if wasRead && from != slotNumber && len(read.Gaps()) == 0 || its.Name == "" {
			continue
		}
		e.slots[id] = slotNumber
		e.found[queue.Target{Account: its.Account, Name: its.Name}] = true
		var err error
		if its.Log.Queue == id.Queue && e.selects(its.Account, its.Name) {
			file := e.file(&its, time.UnixMilli(read.NowMs).UTC(), read.Index)
			err = read.Log(id, func(found []queue.Peeked, passed [][]uint64) error {
				return e.add(ctx, file, &its, found, func(i int) (readBy []string) {
					for _, reader := range passed[i] {
						if reader != id.Queue {
							readBy = append(readBy, settings[queue.PartitionID{Queue: reader, Partition: id.Partition}].Name)
						}
					}
					return readBy
				})
			})
		}
		if err == nil {
			err = e.readMessages(ctx, read, id, &its)
		}
		if err != nil {
			return fmt.Errorf("queue %s: %w", its.Name, err)
		}
	}
	return nil
}

// readLeaderless writes the messages of queues without a leader. All hosts together know which of them were deleted.
func (e *exporter) readLeaderless(ctx context.Context, hosts []*datadir.Stopped) error {
	logs := map[uint32][]*wal.Group{} // by slot
	for _, host := range hosts {
		for number, log := range host.Replicas.NonRaftLogs() {
			logs[number] = append(logs[number], log)
		}
	}
	// A journal may have lost the last entry of a log, which leaves no gap in it.
	e.mayBeDuplicates = !slices.ContainsFunc(hosts, func(h *datadir.Stopped) bool { return h.Replicas.Damage == nil })
	for _, number := range slices.Sorted(maps.Keys(logs)) {
		read, damage := leaderless.ReadStopped(logs[number])
		if damage != nil {
			e.damaged = append(e.damaged, strings.ReplaceAll(damage.Error(), "\n", "; "))
		}
		if err := read.Each(func(its *queue.Settings, found []queue.Peeked) error {
			return e.add(ctx, e.file(its, read.UpTo, 0), its, found, nil)
		}); err != nil {
			return err
		}
		if damage == nil {
			continue
		}
		if err := read.EachWithoutSettings(func(id uint64, found []queue.Peeked) error {
			its := e.settingsOf(ctx, id, found[0])
			return e.add(ctx, e.file(its, read.UpTo, 0), its, found, nil)
		}); err != nil {
			return err
		}
	}
	return nil
}
