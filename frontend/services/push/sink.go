package push

import (
	"context"
	"time"

	"chasqui/metadata/catalog"
)

// Sink delivers messages to one kind of destination. The loop receives, holds, retries and deletes them. The methods
// may be called concurrently.
type Sink interface {
	// Plan says how the loop must treat the messages of a queue. It does not block.
	Plan(record *catalog.Queue) Plan
	// Deliver makes one attempt to deliver the messages of a request.
	Deliver(ctx context.Context, r *Request) Result
}

// Plan is what a sink asks of the loop. The zero value asks for one message in each request.
type Plan struct {
	// BatchSize is the largest number of messages in a request, or 0 if the destination takes no batches.
	BatchSize int
	// AllOrNothing says that a poison message fails its whole batch. After such a failure, requests have one message.
	AllOrNothing bool
	// SmallReceives is for queues of which many share little memory. A receive then takes one message, and not one
	// batch, for each request that may begin. It also follows a long poll, even during a backlog.
	SmallReceives bool
	// SharesDeletes lets requests with a single message share a delete (backlog.go).
	SharesDeletes bool

	// FixedConcurrency says that the sink limits its retries itself. The loop then does not adapt to the server
	// (pace.go), and parks no messages.
	FixedConcurrency bool
	// Reach tests the destination while it is not known to work. Its request has no messages. If Reach is nil, the loop
	// only connects to the server.
	Reach func(ctx context.Context, r *Request) error
	// Prepare, unless it is nil, runs just before each receive, so its error costs no message an attempt. rate limits
	// the messages per second, unless it is 0.
	Prepare func(ctx context.Context, record *catalog.Queue) (rate int, err error)

	// Visibility replaces the visibility timeout of the queue, and BackoffMax caps the backoff. HoldMax bounds the time
	// from the end of a request's first attempt to the end of its last. Each is 0 if it does not apply.
	Visibility, BackoffMax, HoldMax time.Duration
	// NoRedrive says that no receive makes a dead letter. With a RedrivePolicy, the loop asks for that anyway.
	NoRedrive bool
	// ReleasesOnPause says that held messages go back to a paused queue, except those in doubt, whose delivery is
	// finished. Otherwise all are held until the queue is resumed.
	ReleasesOnPause bool
	// KeepsHeld says that held messages stay on this frontend if the duty moves, because the destination may take no
	// message that was received twice. They are given up if the frontend stops, so no more are received meanwhile.
	KeepsHeld bool
	// FollowsRecord says that any change of the record may end a failure, and applies to held messages too.
	FollowsRecord bool

	// KeepsFailures says that the queue may have failed deliveries, which operators must hear of (subscriptions.go).
	KeepsFailures bool
	// Shedder is nil if messages just wait until they expire.
	Shedder Shedder
}

// Result is the result of one attempt.
type Result struct {
	// Outcomes has one element for each message. If it is nil, all come again when their visibility timeout ends.
	Outcomes []Outcome
	// Server is what the attempt has shown about the destination, and Gone says that this wants no more messages.
	Server ServerState
	Gone   bool
	// Err says why the request has failed. It has nothing of the response but the status.
	Err error
}

// Status says whether the destination has a message.
type Status int

// The statuses.
const (
	Done      Status = iota // it has the message, or does not need it
	Failed                  // it does not have the message, and a retry may succeed
	Throttled               // Failed because of a limit, or of something else that holds at every frontend
	InDoubt                 // it may have the message, so a retry may duplicate it
	Rejected                // it will never take the message
)

// IsRetried reports whether a message is delivered again. If not, it is deleted.
func (s Status) IsRetried() bool { return s != Done && s != Rejected }

// Outcome says what has become of a message, and what the loop must do with it.
type Outcome struct {
	Status Status
	// Hold says that the attempt must not count against the message. Another receive would, so the loop keeps the
	// message for the next attempt as long as it can.
	Hold bool
	// AtFault says that the message becomes a dead letter if it has used up its receives.
	AtFault bool
	// RetryAfter is when a message that is not held comes again. 0 stands for its Backoff.
	RetryAfter time.Duration
	// Failure is stored with the message, unless it is "". It is the same for all retried messages of a request. A
	// Rejected message that has one is kept as a failed delivery.
	Failure string
	// DeadLetter, unless it is nil, is sent after a Rejected message was deleted.
	DeadLetter DeadLetter
	// Cause tells operators why the message waits. It is an *ApplicationError if an HTTP server is at fault. It is shown
	// until the retry, and at least for ReportFor, unless the destination is changed.
	Cause     error
	ReportFor time.Duration
}
