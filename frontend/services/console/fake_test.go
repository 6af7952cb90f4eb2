package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/backend/history"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend"
	"chasqui/frontend/apierror"
	"chasqui/frontend/consequence"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/operator"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/hoststatus"
	"chasqui/node/level"
	"chasqui/node/replicas"
)

const fakeAccount = "000000000000"

// fake is a system that looks like a real one: queues that are used, and hosts that die and come back. It stands for
// everything that the console asks.
type fake struct {
	began time.Time
	now   func() time.Time

	mu      sync.Mutex // guards the fields below
	queues  map[string]*fakeQueue
	deleted []metadata.DeletedQueue
	events  []*catalog.Event
	down    map[string]time.Time            // hosts, by the time of their end
	away    bool                            // no metadata host answers
	lost    bool                            // a slot has no leader
	permits func(action, queue string) bool // nil if policies allow everything
	served  metadata.Served                 // of each frontend
	felt    health.Problem                  // of clients, if it has a code
	stuck   queue.Message                   // the message that was received most often
	// scanGate, unless it is nil, lets a search continue after its first page. unreadable makes all pages incomplete.
	scanGate   chan struct{}
	unreadable bool
	// asked counts the requests of each kind, and actions has the names of those that change something.
	asked   map[string]int
	actions []string
	last    []byte          // the request of the last SendMessage or StartMessageMoveTask
	life    []history.Event // what happened to every message
	// past, if it is not nil, answers instead of Activity.
	past func(*backend.ActivityRequest) (*backend.Activity, error)
}

type fakeQueue struct {
	record    *catalog.Queue
	perSecond float64 // messages that come and go
	messages  []operator.Peeked
	task      map[string]any
}

func newFake(now func() time.Time) *fake {
	f := &fake{began: now(), now: now, queues: map[string]*fakeQueue{}, down: map[string]time.Time{},
		asked: map[string]int{}}
	for i, q := range []struct {
		name, dead string
		perSecond  float64
		waiting    int
	}{
		{"orders", "orders-dead", 240, 1830}, {"orders-dead", "", 0, 37}, {"invoices", "invoices-dead", 12, 4},
		{"invoices-dead", "", 0, 0}, {"emails", "", 85, 12403}, {"thumbnails", "", 31, 0}, {"payments.fifo", "", 6.5, 2},
		{"audit-log-of-the-warehouse-in-Cusco", "", 0.3, 260}, {"search-index", "", 140, 77}, {"nightly-reports", "", 0, 0},
	} {
		record := &catalog.Queue{
			ID: uint64(i + 1), Account: fakeAccount, Name: q.name, CreatedMs: f.began.Add(-240 * time.Hour).UnixMilli(),
			Slots: []uint16{uint16(i % 8)}, FIFO: strings.HasSuffix(q.name, ".fifo"), Tags: map[string]string{"team": "blue",
				"cost-center": "4711"},
		}
		record.Attributes.VisibilityTimeout, record.Attributes.MessageRetentionPeriod,
			record.Attributes.MaximumMessageSize = 30, 345600, 1048576
		if q.dead != "" {
			record.Attributes.RedrivePolicy = `{"deadLetterTargetArn":"` + f.arn(q.dead) + `","maxReceiveCount":5}`
		}
		f.queues[q.name] = &fakeQueue{record: record, perSecond: q.perSecond,
			messages: fakeMessages(q.name, q.waiting, f.began)}
	}
	f.addTopics()
	f.deleted = []metadata.DeletedQueue{{ID: 99, Name: "old-orders", Deleted: f.began.Add(-2 * time.Hour),
		Until: f.began.Add(22 * time.Hour)}}
	at := f.began.UnixMilli()
	var life history.Log
	note := func(ago int64, request queue.RequestID, c queue.Command, result queue.Result) {
		c.Request = request
		life.Record(at-ago, &c, &result)
	}
	id, handle := [16]byte{1}, queue.Handle{Seq: 1, Receive: 1}
	sent := queue.Sent{MessageID: id, Seq: 1}
	note(90_000, queue.RequestID{7}, queue.Command{Kind: queue.KindSend}, queue.Result{Sent: []queue.Sent{sent}})
	got := queue.Message{MessageID: id, Seq: 1, Receive: 1}
	receive := queue.Command{Kind: queue.KindReceive, Receive: &queue.Receive{Max: 1}}
	note(80_000, queue.RequestID{8}, receive, queue.Result{Messages: []queue.Message{got}})
	refused := queue.Result{Codes: []queue.Code{queue.HandleExpired}}
	note(50_000, queue.RequestID{9}, queue.Command{Kind: queue.KindDelete, Deletes: []queue.Handle{handle}}, refused)
	f.life = life.Pages().Of(queue.PartitionID{}, id)
	for i, name := range []string{"CreateQueue", "SetQueueAttributes", "TagQueue", "DeleteQueue"} {
		f.events = append(f.events, &catalog.Event{
			Number: uint64(i + 1), TimeMs: f.began.Add(time.Duration(i-5) * time.Hour).UnixMilli(), Name: name,
			Queue: "old-orders", IdentityID: catalog.IdentityID{Account: fakeAccount},
			Changed: map[string]string{"VisibilityTimeout": "60"},
			Actor: catalog.Actor{ARN: "arn:aws:iam::000000000000:user/alice", KeyID: "AKIAEXAMPLE", Address: "10.0.0.17",
				RequestID: "r"},
		})
	}
	return f
}

