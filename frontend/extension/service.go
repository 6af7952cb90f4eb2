package extension

import (
	"context"
	"net/http"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// Service is what a service adds to a frontend. Each field may be left out. The frontend asks services in the order in
// which they were registered, and may call all functions concurrently.
type Service struct {
	// API is another API at the address of SQS.
	API *API
	// Actions implements the actions that chasqui adds to the SQS API, by their names.
	Actions map[string]Action
	// Route answers requests for the service's own paths, unless a foreign web page has sent them. AnyOriginRoute also
	// gets those, and requests for any host name.
	Route, AnyOriginRoute Route
	// Attributes are attributes of queues to which the service gives a meaning.
	Attributes Attributes
	// Middleware runs around each action of SQS that a client is allowed to execute, and around the Actions of the
	// services that were registered before.
	Middleware Middleware
	// EditErrorHeader may change the header of an error's answer.
	EditErrorHeader func(header http.Header)
	// MoveTargets lets move tasks give messages to something that is no queue. Only one service may have it.
	MoveTargets MoveTargets
	// DescribeSource returns the member "source" of the attribute ChasquiConsumers, or nil. found has all programs that
	// use the queue. Only one service may have it.
	DescribeSource func(record *catalog.Queue, found []backend.Consumer) any
	// ListSchedules returns the attribute ChasquiSchedules. The frontend has checked the caller's permission. Only one
	// service may have it.
	ListSchedules func(ctx context.Context, record *catalog.Queue) (string, error)
}

// Route answers an HTTP request and returns true, or leaves it alone and returns false.
type Route func(w http.ResponseWriter, r *http.Request) bool

// Middleware answers a request. It may call next, which carries a request out, any number of times.
type Middleware func(ctx context.Context, c *Caller, action string, request protocol.Request,
	next func(protocol.Request) (protocol.Response, error)) (protocol.Response, error)

// API is an API of AWS in the Query protocol. Its requests have the signatures, limits, logs and metrics of all others.
type API struct {
	// Name is the service for which requests are signed, and which policies name, such as "sns".
	Name string
	// A request that is not signed for Name belongs to the API if it has this Version, or one of the LinkActions.
	Version     string
	LinkActions []string
	// AllowsCrossOrigin reports whether a request that a foreign web page has caused may be answered. It may be nil.
	AllowsCrossOrigin func(r *http.Request) bool
	// Namespace is the XML namespace of responses, and EventSource names the API in the audit trail.
	Namespace, EventSource string
	// ForVisitors says that frontend.Server.Visit offers the actions.
	ForVisitors bool

	// ActionNamed returns the action with a name, or false if there is none.
	ActionNamed func(name string) (*protocol.Action, bool)
	// Decode reads a request.
	Decode func(action *protocol.Action, form *protocol.Form) (protocol.Request, error)
	// Begin returns what answers one request. It must change nothing, because the caller is not authorized yet.
	Begin func(c *Caller, action string, request protocol.Request) (Operation, error)
	// TranslateError returns an error as the clients of the API know it. It may be nil.
	TranslateError func(err *apierror.Error) *apierror.Error
	// IsSafeToLog reports whether the text of an error has no value of the request, so that operators may see it. It
	// may be nil.
	IsSafeToLog func(action, code string) bool
	// ResourceName and ResourceARN return how policies name a record of the catalog. They may be nil if the API never
	// calls Call.Permit and Call.Authorize.
	ResourceName, ResourceARN func(record *catalog.Queue) string
}

// Operation answers one request of an API. If a record turns out to be outdated, Authorize and Do are called again.
type Operation interface {
	// Authorize returns an error if the caller may not execute the request. It is called before the caller's rate
	// limit is checked, and only if Caller.Action is set.
	Authorize(ctx context.Context) error
	// Do executes the request.
	Do(ctx context.Context) (protocol.Response, error)
	// Target returns what the request is about, for notices to operators. The name is "" if there is nothing, and must
	// be short.
	Target() (account, name string)
	// Usage returns the record of the catalog on whose bill the request is, and for how many requests it counts. It is
	// free if that is 0. Usage is called after Do has succeeded.
	Usage() (account, name string, requests uint64)
}

// Parser checks the text of an attribute, and puts its value into a.
type Parser func(a *catalog.Attributes, text string) error

// Attributes are the attributes of queues that belong to one service. The frontend encrypts those that the catalog
// calls secret.
type Attributes struct {
	// A caller who sets an attribute whose name begins with Prefix needs the rights to Actions on the queue, because
	// the service will carry them out for the queue's owner.
	Prefix  string
	Actions []string
	// Parsers has attributes whose rules the catalog does not know, by their names in the catalog.
	Parsers map[string]Parser
	// Prepare may refuse or complete new values of a queue just before they are stored. It may be nil.
	Prepare func(ctx context.Context, account, name string, values *catalog.Attributes) error
	// Computed has attributes that cannot be set, and that "All" does not include.
	Computed []Computed
}

// Computed is an attribute whose value follows from the record of a queue.
type Computed struct {
	Name  string
	Value func(record *catalog.Queue) string
}

// Origin is where dead letters come from.
type Origin struct {
	// Name is for people.
	Name string
	// Queue gets the dead letters that return. It is zero for an HTTP server.
	Queue queue.Target
}

// MoveTargets are targets of move tasks that have a record in the catalog, but are no queues for clients.
type MoveTargets interface {
	// IsTarget reports whether an ARN has the form of such a target.
	IsTarget(arn string) bool
	// Route returns where the caller may move the messages of a dead-letter queue, or nil if no such target has this
	// dead-letter queue. destination is an ARN or "". shared says that queues have this dead-letter queue too.
	Route(ctx context.Context, c *Caller, deadLetter *catalog.Queue, destination string, shared bool) (*MoveRoute, error)
	// Origins returns the targets that have a dead-letter queue.
	Origins(ctx context.Context, deadLetter *catalog.Queue) (map[queue.Target]Origin, error)
	// TargetARN returns the ARN of a task's target, or "" if it is a queue.
	TargetARN(target queue.Target) string
}

// MoveRoute says where a move task takes messages, as in queue.MoveTask.
type MoveRoute struct {
	Target  queue.Target
	Returns queue.ReturnPolicy
}

// ErrNoDeadLetterQueue refuses a move task whose source is the dead-letter queue of nothing.
var ErrNoDeadLetterQueue = apierror.New(apierror.InvalidParameter,
	"Source queue must be configured as a Dead Letter Queue.")
