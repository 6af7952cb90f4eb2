package backend

import (
	"context"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// MethodShortage tells a backend host that a host with replicas of its slots is short of memory.
const MethodShortage rpc.Method = 88

// ShortageRPC describes MethodShortage. It needs feature.Shortages.
var ShortageRPC = Method[Shortage, EmptyResponse]{Number: MethodShortage}

// ShortageQueuesMax bounds Shortage.Full.
const ShortageQueuesMax = 4096

// Shortage replaces the previous Shortage of its host.
type Shortage struct {
	Host string
	// Limit is the host's limit of memory in bytes, or 0 if its shortage has ended.
	Limit int64
	// Used is how many bytes the host uses.
	Used int64
	// Full has the largest queues that must not grow.
	Full []FullQueue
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
	f.Begin(4)
	f.String(&s.Host, queue.NameBytesMax)
	f.Int64(&s.Limit)
	f.Int64(&s.Used)
	msgpack.List(f, &s.Full, ShortageQueuesMax, func(f *msgpack.Fields, q *FullQueue) {
		f.Begin(2)
		f.Uint64(&q.Queue)
		f.Int64(&q.Held)
	})
}
