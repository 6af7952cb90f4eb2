package services_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/servicetest"
)

func traceRequest(t *testing.T, queueName string, request msgtrace.Request) map[string]any {
	text, err := json.Marshal(request)
	require.NoError(t, err)
	return map[string]any{"QueueUrl": queueName, "Request": string(text)}
}

// follow returns the sum of all pages of a search.
func follow(t *testing.T, s frontendtest.Signer, queueName, topic, query string) *msgtrace.Page {
	t.Helper()
	sum := new(msgtrace.Page)
	for done := false; !done; done = sum.Cursor == "" {
		s.At = time.Now()
		reply := s.Do(protocol.TraceAction,
			traceRequest(t, queueName, msgtrace.Request{Topic: topic, Query: query, Cursor: sum.Cursor}))
		require.Equal(t, http.StatusOK, reply.Status, "%s", reply.Body)
		var response struct{ Result string }
		var page msgtrace.Page
		require.NoError(t, json.Unmarshal(reply.Body, &response))
		require.NoError(t, json.Unmarshal([]byte(response.Result), &page))
		sum.Add(&page)
	}
	return sum
}

// whereabouts returns the place and the state of each copy.
func whereabouts(page *msgtrace.Page) (lines []string) {
	for _, m := range page.Copies {
		lines = append(lines, m.Place+": "+m.State)
	}
	return lines
}

func gapsOfKind(page *msgtrace.Page, kind msgtrace.GapKind) (places []string) {
	for _, gap := range page.Gaps {
		if gap.Kind == kind {
			places = append(places, gap.Place)
		}
	}
	return places
}

func eventsIn(page *msgtrace.Page, queueName string) (kinds []string) {
	for _, e := range page.Events {
		if e.Queue == queueName {
			kinds = append(kinds, string(e.Kind))
		}
	}
	return kinds
}

// shop is a topic whose message about order 4711 has met another fate in each queue.
type shop struct {
	*servicetest.Server
	w     *servicetest.World
	topic string
	// id is that of Publish.
	id string
}

func newShop(t *testing.T) *shop {
	w, c, topic := servicetest.NewTopic(t, "orders")
	s := &shop{Server: c, w: w, topic: topic}
	c.Create("dead")
	billing, _ := c.SubscribeQueue(topic, "billing", servicetest.RawDelivery...)
	c.SetAttribute(billing, "ChasquiKeepDeleted", "3600")
	mail, _ := c.SubscribeQueue(topic, "mail", servicetest.RawDelivery...)
	c.SetAttribute(mail, "RedrivePolicy", frontendtest.RedriveTo("dead", 1))
	forgets, _ := c.SubscribeQueue(topic, "forgets", servicetest.RawDelivery...)
	c.SubscribeQueue(topic, "wrapped")

	c.Topic("Publish", "TopicArn", topic, "Message", `{"order":47110}`)
	s.id = c.Topic("Publish", "TopicArn", topic, "Message", `{"order":4711}`).Get(t, "MessageId")
	for _, url := range []string{billing, forgets} {
		require.Len(t, c.InOrder(url), 2)
	}
	for range 10 {
		c.Receive(mail, "VisibilityTimeout", 0)
		time.Sleep(time.Second)
	}
	require.NoError(t, w.Move())
	return s
}

// anyone returns a caller of a frontend that checks no permissions.
func anyone(c *servicetest.Server) frontendtest.Signer {
	return frontendtest.Signer{Client: c.Client, ID: frontendtest.Account, Secret: "any"}
}

func TestASearchFindsEveryCopyOfAPublishedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		commands := len(s.w.Commands)
		want := []string{"billing: deleted", "wrapped: visible", "dead: visible"}
		for _, query := range []string{"order=4711", s.id, strings.ToUpper(s.id)} {
			found := follow(t, anyone(s.Server), "", "orders", query)
			require.Equal(t, want, whereabouts(found), query)
			require.Equal(t, `{"order":4711}`, found.Copies[0].Body)
			require.EqualValues(t, 1, found.Copies[0].Receives)
			require.NotZero(t, found.Copies[0].Deleted)
			require.Empty(t, found.Copies[1].ReceiptHandle)
			require.Equal(t, []string{"sent", "received", "deleted"}, eventsIn(found, "billing"))
			require.Equal(t, []string{"sent", "received", "dead-lettered"}, eventsIn(found, "mail"))
			require.Equal(t, []string{"forgets", "mail", "wrapped", "dead"}, gapsOfKind(found, msgtrace.NotStored))
			if query != "order=4711" { // only an ID leads to the events of a message that is gone
				require.Equal(t, []string{"sent", "received", "deleted"}, eventsIn(found, "forgets"))
			}
		}
		require.Equal(t, []string{"dead: visible"}, whereabouts(follow(t, anyone(s.Server), "mail", "mail", s.id)))
		require.NotEmpty(t, eventsIn(follow(t, anyone(s.Server), "forgets", "", s.id), "forgets"))
		require.Len(t, s.w.Commands, commands, "a search changes nothing")
	})
}

