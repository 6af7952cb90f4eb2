package sns

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/protocol"
)

var (
	standard = Limits{BytesMax: MessageBytesDefault}
	fifo     = Limits{BytesMax: MessageBytesDefault, FIFO: true}
)

func TestNamesOfTopics(t *testing.T) {
	for name, valid := range map[string][2]bool{ // for a standard and a FIFO topic
		"orders":                           {true, false},
		"a_B-9":                            {true, false},
		"orders.fifo":                      {false, true},
		".fifo":                            {false, false},
		"a.b":                              {false, false},
		"":                                 {false, false},
		"é":                                {false, false},
		"a\n":                              {false, false},
		strings.Repeat("a", 256):           {true, false},
		strings.Repeat("a", 257):           {false, false},
		strings.Repeat("a", 251) + ".fifo": {false, true},
		strings.Repeat("a", 252) + ".fifo": {false, false},
	} {
		for i, fifo := range []bool{false, true} {
			err := CheckTopicName(name, fifo)
			if valid[i] {
				require.NoError(t, err, name)
			} else {
				require.Equal(t, Invalid("Topic Name"), err, name)
			}
		}
	}
}

func TestARNs(t *testing.T) {
	topic, err := ParseTopicARN("TopicArn", "arn:aws-cn:sns:eu-1:111111111111:orders")
	require.NoError(t, err)
	require.Equal(t, ARN{Region: "eu-1", Account: "111111111111", Topic: "orders"}, topic)
	subscription, err := ParseSubscriptionARN("arn:aws:sns:eu-1:111111111111:orders:id")
	require.NoError(t, err)
	require.Equal(t, "arn:aws:sns:eu-1:111111111111:orders:id", subscription.String())

	for text, reason := range map[string]string{ // recorded on AWS, but for the last two
		"":                                    "SubscriptionArn Reason: An ARN must have at least 6 elements, not 1",
		"randomstring":                        "SubscriptionArn Reason: An ARN must have at least 6 elements, not 1",
		"arn:aws:sns:us-east-1:random":        "SubscriptionArn Reason: An ARN must have at least 6 elements, not 5",
		"arn:aws:sns:us-east-1:1:random":      "SubscriptionId",
		"arn:aws:sqs:us-east-1:1:random:id":   "SubscriptionArn",
		"arn:aws:sns:us-east-1:1:random:id:x": "SubscriptionId",
	} {
		_, err := ParseSubscriptionARN(text)
		require.Equal(t, invalidAsAtAWS(reason), err, text)
	}
	_, err = ParseTopicARN("TargetArn", subscription.String())
	require.Equal(t, Invalid("TargetArn"), err)
}

func TestWhereAMessageMayGo(t *testing.T) {
	topic := protocol.Some("arn:aws:sns:eu-1:1:orders")
	for _, q := range []PublishRequest{{TopicArn: topic}, {TargetArn: topic}} {
		arn, err := q.ARN()
		require.NoError(t, err)
		require.Equal(t, topic.Value, arn.String())
	}
	for reason, q := range map[string]PublishRequest{
		"TopicArn or TargetArn Reason: no value for required parameter": {},
		"PhoneNumber": {PhoneNumber: protocol.Some("+1")},
		"TargetArn Reason: No endpoint found for the target arn specified": {
			TargetArn: protocol.Some("arn:aws:sns:eu-1:1:endpoint/APNS/app/id"),
		},
		"TopicArn Reason: An ARN must have at least 6 elements, not 1": {TopicArn: protocol.Some("")},
	} {
		_, err := q.ARN()
		require.Equal(t, invalidAsAtAWS(reason), err)
	}
}

