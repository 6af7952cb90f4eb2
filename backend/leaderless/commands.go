package leaderless

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/rpc"
)

const (
	// forwardTimeout limits a command that is forwarded to another host.
	forwardTimeout = time.Second
	// barrenElsewhere is how long a host is avoided after a forwarded receive came back empty.
	barrenElsewhere = time.Second
	// fairAfterMs is how much older another host's oldest message must be than this host's to be delivered first.
	fairAfterMs = 1000
)

// task is the state of a command in progress.
type task struct {
	command *queue.Command
	result  *queue.Result
	last    Dot      // the last operation that it made, 0 if none
	must    []string // hosts that must apply that operation
	relaxed bool     // if too few hosts are reachable, fewer copies suffice
	// the hosts to forward a part to; for visibility changes, with the indexes of their changes in the command
	elsewhere map[string][]int
	forwarded bool // another host has executed a part
	fair      bool // the receive is forwarded first, although there are messages here
}

// Do executes a command on a leaderless queue, and returns when enough hosts have the outcome on disk. A receive does
// not wait for that, and commands other than sends accept fewer copies if fewer hosts are reachable. forwarded is true
// if the command comes from another host. The error is a *rpc.RemoteError; with CodeUnknownOutcome the command may have
// taken effect.
func (m *Member) Do(ctx context.Context, c *queue.Command, forwarded bool) (*queue.Result, error) {
	if c.Check() != nil {
		return &queue.Result{Code: queue.BadCommand}, nil
	}
	if err := m.awaitBoot(ctx, forwarded); err != nil {
		return nil, err
	}
	t := &task{command: c, result: &queue.Result{}}
	m.mu.Lock()
	if err := m.serves(forwarded); err != nil {
		m.mu.Unlock()
		return nil, err
	}
	if m.machine.seen[m.boot] > numberMax-queue.BatchMax {
		m.begin()
	}
	err := m.execute(t, forwarded)
	w := m.await(t)
	m.mu.Unlock()
	if err != nil {
		return nil, t.partly(err)
	}
	if w != nil {
		select {
		case <-w.done:
		case <-ctx.Done():
			return nil, m.giveUp(w, "too few hosts stored it in time")
		case <-m.tasks.Context().Done():
			return nil, m.giveUp(w, "this host is shutting down")
		}
	}
	err = m.forward(ctx, t)
	if t.fair && (err != nil || t.result.Code == queue.OK && len(t.result.Messages) == 0) {
		return m.receiveHere(t, err)
	}
	if err != nil {
		return nil, t.partly(err)
	}
	return t.result, nil
}

// receiveHere executes a receive locally after the forwarded one came back empty or failed. Until this host has caught
// up after its start, it returns that failure rather than an empty result.
func (m *Member) receiveHere(t *task, failed error) (*queue.Result, error) {
	here := &task{command: t.command, result: &queue.Result{}}
	m.mu.Lock()
	defer m.mu.Unlock()
	for host := range t.elsewhere {
		m.machine.queue(t.command.Partition.Queue).elsewhere[host] = m.host.Clock.Now()
	}
	if err := m.execute(here, true); err != nil {
		return nil, err
	}
	if failed != nil && len(here.result.Messages) == 0 && !m.goal.reached {
		return nil, failed
	}
	here.result.MissingKeys = append(here.result.MissingKeys, t.result.MissingKeys...)
	return here.result, nil
}

// awaitBoot waits until this host has a boot. It fails at once if clients should use another host meanwhile.
func (m *Member) awaitBoot(ctx context.Context, forwarded bool) error {
	select {
	case <-m.booted:
		return nil
	default:
	}
	if err := m.CheckServing(); err != nil && !forwarded {
		return err
	}
	select {
	case <-m.booted:
		return nil
	case <-ctx.Done():
		return unavailable("this host has just started")
	case <-m.tasks.Context().Done():
		return errClosed
	}
}

