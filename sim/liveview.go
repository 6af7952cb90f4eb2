package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/measure"
	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// This file has what a person sees of an interactive run: the hosts, the counts of the queues, and one message.

// View is a snapshot of a run, for display.
type View struct {
	At time.Duration
	// Open says that faults and messages can still be added. EndsAt is when that ends, or 0 if the run waits for End.
	Open   bool
	EndsAt time.Duration
	// Distance is the network latency between two data centers, one way.
	Distance time.Duration
	Hosts    []HostView
	// Traffic counts the bytes that have arrived since the previous Look. Its keys are "FROM TO", two host names.
	Traffic map[string]int
	Queues  []QueueView
	// Message is the message that Look was asked to follow. Written is the body of the latest of Scenario.Messages whose
	// time has come.
	Message MessageView
	Written string
	// Story lists the notable events since the previous Look.
	Story []outcome.Moment
}

// HostView is a host of a View.
type HostView struct {
	Name, Role string
	Zone       int
	Running    bool
	// Leads are the Raft groups that the host believes it leads. HasVIP says that it holds a virtual IP address.
	Leads  []string
	HasVIP bool
	// Faults are the active faults on the host. Cut lists the hosts that its packets cannot reach.
	Faults []FaultView
	Cut    []string
}

// FaultView is an active fault. Number is its number for Lift, or -1 if it is one of the scenario's own faults.
type FaultView struct {
	Number int
	Kind   scenario.FaultKind
}

// QueueView holds the settings and the message counts of a queue.
type QueueView struct {
	Name string
	// Replication is the queue's attribute ChasquiReplication. NeedsLeader says that only "leader" is possible.
	Replication string
	NeedsLeader bool
	// DeadLetters says that another queue moves messages to this one. They count for the queue to which they were sent.
	DeadLetters bool
	// Sent counts the acknowledged messages. Each of them is either Received or Waiting. Repeated counts those that were
	// delivered more than once, whether the queue has redelivered one copy or a retry has stored a second one.
	Sent, Received, Waiting, Repeated int
	// Rejected counts the sends that got an error, and Unknown those that got no response.
	Rejected, Unknown int
	// Slowest is the highest latency among the sends that are in progress, or ended within the last second.
	Slowest time.Duration
}

// Period says what the clients of a queue have experienced since some time.
type Period struct {
	// Sent counts the acknowledged sends that began in the period, and Rejected the sends that got an error in it.
	Sent, Rejected int
	// Slowest is the longest time that a send has waited, including sends that are still in progress.
	Slowest time.Duration
	// Repeated counts the messages that were delivered again in the period.
	Repeated int
	// Backlog counts the messages that were waiting when the period began, and Remaining those of them that still are.
	Backlog, Remaining int
}

// MessageView shows the progress of one message.
type MessageView struct {
	Body, Queue string
	// Text is set for one of Scenario.Messages.
	Text string
	// Events are in order of time. The first one is the beginning of the send.
	Events []MessageEvent
	// Copies says, for each backend host, where it keeps its copy of the message.
	Copies map[string]outcome.Place
}

// MessageEvent is a step on the way of a message. Detail names the host, the consumer or the error.
type MessageEvent struct {
	At     time.Duration
	Kind   MessageEventKind
	Detail string
}

// MessageEventKind says what has happened to a message.
type MessageEventKind string

// The kinds of MessageEvent.
const (
	MessageSent         MessageEventKind = "sent"
	MessageSynced       MessageEventKind = "synced"
	MessageAcknowledged MessageEventKind = "acknowledged"
	MessageRejected     MessageEventKind = "rejected"
	MessageUnanswered   MessageEventKind = "unanswered"
	MessageReceived     MessageEventKind = "received"
	MessageDeleted      MessageEventKind = "deleted"
)