func TestWhatAMessageMaySay(t *testing.T) {
	some := protocol.Some[string]
	text := []byte("text")
	for _, c := range []struct {
		topic   Limits
		content Content
		reason  string
	}{
		{standard, Content{Message: text, Subject: some(strings.Repeat("é", 100)), MessageGroupId: some("g")}, ""},
		{standard, Content{}, "Empty message"},
		{standard, Content{Message: text, Subject: some("")}, "Subject"}, // recorded on AWS
		{standard, Content{Message: text, Subject: some("a\nb")}, "Subject"},
		{standard, Content{Message: text, Subject: some(strings.Repeat("x", 101))}, "Subject"},
		{Limits{BytesMax: 4}, Content{Message: text}, ""},
		{Limits{BytesMax: 3}, Content{Message: text}, "Message too long"},
		{standard, Content{Message: text, MessageDeduplicationId: some("d")}, "MessageDeduplicationId Reason: The request " +
			"includes MessageDeduplicationId parameter that is not valid for this topic type"},
		{fifo, Content{Message: text, MessageGroupId: some("g"), MessageDeduplicationId: some("d")}, ""},
		{fifo, Content{Message: text, MessageGroupId: some("a b"), MessageDeduplicationId: some("d")}, "MessageGroupId"},
		{fifo, Content{Message: text}, "The MessageGroupId parameter is required for FIFO topics"},
		{fifo, Content{Message: []byte(`{"sqs":"m"}`), MessageStructure: some("json")}, // recorded on AWS
			"Message Structure - No default entry in JSON message body"},
		{fifo, Content{Message: text, MessageGroupId: some("g")}, "The topic should either have ContentBasedDeduplication " +
			"enabled or MessageDeduplicationId provided explicitly"},
	} {
		m, err := c.content.Check(c.topic)
		if c.reason == "" {
			require.NoError(t, err)
			require.Equal(t, c.content.Message, m.Text("sqs"))
			require.Equal(t, c.content.MessageGroupId.Value, m.GroupID)
			continue
		}
		require.Equal(t, invalidAsAtAWS(c.reason), err)
	}
}

func TestTheContentIsTheDeduplicationID(t *testing.T) {
	c := Content{Message: []byte("Test"), MessageGroupId: protocol.Some("g")}
	m, err := c.Check(Limits{FIFO: true, ContentBasedDeduplication: true, BytesMax: 100})
	require.NoError(t, err)
	// Recorded on AWS.
	require.Equal(t, "532eaabd9574880dbf76b9b8cc00832c20a6ec113d682299550d7a6e0f345e25", m.DeduplicationID)
}

func TestAMessageMayHaveATextForEachProtocol(t *testing.T) {
	check := func(text string) (*Message, error) {
		c := Content{Message: []byte(text), MessageStructure: protocol.Some("json")}
		c.MessageAttributes = []MessageAttribute{attribute("a", "String", "x", "")}
		return c.Check(standard)
	}
	m, err := check(`{"default":"d","sqs":"q","http":5}`)
	require.NoError(t, err)
	require.Equal(t, "q", string(m.Text("sqs")))
	require.Equal(t, "d", string(m.Text("http")))
	require.Equal(t, "d", string(m.Text("https")))
	require.NotEmpty(t, m.Notification("sqs").MessageAttributes)
	require.Empty(t, m.Notification("http").MessageAttributes)
	_, err = check(`{"default":"a","default":"b"}`) // recorded on AWS, whose documentation forbids it
	require.NoError(t, err)
	for text, reason := range map[string]string{ // recorded on AWS
		`{"sqs": "Test message"}`:                    "Message Structure - No default entry in JSON message body",
		`{"default": {"object": "test"}}`:            "Message Structure - No default entry in JSON message body",
		`{"default": "This is a default message"} }`: "Message Structure - JSON message body failed to parse",
		`null`: "Message Structure - JSON message body failed to parse",
	} {
		_, err := check(text)
		require.Equal(t, invalidAsAtAWS(reason), err, text)
	}
}

// attribute returns a message attribute. Values are left out if they are "".
func attribute(name, kind, text, bytes string) MessageAttribute {
	a := MessageAttribute{Name: name}
	a.Value.DataType = protocol.Some(kind)
	if text != "" {
		a.Value.StringValue = protocol.Some(text)
	}
	if bytes != "" {
		a.Value.BinaryValue = protocol.Binary(bytes)
	}
	return a
}

