package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/node/rpc"
)

// Inspector scans and takes the messages of one queue without receiving them; see package peek. It uses the SQS API
// (inspector_api.go). If that is not permitted or not available, it calls a frontend as an operator, provided that it
// knows the cluster. It must not be used concurrently.
//
// Its errors are a peek.Refusal for an invalid request, wrap ErrOtherService, or have an exit code as those of
// Connection.Explain.
type Inspector struct {
	account, name string

	// connection is nil once the inspector acts as an operator.
	connection *Connection
	url        string
	// isChasqui is true once the service is known to be chasqui.
	isChasqui bool

	// openAdmin is nil if the cluster is unknown. admin is nil until it is needed.
	openAdmin func() (*Admin, error)
	admin     *Admin
	control   []string
	// findsFrontends also calls the frontends that the metadata hosts know.
	findsFrontends bool
}

// InspectorWait is the argument of Service.Connect for an Inspector. A frontend works about so long on one request.
const InspectorWait = 2 * time.Second

// InspectorFlags are the flags with which an Inspector can act as an operator.
type InspectorFlags struct {
	cli.ClusterFlags `embed:""`
	FrontendFlags    `embed:""`
}

// ErrOtherService means that a service is not chasqui, and so has neither scans nor takes.
var ErrOtherService = errors.New("only chasqui can read messages without receiving them")

// Inspect returns an inspector that uses only the SQS API. It need not be closed.
func (c *Connection) Inspect(url string) *Inspector {
	return &Inspector{account: AccountOf(url), name: QueueName(url), connection: c, url: url}
}

// InspectFailed returns an inspector for the failed deliveries of the subscription with an ARN. It uses only the SQS
// API, and need not be closed. Like that of a queue, its name ends with ".fifo" if the messages have an order.
func (c *Connection) InspectFailed(ctx context.Context, arn string) (*Inspector, error) {
	if err := c.CheckARNs(ctx, arn); err != nil {
		return nil, err
	}
	topic := QueueName(arn[:strings.LastIndex(arn, ":")])
	// No queue could tell whether the service is chasqui.
	in := &Inspector{name: "the subscriber of " + topic, connection: c, url: arn, isChasqui: true}
	_, err := in.Now(ctx)
	if cli.ExitCode(err, 0) == cli.ExitNotFound {
		return nil, cli.NotFound("there is no subscription %s: chasqui topic show %s lists them", arn, topic)
	}
	return in, err
}

// Inspect returns an inspector that can also act as an operator. The caller must close it.
func (s *Service) Inspect(g *cli.Global, selected *kong.Context, flags *InspectorFlags, c *Connection,
	url string) *Inspector {
	if !s.ServedBy(g, selected, &flags.ClusterFlags) {
		return c.Inspect(url)
	}
	in := InspectAsOperator(g, &flags.ClusterFlags, &flags.FrontendFlags, AccountOf(url), QueueName(url))
	in.connection = c
	in.url = url
	return in
}

// InspectAsOperator returns an inspector that does not use the SQS API, and so cannot move messages. The caller must
// close it.
func InspectAsOperator(g *cli.Global, cluster *cli.ClusterFlags, frontends *FrontendFlags,
	account, name string) *Inspector {
	return &Inspector{
		account: account, name: name, control: cli.Texts(frontends.Control),
		openAdmin: func() (*Admin, error) { return Open(g.WithoutLog(), cluster) },
	}
}

// Queue returns the name of the queue.
func (in *Inspector) Queue() string { return in.name }

// Close ends the connections to the cluster. A later request opens them again.
func (in *Inspector) Close() {
	if in.admin != nil {
		in.admin.Close()
		in.admin = nil
	}
}

// Scan returns the next page of a scan, and advances the request's cursor.
func (in *Inspector) Scan(ctx context.Context, request *peek.Scan) (*peek.Page, error) {
	page, _, err := inspect(ctx, in, protocol.ScanAction, peek.ScanRPC, request)
	if err != nil {
		return nil, err
	}
	request.Cursor = page.Cursor
	return page, nil
}

// Now returns the time by which the service dates messages. It differs from the time of this machine if a test has
// advanced it, or if a clock is wrong.
func (in *Inspector) Now(ctx context.Context) (time.Time, error) {
	// Every page has the time. This one costs little, because moving messages are few and never on disk.
	page, err := in.Scan(ctx, &peek.Scan{Filter: peek.Filter{State: peek.Moving}, Limit: 1, Brief: true})
	if err != nil {
		return time.Time{}, err
	}
	return page.Now, nil
}