// partly turns err into an unknown outcome if a part of the command may have taken effect.
func (t *task) partly(err error) error {
	if t.last == 0 && !t.forwarded {
		return err
	}
	return &rpc.RemoteError{Code: rpc.CodeUnknownOutcome, Message: "partly executed: " + err.Error()}
}

var errClosed = unavailable("this host is shutting down")

func unavailable(reason string) *rpc.RemoteError {
	return &rpc.RemoteError{Code: rpc.CodeUnavailable, Message: reason}
}

// await registers a waiter for the command's last operation. It returns nil if there is nothing to wait for.
func (m *Member) await(t *task) *wait {
	if t.last == 0 {
		return nil
	}
	now := m.host.Clock.Now()
	w := &wait{at: t.last, copies: t.command.Partition.RequiredCopies(), must: t.must, done: make(chan struct{})}
	if t.relaxed {
		w.relaxAt = now.Add(relaxAfter)
	}
	if m.settled(w, now) {
		return nil
	}
	m.waits = append(m.waits, w)
	return w
}

// giveUp cancels a waiter, and returns an unknown outcome.
func (m *Member) giveUp(w *wait, reason string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waits = slices.DeleteFunc(m.waits, func(other *wait) bool { return other == w })
	return &rpc.RemoteError{Code: rpc.CodeUnknownOutcome, Message: reason}
}

// execute executes the local part of a command.
func (m *Member) execute(t *task, forwarded bool) error {
	c, now := t.command, m.host.Clock.Now()
	q := m.machine.queue(c.Partition.Queue)
	q.advance(m.ms(now))
	s := &q.settings
	switch {
	case s.dropped:
		t.result.Code = queue.QueueDropped
	case c.Kind == queue.KindConfigure, c.Kind == queue.KindDrop:
		m.configure(t, q, now)
	case c.Kind == queue.KindTransfer && !c.Transfer.Origin.FromBackup():
		// the target of a move was deleted, and a leaderless queue has its name
		t.result.Code = queue.QueueDropped
	case s.version == 0 || c.SettingsVersion > s.version:
		t.result.Code = queue.NeedSettings
	case s.dropAtMs != 0 && (c.Kind != queue.KindSend || c.SettingsVersion != s.version):
		// only a topic sends with the version of the deletion; see backend/queue/drop.go
		t.result.Code = queue.QueueDropped
	case c.SettingsVersion < s.version:
		t.result.Code = queue.StaleSettings
	default:
		return m.dispatch(t, q, now, forwarded)
	}
	return nil
}

// dispatch executes a command whose settings version has been checked.
func (m *Member) dispatch(t *task, q *contents, now time.Time, forwarded bool) error {
	c := t.command
	if c.Kind == queue.KindSend || c.Kind == queue.KindTransfer {
		if err := m.checkFits(c); err != nil {
			return err
		}
	}
	switch c.Kind {
	case queue.KindSend:
		return m.send(t, now)
	case queue.KindReceive:
		return m.receive(t, q, now, forwarded)
	case queue.KindDelete:
		m.remove(t, q, now)
	case queue.KindVisibility:
		return m.changeVisibility(t, q, now, forwarded)
	case queue.KindPurge:
		t.last = m.do(&operation{kind: kindPurge, queue: c.Partition.Queue, upTo: maps.Clone(m.machine.seen)})
		t.must, t.relaxed = m.roster.members, true
		t.elsewhere = map[string][]int{}
		for name := range m.peers {
			// it may have accepted messages that have not arrived here
			if !forwarded && m.roster.hears(name, now) && m.peers[name].boot != 0 && !m.roster.isSole() {
				t.elsewhere[name] = nil
			}
		}
	case queue.KindTransfer:
		return m.takeBack(t, now)
	case queue.KindMoveTask:
		if c.MoveTask.Operation != queue.TaskList { // a leaderless queue is never a dead-letter queue, so it has no tasks
			t.result.Code = queue.BadCommand
		}
	default:
		t.result.Code = queue.BadCommand
	}
	return nil
}

