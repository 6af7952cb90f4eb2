package exam

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// eventsMax bounds what is recorded of a queue. After that its messages meet no more surprises.
const eventsMax = 100_000

// excerptMax bounds how many characters of a message the report shows.
const excerptMax = 40

// Exam examines the consumers of some queues. Its methods may be called concurrently.
type Exam struct {
	names []string
	// The surprises are derived from seed, or restricted to the steps in only.
	seed   uint64
	only   []Step
	chosen bool

	mu       sync.Mutex // guards all below
	subjects []*subject // in the order of their first requests
	told     string
	broken   bool
	failed   bool // the tests
}

// New returns an exam for the consumers of the queues with these names. The seed chooses the surprises.
func New(seed uint64, queues []string) *Exam { return &Exam{seed: seed, names: queues} }

// Only returns an exam with these surprises, or with none.
func Only(steps []Step, queues []string) *Exam {
	return &Exam{only: steps, chosen: true, names: queues}
}

// SetTestsFailed records the result of the tests for all later reports.
func (e *Exam) SetTestsFailed(failed bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.failed = failed
}

// plan returns the surprises for a message.
func (e *Exam) plan(s *subject, number uint64) (steps []Step) {
	if !e.chosen {
		step := Step{Surprise: surpriseOf(e.seed, s.Name, s.Promise, number), Message: number}
		if len(e.names) > 1 {
			step.Queue = s.Name
		}
		if step.Surprise == None {
			return nil
		}
		return []Step{step}
	}
	for _, step := range e.only {
		if step.Message == number && step.isFor(s) && step.Surprise.happensOn(s.Promise) {
			steps = append(steps, step)
		}
	}
	return steps
}

func (s Step) isFor(queue *subject) bool { return s.Queue == "" || s.Queue == queue.Name }

// Queue is what an exam must know of a queue.
type Queue struct {
	ID   uint64 // differs between two queues that have the same name one after the other
	Name string
	Promise
	// MaxReceives is how often a message is delivered before it moves to a dead-letter queue, 0 if it never does.
	MaxReceives int
}

// Promise is how far a queue keeps surprises away by itself.
type Promise int

// The promises. Each has those before it.
const (
	// Standard queues promise no more than SQS does.
	Standard Promise = iota
	// OneAtATime queues deliver a message to one consumer at a time.
	OneAtATime
	// FIFO queues also keep the order of each message group.
	FIFO
)

// Call is one request about messages of a queue.
type Call struct {
	Queue   Queue
	At      time.Time
	Action  string // its name, such as DeleteMessage
	Request string // its id
	// Invocation is the same in all tries of an SDK. It is empty if the client names none.
	Invocation string
}

// Sent is a message that was stored.
type Sent struct {
	ID string
	// Number is the sequence number, 0 if the answer of the queue does not have it.
	Number               uint64
	Group, Deduplication string
	Body                 []byte
	BodyIdentity         string // differs between different bodies
	Sending                     // with the delay that it has got
}

// Received is a message that was received.
type Received struct {
	ID      string
	Number  uint64
	Receive int // how often it has been received, this time included
	Handle  string
	Body    []byte
}

// subject is one queue under examination.
type subject struct {
	Queue
	events     []event
	lives      map[string]*life    // by the id of the message
	deliveries map[string]delivery // by the receipt handle
	// refusesUntil is when the last outage ends, and asked when a consumer last asked for messages.
	refusesUntil, asked time.Time
	spared              []Surprise // that would have brought a message to the dead-letter queue
	sends               uint64     // messages that were to be sent
	met                 []meeting
	failing             map[string]Surprise // what happens to all tries of a call, by its invocation
	next                []string            // handles of messages with a surprise for the next receive
	held                []time.Time         // when the messages were sent that others overtake
	habits              Habits
}

// meeting is a surprise that has happened.
type meeting struct {
	step    Step
	message string // its id
}

// life is what the exam has to remember of a message until the next request about it.
type life struct {
	number   uint64
	receives int
	due      []Step // surprises that are still to come
	// copy is the receive that will bring the second copy, from copyAt on. It is 0 if there is none.
	copy   int
	copyAt time.Time
}

// awaits reports whether a surprise is still to come.
func (l *life) awaits(kind Surprise) bool {
	return slices.ContainsFunc(l.due, func(s Step) bool { return s.Surprise == kind })
}

