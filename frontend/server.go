package frontend

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/backend/partitions"
	"chasqui/frontend/audit"
	"chasqui/frontend/bulkhead"
	"chasqui/frontend/connlimit"
	"chasqui/frontend/encryption"
	"chasqui/frontend/rates"
	"chasqui/frontend/reach"
	"chasqui/frontend/redrivewatch"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// This file has the Server, its dependencies and its life cycle. A queue's record is its entry in the catalog (the
// replicated table of the metadata service). The record has the queue's attributes, and the slot of each of its
// partitions. A slot is a Raft group of backend hosts that stores partitions of many queues.

// Catalog is the part of the metadata service that the queue actions use. It is not cached: once a change has returned,
// every frontend reads the new state. *metadata.Client implements it, and documents the errors.
type Catalog interface {
	audit.Trail
	CreateQueue(ctx context.Context, request metadata.CreateRequest) (*catalog.Queue, error)
	GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error)
	SetAttributes(ctx context.Context, request metadata.SetRequest) (*catalog.Queue, error)
	// Delete deletes a queue and returns its last record. The caller must then drop the queue's partitions.
	Delete(ctx context.Context, request metadata.DeleteRequest) (*catalog.Queue, error)
	// ListQueues returns up to limit queue names that begin with prefix, in order. For the first page, pass "" as "after".
	// For each further page, pass the "next" of the previous call. On the last page, "next" is "".
	ListQueues(ctx context.Context, account, prefix, after string, limit int) (names []string, next string, err error)
	// ListSources is like ListQueues, but returns only the queues of the account whose dead-letter queue is
	// deadLetter.
	ListSources(ctx context.Context, account, deadLetter, after string, limit int) (names []string, next string, err error)
	// MarkPurged records that a purge begins, and returns the new record. It returns metadata.ErrPurgeInProgress if the
	// queue was purged too recently.
	MarkPurged(ctx context.Context, account, name string) (*catalog.Queue, error)
	// WithdrawPurge undoes the MarkPurged that returned record, so that a failed purge can be retried at once.
	WithdrawPurge(ctx context.Context, record *catalog.Queue) error
}

// Records is the frontend's cache of queue records and of the cluster's topology. Sends, receives and deletes use it
// instead of the Catalog. *metadata.Cache implements it.
type Records interface {
	partitions.Records
	// Store caches a record that the Catalog has just returned.
	Store(record *catalog.Queue)
	// Level returns the cluster's level: the protocol version on which all hosts agree (package level). It is 0 until it
	// is known.
	Level() int
	// ConfirmLevel returns nil once Level has caught up with the level that the cluster had when this frontend started.
	ConfirmLevel(ctx context.Context) error
	// Cached returns a queue's record if it is available without a request to the metadata service.
	Cached(account, name string) (record *catalog.Queue, ok bool)
	// Refresh loads the topology from the metadata service. An error means that the service cannot be reached.
	Refresh(ctx context.Context) error
	// Slots returns the numbers of all slots. The list is empty until the topology is known.
	Slots() []uint16
}

var (
	_ Catalog = (*metadata.Client)(nil)
	_ Records = (*metadata.Cache)(nil)
)

// Server serves the SQS API. It is an http.Handler, and Serve runs it on a listener. Its methods may be called
// concurrently, except for the setup methods, such as EnableAuth, which must be called before the first request.
type Server struct {
	// host has the server's own group of tasks, which Close stops.
	host   node.Host
	config Config

	// The parts that a request passes. None of them knows the Server.
	resolver   *resolver      // finds the records of queues
	access     *accessControl // verifies signatures, and evaluates policies
	authorizer *authorizer    // checks the permissions that each action needs
	observer   *observer      // records what has happened

	// catalog and records are the resolver's lookups for the caller's own account. Each call that they make to the
	// metadata service takes a permit, which bounds the requests that wait for it (limit_metadata.go).
	catalog Catalog
	records Records
	// partitions routes commands to the partitions of queues, which store the messages.
	partitions *partitions.Client

	keys     *encryption.DataKeys        // encrypt and decrypt messages; nil if encryption is off
	audit    *audit.Log                  // records schedules and removals
	redrives *redrivewatch.Watcher       // finds the queues whose dead-letter queues are missing
	services registry                    // what topics, webhooks and the other services have registered
	pages    map[string]http.HandlerFunc // the pages that ServePage has registered, by path
	controls map[string]Control          // the same for ServeControl

	http     *http.Server
	buffers  buffers
	draining atomic.Bool // this frontend is about to stop, and should get no new requests
	// closingIdle is held while Drain closes the idle connections.
	closingIdle sync.Mutex

	// Protection against overload.
	conns           *connlimit.Limiter  // limits connections, and the memory of their requests and responses
	uploadTurnstile *bulkhead.Turnstile // limits the large bodies that are read at the same time
	cpuTurnstile    *bulkhead.Turnstile // limits the large requests that use CPU time at the same time
	admission       admission           // limits the requests in flight
	rates           *rates.Rates        // the rate limits of accounts; nil if there are none
	largeResponses  largeResponses      // the queues that have recently returned large responses
	scrapes         atomic.Int64        // the scrapes of queue metrics in progress

	// Health.
	probe probe         // whether the metadata service is reachable
	reach reach.Monitor // whether the backend hosts are reachable
}

