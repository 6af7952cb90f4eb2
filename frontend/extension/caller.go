package extension

import (
	"context"

	"chasqui/backend/partitions"
	"chasqui/frontend/auth"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// Caller says who has sent a request. It is valid until the request is answered.
type Caller struct {
	Call
	// Account is the caller's account number, "" if the caller is anonymous.
	Account string
	// SingleAccount says that every ARN means Account, whatever account it has (frontend.Config.SingleAccount).
	SingleAccount bool
	// Principal is whose signature was verified. It is zero if the frontend checks no signatures.
	Principal auth.Principal
	// UserID is the unique ID of a user, or that of a role with the name of the session. It is "" for all others.
	UserID string
	// ClaimedKey is the id of the access key in the request's header. Anybody can write it there.
	ClaimedKey string
	// Operator names an operator, to whom no policy applies. It is "" for all others.
	Operator string
	// Action is the action that must be authorized. It is "" if the caller may do everything.
	Action string

	// Address is the IP address of the client, "" if it is not known. TLS says that its connection is encrypted.
	Address string
	TLS     bool
	// Base is the scheme and host by which the client has reached the frontend.
	Base string
	// RequestID is the id that the answer has, and Trace the request's place in a trace.
	RequestID, Trace string
	// Invocation is what all attempts of one call of an SDK have in common, "" if the client is no SDK.
	Invocation string
	// Precondition is the header of a conditional change (package precondition), or "".
	Precondition string
	// Include is the header that asks for further attributes (consequence.IncludeHeader), or "".
	Include string
}

// Call is what a service can do for one request. Only one goroutine may use it at a time.
type Call interface {
	// Permit returns an error unless the caller may execute Caller.Action on a record.
	Permit(record *catalog.Queue) error
	// Authorize returns an error unless the policies let the caller execute an action of an API on a record.
	Authorize(api *API, action string, record *catalog.Queue) error
	// SetConditions sets the parameters of the request that conditions of policies can test, by keys in lower case.
	// SetTagConditions does so for the tags that the request sets.
	SetConditions(values map[string][]string)
	SetTagConditions(tags []protocol.Pair)
	// Condition returns the values that the request has for a key of a condition.
	Condition(key string) []string

	// SetResource names the record that the request would change, and SetLogAttributes adds attributes for slog. Both
	// are for the audit trail, if the request is refused.
	SetResource(account, name string)
	SetLogAttributes(attributes []any)
	// SetClientName names a caller without an access key who has proven something else, such as a token. Operators get
	// a notice with the name if the caller is refused again and again.
	SetClientName(name string)

	// QueueName returns the name of the queue that a request of SQS is about, "" if there is none. Queue returns the
	// record of that queue, which may come from the cache.
	QueueName() string
	Queue(ctx context.Context) (*catalog.Queue, error)
	// Lookup and Renew return a record with all changes that were answered before the call. Renew also caches it, and
	// concurrent calls share the question. Error: metadata.ErrNoSuchQueue.
	Lookup(ctx context.Context, account, name string) (*catalog.Queue, error)
	Renew(ctx context.Context, account, name string) (*catalog.Queue, error)
	// Partitions returns what reaches the messages of a queue with the caller's rights and limits.
	Partitions(record *catalog.Queue) *partitions.Client
	// Appender stores messages that the caller pays for.
	Appender
	// CountSent shows the caller among the programs that use a record, with so many more messages.
	CountSent(record *catalog.Queue, messages int)

	// DropResponse says whether the connection is closed instead of answered, although the request is executed.
	DropResponse(drop bool)
}
