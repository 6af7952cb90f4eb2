package messages

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/node"
)

type moveCommand struct {
	From  string `arg:"" help:"Name or URL of the source queue." complete:"queue"`
	To    string `arg:"" help:"Name or URL of the destination queue." complete:"queue"`
	Count *int   `help:"Maximum number of messages to move. Default: the number of messages that the queue reports." short:"n" env:"CHASQUI_COUNT"`
	Group string `help:"Message group ID for messages that have none, if the destination is a FIFO queue." placeholder:"ID"`

	Parallel int `help:"Number of concurrent batches. On a FIFO queue, each message group still keeps its order." default:"1"`

	back bool // there is no To, because each message returns to its origin
}

// Help is shown by chasqui msg move --help.
func (*moveCommand) Help() string {
	return `Each message is received, sent to the destination, and only then deleted, so no message is lost. A message
that was sent but could not be deleted ends up in both queues. If a response was lost, the exit code is 7, and messages
may also be in both queues.

The body, message attributes and message group are preserved. The message ID, send time, receive count and
deduplication ID are new. To return the messages of a dead-letter queue to their source, use "chasqui dlq redrive",
which runs in the service.

Examples:

    chasqui msg move orders orders-2
    chasqui msg move orders payments.fifo -n 100 --group moved`
}

const (
	// moveVisibility is how long a message that is being moved is hidden from others.
	moveVisibility = time.Minute
	// moveWait is how long the move waits for messages before it takes the queue for empty: a short poll of a service with
	// many hosts may see none of the few there are.
	moveWait = 2 * time.Second
)

// move is a move of messages under way.
type move struct {
	*access.Connection
	from, to *string
	// dedup says that the other queue wants deduplication ids, and fifo that it wants groups.
	dedup, fifo bool
	group       string
	progress    func(moved int) error

	// choose changes a message on its way, and reports whether it is to be moved. It is nil if all are moved as they are.
	choose func(*types.Message) (bool, error)
	// returns is set instead of to if each message goes back to its origin.
	returns *returns

	mu     sync.Mutex // guards what follows
	moved  int
	left   int             // messages that may still be received
	want   int             // messages that choose may still choose
	aside  []types.Message // those that were not chosen, without what they say
	passed map[string]bool // the same ones by id
}

// Run moves messages.
func (c *moveCommand) Run(ctx context.Context, g *cli.Global, m *Command) error {
	if c.Count != nil && *c.Count < 1 {
		return cli.Misused("-n %d: must be at least 1", *c.Count)
	}
	if err := checkParallel(c.Parallel); err != nil {
		return err
	}
	connection := m.Connect(moveWait)
	move, most, err := c.prepare(ctx, connection)
	if err != nil {
		return err
	}
	notePause(ctx, g, connection, move.from)
	notePause(ctx, g, connection, move.to)
	progress := cli.NewProgress(g, "moved")
	move.progress = func(moved int) error { return progress.Show(moved, most) }
	moved, err := move.run(ctx, most, c.Parallel)
	err = errors.Join(progress.Clear(), err)
	name := access.QueueName(*move.to)
	return errors.Join(err, g.Say(m.Output, map[string]int{"moved": moved}, fmt.Sprintf("moved %d to %s", moved, name)))
}

// prepare looks both queues up.
func (c *moveCommand) prepare(ctx context.Context, connection *access.Connection) (m *move, most int, err error) {
	m = &move{Connection: connection, group: c.Group}
	if m.from, err = connection.QueueMeant(ctx, c.From); err != nil {
		return nil, 0, err
	}
	if !c.back {
		if err := m.aim(ctx, c.To); err != nil {
			return nil, 0, err
		}
	}
	source, err := connection.Attributes(ctx, m.from)
	if err != nil {
		return nil, 0, err
	}
	if source[deliveryAttribute] == deliverAtMostOnce {
		return nil, 0,
			fmt.Errorf("queue %s delivers at most once, so a message that cannot be forwarded would be lost; "+
				"receive and send the messages yourself", c.From)
	}
	if c.Count != nil {
		return m, *c.Count, nil
	}
	most, err = strconv.Atoi(source["ApproximateNumberOfMessages"])
	return m, most, err
}

// aim looks up the queue that gets the messages.
func (m *move) aim(ctx context.Context, name string) (err error) {
	if m.to, err = m.QueueMeant(ctx, name); err != nil {
		return err
	}
	if *m.from == *m.to {
		return cli.Misused("%s is both the source and the destination: specify two different queues", name)
	}
	target, err := m.Attributes(ctx, m.to)
	m.fifo = strings.HasSuffix(*m.to, ".fifo")
	m.dedup = m.fifo || target[deliveryAttribute] == deliverExactlyOnce
	return err
}

// run moves up to most messages, several batches at a time, and returns how many have been moved. If ctx ends, it
// completes the batches under way. A FIFO queue gives out no message of a group while earlier ones are moved, so groups
// stay in order.
func (m *move) run(ctx context.Context, most, parallel int) (moved int, err error) {
	m.left = most
	working, fail := context.WithCancel(ctx)
	defer fail()
	errs := make([]error, parallel)
	node.NewTasks(context.WithoutCancel(ctx)).Each("move messages", parallel, func(i int) { // see errInterrupted
		if errs[i] = m.batches(working, context.WithoutCancel(ctx)); errs[i] != nil {
			fail()
		}
	})
	if ctx.Err() != nil && m.left > 0 {
		errs = append(errs, errInterrupted)
	}
	errs = append(errs, m.release(context.WithoutCancel(ctx), m.aside))
	return m.moved, errors.Join(errs...)
}

