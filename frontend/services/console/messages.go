package console

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"chasqui/backend/queue"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/operator"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// previewBytes is how much of a body a list has.
const previewBytes = 300

// Messages looks at messages without receiving them. *operator.Service does.
type Messages interface {
	Scan(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*operator.ScanPage, error)
}

// messageView is a message.
type messageView struct {
	ID         string                   `json:"id"`
	Address    peek.Address             `json:"address"`
	State      peek.State               `json:"state"`
	Arrived    int64                    `json:"arrived"`
	Sent       int64                    `json:"sent"`
	VisibleAt  int64                    `json:"visibleAt"`
	Receives   uint32                   `json:"receives"`
	Group      string                   `json:"group"`
	Dedup      string                   `json:"dedup"`
	Size       int                      `json:"size"`
	Body       string                   `json:"body"`
	Locked     bool                     `json:"locked"`
	Attributes map[string]attributeView `json:"attributes"`
	System     map[string]string        `json:"system"`
	// Schedule is for a message that is sent again and again, and Handle is the receipt handle that ends it.
	Schedule string `json:"schedule"`
	Handle   string `json:"handle"`
	// Source is the queue that a dead letter came from, words about its subscription, or "".
	Source string `json:"source"`
	// Cause says why a dead letter has died, or is "".
	Cause string `json:"cause"`
	// The other fields are those of peek.Message.
	Seq       uint64 `json:"seq"`
	Deleted   int64  `json:"deleted,omitempty"`
	DeletedBy string `json:"deletedBy,omitempty"`
	Purged    bool   `json:"purged,omitempty"`
	Replayed  bool   `json:"replayed,omitempty"`
}

// attributeView is a message attribute in the form that SendMessage takes, so that a copy of a message has the same
// ones.
type attributeView struct {
	DataType    string
	StringValue string `json:",omitempty"`
	BinaryValue []byte `json:",omitempty"`
}

func viewOf(m *operator.Peeked) messageView {
	handled := peek.Message{Arrived: time.UnixMilli(m.ArrivedMs), Seq: m.Seq}
	m.DescribeTrail(&handled)
	view := messageView{
		ID: protocol.MessageID(m.MessageID).String(), Address: m.Address(), State: peek.State(m.State.String()),
		Arrived: handled.Arrived.UnixMilli(), Sent: m.SentMs, VisibleAt: m.VisibleAtMs,
		Receives: m.Receive + m.EarlierReceives, Group: m.Group, Dedup: m.DedupID, Size: len(m.Body), Body: string(m.Body),
		Locked: m.Locked, Attributes: map[string]attributeView{}, System: map[string]string{},
		Schedule: peek.FormatSchedule(m.Schedule), Cause: handled.Cause.String(), Seq: handled.Seq,
		Deleted: millisecondsOf(handled.Deleted), DeletedBy: handled.DeletedBy, Purged: handled.Purged,
		Replayed: handled.Replayed,
	}
	if m.Schedule != "" {
		view.State, view.Handle = peek.Scheduled, m.ReceiptHandle
	}
	if from, ok := queue.OriginOf(m.SourceARN, m.SenderID); ok {
		view.Source = peek.OriginName(from)
	}
	for _, a := range m.Attributes {
		if strings.HasPrefix(a.DataType, "Binary") {
			view.Attributes[a.Name] = attributeView{DataType: a.DataType, BinaryValue: a.Value}
		} else {
			view.Attributes[a.Name] = attributeView{DataType: a.DataType, StringValue: string(a.Value)}
		}
	}
	for _, pair := range m.System {
		view.System[pair.Name] = pair.Value
	}
	return view
}

// previewOf returns a message for a list.
func previewOf(m *operator.Peeked) messageView {
	view := viewOf(m)
	view.Body, view.Attributes, view.System = preview(view.Body), nil, nil
	return view
}

