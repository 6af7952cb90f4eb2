// Package httpsink has the sinks of package push that POST the messages of a queue to an HTTP server: [Body] in the
// format of Elastic Beanstalk's worker environments, and [Lambda] in the format of AWS Lambda.
package httpsink

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"chasqui/frontend/encryption"
	"chasqui/frontend/services/push"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/rpc"
)

const (
	// userAgent begins with the name of Elastic Beanstalk's daemon, because some applications accept only that.
	userAgent     = "aws-sqsd/3.0 chasqui"
	retryAfterMax = time.Hour
)

// Poster signs and sends the requests of both formats.
type Poster struct {
	Clock node.Clock
	Keys  func() *encryption.DataKeys
}

// content is what one POST carries.
type content struct {
	// id stays the same when the same messages are sent again.
	id     string
	header http.Header
	body   []byte
}

// prepare returns an error if requests cannot be signed.
func (p Poster) prepare(ctx context.Context, queue *catalog.Queue) (rate int, err error) {
	_, err = p.secretsOf(ctx, queue)
	return 0, err
}

// secretsOf returns what signs the requests of a queue; none if it has no secret.
func (p Poster) secretsOf(ctx context.Context, queue *catalog.Queue) (push.Secrets, error) {
	if queue.Attributes.PushSecret == "" {
		return nil, nil
	}
	text, err := p.Keys().DecryptSetting(ctx, queue, "PushSecret")
	if err != nil {
		return nil, fmt.Errorf("the secret of the queue cannot be decrypted: %w", err)
	}
	return push.ParseSecrets(text)
}

// post makes one attempt. After a status 2xx, the result says that all messages are done.
func (p Poster) post(ctx context.Context, r *push.Request, c *content) (push.Response, push.Result) {
	timed, cancel := context.WithTimeout(ctx, push.Timeout(r.Record))
	defer cancel()
	request, err := p.signedRequest(timed, r, c)
	r.Duty.Record(push.Writing, p.Clock.Now(), err)
	if err != nil {
		return push.Response{}, unsent(r, push.ServerFailed, err)
	}
	response, err := r.Egress.Do(request)
	switch {
	case err == nil:
		return response, p.resultOf(r, response)
	case errors.Is(timed.Err(), context.DeadlineExceeded):
		err = fmt.Errorf("no response within %d seconds (raise ChasquiPushTimeout if the work takes longer)",
			r.Record.Attributes.PushSeconds())
		return response, unanswered(ctx, r, failed(r, push.ServerOverloaded, err))
	case push.IsFrontendFault(err):
		return response, unsent(r, push.ServerFailed, err)
	}
	result := failed(r, push.ServerFailed, err)
	for i := range result.Outcomes {
		result.Outcomes[i].Failure = "the push got no response" // the error may quote a malformed one
	}
	return response, unanswered(ctx, r, result)
}

func (p Poster) signedRequest(ctx context.Context, r *push.Request, c *content) (*http.Request, error) {
	request, err := r.NewPost(ctx, c.header, c.body)
	if err != nil {
		return nil, err
	}
	request.Header.Set("User-Agent", userAgent)
	secrets, err := p.secretsOf(ctx, r.Record)
	if err != nil || len(secrets) == 0 {
		return request, err
	}
	for name, value := range secrets.Sign(c.id, p.Clock.Now(), c.body) {
		request.Header.Set(name, value)
	}
	return request, nil
}

// resultOf returns what the status of a response means.
func (p Poster) resultOf(r *push.Request, response push.Response) push.Result {
	if response.Status >= 200 && response.Status <= 299 {
		return push.Result{Outcomes: make([]push.Outcome, len(r.Messages))}
	}
	err := fmt.Errorf("status %d", response.Status)
	switch response.Status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		result := failed(r, push.ServerOverloaded, err)
		wait := retryAfter(response.Header, p.Clock.Now())
		for i := range result.Outcomes {
			result.Outcomes[i].RetryAfter = wait
		}
		return result
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType,
		http.StatusUnprocessableEntity, http.StatusRequestHeaderFieldsTooLarge:
		return failed(r, push.ServerRefused, err)
	case http.StatusGone:
		outcomes := slices.Repeat([]push.Outcome{{Status: push.Failed}}, len(r.Messages))
		return push.Result{Outcomes: outcomes, Server: push.ServerFailed, Gone: true, Err: err}
	}
	return failed(r, push.ServerFailed, err)
}

// retryAfter returns how long a server wants to be left alone, or 0 if it does not say so.
func retryAfter(header http.Header, now time.Time) time.Duration {
	text := header.Get("Retry-After")
	wait := time.Duration(0)
	if seconds, err := strconv.Atoi(text); err == nil {
		wait = time.Duration(min(seconds, int(retryAfterMax/time.Second))) * time.Second
	} else if at, err := http.ParseTime(text); err == nil {
		wait = at.Sub(now)
	}
	return max(0, min(wait, retryAfterMax))
}

// failed returns the result of an attempt that counts against all its messages.
func failed(r *push.Request, server push.ServerState, err error) push.Result {
	result := push.Result{Server: server, Err: err}
	for i := range r.Messages {
		reaction := "did not accept message " + r.Messages[i].MessageID.String() + ": " + rpc.Reason(err)
		result.Outcomes = append(result.Outcomes, atFault(r, "the push failed: "+err.Error(), reaction))
	}
	return result
}

// atFault returns the outcome of a message against which an attempt counts. Operators see the server's reaction.
func atFault(r *push.Request, failure, reaction string) push.Outcome {
	cause := &push.ApplicationError{Reason: push.ServerOf(r.Record.Attributes.PushUrl) + " " + reaction}
	return push.Outcome{Status: push.Failed, AtFault: true, Failure: failure, Cause: cause}
}

// unanswered returns the result of an attempt without a response, unless only this frontend cannot reach the server.
func unanswered(ctx context.Context, r *push.Request, result push.Result) push.Result {
	err := r.Diagnose(ctx, result.Err)
	if push.IsFrontendFault(err) {
		return unsent(r, push.ServerUnreachable, err)
	}
	return result
}

// unsent returns the result of an attempt in which this frontend has failed.
func unsent(r *push.Request, server push.ServerState, err error) push.Result {
	outcomes := slices.Repeat([]push.Outcome{{Status: push.Failed, Hold: true, Cause: err}}, len(r.Messages))
	return push.Result{Outcomes: outcomes, Server: server, Err: err}
}
