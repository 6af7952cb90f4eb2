package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/fields"
)

// This file is the filtered redrive at other SQS services. It receives all dead letters, and moves the chosen ones as
// "msg move" does.

// sourceAttribute of a message is the ARN of the queue whose dead letter it is.
const sourceAttribute = string(types.MessageSystemAttributeNameDeadLetterQueueSourceArn)

// moveCopies returns how many messages it has moved, and to which queues. targets is the result of destination.
func (c *deadLetterRedriveCommand) moveCopies(ctx context.Context, connection *access.Connection, change fields.Change,
	targets []string, progress *cli.Progress) (moved int, reached []string, err error) {
	switch {
	case c.Rate != 0:
		return 0, nil, cli.Misused("only chasqui can combine --rate with --where, --without, --set or -n")
	case change.Where != nil && strings.HasSuffix(c.Queue, ".fifo"):
		return 0, nil, errors.New("only chasqui can select messages of a FIFO queue, because a receive cannot skip " +
			"the earlier messages of a message group")
	}
	m, most, err := (&moveCommand{From: c.Queue, To: c.To, back: c.To == ""}).prepare(ctx, connection)
	if err != nil {
		return 0, nil, err
	}
	if c.To == "" {
		m.returns = &returns{Connection: connection, from: m.from, ways: map[string]*wayBack{}}
		if len(targets) == 1 {
			m.returns.only = targets[0]
		}
	}
	m.progress = func(moved int) error { return progress.Show(moved, 0) }
	m.want = most
	if c.Count != nil {
		m.want = *c.Count
	}
	m.passed = map[string]bool{}
	m.choose = func(message *types.Message) (bool, error) { return changeMessage(change, message) }
	moved, err = m.run(ctx, most, 1)
	if m.returns == nil {
		return moved, targets, err
	}
	reached, stay := m.returns.result()
	return moved, reached, errors.Join(err, stay)
}

// fieldsOfReceived is fieldsOf for a received message.
func fieldsOfReceived(message *types.Message) *fields.Message {
	said := &fields.Message{
		Body:       aws.ToString(message.Body),
		Group:      message.Attributes["MessageGroupId"],
		Attributes: map[string]string{},
	}
	for name, value := range message.MessageAttributes {
		if value.StringValue != nil {
			said.Attributes[name] = *value.StringValue
		} else {
			said.Binary = append(said.Binary, name)
		}
	}
	return said
}

// changeMessage changes a received message, and reports whether it is chosen.
func changeMessage(change fields.Change, message *types.Message) (chosen bool, err error) {
	said := fieldsOfReceived(message)
	if chosen, err = change.Apply(said); !chosen || err != nil {
		return false, err
	}
	message.Body = &said.Body
	if said.Group != "" {
		message.Attributes["MessageGroupId"] = said.Group
	}
	for name, text := range said.Attributes {
		value := message.MessageAttributes[name]
		value.StringValue, value.DataType = &text, cmp.Or(value.DataType, aws.String("String"))
		if message.MessageAttributes == nil {
			message.MessageAttributes = map[string]types.MessageAttributeValue{}
		}
		message.MessageAttributes[name] = value
	}
	return true, nil
}

// errComesAgain ends a search that takes longer than messages stay hidden.
var errComesAgain = fmt.Errorf(
	"the queue could not be read completely within %v, so some messages may remain: run the command again", moveVisibility,
)

// chosen returns the messages that are to be moved. The others stay hidden until the end, or they would come again and
// again.
func (m *move) chosen(ctx context.Context, messages []types.Message) (chosen []types.Message, err error) {
	if m.choose == nil {
		return messages, nil
	}
	if m.returns != nil {
		m.returns.lookUp(ctx, messages)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range messages {
		isOne := m.want > 0 && err == nil
		if isOne {
			if isOne, err = m.choose(&messages[i]); err != nil {
				err = fmt.Errorf("message %s cannot be changed: %w", aws.ToString(messages[i].MessageId), err)
			}
		}
		if !isOne || m.returns != nil && !m.returns.accepts(&messages[i]) {
			if m.passed[aws.ToString(messages[i].MessageId)] {
				err = cmp.Or(err, errComesAgain)
			}
			m.passed[aws.ToString(messages[i].MessageId)] = true
			m.aside = append(m.aside, types.Message{ReceiptHandle: messages[i].ReceiptHandle})
			continue
		}
		m.want--
		chosen = append(chosen, messages[i])
	}
	return chosen, err
}

// returns sends copies of dead letters to the queues that they came from, one batch at a time.
type returns struct {
	*access.Connection
	from *string
	// only is the queue that gets the messages that name no queue, or "".
	only string
	ways map[string]*wayBack // by the name of the origin, "" if it is unknown
}

// wayBack is the move to one origin.
type wayBack struct {
	move
	// closed says why no more messages can return, and refused why single ones could not. stay counts all of them.
	closed, refused error
	stay            int
}

// originOf returns the name of the queue that a message came from, or "".
func (r *returns) originOf(message *types.Message) string {
	if arn := message.Attributes[sourceAttribute]; arn != "" {
		return access.QueueName(arn)
	}
	return r.only
}

// lookUp finds the ways for some messages.
func (r *returns) lookUp(ctx context.Context, messages []types.Message) {
	for i := range messages {
		name := r.originOf(&messages[i])
		if r.ways[name] != nil {
			continue
		}
		way := &wayBack{move: move{Connection: r.Connection, from: r.from}}
		if r.ways[name] = way; name == "" {
			way.closed = errors.New("they did not come from a queue: specify a destination with --to")
		} else {
			way.closed = way.aim(ctx, name)
		}
	}
}

// accepts reports whether a chosen message can return. If not, it counts the message.
func (r *returns) accepts(message *types.Message) bool {
	way := r.ways[r.originOf(message)]
	if way.closed != nil {
		way.stay++
	}
	return way.closed == nil
}

// forward moves messages, and returns those that were not sent. An origin that fails gets no more messages, and the
// other origins go on. A standard queue may refuse single messages, because no order must be kept.
func (r *returns) forward(ctx context.Context, messages []types.Message) (moved int, left []types.Message) {
	byOrigin := map[string][]types.Message{}
	for i := range messages {
		name := r.originOf(&messages[i])
		byOrigin[name] = append(byOrigin[name], messages[i])
	}
	for _, name := range slices.Sorted(maps.Keys(byOrigin)) {
		way, n, unsent := r.ways[name], 0, byOrigin[name]
		if way.closed == nil {
			n, unsent, way.closed = way.forward(ctx, unsent)
			if way.closed != nil && !way.fifo && cli.ExitCode(way.closed, 0) == 0 && n+len(unsent) == len(byOrigin[name]) {
				way.closed, way.refused = nil, way.closed
			}
		}
		way.moved, way.stay = way.moved+n, way.stay+len(byOrigin[name])-n
		moved, left = moved+n, append(left, unsent...)
	}
	return moved, left
}

// result returns the queues that have got messages, and an error about the chosen messages that stay.
func (r *returns) result() (reached []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(r.ways)) {
		way := r.ways[name]
		if way.moved > 0 {
			reached = append(reached, name)
		}
		if way.stay > 0 {
			err = errors.Join(err, fmt.Errorf("%d of %s left in %s: %w", way.stay, cmp.Or(name, "another source"),
				access.QueueName(*r.from), cmp.Or(way.closed, way.refused)))
		}
	}
	return reached, err
}
