package frontend

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/encryption"
	"chasqui/frontend/protocol"
	"chasqui/frontend/webpage"
	"chasqui/metadata"
	"chasqui/node/rpc"
)

// This file has the errors that clients get. Many texts are exactly those of AWS, because applications match them.
// apiErrorOf converts the errors of all other packages. Package apierror has the error codes and HTTP statuses.

// Evidence:
//   - From AWS's documentation: the texts of OverLimit, RequestThrottled, UnsupportedOperation and InternalFailure.
//   - From moto, a mock of AWS: the texts of EmptyBatchRequest and BatchEntryIdsNotDistinct. As in moto, DeleteQueue
//     fails for a missing queue, and ends waiting long polls.
//   - The SDKs' model also has the error MessageNotInflight, but AWS responds with InvalidParameterValue instead.

// Errors with a fixed text.
var (
	errQueueDoesNotExist = apierror.New(apierror.QueueDoesNotExist, "The specified queue does not exist.")
	errDeletedRecently   = apierror.New(apierror.QueueDeletedRecently,
		"You must wait 60 seconds after deleting a queue before you can create another with the same name.")
	errNoAccountInPath = apierror.New(apierror.MissingParameter,
		"The request must contain the parameter QueueUrl. The request path does not identify a queue, "+
			"because an account ID must have 12 digits.")
	errInvalidQueueName = apierror.New(apierror.InvalidParameter,
		"Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length")
	errInvalidFifoName = apierror.New(apierror.InvalidParameter, "The name of a FIFO queue can only include alphanumeric "+
		"characters, hyphens, or underscores, must end with .fifo suffix and be 1 to 80 in length.")
	errTwoEncryptions = apierror.New(apierror.InvalidAttributeName,
		"You can use one type of server-side encryption (SSE) at one time. You can either enable KMS SSE or SQS SSE.")
	errInvalidContents = apierror.New(apierror.InvalidContents, protocol.InvalidCharacters)
	errNoDeduplication = apierror.New(apierror.InvalidParameter, "The queue should either have ContentBasedDeduplication "+
		"enabled or MessageDeduplicationId provided explicitly")
	errNeedsDeduplication = apierror.New(apierror.InvalidParameter, "The queue delivers exactly once ("+deliveryAttribute+
		"): every message needs a MessageDeduplicationId.")
	errInvalidEntryID = apierror.New(apierror.InvalidEntryID,
		"A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be "+
			"at most 80 letters long.")
	errOverLimit = apierror.New(apierror.OverLimit,
		"Too many messages are in flight in this queue: receive fewer, or delete the processed messages.")
	errNoDeleteQueue = apierror.New(apierror.AccessDenied,
		"DeleteQueue is disabled on this server (--no-delete-queue). An administrator can delete queues with: "+
			"chasqui queue delete --admin")
	errProtected = apierror.New(apierror.AccessDenied, "The queue is protected against deletion. Set its attribute "+
		protectionAttribute+
		" to false first, or ask an administrator to run: chasqui queue delete --admin --force")
	errPurgeProtected = apierror.New(apierror.AccessDenied,
		"The queue is protected against deletion, and so are its messages. To purge it, set its "+
			"attribute "+protectionAttribute+" to false first.")
	errCrossOrigin = apierror.New(apierror.AccessDenied,
		"Cross-origin requests are not allowed. To allow an origin, start chasqui with --allow-origin.")
	errFromBrowser = apierror.New(apierror.AccessDenied, "Unsigned requests from web browsers are not allowed, because "+
		"any web page can cause them. Use curl or an SDK, or allow the origin of your page with --allow-origin.")
	errNotScheduleOwner = apierror.New(apierror.AccessDenied, "A schedule with this name belongs to another user or "+
		"role. Choose another name, or delete that schedule first with: chasqui schedule rm")
	errTooManyQueues    = apierror.New(apierror.OverLimit, "The maximum number of queues has been reached.")
	errUnknownOperation = apierror.New(apierror.UnknownOperation, "The request does not specify a known action.")
	errBodyTooLarge     = apierror.New(apierror.BodyTooLarge,
		"The request body is longer than "+strconv.Itoa(protocol.BodyBytesMax)+" bytes.")
	errBodyUnreadable = apierror.New(apierror.Serialization, "The request body is truncated.")
	errBodyTooSlow    = apierror.New(apierror.RequestTimeout,
		"The request body did not arrive in time. The request had no effect.")
	errNoKeyring = apierror.New(apierror.Unavailable,
		"The messages in this queue are encrypted, and this frontend has no keyring that can decrypt them.")
	errMetricsNeedTLS = apierror.New(apierror.AccessDenied,
		"Queue metrics require an access key, which must be sent over TLS: use https.")
	errThrottled = apierror.New(apierror.Throttled, "The request was denied due to request throttling.")
)

