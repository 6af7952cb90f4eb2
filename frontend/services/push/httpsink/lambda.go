package httpsink

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/metadata/catalog"
)

// Lambda is the sink for the format lambda: each request has a batch, and the response says which messages have failed.
type Lambda struct {
	Poster
	// Region is the region in the ARNs of all queues.
	Region string
}

// Plan implements push.Sink.
func (s Lambda) Plan(queue *catalog.Queue) push.Plan {
	return push.Plan{
		BatchSize: queue.Attributes.PushMessagesMax(), AllOrNothing: true, SharesDeletes: true, Prepare: s.prepare,
	}
}

// Deliver implements push.Sink.
func (s Lambda) Deliver(ctx context.Context, r *push.Request) push.Result {
	event, err := lambdaRequest(s.Region, r.Record, r.Messages)
	if err != nil {
		r.Duty.Record(push.Writing, s.Clock.Now(), err)
		return unsent(r, push.ServerFailed, err)
	}
	response, result := s.post(ctx, r, event)
	switch {
	case result.Err != nil:
		return result
	case response.Truncated:
		return failed(r, push.ServerFailed,
			fmt.Errorf("the response is incomplete, or longer than %d bytes", push.ResponseBytesMax))
	case len(response.Body) == 0:
		return failed(r, push.ServerFailed,
			errors.New("the function was stopped, or returned nothing; it must return a value, even if only null"))
	}
	failures, ok := lambdaFailures(response.Body, response.Header, r.Messages)
	if !ok {
		return failed(r, push.ServerFailed, errors.New("the function failed, or the response is not a Lambda response"))
	}
	for _, i := range retried(r.Messages, failures) {
		id := r.Messages[i].MessageID.String()
		result.Outcomes[i] = atFault(r, "the function reported a failure for it", "reports that message "+id+" has failed")
	}
	return result
}

// event is what AWS Lambda gives to a function that an SQS queue triggers.
type event struct{ Records []record }

type record struct {
	MessageID     string            `json:"messageId"`
	ReceiptHandle string            `json:"receiptHandle"`
	Body          string            `json:"body"`
	Attributes    map[string]string `json:"attributes"`
	// MessageAttributes are those that the producer has chosen.
	MessageAttributes      map[string]attribute `json:"messageAttributes"`
	MD5OfMessageAttributes string               `json:"md5OfMessageAttributes,omitempty"`
	MD5OfBody              string               `json:"md5OfBody"`
	EventSource            string               `json:"eventSource"`
	EventSourceARN         string               `json:"eventSourceARN"`
	AWSRegion              string               `json:"awsRegion"`
}

type attribute struct {
	StringValue      *string  `json:"stringValue,omitempty"`
	BinaryValue      []byte   `json:"binaryValue,omitempty"`
	StringListValues []string `json:"stringListValues"`
	BinaryListValues [][]byte `json:"binaryListValues"`
	DataType         string   `json:"dataType"`
}

// lambdaRequest returns the request for several messages.
func lambdaRequest(region string, queue *catalog.Queue, messages []protocol.ReceivedMessage) (*content, error) {
	var e event
	ids := sha256.New()
	for i := range messages {
		m := &messages[i]
		id := m.MessageID.String()
		ids.Write([]byte(id)) // a hash never returns an error
		r := record{
			MessageID: id, ReceiptHandle: m.ReceiptHandle, Body: string(m.Body), MD5OfBody: hexOf(m.BodyDigest),
			Attributes: map[string]string{}, MessageAttributes: map[string]attribute{},
			EventSource: "aws:sqs", EventSourceARN: "arn:aws:sqs:" + region + ":" + queue.Account + ":" + queue.Name,
			AWSRegion: region,
		}
		if m.AttributesDigest.Set {
			r.MD5OfMessageAttributes = hexOf(m.AttributesDigest.Value)
		}
		for _, pair := range m.SystemAttributes {
			r.Attributes[pair.Name] = pair.Value
		}
		for _, a := range m.Attributes {
			shown := attribute{StringListValues: []string{}, BinaryListValues: [][]byte{}, DataType: a.DataType}
			if strings.HasPrefix(a.DataType, "Binary") {
				shown.BinaryValue = a.Value
			} else {
				text := string(a.Value)
				shown.StringValue = &text
			}
			r.MessageAttributes[a.Name] = shown
		}
		e.Records = append(e.Records, r)
	}
	body, err := json.Marshal(e)
	if err != nil {
		return nil, fmt.Errorf("write the event for a function: %w", err)
	}
	header := http.Header{}
	header.Set("Content-Type", "application/json")
	return &content{id: fmt.Sprintf("%x", ids.Sum(nil)[:16]), header: header, body: body}, nil
}

func hexOf(digest protocol.Digest) string { return hex.EncodeToString(digest[:]) }

// lambdaFailures returns the IDs of the failed messages, by the answer of a function that was executed. ok is false
// if that is all of them, because the function has failed or its answer makes no sense.
//
// Lambda says with a header that a function has failed. Its emulator in containers does not, and answers with the
// status 200: with the error as JSON, with a sentence if the time was over, and sometimes with nothing if it is itself
// stopped while the function works. A function in C# that returns no value looks the same, so it cannot count as
// served.
func lambdaFailures(answer []byte, header http.Header,
	messages []protocol.ReceivedMessage) (failures map[string]bool, ok bool) {
	if !json.Valid(answer) || header.Get("X-Amz-Function-Error") != "" {
		return nil, false
	}
	var result struct {
		ErrorType, ErrorMessage any
		BatchItemFailures       []struct{ ItemIdentifier string }
	}
	// otherwise the function returns a result that is ignored
	if bytes.HasPrefix(bytes.TrimSpace(answer), []byte("{")) {
		if json.Unmarshal(answer, &result) != nil || result.ErrorType != nil || result.ErrorMessage != nil {
			return nil, false
		}
	}
	if len(result.BatchItemFailures) == 0 {
		return nil, true
	}
	known := map[string]bool{}
	for i := range messages {
		known[messages[i].MessageID.String()] = true
	}
	failures = map[string]bool{}
	for _, failure := range result.BatchItemFailures {
		if !known[failure.ItemIdentifier] {
			return nil, false
		}
		failures[failure.ItemIdentifier] = true
	}
	return failures, true
}

// retried returns the indexes of the failed messages. On a FIFO queue, the later messages of their groups are retried
// too, although they were served: the next attempt must have the failed one first.
func retried(messages []protocol.ReceivedMessage, failures map[string]bool) (indexes []int) {
	blocked := map[string]bool{}
	for i := range messages {
		m := &messages[i]
		group := ""
		if push.SystemAttribute(m, "SequenceNumber") != "" { // only FIFO queues have them
			group = push.SystemAttribute(m, "MessageGroupId")
		}
		if failures[m.MessageID.String()] || group != "" && blocked[group] {
			blocked[group] = true
			indexes = append(indexes, i)
		}
	}
	return indexes
}
