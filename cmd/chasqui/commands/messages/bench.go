package messages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/node"
	"chasqui/node/filler"
)

type BenchCommand struct {
	For     time.Duration `help:"How long to send and receive." default:"10s"`
	Clients int           `help:"Number of sending clients, 1 to 256. The same number of clients receive." default:"8"`
	Batch   int           `help:"Messages per request, 1 to 10." default:"10"`
	Size    int           `help:"Message size in bytes, up to 100KiB." default:"1024" type:"size"`
	Rate    int           `help:"Send this many messages per second, and measure latency from the time each send was due. 0 sends as fast as the service responds."`

	Attribute      map[string]string `help:"Attribute of the benchmark queue. Can be repeated." short:"a" mapsep:"none" placeholder:"NAME=VALUE" complete:"attribute"`
	access.Service `embed:""`
}

// Help is shown by chasqui bench --help.
func (*BenchCommand) Help() string {
	return `The command creates a queue, sends messages to it, receives and deletes them, and then deletes the queue. The
load affects other users of the service. All clients run in this process, so use several machines to benchmark a large
cluster.

With --rate, a stall counts against every send that it delays, as it would in your applications. The table then also
shows the end-to-end latency, from send to receive. If all clients are waiting for responses, a send has to wait for a
free client, so raise --clients on slow networks.

Examples:

    chasqui bench
    chasqui bench --clients 1 --batch 1             # how long one client waits for one message
    chasqui bench --rate 5000 --for 1m              # how long the slowest sends take under a steady load
    chasqui bench --for 1m --size 65536 -o json
    chasqui bench -a ChasquiReplication=leaderless      # attributes of the queue that is measured`
}

const (
	benchClientsMax = 256
	benchSizeMax    = 100 << 10 // ten of them are as much as a request may have
	benchRateMax    = 10_000_000
	benchWait       = time.Second
	// benchOverdueMax bounds the sends that count as late because no client was free for them before the end.
	benchOverdueMax = 1_000_000
	// benchStampBytes is the length of the time at the beginning of a body, with --rate.
	benchStampBytes = 16
)

// benchSide is what senders or receivers have done. It is safe for concurrent use.
type benchSide struct {
	mu        sync.Mutex // guards the fields below
	messages  int
	latencies []time.Duration
	err       error // the latest
	errors    int
}

// note counts a request that took some time.
func (s *benchSide) note(took time.Duration, messages int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.err, s.errors = err, s.errors+1
		return
	}
	s.messages += messages
	s.latencies = append(s.latencies, took)
}

// benchLine is what is printed of one side.
type benchLine struct {
	Name      string  `json:"name"`
	PerSecond float64 `json:"messages_per_second"`
	P50Ms     float64 `json:"request_p50_ms"`
	P99Ms     float64 `json:"request_p99_ms"`
	P999Ms    float64 `json:"request_p999_ms"`
	MaxMs     float64 `json:"request_max_ms"`
	Errors    int     `json:"errors"`
}

func (s *benchSide) line(name string, elapsed time.Duration) benchLine {
	slices.Sort(s.latencies)
	at := func(share float64) float64 {
		if len(s.latencies) == 0 {
			return 0
		}
		place := min(int(share*float64(len(s.latencies))), len(s.latencies)-1)
		return float64(s.latencies[place].Microseconds()) / 1000
	}
	return benchLine{Name: name, PerSecond: float64(s.messages) / elapsed.Seconds(), P50Ms: at(0.5), P99Ms: at(0.99),
		P999Ms: at(0.999), MaxMs: at(1), Errors: s.errors}
}

