package frontend

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"runtime/debug"
	"strconv"
	"strings"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/protocol"
)

// ServeHTTP answers one request. Errors and panics in it do not affect other requests.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.ContentLength != 0 {
		connectionOf(r).setBodyDeadline()
	}
	served, err := s.serveNonAPI(w, r)
	if served {
		return
	}
	header := w.Header()
	id := protocol.RandomID(s.host.Random)
	requestID := id.String()
	codec := codecOf(r)
	header["x-amzn-RequestId"] = []string{requestID}

	var action *protocol.Action
	var response protocol.Response
	c := s.newCaller(r)
	c.requestID, c.binaryID = requestID, queue.RequestID(id)
	if err == nil {
		action, response, err = s.handleRequest(&c, r, codec)
	}
	var failure *apierror.Error
	if err != nil {
		failure = requestError(action, err)
		s.auditRejection(r, &c, action, failure, err)
	}
	if c.api != nil { // the request is for a service's API (SNS, STS), not for SQS
		failure = c.translateError(failure)
	}
	codec = c.answerCodec(codec)
	header["Content-Type"] = []string{codec.ContentType()}
	var b *responseBuffer
	conn, expected := connectionOf(r), 0
	status := http.StatusOK
	if failure == nil {
		if received, ok := response.(*protocol.ReceiveMessageResponse); ok { // may be large: reserve memory
			expected = received.SizeHint()
			conn.addResponseBytes(expected)
		}
		b = s.buffers.response(expected)
		b.bytes = codec.AppendResponse(b.bytes, action, response, requestID)
	} else {
		fault := failure.Fault()
		status = fault.Status
		writeErrorHeaders(header, codec, &fault)
		s.services.editErrorHeader(header)
		b = s.buffers.response(0)
		b.bytes = codec.AppendFault(b.bytes, &fault, requestID)
	}
	conn.addResponseBytes(len(b.bytes) - expected)
	s.recordRequest(r.Context(), &c, action, failure, err, len(b.bytes))
	if c.dropResponse { // injected fault: the response is lost
		panic(http.ErrAbortHandler) // net/http closes the connection
	}
	header["Content-Length"] = []string{strconv.Itoa(len(b.bytes))}
	w.WriteHeader(status)
	s.write(w, b.bytes)
	s.buffers.releaseResponse(b)
}

// serveNonAPI serves requests that are not API calls: health checks, browser requests, metrics scrapes, and the paths
// of services. If the request is a forbidden cross-origin request, served is false and the error says why.
func (s *Server) serveNonAPI(w http.ResponseWriter, r *http.Request) (served bool, refused error) {
	if r.URL.Path == healthPath && r.Method == http.MethodGet {
		s.serveHealth(w, r)
		return true, nil
	}
	if connectionOf(r).clientOrigin().HealthCheck {
		http.Error(w, "This connection is for health checks: its PROXY header names no client.", http.StatusForbidden)
		return true, nil
	}
	if route(s.services.anyOriginRoutes, w, r) { // exempt from the cross-origin check, such as webhooks
		return true, nil
	}
	if err := s.checkOrigin(w.Header(), r); err != nil {
		if err == errCrossOrigin && s.services.allowsCrossOrigin(r) {
			err = nil // such as an SNS link to confirm or unsubscribe, opened from a mail
		}
		return false, err
	}
	// Registered pages imitate the health and statistics pages of LocalStack and ElasticMQ.
	if s.servePreflight(w, r) || s.serveRegisteredPage(w, r) || route(s.services.routes, w, r) {
		return true, nil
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
		s.host.Log.Debug("client did not take its answer", "error", err)
	}
}

// codecOf returns the protocol of a request. The type of its body decides, as at AWS. If the body has no such type, a
// request with a target header is in the JSON protocol. One in the Query protocol may ask for its answer in JSON.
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

