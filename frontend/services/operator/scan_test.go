package operator_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/servicetest"
)

func TestPeekShowsMessagesAndChangesNothing(t *testing.T) {
	s := start(t, servicetest.NewWorld(t))
	url := s.Create("q")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "one",
		"MessageAttributes": document{"colour": document{"DataType": "String", "StringValue": "blue"}}})
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "two"})
	for range 100 {
		found := s.scanAll(t, url, peek.Scan{})
		require.Equal(t, []string{"one", "two"}, bodiesOf(found), "the frontend has decrypted them")
		require.Equal(t, "colour", found[0].Attributes[0].Name)
		require.Zero(t, found[0].Receives)
	}
	first := s.Receive(url, "AttributeNames", []string{"All"}, "MaxNumberOfMessages", 1)[0]
	require.Equal(t, "1", first["Attributes"].(document)["ApproximateReceiveCount"], "nobody has received it before")

	found := s.scanAll(t, url, peek.Scan{})
	require.Equal(t, "in flight", found[0].State)
	// its consumer works on it
	s.Fails("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": found[0].ReceiptHandle})
	s.OK("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": found[1].ReceiptHandle})
	require.Equal(t, []string{"one"}, bodiesOf(s.scanAll(t, url, peek.Scan{})), "the other was deleted")
}

// A schedule has a handle that ends it. There is no receive whose timeout the handle could change.
func TestTheHandleOfAScheduleChangesNoTimeout(t *testing.T) {
	s := start(t, servicetest.NewWorld(t))
	url := s.Create("q", "ChasquiMaximumDelay", "86400")
	s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": "a", "MessageAttributes": document{
		protocol.ScheduleAttribute: document{"DataType": "String", "StringValue": "nightly; 0 3 * * *"}}})
	var schedules []peek.Schedule
	list := func() int {
		require.NoError(t, json.Unmarshal([]byte(s.Attribute(url, "ChasquiSchedules").(string)), &schedules))
		return len(schedules)
	}
	require.Equal(t, 1, list())
	handle := document{"QueueUrl": url, "ReceiptHandle": schedules[0].ReceiptHandle, "VisibilityTimeout": 0}
	require.Contains(t, s.Fails("ChangeMessageVisibility", handle), "Message does not exist or is not available")
	s.OK("DeleteMessage", handle)
	require.Zero(t, list())
}
