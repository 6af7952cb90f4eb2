package metadata

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/msgpack"
	"chasqui/node/rpc"
	"chasqui/node/rpc/leader"
)

// This file has the client of the metadata service, and its requests about queues and the topology. The service stores
// the catalog: the records of all queues, and the backend hosts of each slot (a Raft group that stores partitions of
// many queues). A very large catalog is split into a root and several shards, each with its own leader; routing.go
// chooses among them.

// Client sends requests to the metadata service. It is safe for concurrent use.
//
// Every method tries the metadata hosts, with a short backoff, until one responds or ctx ends. If ctx has no deadline,
// the method gives up after callTimeout. It returns the errors that this package defines.
//
// Writes have a request ID. If a response is lost and the write is retried, the service recognises the ID and does not
// execute the write again.
type Client struct {
	// Operator is recorded in the audit trail as the author of writes, unless their context has an actor (WithActor). It
	// names a user and a machine, as alice@host. It must not be changed while the client is in use.
	Operator string

	host       node.Host
	caller     Caller
	hosts      Hosts
	rootLeader *leader.Group          // finds the leader of the root catalog
	anyHost    *leader.Group          // for requests that need no leader; prefers the host that responded last
	routes     atomic.Pointer[routes] // the shards; nil if there are none, or they are not known yet

	hedges bool // try a second host while a slow attempt is still in flight; see hedge
}

// Hosts returns the addresses of the metadata hosts, at least one. The addresses may change while a process runs. The
// function may be called concurrently, and its result must not be changed.
type Hosts func() []string

// At returns a Hosts with a fixed list of addresses.
func At(addresses ...string) Hosts { return func() []string { return addresses } }

// NewClient returns a client of the metadata hosts. host provides the clock, random numbers and goroutines of the local
// process, and caller makes the RPCs. NewClient panics if hosts returns no address.
func NewClient(host node.Host, caller Caller, hosts Hosts) *Client {
	count := len(hosts())
	if count == 0 {
		panic("metadata client: no addresses of metadata hosts")
	}
	c := &Client{host: host.With("part", "metadata client"), caller: caller, hosts: hosts}
	c.rootLeader = c.newGroup(roundRobin(hosts, 0))
	// A random first host spreads the clients over the hosts.
	c.anyHost = c.newGroup(roundRobin(hosts, host.Random.Uint64()%uint64(count)))
	return c
}

// CreateRequest describes a queue to be created.
type CreateRequest struct {
	// RequestID identifies the request in all its attempts. If it is zero, the client chooses one.
	RequestID     catalog.RequestID
	Account, Name string
	// Attributes holds the values of the attributes named in Given. All others get their defaults.
	// catalog.AttributeNames has all names.
	Attributes catalog.Attributes
	Given      []string
	Tags       map[string]string
	// ReceiptKey is the secret that authenticates the queue's receipt handles.
	ReceiptKey [32]byte
}

// CreateQueue creates a queue, or returns the existing one if it has the given attributes. Creation is linearizable.
// Errors: ErrQueueExists, ErrDeletedRecently, ErrInvalidAttribute, ErrLimitReached, ErrInvalidRequest,
// ErrUnavailable, ErrUnknownOutcome.
func (c *Client) CreateQueue(ctx context.Context, request CreateRequest) (*catalog.Queue, error) {
	return c.changeQueue(ctx, "create", &catalog.Command{
		RequestID: request.RequestID, Kind: catalog.KindCreateQueue, Account: request.Account, Name: request.Name,
		Patch: catalog.Patch{Given: request.Given, Values: request.Attributes},
		Tags:  request.Tags, ReceiptKey: request.ReceiptKey,
	})
}

// SetRequest describes a change of a queue's attributes or tags.
type SetRequest struct {
	// RequestID identifies the request in all its attempts. If it is zero, the client chooses one.
	RequestID     catalog.RequestID
	Account, Name string
	// Attributes holds the values of the attributes named in Given. All others stay as they are.
	Attributes catalog.Attributes
	Given      []string
	// IfVersion, unless it is 0, is the version that the record must have. If it has another, the error is
	// ErrConflict.
	IfVersion uint64
	// RemoveTags are removed first, then Tags are set. It is no error if a tag to remove does not exist.
	Tags       map[string]string
	RemoveTags []string
}

// SetAttributes changes the given attributes and tags, and returns the changed record. Errors: ErrNoSuchQueue,
// ErrInvalidAttribute, ErrTooManyTags, ErrConflict, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) SetAttributes(ctx context.Context, request SetRequest) (*catalog.Queue, error) {
	return c.changeQueue(ctx, "set attributes of", &catalog.Command{
		RequestID: request.RequestID, Kind: catalog.KindSetAttributes, Account: request.Account, Name: request.Name,
		Patch: catalog.Patch{Given: request.Given, Values: request.Attributes},
		Tags:  request.Tags, RemoveTags: request.RemoveTags, IfVersion: request.IfVersion,
	})
}

