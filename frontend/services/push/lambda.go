package push

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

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
func lambdaRequest(region string, queue *catalog.Queue, messages []protocol.ReceivedMessage) (*request, error) {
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
	return &request{messages: messages, id: fmt.Sprintf("%x", ids.Sum(nil)[:16]), header: header, body: body}, nil
}

// lambdaFailures returns which messages are to be kept, by the answer of a function that was executed. ok is false
// if that is all of them, because the function has failed or its answer makes no sense.
//
// Lambda says with a header that a function has failed. Its emulator in containers does not, and answers with the
// status 200: with the error as JSON, with a sentence if the time was over, and sometimes with nothing if it is itself
// stopped while the function works. A function in C# that returns no value looks the same, so it cannot count as
// served.
func lambdaFailures(answer []byte, header http.Header,
	messages []protocol.ReceivedMessage) (failures []string, ok bool) {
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
	for _, failure := range result.BatchItemFailures {
		known := slices.ContainsFunc(messages, func(m protocol.ReceivedMessage) bool {
			return m.MessageID.String() == failure.ItemIdentifier
		})
		if !known {
			return nil, false
		}
		failures = append(failures, failure.ItemIdentifier)
	}
	return failures, true
}

// split separates the messages that are done from those that are kept. On a FIFO queue the messages of a group that
// come after a failed one are kept too, although they were served: the next attempt must have the failed one first.
func split(messages []protocol.ReceivedMessage, failures []string) (done, kept []protocol.ReceivedMessage) {
	blocked := map[string]bool{}
	for i := range messages {
		m := &messages[i]
		group := ""
		if system(m, "SequenceNumber") != "" { // only FIFO queues have them
			group = system(m, "MessageGroupId")
		}
		failed := slices.Contains(failures, m.MessageID.String()) || slices.Contains(failures, m.ReceiptHandle)
		if failed || group != "" && blocked[group] {
			blocked[group] = true
			kept = append(kept, *m)
		} else {
			done = append(done, *m)
		}
	}
	return done, kept
}
