package backend

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"chasqui/backend/history"
	"chasqui/backend/queue"
	"chasqui/node/rpc"
	"chasqui/node/rpc/leader"
)

// This file has the calls that read a partition without changing it: the wait of a long poll, the message counts, and
// the history of one message. wire.go describes their formats.

// reader has the reads that are the same for all queues, apart from the host that serves them.
type reader struct {
	client *Client
	// finder returns what finds that host in a slot.
	finder func(slot uint16) *leader.Group
}

// call sends a request to a slot, and retries until a host responds.
func (r reader) call(ctx context.Context, slot uint16, method rpc.Method, body []byte,
	timeout time.Duration) ([]byte, error) {
	search := r.finder(slot).Search()
	search.Waits = method == MethodWait // a long poll: a late response does not mean that the host is down
	return r.client.callWithRetry(ctx, &search, slot, method, body, timeout)
}

// Wait implements a long poll on a partition. It returns true as soon as a receive is worth trying, and false when the
// time is up. It receives no message itself. maxMessages is the number of messages that the receive will ask for.
// version is the version of the queue's settings that the caller knows, and Wait also returns true if they change.
func (r reader) Wait(ctx context.Context, slot uint16, id queue.PartitionID, version uint64, maxMessages int,
	wait time.Duration) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	request := WaitRequest{Slot: slot, Partition: id, Version: version, Max: uint8(maxMessages)}
	response, err := r.call(ctx, slot, MethodWait, request.encode(), wait+attemptTimeout)
	if ctx.Err() != nil {
		return false, nil // the time is over; a wait changes nothing, so the outcome of the call does not matter
	}
	if err != nil {
		return false, err
	}
	return len(response) == 1 && response[0] == 1, nil
}

// Stats returns a partition's counts. All are zero if the partition has never been used.
func (r reader) Stats(ctx context.Context, slot uint16, id queue.PartitionID) (queue.Stats, error) {
	response, err := r.call(ctx, slot, MethodStats, encodeStatsRequest(slot, id), attemptTimeout)
	if err != nil {
		return queue.Stats{}, err
	}
	stats, _, err := decodeStats(response)
	return stats, err
}

// History returns the recorded events of the message with the given ID in the partition id. It asks all hosts of the
// slot and returns the longest list, because a host that has restarted lacks the earliest events. The list may have an
// event of the kind history.Forgotten. History returns an error only if no host has responded.
func (c *Client) History(ctx context.Context, slot uint16, id queue.PartitionID,
	message [16]byte) ([]history.Event, error) {
	request := append(encodeHistoryRequest(slot, id, message), historyMark)
	lists, err := c.askHistories(ctx, slot, request, history.Decode)
	if err != nil {
		return nil, err
	}
	return slices.MaxFunc(lists, history.Compare), nil
}

// Forwarded returns the IDs that begin with one of the prefixes, of the messages in the history of a partition. Like
// History, it asks all hosts of the slot, and returns an error only if none has responded.
func (c *Client) Forwarded(ctx context.Context, slot uint16, id queue.PartitionID,
	prefixes []queue.ForwardedPrefix) (ids [][16]byte, _ error) {
	request := append(encodeHistoryRequest(slot, id, [16]byte{}), forwardedMark)
	for i := range prefixes {
		request = append(request, prefixes[i][:]...)
	}
	lists, err := c.askHistories(ctx, slot, request, func(response []byte) ([]byte, error) {
		if len(response)%16 != 0 {
			return nil, errMessage
		}
		return response, nil
	})
	for found := range slices.Chunk(slices.Concat(lists...), 16) {
		if !slices.Contains(ids, [16]byte(found)) {
			ids = append(ids, [16]byte(found))
		}
	}
	return ids, err
}

// askHistories sends a MethodHistory request to each host of a slot. It returns the valid responses, or an error if
// there are none.
func (c *Client) askHistories[T any](ctx context.Context, slot uint16, request []byte,
	decode func([]byte) (T, error)) (responses []T, _ error) {
	var errs error
	for _, address := range c.membersOf(ctx, slot) {
		var response T
		body, err := c.rpc.CallWithin(ctx, attemptTimeout, address, MethodHistory, request)
		if err == nil {
			response, err = decode(body)
		}
		if err == nil {
			responses = append(responses, response)
		}
		errs = errors.Join(errs, err)
	}
	if len(responses) == 0 {
		return nil, fmt.Errorf("%w: slot %d: %w", ErrUnavailable, slot, cmp.Or(errs, errNoHosts))
	}
	return responses, nil
}

// errNoHosts means that the topology has no hosts for a slot.
var errNoHosts = errors.New("its hosts are not known")

// WaitRequest is the body of a MethodWait request; see Client.Wait.
type WaitRequest struct {
	Slot      uint16
	Partition queue.PartitionID
	Version   uint64
	Max       uint8
}