func fakeMessages(name string, count int, now time.Time) []operator.Peeked {
	var list []operator.Peeked
	causes := []string{"card declined", "card declined", "card declined", "address not found", "timeout after 30 s"}
	for i := range min(count, 700) {
		body := fmt.Sprintf(
			`{"order":%d,"customer":"c-%04d","total":%d.50,"error":%q,"items":[{"sku":"alpaca-%d","count":%d}]}`, 70010+i,
			i*37%9999, 12+i%80, causes[i%len(causes)], i%7, 1+i%3,
		)
		if i == 3 {
			body = `<script>document.title = "owned"</script><img src=x onerror="document.title='owned'">`
		}
		m := fakeMessage(uint64(i+1), body, now.Add(-time.Duration(count-i)*400*time.Millisecond))
		if i%9 == 4 && !strings.HasSuffix(name, "-dead") {
			m.State, m.Receive, m.VisibleAtMs = queue.StateInFlight, uint32(1+i%3), now.Add(20*time.Second).UnixMilli()
		}
		list = append(list, m)
	}
	return list
}

func fakeMessage(seq uint64, body string, sent time.Time) operator.Peeked {
	m := operator.Peeked{
		ReceiptHandle: "handle", Attributes: []protocol.MessageAttribute{{Name: "source", DataType: "String",
			Value: []byte("shop")}, {Name: "weight", DataType: "Number.kg", Value: []byte("1.5")}},
		System: []protocol.Pair{{Name: "SenderId", Value: "AIDAEXAMPLE"}},
	}
	m.Seq, m.Message.Body, m.SentMs, m.SizeBytes = seq, []byte(body), sent.UnixMilli(), uint32(len(body))
	m.MessageID[0], m.MessageID[1] = byte(seq), byte(seq>>8)
	return m
}

func (f *fake) arn(name string) string { return "arn:aws:sqs:us-east-1:" + fakeAccount + ":" + name }

func (f *fake) ask(kind string) {
	f.asked[kind]++
}

