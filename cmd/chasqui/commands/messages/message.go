// Package messages has the commands that send, receive, show and move messages, including those in dead-letter queues.
package messages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
	"chasqui/node"
	"chasqui/node/textfile"
)

// Command are the commands about messages. All but remove go through the SQS API.
type Command struct {
	access.Service `embed:""`

	Send    sendCommand    `cmd:"" help:"Send messages."`
	Receive receiveCommand `cmd:"" help:"Receive messages."`
	Peek    peekCommand    `cmd:"" help:"Show messages without receiving them."`
	Tail    tailCommand    `cmd:"" help:"Show new messages as they arrive, without receiving them."`
	Delete  deleteCommand  `cmd:"" help:"Delete received messages."`
	Remove  removeCommand  `cmd:"" help:"Delete a stuck message by its ID, or move it to the dead-letter queue."`
	Cancel  cancelCommand  `cmd:"" help:"Cancel messages that are still delayed."`
	Move    moveCommand    `cmd:"" help:"Move messages to another queue."`
	Replay  replayCommand  `cmd:"" help:"Send deleted messages back, if the queue keeps them."`
	Trace   traceCommand   `cmd:"" help:"Find out what happened to a message, by its ID or a field."`
}

// Help is shown by chasqui msg --help.
func (*Command) Help() string {
	return `Specify a queue by name or URL. These commands work with any SQS-compatible service. Without --endpoint, they
connect to "chasqui dev" on this machine.

Examples:

    chasqui msg send orders "hello, world"
    chasqui msg send orders --lines < orders.txt
    chasqui msg receive orders -n 10 --wait 20 --delete
    chasqui msg peek orders -n 10
    chasqui msg tail orders
    chasqui msg delete orders RECEIPT-HANDLE
    chasqui msg cancel reminders MESSAGE-ID
    chasqui msg move dead orders
    chasqui msg trace orders order=4711`
}

// Limits of one request (SQS).
const (
	batchMax = 10
	waitMax  = 20 * time.Second
	// batchBytesMax keeps a batch of small messages well below SQS's 1 MiB, attributes included. A larger message goes
	// alone, and the service says whether it is too large.
	batchBytesMax = 256 << 10
	// lineBytesMax bounds a line of the standard input, in which chasqui export may have written a message of 1 MiB with
	// more bytes. stdinBytesMax bounds a message that is all of it: SQS's 1 MiB.
	lineBytesMax  = 8 << 20
	stdinBytesMax = 1 << 20
	// delayMax and visibilityMax bound what a message can be hidden for. SQS permits delays of 15 minutes, and says so.
	delayMax      = queue.LongDelayMsMax * time.Millisecond
	visibilityMax = 12 * time.Hour
)

// errInterrupted ends a command after Ctrl-C. Commands that change messages stop only between two requests: the answer
// to a request that is given up may hold messages that no other consumer gets, or say what became of those that were
// sent.
var errInterrupted = errors.New("interrupted")

// checkSeconds refuses a duration that a service would take for another one.
func checkSeconds(flag string, d, least, most time.Duration) error {
	if d%time.Second != 0 || d < least || d > most {
		return cli.Misused(
			"--%s %v: must be whole seconds, from %s to %s", flag, d, cli.ShortDuration(least), cli.ShortDuration(most),
		)
	}
	return nil
}

type sendCommand struct {
	Queue     string            `arg:"" help:"Name or URL of the queue." complete:"queue"`
	Body      []string          `arg:"" optional:"" help:"Message bodies. With no body, or with -, all of standard input is sent as one message."`
	Lines     bool              `help:"Send each line of standard input as a message, and print how many were stored."`
	Exported  bool              `help:"Read the output of chasqui export from standard input, and send each message with its attributes and message group."`
	Quiet     bool              `help:"Print the number of stored messages instead of their IDs." short:"q"`
	Attribute map[string]string `help:"Message attribute. Can be repeated. Values are strings, unless you write NAME:Number=VALUE." mapsep:"none" placeholder:"NAME=VALUE"`
	Group     string            `help:"Message group ID. Required for a FIFO queue. On a standard queue it identifies a tenant, as in SQS fair queues." placeholder:"ID"`
	DedupID   string            `help:"Deduplication ID. Only for a single message." placeholder:"ID"`
	Parallel  int               `help:"Number of concurrent requests. Order is preserved only within a message group." default:"1"`
	Delay     *time.Duration    `help:"Delay before the messages can be received, in whole seconds and at least 1s. Overrides the queue's delay. More than 15m needs a queue with ChasquiMaximumDelay."`
}

