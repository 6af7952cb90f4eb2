package leaderless

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chasqui/node"
	"chasqui/node/rpc"
)

const (
	// shipBytes is the approximate size limit of a shipment, which is a batch of operations for a peer.
	shipBytes = 1 << 20
	// shipTimeout limits the wait for the response to a shipment, which needs no disk access.
	shipTimeout = 2 * time.Second
	// arrivalPatience is how long a host waits for the next part of a snapshot before it accepts one from another host.
	arrivalPatience = 5 * time.Second
	// shipPause is the backoff after a failed shipment.
	shipPause = 50 * time.Millisecond
)

// beat sends a heartbeat to all peers.
func (m *Member) beat() {
	now := m.host.Clock.Now()
	m.mu.Lock()
	m.beatAt = now.Add(beatInterval)
	body := m.says(now).encode(m.Slot)
	peers := slices.Sorted(maps.Keys(m.peers))
	m.mu.Unlock()
	for _, name := range peers {
		if address, ok := m.Address(name); ok {
			m.Client.GoWithin(m.tasks.Context(), silentAfter, address, MethodBeat, rpc.Part{Data: body, Immutable: true},
				func(answer []byte, err error) {
					if err == nil {
						_, err = m.HandleHeartbeat(answer)
					}
					if err != nil {
						m.host.Log.Debug("a host of a leaderless queue is not responding", "host", name, "error", err)
					}
				})
		}
	}
}

// says returns this host's heartbeat.
func (m *Member) says(now time.Time) *beat {
	b := &beat{
		from: m.Self, boot: m.boot, nowMs: m.roster.ownClock(now), stored: m.disk.stored,
		status: m.roster.status, rows: m.roster.rows,
	}
	for _, name := range slices.Sorted(maps.Keys(m.peers)) {
		if m.roster.hears(name, now) {
			b.hears = append(b.hears, name)
		}
	}
	return b
}

// HandleHeartbeat processes a peer's heartbeat, which is the body of a MethodBeat request or response, and returns this
// host's heartbeat.
func (m *Member) HandleHeartbeat(body []byte) (answer []byte, err error) {
	said, err := decodeBeat(body)
	if err != nil {
		return nil, err
	}
	now := m.host.Clock.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.roster.status[m.Self]
	m.roster.hear(said, now)
	if p := m.peers[said.from]; p != nil {
		if p.boot != said.boot { // it has restarted, and may have lost what was not on its disk
			p.boot, p.seen, p.stored = said.boot, vector{}, vector{}
		}
		p.stored.raise(said.stored)
		p.seen.raise(said.rows[said.from].seen)
		p.more.Notify()
		// With two other clocks the host can tell whether its own is wrong. If some hosts are down, tick begins the boot
		// after a short wait.
		if m.boot == 0 && (len(m.roster.members) < 3 || len(m.roster.clocks(now)) >= 3) {
			m.checkClock(now)
			m.start(now)
		}
	}
	if m.look(now) || m.roster.status[m.Self] != before {
		m.beatAt = now // the next tick tells the others
	}
	return m.says(now).encode(m.Slot), nil
}

// relay detects peers that are stuck behind on a boot, and wakes their shipping tasks after relayAfter.
func (m *Member) relay(now time.Time) {
	for _, p := range m.peers {
		for b, n := range m.machine.seen {
			known := p.behind[b]
			switch {
			case p.seen[b] >= n:
				delete(p.behind, b)
			case known.since.IsZero() || known.number != p.seen[b]:
				p.behind[b] = lag{p.seen[b], now}
			case now.Sub(known.since) >= relayAfter:
				p.more.Notify()
			}
		}
	}
}

// brings reports whether this host should ship the operations of a boot to a peer: its own at once, and those of other
// hosts if the peer has been stuck for relayAfter.
func (m *Member) brings(p *peer, b Boot, now time.Time) bool {
	late, ok := p.behind[b]
	return m.accepts(b) || ok && now.Sub(late.since) >= relayAfter
}

