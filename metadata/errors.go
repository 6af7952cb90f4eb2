package metadata

import (
	"cmp"
	"errors"
	"fmt"

	"chasqui/metadata/catalog"
	"chasqui/node/rpc"
)

// Errors of Client and Cache. Test for them with errors.Is. A request that fails has changed nothing, unless the error
// is ErrUnknownOutcome.
var (
	// ErrNoSuchQueue means that no queue has this name.
	ErrNoSuchQueue = errors.New("no such queue")
	// ErrQueueExists means that a queue with this name exists and has different attributes. The error is a
	// *QueueExistsError.
	ErrQueueExists = errors.New("queue exists with other attributes")
	// ErrDeletedRecently means that a queue with this name was deleted within the cooldown of 60 s.
	ErrDeletedRecently = errors.New("a queue of this name was deleted recently")
	// ErrPurgeInProgress means that the queue was purged within the cooldown of 60 s.
	ErrPurgeInProgress = errors.New("the queue was purged recently")
	// ErrInvalidAttribute means that an attribute cannot have this value. The error is an *InvalidAttributeError.
	ErrInvalidAttribute = errors.New("invalid attribute value")
	// ErrMissingTarget means that the only mistake of a change is its catalog.MissingTarget.
	ErrMissingTarget = errors.New("the dead-letter queue does not exist")
	// ErrConflict means that a conditional change failed, because the record no longer has the expected version.
	ErrConflict = errors.New("it was changed concurrently")
	// ErrPreparing means that a queue cannot grow yet, because its partition is still preparing the split.
	ErrPreparing = errors.New("the split is being prepared")
	// ErrTooManyTags means that the queue would have more than catalog.TagsMax tags.
	ErrTooManyTags = errors.New("too many tags")
	// ErrProtected means that the queue is protected against deletion, and the deletion was not forced.
	ErrProtected = errors.New("the queue is protected against deletion")
	// ErrNotRestorable means that no deleted queue of this name can be restored.
	ErrNotRestorable = errors.New("no queue to restore")
	// ErrNameTaken means that a deleted queue cannot be restored, because another queue now has its name.
	ErrNameTaken = errors.New("a queue of this name exists")
	// ErrIdentityExists means that the account, user or access key to be created already exists.
	ErrIdentityExists = errors.New("identity exists")
	// ErrNoSuchIdentity means that the account, user or access key does not exist, or its owner does not. It is also the
	// error for an unknown host or cell.
	ErrNoSuchIdentity = errors.New("no such identity")
	// ErrInUse means that the object to be removed is still needed, such as an account that still has users or queues.
	ErrInUse = errors.New("identity in use")
	// ErrTooManyKeys means that a user, or the root of an account, has catalog.ActiveKeysMax active keys.
	ErrTooManyKeys = errors.New("too many active keys")
	// ErrLimitReached means that the catalog is full.
	ErrLimitReached = errors.New("limit of the metadata service reached")
	// ErrInvalidRequest means that the request can never succeed, because the caller made a mistake.
	ErrInvalidRequest = errors.New("invalid metadata request")
	// ErrUnavailable means that the service could not be reached in time. Nothing was changed.
	ErrUnavailable = errors.New("metadata service is unavailable")
	// ErrUnknownOutcome means that a write was sent, and no response came in time. It may or may not take effect.
	ErrUnknownOutcome = errors.New("outcome of the metadata change is unknown")
	// ErrRefused means that the metadata service rejects this host, because its ID is registered with a different data
	// directory, or because its binary is too old.
	ErrRefused = errors.New("refused by the metadata service")
	// ErrOutdated means that the data directory lacks data that the host had stored earlier, for example because it is an
	// old copy. No process may serve from this directory. The error is also an ErrRefused.
	ErrOutdated = fmt.Errorf("%w: outdated data directory", ErrRefused)
)

// QueueExistsError names an attribute in which an existing queue differs from the one to be created. errors.Is
// reports it as ErrQueueExists.
type QueueExistsError struct{ Attribute string }

// Error names the attribute.
func (e *QueueExistsError) Error() string {
	return fmt.Sprintf("queue exists with a different value for attribute %s", e.Attribute)
}

