package frontend

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"chasqui/backend"
	"chasqui/frontend/apierror"
	"chasqui/frontend/encryption"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// A service is a feature that is built on the queues, such as topics (SNS), webhooks or push. This package imports no
// service. Instead each service registers its hooks (package extension): another AWS API, URL paths, queue attributes,
// or middleware around the SQS actions. This file stores the hooks and calls them. A server without any service still
// serves all of SQS.

// ForServices returns the interface through which services register themselves and use this server.
func (s *Server) ForServices() *extension.Frontend {
	return &extension.Frontend{
		Register: s.register,
		Serve:    s.serveEndpoint,
		Queues:   func(description string) extension.Queues { return &workerQueues{s: s, description: description} },
		Keys:     func() *encryption.DataKeys { return s.keys },

		Host: s.host, Region: s.config.Region, RequestTimeout: s.config.RequestTimeout,
		Catalog: s.catalog, Records: s.records, Partitions: s.partitions,
		Consumers: s.observer.consumers, Drops: s.observer.drops, Audit: s.audit,
		Policies: servicePolicies{s}, Rules: serviceRules{s},
	}
}

// register adds a service. Only its actions need the server.
func (s *Server) register(service extension.Service) {
	for name, action := range service.Actions {
		s.services.operations[name] = operation{
			authorize: func(_ *authorizer, ctx context.Context, c *caller, request protocol.Request) error {
				return action.Authorize(ctx, s.describeActionCaller(c), request.(*protocol.InspectRequest))
			},
			execute: func(_ *Server, ctx context.Context, c *caller, request protocol.Request) (protocol.Response, error) {
				return action.Do(ctx, s.describeActionCaller(c), request.(*protocol.InspectRequest))
			},
		}
	}
	s.services.addHooks(service)
}

// registry has the hooks of all services, in the order of their registration. It does not change after the first
// request, so it needs no lock.
type registry struct {
	// operations is a copy of the package's table of SQS actions, with the services' actions added, and their
	// middleware around each.
	operations map[string]operation
	// parsers is a copy of the package's table of attribute parsers, with those of the services added.
	parsers map[string]extension.Parser

	apis            []*extension.API
	routes          []extension.Route
	anyOriginRoutes []extension.Route // exempt from the cross-origin check
	attributes      []extension.Attributes
	computed        []extension.Computed // read-only attributes
	errorHeaders    []func(http.Header)  // edit the header of error responses
	// moveTargets has the destinations of move tasks that are not queues, such as subscriptions. It may be nil.
	moveTargets extension.MoveTargets
	// listSchedules returns the attribute ChasquiSchedules. It may be nil.
	listSchedules func(context.Context, *catalog.Queue) (string, error)
	// sourceDescriber describes a queue's import from another SQS service. It may be nil.
	sourceDescriber func(*catalog.Queue, []backend.Consumer) any
}

func newRegistry() registry {
	return registry{operations: maps.Clone(operations), parsers: maps.Clone(parsers)}
}

// addHooks adds the hooks of a service.
func (r *registry) addHooks(service extension.Service) {
	if service.API != nil {
		r.apis = append(r.apis, service.API)
	}
	if service.Route != nil {
		r.routes = append(r.routes, service.Route)
	}
	if service.AnyOriginRoute != nil {
		r.anyOriginRoutes = append(r.anyOriginRoutes, service.AnyOriginRoute)
	}
	r.attributes = append(r.attributes, service.Attributes)
	r.computed = append(r.computed, service.Attributes.Computed...)
	maps.Copy(r.parsers, service.Attributes.Parsers)
	if service.Middleware != nil {
		for name, op := range r.operations {
			op.execute = withMiddleware(name, op.execute, service.Middleware)
			r.operations[name] = op
		}
	}
	if service.EditErrorHeader != nil {
		r.errorHeaders = append(r.errorHeaders, service.EditErrorHeader)
	}
	if service.MoveTargets != nil {
		r.moveTargets = service.MoveTargets
	}
	if service.ListSchedules != nil {
		r.listSchedules = service.ListSchedules
	}
	if service.DescribeSource != nil {
		r.sourceDescriber = service.DescribeSource
	}
}

