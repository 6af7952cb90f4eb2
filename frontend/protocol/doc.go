// Package protocol decodes the requests of the SQS API, and encodes its responses. It knows all actions, their
// parameters and results, and their encodings. It knows nothing about queues: package frontend executes the actions.
//
// SQS has two wire protocols. [JSON] is AWS JSON 1.0, which every SDK since November 2023 uses. [Query] takes form
// parameters and responds with XML; older SDKs and tools use it. A [Request] or [Response] is a plain struct that is
// the same in both protocols. The parameters and the response of each [Action] are described only once, and both
// protocols work from these descriptions.
//
// The package has its own JSON scanner, because decoding is a large part of a frontend's work. A batch of ten messages
// of 1 KiB takes 8.7 µs, against 43 µs with encoding/json/v2. A fuzz test compares the scanner with that package.
//
// Decoding errors are *[DecodeError]. They have no SQS error code, because a table in package frontend gives
// every error its code and HTTP status.
//
// # Files
//
// What both protocols share, in reading order:
//
//	action.go            the table of actions
//	codec.go             the interfaces that a protocol implements, and errors
//	parameter.go         the kinds of parameters, and how each is decoded
//	inspect.go           the two actions that chasqui adds
//	messages.go          the requests and responses about messages
//	queues.go            the requests and responses about queues
//
// The JSON protocol:
//
//	json.go              the codec
//	jsonreader.go        reading objects, arrays and numbers
//	jsonstring.go        reading strings, eight bytes at a time
//	jsonwriter.go        writing responses
//
// The Query protocol:
//
//	query.go             the codec, and writing XML
//	form.go              parsing form parameters
//	queryjson.go         responses for Query clients that ask for JSON
//
// The other AWS APIs that chasqui serves (SNS and STS), which have only the Query protocol:
//
//	fields.go            decoding their requests by reflection
//	documents.go         encoding their responses as XML
//	documentsjson.go     encoding their responses as JSON
//
// The rules of SQS for values:
//
//	attributes.go        message attributes
//	attributesstored.go  the form in which message attributes are stored
//	digest.go            MD5 digests of bodies and attributes
//	text.go              valid characters and numbers
//	messageid.go         message IDs
//	tags.go              tags
//	plainjson.go         JSON documents, such as policies, that clients read back
//	implicit.go          a header that only chasqui has
//	outcome.go           another one: whether a failed request has had an effect
//
// # Rules
//
// A letter in parentheses names the evidence for a rule: D is AWS's documentation, and V means that the behaviour was
// observed on AWS.
//
// JSON:
//
//   - A request is a POST to / with "Content-Type: application/x-amz-json-1.0", "X-Amz-Target: AmazonSQS.<Action>" and
//     a JSON object. The PHP SDK sends it to the queue's path instead (D, V).
//   - A response has status 200, the same content type, and the header x-amzn-RequestId. Actions without a result have
//     an empty body, not {} (V). Empty lists and maps are omitted: a response without messages has no key Messages (V).
//   - An error's body is {"__type":"com.amazonaws.sqs#QueueDoesNotExist","message":"..."}. Clients use the part after
//     the # (D).
//   - Errors have the header "x-amzn-query-error: <Query code>;Sender" (or ";Receiver") if the SDK sends
//     "X-Amzn-Query-Mode: true" (D). Applications in Go, Java and Python need that header if they compare error codes
//     such as AWS.SimpleQueueService.NonExistentQueue. chasqui always sends it.
//   - All attributes of queues and system attributes of messages are strings, even numbers and booleans (D).
//   - An absent number means the queue's default, and 0 means 0 (D). aws-sdk-go-v2 omits numbers that are 0, so its
//     users cannot ask for a WaitTimeSeconds, VisibilityTimeout or DelaySeconds of 0.
//
// Query:
//
//   - A request is a GET, or a POST of a form. Its parameters are in the URL, the body or both (D).
//   - A request to / names its queue in QueueUrl. A request to /<account>/<queue> is for that queue, unless QueueUrl
//     names another (V).
//   - On a queue's path, GetQueueUrl works for any queue. CreateQueue, ListQueues and unknown actions fail there with
//     InvalidAction, "The action X is not valid for this endpoint." Without an Action, the response is 404 with the
//     body <UnknownOperationException/> (V).
//   - Lists are flattened, and their indices begin at 1: MessageAttribute.1.Value.StringValue (D).
//   - Clients deviate from that. kombu sends AttributeName=All without an index, AWS's SDK for Java 1 sends Tags.1.Key
//     with TagQueue, and ex_aws sends Attributes.entry.1.name. So chasqui also accepts each list under its JSON name,
//     and with .member or .entry before the index. The key of a map entry may be called Name, name, Key or key.
//   - A response is <XResponse><XResult>...</XResult><ResponseMetadata>... in the namespace
//     http://queue.amazonaws.com/doc/2012-11-05/. Actions without a result have no <XResult>. An empty receive has
//     <ReceiveMessageResult/>. An error is an <ErrorResponse> with Type, Code and Message (V).
//   - The XML preserves carriage returns (as &#xD;), line feeds, tabs and quotes. Otherwise the MD5 of a message's body
//     would not match (V).
//   - With "Accept: application/json" the response is JSON, but not that of the JSON protocol. Members without a value
//     are null, the lists of messages and URLs are called messages and queueUrls, and GetQueueAttributes returns a list
//     of {"Name", "Value"} (V).
//   - The parameter ContentType=JSON has the same effect; boto 2 sends it to SNS. SNS and STS accept both ways of
//     asking for JSON.
package protocol
