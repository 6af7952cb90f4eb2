package sns

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/protocol"
)

// codec writes the answers.
var codec = protocol.XML{Namespace: Namespace}

func decode(t *testing.T, form string) (*protocol.Action, protocol.Request, error) {
	t.Helper()
	parsed, err := protocol.ParseForm([]byte(form))
	require.NoError(t, err)
	action, ok := ActionNamed(parsed.Text("Action"))
	require.True(t, ok, form)
	request, err := Decode(action, parsed)
	return action, request, err
}

// snapshotBody returns the last line of a file of testdata/sdk.
func snapshotBody(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", "sdk", file))
	require.NoError(t, err)
	return string(text[strings.LastIndexByte(string(text), '\n')+1:])
}

// TestRequestsOfTheSDKAreRead reads requests with every member set. The decoded request must have each value.
func TestRequestsOfTheSDKAreRead(t *testing.T) {
	for name := range actions {
		body := snapshotBody(t, name+".request.snap")
		_, request, err := decode(t, body)
		require.NoError(t, err, name)
		read := fmt.Sprintf("%s", request)
		values, err := url.ParseQuery(body)
		require.NoError(t, err)
		for parameter, value := range values {
			switch {
			case parameter == "Action", parameter == "Version":
			case parameter == "AuthenticateOnUnsubscribe": // a text for the SDK, and never another one than true or false
			case strings.HasSuffix(parameter, "BinaryValue"):
				require.Contains(t, read, "blob")
			case value[0] == "true":
				require.Contains(t, read, "bool=true")
			default:
				require.Equal(t, strings.Count(body, "="+value[0]), strings.Count(read, value[0]), "%s of %s", parameter, name)
			}
		}
	}
}

// TestAnswersAreThoseOfTheSDK compares documents with those from which the SDK reads every member.
func TestAnswersAreThoseOfTheSDK(t *testing.T) {
	subscription := Subscription{"__Endpoint__", "__Owner__", "__Protocol__", "__SubscriptionArn__", "__TopicArn__"}
	subscriptions := &ListSubscriptionsResponse{
		NextToken: "__NextToken__", Subscriptions: Members[Subscription]{subscription, subscription},
	}
	attributes := &AttributesResponse{Attributes: Attributes{{Name: "key0", Value: "__Value__"}}}
	published := PublishedEntry{"__Id__", "__MessageId__", "__SequenceNumber__"}
	failed := FailedEntry{"__Code__", "__Id__", "__Message__", true}
	responses := map[string]protocol.Response{
		"CreateTopic": &TopicResponse{TopicArn: "__TopicArn__"},
		"ListTopics": &ListTopicsResponse{
			NextToken: "__NextToken__", Topics: Members[Topic]{{"__TopicArn__"}, {"__TopicArn__"}},
		},
		"GetTopicAttributes":        attributes,
		"GetSubscriptionAttributes": attributes,
		"ListTagsForResource":       &TagsResponse{Tags: Members[Tag]{{"__Key__", "__Value__"}, {"__Key__", "__Value__"}}},
		"Subscribe":                 &SubscriptionResponse{SubscriptionArn: "__SubscriptionArn__"},
		"ConfirmSubscription":       &SubscriptionResponse{SubscriptionArn: "__SubscriptionArn__"},
		"ListSubscriptions":         subscriptions,
		"ListSubscriptionsByTopic":  subscriptions,
		"Publish":                   &PublishResponse{MessageId: "__MessageId__", SequenceNumber: "__SequenceNumber__"},
		"PublishBatch": &PublishBatchResponse{
			Failed: Members[FailedEntry]{failed, failed}, Successful: Members[PublishedEntry]{published, published},
		},
	}
	for name, action := range actions {
		want := snapshotBody(t, name+".response.snap")
		if action.Void {
			want = strings.Replace(want, "<"+name+"Result></"+name+"Result>", "", 1)
		}
		want = strings.Replace(want, "Response>", `Response xmlns="http://sns.amazonaws.com/doc/2010-03-31/">`, 1)
		want = strings.Replace(want, "</"+name+"Response>",
			"<ResponseMetadata><RequestId>id</RequestId></ResponseMetadata></"+name+"Response>", 1)
		response := responses[name]
		if response == nil {
			response = protocol.Empty{}
		}
		require.Equal(t, want, string(codec.AppendResponse(nil, action, response, "id")))
	}
}

