package frontend

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"chasqui/backend/partitions"
	"chasqui/frontend/bills"
	"chasqui/frontend/bulkhead"
	"chasqui/frontend/connlimit"
	"chasqui/frontend/consumers"
	"chasqui/frontend/drops"
	"chasqui/frontend/encryption"
	"chasqui/frontend/rates"
	"chasqui/frontend/reach"
	"chasqui/frontend/tracing"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/level/feature"
)

// Catalog is the part of the metadata service that actions on queues use. Every frontend sees a change at once.
type Catalog interface {
	CreateQueue(ctx context.Context, request metadata.CreateRequest) (*catalog.Queue, error)
	GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error)
	SetAttributes(ctx context.Context, request metadata.SetRequest) (*catalog.Queue, error)
	// Delete returns the last record of the queue. The caller must drop its partitions.
	Delete(ctx context.Context, request metadata.DeleteRequest) (*catalog.Queue, error)
	// ListQueues returns up to limit names that follow after, in order. next is the value of after for the next page,
	// or "" at the end.
	ListQueues(ctx context.Context, account, prefix, after string, limit int) (names []string, next string, err error)
	// ListSources is like ListQueues, but returns only the queues of the account whose dead-letter queue is
	// deadLetter.
	ListSources(ctx context.Context, account, deadLetter, after string, limit int) (names []string, next string, err error)
	MarkPurged(ctx context.Context, account, name string) (*catalog.Queue, error)
	// NoteRemoval adds the removal of a message to the audit trail.
	NoteRemoval(ctx context.Context, record *catalog.Queue, removal catalog.Removal) error
	// WithdrawPurge undoes the MarkPurged that returned record, so that the purge can be repeated at once.
	WithdrawPurge(ctx context.Context, record *catalog.Queue) error
}

// Records is the cache of queue records that message actions use.
type Records interface {
	partitions.Records
	// Store puts a record into the cache that has just come from the Catalog.
	Store(record *catalog.Queue)
	// Level returns the level of the installation (package level), 0 until it is known.
	Level() int
	// ConfirmLevel returns nil once Level is as high as the cluster's level was at the start of this frontend.
	ConfirmLevel(ctx context.Context) error
	// Cached returns a record if that needs no answer of the metadata service.
	Cached(account, name string) (record *catalog.Queue, ok bool)
	// Refresh loads the topology from the metadata service. An error means that the service cannot be reached.
	Refresh(ctx context.Context) error
	// Slots returns the numbers of all slots, none until the topology is known.
	Slots() []uint16
}

var (
	_ Catalog = (*metadata.Client)(nil)
	_ Records = (*metadata.Cache)(nil)
)

// Server answers the SQS API. It is an http.Handler; Serve runs it on a listener. All methods may be called
// concurrently.
type Server struct {
	host   node.Host
	config Config
	// lookups finds queues of the caller's own account, and foreign those of others. Changes of queues have permits of
	// their own.
	lookups
	foreign  lookups
	changing *bulkhead.Pool
	// renewing has the permits of requests that wait for the latest version of a cached record.
	renewing *bulkhead.Pool
	// partitions reaches the partitions of queues, which have the messages.
	partitions *partitions.Client
	consumers  *consumers.Table
	bills      *bills.Counts

	// identities are nil while everybody is served.
	identities Identities
	policies   policyCache
	rates      *rates.Rates // nil while accounts have no limits
	refusals   refusals
	// keys encrypt and decrypt messages. They are nil if messages are not encrypted.
	keys *encryption.DataKeys
	// services has what is built on the queues (extensions.go).
	services registry

	tasks        *node.Tasks
	http         *http.Server
	conns        *connlimit.Limiter
	largeAnswers largeAnswers
	turnstile    *bulkhead.Turnstile
	uploads      *bulkhead.Turnstile // see awaitUpload
	admission    admission
	logged       logLimiters
	numbers      requestMetrics
	served       *clientsServed
	refused      *refusedClients
	drops        *drops.Watcher
	tracer       tracing.Tracer              // nil if tracing is off
	pages        map[string]http.HandlerFunc // besides SQS, by their paths
	probe        probe
	reach        reach.Monitor
	scrapes      atomic.Int64 // of queues, that are being answered
	// draining says that this frontend is about to stop and should get no new requests.
	draining atomic.Bool
	buffers  buffers
}

