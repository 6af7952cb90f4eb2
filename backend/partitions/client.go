package partitions

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Records looks up the catalog's records of queues, possibly in a cache. *metadata.Cache implements it.
type Records interface {
	// Queue returns a record, which may be out of date. The error metadata.ErrNoSuchQueue is always up to date.
	Queue(ctx context.Context, account, name string) (*catalog.Queue, error)
	// Invalidate drops the cached record if its version is below olderThan. The next Queue then asks the catalog.
	Invalidate(account, name string, olderThan uint64)
	// Renew fetches a record from the catalog. If the catalog does not respond, the cached record stays in use.
	Renew(ctx context.Context, account, name string) (*catalog.Queue, error)
}

// Backend reaches the slots. *backend.Client implements it.
type Backend interface {
	// Partitions serves the queues that have a leader, and Leaderless returns the same for the others. A Client chooses
	// between them by the record of a queue (backendOf).
	backend.Partitions
	Leaderless() backend.Partitions

	HistoryReader
	// Forwarded returns the IDs in the history of a partition that begin with one of the prefixes.
	Forwarded(ctx context.Context, slot uint16, partition queue.PartitionID,
		prefixes []queue.ForwardedPrefix) ([][16]byte, error)
	// List returns statistics of a slot's partitions.
	List(ctx context.Context, slot uint16, query *queue.Query) (*backend.ListResponse, error)
	// Consumers returns what frontends have reported about the consumers of a queue. slot is the slot of the queue's first
	// partition. With backend.AllQueues, the result covers all queues of the slot.
	Consumers(ctx context.Context, slot uint16, queueID uint64) ([]backend.Consumer, error)
	// ReportConsumers sends one frontend's report about consumers to a slot.
	ReportConsumers(ctx context.Context, report *backend.ConsumersReport) error
	// Bill adds a frontend's counts of billable requests to a slot. After any error but backend.ErrUnavailable they may
	// have been added.
	Bill(ctx context.Context, slot uint16, bill *queue.Bill) error
	// Activity returns a time series of the traffic of queues.
	Activity(ctx context.Context, request *backend.ActivityRequest) (*backend.Activity, error)
	// LostSegments returns the segments of a partition that are damaged on all hosts. Unless segment is
	// backend.AllSegments, it returns only that segment, with the messages that are still readable.
	LostSegments(ctx context.Context, slot uint16, partition queue.PartitionID, segment uint64) ([]backend.LostSegment,
		error)
}

// Errors of a Client, besides those of Records and Backend. Test with errors.Is.
var (
	// ErrReplaced means that the queue in the caller's record was deleted, and that another queue may have replaced it
	// under the same name. The cached record has been invalidated, so the caller can ask Records.Queue what has the name
	// now: no queue, a new one, or the same one if it has been undeleted.
	ErrReplaced = errors.New("queue was deleted")
	// ErrChanged means that the queue has other attributes than the record. Nothing was done. Records.Queue has the
	// newer record, against which the caller must validate the request again.
	ErrChanged = errors.New("queue was changed")
	// ErrPartial is wrapped by the error of a request that only some partitions have executed. A retry may complete it.
	ErrPartial = errors.New("part of the request was already executed")
	// ErrOverloaded means that a slot accepts no more messages. Nothing was done.
	ErrOverloaded = errors.New("slot is overloaded")
	// ErrOverLimit means that a receive found too many messages in flight.
	ErrOverLimit = errors.New("too many messages are in flight")
	// ErrRestoring means that the queue is still being restored from a backup. It wraps backend.ErrUnavailable.
	ErrRestoring = fmt.Errorf("%w: the queue is being restored from a backup", backend.ErrUnavailable)
	// ErrInvalid means that a partition rejects a command as invalid.
	ErrInvalid = errors.New("partition rejected the command as invalid")
	// ErrTooManySchedules means that a queue has reached its limit of schedules (recurring messages).
	ErrTooManySchedules = errors.New("the queue has too many schedules")
	// ErrNotScheduleOwner means that a new schedule has the name of one that another user or role has created.
	ErrNotScheduleOwner = errors.New("the schedule belongs to another sender")
)

// MissingKeysError means that a receive found only messages that the receiver cannot decrypt.
type MissingKeysError struct {
	// DataKeys are the IDs of the encryption keys that the receiver lacks. The ID 0 means that there are unencrypted
	// messages, which the receiver does not accept.
	DataKeys []uint64
}