// Take takes messages, and returns the outcome of each. The caller must ask again for those that are peek.Postponed.
// The error has the code cli.ExitUnknown if messages may have been taken nevertheless.
func (in *Inspector) Take(ctx context.Context, request *peek.Take) ([]peek.Outcome, error) {
	taken, lost, err := inspect(ctx, in, protocol.TakeAction, peek.TakeRPC, request)
	switch {
	case err != nil && lost:
		return nil, cli.Unknown("%w; %s may have left %s anyway", err, cli.Count(len(request.Addresses), "message"), in.name)
	case err != nil:
		return nil, err
	case len(taken.Outcomes) != len(request.Addresses):
		return nil, cli.Unknown("the response has %d outcomes for %d messages", len(taken.Outcomes), len(request.Addresses))
	}
	for i, outcome := range taken.Outcomes {
		// The lost attempt may have taken such a message. A message that is still moving is Skipped.
		mayBeTaken := outcome.Status == peek.Gone || outcome.Status == peek.Skipped || outcome.Status == peek.Postponed
		if lost && mayBeTaken {
			taken.Outcomes[i] = peek.Outcome{Status: peek.Unknown, Reason: "the response to a request was lost"}
		}
	}
	return taken.Outcomes, nil
}

// inspect sends a request in the first way that works. lost is true if the outcome of an attempt is unknown.
func inspect[Q, A any](ctx context.Context, in *Inspector, action string, method peek.OperatorMethod[Q, A],
	request *Q) (response *A, lost bool, err error) {
	if in.connection == nil {
		return callAsOperator(ctx, in, method, request)
	}

	response = new(A)
	lost, err = in.callAPI(ctx, action, request, response)
	if isDecided(err) || in.openAdmin == nil || ctx.Err() != nil {
		return response, lost, err
	}
	response, lostAgain, operatorErr := callAsOperator(ctx, in, method, request)
	switch {
	case isDecided(operatorErr):
		in.connection = nil
		err = operatorErr
	case !errors.Is(operatorErr, ErrNoFrontend):
		err = fmt.Errorf("%w; as an operator: %v", err, operatorErr)
	}
	return response, lost || lostAgain, err
}

// isDecided reports whether a request would have the same result if it were sent in the other way.
func isDecided(err error) bool {
	return err == nil || errors.As(err, new(peek.Refusal)) || errors.Is(err, ErrOtherService) ||
		cli.ExitCode(err, 0) == cli.ExitNotFound
}

// frontends returns the RPC addresses of the frontends to call.
func (in *Inspector) frontends(ctx context.Context) []string {
	known := slices.Concat(in.control, in.admin.Frontends())
	if len(known) > 0 || !in.findsFrontends {
		return known
	}
	ctx, cancel := context.WithTimeout(ctx, AdminTimeout)
	defer cancel()
	in.control, _ = in.admin.AllFrontends(ctx, nil) // without any, the caller asks for --control
	return in.control
}

// callAsOperator calls one frontend after the other, until one has decided about the request.
func callAsOperator[Q, A any](ctx context.Context, in *Inspector, method peek.OperatorMethod[Q, A],
	request *Q) (response *A, lost bool, err error) {
	if in.admin == nil {
		in.admin, err = in.openAdmin()
		if err != nil {
			return nil, false, err
		}
	}
	call := &peek.OperatorCall[Q]{Account: in.account, Queue: in.name, Operator: cli.Operator(), Request: request}
	err = fmt.Errorf("%w: pass --control", ErrNoFrontend)
	for _, address := range in.frontends(ctx) {
		attempt, cancel := context.WithTimeout(ctx, AdminTimeout)
		response, err = method.Call(attempt, in.admin.RPC, address, call)
		cancel()
		remote, responded := errors.AsType[*rpc.RemoteError](err)
		switch {
		case err == nil, errors.As(err, new(peek.Refusal)):
			return response, lost, err
		case errors.Is(err, peek.ErrNoQueue):
			return nil, lost, cli.NotFound("account %s has no queue %s", in.account, in.name)
		case responded:
			lost = lost || remote.Code == rpc.CodeUnknownOutcome
		default:
			lost = lost || !errors.Is(err, rpc.ErrNotSent)
		}
		err = cli.Unavailable("%w", err)
	}
	in.Close() // the hosts of a cluster on this machine may have other addresses after a restart
	return nil, lost, err
}
