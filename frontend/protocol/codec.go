package protocol

// Limits of a request's form. They bound the memory and time that an invalid request can take.
const (
	// BodyBytesMax is the size of the largest request body. SQS allows 1 MiB of messages. Percent-encoding in the
	// Query protocol may triple every byte, and JSON escapes may add even more.
	BodyBytesMax = 4 << 20
	// DepthMax is how deeply values may be nested. The deepest request of the API has 6 levels.
	DepthMax = 16
	// MembersMax is the largest number of members of an object, or of elements of an array.
	MembersMax = 1000
)

// Codec writes the answers of one wire protocol. Requests are read by [JSON.Decode], or by [ParseForm] and
// [Query.Decode]. A Codec has no state, so all methods may be called concurrently.
type Codec interface {
	// AppendResponse appends the body of an action's answer to dst. It may append nothing.
	AppendResponse(dst []byte, action *Action, response Response, requestID string) []byte
	// AppendFault appends an error's body to dst.
	AppendFault(dst []byte, fault *Fault, requestID string) []byte
	// ContentType is the value of the answer's Content-Type header.
	ContentType() string
}

// Request has the parameters of an action. It is a pointer to one of the structs in messages.go and queues.go.
type Request any

// Response is the answer of an action. It is one of the structs in messages.go and queues.go.
type Response interface {
	// write writes the members of the answer.
	write(w answerWriter)
}

// Fault is an error in the form that the client gets.
type Fault struct {
	// Type is the error's name in the JSON protocol, for example "QueueDoesNotExist".
	Type string
	// Code is its name in the Query protocol and in the x-amzn-query-error header.
	Code string
	// Message is a sentence for people.
	Message string
	// QueryMessage is the sentence in the Query protocol. It is empty if that is the same.
	QueryMessage string
	// Sender is true if the request is at fault and false if the service is.
	Sender bool
	// Status is the HTTP status.
	Status int
	// UnknownOutcome is true if the request may have taken effect. The field is not sent to clients.
	UnknownOutcome bool
	// Temporary is true if clients should repeat the request unchanged.
	Temporary bool
}

// side returns who is at fault, in the words of the Query protocol.
func (f *Fault) side() string {
	if f.Sender {
		return "Sender"
	}
	return "Receiver"
}

// queryMessage returns the sentence of the Query protocol.
func (f *Fault) queryMessage() string {
	if f.QueryMessage != "" {
		return f.QueryMessage
	}
	return f.Message
}

// DecodeError says that a request's body is not what the protocol or the action's parameters allow.
type DecodeError struct {
	// Reason is a sentence for the client. It quotes nothing of the body.
	Reason string
	// Missing is the name of a parameter that the request must have, if that is the reason.
	Missing string
}

// Error returns the reason.
func (e *DecodeError) Error() string { return e.Reason }

// Optional is a parameter that may be absent. In SQS an absent parameter may differ from zero: without a
// VisibilityTimeout the queue's timeout applies, and 0 means 0.
type Optional[T any] struct {
	Value T
	Set   bool
}

// Some returns a parameter that is present.
func Some[T any](value T) Optional[T] { return Optional[T]{Value: value, Set: true} }

// Pair is a queue attribute or a tag.
type Pair struct{ Name, Value string }

// answerWriter writes an answer. Each protocol has an implementation. name is the name in the JSON protocol, and
// query that of a list or map in the Query protocol. Empty lists and maps are left out, as in SQS.
type answerWriter interface {
	// none is called in place of the others for a member without a value.
	none(name string)
	text(name, value string)
	bytes(name string, value []byte)
	integer(name string, value int64)
	boolean(name string, value bool)
	digest(name string, value Digest)
	messageID(name string, id MessageID)
	sequence(name string, number uint64)
	texts(name, query string, values []string)
	// requiredTexts is like texts, but writes the list even if it is empty.
	requiredTexts(name, query string, values []string)
	// pairs writes a map of texts. key is the name of its keys in the Query protocol.
	pairs(name, query, key string, values []Pair)
	messageAttributes(attributes []MessageAttribute)
	// A list of structures begins with beginList and ends with endList. Each structure is beginItem, its members, and
	// endItem.
	beginList(name, query string)
	endList()
	beginItem()
	endItem()
}

// Empty is the answer of the actions that have no result.
type Empty struct{}

func (Empty) write(answerWriter) {}

// optionalTextMember writes text unless it is empty.
func optionalTextMember(w answerWriter, name, value string) {
	if value == "" {
		w.none(name)
		return
	}
	w.text(name, value)
}

func optionalDigest(w answerWriter, name string, digest Optional[Digest]) {
	if !digest.Set {
		w.none(name)
		return
	}
	w.digest(name, digest.Value)
}

func optionalInteger(w answerWriter, name string, number Optional[int64]) {
	if !number.Set {
		w.none(name)
		return
	}
	w.integer(name, number.Value)
}