func (r WaitRequest) encode() []byte {
	b := binary.LittleEndian.AppendUint16(make([]byte, 0, waitBytes), r.Slot)
	b = appendPartition(b, r.Partition)
	b = binary.LittleEndian.AppendUint64(b, r.Version)
	return append(b, r.Max)
}

// DecodeWait reads the body of a MethodWait request.
func DecodeWait(b []byte) (WaitRequest, error) {
	if len(b) != waitBytes {
		return WaitRequest{}, errMessage
	}
	return WaitRequest{
		Slot: binary.LittleEndian.Uint16(b), Partition: decodePartition(b[2:]),
		Version: binary.LittleEndian.Uint64(b[2+partitionBytes:]), Max: b[waitBytes-1],
	}, nil
}

func encodeStatsRequest(slot uint16, id queue.PartitionID) []byte {
	return appendPartition(binary.LittleEndian.AppendUint16(make([]byte, 0, statsRequestBytes), slot), id)
}

// DecodeStatsRequest reads the body of a MethodStats request.
func DecodeStatsRequest(b []byte) (slot uint16, id queue.PartitionID, err error) {
	if len(b) != statsRequestBytes {
		return 0, queue.PartitionID{}, errMessage
	}
	return binary.LittleEndian.Uint16(b), decodePartition(b[2:]), nil
}

// EncodeStats returns the response to a MethodStats request. found says whether the slot has the partition.
func EncodeStats(s queue.Stats, found bool) []byte {
	b := make([]byte, 1, statsResponseBytes)
	if found {
		b[0] = 1
	}
	for _, v := range []int64{int64(s.Visible), int64(s.InFlight), int64(s.Delayed), s.OldestSentMs, s.Bytes} {
		b = binary.LittleEndian.AppendUint64(b, uint64(v))
	}
	// Two values share the optional last field, because at least one of them is 0:
	//   - If the partition was found, Missed counts the messages that were removed before anyone received them.
	//   - Otherwise, Floor is the catalog version that the caller needs to tell whether the partition has migrated.
	if missedOrFloor := s.Missed | s.Floor; missedOrFloor > 0 {
		b = binary.LittleEndian.AppendUint64(b, missedOrFloor)
	}
	return b
}

func decodeStats(b []byte) (s queue.Stats, found bool, err error) {
	if len(b) != statsResponseBytes && len(b) != statsResponseBytes+8 {
		return queue.Stats{}, false, errMessage
	}
	field := func(i int) int64 { return int64(binary.LittleEndian.Uint64(b[1+8*i:])) }
	s = queue.Stats{Visible: int(field(0)), InFlight: int(field(1)), Delayed: int(field(2)), OldestSentMs: field(3),
		Bytes: field(4)}
	found = b[0] == 1
	switch {
	case len(b) == statsResponseBytes: // the optional last field is absent
	case found:
		s.Missed = uint64(field(5))
	default:
		s.Floor = uint64(field(5))
	}
	return s, found, nil
}

func encodeHistoryRequest(slot uint16, id queue.PartitionID, message [16]byte) []byte {
	return append(encodeStatsRequest(slot, id), message[:]...)
}

// historyMark ends a MethodHistory request, unless it is only a probe (monitor.go). Without the mark, a host of level
// 12 would leave the locations out of its response.
const historyMark = 1

// forwardedMark takes the place of historyMark in a request for IDs, and is followed by their prefixes.
const forwardedMark = 2

// HistoryRequest is the decoded body of a MethodHistory request.
type HistoryRequest struct {
	Slot      uint16
	Partition queue.PartitionID
	MessageID [16]byte
	// Prefixes asks for IDs instead of events, unless it is empty.
	Prefixes []queue.ForwardedPrefix
}

// DecodeHistoryRequest reads the body of a MethodHistory request.
func DecodeHistoryRequest(b []byte) (HistoryRequest, error) {
	var prefixes []queue.ForwardedPrefix
	if len(b) > historyBytes+1 && b[historyBytes] == forwardedMark {
		const prefixBytes = len(queue.ForwardedPrefix{})
		list := b[historyBytes+1:]
		if len(list)%prefixBytes != 0 || len(list) > history.PrefixesMax*prefixBytes {
			return HistoryRequest{}, errMessage
		}
		for prefix := range slices.Chunk(list, prefixBytes) {
			prefixes = append(prefixes, queue.ForwardedPrefix(prefix))
		}
		b = b[:historyBytes]
	}
	isMarked := len(b) == historyBytes+1 && b[historyBytes] == historyMark
	if !isMarked && len(b) != historyBytes {
		return HistoryRequest{}, errMessage
	}
	slot, id, err := DecodeStatsRequest(b[:statsRequestBytes])
	messageID := [16]byte(b[statsRequestBytes:])
	return HistoryRequest{Slot: slot, Partition: id, MessageID: messageID, Prefixes: prefixes}, err
}