// Is makes errors.Is(err, ErrQueueExists) hold.
func (e *QueueExistsError) Is(target error) bool { return target == ErrQueueExists }

// InvalidAttributeError names the attribute that cannot have the given value, and says why. errors.Is reports it as
// ErrInvalidAttribute.
type InvalidAttributeError struct{ Attribute, Reason string }

// Error names the attribute and the reason.
func (e *InvalidAttributeError) Error() string {
	return fmt.Sprintf("invalid value for attribute %s: %s", e.Attribute, e.Reason)
}

// Is makes errors.Is(err, ErrInvalidAttribute) hold.
func (e *InvalidAttributeError) Is(target error) bool { return target == ErrInvalidAttribute }

// LevelError means that a request needs a higher feature level than the cluster has. The level is the protocol version
// on which all hosts agree, and rises after a rolling upgrade. errors.Is reports the error as ErrUnavailable.
type LevelError struct{ Level int }

// Error names the level, and tells the operator what to do.
func (e *LevelError) Error() string {
	return fmt.Sprintf("all hosts must run a version of level %d first, and the cluster must have reached this level: "+
		"chasqui status shows what is blocking it", e.Level)
}

// Is makes errors.Is(err, ErrUnavailable) hold.
func (e *LevelError) Is(target error) bool { return target == ErrUnavailable }

// NeededLevel returns the level in a LevelError, or in the response of a metadata host. It is 0 for other errors.
func NeededLevel(err error) int {
	if tooLow, ok := errors.AsType[*LevelError](err); ok {
		return tooLow.Level
	}
	if remote, ok := errors.AsType[*rpc.RemoteError](err); ok {
		return remote.NeededLevel
	}
	return 0
}

// detailedError is one of the sentinel errors above, with the catalog's own explanation as its entire text.
type detailedError struct {
	kind   error
	detail string
}

// Error returns the explanation.
func (e *detailedError) Error() string { return e.detail }

// Unwrap makes errors.Is hold for the kind.
func (e *detailedError) Unwrap() error { return e.kind }

// ResultError returns the error for a result, or nil if its code is OK.
func ResultError(r *catalog.Result) error {
	detail := cmp.Or(r.Detail, r.Code.String()) // the cached result of a retry may have no text
	switch r.Code {
	case catalog.OK:
		return nil
	case catalog.Protected:
		return ErrProtected
	case catalog.NotRestorable:
		return fmt.Errorf("%w: %s", ErrNotRestorable, detail)
	case catalog.QueueExists:
		if r.Attribute == "" { // only a rejected RestoreQueue names no attribute
			return fmt.Errorf("%w: %s", ErrNameTaken, detail)
		}
		return &QueueExistsError{Attribute: r.Attribute}
	case catalog.NoSuchQueue:
		return ErrNoSuchQueue
	case catalog.DeletedRecently:
		return ErrDeletedRecently
	case catalog.PurgeInProgress:
		return ErrPurgeInProgress
	case catalog.InvalidAttribute:
		return &InvalidAttributeError{Attribute: r.Attribute, Reason: r.Detail}
	case catalog.NoSuchTarget:
		return ErrMissingTarget
	case catalog.TooManyTags:
		return ErrTooManyTags
	case catalog.Conflict:
		return &detailedError{ErrConflict, detail}
	case catalog.Preparing:
		return &detailedError{ErrPreparing, detail}
	case catalog.NotReady:
		return fmt.Errorf("%w: %s", ErrUnavailable, detail)
	case catalog.IdentityExists:
		return &detailedError{ErrIdentityExists, detail}
	case catalog.NoSuchIdentity:
		return &detailedError{ErrNoSuchIdentity, detail}
	case catalog.InUse:
		return &detailedError{ErrInUse, detail}
	case catalog.TooManyKeys:
		return &detailedError{ErrTooManyKeys, detail}
	case catalog.LimitReached:
		return fmt.Errorf("%w: %s", ErrLimitReached, detail)
	default:
		return fmt.Errorf("%w: %s: %s", ErrInvalidRequest, r.Code, r.Detail)
	}
}
