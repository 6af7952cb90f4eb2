package frontend

import (
	"bytes"
	"context"
	"io"
	"net/http"
)

// This file lets code in the same process call the SQS API with an ordinary HTTP client, without a network connection
// or credentials. Its requests are marked as those of an operator (an administrator of the installation).

// OperatorTransport returns a transport that passes requests directly to ServeHTTP. They need no access key, and no
// policy applies to them. operator is the name that the audit trail shows for them, and must not be empty.
func (s *Server) OperatorTransport(operator string) http.RoundTripper {
	return &operatorTransport{server: s, operator: operator}
}

type operatorTransport struct {
	server   *Server
	operator string
}

// operatorKey is the context key of the operator's name. A request from the network cannot have it.
type operatorKey struct{}

// operatorOf returns the name of the operator who has sent a request through OperatorTransport, or "".
func operatorOf(r *http.Request) string {
	operator, _ := r.Context().Value(operatorKey{}).(string)
	return operator
}

// RoundTrip implements http.RoundTripper.
func (t *operatorTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	received := r.Clone(context.WithValue(r.Context(), operatorKey{}, t.operator))
	received.Host = r.URL.Host
	if received.Body == nil {
		received.Body = http.NoBody
	}
	response := &bufferedResponse{header: http.Header{}, status: http.StatusOK}
	t.server.ServeHTTP(response, received)
	if err := received.Body.Close(); err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode: response.status, Header: response.header, Request: r,
		ContentLength: int64(response.Len()), Body: io.NopCloser(&response.Buffer),
	}, nil
}

// bufferedResponse is an http.ResponseWriter that keeps the response in memory.
type bufferedResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

// Header implements http.ResponseWriter.
func (b *bufferedResponse) Header() http.Header { return b.header }

// WriteHeader implements http.ResponseWriter.
func (b *bufferedResponse) WriteHeader(status int) { b.status = status }