// NewServer returns a server that is not yet listening.
func NewServer(host node.Host, config Config, catalog Catalog, records Records,
	backend partitions.Backend) (*Server, error) {
	if err := config.Validate(); err != nil {
		return nil, fmt.Errorf("frontend config: %w", err)
	}
	config.fit(host.OpenFilesMax)
	s := &Server{
		host:     host,
		config:   config,
		tasks:    host.Tasks.Group(),
		conns:    connlimit.New(host.Clock, config.MaxConnections),
		logged:   newLogLimiters(),
		served:   newClientsServed(host),
		refused:  newRefusedClients(host),
		drops:    drops.New(host, config.Region),
		services: newRegistry(),
		admission: admission{
			problems: host.Problems, maxInFlight: int64(config.MaxInFlight), maxLongPolls: int64(config.MaxLongPolls),
			maxBusy:  int64(config.busyMax()),
			accounts: map[string]int64{},
		},
	}
	s.initLookups(host, catalog, records)
	s.partitions = partitions.NewClient(host, s.records, backend)
	within := host
	within.Tasks = s.tasks
	s.consumers = consumers.New(within, backend, func() bool { return s.records.Level() >= feature.ConsumerReports })
	s.bills = bills.New(within, backend, records.Slots)
	s.turnstile = bulkhead.NewTurnstile(host.Clock)
	s.uploads = bulkhead.NewTurnstileFor(host.Clock, int(config.MaxHeldBytes/2))
	s.reach.WrongKeyring = func() bool { return s.identities != nil && s.identities.WrongKeyring() }
	s.conns.BytesMax = config.MaxHeldBytes
	// net/http starts its own goroutine for each connection. Close and Shutdown end them. The connections themselves
	// limit the time for bodies and answers (connections.go).
	s.http = &http.Server{
		Handler:           s,
		ReadHeaderTimeout: config.ReadTimeout,
		IdleTimeout:       config.IdleTimeout,
		MaxHeaderBytes:    config.MaxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(host.Log.Handler(), slog.LevelWarn),
		BaseContext:       func(net.Listener) context.Context { return s.tasks.Context() },
		ConnContext:       withConnection,
		ConnState:         onConnState,
	}
	return s, nil
}

// EnableEncryption makes the server encrypt all messages before they leave it, and decrypt them only for the answer to
// a receive. Without it messages are stored as they are, and those that are encrypted cannot be received. It must be
// called before the first request.
func (s *Server) EnableEncryption(keys *encryption.DataKeys) {
	s.keys = keys
	s.partitions.OnMissingKeys = keys.UnlockAsync
}

// Serve answers requests on the listener until Shutdown or Close is called, and then returns nil. It closes the
// listener. It may be called for several listeners.
func (s *Server) Serve(l net.Listener) error {
	err := s.http.Serve(s.newListener(l))
	if err == http.ErrServerClosed {
		return nil
	}
	return fmt.Errorf("serve HTTP on %v: %w", l.Addr(), err)
}

// Drain makes health checks fail while requests are still answered, so that balancers send no new ones. Idle
// connections end at once, and others after their next answer. Drain(false) takes that back.
func (s *Server) Drain(draining bool) {
	s.draining.Store(draining)
	s.http.SetKeepAlivesEnabled(!draining)
}

// Draining reports whether this frontend wants no new connections.
func (s *Server) Draining() bool { return s.draining.Load() }

// Connections returns the number of clients' connections.
func (s *Server) Connections() int { return s.conns.Open() }

// Shutdown drains the server. It returns when all requests have been answered, or when ctx ends. Long polls that wait
// are answered at once, without messages. The caller must call Close afterwards.
func (s *Server) Shutdown(ctx context.Context) error {
	s.draining.Store(true)
	s.partitions.StopWaiting()
	if err := s.http.Shutdown(ctx); err != nil {
		return fmt.Errorf("wait for requests to end: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, lastReport)
	defer cancel()
	s.bills.Report(ctx)
	return nil
}

// lastReport is how long a frontend that stops tries to report the requests of its last minute.
const lastReport = 500 * time.Millisecond

// Close ends all connections and waits for the server's tasks. Closing twice is harmless.
func (s *Server) Close() {
	s.draining.Store(true)
	if err := s.http.Close(); err != nil {
		s.host.Log.Warn("close HTTP listener", "error", err)
	}
	s.partitions.Close()
	s.tasks.Stop()
}
