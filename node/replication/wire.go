package replication

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/hashicorp/raft"

	"chasqui/node/rpc"
)

// Raft's messages on the wire. Entries are the bulk of all traffic inside a cluster, so they are laid out plainly, and
// an entry that comes alone, as most do, is decoded without copying: its Data aliases the received frame. Integers are
// little-endian; every byte string has a four-byte length.
//
//	every message:    number of the replica that it is for, on the host that gets it (4) | fields as below
//	append request:   protocol(4) id addr | term prevIndex prevTerm commit acknowledged (8 each) | count(4) | entries
//	an entry:         index(8) term(8) type(1) appendedAt(8) data
//	append response:  protocol id addr | term lastLog (8) | flags(1): 1 success, 2 no backoff, 4 and 8 the SpaceState
//	vote request:     protocol id addr | term lastIndex lastTerm (8) | flags(1): 1 leadership transfer
//	vote response:    protocol id addr | term (8) | flags(1): 1 granted
//	campaign request: protocol id addr | term (8); the answer is empty
//	snapshot chunk:   see install.go
//
// Behind each response comes the clock of the host that answers (8), in milliseconds since 1970 (clock.go).

var errMessage = errors.New("malformed raft message")

const entryWireBytesMin = 8 + 8 + 1 + 8 + 4

type encoder struct{ b []byte }

func (e *encoder) u8(v byte)    { e.b = append(e.b, v) }
func (e *encoder) u32(v uint32) { e.b = binary.LittleEndian.AppendUint32(e.b, v) }
func (e *encoder) u64(v uint64) { e.b = binary.LittleEndian.AppendUint64(e.b, v) }
func (e *encoder) bytes(v []byte) {
	e.u32(uint32(len(v)))
	e.b = append(e.b, v...)
}

func (e *encoder) header(h raft.RPCHeader) {
	e.u32(uint32(h.ProtocolVersion))
	e.bytes(h.ID)
	e.bytes(h.Addr)
}

// decoder reads fields in order. After the first field that does not fit, every read gives zero and err is set.
type decoder struct {
	b   []byte
	err error
}

func (d *decoder) take(n uint64) []byte {
	if d.err != nil || n > uint64(len(d.b)) {
		d.err = errMessage
		return nil
	}
	v := d.b[:n:n]
	d.b = d.b[n:]
	return v
}

func (d *decoder) u8() byte {
	if v := d.take(1); v != nil {
		return v[0]
	}
	return 0
}

func (d *decoder) u32() uint32 {
	if v := d.take(4); v != nil {
		return binary.LittleEndian.Uint32(v)
	}
	return 0
}

func (d *decoder) u64() uint64 {
	if v := d.take(8); v != nil {
		return binary.LittleEndian.Uint64(v)
	}
	return 0
}

func (d *decoder) bytes() []byte { return d.take(uint64(d.u32())) }

func (d *decoder) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersion(d.u32()), ID: d.bytes(), Addr: d.bytes()}
}

func (d *decoder) end() error {
	if d.err == nil && len(d.b) != 0 {
		d.err = errMessage
	}
	return d.err
}

// encodeAppendRequest returns the message in parts: the entries' data, which is most of it, need not be copied.
// acknowledged is the last index that the follower has acknowledged in the request's term.
func encodeAppendRequest(number uint32, r *raft.AppendEntriesRequest, acknowledged uint64) []rpc.Part {
	fixed := 4 + 4 + 4 + len(r.ID) + 4 + len(r.Addr) + 5*8 + 4
	// All headers lie in one piece of memory of exactly this size, so that it does not move while parts are cut from
	// it.
	e := encoder{b: make([]byte, 0, fixed+len(r.Entries)*entryWireBytesMin)}
	e.u32(number)
	e.header(r.RPCHeader)
	e.u64(r.Term)
	e.u64(r.PrevLogEntry)
	e.u64(r.PrevLogTerm)
	e.u64(r.LeaderCommitIndex)
	e.u64(acknowledged)
	e.u32(uint32(len(r.Entries)))
	parts := make([]rpc.Part, 0, 1+2*len(r.Entries))
	cut := 0
	for _, entry := range r.Entries {
		e.u64(entry.Index)
		e.u64(entry.Term)
		e.u8(byte(entry.Type))
		e.u64(uint64(unixNano(entry.AppendedAt)))
		e.u32(uint32(len(entry.Data)))
		parts = append(parts, rpc.Part{Data: e.b[cut:]}, rpc.Part{Data: entry.Data, Immutable: true,
			Checksum: checksumOf(entry)})
		cut = len(e.b)
	}
	return append(parts, rpc.Part{Data: e.b[cut:]})
}

