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
	"chasqui/metadata"
	"chasqui/node/rpc"
)

// Errors that need no details.
var (
	errQueueDoesNotExist = apierror.New(apierror.QueueDoesNotExist, "The specified queue does not exist.")
	errDeletedRecently   = apierror.New(apierror.QueueDeletedRecently,
		"You must wait 60 seconds after deleting a queue before you can create another with the same name.")
	errNoAccountInPath = apierror.New(apierror.MissingParameter,
		"The request must contain the parameter QueueUrl. The path that it was sent to names no "+
			"queue, because an account has 12 digits.")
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
		"Too many messages are in flight in this queue: receive fewer or delete those that are done.")
	errNoDeleteQueue = apierror.New(apierror.AccessDenied,
		"DeleteQueue is switched off here (--no-delete-queue). An administrator "+
			"deletes queues with: chasqui queue delete --admin")
	errProtected = apierror.New(apierror.AccessDenied, "The queue is protected against deletion. Set its attribute "+
		protectionAttribute+
		" to false first, or let an administrator run: chasqui queue delete --admin --force")
	errPurgeProtected = apierror.New(apierror.AccessDenied,
		"The queue is protected against deletion, and so are its messages. To purge it, set its "+
			"attribute "+protectionAttribute+" to false first.")
	errCrossOrigin = apierror.New(apierror.AccessDenied,
		"Web pages may not use this service, unless chasqui was started with --allow-origin for "+
			"their origin.")
	errTooManyQueues    = apierror.New(apierror.OverLimit, "There are as many queues as this service allows.")
	errUnknownOperation = apierror.New(apierror.UnknownOperation, "The request names no action of this service.")
	errBodyTooLarge     = apierror.New(apierror.BodyTooLarge,
		"The request body is longer than "+strconv.Itoa(protocol.BodyBytesMax)+" bytes.")
	errBodyUnreadable = apierror.New(apierror.Serialization, "The request body ended too early.")
	errBodyTooSlow    = apierror.New(apierror.RequestTimeout, "The request body did not arrive in time. Nothing was done.")
	errNoKeyring      = apierror.New(apierror.Unavailable,
		"The messages of this queue are sealed, and this frontend has no keyring that opens them.")
	errMetricsNeedTLS = apierror.New(apierror.AccessDenied,
		"The metrics of queues take an access key, and that may only come by TLS: use https.")
	errThrottled  = apierror.New(apierror.Throttled, "The request was denied due to request throttling.")
	errOverloaded = apierror.New(apierror.Unavailable,
		"The service has more requests than it can answer. The request was not carried out. Try again.")
)

func invalidParameter(value, parameter, reason string) error {
	return apierror.New(apierror.InvalidParameter, "Value "+value+" for parameter "+parameter+
		" is invalid. Reason: "+reason)
}

// invalidParameterText is for the few messages that do not follow the pattern of invalidParameter.
func invalidParameterText(message string) error {
	return apierror.New(apierror.InvalidParameter, message)
}

func missingParameter(parameter string) error {
	return apierror.New(apierror.MissingParameter, "The request must contain the parameter "+parameter+".")
}

func unknownAttribute(name string) error {
	return apierror.New(apierror.InvalidAttributeName, "Unknown Attribute "+name+".")
}

func fifoOnlyAttribute(name string) error {
	return apierror.New(apierror.InvalidAttributeName, "You can specify the "+name+" only when FifoQueue is set to true.")
}