// MarkPurged records the start of a purge, and returns the changed record. The caller must then purge the partitions.
// Errors: ErrNoSuchQueue, ErrPurgeInProgress, ErrInvalidRequest, ErrUnavailable, ErrUnknownOutcome.
func (c *Client) MarkPurged(ctx context.Context, account, name string) (*catalog.Queue, error) {
	command := &catalog.Command{Kind: catalog.KindMarkPurged, Account: account, Name: name}
	return c.changeQueue(ctx, "mark as purged", command)
}

// WithdrawPurge undoes a MarkPurged after the caller has failed to purge all partitions, so that another purge can
// begin at once. record is the result of MarkPurged. Errors: those of MarkPurged, and ErrConflict if the record has
// changed since.
func (c *Client) WithdrawPurge(ctx context.Context, record *catalog.Queue) error {
	// With an IfVersion, KindMarkPurged undoes the purge that was recorded in this version.
	_, err := c.changeQueue(ctx, "withdraw the purge of", &catalog.Command{
		Kind: catalog.KindMarkPurged, Account: record.Account, Name: record.Name, IfVersion: record.Version,
	})
	return err
}

// NoteRemoval records in the audit trail that an operator has removed a message from the queue with this record.
func (c *Client) NoteRemoval(ctx context.Context, record *catalog.Queue, removal catalog.Removal) error {
	_, err := c.changeQueue(ctx, "note the removal of a message from", &catalog.Command{
		Kind: catalog.KindNoteRemoval, Account: record.Account, Name: record.Name, Removal: removal,
	})
	return err
}

// changeQueue sends a command about a queue, and returns the resulting record. verb describes the command in errors.
func (c *Client) changeQueue(ctx context.Context, verb string, command *catalog.Command) (*catalog.Queue, error) {
	if err := c.prepare(ctx, command); err != nil {
		return nil, fmt.Errorf("%s queue: %w", verb, err)
	}
	q, err := c.callForQueue(ctx, ChangeMethod(command), command.Encode())
	if err != nil {
		return nil, fmt.Errorf("%s queue %s/%s: %w", verb, command.Account, command.Name, err)
	}
	return q, nil
}

// propose sends a command whose result is only an error.
func (c *Client) propose(ctx context.Context, command *catalog.Command) error {
	if err := c.prepare(ctx, command); err != nil {
		return err
	}
	_, err := c.callForResult(ctx, ChangeMethod(command), command.Encode())
	return err
}

// prepare sets a command's actor, gives it a random request ID unless it has one, and validates it.
func (c *Client) prepare(ctx context.Context, command *catalog.Command) error {
	actor := catalog.Actor{Operator: c.Operator}
	if known := ActorOf(ctx); known != nil {
		actor = *known
	}
	command.Actor = actor.Bounded()
	if command.RequestID == (catalog.RequestID{}) {
		if _, err := c.host.Random.Read(command.RequestID[:]); err != nil {
			return fmt.Errorf("make a request id: %w", err)
		}
	}
	if err := command.Validate(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidRequest, err)
	}
	return nil
}

// GetQueue reads a queue's record. The read is linearizable: it sees every change acknowledged before the call.
// Errors: ErrNoSuchQueue, ErrUnavailable.
func (c *Client) GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	q, err := c.callForQueue(ctx, MethodGetQueue, msgpack.Encode(&QueueKey{Account: account, Name: name}))
	if err != nil {
		return nil, fmt.Errorf("get queue %s/%s: %w", account, name, err)
	}
	return q, nil
}

// recentQueue is a cheaper GetQueue that is not linearizable. The record may be two seconds old.
func (c *Client) recentQueue(ctx context.Context, key QueueKey) (*catalog.Queue, error) {
	return c.callForQueue(ctx, MethodRecentQueue, msgpack.Encode(&key))
}

func (c *Client) callForQueue(ctx context.Context, method rpc.Method, body []byte) (*catalog.Queue, error) {
	result, err := c.callForResult(ctx, method, body)
	if err != nil {
		return nil, err
	}
	if result.Queue == nil {
		return nil, c.decodeError(method, fmt.Errorf("it has no queue"))
	}
	return result.Queue, nil
}

// callForResult calls a method of the leader, and converts a result code other than OK into an error.
func (c *Client) callForResult(ctx context.Context, method rpc.Method, body []byte) (*catalog.Result, error) {
	result, err := callAndDecode[catalog.Result](ctx, c, method, body)
	if err != nil {
		return nil, err
	}
	return result, ResultError(result)
}

// callAndDecode calls a method of the responsible leader, and decodes the response as an A (PA is *A). The result is
// never nil: after an error it points to the zero value.
func callAndDecode[A any, PA msgpack.RecordOf[A]](ctx context.Context, c *Client, method rpc.Method,
	request []byte) (*A, error) {
	body, err := c.callLeader(ctx, method, request)
	if err != nil {
		return new(A), err
	}
	response := new(A)
	if err := msgpack.Decode(body, PA(response)); err != nil {
		return new(A), c.decodeError(method, err)
	}
	return response, nil
}

