// Package frontend serves the SQS API over HTTP. It stores neither messages nor queues. The metadata service knows
// the queues and the slots of their partitions, and the backends store messages, deliver and delete them. So any
// number of frontends may run, each can answer every request, and nothing is lost when one dies.
//
// [Server] is the main type. A request passes through these files:
//
//	server.go       listens for connections
//	listener.go     determines the client address of a connection
//	connections.go  limits the time, connections and memory of clients, with package connlimit
//	handler.go      reads an HTTP request and writes the response
//	accesslog.go    updates the metrics and writes the access log
//	traces.go       adds the request to the client's trace
//	webpages.go     rejects cross-origin requests of browsers
//	caller.go       authenticates the caller, and parses queue URLs
//	action.go       dispatches to the method of an action
//	bill.go         counts the billable requests that slots do not count
//	limits.go       admission control, and the rate limits of accounts
//	access.go       lists the permissions that an action needs; authorize.go evaluates the policies
//	audit.go        writes the audit log, and delays clients that guess credentials
//	resolve.go      finds the record of the queue; package partitions reaches the messages
//
// Then each group of actions has its files:
//
//	send.go         SendMessage, SendMessageBatch; their rules are in validate.go
//	receive.go      ReceiveMessage; receipt handles are in receipt.go
//	delete.go       DeleteMessage and ChangeMessageVisibility, and their batches
//	batch.go        what becomes of a batch that only some partitions have executed
//	queues.go       CreateQueue, ListQueues, PurgeQueue and others; see also tags.go
//	attributes.go   the attributes of queues; policy.go has those that are JSON
//	permission.go   AddPermission, RemovePermission
//	movetask.go     StartMessageMoveTask, CancelMessageMoveTask, ListMessageMoveTasks
//
// Topics, webhooks and the other services (frontend/services) are built on the queues. This package imports none of
// them, and a reader of SQS can skip the files that connect them:
//
//	extensions.go    holds the registered services (package extension)
//	servicecalls.go  implements the calls from services to the server
//	endpoint.go      answers requests in the format of a service
//	background.go    gives background workers access to queues
//	visit.go         executes actions for a user of the web console
//
// Some knowledge of services remains. needService (attributes.go) lists their attributes, to reject them if the service
// is absent. Topics are stored as queues, so ListQueues hides them, policy.go tells their policies apart, and send.go
// scopes their deduplication IDs. The console calls visit.go, so that its users get the API's rights, limits and audit.
//
// errors.go turns every error into one of the API. Package apierror has their codes and HTTP statuses.
//
// If a send is answered 200, the message is on the disks of a majority of its slot's hosts. If the outcome is
// unknown, or the work could not be done in time, the status is 503 and never 400 or 200. Clients retry a request
// after a 503.
package frontend
