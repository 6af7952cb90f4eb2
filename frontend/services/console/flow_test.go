package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/auth"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// shown has parts of several pages.
type shown struct {
	Flow     flow
	Problems []problemView
	Settings []settingView
	Rows     []queueView
	Messages []messageView
	text     string
}

// seenBy returns a page for "operator", for the account ("") or for a user.
func seenBy(t *testing.T, f *fake, who, path string) (page shown) {
	t.Helper()
	b := &browser{t: t, console: newConsole(t, f, Config{Open: who == "operator"})}
	if who != "operator" {
		key := auth.NewKey("KEY", "s", fakeAccount, who)
		b.console.Keys = keys{"KEY": key}
		owner, err := key.VerifySecret("s")
		require.NoError(t, err)
		b.cookie = &http.Cookie{Name: cookieName, Value: b.console.cookieOf(&session{principal: owner})}
	}
	answer := b.get(path)
	page.text = answer.Body.String()
	require.Equal(t, http.StatusOK, answer.Code, page.text)
	require.NoError(t, json.Unmarshal(answer.Body.Bytes(), &page))
	return page
}

func edgeTexts(edges []edge) (texts []string) {
	for _, e := range edges {
		rate := ""
		if e.PerSecond != nil {
			rate = fmt.Sprint(*e.PerSecond, "/s")
		}
		texts = append(texts, strings.Join(strings.Fields(fmt.Sprintln(e.Kind, e.Name, e.Page, rate, e.Problem)), " "))
	}
	return texts
}

// filtered is the subscription with a filter.
const filtered = "~~orders~0f8d7a2c-0000-8000-8000-000000000001"

// connected returns a system whose queue invoices has every secret, and a push that fails.
func connected() *fake {
	f := newFake(time.Now)
	a := &f.queues["invoices"].record.Attributes
	for _, row := range catalog.Settings() {
		if secret := row.Secret(a); secret != nil {
			*secret = "hush"
		}
	}
	a.PushUrl, a.SourceUrl, a.WebhookFormat = "https://shop/hush?hush", "https://old/1/q", "github"
	f.felt = health.Problem{Code: health.DeliveryFails, Subject: fakeAccount + "/invoices", Text: "it answers 503"}
	return f
}

func TestThePictureHasAllNeighboursAndTheFailingEdge(t *testing.T) {
	f := connected()
	f.queues[filtered].messages = nil
	page := seenBy(t, f, "operator", "queue?whole=1&name=invoices")
	require.Equal(t, []string{"programs Senders 2/s", "webhook github format 3/s", "source https://old 0/s",
		"topic orders topics/000000000000/orders 1/s"}, edgeTexts(page.Flow.In))
	require.Equal(t, []string{"programs Consumers 4/s", "push https://shop 0/s it answers 503",
		"dead-letter queue invoices-dead queues/000000000000/invoices-dead 0/s"}, edgeTexts(page.Flow.Out))
	require.Equal(t, "it answers 503", page.Problems[0].Text)

	page = seenBy(t, f, "operator", "queue?whole=1&name=orders-dead")
	require.Empty(t, page.Problems)
	require.Subset(t, edgeTexts(page.Flow.In), []string{"dead letters of queue orders queues/000000000000/orders 0/s",
		"dead letters of topic orders topics/000000000000/orders 0/s"})
	require.Subset(t, edgeTexts(seenBy(t, f, "operator", "topic?name=orders").Flow.Out), []string{
		"queue, filter has matched nothing emails queues/000000000000/emails 0/s",
		"queue gone queues/000000000000/gone 1/s the queue does not exist",
		"HTTP server, not confirmed https://partner.example.org 1/s"})
}

func TestEveryAttributeIsShownAndNoSecret(t *testing.T) {
	page := seenBy(t, connected(), "operator", "queue?whole=1&name=invoices")
	require.NotContains(t, page.text, "hush")
	require.Contains(t, page.text, `"ChasquiPushSecret","value":"set (secret)"`)
	for _, row := range catalog.Settings() {
		if row.IsReadable() && !row.FIFOOnly() {
			require.Contains(t, page.text, `{"name":"`+row.API()+`","value"`)
		}
	}
}

func TestActivityShowsNoTokenOfAPush(t *testing.T) {
	for address, want := range map[string]string{
		"https://shop/hush": "https://shop/****", "https://shop?hush": "https://shop/****",
		"https://hush@shop": "https://shop/****", "http://shop:80/": "http://shop:80/",
		"arn:aws:sqs:r:1:q": "arn:aws:sqs:r:1:q", "": "",
	} {
		require.Equal(t, "PushUrl "+want, eventOf(&catalog.Event{Changed: map[string]string{"PushUrl": address}}).Detail)
	}
}

