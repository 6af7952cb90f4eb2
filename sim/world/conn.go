package world

import (
	"slices"
	"time"

	"chasqui/node/virtual/abi"
)

// This file simulates TCP, as far as a program can observe it. Each direction of a connection is a byte stream that
// arrives complete and in order, or else the connection fails. Packet loss shows only as delay, silence or a reset.
//
// The model has no segments and no acknowledgements. A packet that cannot get through is held back, with all that
// follow it, and is retransmitted once the link works again. The exported methods Dial, Send, Receive, CloseWrite and
// Close are the program's non-blocking system calls. Each starts with h.enter, which charges its cost and may crash the
// program. A host's post method queues an event for its program, and wakes it.

// endpoint is one side of a connection.
type endpoint struct {
	host            *Host
	id              uint32 // the ID by which the program knows it; 0 before it is accepted and after it is closed
	local, remote   string
	in, out         *flow
	connected       bool
	orphaned        bool      // the program has ended, or the connection was refused
	buffer          [][]byte  // data that has arrived and was not read yet
	buffered        int       // the number of bytes in buffer
	consumed        int       // bytes that were read since the last window update
	finReceived     bool      // the other side will send no more
	errno           abi.Errno // why the connection has failed; 0 if it has not
	wantRead        bool      // a Receive would have blocked, so the program needs an event when data arrives
	wantWrite       bool      // a Send would have blocked, so the program needs an event when the send buffer has space
	finSent         bool
	awaitsFirstData bool // it was accepted, and no data has arrived yet
}

// flow is one direction of a connection.
type flow struct {
	w           *World
	number      uint64 // twice the connection's number, plus 1 for the direction towards the dialling side
	from, to    *endpoint
	lastArrival int64    // the arrival time of the latest packet, which later packets must not overtake
	unread      int      // bytes sent that no window update has reported as read yet; at most Config.SendBuffer
	held        []packet // packets that could not get through yet
	retransmit  *Event   // the next retransmission of held
	timeout     *Event   // the timeout that fails the connection if held stays blocked
	heldAt      int64    // when the first packet in held was blocked
	blackholed  bool     // all packets are silently dropped, as by a middlebox that has forgotten the connection
}

type packetKind uint8

const (
	packetSyn packetKind = iota + 1
	packetSynAck
	packetRefused // no program listens at the address
	packetData
	packetFin
	packetReset
	packetWindowUpdate // the sender of this packet has read size bytes
)

type packet struct {
	kind    packetKind
	data    []byte
	size    int
	address string // for packetSyn, the address that was dialled
	hash    uint64
}

// send schedules the arrival of a packet, after all packets that were sent before it.
func (f *flow) send(p packet) {
	if p.data != nil {
		p.size = len(p.data)
		p.hash = hashBytes(p.data)
	}
	now := f.from.host.localNow()
	f.lastArrival = max(f.lastArrival+1, now+f.w.links.latency(f.from.host, f.to.host, len(p.data)))
	f.w.schedule(f.lastArrival, func() { f.arrive(p) })
}

// arrive delivers a packet at its arrival time, or holds it back if it or an earlier packet cannot get through.
func (f *flow) arrive(p packet) {
	if f.blackholed {
		return
	}
	if len(f.held) > 0 || !f.passes(p) {
		f.hold(p)
		return
	}
	f.deliver(p)
}

// passes reports whether p can get through at present: no firewall or link fault blocks it, and the receiver has power.
func (f *flow) passes(p packet) bool {
	link := f.w.links.at(f.from.host, f.to.host)
	// A firewall can have two rules. dropsIncoming blocks all packets from the side that has dialled the connection.
	// dropsNew blocks only the packet that opens a connection.
	fromDialler := f.number%2 == 0 // see flow.number
	if (link.dropsIncoming && fromDialler) || (link.dropsNew && p.kind == packetSyn) {
		return false
	}
	return f.w.links.passes(f.from.host, f.to.host, len(p.data)) && f.to.host.hasPower()
}

// hold holds p back. The first such packet starts the timeout of the connection.
func (f *flow) hold(p packet) {
	f.held = append(f.held, p)
	f.w.links.heldCount++
	if len(f.held) > 1 {
		return
	}
	f.heldAt = f.w.now
	f.w.links.held = append(f.w.links.held, f)
	f.timeout = f.w.After(f.w.cfg.GiveUpAfter, func() {
		f.discardHeld()
		f.from.fail(abi.TimedOut)
	})
}

