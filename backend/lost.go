package backend

import (
	"context"
	"math"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// A long backlog is stored on disk in segments, each of which holds consecutive messages of one partition. If a segment
// is damaged on all replicas, consumers cannot get past it. This file is the client side of "chasqui queue give-up",
// with which an operator lists such lost segments, saves their readable messages, and drops them from the queue.

// The RPC methods for lost segments. Only the slot's leader responds.
const (
	MethodLost   rpc.Method = 77
	MethodGiveUp rpc.Method = 78
)

var (
	// LostRPC describes one lost segment, with its readable messages. With AllSegments, it lists the lost segments of the
	// partition without their messages.
	LostRPC = Method[LostRequest, LostResponse]{MethodLost, lostTimeout}
	// GiveUpRPC drops a lost segment, so that the partition continues without it.
	GiveUpRPC = Method[LostRequest, GiveUpResponse]{MethodGiveUp, lostTimeout}
)

const (
	// AllSegments takes the place of a segment's number in a request that lists the lost segments of a partition.
	AllSegments = 0
	// LogSegmentBit is set in the numbers of the segments of a message log, which counts its segments separately from the
	// partition that owns it.
	LogSegmentBit = 1 << 52
)

// LostRequest names a segment of a partition.
type LostRequest struct {
	Slot      uint16
	Partition queue.PartitionID
	Segment   uint64
	// After is the LostResponse.Next of the previous page of a list, or 0 for the first page.
	After uint64
}

// Fields writes or reads the request.
func (q *LostRequest) Fields(f *msgpack.Fields) {
	optional := f.Begin(4, q.After != 0)
	slotField(f, &q.Slot)
	partitionFields(f, &q.Partition)
	f.Uint64(&q.Segment)
	if optional > 0 {
		f.Uint64(&q.After)
	}
}

// LostSegment describes a segment of which no host of the slot has an intact copy.
type LostSegment struct {
	Segment uint64
	// Messages is how many messages are lost with the segment, and Readable is how many can still be read. OldestMs and
	// NewestMs bound their send times, in milliseconds since 1970.
	Messages           int
	OldestMs, NewestMs int64
	Readable           int
	// PossibleHolders has a sentence for each host that may still have an intact copy, for example because it is down. The
	// segment cannot be given up while the list is not empty.
	PossibleHolders []string
	// Found has the readable messages, if the request named this segment. Their checksum could not be verified.
	Found []queue.Peeked
}

const (
	// LostPageMax is the largest number of segments in one response.
	LostPageMax = 1024
	// holdersMax bounds the length of LostSegment.PossibleHolders, generously: a slot has at most five members, even while
	// replicas move.
	holdersMax = 16
	// sentenceBytesMax bounds each sentence in that list, and GiveUpResponse.Refusal.
	sentenceBytesMax = 512
	// lostTimeout bounds one attempt. It is long because the leader may wait for members that do not respond.
	lostTimeout = 30 * time.Second
	// lostRetryTime bounds all attempts of one request.
	lostRetryTime = 2 * time.Minute
)

// Fields writes or reads the segment.
func (l *LostSegment) Fields(f *msgpack.Fields) {
	f.Begin(7)
	f.Uint64(&l.Segment)
	f.Number(&l.Messages, queue.SegmentMessagesMax)
	f.Int64(&l.OldestMs)
	f.Int64(&l.NewestMs)
	f.Number(&l.Readable, queue.SegmentMessagesMax)
	f.List(&l.PossibleHolders, holdersMax, func(f *msgpack.Fields, holder *string) {
		f.Cut(holder, sentenceBytesMax)
	})
	nestedMessagesField(f, &l.Found)
}

// nestedMessagesField writes or reads messages as a byte string that contains an encoded messageList.
func nestedMessagesField(f *msgpack.Fields, messages *[]queue.Peeked) {
	nested := messageList(*messages)
	body := msgpack.Encode(&nested)
	f.Bytes(&body, math.MaxInt) // when f reads, this replaces body
	if f.Reads() && f.Err() == nil {
		f.Fail(msgpack.Decode(body, &nested)) // does nothing if the error is nil
		*messages = nested
	}
}

// messageList is a sequence of messages. After decoding, they share memory with its bytes.
type messageList []queue.Peeked

// Fields writes or reads the list.
func (l *messageList) Fields(f *msgpack.Fields) {
	f.Rest((*[]queue.Peeked)(l), func(f *msgpack.Fields, p *queue.Peeked) { f.Coded(p) })
}

// LostResponse is the response of LostRPC.
type LostResponse struct {
	Segments []LostSegment
	// Next is the LostRequest.After of the next page, or 0 if this page is the last. Even an empty page may have a next.
	Next uint64
}

// Fields writes or reads the response.
func (a *LostResponse) Fields(f *msgpack.Fields) {
	f.Records(&a.Segments, LostPageMax)
	f.Uint64(&a.Next)
}

// LostSegments describes one lost segment of a partition, with its readable messages. If segment is AllSegments, it
// lists all lost segments of the partition instead, for which the slot's leader reads the whole backlog.
func (c *Client) LostSegments(
	ctx context.Context, slot uint16, id queue.PartitionID, segment uint64,
) (lost []LostSegment, err error) {
	request := LostRequest{Slot: slot, Partition: id, Segment: segment}
	for {
		pageCtx, cancel := context.WithTimeout(ctx, lostRetryTime)
		page, err := callMethod(pageCtx, c.reader, LostRPC, slot, &request)
		cancel()
		if err != nil {
			return nil, err
		}
		lost = append(lost, page.Segments...)
		if page.Next == 0 {
			return lost, nil
		}
		request.After = page.Next
	}
}

// GiveUpResponse has the number of messages that were dropped, or the reason why the request was rejected.
type GiveUpResponse struct {
	Messages int
	Refusal  string
}

// Fields writes or reads the response.
func (a *GiveUpResponse) Fields(f *msgpack.Fields) {
	f.Begin(2)
	f.Number(&a.Messages, queue.SegmentMessagesMax)
	f.Cut(&a.Refusal, sentenceBytesMax)
}

// GiveUp drops a segment that LostSegments has returned, and returns the number of messages that are lost with it. That
// number is 0 if the partition no longer has the segment, or if an intact copy was found. If the segment cannot be
// dropped, refusal has the reason.
func (c *Client) GiveUp(
	ctx context.Context, slot uint16, id queue.PartitionID, segment uint64,
) (messages int, refusal string, err error) {
	ctx, cancel := context.WithTimeout(ctx, lostRetryTime)
	defer cancel()
	response, err := callMethod(ctx, c.reader, GiveUpRPC, slot, &LostRequest{Slot: slot, Partition: id, Segment: segment})
	return response.Messages, response.Refusal, err
}
