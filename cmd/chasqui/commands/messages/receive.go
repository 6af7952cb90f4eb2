package messages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
)

type receiveCommand struct {
	Queue      string         `arg:"" help:"Name or URL of the queue." complete:"queue"`
	Count      int            `help:"Maximum number of messages to receive." short:"n" env:"CHASQUI_COUNT" default:"1"`
	Wait       time.Duration  `help:"How long to wait for the first message, in whole seconds, up to 20s." env:"CHASQUI_WAIT"`
	Visibility *time.Duration `help:"Visibility timeout, in whole seconds. Overrides the queue's timeout." env:"CHASQUI_VISIBILITY"`
	Delete     bool           `help:"Delete the messages after printing them."`
}

// Help is shown by chasqui msg receive --help.
func (*receiveCommand) Help() string {
	return `Received messages are in flight: they are hidden from other consumers until they are deleted or their
visibility timeout expires. On a queue with ChasquiDelivery=atMostOnce, receiving a message also deletes it.

Examples:

    chasqui msg receive orders
    chasqui msg receive orders -n 100 --wait 20s --delete
    chasqui msg receive orders -o json | jq -r '.messages[].body'`
}

// receivedLine is a received message.
type receivedLine struct {
	ID                string            `json:"id"`
	ReceiptHandle     string            `json:"receipt_handle,omitempty"`
	Body              string            `json:"body"`
	Attributes        map[string]string `json:"attributes,omitempty"`
	MessageAttributes map[string]string `json:"message_attributes,omitempty"`
}

// Run receives messages.
func (c *receiveCommand) Run(ctx context.Context, g *cli.Global, m *Command) error {
	if c.Count < 1 {
		return cli.Misused("-n %d: must be at least 1", c.Count)
	}
	if err := checkSeconds("wait", c.Wait, 0, waitMax); err != nil {
		return err
	}
	if c.Visibility != nil {
		if err := checkSeconds("visibility", *c.Visibility, 0, visibilityMax); err != nil {
			return err
		}
	}
	connection := m.Connect(pollMax)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	printer := messagePrinter{w: g.Stdout, form: m.Output, handles: !c.Delete || m.Output == "json"}
	err = c.receive(ctx, connection, url, &printer)
	switch {
	case printer.printed == 0 && err != nil:
		return err
	case printer.printed == 0 && m.Output == "table":
		return tellWhyEmpty(ctx, connection, g.Stderr, url)
	}
	return errors.Join(err, printer.end())
}

// pollMax is how long one request waits for messages, so that Ctrl-C ends a longer wait soon.
const pollMax = time.Second

// receive receives messages until there are enough, no more come or ctx ends. Each batch is printed, and then deleted
// if that is asked for, before the next is received: whatever happens later, no received message is lost.
func (c *receiveCommand) receive(ctx context.Context, connection *access.Connection, url *string,
	printer *messagePrinter) error {
	request := context.WithoutCancel(ctx) // see errInterrupted
	for wait := c.Wait; printer.printed < c.Count; {
		if ctx.Err() != nil {
			return errInterrupted
		}
		poll := min(wait, pollMax)
		messages, err := receive(request, connection, url, min(batchMax, c.Count-printer.printed), poll, c.Visibility)
		if err != nil {
			return err
		}
		if len(messages) == 0 {
			if wait -= poll; wait == 0 {
				return nil
			}
			continue
		}
		wait = 0
		if err := printer.print(messages); err != nil {
			return err
		}
		if c.Delete {
			if err := deleteMessages(request, connection, url, messages); err != nil {
				return err
			}
		}
	}
	return nil
}

// tellWhyEmpty says where the messages of a queue are if none could be received.
func tellWhyEmpty(ctx context.Context, c *access.Connection, w io.Writer, url *string) error {
	text := "no message is visible"
	if a, err := c.Attributes(ctx, url); err == nil { // who may receive need not have the right to read attributes
		if a["ChasquiPaused"] == "true" {
			text = fmt.Sprintf("%s is paused, with %s waiting", access.QueueName(*url), a["ApproximateNumberOfMessages"])
		}
		text += fmt.Sprintf(
			": %s in flight, %s delayed", a["ApproximateNumberOfMessagesNotVisible"], a["ApproximateNumberOfMessagesDelayed"],
		)
	}
	_, err := fmt.Fprintln(w, text)
	return err
}