// Run measures.
func (c *BenchCommand) Run(ctx context.Context, g *cli.Global) (err error) {
	for _, flag := range []struct {
		name      string
		value     int
		low, high int
	}{
		{"clients", c.Clients, 1, benchClientsMax}, {"batch", c.Batch, 1, batchMax}, {"size", c.Size, 1, benchSizeMax},
		{"rate", c.Rate, 0, benchRateMax},
	} {
		if flag.value < flag.low || flag.value > flag.high {
			return cli.Misused("--%s %d: must be between %d and %d", flag.name, flag.value, flag.low, flag.high)
		}
	}
	if c.For <= 0 {
		return cli.Misused("--for %v: must be greater than 0", c.For)
	}
	if c.Rate > 0 && c.Size < benchStampBytes {
		return cli.Misused("--size %d: with --rate, a message needs %d bytes for its timestamp", c.Size, benchStampBytes)
	}
	connection := c.Connect(benchWait)
	name := fmt.Sprintf("chasqui-bench-%d", cli.Clock().Now().UnixMilli())
	made, err := connection.CreateQueue(ctx, &sqs.CreateQueueInput{QueueName: &name, Attributes: c.Attribute})
	if err != nil {
		return connection.Explain("create "+name, err)
	}
	defer func() {
		connection.SkipReview() // the queue has only the messages of the benchmark
		if _, failed := connection.DeleteQueue(context.WithoutCancel(ctx),
			&sqs.DeleteQueueInput{QueueUrl: made.QueueUrl}); failed != nil {
			err = errors.Join(err, connection.Explain("the queue "+name+" was not deleted", failed))
		}
	}()
	fmt.Fprintf(g.Stderr, "%d clients send to %s, and %d receive, for %v\n", c.Clients, name, c.Clients, c.For)
	run := &benchRun{BenchCommand: c, connection: connection, url: made.QueueUrl, clock: cli.Clock(),
		began: cli.Clock().Now()}
	run.load(ctx)
	elapsed := node.Since(cli.Clock(), run.began)
	if run.sent.messages == 0 && run.sent.err != nil {
		return connection.Explain("send to "+name, run.sent.err)
	}
	lines := []benchLine{run.sent.line("send", elapsed), run.received.line("receive", elapsed),
		run.deleted.line("delete", elapsed)}
	if c.Rate > 0 {
		lines = append(lines, run.arrived.line("send to receive", elapsed))
	}
	var rows [][]string
	for _, l := range lines {
		row := []string{l.Name, fmt.Sprintf("%.0f", l.PerSecond)}
		for _, ms := range []float64{l.P50Ms, l.P99Ms, l.P999Ms, l.MaxMs} {
			row = append(row, fmt.Sprintf("%.1f ms", ms))
		}
		rows = append(rows, append(row, fmt.Sprint(l.Errors)))
	}
	return cli.Show(g.Stdout, c.Output, lines,
		[]string{"", "MESSAGES/S", "REQUEST P50", "P99", "P99.9", "SLOWEST", "ERRORS"}, rows)
}

// benchRun is the state that all clients of a measurement share.
type benchRun struct {
	*BenchCommand
	connection *access.Connection
	url        *string
	clock      node.Clock
	began      time.Time
	requests   atomic.Int64 // to send, that clients have taken on

	sent, received, deleted, arrived benchSide
}

// load sends, receives and deletes until the time is over or ctx ends.
func (r *benchRun) load(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.For)
	defer cancel()
	clients := node.NewTasks(ctx)
	for range r.Clients {
		clients.Go("send", r.send)
		clients.Go("receive", r.receive)
	}
	<-ctx.Done()
	end := node.Since(r.clock, r.began)
	clients.Stop()
	for i := 0; r.Rate > 0 && i < benchOverdueMax; i++ {
		after := r.nextDue()
		if after >= end {
			break
		}
		r.sent.note(end-after, 0, nil)
	}
}

// nextDue returns how long after the beginning the next send is due.
func (r *benchRun) nextDue() time.Duration {
	before := (r.requests.Add(1) - 1) * int64(r.Batch)
	return time.Duration(float64(before) / float64(r.Rate) * float64(time.Second))
}

func (r *benchRun) send(ctx context.Context) {
	padding := filler.Text(r.Size)
	body := padding
	batch := &sqs.SendMessageBatchInput{QueueUrl: r.url}
	for i := range r.Batch {
		batch.Entries = append(batch.Entries, types.SendMessageBatchRequestEntry{Id: aws.String(fmt.Sprint(i)),
			MessageBody: &body})
	}
	for ctx.Err() == nil {
		due := r.clock.Now()
		if r.Rate > 0 {
			after := r.nextDue()
			due, body = r.began.Add(after), fmt.Sprintf("%0*x", benchStampBytes, int64(after))+padding[benchStampBytes:]
			if node.Wait(ctx, r.clock, due.Sub(r.clock.Now())) != nil {
				return
			}
		}
		answer, err := r.connection.SendMessageBatch(ctx, batch)
		if err == nil {
			err = access.BatchError("sent", answer.Failed, answer.ResultMetadata)
		}
		if ctx.Err() == nil {
			r.sent.note(node.Since(r.clock, due), r.Batch, err)
		} else if r.Rate > 0 { // an unanswered send counts with its time so far, so that a stall at the end shows
			r.sent.note(node.Since(r.clock, due), 0, nil)
		}
	}
}

func (r *benchRun) receive(ctx context.Context) {
	for ctx.Err() == nil {
		began := r.clock.Now()
		messages, err := receive(ctx, r.connection, r.url, r.Batch, benchWait, nil)
		if ctx.Err() != nil {
			return
		}
		r.received.note(node.Since(r.clock, began), len(messages), err)
		if len(messages) == 0 {
			continue
		}
		began = r.clock.Now()
		for _, m := range messages {
			if body := aws.ToString(m.Body); r.Rate > 0 {
				after, err := strconv.ParseInt(body[:min(len(body), benchStampBytes)], 16, 64)
				r.arrived.note(began.Sub(r.began)-time.Duration(after), 1, err)
			}
		}
		if err := deleteMessages(ctx, r.connection, r.url, messages); ctx.Err() == nil {
			r.deleted.note(node.Since(r.clock, began), len(messages), err)
		}
	}
}
