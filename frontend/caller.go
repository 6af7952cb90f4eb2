package frontend

import (
	"crypto/sha256"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/frontend/tracing"
	"chasqui/metadata/catalog"
)

// This file has the state that a request carries through the frontend. A "record" is a queue's entry in the catalog,
// with its attributes and policy. A "service" is a feature that is built on the queues, such as topics or webhooks.

// caller is the state of one client request, including who sent it.
type caller struct {
	requestState
	httpRequest *http.Request

	// Who has sent the request.

	// principal is the sender, once the signature has been verified. It stays zero if authentication is off.
	principal auth.Principal
	// claimedKeyID is the access key ID in the Authorization header. It is not verified: anybody can write it there.
	claimedKeyID string
	// clientName names a caller that has no access key but has proven another credential, such as a token.
	clientName string
	// operator is the name of an operator who calls from the web console or from within this process, and "" for other
	// callers. No policy applies to operators.
	operator string
	// remoteAddr is the client's "address:port", or "" if an HTTP proxy hides it.
	remoteAddr string
	// authDisabled says that authentication is off. The access key then only selects the account. Also, a queue URL may
	// have any text in place of the account, because configurations for SQS mocks often have a placeholder there.
	authDisabled bool
	// singleAccount says that all queues are in the default account, whatever account the access key, a queue URL or an
	// ARN names.
	singleAccount bool

	// What the request asks for.

	// api and serviceOp are set only for a request to a service's API, such as SNS, and are nil for SQS. api describes
	// that API, and serviceOp is the service's handler for the request.
	api       *extension.API
	serviceOp extension.Operation
	// queuePath is the request's path if that is the path of a queue, and otherwise "". It selects the queue if the
	// request has no QueueUrl parameter.
	queuePath string
	// The request's QueueUrl and QueueName parameters are valid once decoded is true.
	queueURLParam, queueNameParam string
	decoded                       bool
	// undecodedAction is the action of a request whose parameters could not be decoded.
	undecodedAction *protocol.Action
	// invocationID is the ID that an AWS SDK sends with all attempts of one call. It is "" for other clients.
	invocationID string
	// bodyBytes is the size of the request's body.
	bodyBytes int
	// policyWithoutTarget is the request's RedrivePolicy if its dead-letter queue does not exist.
	policyWithoutTarget string

	// Authorization.

	// conditions has the request parameters that policy conditions can test, by condition key.
	conditions map[string][]string
	// authorizedQueue is the record against which a send, receive, delete or visibility change was authorized.
	authorizedQueue *catalog.Queue
	// authorized says that the caller has the permissions for the request.
	authorized bool
	// moveSource is the queue from which StartMessageMoveTask takes messages.
	moveSource *catalog.Queue
	// pinnedQueue, if set, restricts the request to this queue: a retry fails if another queue has taken the name.
	pinnedQueue *catalog.Queue
	// recheckSecret is set if a service has authenticated the caller by a secret of the queue, such as a webhook's. It
	// returns an error if the secret is not valid for this record.
	recheckSecret func(record *catalog.Queue) error

	// The response and the logs.

	// baseURL is the scheme and host that queue URLs begin with.
	baseURL string
	// wantsJSON says that a parameter of the Query protocol asks for a JSON response.
	wantsJSON bool
	// dropResponse closes the connection instead of sending the response. The exam service, which injects faults to test
	// consumers, uses it to simulate a lost response.
	dropResponse bool
	// These fields go into the audit log if the request is rejected. They name the queue that the request would change.
	// A service may add further details in logAttributes.
	auditQueue, auditAccount string
	logAttributes            []any
	// unsentEntries is the number of entries of a SendMessageBatch that have not been stored.
	unsentEntries int
}

// requestState is the part of a request's state that does not depend on HTTP or on credentials. The background workers
// of services, which have no caller, use it too (service_workers.go).
type requestState struct {
	// account is the number of the account that makes the request and pays for it.
	account string
	// senderID is the SenderId of sent messages. If it is "", they get the account number.
	senderID string
	// client is the caller that has this state. It is nil for a worker, which the field worker names. failure is why a
	// delivery has failed. All three are for the trails of messages (caller_actor.go).
	client          *caller
	worker, failure string
	// role is the IAM role of a caller with temporary credentials.
	role string
	// actionToAuthorize is the name of the request's action, and reauthorize authorizes it again when the queue has a
	// newer record. Both are unset if the request needs no authorization.
	actionToAuthorize string
	reauthorize       func(newer *catalog.Queue) error
	// requestID is the request ID in the response, and binaryRequestID the same ID as bytes.
	requestID       string
	binaryRequestID queue.RequestID

	// unconfirmedRecord is the cached, possibly stale record against which the request is validated. It is nil once the
	// record is known to be current. See checkStaleRecord.
	unconfirmedRecord *catalog.Queue
	// recordRefreshed says that the cached record was refreshed during this request, and so counts as current.
	recordRefreshed bool
	// refreshErr says why that refresh failed. Invalid entries of a batch then fail with this temporary error, because the
	// current record might allow them.
	refreshErr error
	// longPoll says that the request waits for messages.
	longPoll bool
	// mayOverdraw exempts sends from the queue's rate limit, and lets them exceed its storage limits by a little
	// (backend.Overdraw).
	mayOverdraw bool
	// partialErr is why some entries of a batch were not executed, although others were.
	partialErr error
	// executedEntries has the results of the batch entries that an earlier attempt has already executed (batch.go).
	executedEntries map[batchEntry]any
	// entryErr is the error of the last batch entry that was rejected, or nil.
	entryErr *apierror.Error

	// traceContext is in the format of X-Amzn-Trace-Id. Sent messages carry it.
	traceContext string
	// span is what the tracer will get. It is nil if tracing is off.
	span *tracing.Request
	// began is when the request had arrived completely.
	began time.Time
	// waited is the time since then that does not count as latency: the wait of a long poll, or the penalty for repeated
	// wrong signatures.
	waited time.Duration
	// deleteTiming says how long the consumer has held the messages that this request deletes.
	deleteTiming partitions.DeleteTiming
}

