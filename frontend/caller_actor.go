package frontend

import (
	"cmp"
	"net"

	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
)

// A queue remembers who has received a message last if it has a dead-letter queue, and who has deleted a message if it
// keeps deleted messages (backend/queue/trail.go). This file names the sender of a request for that, and for audits.

// actor describes the caller of an action for an audit event.
func (c *caller) actor(action string) *catalog.Actor {
	return &catalog.Actor{ARN: c.principal.ARN(), KeyID: c.principal.KeyID(), Operator: c.operator, Address: c.address(),
		RequestID: c.requestID, Action: action}
}

// ReportsFailure implements partitions.Actor.
func (state *requestState) ReportsFailure() bool { return state.failure != "" }

// ActorFor implements partitions.Actor.
func (state *requestState) ActorFor(record *catalog.Queue) queue.Actor {
	actor := queue.Actor{Name: state.worker, Failure: state.failure}
	if c := state.client; c != nil {
		actor.Name = c.nameFor(record)
	}
	return actor.Truncated()
}

// nameFor returns the caller as those who may read the messages of a queue see it, such as "user billing at 10.0.0.7".
// The names within another account are that account's secret.
func (c *caller) nameFor(record *catalog.Queue) string {
	var name string
	switch p := c.principal; {
	case c.isOperator():
		name = "operator " + c.operator
	case p.Anonymous():
		name = cmp.Or(c.clientName, "a client")
	case p.Account() != record.Account:
		name = "account " + p.Account()
	case p.Root():
		name = "the account's root"
	case p.Session() != nil:
		name = "role " + p.RoleAndSession()
	default:
		name = "user " + p.User()
	}
	if host, _, err := net.SplitHostPort(c.remoteAddr); err == nil { // an HTTP proxy hides the address
		name += " at " + host
	}
	return name
}