// retransmitSoon schedules a retransmission after the link has been repaired. The delay is random, and grows with the
// length of the outage, like TCP's exponential backoff.
func (f *flow) retransmitSoon() {
	if f.retransmit != nil {
		f.retransmit.Cancel()
	}
	outage := time.Duration(f.w.now - f.heldAt)
	bound := min(max(outage/2, retransmitMin), retransmitMax)
	delay := time.Duration(f.w.links.random.Int64N(int64(bound))) + time.Millisecond
	f.retransmit = f.w.After(delay, f.retransmitNow)
}

// retransmitNow tries the held packets again, in order. They stay held if the first one still cannot get through.
func (f *flow) retransmitNow() {
	f.retransmit = nil
	if !f.passes(f.held[0]) {
		return
	}
	held := f.held
	f.discardHeld()
	for _, p := range held {
		f.arrive(p)
	}
}

// discardHeld discards the held packets and cancels their timers.
func (f *flow) discardHeld() {
	if len(f.held) > 0 {
		f.w.links.held = slices.DeleteFunc(f.w.links.held, func(other *flow) bool { return other == f })
		f.timeout.Cancel()
	}
	f.held = nil
	if f.retransmit != nil {
		f.retransmit.Cancel()
		f.retransmit = nil
	}
}

// deliver processes a packet at the receiving endpoint.
func (f *flow) deliver(p packet) {
	// Add the packet to the trace, which verifies determinism. Its kind and its size share one number of the record.
	f.w.trace.add(f.w.now, TracePacket, f.number, uint64(p.kind)<<32|uint64(p.size), p.hash)
	e := f.to
	switch p.kind {
	case packetSyn:
		e.host.accept(e, p.address)
		return
	case packetRefused:
		e.fail(abi.Refused)
		return
	case packetReset:
		e.fail(abi.Reset)
		return
	}
	if e.orphaned {
		e.out.send(packet{kind: packetReset})
		return
	}
	if e.errno != 0 {
		if p.kind == packetData {
			e.out.send(packet{kind: packetReset})
		}
		return
	}
	switch p.kind {
	case packetSynAck:
		if !e.isOpen() { // the program has abandoned the dial
			e.out.send(packet{kind: packetReset})
			return
		}
		e.connected = true
		e.host.post(abi.Event{Kind: abi.EventConnected, ID: e.id})
	case packetData:
		e.receiveData(f.from.host, p.data)
	case packetFin:
		e.finReceived = true
		e.notifyReadable()
	case packetWindowUpdate:
		e.out.unread -= p.size
		e.notifyWritable()
	}
}

// isOpen reports whether the endpoint has an ID: the program has dialled or accepted it, and has not closed it.
func (e *endpoint) isOpen() bool { return e.id != 0 }

// isEstablished reports whether the handshake has succeeded, and the connection has not failed since.
func (e *endpoint) isEstablished() bool { return e.connected && e.errno == 0 }

// receiveData adds data that has arrived from a host to the endpoint's buffer.
func (e *endpoint) receiveData(from *Host, data []byte) {
	if !e.isOpen() { // the data will never be read
		e.errno = abi.Reset
		e.out.send(packet{kind: packetReset})
		return
	}
	// Two callbacks let the simulation observe the traffic. onFirstBytes gets the first data of an accepted connection,
	// and onBytes gets all data.
	if e.awaitsFirstData && e.host.onFirstBytes != nil {
		e.host.onFirstBytes(e.host, from, e.local, data)
	}
	e.awaitsFirstData = false
	if e.host.onBytes != nil {
		e.host.onBytes(from, data)
	}
	e.buffer = append(e.buffer, data)
	e.buffered += len(data)
	e.notifyReadable()
}

// notifyReadable and notifyWritable post an event to the program, if it waits for one.
func (e *endpoint) notifyReadable() {
	if e.wantRead && e.isOpen() {
		e.wantRead = false
		e.host.post(abi.Event{Kind: abi.EventReadable, ID: e.id})
	}
}

func (e *endpoint) notifyWritable() {
	if e.wantWrite && e.isOpen() {
		e.wantWrite = false
		e.host.post(abi.Event{Kind: abi.EventWritable, ID: e.id})
	}
}

// fail makes the connection fail on this side with the error why, and notifies the program.
func (e *endpoint) fail(why abi.Errno) {
	if e.orphaned || e.errno != 0 {
		return
	}
	e.errno = why
	e.buffer = nil
	e.buffered = 0
	e.out.discardHeld()
	if !e.isOpen() {
		return
	}
	if !e.connected { // a dial has failed
		id := e.id
		e.host.unregister(e)
		e.host.post(abi.Event{Kind: abi.EventConnected, ID: id, Arg: uint64(why)})
		return
	}
	e.notifyReadable()
	e.notifyWritable()
}

