package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// A backup reads each slot from a capture: a point-in-time view of the slot's state, which the slot's leader takes and
// then keeps in memory. The backup first captures all slots, then lists and reads the partitions of each capture, and
// finally releases the captures. This file is the client side of these calls. Package backend/backup uses it.

// RPC methods of a backend host for backups.
const (
	MethodCapture        rpc.Method = 75
	MethodReadCapture    rpc.Method = 76
	MethodListCapture    rpc.Method = 79
	MethodReleaseCapture rpc.Method = 89
	MethodReadIntact     rpc.Method = 98
)

var (
	// CaptureRPC makes the leader capture its state. The backup must first pause the slot's transfers of messages to other
	// queues, or the call fails. Without that pause, a message in transit between two slots could be missing from the
	// captures of both.
	CaptureRPC = Method[CaptureRequest, EmptyResponse]{MethodCapture, attemptTimeout}
	// ReadCaptureRPC reads a part of a captured partition. Only the host that has taken the capture can serve it.
	ReadCaptureRPC = Method[ReadCaptureRequest, CapturePart]{MethodReadCapture, readCaptureTimeout}
	// ReadIntactRPC is ReadCaptureRPC, but leaves out the messages that no host can read.
	ReadIntactRPC = Method[ReadCaptureRequest, IntactPart]{MethodReadIntact, readCaptureTimeout}
	// ListCaptureRPC lists the partitions in a capture.
	ListCaptureRPC = Method[ListCaptureRequest, CaptureList]{MethodListCapture, readCaptureTimeout}
	// ReleaseCaptureRPC makes a host discard a capture.
	ReleaseCaptureRPC = Method[CaptureRequest, EmptyResponse]{MethodReleaseCapture, attemptTimeout}
)

// ErrMovesPaused means that a message cannot be transferred to another queue until a running backup has captured all
// slots.
var ErrMovesPaused = errors.New("transfers to other queues are paused during a backup")

// CaptureKeep is how long a host keeps an unused capture. It is long, because a backup may have to write the records of
// a million queues before it reads the first message.
const CaptureKeep = 10 * time.Minute

// ErrCaptureGone means that no host of a slot has the capture any more, because of a restart or after CaptureKeep.
var ErrCaptureGone = errors.New("the captured messages are no longer available, because the host that held them has " +
	"restarted or discarded them")

// readCaptureTimeout bounds one attempt at reading a part. The host may have to get it from its disk, or from another
// host.
const readCaptureTimeout = 10 * time.Second

// CaptureRequest identifies the capture of one slot for one backup.
type CaptureRequest struct {
	Slot   uint16
	Backup uint64
}

// Fields writes or reads the request.
func (q *CaptureRequest) Fields(f *msgpack.Fields) {
	f.Begin(2)
	slotField(f, &q.Slot)
	f.Uint64(&q.Backup)
}

// Capture makes the leader of a slot capture its state. backup is the ID of the backup. After any error, the backup
// must start over.
func (c *Client) Capture(ctx context.Context, slot uint16, backup uint64) error {
	_, err := callMethod(ctx, c.reader, CaptureRPC, slot, &CaptureRequest{slot, backup})
	return err
}

// ReleaseCapture tells the hosts of a slot that a backup has ended.
func (c *Client) ReleaseCapture(ctx context.Context, slot uint16, backup uint64) {
	members := c.topology.SlotMembers(slot)
	body := msgpack.Encode(&CaptureRequest{slot, backup})
	c.host.Tasks.Each("release a capture", len(members), func(i int) {
		// A host that misses this call discards the capture after CaptureKeep.
		_, _ = c.rpc.CallWithin(ctx, attemptTimeout, members[i], MethodReleaseCapture, body)
	})
}

// ReadCaptureRequest asks for the part of a captured partition that begins at the cursor From.
type ReadCaptureRequest struct {
	Slot      uint16
	Backup    uint64
	Partition queue.PartitionID
	From      queue.CaptureCursor
}

// Fields writes or reads the request.
func (q *ReadCaptureRequest) Fields(f *msgpack.Fields) {
	f.Begin(6)
	slotField(f, &q.Slot)
	f.Uint64(&q.Backup)
	partitionFields(f, &q.Partition)
	f.Bool(&q.From.Spilled)
	f.Int64(&q.From.At)
}

// CapturePart is the response of ReadCaptureRPC.
type CapturePart struct{ queue.CapturedPart }

// Fields writes or reads the part.
func (p *CapturePart) Fields(f *msgpack.Fields) { f.Coded(&p.CapturedPart) }

