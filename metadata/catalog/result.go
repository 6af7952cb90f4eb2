package catalog

import (
	"fmt"

	"chasqui/node/msgpack"
)

// Code says how a command ended.
type Code uint8

// The results of commands. The numbers are part of the snapshot and RPC formats.
const (
	// OK: the command took effect, or there was nothing to do.
	OK Code = 0
	// QueueExists: a queue with this name exists, and has a different value for Result.Attribute.
	QueueExists Code = 1
	// NoSuchQueue: no queue has this name.
	NoSuchQueue Code = 2
	// DeletedRecently: a queue with this name was deleted, and the cooldown for reusing the name has not ended.
	DeletedRecently Code = 3
	// PurgeInProgress: the queue was purged, and the cooldown between purges has not ended.
	PurgeInProgress Code = 4
	// InvalidAttribute: the value for Result.Attribute is not allowed. Result.Detail says why.
	InvalidAttribute Code = 5
	// TooManyTags: the queue would have more than TagsMax tags.
	TooManyTags Code = 6
	// NotReady: the cluster cannot execute the command yet, for example because no backend hosts store queues yet. This
	// result is not cached, so a retry is executed again.
	NotReady Code = 7
	// LimitReached: the command would exceed a limit of the catalog. Result.Detail names the limit.
	LimitReached Code = 8
	// WrongIncarnation: a host with this ID is registered with a different data directory.
	WrongIncarnation Code = 9
	// AlreadyAssigned: the slots (the Raft groups that store queues) are already assigned to other hosts.
	AlreadyAssigned Code = 10
	// BadCommand: the command cannot be decoded, or refers to something that does not exist. Result.Detail says more.
	BadCommand Code = 11
	// Conflict: the state is not what the command expects. For example, the record's version is not Command.IfVersion.
	Conflict Code = 12
	// Protected: the queue is protected against deletion, and the deletion was not forced.
	Protected Code = 13
	// NotRestorable: no deleted queue with this name or ID can be restored. Result.Detail says why.
	NotRestorable Code = 14
	// IdentityExists: the account, user or access key to be created exists, or another access key has the same ID.
	IdentityExists Code = 15
	// NoSuchIdentity: the account, user or access key does not exist, or its owner does not. The code is also used for an
	// unknown host, invitation or cell.
	NoSuchIdentity Code = 16
	// InUse: the object is still needed. For example, a user cannot be deleted while it has access keys.
	InUse Code = 17
	// TooManyKeys: the user or account already has ActiveKeysMax active access keys.
	TooManyKeys Code = 18
	// KeyRevoked: the key with which a host tries to join was revoked, so the host needs a new key.
	KeyRevoked Code = 19
	// NoSuchTarget: the command's only mistake is that its RedrivePolicy is MissingTarget.
	NoSuchTarget Code = 20
	// Preparing: a partition is preparing the split that the command needs. The sender should repeat the command.
	// Result.Detail has the progress. The catalog itself never returns this code.
	Preparing Code = 21

	codeMax = Preparing
)

var codeNames = [...]string{"ok", "queue exists", "no such queue", "deleted recently", "purge in progress",
	"invalid attribute", "too many tags", "not ready", "limit reached", "wrong incarnation", "already assigned",
	"bad command", "conflict", "protected", "not restorable", "identity exists", "no such identity", "in use",
	"too many keys", "key revoked", "no such target", "preparing"}

// String returns the code's name.
func (c Code) String() string {
	if c > codeMax {
		return fmt.Sprintf("code %d", uint8(c))
	}
	return codeNames[c]
}

// Result is the outcome of a command. It is immutable.
type Result struct {
	Code Code
	// Queue is the queue's record after CreateQueue, SetAttributes, MarkPurged or RestoreQueue, and its last record after
	// DeleteQueue. It is nil unless Code is OK.
	Queue *Queue
	// Attribute names the attribute that QueueExists and InvalidAttribute are about.
	Attribute string
	// Detail explains the code to a person. It is "" if the code needs no explanation.
	//
	// It is not replicated state, so code must not depend on it (requests.go).
	Detail string
}

// rejected returns the result of a command that the catalog does not execute. format and args give the Detail.
func rejected(code Code, format string, args ...any) *Result {
	return &Result{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// invalidAttribute returns the rejection of an attribute's value.
func invalidAttribute(name, reason string) *Result {
	return &Result{Code: InvalidAttribute, Attribute: name, Detail: reason}
}

const detailBytesMax = 1024

// Fields implements msgpack.Record.
func (r *Result) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Number(&r.Code, uint64(codeMax))
	f.Optional(&r.Queue)
	f.String(&r.Attribute, NameBytesMax)
	f.Cut(&r.Detail, detailBytesMax)
}