// configure creates, changes, deletes or restores a queue.
func (m *Member) configure(t *task, q *contents, now time.Time) {
	c, old := t.command, &q.settings
	var changed settings
	switch {
	case c.Settings != nil:
		changed = settings{version: c.Settings.Version, fromCatalog: *c.Settings}
	case c.SoftDelete != nil:
		changed = settings{version: c.SoftDelete.Settings.Version, fromCatalog: c.SoftDelete.Settings,
			dropAtMs: m.ms(now) + c.SoftDelete.KeepMs}
	default:
		changed = settings{version: old.version, fromCatalog: old.fromCatalog, dropAtMs: m.ms(now), dropped: true}
	}
	changed.partition = c.Partition.Partition
	switch {
	case changed.later(old):
	case changed.version == old.version && (changed.dropAtMs != 0) == (old.dropAtMs != 0):
		// the first attempt may not be stored yet
	case old.dropAtMs != 0:
		t.result.Code = queue.QueueDropped
		return
	default:
		t.result.Code = queue.StaleSettings
		return
	}
	t.last = m.do(&operation{kind: kindSettings, queue: c.Partition.Queue, settings: changed})
	t.must, t.relaxed = m.roster.members, true
}

// send stores messages.
func (m *Member) send(t *task, now time.Time) error {
	if m.disk.waiting > waitingMax {
		return errWaiting
	}
	there := 1
	for name := range m.peers {
		if m.roster.hears(name, now) {
			there++
		}
	}
	if need := min(t.command.Partition.RequiredCopies(), len(m.peers)+1); there < need && !m.roster.isSole() {
		return unavailable(fmt.Sprintf("%d hosts must store a message, but only %d can be reached", need, there))
	}
	id := t.command.Partition.Queue
	sentMs := m.sentMs(m.machine.queue(id), now)
	for i := range t.command.Sends {
		sent := &t.command.Sends[i]
		var err error
		if t.last, err = m.keep(m.boot, id, sentMs, m.ms(now), sent); err != nil {
			return err
		}
		t.result.Sent = append(t.result.Sent, queue.Sent{MessageID: sent.MessageID, Seq: uint64(t.last)})
	}
	m.wake(id, now)
	return nil
}

// keep stores a message with the next operation of a boot. Its delay begins at fromMs.
func (m *Member) keep(b Boot, id uint64, sentMs, fromMs int64, sent *queue.Send) (Dot, error) {
	o := operation{kind: kindSend, queue: id}
	o.message.sentMs, o.message.visibleAtMs, o.message.send = sentMs, fromMs+sent.DelayMs, sent
	data := o.encode()
	kept, err := decode(data) // a copy, so that the command's much larger buffer is not retained
	if err != nil {
		return 0, err
	}
	return m.apply(b, kept, data), nil
}

// receive delivers the visible messages for which this host is responsible. If there are none, it marks the command to
// be forwarded to the host that has the most.
func (m *Member) receive(t *task, q *contents, now time.Time, forwarded bool) error {
	if q.stats().InFlight >= queue.InFlightMax {
		t.result.Code = queue.OverLimit
		return nil
	}
	wanted := t.command.Receive
	opener := wanted.Filter()
	elsewhere := map[string]int{}
	var taken, exhausted []message
	if clock, ok := m.roster.clock(now); ok && m.roster.handsOut {
		q.expire(clock, m.ms(now))
	}
	boots := q.boots()
	if host := m.longestWaiting(q, boots, now); host != m.Self && !forwarded {
		t.elsewhere, t.fair = map[string][]int{host: nil}, true
		return nil
	}
	m.turn++
	for i := range boots {
		b := boots[(i+m.turn)%len(boots)]
		host, ok := m.roster.first(m.machine.origins[b].host, now)
		if !ok {
			continue
		}
		if host != m.Self {
			elsewhere[host] += q.visible[b].Len()
			continue
		}
		q.visible[b].Ascend(func(p place) bool {
			if len(taken) == wanted.Max || opener.ScanLimitReached() {
				return false
			}
			stored, _ := q.get(p.dot)
			switch {
			case !opener.CanDecrypt(stored.send.DataKey):
			case m.exhausted(q, &stored, now, wanted.NoRedrive):
				exhausted = append(exhausted, stored)
			default:
				taken = append(taken, stored)
			}
			return len(exhausted) < asideMax
		})
	}
	m.setAside(t.command.Partition.Queue, exhausted, now)
	for _, stored := range taken {
		t.result.Messages = append(t.result.Messages, m.handOut(q, stored, t.command, now))
	}
	t.result.MissingKeys = opener.MissingKeys
	if len(taken) > 0 {
		return nil
	}
	q.barren = now
	if !forwarded && len(elsewhere) > 0 {
		// A host that just came back empty may have newer information about these messages than this one.
		had := func(host string) int {
			if now.Sub(q.elsewhere[host]) < barrenElsewhere {
				return 0
			}
			return elsewhere[host]
		}
		most := slices.MaxFunc(slices.Sorted(maps.Keys(elsewhere)), func(a, b string) int {
			return cmp.Compare(had(a), had(b))
		})
		t.elsewhere = map[string][]int{most: nil}
	}
	return nil
}

