package backend

import (
	"context"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// MethodShortage tells a backend host that a host with replicas of its slots is short of memory or disk.
const MethodShortage rpc.Method = 88

// ShortageRPC describes MethodShortage. It needs feature.Shortages.
var ShortageRPC = Method[Shortage, EmptyResponse]{Number: MethodShortage}

// ShortageQueuesMax bounds each list of queues in a Shortage.
const ShortageQueuesMax = 4096

// Shortage replaces the previous Shortage of its host.
type Shortage struct {
	Host string
	// Limit is the host's limit of memory in bytes, or 0 if it is not short of memory.
	Limit int64
	// Used is how many bytes the host uses.
	Used int64
	// Full has the largest queues that must not grow.
	Full []FullQueue
	// Disk is nil while the host's disk does not concern its peers. It needs feature.DiskShares.
	Disk *DiskShortage
}

// DiskShortage says how many bytes of messages a disk has room for, and which queues are near their shares.
type DiskShortage struct {
	Room int64
	Near []DiskShare
}

// DiskShare says how many bytes a queue holds on a disk, and how many it may hold.
type DiskShare struct {
	Queue      uint64
	Held, Most int64
}

// FullQueue is a queue that holds more than its share of a host's memory.
type FullQueue struct {
	Queue uint64
	Held  int64
}

// Tell sends the shortage to a host.
func (s *Shortage) Tell(ctx context.Context, client *rpc.Client, address string) error {
	_, err := callMethodAt(ctx, client, address, ShortageRPC, s)
	return err
}

// Fields implements msgpack.Record.
func (s *Shortage) Fields(f *msgpack.Fields) {
	later := f.Begin(4, s.Disk != nil)
	f.String(&s.Host, queue.NameBytesMax)
	f.Int64(&s.Limit)
	f.Int64(&s.Used)
	msgpack.List(f, &s.Full, ShortageQueuesMax, func(f *msgpack.Fields, q *FullQueue) {
		f.Begin(2)
		f.Uint64(&q.Queue)
		f.Int64(&q.Held)
	})
	if later > 0 {
		msgpack.Pointer(f, &s.Disk)
	}
}

// Fields implements msgpack.Record.
func (d *DiskShortage) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Int64(&d.Room)
	msgpack.List(f, &d.Near, ShortageQueuesMax, func(f *msgpack.Fields, q *DiskShare) {
		f.Begin(3)
		f.Uint64(&q.Queue)
		f.Int64(&q.Held)
		f.Int64(&q.Most)
	})
}
