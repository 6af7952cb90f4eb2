package backend

import (
	"context"
	"math"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// RPC methods of a backend host for messages of long backlogs that no host can read (backend/slot/giveup.go). Only the
// slot's leader answers.
const (
	MethodLost   rpc.Method = 77
	MethodGiveUp rpc.Method = 78
)

var (
	// LostRPC asks for one segment with its messages, or with segment 0 for all lost segments without messages.
	LostRPC = Method[LostRequest, LostResponse]{MethodLost, lostTimeout}
	// GiveUpRPC lets the partition go on without a segment.
	GiveUpRPC = Method[LostRequest, GiveUpResponse]{MethodGiveUp, lostTimeout}
)

// LostRequest names a segment of a partition.
type LostRequest struct {
	Slot      uint16
	Partition queue.PartitionID
	Segment   uint64
}

// Fields writes or reads the request.
func (q *LostRequest) Fields(f *msgpack.Fields) {
	f.Begin(4)
	slotField(f, &q.Slot)
	partitionFields(f, &q.Partition)
	f.Uint64(&q.Segment)
}

// LostSegment is a part of a backlog that no host of its slot has whole.
type LostSegment struct {
	Segment uint64
	// Messages is how many messages the segment has. Each was sent from OldestMs to NewestMs, in milliseconds since 1970.
	// Readable is how many of them can still be read.
	Messages           int
	OldestMs, NewestMs int64
	Readable           int
	// PossibleHolders say which hosts may yet have the whole segment, and why. As long as there are any, the segment
	// cannot be given up.
	PossibleHolders []string
	// Found are the readable messages, if they were asked for. Their bytes could not be verified.
	Found []queue.Peeked
}

const (
	// LostMax is how many lost segments one answer has at most. There may be more behind them.
	LostMax = 16
	// holdersMax and holderBytesMax bound LostSegment.PossibleHolders. A slot has five members at most while replicas
	// move.
	holdersMax, holderBytesMax = 16, 512
	// lostTimeout bounds one attempt. The leader may wait for members that do not answer.
	lostTimeout = 30 * time.Second
)

// Fields writes or reads the segment.
func (l *LostSegment) Fields(f *msgpack.Fields) {
	f.Begin(7)
	f.Uint64(&l.Segment)
	msgpack.Number(f, &l.Messages, queue.SegmentMessagesMax)
	f.Int64(&l.OldestMs)
	f.Int64(&l.NewestMs)
	msgpack.Number(f, &l.Readable, queue.SegmentMessagesMax)
	msgpack.List(f, &l.PossibleHolders, holdersMax, func(f *msgpack.Fields, hope *string) { f.Cut(hope, holderBytesMax) })
	found := PeekResponse{l.Found}
	body := msgpack.Encode(&found)
	if f.Bytes(&body, math.MaxInt); f.Reads() && f.Err() == nil {
		f.Fail(msgpack.Decode(body, &found))
		l.Found = found.Found
	}
}

// LostResponse has lost segments.
type LostResponse struct{ Runs []LostSegment }

// Fields writes or reads the response.
func (a *LostResponse) Fields(f *msgpack.Fields) { msgpack.Records(f, &a.Runs, LostMax) }

// LostSegments returns the first segments of a partition that no host has whole, at most LostMax. With a segment it
// returns only that one, and its messages.
func (c *Client) LostSegments(
	ctx context.Context, slot uint16, id queue.PartitionID, segment uint64,
) ([]LostSegment, error) {
	answer, err := callMethod(ctx, c, LostRPC, slot, id, &LostRequest{slot, id, segment})
	return answer.Runs, err
}

// GiveUpResponse says how many messages were given up, or why that is refused.
type GiveUpResponse struct {
	Messages int
	Refusal  string
}

// Fields writes or reads the response.
func (a *GiveUpResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	msgpack.Number(f, &a.Messages, queue.SegmentMessagesMax)
	f.Cut(&a.Refusal, holderBytesMax)
}

// GiveUp lets a partition go on without a segment that LostSegments has returned. It returns how many messages are lost
// with it. That is 0 if the segment is not in the partition any more, or was found again. refusal says why the segment
// cannot be given up, "" if it was.
func (c *Client) GiveUp(
	ctx context.Context, slot uint16, id queue.PartitionID, segment uint64,
) (messages int, refusal string, err error) {
	answer, err := callMethod(ctx, c, GiveUpRPC, slot, id, &LostRequest{slot, id, segment})
	return answer.Messages, answer.Refusal, err
}
