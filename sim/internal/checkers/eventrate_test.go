package checkers

import (
	"encoding/binary"
	"hash/crc32"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/node/virtual/abi"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/world"
)

// readsOf is a disk whose reads all have one result.
type readsOf int64

func (result readsOf) Do(abi.DiskOp, uint32, int64, string, []byte) (int64, world.PendingDisk) {
	return int64(result), nil
}

func TestAStartingHostMayReadItsLogs(t *testing.T) {
	for name, test := range map[string]struct {
		age    time.Duration
		result readsOf
		storm  bool
	}{
		"replay":        {2500 * time.Millisecond, 1, false},
		"failing reads": {2500 * time.Millisecond, -readsOf(abi.InputOutput), true},
		"later":         {12500 * time.Millisecond, 1, true},
	} {
		const boot = 20 * time.Second
		r := &EventRate{Base: testBase()}
		r.Watch()
		host := r.World.AddHost(world.HostSpec{Name: "reader", IP: "10.9.9.9", Disk: test.result})
		r.World.At(boot, func() { host.BootNative() })
		r.World.At(boot+test.age, func() {
			for range eventsMax + 200 {
				host.Disk(abi.DiskRead, 1, 0, "", nil)
			}
		})
		require.NoError(t, r.World.Run(2*boot, nil))
		require.Equal(t, test.storm, len(r.Result.Violations) == 1, name)
	}
}

func TestProgressIsNoStormButRepetitionIs(t *testing.T) {
	logs := func(line string) func(*world.Host, uint64) {
		return func(host *world.Host, _ uint64) { host.Output(2, []byte(line)) }
	}
	stores := func(host *world.Host, number uint64) {
		entry := make([]byte, 44) // of the table of a segment file
		binary.LittleEndian.PutUint64(entry[16:], number)
		entry = binary.LittleEndian.AppendUint32(entry, crc32.Checksum(entry, crc32.MakeTable(crc32.Castagnoli)))
		host.Disk(abi.DiskWrite, 1, 0, "", entry)
	}
	for name, test := range map[string]struct {
		event func(host *world.Host, i uint64)
		storm bool
	}{
		"applied entries":  {logs("level=INFO msg=applied group=slot-0\n"), false},
		"other lines":      {logs("level=INFO msg=retries group=slot-0\n"), true},
		"new segments":     {stores, false},
		"the same segment": {func(host *world.Host, _ uint64) { stores(host, 1) }, true},
	} {
		r := &EventRate{Base: harness.New(kernel.New(scenario.Steady(), nil), cluster.Config{})}
		r.Attach()
		r.Cluster.Build()
		r.Watch()
		host := r.Cluster.Member("backend-1").Host
		host.BootNative()
		r.World.At(time.Second/2, func() {
			for i := range uint64(eventsMax + 200) {
				test.event(host, i)
			}
		})
		require.NoError(t, r.World.Run(2*time.Second, nil))
		require.Equal(t, test.storm, len(r.Result.Violations) == 1, name)
	}
}

func TestStormsAreSeen(t *testing.T) {
	for name, test := range map[string]struct{ events, done int }{"rest": {eventsMax / 2, 0},
		"storm": {eventsMax + 200, 0}, "work": {eventsMax + 200, 10}} {
		r := &EventRate{Base: testBase()}
		r.Watch()
		r.World.At(3500*time.Millisecond, func() {
			for range test.events {
				r.World.Note("something")
			}
			for range test.done {
				r.Recorder.End(r.Recorder.Begin(linearizability.Operation{}), func(op *linearizability.Operation) {
					op.Outcome = linearizability.OK
				})
			}
		})
		require.NoError(t, r.World.Run(6*time.Second, nil))
		require.Equal(t, name == "storm", len(r.Result.Violations) == 1, name)
		require.Greater(t, r.Checked[outcome.RuleStorm], 4)
	}
}