// withMiddleware returns a method that runs a middleware around inner.
func withMiddleware(action string, inner method, middleware extension.Middleware) method {
	return func(s *Server, ctx context.Context, c *caller, request protocol.Request) (protocol.Response, error) {
		next := func(request protocol.Request) (protocol.Response, error) { return inner(s, ctx, c, request) }
		return middleware(ctx, s.describeCaller(c), action, request, next)
	}
}

// serveByRoutes offers a request to each route in turn, and reports whether one has served it.
func serveByRoutes(routes []extension.Route, w http.ResponseWriter, r *http.Request) bool {
	return slices.ContainsFunc(routes, func(serve extension.Route) bool { return serve(w, r) })
}

// apiOf returns the service API that a request in the AWS Query protocol is for, or nil for SQS. A signed request names
// its API in the credential scope. An unsigned one is recognized by its Version parameter. A request that comes from
// following a link may have neither a signature nor a Version. It is recognized by its action, such as SNS's
// ConfirmSubscription.
func (r *registry) apiOf(request *http.Request, form *protocol.Form) *extension.API {
	// The credential is in the header or in a parameter, so search both at once.
	scope := request.Header.Get("Authorization") + form.Text("X-Amz-Credential")
	if strings.Contains(scope, "/sqs/aws4_request") {
		return nil
	}
	for _, api := range r.apis {
		signedForAPI := strings.Contains(scope, "/"+api.Name+"/aws4_request")
		if signedForAPI || form.Text("Version") == api.Version || slices.Contains(api.LinkActions, form.Text("Action")) {
			return api
		}
	}
	return nil
}

// actionForVisitors finds an action by name among the service APIs that users of the web console may call. It returns
// nil if there is none.
func (r *registry) actionForVisitors(name string) (*extension.API, *protocol.Action) {
	for _, api := range r.apis {
		if action, ok := api.ActionNamed(name); ok && api.ForVisitors {
			return api, action
		}
	}
	return nil, nil
}

// allowsCrossOrigin reports whether a service accepts this request even from a web page of another origin.
func (r *registry) allowsCrossOrigin(request *http.Request) bool {
	return slices.ContainsFunc(r.apis, func(api *extension.API) bool {
		return api.AllowsCrossOrigin != nil && api.AllowsCrossOrigin(request)
	})
}

func (r *registry) editErrorHeader(header http.Header) {
	for _, edit := range r.errorHeaders {
		edit(header)
	}
}

// isMoveTarget reports whether an ARN names a destination of move tasks that is not a queue but belongs to a service.
func (r *registry) isMoveTarget(arn string) bool {
	return r.moveTargets != nil && r.moveTargets.IsTarget(arn)
}

// describeSource describes a queue's import from another SQS service. found has the applications that use the queue. It
// returns nil if no service has registered such a hook.
func (r *registry) describeSource(record *catalog.Queue, found []backend.Consumer) any {
	if r.sourceDescriber == nil {
		return nil
	}
	return r.sourceDescriber(record, found)
}

// describeSchedules returns the attribute ChasquiSchedules, which is unknown unless a service lists schedules.
func (r *registry) describeSchedules(ctx context.Context, record *catalog.Queue) (string, error) {
	if r.listSchedules == nil {
		return "", unknownAttribute(schedulesAttribute)
	}
	return r.listSchedules(ctx, record)
}

// computes reports whether a service computes the attribute with this name.
func (r *registry) computes(name string) bool {
	return slices.ContainsFunc(r.computed, func(attribute extension.Computed) bool { return attribute.Name == name })
}

// appendComputed appends those of the named attributes that services compute.
func (r *registry) appendComputed(pairs []protocol.Pair, record *catalog.Queue, names []string) []protocol.Pair {
	for _, attribute := range r.computed {
		if slices.Contains(names, attribute.Name) {
			pairs = append(pairs, protocol.Pair{Name: attribute.Name, Value: attribute.Value(record)})
		}
	}
	return pairs
}