// hasPower reports whether the machine responds to packets. A machine with power responds even if no program runs on
// it: it then resets or refuses the connection.
func (h *Host) hasPower() bool { return !h.poweredOff }

// register gives an endpoint an ID, by which the program refers to it.
func (h *Host) register(e *endpoint) {
	e.id = h.newID()
	h.endpoints[e.id] = e
	h.endpointList = append(h.endpointList, e)
}

// unregister frees the endpoint's ID.
func (h *Host) unregister(e *endpoint) {
	delete(h.endpoints, e.id)
	e.id = 0
	h.endpointList = slices.DeleteFunc(h.endpointList, func(other *endpoint) bool { return other == e })
}

// dropConnections closes all connections and listeners of a program that has ended.
//
// If the machine still has power, the peers get a reset, and the machine keeps its floating (virtual) IP addresses
// until their leases end. Without power, it loses those addresses at once, and the peers learn nothing.
func (h *Host) dropConnections(hasPower bool) {
	h.poweredOff = !hasPower
	if h.poweredOff {
		for _, floatingIP := range h.w.links.floating { // the order of this iteration has no effect
			floatingIP.endLease(h)
		}
	}
	h.listenerList = nil
	clear(h.listeners)
	for _, e := range h.endpointList {
		delete(h.endpoints, e.id)
		e.orphaned = true
		e.buffer = nil
		e.out.discardHeld()
		if hasPower && e.errno == 0 {
			e.out.send(packet{kind: packetReset})
		}
	}
	h.endpointList = nil
}

// Dial starts to connect to address, and returns the connection's ID without waiting. An abi.EventConnected reports the
// success or failure later.
func (h *Host) Dial(address string) (uint32, abi.Errno) {
	h.enter()
	address = h.w.withIP(address)
	ip, port, ok := splitAddress(address)
	if !ok || (port == 0 && !isUnixSocket(ip)) {
		return 0, abi.Invalid
	}
	w := h.w
	target := w.links.route(h, ip)
	if target != nil && w.links.at(h, target).portsExhausted {
		return 0, abi.NoPort
	}
	w.connectionCount++
	e := &endpoint{host: h, remote: address}
	h.register(e)
	if target == nil { // no host has this address
		id := e.id
		incarnation := h.incarnation // tells whether the program that has dialled is still the current one
		w.schedule(h.localNow()+int64(unreachableAfter), func() {
			if h.incarnation == incarnation && h.endpoints[id] == e {
				e.fail(abi.Unreachable)
			}
		})
		// There is no peer, so both directions are a placeholder that drops all packets.
		e.out = &flow{w: w, from: e, to: e, blackholed: true}
		e.in = e.out
		e.local = joinAddress(h.ip, h.nextPort())
		return e.id, 0
	}

	if target == h { // for example over loopback, where both ends have the dialled IP address
		e.local = joinAddress(ip, h.nextPort())
	} else {
		e.local = joinAddress(h.ip, h.nextPort())
	}
	other := &endpoint{host: target, local: address, remote: e.local}
	e.out = &flow{w: w, number: w.connectionCount * 2, from: e, to: other}
	e.in = &flow{w: w, number: w.connectionCount*2 + 1, from: other, to: e}
	other.in = e.out
	other.out = e.in
	e.out.send(packet{kind: packetSyn, address: address, hash: hashBytes([]byte(address))})
	return e.id, 0
}

// unreachableAfter is how long a dial takes to fail if no host has the address.
const unreachableAfter = 3 * time.Second

// RefuseConnections lets the host refuse new connections as if it had no listeners, or ends that.
func (h *Host) RefuseConnections(refuses bool) { h.refuses = refuses }

// accept gives an arriving connection to the listener at the address, or refuses it.
func (h *Host) accept(e *endpoint, address string) {
	l := h.listenerAt(address)
	if l == nil || !h.Running() || h.refuses {
		e.orphaned = true
		e.out.send(packet{kind: packetRefused})
		return
	}
	e.connected = true
	e.awaitsFirstData = true
	h.register(e)
	h.post(abi.Event{Kind: abi.EventAccepted, ID: l.id, Arg: uint64(e.id)})
	e.out.send(packet{kind: packetSynAck})
}

