package frontend

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/frontend/auth"
	"chasqui/frontend/protocol"
	"chasqui/frontend/seal"
	"chasqui/frontend/services/sns"
	"chasqui/frontend/services/sts"
	"chasqui/metadata"
	"chasqui/node/rpc"
)

// errorKind is one row of the API's error catalogue: the name of an error in each protocol, its HTTP status, and
// whether the sender of the request or the service is at fault.
type errorKind struct {
	jsonType  string
	queryCode string
	status    int
	sender    bool
}

// The error catalogue (docs/sqs-behaviour.md#errors). No other file names an error code.
var (
	kindQueueDoesNotExist    = &errorKind{"QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", 400, true}
	kindQueueNameExists      = &errorKind{"QueueNameExists", "QueueAlreadyExists", 400, true}
	kindQueueDeletedRecently = &errorKind{"QueueDeletedRecently", "AWS.SimpleQueueService.QueueDeletedRecently", 400,
		true}
	kindPurgeInProgress = &errorKind{"PurgeQueueInProgress", "AWS.SimpleQueueService.PurgeQueueInProgress", 403,
		true}
	kindInvalidParameter      = &errorKind{"InvalidParameterValueException", "InvalidParameterValue", 400, true}
	kindMissingParameter      = &errorKind{"MissingRequiredParameterException", "MissingParameter", 400, true}
	kindInvalidAttributeName  = &errorKind{"InvalidAttributeName", "InvalidAttributeName", 400, true}
	kindInvalidAttributeValue = &errorKind{"InvalidAttributeValue", "InvalidAttributeValue", 400, true}
	kindInvalidContents       = &errorKind{"InvalidMessageContents", "InvalidMessageContents", 400, true}
	kindReceiptHandleInvalid  = &errorKind{"ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 404, true}
	kindOverLimit             = &errorKind{"OverLimit", "OverLimit", 403, true}
	kindEmptyBatch            = &errorKind{"EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest", 400, true}
	kindTooManyEntries        = &errorKind{"TooManyEntriesInBatchRequest",
		"AWS.SimpleQueueService.TooManyEntriesInBatchRequest", 400, true}
	kindIDsNotDistinct = &errorKind{"BatchEntryIdsNotDistinct", "AWS.SimpleQueueService.BatchEntryIdsNotDistinct",
		400, true}
	kindInvalidEntryID     = &errorKind{"InvalidBatchEntryId", "AWS.SimpleQueueService.InvalidBatchEntryId", 400, true}
	kindBatchTooLong       = &errorKind{"BatchRequestTooLong", "AWS.SimpleQueueService.BatchRequestTooLong", 400, true}
	kindUnknownKey         = &errorKind{"UnrecognizedClientException", "InvalidClientTokenId", 403, true}
	kindWrongSignature     = &errorKind{"InvalidSignatureException", "SignatureDoesNotMatch", 403, true}
	kindMalformedSignature = &errorKind{"IncompleteSignatureException", "IncompleteSignature", 400, true}
	kindExpiredKey         = &errorKind{"ExpiredTokenException", "ExpiredToken", 403, true}
	kindOldSignature       = &errorKind{"InvalidSecurity", "InvalidSecurity", 403, true}
	kindNoSignature        = &errorKind{"MissingAuthenticationToken", "MissingAuthenticationToken", 403, true}
	kindAccessDenied       = &errorKind{"AccessDeniedException", "AccessDenied", 403, true}
	kindKeyNotFound        = &errorKind{"KmsNotFound", "KMS.NotFoundException", 400, true}
	kindKeyAccessDenied    = &errorKind{"KmsAccessDenied", "KMS.AccessDeniedException", 400, true}
	kindKeyDisabled        = &errorKind{"KmsDisabled", "KMS.DisabledException", 400, true}
	kindKeyInvalidState    = &errorKind{"KmsInvalidState", "KMS.InvalidStateException", 400, true}
	kindKeyInvalidUsage    = &errorKind{"KmsInvalidKeyUsage", "KMS.InvalidKeyUsageException", 400, true}
	kindUnsupported        = &errorKind{"UnsupportedOperation", "AWS.SimpleQueueService.UnsupportedOperation", 400,
		true}
	kindNoSuchResource   = &errorKind{"ResourceNotFoundException", "ResourceNotFoundException", 404, true}
	kindInvalidAction    = &errorKind{"InvalidAction", "InvalidAction", 400, true}
	kindUnknownOperation = &errorKind{"UnknownOperationException", "UnknownOperationException", 404, true}
	kindSerialization    = &errorKind{"SerializationException", "MalformedInput", 400, true}
	kindBodyTooLarge     = &errorKind{"RequestEntityTooLarge", "RequestEntityTooLarge", 413, true}
	kindRequestTimeout   = &errorKind{"RequestTimeout", "RequestTimeout", 408, true}
	kindThrottled        = &errorKind{"RequestThrottled", "RequestThrottled", 403, true}
	kindWebhookThrottled = &errorKind{"RequestThrottled", "RequestThrottled", 429, true}
	kindWrongMethod      = &errorKind{"MethodNotAllowed", "MethodNotAllowed", http.StatusMethodNotAllowed, true}
	kindUnavailable      = &errorKind{"ServiceUnavailable", "ServiceUnavailable", 503, false}
	kindInternalFailure  = &errorKind{"InternalFailure", "InternalFailure", 500, false}
)

// apiError is an error in the words of the API.
type apiError struct {
	kind    *errorKind
	message string
}

// Error returns the error's type and message.
func (e *apiError) Error() string { return e.kind.jsonType + ": " + e.message }

// fault returns the error as the client sees it.
func (e *apiError) fault() protocol.Fault {
	// The message may quote a header, which can have any bytes.
	f := protocol.Fault{Type: e.kind.jsonType, Code: e.kind.queryCode, Message: strings.ToValidUTF8(e.message, "\ufffd"),
		Sender: e.kind.sender, Status: e.kind.status}
	if e.kind == kindQueueDoesNotExist {
		f.QueryMessage = noQueueInQuery
	}
	return f
}

// noQueueInQuery is the message for a missing queue in the Query protocol. No other message differs between the
// protocols.
const noQueueInQuery = "The specified queue does not exist for this wsdl version."

// Errors that need no details.
var (
	errQueueDoesNotExist = &apiError{kindQueueDoesNotExist, "The specified queue does not exist."}
	errDeletedRecently   = &apiError{kindQueueDeletedRecently,
		"You must wait 60 seconds after deleting a queue before you can create another with the same name."}
	errNoAccountInPath = &apiError{kindMissingParameter,
		"The request must contain the parameter QueueUrl. The path that it was sent to names no " +
			"queue, because an account has 12 digits."}
	errInvalidQueueName = &apiError{kindInvalidParameter,
		"Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length"}
	errInvalidFifoName = &apiError{kindInvalidParameter, "The name of a FIFO queue can only include alphanumeric " +
		"characters, hyphens, or underscores, must end with .fifo suffix and be 1 to 80 in length."}
	errTwoEncryptions = &apiError{kindInvalidAttributeName, "You can use one type of server-side encryption (SSE) at " +
		"one time. You can either enable KMS SSE or SQS SSE."}
	errInvalidContents = &apiError{kindInvalidContents, protocol.InvalidCharacters}
	errNoDeduplication = &apiError{kindInvalidParameter, "The queue should either have ContentBasedDeduplication " +
		"enabled or MessageDeduplicationId provided explicitly"}
	errNeedsDeduplication = &apiError{kindInvalidParameter, "The queue delivers exactly once (" + deliveryAttribute +
		"): every message " +
		"needs a MessageDeduplicationId."}
	errInvalidEntryID = &apiError{kindInvalidEntryID, "A batch entry id can only contain alphanumeric characters, " +
		"hyphens and underscores. It can be at most 80 letters long."}
	errOverLimit = &apiError{kindOverLimit, "Too many messages are in flight in this queue: receive fewer or delete " +
		"those that are done."}
	errNoDeleteQueue = &apiError{kindAccessDenied,
		"DeleteQueue is switched off here (--no-delete-queue). An administrator " +
			"deletes queues with: chasqui queue delete --admin"}
	errProtected = &apiError{kindAccessDenied, "The queue is protected against deletion. Set its attribute " +
		protectionAttribute +
		" to false first, or let an administrator run: chasqui queue delete --admin --force"}
	errPurgeProtected = &apiError{kindAccessDenied,
		"The queue is protected against deletion, and so are its messages. To purge it, set its " +
			"attribute " + protectionAttribute + " to false first."}
	errForeignPage = &apiError{kindAccessDenied,
		"Web pages may not use this service, unless chasqui was started with --allow-origin for " +
			"their origin."}
	errTooManyQueues    = &apiError{kindOverLimit, "There are as many queues as this service allows."}
	errUnknownOperation = &apiError{kindUnknownOperation, "The request names no action of this service."}
	errBodyTooLarge     = &apiError{kindBodyTooLarge,
		"The request body is longer than " + strconv.Itoa(protocol.BodyBytesMax) + " bytes."}
	errBodyUnreadable = &apiError{kindSerialization, "The request body ended too early."}
	errBodyTooSlow    = &apiError{kindRequestTimeout, "The request body did not arrive in time. Nothing was done."}
	errNoKeyring      = &apiError{kindUnavailable,
		"The messages of this queue are sealed, and this frontend has no keyring that opens them."}
	errMetricsNeedTLS = &apiError{kindAccessDenied,
		"The metrics of queues take an access key, and that may only come by TLS: use https."}
	errThrottled  = &apiError{kindThrottled, "The request was denied due to request throttling."}
	errOverloaded = &apiError{kindUnavailable,
		"The service has more requests than it can answer. The request was not carried out. Try again."}
	// errNotDone is for requests that have certainly not taken effect, and never will.
	errNotDone = &apiError{kindUnavailable,
		"The service is not available now. The request was not carried out. Try again."}
	// errUnknownOutcome is for all other requests that may succeed when they are repeated.
	errUnknownOutcome = &apiError{kindUnavailable,
		"The service could not complete the request in time; it may or may not have taken effect. Try again."}
	errInternal = &apiError{kindInternalFailure, "The request could not be completed because of an internal error."}
)

func invalidParameter(value, parameter, reason string) error {
	return &apiError{kindInvalidParameter, "Value " + value + " for parameter " + parameter +
		" is invalid. Reason: " + reason}
}

// invalidParameterText is for the few messages that do not follow the pattern of invalidParameter.
func invalidParameterText(message string) error { return &apiError{kindInvalidParameter, message} }

func missingParameter(parameter string) error {
	return &apiError{kindMissingParameter, "The request must contain the parameter " + parameter + "."}
}

func unknownAttribute(name string) error {
	return &apiError{kindInvalidAttributeName, "Unknown Attribute " + name + "."}
}

func fifoOnlyAttribute(name string) error {
	return &apiError{kindInvalidAttributeName, "You can specify the " + name + " only when FifoQueue is set to true."}
}

func invalidAttributeValue(name, reason string) error {
	message := "Invalid value for the parameter " + name + "."
	if reason != "" {
		message += " Reason: " + reason
	}
	return &apiError{kindInvalidAttributeValue, message}
}

func queueNameExists(attribute string) error {
	return &apiError{kindQueueNameExists,
		"A queue already exists with the same name and a different value for attribute " + attribute}
}

func purgeInProgress(name string) error {
	return &apiError{kindPurgeInProgress, "Only one PurgeQueue operation on " + name + " is allowed every 60 seconds."}
}

func tooManyTags(name string) error {
	return &apiError{kindInvalidParameter, "Too many tags added for queue " + name + "."}
}

func receiptHandleInvalid(handle string) error {
	return &apiError{kindReceiptHandleInvalid, "The input receipt handle \"" + handle +
		"\" is not a valid receipt handle."}
}

func receiptHandleOfAnotherQueue(handle string) error {
	return &apiError{kindReceiptHandleInvalid, "The receipt handle \"" + handle + "\" is not valid for this queue."}
}

// receiptHandleUseless is for a handle that was given out but can no longer be used. SQS answers another code in a
// batch, and clients rely on it: a consumer that returns messages in batches ignores those that are gone.
func receiptHandleUseless(entry *handled, reason string) error {
	if entry.id != "" {
		return &apiError{kindReceiptHandleInvalid, reason}
	}
	return invalidParameter(entry.receiptHandle, "ReceiptHandle", reason+".")
}

func emptyBatch(action string) error {
	return &apiError{kindEmptyBatch, "There should be at least one " + action + "RequestEntry in the request."}
}

func tooManyEntries(count int) error {
	return &apiError{kindTooManyEntries, "Maximum number of entries per request are " + strconv.Itoa(batchEntriesMax) +
		". You have sent " + strconv.Itoa(count) + "."}
}

func entryIDRepeated(id string) error {
	return &apiError{kindIDsNotDistinct, "Id " + id + " repeated."}
}

func batchTooLong(size int) error {
	return &apiError{kindBatchTooLong, "Batch requests cannot be longer than " + strconv.Itoa(batchBytesMax) +
		" bytes. You have sent " + strconv.Itoa(size) + " bytes."}
}

func foreignOrigin(origin string) error {
	return &apiError{kindAccessDenied, "Web pages from " + origin +
		" may not use this service. To allow them, start chasqui with --allow-origin=" + origin}
}

func foreignHost(name string) error {
	return &apiError{kindAccessDenied, "This service is not known as " + name +
		", and a web page could have a name that leads here. If the name " +
		"is right, start chasqui with --allow-host=" + name}
}

func invalidAction(name string) error {
	return &apiError{kindInvalidAction, "The action " + name + " is not valid for this endpoint."}
}

// failureOfWebhook returns the error that the sender of a webhook gets. Such senders take 403 for final.
func failureOfWebhook(known *apiError) *apiError {
	if known.kind == kindThrottled {
		return &apiError{kindWebhookThrottled, known.message}
	}
	return known
}

// apiErrorOf turns any error into one of the API. If the service could not carry out the request, that is
// ServiceUnavailable, after which clients repeat the request. The message says whether the request may have taken
// effect.
func apiErrorOf(err error) *apiError {
	var known *apiError
	var ofTopic *sns.Error
	var decode *protocol.DecodeError
	var attribute *protocol.AttributeError
	var exists *metadata.QueueExistsError
	var invalid *metadata.InvalidAttributeError
	var ofRole *sts.Error
	var unsigned *auth.Error
	var key *seal.KMSError
	var locked *partitions.LockedError
	switch {
	case errors.Is(err, partitions.ErrPartly):
		return errUnknownOutcome
	case errors.As(err, &known):
		return known
	case errors.As(err, &ofTopic):
		return errorOfTopic(ofTopic)
	case errors.As(err, &ofRole):
		return errorOfRole(ofRole)
	case errors.As(err, &unsigned):
		return refusedSignature(unsigned)
	case errors.As(err, &key):
		return refusedKey(key)
	case errors.As(err, &locked):
		return errNoKeyring
	case errors.Is(err, seal.ErrUnavailable):
		return errNotDone
	case errors.As(err, &decode) && decode.Missing != "":
		return missingParameter(decode.Missing).(*apiError)
	case errors.As(err, &decode):
		return &apiError{kindSerialization, decode.Reason}
	case errors.As(err, &attribute) && attribute.Unsupported:
		return &apiError{kindUnsupported, attribute.Reason}
	case errors.As(err, &attribute):
		return &apiError{kindInvalidParameter, attribute.Reason}
	case errors.Is(err, metadata.ErrNoSuchQueue), errors.Is(err, partitions.ErrReplaced):
		return errQueueDoesNotExist
	case errors.As(err, &exists):
		return &apiError{kindQueueNameExists, queueNameExists(exists.Attribute).(*apiError).message}
	case errors.As(err, &invalid):
		return &apiError{kindInvalidAttributeValue, "Invalid value for the parameter " + invalid.Attribute + ". Reason: " +
			invalid.Reason}
	case errors.Is(err, partitions.ErrChanged):
		return errNotDone // it changes too fast
	case errors.Is(err, partitions.ErrOverloaded):
		return errOverloaded
	case errors.Is(err, partitions.ErrTooManySchedules):
		return &apiError{kindOverLimit, "The queue has as many schedules as it can."}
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
		return &apiError{kindUnsupported, err.Error()}
	case errors.Is(err, metadata.ErrDeletedRecently):
		return errDeletedRecently
	case errors.Is(err, metadata.ErrLimitReached):
		return errTooManyQueues
	case errors.Is(err, backend.ErrThrottled):
		return errThrottled
	case errors.Is(err, metadata.ErrUnknownOutcome), errors.Is(err, backend.ErrUnknownOutcome):
		return errUnknownOutcome
	case errors.Is(err, metadata.ErrUnavailable), errors.Is(err, backend.ErrUnavailable):
		return notDone(err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return errUnknownOutcome
	default:
		return errInternal
	}
}

// refusedSignature words why nobody knows who sent a request.
func refusedSignature(err *auth.Error) *apiError {
	switch err.Kind {
	case auth.UnknownKey:
		return &apiError{kindUnknownKey, "The security token included in the request is invalid."}
	case auth.ExpiredKey:
		return &apiError{kindExpiredKey, "The security token included in the request is expired"}
	case auth.OldSignature:
		return &apiError{kindOldSignature, "Requests must be signed with Signature Version 4."}
	case auth.OutOfTime:
		return &apiError{kindWrongSignature, err.Reason}
	case auth.WrongSignature:
		return &apiError{kindWrongSignature,
			"The request signature we calculated does not match the signature you provided. Check your AWS " +
				"Secret Access Key and signing method. " + err.Reason}
	default:
		return &apiError{kindMalformedSignature, err.Reason}
	}
}

// refusedKey words why a key management service does not let a message be sealed or opened.
func refusedKey(err *seal.KMSError) *apiError {
	switch err.Kind {
	case seal.KeyAccessDenied:
		return &apiError{kindKeyAccessDenied, err.Reason}
	case seal.KeyDisabled:
		return &apiError{kindKeyDisabled, err.Reason}
	case seal.KeyInvalidState:
		return &apiError{kindKeyInvalidState, err.Reason}
	case seal.KeyInvalidUsage:
		return &apiError{kindKeyInvalidUsage, err.Reason}
	default:
		return &apiError{kindKeyNotFound, err.Reason}
	}
}

// accessDenied says who may not do what, in the words of AWS.
func accessDenied(who auth.Principal, action, arn, reason string) error {
	return &apiError{kindAccessDenied, "User: " + who.String() + " is not authorized to perform: " + action +
		" on resource: " + arn + " " + reason}
}

// notDone returns the error for a certain refusal. It has the reason if a limit was reached.
func notDone(err error) *apiError {
	if errors.Is(err, partitions.ErrRestoring) {
		return &apiError{kindUnavailable, "The request was not carried out: a backup is being restored. Try again later."}
	}
	if waits := (*metadata.LevelError)(nil); errors.As(err, &waits) {
		return &apiError{kindUnavailable, "The request was not carried out: " + waits.Error() + "."}
	}
	var remote *rpc.RemoteError
	if errors.As(err, &remote) && remote.Code == rpc.CodeOverloaded {
		return &apiError{kindUnavailable, "The request was not carried out: " + remote.Message + ". Try again later."}
	}
	return errNotDone
}

// failureOf is like apiErrorOf, for a whole request. Requests that only read, whose actions begin with Get or List,
// cannot have taken effect.
func failureOf(action *protocol.Action, err error) *apiError {
	known := apiErrorOf(err)
	if known == errUnknownOutcome && action != nil && reads(action) {
		return errNotDone
	}
	return known
}

func reads(action *protocol.Action) bool {
	return strings.HasPrefix(action.Name, "Get") || strings.HasPrefix(action.Name, "List")
}

// retryAfterSeconds is how long a refused client is told to wait, and retryAfterMs the same for SDKs of AWS.
const (
	retryAfterSeconds = "1"
	retryAfterMs      = "1000"
)

// writeErrorHeaders sets the header fields of an error's answer.
func writeErrorHeaders(header http.Header, codec protocol.Codec, fault *protocol.Fault) {
	if codec == (protocol.JSON{}) {
		// Applications that were written for the Query protocol compare its codes.
		side := ";Receiver"
		if fault.Sender {
			side = ";Sender"
		}
		header["x-amzn-query-error"] = []string{fault.Code + side}
	}
	if fault.Status == http.StatusServiceUnavailable {
		header["Retry-After"] = []string{retryAfterSeconds}
		header["x-amz-retry-after"] = []string{retryAfterMs}
	}
}