// NewServer returns a server that is not listening yet, or an error if config is invalid. The server reads and changes
// queue records through the Catalog, caches them in the Records, and sends commands to the slots through the Backend.
// The caller must call Close.
func NewServer(host node.Host, config Config, catalog Catalog, records Records,
	backend partitions.Backend) (*Server, error) {
	if err := config.Validate(); err != nil {
		return nil, fmt.Errorf("frontend config: %w", err)
	}
	config.fitToFileLimit(host.OpenFilesMax)

	sharedHost := host
	host.Tasks = host.Tasks.Group()
	s := &Server{
		host:     host,
		config:   config,
		conns:    connlimit.New(host.Clock, config.MaxConnections),
		audit:    audit.New(host, catalog),
		services: newRegistry(),
		admission: admission{
			problems:     host.Problems,
			maxInFlight:  int64(config.MaxInFlight),
			maxLongPolls: int64(config.MaxLongPolls),
			maxBusy:      int64(config.busyMax()),
			accounts:     map[string]int64{},
		},
	}
	s.resolver = newResolver(host, &s.config, catalog, records)
	s.catalog = s.resolver.own.catalog
	s.records = s.resolver.own.records
	s.partitions = partitions.NewClient(sharedHost, s.records, backend) // it has a group of tasks of its own
	s.redrives = redrivewatch.New(host, s.records)
	s.access = &accessControl{host: host, config: &s.config}
	s.authorizer = &authorizer{
		config: &s.config, tasks: host.Tasks, access: s.access, resolver: s.resolver, services: &s.services,
	}
	s.observer = newObserver(host, &s.config, s.access, s.records, backend)

	s.cpuTurnstile = bulkhead.NewTurnstile(host.Clock)
	// Large bodies that are still arriving may use half of the memory budget.
	s.uploadTurnstile = bulkhead.NewTurnstileFor(host.Clock, int(config.MaxHeldBytes/2))
	s.reach.WrongKeyring = func() bool { return s.access.identities != nil && s.access.identities.WrongKeyring() }
	s.conns.BytesMax = config.MaxHeldBytes

	// net/http starts its own goroutine for each connection. Close and Shutdown end them. The timeouts for reading a body
	// and writing a response are set by the connection (limit_connections.go), and not here.
	s.http = &http.Server{
		Handler:           s,
		ReadHeaderTimeout: config.ReadTimeout,
		IdleTimeout:       config.IdleTimeout,
		MaxHeaderBytes:    config.MaxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(host.Log.Handler(), slog.LevelWarn),
		BaseContext:       func(net.Listener) context.Context { return s.host.Tasks.Context() },
		ConnContext:       withConnection,
		ConnState:         onConnState,
	}
	return s, nil
}

// EnableEncryption makes the server encrypt all messages before it passes them to the backend, and decrypt them when it
// delivers them. Without it, messages are stored as plaintext, and encrypted messages cannot be received. It must be
// called before the first request.
func (s *Server) EnableEncryption(keys *encryption.DataKeys) {
	s.keys = keys
	s.partitions.OnMissingKeys = keys.UnlockAsync
}

// Serve serves requests on l until Shutdown or Close is called, and then returns nil. It closes l. It may be called for
// several listeners.
func (s *Server) Serve(l net.Listener) error {
	err := s.http.Serve(newListener(l, s.host, &s.config, s.conns))
	if err == http.ErrServerClosed {
		return nil
	}
	return fmt.Errorf("serve HTTP on %v: %w", l.Addr(), err)
}

// Drain(true) makes health checks fail, so that balancers send no new connections. Requests are still served. Idle
// connections are closed at once, and the others after their next response. Drain(false) returns to normal operation.
func (s *Server) Drain(draining bool) {
	s.closingIdle.Lock()
	defer s.closingIdle.Unlock()
	s.draining.Store(draining)
	s.http.SetKeepAlivesEnabled(!draining)
}

// wasClosedAsIdle reports whether Drain has closed the connection of a request that is about to be served.
//
// net/http takes a connection for idle until it has parsed the next header. If SetKeepAlivesEnabled closes it in that
// moment, net/http still serves the request from its buffer. A receive would then hide messages that no consumer gets.
//
// The connection is active when this is called, so only a Drain that has already begun can close it.
func (s *Server) wasClosedAsIdle(c *connection) bool {
	if s.draining.Load() {
		s.closingIdle.Lock()
		defer s.closingIdle.Unlock()
	}
	return c != nil && c.closed.Load()
}

// Draining reports whether this frontend wants no new connections.
func (s *Server) Draining() bool { return s.draining.Load() }

// Connections returns the number of open client connections.
func (s *Server) Connections() int { return s.conns.Open() }

// Shutdown stops the server gracefully. It returns when all requests have got their responses, or with an error when
// ctx ends. Waiting long polls return at once, without messages. The caller must call Close afterwards.
func (s *Server) Shutdown(ctx context.Context) error {
	s.draining.Store(true)
	s.partitions.StopWaiting()
	if err := s.http.Shutdown(ctx); err != nil {
		return fmt.Errorf("wait for requests to finish: %w", err)
	}

	ctx, cancel := context.WithTimeout(ctx, lastReportTimeout)
	defer cancel()
	s.observer.bills.Report(ctx)
	return nil
}

// lastReportTimeout bounds how long Shutdown tries to report the billable requests that it has not reported yet.
const lastReportTimeout = 500 * time.Millisecond

// Close closes all connections and waits for the server's tasks. Closing twice is harmless.
func (s *Server) Close() {
	s.draining.Store(true)
	if err := s.http.Close(); err != nil {
		s.host.Log.Warn("close HTTP listener", "error", err)
	}
	s.partitions.Close()
	s.host.Tasks.Stop()
}
