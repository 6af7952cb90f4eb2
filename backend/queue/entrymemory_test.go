package queue

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"reflect"
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"
)

// regions is a state with some queues. It applies entries of several commands.
type regions struct {
	t       *testing.T
	machine *State
	random  *rand.Rand
	nowMs   int64
	sent    uint64
	bodies  map[[16]byte][]byte
	seqs    map[PartitionID][]Handle
	// entries are the log entries that Apply has received.
	entries [][]byte
}

func newRegions(t *testing.T, seed uint64) *regions {
	r := &regions{
		t: t, machine: NewState(), random: rand.New(rand.NewPCG(seed, 0)), nowMs: 1,
		bodies: map[[16]byte][]byte{}, seqs: map[PartitionID][]Handle{},
	}
	for queue := range uint64(3) {
		r.apply(&Command{Partition: PartitionID{Queue: queue}, Kind: KindConfigure, Settings: &Settings{
			Name: "q", Version: 1, RetentionMs: 200, Delivery: Delivery(queue % 2),
		}})
	}
	return r
}

// apply applies an entry of commands that lie in one allocation.
func (r *regions) apply(commands ...*Command) []*Result {
	var ends []int
	var entry []byte
	for _, c := range commands {
		c.SettingsVersion = 1
		entry = append(entry, c.Encode()...)
		ends = append(ends, len(entry))
	}
	entry = bytes.Clone(entry)
	r.entries = append(r.entries, entry)
	var operations [][]byte
	from := 0
	for _, end := range ends {
		operations = append(operations, entry[from:end:end])
		from = end
	}
	var results []*Result
	for _, result := range r.machine.Apply(r.nowMs, operations) {
		results = append(results, result.(*Result))
	}
	return results
}

func (r *regions) send(id PartitionID, messages, bodyBytesMax int) *Command {
	c := &Command{Partition: id, Kind: KindSend}
	for range messages {
		r.sent++
		s := Send{Body: make([]byte, r.random.IntN(bodyBytesMax)), SenderID: "AIDAEXAMPLE",
			Group: []string{"", "a"}[r.random.IntN(2)]}
		for i := range s.Body {
			s.Body[i] = byte(r.random.Uint32())
		}
		if r.random.IntN(3) == 0 {
			s.Attributes, s.SystemAttributes = []byte("attributes"), []byte("trace")
		}
		binary.BigEndian.PutUint64(s.MessageID[:], r.sent)
		r.bodies[s.MessageID] = s.Body
		c.Sends = append(c.Sends, s)
	}
	return c
}

// command draws a command. Only sends have bytes that messages keep.
func (r *regions) command() *Command {
	id := PartitionID{Queue: r.random.Uint64N(3)}
	switch r.random.IntN(12) {
	case 0:
		return &Command{Partition: id, Kind: KindReceive, Receive: &Receive{Max: 10, VisibilityMs: r.random.Int64N(100)}}
	case 1, 2, 3, 4:
		c := &Command{Partition: id, Kind: KindDelete}
		for range min(len(r.seqs[id]), BatchMax) {
			at := r.random.IntN(len(r.seqs[id]))
			c.Deletes = append(c.Deletes, r.seqs[id][at])
			r.seqs[id] = append(r.seqs[id][:at], r.seqs[id][at+1:]...)
		}
		return c
	case 5:
		if r.random.IntN(10) == 0 {
			return &Command{Partition: id, Kind: KindPurge}
		}
		return &Command{Partition: id, Kind: KindReceive, Receive: &Receive{Max: 10, VisibilityMs: 50}}
	case 6, 7, 8:
		return &Command{Partition: id, Kind: KindReceive, Receive: &Receive{Max: 10, VisibilityMs: 1000}}
	default:
		return r.send(id, 1+r.random.IntN(BatchMax), []int{100, 600, 3000}[r.random.IntN(3)])
	}
}

