package frontend

import (
	"net/netip"

	"chasqui/frontend/apierror"
	"chasqui/frontend/keyuses"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// This file records what each access key is used for, so that an operator can investigate a leaked one.

// These are recorded in place of an action for a scrape of the queue metrics, and for a page of the web console.
const (
	scrapeAction  = "(metrics)"
	consoleAction = "(console)"
)

// RecordKeyUses makes the server note the requests of each access key in a table. It must be called before the first
// request.
func (s *Server) RecordKeyUses(table *keyuses.Table) { s.observer.keyUses = table }

// noteKeyUse records a finished request. apiErr is nil if it has succeeded.
//
// The queue of a rejected request is not recorded. Otherwise a client could displace its real uses with invented names.
func (o *observer) noteKeyUse(c *caller, action *protocol.Action, apiErr *apierror.Error) {
	if o.keyUses == nil || c.principal.KeyID() == "" {
		return
	}
	mayBeExecuted := apiErr == nil || (!apiErr.Kind.Sender && c.authorized)
	switch {
	case action == nil || !mayBeExecuted:
		o.addKeyUse(c, catalog.RejectedRequests, "", "")
	case action.Name == protocol.TraceAction: // it may name a topic; the search has recorded what it has read
		o.addKeyUse(c, action.Name, "", "")
	case c.authorizedQueue != nil: // the common case, which need not parse the queue's URL again
		o.addKeyUse(c, action.Name, c.authorizedQueue.Account, c.authorizedQueue.Name)
	case c.moveSource != nil:
		o.addKeyUse(c, action.Name, c.moveSource.Account, c.moveSource.Name)
	default:
		account, name := c.namedTarget()
		o.addKeyUse(c, action.Name, account, name)
	}
}

// noteConsoleUse records that the console was allowed an action for a visitor. The action itself is left out, because
// the console also asks in order to enable its buttons. The queue is recorded if the page may show its messages.
func (o *observer) noteConsoleUse(c *caller, allowed string, record *catalog.Queue) {
	if allowed == "ReceiveMessage" {
		o.addKeyUse(c, consoleAction, record.Account, record.Name)
	} else {
		o.addKeyUse(c, consoleAction, "", "")
	}
}

// addKeyUse records an action on a queue, a topic or a role, unless the caller has no verified access key.
func (o *observer) addKeyUse(c *caller, action, account, resource string) {
	o.addServiceUse(c, c.apiName(), action, account, resource)
}

// addServiceUse is addKeyUse for a resource of the named API, which need not be that of the request.
func (o *observer) addServiceUse(c *caller, service, action, account, resource string) {
	if o.keyUses == nil || c.principal.KeyID() == "" {
		return
	}
	request := keyuses.Request{Principal: c.principal, Action: action}
	if resource != "" {
		request.Service = service
		request.Account = account
		request.Resource = resource
	}
	if from, err := netip.ParseAddrPort(c.remoteAddr); err == nil {
		request.From = from.Addr().Unmap().WithZone("")
	}
	o.keyUses.Add(&request)
}
