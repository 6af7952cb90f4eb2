package sns

import (
	"net/http"

	"chasqui/frontend/apierror"
	"chasqui/frontend/protocol"
)

// Error is an error in the words of the API.
type Error struct{ Code, Message string }

// Error returns the code and the message.
func (e *Error) Error() string { return e.Code + ": " + e.Message }

// The codes of errors.
const (
	InvalidParameter             = "InvalidParameter"
	ParameterValueInvalid        = "ParameterValueInvalid"
	ValidationError              = "ValidationError"
	NotFound                     = "NotFound"
	ResourceNotFound             = "ResourceNotFound"
	EmptyBatchRequest            = "EmptyBatchRequest"
	TooManyEntriesInBatchRequest = "TooManyEntriesInBatchRequest"
	BatchEntryIdsNotDistinct     = "BatchEntryIdsNotDistinct"
	InvalidBatchEntryId          = "InvalidBatchEntryId"
	BatchRequestTooLong          = "BatchRequestTooLong"
	AuthorizationError           = "AuthorizationError"
	TopicLimitExceeded           = "TopicLimitExceeded"
	SubscriptionLimitExceeded    = "SubscriptionLimitExceeded"
	FilterPolicyLimitExceeded    = "FilterPolicyLimitExceeded"
	TagLimitExceeded             = "TagLimitExceeded"
	Throttling                   = "Throttling" // the model has Throttled, which SNS does not send and SDKs do not retry
	InternalError                = "InternalError"
	KMSNotFound                  = "KMSNotFound"
	KMSAccessDenied              = "KMSAccessDenied"
	KMSDisabled                  = "KMSDisabled"
	KMSInvalidState              = "KMSInvalidState"
)

// statuses are the HTTP statuses other than 400.
var statuses = map[string]int{
	NotFound:                  http.StatusNotFound,
	ResourceNotFound:          http.StatusNotFound,
	AuthorizationError:        http.StatusForbidden,
	TopicLimitExceeded:        http.StatusForbidden,
	SubscriptionLimitExceeded: http.StatusForbidden,
	FilterPolicyLimitExceeded: http.StatusForbidden,
	Throttling:                http.StatusTooManyRequests,
	InternalError:             http.StatusInternalServerError,
}

// Fault returns the error as the client sees it.
func (e *Error) Fault() protocol.Fault {
	status, ok := statuses[e.Code]
	if !ok {
		status = http.StatusBadRequest
	}
	return protocol.Fault{
		Type: e.Code, Code: e.Code, Message: e.Message, Sender: status < http.StatusInternalServerError, Status: status,
	}
}

// APIError implements apierror.Convertible.
func (e *Error) APIError() *apierror.Error {
	fault := e.Fault()
	kind := &apierror.Kind{Type: fault.Type, Code: fault.Code, Status: fault.Status, Sender: fault.Sender}
	return apierror.New(kind, fault.Message)
}

// Invalid returns the most frequent error. AWS begins most of its texts in this way.
func Invalid(reason string) *Error { return &Error{InvalidParameter, "Invalid parameter: " + reason} }