// check looks at every message's bytes, after it has overwritten those entries that no message should need.
func (r *regions) check() {
	checkIndexes(r.t, r.machine)
	needed := map[*byte]bool{}
	for _, p := range r.machine.partitions {
		p.messages.Ascend(func(m message) bool {
			if m.content.extent != nil {
				for _, entry := range r.entries {
					if within(entry, m.content.body) {
						needed[&entry[0]] = true
					}
				}
			}
			return true
		})
	}
	kept := r.entries[:0]
	for _, entry := range r.entries {
		if needed[&entry[0]] {
			kept = append(kept, entry)
			continue
		}
		for i := range entry {
			entry[i] = 0xAA
		}
	}
	r.entries = kept
	for _, p := range r.machine.partitions {
		p.messages.Ascend(func(m message) bool {
			require.True(r.t, bytes.Equal(r.bodies[m.content.MessageID], m.content.body), "body of message %d", m.seq)
			attributes, system := m.content.encodedAttributes()
			if attributes != nil || system != nil {
				require.Equal(r.t, "attributes+trace", string(attributes)+"+"+string(system))
			}
			return true
		})
	}
}

// within reports whether part lies in whole.
func within(whole, part []byte) bool {
	start, at := reflect.ValueOf(whole).Pointer(), reflect.ValueOf(part).Pointer()
	return len(part) > 0 && start <= at && at < start+uintptr(len(whole))
}

// TestEntryMemoryIsFreedWhenLessThanHalfIsUsed applies random entries, and overwrites those of which less than half
// is used. No message may change. A snapshot may still use such entries, so this test takes none.
func TestEntryMemoryIsFreedWhenLessThanHalfIsUsed(t *testing.T) {
	for seed := range seedsToTry(8) {
		r := newRegions(t, seed)
		borrowed := false
		for step := range 400 {
			r.nowMs += r.random.Int64N(4)
			var commands []*Command
			for range 1 + r.random.IntN(8) {
				commands = append(commands, r.command())
			}
			for i, result := range r.apply(commands...) {
				for j := range result.Messages {
					m := &result.Messages[j]
					require.True(t, bytes.Equal(r.bodies[m.MessageID], m.Body))
					r.seqs[commands[i].Partition] = append(r.seqs[commands[i].Partition], m.Handle())
				}
			}
			borrowed = borrowed || r.machine.memory.unused > 0
			if step%10 == 0 {
				r.check()
			}
		}
		require.True(t, borrowed)
		for queue := range uint64(3) {
			r.apply(&Command{Partition: PartitionID{Queue: queue}, Kind: KindDrop})
		}
		r.check()
		require.Zero(t, r.machine.Totals().Unused)
		require.Empty(t, r.entries, "no message is left")
	}
}

// TestOneMessageDoesNotKeepItsEntryInMemory deletes all but one of the thousand messages of an entry, and has the
// garbage collector show that the entry is free.
func TestOneMessageDoesNotKeepItsEntryInMemory(t *testing.T) {
	r := newRegions(t, 1)
	id := PartitionID{Queue: 0}
	var commands []*Command
	for range 100 {
		commands = append(commands, r.send(id, BatchMax, 2000))
	}
	r.apply(commands...)
	entry := weak.Make(&r.entries[len(r.entries)-1][0])
	r.entries = nil
	runtime.GC()
	require.NotNil(t, entry.Value(), "the messages are in it")
	snapshot, err := r.machine.Snapshot()
	require.NoError(t, err)
	var want bytes.Buffer
	_, err = snapshot.WriteTo(&want)
	require.NoError(t, err)
	for r.machine.Totals().Messages > 1 {
		received := r.apply(&Command{Partition: id, Kind: KindReceive, Receive: &Receive{Max: BatchMax,
			VisibilityMs: 1000}})[0]
		deletion := &Command{Partition: id, Kind: KindDelete}
		for i := range received.Messages {
			if len(deletion.Deletes) < r.machine.Totals().Messages-1 {
				deletion.Deletes = append(deletion.Deletes, received.Messages[i].Handle())
			}
		}
		r.apply(deletion)
		checkIndexes(t, r.machine)
	}
	runtime.GC()
	require.NotNil(t, entry.Value(), "the snapshot needs it")
	var got bytes.Buffer
	_, err = snapshot.WriteTo(&got)
	require.NoError(t, err)
	require.True(t, bytes.Equal(want.Bytes(), got.Bytes()))
	left, _ := r.machine.partitions[id].messages.Min()
	require.Nil(t, left.content.extent)
	for i := range snapshot.partitions {
		if captured, ok := snapshot.partitions[i].messages.Get(left); ok {
			require.NotNil(t, captured.content.extent,
				"a content that a snapshot has, and may be writing out, is not written to")
		}
	}
	snapshot.Release()
	runtime.GC()
	require.Nil(t, entry.Value())
	r.check()
}

