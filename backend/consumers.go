package backend

import (
	"context"
	"time"

	"chasqui/backend/queue"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
)

// The RPC methods that collect statistics about consumers, for the console and for "chasqui status".
//
// Each frontend sees only the consumers that call it. So every ConsumersInterval, it reports the consumers of each
// queue to the leader of the slot that has the queue's first partition. Any frontend can then get the complete list
// from that leader. The reports are only in the leader's memory, and are not replicated.
const (
	// MethodReportConsumers carries a ConsumersReport, which replaces the frontend's last one.
	MethodReportConsumers rpc.Method = 67
	// MethodConsumers returns the consumers in the latest reports of all frontends.
	MethodConsumers rpc.Method = 68
)

// ConsumersInterval is the time between two reports of a frontend. A leader drops a report after ConsumersKeep.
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

// Consumer is one entry of a report. It usually describes an application that receives the messages of a queue through
// the reporting frontend. Other kinds of entries travel in the same reports, and reuse the counters:
//
//	entry for       marked by               Received counts      Deleted counts
//	a consumer                              received messages    deleted messages
//	a producer      Sends                   sent messages
//	a subscription  Sends and Deliveries    delivered messages   dead letters
//
// The same holds for the counters in Recent. A subscription has only those. Source marks one more kind; see there.
type Consumer struct {
	Queue uint64
	// Key is the ID of the access key, Address the host from which the requests come, and Client the name that the
	// application gives itself. Each is "" if it is not known.
	Key, Address, Client string
	// LastMs is the time of its last request, in milliseconds since 1970.
	LastMs int64
	// Received and Deleted count messages since the frontend first saw the consumer.
	Received, Deleted uint64
	// Recent is its work in about the last minute.
	Recent Work
	// Sends is true if the entry describes a producer or a subscription.
	Sends bool
	// Source is set in entries about the queue's source: the remote SQS queue from which this queue imports messages.
	// There are two kinds. An entry with a Key describes one producer that sends to the source, and Key is that producer's
	// SenderId there. The entry without a Key stands for all these producers together, and its Source has the state of the
	// remote queue.
	Source *Source
	// Deliveries is set if the entry describes a subscription of a topic, whose internal queue is Queue.
	Deliveries *Deliveries
}

// SentPerSecond returns the recent rate of a producer's sends.
func (c *Consumer) SentPerSecond() float64 { return c.Recent.perSecond(c.Recent.Received) }

// DeliveredPerSecond returns the recent rate of a subscription's deliveries.
func (c *Consumer) DeliveredPerSecond() float64 { return c.Recent.perSecond(c.Recent.Received) }

// DeadLettersPerSecond returns the recent rate of a subscription's dead letters.
func (c *Consumer) DeadLettersPerSecond() float64 { return c.Recent.perSecond(c.Recent.Deleted) }

// DeliveriesMax is the largest number of subscriptions in one report, besides its consumers.
const DeliveriesMax = 20_000

// Deliveries counts the outcomes of a topic's messages at one subscription. DeadLetters and Lost count permanent
// failures, and Lost includes those that the subscription keeps. A message that waits for a retry is not counted yet.
type Deliveries struct {
	Delivered, Filtered, DeadLetters, Lost uint64
	// Refused counts the messages whose sends were rejected. A frontend reports this count for ordinary queues too, in a
	// Deliveries whose other fields are 0.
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
	optional := f.Begin(4, d.Refused > 0) // 1 if Refused follows the four fixed fields, and otherwise 0
	f.Uint64(&d.Delivered)
	f.Uint64(&d.Filtered)
	f.Uint64(&d.DeadLetters)
	f.Uint64(&d.Lost)
	if optional > 0 {
		f.Uint64(&d.Refused)
	}
}

// Source is the state of a queue's source, as seen by the frontend that fetches its messages.
type Source struct {
	Visible, Delayed, InFlight uint64 // messages, as the source counts them
	// LastArrivalMs is when messages were last fetched. QuietSinceMs is the time since which the source has been empty and
	// no message was fetched. It is 0 if the source is in use, or if its state is not known.
	LastArrivalMs, QuietSinceMs int64
	Trouble                     string // why the fetches fail, or "" if they work
	// IdleSinceMs replaces QuietSinceMs for a FIFO source. The counts of such a source also include chasqui's own marker
	// messages. IdleSinceMs ignores the markers: since that time, no other message was fetched or is known to be in the
	// source.
	IdleSinceMs int64
	// Looked and Empty are the result of an operator's check whether the source is empty. The operator requests it by
	// setting the queue's attribute SourceLook to the current time. When the check has finished, Looked is that time.
	Looked int64
	Empty  bool
}

const troubleBytesMax = 512

// Fields writes or reads the source.
func (s *Source) Fields(f *msgpack.Fields) {
	optional := f.Begin(6, s.IdleSinceMs != 0, s.Looked != 0, s.Empty)
	f.Uint64(&s.Visible)
	f.Uint64(&s.Delayed)
	f.Uint64(&s.InFlight)
	f.Int64(&s.LastArrivalMs)
	f.Int64(&s.QuietSinceMs)
	f.Cut(&s.Trouble, troubleBytesMax)
	if optional > 0 {
		f.Int64(&s.IdleSinceMs)
	}
	if optional > 1 {
		f.Int64(&s.Looked)
	}
	if optional > 2 {
		f.Bool(&s.Empty)
	}
}

