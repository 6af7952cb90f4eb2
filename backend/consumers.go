package backend

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/level/feature"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// Frontends know who receives messages. Each tells the leader of a slot every ConsumersInterval about the consumers of
// the queues whose first partition is there. So every frontend can learn of all of them. Nothing of it is replicated or
// stored.
const (
	// MethodReportConsumers carries a ConsumersReport, which replaces the frontend's last one.
	MethodReportConsumers rpc.Method = 67
	MethodConsumers       rpc.Method = 68
)

// ConsumersInterval is the time between two reports. A frontend without one for ConsumersKeep is gone.
const (
	ConsumersInterval = 8 * time.Second
	ConsumersKeep     = time.Minute
)

// ConsumersMax is the largest number of consumers in one report.
const ConsumersMax = 1000

// consumerBytesMax bounds each text about a consumer.
const consumerBytesMax = 256

// The same methods with their request and response types.
var (
	ReportConsumersRPC = Method[ConsumersReport, EmptyResponse]{MethodReportConsumers, attemptTimeout}
	ConsumersRPC       = Method[ConsumersRequest, Consumers]{MethodConsumers, attemptTimeout}
)

// Consumer is a program that receives the messages of a queue, as one frontend knows it.
type Consumer struct {
	Queue uint64
	// Key is the id of the access key, Address the host from which the requests come, and Client the program as it calls
	// itself. Each is "" if it is not known.
	Key, Address, Client string
	// LastMs is when it was heard last, in milliseconds since 1970.
	LastMs int64
	// Received and Deleted count messages since the frontend knows the consumer.
	Received, Deleted uint64
	// Lately is what it did in the last minute or so.
	Lately Work
	// Sends says that it is no consumer, but a program that sends: what counts as received is what it has sent. Only
	// frontends of feature.SenderReports report them.
	Sends bool
	// Source is set if it sends to the queue's source, with Key as its SenderId there. The one without a Key stands for
	// all of them, and has how the source is.
	Source *Source
	// Deliveries is set if this is no program, but stands for the subscription whose queue is Queue. Sends is set then.
	// Lately.Received counts delivered messages, and Lately.Deleted dead letters. It needs feature.DeliveryReports.
	Deliveries *Deliveries
}

// DeliveriesMax is the largest number of subscriptions in one report, besides its consumers.
const DeliveriesMax = 20_000

// Deliveries counts what became of a topic's messages at one subscription. Lost messages and dead letters have failed
// for good. A message that waits for another attempt is not counted yet.
type Deliveries struct {
	Delivered, Filtered, DeadLetters, Lost uint64
	// Refused is the only count of a plain queue: the messages whose sends were refused. It needs feature.Balances.
	Refused uint64
}

// Add adds other counts.
func (d *Deliveries) Add(other Deliveries) {
	d.Delivered += other.Delivered
	d.Filtered += other.Filtered
	d.DeadLetters += other.DeadLetters
	d.Lost += other.Lost
	d.Refused += other.Refused
}

// Fields writes or reads the counts.
func (d *Deliveries) Fields(f *msgpack.Fields) {
	later := f.Begin(4, d.Refused > 0)
	f.Uint64(&d.Delivered)
	f.Uint64(&d.Filtered)
	f.Uint64(&d.DeadLetters)
	f.Uint64(&d.Lost)
	if later > 0 {
		f.Uint64(&d.Refused)
	}
}

// Source is how the source of a queue is, as the frontend knows that fetches messages from there.
type Source struct {
	Visible, Delayed, InFlight uint64 // messages, as the source counts them
	// LastArrivalMs is when messages came last. From QuietSinceMs on none came, and the source had none; it is 0 if the
	// source is in use, or if that is not known.
	LastArrivalMs, QuietSinceMs int64
	Trouble                     string // why messages do not move, "" if they do
	// The counts of a FIFO source include markers. From IdleSinceMs on no message came, and none is known to be there; it
	// is 0 below feature.SourceOptions.
	IdleSinceMs int64
	// Looked is the queue's attribute SourceLook, once the look has a result. Empty is that result.
	Looked int64
	Empty  bool
}

const troubleBytesMax = 512

// Fields writes or reads the source.
func (s *Source) Fields(f *msgpack.Fields) {
	known := f.ReaderKnows(feature.SourceOptions)
	later := f.Begin(6, known && s.IdleSinceMs != 0, known && s.Looked != 0, known && s.Empty)
	f.Uint64(&s.Visible)
	f.Uint64(&s.Delayed)
	f.Uint64(&s.InFlight)
	f.Int64(&s.LastArrivalMs)
	f.Int64(&s.QuietSinceMs)
	f.Cut(&s.Trouble, troubleBytesMax)
	if later > 0 {
		f.Int64(&s.IdleSinceMs)
	}
	if later > 1 {
		f.Int64(&s.Looked)
	}
	if later > 2 {
		f.Bool(&s.Empty)
	}
}

// Work is what consumers did in some time.
type Work struct {
	Over time.Duration
	// Received and Deleted count messages, and Held is the time from receive to delete of all that were deleted.
	Received, Deleted uint64
	Held              time.Duration
	// Receives counts requests for messages, and Idle those that had to wait or found none.
	Receives, Idle uint64
	// Lateness may go further back than Over, because the deletes of long work are rare. Timeout is the visibility
	// timeout that the queue had at the latest of these deletes.
	Lateness queue.Lateness
	Timeout  time.Duration
}