// counts invents the counts of a queue at this time: they swing, and their totals grow.
func (f *fake) counts(q *fakeQueue) partitions.QueueStats {
	seconds := f.now().Sub(f.began).Seconds() + 86400
	total := func(shift float64) uint64 {
		return uint64(q.perSecond * (seconds + 9*math.Sin(seconds/19+shift) + 0.6*math.Sin(seconds/2.3+shift)))
	}
	c := partitions.QueueStats{ID: q.record.ID, Account: q.record.Account, Name: q.record.Name, FIFO: q.record.FIFO}
	c.Sent, c.Received, c.Deleted = total(0), total(0.4), total(0.5)
	c.Visible = len(q.messages)
	for _, m := range q.messages {
		c.Bytes += int64(len(m.Body))
		if m.State == queue.StateInFlight {
			c.InFlight++
		}
	}
	c.Visible -= c.InFlight
	if q.task != nil {
		started, _ := q.task["StartedTimestamp"].(int64)
		c.TaskMs, c.TaskRuns = max(started, f.began.UnixMilli()), q.task["Status"] == "RUNNING"
	}
	if q.perSecond > 0 {
		c.Visible += int(q.perSecond * (1 + math.Sin(seconds/19)))
	}
	if len(q.messages) > 0 {
		c.OldestSentMs = q.messages[0].SentMs
	}
	return c
}

// Permit implements API.
func (f *fake) Permit(_ *http.Request, _ *frontend.Visitor, action string, record *catalog.Queue) error {
	if f.away {
		return metadata.ErrUnavailable
	}
	if f.permits == nil || f.permits(action, record.Name) {
		return nil
	}
	return errors.New("no policy allows it")
}

// Served implements API.
func (f *fake) Served() metadata.Served { return metadata.Served{{Done: 1}} }

// MostReceived implements Queues.
func (f *fake) MostReceived(context.Context, string, string) (queue.Message, bool, error) {
	return f.stuck, false, nil
}

// TopQueues implements Queues.
func (f *fake) TopQueues(_ context.Context, _ []uint16, s partitions.Selection, by queue.Column,
	most int) (found []partitions.QueueStats, total queue.Sum, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ask("statistics")
	if f.lost {
		return nil, total, errors.New("slot 3 has no leader")
	}
	for _, name := range slices.Sorted(maps.Keys(f.queues)) {
		if q := f.queues[name]; !strings.HasPrefix(name, s.Prefix) || queue.IsHiddenFromPrefix(name, s.Prefix) ||
			q.perSecond == 0 &&
				q.messages == nil {
			continue // its partitions do not know it yet
		}
		c := f.counts(f.queues[name])
		found = append(found, c)
		total.Add(&queue.Sum{Queues: 1, Stats: c.Stats, Counters: c.Counters})
	}
	weight := func(c *partitions.QueueStats) int {
		switch by {
		case queue.ByVisible:
			return c.Visible
		case queue.ByInFlight:
			return c.InFlight
		case queue.ByAge:
			if c.OldestSentMs == 0 {
				return math.MinInt
			}
			return -int(c.OldestSentMs)
		}
		return 0
	}
	slices.SortStableFunc(found, func(a, b partitions.QueueStats) int { return weight(&b) - weight(&a) })
	return found[:min(len(found), most)], total, nil
}

// AllQueues implements Queues.
func (f *fake) AllQueues(_ context.Context, _ []uint16,
	s partitions.Selection) (found []partitions.QueueStats, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ask("statistics")
	for _, name := range slices.Sorted(maps.Keys(f.queues)) {
		if q := f.queues[name]; slices.Contains(s.Queues, q.record.ID) || len(s.Queues) == 0 &&
			strings.HasPrefix(name, s.Prefix) && !queue.IsHiddenFromPrefix(name, s.Prefix) {
			found = append(found, f.counts(q))
		}
	}
	return found, nil
}

// Consumers implements Queues. Each queue has a sender, a webhook and a consumer.
func (f *fake) Consumers(context.Context, *catalog.Queue) ([]backend.Consumer, error) {
	lately := func(n uint64) backend.Work { return backend.Work{Over: time.Second, Received: n} }
	return []backend.Consumer{
		{Key: "A", Sends: true, Recent: lately(2)}, {Key: "webhook", Sends: true, Recent: lately(3)},
		{Key: "A", Recent: lately(4)},
	}, nil
}