// Error names the data keys.
func (e *MissingKeysError) Error() string {
	return fmt.Sprintf("messages are encrypted with data keys %d", e.DataKeys)
}

// Caller describes the client request on whose behalf a Client works. The zero Caller is chasqui itself.
type Caller struct {
	backend.Call
	// Payer is the account that pays for the request, or "" for the queue's owner.
	Payer string
	// Authorize, if it is not nil, is called when the request continues with a newer record than the one it began with,
	// because the queue's policy may have changed. It returns an error if the caller is no longer allowed to make the
	// request.
	Authorize func(record *catalog.Queue) error
	// Timing, if it is not nil, is updated by Delete. It sums up the time from the receive of each message to its delete.
	Timing *DeleteTiming
	// Actor may be nil.
	Actor Actor
}

// Actor names the sender of a request, for the trails of messages. It is asked only if a queue needs the name.
type Actor interface {
	ActorFor(record *catalog.Queue) queue.Actor
	// ReportsFailure reports whether the result of ActorFor has a Failure.
	ReportsFailure() bool
}

// actorFor returns the queue.Command.Actor for a kind of command.
func (c *Caller) actorFor(kind queue.Kind, record *catalog.Queue) queue.Actor {
	if c.Actor == nil || !record.HasLeader() {
		return queue.Actor{}
	}
	keeps := record.Attributes.KeepDeleted > 0
	mayDie := record.Attributes.RedrivePolicy != ""
	var isNeeded bool
	switch kind {
	case queue.KindReceive, queue.KindTake:
		isNeeded = keeps || mayDie
	case queue.KindDelete, queue.KindPurge:
		isNeeded = keeps
	case queue.KindVisibility, queue.KindSend:
		isNeeded = c.Actor.ReportsFailure()
	}
	if !isNeeded {
		return queue.Actor{}
	}
	return c.Actor.ActorFor(record)
}

// Client routes requests to the partitions of queues. Its methods may be called concurrently.
type Client struct {
	clock   node.Clock
	records Records
	backend Backend
	tasks   *node.Tasks
	caller  Caller // see For
	// OnMissingKeys, if it is not nil, is called when a receive has skipped encrypted messages because the receiver lacks
	// their keys, even if it returns other messages. It must not block, and must be set before the first call.
	OnMissingKeys func(record *catalog.Queue, dataKeys []uint64)
	// AllowRestoring lets the Client use queues that are being restored. It must be set before the first call.
	AllowRestoring bool
	// sends and receives count requests, to spread them over the partitions of a queue. With one shared counter, an
	// application that alternates between sends and receives could always reach the same partition.
	sends, receives *atomic.Uint64
	// waitCtx is cancelled when long polls must stop waiting.
	waitCtx     context.Context
	cancelWaits context.CancelFunc
}

// NewClient returns a Client.
func NewClient(host node.Host, records Records, backend Backend) *Client {
	c := &Client{
		clock: host.Clock, records: records, backend: backend, tasks: host.Tasks.Group(),
		sends: new(atomic.Uint64), receives: new(atomic.Uint64),
	}
	c.waitCtx, c.cancelWaits = context.WithCancel(context.Background())
	return c
}

// For returns a copy of the client that works on behalf of a caller, and looks up newer records of queues in records.
func (c *Client) For(caller Caller, records Records) *Client {
	clone := *c
	clone.caller = caller
	clone.records = records
	return &clone
}

// StopWaiting ends all current and future long polls: they return the messages that are available, or none. A receive
// that has reached a partition still returns its messages, because the partition has delivered them.
func (c *Client) StopWaiting() { c.cancelWaits() }

// Close cancels the requests in flight and waits for them.
func (c *Client) Close() {
	c.cancelWaits()
	c.tasks.Stop()
}

// A command carries the version of the queue's settings that its sender knows. A partition with another version rejects
// the command, which then has no effect. There are three ways to send a command:
//
//	attempt       sends it once, with the version of a record
//	do            configures the partition or reloads the record, and retries, until both have the same version
//	doAndFollow   also waits while the partition migrates or is split, and follows it to its new slot

// retriesMax bounds the attempts of one command while the caller and the partition have different versions of the
// settings. One change of a queue causes at most two retries. If changes come too fast, the command fails with
// backend.ErrUnavailable.
const retriesMax = 5

