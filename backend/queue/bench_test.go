package queue

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The benchmarks run with batches of 10 messages of 1 KiB and 100,000 messages in the queue; msgs/s is what one
// core applies.
const (
	benchBacklog = 100_000
	benchBody    = 1024
)

func TestBatchesKeepTheirBudgetsOfAllocations(t *testing.T) {
	bench := newBench(t, false)
	assert.LessOrEqual(t, testing.AllocsPerRun(1000, func() { bench.send(true) }), 22.0, "send")
	assert.LessOrEqual(t, testing.AllocsPerRun(1000, func() { bench.receiveDelete(true) }), 27.0, "receive and delete")
}

func BenchmarkSend(b *testing.B) {
	for _, fifo := range []bool{false, true} {
		for _, decode := range []bool{false, true} {
			b.Run(fmt.Sprintf("fifo=%t/decode=%t", fifo, decode), func(b *testing.B) {
				bench := newBench(b, fifo)
				b.ReportAllocs()
				for b.Loop() {
					bench.send(decode)
					if bench.sent%benchBacklog == 0 {
						b.StopTimer()
						bench = newBench(b, fifo)
						b.StartTimer()
					}
				}
				b.ReportMetric(float64(b.N*BatchMax)/b.Elapsed().Seconds(), "msgs/s")
			})
		}
	}
}

func BenchmarkReceiveDelete(b *testing.B) {
	for _, fifo := range []bool{false, true} {
		for _, decode := range []bool{false, true} {
			b.Run(fmt.Sprintf("fifo=%t/decode=%t", fifo, decode), func(b *testing.B) {
				bench := newBench(b, fifo)
				b.ReportAllocs()
				received := 0
				for b.Loop() {
					received += bench.receiveDelete(decode)
					if received >= benchBacklog {
						b.StopTimer()
						bench, received = newBench(b, fifo), 0
						b.StartTimer()
					}
				}
				b.ReportMetric(float64(b.N*BatchMax)/b.Elapsed().Seconds(), "msgs/s")
			})
		}
	}
}

// BenchmarkTenants sends and receives on a standard queue whose messages have groups. One group sends half of the
// messages and is noisy.
func BenchmarkTenants(b *testing.B) {
	for _, groups := range []int{10, 1000} {
		b.Run(fmt.Sprintf("groups=%d", groups), func(b *testing.B) {
			bench := newBench(b, false)
			bench.groups = groups
			for range benchBacklog / BatchMax {
				bench.send(false)
			}
			b.ReportAllocs()
			for b.Loop() {
				bench.send(false)
				bench.receiveDelete(false)
			}
			b.ReportMetric(float64(b.N*BatchMax)/b.Elapsed().Seconds(), "msgs/s")
		})
	}
}

// BenchmarkSnapshot measures how long Snapshot keeps Apply waiting.
func BenchmarkSnapshot(b *testing.B) {
	for _, partitions := range []int{1, 1000} {
		b.Run(fmt.Sprintf("partitions=%d", partitions), func(b *testing.B) {
			bench := newBench(b, false)
			for i := range partitions - 1 {
				bench.machine.ApplyCommand(bench.nowMs, configure(PartitionID{Queue: uint64(i + 2)}, false))
			}
			for b.Loop() {
				snapshot, err := bench.machine.Snapshot()
				if err != nil {
					b.Fatal(err)
				}
				snapshot.Release()
			}
		})
	}
}

// BenchmarkSum measures how long a host takes to count the messages of 50,000 queues, for its metrics.
func BenchmarkSum(b *testing.B) {
	machine := NewState()
	for i := range 50_000 {
		machine.ApplyCommand(1, configure(PartitionID{Queue: uint64(i + 1)}, false))
	}
	for b.Loop() {
		list := machine.List(&Query{By: ByVisible, Max: 1})
		list.Sort()
		for list.Step(machine, 1) {
		}
		_, _, sum := list.Found()
		require.Equal(b, 50_000, sum.Queues)
	}
}

// BenchmarkSnapshotWrite measures what it costs to write a state out, and to read it in.
func BenchmarkSnapshotWrite(b *testing.B) {
	snapshot, err := newBench(b, false).machine.Snapshot()
	require.NoError(b, err)
	for b.Loop() {
		size, err := snapshot.WriteTo(io.Discard)
		require.NoError(b, err)
		b.SetBytes(size)
	}
	b.ReportMetric(b.Elapsed().Seconds()*1e9/float64(b.N*benchBacklog), "ns/msg")
}

