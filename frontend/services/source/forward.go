package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// A queue can also forward its messages to a remote queue. This file has the sink for that.
//
// After a lost response a message is sent again. A FIFO queue recognises that for five minutes, because the
// deduplication ID is the ID and the position that the message has here. A standard queue stores it twice.

// Messages must come again within those five minutes: after a frontend has died, and after each request without a
// response. dedupHoldMax bounds how long the loop holds them, and dedupWaitMax how long their queue hides them.
const (
	dedupHoldMax = 4 * time.Minute
	dedupWaitMax = time.Minute
)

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

// rewording turns what is wrong with a source into what is wrong with a queue that gets messages.
var rewording = strings.NewReplacer("the source", "the queue at ChasquiPushUrl", "ChasquiSourceUrl", "ChasquiPushUrl",
	"ChasquiSourceKey", "ChasquiPushKey", "ChasquiSourceRegion", "ChasquiPushRegion",
	"sqs:ReceiveMessage, sqs:DeleteMessage and", "sqs:SendMessage and",
	"kms:Decrypt", "kms:GenerateDataKey and kms:Decrypt")

func reworded(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(rewording.Replace(err.Error()))
}

// Plan implements push.Sink.
func (s *Service) Plan(record *catalog.Queue) push.Plan {
	a := &record.Attributes
	plan := push.Plan{
		BatchSize: a.PushMessagesMax(), SharesDeletes: true, Reach: s.reach,
		HoldMax: dedupHoldMax, NoRedrive: true, ReleasesOnPause: true,
	}
	mayBeFIFO := strings.HasSuffix(a.PushUrl, ".fifo") || catalog.IsRedactedURL(a.PushUrl) // which hides the name
	if mayBeFIFO {
		withTimeToDelete := max(dedupWaitMax, 2*push.Timeout(record))
		plan.Visibility = min(time.Duration(a.VisibilityTimeout)*time.Second, withTimeToDelete)
		plan.BackoffMax = dedupWaitMax
	}
	return plan
}

// reach returns an error if the remote queue must not get messages.
func (s *Service) reach(ctx context.Context, r *push.Request) error {
	c, _, err := s.remoteOf(ctx, r)
	if err != nil {
		return err
	}
	there, err := c.shown(ctx)
	if there["ChasquiPushFormat"] == catalog.PushSQS && there["ChasquiPushUrl"] != "" {
		return errGivesAway
	}
	return reworded(err)
}

// Deliver implements push.Sink. The result can have an error although the remote queue has taken some messages.
func (s *Service) Deliver(ctx context.Context, r *push.Request) push.Result {
	ctx, cancel := context.WithTimeout(ctx, push.Timeout(r.Record))
	defer cancel()
	outcomes := slices.Repeat([]push.Outcome{{Status: push.Failed}}, len(r.Messages))
	c, hold, err := s.remoteOf(ctx, r)
	if err == nil {
		hold, err = c.forward(ctx, r.Messages, r.Record.FIFO, outcomes)
		err = reworded(err)
	}

	result := push.Result{Outcomes: outcomes, Server: push.ServerFailed, Err: err}
	switch {
	case slices.ContainsFunc(outcomes, func(o push.Outcome) bool { return o.Status == push.Done }):
		result.Server = push.ServerOK
	case hold:
		result.Server = push.ServerOverloaded
	case slices.ContainsFunc(outcomes, func(o push.Outcome) bool { return o.AtFault }):
		result.Server = push.ServerRefused
	}
	for i := range outcomes {
		if o := &outcomes[i]; o.Status != push.Done {
			o.Hold, o.Cause = hold, err
			o.Failure = "the remote queue did not accept it" // the error may quote the response
		}
	}
	return result
}

