package extension

import (
	"context"
	"errors"
	"slices"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/encryption"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Queues is how workers reach queues when no client asks for it. No policy is asked: the owner of a queue needed the
// rights when the work was set up. The work counts against the limits of the queue's account, and is logged and traced
// like a request. The methods may be called concurrently. What they store is on the disks of a majority when they
// return.
type Queues interface {
	// Receive takes messages. Error: ErrQueueChanged if the queue has other attributes than the record, or was replaced.
	Receive(ctx context.Context, record *catalog.Queue, request *protocol.ReceiveMessageRequest) (
		[]protocol.ReceivedMessage, error)
	// Delete deletes received messages, and ChangeVisibility sets their timeouts. Both return the entries that failed.
	Delete(ctx context.Context, key metadata.QueueKey, entries []protocol.DeleteEntry) ([]protocol.FailedEntry, error)
	ChangeVisibility(ctx context.Context, key metadata.QueueKey, entries []protocol.VisibilityEntry) (
		[]protocol.FailedEntry, error)
	// Send stores the messages that follow the rules of SendMessageBatch, and returns the others. Error: ErrQueueChanged.
	Send(ctx context.Context, record *catalog.Queue, messages []protocol.OutgoingMessage) ([]protocol.FailedEntry, error)
	// Import stores messages that keep the IDs and times which they had elsewhere. If the queue has a newer record,
	// recheck gets it, unless recheck is nil. Error: ErrQueueChanged, or that of recheck.
	Import(ctx context.Context, record *catalog.Queue, messages *queue.Fetch, recheck func(*catalog.Queue) error) error
	// Encode turns a message of a sender into what a partition stores. encrypter encrypts it, unless it is nil.
	Encode(record *catalog.Queue, encrypter *encryption.Encrypter, sender string, m *protocol.OutgoingMessage) queue.Send
	Appender
	// Overdraft returns an Appender that may exceed rates, and caps and shares by a little (backend.Overdraw).
	Overdraft() Appender
}

// Appender stores messages in the queue of a record that belongs to a service.
type Appender interface {
	// Append stores messages without the checks of a send, and without the limit of the account. They are encrypted with
	// a key of a KMS, unless key is "". Each message that is not stored has an error, which is a
	// metadata.ErrUnknownOutcome if it may be stored.
	Append(ctx context.Context, record *catalog.Queue, key string, messages []*protocol.OutgoingMessage) (
		[]queue.Sent, []error)
}

// ErrQueueChanged means that a record is outdated. The worker must read it again: the messages may have to go to
// another address, or to none.
var ErrQueueChanged = errors.New("the queue was changed")

// permanentKinds are the errors after which a worker does not try a message again: the faults of the message itself,
// and those that docs/topics.md names. Every other error waits, also if the API blames the sender for it, as it does
// for the refusals of a key service. frontend/services/fate_test.go has the table of all errors.
var permanentKinds = []*apierror.Kind{
	apierror.InvalidParameter, apierror.MissingParameter, apierror.InvalidContents, apierror.Unsupported,
	apierror.BatchTooLong, apierror.ReceiptHandleInvalid, apierror.QueueDoesNotExist, apierror.AccessDenied,
}

// IsPermanent reports whether an entry of a batch would fail again with this error.
func IsPermanent(fault *protocol.Fault) bool {
	return slices.ContainsFunc(permanentKinds, func(kind *apierror.Kind) bool { return kind.Type == fault.Type })
}