// authorizeServiceAttributes checks the permissions for setting a service's attributes. Such an attribute makes the
// service act on the queue, so the caller must be allowed to do what the service will do. For example, a push URL makes
// a service receive and delete the queue's messages. To set one, the caller needs permission to receive and to delete.
func (a *authorizer) authorizeServiceAttributes(c *caller, record *catalog.Queue, attributes []protocol.Pair) error {
	for _, action := range a.services.actionsFor(attributes) {
		if err := a.access.authorize(c, action, record); err != nil {
			return err
		}
	}
	return nil
}

// actionsFor returns the actions that services execute on a queue that has the given attributes.
func (r *registry) actionsFor(attributes []protocol.Pair) (actions []string) {
	for _, ofService := range r.attributes {
		belongsToService := func(p protocol.Pair) bool { return strings.HasPrefix(p.Name, ofService.Prefix) }
		if slices.ContainsFunc(attributes, belongsToService) {
			actions = append(actions, ofService.Actions...)
		}
	}
	return actions
}

// prepareAttributes lets services reject or complete the new attributes of a queue, and then encrypts those that are
// secrets. It changes patch.
func (s *Server) prepareAttributes(ctx context.Context, account, name string, patch *catalog.Patch) error {
	for _, ofService := range s.services.attributes {
		if ofService.Prepare == nil {
			continue
		}
		if err := ofService.Prepare(ctx, account, name, &patch.Values); err != nil {
			return err
		}
	}

	for _, setting := range catalog.Settings() {
		secret := setting.Secret(&patch.Values) // points into patch; nil if the setting is no secret
		if secret == nil || *secret == "" {
			continue
		}
		encrypted, err := s.keys.EncryptQueueSecret(ctx, account, name, *secret)
		if err != nil {
			return err
		}
		*secret = encrypted
	}
	return s.encryptPushURL(ctx, account, name, &patch.Values)
}

// operationOf returns the implementation of a request's action. For a service's API, it also sets c.serviceOp.
func (s *Server) operationOf(c *caller, action *protocol.Action, request protocol.Request) (_ operation, err error) {
	if c.api != nil {
		c.serviceOp, err = c.api.Begin(s.describeCaller(c), action.Name, request)
		return delegateToService, err
	}
	op, ok := s.services.operations[action.Name]
	if !ok { // the action belongs to a service that is not installed
		return op, invalidAction(action.Name)
	}
	return op, nil
}

// delegateToService delegates a request to the service's handler in caller.serviceOp.
var delegateToService = operation{
	authorize: func(_ *authorizer, ctx context.Context, c *caller, _ protocol.Request) error {
		return c.serviceOp.Authorize(ctx)
	},
	execute: func(_ *Server, ctx context.Context, c *caller, _ protocol.Request) (protocol.Response, error) {
		return c.serviceOp.Do(ctx)
	},
}

// apiName returns the AWS service name that the request's signature must have, such as "sqs".
func (c *caller) apiName() string {
	if c.api == nil {
		return "sqs"
	}
	return c.api.Name
}

// actionNamed looks up an action in the API that the request is for.
func (c *caller) actionNamed(name string) (*protocol.Action, bool) {
	if c.api == nil {
		return protocol.ActionNamed(name)
	}
	return c.api.ActionNamed(name)
}

// decode decodes the parameters of a Query request, with the decoder of the API that the request is for.
func (c *caller) decode(action *protocol.Action, form *protocol.Form) (protocol.Request, error) {
	if c.api == nil {
		return protocol.Query{}.Decode(action, form)
	}
	return c.api.Decode(action, form)
}

// translateError converts an SQS error, which may be nil, to the form that clients of the request's API expect.
func (c *caller) translateError(apiErr *apierror.Error) *apierror.Error {
	if apiErr == nil || c.api == nil || c.api.TranslateError == nil {
		return apiErr
	}
	return c.api.TranslateError(apiErr)
}