// longestWaiting returns the host that should serve a receive: another one if it has a message that is much older than
// all that this one delivers. A client always uses the same host, and would otherwise get the others' messages only
// when none are left here.
func (m *Member) longestWaiting(q *contents, boots []Boot, now time.Time) string {
	here, there, longest := int64(math.MaxInt64), int64(math.MaxInt64), m.Self
	for _, b := range boots {
		oldest, some := q.visible[b].Min()
		host, ok := m.roster.first(m.machine.origins[b].host, now)
		switch {
		case !some || !ok:
		case host == m.Self:
			here = min(here, oldest.ms)
		case oldest.ms < there && m.roster.hears(host, now) && now.Sub(q.elsewhere[host]) >= barrenElsewhere:
			there, longest = oldest.ms, host
		}
	}
	if here == math.MaxInt64 || there > here-fairAfterMs {
		return m.Self
	}
	return longest
}

// handOut hides a message and returns it as its consumer gets it. The response does not wait for the disk: at worst the
// message is delivered again.
func (m *Member) handOut(q *contents, stored message, c *queue.Command, now time.Time) queue.Message {
	nowMs := m.ms(now)
	h := hold{receives: stored.receives + 1, visibleAtMs: nowMs + c.Receive.VisibilityMs, firstReceiveMs: nowMs,
		lastReceiveMs: nowMs}
	m.do(&operation{kind: kindHold, queue: c.Partition.Queue, target: stored.dot, hold: h})
	held, _ := q.get(stored.dot)
	return held.delivery()
}

// delivery returns the message as its latest receiver gets it.
func (m *message) delivery() queue.Message {
	delivered := m.send.ToMessage()
	delivered.Seq = uint64(m.dot)
	delivered.Receive = m.receives
	delivered.SentMs = m.sentMs
	delivered.FirstReceiveMs = m.firstReceiveMs
	return delivered
}

// remove deletes messages, which any host can do. The host that delivers a message must apply the delete before the
// client gets its response, or it would deliver the message again.
func (m *Member) remove(t *task, q *contents, now time.Time) {
	t.relaxed = true
	t.result.Codes = make([]queue.Code, len(t.command.Deletes))
	for i, handle := range t.command.Deletes {
		d := Dot(handle.Seq)
		if stored, _ := q.get(d); handle.Receive == queue.AnyReceipt && stored.receives > 0 &&
			stored.visibleAtMs > m.ms(now) {
			t.result.Codes[i] = queue.HandleExpired // it is in flight
			continue
		}
		stored, _ := q.get(d)
		t.result.TimeDelete(handle, queue.OK, queue.Deliveries{Count: stored.receives,
			FirstMs: stored.firstReceiveMs, LastMs: stored.lastReceiveMs, VisibleAtMs: stored.visibleAtMs}, m.ms(now))
		// If it is gone, the first attempt to delete it may not be stored yet.
		t.last = m.do(&operation{kind: kindRemove, queue: t.command.Partition.Queue, target: d})
		if host, ok := m.roster.first(m.machine.origins[d.boot()].host, now); ok {
			t.must = append(t.must, host)
		}
	}
}