// meet takes a surprise that is due, and notes it unless it is spared.
func (s *subject) meet(message string, kind Surprise, spared bool) Step {
	l := s.lives[message]
	at := slices.IndexFunc(l.due, func(s Step) bool { return s.Surprise == kind })
	step := l.due[at]
	l.due = slices.Delete(l.due, at, at+1)
	if spared {
		s.spared = append(s.spared, kind)
	} else {
		s.met = append(s.met, meeting{step, message})
	}
	return step
}

type delivery struct {
	message string
	receive int
}

// Examines reports whether the messages of a queue meet surprises.
func (e *Exam) Examines(name string) bool { return slices.Contains(e.names, name) }

// subjectOf returns the queue of a request, nil once too much has been recorded. The caller holds the lock.
func (e *Exam) subjectOf(q Queue) *subject {
	at := slices.IndexFunc(e.subjects, func(s *subject) bool { return s.ID == q.ID })
	if at < 0 {
		at = len(e.subjects)
		e.subjects = append(e.subjects, &subject{
			lives: map[string]*life{}, deliveries: map[string]delivery{}, failing: map[string]Surprise{},
		})
	}
	s := e.subjects[at]
	s.Queue = q // whose settings may have changed
	if len(s.events) >= eventsMax {
		return nil
	}
	return s
}

// Sent records messages that were sent. It reports whether the sender must get no answer.
func (e *Exam) Sent(c Call, messages []Sent) (lost bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.subjectOf(c.Queue)
	if s == nil {
		return false
	}
	for i := range messages {
		m := &messages[i]
		if m.Number > 0 {
			if s.lifeOf(e, m.ID, m.Number).awaits(LostSend) {
				s.meet(m.ID, LostSend, false)
				lost = true
			}
			continue
		}
		// On a standard queue the repeated send makes another message. That must not be lost too.
		for _, step := range e.plan(s, m.Sending.Number) {
			if step.Surprise == LostSend && s.failing[c.Invocation] != LostSend {
				s.met = append(s.met, meeting{step, m.ID})
				lost = true
			}
		}
	}
	if lost && c.Invocation != "" {
		s.failing[c.Invocation] = LostSend
	}
	for i := range messages {
		m := &messages[i]
		happened := sent
		if lost {
			happened = sendLost
		}
		s.events = append(s.events, event{at: c.At, what: happened, message: m.ID, request: c.Request, content: content{
			number: m.Number, group: m.Group, deduplication: m.Deduplication, excerpt: excerpt(m.Body),
			bodyIdentity: m.BodyIdentity,
		}})
		if m.Delay > 0 {
			s.held = append(s.held, c.At)
			s.met = append(s.met, meeting{Step{Surprise: Overtaken, Message: m.Sending.Number}, m.ID})
			s.events = append(s.events, event{at: c.At, what: overtaken, message: m.ID, request: c.Request})
		}
	}
	return lost
}

// Refuses reports whether a request must be answered 503, without being executed. handles are those that the request
// names, none if it is a receive. The messages of a delete must be made visible on a standard queue, and so must those
// that [Exam.Deletes] has spared: otherwise the tests would wait for the visibility timeout.
func (e *Exam) Refuses(c Call, handles []string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.subjectOf(c.Queue)
	if s == nil {
		return false
	}
	kind := RefusedReceive
	switch {
	case len(handles) == 0:
		s.asked = c.At
	case strings.HasPrefix(c.Action, "Delete"):
		kind = RefusedDelete
	default:
		kind, s.habits.Extends = RefusedExtension, true
	}
	spares := func(handle string) bool {
		life := s.lives[s.deliveries[handle].message]
		return life != nil && !s.hasRoom(life.receives)
	}
	if slices.ContainsFunc(handles, spares) || !s.fails(c, kind, handles) && !c.At.Before(s.refusesUntil) {
		return false
	}
	for _, handle := range handles {
		s.note(c, refused, handle)
	}
	return true
}

// fails reports whether a call fails for good: it is the first one that a surprise of this kind waits for, or another
// try of the same call.
func (s *subject) fails(c Call, kind Surprise, handles []string) bool {
	if s.failing[c.Invocation] == kind {
		return true
	}
	begins := false
	for _, handle := range handles {
		message := s.deliveries[handle].message
		if life := s.lives[message]; life != nil && life.awaits(kind) {
			s.meet(message, kind, false)
			begins = true
		}
	}
	if len(handles) == 0 {
		for _, handle := range s.next {
			if message := s.deliveries[handle].message; !begins && s.lives[message].awaits(kind) {
				s.meet(message, kind, false)
				s.note(c, nextFails, handle)
				begins = true
			}
		}
	}
	if begins && c.Invocation != "" {
		s.failing[c.Invocation] = kind
	}
	return begins
}

