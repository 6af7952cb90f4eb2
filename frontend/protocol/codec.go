package protocol

import "cmp"

// SQS has two wire protocols, JSON and Query (form parameters and XML). This file has the types that make requests,
// responses and errors independent of the protocol.

// Limits on the structure of a request. They bound the memory and time that an invalid request can take.
const (
	// BodyBytesMax is the size of the largest request body. SQS allows 1 MiB of messages in a request. Percent-encoding in
	// the Query protocol may triple every byte, and JSON escapes may add even more.
	BodyBytesMax = 4 << 20
	// DepthMax is how deeply JSON values may be nested. The deepest request of the API has 6 levels.
	DepthMax = 16
	// MembersMax is the largest number of members of a JSON object, or of elements of an array.
	MembersMax = 1000
)

// Codec encodes the responses of one wire protocol. A Codec has no state, so its methods may be called concurrently.
// Decoding is not part of the interface, because its input differs: use [JSON.Decode], or [ParseForm] and
// [Query.Decode].
type Codec interface {
	// AppendResponse appends the body of a successful response to dst, and returns the extended slice. The body may be
	// empty.
	AppendResponse(dst []byte, action *Action, response Response, requestID string) []byte
	// AppendFault appends the body of an error response to dst, and returns the extended slice.
	AppendFault(dst []byte, fault *Fault, requestID string) []byte
	// ContentType returns the value of the response's Content-Type header.
	ContentType() string
}

// Request has the decoded parameters of an action. For SQS, it is a pointer to one of the request structs in
// messages.go and queues.go.
type Request any

// Response is the result of an action. For SQS, it is Empty, or a pointer to one of the response structs in messages.go
// and queues.go.
type Response interface {
	// write writes the members of the response, without the envelope around them.
	write(w responseWriter)
}

// Fault is an error in the form in which it is sent to the client.
type Fault struct {
	// Type is the error's name in the JSON protocol, for example "QueueDoesNotExist".
	Type string
	// Code is the error's name in the Query protocol, and in the x-amzn-query-error header.
	Code string
	// Message explains the error to people.
	Message string
	// QueryMessage replaces Message in the Query protocol, unless it is empty.
	QueryMessage string
	// Sender is true if the request is at fault, and false if the service is.
	Sender bool
	// Status is the HTTP status.
	Status int
	// Outcome says whether the request has had an effect. Clients get it in OutcomeHeader.
	Outcome Outcome
	// Temporary is true if clients should retry the request unchanged.
	Temporary bool
}

// responsibleParty returns who is at fault, in the words of the Query protocol.
func (f *Fault) responsibleParty() string {
	if f.Sender {
		return "Sender"
	}
	return "Receiver"
}

// queryMessage returns the message for the Query protocol.
func (f *Fault) queryMessage() string {
	return cmp.Or(f.QueryMessage, f.Message)
}

// DecodeError says that a request is malformed, or that its parameters do not fit its action.
type DecodeError struct {
	// Reason is a message for the client. It never quotes the request.
	Reason string
	// Missing is the name of a required parameter if the error is that this parameter is absent. Otherwise it is "".
	Missing string
}

// Error returns the reason.
func (e *DecodeError) Error() string { return e.Reason }

// Optional is a parameter that may be absent. In SQS, absent can differ from zero. For example, a receive without a
// VisibilityTimeout uses the queue's timeout, whereas 0 means 0 seconds.
type Optional[T any] struct {
	Value T
	Set   bool
}

// Some returns a parameter that is present.
func Some[T any](value T) Optional[T] { return Optional[T]{Value: value, Set: true} }

// Pair is an entry of a map of strings, such as a queue attribute or a tag.
type Pair struct{ Name, Value string }

// responseWriter writes the members of a response. Each protocol has an implementation, so each response needs only one
// write method.
//
// In all methods, name is the name of the member. The methods for lists and maps also take elementName, which is
// the name that the Query protocol gives to each element. For example, the JSON list QueueUrls is a series of
// <QueueUrl> elements in XML. Empty lists and maps are omitted, as in SQS.
type responseWriter interface {
	// noValue marks a member that has no value. It is normally omitted. Only Query clients that ask for JSON (the codec
	// QueryJSON) get a null for it.
	noValue(name string)
	// text and bytes both write a string.
	text(name, value string)
	bytes(name string, value []byte)
	integer(name string, value int64)
	boolean(name string, value bool)
	digest(name string, value Digest)
	messageID(name string, id MessageID)
	// sequence writes the sequence number of a FIFO message.
	sequence(name string, number uint64)
	// texts writes a list of strings.
	texts(name, elementName string, values []string)
	// requiredTexts is like texts, but writes the list even if it is empty.
	requiredTexts(name, elementName string, values []string)
	// pairs writes a map of strings. keyName is what the Query protocol calls its keys, such as "Name" or "Key".
	pairs(name, elementName, keyName string, values []Pair)
	messageAttributes(attributes []MessageAttribute)
	// A list of structures is written as beginList, its items, and endList. Each item is written as beginItem, its
	// members, and endItem.
	beginList(name, elementName string)
	endList()
	beginItem()
	endItem()
}

// Empty is the response of the actions that have no result. The responses of other APIs embed it, to implement
// Response.
type Empty struct{}

func (Empty) write(responseWriter) {}

// writeOptionalText writes a string member, for which "" means no value.
func writeOptionalText(w responseWriter, name, value string) {
	if value == "" {
		w.noValue(name)
		return
	}
	w.text(name, value)
}

func writeOptionalDigest(w responseWriter, name string, digest Optional[Digest]) {
	if !digest.Set {
		w.noValue(name)
		return
	}
	w.digest(name, digest.Value)
}

func writeOptionalInteger(w responseWriter, name string, number Optional[int64]) {
	if !number.Set {
		w.noValue(name)
		return
	}
	w.integer(name, number.Value)
}