// Help is shown by chasqui msg send --help.
func (*sendCommand) Help() string {
	return `Messages are sent in order, up to 10 per request. The command stops at the first error. The error lists the
messages that were not stored, and the last message that was sent, so that you can resume after it.

Exit code 7 means that the response was lost, so the listed messages may or may not be stored. If you send them again,
they may be stored twice, unless the queue deduplicates. With -o json, the output has the IDs of all messages.

The retention period of a delayed message begins when its delay ends. Messages with long delays usually wait on disk
and not in memory. If the queue is unavailable when such a message is due, its retention begins when the queue
recovers.

Examples:

    chasqui msg send orders "hello, world"
    chasqui msg send orders one two three --attribute origin=shell
    jq -c '.[]' orders.json | chasqui msg send orders --lines
    chasqui msg send orders --exported < rescued/000000000000/orders.jsonl
    chasqui msg send payments.fifo "10 EUR" --group customer-7 --dedup-id payment-4711`
}

// SentLine is a message that was stored.
type SentLine struct {
	ID             string `json:"id"`
	SequenceNumber string `json:"sequence_number,omitempty"`
}

// Run sends messages.
func (c *sendCommand) Run(g *cli.Global, m *Command) error {
	if c.DedupID != "" && (len(c.Body) > 1 || c.Lines) {
		return cli.Misused("--dedup-id is only for a single message: with several, " +
			"all but the first would be dropped as duplicates")
	}
	if (c.Lines || c.Exported) && len(c.Body) > 0 || c.Lines && c.Exported {
		return cli.Misused("specify only one of message bodies, --lines and --exported")
	}
	if err := checkParallel(c.Parallel); err != nil {
		return err
	}
	if c.Exported && (c.Group != "" || c.DedupID != "" || len(c.Attribute) > 0) {
		return cli.Misused("--exported: exported messages already have their own groups and attributes")
	}
	if c.Delay != nil {
		if err := checkSeconds("delay", *c.Delay, time.Second, delayMax); err != nil {
			return err
		}
	}
	if (len(c.Body) == 0 || len(c.Body) == 1 && c.Body[0] == cli.StandardInput) && !c.Lines && !c.Exported {
		body, err := ReadBody(g) // Ctrl-C ends the process here: nothing has been sent
		if err != nil {
			return err
		}
		if body == "" {
			return fmt.Errorf("there is nothing to send, because standard input is empty. Pass the message as an argument: "+
				"chasqui msg send %s \"hello, world\"", c.Queue)
		}
		c.Body = []string{body}
	}
	ctx, release := cli.UntilSignal()
	defer release()
	connection := m.Connect(0)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	prepare := c.prepare
	if c.Exported {
		if prepare, err = c.prepareExported(ctx, connection, url, cli.Clock()); err != nil {
			return err
		}
	}
	counted := (c.Lines || c.Exported || c.Quiet) && m.Output == "table"
	var mu sync.Mutex // guards stored and sent
	stored, sent := 0, []SentLine{}
	progress := cli.NewProgress(g, "sent")
	sender := batchSender{connection: connection, url: url, prepare: prepare, stored: func(lines []SentLine) error {
		mu.Lock()
		defer mu.Unlock()
		stored += len(lines)
		if !counted {
			sent = append(sent, lines...)
			return nil
		}
		return progress.Show(stored, 0)
	}}
	inputs := given(c.Body)
	switch {
	case c.Lines, c.Exported:
		sender.unit, inputs = "line", readLines(ctx, g.Stdin)
	case len(c.Body) > 1:
		sender.unit = "message"
	}
	parallel, groupOf := c.Parallel, (func(string) string)(nil)
	switch {
	case c.Group != "":
		parallel = 1 // or the group would lose its order
	case strings.HasSuffix(*url, ".fifo"):
		groupOf = func(body string) string {
			entry, _ := prepare(body) // whose error comes when it is sent
			return aws.ToString(entry.MessageGroupId)
		}
	}
	err = sendParallel(ctx, &sender, parallel, groupOf, inputs)
	err = errors.Join(progress.Clear(), err)
	// What was stored is told, also when the rest was not.
	if counted {
		_, failed := fmt.Fprintf(g.Stdout, "sent %d to %s\n", stored, access.QueueName(*url))
		return errors.Join(failed, err)
	}
	return errors.Join(ShowSent(g.Stdout, m.Output, sent), err)
}

