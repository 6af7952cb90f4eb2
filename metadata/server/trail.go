package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/rpc"
	"chasqui/node/secure"
	"chasqui/node/wakeup"
)

// The audit trail records who has changed what. Each command names its actor, and the catalog (the replicated state
// machine) stores a numbered event for each change. The catalog keeps only the latest events, so the leader also copies
// them to its server log. This file sets the actor, serves the stored events, and writes them to that log.

// setActor prepares a client's command for the audit trail. It adds the verified identity of the sender. It also adds
// the number of the latest event in the server log, so that a later leader knows where to continue.
func (g *group) setActor(ctx context.Context, command *catalog.Command) {
	if command.Actor == nil {
		command.Actor = new(catalog.Actor)
	}
	command.Actor.Host = senderOf(ctx)
	if peer := peerOf(ctx); peer != (rpc.Peer{}) {
		command.Actor = verifiedActor(*command.Actor, peer)
	}
	command.LoggedUpTo = g.auditLog.loggedUpTo.Load()
}

// verifiedActor reconciles the actor that a command claims with the authenticated peer that has sent the command. The
// result's strings are truncated to their limit (Bounded).
func verifiedActor(claimed catalog.Actor, peer rpc.Peer) *catalog.Actor {
	// A peer with several roles counts as an operator only if it claims to be one.
	isOperator := peer.Role == secure.Operator || (claimed.Operator != "" && peer.Has(secure.Operator))
	if isOperator {
		// An operator is named by the ID of the TLS key, followed by the self-reported name. The fields about an SQS
		// client are dropped, because only a frontend can have verified a client's signature.
		actor := catalog.Actor{
			Operator:  fmt.Sprintf("%s (%s)", peer.ID, claimed.Operator),
			Action:    claimed.Action,
			RequestID: claimed.RequestID,
			Host:      claimed.Host,
		}
		return actor.Bounded()
	}
	// A frontend names an operator if the change comes from its web console. This host cannot verify that name.
	if claimed.Operator != "" {
		claimed.Operator = fmt.Sprintf("%s (console of %s)", claimed.Operator, peer.ID)
	}
	return claimed.Bounded()
}

// events returns a page of the audit trail. If the catalog is sharded, each shard has its own trail, so the response
// also tells the client the number of shards.
func (cs *catalogService) events(ctx context.Context,
	request *metadata.EventsRequest) (*metadata.EventsResponse, error) {
	if err := cs.readBarrier(ctx); err != nil {
		return nil, err
	}
	var response metadata.EventsResponse
	cs.machine.read(func(c *catalog.Catalog) {
		if ring := c.Ring(); ring != nil {
			response.Shards = len(ring.Shards)
		}
		response.Events, response.More = c.Events(request.Account, request.After, metadata.EventsPageMax)
	})
	return &response, nil
}

// auditLogRetryAfter is the pause after an event could not be written to the server log.
const auditLogRetryAfter = time.Second

// auditLogState is the state of the task that copies audit events to the server log.
type auditLogState struct {
	wake       wakeup.Signal // signals that there may be new events
	loggedUpTo atomic.Uint64 // the number of the latest event that is in a server log
}

// wakeAuditLog wakes writeAuditLog. It does not block, because a slow server log must not delay changes.
func (g *group) wakeAuditLog() { g.auditLog.wake.Notify() }

// writeAuditLog copies each audit event to the server log while this host is the leader. It runs until ctx ends. The
// catalog drops an event only after catalog.EventsMax later ones, so no event is missed unless logging stalls.
//
// Each command tells the other hosts which events are already logged (Command.LoggedUpTo), and a new leader continues
// from there. It may log the latest events a second time. Readers can recognize the duplicates by their eventID.
func (g *group) writeAuditLog(ctx context.Context) {
	for g.auditLog.wake.Wait(ctx) {
		more := g.replica.IsLeader()
		for more {
			more = g.logNextEvents(ctx)
		}
	}
}

// logNextEvents writes the next page of events to the server log. It reports whether the caller must call it again,
// either for another page or to retry a failed write.
func (g *group) logNextEvents(ctx context.Context) (more bool) {
	var events []*catalog.Event
	logged := g.auditLog.loggedUpTo.Load()
	g.machine.read(func(c *catalog.Catalog) {
		logged = max(logged, c.LoggedUpTo())
		events, more = c.Events("", logged, metadata.EventsPageMax) // "" selects all accounts
	})
	for _, e := range events {
		// The empty key makes slog write the record's fields directly into the log line.
		if err := g.host.Audit(ctx, "audit", "", metadata.RecordOf(e)); err != nil {
			// The host itself reports a failing log as a health problem, so it is enough to retry.
			more = node.Wait(ctx, g.host.Clock, auditLogRetryAfter) == nil && g.replica.IsLeader()
			break
		}
		logged = e.Number
	}
	g.auditLog.loggedUpTo.Store(logged)
	return more
}
