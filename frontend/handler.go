package frontend

import (
	"bytes"
	"io"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/protocol"
)

// This file is the HTTP layer of a request: it detects the protocol, reads and authenticates the request, passes it to
// Server.execute, and writes the response. SQS has two wire protocols: JSON, which names the action in a header, and
// the older Query protocol, which has form parameters and XML responses. Services that are built on the queues, such as
// topics, add their own APIs (SNS, STS) and paths at the same address.

// ServeHTTP serves one request. An error or a panic in it does not affect other requests.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.wasClosedAsIdle(connectionOf(r)) {
		return
	}
	if r.ContentLength != 0 {
		connectionOf(r).setBodyDeadline()
	}
	served, originErr := s.serveNonAPI(w, r)
	if served {
		return
	}

	header := w.Header()
	id := protocol.RandomID(s.host.Random)
	requestID := id.String()
	codec := codecOf(r)
	header["x-amzn-RequestId"] = []string{requestID}

	c := s.newCaller(r)
	c.client = &c
	c.requestID = requestID
	c.binaryRequestID = queue.RequestID(id)

	var action *protocol.Action
	var response protocol.Response
	var err error
	if originErr != nil {
		err = originErr
	} else {
		action, response, err = s.handleRequest(&c, r, codec)
	}

	var failure *apierror.Error
	if err != nil {
		failure = requestError(action, err)
		s.observer.auditRejection(r, &c, action, failure, err)
	}
	if c.api != nil { // the request is for a service's API (SNS, STS), not for SQS
		failure = c.translateError(failure)
	}

	codec = c.responseCodec(codec)
	if failure != nil && action == nil {
		codec, failure = rejectOtherService(r, codec, failure)
	}
	header["Content-Type"] = []string{codec.ContentType()}
	var body *responseBuffer
	status := http.StatusOK
	if failure == nil {
		protocol.SetEntryOutcomes(header, response)
		body = s.encodeResponse(&c, codec, action, response)
	} else {
		status, body = s.encodeError(&c, codec, header, failure)
	}

	s.observer.recordRequest(r.Context(), &c, action, failure, err, len(body.bytes))
	if c.dropResponse { // a fault that was injected to test clients: the response is lost
		panic(http.ErrAbortHandler) // net/http closes the connection
	}
	header["Content-Length"] = []string{strconv.Itoa(len(body.bytes))}
	w.WriteHeader(status)
	s.write(w, body.bytes)
	s.buffers.releaseResponse(body)
}

// encodeResponse encodes the response to a successful request, and counts it against the memory budget.
func (s *Server) encodeResponse(c *caller, codec protocol.Codec, action *protocol.Action,
	response protocol.Response) *responseBuffer {
	conn := connectionOf(c.httpRequest)
	reservedBytes := 0
	// Received messages may be large, so count their memory before it is allocated.
	if received, ok := response.(*protocol.ReceiveMessageResponse); ok {
		reservedBytes = received.SizeHint()
		conn.addResponseBytes(reservedBytes)
	}
	body := s.buffers.response(reservedBytes)
	body.bytes = codec.AppendResponse(body.bytes, action, response, c.requestID)
	conn.addResponseBytes(len(body.bytes) - reservedBytes) // replaces the reserved bytes by the real size
	return body
}

// encodeError is encodeResponse for a failed request. It also sets the error's fields in the response's header.
func (s *Server) encodeError(c *caller, codec protocol.Codec, header http.Header,
	failure *apierror.Error) (status int, body *responseBuffer) {
	fault := failure.Fault()
	writeErrorHeaders(header, codec, &fault)
	s.services.editErrorHeader(header)
	body = s.buffers.response(0)
	body.bytes = codec.AppendFault(body.bytes, &fault, c.requestID)
	connectionOf(c.httpRequest).addResponseBytes(len(body.bytes))
	return fault.Status, body
}

