package push

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

const (
	// answerBytesMax is how much of an answer is read.
	answerBytesMax = 64 << 10
	// reachTimeout bounds the attempt to connect to a server, and idleTimeout how long a connection is kept for the next
	// request.
	reachTimeout = 5 * time.Second
	idleTimeout  = 30 * time.Second
	// idleMax bounds the connections that are kept.
	idleMax = 1000
)

// result is what has become of a request.
type result struct {
	outcome outcome
	// failures are the ids or receipt handles of messages that are to be kept although the request was served.
	failures []string
	// faulty has the receipt handles of messages that become dead letters if their attempts are used up.
	faulty []string
	// inDoubt is Forwarded.InDoubt.
	inDoubt []string
	// retryAfter is how long the server wants to be left alone; 0 if it does not say so.
	retryAfter time.Duration
	// gone says that the server wants no more messages.
	gone bool
	// again says that some messages were not taken, and are not at fault.
	again bool
	// unsent says that the server was not asked, because this frontend has failed.
	unsent bool
	// unanswered says that no status has come.
	unanswered bool
	// trouble says why the request was not served. It has nothing of the answer but the status.
	trouble error
}

// failure says why a push has failed, for the cause of a dead letter. It is "" if the message is not at fault. The
// error of a connection or of a remote queue may quote the response, so it is left out.
func (r *result) failure(record *catalog.Queue) string {
	switch {
	case r.unsent || r.gone:
		return ""
	case record.Attributes.PushFormat == catalog.PushSQS:
		return "the remote queue did not accept it"
	case r.unanswered && r.outcome == failed:
		return "the push got no response"
	case r.trouble == nil:
		return "the function reported a failure for it"
	}
	return "the push failed: " + r.trouble.Error()
}

// newClient returns a client that opens connections with dial. It follows no redirects and no settings of the
// environment: both could lead it where the operator does not allow it.
func newClient(dial func(ctx context.Context, address string) (net.Conn, error)) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext:  func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) },
			MaxIdleConns: idleMax, MaxIdleConnsPerHost: idleMax, IdleConnTimeout: idleTimeout,
			DisableCompression: true, MaxResponseHeaderBytes: answerBytesMax,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// dial connects to a server, if it is allowed.
func (p *Pusher) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := p.host.External.Dial(ctx, address, p.guard.check)
	if err != nil {
		return nil, err
	}
	if toItself(conn) {
		return nil, errors.Join(errForbidden, conn.Close())
	}
	return conn, nil
}

// toItself reports whether a connection leads to this machine, by an address that the cluster need not know. Loopback
// addresses do not count, because the operator must have named them.
func toItself(conn net.Conn) bool {
	here, errHere := netip.ParseAddrPort(conn.LocalAddr().String())
	there, errThere := netip.ParseAddrPort(conn.RemoteAddr().String())
	return errHere == nil && errThere == nil && here.Addr() == there.Addr() && !here.Addr().IsLoopback()
}

// hostPort returns the address of a URL's server.
func hostPort(u *url.URL) string {
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	return net.JoinHostPort(u.Hostname(), port)
}

// CheckURL returns why messages cannot be pushed to an address, in a sentence for people, or "" if they can.
func CheckURL(text string) string {
	u, err := url.Parse(text)
	switch {
	case len(text) > urlBytesMax:
		return fmt.Sprintf("It must not be longer than %d bytes.", urlBytesMax)
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return "Give the URL of a server, such as https://shop.example.org/orders."
	case u.User != nil:
		return "It must not contain a user name or password. Requests are signed if the queue has a secret."
	case catalog.IsRedactedURL(text):
		return "The asterisks stand for a hidden path or token. Give the complete URL."
	}
	return ""
}

const urlBytesMax = 2048

// A FIFO queue elsewhere recognises for five minutes what it has got before. So messages for one must come again
// sooner: after a frontend has died, and after each request without an answer.
const (
	recognisedHold    = 4 * time.Minute
	recognisedWaitMax = time.Minute
)

// isRecognised reports whether messages may go to a FIFO queue elsewhere. An encrypted URL does not show that.
func isRecognised(record *catalog.Queue) bool {
	a := &record.Attributes
	return a.PushFormat == catalog.PushSQS && (strings.HasSuffix(a.PushUrl, ".fifo") || catalog.IsRedactedURL(a.PushUrl))
}

