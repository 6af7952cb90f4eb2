package frontend

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"

	"chasqui/frontend/protocol"
	"chasqui/frontend/webpage"
)

// This file admits the requests by which a test controls "chasqui dev". They can delete the messages of all accounts,
// so their rules are stricter than those of the API: no browser may send them, even from an allowed origin, and with
// authentication they must be signed by the root of the default account.

// Control executes such a request, which has the parameters of its URL and of a form in its body. The response has the
// result as JSON, or {"error": TEXT}. The status of an error is 500, unless it is a *ControlError.
type Control func(ctx context.Context, parameters url.Values) (result any, err error)

// ControlError is the rejection of a control request that was not executed.
type ControlError struct {
	Status int
	Text   string
}

// Error returns the text.
func (e *ControlError) Error() string { return e.Text }

// ServeControl registers a Control for POST requests to a path. It must be called before Serve.
func (s *Server) ServeControl(path string, control Control) {
	if s.controls == nil {
		s.controls = map[string]Control{}
	}
	s.controls[path] = control
}

// serveRegisteredControl serves a request with the Control of its path. It returns false if there is none.
func (s *Server) serveRegisteredControl(w http.ResponseWriter, r *http.Request) bool {
	control := s.controls[r.URL.Path]
	if control == nil {
		return false
	}
	var result any
	parameters, err := s.admitControl(r)
	if err == nil {
		result, err = control(r.Context(), parameters)
	}
	status := http.StatusOK
	if err != nil {
		status = http.StatusInternalServerError
		if rejection, ok := errors.AsType[*ControlError](err); ok {
			status = rejection.Status
		}
		result = map[string]string{"error": err.Error()}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Allow", http.MethodPost)
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(result); err != nil {
		s.host.Log.Debug("cannot write the response to the client", "error", err)
	}
	return true
}

// admitControl returns the parameters of a control request, or a *ControlError.
func (s *Server) admitControl(r *http.Request) (url.Values, error) {
	if webpage.IsFromBrowser(r) {
		return nil, &ControlError{Status: http.StatusForbidden, Text: "a browser cannot control the server"}
	}
	if r.Method != http.MethodPost {
		return nil, &ControlError{Status: http.StatusMethodNotAllowed, Text: "send this request with POST"}
	}
	c := s.newCaller(r)
	c.requestID = protocol.RandomID(s.host.Random).String()
	body, err := s.readSignedBody(&c, r)
	if err != nil {
		apiErr := requestError(nil, err)
		s.observer.auditRejection(r, &c, nil, apiErr, err)
		return nil, &ControlError{Status: apiErr.Fault().Status, Text: apiErr.Message}
	}
	isRoot := c.principal.Root() && c.principal.Account() == s.config.DefaultAccount
	if !c.authDisabled && !isRoot {
		text := "this request must be signed with a root key of account " + s.config.DefaultAccount
		return nil, &ControlError{Status: http.StatusForbidden, Text: text}
	}
	parameters, err := url.ParseQuery(r.URL.RawQuery + "&" + string(body))
	if err != nil {
		return nil, &ControlError{Status: http.StatusBadRequest, Text: "the parameters are malformed: " + err.Error()}
	}
	return parameters, nil
}

// readSignedBody reads the body of a request, and authenticates the caller.
func (s *Server) readSignedBody(c *caller, r *http.Request) ([]byte, error) {
	claim, key, err := s.access.parseCredentials(r)
	if err != nil {
		return nil, err
	}
	body, err := s.readBody(c, r)
	if err != nil {
		return nil, err
	}
	return body, s.access.authenticate(c, r, claim, key, body)
}