// DeliveryStats implements Queues. No filter matches.
func (f *fake) DeliveryStats(_ context.Context, records []*catalog.Queue) ([]partitions.Deliveries, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	counts := make([]partitions.Deliveries, len(records))
	for i, record := range records {
		if strings.Contains(record.Attributes.Topic, "FilterPolicy") {
			counts[i].Filtered = 60
		} else {
			counts[i].Delivered, counts[i].PerSecond = 60, 1
		}
	}
	return counts, nil
}

// Published implements Queues. Each topic is as busy as its id says.
func (f *fake) Published(context.Context, []uint16) (map[uint64]float64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	perSecond := map[uint64]float64{}
	for _, q := range f.queues {
		perSecond[q.record.ID] = float64(q.record.ID) / 1000
	}
	return perSecond, nil
}

// Activity implements Queues. Every queue was always as busy as it is, and backend-2 was away for a while.
func (f *fake) Activity(_ context.Context, asked *backend.ActivityRequest) (*backend.Activity, error) {
	if f.past != nil {
		return f.past(asked)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	past := &backend.Activity{Queues: map[uint64]*backend.QueueActivity{},
		Down: map[string][]bool{"backend-2": make([]bool, asked.Steps)}}
	for step := range asked.Steps {
		past.Coverage = append(past.Coverage, asked.Step)
		past.Down["backend-2"][step] = step > asked.Steps/2 && step < asked.Steps/2+asked.Steps/10
	}
	for _, q := range f.queues {
		if len(asked.Queues) > 0 && !slices.Contains(asked.Queues, q.record.ID) {
			continue
		}
		of := past.Queues[q.record.ID]
		if len(asked.Queues) == 0 {
			of = past.Queues[0]
		}
		if of == nil {
			of = &backend.QueueActivity{Queue: q.record.ID, Changes: make([]queue.Change, asked.Steps),
				HasDeadLetters: strings.HasSuffix(q.record.Name, "-dead"), Paused: q.record.Attributes.Paused}
			if len(asked.Queues) == 0 {
				of.Queue = 0
			}
			past.Queues[of.Queue] = of
		}
		for step := range of.Changes {
			messages := uint64(q.perSecond * asked.Step.Seconds() * (1 + 0.2*math.Sin(float64(step)/5)))
			of.Changes[step].Add(&queue.Change{Sent: messages, Received: messages, Deleted: messages,
				Visible: int(9 * math.Sin(float64(step)/3))})
		}
	}
	return past, nil
}

// Work implements Queues. Every queue has a consumer.
func (f *fake) Work(context.Context, []uint16) (map[uint64]backend.QueueWork, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	work := map[uint64]backend.QueueWork{}
	for _, q := range f.queues {
		work[q.record.ID] = backend.QueueWork{Consumers: 1, Known: 1, LastMs: f.now().UnixMilli()}
	}
	return work, nil
}

// Groups implements Queues.
func (f *fake) Groups(_ context.Context, record *catalog.Queue,
	most int) (found []partitions.Group, spentMs int64, err error) {
	group := func(name string, waiting, inFlight int) *queue.GroupStats {
		found = append(found, partitions.Group{GroupStats: queue.GroupStats{Group: name, Waiting: waiting,
			InFlight: inFlight}})
		return &found[len(found)-1].GroupStats
	}
	switch record.Name {
	case "payments.fifo":
		g := group("customer-4711", 17, 1)
		g.Blocker, g.BlockedUntilMs, g.Receives = 1, f.now().Add(25*time.Second).UnixMilli(), 3
	case "orders":
		g := group("wholesale", 1100, 64)
		g.SpentMs, g.Noisy = 7_000_000, true
		group("shop", 12, 9).SpentMs = 600_000
		group("<b>returns</b>", 2, 0)
	}
	return found[:min(len(found), most)], 8_000_000, nil
}

// History implements Lives.
func (f *fake) History(context.Context, uint16, queue.PartitionID, [16]byte) ([]history.Event, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.life), nil
}