// Look returns the state of the run. body selects the message to follow; an empty body selects the latest one.
func (l *Live) Look(body string) View {
	r := l.run
	v := View{
		At: r.World.Now(), Open: l.isOpen(), Distance: r.Scenario.Network.Far, Traffic: l.traffic,
		Story: slices.Clone(r.Result.Story[l.storySeen:]),
	}
	if r.Scenario.FaultyPhase < scenario.PhaseMax {
		v.EndsAt = r.Scenario.FaultyPhase
	}
	l.traffic = map[string]int{}
	l.storySeen = len(r.Result.Story)
	for _, m := range v.Story {
		l.trackLeaders(&m)
	}
	v.Hosts = l.hostViews()
	var writtenAt time.Duration
	for number, m := range r.Scenario.Messages {
		if writtenAt <= m.At && m.At <= v.At {
			writtenAt = m.At
			v.Written = workload.SingleToken(number)
		}
	}
	if r.Clients != nil {
		history := r.PeekHistory()
		v.Queues = queueViews(r.Scenario.Workload.Queues, history, v.At)
		v.Message = l.messageView(history, body)
	}
	return v
}

func (l *Live) hostViews() (views []HostView) {
	r := l.run
	var holders []*world.Host
	for _, ip := range cluster.VIPs(&r.Scenario.Topology) {
		holders = append(holders, r.World.Holders(ip)...)
	}
	for _, m := range r.Cluster.Members {
		h := HostView{
			Name: m.Spec.Name, Role: m.Spec.Role, Zone: m.Spec.Zone, Running: m.Host.Running(),
			Leads: l.groupsLedBy[m.Spec.Name], HasVIP: slices.Contains(holders, m.Host),
		}
		for _, a := range r.Faults.Active {
			if slices.Contains(a.Hosts, m) {
				h.Faults = append(h.Faults, FaultView{Number: l.injected(a.At), Kind: a.Kind})
			}
		}
		for _, other := range r.Cluster.Members {
			if r.Faults.IsCut(m, other) {
				h.Cut = append(h.Cut, other.Spec.Name)
			}
		}
		views = append(views, h)
	}
	return views
}

// trackLeaders updates l.groupsLedBy from one event of the story.
func (l *Live) trackLeaders(m *outcome.Moment) {
	if len(m.Hosts) == 0 {
		return
	}
	host := m.Hosts[0]
	words := strings.Fields(m.Text)
	switch m.Kind {
	case "leads": // HOST leads GROUP in term N
		l.groupsLedBy[host] = append(l.groupsLedBy[host], words[2])
	case "follows": // HOST no longer leads GROUP
		l.groupsLedBy[host] = slices.DeleteFunc(l.groupsLedBy[host], func(group string) bool { return group == words[4] })
	case "boot", "crash", "exit":
		delete(l.groupsLedBy, host)
	}
}

// queueViews returns the message counts of the scenario's queues. They count as the table of "sim replay" does.
func queueViews(all []workload.Queue, history []linearizability.Operation, now time.Duration) []QueueView {
	queues := map[string]*QueueView{}
	views := make([]QueueView, len(all))
	for i, q := range all {
		views[i] = QueueView{Name: q.Name, Replication: replicationOf(&q), NeedsLeader: q.FIFO() || q.Delivery != ""}
		views[i].DeadLetters = slices.ContainsFunc(all, func(from workload.Queue) bool { return from.DeadLetter == q.Name })
		queues[q.Name] = &views[i]
	}
	for _, j := range measure.Journeys(history) {
		if q := queues[j.Send.Queue]; q != nil {
			q.countMessage(j)
		}
	}
	for i := range history {
		if op := &history[i]; op.Kind == linearizability.Send && queues[op.Queue] != nil {
			queues[op.Queue].countSend(op, now)
		}
	}
	return views
}

func replicationOf(q *workload.Queue) string {
	switch {
	case q.Asynchronous:
		return "asynchronous"
	case q.Leaderless:
		return "leaderless"
	}
	return "leader"
}

func (q *QueueView) countMessage(j *measure.Journey) {
	q.Sent++
	if len(j.Arrivals) == 0 {
		q.Waiting++
	} else {
		q.Received++
	}
	if j.Repeated() {
		q.Repeated++
	}
}