func BenchmarkSnapshotRestore(b *testing.B) {
	snapshot, err := newBench(b, false).machine.Snapshot()
	require.NoError(b, err)
	var written bytes.Buffer
	_, err = snapshot.WriteTo(&written)
	require.NoError(b, err)
	b.SetBytes(int64(written.Len()))
	for b.Loop() {
		require.NoError(b, NewState().Restore(bytes.NewReader(written.Bytes())))
	}
	b.ReportMetric(b.Elapsed().Seconds()*1e9/float64(b.N*benchBacklog), "ns/msg")
}

type bench struct {
	b       testing.TB
	machine *State
	fifo    bool
	groups  int // of a standard queue, 0 for none
	nowMs   int64
	seq     uint64
	sent    int
	body    []byte
}

func newBench(b testing.TB, fifo bool) *bench {
	s := &bench{b: b, machine: NewState(), fifo: fifo, nowMs: 1, body: make([]byte, benchBody)}
	s.machine.ApplyCommand(1, configure(PartitionID{Queue: 1}, fifo))
	for range benchBacklog / BatchMax {
		s.send(false)
	}
	return s
}

func configure(id PartitionID, fifo bool) *Command {
	return &Command{Partition: id, Kind: KindConfigure, Settings: &Settings{Name: "q", Version: 1, FIFO: fifo,
		RetentionMs: RetentionMsMax}}
}

// apply gives c a session and a number, as a client with 100 commands in progress would. Time advances by a millisecond
// every 10 commands.
func (s *bench) apply(c *Command, decode bool) *Result {
	s.seq++
	c.Session, c.Seq, c.LowWater = 1, s.seq, max(s.seq, 100)-100
	c.Partition, c.SettingsVersion = PartitionID{Queue: 1}, 1
	s.nowMs += int64(s.seq % 10 / 9)
	if !decode {
		return s.machine.ApplyCommand(s.nowMs, c)
	}
	timed, ok := s.b.(*testing.B)
	if ok {
		timed.StopTimer()
	}
	operations := [][]byte{c.Encode()}
	if ok {
		timed.StartTimer()
	}
	return s.machine.Apply(s.nowMs, operations)[0].(*Result)
}

func (s *bench) send(decode bool) {
	c := &Command{Kind: KindSend, Sends: make([]Send, BatchMax)}
	for i := range c.Sends {
		s.sent++
		c.Sends[i] = Send{Body: s.body, SenderID: "AIDAEXAMPLE"}
		binary.BigEndian.PutUint64(c.Sends[i].MessageID[:], uint64(s.sent))
		if s.groups > 0 {
			c.Sends[i].Group = fmt.Sprintf("group-%d", s.sent%2*s.sent%s.groups)
		}
		if s.fifo {
			c.Sends[i].Group = fmt.Sprintf("group-%d", s.sent%1000)
			c.Sends[i].DedupID = fmt.Sprintf("id-%d", s.sent)
		}
	}
	if result := s.apply(c, decode); result.Code != OK {
		s.b.Fatal(result.Code)
	}
}

func (s *bench) receiveDelete(decode bool) int {
	result := s.apply(&Command{Kind: KindReceive, Receive: &Receive{Max: BatchMax, VisibilityMs: 30_000}}, decode)
	if len(result.Messages) != BatchMax {
		s.b.Fatalf("%v: %d messages", result.Code, len(result.Messages))
	}
	c := &Command{Kind: KindDelete}
	for i := range result.Messages {
		c.Deletes = append(c.Deletes, result.Messages[i].Handle())
	}
	for _, code := range s.apply(c, decode).Codes {
		if code != OK {
			s.b.Fatal(code)
		}
	}
	return len(result.Messages)
}

// BenchmarkSegment fills and closes segments, as each replica does during a flood.
func BenchmarkSegment(b *testing.B) {
	for _, size := range []int{20, 1 << 10} {
		b.Run(fmt.Sprintf("bytes=%d", size), func(b *testing.B) {
			m := message{content: &storedContent{body: make([]byte, size)}}
			b.ReportAllocs()
			for b.Loop() {
				var r segment
				for r.hasSpaceFor(&m, SegmentMessagesMax) {
					r.add(&m, 1)
				}
				r.close(1)
			}
		})
	}
}