// Queue implements Records.
func (f *fake) Queue(_ context.Context, _, name string) (*catalog.Queue, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if q := f.queues[name]; q != nil {
		return q.record, nil
	}
	return nil, metadata.ErrNoSuchQueue
}

// Slots implements Records.
func (f *fake) Slots() []uint16 { return []uint16{0, 1, 2, 3, 4, 5, 6, 7} }

// Configure implements Queues.
func (f *fake) Configure(context.Context, *catalog.Queue) error { return nil }

// Status implements Cluster.
func (f *fake) Status(context.Context) (*metadata.Status, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ask("status")
	if f.away {
		return nil, fmt.Errorf("ask for the status: %w", metadata.ErrUnavailable)
	}
	now := f.now()
	age := func(id string) int64 {
		if end, down := f.down[id]; down {
			return now.Sub(end).Milliseconds()
		}
		return 120
	}
	s := &metadata.Status{AnsweredBy: "metadata-1", ExpectBackends: 3, Level: level.Newest}
	ofFrontend := f.felt.Code.BelongsToQueue() || f.felt.Code == health.Shortage
	if f.felt.Code != "" && !ofFrontend {
		s.Problems = append(s.Problems, f.felt)
	}
	for name := range f.queues {
		if !queue.IsHiddenFromPrefix(name, "") {
			s.Queues++
		}
	}
	for i := range 2 {
		for _, role := range []string{metadata.RoleBalancer, metadata.RoleFrontend} {
			id := fmt.Sprintf("%s-%d", role, i+1)
			var holds []string
			if id == "balancer-1" {
				holds = []string{"10.0.0.1:9324"}
			}
			s.Edge = append(s.Edge, metadata.EdgeView{AgeMs: age(id), EdgeInfo: metadata.EdgeInfo{Role: role, ID: id,
				Address: "10.0.0.1:9324", HeldVIPs: holds, StartedMs: f.began.UnixMilli(), Served: f.served,
				Vitals: hoststatus.Vitals{Version: "v1.4.0"}}})
			if ofFrontend && id == "frontend-1" {
				s.Edge[len(s.Edge)-1].Problems = []health.Problem{f.felt}
			}
		}
	}
	for i := range 3 {
		id, role := fmt.Sprintf("metadata-%d", i+1), replicas.RoleFollower
		if i == 0 {
			role = replicas.RoleLeader
		}
		member := metadata.MemberStatus{Address: fmt.Sprintf("10.0.0.%d:9351", i+1)}
		vitals := hoststatus.Vitals{Version: "v1.4.0", FreeBytes: int64(41+3*i) << 30, JournalBytes: 192 << 20,
			LastSync: time.Duration(900+i*250) * time.Microsecond}
		if age(id) < 1000 { // the others cannot say who they are
			member.ID, member.Reachable, member.StartedMs, member.Group, member.Vitals = id, true, f.began.UnixMilli(),
				replicas.Status{Role: role, HostID: id}, vitals
		}
		s.Members = append(s.Members, member)
		vitals.MemoryBytes, vitals.MemoryMax = int64(310+20*i)<<20, 8<<30
		id = fmt.Sprintf("backend-%d", i+1)
		s.Backends = append(s.Backends, metadata.BackendStatus{Host: catalog.Host{ID: id, Address: "10.0.0.3:9361"},
			AgeMs: age(id), Alive: age(id) < 3000, Registration: metadata.RegistrationAccepted, StartedMs: f.began.UnixMilli(),
			Vitals: vitals})
		if age(id) > 3000 {
			s.Problems = append(s.Problems, health.Problem{Code: health.HostDown, Subject: id,
				Text: "it is not responding to the other hosts", Age: time.Duration(age(id)) * time.Millisecond})
		}
	}
	for slot := range 8 {
		status := metadata.SlotStatus{Slot: uint16(slot), Term: 4, Partitions: 3}
		for k := range 3 {
			id := fmt.Sprintf("backend-%d", (slot+k)%3+1)
			if status.Leader == "" && age(id) < 1400 { // an election takes that long
				status.Leader = id
			}
			status.Replicas = append(status.Replicas, metadata.ReplicaStatus{HostID: id, Reported: age(id) < 3000,
				Group: replicas.Status{Role: replicas.RoleFollower}})
		}
		for k := range status.Replicas {
			if r := &status.Replicas[k]; r.HostID == status.Leader {
				r.Group.Role = replicas.RoleLeader
			}
		}
		s.Slots = append(s.Slots, status)
	}
	return s, nil
}