// holdOf returns the visibility timeout of messages that are pushed.
func holdOf(record *catalog.Queue) time.Duration {
	hold := time.Duration(record.Attributes.VisibilityTimeout) * time.Second
	if !isRecognised(record) {
		return hold
	}
	return min(hold, max(recognisedWaitMax, 2*pushTime(record))) // with time for the delete
}

// pushTime returns how long a request may take.
func pushTime(record *catalog.Queue) time.Duration {
	return time.Duration(record.Attributes.PushSeconds()) * time.Second
}

// forward gives messages to a queue elsewhere.
func (q *queue) forward(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage) result {
	done, err := q.toRemote(ctx, record, messages)
	r := result{outcome: served, again: done.Retry, faulty: done.Failed, inDoubt: done.InDoubt, trouble: err}
	for i := range messages {
		if handle := messages[i].ReceiptHandle; !slices.Contains(done.Accepted, handle) {
			r.failures = append(r.failures, handle)
		}
	}
	switch {
	case len(done.Accepted) > 0:
	case done.Retry:
		r.outcome = crowded
	case len(done.Failed) > 0:
		r.outcome = refused
	default:
		r.outcome = failed
	}
	return r
}

// keep holds messages that are not at fault, waits, and reports whether they can be sent again. If they went back to
// their queue, the next receive would bring them nearer to the dead-letter queue. They would also come behind the
// backlog, too late for a FIFO queue elsewhere to recognise them. until is when other consumers get them. A queue lets
// no consumer hold a message for more than 12 hours.
//
// Messages of a paused queue are held until it is resumed. If they are forwarded, keep only reports the pause.
//
// If the duty has moved, messages for a server go back for the other frontend. Messages for a subscriber's queue stay:
// it may deliver at most once, and then gets no message that was received twice.
func (q *queue) keep(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage,
	wait time.Duration, until *time.Time) (held, paused bool) {
	q.countHeld(1)
	defer q.countHeld(-1)
	hold := min(holdOf(record), max(recognisedWaitMax, 2*pushTime(record)))
	for {
		if q.duty.state().moved && !isFeed(record.Name) {
			return false, false
		}
		// The second command notices a purge during the wait, and renews the cached record if the queue was changed.
		if !q.extend(ctx, messages, wait+hold, until) || node.Wait(ctx, q.host.Clock, wait) != nil ||
			!q.extend(ctx, messages, hold, until) {
			return false, false
		}
		latest, err := q.records.Queue(ctx, q.key.Account, q.key.Name)
		if err != nil {
			return false, false
		}
		is, was := &latest.Attributes, &record.Attributes
		if is.PushUrl != was.PushUrl || is.PushFormat != was.PushFormat || is.PushKey != was.PushKey {
			return false, false
		}
		if inBatches(latest) && len(messages) > is.PushMessagesMax() { // the batch size was lowered during the wait
			return false, false
		}
		if !is.Paused || is.PushFormat == catalog.PushSQS {
			return true, is.Paused
		}
		wait = awaitTime
	}
}

// keepInDoubt returns the messages of a paused queue whose forwarding must be finished, because the queue elsewhere may
// not recognise them after the pause. The others go back: their receives do not count. If no message is in doubt, it
// does nothing, and returns all and false.
func (q *queue) keepInDoubt(ctx context.Context, messages []protocol.ReceivedMessage,
	inDoubt []string) (kept []protocol.ReceivedMessage, some bool) {
	var others []protocol.ReceivedMessage
	for i := range messages {
		if slices.Contains(inDoubt, messages[i].ReceiptHandle) {
			kept = append(kept, messages[i])
		} else {
			others = append(others, messages[i])
		}
	}
	if len(kept) == 0 {
		return messages, false
	}
	q.putOff(ctx, others, make([]time.Duration, len(others)))
	return kept, true
}

// countHeld counts a request that begins or ends to wait in keep.
func (q *queue) countHeld(by int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pace.crowded = q.host.Clock.Now()
	q.held += by
}

// extend hides held messages for some more time, and reports whether they are still held. It tries again while their
// queue is unavailable and gives them to no other consumer.
func (q *queue) extend(ctx context.Context, messages []protocol.ReceivedMessage, hold time.Duration,
	until *time.Time) bool {
	entries := visibilityEntries(messages, slices.Repeat([]time.Duration{hold}, len(messages)), nil)
	for len(entries) > 0 {
		began := q.host.Clock.Now()
		failed, err := q.queues.ChangeVisibility(ctx, q.key, entries)
		if err == nil {
			*until = began.Add(hold)
			return len(failed) == 0
		}
		if errors.Is(err, metadata.ErrNoSuchQueue) || node.Wait(ctx, q.host.Clock, pause) != nil ||
			q.host.Clock.Now().After(*until) {
			break
		}
	}
	return false
}