// Work is what consumers have done during a period of the length Over.
type Work struct {
	Over time.Duration
	// Received and Deleted count messages. Held is the time from receive to delete, summed over the deleted messages.
	Received, Deleted uint64
	Held              time.Duration
	// Receives counts receive requests, and Idle counts those among them that had to wait or found no message.
	Receives, Idle uint64
	// Lateness counts the deletes that came after the visibility timeout. It may cover a longer period than Over, because
	// slow consumers rarely delete. Timeout is the queue's visibility timeout at the latest of these deletes.
	Lateness queue.Lateness
	Timeout  time.Duration
}

// Add adds the work of other consumers during the same period.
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

// perSecond converts one of the counts to a rate.
func (w *Work) perSecond(count uint64) float64 { return float64(count) / max(1, w.Over.Seconds()) }

// isActive reports whether there was any activity. Late deletes count too. They are counted over a longer period than
// the other work, so they reveal a slow consumer that has made no request lately.
func (w *Work) isActive() bool { return w.Receives > 0 || w.Deleted > 0 || w.Lateness.Late > 0 }

// QueueWork is the recent work of all consumers of a queue.
type QueueWork struct {
	// Consumers is the number of consumers that have recently received or deleted.
	Consumers int
	Work
	// Known is the number of consumers in the last hour, and LastMs is the time of their latest request.
	Known  int
	LastMs int64
}

// WorkOf sums up the recent work of consumers by queue ID. It ignores the entries of producers.
func WorkOf(consumers []Consumer) map[uint64]QueueWork {
	type id struct {
		queue        uint64
		key, address string
	}
	queues := map[uint64]QueueWork{}
	// A consumer that uses several frontends has several entries, and must be counted once.
	counted := map[id]bool{}
	countedAsActive := map[id]bool{}
	for i := range consumers {
		c := &consumers[i]
		if c.Sends {
			continue
		}
		sum := queues[c.Queue]
		consumer := id{c.Queue, c.Key, c.Address}
		if !counted[consumer] {
			counted[consumer] = true
			sum.Known++
		}
		if c.Recent.isActive() {
			sum.Add(&c.Recent)
			if !countedAsActive[consumer] {
				countedAsActive[consumer] = true
				sum.Consumers++
			}
		}
		sum.LastMs = max(sum.LastMs, c.LastMs)
		queues[c.Queue] = sum
	}
	return queues
}

// PerMessage returns the mean time from receive to delete, or 0 if no message was deleted.
func (w Work) PerMessage() time.Duration {
	if w.Deleted == 0 {
		return 0
	}
	return w.Held / time.Duration(w.Deleted)
}

// Fields writes or reads the consumer.
func (c *Consumer) Fields(f *msgpack.Fields) {
	// The optional fields, which follow the 13 fixed ones. Begin returns the last one that is present, or 0.
	const (
		sendsField = iota + 1
		sourceField
		latenessField
		deliveriesField
	)
	hasLateness := c.Recent.Lateness != queue.Lateness{}
	lastField := f.Begin(13, c.Sends, c.Source != nil, hasLateness, c.Deliveries != nil)
	f.Uint64(&c.Queue)
	f.Cut(&c.Key, consumerBytesMax)
	f.Cut(&c.Address, consumerBytesMax)
	f.Cut(&c.Client, consumerBytesMax)
	f.Int64(&c.LastMs)
	f.Uint64(&c.Received)
	f.Uint64(&c.Deleted)
	f.Duration(&c.Recent.Over, time.Millisecond)
	f.Uint64(&c.Recent.Received)
	f.Uint64(&c.Recent.Deleted)
	f.Duration(&c.Recent.Held, time.Millisecond)
	f.Uint64(&c.Recent.Receives)
	f.Uint64(&c.Recent.Idle)
	if lastField >= sendsField {
		f.Bool(&c.Sends)
	}
	if lastField == sourceField { // an entry with one of the later fields never has a source
		f.Pointer(&c.Source)
	}
	if lastField >= latenessField {
		f.Record(&c.Recent.Lateness)
		f.Duration(&c.Recent.Timeout, time.Second)
	}
	if lastField >= deliveriesField {
		f.Pointer(&c.Deliveries)
	}
}

// ConsumersReport lists the consumers that one frontend has seen for the queues of one slot.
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
	f.Records(&r.Found, ConsumersMax+DeliveriesMax)
}

// AllQueues takes the place of a queue's ID in a request for the consumers of all queues of a slot.
const AllQueues = 0

// ConsumersRequest asks for the consumers of a queue, or of AllQueues.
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

// Consumers is the response of ConsumersRPC.
type Consumers struct{ Found []Consumer }

// Fields writes or reads the response.
func (c *Consumers) Fields(f *msgpack.Fields) {
	f.Rest(&c.Found, func(f *msgpack.Fields, one *Consumer) { f.Record(one) })
}

// ReportConsumers sends a frontend's report to the leader of report.Slot.
func (c *Client) ReportConsumers(ctx context.Context, report *ConsumersReport) error {
	_, err := callMethod(ctx, c.reader, ReportConsumersRPC, report.Slot, report)
	return err
}

// Consumers returns the reported consumers of the queue queueID, whose first partition must be in slot. With AllQueues,
// it returns those of all such queues. A consumer that uses several frontends appears once for each.
func (c *Client) Consumers(ctx context.Context, slot uint16, queueID uint64) ([]Consumer, error) {
	response, err := callMethod(ctx, c.reader, ConsumersRPC, slot, &ConsumersRequest{slot, queueID})
	return response.Found, err
}
