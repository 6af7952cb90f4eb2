package queue

import (
	"bytes"
	"io"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// The interface is what package replication requires of a state machine, except for the result type of Snapshot.
// Package slot adapts that type, and also holds the lock.
var _ interface {
	Apply(now int64, operations [][]byte) []any
	Snapshot() (*Snapshot, error)
	Restore(r io.Reader) error
} = (*State)(nil)

var _ interface {
	WriteTo(w io.Writer) (int64, error)
	Release()
} = (*Snapshot)(nil)

// limitTest is a machine with one partition.
type limitTest struct {
	*testing.T
	machine *State
}

func newLimitTest(t *testing.T, fifo bool) *limitTest {
	l := &limitTest{T: t, machine: NewState()}
	require.Equal(t, OK, l.machine.ApplyCommand(1, configure(PartitionID{Queue: 1}, fifo)).Code)
	return l
}

func (l *limitTest) apply(nowMs int64, c Command) *Result {
	c.Partition, c.SettingsVersion = PartitionID{Queue: 1}, 1
	return l.machine.ApplyCommand(nowMs, &c)
}

// fill stores messages that are in flight until 60,001 ms, and visible ones. Each message has its own group.
func (l *limitTest) fill(inFlight, visible int) {
	l.Helper()
	p := l.machine.partitions[PartitionID{Queue: 1}]
	for i := range inFlight + visible {
		p.lastSeq++
		m := message{seq: p.lastSeq, sentMs: 1, visibleAtMs: 1, content: &storedContent{Group: strconv.Itoa(i)}}
		if i < inFlight {
			m.visibleAtMs, m.firstReceiveMs, m.lastReceiveMs, m.receives = 60_001, 1, 1, 1
		}
		p.add(&m)
	}
}

func (l *limitTest) receive(nowMs int64) *Result {
	return l.apply(nowMs, Command{Kind: KindReceive, Receive: &Receive{Max: BatchMax, VisibilityMs: 60_000}})
}

func TestInFlightLimitOfAStandardQueue(t *testing.T) {
	l := newLimitTest(t, false)
	l.fill(InFlightMax, 20)
	require.False(t, l.machine.Receivable(PartitionID{Queue: 1}, 2))
	require.Equal(t, OverLimit, l.receive(2).Code)
	// There is room for five messages, so a receive of ten gets five.
	var deletes []Handle
	for seq := range uint64(5) {
		deletes = append(deletes, Handle{Seq: seq + 1, Receive: 1})
	}
	require.Equal(t, OK, l.apply(2, Command{Kind: KindDelete, Deletes: deletes}).Code)
	require.True(t, l.machine.Receivable(PartitionID{Queue: 1}, 2))
	require.Len(t, l.receive(2).Messages, 5)
	require.Equal(t, OverLimit, l.receive(2).Code)
	// The timeouts end, as NextEvent and Receivable have foretold.
	next, ok := l.machine.NextEvent(PartitionID{Queue: 1}, 2)
	require.True(t, ok)
	require.Equal(t, int64(60_001), next)
	require.True(t, l.machine.Receivable(PartitionID{Queue: 1}, next))
	require.Len(t, l.receive(next).Messages, BatchMax)
}

func TestRetryDelaysHoldUpNoFreshMessages(t *testing.T) {
	l, id := newLimitTest(t, false), PartitionID{Queue: 1}
	l.fill(InFlightMax, 20)
	require.True(t, l.machine.AtInFlightLimit(id, 2))
	l.machine.partitions[id].settings.Flow = Flow{RetryMs: 60_000, RetryMaxMs: 60_000}
	require.False(t, l.machine.AtInFlightLimit(id, 2))
	require.True(t, l.machine.Receivable(id, 2))
	require.Len(t, l.receive(2).Messages, BatchMax)
	l.machine.SetLevel(10) // a replay
	require.Equal(t, OverLimit, l.receive(2).Code)
}

func TestInFlightLimitOfAFIFOQueue(t *testing.T) {
	l := newLimitTest(t, true)
	l.fill(InFlightMax, 20)
	require.False(t, l.machine.Receivable(PartitionID{Queue: 1}, 2))
	require.Equal(t, &Result{}, l.receive(2), "no error, just no more messages")
}

func TestSessionLimit(t *testing.T) {
	l := newLimitTest(t, false)
	purge := func(nowMs int64, session uint64) Code {
		return l.apply(nowMs, Command{Session: session, Seq: 1, Kind: KindPurge}).Code
	}
	for session := range uint64(SessionsMax) {
		require.Equal(t, OK, purge(1+int64(session), session+1))
	}
	require.Equal(t, Overloaded, purge(1+SessionsMax, SessionsMax+1))
	require.Equal(t, OK, purge(1+SessionsMax, 5), "a known session goes on")
	// Session 1 was last used at 1 ms. When it ends, and not before, there is room for one more.
	require.Equal(t, Overloaded, purge(SessionIdleMs, SessionsMax+1))
	require.Equal(t, OK, purge(1+SessionIdleMs, SessionsMax+1))
	require.Equal(t, Overloaded, purge(1+SessionIdleMs, SessionsMax+2))
	require.Equal(t, SessionsMax, l.machine.Totals().Sessions)
}

func TestKeptResultsLimit(t *testing.T) {
	l := newLimitTest(t, false)
	expire := func(seq, lowWater uint64) Code {
		return l.apply(1, Command{Session: 1, Seq: seq, LowWater: lowWater, Kind: KindExpire}).Code
	}
	for seq := range uint64(CachedResultsMax) {
		require.Equal(t, OK, expire(seq, 0))
	}
	require.Equal(t, Overloaded, expire(CachedResultsMax, 0))
	require.Equal(t, OK, expire(7, 0), "a repeat needs no room")
	require.Equal(t, OK, expire(CachedResultsMax, 1))
	require.Equal(t, Overloaded, expire(CachedResultsMax+1, 1))
	require.Equal(t, CachedResultsMax, l.machine.Totals().CachedResults)
}

func TestPartitionLimit(t *testing.T) {
	m := NewState()
	for id := range uint64(PartitionsMax) {
		require.Equal(t, OK, m.ApplyCommand(1, configure(PartitionID{Queue: id}, false)).Code)
	}
	require.Equal(t, Overloaded, m.ApplyCommand(1, configure(PartitionID{Queue: PartitionsMax}, false)).Code)
	require.Equal(t, OK, m.ApplyCommand(1, &Command{Kind: KindDrop}).Code)
	require.Equal(t, OK, m.ApplyCommand(1, configure(PartitionID{Queue: PartitionsMax}, false)).Code)
	totals := m.Totals()
	require.Equal(t, []int{PartitionsMax, 1, 0}, []int{totals.Partitions, totals.Tombstones, totals.Messages})
	// The tombstone's memory is released a day later, by whatever command comes.
	m.ApplyCommand(1+TombstoneMs, &Command{Kind: KindExpire, Partition: PartitionID{Queue: 9}})
	require.Equal(t, 0, m.Totals().Tombstones)
}

// TestStoredMessagesOwnTheirBytes scribbles over an operation after it was applied.
func TestStoredMessagesOwnTheirBytes(t *testing.T) {
	l := newLimitTest(t, false)
	send := Command{
		Kind: KindSend, Partition: PartitionID{Queue: 1}, SettingsVersion: 1,
		Sends: []Send{{Body: []byte("body"), Attributes: []byte("attributes"), SystemAttributes: []byte("system"),
			SenderID: "sender"}},
	}
	operation := send.Encode()
	l.machine.Apply(1, [][]byte{operation})
	copy(operation, bytes.Repeat([]byte{0xff}, len(operation)))
	m := l.receive(1).Messages[0]
	require.Equal(t, "body attributes system sender", string(m.Body)+" "+string(m.Attributes)+" "+
		string(m.SystemAttributes)+" "+m.SenderID)
}

func TestNextExpiry(t *testing.T) {
	l := newLimitTest(t, true)
	id := PartitionID{Queue: 1}
	_, ok := l.machine.NextExpiry(id)
	require.False(t, ok)
	require.Equal(t, OK,
		l.apply(1000, Command{Kind: KindSend, Sends: []Send{{Body: []byte("12345678"), Group: "g", DedupID: "d"}}}).Code)
	l.requireExpiry(1000 + DedupMs)
	require.Equal(t, OK, l.apply(1000+DedupMs, Command{Kind: KindExpire}).Code)
	l.requireExpiry(1000 + RetentionMsMax)
	require.Equal(t, int64(8), l.machine.Totals().Bytes)
	require.Equal(t, OK, l.apply(1000+RetentionMsMax, Command{Kind: KindExpire}).Code)
	totals := l.machine.Totals()
	require.Equal(t, []int{1, 0}, []int{totals.Partitions, totals.Messages})
	require.Zero(t, totals.Bytes)
	require.Equal(t, []PartitionID{id}, l.machine.Partitions())
}

func (l *limitTest) requireExpiry(wantMs int64) {
	l.Helper()
	at, ok := l.machine.NextExpiry(PartitionID{Queue: 1})
	require.True(l, ok)
	require.Equal(l, wantMs, at)
}