// TestAReceivedMessageDoesNotKeepItsEntryInMemory checks that messages which a receive has removed are kept for a
// retry, but not the memory of their entry.
func TestAReceivedMessageDoesNotKeepItsEntryInMemory(t *testing.T) {
	r := newRegions(t, 1)
	id := PartitionID{Queue: 1} // at most once
	r.apply(r.send(id, BatchMax, 2000))
	entry := weak.Make(&r.entries[len(r.entries)-1][0])
	r.entries = nil
	receive := &Command{Session: 1, Seq: 1, Partition: id, Kind: KindReceive, Receive: &Receive{Max: BatchMax}}
	first := r.apply(receive)[0]
	require.Len(t, first.Messages, BatchMax)
	bodies := len(first.Messages[0].Body)
	first = nil
	runtime.GC()
	require.Nil(t, entry.Value())
	again := r.apply(receive)[0]
	require.Len(t, again.Messages, BatchMax)
	require.Len(t, again.Messages[0].Body, bodies)
	for i := range again.Messages {
		require.True(t, bytes.Equal(r.bodies[again.Messages[i].MessageID], again.Messages[i].Body))
	}
}

// A consumer group may be deleted for good while it migrates with its log.
func TestADroppedMigrantUsesNoEntryMemory(t *testing.T) {
	r := newRegions(t, 1)
	log, group := PartitionID{Queue: 10}, PartitionID{Queue: 11}
	for _, id := range []PartitionID{log, group} {
		r.apply(&Command{Partition: id, Kind: KindConfigure, Settings: &Settings{
			Name: "q", Version: 1, RetentionMs: RetentionMsMax,
			Log: LogSettings{Queue: log.Queue, RetentionMs: LogRetentionMsMax},
		}})
	}
	transfer := &Transfer{Origin: PartitionID{Queue: 12}}
	for i, send := range r.send(group, BatchMax, 2000).Sends {
		transfer.Messages = append(transfer.Messages, Moved{Number: uint64(i + 1), Send: send})
	}
	r.apply(&Command{Partition: group, Kind: KindTransfer, Transfer: transfer})
	r.apply(&Command{Partition: log, Kind: KindMigrate, Migrate: &Migrate{Step: Freeze, Migration: 5}})
	require.Len(t, r.machine.migrants[log].partitions, 2)
	require.NotZero(t, r.machine.Totals().Unused)
	r.apply(&Command{Partition: group, Kind: KindDrop})
	require.Len(t, r.machine.migrants[log].partitions, 1)
	require.Zero(t, r.machine.Totals().Unused)
}

func TestAPartitionThatMigratesKeepsItsEntriesUntilItHasLeft(t *testing.T) {
	m, id := NewState(), PartitionID{Queue: 1}
	for _, c := range []Command{
		{Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, RetentionMs: RetentionMsMax}},
		{Kind: KindSend, SettingsVersion: 1, Sends: []Send{{Body: make([]byte, 4*borrowBytesMin)}}},
		{Kind: KindMigrate, Migrate: &Migrate{Step: Freeze, Migration: 2}},
		{Kind: KindMigrate, Migrate: &Migrate{Step: Discard, Migration: 2, State: Frozen}},
	} {
		c.Partition = id
		require.Equal(t, OK, m.Apply(1000, [][]byte{c.Encode()})[0].(*Result).Code, c.Kind)
		checkIndexes(t, m)
		require.Equal(t, c.Kind == KindSend || len(m.migrants) > 0, m.memory.unused > 0, c.Kind)
	}
}

// Otherwise the last messages of a batch would be copied just before they are deleted.
func TestABatchOfDeletesCopiesNoMessage(t *testing.T) {
	r := newRegions(t, 1)
	id := PartitionID{Queue: 0}
	sends, deletes := &Command{Partition: id, Kind: KindSend}, &Command{Partition: id, Kind: KindDelete}
	for range BatchMax {
		sends.Sends = append(sends.Sends, Send{Body: make([]byte, 50_000)})
	}
	r.apply(sends)
	received := r.apply(&Command{Partition: id, Kind: KindReceive, Receive: &Receive{Max: BatchMax, VisibilityMs: 100}})
	for _, m := range received[0].Messages {
		deletes.Deletes = append(deletes.Deletes, m.Handle())
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r.apply(deletes)
	runtime.ReadMemStats(&after)
	require.Len(t, deletes.Deletes, BatchMax)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(150_000))
	require.Zero(t, r.machine.memory.unused)
}
