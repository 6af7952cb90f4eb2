// Package intercept connects an exam to a frontend. It tells the exam of each request to a queue under examination, and
// executes what the exam decides.
package intercept

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/exam"
	"chasqui/metadata/catalog"
)

// receivedMax is the most messages that a receive may ask for.
const receivedMax = 10

// Extension returns what puts the clients of some queues to the test.
func Extension(f *extension.Frontend, e *exam.Exam) extension.Service {
	return extension.Service{
		Middleware: examined(f, e),
		EditErrorHeader: func(header http.Header) { // SQS does not promise to say when to try again.
			delete(header, "Retry-After")
			delete(header, "x-amz-retry-after")
		},
	}
}

// examined returns how to answer a request while there is an exam: the way of every other request, but for what the
// exam decides. Operators at the web console are not examined.
func examined(f *extension.Frontend, e *exam.Exam) extension.Middleware {
	return func(ctx context.Context, c *extension.Caller, action string, request protocol.Request,
		next func(protocol.Request) (protocol.Response, error)) (protocol.Response, error) {
		if c.Operator != "" || !e.Examines(c.QueueName()) {
			return next(request)
		}
		record, err := c.Queue(ctx)
		if err != nil {
			return next(request) // which gives the right error, or creates the queue
		}
		x := examinee{frontend: f, exam: e, c: c, action: action, record: record, next: next}
		switch q := request.(type) {
		case *protocol.SendMessageRequest:
			return x.send(q, []protocol.OutgoingMessage{q.Message})
		case *protocol.SendMessageBatchRequest:
			return x.send(q, q.Entries)
		case *protocol.ReceiveMessageRequest:
			return x.receive(ctx, q)
		case *protocol.GetQueueAttributesRequest:
			return x.attributes(q)
		case *protocol.DeleteMessageRequest:
			original(&q.Entry.ReceiptHandle)
			return x.delete(ctx, q)
		case *protocol.DeleteMessageBatchRequest:
			for i := range q.Entries {
				original(&q.Entries[i].ReceiptHandle)
			}
			return x.deleteBatch(ctx, q)
		case *protocol.ChangeMessageVisibilityRequest:
			original(&q.Entry.ReceiptHandle)
			return x.extend(ctx, q, []protocol.VisibilityEntry{q.Entry})
		case *protocol.ChangeMessageVisibilityBatchRequest:
			for i := range q.Entries {
				original(&q.Entries[i].ReceiptHandle)
			}
			return x.extend(ctx, q, q.Entries)
		}
		return next(request)
	}
}

// doubleMark ends the receipt handle of the second copy of a message in one answer.
const doubleMark = "Double00"

// original turns the receipt handle of such a copy into the one that the queue knows.
func original(handle *string) { *handle = strings.TrimSuffix(*handle, doubleMark) }

// examinee is a request about messages of a queue under examination.
type examinee struct {
	frontend *extension.Frontend
	exam     *exam.Exam
	c        *extension.Caller
	action   string // its name
	record   *catalog.Queue
	next     func(request protocol.Request) (protocol.Response, error) // carries a request out
}

// call describes the request as of now.
func (x *examinee) call() exam.Call {
	q := exam.Queue{
		ID: x.record.ID, Name: x.record.Name, MaxReceives: int(partitions.SettingsOf(x.record).Redrive.MaxReceives),
	}
	switch {
	case x.record.FIFO:
		q.Promise = exam.FIFO
	case x.record.Attributes.Delivery != catalog.DeliverAtLeastOnce:
		q.Promise = exam.OneAtATime
	}
	return exam.Call{
		Queue: q, At: x.frontend.Host.Clock.Now(), Action: x.action, Request: x.c.RequestID, Invocation: x.c.Invocation,
	}
}

// number returns a number that no other message of the queue has. If the queue has one partition, it is the sequence
// number, and otherwise the messages of all partitions are counted in turn.
func (x *examinee) number(partition int, seq uint64) uint64 {
	return (seq-1)*uint64(len(x.record.Slots)) + uint64(partition) + 1
}

