// Package extension is the interface between the frontend and the services that are built on it. Both import this
// package, and neither imports the other. So package frontend serves the SQS API without knowing which services exist.
//
//	service.go   [Service]: what a service adds to a frontend, such as an API, paths and attributes of queues
//	caller.go    [Caller]: what a service can do during a request of a client
//	action.go    [Action]: how a service implements an action that chasqui adds to the SQS API
//	exchange.go  [Exchange]: how a service turns a request in its own format into an action
//	queues.go    [Queues]: how workers in the background reach queues
//	frontend.go  [Frontend]: everything that a service gets when it is installed
//
// A service has three extension points. With a [Service] it adds an API, actions, paths and attributes, as SNS, the
// operator's actions and webhooks do. With a [Middleware] it runs code around each SQS action, as the exam does. With
// [Queues] it receives, deletes and stores messages in the background, as push, sources and subscriptions do.
//
// Package frontend implements the interfaces, frontend/services has the services, and cmd/chasqui/daemon installs them.
package extension