func TestATagShowsNoTokenOfAPush(t *testing.T) {
	f := connected()
	record := f.queues["invoices"].record
	record.Tags = map[string]string{"chasqui:PushUrl": record.Attributes.PushUrl, "manual": "https://wiki/invoices"}
	text := seenBy(t, f, "operator", "queue?name=invoices").text
	require.Contains(t, text, `{"chasqui:PushUrl":"https://shop/****","manual":"https://wiki/invoices"}`)
	require.Contains(t, seenBy(t, f, "operator", "queues?filter=%3Dhttps://wiki/inv").text, "invoices")
	require.NotContains(t, seenBy(t, f, "operator", "queues?filter=%3Dhttps://shop/hu").text, "invoices")
}

func TestATopicShowsNoTokenOfASubscriber(t *testing.T) {
	text := seenBy(t, connected(), "operator", "topic?name=orders").text
	require.Contains(t, text, `"endpoint":"https://partner.example.org/****"`)
	require.NotContains(t, text, "from=")
}

func TestRightsHoldForPicturesAndFindings(t *testing.T) {
	f := connected()
	require.Contains(t, seenBy(t, f, "", "queue?whole=1&name=invoices").text, "it answers 503")
	f.permits = func(action, queue string) bool { return action == "GetQueueAttributes" && queue == "invoices" }
	for _, path := range []string{"queue?whole=1&name=invoices", "queues?attention=1&sort=bytes"} {
		text := seenBy(t, f, "bob", path).text
		require.Contains(t, text, "invoices")
		for _, hidden := range []string{"it answers 503", "orders", "/invoices-dead"} {
			require.NotContains(t, text, hidden, path)
		}
	}

	f.permits = nil
	f.felt = health.Problem{Code: health.DeliveryWaits, Text: "backend-7 is down",
		Subject: "arn:aws:sns:us-east-1:000000000000:orders:0f8d7a2c-0000-8000-8000-000000000000"}
	for _, path := range []string{"topics", "topic?name=orders", "queue?whole=1&name=invoices"} {
		require.Contains(t, seenBy(t, f, "operator", path).text, "backend-7", path)
		require.NotContains(t, seenBy(t, f, "", path).text, "backend-7", path)
	}
}

func TestFindingsBelongToTheirQueueOrTopic(t *testing.T) {
	for _, c := range []struct {
		code          health.Code
		subject, name string
	}{
		{health.SendsFail, "1/q", "q"}, {health.SecretLost, "1/~t", "~t"}, {health.MessagesLocked, "1/~~t~id", "~t"},
		{health.PolicyOutdated, "arn:aws:sqs:r:1:q", "q"}, {health.PolicyOutdated, "arn:aws:iam::1:user/q", ""},
		{health.ClientDenied, "1/user/ann SendMessage q", "q"}, {health.ClientDenied, "1/user/ann Publish q", "~q"},
		{health.ClientRefused, "1/client", ""}, {health.DiskFull, "data/q", ""},
	} {
		require.Equal(t, c.name, recordIn(&diagnosis.Finding{Code: c.code, Subject: c.subject}).Name, c.subject)
	}
}

func TestTheListMarksQueuesAndSortsByBytes(t *testing.T) {
	f := connected()
	f.queues["orders-dead"].record.Attributes.Paused = true
	f.queues["search-index"].messages[0].Body = make([]byte, 1<<20)
	for _, who := range []string{"operator", "", "bob"} {
		marks := map[string]string{}
		for _, row := range seenBy(t, f, who, "queues?attention=1").Rows {
			marks[row.Name] = row.Badges[0].Label
		}
		require.Equal(t, map[string]string{"invoices": "failing", "orders-dead": "paused"}, marks, who)
		for _, more := range []string{"", "&used=1", "&filter=e"} {
			require.Equal(t, "search-index", seenBy(t, f, who, "queues?most=1&sort=bytes"+more).Rows[0].Name)
		}
	}
}

func TestAFullQueueIsMarked(t *testing.T) {
	f := newFake(time.Now)
	for subject, queues := range map[string]int{fakeAccount + "/orders": 1, fakeAccount + "/*": 2, "1/orders": 0} {
		f.felt = health.Problem{Code: health.CapReached, Subject: subject, Text: "no room"}
		for _, who := range []string{"operator", "", "bob"} {
			require.Equal(t, queues, strings.Count(seenBy(t, f, who, "queues?filter=orders").text, `"full"`), subject)
			require.Equal(t, queues > 0, seenBy(t, f, who, "queue?whole=1&name=orders").Flow.In[0].Problem == "no room")
		}
	}
}