// noteLook logs whose messages an operator looks at, once for each queue that he turns to. Others see only what is
// their own.
func (c *Console) noteLook(q *pageRequest, record *catalog.Queue) {
	if c.config.Open || !q.session.isOperator() {
		return
	}
	if c.looked.turns(q.session.login, record.ID) {
		c.host.Log.Info("an operator is viewing messages", "operator", q.session.operator, "account", record.Account, "queue",
			record.Name, "address", q.r.RemoteAddr)
	}
}

// lookedMax bounds the logins whose latest queue is remembered.
const lookedMax = 1000

// looked has the queue whose messages each login has last looked at. It is safe for concurrent use.
type looked struct {
	mu     sync.Mutex // guards queues
	queues map[metadata.Login]uint64
}

// turns notes a look, and reports whether the one before was at another queue.
func (l *looked) turns(login metadata.Login, queueID uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if before, known := l.queues[login]; known && before == queueID {
		return false
	}
	if l.queues == nil || len(l.queues) >= lookedMax {
		l.queues = map[metadata.Login]uint64{}
	}
	l.queues[login] = queueID
	return true
}

// preview returns the beginning of a body.
func preview(body string) string {
	if len(body) <= previewBytes {
		return body
	}
	end := previewBytes
	for !utf8.RuneStart(body[end]) {
		end--
	}
	return body[:end]
}

// recordOf returns the queue that a question is about. Customers get only their own.
func (c *Console) recordOf(q *pageRequest) (*catalog.Queue, error) {
	return c.Records.Queue(q.r.Context(), c.visitorOf(q).Account, q.text("name"))
}

// message shows the message at an address, with its life in the queue. An address without an ID names any message.
func (c *Console) message(q *pageRequest) (any, error) {
	record, err := c.recordOf(q)
	if err != nil {
		return nil, err
	}
	var address peek.Address
	if address.UnmarshalText([]byte(q.text("address"))) != nil || address.Seq == 0 {
		return nil, errNoMessage
	}
	view := struct {
		messageView
		Now   int64        `json:"now"`
		Asked peek.Address `json:"asked"`
		// Gone says that the address has no message, and Left that the message's life confirms that it has left the queue.
		Gone bool       `json:"gone"`
		Left bool       `json:"left"`
		Life []lifeView `json:"life"`
	}{Now: q.now.UnixMilli(), Asked: address, Gone: true}
	if address.Partition >= len(record.Slots) { // of an earlier queue with this name
		return view, nil
	}

	scan := peek.Scan{Filter: peek.Filter{Address: address}, Limit: 1, Brief: q.text("brief") != ""}
	found, err := c.firstMessages(q.r.Context(), record, scan)
	switch {
	case err != nil:
		return nil, err
	case len(found.Messages) > 0:
		c.noteLook(q, record)
		view.messageView, view.Gone = viewOf(&found.Messages[0]), false
		address = found.Messages[0].Address()
	case found.Incomplete:
		return nil, &refusal{http.StatusServiceUnavailable, "Unreadable", "No reachable host can read this message."}
	}
	if address.Partition >= len(record.Slots) { // the queue has just grown
		return view, nil
	}

	partition := queue.PartitionID{Queue: record.ID, Partition: uint16(address.Partition)}
	events, err := c.Lives.History(q.r.Context(), record.Slots[address.Partition], partition, address.ID)
	if err != nil {
		return nil, err
	}
	for i := range events {
		view.Life = append(view.Life, lifeOf(i, &events[i]))
		view.Left = view.Gone && events[i].Ends()
	}
	return view, nil
}

var errNoMessage = &refusal{http.StatusBadRequest, "BadRequest", "The page's URL does not identify a message."}

// messageIDIn reads the ID of a message.
func messageIDIn(text string) (protocol.MessageID, error) {
	id, ok := peek.ParseID(text)
	if !ok {
		return id, errNoMessage
	}
	return id, nil
}
