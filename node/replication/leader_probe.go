package replication

import (
	"maps"
	"slices"
	"time"

	"chasqui/node/rpc"
)

// This file has the messages with which hosts probe their network links (leader_links.go). A probe is a call of
// MethodProcessID. Its response has the responder's random process ID, and a report about its disk and its own links.
// The padding makes the packets large, to detect a wrong MTU. Sizes are in bytes:
//
//	request:   caller's host ID | padding
//	response:  process ID(8) | padding | latency in ns(8) | flags(1) | count(4) | for each link: host ID, linkState(1)
//
// The response to an empty request is only the process ID.

// The flags in a response.
const (
	probeDiskFull = 1
	// Bits 1 and 2 hold the diskState.
	probeDiskStateShift = 1
	probeDiskStateMask  = 3
	probeTiebreaker     = 8
)

// hostReport is a host's description of itself in the response to a probe.
type hostReport struct {
	latency  time.Duration // the latency of its latest disk writes
	diskFull bool          // its disk is full
	disk     diskState
	links    map[string]linkState // by the ID of the other host

	tiebreaker bool // the host should lead only if it must (leader_tiebreaker.go)
}

// linkState has flags for the two directions of a link: calls from the reporting host to another host ("out"), and
// calls from the other host to the reporting host ("in").
type linkState byte

const (
	linkOut linkState = 1 << iota // calls work now
	linkIn
	linkLossyOut // calls have failed repeatedly
	linkLossyIn

	linkBoth = linkOut | linkIn
)

// outAsIn returns the "in" flags that match the "out" flags of s: one host's outgoing calls are the other host's
// incoming calls.
func (s linkState) outAsIn() linkState {
	var in linkState
	if s&linkOut != 0 {
		in |= linkIn
	}
	if s&linkLossyOut != 0 {
		in |= linkLossyIn
	}
	return in
}

// reportedLinksMax bounds how many links are decoded from a report. No host has that many peers.
const reportedLinksMax = 4096

// encodeProbe returns a request from the host self, with the given number of padding bytes.
func encodeProbe(self string, padding int) []byte {
	e := encoder{}
	e.bytes([]byte(self))
	e.bytes(make([]byte, padding))
	return e.b
}

// handleProcessID responds to a probe, or to an empty request for the process ID.
func (g *Groups) handleProcessID(call *rpc.Call) {
	e := encoder{}
	e.u64(g.processID)
	if len(call.Body()) == 0 {
		call.Reply(e.b)
		return
	}

	d := decoder{b: call.Body()}
	caller := string(d.bytes())
	padding := d.bytes()
	if d.end() != nil || len(padding) > fullProbeBytes {
		call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: errMalformed.Error()})
		return
	}
	if call.Peer().Speaks(caller) { // the sender may act as the host that the request names
		g.links.recordCall(caller)
	}

	report := g.links.ownReport()
	e.bytes(padding)
	e.u64(uint64(report.latency))
	flags := flagIf(report.diskFull, probeDiskFull) | flagIf(report.tiebreaker, probeTiebreaker)
	e.u8(flags | byte(report.disk)<<probeDiskStateShift)
	e.u32(uint32(len(report.links)))
	for _, id := range slices.Sorted(maps.Keys(report.links)) {
		e.bytes([]byte(id))
		e.u8(byte(report.links[id]))
	}
	call.Reply(e.b)
}

// decodeProbeResponse returns the report in a response, or nil if the response has no valid report.
func decodeProbeResponse(body []byte) *hostReport {
	d := decoder{b: body}
	d.u64()   // the process ID
	d.bytes() // the padding
	report := &hostReport{latency: time.Duration(d.u64()), links: map[string]linkState{}}
	flags := d.u8()
	report.diskFull = flags&probeDiskFull != 0
	report.disk = diskState((flags >> probeDiskStateShift) & probeDiskStateMask)
	report.tiebreaker = flags&probeTiebreaker != 0
	for range min(d.u32(), reportedLinksMax) {
		id := string(d.bytes())
		report.links[id] = linkState(d.u8())
	}
	if d.end() != nil {
		return nil
	}
	return report
}
