package load

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// This file has the clients of FIFO queues, of the Query protocol and of topics. They send batches of ten.

const (
	batchMax = 10
	formType = "application/x-www-form-urlencoded"
	// sqsVersion begins a request to SQS in the Query protocol.
	sqsVersion = "Version=2012-11-05"
)

// FIFOClient returns a client of a FIFO queue. Its messages take turns at so many message groups.
func (s SQS) FIFOClient(url string, number, groups int, bodies Bodies) Client {
	plain := s.Client(url, number, batchMax, bodies).(*client)
	return &fifoClient{client: plain, numbering: numbering{client: number, groups: groups}}
}

// numbering gives message groups and deduplication IDs to the messages of a client.
type numbering struct{ client, groups, sent int }

// next returns the message group and the deduplication ID of the next message.
func (n *numbering) next() (group int, id string) {
	const spread = 7919 // a prime, so that clients begin with different groups
	n.sent++
	return (n.client*spread + n.sent) % n.groups, strconv.Itoa(n.client) + "-" + strconv.Itoa(n.sent)
}

type fifoClient struct {
	*client
	numbering numbering
}

// Send implements Client.
func (c *fifoClient) Send(due time.Time) (int, error) {
	c.send = fmt.Appendf(c.send[:0], `{"QueueUrl":%s,"Entries":[`, c.url)
	for i := range batchMax {
		group, id := c.numbering.next()
		c.send = fmt.Appendf(c.send, `{"Id":"%d","MessageGroupId":"%d","MessageDeduplicationId":"%s",`, i, group, id)
		c.send = c.bodies.appendEscaped(append(c.send, `"MessageBody":"`...), due)
		c.send = append(c.send, `"},`...)
	}
	c.send = append(bytes.TrimSuffix(c.send, []byte(",")), "]}"...)
	return c.sendMessages("SendMessageBatch", c.send, batchMax, `"MessageId"`)
}

// QueryClient returns a client of a queue that uses the Query protocol.
func (s SQS) QueryClient(queueURL string, number int, bodies Bodies) Client {
	c := &queryClient{connection: s.connect(number), start: sqsVersion + "&QueueUrl=" + url.QueryEscape(queueURL)}
	c.send = appendFormEntries([]byte(c.start+"&Action=SendMessageBatch"), "SendMessageBatchRequestEntry", "MessageBody",
		bodies.Source(number))
	return c
}

// appendFormEntries appends the entries of a batch to a form. A client does that once, because percent-encoding would
// take CPU time from the servers.
func appendFormEntries(form []byte, list, bodyName string, bodies *Source) []byte {
	for i := 1; i <= batchMax; i++ {
		body := url.QueryEscape(string(bodies.take().plain))
		form = fmt.Appendf(form, "&%s.%d.Id=%[2]d&%[1]s.%[2]d.%s=%s", list, i, bodyName, body)
	}
	return form
}

type queryClient struct {
	*connection
	start string // of every request
	send  []byte
}

// Send implements Client. The bodies have no time.
func (c *queryClient) Send(time.Time) (int, error) {
	return c.sendMessages("", c.send, batchMax, "<MessageId>")
}

// ReceiveDelete implements Client.
func (c *queryClient) ReceiveDelete(func(time.Time)) (int, error) {
	body, err := c.call("", []byte(c.start+"&Action=ReceiveMessage&MaxNumberOfMessages=10&WaitTimeSeconds=1"))
	if err != nil {
		return 0, err
	}
	messages := bytes.Split(body, []byte("<ReceiptHandle>"))[1:]
	if len(messages) == 0 {
		return 0, nil
	}
	request := []byte(c.start + "&Action=DeleteMessageBatch")
	for i, rest := range messages {
		handle, _, _ := bytes.Cut(rest, []byte("<"))
		request = fmt.Appendf(request, "&%s.%d.Id=%[2]d&%[1]s.%[2]d.ReceiptHandle=%s",
			"DeleteMessageBatchRequestEntry", i+1, url.QueryEscape(string(handle)))
	}
	if body, err = c.call("", request); err != nil {
		return 0, err
	}
	if bytes.Count(body, []byte("<DeleteMessageBatchResultEntry>")) != len(messages) {
		return 0, fmt.Errorf("delete failed: %.400s", body)
	}
	return len(messages), nil
}

// Publisher returns a client that publishes to a topic. In a FIFO topic, its messages take turns at so many groups.
func (s SQS) Publisher(topicARN string, number, groups int, bodies Bodies) Client {
	c := &publisher{connection: s.connect(number), fifo: strings.HasSuffix(topicARN, ".fifo")}
	c.numbering = numbering{client: number, groups: groups}
	start := "Action=PublishBatch&Version=2010-03-31&TopicArn=" + url.QueryEscape(topicARN)
	c.send = appendFormEntries([]byte(start), publishedList, "Message", bodies.Source(number))
	c.constant = len(c.send)
	return c
}

const publishedList = "PublishBatchRequestEntries.member"

type publisher struct {
	*connection
	fifo      bool
	numbering numbering
	// send is the latest request. All requests begin with the same constant bytes.
	send     []byte
	constant int
}

// Send implements Client. The bodies have no time.
func (c *publisher) Send(time.Time) (int, error) {
	c.send = c.send[:c.constant]
	for i := 1; c.fifo && i <= batchMax; i++ {
		group, id := c.numbering.next()
		c.send = fmt.Appendf(c.send, "&%s.%d.MessageGroupId=%d&%[1]s.%[2]d.MessageDeduplicationId=%[4]s",
			publishedList, i, group, id)
	}
	return c.sendMessages("", c.send, batchMax, "<MessageId>")
}

// ReceiveDelete implements Client. A topic has no messages to receive.
func (c *publisher) ReceiveDelete(func(time.Time)) (int, error) { return 0, errors.ErrUnsupported }
