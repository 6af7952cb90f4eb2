package backend

import (
	"context"
	"errors"
	"fmt"

	"chasqui/backend/queue"
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// Hosts of level 12 know no scan. They list messages with MethodPeek, whose cursor is the sequence number of the last
// message. This file translates between the two during a rolling upgrade. Delete it when level 12 is no longer
// supported.

// MethodPeek is the RPC method that lists messages at level 12.
const MethodPeek rpc.Method = 64

// PeekRPC is the same method with its request and response types.
var PeekRPC = Method[PeekRequest, PeekResponse]{MethodPeek, attemptTimeout}

// The cursor of a peek passes through these ranges in ascending order. Below the first are the enqueued messages.
const (
	peekDeferred = 1 << 51
	peekInLog    = 1 << 52
	// peekDelayedOnDisk and peekVisibleOnDisk are in the artificial numbers that hosts of level 12 give to messages in
	// segments. They list the visible ones only if the cursor has the bit.
	peekDelayedOnDisk = peekInLog | peekDeferred
	peekVisibleOnDisk = 1 << 62
	// peekNoDeferred can be added to a cursor, and peekLatest asks only for the newest message.
	peekNoDeferred = 1 << 63
	peekLatest     = 1<<64 - 1
)

// PeekRequest asks for up to MaxCount messages of a partition whose sequence numbers are above After.
type PeekRequest struct {
	Slot      uint16
	Partition queue.PartitionID
	After     uint64
	MaxCount  int
}

// Fields writes or reads the request.
func (q *PeekRequest) Fields(f *msgpack.Fields) {
	f.Begin(5)
	slotField(f, &q.Slot)
	partitionFields(f, &q.Partition)
	f.Uint64(&q.After)
	msgpack.Number(f, &q.MaxCount, queue.ScanMax)
}

// PeekResponse has the messages that were found. After decoding, they share memory with the response's bytes.
type PeekResponse struct{ Found []queue.Peeked }

// Fields writes or reads the response.
func (a *PeekResponse) Fields(f *msgpack.Fields) {
	msgpack.Rest(f, &a.Found, func(f *msgpack.Fields, p *queue.Peeked) { f.Coded(p) })
}

// Serve responds to a peek with the messages that scan finds.
func (q *PeekRequest) Serve(scan func(*queue.ScanQuery) (*queue.ScanPage, error)) (*PeekResponse, error) {
	response := &PeekResponse{}
	for _, query := range q.scans() {
		for done := false; !done && len(response.Found) == 0; {
			page, err := scan(&query)
			if err != nil {
				return nil, err
			}
			for i := range page.Messages {
				response.Found = append(response.Found, page.Messages[i].Peeked)
			}
			query.After = page.Next
			done = page.Done
		}
	}
	return response, nil
}

// scans returns the scans that have the messages after the cursor, in order.
func (q *PeekRequest) scans() []queue.ScanQuery {
	enqueued := queue.ScanQuery{Limit: max(q.MaxCount, 1), Follow: true, Class: queue.Enqueued}
	deferred := enqueued
	deferred.Class = queue.Deferred
	after := q.After &^ peekNoDeferred
	switch {
	case !q.Partition.HasLeader(): // its sequence numbers may have any bits
		enqueued.After.Seq = q.After
		return []queue.ScanQuery{enqueued}
	case q.After == peekLatest:
		enqueued.Limit = 1
		enqueued.Newest = true
		return []queue.ScanQuery{enqueued}
	case after >= peekDelayedOnDisk: // the messages on disk were among the others
		return nil
	case after >= peekInLog:
		enqueued.After = queue.ScanPosition{Seq: peekDeferred - 1, LogAddress: after}
		return []queue.ScanQuery{enqueued}
	case after >= peekDeferred:
		deferred.After.Seq = after - peekDeferred
		return []queue.ScanQuery{deferred}
	}
	enqueued.After.Seq = after
	if q.After&peekNoDeferred != 0 {
		return []queue.ScanQuery{enqueued}
	}
	return []queue.ScanQuery{enqueued, deferred}
}

// ErrUpgrading means that a scan cannot be served or continued, because only some hosts have been upgraded.
var ErrUpgrading = errors.New("some backend hosts run an earlier version: try again when they have been upgraded")

// isUnknownMethod reports whether a host has rejected a call because it is too old.
func isUnknownMethod(err error) bool {
	remote, ok := errors.AsType[*rpc.RemoteError](err)
	return ok && (remote.Code == rpc.CodeUnknownMethod || remote.Code == rpc.CodeForbidden)
}

// leaderIsOld reports whether the leader of a slot is known to have a binary of level 12.
func (c *Client) leaderIsOld(slot uint16) bool {
	address, _ := c.topology.SlotLeader(slot)
	levels, connected := c.rpc.Supports(address)
	return connected && levels.Newest < feature.Takes
}

// peekPosition marks a ScanPosition whose Seq is the cursor of a peek, as its LogSeq. Such a scan continues with peeks.
const peekPosition = 1<<64 - 1

// scanByPeek returns a page of a scan from a host of level 12.
func (r reader) scanByPeek(ctx context.Context, slot uint16, id queue.PartitionID,
	query *queue.ScanQuery) (*queue.ScanPage, error) {
	after := query.After.Seq
	isScanPosition := query.After.LogSeq != peekPosition
	onlyDeferred := query.Class == queue.Deferred || query.Class == queue.Recurring
	switch begun := after != 0 || query.After.LogAddress != 0; {
	case query.Newest, begun && isScanPosition && !onlyDeferred:
		return nil, fmt.Errorf("scan slot %d: %w", slot, ErrUpgrading)
	case isScanPosition && onlyDeferred:
		after |= peekDeferred
	}
	response, err := callMethod(ctx, r, PeekRPC, slot, &PeekRequest{slot, id, after, queue.ScanMax})
	if err != nil {
		return nil, err
	}

	page := &queue.ScanPage{
		Next: queue.ScanPosition{Seq: after, LogSeq: peekPosition}, Splits: queue.AllSplits,
		Absent: len(response.Found) == 0, // it may be
	}
	for _, m := range response.Found {
		if len(page.Messages) == query.Limit {
			break
		}
		page.Next.Seq = m.Seq
		page.Examined++
		m.Seq = m.ToDelete.Seq // the real number
		if query.Selects(&m, id.HasLeader() && m.Seq&peekDeferred != 0) {
			scanned := queue.Scanned{Peeked: m, ArrivedMs: m.SentMs, Bytes: len(m.Body), Position: page.Next}
			if query.NoBodies {
				scanned.DropBody()
			}
			page.Messages = append(page.Messages, scanned)
		}
	}
	inMemoryOnly := query.Class == queue.Recurring || query.Class == queue.Received
	switch {
	case inMemoryOnly && id.HasLeader() && page.Next.Seq >= peekInLog:
		page.Done = true
	case len(response.Found) > 0:
	case inMemoryOnly || onlyDeferred || !id.HasLeader() || after >= peekVisibleOnDisk:
		page.Done = true
	default:
		page.Next.Seq = peekVisibleOnDisk
	}
	return page, nil
}
