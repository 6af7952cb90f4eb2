package backend

import (
	"context"
	"fmt"
	"math"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// RPC methods of a backend host that show what a slot has. They change nothing. Only the slot's leader answers, up to
// date with everything acknowledged before.
const (
	MethodList   rpc.Method = 63
	MethodPeek   rpc.Method = 64
	MethodUsage  rpc.Method = 65
	MethodGroups rpc.Method = 66
)

// The same methods with their request and response types.
var (
	ListRPC   = Method[ListRequest, ListResponse]{MethodList, attemptTimeout}
	PeekRPC   = Method[PeekRequest, PeekResponse]{MethodPeek, attemptTimeout}
	UsageRPC  = Method[UsageRequest, UsageResponse]{MethodUsage, attemptTimeout}
	GroupsRPC = Method[GroupsRequest, GroupsResponse]{MethodGroups, attemptTimeout}
)

// ListRequest asks for statistics of a slot's partitions.
type ListRequest struct {
	Slot  uint16
	Query queue.Query
}

// Fields writes or reads the request.
func (q *ListRequest) Fields(f *msgpack.Fields) {
	f.Begin(8)
	slotField(f, &q.Slot)
	f.String(&q.Query.Account, queue.NameBytesMax)
	f.String(&q.Query.Prefix, queue.NameBytesMax)
	msgpack.Number(f, &q.Query.By, math.MaxUint8)
	partitionFields(f, &q.Query.After)
	msgpack.Number(f, &q.Query.Max, queue.PageMax)
	msgpack.List(f, &q.Query.Queues, queue.PageMax, (*msgpack.Fields).Uint64)
	if f.Reads() && f.Err() == nil {
		f.Fail(q.Query.Check())
	}
}

// ListResponse is the answer to a queue.Query.
type ListResponse struct {
	Found []queue.PartitionStats
	// More says that there are more partitions than the query wants.
	More bool
	// Sum is over all selected partitions, also those that are not in Found. It is incomplete in a list by ids.
	Sum queue.Sum
}

// Fields writes or reads the response.
func (l *ListResponse) Fields(f *msgpack.Fields) {
	f.Bool(&l.More)
	f.Coded(&l.Sum)
	msgpack.List(f, &l.Found, queue.PageMax, func(f *msgpack.Fields, s *queue.PartitionStats) { f.Coded(s) })
}

// List returns statistics of a slot's partitions. To get all of them, list them by their ids, and go on after the last
// one.
func (c *Client) List(ctx context.Context, slot uint16, query *queue.Query) (*ListResponse, error) {
	return callMethod(ctx, c, ListRPC, slot, queue.PartitionID{}, &ListRequest{slot, *query})
}

// PeekRequest asks for messages of a partition with sequence numbers above After, at most Most.
type PeekRequest struct {
	Slot      uint16
	Partition queue.PartitionID
	After     uint64
	Most      int
}

// Fields writes or reads the request.
func (q *PeekRequest) Fields(f *msgpack.Fields) {
	f.Begin(5)
	slotField(f, &q.Slot)
	partitionFields(f, &q.Partition)
	f.Uint64(&q.After)
	msgpack.Number(f, &q.Most, queue.PeekMax)
}

// PeekResponse has the messages that were found. Those that are read share memory with the body.
type PeekResponse struct{ Found []queue.Peeked }

// Fields writes or reads the response.
func (a *PeekResponse) Fields(f *msgpack.Fields) {
	msgpack.Rest(f, &a.Found, func(f *msgpack.Fields, p *queue.Peeked) { f.Coded(p) })
}

// Peek returns messages of a partition without receiving them: at most most, and at most 1 MiB, of those with sequence
// numbers above after, the oldest first. It changes nothing, and the handles of these messages delete nothing.
func (c *Client) Peek(ctx context.Context, slot uint16, id queue.PartitionID, after uint64,
	most int) ([]queue.Peeked, error) {
	answer, err := callMethod(ctx, c, PeekRPC, slot, id, &PeekRequest{slot, id, after, most})
	return answer.Found, err
}

// GroupsRequest asks for message groups of a partition, at most Most.
type GroupsRequest struct {
	Slot      uint16
	Partition queue.PartitionID
	Most      int
}

// Fields writes or reads the request.
func (q *GroupsRequest) Fields(f *msgpack.Fields) {
	f.Begin(4)
	slotField(f, &q.Slot)
	partitionFields(f, &q.Partition)
	msgpack.Number(f, &q.Most, queue.GroupsMax)
}

// GroupsResponse has message groups, and the time that consumers have spent on all messages.
type GroupsResponse struct {
	SpentMs int64
	Found   []queue.GroupStats
}

// Fields writes or reads the response.
func (a *GroupsResponse) Fields(f *msgpack.Fields) {
	f.Int64(&a.SpentMs)
	msgpack.Rest(f, &a.Found, func(f *msgpack.Fields, g *queue.GroupStats) { f.Record(g) })
}

// Groups returns the message groups of a partition that wait or are busy, at most most, and the time that consumers
// have spent on all of its messages; see queue.State.Groups.
func (c *Client) Groups(ctx context.Context, slot uint16, id queue.PartitionID,
	most int) (found []queue.GroupStats, spentMs int64, err error) {
	answer, err := callMethod(ctx, c, GroupsRPC, slot, id, &GroupsRequest{slot, id, most})
	return answer.Found, answer.SpentMs, err
}

// UsageRequest asks for the records of an hour since 1970 without the first chunks, or else of the next hour that has
// some. If no hour has, the answer has those of the current hour so far, if Now is true.
type UsageRequest struct {
	Slot uint16
	Hour int64
	Skip int // chunks
	Now  bool
}

// Fields writes or reads the request.
func (q *UsageRequest) Fields(f *msgpack.Fields) {
	f.Begin(4)
	slotField(f, &q.Slot)
	f.Int64(&q.Hour)
	msgpack.Number(f, &q.Skip, math.MaxUint32)
	f.Bool(&q.Now)
}

// UsageResponse has records of an hour, as queue.DecodeUsage reads them. Found says that the hour is over.
type UsageResponse struct {
	Found   bool
	Hour    int64
	Records []byte
}

// Fields writes or reads the response.
func (a *UsageResponse) Fields(f *msgpack.Fields) {
	f.Bool(&a.Found)
	f.Int64(&a.Hour)
	f.Bytes(&a.Records, math.MaxInt)
}

// Usage calls add with the records of a slot for every hour from one to before another that is over. Hours are since
// 1970. Their records never change, so they can be asked for again. With now it adds those of the current hour so far.
func (c *Client) Usage(ctx context.Context, slot uint16, from, to int64, now bool,
	add func(hour int64, records []queue.UsageRecord)) error {
	for hour, skip := from, 0; ; skip++ {
		answer, err := callMethod(ctx, c, UsageRPC, slot, queue.PartitionID{}, &UsageRequest{slot, hour, skip, now})
		if err != nil {
			return err
		}
		if answer.Hour >= to || !answer.Found && !now {
			return nil
		}
		records, err := queue.DecodeUsage(answer.Records)
		if err != nil {
			return fmt.Errorf("usage of slot %d: %w", slot, err)
		}
		add(answer.Hour, records)
		if !answer.Found {
			return nil
		}
		if answer.Hour != hour {
			hour, skip = answer.Hour, 0
		}
	}
}