// Empties reports whether a receive must be answered without messages, and not be executed. short says that it does
// not wait for messages.
func (e *Exam) Empties(c Call, short bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.subjectOf(c.Queue)
	if s == nil || !short {
		return false
	}
	s.habits.PollsShortly = true
	return s.fails(c, EmptyReceive, nil)
}

// Room returns how many messages a receive may take that asks for so many. A place stays free for a Double.
func (e *Exam) Room(c Call, asked int64) int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.subjectOf(c.Queue)
	if s == nil || asked < 2 {
		return asked
	}
	s.habits.ReceivesBatches = true
	due := int64(0)
	for _, step := range e.only {
		met := func(m meeting) bool { return m.step == step }
		if step.Surprise == Double && step.isFor(s) && s.Promise == Standard && !slices.ContainsFunc(s.met, met) {
			due++
		}
	}
	return asked - min(due, asked/2)
}

// Doubles reports whether a message that was just received must be in the answer once more. The answer has room.
func (e *Exam) Doubles(c Call, handle string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.subjectOf(c.Queue)
	if s == nil {
		return false
	}
	message := s.deliveries[handle].message
	if life := s.lives[message]; life == nil || !life.awaits(Double) {
		return false
	}
	s.meet(message, Double, false)
	s.note(c, doubled, handle)
	return true
}

// Held returns how many messages wait so that others overtake them. The queue has them as delayed, but no client has
// asked for that: at SQS they would count as visible.
func (e *Exam) Held(c Call) (held int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	at := slices.IndexFunc(e.subjects, func(s *subject) bool { return s.ID == c.Queue.ID })
	if at < 0 {
		return 0
	}
	s := e.subjects[at]
	for _, sent := range s.held {
		if c.At.Before(sent.Add(overtakenFor)) {
			held++
		}
	}
	return held
}

// Shown is a message that must be made visible after some time.
type Shown struct {
	Index int // in the request or answer
	After time.Duration
}

// Received records messages that were received, and are hidden from others for the timeout. lost says that the consumer
// must get no answer. The messages in visible must be made visible before it gets one.
func (e *Exam) Received(c Call, timeout time.Duration, messages []Received) (lost bool, visible []Shown) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.subjectOf(c.Queue)
	if s == nil {
		return false, nil
	}
	room := true
	for i := range messages {
		m := &messages[i]
		life := s.lifeOf(e, m.ID, m.Number)
		life.receives = m.Receive
		s.deliveries[m.Handle] = delivery{m.ID, m.Receive}
		room = room && s.hasRoom(m.Receive)
		lost = lost || life.awaits(LostReceive)
	}
	for i := range messages {
		m := &messages[i]
		life := s.lives[m.ID]
		if life.awaits(LostReceive) {
			s.meet(m.ID, LostReceive, !room)
		}
		happened := event{
			at: c.At, what: received, message: m.ID, request: c.Request, receive: m.Receive, until: c.At.Add(timeout),
			content: content{number: m.Number, excerpt: excerpt(m.Body)},
		}
		if lost && room {
			happened.what = receiveLost
			if s.Promise == Standard { // elsewhere no other consumer may have it before the timeout
				visible = append(visible, Shown{Index: i})
			}
		}
		s.events = append(s.events, happened)
		if lost && room {
			continue
		}
		if life.awaits(Copy) {
			if step := s.meet(m.ID, Copy, !s.hasRoom(m.Receive)); s.hasRoom(m.Receive) {
				life.copy, life.copyAt = m.Receive+1, c.At.Add(step.After)
				visible = append(visible, Shown{i, step.After})
				s.note(c, copied, m.Handle)
			}
		}
		if life.awaits(Outage) {
			if s.meet(m.ID, Outage, !s.hasRoom(m.Receive)); s.hasRoom(m.Receive) {
				s.refusesUntil = c.At.Add(outage)
				s.note(c, outageBegan, m.Handle)
			}
		}
		for _, kind := range []Surprise{EmptyReceive, RefusedReceive} {
			if life.awaits(kind) {
				s.next = append(s.next, m.Handle)
			}
		}
	}
	return lost && room, visible
}

// DeleteAction is what becomes of a delete.
type DeleteAction int

