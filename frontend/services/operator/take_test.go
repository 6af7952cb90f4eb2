package operator_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/fields"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/peek"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/operator"
	"chasqui/frontend/services/servicetest"
	"chasqui/node/rpc"
)

const testAccount = frontendtest.Account

// document is a JSON object.
type document = map[string]any

// testServer is a frontend with all services.
type testServer struct{ *servicetest.Server }

func start(t *testing.T, w *servicetest.World) *testServer { return &testServer{w.WithServices(t)} }

// inspection returns the parameters of a scan or a take.
func inspection(t *testing.T, url string, request any) document {
	text, err := json.Marshal(request)
	require.NoError(t, err)
	return document{"QueueUrl": url, "Request": string(text)}
}

// scanAll returns the messages of all pages, through the SQS API.
func (s *testServer) scanAll(t *testing.T, url string, request peek.Scan) (found []peek.Message) {
	request.Limit = 7
	for done := false; !done; {
		var page peek.Page
		result := s.OK(protocol.ScanAction, inspection(t, url, request))["Result"].(string)
		require.NoError(t, json.Unmarshal([]byte(result), &page))
		found = append(found, page.Messages...)
		request.Cursor = page.Cursor
		done = page.Done
	}
	return found
}

func (s *testServer) take(t *testing.T, url string, request peek.Take, messages ...peek.Message) []peek.Outcome {
	for _, m := range messages {
		request.Addresses = append(request.Addresses, m.Address)
	}
	var taken peek.Taken
	result := s.OK(protocol.TakeAction, inspection(t, url, request))["Result"].(string)
	require.NoError(t, json.Unmarshal([]byte(result), &taken))
	return taken.Outcomes
}

func bodiesOf(messages []peek.Message) (bodies []string) {
	for _, m := range messages {
		bodies = append(bodies, m.Body)
	}
	return bodies
}

func statusesOf(outcomes []peek.Outcome) (statuses []peek.Status) {
	for _, outcome := range outcomes {
		statuses = append(statuses, outcome.Status)
	}
	return slices.Compact(statuses)
}

func order(n int, currency string) string { return fmt.Sprintf(`{"n":%d,"currency":%q}`, n, currency) }

// withDeadLetters creates a queue and its dead-letter queue, which gets 30 orders. Every third is in CHF.
func withDeadLetters(s *testServer, suffix string, attributes ...string) (url, dead string) {
	dead = s.Create("dead"+suffix, attributes...)
	url = s.Create("q"+suffix, append(attributes, "RedrivePolicy", frontendtest.RedriveTo("dead"+suffix, 1))...)
	for n := range 30 {
		currency := [...]string{"CHF", "EUR", "EUR"}[n%3]
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": order(n, currency), "MessageGroupId": "g"})
		s.Receive(url, "VisibilityTimeout", 0)
		s.Receive(url)
		time.Sleep(time.Millisecond)
	}
	return url, dead
}

func TestAFilteredRedriveLeavesTheOtherMessagesAlone(t *testing.T) {
	for suffix, attributes := range map[string][]string{
		"": {"ChasquiPartitions", "1"}, ".fifo": {"FifoQueue", "true", "ContentBasedDeduplication", "true"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t, servicetest.NewWorld(t))
			url, dead := withDeadLetters(s, suffix, attributes...)
			where := &fields.Condition{Field: fields.Field{Name: "currency", Value: "CHF"}}
			before := s.scanAll(t, dead, peek.Scan{})
			chosen := s.scanAll(t, dead, peek.Scan{Filter: peek.Filter{Where: where}, Brief: true})
			require.Len(t, chosen, 10)

			move := peek.Take{Action: peek.Move, State: peek.Visible}
			move.Change = fields.Change{Where: where, Set: &fields.Field{Name: "currency", Value: "USD"}}
			outcomes := s.take(t, dead, move, chosen...)
			require.Equal(t, peek.Outcome{Status: peek.Done, To: "q" + suffix, Queue: "q" + suffix, ID: chosen[9].ID},
				outcomes[9])
			require.Equal(t, []peek.Status{peek.Gone}, statusesOf(s.take(t, dead, move, chosen...)), "exactly once")
			require.Equal(t, []peek.Status{peek.Skipped}, statusesOf(s.take(t, dead, move, before[1])))

			var want []string
			for n := 0; n < 30; n += 3 {
				want = append(want, order(n, "USD"))
			}
			require.Equal(t, want, frontendtest.Bodies(s.Receive(url, "MaxNumberOfMessages", 10)))
			left := slices.DeleteFunc(before, func(m peek.Message) bool { return strings.Contains(m.Body, "CHF") })
			require.Equal(t, left, s.scanAll(t, dead, peek.Scan{}))
			require.Equal(t, bodiesOf(left[:10]), frontendtest.Bodies(s.Receive(dead, "MaxNumberOfMessages", 10)))
		})
	}
}

func TestTheFiltersOfAScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, servicetest.NewWorld(t))
		_, dead := withDeadLetters(s, "", "ChasquiPartitions", "3")
		all := s.scanAll(t, dead, peek.Scan{})
		require.Len(t, all, 30)
		newest := s.scanAll(t, dead, peek.Scan{Newest: true})
		require.Equal(t, order(29, "EUR"), newest[0].Body)
		for _, c := range []struct {
			filter peek.Filter
			want   []peek.Message
		}{
			{peek.Filter{IDs: []string{strings.ToUpper(all[17].ID)}}, all[17:18]},
			{peek.Filter{Address: all[5].Address}, all[5:6]},
			{peek.Filter{Text: "n=22"}, all[22:23]},
			{peek.Filter{Since: all[3].Sent, Until: all[20].Sent}, all[3:20]},
			{peek.Filter{State: peek.InFlight}, nil},
		} {
			require.Equal(t, c.want, s.scanAll(t, dead, peek.Scan{Filter: c.filter}), "%+v", c.filter)
		}

		for request, want := range map[string]string{
			`{"limit":0}`: "1 to 1000", `{"limit":1,"cursor":"x"}`: "cursor", `{"limit":1,"state":"lost"}`: "state",
			`{"limit":1,"ids":["17"]}`: "message ID", `{"limit":1,"were":{}}`: "unknown field", ``: "invalid",
		} {
			require.Contains(t, s.Fails(protocol.ScanAction, document{"QueueUrl": dead, "Request": request}), want)
		}
	})
}

func TestAScanFollowsNewMessages(t *testing.T) {
	s := start(t, servicetest.NewWorld(t))
	url := s.Create("q", "ChasquiPartitions", "2")
	send := func(body string) { s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": body}) }
	call := &peek.OperatorCall[peek.Scan]{Account: testAccount, Queue: "q", Request: &peek.Scan{Limit: 9, Follow: true}}
	next := func() []string {
		page, err := operator.ServeScan(s.Installed.Operator, t.Context(), rpc.Peer{}, call)
		require.NoError(t, err)
		call.Request.Cursor = page.Cursor
		return bodiesOf(page.Messages)
	}
	send("old")
	require.Empty(t, next())
	for _, body := range []string{"a", "b", "c"} {
		send(body)
		require.Equal(t, []string{body}, next())
		require.Empty(t, next())
	}
}

func TestWhereATakeMovesMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, servicetest.NewWorld(t))
		url, dead := withDeadLetters(s, "")
		all := s.scanAll(t, dead, peek.Scan{})
		moveTo := func(to string, m peek.Message) peek.Outcome {
			return s.take(t, dead, peek.Take{Action: peek.Move, To: to}, m)[0]
		}

		other := s.Create("other")
		require.Equal(t, all[0].ID, moveTo(other, all[0]).ID)
		require.Equal(t, bodiesOf(all[:1]), frontendtest.Bodies(s.Receive(other)))

		log := s.Create("log", "ChasquiRetention", "log")
		group := s.Create("group", "ChasquiLog", "log")
		require.NotEqual(t, all[1].ID, moveTo("log", all[1]).ID, "it is a copy")
		for _, reader := range []string{log, group} {
			require.Equal(t, bodiesOf(all[1:2]), frontendtest.Bodies(s.Receive(reader)))
		}

		require.Contains(t, moveTo("missing", all[2]).Reason, "does not exist")
		require.Contains(t, moveTo("dead", all[2]).Reason, "the queue itself")
		s.OK("DeleteQueue", document{"QueueUrl": url})
		time.Sleep(time.Hour)
		s.Create("q")
		require.Contains(t, moveTo("", all[2]).Reason, "an earlier queue")
		require.Equal(t, bodiesOf(all[2:]), bodiesOf(s.scanAll(t, dead, peek.Scan{})))
	})
}

