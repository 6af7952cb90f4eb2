package workload

import (
	"encoding/json"
	"fmt"
	"strings"

	"chasqui/node/filler"
)

// Probe is a client that finds out whether one frontend serves. It tries each request once. One thread at a time uses
// a Probe. Its requests are not in the history.
type Probe struct{ client *client }

const (
	// probeBytes is the size of a probe's messages, and of all its tags. A link that loses large packets stops both.
	probeBytes, tagBytes = 2000, 200
	// probeWait is how long a receive waits, in seconds.
	probeWait = 2
)

// pinned is a client host on which each name leads to one address.
type pinned struct {
	Env
	address string
}

// Lookup returns that address.
func (p pinned) Lookup(string) ([]string, error) { return []string{p.address}, nil }

// NewProbe returns a client of the frontend at an address. Its name chooses its random numbers.
func NewProbe(env Env, name, endpoint, address string, key *Key) *Probe {
	return &Probe{newAsker(pinned{env, address}, endpoint, key, name+"/"+address).client}
}

// Close closes the connection.
func (p *Probe) Close() { p.client.close() }

func (p *Probe) ask(action string, request, answer any) error {
	e := exchange{action: action, body: encode(request), wait: seconds(probeWait), try: 1,
		invocation: p.client.newInvocation()}
	var r reply
	if result, _ := p.client.try(e, &r); result != done {
		return fmt.Errorf("%s: %s %s", action, r.code, r.body)
	}
	if answer == nil {
		return nil
	}
	return json.Unmarshal(r.body, answer)
}

// Create makes a queue with one partition.
func (p *Probe) Create(queue string) error {
	return p.ask("CreateQueue", createRequest{QueueName: queue}, nil)
}

func pathOf(queue string) string { return "/" + account + "/" + queue }

// UseSlot sends a message, and returns its ID. Then it receives and deletes a message. Several probes can share the
// queue: each receive follows a send, so a message is there.
func (p *Probe) UseSlot(queue string) (id string, err error) {
	if id, err = p.SendBytes(queue, probeBytes); err != nil {
		return "", err
	}
	return id, p.Consume(queue)
}

// SendBytes sends a message of about so many bytes, and returns its ID.
func (p *Probe) SendBytes(queue string, bytes int) (id string, err error) {
	var sent sentAnswer
	fields := sendFields{MessageBody: Canary + filler.Text(bytes)}
	err = p.ask("SendMessage", sendRequest{QueueURL: pathOf(queue), sendFields: fields}, &sent)
	return sent.MessageID, err
}

// Consume receives and deletes a message, which must be there.
func (p *Probe) Consume(queue string) error {
	url := pathOf(queue)
	var got receiveAnswer
	request := receiveRequest{QueueURL: url, MaxNumberOfMessages: 1, WaitTimeSeconds: probeWait}
	if err := p.ask("ReceiveMessage", request, &got); err != nil {
		return err
	}
	if len(got.Messages) == 0 {
		return fmt.Errorf("ReceiveMessage returns nothing, although %s has a message", queue)
	}
	handle := handleRequest{QueueURL: url, ReceiptHandle: got.Messages[0].ReceiptHandle}
	return p.ask("DeleteMessage", handle, nil)
}

// Exhaust gives a queue a dead-letter queue, and a message that the next Poll turns into a dead letter.
func (p *Probe) Exhaust(queue, dead string) error {
	attributes := map[string]string{"RedrivePolicy": redrivePolicy(dead)}
	request := map[string]any{"QueueUrl": pathOf(queue), "Attributes": attributes}
	if err := p.ask("SetQueueAttributes", request, nil); err != nil {
		return err
	}
	if _, err := p.SendBytes(queue, probeBytes); err != nil {
		return err
	}
	found, err := p.Poll(queue)
	if err == nil && !found {
		return fmt.Errorf("ReceiveMessage returns nothing, although %s has a message", queue)
	}
	return err
}

// Poll receives a message without waiting and without hiding it, and reports whether there was one.
func (p *Probe) Poll(queue string) (found bool, err error) {
	var got receiveAnswer
	request := receiveRequest{QueueURL: pathOf(queue), MaxNumberOfMessages: 1, VisibilityTimeout: new(0)}
	err = p.ask("ReceiveMessage", request, &got)
	return len(got.Messages) > 0, err
}

// UseCatalog changes the record of a queue, and reads from all shards of the catalog.
func (p *Probe) UseCatalog(queue string) error {
	tags := map[string]string{}
	for i := range probeBytes / tagBytes {
		tags[fmt.Sprint("probe-", i)] = p.client.newInvocation() + strings.Repeat("x", tagBytes)
	}
	if err := p.ask("TagQueue", map[string]any{"QueueUrl": pathOf(queue), "Tags": tags}, nil); err != nil {
		return err
	}
	return p.ask("ListQueues", map[string]string{"QueueNamePrefix": queue}, nil)
}