func decodeAppendRequest(d *decoder) (r *raft.AppendEntriesRequest, acknowledged uint64, err error) {
	r = &raft.AppendEntriesRequest{RPCHeader: d.header()}
	r.Term, r.PrevLogEntry, r.PrevLogTerm, r.LeaderCommitIndex = d.u64(), d.u64(), d.u64(), d.u64()
	acknowledged = d.u64()
	count := d.u32()
	if uint64(count) > uint64(len(d.b)/entryWireBytesMin) {
		return r, 0, errMessage
	}
	if frame := len(d.b); count > 0 {
		logs := make([]raft.Log, count)
		r.Entries = make([]*raft.Log, count)
		for i := range logs {
			l := &logs[i]
			l.Index, l.Term, l.Type = d.u64(), d.u64(), raft.LogType(d.u8())
			l.AppendedAt = fromUnixNano(int64(d.u64()))
			l.Data = d.bytes()
			if len(l.Data) < frame/2 { // a state machine may keep this memory, which must not hold many other entries
				l.Data = bytes.Clone(l.Data)
			}
			r.Entries[i] = l
		}
	}
	return r, acknowledged, d.end()
}

// spaceShift is where the level of the follower's disk begins in the flags of an append response.
const spaceShift = 2

func encodeAppendResponse(r *raft.AppendEntriesResponse, space SpaceState) []byte {
	e := encoder{b: make([]byte, 0, 64)}
	e.header(r.RPCHeader)
	e.u64(r.Term)
	e.u64(r.LastLog)
	e.u8(flags(r.Success, r.NoRetryBackoff) | byte(space)<<spaceShift)
	return e.b
}

func decodeAppendResponse(b []byte, r *raft.AppendEntriesResponse) (SpaceState, error) {
	d := decoder{b: b}
	r.RPCHeader, r.Term, r.LastLog = d.header(), d.u64(), d.u64()
	f := d.u8()
	r.Success, r.NoRetryBackoff = f&1 != 0, f&2 != 0
	return min(SpaceState(f>>spaceShift), SpaceFull), d.end()
}

// A vote and a pre-vote have the same fields; the method tells them apart.
type voteRequest struct {
	header                      raft.RPCHeader
	term, lastIndex, lastTerm   uint64
	leadershipTransferRequested bool
}

func encodeVoteRequest(number uint32, r voteRequest) []byte {
	e := encoder{b: make([]byte, 0, 96)}
	e.u32(number)
	e.header(r.header)
	e.u64(r.term)
	e.u64(r.lastIndex)
	e.u64(r.lastTerm)
	e.u8(flags(r.leadershipTransferRequested, false))
	return e.b
}

func decodeVoteRequest(d *decoder) (voteRequest, error) {
	r := voteRequest{header: d.header(), term: d.u64(), lastIndex: d.u64(), lastTerm: d.u64()}
	r.leadershipTransferRequested = d.u8()&1 != 0
	return r, d.end()
}

func encodeVoteResponse(header raft.RPCHeader, term uint64, granted bool) []byte {
	e := encoder{b: make([]byte, 0, 64)}
	e.header(header)
	e.u64(term)
	e.u8(flags(granted, false))
	return e.b
}

func decodeVoteResponse(b []byte) (header raft.RPCHeader, term uint64, granted bool, err error) {
	d := decoder{b: b}
	header, term, granted = d.header(), d.u64(), d.u8()&1 != 0
	return header, term, granted, d.end()
}

func flags(first, second bool) byte {
	var f byte
	if first {
		f |= 1
	}
	if second {
		f |= 2
	}
	return f
}
