package segmentkeeper

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"chasqui/backend/queue"
	"chasqui/backend/segmentstore"
	"chasqui/node/msgpack"
	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// Segments are stored outside the Raft log and the snapshots. So the replicas of a slot query each other for segments
// that they lack. This file has the protocol. A query is a MessagePack array, and its length says what kind it is:
//
//	length  query                                  response
//	0       []                                     the names of the voters, one per line (incomplete.go)
//	1       [[queue, partition, number, sum, ...]] an index that the leader has applied, and one byte for each segment:
//	                                               1 if the leader has dropped it (dropped.go).
//	3       [queue, partition, position]           the index of the newest snapshot, and the next segments of the state
//	                                               as [[queue, partition, number, size, sum, position], ...]
//	4       [queue, partition, number, sum]        the segment's records, or nothing if the state does not have it
//	5       [queue, partition, number, sum, true]  whether the replica may still get an intact copy (status.go),
//	                                               and the bytes that it can read, which may be wrong (damaged.go)
//
// sum is the checksum of the records. position is a cursor for paging, and is valid only at the replica that issued it.

// The kinds of queries, which are also their lengths.
const (
	votersQuery  = 0
	droppedQuery = 1
	listQuery    = 3
	recordsQuery = 4
	damagedQuery = 5
)

const (
	// segmentsListedMax bounds the segments in one list.
	segmentsListedMax = 4096
	// segmentBytesMax is larger than any segment.
	segmentBytesMax = 8 << 20
	// A peer counts as silent if a query for a segment takes silentAfter or longer, and then fails. It is not queried for
	// the next silentPause. Otherwise each missing segment would cost a timeout.
	silentAfter = 500 * time.Millisecond
	silentPause = 2 * time.Second
)

// HandleQuery implements replication.Config.HandleQuery. A peer's query that arrives before Start waits for it.
func (k *Keeper) HandleQuery(ctx context.Context, query []byte) ([]byte, error) {
	r := msgpack.NewReader(query)
	kind := r.ArrayLen(damagedQuery) // the argument is the largest length allowed
	switch kind {
	case votersQuery:
		<-k.started
		return k.encodeVoters(), r.Finish()
	case droppedQuery:
		<-k.started
		return k.handleDroppedQuery(&r)
	}

	var segment queue.Segment
	var cursor listCursor
	if kind == recordsQuery || kind == damagedQuery {
		segment = readSegmentName(&r)
	} else { // listQuery
		cursor.partition = readPartition(&r)
		cursor.position = r.Int64()
	}
	if kind == damagedQuery && !r.Bool() { // the fifth value only gives this kind its length, and is always true
		r.Fail("a question for nothing")
	}
	if err := r.Finish(); err != nil {
		return nil, err
	}

	<-k.started
	switch kind {
	case damagedQuery:
		return k.handleDamagedQuery(ctx, &segment), nil
	case recordsQuery:
		return k.handleRecordsQuery(ctx, &segment)
	default:
		return k.handleListQuery(cursor), nil
	}
}

// writeQueryKind begins a query. The kind is encoded as the length of the query's array.
func writeQueryKind(w *msgpack.Writer, kind int) { w.ArrayLen(kind) }

func writePartition(w *msgpack.Writer, id queue.PartitionID) {
	w.Uint64(id.Queue)
	w.Uint64(uint64(id.Partition))
}

func readPartition(r *msgpack.Reader) queue.PartitionID {
	return queue.PartitionID{Queue: r.Uint64(), Partition: r.Uint16()}
}

// segmentNameValues is how many values identify a segment in a query: queue, partition, number and sum.
const segmentNameValues = 4

func writeSegmentName(w *msgpack.Writer, segment *queue.Segment) {
	writePartition(w, segment.ID.Partition)
	w.Uint64(segment.ID.Number)
	w.Uint64(segment.Sum)
}

// readSegmentName returns a segment that has only its ID and its checksum.
func readSegmentName(r *msgpack.Reader) (segment queue.Segment) {
	segment.ID.Partition = readPartition(r)
	segment.ID.Number = r.Uint64()
	segment.Sum = r.Uint64()
	return segment
}

// listCursor is the last segment of the previous page of a list. The zero value asks for the first page.
type listCursor struct {
	partition queue.PartitionID
	position  int64
}

// listSegments returns the index of a peer's newest snapshot, and all segments of its state, without their records.
func (k *Keeper) listSegments(ctx context.Context, peer replicas.MemberName) (index uint64, all []queue.Segment,
	_ error) {
	var cursor listCursor
	for firstPage := true; ; firstPage = false {
		var w msgpack.Writer
		writeQueryKind(&w, listQuery)
		writePartition(&w, cursor.partition)
		w.Int64(cursor.position)
		response, err := k.replica.QueryPeer(ctx, peer, w.Body())
		if err != nil {
			return 0, nil, err
		}
		snapshotIndex, page, err := decodeSegments(response)
		if err != nil {
			return 0, nil, fmt.Errorf("the segments of %s: %w", peer, err)
		}
		if firstPage { // all pages come from states that are at least as new as this snapshot
			index = snapshotIndex
		}
		if len(page) == 0 {
			return index, all, nil
		}
		all = append(all, page...)
		last := &page[len(page)-1]
		cursor = listCursor{partition: last.ID.Partition, position: last.Position}
	}
}