func TestEmptyListsAreElements(t *testing.T) {
	action, _ := ActionNamed("PublishBatch")
	require.Contains(t, string(codec.AppendResponse(nil, action, &PublishBatchResponse{}, "id")),
		"<PublishBatchResult><Failed></Failed><Successful></Successful></PublishBatchResult>")
	action, _ = ActionNamed("ListSubscriptions")
	require.Contains(t, string(codec.AppendResponse(nil, action, &ListSubscriptionsResponse{}, "id")),
		"<ListSubscriptionsResult><Subscriptions></Subscriptions></ListSubscriptionsResult>")
}

func TestTextsOfUsersStayTexts(t *testing.T) {
	action, _ := ActionNamed("ListTagsForResource")
	response := &TagsResponse{Tags: Members[Tag]{{"</Key>&", "\x01é\r"}}}
	require.Contains(t, string(codec.AppendResponse(nil, action, response, "id")),
		"<Key>&lt;/Key&gt;&amp;</Key><Value>\uFFFDé&#xD;</Value>")
}

func TestErrorsAreDocuments(t *testing.T) {
	for code, status := range map[string]int{
		InvalidParameter: 400, NotFound: 404, AuthorizationError: 403, Throttling: 429, InternalError: 500,
	} {
		fault := (&Error{Code: code, Message: "a < b"}).Fault()
		require.Equal(t, status, fault.Status, code)
		side := "Sender"
		if status == 500 {
			side = "Receiver"
		}
		require.Equal(t, `<ErrorResponse xmlns="http://sns.amazonaws.com/doc/2010-03-31/"><Error><Type>`+side+`</Type><Code>`+
			code+`</Code><Message>a &lt; b</Message></Error><RequestId>id</RequestId></ErrorResponse>`,
			string(codec.AppendFault(nil, &fault, "id")))
	}
}

func TestRequestsMayLeaveThingsOut(t *testing.T) {
	_, request, err := decode(t, "Action=CreateTopic&Name=orders&Tags=&Attributes=")
	require.NoError(t, err)
	require.Equal(t, &CreateTopicRequest{Name: "orders"}, request)

	_, request, err = decode(t, "Action=ListTopics&NextToken=")
	require.NoError(t, err)
	require.Equal(t, &ListRequest{NextToken: protocol.Some("")}, request)

	_, request, err = decode(t, "Action=TagResource&ResourceArn=a&"+
		"Tags.member.2.Key=k&Tags.member.2.Value=2&Tags.member.1.Key=k")
	require.NoError(t, err)
	require.Equal(t, []protocol.Pair{{Name: "k"}, {Name: "k", Value: "2"}}, request.(*TagResourceRequest).Tags)

	const entry = "&PublishBatchRequestEntries.member.1.Id=1"
	for form, reason := range map[string]string{
		// Recorded on AWS.
		"Action=Unsubscribe": "SubscriptionArn Reason: no value for required parameter",

		"Action=Publish&TopicArn=a":                  "Message Reason: no value for required parameter",
		"Action=PublishBatch&TopicArn=a" + entry:     "Message Reason: no value for required parameter",
		"Action=DeleteTopic&TopicArn=a&TopicArn=b":   "A parameter occurs twice.",
		"Action=DeleteTopic&TopicArn=%FF":            "A parameter is not valid percent-encoded UTF-8.",
		"Action=Publish&Message=m&" + binary + "%21": "A binary value is not valid base64.",
	} {
		_, _, err := decode(t, form)
		require.Equal(t, invalidAsAtAWS(reason), err, form)
	}
}

// binary begins a request's first message attribute.
const binary = "MessageAttributes.entry.1.Name=n&MessageAttributes.entry.1.Value.DataType=Binary&" +
	"MessageAttributes.entry.1.Value.BinaryValue="

func BenchmarkDecodePublish(b *testing.B) {
	form := "Action=Publish&TopicArn=arn%3Aaws%3Asns%3Aus-east-1%3A111111111111%3Aorders&Message=" +
		strings.Repeat("x", 1000) + "&" + binary + "eA=="
	b.ReportAllocs()
	for b.Loop() {
		parsed, err := protocol.ParseForm([]byte(form))
		require.NoError(b, err)
		_, err = Decode(actions["Publish"], parsed)
		require.NoError(b, err)
	}
}
