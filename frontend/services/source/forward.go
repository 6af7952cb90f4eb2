package source

import (
	"cmp"
	"context"
	"errors"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/metadata/catalog"
)

// A queue can also give its messages to a queue elsewhere. Package push does that, and this file only speaks to the
// other queue.
//
// After a lost answer a message is sent again. A FIFO queue recognises that for five minutes, because the deduplication
// ID is the ID and the position that the message has here. A standard queue stores it twice.

// sendBytesMax bounds the messages of one request, as Amazon SQS does. An answer to a receive can have ten times that.
const sendBytesMax = 1 << 20

// outgoing is a message in a request.
type outgoing struct {
	ID                      string `json:"Id"`
	MessageBody             string
	MessageAttributes       map[string]value `json:",omitempty"`
	MessageSystemAttributes map[string]value `json:",omitempty"`
	MessageGroupID          string           `json:"MessageGroupId,omitempty"`
	MessageDeduplicationID  string           `json:"MessageDeduplicationId,omitempty"`
}

type value struct {
	DataType    string
	StringValue string `json:",omitempty"`
	BinaryValue []byte `json:",omitempty"`
}

// errGivesAway means that a message might come back, and go round endlessly.
var errGivesAway = errors.New("the queue at ChasquiPushUrl forwards its messages to yet another queue")

// forwarding turns what is wrong with a source into what is wrong with a queue that gets messages.
var forwarding = strings.NewReplacer("the source", "the queue at ChasquiPushUrl", "ChasquiSourceUrl", "ChasquiPushUrl",
	"ChasquiSourceKey", "ChasquiPushKey", "ChasquiSourceRegion", "ChasquiPushRegion",
	"sqs:ReceiveMessage, sqs:DeleteMessage and", "sqs:SendMessage and",
	"kms:Decrypt", "kms:GenerateDataKey and kms:Decrypt")

// Forward sends messages to the queue that the attributes name. Without messages it only asks whether that queue takes
// any. There can be an error although it has taken some messages.
func (f *Fetcher) Forward(ctx context.Context, a *catalog.Attributes, key Key, messages []protocol.ReceivedMessage) (
	result push.Forwarded, err error) {
	c, err := f.newClient(a.PushUrl, a.PushRegion, key)
	if err == nil && len(messages) == 0 {
		err = c.mayGet(ctx)
	} else if err == nil {
		result, err = c.forward(ctx, messages, a.FifoQueue)
	}
	if err != nil {
		err = errors.New(forwarding.Replace(err.Error()))
	}
	return result, err
}

// mayGet returns an error if the queue must not get messages.
func (c *client) mayGet(ctx context.Context) error {
	there, err := c.shown(ctx)
	if there["ChasquiPushFormat"] == catalog.PushSQS && there["ChasquiPushUrl"] != "" {
		return errGivesAway
	}
	return err
}

// shown returns the attributes of the queue. The right to ask is not needed, and there are none without it.
func (c *client) shown(ctx context.Context) (settings, error) {
	there, err := c.attributes(ctx)
	r, ok := errors.AsType[*refusal](err)
	if ok && strings.HasPrefix(r.code, "AccessDenied") {
		return nil, nil
	}
	return there, err
}

// forward sends messages of a FIFO queue here, or of another one, in as few requests as it can.
//
// Queues that do not need deduplication IDs refuse them. Besides FIFO queues, standard queues of chasqui need them that
// deliver exactly once. So a standard queue is asked if a message has such an ID here, or when it has refused one.
func (c *client) forward(ctx context.Context, left []protocol.ReceivedMessage, fromFIFO bool) (result push.Forwarded,
	trouble error) {
	withIDs, known, ordered := c.isFIFO(), c.isFIFO(), c.isFIFO() || fromFIFO
	ask := slices.ContainsFunc(left[0].SystemAttributes, func(p protocol.Pair) bool {
		return p.Name == "MessageDeduplicationId"
	})
	for most := batchMax; len(left) > 0; {
		if ask && !known {
			there, err := c.shown(ctx)
			if err != nil {
				result.Retry = true
				return result, err
			}
			withIDs, known = there.deliversOnce(), true
		}
		next, later := nextBatch(left, most, ordered)
		batch := make([]outgoing, len(next))
		for i := range next {
			batch[i] = outgoingOf(&next[i], c.isFIFO())
			if batch[i].ID = strconv.Itoa(i); withIDs {
				batch[i].MessageDeduplicationID = deduplicationID(&next[i], fromFIFO)
			}
		}
		var connected atomic.Bool
		trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
		refused, err := c.send(httptrace.WithClientTrace(ctx, trace), batch)
		for i := range next {
			if withIDs && connected.Load() && isInDoubt(batch[i].ID, refused, err) {
				result.InDoubt = append(result.InDoubt, next[i].ReceiptHandle)
			}
		}
		r, ok := errors.AsType[*refusal](err)
		final := ok && r.final
		switch {
		case final && !known && (refused == nil || len(refused) == len(batch)):
			ask = true
			continue
		case final && refused == nil && len(batch) > 1: // one message is at fault, or all together are too large
			most = 1
			continue
		case final && refused == nil:
			refused = map[string]*refusal{batch[0].ID: r}
		case refused == nil: // nothing is known of any
			result.Retry = true
			return result, err
		}
		left, trouble = later, cmp.Or(err, trouble)
		for i := range next {
			why, handle := refused[batch[i].ID], next[i].ReceiptHandle
			switch {
			case why == nil:
				result.Accepted = append(result.Accepted, handle)
				continue
			case why.final:
				why.message = next[i].MessageID.String()
				result.Failed = append(result.Failed, handle)
			default:
				result.Retry = true
			}
			left = slices.DeleteFunc(left, func(m protocol.ReceivedMessage) bool {
				return ordered && groupOf(&m) == groupOf(&next[i])
			})
		}
	}
	return result, trouble
}