// needsAuthorization reports whether the request's permissions must be checked. Server.executeAdmitted decides that.
func (state *requestState) needsAuthorization() bool { return state.actionToAuthorize != "" }

// markRecordRefreshed notes that the queue's record counts as current for the rest of the request.
func (state *requestState) markRecordRefreshed() {
	state.unconfirmedRecord = nil
	state.recordRefreshed = true
}

// isOperator reports whether the caller is an operator, to whom no policy applies.
func (c *caller) isOperator() bool { return c.operator != "" }

// newCaller returns the initial state of a request, from its HTTP header. The caller is not authenticated yet.
func (s *Server) newCaller(r *http.Request) caller {
	c := caller{
		requestState: requestState{account: s.config.DefaultAccount, traceContext: traceOf(r.Header)},
		httpRequest:  r,
		authDisabled: s.access.identities == nil,
		baseURL:      s.config.PublicURL,
		remoteAddr:   r.RemoteAddr,
		claimedKeyID: accessKeyIDIn(r.Header.Get("Authorization")),
		invocationID: r.Header.Get("Amz-Sdk-Invocation-Id"),
		operator:     operatorOf(r),
	}
	c.singleAccount = c.authDisabled && s.config.SingleAccount
	if s.config.BehindHTTPProxy {
		c.remoteAddr = "" // the address is that of the proxy
	}
	// An access key of 12 digits selects that account. With authentication, the verified account replaces it later.
	if isAccount(c.claimedKeyID) && !c.singleAccount {
		c.account = c.claimedKeyID
	}
	if isQueuePath(r.URL.Path) {
		c.queuePath = r.URL.Path
	}
	if c.baseURL == "" {
		scheme := "http"
		if connectionOf(r).clientOrigin().TLS {
			scheme = "https"
		}
		c.baseURL = scheme + "://" + r.Host
	}
	return c
}

// setAccountFromForm uses the access key in the request's parameters as the account number, unless the header has
// already selected an account. Presigned URLs and signatures before version 4 have the key in the parameters.
func (c *caller) setAccountFromForm(s *Server, form *protocol.Form) {
	key, _, _ := strings.Cut(form.Text("X-Amz-Credential"), "/")
	if key == "" {
		key = form.Text("AWSAccessKeyId")
	}
	if c.account == s.config.DefaultAccount && isAccount(key) && !c.singleAccount {
		c.account = key
	}
}

// traceOf returns a request's trace context in the format of X-Amzn-Trace-Id: that header as the client wrote it, or
// else the converted W3C traceparent header. It returns "" if the request has neither.
func traceOf(header http.Header) string {
	if given := header["X-Amzn-Trace-Id"]; len(given) > 0 && given[0] != "" {
		return given[0]
	}
	if given := header["Traceparent"]; len(given) > 0 {
		if context := tracing.ParseW3C(given[0]); context.Valid() {
			return context.Amazon()
		}
	}
	return ""
}

// changeID returns an idempotency token for an action on the queue with the given account and name. All attempts of one
// SDK call get the same token at every frontend, so that a retry is recognized. The token is zero if the client is not
// an AWS SDK.
func (c *caller) changeID(action, account, name string) (id catalog.RequestID) {
	if c.invocationID == "" {
		return id
	}
	parts := []string{c.account, c.principal.User(), action, account, name, c.invocationID}
	sum := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	copy(id[:], sum[:])
	return id
}

// address returns the IP address of the client, or "" if it is not known.
func (c *caller) address() string { return addressOf(c.remoteAddr) }

// addressOf returns the IP address in an "address:port", or "" if there is none. It normalizes the address, so that
// policies match it. Without that, ::ffff:203.0.113.7 would bypass a Deny for 203.0.113.0/24, and fe80::1%eth0 would
// bypass a Deny for fe80::/10.
func addressOf(remote string) string {
	from, err := netip.ParseAddrPort(remote)
	if err != nil {
		return ""
	}
	return from.Addr().Unmap().WithZone("").String()
}

// queueNamer returns the account and the name of the queue that a request is about. The name is "" if there is no
// queue, or if its name is invalid. It is a function so that the queue URL is parsed only when a log line or a report
// needs it.
type queueNamer func() (account, name string)

// namedQueue is the queueNamer of a client's request.
func (c *caller) namedQueue() (account, name string) {
	if !c.decoded {
		return c.account, ""
	}
	if validQueueName(c.queueNameParam) {
		return c.account, c.queueNameParam
	}
	account, name, err := c.parseQueueURL(c.queueURLParam)
	if err != nil {
		return c.account, ""
	}
	return account, name
}

// namedTarget is like namedQueue, but for a request to a service's API it returns that request's target, such as a
// topic.
func (c *caller) namedTarget() (account, name string) {
	if c.serviceOp != nil {
		account, name = c.serviceOp.Target()
		if name != "" {
			return account, name
		}
	}
	return c.namedQueue()
}
