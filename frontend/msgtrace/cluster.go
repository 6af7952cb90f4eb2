package msgtrace

import (
	"context"
	"errors"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/peek"
	"chasqui/metadata/catalog"
)

// ErrDenied is wrapped by the error of a permission check that the caller has failed.
var ErrDenied = errors.New("permission denied")

// Cluster is a frontend, acting for the caller of one request. A lookup fails with metadata.ErrNoSuchQueue.
type Cluster interface {
	// Registry returns current records, and Cached one that may be some seconds old.
	partitions.Registry
	Cached(ctx context.Context, account, name string) (*catalog.Queue, error)
	// ListQueues lists the names of records, as metadata.Client does.
	ListQueues(ctx context.Context, account, prefix, after string, limit int) (names []string, next string, err error)
	// Topic describes the topic with this record.
	Topic(ctx context.Context, record *catalog.Queue) (*Topic, error)

	// Authorize checks an action of SQS on a queue, or of SNS on a topic. Error: ErrDenied.
	Authorize(action string, record *catalog.Queue) error
	// AuthorizeSubscribe checks a Subscribe to a topic, with its condition keys. Error: ErrDenied.
	AuthorizeSubscribe(topic *catalog.Queue, to Endpoint) error

	// The other methods check no permissions.
	Scan(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*peek.Page, error)
	partitions.HistoryReader
	// ForwardedIDs is partitions.Client.ForwardedIDs.
	ForwardedIDs(ctx context.Context, record *catalog.Queue, prefixes []queue.ForwardedPrefix) ([][16]byte, error)
}

// Topic is what a search must know about a topic.
type Topic struct {
	// ArchiveStart is the time of the oldest message in the archive. It is zero if the topic has no archive.
	ArchiveStart time.Time
	// ViewArchived is Subscription.View for the archive.
	ViewArchived  func(m *peek.Message) bool
	Subscriptions []Subscription
}

// Endpoint is a queue, or the URL of an HTTP server.
type Endpoint struct {
	Queue queue.Target
	URL   string
}

// Subscription is a confirmed subscription of a topic.
type Subscription struct {
	// Record is the internal queue in which messages wait for the subscriber.
	Record *catalog.Queue
	ARN    string
	// Subscriber is the name of its queue, or the host of an HTTP server. Queue is zero for a server.
	Subscriber        string
	Queue, DeadLetter queue.Target
	// URL is the complete address of a server.
	URL string
	// View gives a message of the internal queue the content with which it was published. It returns false if the message
	// is not meant for the subscriber.
	View func(m *peek.Message) bool
}

// Endpoint returns where the subscription delivers.
func (s *Subscription) Endpoint() Endpoint { return Endpoint{Queue: s.Queue, URL: s.URL} }
