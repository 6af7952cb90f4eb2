package source

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/frontend/auth"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

const (
	// answerBytesMax bounds an answer: ten messages of 1 MiB, in JSON. unknownBytes is the room that one gets which does
	// not say how long it is.
	answerBytesMax = 32 << 20
	unknownBytes   = 1 << 20
	// batchMax is the most messages of one request.
	batchMax = 10
)

// client asks one source. The AWS SDK would make the binary of simulated machines 7% larger, and looks for credentials
// of the machine when a setting is missing.
type client struct {
	*Fetcher
	queue    string // the URL of the source
	endpoint string
	region   string
	key      *auth.Key
}

// newClient returns a client for the queue with a URL, which CheckURL has accepted. region may be "". Some services
// have queues of one name in several regions at one address, and choose by the signature.
func (f *Fetcher) newClient(queue, region string, key Key) (*client, error) {
	u, err := url.Parse(queue)
	if err != nil {
		return nil, errNoSQS
	}
	return &client{Fetcher: f, queue: queue, endpoint: u.Scheme + "://" + u.Host + "/",
		region: cmp.Or(region, catalog.RegionIn(queue)), key: auth.NewKey(key.ID, key.Secret, "", "")}, nil
}

func (c *client) isFIFO() bool { return strings.HasSuffix(c.queue, ".fifo") }

// releaseBytes returns the memory of an answer.
func (c *client) releaseBytes(held int) { c.Egress.ReleaseBytes(c.Queue, held) }

// request is what all requests have. Fields that are not set are left out.
type request struct {
	QueueURL            string   `json:"QueueUrl"`
	MaxNumberOfMessages int      `json:",omitempty"`
	WaitTimeSeconds     int      `json:",omitempty"`
	VisibilityTimeout   int      `json:",omitempty"`
	AttemptID           string   `json:"ReceiveRequestAttemptId,omitempty"`
	AttributeNames      []string `json:",omitempty"`
	// MessageAttributeNames asks for those that producers have chosen.
	MessageAttributeNames []string `json:",omitempty"`
	Entries               any      `json:",omitempty"`
}

type entry struct {
	ID            string `json:"Id"`
	ReceiptHandle string
}

// call sends a request, and reads the answer. Without an error the caller must free the memory that is held for it.
func (c *client) call(ctx context.Context, action string, ask *request, answer any) (held int, err error) {
	_, held, err = c.callWithHeader(ctx, action, ask, answer)
	return held, err
}

// callWithHeader is call, and also returns the header of the response.
func (c *client) callWithHeader(ctx context.Context, action string, ask *request,
	answer any) (header http.Header, held int, err error) {
	defer func() { c.service.countRequest(action, err) }()
	ask.QueueURL = c.queue
	body, err := json.Marshal(ask)
	if err != nil {
		return nil, 0, fmt.Errorf("write a request: %w", err)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, 0, errors.New("the URL of the source is invalid")
	}
	r.Header = http.Header{"Content-Type": {"application/x-amz-json-1.0"}, "X-Amz-Target": {"AmazonSQS." + action},
		"User-Agent": {"chasqui"}}
	if err := c.key.Sign(r, c.region, body, c.Host.Clock.Now()); err != nil {
		return nil, 0, err
	}
	response, err := c.Egress.Client().Do(r)
	if err != nil {
		return nil, 0, unreachable(err)
	}
	defer response.Body.Close()
	size := response.ContentLength
	if size < 0 {
		size = unknownBytes
	}
	held = max(1, 2*int(min(size, answerBytesMax))) // as it came, and decoded
	if !c.Egress.AcquireBytes(ctx, c.Queue, held) {
		return nil, 0, errNoMemory
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, answerBytesMax+1))
	switch {
	case err != nil:
		err = unreachable(err)
	case len(text) > answerBytesMax:
		err = fmt.Errorf("the response from the source is longer than %d bytes", answerBytesMax)
	case response.StatusCode != http.StatusOK:
		err = refusalOf(response, text, c.Host.Clock.Now())
	case json.Unmarshal(text, answer) != nil:
		err = errNoSQS
	}
	if err != nil {
		c.releaseBytes(held)
		return nil, 0, err
	}
	return response.Header, held, nil
}

// errNoMemory means that other messages of the account fill the memory for too long.
var errNoMemory = errors.New("this frontend has no free memory for the response from the source")

// Message is a message of a source.
type Message struct {
	protocol.OutgoingMessage
	// MessageID is that at the source, or a hash of it if it is no UUID.
	MessageID protocol.MessageID
	// DedupKey is the same only if the source returns the same message again (copy.go).
	DedupKey protocol.MessageID
	SenderID string
	SentMs   int64
	// DeadLetterOf is the name of the queue there from which the message came to the source, if that is a dead-letter
	// queue.
	DeadLetterOf string
	handle       string
	// MarkerSeq is not 0 if this is a marker, which proves that the messages of its group here need not wait up to this
	// one.
	MarkerSeq uint64
	// foreignMarker says that this is a marker for another queue, and can be deleted.
	foreignMarker bool
	// Damaged says that the body is not the one that the source has.
	Damaged bool
}

