package queue

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// growing is a queue that gets more partitions, and what its clients know.
type growing struct {
	*rapid.T
	state    *State
	settings Settings
	nowMs    int64
	sent     int
	// waits has, for each group or deduplication ID, the messages that no consumer has received, in order. held has what
	// was received and not deleted.
	waits map[string][]string
	held  []heldMessage
	ids   map[string]uint64 // the sequence number of each deduplication ID
}

type heldMessage struct {
	key, text string
	partition uint16
	handle    Handle
}

// do executes a command as a frontend does that knows the latest settings.
func (g *growing) do(partition uint16, c Command) *Result {
	c.Partition, c.SettingsVersion = PartitionID{Queue: 1, Partition: partition}, g.settings.Version
	for range 10 {
		result := g.state.Apply(g.nowMs, [][]byte{c.Encode()})[0].(*Result)
		switch result.Code {
		case OK:
			return result
		case Misrouted:
			g.finishSplits()
			continue
		}
		require.Equal(g, NeedSettings, result.Code)
		told := Command{Kind: KindConfigure, Partition: c.Partition, Settings: &g.settings}
		if g.state.Apply(g.nowMs, [][]byte{told.Encode()})[0].(*Result).Code == Misrouted {
			g.finishSplits()
		}
	}
	g.Fatalf("partition %d is not there", partition)
	return nil
}

// finishSplits does what the leader does while a split is pending.
func (g *growing) finishSplits() {
	if g.state.old.splitsInMemory {
		g.reload()
	}
	for _, id := range g.state.Partitions() {
		if g.state.SplitWaitsForLeader(id) {
			for _, c := range divideCommands(g, g.state, id, nil) {
				require.Equal(g, OK, g.state.Apply(g.nowMs, [][]byte{c.Encode()})[0].(*Result).Code)
			}
			g.state.ApplyCommand(g.nowMs, &Command{Partition: id, Kind: KindSplit})
		}
	}
}

func (g *growing) reload() {
	for _, id := range g.state.Partitions() {
		for first, ok := g.state.FirstSegment(id); ok; first, ok = g.state.FirstSegment(id) {
			c := first.ReloadCommand(first.Records)
			require.Equal(g, OK, g.state.ApplyCommand(g.nowMs, &c).Code)
		}
	}
}

func (g *growing) send() {
	group, id := rapid.SampledFrom([]string{"a", "b", "c", "d", "e", "f"}).Draw(g.T, "group"), fmt.Sprint(g.sent)
	if again := g.sent - rapid.IntRange(0, 5).Draw(g.T, "again"); again < g.sent && again >= 0 && !g.settings.FIFO {
		id = fmt.Sprint(again)
	}
	key := group
	if !g.settings.FIFO {
		key = id
	}
	send, home := Command{Kind: KindSend, Sends: []Send{{Body: []byte(id), Group: group, DedupID: id}}},
		g.settings.layout(len(g.settings.SplitFrom)).Of(key)
	for partition := range g.settings.Partitions { // a sender may know an older layout
		if len(g.settings.SplitFrom) > 0 && partition != home {
			g.do(partition, Command{Kind: KindMoveTask, MoveTask: &MoveTask{Operation: TaskList}}) // tells it the settings
			wrong := send
			wrong.Partition, wrong.SettingsVersion = PartitionID{Queue: 1, Partition: partition}, g.settings.Version
			require.Equal(g, Misrouted, g.state.ApplyCommand(g.nowMs, &wrong).Code)
		}
	}
	sent := g.do(home, send).Sent[0]
	seq, repeated := g.ids[id]
	require.Equal(g, repeated, sent.Duplicate)
	if repeated {
		require.Equal(g, seq, sent.Seq)
		return
	}
	g.ids[id] = sent.Seq
	g.waits[key] = append(g.waits[key], id)
	g.sent++
}

func (g *growing) receive(partition uint16) int {
	got := g.do(partition, Command{Kind: KindReceive, Receive: &Receive{Max: 3, VisibilityMs: 1_000_000}}).Messages
	for i := range got {
		readEvicted(g, g.state, nil, &got[i])
		key, text := got[i].Group, string(got[i].Body)
		if !g.settings.FIFO {
			key = text
		}
		require.NotEmpty(g, g.waits[key])
		require.Equal(g, g.waits[key][0], text, "the next message of %s", key)
		g.waits[key] = g.waits[key][1:]
		g.held = append(g.held, heldMessage{key, text, partition, got[i].Handle()})
	}
	return len(got)
}