// changeVisibility changes visibility timeouts. Changes to messages that another host delivers are forwarded, because
// deadlines use the delivering host's clock.
func (m *Member) changeVisibility(t *task, q *contents, now time.Time, forwarded bool) error {
	t.relaxed = true
	t.result.Codes = make([]queue.Code, len(t.command.Changes))
	t.elsewhere = map[string][]int{}
	for i := range t.command.Changes {
		change := &t.command.Changes[i]
		stored, ok := q.get(Dot(change.Seq))
		if !ok && m.machine.seen.covers(Dot(change.Seq)) {
			t.result.Codes[i] = queue.NotInFlight
			continue
		}
		host, known := m.roster.first(m.machine.origins[Dot(change.Seq).boot()].host, now)
		if !forwarded && known && host != m.Self {
			t.elsewhere[host] = append(t.elsewhere[host], i)
			continue
		}
		if !ok || !known {
			return unavailable("the host that delivers the message is not known yet")
		}
		t.result.Codes[i] = m.changeOne(t, &stored, change.VisibilityMs, m.ms(now))
		if change.Failed && t.result.Codes[i] == queue.OK && m.exhausted(q, &stored, now, false) {
			stored, _ = q.get(stored.dot) // with its new hold
			m.setAside(t.command.Partition.Queue, []message{stored}, now)
		}
	}
	return nil
}

func (m *Member) changeOne(t *task, stored *message, visibilityMs, nowMs int64) queue.Code {
	if visibilityMs > 0 && (nowMs-stored.lastReceiveMs)/1000*1000+visibilityMs > queue.VisibilityMsMax {
		return queue.VisibilityTooLong
	}
	h := stored.hold
	h.changes, h.visibleAtMs = h.changes+1, nowMs+visibilityMs
	t.last = m.do(&operation{kind: kindHold, queue: t.command.Partition.Queue, target: stored.dot, hold: h})
	return queue.OK
}

// forward sends other hosts their parts of a command, and adds their responses to the result.
func (m *Member) forward(ctx context.Context, t *task) error {
	for _, host := range slices.Sorted(maps.Keys(t.elsewhere)) {
		part := *t.command
		places := t.elsewhere[host]
		if part.Kind == queue.KindVisibility {
			part.Changes = nil
			for _, i := range places {
				part.Changes = append(part.Changes, t.command.Changes[i])
			}
		}
		address, ok := m.Address(host)
		if !ok {
			return unavailable(errAddress.Error())
		}
		answer, err := m.Client.CallWithin(ctx, forwardTimeout, address, MethodForward, backend.EncodeExecute(m.Slot, &part))
		if err != nil {
			return forwarded(host, err)
		}
		result, err := queue.DecodeResult(answer)
		if err != nil {
			return forwarded(host, err)
		}
		if part.Kind == queue.KindReceive && len(result.Messages) == 0 {
			m.mu.Lock()
			m.machine.queue(part.Partition.Queue).elsewhere[host] = m.host.Clock.Now()
			m.mu.Unlock()
		}
		if result.Code != queue.OK || part.Kind != queue.KindVisibility || len(result.Codes) != len(places) {
			*t.result = result
			places = nil
		}
		if result.Code != queue.OK { // the caller handles the code and retries, also on hosts that are done
			return nil
		}
		for k, i := range places {
			t.result.Codes[i] = result.Codes[k]
		}
		t.forwarded = true
	}
	return nil
}

// forwarded converts the error of a forwarded command into a *rpc.RemoteError.
func forwarded(host string, err error) error {
	if refusal, ok := errors.AsType[*rpc.RemoteError](err); ok {
		return refusal
	}
	code := rpc.CodeUnknownOutcome
	if errors.Is(err, rpc.ErrNotSent) {
		code = rpc.CodeUnavailable
	}
	return &rpc.RemoteError{Code: code, Message: fmt.Sprintf("%s, which delivers the message: %v", host, err)}
}