// isInDoubt reports whether the results of send leave open if the queue has stored a message.
func isInDoubt(id string, refused map[string]*refusal, err error) bool {
	if refused != nil {
		r := refused[id]
		return r != nil && r.undecided
	}
	r, answered := errors.AsType[*refusal](err)
	return !answered || r.undecided
}

// nextBatch returns the messages of the next request, and the others. If they are ordered, it has one message of each
// group, because the queue may take only some of them, and what follows in the group must then wait.
func nextBatch(left []protocol.ReceivedMessage, most int, ordered bool) (next, later []protocol.ReceivedMessage) {
	size, seen := 0, map[string]bool{}
	for i := range left {
		group, bytes := groupOf(&left[i]), len(left[i].Body)+protocol.AttributesSize(left[i].Attributes)
		if ordered && seen[group] || len(next) == most || len(next) > 0 && size+bytes > sendBytesMax {
			later = append(later, left[i])
		} else {
			next, size = append(next, left[i]), size+bytes
		}
		seen[group] = true
	}
	return next, later
}

// deduplicationID returns one that is the same each time that a message is sent.
func deduplicationID(m *protocol.ReceivedMessage, fromFIFO bool) string {
	return m.MessageID.String() + "-" + positionOf(m.ReceiptHandle, fromFIFO)
}

// send sends messages in one request, and returns why the queue refuses some, by their IDs, with an error. refused is
// nil if the whole request failed.
func (c *client) send(ctx context.Context, batch []outgoing) (refused map[string]*refusal, err error) {
	var answer struct {
		Successful []struct{ ID string }
		Failed     []struct {
			ID, Code, Message string
			SenderFault       bool
		}
	}
	header, held, err := c.callWithHeader(ctx, "SendMessageBatch", &request{Entries: batch}, &answer)
	if err != nil {
		return nil, err
	}
	c.releaseBytes(held)
	refused = map[string]*refusal{}
	for i := range batch {
		refused[batch[i].ID] = &refusal{undecided: true}
	}
	for _, f := range answer.Failed {
		if r := refused[f.ID]; r != nil {
			r.code, r.final = f.Code, f.SenderFault && isOfMessage(f.Code)
			r.undecided = isUndecided(f.Code, protocol.EntryOutcomeOf(header, f.ID))
		}
	}
	for _, taken := range answer.Successful {
		delete(refused, taken.ID)
	}
	for i := range batch {
		if r := refused[batch[i].ID]; r != nil && (err == nil || !r.final) {
			err = r
		}
	}
	return refused, err
}

// groupOf returns the message group of a message. A message without one is a group by itself.
func groupOf(m *protocol.ReceivedMessage) string {
	for _, system := range m.SystemAttributes {
		if system.Name == "MessageGroupId" {
			return system.Value
		}
	}
	return m.MessageID.String()
}

// outgoingOf returns a message as the queue elsewhere gets it.
func outgoingOf(m *protocol.ReceivedMessage, fifo bool) outgoing {
	out := outgoing{MessageBody: string(m.Body), MessageAttributes: map[string]value{}}
	for i := range m.Attributes {
		a := &m.Attributes[i]
		if strings.HasPrefix(a.DataType, "Binary") {
			out.MessageAttributes[a.Name] = value{DataType: a.DataType, BinaryValue: a.Value}
		} else {
			out.MessageAttributes[a.Name] = value{DataType: a.DataType, StringValue: string(a.Value)}
		}
	}
	for _, system := range m.SystemAttributes {
		switch system.Name {
		case protocol.TraceAttribute:
			out.MessageSystemAttributes = map[string]value{system.Name: {DataType: "String", StringValue: system.Value}}
		case "MessageGroupId":
			out.MessageGroupID = system.Value
		}
	}
	if fifo {
		out.MessageGroupID = groupOf(m)
	}
	return out
}