// delete deletes a message by the handle that its consumer got, which may name the partition that it was in at that
// time.
func (g *growing) delete(at int) {
	m := g.held[at]
	g.held = slices.Delete(g.held, at, at+1)
	before := g.messages()
	require.Equal(g, OK, g.deleteFrom(m.partition, m.handle))
	require.Equal(g, before-1, g.messages())
}

func (g *growing) deleteFrom(partition uint16, handle Handle) Code {
	code := g.do(partition, Command{Kind: KindDelete, Deletes: []Handle{handle}}).Codes[0]
	if code != Misrouted {
		return code
	}
	for i, of := range g.settings.SplitFrom {
		if of == partition {
			if code := g.deleteFrom(g.settings.Partitions-uint16(len(g.settings.SplitFrom)-i), handle); code != OK {
				return code
			}
		}
	}
	return OK
}

func (g *growing) messages() (n int) {
	for _, p := range g.state.partitions {
		if n += p.messages.Len(); p.spilledMain != nil {
			n += p.spilledMain.messages
		}
	}
	return n
}

// While partitions are split, each group keeps its order, nothing is lost or stored twice, and handles delete what they
// name.
func TestSplitsChangeNothingForClients(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := growing{T: t, state: NewState(), nowMs: 1_000_000, waits: map[string][]string{}, ids: map[string]uint64{}}
		level := rapid.SampledFrom([]int{anyLevel, 12}).Draw(t, "level")
		g.state.SetLevel(level)
		g.settings = Settings{Version: 1, Name: "q", Partitions: uint16(rapid.IntRange(1, 2).Draw(t, "partitions")),
			RetentionMs: RetentionMsMax,
			FIFO:        rapid.Bool().Draw(t, "fifo"), DedupPerGroup: true, Delivery: ExactlyOnce}
		for range rapid.IntRange(1, 120).Draw(t, "steps") {
			g.nowMs += rapid.Int64Range(0, 20).Draw(t, "pass ms")
			partition := uint16(rapid.IntRange(0, int(g.settings.Partitions)-1).Draw(t, "partition"))
			steps := []string{"send", "send", "send", "receive", "delete", "split", "fold", "evict", "unfold", "restore"}
			switch rapid.SampledFrom(steps).Draw(t, "step") {
			case "send":
				g.send()
			case "receive":
				g.receive(partition)
			case "delete":
				if len(g.held) > 0 {
					g.delete(rapid.IntRange(0, len(g.held)-1).Draw(t, "held"))
				}
			case "split":
				if g.settings.Partitions < 9 {
					g.settings.Version++
					g.settings.Partitions++
					g.settings.SplitFrom = append(slices.Clone(g.settings.SplitFrom), partition)
				}
			case "fold":
				g.do(partition, Command{Kind: KindSpill, Spill: &Spill{MaxMessages: 3}})
			case "evict":
				if !g.state.old.splitsInMemory {
					g.do(partition, Command{Kind: KindEvict, Evict: &Evict{MaxMessages: 3}})
				}
			case "unfold":
				g.reload()
			case "restore":
				restored := NewState()
				require.NoError(t, restored.Restore(bytes.NewReader(snapshotOf(t, g.state))))
				restored.SetLevel(level)
				require.Equal(t, g.state.Digest(), restored.Digest())
				g.state = restored
			}
			checkIndexes(t, g.state)
		}
		for len(g.held) > 0 {
			g.delete(0)
		}
		for again := true; again; {
			again = false
			for partition := range g.settings.Partitions {
				g.do(partition, Command{Kind: KindExpire}) // a new partition may have segments to reload
				g.reload()
				for g.receive(partition) > 0 {
					again = true
					for len(g.held) > 0 {
						g.delete(0)
					}
				}
			}
		}
		for key, left := range g.waits {
			require.Empty(t, left, key)
		}
		require.Zero(t, g.messages())
	})
}
