// Package peek lets operators look at messages without receiving them. Backend hosts store messages encrypted, so the
// operator's command asks a frontend, which can decrypt them. [Serve] is the frontend's side of this call, and [Ask] is
// the command's side.
package peek

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"chasqui/node/rpc"
)

// Method is the RPC method of a frontend that shows messages. It carries a Request and answers with messages, both in
// JSON.
const Method rpc.Method = 111

// Request says which messages to show: at most Most of a queue, about the oldest first.
type Request struct {
	Account string `json:"account"`
	Queue   string `json:"queue"`
	// After has, for some partitions, the sequence number after which to go on.
	After map[int]uint64 `json:"after,omitempty"`
	// Most is 1 to 1000.
	Most int `json:"most"`
	// Latest asks for the latest message of each partition instead, without its body and attributes.
	Latest bool `json:"latest,omitempty"`
	// Backlog asks instead for the messages of a long backlog that wait on the disks. They have no receipt handles.
	Backlog bool `json:"backlog,omitempty"`
	// Segment asks instead for the readable messages of this damaged segment of Partition, of which no host has an intact
	// copy. They all come in one response.
	Segment   uint64 `json:"run,omitempty"`
	Partition int    `json:"partition,omitempty"`
}

// Message is a message as it lies in its queue.
type Message struct {
	ID string `json:"id"`
	// Address names the message in a Take or a Filter. Partition and Seq are parts of it.
	Address   Address `json:"address,omitzero"`
	Partition int     `json:"partition"`
	Seq       uint64  `json:"sequence_number"`
	// State is visible, in flight, delayed or moving, which means to another queue.
	State string `json:"state"`
	// VisibleAt is the time from which the message is visible.
	VisibleAt time.Time `json:"visible_at"`
	Sent      time.Time `json:"sent"`
	// Arrived is when the message came to this queue. For a dead letter, that is later than Sent.
	Arrived time.Time `json:"arrived,omitzero"`
	// Receives is how often the message has been received, in all queues.
	Receives        uint32      `json:"receives"`
	Group           string      `json:"group,omitempty"`
	DeduplicationID string      `json:"deduplication_id,omitempty"`
	Attributes      []Attribute `json:"attributes,omitempty"`
	// Schedule says when the message is sent again and again, as the attribute ChasquiSchedule does.
	Schedule string `json:"schedule,omitempty"`
	// Source is the ARN of the queue that the message comes from, if this is its dead-letter queue.
	Source string `json:"source,omitempty"`
	// ReceiptHandle deletes the message, unless a consumer works on it.
	ReceiptHandle string `json:"receipt_handle,omitempty"`
	Body          string `json:"body"`
	// Locked says that the frontend cannot open the message. Body and attributes are then empty.
	Locked bool `json:"locked,omitempty"`
}

// Schedule is a message that its queue sends again and again. The queue's attribute ChasquiSchedules lists them.
type Schedule struct {
	Name string `json:"name"`
	Cron string `json:"cron"`
	Zone string `json:"zone"`
	// Next is nil for the moment in which a message is sent.
	Next *time.Time `json:"next,omitempty"`
	Body string     `json:"body"`
	// ReceiptHandle ends the schedule.
	ReceiptHandle string `json:"receipt_handle"`
}

// Latest returns the place after which about the latest so many messages of a queue begin. ends has the sequence number
// of the latest message in each partition.
func Latest(ends map[int]uint64, most int) (after map[int]uint64) {
	after = map[int]uint64{}
	for partition, end := range ends {
		after[partition] = end - min(end, uint64(max(1, most/len(ends))))
	}
	return after
}

// Attribute is a message attribute. It has a Value, or the bytes of a Binary one.
type Attribute struct {
	Name     string `json:"name"`
	DataType string `json:"data_type"`
	Value    string `json:"value,omitempty"`
	Binary   []byte `json:"binary,omitempty"`
}

// ErrNoQueue means that there is no such queue.
var ErrNoQueue = errors.New("the queue does not exist")

// Serve makes a frontend's RPC server show messages. look gets them; its errors are told to the caller.
func Serve(server *rpc.Server, look func(ctx context.Context, by rpc.Peer, request *Request) ([]Message, error)) {
	server.Handle(Method, func(call *rpc.Call) {
		var request Request
		if err := json.Unmarshal(call.Body(), &request); err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeBadRequest, Message: err.Error()})
			return
		}
		var answer []byte
		found, err := look(call.Context(), call.Peer(), &request)
		if err == nil {
			answer, err = json.Marshal(found)
		}
		switch {
		case errors.Is(err, ErrNoQueue):
			call.Fail(&rpc.RemoteError{Code: rpc.CodeNotFound, Message: err.Error()})
		case err != nil:
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: err.Error()})
		default:
			call.Reply(answer)
		}
	})
}

// caller is the part of an RPC client that Ask uses.
type caller interface {
	Call(ctx context.Context, address string, m rpc.Method, body []byte) ([]byte, error)
}

// Ask has the frontend at address show messages. One answer may have fewer than there are, but at least one. The error
// is ErrNoQueue if there is no such queue.
func Ask(ctx context.Context, client caller, address string, request *Request) ([]Message, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	answer, err := client.Call(ctx, address, Method, body)
	var refusal *rpc.RemoteError
	if errors.As(err, &refusal) && refusal.Code == rpc.CodeNotFound {
		return nil, ErrNoQueue
	}
	if err != nil {
		return nil, fmt.Errorf("get messages from frontend %s: %w", address, err)
	}
	var found []Message
	if err := json.Unmarshal(answer, &found); err != nil {
		return nil, fmt.Errorf("messages from frontend %s: %w", address, err)
	}
	return found, nil
}
