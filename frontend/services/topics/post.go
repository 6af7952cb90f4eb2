package topics

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"chasqui/backend"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/sns"
	"chasqui/metadata/catalog"
	"chasqui/node/rpc"
)

// unconfirmedReportTime is how long operators see that a server has rejected the confirmation request. The pending
// subscription stays for two days, and cannot be deleted.
const unconfirmedReportTime = time.Hour

// deliveryPolicyOf returns the effective delivery policy of a subscription. It uses the cached topic if possible,
// because a failed lookup would use up a delivery attempt.
func (s *Service) deliveryPolicyOf(ctx context.Context, sub *subscription) (*sns.DeliveryPolicy, error) {
	set, err := s.cachedSettings(ctx, sub)
	if err != nil {
		return nil, err
	}
	return sub.deliveryPolicy(&topic{settings: set})
}

// deliveryRate returns how many messages per second the delivery policy allows, 0 for any number.
func (s *Service) deliveryRate(ctx context.Context, record *catalog.Queue) (int, error) {
	sub, err := s.subscriptionOf(record)
	if err != nil {
		return 0, err
	}
	delivery, err := s.deliveryPolicyOf(ctx, sub)
	if err != nil || delivery.ThrottlePolicy == nil {
		return 0, err
	}
	return delivery.ThrottlePolicy.MaxReceivesPerSecond, nil
}

// postFunc sends one request to the server of a subscription, and returns the status of the response.
type postFunc = func(ctx context.Context, header http.Header, body []byte) (status int, err error)

func postOnce(ctx context.Context, r *push.Request, header http.Header, body []byte) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, push.Timeout(r.Record))
	defer cancel()
	request, err := r.NewPost(ctx, header, body)
	if err != nil {
		return 0, err
	}
	response, err := r.Egress.Do(request)
	return response.Status, err
}

// post sends a notification or a confirmation request to an HTTP server.
func (s *Service) post(ctx context.Context, sub *subscription, m *published, send postFunc) push.Outcome {
	delivery, err := s.deliveryPolicyOf(ctx, sub)
	if err != nil {
		return s.unsent(ctx, sub, m, err)
	}
	header, body, err := s.httpRequest(ctx, sub, m, delivery)
	if err != nil {
		return s.unsent(ctx, sub, m, err)
	}
	status, err := send(ctx, header, body)
	if err == nil && status >= 200 && status < 300 {
		if m.kind == "" {
			s.count(sub, backend.Deliveries{Delivered: 1})
		}
		return push.Outcome{}
	}
	reason := redactEndpoint(sub.settings[subscriptionEndpoint]) + " responded with " + strconv.Itoa(status)
	if err != nil {
		reason = redactEndpoint(sub.settings[subscriptionEndpoint]) + " cannot be reached: " + rpc.Reason(err)
	}
	what := "message " + m.id
	if m.kind != "" {
		what = "the confirmation request"
	}
	// An ApplicationError blames the subscriber's server. A frontend fault is a shutdown, a lack of resources, or an
	// address to which the operator forbids connections.
	cause := &push.ApplicationError{Reason: what + " was not delivered: " + reason}
	refused := status >= 300 && status < 500 && status != http.StatusTooManyRequests
	wait, again := delivery.HealthyRetryPolicy.Wait(push.ReceiveCount(m.received))
	switch {
	case m.kind == "" && push.IsFrontendFault(err):
		return s.unsent(ctx, sub, m, err)
	case m.kind == kindConfirm && push.IsFrontendFault(err): // until the address is allowed, or the subscription ends
		return s.retryLater(m.received, errors.New(cause.Reason))
	case again && !refused && !s.Overdue(m.received):
		return push.Outcome{Status: push.Failed, RetryAfter: max(wait, time.Millisecond), Cause: cause}
	case m.kind == kindConfirm && sub.isPending():
		cause.Reason += ". Subscribe again to resend the request"
		return push.Outcome{Cause: cause, ReportFor: unconfirmedReportTime}
	case m.kind != "":
		return push.Outcome{}
	}
	return s.failOrRetry(ctx, sub, m, reason)
}

// unsent returns the outcome of a message for which no request was sent. The retry policy does not count that.
func (s *Service) unsent(ctx context.Context, sub *subscription, m *published, cause error) push.Outcome {
	if m.kind == "" && s.expiresSoon(m.received) {
		return s.deadLetter(ctx, sub, m, cause.Error())
	}
	outcome := s.retryLater(m.received, cause)
	outcome.Hold = true
	return outcome
}

// httpRequest returns what an HTTP server gets for a message.
func (s *Service) httpRequest(
	ctx context.Context, sub *subscription, m *published, delivery *sns.DeliveryPolicy,
) (header http.Header, body []byte, err error) {
	var envelope sns.Envelope
	switch {
	case m.kind != "":
		envelope, err = s.confirmationEnvelope(ctx, sub, m)
	case sub.isRaw(): // only the headers need the envelope, so it has no content and no signature
		envelope.Type = "Notification"
	default:
		envelope, err = s.envelope(ctx, sub, m)
	}
	if err != nil {
		return nil, nil, err
	}
	header = http.Header{
		"User-Agent": {"Amazon Simple Notification Service Agent"}, "Content-Type": {"text/plain; charset=UTF-8"},
		"Accept-Encoding": {"gzip,deflate"}, "Connection": {"Keep-Alive"},
		"X-Amz-Sns-Message-Type": {envelope.Type}, "X-Amz-Sns-Message-Id": {m.id},
		"X-Amz-Sns-Topic-Arn": {sub.arn.OfTopic().String()},
	}
	authorization, err := s.authorization(ctx, sub)
	if err != nil {
		return nil, nil, err
	}
	if authorization != "" {
		header.Set("Authorization", authorization)
	}
	body = envelope.JSON()
	if m.kind != kindConfirm {
		header.Set("X-Amz-Sns-Subscription-Arn", sub.arn.String())
	}
	if m.kind == "" {
		header.Set("Content-Type", delivery.RequestPolicy.HeaderContentType)
		if sub.isRaw() {
			header.Set("X-Amz-Sns-Rawdelivery", isTrue)
			body = m.Text(sub.settings[subscriptionProtocol])
		}
	}
	return header, body, nil
}