// ReadCapture returns one part of a captured partition, starting at the given cursor. It retries until ctx ends, or
// until every host of the slot has said that it does not have the capture (ErrCaptureGone). After any error, the backup
// must start over.
func (c *Client) ReadCapture(ctx context.Context, slot uint16, backup uint64, id queue.PartitionID,
	from queue.CaptureCursor) (*queue.CapturedPart, error) {
	body, err := c.callCaptureHost(ctx, slot, MethodReadCapture, &ReadCaptureRequest{slot, backup, id, from})
	part, err := decodeResponse[CapturePart](c.rpc, MethodReadCapture, body, err)
	return &part.CapturedPart, err
}

// IntactPart is the response of ReadIntactRPC: a part of a partition without its unreadable messages.
type IntactPart struct {
	queue.CapturedPart
	// Doubtful is true if the omitted messages may still exist: some host has not confirmed that it cannot read them.
	Doubtful bool
}

// Fields writes or reads the part.
func (p *IntactPart) Fields(f *msgpack.Fields) {
	// Lost, a field of CapturedPart, counts the omitted messages. The encoding of CapturedPart leaves it out.
	f.Number(&p.Lost, math.MaxInt32)
	f.Bool(&p.Doubtful)
	f.Coded(&p.CapturedPart)
}

// ReadIntact is ReadCapture, but leaves out the messages that no host can read.
func (c *Client) ReadIntact(ctx context.Context, slot uint16, backup uint64, id queue.PartitionID,
	from queue.CaptureCursor) (*IntactPart, error) {
	body, err := c.callCaptureHost(ctx, slot, MethodReadIntact, &ReadCaptureRequest{slot, backup, id, from})
	return decodeResponse[IntactPart](c.rpc, MethodReadIntact, body, err)
}

// ListCaptureRequest asks for one page of the partitions in a capture. The page begins after the first Skip of them.
type ListCaptureRequest struct {
	Slot   uint16
	Backup uint64
	Skip   int
}

// Fields writes or reads the request.
func (q *ListCaptureRequest) Fields(f *msgpack.Fields) {
	f.Begin(3)
	slotField(f, &q.Slot)
	f.Uint64(&q.Backup)
	f.Number(&q.Skip, math.MaxInt32)
}

// CaptureListMax is the size of a page. A shorter CaptureList is the last one.
const CaptureListMax = 1000

// CaptureList is one page of the partitions in a capture.
type CaptureList []queue.CapturedPartition

// Fields writes or reads the list.
func (l *CaptureList) Fields(f *msgpack.Fields) {
	f.Records((*[]queue.CapturedPartition)(l), CaptureListMax)
}

// ListCapture returns the partitions that Capture has captured. It returns the same errors as ReadCapture.
func (c *Client) ListCapture(ctx context.Context, slot uint16, backup uint64) ([]queue.CapturedPartition, error) {
	var all []queue.CapturedPartition
	for {
		body, err := c.callCaptureHost(ctx, slot, MethodListCapture, &ListCaptureRequest{slot, backup, len(all)})
		list, err := decodeResponse[CaptureList](c.rpc, MethodListCapture, body, err)
		all = append(all, *list...)
		if err != nil || len(*list) < CaptureListMax {
			return all, err
		}
	}
}

// callCaptureHost tries the hosts of a slot until the one with the capture responds. That host may no longer be the
// leader. A host without the capture rejects the call with CodeNotLeader.
func (c *Client) callCaptureHost(ctx context.Context, slot uint16, method rpc.Method,
	request msgpack.Record) ([]byte, error) {
	search := c.slot(slot).hostFinder.Search()
	body := msgpack.Encode(request)
	lacksCapture := map[string]bool{} // by address
	var cause error                   // the most informative failure, apart from those of hosts without the capture
	for search.Next(ctx) {
		response, err := c.rpc.CallWithin(ctx, readCaptureTimeout, search.Address, method, body)
		if err == nil {
			search.Answered()
			return response, nil
		}
		search.Failed(err)
		remote, hasResponded := errors.AsType[*rpc.RemoteError](err)
		if !hasResponded || remote.Code != rpc.CodeNotLeader {
			if cause == nil || hasResponded { // a host's own error says more than a timeout
				cause = err
			}
			continue
		}
		// This host does not have the capture. Give up once all hosts have said so.
		lacksCapture[search.Address] = true
		mayHaveCapture := func(member string) bool { return !lacksCapture[member] }
		if !slices.ContainsFunc(c.topology.SlotMembers(slot), mayHaveCapture) {
			return nil, fmt.Errorf("slot %d: %w", slot, ErrCaptureGone)
		}
	}
	const outcomeUnknown = false // a read changes nothing
	return nil, outcomeError(slot, outcomeUnknown, cmp.Or(cause, search.Err()))
}
