package extension

import (
	"context"
	"net/http"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/audit"
	"chasqui/frontend/consumers"
	"chasqui/frontend/drops"
	"chasqui/frontend/encryption"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Frontend is a frontend as its services see it. All of it but Register may be used concurrently.
type Frontend struct {
	// Register adds a service. It must be called before the first request.
	Register func(service Service)
	// Serve answers an HTTP request by an endpoint.
	Serve func(w http.ResponseWriter, r *http.Request, endpoint Endpoint)
	// Queues returns the queues for a worker. The list of a queue's consumers shows its description.
	Queues func(description string) Queues
	// Keys returns what encrypts messages and secrets, nil if nothing is encrypted.
	Keys func() *encryption.DataKeys

	// Host has tasks that end when the frontend closes.
	Host node.Host
	// Region is the region in all ARNs, and RequestTimeout bounds a request.
	Region         string
	RequestTimeout time.Duration

	Catalog    Catalog
	Records    Records
	Partitions *partitions.Client
	Consumers  *consumers.Table
	Drops      *drops.Watcher
	Audit      *audit.Log
	Policies   Policies
	Rules      Rules
}

// Catalog is the part of the metadata service that services use. Every frontend sees a change at once.
type Catalog interface {
	CreateQueue(ctx context.Context, request metadata.CreateRequest) (*catalog.Queue, error)
	GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error)
	// ListQueues returns up to limit names that follow after, in order. next is the value of after for the next page,
	// or "" at the end. ListSources does so for the queues with one dead-letter queue.
	ListQueues(ctx context.Context, account, prefix, after string, limit int) (names []string, next string, err error)
	ListSources(ctx context.Context, account, deadLetter, after string, limit int) (names []string, next string, err error)
	SetAttributes(ctx context.Context, request metadata.SetRequest) (*catalog.Queue, error)
	// Delete returns the last record of the queue. The caller must drop its partitions.
	Delete(ctx context.Context, request metadata.DeleteRequest) (*catalog.Queue, error)
}

// Records is the cache of the catalog's records.
type Records interface {
	partitions.Records
	// Store puts a record into the cache that has just come from the Catalog.
	Store(record *catalog.Queue)
	// Level returns the level of the installation (package level), 0 until it is known.
	Level() int
	// Slots returns the numbers of all slots, none until they are known.
	Slots() []uint16
	// ConfirmLevel returns nil once Level can be trusted. Background work must call it first.
	ConfirmLevel(ctx context.Context) error
}

// Policies has what decides who may do what.
type Policies interface {
	// Accounts returns nil if the frontend checks no signatures. Then no policy applies.
	Accounts() Accounts
	// OfRecord returns the policy of a record, nil if it has none.
	OfRecord(record *catalog.Queue) *policy.Policy
	// OfUser returns the policies of a user or a role, and adds to the user what policies ask for.
	OfUser(user *policy.Principal) ([]*policy.Policy, error)
	// Condition returns the values of a key of a condition that does not depend on the caller.
	Condition(key string) []string
	// Check returns the new policy of a record as it is stored, and Show a stored policy as clients see it.
	Check(ctx context.Context, account, name, text string) (string, error)
	Show(text string) string
}

// Accounts knows accounts and their users.
type Accounts interface {
	// Organisation returns the organisation of an account, or "".
	Organisation(account string) string
	// Find returns the record of an account or, unless user is "", of a user, and nil if there is none. It knows also
	// those that were made a moment ago. Error: metadata.ErrUnavailable.
	Find(ctx context.Context, account, user string) (*catalog.Identity, error)
}

// Rules are rules of the SQS API that services need too.
type Rules interface {
	// ErrorOf turns any error into one of the API.
	ErrorOf(err error) *apierror.Error
	// IsAccount and IsQueueName report whether a text can be an account number, or the name of a queue.
	IsAccount(text string) bool
	IsQueueName(text string) bool
	// QueueARN returns the ARN of a queue.
	QueueARN(account, name string) string
	// CheckEntryIDs returns an error unless a batch of an action may have n entries with these ids.
	CheckEntryIDs(action string, n int, id func(i int) string) error
	// DeduplicationID returns the deduplication ID of a message, which may come from its content.
	DeduplicationID(record *catalog.Queue, m *protocol.OutgoingMessage) string
	// CheckEntry returns an error unless a queue accepts a message as an entry of a SendMessageBatch.
	CheckEntry(record *catalog.Queue, m *protocol.OutgoingMessage) error
	// Decrypt decrypts a stored message in place. If that fails, it warns operators and returns false.
	Decrypt(decrypter *encryption.Decrypter, record *catalog.Queue, m *queue.Message) bool
	// SystemAttributes returns all system attributes of a decrypted message, and the deduplication ID among them.
	SystemAttributes(record *catalog.Queue, m *queue.Message) (all []protocol.Pair, dedupID string, err error)
	// RedriveTarget returns the ARN of the dead-letter queue in a RedrivePolicy.
	RedriveTarget(policy string) (string, error)
	// Receipt returns the receipt handle of a message in a queue, and ParseReceipt the message that a handle names.
	Receipt(record *catalog.Queue, handle partitions.Handle) string
	ParseReceipt(record *catalog.Queue, text string) (partitions.Handle, error)
	// SetAttributes checks attributes as SetQueueAttributes does, and stores them in a record. It does not tell
	// partitions, so the attributes must not concern them. precondition is Caller.Precondition.
	SetAttributes(ctx context.Context, record *catalog.Queue, attributes []protocol.Pair, precondition string) error
}