// ShowSent prints the messages that were stored, with the sequence numbers that FIFO queues give.
func ShowSent(w io.Writer, form string, sent []SentLine) error {
	header, rows := []string{"MESSAGE ID"}, [][]string(nil)
	for _, line := range sent {
		if line.SequenceNumber != "" {
			header = []string{"MESSAGE ID", "SEQUENCE NUMBER"}
			rows = append(rows, []string{line.ID, line.SequenceNumber})
		} else {
			rows = append(rows, []string{line.ID})
		}
	}
	if len(sent) == 0 {
		header = nil
	}
	return cli.Show(w, form, map[string]any{"messages": sent}, header, rows)
}

// ReadBody returns the message that is all of the standard input.
func ReadBody(g *cli.Global) (string, error) {
	typed := g.Typed()
	if typed {
		if _, err := fmt.Fprintln(g.Stderr, "Type the message, then press Ctrl-D on a new line."); err != nil {
			return "", err
		}
	}
	body, err := io.ReadAll(io.LimitReader(g.Stdin, stdinBytesMax+1))
	if err != nil {
		return "", fmt.Errorf("read standard input: %w", err)
	}
	if len(body) > stdinBytesMax {
		return "", fmt.Errorf("standard input exceeds the maximum message size of %d bytes; "+
			"--lines sends each line separately", stdinBytesMax)
	}
	if body, err = textfile.DecodeVerbatim(body); err != nil {
		return "", fmt.Errorf("standard input: %w", err)
	}
	if typed {
		return strings.TrimSuffix(string(body), "\n"), nil // of the line before Ctrl-D
	}
	return string(body), nil
}

// input is a body to send with its number, or the reason why there are no more.
type input struct {
	number int
	body   string
	err    error
}

// given returns bodies that are all there.
func given(bodies []string) <-chan input {
	inputs := make(chan input, len(bodies))
	for i, body := range bodies {
		inputs <- input{number: i + 1, body: body}
	}
	close(inputs)
	return inputs
}

// readLines returns the lines of the standard input as they come, without the empty ones. The task that reads them is
// never waited for: nothing can interrupt a read from a terminal, and the task ends with the process.
func readLines(ctx context.Context, stdin io.Reader) <-chan input {
	inputs := make(chan input, batchMax)
	node.NewTasks(ctx).Go("read the standard input", func(ctx context.Context) {
		defer close(inputs)
		give := func(in input) bool {
			select {
			case inputs <- in:
				return true
			case <-ctx.Done():
				return false
			}
		}
		lines := textfile.Lines(stdin)
		lines.Buffer(nil, lineBytesMax)
		number := 1
		for ; lines.Scan(); number++ {
			if line := lines.Text(); line != "" && !give(input{number: number, body: line}) {
				return
			}
		}
		if err := lines.Err(); err != nil {
			give(input{number: number, err: err})
		}
	})
	return inputs
}

// prepare makes the entry of a batch.
func (c *sendCommand) prepare(body string) (types.SendMessageBatchRequestEntry, error) {
	entry := types.SendMessageBatchRequestEntry{
		MessageBody: &body, MessageGroupId: Optional(c.Group), MessageDeduplicationId: Optional(c.DedupID),
	}
	if c.Delay != nil {
		entry.DelaySeconds = int32(*c.Delay / time.Second)
	}
	for name, value := range c.Attribute {
		if entry.MessageAttributes == nil {
			entry.MessageAttributes = map[string]types.MessageAttributeValue{}
		}
		name, dataType := TypedName(name)
		entry.MessageAttributes[name] = types.MessageAttributeValue{DataType: &dataType, StringValue: &value}
	}
	return entry, nil
}