func (x *examinee) send(request protocol.Request, messages []protocol.OutgoingMessage) (protocol.Response, error) {
	plan := x.plan(request, messages)
	var failed []protocol.FailedEntry
	switch r := request.(type) {
	case *protocol.SendMessageRequest:
		r.Message = messages[0]
	case *protocol.SendMessageBatchRequest:
		rest := &protocol.SendMessageBatchRequest{QueueURL: r.QueueURL}
		for i := range messages {
			if !plan[i].Fails {
				rest.Entries = append(rest.Entries, messages[i])
				continue
			}
			failed = append(failed, protocol.FailedEntry{ID: messages[i].ID, Fault: apierror.ErrInternal.Fault()})
		}
		if request = rest; len(rest.Entries) == 0 && len(failed) > 0 {
			return &protocol.SendMessageBatchResponse{Failed: failed}, nil
		}
	}
	response, err := x.next(request)
	if err != nil {
		return response, err
	}
	var answers []protocol.SentMessage
	switch answer := response.(type) {
	case *protocol.SendMessageResponse:
		answers = []protocol.SentMessage{answer.Sent}
	case *protocol.SendMessageBatchResponse:
		answers, answer.Failed = answer.Successful, append(answer.Failed, failed...)
	}
	sent := make([]exam.Sent, len(answers))
	for i := range answers {
		a := &answers[i]
		at := slices.IndexFunc(messages, func(m protocol.OutgoingMessage) bool { return m.ID == a.ID })
		m := &messages[at]
		sent[i] = exam.Sent{
			ID: a.MessageID.String(), Group: m.GroupID.Value, Deduplication: x.frontend.Rules.DeduplicationID(x.record, m),
			Body: m.Body, BodyIdentity: string(a.BodyDigest[:]), Sending: plan[at],
		}
		if a.SequenceNumber.Set {
			sent[i].Number = x.number(partitions.GroupPartition(x.record, m.GroupID.Value), a.PartitionSeq)
		}
	}
	x.c.DropResponse(x.exam.Sent(x.call(), sent))
	return response, nil
}

// plan returns what the exam has for messages, and gives them its delays unless they have one already.
func (x *examinee) plan(request protocol.Request, messages []protocol.OutgoingMessage) []exam.Sending {
	bodies := make([][]byte, len(messages))
	for i := range messages {
		bodies[i] = messages[i].Body
	}
	_, batch := request.(*protocol.SendMessageBatchRequest)
	plan := x.exam.Sends(x.call(), batch, bodies)
	for i := range plan {
		m := &messages[i]
		if m.DelaySeconds.Value != 0 || !m.DelaySeconds.Set && x.record.Attributes.DelaySeconds != 0 {
			plan[i].Delay = 0
		} else if plan[i].Delay > 0 {
			m.DelaySeconds = protocol.Some(int64(plan[i].Delay / time.Second))
		}
	}
	return plan
}

// attributes counts the messages that the exam holds back as visible, so that no test takes the queue for empty.
func (x *examinee) attributes(q *protocol.GetQueueAttributesRequest) (protocol.Response, error) {
	const visible, delayed = "ApproximateNumberOfMessages", "ApproximateNumberOfMessagesDelayed"
	held := x.exam.Held(x.call())
	if held == 0 {
		return x.next(q)
	}
	asked := *q
	extra := slices.Contains(q.AttributeNames, visible) && !slices.Contains(q.AttributeNames, delayed) &&
		!slices.Contains(q.AttributeNames, "All")
	if extra {
		asked.AttributeNames = append(slices.Clone(q.AttributeNames), delayed)
	}
	response, err := x.next(&asked)
	answer, ok := response.(*protocol.AttributesResponse)
	if err != nil || !ok {
		return response, err
	}
	for _, name := range []string{delayed, visible} {
		at := slices.IndexFunc(answer.Attributes, func(p protocol.Pair) bool { return p.Name == name })
		if at < 0 {
			continue
		}
		count, err := strconv.Atoi(answer.Attributes[at].Value)
		if err != nil {
			return nil, fmt.Errorf("read %s for the exam: %w", name, err)
		}
		if name == delayed {
			held = min(held, count)
			count -= held
		} else {
			count += held
		}
		answer.Attributes[at].Value = strconv.Itoa(count)
	}
	answer.Attributes = slices.DeleteFunc(answer.Attributes, func(p protocol.Pair) bool {
		return extra && p.Name == delayed
	})
	return answer, nil
}

// take executes a receive. One that waits does not end without messages because the exam holds some back.
func (x *examinee) take(q protocol.ReceiveMessageRequest, waits bool) (protocol.Response, error) {
	if most := &q.MaxNumberOfMessages; most.Value <= receivedMax { // more are refused
		most.Value = x.exam.Room(x.call(), most.Value)
	}
	q.AcceptsBodyJSON = false // the exam reads the bodies
	response, err := x.next(&q)
	if answer, ok := response.(*protocol.ReceiveMessageResponse); err != nil || !ok || len(answer.Messages) > 0 ||
		!waits || x.exam.Held(x.call()) == 0 {
		return response, err
	}
	q.WaitTimeSeconds = protocol.Some[int64](1)
	return x.next(&q)
}