// The fates.
const (
	Delete DeleteAction = iota
	// Keep answers that the message is deleted, and makes it visible instead.
	Keep
	// Fail answers that the entry has failed.
	Fail
)

// Deletes returns what must become of each delete of a request. The messages that are not deleted must be made visible
// after these times.
func (e *Exam) Deletes(c Call, batch bool, handles []string) (fates []DeleteAction, visible []time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	fates, visible = make([]DeleteAction, len(handles)), make([]time.Duration, len(handles))
	s := e.subjectOf(c.Queue)
	if s == nil {
		return fates, visible
	}
	s.habits.DeletesBatches = s.habits.DeletesBatches || batch
	for i, handle := range handles {
		message := s.deliveries[handle].message
		life := s.lives[message]
		if life == nil {
			continue
		}
		room := s.hasRoom(life.receives)
		if life.receives >= life.copy && life.awaits(Again) {
			if step := s.meet(message, Again, !room); room {
				life.copy, life.copyAt = life.receives+1, c.At.Add(step.After)
			}
		}
		if life.receives < life.copy {
			fates[i], visible[i] = Keep, max(0, life.copyAt.Sub(c.At))
			s.note(c, kept, handle)
		} else if batch && life.awaits(FailedEntry) {
			if s.meet(message, FailedEntry, !room); room {
				fates[i] = Fail
				s.note(c, entryFailed, handle)
			}
		}
	}
	return fates, visible
}

// Loses reports whether the answer to deletes that were executed must get lost.
func (e *Exam) Loses(c Call, handles []string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.subjectOf(c.Queue)
	if s == nil || !s.fails(c, LostDelete, handles) {
		return false
	}
	for _, handle := range handles {
		s.note(c, deleteLost, handle)
	}
	return true
}

// Copies reports whether another copy of a message is still to be received, and after which time. An extension concerns
// only the copy that the consumer has, and must not hide the other one.
func (e *Exam) Copies(c Call, handle string) (after time.Duration, due bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.subjectOf(c.Queue)
	if s == nil {
		return 0, false
	}
	life := s.lives[s.deliveries[handle].message]
	if life == nil || life.receives >= life.copy {
		return 0, false
	}
	return max(0, life.copyAt.Sub(c.At)), true
}

// Deleted records a delete that was executed, or that the queue has refused.
func (e *Exam) Deleted(c Call, handle string, done bool) {
	happened := deleted
	if !done {
		happened = expired
	}
	e.record(c, event{what: happened}, handle)
}

// Extended records that a visibility timeout was set, to end after a time from now, or that the queue has refused that.
func (e *Exam) Extended(c Call, handle string, timeout time.Duration, done bool) {
	happened := event{what: extended, until: c.At.Add(timeout)}
	if !done {
		happened = event{what: expired}
	}
	e.record(c, happened, handle)
}

func (e *Exam) record(c Call, happened event, handle string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s := e.subjectOf(c.Queue); s != nil {
		s.record(c, happened, handle)
	}
}

// record adds an event about the message of a handle, if the exam has seen the handle.
func (s *subject) record(c Call, happened event, handle string) {
	if d, known := s.deliveries[handle]; known {
		happened.at, happened.action, happened.request = c.At, c.Action, c.Request
		happened.message, happened.receive = d.message, d.receive
		s.events = append(s.events, happened)
	}
}

// note records something without details about the message of a handle.
func (s *subject) note(c Call, happened what, handle string) {
	s.record(c, event{what: happened}, handle)
}

// lifeOf returns what is remembered of a message.
func (s *subject) lifeOf(e *Exam, id string, number uint64) *life {
	known := s.lives[id]
	if known == nil {
		known = &life{number: number, due: e.plan(s, number)}
		s.lives[id] = known
	}
	return known
}

// hasRoom reports whether a message that was received so often may be received once more because of the exam. The
// consumer must still have a try of its own: no surprise may bring a message to the dead-letter queue.
func (s *subject) hasRoom(receives int) bool { return s.MaxReceives == 0 || receives+1 < s.MaxReceives }

// excerpt returns the beginning of a body, on one line.
func excerpt(body []byte) string {
	text := []rune(string(body[:min(len(body), 4*excerptMax)]))
	for i, r := range text {
		if r < ' ' {
			text[i] = ' '
		}
	}
	if len(text) > excerptMax {
		return string(text[:excerptMax-1]) + "…"
	}
	return string(text)
}
