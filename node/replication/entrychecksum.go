package replication

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hashicorp/raft"

	"chasqui/node/checksum"
)

// The CRC-32C of an entry's data is computed once on the leader, where the data is encoded, and verified once by every
// follower, as part of the RPC frame in which it arrives. In between it stays with the entry. The CRCs of the RPC
// frames and of the journal's records are derived from it. So data that is corrupted in memory does not get a new CRC
// that matches the corruption. raft carries the CRC in the entry's Extensions field. It is neither sent nor stored
// separately. raft's internal entries have none.

const checksumBytes = 4

// checksumExtension returns the Extensions of an entry whose data has this CRC. A CRC of 0 means unknown.
func checksumExtension(sum uint32) []byte {
	if sum == 0 {
		return nil
	}
	return binary.LittleEndian.AppendUint32(nil, sum)
}

// checksumOf returns the CRC of an entry's data, 0 if it is not known.
func checksumOf(l *raft.Log) uint32 {
	if len(l.Extensions) != checksumBytes {
		return 0
	}
	return binary.LittleEndian.Uint32(l.Extensions)
}

// deriveChecksum sets the CRC of an append request's entry, if the request has exactly one. The entry's data is then
// the end of the body, so its CRC follows from the CRC of the body and the CRC of the bytes before the data.
func deriveChecksum(r *raft.AppendEntriesRequest, body []byte, bodySum uint32) {
	if len(r.Entries) != 1 {
		return
	}
	entry := r.Entries[0]
	before := crc32.Checksum(body[:len(body)-len(entry.Data)], castagnoli)
	entry.Extensions = checksumExtension(checksum.Combine(before, bodySum, int64(len(entry.Data))))
}