func (x *examinee) receive(ctx context.Context, q *protocol.ReceiveMessageRequest) (protocol.Response, error) {
	if x.exam.Refuses(x.call(), nil) {
		return nil, apierror.ErrNotDone
	}
	waits := int64(x.record.Attributes.ReceiveMessageWaitTimeSeconds)
	if q.WaitTimeSeconds.Set {
		waits = q.WaitTimeSeconds.Value
	}
	if x.exam.Empties(x.call(), waits == 0) {
		return new(protocol.ReceiveMessageResponse), nil
	}
	response, err := x.take(*q, waits > 0)
	answer, ok := response.(*protocol.ReceiveMessageResponse)
	if err != nil || !ok || len(answer.Messages) == 0 {
		return response, err
	}
	handles := make([]partitions.Handle, len(answer.Messages))
	received := make([]exam.Received, len(answer.Messages))
	for i := range answer.Messages {
		m := &answer.Messages[i]
		if handles[i], err = x.frontend.Rules.ParseReceipt(x.record, m.ReceiptHandle); err != nil {
			return nil, fmt.Errorf("read a receipt handle for the exam: %w", err)
		}
		received[i] = exam.Received{
			ID: m.MessageID.String(), Number: x.number(handles[i].Partition, handles[i].Seq),
			Receive: int(handles[i].Receive), Handle: m.ReceiptHandle, Body: m.Body,
		}
	}
	seconds := int64(x.record.Attributes.VisibilityTimeout)
	if q.VisibilityTimeout.Set {
		seconds = q.VisibilityTimeout.Value
	}
	lost, visible := x.exam.Received(x.call(), time.Duration(seconds)*time.Second, received)
	x.c.DropResponse(lost)
	for i := range received {
		if !lost && int64(len(answer.Messages)) < q.MaxNumberOfMessages.Value &&
			x.exam.Doubles(x.call(), received[i].Handle) {
			second := answer.Messages[i]
			second.ReceiptHandle += doubleMark
			answer.Messages = append(answer.Messages, second)
		}
	}
	again := make([]partitions.VisibilityChange, len(visible))
	for i, shown := range visible {
		again[i] = partitions.VisibilityChange{Handle: handles[shown.Index], VisibilityMs: shown.After.Milliseconds()}
	}
	return response, x.show(ctx, again)
}

// show makes messages visible that a consumer has, so that they are received once more.
func (x *examinee) show(ctx context.Context, changes []partitions.VisibilityChange) error {
	if len(changes) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, x.frontend.RequestTimeout)
	defer cancel()
	codes, err := x.c.Partitions(x.record).ChangeVisibility(ctx, x.record, changes)
	if err != nil {
		return fmt.Errorf("make messages visible for the exam: %w", err)
	}
	if slices.ContainsFunc(codes, func(code queue.Code) bool { return code != queue.OK && code != queue.NotInFlight }) {
		return fmt.Errorf("make messages visible for the exam: %v", codes)
	}
	return nil
}

func (x *examinee) delete(ctx context.Context, q *protocol.DeleteMessageRequest) (protocol.Response, error) {
	handles := []string{q.Entry.ReceiptHandle}
	if x.exam.Refuses(x.call(), handles) {
		return nil, cmp.Or(x.showNamed(ctx, handles, nil), error(apierror.ErrNotDone))
	}
	if fates, after := x.exam.Deletes(x.call(), false, handles); fates[0] == exam.Keep {
		return protocol.Empty{}, x.showNamed(ctx, handles, after)
	}
	response, err := x.next(q)
	if err == nil || x.refusedHandle(err) {
		x.exam.Deleted(x.call(), q.Entry.ReceiptHandle, err == nil)
	}
	if err == nil {
		x.c.DropResponse(x.exam.Loses(x.call(), handles))
	}
	return response, err
}

