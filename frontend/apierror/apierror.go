// Package apierror has the errors that the API returns to clients: the table of error codes, and the details that may
// be logged about each. The frontend and its services share it.
package apierror

import (
	"strings"

	"chasqui/frontend/protocol"
)

// Kind is one row of the error catalogue.
type Kind struct {
	// Type is the name of the error in the JSON protocol, and Code that in the Query protocol.
	Type, Code string
	// Status is the HTTP status.
	Status int
	// Sender is true if the request is at fault, and false if the service is.
	Sender bool
}

// Throttles reports whether the kind stands for a rate limit or a cap, in any API.
func (k *Kind) Throttles() bool { return k == Throttled || k.Status == TooManyRequests.Status }

// The error catalogue of SQS. No other file names one of its codes. Kinds are compared by their addresses.
// "make reference" copies the comments to docs/reference/errors.md.
var (
	// QueueDoesNotExist means that there is no such queue. Check the name and the account in the queue URL.
	QueueDoesNotExist = &Kind{"QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", 400, true}
	// QueueNameExists means that the queue exists with other attributes. Change them with `SetQueueAttributes`.
	QueueNameExists = &Kind{"QueueNameExists", "QueueAlreadyExists", 400, true}
	// QueueDeletedRecently means that a queue of this name was just deleted. By default, the name is free again after 60
	// seconds (`--cooldown`).
	QueueDeletedRecently = &Kind{"QueueDeletedRecently", "AWS.SimpleQueueService.QueueDeletedRecently", 400, true}
	// PurgeInProgress means that the queue was just purged. By default, it can be purged again after 60 seconds
	// (`--cooldown`).
	PurgeInProgress = &Kind{"PurgeQueueInProgress", "AWS.SimpleQueueService.PurgeQueueInProgress", 403, true}
	// InvalidParameter means that a parameter is out of range, or does not apply to this queue or message.
	InvalidParameter = &Kind{"InvalidParameterValueException", "InvalidParameterValue", 400, true}
	// MissingParameter means that a required parameter is missing, such as `MessageGroupId` for a FIFO queue.
	MissingParameter = &Kind{"MissingRequiredParameterException", "MissingParameter", 400, true}
	// InvalidAttributeName means that the attribute does not exist, or not for this type of queue. A request that enables
	// two types of encryption also gets this error.
	InvalidAttributeName = &Kind{"InvalidAttributeName", "InvalidAttributeName", 400, true}
	// InvalidAttributeValue means that the value of a queue attribute is invalid.
	InvalidAttributeValue = &Kind{"InvalidAttributeValue", "InvalidAttributeValue", 400, true}
	// InvalidContents means that the message has a character that SQS does not allow. Encode binary data, for example as
	// Base64.
	InvalidContents = &Kind{"InvalidMessageContents", "InvalidMessageContents", 400, true}
	// ReceiptHandleInvalid means that the receipt handle is malformed, or belongs to another queue. In a batch, it can
	// also mean that the handle has expired, or that the message is no longer in flight.
	ReceiptHandleInvalid = &Kind{"ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 404, true}
	// OverLimit means that a limit is reached, such as on messages in flight or schedules (docs/limits.md).
	OverLimit = &Kind{"OverLimit", "OverLimit", 403, true}
	// EmptyBatch means that the batch has no entries.
	EmptyBatch = &Kind{"EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest", 400, true}
	// TooManyEntries means that the batch has more than ten entries.
	TooManyEntries = &Kind{"TooManyEntriesInBatchRequest", "AWS.SimpleQueueService.TooManyEntriesInBatchRequest",
		400, true}
	// IDsNotDistinct means that two entries of a batch have the same ID.
	IDsNotDistinct = &Kind{"BatchEntryIdsNotDistinct", "AWS.SimpleQueueService.BatchEntryIdsNotDistinct", 400, true}
	// InvalidEntryID means that an entry's ID is too long, or has an invalid character.
	InvalidEntryID = &Kind{"InvalidBatchEntryId", "AWS.SimpleQueueService.InvalidBatchEntryId", 400, true}
	// BatchTooLong means that the messages of a batch are too large together. Split the batch.
	BatchTooLong = &Kind{"BatchRequestTooLong", "AWS.SimpleQueueService.BatchRequestTooLong", 400, true}
	// UnknownKey means that the cluster does not know the access key, or no longer accepts it.
	UnknownKey = &Kind{"UnrecognizedClientException", "InvalidClientTokenId", 403, true}
	// WrongSignature means that the secret key is wrong, the client's clock is wrong, or a proxy has changed the request.
	WrongSignature = &Kind{"InvalidSignatureException", "SignatureDoesNotMatch", 403, true}
	// MalformedSignature means that the signature is malformed.
	MalformedSignature = &Kind{"IncompleteSignatureException", "IncompleteSignature", 400, true}
	// ExpiredKey means that the credentials have expired. Get new ones.
	ExpiredKey = &Kind{"ExpiredTokenException", "ExpiredToken", 403, true}
	// OldSignature means that the request uses an old signature version. Sign it with Signature Version 4.
	OldSignature = &Kind{"InvalidSecurity", "InvalidSecurity", 403, true}
	// NoSignature means that a request to STS is not signed. Give the client an access key. An unsigned request for a
	// queue gets `AccessDenied` instead, unless the queue's policy allows it.
	NoSignature = &Kind{"MissingAuthenticationToken", "MissingAuthenticationToken", 403, true}
	// AccessDenied means that no policy allows the action, or a policy denies it (docs/security/access.md). The message
	// names any other cause, such as deletion protection, a disabled account, or an origin or host name that is not
	// allowed.
	AccessDenied = &Kind{"AccessDeniedException", "AccessDenied", 403, true}
	// KeyNotFound means that the queue's key does not exist. Check `KmsMasterKeyId` and `--kms`.
	KeyNotFound = &Kind{"KmsNotFound", "KMS.NotFoundException", 400, true}
	// KeyAccessDenied means that the key management service does not let chasqui use the queue's key
	// (docs/security/encryption.md#kms-keys).
	KeyAccessDenied = &Kind{"KmsAccessDenied", "KMS.AccessDeniedException", 400, true}
	// KeyDisabled means that the queue's key is disabled.
	KeyDisabled = &Kind{"KmsDisabled", "KMS.DisabledException", 400, true}
	// KeyInvalidState means that the queue's key is in an unusable state.
	KeyInvalidState = &Kind{"KmsInvalidState", "KMS.InvalidStateException", 400, true}
	// KeyInvalidUsage means that the queue's key is not a key for encryption.
	KeyInvalidUsage = &Kind{"KmsInvalidKeyUsage", "KMS.InvalidKeyUsageException", 400, true}
	// Unsupported means that the action is not possible for this queue, such as a send to a consumer group.
	Unsupported = &Kind{"UnsupportedOperation", "AWS.SimpleQueueService.UnsupportedOperation", 400, true}
	// NoSuchResource means that an ARN or the handle of a move task refers to nothing.
	NoSuchResource = &Kind{"ResourceNotFoundException", "ResourceNotFoundException", 404, true}
	// InvalidAction means that the endpoint has no action of this name.
	InvalidAction = &Kind{"InvalidAction", "InvalidAction", 400, true}
	// UnknownOperation means that the request names no action of this service.
	UnknownOperation = &Kind{"UnknownOperationException", "UnknownOperationException", 404, true}
	// PreconditionFailed means that a conditional update found other settings than it expected, and changed nothing. Read
	// the settings again.
	PreconditionFailed = &Kind{"PreconditionFailed", "PreconditionFailed", 412, true}
	// Serialization means that the request cannot be parsed.
	Serialization = &Kind{"SerializationException", "MalformedInput", 400, true}
	// BodyTooLarge means that the HTTP request body is too large.
	BodyTooLarge = &Kind{"RequestEntityTooLarge", "RequestEntityTooLarge", 413, true}
	// RequestTimeout means that the request body did not arrive in time. The request had no effect.
	RequestTimeout = &Kind{"RequestTimeout", "RequestTimeout", 408, true}
	// Throttled means that a rate limit or a cap on stored bytes is reached. Retry with backoff, and run `chasqui status`.
	Throttled = &Kind{"RequestThrottled", "RequestThrottled", 403, true}
	// TooManyRequests means that a webhook is throttled. Its sender would not retry a 403.
	TooManyRequests = &Kind{"RequestThrottled", "RequestThrottled", 429, true}
	// WrongMethod means that a webhook was not sent as a POST (docs/webhooks.md).
	WrongMethod = &Kind{"MethodNotAllowed", "MethodNotAllowed", 405, true}
	// Unavailable means that the cluster cannot execute the request now, for example for lack of a quorum, memory or disk
	// space. Retry it. Unless the header `Chasqui-Outcome` is `not-carried-out`, a retried send can create a duplicate.
	Unavailable = &Kind{"ServiceUnavailable", "ServiceUnavailable", 503, false}
	// InternalFailure means that the request hit a bug in chasqui. Report it, with the frontend's log lines for
	// the request ID.
	InternalFailure = &Kind{"InternalFailure", "InternalFailure", 500, false}
)

// Error is an error in the words of the API.
type Error struct {
	Kind    *Kind
	Message string
	// Reason is the part of Message that says why a value is invalid. It does not quote the request, so operators may see
	// it. It is "" if Message has no such part.
	Reason string
	// Outcome is stated for the kind Unavailable.
	Outcome protocol.Outcome
}

// New returns an error of a kind.
func New(kind *Kind, message string) *Error { return &Error{Kind: kind, Message: message} }

// Because returns an error whose message ends with a reason, in the manner of AWS.
func Because(kind *Kind, message, reason string) *Error {
	return &Error{Kind: kind, Message: message + " Reason: " + reason, Reason: reason}
}

// NotCarriedOut returns an error of the kind Unavailable, for a request that has certainly not taken effect, and never
// will. The manual tells users to look for "not carried out" in the message.
func NotCarriedOut(message string) *Error {
	return &Error{Kind: Unavailable, Message: message, Outcome: protocol.OutcomeNotCarriedOut}
}

// Error returns the error's type and message.
func (e *Error) Error() string { return e.Kind.Type + ": " + e.Message }

// Fault returns the error as the client sees it.
func (e *Error) Fault() protocol.Fault {
	// The message may quote a header, which can have any bytes.
	f := protocol.Fault{Type: e.Kind.Type, Code: e.Kind.Code, Message: strings.ToValidUTF8(e.Message, "\ufffd"),
		Sender: e.Kind.Sender, Status: e.Kind.Status, Outcome: e.Outcome,
		Temporary: e.Kind.Throttles() || e.Kind == Unavailable || e.Kind == RequestTimeout}
	if e.Kind == QueueDoesNotExist {
		f.QueryMessage = noQueueInQuery
	}
	return f
}

// EntryFault is Fault for an entry of a batch. Clients drop an entry for which the sender is at fault, so a temporary
// error must not blame the sender.
func (e *Error) EntryFault() protocol.Fault {
	f := e.Fault()
	if f.Temporary && f.Sender {
		f.Sender = false
		f.Message += " The entry was not carried out."
		f.Outcome = protocol.OutcomeNotCarriedOut
	}
	return f
}

// noQueueInQuery is the message for a missing queue in the Query protocol. No other message differs between the
// protocols.
const noQueueInQuery = "The specified queue does not exist for this wsdl version."

// Convertible is an error of another API, which has its own codes.
type Convertible interface {
	error
	APIError() *Error
}

// Errors for which the service is at fault.
var (
	// ErrNotDone is for requests that have certainly not taken effect, and never will.
	ErrNotDone = NotCarriedOut("The service is not available now. The request was not carried out. Try again.")
	// ErrOverloaded is ErrNotDone for a frontend or a slot that is at one of its limits.
	ErrOverloaded = NotCarriedOut("The service is overloaded. The request was not carried out. Try again.")
	// ErrUnknownOutcome is for all other requests that may succeed when they are repeated.
	ErrUnknownOutcome = &Error{Kind: Unavailable, Outcome: protocol.OutcomeUnknown,
		Message: "The service could not complete the request in time; it may or may not have taken effect. Try again."}
	// ErrInternal is for bugs.
	ErrInternal = New(InternalFailure, "The request could not be completed because of an internal error.")
)

// InvalidAttribute says that an attribute cannot have a value. reason may be "".
func InvalidAttribute(name, reason string) error {
	message := "Invalid value for the parameter " + name + "."
	if reason == "" {
		return New(InvalidAttributeValue, message)
	}
	return Because(InvalidAttributeValue, message, reason)
}

// MissingResource says that the ARN in a parameter names nothing.
func MissingResource(parameter string) error {
	return New(NoSuchResource, "The resource that you specified for the "+parameter+" parameter doesn't exist.")
}

// ErrNoAudit refuses an action whose only audit record would be a line of a log that is not written.
var ErrNoAudit = NotCarriedOut("The request was not carried out, because its audit record cannot be written. " +
	"Try again later.")