// decodeError returns the error for a response that cannot be decoded. The outcome of a write is then unknown. If this
// binary is too old to read the response, rpc.Unreadable adds that explanation to the error.
func (c *Client) decodeError(method rpc.Method, err error) error {
	outcome := ErrUnavailable
	if isWrite(method) {
		outcome = ErrUnknownOutcome
	}
	return fmt.Errorf("%w: read the response: %w", outcome, rpc.Unreadable(c.caller, err))
}

// ListQueues returns the sorted names of up to limit (1 to ListLimitMax) queues of an account that begin with prefix.
// after is "" for the first page. next is the value of after for the following page, or "" if there is none. The read
// is linearizable. Error: ErrUnavailable.
func (c *Client) ListQueues(ctx context.Context, account, prefix, after string,
	limit int) (names []string, next string, err error) {
	request := ListRequest{Account: account, Prefix: prefix, After: after, Limit: min(max(limit, 1), ListLimitMax)}
	return c.callForNames(ctx, MethodListQueues, msgpack.Encode(&request), account)
}

// ListSources is like ListQueues, but returns the queues whose dead-letter queue is deadLetter. If deadLetter is "", it
// returns the queues that have any dead-letter queue.
func (c *Client) ListSources(ctx context.Context, account, deadLetter, after string,
	limit int) (names []string, next string, err error) {
	request := SourcesRequest{Account: account, DeadLetter: deadLetter, After: after,
		Limit: min(max(limit, 1), ListLimitMax)}
	return c.callForNames(ctx, MethodListSources, msgpack.Encode(&request), account)
}

func (c *Client) callForNames(ctx context.Context, method rpc.Method, body []byte,
	account string) (names []string, next string, err error) {
	response, err := callAndDecode[ListResponse](ctx, c, method, body)
	if err != nil {
		return nil, "", fmt.Errorf("list queues of %s: %w", account, err)
	}
	if response.More && len(response.Names) > 0 {
		next = response.Names[len(response.Names)-1]
	}
	return response.Names, next, nil
}

// Topology asks any metadata host for the topology. The result may be stale. Error: ErrUnavailable.
func (c *Client) Topology(ctx context.Context) (*Topology, error) {
	body, err := c.callAny(ctx, MethodTopology, nil)
	return c.decodeTopology(body, err)
}

// CurrentTopology is Topology as a linearizable read from the leader. Use it if the feature level or the list of shards
// matters: a metadata host that has just started, or lags, may report a lower level and no shards. Error:
// ErrUnavailable.
func (c *Client) CurrentTopology(ctx context.Context) (*Topology, error) {
	askForLinearizableRead := []byte{1} // any non-empty body does
	body, err := c.callLeader(ctx, MethodTopology, askForLinearizableRead)
	return c.decodeTopology(body, err)
}

// Slots returns the numbers of all slots. The read is linearizable, because a metadata host that has just started may
// know no slots, and a caller that queries all slots must not miss any. Error: ErrUnavailable.
func (c *Client) Slots(ctx context.Context) ([]uint16, error) {
	topology, err := c.CurrentTopology(ctx)
	if err != nil {
		return nil, err
	}
	return topology.slotNumbers(), nil
}

// Cells returns the records of all cells (groups of backend hosts with their own slots). The list is empty if there is
// only the initial cell, with its initial slots. The read is linearizable. Error: ErrUnavailable.
func (c *Client) Cells(ctx context.Context) (cells []catalog.Cell, err error) {
	topology, err := c.CurrentTopology(ctx)
	if err != nil {
		return nil, err
	}
	for i := range topology.Cells {
		cells = append(cells, topology.Cells[i].Cell)
	}
	return cells, nil
}

// decodeTopology decodes the result of a call of MethodTopology, and updates the client's routes to the shards.
func (c *Client) decodeTopology(body []byte, err error) (*Topology, error) {
	if err != nil {
		return nil, fmt.Errorf("get topology: %w", err)
	}
	topology := new(Topology)
	if err := msgpack.Decode(body, topology); err != nil {
		return nil, fmt.Errorf("get topology: %w", c.decodeError(MethodTopology, err))
	}
	c.SetRing(topology.Ring)
	return topology, nil
}

// NewForwardingClient returns the client with which a metadata host forwards requests to a leader. It hedges its
// attempts: it tries another host sooner than a normal client, because the original caller's timeout is running.
func NewForwardingClient(host node.Host, caller Caller, hosts Hosts) *Client {
	c := NewClient(host, caller, hosts)
	c.hedges = true
	return c
}

// Timing of a client's attempts.
const (
	// callTimeout is the deadline of a call whose context has none.
	callTimeout = 10 * time.Second
	// attemptTimeout bounds one attempt, so that there is time to ask another host if one hangs. It is longer than an
	// election.
	attemptTimeout = 2 * time.Second
	// RelayTimeout bounds the call with which a follower relays a backend host's heartbeat to the leader. It is long
	// enough for a distant leader and a linearizable read there, and ends before the backend host's attemptTimeout.
	RelayTimeout = attemptTimeout * 3 / 4
	// hedgeDelay is how long a forwarding host waits before it also tries another host. It must be well below the original
	// caller's attemptTimeout.
	hedgeDelay = attemptTimeout / 3
)