// batches moves one batch after the other until nothing is left or ctx ends.
func (m *move) batches(ctx, request context.Context) error {
	visibility := moveVisibility
	for ctx.Err() == nil {
		m.mu.Lock()
		most := min(batchMax, m.left)
		if m.choose != nil && m.want == 0 {
			most = 0
		}
		m.left -= most
		m.mu.Unlock()
		if most == 0 {
			return nil
		}
		messages, err := receive(request, m.Connection, m.from, most, moveWait, &visibility)
		if err != nil || len(messages) == 0 {
			return err
		}
		chosen, err := m.chosen(request, messages)
		moved, failed := m.all(request, chosen)
		err = errors.Join(err, failed)
		m.mu.Lock()
		m.moved, m.left = m.moved+moved, m.left+most-len(messages)
		err = errors.Join(err, m.progress(m.moved))
		m.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// all moves received messages. After an error those that were not sent become visible again.
func (m *move) all(ctx context.Context, messages []types.Message) (moved int, err error) {
	if m.returns != nil {
		moved, left := m.returns.forward(ctx, messages)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.aside = append(m.aside, left...)
		return moved, nil
	}
	moved, left, err := m.forward(ctx, messages)
	return moved, errors.Join(err, m.release(ctx, left))
}

// forward sends and deletes messages until the first error, and returns those that were not sent.
func (m *move) forward(ctx context.Context, messages []types.Message) (moved int, left []types.Message, err error) {
	for chunk := range byBytes(messages) {
		if err != nil {
			left = append(left, chunk...)
			continue
		}
		var sent []types.Message
		sent, err = m.some(ctx, chunk)
		for i := range chunk {
			if !slices.ContainsFunc(sent, func(x types.Message) bool { return x.ReceiptHandle == chunk[i].ReceiptHandle }) {
				left = append(left, chunk[i])
			}
		}
		if deleteErr := deleteMessages(ctx, m.Connection, m.from, sent); deleteErr != nil {
			err = errors.Join(err, fmt.Errorf("%s may be in both queues: %w", cli.Count(len(sent), "message"), deleteErr))
			continue
		}
		moved += len(sent)
	}
	return moved, left, err
}

// release makes messages visible again that are not moved.
func (m *move) release(ctx context.Context, messages []types.Message) error {
	for i := range messages {
		request := sqs.ChangeMessageVisibilityInput{QueueUrl: m.from, ReceiptHandle: messages[i].ReceiptHandle}
		if _, err := m.ChangeMessageVisibility(ctx, &request); err != nil {
			return m.Explain(fmt.Sprintf("%s will stay hidden in %s for %v", cli.Count(len(messages)-i, "message"),
				access.QueueName(*m.from),
				moveVisibility), err)
		}
	}
	return nil
}

// byBytes cuts messages into runs that fit into one request.
func byBytes(messages []types.Message) func(func([]types.Message) bool) {
	return func(yield func([]types.Message) bool) {
		for len(messages) > 0 {
			n, bytes := 1, len(*messages[0].Body)
			for n < len(messages) && bytes+len(*messages[n].Body) <= batchBytesMax {
				bytes += len(*messages[n].Body)
				n++
			}
			if !yield(messages[:n]) {
				return
			}
			messages = messages[n:]
		}
	}
}

// some sends messages on and returns those that were sent.
func (m *move) some(ctx context.Context, messages []types.Message) (sent []types.Message, err error) {
	entries := make([]types.SendMessageBatchRequestEntry, len(messages))
	for i := range messages {
		if entries[i], err = m.entry(&messages[i]); err != nil {
			return nil, err
		}
		entries[i].Id = aws.String(strconv.Itoa(i))
	}
	answer, err := sendBatch(ctx, m.Connection, m.to, entries)
	if err != nil {
		return nil, m.twice(err)
	}
	for i := range messages {
		if slices.ContainsFunc(answer.Successful, func(e types.SendMessageBatchResultEntry) bool {
			return aws.ToString(e.Id) == *entries[i].Id
		}) {
			sent = append(sent, messages[i])
		}
	}
	return sent, m.twice(access.BatchError("sent to "+access.QueueName(*m.to), answer.Failed, answer.ResultMetadata))
}

// twice adds to an error of a send where else the messages are, if they may have been stored all the same.
func (m *move) twice(err error) error {
	if cli.ExitCode(err, 0) != cli.ExitUnknown {
		return err
	}
	return fmt.Errorf("%w; they are still in %s too", err, access.QueueName(*m.from))
}

// entry is a message as it is sent on. Its deduplication id is the id that it had: the same if the move is done again,
// and not the one it was first sent with, by which the queue that it comes back to would take it for a duplicate.
func (m *move) entry(message *types.Message) (types.SendMessageBatchRequestEntry, error) {
	entry := types.SendMessageBatchRequestEntry{MessageBody: message.Body, MessageAttributes: message.MessageAttributes}
	entry.MessageGroupId = Optional(message.Attributes["MessageGroupId"])
	if entry.MessageGroupId == nil && m.fifo {
		if entry.MessageGroupId = Optional(m.group); entry.MessageGroupId == nil {
			return entry, fmt.Errorf("message %s has no message group, which FIFO queue %s requires: specify one with --group",
				aws.ToString(message.MessageId), access.QueueName(*m.to))
		}
	}
	if m.dedup {
		entry.MessageDeduplicationId = message.MessageId
	}
	if trace := message.Attributes["AWSTraceHeader"]; trace != "" {
		entry.MessageSystemAttributes = map[string]types.MessageSystemAttributeValue{
			"AWSTraceHeader": {DataType: aws.String("String"), StringValue: &trace},
		}
	}
	return entry, nil
}
