package activity

import (
	"context"
	"encoding/hex"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
)

func change(id uint64, sent int) queue.Change {
	return queue.Change{Partition: queue.PartitionID{Queue: id}, Sent: uint64(sent), Visible: -sent, Messages: sent}
}

func read(t *testing.T, p *Recorder, afterMs int64, step time.Duration) (rounds []Round) {
	t.Helper()
	require.NoError(t, p.Read(t.Context(), afterMs, step, func(r *Round) { rounds = append(rounds, *r) }))
	return rounds
}

func open(t *testing.T, host node.Host) *Recorder {
	t.Helper()
	p, err := OpenRecorder(host, "past")
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

func TestADayIsRememberedAfterARestart(t *testing.T) {
	host := nodetest.RealHost(t)
	p := open(t, host)
	began := int64(1_800_000_000_000)
	add := func(n int) {
		p.Add(&Round{AtMs: began + int64(n)*Interval.Milliseconds(), Over: Interval,
			Slots: []Slot{{Number: 3, Changes: []queue.Change{change(7, n), change(8, 1)}}, {Number: 4}}})
	}
	const day = int(25 * time.Hour / Interval)
	for n := range day {
		if n%2000 == 0 {
			p.Close() // the host starts again
			p = open(t, host)
		}
		add(n)
	}
	now := began + int64(day-1)*Interval.Milliseconds()
	short := read(t, p, now-Keep.Milliseconds(), Interval)
	require.Len(t, short, int(Keep/Interval))
	require.Equal(t, Round{AtMs: now, Over: Interval, Slots: []Slot{{Number: 3, Changes: []queue.Change{change(7, day-1),
		change(8, 1)}}, {Number: 4}}}, short[len(short)-1])
	long := read(t, p, now-LongKeep.Milliseconds(), LongInterval)
	require.GreaterOrEqual(t, len(long), int(LongKeep/LongInterval)-2*day/2000)
	require.EqualValues(t, 12, long[5].Slots[0].Changes[1].Sent)
	require.Equal(t, LongInterval, long[5].Over)
	sum := uint64(0)
	for _, r := range long {
		sum += r.Slots[0].Changes[1].Sent
	}
	require.InDelta(t, LongKeep/Interval, sum, 12*float64(day)/2000+12, "a restart loses one long round at most")
	for _, log := range []*Log{p.short, p.long} {
		names, err := host.Disk.List(log.dir)
		require.NoError(t, err)
		require.LessOrEqual(t, len(names), filesMin+2+day/2000)
	}
}

func TestTheHistoryIsBoundedWhateverIsBusy(t *testing.T) {
	host := nodetest.RealHost(t)
	p := open(t, host)
	var all []queue.Change
	for i := range ChangesMax + 1 {
		all = append(all, change(1<<60+uint64(i), 1<<40))
	}
	for n := range 300 {
		p.short.Add(&Round{AtMs: int64(n+1) * Interval.Milliseconds(), Slots: []Slot{{Changes: all}}})
	}
	size := int64(0)
	for _, f := range p.short.files {
		size += f.bytes
	}
	require.LessOrEqual(t, size, int64(bytesMax))
	require.Greater(t, size, int64(bytesMax)*3/4)
	require.NotEmpty(t, read(t, p, 0, Interval))

	sum := Round{}
	sum.merge(&Round{Slots: []Slot{{Changes: []queue.Change{change(7, 1)}}}})
	sum.merge(&Round{Slots: []Slot{{Changes: all}}})
	require.LessOrEqual(t, len(sum.Slots[0].Changes), ChangesMax+1)
}

// Hosts open the files of earlier versions.
func TestTheFormatStays(t *testing.T) {
	r := &Round{AtMs: 1_800_000_000_000, Over: Interval,
		Slots: []Slot{{Number: 3, Changes: []queue.Change{change(300, 5)}}}}
	require.Equal(t, "cf000001a3185c50000a910391cd012c0005000000fb05", hex.EncodeToString(msgpack.Encode(r)))
}

func TestADamagedRoundEndsOnlyItsFile(t *testing.T) {
	host := nodetest.RealHost(t)
	p := open(t, host)
	for n := range 4 {
		if n == 2 {
			p.short.close()
		}
		p.Add(&Round{AtMs: int64(n+1) * Interval.Milliseconds(), Slots: []Slot{{Changes: []queue.Change{change(7, n)}}}})
	}
	first := p.short.files[0]
	f, err := host.Disk.Open(p.short.name(&first))
	require.NoError(t, err)
	_, err = f.WriteAt([]byte{0xff}, first.bytes-1)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	var at []int64
	for _, r := range read(t, p, 0, Interval) {
		at = append(at, r.AtMs)
	}
	require.Equal(t, []int64{10_000, 30_000, 40_000}, at)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, p.Read(ctx, 0, Interval, func(*Round) {}), context.Canceled)
}