// mayBeForgotten reports whether a peer that reports no operation of a boot may have already expired that boot. It must
// not get the operations again.
func (m *Member) mayBeForgotten(p *peer, b Boot, now time.Time) bool {
	began := m.machine.origins[b]
	old := func(ms int64) bool { return ms != 0 && m.ms(now)-ms > (bootKept-24*time.Hour).Milliseconds() }
	return p.seen[b] == 0 && !m.runs(b, began.host) && (old(m.machine.endOf(b)) || old(began.ms) && m.lacksBoots(now))
}

// isBlank reports whether a peer has no operations of other hosts, because its disk is empty.
func (m *Member) isBlank(p *peer) bool {
	for b := range p.seen {
		if b != p.boot && m.machine.origins[b].host != p.name {
			return false
		}
	}
	return true
}

// lacksBoots reports whether a serving peer has a boot whose origin is unknown here. This host may then have been down
// for a long time.
func (m *Member) lacksBoots(now time.Time) bool {
	for name := range m.peers {
		if !m.roster.serves(name, now) {
			continue
		}
		for b := range m.roster.rows[name].seen {
			if _, known := m.machine.origins[b]; !known {
				return true
			}
		}
	}
	return false
}

// ship sends a peer the operations that it is missing, and reports what is on this host's disk, until the peer leaves
// the slot.
func (m *Member) ship(ctx context.Context, p *peer) {
	for p.more.Wait(ctx) {
		for {
			body, method, ok := m.next(p)
			if !ok {
				break
			}
			if err := m.bring(ctx, p, method, body); err != nil {
				if ctx.Err() != nil {
					return
				}
				m.host.Log.Debug("cannot replicate to a host of a leaderless queue", "host", p.name, "error", err)
				p.more.Notify()
				_ = node.Wait(ctx, m.host.Clock, shipPause)
				break
			}
		}
		m.mu.Lock()
		gone := m.peers[p.name] != p
		m.mu.Unlock()
		if gone {
			return
		}
	}
}

// errAddress means that the topology has no address for a host.
var errAddress = errors.New("the host's address is not known")

// bring sends a peer a shipment or a snapshot, and records the progress in its response.
func (m *Member) bring(ctx context.Context, p *peer, method rpc.Method, body []byte) error {
	if method == MethodState {
		return m.bringState(ctx, p)
	}
	answer, err := m.call(ctx, p, method, body)
	if err != nil {
		return err
	}
	m.learn(p, answer)
	return nil
}

func (m *Member) call(ctx context.Context, p *peer, method rpc.Method, body []byte) (progress, error) {
	address, ok := m.Address(p.name)
	if !ok {
		return progress{}, errAddress
	}
	answer, err := m.Client.CallWithin(ctx, shipTimeout, address, method, body)
	if err != nil {
		return progress{}, err
	}
	return decodeProgress(answer)
}

// learn records a peer's progress.
func (m *Member) learn(p *peer, has progress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p.seen, p.stored, p.state = has.seen, has.stored, nil
	m.settle(m.host.Clock.Now())
}

// next returns the next request for a peer. ok is false if there is none. MethodState means that it needs a snapshot.
func (m *Member) next(p *peer) (body []byte, method rpc.Method, ok bool) {
	now := m.host.Clock.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.peers[p.name] != p || !m.roster.hears(p.name, now) {
		return nil, 0, false // its next heartbeat wakes the task again
	}
	s := shipment{from: m.Self, stored: m.disk.stored}
	left := shipBytes
	for _, b := range m.machine.seen.boots() {
		if p.seen[b] >= m.machine.seen[b] || left <= 0 {
			continue
		}
		if m.mayBeForgotten(p, b, now) {
			if m.isBlank(p) {
				return nil, MethodState, true
			}
			continue
		}
		if !m.brings(p, b, now) {
			continue
		}
		operations, ok := m.machine.since(b, p.seen[b], left)
		if !ok {
			return nil, MethodState, true
		}
		for i, data := range operations {
			s.operations = append(s.operations, encoded{dotOf(b, p.seen[b]+uint64(i)+1), data})
			left -= len(data)
		}
	}
	if len(s.operations) == 0 && !p.tell {
		return nil, 0, false
	}
	p.tell = false
	return s.encode(m.Slot), MethodShip, true
}

