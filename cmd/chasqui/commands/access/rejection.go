package access

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/smithy-go"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/queuefile"
)

// The commands may talk to AWS or to an emulator, whose APIs have one error code for many causes. Only the message
// tells these apart. This is the only file that reads such a message.

// Rejection is an error response of a service, as Connection.Explain returns it.
type Rejection struct {
	// What is what the request was about. Advice says what to do, and may be "".
	What, Code, Message, Advice string
}

// Error implements error.
func (r *Rejection) Error() string {
	text := fmt.Sprintf("%s: %s (%s)", r.What, r.Message, r.Code)
	if r.Advice != "" {
		text += ": " + r.Advice
	}
	return text
}

// rejectionIn returns the response in an error of Explain or of the SDK. It is empty for any other error.
func rejectionIn(err error) *Rejection {
	if rejection, ok := errors.AsType[*Rejection](err); ok {
		return rejection
	}
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		return &Rejection{Code: api.ErrorCode(), Message: api.ErrorMessage()}
	}
	return &Rejection{}
}

// HasCode reports whether a service has responded with one of the error codes.
func HasCode(err error, codes ...string) bool { return slices.Contains(codes, rejectionIn(err).Code) }

// Cause is a cause of a rejection for which AWS has no error code. Its value is a part of the message of AWS, which
// chasqui repeats.
type Cause string

// The causes that commands react to.
const (
	TooManyTags         Cause = "Too many tags"
	NoDeadLetterQueue   Cause = "must be configured as a Dead Letter Queue"
	DifferentAttributes Cause = "already exists with different attributes"
	UnknownAttribute    Cause = "AttributeName"
	FilterTooComplex    Cause = "too complex"
	FilterHasManyKeys   Cause = "can not have more than"
	CapReached          Cause = "has reached its cap" // AWS has no caps
	missingTarget       Cause = "Dead letter target does not exist"
	longDelay           Cause = "DelaySeconds must be >= 0 and <= "
)

func (c Cause) isIn(message string) bool { return strings.Contains(message, string(c)) }

// HasCause reports whether a service has rejected a request for one of the causes.
func HasCause(err error, causes ...Cause) bool {
	message := rejectionIn(err).Message
	return slices.ContainsFunc(causes, func(c Cause) bool { return c.isIn(message) })
}

// adviceOn returns what to do about an error of the API, or "".
func adviceOn(code, message string) string {
	if name, found := strings.CutPrefix(message, "Unknown Attribute "); found {
		if meant := cli.Nearest(strings.TrimSuffix(name, "."), queuefile.AttributeNames()); meant != "" {
			return "did you mean " + meant + "?"
		}
	}
	if name, found := strings.CutPrefix(message, "Invalid value for the parameter "); found {
		if values := queuefile.RangeOf(strings.TrimSuffix(name, ".")); values != "" { // the service gave no reason
			return "its range is " + values
		}
	}
	if advice[code] != "" {
		return advice[code]
	}
	for _, row := range parameterAdvice {
		if strings.Contains(message, row.parameter) {
			return row.advice
		}
	}
	return ""
}

// parameterAdvice names the flags for parameters that a service misses.
var parameterAdvice = []struct{ parameter, advice string }{
	{"MessageGroupId", "specify the message group with --group"},
	{string(longDelay), "to set the limit, run chasqui queue set QUEUE ChasquiMaximumDelay=365d"},
	{"MessageDeduplicationId", "give each message an ID with --dedup-id, or treat identical bodies as duplicates: " +
		"chasqui queue set QUEUE -a ContentBasedDeduplication=true"},
}
