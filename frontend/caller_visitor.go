package frontend

import (
	"encoding/json"
	"net/http"

	"chasqui/backend/queue"
	"chasqui/frontend/auth"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// The web console authenticates its users itself, and calls them visitors. This file executes API actions for them,
// without a signature. Apart from that, their requests take the same path as those of clients: the same policies,
// limits and audit trail apply.

// Visitor is a user whom the web console has authenticated, and for whom it calls the API.
type Visitor struct {
	// Principal is the owner of the access key that the visitor logged in with.
	Principal auth.Principal
	// Operator is the name of an operator (an administrator), who may do everything in every account. It is "" for other
	// visitors.
	Operator string
	// Account is the visitor's own account, or the one that an operator acts in.
	Account string
	// Base is the scheme and host that queue URLs begin with.
	Base string
}

// Visit executes the action called name for a visitor, and returns the HTTP status and the JSON body of the response. r
// is the visitor's request to the console. body has the action's parameters: in AWS JSON 1.0 for SQS, and as a form for
// other APIs, such as SNS.
func (s *Server) Visit(r *http.Request, v *Visitor, name string, body []byte) (status int, responseBody []byte) {
	id := protocol.RandomID(s.host.Random)
	c := &caller{
		requestState: requestState{
			account: v.Account, requestID: id.String(), binaryRequestID: queue.RequestID(id), began: s.host.Clock.Now(),
		},
		principal: v.Principal, operator: v.Operator, baseURL: v.Base, httpRequest: r, remoteAddr: r.RemoteAddr,
		bodyBytes: len(body),
	}
	c.client = c
	action, response, err := s.executeForVisitor(r, c, name, body)
	if err == nil {
		responseBody, err = encodeForVisitor(c, action, response)
	}
	if err == nil {
		s.observer.recordRequest(r.Context(), c, action, nil, nil, len(responseBody))
		return http.StatusOK, responseBody
	}

	apiErr := requestError(action, err)
	s.observer.auditRejection(r, c, action, apiErr, err)
	apiErr = c.translateError(apiErr)
	fault := apiErr.Fault()
	responseBody = protocol.JSON{}.AppendFault(nil, &fault, c.requestID)
	s.observer.recordRequest(r.Context(), c, action, apiErr, err, len(responseBody))
	return fault.Status, responseBody
}

// encodeForVisitor encodes a response as JSON, whatever API it belongs to.
func encodeForVisitor(c *caller, action *protocol.Action, response protocol.Response) ([]byte, error) {
	if c.api != nil { // not SQS
		return json.Marshal(response)
	}
	return protocol.JSON{}.AppendResponse(nil, action, response, c.requestID), nil
}

// Permit returns an error unless the cached policies allow a visitor to execute an action on a queue. It executes
// nothing.
func (s *Server) Permit(r *http.Request, v *Visitor, action string, record *catalog.Queue) error {
	if s.access.identities == nil || v.Operator != "" {
		return nil
	}
	c := &caller{requestState: requestState{account: v.Account}, principal: v.Principal, httpRequest: r,
		remoteAddr: r.RemoteAddr}
	if err := s.access.evaluatePolicies(c, action, record); err != nil {
		return err
	}
	s.observer.noteConsoleUse(c, action, record)
	return nil
}

// executeForVisitor decodes and executes a visitor's request. It turns a panic into an error.
func (s *Server) executeForVisitor(r *http.Request, c *caller, name string,
	body []byte) (action *protocol.Action, response protocol.Response, err error) {
	defer recoverInto(&err)
	action, isSQS := protocol.ActionNamed(name)
	if !isSQS {
		c.api, action = s.services.actionForVisitors(name)
		if action == nil {
			return nil, nil, invalidAction(name)
		}
	}

	var request protocol.Request
	if isSQS {
		request, err = protocol.JSON{}.Decode(action, body)
	} else {
		request, err = decodeForm(c.api, action, body)
	}
	if err != nil {
		return action, nil, err
	}
	response, err = s.execute(r.Context(), c, action, request)
	return action, response, err
}

// decodeForm decodes the parameters of an action of a service's API from a form.
func decodeForm(api *extension.API, action *protocol.Action, body []byte) (protocol.Request, error) {
	form, err := protocol.ParseForm(body)
	if err != nil {
		return nil, err
	}
	return api.Decode(action, form)
}