func queueNameExists(attribute string) error {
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

// receiptHandleUseless is for a handle that was given out but can no longer be used. SQS answers another code in a
// batch, and clients rely on it: a consumer that returns messages in batches ignores those that are gone.
func receiptHandleUseless(entry *handleEntry, reason string) error {
	if entry.id != "" {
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
	return apierror.New(apierror.AccessDenied, "Web pages from "+origin+
		" may not use this service. To allow them, start chasqui with --allow-origin="+origin)
}

func foreignHost(name string) error {
	return apierror.New(apierror.AccessDenied, "This service is not known as "+name+
		", and a web page could have a name that leads here. If the name "+
		"is right, start chasqui with --allow-host="+name)
}

func invalidAction(name string) error {
	return apierror.New(apierror.InvalidAction, "The action "+name+" is not valid for this endpoint.")
}

// apiErrorOf turns any error into one of the API. If the service could not execute the request, that is
// ServiceUnavailable, after which clients repeat the request. The message says whether the request may have taken
// effect.
func apiErrorOf(err error) *apierror.Error {
	var known *apierror.Error
	var foreign apierror.Convertible
	var decode *protocol.DecodeError
	var attribute *protocol.AttributeError
	var exists *metadata.QueueExistsError
	var invalid *metadata.InvalidAttributeError
	var unsigned *auth.Error
	var key *encryption.KMSError
	var locked *partitions.MissingKeysError
	switch {
	case errors.Is(err, partitions.ErrPartial):
		return apierror.ErrUnknownOutcome
	case errors.As(err, &known):
		return known
	case errors.As(err, &foreign):
		return foreign.APIError()
	case errors.As(err, &unsigned):
		return signatureError(unsigned)
	case errors.As(err, &key):
		return kmsAPIError(key)
	case errors.As(err, &locked):
		return errNoKeyring
	case errors.Is(err, encryption.ErrUnavailable):
		return apierror.ErrNotDone
	case errors.As(err, &decode) && decode.Missing != "":
		return missingParameter(decode.Missing).(*apierror.Error)
	case errors.As(err, &decode):
		return apierror.New(apierror.Serialization, decode.Reason)
	case errors.As(err, &attribute) && attribute.Unsupported:
		return apierror.New(apierror.Unsupported, attribute.Reason)
	case errors.As(err, &attribute):
		return apierror.New(apierror.InvalidParameter, attribute.Reason)
	case errors.Is(err, metadata.ErrNoSuchQueue), errors.Is(err, partitions.ErrReplaced):
		return errQueueDoesNotExist
	case errors.As(err, &exists):
		return apierror.New(apierror.QueueNameExists, queueNameExists(exists.Attribute).(*apierror.Error).Message)
	case errors.As(err, &invalid):
		return apierror.New(apierror.InvalidAttributeValue, "Invalid value for the parameter "+invalid.Attribute+". Reason: "+
			invalid.Reason)
	case errors.Is(err, partitions.ErrChanged):
		return apierror.ErrNotDone // it changes too fast
	case errors.Is(err, partitions.ErrOverloaded):
		return errOverloaded
	case errors.Is(err, partitions.ErrTooManySchedules):
		return apierror.New(apierror.OverLimit, "The queue has as many schedules as it can.")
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
		if full, ok := errors.AsType[backend.CapError](err); ok {
			return apierror.New(apierror.Throttled, "The request was denied: "+full.Error()+". Try again later.")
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

// kmsAPIError words why a key management service does not let a message be encrypted or opened.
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

// accessDenied says who may not do what, in the words of AWS.
func accessDenied(who auth.Principal, action, arn, reason string) error {
	return apierror.New(apierror.AccessDenied, "User: "+who.String()+" is not authorized to perform: "+action+
		" on resource: "+arn+" "+reason)
}

// notDone returns the error for a certain refusal. It has the reason if a limit was reached.
func notDone(err error) *apierror.Error {
	if errors.Is(err, partitions.ErrRestoring) {
		return apierror.New(apierror.Unavailable,
			"The request was not carried out: a backup is being restored. Try again later.")
	}
	if waits := (*metadata.LevelError)(nil); errors.As(err, &waits) {
		return apierror.New(apierror.Unavailable, "The request was not carried out: "+waits.Error()+".")
	}
	var remote *rpc.RemoteError
	if errors.As(err, &remote) && remote.Code == rpc.CodeOverloaded {
		return apierror.New(apierror.Unavailable, "The request was not carried out: "+remote.Message+". Try again later.")
	}
	return apierror.ErrNotDone
}

// requestError is like apiErrorOf, for a whole request. Requests that only read, whose actions begin with Get or List,
// cannot have taken effect.
func requestError(action *protocol.Action, err error) *apierror.Error {
	known := apiErrorOf(err)
	if known == apierror.ErrUnknownOutcome && action != nil && reads(action) {
		return apierror.ErrNotDone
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

// sdkRetriesByCode reports whether the SDKs of AWS have an error code in their lists of throttling and transient
// errors. They retry ServiceUnavailable only because of its status. Debug builds of the SDK for Rust panic if a code
// outside these lists comes with x-amz-retry-after.
func sdkRetriesByCode(code string) bool {
	return code == apierror.Throttled.Code || code == apierror.RequestTimeout.Code || code == "Throttling"
}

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
	if fault.Temporary {
		header["Retry-After"] = []string{retryAfterSeconds}
	}
	if fault.Temporary && sdkRetriesByCode(fault.Code) { // Vector drops its events after a status 4xx without this field
		header["x-amz-retry-after"] = []string{retryAfterMs}
	}
}
