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

// RPC methods of a backend host for backups.
const (
	MethodCapture        rpc.Method = 75
	MethodReadCapture    rpc.Method = 76
	MethodListCapture    rpc.Method = 79
	MethodReleaseCapture rpc.Method = 89
	MethodReadIntact     rpc.Method = 98
)

var (
	// CaptureRPC has the leader capture its state. It answers only while the slot pauses moves for the backup.
	CaptureRPC = Method[CaptureRequest, EmptyResponse]{MethodCapture, attemptTimeout}
	// ReadCaptureRPC asks for a part of what was captured. Only the host that has captured the slot answers.
	ReadCaptureRPC = Method[ReadCaptureRequest, CapturePart]{MethodReadCapture, readCaptureTimeout}
	// ReadIntactRPC is ReadCaptureRPC, but leaves out the messages that no host can read (feature.BackupGaps).
	ReadIntactRPC = Method[ReadCaptureRequest, IntactPart]{MethodReadIntact, readCaptureTimeout}
	// ListCaptureRPC asks that host which partitions it has captured.
	ListCaptureRPC = Method[ListCaptureRequest, CaptureList]{MethodListCapture, readCaptureTimeout}
	// ReleaseCaptureRPC has a host discard a capture (feature.ConcurrentBackups).
	ReleaseCaptureRPC = Method[CaptureRequest, EmptyResponse]{MethodReleaseCapture, attemptTimeout}
)

// ErrMovesPaused means that a message cannot move to another queue before a backup has captured the slots.
var ErrMovesPaused = errors.New("moves to other queues rest for a backup")

// CaptureKeep is how long a host keeps an unused capture. Before a backup reads the first messages, it writes
// what may be a million queues.
const CaptureKeep = 10 * time.Minute

// ErrCaptureGone means that no host of a slot has the capture any more.
var ErrCaptureGone = errors.New("the captured messages are gone, because the host that had them was started again or " +
	"has forgotten them")

// readCaptureTimeout bounds one attempt at reading a part. The host may have to get it from its disk, or from another
// host.
const readCaptureTimeout = 10 * time.Second

// CaptureRequest names a backup.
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

// Capture has the leader of a slot capture its state for a backup. After any error the backup must begin anew.
func (c *Client) Capture(ctx context.Context, slot uint16, backup uint64) error {
	_, err := callMethod(ctx, c, CaptureRPC, slot, queue.PartitionID{}, &CaptureRequest{slot, backup})
	return err
}

// ReleaseCapture tells the hosts of a slot that a backup has ended.
func (c *Client) ReleaseCapture(ctx context.Context, slot uint16, backup uint64) {
	members, body := c.topology.SlotMembers(slot), msgpack.Encode(&CaptureRequest{slot, backup})
	c.host.Tasks.Each("release a capture", len(members), func(i int) {
		// A host that misses this call discards the capture after CaptureKeep.
		_, _ = c.rpc.CallWithin(ctx, attemptTimeout, members[i], MethodReleaseCapture, body)
	})
}

// ReadCaptureRequest asks for the part of a partition from a cursor on.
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

// CapturePart is a part of a partition.
type CapturePart struct{ queue.CapturedPart }

// Fields writes or reads the part.
func (p *CapturePart) Fields(f *msgpack.Fields) { f.Coded(&p.CapturedPart) }

// ReadCapture returns a part of a partition as Capture has captured it. It asks until ctx ends, or until all hosts of
// the slot have said that they do not have the capture (ErrCaptureGone). After any error the backup must begin anew.
func (c *Client) ReadCapture(ctx context.Context, slot uint16, backup uint64, id queue.PartitionID,
	from queue.CaptureCursor) (*queue.CapturedPart, error) {
	body, err := c.callCaptureHost(ctx, slot, MethodReadCapture, &ReadCaptureRequest{slot, backup, id, from})
	part, err := decodeResponse[CapturePart](c.rpc, MethodReadCapture, body, err)
	return &part.CapturedPart, err
}

// IntactPart is a part of a partition that may have lost messages.
type IntactPart struct {
	queue.CapturedPart
	// Doubtful says that some host has not confirmed the loss.
	Doubtful bool
}

// Fields writes or reads the part.
func (p *IntactPart) Fields(f *msgpack.Fields) {
	msgpack.Number(f, &p.Lost, math.MaxInt32)
	f.Bool(&p.Doubtful)
	f.Coded(&p.CapturedPart)
}

// ReadIntact is ReadCapture, but leaves out the messages that no host can read.
func (c *Client) ReadIntact(ctx context.Context, slot uint16, backup uint64, id queue.PartitionID,
	from queue.CaptureCursor) (*IntactPart, error) {
	body, err := c.callCaptureHost(ctx, slot, MethodReadIntact, &ReadCaptureRequest{slot, backup, id, from})
	return decodeResponse[IntactPart](c.rpc, MethodReadIntact, body, err)
}

// ListCaptureRequest asks for the contents of a capture behind the first ones.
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
	msgpack.Number(f, &q.Skip, math.MaxInt32)
}

// CaptureListMax is the length of each CaptureList but the last.
const CaptureListMax = 1000

// CaptureList has some contents of a capture.
type CaptureList []queue.CapturedPartition

// Fields writes or reads the list.
func (l *CaptureList) Fields(f *msgpack.Fields) {
	msgpack.Records(f, (*[]queue.CapturedPartition)(l), CaptureListMax)
}

// ListCapture returns the partitions that Capture has captured. It returns the same errors as ReadCapture.
func (c *Client) ListCapture(
	ctx context.Context, slot uint16, backup uint64,
) (all []queue.CapturedPartition, err error) {
	for {
		body, err := c.callCaptureHost(ctx, slot, MethodListCapture, &ListCaptureRequest{slot, backup, len(all)})
		list, err := decodeResponse[CaptureList](c.rpc, MethodListCapture, body, err)
		if all = append(all, *list...); err != nil || len(*list) < CaptureListMax {
			return all, err
		}
	}
}

// callCaptureHost asks the hosts of a slot until the one with the capture answers.
func (c *Client) callCaptureHost(ctx context.Context, slot uint16, method rpc.Method,
	question msgpack.Record) ([]byte, error) {
	search, without, body := c.slot(slot).leaderless.Search(), map[string]bool{}, msgpack.Encode(question)
	var cause error // the hosts without the capture must not hide it
	for search.Next(ctx) {
		answer, err := c.rpc.CallWithin(ctx, readCaptureTimeout, search.Address, method, body)
		if err == nil {
			search.Answered()
			return answer, nil
		}
		search.Failed(err)
		var refusal *rpc.RemoteError
		if !errors.As(err, &refusal) || refusal.Code != rpc.CodeNotLeader {
			if cause == nil || refusal != nil {
				cause = err
			}
			continue
		}
		without[search.Address] = true
		if !slices.ContainsFunc(c.topology.SlotMembers(slot), func(member string) bool { return !without[member] }) {
			return nil, fmt.Errorf("slot %d: %w", slot, ErrCaptureGone)
		}
	}
	return nil, outcomeError(slot, false, cmp.Or(cause, search.Err()))
}