// Add adds what others did in the same time.
func (w *Work) Add(other *Work) {
	w.Over = max(w.Over, other.Over)
	w.Received += other.Received
	w.Deleted += other.Deleted
	w.Held += other.Held
	w.Receives += other.Receives
	w.Idle += other.Idle
	w.Lateness.Add(other.Lateness)
	w.Timeout = max(w.Timeout, other.Timeout)
}

// QueueWork is what all consumers of a queue did lately.
type QueueWork struct {
	// Consumers is how many have asked for messages or deleted some.
	Consumers int
	Work
	// Known is how many did so in the last hour, and LastMs when one of them was heard last.
	Known  int
	LastMs int64
}

// WorkOf adds up what consumers did lately, by the ids of their queues.
func WorkOf(consumers []Consumer) map[uint64]QueueWork {
	type id struct {
		queue        uint64
		key, address string
	}
	queues, seen := map[uint64]QueueWork{}, map[id]bool{} // a consumer may use several frontends
	for i := range consumers {
		c := &consumers[i]
		if c.Sends {
			continue
		}
		of, one := queues[c.Queue], id{c.Queue, c.Key, c.Address}
		works, known := seen[one]
		if !known {
			of.Known++
		}
		if c.Lately.Receives+c.Lately.Deleted+c.Lately.Lateness.Late > 0 {
			of.Add(&c.Lately)
			if !works {
				of.Consumers++
			}
			works = true
		}
		seen[one], of.LastMs = works, max(of.LastMs, c.LastMs)
		queues[c.Queue] = of
	}
	return queues
}

// PerMessage returns the time from receive to delete, 0 if it is not known.
func (w Work) PerMessage() time.Duration {
	if w.Deleted == 0 {
		return 0
	}
	return w.Held / time.Duration(w.Deleted)
}

// Fields writes or reads the consumer.
func (c *Consumer) Fields(f *msgpack.Fields) {
	later := f.Begin(13, c.Sends, c.Source != nil,
		c.Lately.Lateness != queue.Lateness{} && f.ReaderKnows(feature.LateDeletes), c.Deliveries != nil)
	f.Uint64(&c.Queue)
	f.Cut(&c.Key, consumerBytesMax)
	f.Cut(&c.Address, consumerBytesMax)
	f.Cut(&c.Client, consumerBytesMax)
	f.Int64(&c.LastMs)
	f.Uint64(&c.Received)
	f.Uint64(&c.Deleted)
	f.Duration(&c.Lately.Over, time.Millisecond)
	f.Uint64(&c.Lately.Received)
	f.Uint64(&c.Lately.Deleted)
	f.Duration(&c.Lately.Held, time.Millisecond)
	f.Uint64(&c.Lately.Receives)
	f.Uint64(&c.Lately.Idle)
	if later > 0 {
		f.Bool(&c.Sends)
	}
	switch {
	case later == 2:
		msgpack.Pointer(f, &c.Source)
	case later > 2: // a subscription, or a program that deletes, has no source
		f.Record(&c.Lately.Lateness)
		f.Duration(&c.Lately.Timeout, time.Second)
	}
	if later > 3 {
		msgpack.Pointer(f, &c.Deliveries)
	}
}

// ConsumersReport is what a frontend knows of the consumers of a slot's queues.
type ConsumersReport struct {
	Slot     uint16
	Frontend string
	Found    []Consumer
}

// Fields writes or reads the report.
func (r *ConsumersReport) Fields(f *msgpack.Fields) {
	f.Begin(3)
	slotField(f, &r.Slot)
	f.String(&r.Frontend, queue.NameBytesMax)
	msgpack.Records(f, &r.Found, ConsumersMax+DeliveriesMax)
}

// ConsumersRequest asks for the consumers of a queue, or of all queues of the slot if Queue is 0.
type ConsumersRequest struct {
	Slot  uint16
	Queue uint64
}

// Fields writes or reads the request.
func (q *ConsumersRequest) Fields(f *msgpack.Fields) {
	f.Begin(2)
	slotField(f, &q.Slot)
	f.Uint64(&q.Queue)
}

// Consumers are those that frontends have reported.
type Consumers struct{ Found []Consumer }

// Fields writes or reads the response.
func (c *Consumers) Fields(f *msgpack.Fields) {
	msgpack.Rest(f, &c.Found, func(f *msgpack.Fields, one *Consumer) {
		if f.ReaderKnows(one.level()) {
			f.Record(one)
		}
	})
}

// level returns the lowest level of a program that knows this kind of entry.
func (c *Consumer) level() int {
	switch {
	case c.Deliveries != nil && c.Deliveries.Refused > 0:
		return feature.Balances
	case c.Deliveries != nil:
		return feature.DeliveryReports
	case c.Sends:
		return feature.SenderReports
	}
	return feature.ConsumerReports
}

// ReportConsumers tells the leader of a slot what a frontend knows of consumers.
func (c *Client) ReportConsumers(ctx context.Context, report *ConsumersReport) error {
	_, err := callMethod(ctx, c, ReportConsumersRPC, report.Slot, queue.PartitionID{}, report)
	return err
}

// Consumers returns what frontends know of the consumers of a queue whose first partition is in a slot; see
// ConsumersRequest. A consumer that uses several frontends is there several times.
func (c *Client) Consumers(ctx context.Context, slot uint16, queueID uint64) ([]Consumer, error) {
	answer, err := callMethod(ctx, c, ConsumersRPC, slot, queue.PartitionID{}, &ConsumersRequest{slot, queueID})
	return answer.Found, err
}
