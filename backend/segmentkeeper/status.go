package segmentkeeper

import (
	"fmt"

	"chasqui/node/msgpack"
)

// A replica that cannot read a segment may still get an intact copy later, for example after a restart. The segment
// must not be given up as long as that is possible. So each replica reports the state of its copy (damaged.go).

// copyState says whether a replica may have more of a segment than the bytes that it has reported, and why. The numbers
// are part of the RPC format. With any number that is not listed here, the replica may have an intact copy.
type copyState uint8

const (
	// copyFinal means that the replica has reported all that it will ever have, whether that is intact or not.
	copyFinal copyState = iota
	// copyWasIntact means that the replica cannot read the segment now, but has had an intact copy since its process
	// started. A restart may recreate the segment from the Raft log, or make the file readable again.
	copyWasIntact
	// copyDiskHangs means that the replica's disk has not completed the read.
	copyDiskHangs
	// copyNotApplied means that the replica has not yet applied the Raft entry that creates the segment.
	copyNotApplied
	// copyNoResponse means that the replica has not responded to the query.
	copyNoResponse
)

// encodeCopy returns the response to a query for a damaged copy:
//
//	[state], records
func encodeCopy(state copyState, records []byte) []byte {
	var w msgpack.Writer
	w.ArrayLen(1)
	w.Uint64(uint64(state))
	w.Bytes(records)
	return w.Body()
}

// decodeCopy is the inverse of encodeCopy. The records share memory with the response.
func decodeCopy(response []byte) (state copyState, records []byte, err error) {
	r := msgpack.NewReader(response)
	r.ArrayExactly(1)
	state = copyState(r.Uint8())
	records = r.Bytes(segmentBytesMax)
	return state, records, r.Finish()
}

// possibleHolder is a host that has not supplied an intact copy of a segment, but may have one.
type possibleHolder struct {
	hostID string
	state  copyState
}

// String tells operators why the host may have the segment.
func (h possibleHolder) String() string {
	switch h.state {
	case copyWasIntact:
		return h.hostID + " had it after its start, and may find it in its log or on its disk when it is started again"
	case copyDiskHangs:
		return h.hostID + " gets no answer from its disk, and may have it"
	case copyNotApplied:
		return h.hostID + " has not come so far in the slot's log"
	case copyNoResponse:
		return h.hostID + " does not answer, and may have it"
	}
	return fmt.Sprintf("%s reports the unknown state %d, and may have it", h.hostID, h.state)
}
