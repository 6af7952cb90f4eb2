package cluster

import (
	"fmt"

	"chasqui/node/virtual/abi"
	"chasqui/sim/disk"
	"chasqui/sim/world"
)

// Standalone is a machine outside of the cluster, on which a workload runs servers of its own. It has no supervisor,
// the scenario's faults do not touch it, and no checker reads its log.
type Standalone struct {
	Host *world.Host
	Disk *disk.Disk
	// OnDiskCall, if not nil, is called from within the program after each of its disk operations has begun.
	OnDiskCall func(call DiskCall)
	// Output is what the latest program has written, and End is nil as long as that program runs.
	Output []byte
	End    *world.End

	cluster *Cluster
}

// DiskCall is an operation on a disk. Name is empty for an open file, and only a rename has a NewName.
type DiskCall struct {
	Op            abi.DiskOp
	Name, NewName string
}

// NewStandalone adds a machine with an empty disk.
func (c *Cluster) NewStandalone(name, ip string) *Standalone {
	s := &Standalone{cluster: c, Disk: disk.New(c.World.Stream("disk/"+name), disk.DefaultConfig())}
	s.Host = c.World.AddHost(world.HostSpec{Name: name, IP: ip, Disk: observedDisk{s}, Output: s.output, Ended: s.ended})
	return s
}

// Start starts a program with the next event of the world. The previous program must have ended.
func (s *Standalone) Start(args ...string) {
	c := s.cluster
	s.Output, s.End = nil, nil
	line := append([]string{"chasqui"}, args...)
	env := append(environment(), "CHASQUI_TOPIC_SIGNATURES=off") // RSA is slow in WebAssembly
	c.World.After(0, func() {
		c.Tell(nil, "log", fmt.Sprintf("%s starts chasqui %s", s.Host.Name(), args[0]))
		c.launch(s.Host, c.Versions.program, line, env)
	})
}

func (s *Standalone) output(_ *world.Host, _ int32, p []byte) {
	s.Output = s.cluster.keepOutput(s.Host.Name(), s.Output, p)
}

func (s *Standalone) ended(_ *world.Host, end world.End) {
	s.End = &end
	random := s.cluster.World.Stream(fmt.Sprint("crash/", s.Host.Name(), "/", s.Host.Incarnation()))
	switch {
	case end.Crash != world.CrashPower:
		s.Disk.Crash(random, disk.EverythingKept)
	case random.IntN(2) == 0:
		s.Disk.Crash(random, disk.EverythingUnsyncedLost)
	default:
		s.Disk.Crash(random, disk.PowerCut)
	}
}

// observedDisk passes the operations of a Standalone's program to its disk and to its OnDiskCall.
type observedDisk struct{ machine *Standalone }

// Do implements world.Disk.
func (d observedDisk) Do(op abi.DiskOp, handle uint32, offset int64, name string,
	data []byte) (int64, world.PendingDisk) {
	result, pending := d.machine.Disk.Do(op, handle, offset, name, data)
	if observe := d.machine.OnDiskCall; observe != nil {
		call := DiskCall{Op: op, Name: name}
		if op == abi.DiskRename {
			call.NewName = string(data)
		}
		observe(call)
	}
	return result, pending
}