// kill ends a host, or brings it back.
func (f *fake) kill(id string, dead bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if dead {
		f.down[id] = f.now()
	} else {
		delete(f.down, id)
	}
}

// ListQueues implements Cluster.
func (f *fake) ListQueues(_ context.Context, _, prefix, _ string, _ int) (names []string, next string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(f.queues)) {
		if strings.HasPrefix(name, prefix) && !queue.IsHiddenFromPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	return names, "", nil
}

// ListSources implements Cluster.
func (f *fake) ListSources(_ context.Context, account, deadLetter, _ string,
	_ int) (names []string, next string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ask("sources of " + account)
	for _, name := range slices.Sorted(maps.Keys(f.queues)) {
		if policy := f.queues[name].record.Attributes.RedrivePolicy; policy != "" &&
			(deadLetter == "" || strings.Contains(policy, ":"+deadLetter+`"`)) {
			names = append(names, name)
		}
	}
	return names, "", nil
}

// RestorableQueues implements Cluster.
func (f *fake) RestorableQueues(context.Context, string, string) ([]metadata.DeletedQueue, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.deleted), nil
}

// RestoreQueue implements Cluster.
func (f *fake) RestoreQueue(_ context.Context, account, name string, id uint64) (*catalog.Queue, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deleted = slices.DeleteFunc(f.deleted, func(d metadata.DeletedQueue) bool { return d.ID == id })
	record := &catalog.Queue{ID: id, Account: account, Name: name, Slots: []uint16{0}}
	f.queues[name] = &fakeQueue{record: record}
	return record, nil
}

// Events implements Cluster.
func (f *fake) Events(_ context.Context, _ string, after metadata.EventCursor) ([]*catalog.Event,
	metadata.EventCursor, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ask("events")
	next := append(slices.Clone(after), 0)[:1]
	found := slices.DeleteFunc(slices.Clone(f.events), func(e *catalog.Event) bool { return e.Number <= next[0] })
	if len(found) > 0 {
		next[0] = found[len(found)-1].Number
	}
	return found, next, nil
}