// handleListQuery encodes the page of the state's segments that follows cursor.
func (k *Keeper) handleListQuery(cursor listCursor) []byte {
	index := k.replica.Status().SnapshotIndex // read before the state, so that the state is at least as new
	page := k.stateSegments().After(cursor.partition, cursor.position, segmentsListedMax)
	var w msgpack.Writer
	w.Uint64(index)
	w.ArrayLen(len(page))
	for i := range page {
		segment := &page[i]
		w.ArrayLen(6)
		writePartition(&w, segment.ID.Partition)
		w.Uint64(segment.ID.Number)
		w.Uint64(uint64(segment.Size))
		w.Uint64(segment.Sum)
		w.Int64(segment.Position)
	}
	return w.Body()
}

// decodeSegments decodes the response of handleListQuery.
func decodeSegments(response []byte) (index uint64, segments []queue.Segment, err error) {
	r := msgpack.NewReader(response)
	index = r.Uint64()
	segments = make([]queue.Segment, r.ArrayLen(segmentsListedMax))
	for i := range segments {
		segment := &segments[i]
		r.ArrayExactly(6)
		segment.ID.Partition = readPartition(&r)
		segment.ID.Number = r.Uint64()
		segment.Size = int(r.UintMax(segmentBytesMax))
		segment.Sum = r.Uint64()
		segment.Position = r.Int64()
	}
	return index, segments, r.Finish()
}

// members returns the names of all replicas of the slot, including this one.
func (k *Keeper) members() []replicas.MemberName {
	members := k.replica.Configuration()
	return slices.Concat(members.Voters, members.Learners)
}

// noteFetched counts and logs a segment that a member has supplied.
func (k *Keeper) noteFetched(segment *queue.Segment, from replicas.MemberName) {
	k.segmentsFromPeers.Add(1)
	k.host.Log.Info("fetched stored messages from another host",
		"slot", k.number, "partition", segment.ID.Partition.String(), "run", segment.ID.Number, "host", from)
}

// queryRecords returns a peer's verified records of a segment. It returns nil and no error if the peer's state does not
// have the segment.
func (k *Keeper) queryRecords(ctx context.Context, peer replicas.MemberName, segment *queue.Segment) ([]byte, error) {
	var w msgpack.Writer
	writeQueryKind(&w, recordsQuery)
	writeSegmentName(&w, segment)
	records, err := k.queryUnlessSilent(ctx, peer, w.Body())
	if err != nil || len(records) == 0 {
		return nil, err
	}
	if xxhash.Sum64(records) != segment.Sum {
		return nil, fmt.Errorf("%s has different messages in segment %d of %s", peer, segment.ID.Number, segment.ID.Partition)
	}
	return records, nil
}

// handleRecordsQuery returns the records of a segment from this host's disk or memory, or nil if the state does not
// have the segment.
func (k *Keeper) handleRecordsQuery(ctx context.Context, segment *queue.Segment) ([]byte, error) {
	records, err := k.store.Await(ctx, segment) // reads and verifies it, and waits for a slow disk
	if !errors.Is(err, segmentstore.ErrMissing) {
		return records, err
	}
	k.mu.Lock()
	records, inState := k.state.HasSegment(segment)
	k.mu.Unlock()
	if inState && records == nil {
		// The segment is still needed, but this host has lost it. That must be an error, because an empty response would
		// tell the peer that the segment is no longer needed.
		return nil, err
	}
	return records, nil
}

// queryUnlessSilent sends a query to a peer. It fails at once if a recent query to that peer has timed out.
func (k *Keeper) queryUnlessSilent(ctx context.Context, peer replicas.MemberName, query []byte) ([]byte, error) {
	began := k.host.Clock.Now()
	k.mu.Lock()
	maps.DeleteFunc(k.silentSince, func(_ replicas.MemberName, at time.Time) bool { return began.Sub(at) >= silentPause })
	_, silent := k.silentSince[peer]
	k.mu.Unlock()
	if silent {
		return nil, fmt.Errorf("%s has not responded to the previous request", peer)
	}

	response, err := k.replica.QueryPeer(ctx, peer, query)
	now := k.host.Clock.Now()
	gotNoResponse := err != nil && !isRejection(err) && ctx.Err() == nil
	if gotNoResponse && now.Sub(began) >= silentAfter {
		k.mu.Lock()
		k.silentSince[peer] = now
		k.mu.Unlock()
	}
	return response, err
}

// isRejection reports whether err is a peer's response that it cannot supply a segment, and not a failure to reach it.
func isRejection(err error) bool {
	remote, ok := errors.AsType[*rpc.RemoteError](err)
	return ok && remote.Code == rpc.CodeUnavailable
}
