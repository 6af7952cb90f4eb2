// Package frontend serves the SQS API over HTTP. It stores neither messages nor queues. The metadata service knows
// the queues and the slots of their partitions, and the backends store messages, deliver and delete them. So any
// number of frontends may run, each can answer every request, and nothing is lost when one dies.
//
// [Server] is the main type. A request passes through these files:
//
//	server.go       listens for connections
//	arrivals.go     finds out which client a connection comes from
//	connections.go  limits what clients use: time, and with package connlimit connections and memory
//	edge.go         reads an HTTP request and writes its answer
//	accesslog.go    counts it, and logs what became of it
//	traces.go       joins it to the trace of its client
//	webpages.go     refuses requests of foreign web pages
//	caller.go       says who sends a request, and which queue a URL names
//	action.go       calls the method that answers an action
//	bill.go         counts what the slots do not count, with package bills
//	limits.go       refuses requests when there are too many, or too many of one account
//	access.go       says which rights an action needs; decide.go asks the policies
//	trail.go        says who asks for a change, logs refused changes, and slows down those who guess
//	resolve.go      finds the record of the queue; package partitions reaches the messages
//
// Then each group of actions has its files:
//
//	send.go         SendMessage, SendMessageBatch; their rules are in validate.go
//	receive.go      ReceiveMessage; receipt handles are in receipt.go
//	delete.go       DeleteMessage and ChangeMessageVisibility, and their batches
//	queues.go       CreateQueue, ListQueues, PurgeQueue and others; see also tags.go
//	attributes.go   the attributes of queues; policy.go has those that are JSON
//	permission.go   AddPermission, RemovePermission
//	movetask.go     StartMessageMoveTask, CancelMessageMoveTask, ListMessageMoveTasks
//
// Topics, webhooks and the other services (frontend/services) are built on the queues. This package imports none of
// them, and a reader of SQS can skip the files that connect them:
//
//	extensions.go    has what services have registered (package extension)
//	servicecalls.go  has what they can ask the server
//	endpoint.go      answers requests in the format of a service
//	background.go    gives workers their way to queues
//	visit.go         carries out actions for a user of the web console
//
// errors.go turns every error into one of the API. Package apierror has their codes and HTTP statuses.
//
// If a send is answered 200, the message is on the disks of a majority of its slot's hosts. If the outcome is
// unknown, or the work could not be done in time, the answer is 503 and never 400 or 200. Clients repeat a request
// after a 503.
package frontend