// received is a message in an answer.
type received struct {
	MessageID         string
	ReceiptHandle     string
	Body              string
	MD5OfBody         string
	Attributes        map[string]string
	MessageAttributes map[string]struct {
		DataType    string
		StringValue string
		BinaryValue []byte
	}
}

// receive waits for messages, and hides them from others for visibilityTimeout. held is the memory reserved for them.
func (c *client) receive(ctx context.Context, attemptID string, wait time.Duration, there settings) (messages []Message,
	held int, err error) {
	// Without room for the answer the source would hide messages in vain.
	if !c.Egress.AcquireBytes(ctx, c.Queue, unknownBytes) {
		return nil, 0, errNoMemory
	}
	c.releaseBytes(unknownBytes)
	var answer struct{ Messages []received }
	held, err = c.call(ctx, "ReceiveMessage", &request{
		MaxNumberOfMessages: batchMax, WaitTimeSeconds: int(wait / time.Second), AttemptID: attemptID,
		VisibilityTimeout: int(visibilityTimeout / time.Second),
		AttributeNames:    []string{"All"}, MessageAttributeNames: []string{"All"},
	}, &answer)
	for i := range answer.Messages {
		if answer.Messages[i].MessageID == "" { // by which repeats are known
			c.releaseBytes(held)
			return nil, 0, errNoSQS
		}
		m := answer.Messages[i].message()
		m.DedupKey = c.dedupKeyOf(&answer.Messages[i], there)
		messages = append(messages, m)
	}
	return messages, held, err
}

// message returns the message as it was sent.
func (r *received) message() Message {
	arn := r.Attributes["DeadLetterQueueSourceArn"]
	m := Message{MessageID: parseID(r.MessageID), SenderID: r.Attributes["SenderId"], handle: r.ReceiptHandle,
		DeadLetterOf: arn[strings.LastIndexByte(arn, ':')+1:]}
	m.SentMs, _ = strconv.ParseInt(r.Attributes["SentTimestamp"], 10, 64) // 0 if the service has none
	m.SentMs = max(0, m.SentMs)
	m.Body = []byte(r.Body)
	digest := protocol.BodyDigest(m.Body)
	m.Damaged = r.MD5OfBody != "" && r.MD5OfBody != hex.EncodeToString(digest[:])
	for _, name := range slices.Sorted(maps.Keys(r.MessageAttributes)) {
		a := r.MessageAttributes[name]
		value := a.BinaryValue
		if !strings.HasPrefix(a.DataType, "Binary") {
			value = []byte(a.StringValue)
		}
		m.Attributes = append(m.Attributes, protocol.MessageAttribute{Name: name, DataType: a.DataType, Value: value})
	}
	m.SystemAttributes = protocol.TraceAttributes(r.Attributes[protocol.TraceAttribute])
	if id, ok := r.Attributes["MessageGroupId"]; ok {
		m.GroupID = protocol.Some(id)
	}
	if id, ok := r.Attributes["MessageDeduplicationId"]; ok {
		m.DeduplicationID = protocol.Some(id)
	}
	return m
}

// parseID reads a message ID. Consumers may compare it with what the producer got, so a UUID stays as it is.
func parseID(text string) protocol.MessageID {
	bytes, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err == nil && len(bytes) == 16 && protocol.MessageID(bytes).String() == text {
		return protocol.MessageID(bytes)
	}
	sum := sha256.Sum256([]byte(text))
	return protocol.NewMessageID([16]byte(sum[:16]))
}

// delete deletes messages at the source, and returns those that are gone.
func (c *client) delete(ctx context.Context, messages []Message) (gone []Message, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	entries := make([]entry, len(messages))
	for i := range messages {
		entries[i] = entry{strconv.Itoa(i), messages[i].handle}
	}
	var answer struct {
		Successful []struct{ ID string }
		Failed     []struct{ Code string }
	}
	held, err := c.call(ctx, "DeleteMessageBatch", &request{Entries: entries}, &answer)
	if err != nil {
		return nil, err
	}
	c.releaseBytes(held)
	for _, done := range answer.Successful {
		if i, err := strconv.Atoi(done.ID); err == nil && i >= 0 && i < len(messages) {
			gone = append(gone, messages[i])
		}
	}
	if len(answer.Failed) > 0 {
		return gone, &refusal{code: answer.Failed[0].Code}
	}
	return gone, nil
}

// attributes returns the attributes of the queue.
func (c *client) attributes(ctx context.Context) (settings, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var answer struct{ Attributes settings }
	held, err := c.call(ctx, "GetQueueAttributes", &request{AttributeNames: []string{"All"}}, &answer)
	if err != nil {
		return nil, err
	}
	c.releaseBytes(held)
	return answer.Attributes, nil
}