func TestAFIFOGroupStopsAtAMessageThatCannotMove(t *testing.T) {
	s := start(t, servicetest.NewWorld(t))
	fifo := []string{"FifoQueue", "true", "ContentBasedDeduplication", "true"}
	from, to := s.Create("from.fifo", fifo...), s.Create("to.fifo", fifo...)
	for i, body := range []string{"no JSON", order(1, "CHF"), order(2, "CHF")} {
		s.OK("SendMessage", document{"QueueUrl": from, "MessageBody": body, "MessageGroupId": fmt.Sprint(i / 2)})
	}
	move := peek.Take{Action: peek.Move, To: "to.fifo"}
	move.Change.Set = &fields.Field{Name: "currency", Value: "EUR"}
	all := s.scanAll(t, from, peek.Scan{})
	slices.SortFunc(all, func(a, b peek.Message) int { return strings.Compare(a.Body, b.Body) })
	require.Equal(t, []peek.Status{peek.Refused, peek.Done}, statusesOf(s.take(t, from, move, all...)))
	require.Equal(t, []string{order(2, "EUR")}, frontendtest.Bodies(s.Receive(to)))
}

// A redrive by hand needs the same permissions as receiving, sending and deleting the messages.
func TestThePermissionsOfAScanAndATake(t *testing.T) {
	identities, root, ann, _ := servicetest.NewWorld(t).WithSigners(t)
	root.May("CreateQueue", document{"QueueName": "from"})
	root.May("CreateQueue", document{"QueueName": "to"})
	url := "http://sqs.test/" + testAccount + "/from"
	root.May("SendMessage", document{"QueueUrl": url, "MessageBody": "m"})
	allow := func(statements ...string) {
		for i, statement := range statements {
			action, queue, _ := strings.Cut(statement, " ")
			statements[i] = fmt.Sprintf(`{"Effect":"Allow","Action":"sqs:%s","Resource":"arn:aws:sqs:*:*:%s"}`, action, queue)
		}
		allowed, err := policy.Parse(`{"Version":"2012-10-17","Statement":[`+strings.Join(statements, ",")+`]}`,
			policy.OfUser)
		require.NoError(t, err)
		identities.Set(func() { identities.Policies[testAccount+"/ann"] = allowed })
	}
	result := func(action string, request document, into any) {
		var response struct{ Result string }
		require.NoError(t, json.Unmarshal(ann.Do(action, request).Body, &response))
		require.NoError(t, json.Unmarshal([]byte(response.Result), into))
	}

	scan := inspection(t, url, peek.Scan{Limit: 1})
	allow("DeleteMessage from", "ReceiveMessage to")
	require.Contains(t, ann.MayNot(protocol.ScanAction, scan), "receivemessage")
	allow("ReceiveMessage from")
	var page peek.Page
	result(protocol.ScanAction, scan, &page)

	take := inspection(t, url, peek.Take{Action: peek.Move, To: "to", Addresses: []peek.Address{page.Messages[0].Address}})
	require.Contains(t, ann.MayNot(protocol.TakeAction, take), "deletemessage")
	allow("DeleteMessage from", "SendMessage to")
	require.Contains(t, ann.MayNot(protocol.TakeAction, take), "receivemessage")
	var taken peek.Taken
	allow("ReceiveMessage from", "DeleteMessage from", "SendMessage from")
	result(protocol.TakeAction, take, &taken)
	require.Equal(t, peek.Refused, taken.Outcomes[0].Status)
	require.Contains(t, taken.Outcomes[0].Reason, "sendmessage")
	allow("ReceiveMessage from", "DeleteMessage from", "SendMessage to")
	result(protocol.TakeAction, take, &taken)
	require.Equal(t, peek.Done, taken.Outcomes[0].Status)
}

func TestAnAddressWithoutAnIDSelectsTheMessageAtItsPosition(t *testing.T) {
	s := start(t, servicetest.NewWorld(t))
	url := s.Create("q", "ChasquiPartitions", "1")
	for _, body := range []string{"one", "two"} {
		s.OK("SendMessage", document{"QueueUrl": url, "MessageBody": body})
	}
	all := s.scanAll(t, url, peek.Scan{})
	at := peek.Scan{Filter: peek.Filter{Address: peek.Address{Seq: all[1].Address.Seq}}}
	require.Equal(t, all[1:], s.scanAll(t, url, at))
	at.Address.ID = all[0].Address.ID
	require.Empty(t, s.scanAll(t, url, at))
}