func invalidParameter(value, parameter, reason string) error {
	return apierror.Because(apierror.InvalidParameter, "Value "+value+" for parameter "+parameter+" is invalid.", reason)
}

// invalidParameterText is for the few messages that do not follow the pattern of invalidParameter.
func invalidParameterText(message string) error {
	return apierror.New(apierror.InvalidParameter, message)
}

func missingParameter(parameter string) *apierror.Error {
	return apierror.New(apierror.MissingParameter, "The request must contain the parameter "+parameter+".")
}

func unknownAttribute(name string) error {
	return apierror.New(apierror.InvalidAttributeName, "Unknown Attribute "+name+".")
}

func fifoOnlyAttribute(name string) error {
	return apierror.New(apierror.InvalidAttributeName, "You can specify the "+name+" only when FifoQueue is set to true.")
}

func queueNameExists(attribute string) *apierror.Error {
	return apierror.New(apierror.QueueNameExists,
		"A queue already exists with the same name and a different value for attribute "+attribute)
}

func purgeInProgress(name string) error {
	return apierror.New(apierror.PurgeInProgress, "Only one PurgeQueue operation on "+name+" is allowed every 60 seconds.")
}

func tooManyTags(name string) error {
	return apierror.New(apierror.InvalidParameter, "Too many tags added for queue "+name+".")
}

func receiptHandleInvalid(handle string) error {
	return apierror.New(apierror.ReceiptHandleInvalid, "The input receipt handle \""+handle+
		"\" is not a valid receipt handle.")
}

func receiptHandleOfAnotherQueue(handle string) error {
	return apierror.New(apierror.ReceiptHandleInvalid, "The receipt handle \""+handle+"\" is not valid for this queue.")
}

// receiptHandleUnusable is for a genuine handle that can no longer be used. SQS has two error codes for that: one for
// an entry of a batch, and one for a single message. Clients rely on the first code to ignore the entries whose
// messages are already gone.
func receiptHandleUnusable(entry *handleEntry, reason string) error {
	if entry.isInBatch() {
		return apierror.New(apierror.ReceiptHandleInvalid, reason)
	}
	return invalidParameter(entry.receiptHandle, "ReceiptHandle", reason+".")
}

func emptyBatch(action string) error {
	return apierror.New(apierror.EmptyBatch, "There should be at least one "+action+"RequestEntry in the request.")
}

func tooManyEntries(count int) error {
	return apierror.New(apierror.TooManyEntries,
		"Maximum number of entries per request are "+strconv.Itoa(batchEntriesMax)+
			". You have sent "+strconv.Itoa(count)+".")
}

func entryIDRepeated(id string) error {
	return apierror.New(apierror.IDsNotDistinct, "Id "+id+" repeated.")
}

func batchTooLong(size int) error {
	return apierror.New(apierror.BatchTooLong, "Batch requests cannot be longer than "+strconv.Itoa(batchBytesMax)+
		" bytes. You have sent "+strconv.Itoa(size)+" bytes.")
}

func foreignOrigin(origin string) error {
	return apierror.New(apierror.AccessDenied, "Cross-origin requests from "+origin+
		" are not allowed. To allow them, start chasqui with --allow-origin="+origin)
}

// foreignHost is the error for a request whose Host header has an unknown name. Rejecting it protects a server without
// authentication against DNS rebinding, by which a web page could send requests to that server.
func foreignHost(host string) error {
	return apierror.New(apierror.AccessDenied, webpage.RejectedHost(host))
}

func invalidAction(name string) error {
	return apierror.New(apierror.InvalidAction, "The action "+name+" is not valid for this endpoint.")
}