// answerCodec returns the protocol of the answer, when the request has been read. byHeaders is the result of codecOf.
func (c *caller) answerCodec(byHeaders protocol.Codec) protocol.Codec {
	inJSON := c.wantsJSON || byHeaders == protocol.QueryJSON{}
	switch {
	case c.api != nil && inJSON:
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
	if action, ok = protocol.ActionNamed(name); !ok || c.queuePath != "" && action.RejectsQueuePath {
		return nil, nil, invalidAction(name)
	}
	if !s.admission.admits(action.Priority) {
		return nil, nil, errOverloaded
	}
	claim, key, err := s.parseCredentials(r) // claim is the parsed, not yet verified signature
	if err != nil {
		return action, nil, err
	}
	body, err := s.readBody(c, r)
	if err != nil {
		return action, nil, err
	}
	if err := s.authenticate(c, r, claim, key, body); err != nil {
		return action, nil, err
	}
	request, err := protocol.JSON{}.Decode(action, body)
	if err != nil {
		c.undecodedAction = action
		return nil, nil, err
	}
	response, err = s.execute(r.Context(), c, action, request)
	return action, response, err
}

// handleQueryRequest is like handleRequest, for the Query protocol. The action's name may be in the body. So the body
// must be read before the action's priority can decide whether an overloaded server refuses the request.
func (s *Server) handleQueryRequest(c *caller, r *http.Request) (*protocol.Action, protocol.Response, error) {
	if r.Method != http.MethodPost && r.Method != http.MethodGet {
		return nil, nil, errUnknownOperation
	}
	claim, key, err := s.parseCredentials(r)
	if err != nil {
		return nil, nil, err
	}
	body, err := s.readBody(c, r)
	if err != nil {
		return nil, nil, err
	}
	// ParseForm decodes in place, and the signature covers the original body.
	form, err := protocol.ParseForm([]byte(r.URL.RawQuery), bytes.Clone(body))
	if err != nil {
		return nil, nil, err
	}
	name := form.Text("Action")
	if name == "" {
		return nil, nil, errUnknownOperation
	}
	c.api, c.wantsJSON = s.services.apiOf(r, form), strings.EqualFold(form.Text("ContentType"), "JSON")
	action, ok := c.actionNamed(name)
	if err := s.authenticate(c, r, claim, key, body); err != nil {
		return action, nil, err
	}
	if claim != nil && form.Text("AWSAccessKeyId") != "" { // old SDKs have it in the body
		return action, nil, &auth.Error{Kind: auth.OldSignature}
	}
	if !ok || c.queuePath != "" && action.RejectsQueuePath {
		return nil, nil, invalidAction(name)
	}
	request, err := c.decode(action, form)
	if err != nil {
		c.undecodedAction = action
		return nil, nil, err
	}
	if claim == nil {
		c.setAccountFromForm(s, form) // presigned URLs and old signatures have the access key in the parameters
	}
	response, err := s.execute(r.Context(), c, action, request)
	return action, response, err
}

// readBody reads a request's body. A large request then waits for its turn.
func (s *Server) readBody(c *caller, r *http.Request) ([]byte, error) {
	if r.ContentLength > protocol.BodyBytesMax {
		return nil, errBodyTooLarge
	}
	size := int(r.ContentLength)
	if size < 0 { // a chunked body, whose length is not known before its end
		size = protocol.BodyBytesMax + 1
	}
	conn := connectionOf(r)
	if s.awaitUpload(c, r, conn) != nil {
		return nil, errOverloaded
	}
	pieces, have, err := s.buffers.read(r.Body, size)
	switch {
	case !conn.markRequestRead(): // the connection was evicted to free resources
		return nil, errOverloaded
	case have > protocol.BodyBytesMax:
		return nil, errBodyTooLarge
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, errBodyTooSlow
	case err != nil && !errors.Is(err, io.EOF), have < int(r.ContentLength):
		return nil, errBodyUnreadable
	}
	body := s.buffers.join(pieces)
	names := func() (_, _, _ string) { return c.address(), c.claimedKeyID, r.URL.Path + guessQueue(body) }
	if s.turnstile.Pass(r.Context(), have, names) != nil {
		return nil, errOverloaded
	}
	return body, nil
}

// uploadBytesMin is the size from which a body waits in the kernel until there is memory for all of it.
const uploadBytesMin = 128 << 10

// awaitUpload lets large bodies take turns at being read. If hundreds were read at once, their first halves would fill
// Config.MaxHeldBytes, and all would be dropped before one is complete. A slow client soon loses its turn.
func (s *Server) awaitUpload(c *caller, r *http.Request, conn *connection) error {
	if r.ContentLength < uploadBytesMin {
		return nil
	}
	resume := conn.suspendReading()
	defer resume()
	names := func() (_, _, _ string) { return c.address(), c.claimedKeyID, r.URL.Path }
	return s.uploads.Pass(r.Context(), int(r.ContentLength), names)
}

// guessedBytesMax is more than the URL of a queue has.
const guessedBytesMax = 512

// guessQueue returns text that tells queues and topics apart, without parsing the body. A wrong guess only changes the
// order among the requests of one sender.
func guessQueue(body []byte) string {
	for _, name := range []string{`"QueueUrl"`, "QueueUrl=", "TopicArn="} {
		if _, rest, ok := bytes.Cut(body, []byte(name)); ok {
			rest = rest[:min(len(rest), guessedBytesMax)]
			if end := bytes.IndexAny(rest, ",&}"); end >= 0 {
				rest = rest[:end]
			}
			return string(rest)
		}
	}
	return ""
}

// panicError is a panic that was caught. It is a bug in chasqui, but must not end the frontend.
type panicError struct {
	value any
	stack []byte
}

// Error says only that there was a panic. The log has the details.
func (e *panicError) Error() string { return "panic while answering a request" }

// recoverInto, when deferred, turns a panic into an error.
func recoverInto(err *error) {
	if value := recover(); value != nil {
		*err = &panicError{value: value, stack: debug.Stack()}
	}
}