func (q *QueueView) countSend(op *linearizability.Operation, now time.Duration) {
	switch endOfSend(op, now) {
	case MessageRejected:
		q.Rejected++
	case MessageUnanswered:
		q.Unknown++
	}
	if op.Return > int64(now-time.Second) {
		q.Slowest = max(q.Slowest, time.Duration(op.Return-op.Call))
	}
}

// endOfSend says how a send has ended, or returns "" while it is in progress. Then its Return is not before now.
func endOfSend(op *linearizability.Operation, now time.Duration) MessageEventKind {
	switch {
	case op.Outcome == linearizability.OK:
		return MessageAcknowledged
	case op.Outcome == linearizability.Failed:
		return MessageRejected
	case op.Return < int64(now):
		return MessageUnanswered
	}
	return ""
}

// Measure returns, for each queue, the period from a time until now.
func (l *Live) Measure(from time.Duration) map[string]Period {
	return measurePeriods(l.run.PeekHistory(), int64(from))
}

func measurePeriods(history []linearizability.Operation, from int64) map[string]Period {
	periods := map[string]Period{}
	for i := range history {
		op := &history[i]
		if op.Kind != linearizability.Send {
			continue
		}
		p := periods[op.Queue]
		if op.Return >= from {
			p.Slowest = max(p.Slowest, time.Duration(op.Return-op.Call))
		}
		if op.Return >= from && op.Outcome == linearizability.Failed {
			p.Rejected++
		}
		if op.Call >= from && op.Outcome == linearizability.OK {
			p.Sent++
		}
		periods[op.Queue] = p
	}
	for _, j := range measure.Journeys(history) {
		p := periods[j.Send.Queue]
		if j.Repeated() && slices.Max(j.Arrivals) >= from {
			p.Repeated++
		}
		switch {
		case j.Send.Return >= from:
		case len(j.Arrivals) == 0:
			p.Backlog++
			p.Remaining++
		case slices.Min(j.Arrivals) >= from:
			p.Backlog++
		}
		periods[j.Send.Queue] = p
	}
	return periods
}

// messageView follows the message with a body, or the last of all if body is empty.
func (l *Live) messageView(history []linearizability.Operation, body string) MessageView {
	var send *linearizability.Operation
	for i := range history {
		if op := &history[i]; op.Kind == linearizability.Send && (body == "" || op.Body == body) {
			send = op
		}
	}
	if send == nil {
		return MessageView{}
	}
	r := l.run
	m := MessageView{Body: send.Body, Queue: send.Queue, Copies: map[string]outcome.Place{}}
	m.Events = messageEvents(history, r.Result.Copies, send, r.World.Now())
	for number, written := range r.Scenario.Messages {
		if workload.SingleToken(number) == m.Body {
			m.Text = written.Text
		}
	}
	for _, host := range r.Cluster.Members {
		if host.Copies != nil {
			m.Copies[host.Spec.Name] = host.Copies.Where[m.Body]
		}
	}
	return m
}

// messageEvents returns what has happened to the message of a send.
func messageEvents(history []linearizability.Operation, copies []outcome.Copy, send *linearizability.Operation,
	now time.Duration) []MessageEvent {
	events := []MessageEvent{{At: time.Duration(send.Call), Kind: MessageSent}}
	for _, c := range copies {
		if c.Body == send.Body && c.Where == outcome.OnDisk {
			events = append(events, MessageEvent{c.At, MessageSynced, c.Host})
		}
	}
	if end := endOfSend(send, now); end != "" {
		events = append(events, MessageEvent{time.Duration(send.Return), end, send.Error})
	}
	received := map[string]bool{} // by message ID, of which a retried send can have several
	for i := range history {
		op := &history[i]
		for _, got := range op.Messages {
			if got.Body == send.Body {
				received[got.MessageID] = true
				events = append(events, MessageEvent{time.Duration(op.Return), MessageReceived, op.Client})
			}
		}
		if op.Kind == linearizability.Delete && op.Outcome == linearizability.OK && received[op.MessageID] {
			events = append(events, MessageEvent{time.Duration(op.Return), MessageDeleted, op.Client})
		}
	}
	slices.SortStableFunc(events, func(a, b MessageEvent) int { return cmp.Compare(a.At, b.At) })
	return events
}