// Visit implements API, with as much of SQS as the pages use.
func (f *fake) Visit(r *http.Request, v *frontend.Visitor, name string, body []byte) (status int, answer []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ask(name)
	if name == protocol.TakeAction {
		return f.take(body)
	}
	if name == protocol.TraceAction {
		return f.trace(body)
	}
	if _, ok := protocol.ActionNamed(name); !ok {
		return f.visitTopic(name, r.Header.Get(consequence.IncludeHeader), body)
	}
	var request struct {
		QueueName, QueueUrl, MessageBody, SourceArn, ReceiptHandle string //nolint:revive // names of SQS
		Attributes, Tags                                           map[string]string
		TagKeys                                                    []string
	}
	if name == "SendMessage" || name == "StartMessageMoveTask" {
		f.last = body
	}
	err := json.Unmarshal(body, &request)
	of := strings.FieldsFunc(request.QueueUrl+request.SourceArn, func(r rune) bool { return r == '/' || r == ':' })
	if f.permits != nil && len(of) > 0 && !f.permits(name, of[len(of)-1]) {
		fault := apierror.New(apierror.AccessDenied, "not authorized to perform: sqs:"+name).Fault()
		return http.StatusForbidden, protocol.JSON{}.AppendFault(nil, &fault, "")
	}
	var result any = struct{}{}
	if err == nil {
		result, err = f.act(v, name, request.QueueName, request.QueueUrl+request.SourceArn, func(q *fakeQueue) {
			switch name {
			case "SendMessage":
				q.messages = append(q.messages, fakeMessage(uint64(len(q.messages)+1000), request.MessageBody, f.now()))
			case "TagQueue":
				maps.Copy(q.record.Tags, request.Tags)
			case "UntagQueue":
				for _, key := range request.TagKeys {
					delete(q.record.Tags, key)
				}
			case "SetQueueAttributes":
				if seconds, err := strconv.Atoi(request.Attributes["VisibilityTimeout"]); err == nil {
					q.record.Attributes.VisibilityTimeout = seconds
				}
				if text, given := request.Attributes["Policy"]; given {
					q.record.Attributes.Policy = text
				}
				q.record.Attributes.Paused = request.Attributes["ChasquiPaused"] == "true"
			}
		})
	}
	if err != nil {
		code := "InvalidParameterValue"
		if errors.Is(err, errNoQueue) {
			code = errNoQueue.Code
		}
		// two strings
		text, _ := json.Marshal(map[string]string{"__type": "com.amazonaws.sqs#" + code, "message": err.Error()})
		return http.StatusBadRequest, text
	}
	text, err := json.Marshal(result)
	if err != nil {
		return http.StatusInternalServerError, []byte(err.Error())
	}
	return http.StatusOK, text
}

var errNoQueue = &refusal{http.StatusBadRequest, "QueueDoesNotExist", "The specified queue does not exist."}