// TypedName returns the name and the type of a message attribute. No name has a colon.
func TypedName(text string) (name, dataType string) {
	name, dataType, _ = strings.Cut(text, ":")
	return name, cmp.Or(dataType, "String")
}

// prepareExported returns what makes entries of lines that chasqui export has written. If the queue deduplicates, the
// id that a message had is its deduplication id. So nothing is stored twice if the same file is sent again within five
// minutes. Delayed messages are due when they would have been, and schedules go on. A FIFO queue delays all its
// messages alike.
func (c *sendCommand) prepareExported(
	ctx context.Context, to *access.Connection, url *string, clock node.Clock,
) (func(line string) (types.SendMessageBatchRequestEntry, error), error) {
	attributes, err := to.Attributes(ctx, url)
	if err != nil {
		return nil, err
	}
	fifo := attributes["FifoQueue"] == "true"
	deduplicates := fifo || attributes[deliveryAttribute] == deliverExactlyOnce
	return func(line string) (entry types.SendMessageBatchRequestEntry, err error) {
		var m peek.Message
		if err := json.Unmarshal([]byte(line), &m); err != nil || m.ID == "" {
			return entry, errors.Join(errors.New("this is not a message written by chasqui export"), err)
		}
		c := sendCommand{Group: m.Group, Delay: c.Delay}
		if deduplicates {
			c.DedupID = m.ID
		}
		left := m.VisibleAt.Sub(clock.Now()) + time.Second - 1 // rounded up to whole seconds
		switch {
		case m.Schedule != "":
			c.Attribute, c.Delay = map[string]string{scheduleAttribute: m.Schedule}, nil
		case c.Delay == nil && m.State == "delayed" && !fifo && left >= time.Second:
			c.Delay = &left
		}
		if entry, err = c.prepare(m.Body); err != nil || len(m.Attributes) == 0 {
			return entry, err
		}
		if entry.MessageAttributes == nil {
			entry.MessageAttributes = map[string]types.MessageAttributeValue{}
		}
		for _, a := range m.Attributes {
			value := types.MessageAttributeValue{DataType: aws.String(a.DataType), BinaryValue: a.Binary}
			if a.Binary == nil {
				value.StringValue = aws.String(a.Value)
			}
			entry.MessageAttributes[a.Name] = value
		}
		return entry, nil
	}, nil
}

// Optional returns nil for an empty text: a parameter that is not given.
func Optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

// batchSender sends bodies in their order, and as many in a request as there are.
type batchSender struct {
	connection *access.Connection
	url        *string
	unit       string // what errors call a body, with its number; empty if there is only one
	prepare    func(body string) (types.SendMessageBatchRequestEntry, error)
	entries    []types.SendMessageBatchRequestEntry // to be sent; their ids are the numbers of the bodies, from 1
	bytes      int
	last       int                    // number of the last body that was sent
	stored     func([]SentLine) error // is told of each batch what was stored
	beside     bool                   // others send at the same time, so errors do not say what was sent last
}

// send sends bodies until there are no more, something fails or ctx ends. It sends what it has before it waits for
// more.
func (b *batchSender) send(ctx context.Context, bodies <-chan input) error {
	request := context.WithoutCancel(ctx) // see errInterrupted
	for ctx.Err() == nil {
		var next input
		more := true
		select {
		case next, more = <-bodies:
		default:
			if err := b.flush(request); err != nil {
				return err
			}
			select {
			case next, more = <-bodies:
			case <-ctx.Done():
				continue
			}
		}
		if !more {
			return b.flush(request)
		}
		if next.err != nil {
			return b.located(errors.Join(next.err, b.flush(request)), strconv.Itoa(next.number))
		}
		if err := b.add(request, next); err != nil {
			return err
		}
	}
	return b.located(errInterrupted)
}