func (x *examinee) deleteBatch(ctx context.Context, q *protocol.DeleteMessageBatchRequest) (protocol.Response, error) {
	err := x.frontend.Rules.CheckEntryIDs("DeleteMessageBatch", len(q.Entries),
		func(i int) string { return q.Entries[i].ID })
	if err != nil {
		return nil, err
	}
	handles := make([]string, len(q.Entries))
	for i := range q.Entries {
		handles[i] = q.Entries[i].ReceiptHandle
	}
	if x.exam.Refuses(x.call(), handles) {
		return nil, cmp.Or(x.showNamed(ctx, handles, nil), error(apierror.ErrNotDone))
	}
	answer := new(protocol.DeleteMessageBatchResponse)
	rest := &protocol.DeleteMessageBatchRequest{QueueURL: q.QueueURL}
	var again, gone []string
	var after []time.Duration
	fates, times := x.exam.Deletes(x.call(), true, handles)
	for i, fate := range fates {
		entry := q.Entries[i]
		switch fate {
		case exam.Delete:
			rest.Entries = append(rest.Entries, entry)
			continue
		case exam.Keep:
			answer.Successful = append(answer.Successful, entry.ID)
		case exam.Fail:
			answer.Failed = append(answer.Failed, protocol.FailedEntry{ID: entry.ID, Fault: apierror.ErrInternal.Fault()})
		}
		again, after = append(again, entry.ReceiptHandle), append(after, times[i])
	}
	if err := x.showNamed(ctx, again, after); err != nil {
		return nil, err
	}
	if len(rest.Entries) == 0 && len(again) > 0 {
		return answer, nil
	}
	response, err := x.next(rest)
	done, ok := response.(*protocol.DeleteMessageBatchResponse)
	if err != nil || !ok {
		return response, err
	}
	for _, entry := range rest.Entries {
		if success := slices.Contains(done.Successful, entry.ID); success || refusedEntry(done.Failed, entry.ID) {
			x.exam.Deleted(x.call(), entry.ReceiptHandle, success)
			if success {
				gone = append(gone, entry.ReceiptHandle)
			}
		}
	}
	x.c.DropResponse(x.exam.Loses(x.call(), gone))
	answer.Successful, answer.Failed = append(
		answer.Successful, done.Successful...,
	), append(answer.Failed, done.Failed...)
	return answer, nil
}

// showNamed is show for messages that a request names, after these times, or at once if there are none. Only a standard
// queue may deliver them again before their visibility timeout ends.
func (x *examinee) showNamed(ctx context.Context, handles []string, after []time.Duration) error {
	if x.call().Queue.Promise != exam.Standard {
		return nil
	}
	var parsed []partitions.VisibilityChange
	for i, text := range handles {
		if handle, err := x.frontend.Rules.ParseReceipt(x.record, text); err == nil { // Any other text names no message.
			change := partitions.VisibilityChange{Handle: handle}
			if after != nil {
				change.VisibilityMs = after[i].Milliseconds()
			}
			parsed = append(parsed, change)
		}
	}
	return x.show(ctx, parsed)
}

func (x *examinee) extend(
	ctx context.Context, request protocol.Request, entries []protocol.VisibilityEntry,
) (protocol.Response, error) {
	handles := make([]string, len(entries))
	for i := range entries {
		handles[i] = entries[i].ReceiptHandle
	}
	if x.exam.Refuses(x.call(), handles) {
		return nil, apierror.ErrNotDone
	}
	response, err := x.next(request)
	var copies []string
	var times []time.Duration
	for _, entry := range entries {
		done, refused := err == nil, err != nil && x.refusedHandle(err)
		if batch, ok := response.(*protocol.ChangeMessageVisibilityBatchResponse); ok {
			done, refused = slices.Contains(batch.Successful, entry.ID), refusedEntry(batch.Failed, entry.ID)
		}
		if done || refused {
			x.exam.Extended(
				x.call(), entry.ReceiptHandle, time.Duration(entry.VisibilityTimeout.Value)*time.Second, done,
			)
		}
		if after, due := x.exam.Copies(x.call(), entry.ReceiptHandle); done && due {
			copies, times = append(copies, entry.ReceiptHandle), append(times, after)
		}
	}
	return response, cmp.Or(err, x.showNamed(ctx, copies, times))
}

// refusedHandle reports whether a request failed because of what it says. Other errors prove nothing about the client.
func (x *examinee) refusedHandle(err error) bool { return x.frontend.Rules.ErrorOf(err).Kind.Sender }

// refusedEntry is refusedHandle for an entry of a batch.
func refusedEntry(failed []protocol.FailedEntry, id string) bool {
	return slices.ContainsFunc(failed, func(f protocol.FailedEntry) bool { return f.ID == id && f.Fault.Sender })
}