// Send copies a prefix of p into the send buffer of the connection id, and returns its length. If the buffer is full,
// it returns abi.WouldBlock, and an abi.EventWritable follows when there is space.
func (h *Host) Send(id uint32, p []byte) (int, abi.Errno) {
	h.enter()
	e := h.endpoints[id]
	switch {
	case e == nil || (!e.connected && e.errno == 0):
		return 0, abi.BadID
	case e.errno != 0:
		return 0, e.errno
	case e.finSent:
		return 0, abi.BrokenPipe
	case len(p) == 0:
		return 0, 0
	}
	n := min(len(p), h.w.cfg.SendBuffer-e.out.unread)
	if n <= 0 {
		e.wantWrite = true
		return 0, abi.WouldBlock
	}
	n = h.w.links.shorten(n, h.w.cfg.ShortWriteChance)
	e.out.unread += n
	e.out.send(packet{kind: packetData, data: append([]byte(nil), p[:n]...)})
	return n, 0
}

// Receive moves data that has arrived on the connection id into p, and returns its length, which is 0 at the end of the
// stream. If no data is there yet, it returns abi.WouldBlock, and an abi.EventReadable follows.
func (h *Host) Receive(id uint32, p []byte) (int, abi.Errno) {
	h.enter()
	e := h.endpoints[id]
	switch {
	case e == nil:
		return 0, abi.BadID
	case e.errno != 0:
		return 0, e.errno
	case len(p) == 0:
		return 0, 0
	case e.buffered == 0 && e.finReceived:
		return 0, 0
	case e.buffered == 0:
		e.wantRead = true
		return 0, abi.WouldBlock
	}
	p = p[:h.w.links.shorten(len(p), h.w.cfg.ShortReadChance)]
	n := 0
	for n < len(p) && len(e.buffer) > 0 {
		c := copy(p[n:], e.buffer[0])
		n += c
		e.buffer[0] = e.buffer[0][c:]
		if len(e.buffer[0]) == 0 {
			e.buffer[0] = nil
			e.buffer = e.buffer[1:]
		}
	}
	e.buffered -= n
	e.consumed += n
	if e.consumed >= h.w.cfg.SendBuffer/4 { // window updates are batched, to save events
		e.out.send(packet{kind: packetWindowUpdate, size: e.consumed})
		e.consumed = 0
	}
	return n, 0
}

// shorten simulates short reads and writes. Usually it returns n. With the probability chancePerMille/1000, it returns
// a random length from 1 to n-1 instead.
func (l *links) shorten(n, chancePerMille int) int {
	if chancePerMille == 0 || n < 2 || l.random.IntN(1000) >= chancePerMille {
		return n
	}
	return 1 + l.random.IntN(n-1)
}

// CloseWrite shuts down the sending direction. The other side reads the remaining data, and then the end of the stream.
func (h *Host) CloseWrite(id uint32) abi.Errno {
	h.enter()
	e := h.endpoints[id]
	switch {
	case e == nil || !e.connected:
		return abi.BadID
	case e.errno != 0:
		return e.errno
	case e.finSent:
		return 0
	}
	e.finSent = true
	e.out.send(packet{kind: packetFin})
	return 0
}

// Close closes a connection, or abandons a dial. As in TCP, the other side gets a reset if unread data remains.
func (h *Host) Close(id uint32) abi.Errno {
	h.enter()
	e := h.endpoints[id]
	if e == nil {
		return abi.BadID
	}
	h.unregister(e)
	switch {
	case e.errno != 0:
	case e.buffered > 0 || !e.connected:
		e.errno = abi.Reset
		e.buffer = nil
		e.out.send(packet{kind: packetReset})
	case !e.finSent:
		e.finSent = true
		e.out.send(packet{kind: packetFin})
	}
	return 0
}

// ResetConnections breaks every connection between a and b, like a middlebox that has lost its state, and returns their
// number. If vanish is set, all further packets are silently dropped, and neither side is told. Otherwise both sides
// get a reset.
func (w *World) ResetConnections(a, b *Host, vanish bool) int {
	n := 0
	for _, e := range append([]*endpoint(nil), a.endpointList...) {
		other := e.out.to
		if !e.isEstablished() || other.host != b || other.orphaned {
			continue
		}
		n++
		if vanish {
			e.out.blackholed = true
			e.in.blackholed = true
			e.out.discardHeld()
			e.in.discardHeld()
			continue
		}
		e.fail(abi.Reset)
		other.fail(abi.Reset)
	}
	return n
}

// HalfClose shuts down the sending direction of every connection from h to other, without telling h's program. It
// returns the number of those connections.
func (h *Host) HalfClose(other *Host) int {
	n := 0
	for _, e := range h.endpointList {
		if e.isEstablished() && !e.finSent && e.out.to.host == other {
			n++
			e.finSent = true
			e.out.send(packet{kind: packetFin})
		}
	}
	return n
}

// Accepted returns how many open connections the host has accepted at the given address.
func (h *Host) Accepted(address string) (open int) {
	for _, e := range h.endpointList {
		if e.local == address {
			open++
		}
	}
	return open
}