// serveNonAPI serves requests that are not API calls: health checks, CORS preflights, metrics scrapes, and the paths of
// services. served says that it has written a response. For a forbidden cross-origin request, served is false, and
// originErr is the error that the client must get.
func (s *Server) serveNonAPI(w http.ResponseWriter, r *http.Request) (served bool, originErr error) {
	if r.URL.Path == healthPath && r.Method == http.MethodGet {
		s.serveHealth(w, r)
		return true, nil
	}
	// A balancer can mark a connection as being only for its own health checks. Such a connection gets nothing else.
	if connectionOf(r).clientOrigin().HealthCheck {
		http.Error(w, "This connection is for health checks: its PROXY header has no client address.", http.StatusForbidden)
		return true, nil
	}

	if serveByRoutes(s.services.anyOriginRoutes, w, r) { // exempt from the cross-origin check, such as webhooks
		return true, nil
	}
	if err := s.access.checkOrigin(w.Header(), r); err != nil {
		if err == errCrossOrigin && s.services.allowsCrossOrigin(r) {
			return false, nil // such as an SNS link to confirm or unsubscribe, opened from a mail
		}
		return false, err
	}

	if s.serveRegisteredControl(w, r) { // before preflights, which must not succeed for it
		return true, nil
	}
	// Registered pages imitate the health and statistics pages of LocalStack and ElasticMQ.
	if servePreflight(w, r) || s.serveRegisteredPage(w, r) || serveByRoutes(s.services.routes, w, r) {
		return true, nil
	}
	// The pages above have no effect and no secret, and some monitors call them with the headers of a browser.
	if err := s.access.checkBrowser(r); err != nil {
		if s.services.allowsCrossOrigin(r) {
			return false, nil
		}
		return false, err
	}
	if r.URL.Path == queueMetricsPath && r.Method == http.MethodGet {
		s.serveQueueMetrics(w, r)
		return true, nil
	}
	return false, nil
}

// write sends response bytes. An error means that the client is gone or too slow. net/http then closes the connection,
// so the error is only logged.
func (s *Server) write(w io.Writer, p []byte) {
	if _, err := w.Write(p); err != nil {
		s.host.Log.Debug("cannot write the response to the client", "error", err)
	}
}

// codecOf returns the protocol of a request. As at AWS, the Content-Type decides. If it names neither protocol, a
// request with an X-Amz-Target header is JSON, and any other is Query. A Query request can ask for a JSON response with
// its Accept header.
func codecOf(r *http.Request) protocol.Codec {
	content := strings.ToLower(r.Header.Get("Content-Type"))
	switch {
	case strings.HasPrefix(content, "application/x-amz-json-"):
		return protocol.JSON{}
	case r.Header.Get("X-Amz-Target") != "" && !strings.HasPrefix(content, "application/x-www-form-urlencoded"):
		return protocol.JSON{}
	case strings.HasPrefix(strings.ToLower(r.Header.Get("Accept")), "application/json"):
		return protocol.QueryJSON{}
	}
	return protocol.Query{}
}

// responseCodec returns the encoding of the response. byHeaders is the result of codecOf. The request's parameters can
// override it, so responseCodec must be called after the request has been read.
func (c *caller) responseCodec(byHeaders protocol.Codec) protocol.Codec {
	inJSON := c.wantsJSON || byHeaders == protocol.QueryJSON{}
	switch {
	case c.api != nil && inJSON: // c.api is set if the request is for a service's API, not for SQS
		return protocol.DocumentJSON{}
	case c.api != nil:
		return protocol.XML{Namespace: c.api.Namespace}
	case inJSON:
		return protocol.QueryJSON{}
	}
	return byHeaders
}