// bringState sends a peer a snapshot, because the operations that it is missing are no longer retained.
func (m *Member) bringState(ctx context.Context, p *peer) error {
	m.mu.Lock()
	s := m.machine.snapshot()
	p.state = s.seen
	m.mu.Unlock()
	for number := uint64(0); ; number++ {
		data, last := s.next(partBytes)
		body := (&part{from: m.Self, number: number, last: last, data: data}).encode(m.Slot)
		has, err := m.call(ctx, p, MethodState, body)
		if err != nil {
			return fmt.Errorf("part %d of the state: %w", number, err)
		}
		if last {
			m.host.Log.Info("sent the full state of a slot's leaderless queues to a host",
				"host", p.name, "slot", m.Slot, "parts", number+1)
			m.learn(p, has)
			return nil
		}
	}
}

// HandleShip serves MethodShip. It applies each shipped operation that is the next one of its boot.
func (m *Member) HandleShip(body []byte) (answer []byte, err error) {
	s, err := decodeShipment(body)
	if err != nil {
		return nil, err
	}
	decoded := make([]*operation, len(s.operations))
	for i := range s.operations {
		o := &s.operations[i]
		o.data = slices.Clone(o.data) // a copy, so that it does not keep the whole shipment in memory
		if decoded[i], err = decode(o.data); err != nil {
			return nil, err
		}
	}
	now := m.host.Clock.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.disk.waiting > waitingMax {
		return nil, errWaiting // the sender tries again
	}
	touched := map[uint64]bool{}
	for i, o := range s.operations {
		if b := o.at.boot(); o.at.number() == m.machine.seen[b]+1 {
			m.apply(b, decoded[i], o.data)
			touched[decoded[i].queue] = true
		}
	}
	if p := m.peers[s.from]; p != nil {
		p.stored.raise(s.stored)
	}
	m.settle(now)
	for _, id := range slices.Sorted(maps.Keys(touched)) {
		m.wake(id, now)
	}
	return m.has(), nil
}

func (m *Member) has() []byte { return (&progress{m.machine.seen, m.disk.stored}).encode() }

// errWaiting means that more than waitingMax bytes are waiting for the disk.
var errWaiting = &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: "this host's disk is full or too slow"}

// errArrival means that a snapshot from another host is in progress, which may have all that is missing.
var errArrival = &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: "another host is transferring its state"}

// errPart means that a snapshot part is out of order. The sender starts over.
var errPart = &rpc.RemoteError{Code: rpc.CodeConflict, Message: "this part of the state does not follow the last one"}

// HandleState serves MethodState. It collects the parts of a peer's snapshot, and merges it after the last one.
func (m *Member) HandleState(body []byte) (answer []byte, err error) {
	s, err := decodePart(body)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.host.Clock.Now()
	if a := m.arrival; a != nil && a.from != s.from && now.Sub(a.at) < arrivalPatience {
		return nil, errArrival
	}
	if s.number == 0 {
		m.arrival = &arrival{from: s.from, machine: newMachine()}
	}
	a := m.arrival
	if a == nil || a.from != s.from || a.next != s.number {
		return nil, errPart
	}
	if err := a.machine.load(s.data); err != nil {
		m.arrival = nil
		return nil, err
	}
	a.next, a.at = a.next+1, now
	if s.last {
		before := maps.Clone(m.machine.seen)
		m.machine.merge(a.machine)
		m.arrival = nil
		m.merged(before)
		for id := range m.polls {
			m.wake(id, m.host.Clock.Now())
		}
	}
	return m.has(), nil
}
