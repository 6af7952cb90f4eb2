package load

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/sim/sign"
)

// Key is an access key.
type Key struct{ ID, Secret string }

// SQS is a service with the API of SQS.
type SQS struct {
	Endpoints []string // "host:port"; clients take them in turn
	Key       Key      // with which requests are signed
	// TLS is nil for plain HTTP.
	TLS *tls.Config
}

func (s SQS) connect(number int) *connection {
	return &connection{address: s.Endpoints[number%len(s.Endpoints)], tls: s.TLS, signer: sign.Signer{
		ID: s.Key.ID, Secret: s.Key.Secret, Region: "us-east-1",
	}}
}

// CreateQueue makes a queue and returns its URL. attributes may be nil.
func (s SQS) CreateQueue(name string, attributes map[string]string) (url string, err error) {
	c := s.connect(0)
	defer c.Close()
	request, err := json.Marshal(map[string]any{"QueueName": name, "Attributes": attributes})
	if err != nil {
		return "", err
	}
	body, err := c.call("CreateQueue", request)
	if err != nil {
		return "", fmt.Errorf("create queue %s: %w", name, err)
	}
	var answer struct{ QueueUrl string }
	if err := json.Unmarshal(body, &answer); err != nil {
		return "", fmt.Errorf("answer to CreateQueue: %w", err)
	}
	return answer.QueueUrl, nil
}

// Client returns a client of a queue with a number, whose requests and answers have up to batch messages (1 to 10).
func (s SQS) Client(url string, number, batch int, bodies Bodies) Client {
	c := &client{connection: s.connect(number), url: strconv.Quote(url), batch: batch, bodies: bodies.Source(number)}
	c.receive = fmt.Appendf(nil, `{"QueueUrl":%s,"MaxNumberOfMessages":%d,"WaitTimeSeconds":1}`, c.url, batch)
	return c
}

// Send lets clients send one message after the other, with random bodies.
func (s SQS) Send(ctx context.Context, name, url string, clients, bodyBytes int, o Options) Result {
	all := make([]Client, clients)
	for i := range all {
		all[i] = s.Client(url, i, 1, Bodies{Bytes: bodyBytes, Random: true})
		defer all[i].Close()
	}
	return Run(ctx, name, o, all, Send)
}

// client is a Client whose requests take little CPU time to build.
type client struct {
	*connection
	url    string // quoted
	batch  int
	bodies *Source
	// send is the latest request to send, whose memory the next one reuses.
	send, receive []byte
}

// nextSend returns the next request to send.
func (c *client) nextSend(due time.Time) (action string, request []byte) {
	request = append(append(c.send[:0], `{"QueueUrl":`...), c.url...)
	if c.batch == 1 {
		request = c.bodies.appendEscaped(append(request, `,"MessageBody":"`...), due)
		c.send = append(request, `"}`...)
		return "SendMessage", c.send
	}
	request = append(request, `,"Entries":[`...)
	for i := range c.batch {
		request = strconv.AppendInt(append(request, `{"Id":"`...), int64(i), 10)
		request = c.bodies.appendEscaped(append(request, `","MessageBody":"`...), due)
		request = append(request, `"},`...)
	}
	c.send = append(bytes.TrimSuffix(request, []byte(",")), "]}"...)
	return "SendMessageBatch", c.send
}

// Send implements Client.
func (c *client) Send(due time.Time) (int, error) {
	action, request := c.nextSend(due)
	return c.sendMessages(action, request, c.batch, `"MessageId"`)
}

// sendMessages sends a request with count messages. The response has the text accepted once for each stored message.
func (c *connection) sendMessages(action string, request []byte, count int, accepted string) (int, error) {
	body, err := c.call(action, request)
	if err != nil {
		return 0, err
	}
	if n := bytes.Count(body, []byte(accepted)); n != count {
		return 0, fmt.Errorf("%d of %d messages were accepted: %.400s", n, count, body)
	}
	return count, nil
}