// handleRequest finds the action, reads the body, verifies the signature and executes the request. It turns a panic
// into an error.
func (s *Server) handleRequest(c *caller, r *http.Request, codec protocol.Codec) (action *protocol.Action,
	response protocol.Response, err error) {
	defer recoverInto(&err)
	if codec != (protocol.JSON{}) {
		return s.handleQueryRequest(c, r)
	}

	name, ok := protocol.TargetAction(r.Header.Get("X-Amz-Target"))
	if !ok || r.Method != http.MethodPost {
		return nil, nil, errUnknownOperation
	}
	action, ok = protocol.ActionNamed(name)
	if !ok || !c.pathAllows(action) {
		return nil, nil, invalidAction(name)
	}
	if !s.admission.hasCapacity(action.Priority) { // checked early, so that the body need not be read
		return nil, nil, apierror.ErrOverloaded
	}

	claim, key, err := s.access.parseCredentials(r) // claim is the parsed, not yet verified signature
	if err != nil {
		return action, nil, err
	}
	body, err := s.readBody(c, r)
	if err != nil {
		return action, nil, err
	}
	if err := s.access.authenticate(c, r, claim, key, body); err != nil {
		return action, nil, err
	}

	request, err := protocol.JSON{}.Decode(action, body)
	if err != nil {
		c.undecodedAction = action
		return nil, nil, err
	}
	if receive, ok := request.(*protocol.ReceiveMessageRequest); ok {
		receive.AcceptsBodyJSON = true
	}
	response, err = s.execute(r.Context(), c, action, request)
	return action, response, err
}

// handleQueryRequest is handleRequest for the Query protocol. Admission control depends on the action, whose name may
// be in the body. So even an overloaded server reads the body before it rejects the request.
func (s *Server) handleQueryRequest(c *caller, r *http.Request) (*protocol.Action, protocol.Response, error) {
	if r.Method != http.MethodPost && r.Method != http.MethodGet {
		return nil, nil, errUnknownOperation
	}
	claim, key, err := s.access.parseCredentials(r)
	if err != nil {
		return nil, nil, err
	}
	body, err := s.readBody(c, r)
	if err != nil {
		return nil, nil, err
	}

	// ParseForm decodes in place. It gets a copy, because the signature covers the original body.
	form, err := protocol.ParseForm([]byte(r.URL.RawQuery), bytes.Clone(body))
	if err != nil {
		return nil, nil, err
	}
	name := form.Text("Action")
	if name == "" {
		return nil, nil, errUnknownOperation
	}
	c.api = s.services.apiOf(r, form)
	c.wantsJSON = strings.EqualFold(form.Text("ContentType"), "JSON")
	action, isKnownAction := c.actionNamed(name) // an unknown action is reported only after the authentication

	if err := s.access.authenticate(c, r, claim, key, body); err != nil {
		return action, nil, err
	}
	// Old SDKs put a signature of an earlier version into the parameters. With authentication on, that is rejected.
	if claim != nil && form.Text("AWSAccessKeyId") != "" {
		return action, nil, &auth.Error{Kind: auth.OldSignature}
	}
	if !isKnownAction || !c.pathAllows(action) {
		return nil, nil, invalidAction(name)
	}

	request, err := c.decode(action, form)
	if err != nil {
		c.undecodedAction = action
		return nil, nil, err
	}
	if claim == nil { // authentication is off, so the access key only selects the account
		c.setAccountFromForm(s, form)
	}
	response, err := s.execute(r.Context(), c, action, request)
	return action, response, err
}

// pathAllows reports whether an action may be sent to the request's path. Some actions are invalid at a queue's URL.
func (c *caller) pathAllows(action *protocol.Action) bool {
	return c.queuePath == "" || !action.RejectsQueuePath
}

// panicError is a recovered panic. It is a bug in chasqui, but must not crash the frontend.
type panicError struct {
	value any
	stack []byte
}

// Error says only that there was a panic. The log has the details.
func (e *panicError) Error() string { return "panic while handling a request" }

// recoverInto turns a panic into an error, which it stores in *err. It must be called by defer.
func recoverInto(err *error) {
	if value := recover(); value != nil {
		*err = &panicError{value: value, stack: debug.Stack()}
	}
}