func TestAnIDThatNoMessageHasIsSearchedAsAText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := servicetest.NewWorld(t).WithServices(t)
		url := c.Create("q")
		const order = "0b2f5c1e-6f0c-4f0e-9a53-0d1c7c1f6a11"
		id := c.OK("SendMessage", map[string]any{"QueueUrl": url, "MessageBody": "order " + order})["MessageId"].(string)
		for _, query := range []string{order, id} {
			found := follow(t, anyone(c), "q", "", query)
			require.Equal(t, []string{"q: visible"}, whereabouts(found))
			require.Equal(t, []string{"q"}, found.Searched)
			require.Len(t, found.Gaps, 1)
		}
	})
}

// allow gives ann the permissions "ACTION RESOURCE".
func allow(t *testing.T, identities *frontendtest.Identities, permissions ...string) {
	var statements []string
	for _, permission := range permissions {
		action, resource, _ := strings.Cut(permission, " ")
		statements = append(statements,
			fmt.Sprintf(`{"Effect":"Allow","Action":%q,"Resource":"arn:aws:%s:*:*:%s"}`, action, action[:3], resource))
	}
	parsed, err := policy.Parse(servicetest.Statements(t, policy.OfUser, statements...), policy.OfUser)
	require.NoError(t, err)
	identities.Set(func() { identities.Policies[frontendtest.Account+"/ann"] = parsed })
}

func TestASearchShowsOnlyWhatItsKeyMayReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		identities, _, ann, foreign := s.w.WithSigners(t)
		for _, topic := range []string{s.topic, s.topic + "-missing"} {
			request := traceRequest(t, "", msgtrace.Request{Topic: topic, Query: s.id})
			require.Contains(t, foreign.MayNot(protocol.TraceAction, request), "AccessDenied")
		}
		allow(t, identities, "sqs:SendMessage *", "sns:Publish *", "sns:ListSubscriptionsByTopic *")
		request := traceRequest(t, "billing", msgtrace.Request{Topic: "orders", Query: s.id})
		require.Contains(t, ann.MayNot(protocol.TraceAction, request), "AccessDenied")

		allow(t, identities, "sqs:ReceiveMessage billing", "sqs:ReceiveMessage mail")
		found := follow(t, ann, "", "orders", s.id)
		require.Equal(t, []string{"billing: deleted"}, whereabouts(found))
		require.NotEmpty(t, eventsIn(found, "mail"))
		require.Equal(t, []string{"other places behind topic orders"}, gapsOfKind(found, msgtrace.Denied))
		shown, err := json.Marshal(found)
		require.NoError(t, err)
		require.NotRegexp(t, `wrapped|forgets|dead"`, string(shown), "not even their names")
		require.Equal(t, []string{"the dead-letter queue of mail"},
			gapsOfKind(follow(t, ann, "mail", "", s.id), msgtrace.Denied))

		allow(t, identities, "sqs:ReceiveMessage dead", "sns:ListSubscriptionsByTopic orders")
		found = follow(t, ann, "", "orders", "order=4711")
		require.Equal(t, []string{"dead: visible"}, whereabouts(found))
		require.Empty(t, eventsIn(found, "mail"))
		require.Subset(t, gapsOfKind(found, msgtrace.Denied), []string{"billing", "mail", "wrapped"})
	})
}