// receive takes up to most messages with all that is known of them.
func receive(ctx context.Context, c *access.Connection, url *string, most int, wait time.Duration,
	visibility *time.Duration) ([]types.Message, error) {
	request := sqs.ReceiveMessageInput{
		QueueUrl: url, MaxNumberOfMessages: int32(most), WaitTimeSeconds: int32(wait / time.Second),
		MessageAttributeNames:       []string{"All"},
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{types.MessageSystemAttributeNameAll},
	}
	var zeros []string
	if request.WaitTimeSeconds == 0 {
		zeros = append(zeros, "WaitTimeSeconds")
	}
	if visibility != nil {
		request.VisibilityTimeout = int32(*visibility / time.Second)
		if request.VisibilityTimeout == 0 {
			zeros = append(zeros, "VisibilityTimeout")
		}
	}
	answer, err := c.ReceiveMessage(ctx, &request, withZeros(zeros...))
	if err != nil {
		return nil, c.Explain("receive from "+access.QueueName(*url), err)
	}
	return answer.Messages, nil
}

// messagePrinter prints batches of messages as one table, or as one JSON document.
type messagePrinter struct {
	w       io.Writer
	form    string
	handles bool // with the handles that delete the messages
	printed int
}

// These are the first and the last lines of the JSON document that show makes of messages.
const (
	messagesHead = "{\n  \"messages\": ["
	messagesTail = "\n  ]\n}\n"
)

// print prints a batch with all of its bodies.
func (p *messagePrinter) print(messages []types.Message) error {
	lines, header, rows := describe(messages, p.handles)
	var text strings.Builder
	if _, _, ok := cli.TerminalSize(p.w); ok && p.handles && p.form == "table" {
		text.WriteString(belowRows(header, rows, 2))
	} else if err := cli.Show(&text, p.form, map[string]any{"messages": lines}, header, rows); err != nil {
		return err
	}
	batch := text.String()
	if p.form == "json" {
		batch = strings.TrimSuffix(batch, messagesTail)
	}
	switch {
	case p.printed > 0 && p.form == "json":
		batch = "," + strings.TrimPrefix(batch, messagesHead)
	case p.printed > 0:
		_, batch, _ = strings.Cut(batch, "\n") // the header
	}
	p.printed += len(messages)
	_, err := io.WriteString(p.w, batch)
	return err
}

// end completes the output.
func (p *messagePrinter) end() error {
	switch {
	case p.form != "json":
		return nil
	case p.printed == 0:
		return cli.Show(p.w, p.form, map[string]any{"messages": []receivedLine{}}, nil, nil)
	}
	_, err := io.WriteString(p.w, messagesTail)
	return err
}

// describe returns messages as they are printed, with the handles that delete them or without.
func describe(messages []types.Message, handles bool) (lines []receivedLine, header []string, rows [][]string) {
	lines = []receivedLine{}
	for i := range messages {
		message := &messages[i]
		line := receivedLine{ID: aws.ToString(message.MessageId), Body: aws.ToString(message.Body),
			Attributes: message.Attributes}
		for _, name := range slices.Sorted(maps.Keys(message.MessageAttributes)) {
			value := message.MessageAttributes[name]
			if line.MessageAttributes == nil {
				line.MessageAttributes = map[string]string{}
			}
			line.MessageAttributes[name] = aws.ToString(value.StringValue) + string(value.BinaryValue)
		}
		row := []string{line.ID, line.Attributes["ApproximateReceiveCount"]}
		if handles {
			line.ReceiptHandle = aws.ToString(message.ReceiptHandle)
			row = append(row, line.ReceiptHandle)
		}
		lines, rows = append(lines, line), append(rows, append(row, cli.Printable(line.Body)))
	}
	if handles {
		return lines, []string{"MESSAGE ID", "RECEIVES", "RECEIPT HANDLE", "BODY"}, rows
	}
	return lines, []string{"MESSAGE ID", "RECEIVES", "BODY"}, rows
}