// ReceiveDelete implements Client.
func (c *client) ReceiveDelete(arrived func(time.Time)) (int, error) {
	body, err := c.call("ReceiveMessage", c.receive)
	if err != nil {
		return 0, err
	}
	for rest, found := body, arrived != nil; found; {
		if _, rest, found = bytes.Cut(rest, []byte(`"Body":"`)); found {
			ReadStamp(rest, arrived)
		}
	}
	received := Handles(body)
	if len(received) == 0 {
		return 0, nil
	}
	handle := func(i int) string { return `"ReceiptHandle":"` + received[i] + `"` }
	action, request := "DeleteMessageBatch", entries(c.url, len(received), handle)
	if len(received) == 1 {
		action, request = "DeleteMessage", fmt.Appendf(nil, `{"QueueUrl":%s,%s}`, c.url, handle(0))
	}
	if body, err = c.call(action, request); err != nil {
		return 0, err
	}
	if bytes.Contains(body, []byte(`"Failed":[{`)) {
		return 0, fmt.Errorf("delete failed: %.200s", body)
	}
	return len(received), nil
}

// entries returns the request of a batch. entry returns what each entry has besides its id.
func entries(url string, count int, entry func(i int) string) []byte {
	request := fmt.Appendf(nil, `{"QueueUrl":%s,"Entries":[`, url)
	for i := range count {
		if i > 0 {
			request = append(request, ',')
		}
		request = fmt.Appendf(request, `{"Id":"%d",%s}`, i, entry(i))
	}
	return append(request, "]}"...)
}

// handleKey lacks the opening quote. bytes.Index is slow if the first byte is frequent, as quotes are in many bodies.
var handleKey = []byte(`ReceiptHandle":"`)

// Handles finds the receipt handles in an answer to ReceiveMessage. They hold no character that JSON escapes.
func Handles(body []byte) []string {
	var all []string
	for {
		i := bytes.Index(body, handleKey)
		if i < 0 {
			return all
		}
		body = body[i+len(handleKey):]
		end := bytes.IndexByte(body, '"')
		if end < 0 {
			return all
		}
		all = append(all, string(body[:end]))
		body = body[end:]
	}
}

// Call sends a request to the service: JSON for SQS, or a form that begins with "Action=" for SNS. Its answer is valid
// until the next call.
type Call func(action string, request []byte) (answer []byte, err error)

// Dial returns the connection of a client with a number.
func (s SQS) Dial(number int) (call Call, hangUp func()) {
	c := s.connect(number)
	return c.call, c.Close
}

const (
	// eachProgress is after how many numbers Each says how far it is, and eachAttempts how often it tries each.
	eachProgress = 50_000
	eachAttempts = 1000
)

// Each calls do for each number below count, again if it fails. progress is told now and then how many are done. Each
// returns an error if do has failed for one number eachAttempts times.
func (s SQS) Each(
	name string, clients, count int, progress func(done int), do func(i int, call Call) error,
) (Result, error) {
	all := recorder{start: time.Now()}
	var running sync.WaitGroup
	var next atomic.Int64
	var failed atomic.Pointer[error]
	for number := range clients {
		running.Go(func() {
			c := s.connect(number)
			defer c.Close()
			for i := int(next.Add(1)) - 1; i < count && failed.Load() == nil; i = int(next.Add(1)) - 1 {
				if i > 0 && i%eachProgress == 0 {
					progress(i)
				}
				if err := all.until(func() error { return do(i, c.call) }); err != nil {
					failed.Store(&err)
				}
			}
		})
	}
	running.Wait()
	result := all.result(name)
	if err := failed.Load(); err != nil {
		return result, fmt.Errorf("%s: %w", name, *err)
	}
	return result, nil
}

// until does something until it succeeds, up to eachAttempts times.
func (r *recorder) until(do func() error) (err error) {
	for range eachAttempts {
		begin := time.Now()
		if err = do(); err == nil {
			r.done(begin, 1)
			return nil
		}
		r.failed(err)
		time.Sleep(retryPause)
	}
	return err
}
