package replication

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"chasqui/node"
	"chasqui/node/rpc"
)

// This file is the leader's side of InstallSnapshot, and snapshot_install.go is the follower's side. A snapshot is sent
// in chunks. Each chunk is one RPC, and the leader waits for its response before it sends the next chunk.
//
// When the follower has the last chunk, it reads the snapshot back and restores the state, which takes minutes for some
// gigabytes. If the leader timed out meanwhile, Raft would send the entire snapshot again and again. So the leader
// polls for the result, for as long as the follower makes progress. A poll is a chunk without data that has the flag
// chunkLast. If the result is lost nevertheless, the leader starts a new transfer, and the follower responds to its
// first chunk with success.
//
// The messages use the notation of wire.go:
//
//	chunk:           replica number(4) | transfer ID(8) | offset(8) | flags(1) | request fields, if chunkFirst | data
//	request fields:  header | snapshot version(4) | term lastIndex lastTerm confIndex size (8 each) | configuration
//	response:        empty while the transfer continues; at its end, Raft's result: header | term(8) | flags(1)

// The flags of a chunk.
const (
	chunkFirst = 1
	chunkLast  = 2
)

const (
	// wanChunkBytes is a larger chunk size for followers across a WAN, where each chunk costs a long round trip. It is
	// used while the leader's host is idle, and the previous chunk took less than wanChunkTime.
	wanChunkBytes = 3 << 20
	wanChunkTime  = 100 * time.Millisecond
	// snapshotChunkTimeout is how long the follower may take to store one chunk.
	snapshotChunkTimeout = 10 * time.Second
	// snapshotRestoreTimeout is how long the follower may make no progress after it has received the last chunk.
	snapshotRestoreTimeout = 2 * time.Minute
)

// sendSnapshot makes one attempt to send the snapshot in data to the member id, and stores the follower's result in
// resp. retry.go repeats failed attempts.
func (t *transport) sendSnapshot(id raft.ServerID, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse,
	data io.Reader) error {
	transferID := t.groups.host.Random.Uint64()
	chunk := make([]byte, snapshotChunkBytes)
	acrossWAN := t.progress()[MemberName(id)].roundTrip >= wanRoundTrip
	var offset uint64
	isFirst := true
	reachedEnd := false
	for t.ctx.Err() == nil {
		n := 0 // stays 0 after the last chunk, so that the request only polls for the result
		if !reachedEnd {
			var err error
			n, err = io.ReadFull(data, chunk)
			reachedEnd = errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
			if err != nil && !reachedEnd {
				return fmt.Errorf("read own snapshot at %d: %w", offset, err)
			}
		}
		timeout := snapshotChunkTimeout
		if reachedEnd {
			timeout = snapshotRestoreTimeout
		}

		e := encoder{b: make([]byte, 0, 256)}
		e.u32(t.replicaNumber(id))
		e.u64(transferID)
		e.u64(offset)
		e.u8(flagIf(isFirst, chunkFirst) | flagIf(reachedEnd, chunkLast))
		if isFirst {
			e.installHeader(req)
		}
		e.u32(uint32(n)) // the length of the data, which is sent as a second part to avoid a copy

		t.groups.bulk.throttle(n, t.ctx.Done()) // waits only if this host is busy with clients
		began := t.groups.host.Clock.Now()
		response, err := t.callParts(id, MethodSnapshot, timeout, rpc.Part{Data: e.b}, rpc.Part{Data: chunk[:n]})
		if err != nil {
			return fmt.Errorf("send snapshot chunk at %d to %s: %w", offset, id, err)
		}
		if len(response) > 0 {
			return decodeInstallResponse(response, resp)
		}

		offset += uint64(n)
		isFirst = false
		size := snapshotChunkBytes
		if acrossWAN && !t.groups.Busy() && node.Since(t.groups.host.Clock, began) < wanChunkTime {
			size = wanChunkBytes
		}
		chunk = slices.Grow(chunk[:0], size)[:size]
	}
	return fmt.Errorf("send snapshot to %s: %w", id, ErrClosed)
}

// installHeader encodes the request fields of the first chunk.
func (e *encoder) installHeader(req *raft.InstallSnapshotRequest) {
	e.header(req.RPCHeader)
	e.u32(uint32(req.SnapshotVersion))
	e.u64(req.Term)
	e.u64(req.LastLogIndex)
	e.u64(req.LastLogTerm)
	e.u64(req.ConfigurationIndex)
	e.u64(uint64(req.Size))
	e.bytes(req.Configuration)
}

// installHeader decodes the request fields of the first chunk.
func (d *decoder) installHeader() *raft.InstallSnapshotRequest {
	req := &raft.InstallSnapshotRequest{RPCHeader: d.header(), SnapshotVersion: raft.SnapshotVersion(d.u32())}
	req.Term = d.u64()
	req.LastLogIndex = d.u64()
	req.LastLogTerm = d.u64()
	req.ConfigurationIndex = d.u64()
	req.Size = int64(d.u64())
	req.Configuration = d.bytes()
	req.Leader = req.Addr // a deprecated field, which is not sent
	return req
}

func encodeInstallResponse(resp *raft.InstallSnapshotResponse) []byte {
	e := encoder{}
	e.header(resp.RPCHeader)
	e.u64(resp.Term)
	e.u8(flagIf(resp.Success, flagSuccess))
	return e.b
}

func decodeInstallResponse(b []byte, resp *raft.InstallSnapshotResponse) error {
	d := decoder{b: b}
	resp.RPCHeader = d.header()
	resp.Term = d.u64()
	resp.Success = d.u8()&flagSuccess != 0
	return d.end()
}