// apiErrorOf converts any error to an API error. If the service could not execute the request, the result is
// ServiceUnavailable, which clients retry. Its message says whether the request may have taken effect.
func apiErrorOf(err error) *apierror.Error {
	var apiErr *apierror.Error
	var convertible apierror.Convertible
	var decodeErr *protocol.DecodeError
	var attributeErr *protocol.AttributeError
	var existsErr *metadata.QueueExistsError
	var invalidErr *metadata.InvalidAttributeError
	var authErr *auth.Error
	var kmsErr *encryption.KMSError
	var missingKeysErr *partitions.MissingKeysError
	switch {
	case errors.Is(err, partitions.ErrPartial):
		// A part of the request was executed. This case must come first, because err also wraps the error of the other
		// part, which may claim that nothing was done.
		return apierror.ErrUnknownOutcome
	case errors.As(err, &apiErr):
		return apiErr
	case errors.As(err, &convertible):
		return convertible.APIError()
	case errors.As(err, &authErr):
		return signatureError(authErr)
	case errors.As(err, &kmsErr):
		return kmsAPIError(kmsErr)
	case errors.As(err, &missingKeysErr): // this frontend cannot decrypt the messages
		return errNoKeyring
	case errors.Is(err, encryption.ErrUnavailable):
		return apierror.ErrNotDone
	case errors.As(err, &decodeErr) && decodeErr.Missing != "":
		return missingParameter(decodeErr.Missing)
	case errors.As(err, &decodeErr):
		return apierror.New(apierror.Serialization, decodeErr.Reason)
	case errors.As(err, &attributeErr) && attributeErr.Unsupported:
		return apierror.New(apierror.Unsupported, attributeErr.Reason)
	case errors.As(err, &attributeErr):
		return apierror.New(apierror.InvalidParameter, attributeErr.Reason)
	case errors.Is(err, metadata.ErrNoSuchQueue), errors.Is(err, partitions.ErrReplaced):
		return errQueueDoesNotExist
	case errors.As(err, &existsErr):
		return queueNameExists(existsErr.Attribute)
	case errors.As(err, &invalidErr):
		return apiErrorOf(apierror.InvalidAttribute(invalidErr.Attribute, invalidErr.Reason))
	case errors.Is(err, partitions.ErrChanged):
		return apierror.ErrNotDone // the queue has changed again during the retry
	case errors.Is(err, partitions.ErrOverloaded):
		return apierror.ErrOverloaded
	case errors.Is(err, partitions.ErrTooManySchedules):
		return apierror.New(apierror.OverLimit, "The queue has reached the maximum number of schedules.")
	case errors.Is(err, partitions.ErrNotScheduleOwner):
		return errNotScheduleOwner
	case errors.Is(err, partitions.ErrOverLimit):
		return errOverLimit
	case errors.Is(err, partitions.ErrTaskRunning):
		return errTaskRunning
	case errors.Is(err, partitions.ErrNoSuchTask):
		return errNoSuchTask
	case errors.Is(err, partitions.ErrTaskEnded):
		return errTaskEnded
	case errors.Is(err, metadata.ErrProtected):
		return errProtected
	case errors.Is(err, metadata.ErrInUse):
		return apierror.New(apierror.Unsupported, err.Error())
	case errors.Is(err, metadata.ErrDeletedRecently):
		return errDeletedRecently
	case errors.Is(err, metadata.ErrLimitReached):
		return errTooManyQueues
	case errors.Is(err, backend.ErrThrottled):
		if capErr, ok := errors.AsType[backend.CapError](err); ok { // the queue or account has reached its storage limit
			return apierror.New(apierror.Throttled, "The request was denied: "+capErr.Error()+". Try again later.")
		}
		return errThrottled
	case errors.Is(err, metadata.ErrUnknownOutcome), errors.Is(err, backend.ErrUnknownOutcome):
		return apierror.ErrUnknownOutcome
	case errors.Is(err, metadata.ErrUnavailable), errors.Is(err, backend.ErrUnavailable):
		return notDone(err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return apierror.ErrUnknownOutcome
	default:
		return apierror.ErrInternal
	}
}

// signatureError returns the API error for a request that failed authentication.
func signatureError(err *auth.Error) *apierror.Error {
	switch err.Kind {
	case auth.UnknownKey:
		return apierror.New(apierror.UnknownKey, "The security token included in the request is invalid.")
	case auth.ExpiredKey:
		return apierror.New(apierror.ExpiredKey, "The security token included in the request is expired")
	case auth.OldSignature:
		return apierror.New(apierror.OldSignature, "Requests must be signed with Signature Version 4.")
	case auth.OutOfTime:
		return apierror.New(apierror.WrongSignature, err.Reason)
	case auth.WrongSignature:
		return apierror.New(apierror.WrongSignature,
			"The request signature we calculated does not match the signature you provided. Check your AWS "+
				"Secret Access Key and signing method. "+err.Reason)
	default:
		return apierror.New(apierror.MalformedSignature, err.Reason)
	}
}

// kmsAPIError returns the API error for a key management service that does not let a message be encrypted or decrypted.
func kmsAPIError(err *encryption.KMSError) *apierror.Error {
	switch err.Kind {
	case encryption.KeyAccessDenied:
		return apierror.New(apierror.KeyAccessDenied, err.Reason)
	case encryption.KeyDisabled:
		return apierror.New(apierror.KeyDisabled, err.Reason)
	case encryption.KeyInvalidState:
		return apierror.New(apierror.KeyInvalidState, err.Reason)
	case encryption.KeyInvalidUsage:
		return apierror.New(apierror.KeyInvalidUsage, err.Reason)
	default:
		return apierror.New(apierror.KeyNotFound, err.Reason)
	}
}

// accessDenied returns the error for a denied action, in the words of AWS.
func accessDenied(who auth.Principal, action, arn, reason string) error {
	return apierror.New(apierror.AccessDenied, "User: "+who.String()+" is not authorized to perform: "+action+
		" on resource: "+arn+" "+reason)
}

// notDone returns the error for a request that has certainly not taken effect. It includes the reason if that is known
// and useful to the client.
func notDone(err error) *apierror.Error {
	if errors.Is(err, partitions.ErrRestoring) {
		return apierror.NotCarriedOut("The request was not carried out: a backup is being restored. Try again later.")
	}
	if levelErr, ok := errors.AsType[*metadata.LevelError](err); ok {
		return apierror.NotCarriedOut("The request was not carried out: " + levelErr.Error() + ".")
	}
	remote, ok := errors.AsType[*rpc.RemoteError](err)
	if ok && remote.Code == rpc.CodeOverloaded {
		return apierror.NotCarriedOut("The request was not carried out: " + remote.Message + ". Try again later.")
	}
	return apierror.ErrNotDone
}

// requestError is apiErrorOf for a whole request. A read-only request cannot have taken effect, so its outcome is never
// reported as unknown. action may be nil.
func requestError(action *protocol.Action, err error) *apierror.Error {
	apiErr := apiErrorOf(err)
	if apiErr == apierror.ErrUnknownOutcome && action != nil && isReadOnly(action) {
		return apierror.ErrNotDone
	}
	return apiErr
}

// mayHaveTakenEffect reports whether an operation that has returned err has succeeded or has an unknown outcome.
func mayHaveTakenEffect(err error) bool {
	return err == nil || apiErrorOf(err) == apierror.ErrUnknownOutcome
}

// isReadOnly reports whether an action changes nothing.
func isReadOnly(action *protocol.Action) bool {
	return strings.HasPrefix(action.Name, "Get") || strings.HasPrefix(action.Name, "List")
}

// How long a client is told to wait after a temporary error: in seconds for Retry-After, and in milliseconds for
// x-amz-retry-after, which the AWS SDKs read.
const (
	retryAfterSeconds = "1"
	retryAfterMs      = "1000"
)

// sdkRetriesByCode reports whether the AWS SDKs have an error code in their lists of throttling and transient errors.
// Only these codes may have the header x-amz-retry-after. With any other code, the header makes debug builds of the
// Rust SDK panic. ServiceUnavailable is not in the lists: the SDKs retry it because of its HTTP status.
func sdkRetriesByCode(code string) bool {
	return code == apierror.Throttled.Code || code == apierror.RequestTimeout.Code || code == "Throttling"
}

// writeErrorHeaders sets the header fields of an error response.
func writeErrorHeaders(header http.Header, codec protocol.Codec, fault *protocol.Fault) {
	if codec == (protocol.JSON{}) {
		// This header has the error's code in the Query protocol, which older applications still compare.
		side := ";Receiver"
		if fault.Sender {
			side = ";Sender"
		}
		header["x-amzn-query-error"] = []string{fault.Code + side}
	}
	protocol.SetOutcome(header, fault)
	if fault.Temporary {
		header["Retry-After"] = []string{retryAfterSeconds}
	}
	// Throttling and timeouts have a 4xx status. Without this header, the log shipper Vector would not retry them, and
	// would drop its events.
	if fault.Temporary && sdkRetriesByCode(fault.Code) {
		header["x-amz-retry-after"] = []string{retryAfterMs}
	}
}