// deleteMessages deletes received messages.
func deleteMessages(ctx context.Context, c *access.Connection, url *string, messages []types.Message) error {
	for chunk := range slices.Chunk(messages, batchMax) {
		var entries []types.DeleteMessageBatchRequestEntry
		for i := range chunk {
			entries = append(entries, types.DeleteMessageBatchRequestEntry{Id: aws.String(strconv.Itoa(i)),
				ReceiptHandle: chunk[i].ReceiptHandle})
		}
		answer, err := c.DeleteMessageBatch(ctx, &sqs.DeleteMessageBatchInput{QueueUrl: url, Entries: entries})
		if err != nil {
			return c.Explain("delete from "+access.QueueName(*url), err)
		}
		err = access.BatchError("deleted from "+access.QueueName(*url), answer.Failed, answer.ResultMetadata)
		if err != nil {
			return err
		}
	}
	return nil
}

// Attributes of our own that a service may have, and values of them.
const (
	deliveryAttribute  = "ChasquiDelivery"
	deliverAtMostOnce  = "atMostOnce"
	deliverExactlyOnce = "exactlyOnce"
)

type deleteCommand struct {
	Queue         string   `arg:"" help:"Name or URL of the queue." complete:"queue"`
	ReceiptHandle []string `arg:"" help:"Receipt handles, as receive prints them."`
}

// Help is shown by chasqui msg delete --help.
func (*deleteCommand) Help() string {
	return `Deleting a message that was already deleted is not an error.

Examples:

    chasqui msg delete orders RECEIPT-HANDLE
    chasqui msg receive orders -o json | jq -r '.messages[].receipt_handle' | xargs chasqui msg delete orders`
}

// Run deletes messages.
func (c *deleteCommand) Run(ctx context.Context, g *cli.Global, m *Command) error {
	connection := m.Connect(0)
	url, err := connection.QueueMeant(ctx, c.Queue)
	if err != nil {
		return err
	}
	var messages []types.Message
	for _, handle := range c.ReceiptHandle {
		messages = append(messages, types.Message{ReceiptHandle: &handle})
	}
	if err := deleteMessages(ctx, connection, url, messages); err != nil {
		return err
	}
	return g.Say(m.Output, map[string]int{"deleted": len(messages)}, fmt.Sprintf("deleted %d", len(messages)))
}

// withZeros makes a request give parameters the value 0. The SDK leaves parameters that are 0 out, and then the queue's
// own value counts: a receive could not be told to hide nothing, or not to wait. The members are added to the JSON
// object that is the request's body, before its length is taken and it is signed.
func withZeros(names ...string) func(*sqs.Options) {
	return func(o *sqs.Options) {
		if len(names) == 0 {
			return
		}
		o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
			return stack.Build.Add(middleware.BuildMiddlewareFunc("ExplicitZeros", func(
				ctx context.Context, in middleware.BuildInput, next middleware.BuildHandler,
			) (middleware.BuildOutput, middleware.Metadata, error) {
				request, ok := in.Request.(*smithyhttp.Request)
				if !ok {
					return middleware.BuildOutput{}, middleware.Metadata{}, fmt.Errorf("request is a %T", in.Request)
				}
				body, err := io.ReadAll(request.GetStream())
				if err != nil {
					return middleware.BuildOutput{}, middleware.Metadata{}, err
				}
				members, ok := strings.CutPrefix(string(body), "{")
				if !ok {
					return middleware.BuildOutput{}, middleware.Metadata{}, fmt.Errorf("request body is not a JSON object")
				}
				added := "{"
				for _, name := range names {
					added += `"` + name + `":0,`
				}
				if members == "}" {
					added = strings.TrimSuffix(added, ",")
				}
				if in.Request, err = request.SetStream(strings.NewReader(added + members)); err != nil {
					return middleware.BuildOutput{}, middleware.Metadata{}, err
				}
				return next.HandleBuild(ctx, in)
			}), middleware.Before)
		})
	}
}