func (b *batchSender) add(ctx context.Context, next input) error {
	if len(b.entries) == batchMax || len(b.entries) > 0 && b.bytes+len(next.body) > batchBytesMax {
		if err := b.flush(ctx); err != nil {
			if b.beside {
				err = fmt.Errorf("%w; %s %d was not sent either", err, b.unit, next.number)
			}
			return err
		}
	}
	number := strconv.Itoa(next.number)
	entry, err := types.SendMessageBatchRequestEntry{}, textfile.ErrNotUTF8
	if utf8.ValidString(next.body) {
		entry, err = b.prepare(next.body)
	}
	if err != nil {
		return b.located(errors.Join(err, b.flush(ctx)), number)
	}
	entry.Id = &number
	alone := isScheduled(&entry)
	if alone {
		if err := b.flush(ctx); err != nil {
			return err
		}
	}
	b.entries, b.bytes = append(b.entries, entry), b.bytes+len(next.body)
	if alone {
		return b.flush(ctx)
	}
	return nil
}

// isScheduled reports whether a message is to be sent again and again. No batch takes such a message.
func isScheduled(entry *types.SendMessageBatchRequestEntry) bool {
	_, ok := entry.MessageAttributes[scheduleAttribute]
	return ok
}

// flush sends what has been added.
func (b *batchSender) flush(ctx context.Context) error {
	if len(b.entries) == 0 {
		return nil
	}
	entries := b.entries
	b.entries, b.bytes = nil, 0
	b.last, _ = strconv.Atoi(*entries[len(entries)-1].Id) // which add has written
	answer, err := sendBatch(ctx, b.connection, b.url, entries)
	if err != nil {
		var all []string
		for i := range entries {
			all = append(all, *entries[i].Id)
		}
		return b.located(err, all...)
	}
	var lines []SentLine
	for i := range entries {
		for _, sent := range answer.Successful {
			if aws.ToString(sent.Id) == *entries[i].Id {
				lines = append(lines, SentLine{ID: aws.ToString(sent.MessageId), SequenceNumber: aws.ToString(sent.SequenceNumber)})
			}
		}
	}
	var refused []string
	for _, entry := range answer.Failed {
		refused = append(refused, aws.ToString(entry.Id))
	}
	failure := access.BatchError("sent to "+access.QueueName(*b.url), answer.Failed, answer.ResultMetadata)
	return errors.Join(b.stored(lines), b.located(failure, refused...))
}

// located adds to an error the numbers of the bodies that it is about, and that of the last one that was sent.
func (b *batchSender) located(err error, numbers ...string) error {
	if err == nil || b.unit == "" {
		return err
	}
	if len(numbers) > 0 {
		err = fmt.Errorf("%s %s: %w", b.unit, strings.Join(numbers, ", "), err)
	}
	if b.beside {
		return err
	}
	if b.last == 0 {
		return fmt.Errorf("%w; nothing was sent", err)
	}
	return fmt.Errorf("%w; nothing after %s %d was sent", err, b.unit, b.last)
}

// sendBatch sends messages in one request. The error has the code cli.ExitUnknown if they may have been stored all the
// same.
func sendBatch(ctx context.Context, c *access.Connection, url *string,
	entries []types.SendMessageBatchRequestEntry) (*sqs.SendMessageBatchOutput, error) {
	var attempts access.Attempts
	var answer *sqs.SendMessageBatchOutput
	var err error
	if first := &entries[0]; isScheduled(first) {
		var sent *sqs.SendMessageOutput
		sent, err = c.SendMessage(ctx, &sqs.SendMessageInput{
			QueueUrl: url, MessageBody: first.MessageBody, MessageAttributes: first.MessageAttributes,
		}, attempts.Watch)
		if err == nil {
			one := types.SendMessageBatchResultEntry{Id: first.Id, MessageId: sent.MessageId}
			answer = &sqs.SendMessageBatchOutput{Successful: []types.SendMessageBatchResultEntry{one}}
		}
	} else {
		answer, err = c.SendMessageBatch(ctx, &sqs.SendMessageBatchInput{QueueUrl: url, Entries: entries}, attempts.Watch)
	}
	if err == nil {
		return answer, nil
	}
	explained := c.Explain("send to "+access.QueueName(*url), err)
	if attempts.MayHaveWorked(err) {
		return nil, cli.Unknown("%w; %s may have been stored anyway", explained, cli.Count(len(entries), "message"))
	}
	return nil, explained
}
