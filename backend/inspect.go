package backend

import (
	"context"
	"fmt"
	"math"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// The RPC methods with which operators inspect a slot. They change nothing. Only the slot's leader responds, and its
// response reflects every command that was acknowledged before the call.
const (
	MethodList   rpc.Method = 63
	MethodUsage  rpc.Method = 65
	MethodGroups rpc.Method = 66
	MethodScan   rpc.Method = 90
)

// The same methods with their request and response types.
var (
	ListRPC   = Method[ListRequest, ListResponse]{MethodList, attemptTimeout}
	ScanRPC   = Method[ScanRequest, queue.ScanPage]{MethodScan, scanTimeout}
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
	f.Number(&q.Query.By, math.MaxUint8)
	partitionFields(f, &q.Query.After)
	f.Number(&q.Query.Max, queue.PageMax)
	f.List(&q.Query.Queues, queue.PageMax, (*msgpack.Fields).Uint64)
	if f.Reads() && f.Err() == nil {
		f.Fail(q.Query.Check())
	}
}

// ListResponse is the result of a queue.Query.
type ListResponse struct {
	Found []queue.PartitionStats
	// More is true if further partitions match the query, beyond its Max.
	More bool
	// Sum is the sum over all matching partitions, including those that are not in Found. The exception is a query that
	// pages through the partitions by ID: its Sum is incomplete.
	Sum queue.Sum
}

// Fields writes or reads the response.
func (l *ListResponse) Fields(f *msgpack.Fields) {
	f.Bool(&l.More)
	f.Record(&l.Sum)
	f.Records(&l.Found, queue.PageMax)
}

// List returns statistics of a slot's partitions. To page through all of them, order the query by ID, and set its field
// After to the last partition of the previous page.
func (c *Client) List(ctx context.Context, slot uint16, query *queue.Query) (*ListResponse, error) {
	return callMethod(ctx, c.reader, ListRPC, slot, &ListRequest{slot, *query})
}

// scanTimeout bounds one attempt to read a page of a scan, which may need some hundred segments from a cold disk.
const scanTimeout = 8 * time.Second

// ScanRequest asks for one page of the messages of a partition.
type ScanRequest struct {
	Slot      uint16
	Partition queue.PartitionID
	Query     queue.ScanQuery
}

// Fields writes or reads the request.
func (q *ScanRequest) Fields(f *msgpack.Fields) {
	f.Begin(4)
	slotField(f, &q.Slot)
	partitionFields(f, &q.Partition)
	f.Record(&q.Query)
	if f.Reads() && f.Err() == nil {
		f.Fail(q.Query.Check())
	}
}

// Scan returns one page of the messages of a partition, without receiving them.
func (r reader) Scan(ctx context.Context, slot uint16, id queue.PartitionID,
	query *queue.ScanQuery) (*queue.ScanPage, error) {
	return callMethod(ctx, r, ScanRPC, slot, &ScanRequest{slot, id, *query})
}

// GroupsRequest asks for the statistics of up to MaxCount message groups of a partition.
type GroupsRequest struct {
	Slot      uint16
	Partition queue.PartitionID
	MaxCount  int
}

// Fields writes or reads the request.
func (q *GroupsRequest) Fields(f *msgpack.Fields) {
	f.Begin(4)
	slotField(f, &q.Slot)
	partitionFields(f, &q.Partition)
	f.Number(&q.MaxCount, queue.GroupsMax)
}

// GroupsResponse has message groups, and the time that consumers have spent on all messages.
type GroupsResponse struct {
	SpentMs int64
	Found   []queue.GroupStats
}

// Fields writes or reads the response.
func (a *GroupsResponse) Fields(f *msgpack.Fields) {
	f.Int64(&a.SpentMs)
	f.Rest(&a.Found, func(f *msgpack.Fields, g *queue.GroupStats) { f.Record(g) })
}

// Groups returns up to maxCount message groups of a partition that have waiting or in-flight messages. spentMs is the
// time that consumers have spent on all messages of the partition. See queue.State.Groups.
func (r reader) Groups(ctx context.Context, slot uint16, id queue.PartitionID,
	maxCount int) (found []queue.GroupStats, spentMs int64, err error) {
	response, err := callMethod(ctx, r, GroupsRPC, slot, &GroupsRequest{slot, id, maxCount})
	return response.Found, response.SpentMs, err
}

// UsageRequest asks for one chunk of a slot's usage records, which say how much each queue was used. A slot keeps these
// records by hour since 1970, and divides each completed hour into chunks.
//
// The request asks for the chunk of Hour that follows the first Skip chunks. If there is none, the response has the
// first chunk of the next hour with records. If there is no such hour and WithCurrentHour is true, the response has the
// records of the current, incomplete hour.
type UsageRequest struct {
	Slot            uint16
	Hour            int64
	Skip            int
	WithCurrentHour bool
}

// Fields writes or reads the request.
func (q *UsageRequest) Fields(f *msgpack.Fields) {
	f.Begin(4)
	slotField(f, &q.Slot)
	f.Int64(&q.Hour)
	f.Number(&q.Skip, math.MaxUint32)
	f.Bool(&q.WithCurrentHour)
}

// UsageResponse has records of Hour, which queue.DecodeUsage decodes.
type UsageResponse struct {
	// HourIsComplete is false if no more chunks of completed hours are left.
	HourIsComplete bool
	Hour           int64
	Records        []byte
}

// Fields writes or reads the response.
func (a *UsageResponse) Fields(f *msgpack.Fields) {
	f.Bool(&a.HourIsComplete)
	f.Int64(&a.Hour)
	f.Bytes(&a.Records, math.MaxInt)
}

// Usage calls add with each chunk of a slot's usage records for the completed hours in the range [from, to). Hours
// count from 1970. The records of a completed hour never change, so the call can be retried. If withCurrentHour is
// true, Usage also passes the records of the current hour so far.
func (c *Client) Usage(ctx context.Context, slot uint16, from, to int64, withCurrentHour bool,
	add func(hour int64, records []queue.UsageRecord)) error {
	request := &UsageRequest{Slot: slot, Hour: from, WithCurrentHour: withCurrentHour}
	for {
		response, err := callMethod(ctx, c.reader, UsageRPC, slot, request)
		if err != nil {
			return err
		}
		if response.Hour >= to || (!response.HourIsComplete && !withCurrentHour) {
			return nil
		}
		records, err := queue.DecodeUsage(response.Records)
		if err != nil {
			return fmt.Errorf("usage of slot %d: %w", slot, err)
		}
		add(response.Hour, records)
		if !response.HourIsComplete { // these were the records of the current hour, which come last
			return nil
		}
		if response.Hour == request.Hour {
			request.Skip++
		} else { // this was the first chunk of a later hour
			request.Hour = response.Hour
			request.Skip = 1
		}
	}
}