// The subscriptions of a FIFO topic have all its messages until they filter them.
func TestASearchOfAFIFOTopicRespectsFiltersAndTheArchive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders.fifo", "ContentBasedDeduplication", "true",
			"ArchivePolicy", `{"MessageRetentionPeriod":1}`)
		c.SubscribeQueue(topic, "all.fifo", servicetest.RawDelivery...)
		c.SubscribeQueue(topic, "small.fifo", servicetest.WithAttributes(
			"FilterPolicyScope", "MessageBody", "FilterPolicy", `{"order":[1]}`)...)
		id := c.Topic("Publish", "TopicArn", topic, "Message", `{"order":4711}`, "MessageGroupId", "g").Get(t, "MessageId")
		identities, root, ann, _ := w.WithSigners(t)
		for _, query := range []string{id, "order=4711"} {
			found := follow(t, root, "", topic, query)
			require.Equal(t, []string{"the archive of topic orders.fifo: archived", "topic orders.fifo for all.fifo: visible"},
				whereabouts(found))
			require.Equal(t, "not delivered yet", found.Copies[1].Status)
			require.Empty(t, found.Copies[1].Attributes, "the fields of the envelope are internal")

			allow(t, identities, "sqs:ReceiveMessage small.fifo")
			require.Empty(t, follow(t, ann, "", topic, query).Copies)
			allow(t, identities, "sns:Subscribe orders.fifo", "sqs:ReceiveMessage small.fifo")
			require.Len(t, follow(t, ann, "", topic, query).Copies, 1)
		}

		c.PushTo(w, nil)
		time.Sleep(time.Minute)
		require.Equal(t, "all.fifo: visible", whereabouts(follow(t, root, "", topic, id))[1])
	})
}

func TestASearchDoesNotShowTheTokenOfAConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		c.Topic("Subscribe", "TopicArn", topic, "Protocol", "http", "Endpoint", "http://app.test/secret")
		found := follow(t, anyone(c), "", topic, "SubscriptionConfirmation")
		require.Empty(t, found.Copies)

		c.SubscribeServer(w, topic, servicetest.Answering(http.StatusServiceUnavailable))
		id := c.Topic("Publish", "TopicArn", topic, "Message", "m").Get(t, "MessageId")
		time.Sleep(time.Second)
		require.Len(t, follow(t, anyone(c), "", topic, id).Copies, 2, "it waits for both servers")
	})
}

func TestASearchContinuesAfterAPlaceThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		record, err := s.w.GetQueue(t.Context(), frontendtest.Account, "billing")
		require.NoError(t, err)
		s.w.BeforeScan = func(id queue.PartitionID) error {
			time.Sleep(time.Second) // so that each step is a page
			if id.Queue == record.ID {
				return backend.ErrUnavailable
			}
			return nil
		}
		for _, query := range []string{s.id, "order=4711"} {
			found := follow(t, anyone(s.Server), "", "orders", query)
			require.Equal(t, []string{"wrapped: visible", "dead: visible"}, whereabouts(found))
			require.Equal(t, []string{"billing", "billing"}, gapsOfKind(found, msgtrace.Failed), "waiting and deleted")
			require.Equal(t, []string{"sent", "received", "dead-lettered"}, eventsIn(found, "mail"), "each event once")
			require.Len(t, slices.Compact(slices.Sorted(slices.Values(found.Searched))), len(found.Searched))
		}
	})
}

func TestASearchSaysThatMoreMessagesMatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := servicetest.NewWorld(t).WithServices(t)
		url := c.Create("q")
		c.SendCopies(url, "same", 20)
		require.Empty(t, gapsOfKind(follow(t, anyone(c), "q", "", "same"), msgtrace.Limited))
		c.SendCopies(url, "same", 1)
		found := follow(t, anyone(c), "q", "", "same")
		require.Len(t, found.Copies, 20)
		require.Equal(t, []string{"q"}, gapsOfKind(found, msgtrace.Limited))
	})
}

func TestInvalidSearchesAreRejected(t *testing.T) {
	c := servicetest.NewWorld(t).WithServices(t)
	c.Create("q")
	for want, request := range map[string]msgtrace.Request{
		"needs a message ID":     {Query: " "},
		"at most 1024 bytes":     {Query: strings.Repeat("x", 1025)},
		"cursor does not fit":    {Query: "x", Cursor: "?"},
		"the search. If subscri": {Query: "x", Cursor: "eyJwIjotMX0"}, // {"p":-1}
	} {
		require.Contains(t, c.Fails(protocol.TraceAction, traceRequest(t, "q", request)), want)
	}
	missing := traceRequest(t, "nowhere", msgtrace.Request{Topic: "nowhere", Query: "x"})
	require.Contains(t, c.Fails(protocol.TraceAction, missing), "does not exist")
}
