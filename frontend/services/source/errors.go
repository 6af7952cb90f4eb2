package source

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/node/rpc"
)

// skewMax is how far the clocks may be apart: Amazon SQS refuses signatures that are 15 minutes old.
const skewMax = 10 * time.Minute

// refusal is an answer with which a source refuses a request.
type refusal struct {
	status int
	code   string // the name of the error
	// skew is how much this host's clock is ahead of the source's.
	skew time.Duration
	// final says that a message is at fault, and not the source.
	// message is the ID of that message, if it is known.
	final   bool
	message string
	// undecided says that the request may have taken effect all the same.
	undecided bool
}

// errNoSQS means that something else answers.
var errNoSQS = errors.New("the server at that URL does not speak the SQS API: correct the queue's ChasquiSourceUrl")

// redacted is an error whose text the queue's account may see. Its cause may name internal addresses.
type redacted struct {
	text  string
	cause error
}

func (r *redacted) Error() string { return r.text }
func (r *redacted) Unwrap() error { return r.cause }

// ownFault says what has failed in this cluster, and as much of the cause as a client of the API would learn.
func (s *Service) ownFault(what string, err error) error {
	return &redacted{what + ": " + s.frontend.Rules.ErrorOf(err).Message, err}
}

// unreachable returns the error of a request without an answer. It has no URL and no address.
func unreachable(err error) error {
	err = push.WithoutURL(err)
	return &redacted{"the source cannot be reached (will retry): " + rpc.Reason(err), err}
}

// refusalOf reads an answer that is an error.
func refusalOf(response *http.Response, body []byte, now time.Time) *refusal {
	var named struct {
		Type    string `json:"__type"`
		Message string
	}
	_ = json.Unmarshal(body, &named) // without a name the status says enough
	code, _, _ := strings.Cut(response.Header.Get("x-amzn-query-error"), ";")
	r := &refusal{status: response.StatusCode, code: named.Type[strings.LastIndexByte(named.Type, '#')+1:]}
	r.code = cmp.Or(r.code, code)
	r.final = isOfMessage(r.code) || r.status == http.StatusRequestEntityTooLarge
	r.undecided = r.status >= http.StatusInternalServerError && r.status != http.StatusServiceUnavailable ||
		isUndecided(r.code, protocol.OutcomeOf(response.Header))
	if date, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		r.skew = now.Sub(date)
	}
	return r
}

// isUndecided reports whether an error leaves open if a request has taken effect.
func isUndecided(code string, outcome protocol.Outcome) bool {
	return strings.HasPrefix(code, "Internal") || outcome == protocol.OutcomeUnknown
}

// isOfMessage reports whether an error says that a message is at fault. SQS calls more errors the sender's fault, such
// as those of rights, of rates and of its key service. These wait, and so do unknown errors.
func isOfMessage(code string) bool {
	code = strings.TrimSuffix(strings.TrimPrefix(code, "AWS.SimpleQueueService."), "Exception")
	return slices.Contains([]string{"InvalidMessageContents", "InvalidParameterValue", "MissingParameter",
		"InvalidAttributeName", "InvalidAttributeValue", "BatchRequestTooLong", "MessageTooLong"}, code)
}

const tryAgain = " (will retry)"

// causes say what errors of SQS mean, and what to do. An answer can come from any server that the URL names, so people
// see nothing of it but the names that stand here.
var causes = []struct {
	names []string
	text  string
}{
	{[]string{"AccessDenied", "AccessDeniedException"},
		"the access key is missing a permission: it needs sqs:ReceiveMessage, sqs:DeleteMessage and sqs:GetQueueAttributes"},
	{[]string{"QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", "QueueDeletedRecently"},
		`the source does not exist: correct ChasquiSourceUrl or ChasquiSourceRegion, or set the URL to "" if the ` +
			"source was deleted"},
	{[]string{"UnrecognizedClientException", "InvalidClientTokenId", "InvalidAccessKeyId", "MissingAuthenticationToken"},
		"the access key is unknown to the remote service, or was disabled: set another ChasquiSourceKey"},
	{[]string{"ExpiredToken", "ExpiredTokenException"}, "the access key has expired: set another ChasquiSourceKey"},
	{[]string{"InvalidSignatureException", "SignatureDoesNotMatch", "IncompleteSignatureException", "InvalidAddress"},
		"the source rejects the signature: correct the secret in ChasquiSourceKey, " +
			"and set the region in ChasquiSourceRegion"},
	{[]string{"OverLimit"},
		"the source has reached its limit of messages in flight (120,000 at Amazon): other consumers must delete theirs, " +
			"or their visibility timeout must expire"},
	{[]string{"ThrottlingException", "Throttling", "RequestThrottled", "TooManyRequestsException", "KmsThrottled"},
		"the source is throttling requests" + tryAgain},
	{[]string{"KmsAccessDenied", "KMS.AccessDeniedException"},
		"the access key is not allowed to use the KMS key of the source: it needs kms:Decrypt"},
	{[]string{"KmsDisabled", "KmsInvalidState", "KmsInvalidKeyUsage", "KmsNotFound", "KmsOptInRequired"},
		"the source cannot decrypt its messages: check its KMS key"},
}

// Error says what is wrong and what to do.
func (r *refusal) Error() string {
	for _, cause := range causes {
		if !slices.Contains(cause.names, r.code) {
			continue
		}
		if slices.Contains(cause.names, "SignatureDoesNotMatch") && r.skew.Abs() > skewMax {
			return fmt.Sprintf("this frontend's clock is %d minutes off from the source: correct the clock",
				int(r.skew.Abs().Minutes()))
		}
		return cause.text
	}
	switch {
	case r.final && r.message != "":
		said := fmt.Sprintf("status %d", r.status)
		if isOfMessage(r.code) {
			said = r.code
		}
		return "the source rejects message " + r.message + " because of its size or its content (" + said + ")"
	case r.final:
		return "the source rejects some messages, because of their size or their content"
	case r.status == http.StatusTooManyRequests || r.status >= 500:
		return fmt.Sprintf("the source is failing or overloaded (status %d)%s", r.status, tryAgain)
	case r.status == 0:
		return "the source rejects some requests" + tryAgain
	}
	return fmt.Sprintf("the source rejects requests (status %d): correct ChasquiSourceUrl and ChasquiSourceKey", r.status)
}