func (f *fake) act(v *frontend.Visitor, action, newName, place string, change func(*fakeQueue)) (any, error) {
	if action == "CreateQueue" {
		f.actions = append(f.actions, action)
		record := &catalog.Queue{ID: uint64(len(f.actions) + 1000), Account: v.Account, Name: newName, Slots: []uint16{0},
			Tags: map[string]string{}, CreatedMs: f.now().UnixMilli(), FIFO: strings.HasSuffix(newName, ".fifo")}
		record.Attributes.VisibilityTimeout, record.Attributes.MessageRetentionPeriod,
			record.Attributes.MaximumMessageSize = 30, 345600, 1048576
		f.queues[newName] = &fakeQueue{record: record}
		return map[string]string{"QueueUrl": v.Base + "/" + v.Account + "/" + newName}, nil
	}
	name := place[strings.LastIndexAny(place, "/:")+1:]
	q := f.queues[name]
	for _, other := range f.queues {
		if action == "CancelMessageMoveTask" && other.task != nil {
			q = other // its handle names the task
		}
	}
	if q == nil {
		return nil, errNoQueue
	}
	switch action {
	case "GetQueueAttributes":
		a := &q.record.Attributes
		all := map[string]string{
			"QueueArn": f.arn(name), "CreatedTimestamp": strconv.FormatInt(q.record.CreatedMs/1000, 10),
			"VisibilityTimeout":      strconv.Itoa(a.VisibilityTimeout),
			"MessageRetentionPeriod": strconv.Itoa(a.MessageRetentionPeriod),
			"MaximumMessageSize":     strconv.Itoa(a.MaximumMessageSize),
			"DelaySeconds":           "0", "ReceiveMessageWaitTimeSeconds": "0", "ChasquiRetryDelay": "0",
			"ChasquiDelivery": "atLeastOnce", "ChasquiPaused": strconv.FormatBool(a.Paused),
			"ChasquiReplication": a.Replication,
		}
		if name == "orders-dead" {
			all["ChasquiRedriveTargets"] = `["orders"]`
		}
		if a.PushUrl != "" {
			all["ChasquiPushUrl"] = a.PushUrl
		}
		if a.Policy != "" {
			all["Policy"] = a.Policy
		}
		if a.RedrivePolicy != "" {
			all["RedrivePolicy"] = a.RedrivePolicy
		}
		if q.record.FIFO {
			all["FifoQueue"], all["ChasquiDelivery"] = "true", "exactlyOnce"
		}
		if name == "orders" {
			all["ChasquiSourceUrl"] = "https://sqs.eu-central-1.amazonaws.com/111122223333/orders"
			all["ChasquiConsumers"] = `{"summary":"2 consumers need 0.4 s per message; one more would keep up","consumers":[` +
				`{"access_key":"AKIAEXAMPLE","address":"10.0.0.17","client":"aws-sdk-go-v2/1.41.0 os/linux <b>shop</b>","last_seen":"` +
				f.now().UTC().Format(time.RFC3339) + `","received":18301,"deleted":18290,"seconds_per_message":0.4},` +
				`{"access_key":"AKIAEXAMPLE","address":"10.0.0.18","client":"Boto3/1.40","last_seen":"` +
				f.now().Add(-time.Hour/2).UTC().Format(time.RFC3339) + `","received":9,"deleted":0}],"senders":[` +
				`{"access_key":"AKIAEXAMPLE","account":"000000000000","user":"alice","address":"10.0.0.9","client":"curl <i>8</i>",` +
				`"last_seen":"` + f.now().UTC().Format(time.RFC3339) + `","sent":7,"per_second":1.5}],"source":{"visible":1200,` +
				`"perSecond":2.5,"delayed":0,"inFlight":3,"trouble":"the access key lacks a right <i>","senders":[{"senderId":` +
				`"AROAEXAMPLE:<b>checkout</b>","perSecond":2.5,"lastMs":` + strconv.FormatInt(f.now().UnixMilli(), 10) + `}]}}`
		}
		return map[string]any{"Attributes": all}, nil
	case "ListQueueTags":
		return map[string]any{"Tags": maps.Clone(q.record.Tags)}, nil
	case "ListDeadLetterSourceQueues":
		sources := []string{}
		for _, source := range slices.Sorted(maps.Keys(f.queues)) {
			if strings.Contains(f.queues[source].record.Attributes.RedrivePolicy, `:`+name+`"`) {
				sources = append(sources, v.Base+"/"+v.Account+"/"+source)
			}
		}
		return map[string]any{"queueUrls": sources}, nil
	case "ListMessageMoveTasks":
		if q.task == nil {
			return struct{}{}, nil
		}
		return map[string]any{"Results": []any{q.task}}, nil
	}
	f.actions = append(f.actions, action)
	switch action {
	case "StartMessageMoveTask":
		q.task = map[string]any{"TaskHandle": "handle", "Status": "RUNNING", "ApproximateNumberOfMessagesMoved": 12,
			"ApproximateNumberOfMessagesToMove": 37, "StartedTimestamp": f.now().UnixMilli()}
	case "CancelMessageMoveTask":
		q.task["Status"] = "CANCELLED"
		return map[string]any{"ApproximateNumberOfMessagesMoved": 12}, nil
	case "PurgeQueue":
		q.messages = nil
	case "DeleteQueue":
		delete(f.queues, name)
		f.deleted = append(f.deleted, metadata.DeletedQueue{ID: q.record.ID, Name: name, Deleted: f.now(),
			Until: f.now().Add(24 * time.Hour)})
	case "SendMessage":
		change(q)
		return map[string]string{"MessageId": protocol.MessageID(q.messages[len(q.messages)-1].MessageID).String()}, nil
	default:
		change(q)
	}
	return struct{}{}, nil
}
