package messages

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
)

// moveShown moves the messages of a FIFO queue that m chooses. A receive gets none behind those of its group that are
// not chosen, so a frontend shows all of them.
func (c *deadLetterRedriveCommand) moveShown(ctx context.Context, g *cli.Global, m *move) (moved int, err error) {
	admin, err := access.Open(g.WithoutLog(), &c.ClusterFlags)
	if err != nil {
		return 0, err
	}
	defer admin.Close()
	m.shown = true
	read, total := 0, m.Total(ctx, *m.from)
	for request := (&peek.Request{Account: access.AccountOf(*m.from), Queue: access.QueueName(*m.from)}); ; {
		request.Most = peekMax
		page, err := look(ctx, admin, &c.FrontendFlags, request)
		if err != nil {
			return moved, err
		}
		if len(page) == 0 {
			break
		}
		read += len(page)
		chosen, err := m.chosen(ctx, received(page))
		if err != nil {
			return moved, err
		}
		for batch := range slices.Chunk(chosen, batchMax) {
			if ctx.Err() != nil {
				return moved, errInterrupted
			}
			n, err := m.all(context.WithoutCancel(ctx), batch)
			moved += n
			if err = errors.Join(err, m.progress(moved)); err != nil {
				return moved, err
			}
		}
		if m.want == 0 {
			return moved, nil
		}
	}
	if read < total {
		return moved, fmt.Errorf(
			"about %d messages were not read: they stay in the on-disk backlog until the messages before them are removed",
			total-read,
		)
	}
	return moved, nil
}

// received returns the visible ones of shown messages as if they had been received.
func received(page []peek.Message) (messages []types.Message) {
	for i := range page {
		m := &page[i]
		if m.State != "visible" || m.Locked {
			continue
		}
		message := types.Message{
			MessageId: &m.ID, Body: &m.Body, ReceiptHandle: &m.ReceiptHandle,
			Attributes:        map[string]string{"MessageGroupId": m.Group, sourceAttribute: m.Source},
			MessageAttributes: map[string]types.MessageAttributeValue{},
		}
		for _, a := range m.Attributes {
			value := types.MessageAttributeValue{DataType: &a.DataType, BinaryValue: a.Binary}
			if a.Binary == nil {
				value.StringValue = &a.Value
			}
			message.MessageAttributes[a.Name] = value
		}
		messages = append(messages, message)
	}
	return messages
}
