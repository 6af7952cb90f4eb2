package backend

import (
	"context"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// A slot's leader decides whether to accept a send, but every replica must store the message. So a host that runs short
// of memory or disk space sends a report to the other hosts of its slots. The report names the queues that use more
// than their fair share of that memory or space. The other hosts then reject sends to these queues in the slots that
// they lead (package backend/budget). This file defines the report.

// MethodShortage carries a Shortage from one backend host to another.
const MethodShortage rpc.Method = 88

// ShortageRPC describes MethodShortage.
var ShortageRPC = Method[Shortage, EmptyResponse]{Number: MethodShortage}

// ShortageQueuesMax bounds each list of queues in a Shortage.
const ShortageQueuesMax = 4096

// Shortage is one host's report. It replaces the previous report of that host.
type Shortage struct {
	Host string
	// Limit is the host's memory limit in bytes. Limit and Used are set only while the host is short of memory.
	Limit int64
	// Used is how many bytes of that limit the host uses.
	Used int64
	// Full has the largest of the queues that exceed their share of the memory, and so must not grow.
	Full []FullQueue
	// Disk is nil while the host has enough disk space and no partition is migrating to it.
	Disk *DiskShortage
	// EraseKeptUntilMs is 0 unless the host needs the space of the kept messages that were deleted up to this time. From
	// feature.ErasedBytes on, Kept replaces it.
	EraseKeptUntilMs int64
	Kept             KeptRequests
}

// shortageTags has the fields that follow the positional values of a report.
var shortageTags = msgpack.Tags[Shortage]{
	1: msgpack.Tag(func(s *Shortage) *KeptRequest { return &s.Kept.Recent }, keptRequestFields),
	2: msgpack.Tag(func(s *Shortage) *KeptRequest { return &s.Kept.Lasting }, keptRequestFields),
}

// KeptRequests says what a host needs from the deleted messages that its slots keep. Recent is for the space that it
// has now. Lasting leaves out a loss of disk space that may still be repaired (backend/budget/kept.go).
type KeptRequests struct{ Recent, Lasting KeptRequest }

// KeptRequest asks to erase kept messages up to a cut, and to reject replays. The zero value asks for nothing.
type KeptRequest struct {
	Erase        queue.KeptCut
	PauseReplays bool
}

// DiskShortage describes a disk that is filling up, or to which a partition is migrating.
type DiskShortage struct {
	// Headroom is how many bytes of messages the disk can hold.
	Headroom int64
	// Near lists the queues that are close to their share of that space, or above their share.
	Near []DiskShare
}

// DiskShare says how many bytes a queue has on a disk (Held), and how many it may have (Max).
type DiskShare struct {
	Queue     uint64
	Held, Max int64
}

// FullQueue is a queue that uses more than its share of a host's memory. Held is its use in bytes.
type FullQueue struct {
	Queue uint64
	Held  int64
}

// IsShortOfMemory reports whether the host is near its memory limit.
func (s *Shortage) IsShortOfMemory() bool { return s.Limit != 0 }

// Send sends the report to a host.
func (s *Shortage) Send(ctx context.Context, client *rpc.Client, address string) error {
	_, err := callMethodAt(ctx, client, address, ShortageRPC, s)
	return err
}

// Fields implements msgpack.Record.
func (s *Shortage) Fields(f *msgpack.Fields) {
	// optional is how many fields follow the four fixed ones.
	optional := f.Begin(4, s.Disk != nil, s.EraseKeptUntilMs != 0, f.HasTagged(shortageTags, s))
	f.String(&s.Host, queue.NameBytesMax)
	f.Int64(&s.Limit)
	f.Int64(&s.Used)
	f.List(&s.Full, ShortageQueuesMax, func(f *msgpack.Fields, q *FullQueue) {
		f.Begin(2)
		f.Uint64(&q.Queue)
		f.Int64(&q.Held)
	})
	if optional > 0 {
		f.Optional(&s.Disk)
	}
	if optional > 1 {
		f.Int64(&s.EraseKeptUntilMs)
	}
	if optional > 2 {
		f.Tagged(shortageTags, s)
	}
}

func keptRequestFields(f *msgpack.Fields, r *KeptRequest) {
	f.Begin(2)
	f.Record(&r.Erase)
	f.Bool(&r.PauseReplays)
}

// Fields implements msgpack.Record.
func (d *DiskShortage) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Int64(&d.Headroom)
	f.List(&d.Near, ShortageQueuesMax, func(f *msgpack.Fields, q *DiskShare) {
		f.Begin(3)
		f.Uint64(&q.Queue)
		f.Int64(&q.Held)
		f.Int64(&q.Max)
	})
}
