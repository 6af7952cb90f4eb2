package frontend

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// An endpoint is a URL at which a service accepts requests that are not AWS API calls, such as webhooks. The sender has
// no access key, but proves that it knows a secret of a queue. The service parses the request and checks the secret. It
// then executes an ordinary action, such as SendMessage, as the queue's owner. This file gives it the means for that,
// with the same limits, logs and metrics as for any other request.

// serveEndpoint lets endpoint handle a request, and writes its result or its error as a JSON response.
func (s *Server) serveEndpoint(w http.ResponseWriter, r *http.Request, endpoint extension.Endpoint) {
	id := protocol.RandomID(s.host.Random)
	x := &endpointExchange{s: s, original: s.newCaller(r)}
	x.original.requestID = id.String()
	x.original.binaryRequestID = queue.RequestID(id)
	x.latest = &x.original
	header := w.Header()
	header["x-amzn-RequestId"] = []string{x.original.requestID}
	header["Content-Type"] = []string{"application/json"}

	body, err := x.handle(endpoint)

	c := x.latest
	status := http.StatusOK
	var apiErr *apierror.Error
	if err != nil {
		apiErr = requestError(x.action, err)
		// WithLogReason makes the audit log record every rejection at an endpoint, with its text.
		s.observer.auditRejection(r, c, x.action, apiErr, apierror.WithLogReason(err, apiErr.Message))
		fault := endpoint.TranslateError(apiErr).Fault()
		status = fault.Status
		writeErrorHeaders(header, protocol.JSON{}, &fault)
		body = protocol.JSON{}.AppendFault(nil, &fault, c.requestID)
	}
	connectionOf(r).addResponseBytes(len(body))
	s.observer.recordRequest(r.Context(), c, x.action, apiErr, err, len(body))
	header["Content-Length"] = []string{strconv.Itoa(len(body))}
	w.WriteHeader(status)
	s.write(w, body)
}

// endpointExchange implements extension.Exchange for one request. A service calls Admit, Authenticate,
// MarkAuthenticated and Execute, in this order.
type endpointExchange struct {
	s *Server
	// original is the request as it arrived, without the permissions of any account.
	original caller
	// latest is the caller that the logs describe: the copy of original that the last Execute has made, or original
	// itself before the first Execute.
	latest *caller
	action *protocol.Action
}

// handle calls the endpoint's handler, and turns a panic into an error.
func (x *endpointExchange) handle(endpoint extension.Endpoint) (body []byte, err error) {
	defer recoverInto(&err)
	return endpoint.Handle(x)
}

// RequestID returns the ID that the response will have.
func (x *endpointExchange) RequestID() string { return x.original.requestID }

// SetResource names the queue that the request is about, for the audit log.
func (x *endpointExchange) SetResource(account, name string) {
	x.original.auditAccount = account
	x.original.auditQueue = name
}

// ReadBody reads the request's body. It may be called once.
func (x *endpointExchange) ReadBody() ([]byte, error) {
	return x.s.readBody(&x.original, x.original.httpRequest)
}

// Admit returns ErrOverloaded if the server is too busy for the action.
func (x *endpointExchange) Admit(action *protocol.Action) error {
	x.action = action
	if !x.s.admission.hasCapacity(action.Priority) {
		return apierror.ErrOverloaded
	}
	return nil
}

// Authenticate returns the catalog record of the named queue, provided that the sender's secret is valid for it. It
// calls verifySecret with the record. If the queue does not exist, verifySecret gets nil and must return an error. If
// verifySecret rejects a record that turns out to be stale, it is called again with the current one.
func (x *endpointExchange) Authenticate(account, name string,
	verifySecret func(context.Context, *catalog.Queue) error) (*catalog.Queue, error) {
	ctx, cancel := context.WithTimeout(x.original.httpRequest.Context(), x.s.config.RequestTimeout)
	defer cancel()

	// The sender is not authenticated yet. So its lookups must use the small pool of permits that is meant for lookups of
	// other accounts' queues. cachedRecord uses that pool for a request that needs authorization and is not the owner's.
	// So set the action, and leave the account empty.
	anonymous := &requestState{actionToAuthorize: x.action.Name}
	for {
		record, err := x.s.resolver.cachedRecord(ctx, anonymous, account, name)
		if errors.Is(err, metadata.ErrNoSuchQueue) {
			return nil, verifySecret(ctx, nil)
		}
		if err != nil {
			return nil, err
		}
		checkErr := verifySecret(ctx, record)
		if checkErr == nil {
			return record, nil
		}

		staleErr := x.s.resolver.checkStaleRecord(ctx, anonymous, checkErr)
		if staleErr == nil { // the record is current, so the rejection is final
			return nil, checkErr
		}
		if !errors.Is(staleErr, partitions.ErrChanged) {
			return nil, staleErr
		}
		// The record was stale. The cache now has the current one, so the next attempt is the last.
	}
}

// MarkAuthenticated moves the request to the memory budget of authenticated requests, and returns ErrOverloaded if it
// does not fit. The list of the queue's senders shows senderName in place of an access key.
func (x *endpointExchange) MarkAuthenticated(senderName string, bodyBytes int) error {
	c := &x.original
	if !connectionOf(c.httpRequest).markAuthenticated() {
		return apierror.ErrOverloaded
	}
	c.bodyBytes = bodyBytes
	c.began = x.s.host.Clock.Now()
	c.claimedKeyID = senderName
	return nil
}

// Execute executes an action as the owner of account. api is nil for SQS. recheck verifies the sender's secret against
// each version of the queue's record that the action uses.
func (x *endpointExchange) Execute(ctx context.Context, account string, recheck func(*catalog.Queue) error,
	api *extension.API, action *protocol.Action, request protocol.Request) (protocol.Response, error) {
	c := x.original // a copy, so that only this action gets the owner's permissions
	c.account = account
	c.principal = auth.Owner(account)
	c.recheckSecret = recheck
	c.api = api
	x.latest = &c
	x.action = action
	if err := x.s.access.checkEnabled(ctx, account); err != nil {
		return nil, err
	}
	return x.s.execute(ctx, &c, action, request)
}
