package frontend

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVisitorsOfTheConsole(t *testing.T) {
	w := newWorld(t)
	_, root, _, _ := protect(w, w.withServices(t))
	root.May("CreateQueue", document{"QueueName": "q"})
	queueURL := "http://sqs.test/" + testAccount + "/q"
	visit := func(v *Visitor, action string, request document) (int, string) {
		body, err := json.Marshal(request)
		require.NoError(t, err)
		v.Account, v.Base = testAccount, "http://sqs.test"
		status, answer := serverOf(root).Visit(httptest.NewRequest(http.MethodPost, "http://localhost:9325/console/api/x",
			nil),
			v, action, body)
		return status, string(answer)
	}
	send := document{"QueueUrl": queueURL, "MessageBody": "hello"}

	status, answer := visit(new(Visitor), "SendMessage", send)
	require.Equal(t, http.StatusForbidden, status, "somebody without a key and a name: %s", answer)

	status, answer = visit(&Visitor{Operator: "alice@host"}, "SendMessage", send)
	require.Equal(t, http.StatusOK, status, answer)
	require.Contains(t, answer, `"MessageId"`)
	require.Contains(t, string(root.Do("ReceiveMessage", document{"QueueUrl": queueURL}).Body), `"Body":"hello"`,
		"it was sealed like any other message")
	status, answer = visit(&Visitor{Operator: "alice@host"}, "TagQueue",
		document{"QueueUrl": queueURL, "Tags": document{"a": "b"}})
	require.Equal(t, http.StatusOK, status, answer)
	events, _ := w.Catalog.Events(testAccount, 0, 10)
	require.Equal(t, "alice@host", events[len(events)-1].Actor.Operator)

	status, answer = visit(&Visitor{Operator: "alice@host"}, "Explode", document{})
	require.Equal(t, http.StatusBadRequest, status, answer)

	topic := func(v *Visitor, action string, parameters url.Values) (int, string) {
		v.Account, v.Base = testAccount, "http://sqs.test"
		status, answer := serverOf(root).Visit(httptest.NewRequest(http.MethodPost, "http://localhost:9325/console/api/x",
			nil), v,
			action, []byte(parameters.Encode()))
		return status, string(answer)
	}
	status, answer = topic(new(Visitor), "CreateTopic", url.Values{"Name": {"orders"}})
	require.Equal(t, http.StatusForbidden, status, answer)
	status, answer = topic(&Visitor{Operator: "alice@host"}, "CreateTopic", url.Values{"Name": {"orders"}})
	require.Equal(t, http.StatusOK, status, answer)
	require.JSONEq(t, `{"TopicArn":"arn:aws:sns:us-west-2:`+testAccount+`:orders"}`, answer)
	status, answer = topic(&Visitor{Operator: "alice@host"}, "DeleteTopic", url.Values{"TopicArn": {"orders"}})
	require.Equal(t, http.StatusBadRequest, status)
	require.Contains(t, answer, "An ARN must have at least 6 elements")
}