// addDeferred adds a delayed message and a schedule to the queue invoices.
func (f *fake) addDeferred() {
	for i, rule := range []string{"", "nightly\nUTC 0 3 * * *"} {
		m := fakeMessage(100+uint64(i), "later", f.began)
		m.State, m.Schedule, m.VisibleAtMs = queue.StateDelayed, rule, f.began.Add(5*time.Hour).UnixMilli()
		f.queues["invoices"].messages = append(f.queues["invoices"].messages, m)
	}
}

func TestMessagesAreFoundByState(t *testing.T) {
	f := newFake(time.Now)
	f.addDeferred()
	for state, want := range map[string]int{"visible": 4, "in+flight": 0, "delayed": 1, "schedule": 1, "": 6} {
		require.Len(t, seenBy(t, f, "operator", "messages?name=invoices&state="+state).Messages, want, state)
	}
}

func TestAFilterIsNotBlamedWhileADeliveryFails(t *testing.T) {
	f := newFake(time.Now)
	f.queues[filtered].record.FIFO = true
	require.Contains(t, seenBy(t, f, "operator", "topic?name=orders").text, `"noMatch":true`)
	f.felt = health.Problem{Code: health.DeliveryWaits, Text: "the queue is full",
		Subject: "arn:aws:sns:us-east-1:000000000000:orders:" + strings.TrimPrefix(filtered, "~~orders~")}
	require.NotContains(t, seenBy(t, f, "operator", "topic?name=orders").text, `"noMatch":true`)
}

// askedQueues remembers the IDs in the latest request for statistics.
type askedQueues struct {
	Queues
	ids []uint64
}

func (a *askedQueues) AllQueues(ctx context.Context, slots []uint16,
	selection partitions.Selection) ([]partitions.QueueStats, error) {
	a.ids = selection.Queues
	return a.Queues.AllQueues(ctx, slots, selection)
}

func TestASearchAsksForQueuesInAFixedOrder(t *testing.T) {
	f := newFake(time.Now)
	b, asked := &browser{t: t, console: newConsole(t, f, Config{Open: true})}, &askedQueues{Queues: f}
	b.console.Queues = asked
	require.Equal(t, http.StatusOK, b.get("queues?filter=e").Code)
	require.Greater(t, len(asked.ids), 4)
	require.IsIncreasing(t, asked.ids)
}

// addTopicDeadLetters makes thumbnails the dead-letter queue of two subscriptions, and of no queue.
func (f *fake) addTopicDeadLetters() {
	for _, id := range []string{"a", "b"} {
		f.addTopicRecord(catalog.SubscriptionRecord("orders", id), map[string]string{"Protocol": "sqs",
			"Endpoint": f.arn("emails"), "RedrivePolicy": `{"deadLetterTargetArn":"` + f.arn("thumbnails") + `"}`})
	}
}

func TestDeadLettersOfSubscriptionsAreListed(t *testing.T) {
	f := newFake(time.Now)
	f.addTopicDeadLetters()
	text := seenBy(t, f, "", "deadletters").text
	require.Contains(t, text, `"name":"thumbnails"`)
	require.Contains(t, text, `"sources":["topic orders"]`)
	require.NotContains(t, text, `"name":"emails"`)
}

// endless always has another page of records.
type endless struct{ *fake }

func (endless) ListQueues(context.Context, string, string, string, int) ([]string, string, error) {
	return nil, "more", nil
}

func TestTheListOfDeadLettersSaysThatItIsPartial(t *testing.T) {
	f := newFake(time.Now)
	require.Contains(t, seenBy(t, f, "", "deadletters").text, `"partly":false`)
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	b.console.Cluster = endless{f}
	require.Contains(t, b.get("deadletters").Body.String(), `"partly":true`)
}

func TestAnAccountSeesTheWarningsAboutItsQueue(t *testing.T) {
	f := connected()
	for _, f.felt.Code = range []health.Code{health.PushStopped, health.SourceFails, health.SecretLost} {
		f.felt.Subject = fakeAccount + "/invoices"
		require.Len(t, seenBy(t, f, "", "queue?whole=1&name=invoices").Problems, 1)
		require.Equal(t, f.felt.Subject, seenBy(t, f, "", "overview").Problems[0].Places, "without the host")
		require.Empty(t, seenBy(t, f, "bob", "queue?whole=1&name=invoices").Problems)
		f.felt.Subject = "111122223333/invoices"
		require.Empty(t, seenBy(t, f, "", "overview").Problems)
	}
}