// do executes a command on one partition of a queue. If the record and the partition have different versions of the
// settings, it first updates the older one. The result's code is queue.Misrouted if the partition is migrating or being
// split, or if some messages of the command now belong to another partition.
func (c *Client) do(
	ctx context.Context, record *catalog.Queue, partition int, command *queue.Command,
) (*queue.Result, error) {
	for range retriesMax {
		result, err := c.attempt(ctx, record, partition, command)
		if err != nil {
			return nil, err
		}
		switch result.Code {
		case queue.NeedSettings: // the partition has older settings than the record, or none
			configured, err := c.attempt(ctx, record, partition, configureCommand(record))
			if err != nil || configured.Code == queue.Misrouted {
				return configured, err
			}
		case queue.StaleSettings: // the record is the older one
			c.records.Invalidate(record.Account, record.Name, record.Version+1)
			newer, err := c.currentRecord(ctx, record)
			if err != nil {
				return nil, err
			}
			if err := checkUnchanged(command, record, newer); err != nil {
				return nil, err
			}
			record = newer
		default:
			return result, nil
		}
	}
	return nil, fmt.Errorf("%w: queue %s is changing too often", backend.ErrUnavailable, record.Name)
}

// checkUnchanged returns ErrChanged if a send or a receive was built for attributes that differ in the newer record.
// For example, a message may now be too large, or a receive may now have to wait.
func checkUnchanged(command *queue.Command, record, newer *catalog.Queue) error {
	if command.Kind.Has(queue.UsesAttributes) && newer.Attributes != record.Attributes {
		return ErrChanged
	}
	return nil
}

// attempt sends a copy of template once, to the slot that the queue's record names for the partition.
func (c *Client) attempt(
	ctx context.Context, record *catalog.Queue, partition int, template *queue.Command,
) (*queue.Result, error) {
	// A queue that is being restored from a backup can be deleted, but not used.
	if record.Restoring && !c.AllowRestoring && template.Kind != queue.KindDrop {
		// The next request must load the record again, because the restore may be complete by then.
		c.records.Invalidate(record.Account, record.Name, record.Version+1)
		return nil, ErrRestoring
	}
	command := *template
	command.Partition = IDOf(record, partition)
	command.SettingsVersion = record.Version
	command.Actor = c.caller.actorFor(command.Kind, record)
	useQueueVisibility(&command, record)
	if c.caller.Payer != record.Account { // the owner is the default payer, and need not be named
		command.Payer = c.caller.Payer
	}
	result, err := c.backendOf(record).Do(ctx, c.caller.Call, record.Slots[partition], &command)
	if err != nil {
		return nil, fmt.Errorf("%v on partition %v: %w", command.Kind, command.Partition, err)
	}
	switch result.Code {
	case queue.QueueDropped:
		c.records.Invalidate(record.Account, record.Name, record.Version+1)
		return nil, ErrReplaced
	case queue.Overloaded: // *backend.Client reports this as an error instead, but a Backend need not
		return nil, ErrOverloaded
	case queue.BadCommand:
		return nil, fmt.Errorf("%v on partition %v: %w", command.Kind, command.Partition, ErrInvalid)
	}
	return result, nil
}

// useQueueVisibility gives a receive the queue's current visibility timeout, which may have changed during a long poll.
// It does so only if QueueVisibility is set, which means that the client has not chosen its own timeout.
func useQueueVisibility(c *queue.Command, record *catalog.Queue) {
	visibilityMs := int64(record.Attributes.VisibilityTimeout) * 1000
	usesDefault := c.Receive != nil && c.Receive.QueueVisibility
	if usesDefault && c.Receive.VisibilityMs != visibilityMs {
		changed := *c.Receive // a copy, because other commands share the original
		changed.VisibilityMs = visibilityMs
		c.Receive = &changed
	}
}

// backendOf returns what serves the partitions of a queue. The replication mode of a queue never changes.
func (c *Client) backendOf(record *catalog.Queue) backend.Partitions {
	if record.HasLeader() {
		return c.backend
	}
	return c.backend.Leaderless()
}

// IDOf returns the id of a partition of a queue. A leaderless queue has a single partition. Its id has a reserved
// partition number, which encodes the replication mode.
func IDOf(record *catalog.Queue, partition int) queue.PartitionID {
	switch record.Attributes.Replication {
	case catalog.ReplicateLeaderless: // acknowledged when two hosts have the message on disk
		partition = queue.Leaderless
	case catalog.ReplicateAsynchronous: // leaderless too, but acknowledged when one host has it
		partition = queue.Asynchronous
	}
	return queue.PartitionID{Queue: record.ID, Partition: uint16(partition)}
}