// post sends messages to the server of their queue.
func (q *queue) post(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage) result {
	ctx, cancel := context.WithTimeout(ctx, pushTime(record))
	defer cancel()
	if record.Attributes.PushFormat == catalog.PushSQS {
		return q.forward(ctx, record, messages)
	}
	request, err := q.requestOf(ctx, record, messages)
	q.duty.Record(Writing, q.host.Clock.Now(), err)
	if err != nil {
		return result{outcome: failed, unsent: true, trouble: err}
	}
	response, err := q.through.client.Do(request)
	switch {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return result{outcome: crowded, unanswered: true, trouble: fmt.Errorf(
			"no response within %d seconds (raise ChasquiPushTimeout if the work takes longer)",
			record.Attributes.PushSeconds())}
	case err != nil:
		return result{outcome: failed, unanswered: true, unsent: IsFrontendFault(err), trouble: withoutURL(err)}
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, answerBytesMax+1))
	status := response.StatusCode
	switch status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return result{outcome: crowded, retryAfter: retryAfter(response, q.host.Clock.Now()),
			trouble: fmt.Errorf("status %d", status)}
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType,
		http.StatusUnprocessableEntity, http.StatusRequestHeaderFieldsTooLarge:
		return result{outcome: refused, trouble: fmt.Errorf("status %d", status)}
	case http.StatusGone:
		return result{outcome: failed, gone: true, trouble: fmt.Errorf("status %d", status)}
	}
	switch {
	case status < 200 || status > 299:
		return result{outcome: failed, trouble: fmt.Errorf("status %d", status)}
	case record.Attributes.PushFormat != catalog.PushLambda:
		return result{outcome: served}
	}
	if err != nil || len(answer) > answerBytesMax {
		return result{outcome: failed, trouble: fmt.Errorf("the response is incomplete, or longer than %d bytes",
			answerBytesMax)}
	}
	if len(answer) == 0 {
		return result{outcome: failed,
			trouble: errors.New("the function was stopped, or returned nothing; it must return a value, even if only null")}
	}
	failures, ok := lambdaFailures(answer, response.Header, messages)
	if !ok {
		return result{outcome: failed,
			trouble: errors.New("the function failed, or the response is not a Lambda response")}
	}
	return result{outcome: served, failures: failures}
}

// withoutURL returns an error of a request without the URL, in which there may be a secret.
func withoutURL(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err
	}
	return err
}

// requestOf returns the request that carries messages.
func (q *queue) requestOf(ctx context.Context, record *catalog.Queue,
	messages []protocol.ReceivedMessage) (*http.Request, error) {
	content := bodyRequest(record.Name, &messages[0])
	if record.Attributes.PushFormat == catalog.PushLambda {
		var err error
		if content, err = lambdaRequest(q.config.Region, record, messages); err != nil {
			return nil, err
		}
	}
	address, err := q.urlOf(ctx, record)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(content.body))
	if err != nil {
		return nil, errors.New("the server's URL is invalid")
	}
	request.Header = content.header
	request.Header.Set("User-Agent", userAgent)
	secrets, err := q.secretsOf(ctx, record)
	if err != nil || len(secrets) == 0 {
		return request, err
	}
	for name, value := range secrets.sign(content.id, q.host.Clock.Now(), content.body) {
		request.Header.Set(name, value)
	}
	return request, nil
}

// postTopic sends a message of a topic to the server of its subscription.
func (q *queue) postTopic(ctx context.Context, record *catalog.Queue, header http.Header,
	body []byte) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, pushTime(record))
	defer cancel()
	address, err := q.urlOf(ctx, record)
	if err != nil {
		return 0, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return 0, errors.New("the server's URL is invalid")
	}
	request.Header = header
	response, err := q.through.client.Do(request)
	if err != nil {
		return 0, withoutURL(err)
	}
	defer response.Body.Close()
	// The connection serves the next request only if the whole answer was read. What it says does not matter.
	_, _ = io.CopyN(io.Discard, response.Body, answerBytesMax)
	return response.StatusCode, nil
}