func TestMessageAttributes(t *testing.T) {
	m, err := (&Content{Message: []byte("m"), MessageAttributes: []MessageAttribute{
		attribute("b", "Binary.png", "", "\x00"), attribute("AWS.a", "String.Array", "[]", ""),
	}}).Check(standard)
	require.NoError(t, err)
	require.Equal(t, []protocol.MessageAttribute{
		{
			Name:     "AWS.a",
			DataType: "String.Array",
			Value:    []byte("[]"),
		}, {Name: "b", DataType: "Binary.png", Value: []byte{0}},
	}, m.Attributes)

	const types = "has an invalid message attribute type, the set of supported type prefixes is Binary, Number, and " +
		"String."
	long := strings.Repeat("a", 257)
	for reason, a := range map[string]MessageAttribute{
		"Length of message attribute name must be less than 256 bytes.": attribute(long, "String", "x", ""),
		"Invalid non-alphanumeric character '#x5E' was found in the message attribute name. Can only include alphanumeric " +
			"characters, hyphens, underscores, or dots.": attribute("a^é", "String", "x", ""),
		"Invalid message attribute name starting with character '.' was found.": attribute(".a", "String", "x", ""),
		"Invalid message attribute name ending with character '.' was found.":   attribute("a.", "String", "x", ""),
		"Message attribute name can not have successive '.' character.":         attribute("a..b", "String", "x", ""),
		"The message attribute 'a' " + types:                                    attribute("a", "Text", "x", ""),
		"The message attribute 'b' " + types:                                    attribute("b", "String.", "x", ""),
		"The message attribute 'a' with type 'String' must use field 'String'.": attribute("a", "String", "", "x"),
		"The message attribute 'a' with type 'Binary' must use field 'Binary'.": attribute("a", "Binary", "x", ""),
		"The message attribute 'a' must contain non-empty message attribute value for message attribute type " +
			"'Number'.": attribute("a", "Number", "", ""),
		"Could not cast message attribute 'a' value to number.": attribute("a", "Number", "1,5", ""),
		"Could not cast message attribute 'b' value to number.": attribute("b", "Number.float", "NaN", ""),
	} {
		_, err := (&Content{Message: []byte("m"), MessageAttributes: []MessageAttribute{a}}).Check(standard)
		require.Equal(t, &Error{Code: ParameterValueInvalid, Message: reason}, err)
	}
	untyped := Content{Message: []byte("m"), MessageAttributes: []MessageAttribute{{Name: "a"}}}
	_, err = (&PublishBatchRequest{PublishBatchRequestEntries: []BatchEntry{{"1", untyped}}}).Check(standard)
	require.Equal(t, &Error{Code: ValidationError, Message: "1 validation error detected: Value null at " +
		"'publishBatchRequestEntries.1.member.messageAttributes.a.member.dataType' failed to satisfy constraint: " +
		"Member must not be null"}, err)
}

func TestBatches(t *testing.T) {
	batch := func(text string, ids ...string) *PublishBatchRequest {
		q := new(PublishBatchRequest)
		for _, id := range ids {
			q.PublishBatchRequestEntries = append(
				q.PublishBatchRequestEntries, BatchEntry{id, Content{Message: []byte(text)}},
			)
		}
		return q
	}
	messages, err := batch("m", "1", "a_-").Check(standard)
	require.NoError(t, err)
	require.Len(t, messages, 2)

	var eleven []string
	for i := range 11 {
		eleven = append(eleven, strconv.Itoa(i))
	}
	long := strings.Repeat("x", 81)
	for _, c := range []struct {
		batch         *PublishBatchRequest
		code, message string
	}{
		{batch("m"), EmptyBatchRequest, "The batch request doesn't contain any entries."},
		{batch("m", eleven...), TooManyEntriesInBatchRequest, "The batch request contains more entries than permissible."},
		{batch("m", "1", "1"), BatchEntryIdsNotDistinct, "Two or more batch entries in the request have the same Id."},
		{batch("m", long), InvalidBatchEntryId, "The Id of a batch entry in the batch request is too long: " + long},
		{batch("m", "a.b"), InvalidBatchEntryId,
			"The Id of a batch entry in the batch request contains an impermissible character: a.b"},
		{batch(strings.Repeat("x", MessageBytesDefault/2+1), "1", "2"), BatchRequestTooLong,
			"The length of all the messages put together is more than the limit."},
		{batch("", "1"), InvalidParameter, "Invalid parameter: Empty message"},
	} {
		_, err := c.batch.Check(standard)
		require.Equal(t, &Error{Code: c.code, Message: c.message}, err)
	}
}

func TestAnIgnoredStructureIsNotKept(t *testing.T) {
	c := Content{Message: []byte("m"), MessageStructure: protocol.Some("string")}
	_, err := c.Check(Limits{BytesMax: MessageBytesDefault})
	require.NoError(t, err)
	require.Zero(t, c.MessageStructure)
}

// invalidAsAtAWS returns the error whose message continues with this text after "Invalid parameter: ".
func invalidAsAtAWS(text string) *Error {
	_, reason, _ := strings.Cut(text, " Reason: ")
	return &Error{Code: InvalidParameter, Message: "Invalid parameter: " + text, Reason: reason}
}