// remoteOf returns the client for the remote queue of a request. After an error, hold says whether to hold messages.
func (s *Service) remoteOf(ctx context.Context, r *push.Request) (c *client, hold bool, err error) {
	address, err := r.URL(ctx)
	if err != nil {
		return nil, false, err
	}
	text, err := s.frontend.Keys().DecryptSetting(ctx, r.Record, "PushKey")
	r.Duty.Record(push.Writing, s.frontend.Host.Clock.Now(), err)
	if err != nil {
		return nil, true, fmt.Errorf("the access key for the remote queue cannot be decrypted: %w", err)
	}
	key, _ := ParseKey(text) // it was checked when it was set
	f := s.fetcherOf(metadata.QueueKey{Account: r.Record.Account, Name: r.Record.Name}, r.Egress)
	c, err = f.newClient(address, r.Record.Attributes.PushRegion, key)
	return c, false, reworded(err)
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

// forward sends messages in as few requests as it can, and changes the outcomes of those that are done, in doubt or at
// fault. hold says that some others are not at fault: the queue did not respond, is overloaded, or rejects all.
//
// Queues that do not need deduplication IDs reject them. Besides FIFO queues, standard queues of chasqui need them that
// deliver exactly once. So a standard queue is asked if a message has such an ID here, or when it has rejected one.
func (c *client) forward(ctx context.Context, messages []protocol.ReceivedMessage, fromFIFO bool,
	outcomes []push.Outcome) (hold bool, trouble error) {
	left := make([]unsent, len(messages))
	for i := range messages {
		left[i] = unsent{&messages[i], &outcomes[i]}
	}
	ordered := c.isFIFO() || fromFIFO
	withIDs, known := c.isFIFO(), c.isFIFO()
	ask := push.SystemAttribute(&messages[0], "MessageDeduplicationId") != ""
	for most := batchMax; len(left) > 0; {
		if ask && !known {
			there, err := c.shown(ctx)
			if err != nil {
				return true, err
			}
			withIDs, known = there.deliversOnce(), true
		}
		next, later := nextBatch(left, most, ordered)
		refused, err := c.sendNotingDoubts(ctx, next, withIDs, fromFIFO)
		r, ok := errors.AsType[*refusal](err)
		final := ok && r.final
		switch {
		case final && !known && (refused == nil || len(refused) == len(next)):
			ask = true
			continue
		case final && refused == nil && len(next) > 1: // one message is at fault, or all together are too large
			most = 1
			continue
		case final && refused == nil:
			refused = map[string]*refusal{"0": r}
		case refused == nil: // nothing is known of any
			return true, err
		}

		left, trouble = later, cmp.Or(err, trouble)
		for i, m := range next {
			why := refused[strconv.Itoa(i)]
			switch {
			case why == nil:
				m.outcome.Status = push.Done
				continue
			case why.final:
				why.message = m.MessageID.String()
				m.outcome.AtFault = true
			default:
				hold = true
			}
			if ordered {
				group := groupOf(m.ReceivedMessage)
				left = slices.DeleteFunc(left, func(other unsent) bool { return groupOf(other.ReceivedMessage) == group })
			}
		}
	}
	return hold, trouble
}

// unsent is a message that forward has still to send.
type unsent struct {
	*protocol.ReceivedMessage
	outcome *push.Outcome
}

// sendNotingDoubts is send with indexes as IDs. It marks the messages that the queue may have, and would deduplicate.
func (c *client) sendNotingDoubts(ctx context.Context, messages []unsent,
	withIDs, fromFIFO bool) (refused map[string]*refusal, err error) {
	batch := make([]outgoing, len(messages))
	for i, m := range messages {
		batch[i] = outgoingOf(m.ReceivedMessage, c.isFIFO())
		batch[i].ID = strconv.Itoa(i)
		if withIDs {
			batch[i].MessageDeduplicationID = deduplicationID(m.ReceivedMessage, fromFIFO)
		}
	}
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	refused, err = c.send(httptrace.WithClientTrace(ctx, trace), batch)
	for i, m := range messages {
		if withIDs && connected.Load() && isInDoubt(batch[i].ID, refused, err) {
			m.outcome.Status = push.InDoubt
		}
	}
	return refused, err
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
func nextBatch(left []unsent, most int, ordered bool) (next, later []unsent) {
	size, seen := 0, map[string]bool{}
	for i := range left {
		group, bytes := groupOf(left[i].ReceivedMessage), len(left[i].Body)+protocol.AttributesSize(left[i].Attributes)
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
	return cmp.Or(push.SystemAttribute(m, "MessageGroupId"), m.MessageID.String())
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
	if trace := push.SystemAttribute(m, protocol.TraceAttribute); trace != "" {
		out.MessageSystemAttributes = map[string]value{protocol.TraceAttribute: {DataType: "String", StringValue: trace}}
	}
	out.MessageGroupID = push.SystemAttribute(m, "MessageGroupId")
	if fifo {
		out.MessageGroupID = groupOf(m)
	}
	return out
}
