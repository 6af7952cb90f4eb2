package workload

import (
	"fmt"
	"strconv"
)

// CreatePushed makes a queue that pushes to a URL. A message goes to the queue dead after one failed attempt.
func (p *Probe) CreatePushed(queue, url, dead string) error {
	var found struct{ Attributes struct{ QueueArn string } }
	question := map[string]any{"QueueUrl": pathOf(dead), "AttributeNames": []string{"QueueArn"}}
	if err := p.ask("GetQueueAttributes", question, &found); err != nil {
		return err
	}
	return p.ask("CreateQueue", createRequest{QueueName: queue, Attributes: map[string]string{
		"ChasquiPushUrl": url, "VisibilityTimeout": strconv.Itoa(nodeVisibilitySeconds),
		"RedrivePolicy": fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":1}`, found.Attributes.QueueArn),
	}}, nil)
}

// Send sends a message.
func (p *Probe) Send(queue, body string) error {
	return p.ask("SendMessage", sendRequest{QueueURL: pathOf(queue), sendFields: sendFields{MessageBody: body}}, nil)
}

// EndPush makes a queue of CreatePushed an ordinary queue.
func (p *Probe) EndPush(queue string) error {
	return p.ask("SetQueueAttributes", setAttributesRequest{QueueURL: pathOf(queue),
		Attributes: map[string]string{"ChasquiPushUrl": "", "RedrivePolicy": ""}}, nil)
}
