package workloads

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// mailbox follows the messages of a queue that only one workload uses. Each send has its own body, but a standard queue
// may store a send that is retried twice, as two messages with different IDs.
type mailbox struct {
	queue string
	// call makes one request, and returns the response.
	call func(action string, request any) ([]byte, error)

	sent    int       // attempts to send
	owed    []string  // the bodies that were acknowledged, and whose deletion was not asked for, in order
	deleted []receipt // the messages whose deletion was acknowledged
}

// receipt is a message that was received.
type receipt struct{ MessageID, Body, ReceiptHandle string }

// queueURL returns a URL of a queue. Servers read only its path.
func queueURL(queue string) string { return "http://localhost/000000000000/" + queue }

func (b *mailbox) isFIFO() bool { return strings.HasSuffix(b.queue, ".fifo") }

// send sends one message, whose body has so many bytes of padding.
func (b *mailbox) send(padding int) error {
	b.sent++
	name := fmt.Sprint(b.queue, "-", b.sent)
	body := name + strings.Repeat(".", padding)
	request := map[string]any{"QueueUrl": queueURL(b.queue), "MessageBody": body}
	if b.isFIFO() {
		request["MessageGroupId"] = "only"
		request["MessageDeduplicationId"] = name
	}
	if _, err := b.call("SendMessage", request); err != nil {
		return err
	}
	b.owed = append(b.owed, body)
	return nil
}

// receive receives some messages, and hides them for a few seconds.
func (b *mailbox) receive(most int) ([]receipt, error) {
	body, err := b.call("ReceiveMessage", map[string]any{"QueueUrl": queueURL(b.queue), "MaxNumberOfMessages": most,
		"VisibilityTimeout": 3})
	if err != nil {
		return nil, err
	}
	var response struct{ Messages []receipt }
	err = json.Unmarshal(body, &response)
	return response.Messages, err
}

// delete deletes a message. It is no longer owed even after an error, because the request may have had its effect.
func (b *mailbox) delete(r receipt) error {
	b.owed = slices.DeleteFunc(b.owed, func(body string) bool { return body == r.Body })
	_, err := b.call("DeleteMessage", map[string]any{"QueueUrl": queueURL(b.queue), "ReceiptHandle": r.ReceiptHandle})
	if err == nil {
		b.deleted = append(b.deleted, r)
	}
	return err
}

// wasDeleted reports whether the deletion of a message was acknowledged.
func (b *mailbox) wasDeleted(r receipt) bool {
	return slices.ContainsFunc(b.deleted, func(deleted receipt) bool {
		return deleted.Body == r.Body && (b.isFIFO() || deleted.MessageID == r.MessageID)
	})
}

// The mailbox is drained with drainPause between two receives, and gives up after drainPauses of them.
const drainPause, drainPauses = 500 * time.Millisecond, 60

// drain receives and deletes messages until none is owed and the queue seems empty. It returns an error if a message is
// lost, is delivered after its deletion, or overtakes another message of a FIFO queue.
func (b *mailbox) drain(sleep func(time.Duration)) error {
	var lastErr error
	for pauses := 0; pauses < drainPauses; {
		receipts, err := b.receive(10)
		for _, r := range receipts {
			if b.wasDeleted(r) {
				return fmt.Errorf("%s delivers %.40q, which was deleted", b.queue, r.Body)
			}
			if b.isFIFO() && slices.Index(b.owed, r.Body) > 0 {
				return fmt.Errorf("%s delivers %.40q before %.40q", b.queue, r.Body, b.owed[0])
			}
			if err = b.delete(r); err != nil {
				break
			}
		}
		switch {
		case err != nil:
			lastErr = err
		case len(receipts) > 0:
			continue
		case len(b.owed) == 0:
			return nil
		}
		pauses++
		sleep(drainPause)
	}
	if len(b.owed) == 0 {
		return fmt.Errorf("%s cannot be drained: %w", b.queue, lastErr)
	}
	return fmt.Errorf("%s does not deliver %d acknowledged messages, such as %.40q (last error: %v)", b.queue,
		len(b.owed), b.owed[0], lastErr)
}
