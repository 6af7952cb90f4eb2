// Package operator lets people look at messages without receiving them, and delete or move chosen ones. Backend hosts
// have only ciphertext, so the chasqui command and the web console do that through a frontend. There are three
// requests, whose documents are in the packages peek and msgtrace:
//
//   - A scan lists the messages of a queue.
//   - A take deletes or moves messages that a scan has found.
//   - A trace follows a message through a topic or a queue.
//
// Each arrives in one of two ways:
//
//	actions.go  as an action of the SQS API, from anyone whom the policies allow
//	rpc.go      as an RPC of an operator, to whom no policy applies
//
// The other files execute them:
//
//	scan.go     selects the messages of a scan
//	message.go  decrypts messages, and converts them for operators
//	failed.go   reaches the failed deliveries that a subscription keeps
//	trace.go    gives a trace access to queues and topics
//	take.go     decides about each message of a take, and sends the commands
//	move.go     finds where messages move, and changes them on the way
//	caps.go     stops moves at the cap of a destination
//	kept.go     replays or erases the deleted messages that a queue keeps
//	remove.go   checks and audits removals
package operator

import (
	"context"

	"chasqui/backend/queue"
	"chasqui/frontend/extension"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// Topics describes topics for a trace. *topics.Service implements it.
type Topics interface {
	API() *extension.API
	TopicNamed(account, text string) queue.Target
	SubscriptionNamed(text string) queue.Target
	Describe(ctx context.Context, record *catalog.Queue) (*msgtrace.Topic, error)
}

// Config has what the service needs besides the frontend.
type Config struct {
	// Topics and Subscriptions come from the service for topics.
	Topics        Topics
	Subscriptions extension.MoveTargets
	// Caps is nil if the storage caps of queues are unknown.
	Caps Caps
}

// Service executes scans, takes and traces for one frontend. Its methods may be called concurrently.
type Service struct {
	frontend *extension.Frontend
	config   Config
	// searches has an element for each running search of messages.
	searches chan struct{}
}

// New returns the service. The caller must register its Extension.
func New(f *extension.Frontend, config Config) *Service {
	return &Service{frontend: f, config: config, searches: make(chan struct{}, searchesMax)}
}

// Extension returns what the service adds to the frontend.
func (s *Service) Extension() extension.Service {
	return extension.Service{
		Actions: map[string]extension.Action{
			protocol.ScanAction:  {Authorize: s.authorizeScan, Do: s.scanMessages},
			protocol.TakeAction:  {Authorize: s.authorizeTake, Do: s.takeMessages},
			protocol.TraceAction: {Authorize: s.authorizeTrace, Do: s.traceMessage},
		},
		ListSchedules: s.listSchedules,
	}
}
