package topics

import (
	"context"

	"chasqui/backend/queue"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Frontend is what topics use of the server that answers requests, for a caller or by themselves. No rights of a client
// count any more. The methods may be called concurrently.
type Frontend interface {
	// Latest returns a record with all changes that were answered before the call. Only callers use it, and each has a
	// limit. Error: metadata.ErrNoSuchQueue.
	Latest(ctx context.Context, account, name string) (*catalog.Queue, error)
	// Store puts messages into the queue of a topic or a subscription. It returns when they are on the disks of a
	// majority, encrypted with a key of a KMS if it is not "". Each message that is not stored has an error, a
	// metadata.ErrUnknownOutcome if it may be stored.
	Store(ctx context.Context, record *catalog.Queue, key string, messages []*protocol.OutgoingMessage) (
		[]queue.Sent, []error)
	// Deliver stores messages of a topic in a queue, if the queue's policy lets the topic send. The queue's account pays.
	// Only a queue that deduplicates gets their deduplication IDs. reason says why the queue did not take the last message
	// that it did not take.
	Deliver(ctx context.Context, topic sns.ARN, to queue.Target, messages []protocol.OutgoingMessage) (
		fates []Fate, reason string)
	// Published counts messages of a caller for people who look at a topic.
	Published(topic *catalog.Queue, messages int)
	// CheckPolicy returns the new policy of a topic as it is stored.
	CheckPolicy(ctx context.Context, account, name, text string) (string, error)
	// ShownPolicy returns a stored policy as clients see it.
	ShownPolicy(text string) string
	// Fault returns an error as a client of SNS sees it.
	Fault(err error) protocol.Fault
}

// Caller is who asks for an action.
type Caller struct {
	Frontend
	// Of names the topic or the subscription that the request is about. It is zero if there is none. Topic is the latest
	// record of the topic if that has just been looked up.
	Of    sns.ARN
	Topic *catalog.Queue
	// Account is the caller's account number, and ARN names his user. They are "" if nobody knows him.
	Account, ARN string
	// Known says that he has proven who he is, and Signed that he has an access key, perhaps one that nobody checks.
	Known, Signed bool
	// DoubtsLinks says that a link without a secret only makes the service send the endpoint a whole one.
	DoubtsLinks bool
	// Base is the scheme and host by which he has reached this service.
	Base, Trace, RequestID string
}

// Catalog is the part of the metadata service that topics use. Every frontend sees a change at once.
type Catalog interface {
	CreateQueue(ctx context.Context, request metadata.CreateRequest) (*catalog.Queue, error)
	GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error)
	// ListQueues returns up to limit names that follow after, in order. next is the value of after for the next page,
	// or "" at the end.
	ListQueues(ctx context.Context, account, prefix, after string, limit int) (names []string, next string, err error)
	SetAttributes(ctx context.Context, request metadata.SetRequest) (*catalog.Queue, error)
	// Delete returns the last record of the queue. The caller must drop its partitions.
	Delete(ctx context.Context, request metadata.DeleteRequest) (*catalog.Queue, error)
	// Subscriptions returns the records of all subscriptions of a topic.
	Subscriptions(ctx context.Context, account, topic string) ([]*catalog.Queue, error)
}

// Records is the cache of the catalog's records.
type Records interface {
	Queue(ctx context.Context, account, name string) (*catalog.Queue, error)
	// Store puts a record into the cache that has just come from the Catalog.
	Store(record *catalog.Queue)
	// Level returns the level of the installation (package level), 0 until it is known.
	Level() int
}

// Fate is what has become of a message that was given to a subscriber.
type Fate int

const (
	Done   Fate = iota // the subscriber has it
	Later              // it must be given again
	Unsure             // it must be given again, though the subscriber may have it
	Never              // the subscriber refuses it
)

// again reports whether a message must be given again.
func (f Fate) again() bool { return f == Later || f == Unsure }
