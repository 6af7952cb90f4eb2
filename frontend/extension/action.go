package extension

import (
	"context"

	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// Action implements one of the actions that chasqui adds to the SQS API. Its requests pass the same checks as those of
// SQS, and have the same logs, metrics and bills. If a record turns out to be stale, both functions are called again.
type Action struct {
	// Authorize returns an error if the caller may not execute the request. It is called before the caller's rate limit
	// is checked, and only if Caller.Action is set. Its context has the caller's metadata.ActorOf, and so has that of Do.
	Authorize func(ctx context.Context, c *ActionCaller, request *protocol.InspectRequest) error
	// Do executes the request.
	Do func(ctx context.Context, c *ActionCaller, request *protocol.InspectRequest) (protocol.Response, error)
}

// ActionCaller is the Caller of an Action.
type ActionCaller struct {
	*Caller
	ActionCall
}

// ActionCall is what an Action can do for one request, in addition to Call. Only one goroutine may use it at a time.
type ActionCall interface {
	// PermitAs returns an error unless the caller may execute all of some SQS actions on the current record of the
	// request's queue. If the partitions later report a newer record, the last of the actions is authorized again.
	PermitAs(ctx context.Context, actions ...string) error
	// CurrentQueue returns the record that PermitAs has accepted, or else the current record of the request's queue.
	CurrentQueue(ctx context.Context) (*catalog.Queue, error)
	// ParseQueueURL returns the queue that a URL names for this caller.
	ParseQueueURL(url string) (account, name string, err error)
	// Lookups returns the catalog and its cache, with the limits that the caller has for the queues of an account.
	Lookups(account string) (Catalog, Records)

	// NameFor returns the caller as those who may read the messages of a queue see it.
	NameFor(record *catalog.Queue) string
	// SetFailure sets the cause of the dead letters that the request makes.
	SetFailure(cause string)
	// SendBatch stores messages in another queue than the request's, as SendMessageBatch does. The service must have
	// authorized that.
	SendBatch(ctx context.Context, record *catalog.Queue, entries []protocol.OutgoingMessage) (
		*protocol.SendMessageBatchResponse, error)
	// NoteKeyUse records that the caller's access key was used for an action on a resource of the named API.
	NoteKeyUse(api, action, account, resource string)
}
