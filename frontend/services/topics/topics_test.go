package topics_test

import (
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/sha1" // #nosec G505 -- version 1 of the signature is defined with it
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend"
	"chasqui/frontend/apierror"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/sns"
	"chasqui/frontend/services/topics"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/rpc"
)

const testAccount = frontendtest.Account

// document is a JSON object.
type document = map[string]any

func TestATopicFeedsItsQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		require.Equal(t, "arn:aws:sns:us-west-2:"+testAccount+":orders", topic)
		billing, _ := c.SubscribeQueue(topic, "billing")
		raw, _ := c.SubscribeQueue(topic, "raw", servicetest.RawDelivery...)
		large, _ := c.SubscribeQueue(topic, "large", servicetest.WithAttributes("FilterPolicy", `{"cups":[{"numeric":[">",5]}]}`)...)

		other := w.WithServices(t, servicetest.WithoutSignatures)
		id := other.Topic("Publish", "TopicArn", topic, "Message", "two", "Subject", "an order",
			"MessageAttributes.entry.1.Name", "cups",
			"MessageAttributes.entry.1.Value.DataType", "Number", "MessageAttributes.entry.1.Value.StringValue", "2").
			Get(t, "MessageId")
		got := c.Receive(billing)
		require.Len(t, got, 1)
		var envelope sns.Envelope
		require.NoError(t, json.Unmarshal([]byte(got[0]["Body"].(string)), &envelope))
		require.Equal(t, "Notification", envelope.Type)
		require.Equal(t, id, envelope.MessageId)
		require.Equal(t, topic, envelope.TopicArn)
		require.Equal(t, "two", envelope.Message)
		require.Equal(t, "an order", envelope.Subject)
		require.Equal(t, map[string]sns.ShownAttribute{"cups": {Type: "Number", Value: "2"}}, envelope.MessageAttributes)
		got = c.Receive(raw, "MessageAttributeNames", []string{"All"})
		require.Equal(t, []string{"two"}, frontendtest.Bodies(got))
		require.Contains(t, got[0]["MessageAttributes"], "cups")
		require.Empty(t, c.Receive(large))

		require.Equal(t, []string{topic}, c.Topic("ListTopics").All("Topics", "member", "TopicArn"))
		require.Len(
			t, c.Topic("ListSubscriptionsByTopic", "TopicArn", topic).All("Subscriptions", "member", "SubscriptionArn"), 3,
		)
		require.Len(t, c.OK("ListQueues", document{})["QueueUrls"], 3, "clients see no queues of topics")
		c.Topic("DeleteTopic", "TopicArn", topic)
		require.Equal(
			t, "Not Found NotFound: Topic does not exist", c.RefusesTopic("Publish", "TopicArn", topic, "Message", "m"),
		)
		require.Equal(t, "Not Found NotFound: Topic does not exist", c.RefusesTopic("SetTopicAttributes", "TopicArn", topic,
			"AttributeName", "ChasquiWebhookFormat", "AttributeValue", "s3"))
		require.Empty(t, c.Topic("ListSubscriptions").All("Subscriptions", "member"))
	})
}

// cutOff lets a queue refuse every so many sends.
func cutOff(t *testing.T, w *servicetest.World, name string, every int) {
	t.Helper()
	record, err := w.GetQueue(t.Context(), testAccount, name)
	require.NoError(t, err)
	sends := 0
	w.SetRefuse(func(_ uint16, command *queue.Command) error {
		if command.Partition.Queue == record.ID && command.Kind == queue.KindSend {
			if sends++; (sends-1)%every == 0 {
				return backend.ErrUnavailable
			}
		}
		return nil
	})
}

// TestAQueueThatIsAwayGetsItsMessagesLater cuts off a queue. Others get their messages at once, and the publisher
// notices nothing.
func TestAQueueThatIsAwayGetsItsMessagesLater(t *testing.T) {
	for _, suffix := range []string{"", ".fifo"} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "orders"+suffix)
			c.PushTo(w, nil)
			near, _ := c.SubscribeQueue(topic, "near"+suffix, servicetest.RawDelivery...)
			far, _ := c.SubscribeQueue(topic, "far"+suffix, servicetest.RawDelivery...)
			cutOff(t, w, "far"+suffix, 1)
			publish := []string{"TopicArn", topic, "Message", "m"}
			if suffix != "" {
				publish = append(publish, "MessageGroupId", "g", "MessageDeduplicationId", "d")
			}
			c.Topic("Publish", publish...)
			time.Sleep(3 * time.Second)
			require.Equal(t, []string{"m"}, frontendtest.Bodies(c.Receive(near)))
			w.SetRefuse(nil)
			time.Sleep(time.Minute)
			require.Equal(t, []string{"m"}, frontendtest.Bodies(c.Receive(far)))
		})
	}
}

// TestOnlyTheFailedEntriesOfABatchAreDeliveredAgain takes each partition of a subscriber down in turn.
func TestOnlyTheFailedEntriesOfABatchAreDeliveredAgain(t *testing.T) {
	for down := range 2 {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "orders")
			c.PushTo(w, nil)
			url := c.Create("billing", "ChasquiDelivery", "exactlyOnce", "ChasquiPartitions", "2")
			subscribe := []string{"TopicArn", topic, "Protocol", "sqs", "Endpoint", frontendtest.ARNOf("billing")}
			c.Topic("Subscribe", append(subscribe, servicetest.RawDelivery...)...)
			record, err := w.GetQueue(t.Context(), testAccount, "billing")
			require.NoError(t, err)
			w.SetRefuse(func(_ uint16, command *queue.Command) error {
				if command.Partition.Queue == record.ID && int(command.Partition.Partition) == down {
					return backend.ErrUnavailable
				}
				return nil
			})

			batch := []string{"TopicArn", topic}
			var sent []string
			for i := range 10 {
				entry := fmt.Sprint("PublishBatchRequestEntries.member.", i+1)
				sent = append(sent, strconv.Itoa(i))
				batch = append(batch, entry+".Id", sent[i], entry+".Message", sent[i])
			}
			require.Len(t, c.Topic("PublishBatch", batch...).All("Successful", "member", "Id"), len(sent))
			w.SetRefuse(nil)
			time.Sleep(time.Minute)

			var received []string
			for range sent {
				received = append(received, frontendtest.Bodies(c.Receive(url))...)
			}
			require.ElementsMatch(t, sent, received)
		})
	}
}

// TestAnHTTPServerConfirmsItsSubscription follows a server through its subscription, with a message that it refuses at
// first.
func TestAnHTTPServerConfirmsItsSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		var mu sync.Mutex // guards the fields below
		var got []sns.Envelope
		refusals, refusal := 2, http.StatusServiceUnavailable
		c.PushTo(w, func(answer http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			var envelope sns.Envelope
			mu.Lock()
			defer mu.Unlock()
			if err != nil || json.Unmarshal(body, &envelope) != nil ||
				envelope.Type != r.Header.Get("X-Amz-Sns-Message-Type") {
				t.Errorf("%s is no envelope: %v", body, err)
			}
			if envelope.Type == "Notification" && refusals > 0 {
				refusals--
				answer.WriteHeader(refusal)
				return
			}
			got = append(got, envelope)
		})
		last := func() *sns.Envelope {
			time.Sleep(3 * time.Minute)
			mu.Lock()
			defer mu.Unlock()
			return &got[len(got)-1]
		}
		dead := c.Create("dead")
		arn := c.Topic("Subscribe", "TopicArn", topic, "Protocol", "http", "Endpoint", "http://shop/orders",
			"ReturnSubscriptionArn", "true",
			"Attributes.entry.1.key", "RedrivePolicy", "Attributes.entry.1.value",
			`{"deadLetterTargetArn":"`+frontendtest.ARNOf("dead")+`"}`).
			Get(t, "SubscriptionArn")
		asked := last()
		require.Equal(t, "SubscriptionConfirmation", asked.Type)
		c.Topic("Publish", "TopicArn", topic, "Message", "too early")
		link, err := url.Parse(asked.SubscribeURL)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, c.OpenLink(link).Status)
		require.Equal(
			t, "false",
			attributeOf(c.Topic("GetSubscriptionAttributes", "SubscriptionArn", arn), "PendingConfirmation"),
		)

		c.Topic("Publish", "TopicArn", topic, "Message", "m")
		notified := last()
		require.Equal(t, "m", notified.Message, "it comes again after a failure")
		require.Len(t, got, 2)
		mu.Lock()
		refusals = 100
		mu.Unlock()
		c.Topic("Publish", "TopicArn", topic, "Message", "hopeless")
		last()
		require.Equal(t, 96, refusals, "the default policy has three retries")
		require.Len(t, c.Receive(dead), 1)
		refusal = http.StatusFound
		c.Topic("Publish", "TopicArn", topic, "Message", "not here")
		last()
		require.Equal(t, 95, refusals, "a redirect is final")
		require.Len(t, c.Receive(dead), 2, "the other message is visible again")

		link, err = url.Parse(notified.UnsubscribeURL)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, c.OpenLink(link).Status)
		left := last()
		require.Equal(t, "UnsubscribeConfirmation", left.Type)
		require.Equal(
			t, "Not Found NotFound: Subscription does not exist",
			c.RefusesTopic("GetSubscriptionAttributes", "SubscriptionArn", arn),
		)
		link, err = url.Parse(left.SubscribeURL)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, c.OpenLink(link).Status, "the server subscribes again")
		c.Topic("GetSubscriptionAttributes", "SubscriptionArn", arn)
	})
}

// TestStrangersEndNoSubscription opens links of messages in a browser, from a page of mail, with access keys required.
func TestStrangersEndNoSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		var mu sync.Mutex // guards got
		var got []sns.Envelope
		c.PushTo(w, func(_ http.ResponseWriter, r *http.Request) {
			var envelope sns.Envelope
			if err := json.NewDecoder(r.Body).Decode(&envelope); err != nil {
				t.Error(err)
			}
			mu.Lock()
			defer mu.Unlock()
			got = append(got, envelope)
		})
		last := func() *sns.Envelope {
			time.Sleep(time.Minute)
			mu.Lock()
			defer mu.Unlock()
			return &got[len(got)-1]
		}
		click := func(link string) int {
			address, err := url.Parse(link)
			require.NoError(t, err)
			s := w.WithServices(t, servicetest.AllowPush, servicetest.WithoutSignatures)
			s.EnableAuth(noOrganisations{})
			return s.Ask(http.MethodGet, address.RequestURI(), nil, "Authorization", "", "Sec-Fetch-Site", "cross-site").Status
		}
		subscribed := func() []string {
			return c.Topic("ListSubscriptionsByTopic", "TopicArn", topic).All("Subscriptions", "member", "SubscriptionArn")
		}
		link := func() string {
			c.Topic("Publish", "TopicArn", topic, "Message", "m")
			return last().UnsubscribeURL
		}
		for port, earlier := range []bool{false, true} {
			c.Topic("Subscribe", "TopicArn", topic, "Protocol", "http", "Endpoint", fmt.Sprint("http://shop:", 80+port))
			require.Equal(t, http.StatusOK, click(last().SubscribeURL))
			if earlier {
				makeIDGuessable(t, w, "orders", "http://shop:81")
			}
			ends := link()
			guess, _, guessable := strings.Cut(ends, "&Token=")
			require.Equal(t, earlier, guessable)
			if earlier {
				address, err := url.Parse(guess)
				require.NoError(t, err)
				unprotected := c.Ask(http.MethodGet, address.RequestURI(), nil, "Sec-Fetch-Site", "cross-site")
				require.Equal(t, http.StatusForbidden, unprotected.Status, "without access keys any page could end it")
				require.Equal(t, http.StatusBadRequest, click(guess+"&Token=0"))
				require.Equal(t, http.StatusOK, click(guess))
				require.Len(t, subscribed(), 1)
				_, ends, _ = strings.Cut(last().Message, "open ")
			}
			require.Equal(t, http.StatusOK, click(ends))
			require.Empty(t, subscribed())
			require.Equal(t, "UnsubscribeConfirmation", last().Type)
		}
	})
}

// makeIDGuessable gives the subscription of an endpoint the kind of ID that releases before level 8 stored.
func makeIDGuessable(t *testing.T, w *servicetest.World, topic, endpoint string) {
	records, err := w.SubscriptionsTo(t.Context(), testAccount, topic, endpoint)
	require.NoError(t, err)
	require.Len(t, records, 1)
	_, err = w.Delete(t.Context(), metadata.DeleteRequest{Account: testAccount, Name: records[0].Name})
	require.NoError(t, err)
	_, err = w.CreateQueue(t.Context(), metadata.CreateRequest{
		Account: testAccount, Name: catalog.SubscriptionRecord(topic, "12345678-1234-8234-8234-123456789ab1"),
		Given: []string{"Topic", "PushUrl", "PushFormat"}, Attributes: records[0].Attributes,
	})
	require.NoError(t, err)
}

func attributeOf(result *frontendtest.Element, name string) string {
	names, values := result.All("Attributes", "entry", "key"), result.All("Attributes", "entry", "value")
	return values[slices.Index(names, name)]
}

// TestAPageHasAHundredTopics lists those of the account to which the signing key belongs, too.
func TestAPageHasAHundredTopics(t *testing.T) {
	w := servicetest.NewWorld(t)
	s := w.WithServices(t)
	const account = "000000000000"
	_, err := w.CreateQueue(t.Context(), metadata.CreateRequest{
		Account: account, Name: catalog.TopicRecord(".signer"), Given: []string{"Topic"},
		Attributes: catalog.Attributes{Topic: "key"},
	})
	require.NoError(t, err)
	act := func(action, parameter, value string) *frontendtest.Element {
		form := url.Values{"Version": {sns.Version}, "Action": {action}, parameter: {value}}
		answer := s.Ask(http.MethodPost, "/", strings.NewReader(form.Encode()),
			"Content-Type", "application/x-www-form-urlencoded",
			"Authorization", strings.Replace(frontendtest.TopicAuthorization, testAccount, account, 1))
		require.Equal(t, http.StatusOK, answer.Status, "%s", answer.Body)
		root := new(frontendtest.Element)
		require.NoError(t, xml.Unmarshal(answer.Body, root))
		return root
	}
	for i := range 101 {
		created := act("CreateTopic", "Name", fmt.Sprintf("t%03d", i))
		require.Contains(t, created.Get(t, "CreateTopicResult", "TopicArn"), account)
	}
	token := ""
	for _, want := range []int{100, 1} {
		page := act("ListTopics", "NextToken", token)
		require.Len(t, page.All("ListTopicsResult", "Topics", "member"), want)
		token = strings.Join(page.All("ListTopicsResult", "NextToken"), "")
	}
	require.Empty(t, token)
}

func TestMessagesAreSigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		c := w.WithServices(t)
		topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
		billing, _ := c.SubscribeQueue(topic, "billing")
		for _, version := range []string{"1", "2"} {
			c.Topic("SetTopicAttributes", "TopicArn", topic, "AttributeName", "SignatureVersion", "AttributeValue", version)
			other := w.WithServices(t)
			other.Topic("Publish", "TopicArn", topic, "Message", "m", "Subject", "s")
			var envelope sns.Envelope
			require.NoError(t, json.Unmarshal([]byte(c.Receive(billing)[0]["Body"].(string)), &envelope))
			require.Equal(t, version, envelope.SignatureVersion)
			address, err := url.Parse(envelope.SigningCertURL)
			require.NoError(t, err)
			answer := c.Ask(http.MethodGet, address.Path, nil, "Authorization", "")
			block, _ := pem.Decode(answer.Body)
			certificate, err := x509.ParseCertificate(block.Bytes)
			require.NoError(t, err)
			text := "Message\nm\nMessageId\n" + envelope.MessageId + "\nSubject\ns\nTimestamp\n" + envelope.Timestamp +
				"\nTopicArn\n" + topic +
				"\nType\nNotification\n"
			signature, err := base64.StdEncoding.DecodeString(envelope.Signature)
			require.NoError(t, err)
			hash, kind := sha1.Sum([]byte(text)), crypto.SHA1
			digest := hash[:]
			if version == "2" {
				hash := sha256.Sum256([]byte(text))
				digest, kind = hash[:], crypto.SHA256
			}
			require.NoError(t, rsa.VerifyPKCS1v15(certificate.PublicKey.(*rsa.PublicKey), kind, digest, signature))
		}
		require.Empty(t, c.Topic("ListTopics").All("Topics", "member", "TopicArn")[1:], "the key is no topic")
	})
}

func TestAQueueDecidesWhoSends(t *testing.T) {
	record := func(policy string) *catalog.Queue {
		attributes := catalog.Attributes{Policy: policy}
		return &catalog.Queue{ID: uint64(len(policy)), Account: testAccount, Name: "q", Attributes: attributes}
	}
	s := servicetest.NewWorld(t).WithServices(t)
	s.EnableAuth(noOrganisations{})
	topic := sns.ARN{Region: frontendtest.Region, Account: testAccount, Topic: "orders"}
	allow := `{"Statement":{"Effect":"Allow","Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:SendMessage","Condition":{"ArnEquals":{"aws:SourceArn":"%s"}}}}`
	require.False(t, s.Installed.Topics.PolicyAllows(record(""), topic), "a subscription gives no right")
	require.True(t, s.Installed.Topics.PolicyAllows(record(fmt.Sprintf(allow, topic)), topic))
	require.False(t, s.Installed.Topics.PolicyAllows(record(fmt.Sprintf(allow, topic.String()+"2")), topic))
}

// noOrganisations is an installation without organisations.
type noOrganisations struct{ frontend.Identities }

func (noOrganisations) Organisation(string) string { return "" }

// TestALateQueueGetsEachMessageOfAFIFOTopic publishes the same text twice, with six minutes in between, while the queue
// is away.
func TestALateQueueGetsEachMessageOfAFIFOTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders.fifo", "ContentBasedDeduplication", "true")
		c.PushTo(w, nil)
		url, _ := c.SubscribeQueue(topic, "ledger.fifo", servicetest.RawDelivery...)
		cutOff(t, w, "ledger.fifo", 1)
		for range 2 {
			c.Topic("Publish", "TopicArn", topic, "Message", "10 EUR", "MessageGroupId", "g")
			time.Sleep(6 * time.Minute)
		}
		w.SetRefuse(nil)
		time.Sleep(3 * time.Minute)
		require.Equal(t, []string{"10 EUR", "10 EUR"}, frontendtest.Bodies(c.Receive(url)))
	})
}

func TestAQueueOfAnotherAccountConfirmsItsSubscription(t *testing.T) {
	const theirs = "210987654321"
	for queue, topic := range map[string]string{"q": "orders", "q.fifo": "orders.fifo", "mixed": "orders.fifo"} {
		synctest.Test(t, func(t *testing.T) {
			w, c, arn := servicetest.NewTopic(t, topic)
			c.PushTo(w, nil)
			attributes := document{}
			if strings.HasSuffix(queue, ".fifo") {
				attributes["FifoQueue"] = "true"
			}
			body, err := json.Marshal(document{"QueueName": queue, "Attributes": attributes})
			require.NoError(t, err)
			require.Equal(t, http.StatusOK, c.Send("CreateQueue", string(body), "Authorization",
				strings.Replace(frontendtest.Authorization, testAccount, theirs, 1)).Status)
			url := "http://sqs.test/" + theirs + "/" + queue
			c.Topic("Subscribe", "TopicArn", arn, "Protocol", "sqs", "Endpoint", "arn:aws:sqs:us-west-2:"+theirs+":"+queue)
			publish := []string{"TopicArn", arn, "Message", "m"}
			if topic != "orders" {
				publish = append(publish, "MessageGroupId", "g", "MessageDeduplicationId", "d")
			}
			time.Sleep(time.Minute)
			var asked sns.Envelope
			require.NoError(t, json.Unmarshal([]byte(frontendtest.Bodies(c.Receive(url))[0]), &asked))
			c.Topic("ConfirmSubscription", "TopicArn", arn, "Token", asked.Token)
			c.Topic("Publish", publish...)
			time.Sleep(20 * time.Second)
			require.Contains(t, frontendtest.Bodies(c.Receive(url))[0], `"Notification"`)
		})
	}
}

// A consumer group takes no messages but those of its log, so all others would be lost.
func TestNoTopicFeedsAConsumerGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, topic := servicetest.NewTopic(t, "orders")
		c.Create("sales", "ChasquiRetention", "log")
		c.Create("group", "ChasquiLog", "sales")
		subscribe := []string{"TopicArn", topic, "Protocol", "sqs", "Endpoint"}
		const reason = "Queue group is a consumer group"
		require.Contains(t, c.RefusesTopic("Subscribe", append(subscribe, frontendtest.ARNOf("group"))...), reason)
		require.Contains(t, c.RefusesTopic("Subscribe", append(servicetest.RawAndDeadLetter("group"), append(subscribe,
			frontendtest.ARNOf("billing"))...)...), reason)
		_, billing := c.SubscribeQueue(topic, "billing")
		require.Contains(t, c.RefusesTopic("SetSubscriptionAttributes", "SubscriptionArn", billing, "AttributeName",
			"RedrivePolicy", "AttributeValue", `{"deadLetterTargetArn":"`+frontendtest.ARNOf("group")+`"}`), reason)
	})
}

func TestAnEndpointHasOneSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		c.Create("billing")
		var both sync.WaitGroup
		for i := range 8 {
			both.Go(func() {
				other := w.WithServices(t, servicetest.WithoutSignatures)
				for _, name := range []string{"billing", fmt.Sprint("q", i)} {
					other.Topic("Subscribe", "TopicArn", topic, "Protocol", "sqs", "Endpoint", frontendtest.ARNOf(name))
				}
			})
		}
		both.Wait()
		require.Len(
			t, c.Topic("ListSubscriptionsByTopic", "TopicArn", topic).All("Subscriptions", "member", "SubscriptionArn"), 9,
		)
		require.Empty(
			t, c.OK("ListQueues", document{"QueueNamePrefix": "~"})["QueueUrls"], "clients see no queues of topics",
		)
	})
}

// TestAFilterFitsItsScope changes what a filter is about. A filter that does not fit would end the topic for all.
func TestAFilterFitsItsScope(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, topic := servicetest.NewTopic(t, "orders")
		_, subscription := c.SubscribeQueue(topic, "billing",
			servicetest.WithAttributes("FilterPolicyScope", "MessageBody", "FilterPolicy", `{"cup":{"size":[1]}}`)...)
		change := []string{
			"SubscriptionArn", subscription, "AttributeName", "FilterPolicyScope", "AttributeValue", "MessageAttributes",
		}
		require.Contains(t, c.RefusesTopic("SetSubscriptionAttributes", change...), "does not support nested filter policy")
		c.Topic("Publish", "TopicArn", topic, "Message", "m")
		c.Topic(
			"SetSubscriptionAttributes", "SubscriptionArn", subscription, "AttributeName", "FilterPolicy", "AttributeValue",
			`{"cup":[1]}`,
		)
		c.Topic("SetSubscriptionAttributes", change...)
	})
}

func TestATopicWithADataProtectionPolicyIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, _ := servicetest.NewTopic(t, "orders")
		refusal := c.RefusesTopic("CreateTopic", "Name", "cards", "DataProtectionPolicy", `{"Name":"no-card-numbers"}`)
		require.Contains(t, refusal, "InvalidParameter: Invalid parameter: DataProtectionPolicy")
	})
}

func TestTheDeadLetterQueueOfASubscriptionHasNoCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c, topic := servicetest.NewTopic(t, "orders")
		_, subscription := c.SubscribeQueue(topic, "billing")
		refusal := c.RefusesTopic("SetSubscriptionAttributes", "SubscriptionArn", subscription,
			"AttributeName", "RedrivePolicy", "AttributeValue", frontendtest.RedriveTo("dead", 5))
		require.Equal(t, "Bad Request InvalidParameter: Invalid parameter: RedrivePolicy: invalid JSON. Attribute "+
			"maxReceiveCount is unknown.", refusal, "as AWS answers")
	})
}

// TestAFIFOTopicKeepsTheOrderOfLargeMessages has a queue refuse every second request, while its messages do not fit
// into one.
func TestAFIFOTopicKeepsTheOrderOfLargeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "t.fifo")
		url, _ := c.SubscribeQueue(topic, "q.fifo")
		var want, got []string
		for i := range 3 {
			want = append(want, strconv.Itoa(i))
			c.Topic("Publish", "TopicArn", topic, "Message", want[i]+strings.Repeat(`"`, 200<<10),
				"MessageGroupId", "g", "MessageDeduplicationId", want[i])
		}
		require.Empty(t, c.Receive(url)) // the queue is in its slot then
		cutOff(t, w, "q.fifo", 2)
		c.PushTo(w, nil)
		time.Sleep(5 * time.Minute)
		for range want {
			for _, m := range c.Receive(url, "MaxNumberOfMessages", 1) {
				var envelope sns.Envelope
				require.NoError(t, json.Unmarshal([]byte(m["Body"].(string)), &envelope))
				got = append(got, envelope.Message[:1])
				c.OK("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": m["ReceiptHandle"]})
			}
		}
		require.Equal(t, want, got)
	})
}

// TestADeadLetterQueueKeepsTheOrderOfAFIFOTopic has the dead-letter queue of a missing queue refuse every second
// request.
func TestADeadLetterQueueKeepsTheOrderOfAFIFOTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "t.fifo")
		dead := c.Create("dead.fifo", "FifoQueue", "true")
		c.Topic("Subscribe", append(
			servicetest.RawAndDeadLetter("dead.fifo"), "TopicArn", topic, "Protocol", "sqs",
			"Endpoint", frontendtest.ARNOf("gone.fifo"))...)
		want := []string{"1", "2", "3"}
		for _, message := range want {
			c.Topic("Publish", "TopicArn", topic, "Message", message, "MessageGroupId", "g", "MessageDeduplicationId", message)
		}
		cutOff(t, w, "dead.fifo", 2)
		c.PushTo(w, nil)
		time.Sleep(5 * time.Minute)
		require.Equal(t, want, frontendtest.Bodies(c.Receive(dead)))
	})
}

// TestAPublishThatFailsMayHaveReachedOthers cuts off a queue and what waits for it. Its neighbour has the message, so
// the answer must not say that nothing was done.
func TestAPublishThatFailsMayHaveReachedOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		near, _ := c.SubscribeQueue(topic, "near")
		c.SubscribeQueue(topic, "far")
		record, err := w.GetQueue(t.Context(), testAccount, "near")
		require.NoError(t, err)
		w.SetRefuse(func(_ uint16, command *queue.Command) error {
			if command.Partition.Queue != record.ID {
				return backend.ErrUnavailable
			}
			return nil
		})
		require.Equal(
			t, "Service Unavailable ServiceUnavailable: "+apierror.ErrUnknownOutcome.Message,
			c.RefusesTopic("Publish", "TopicArn", topic, "Message", "m"),
		)
		w.SetRefuse(func(uint16, *queue.Command) error {
			full := &rpc.RemoteError{Code: rpc.CodeOverloaded, Message: "the disk is full"}
			return fmt.Errorf("%w: %w", backend.ErrUnavailable, full)
		})
		require.Regexp( // both are full, and their order follows from random IDs
			t, "^Service Unavailable ServiceUnavailable: The request was not carried out: "+
				"the topic cannot store more messages for queue (near|far): the disk is full. Try again later.$",
			c.RefusesTopic("Publish", "TopicArn", topic, "Message", "for no subscriber"),
		)
		w.SetRefuse(nil)
		require.Len(t, c.Receive(near), 1)
	})
}

// TestMessageGroupsOfATopicDeduplicateForThemselves publishes a text to two message groups, and again to the first,
// with and without encryption.
func TestMessageGroupsOfATopicDeduplicateForThemselves(t *testing.T) {
	for _, encrypted := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "t.fifo", "ContentBasedDeduplication", "true")
			if !encrypted {
				c.EnableEncryption(nil)
			}
			c.PushTo(w, nil)
			url, _ := c.SubscribeQueue(topic, "q.fifo", servicetest.RawDelivery...)
			publish := func(text string, groups ...string) {
				for _, group := range groups {
					c.Topic("Publish", "TopicArn", topic, "Message", text, "MessageGroupId", group)
				}
			}
			publish("5 EUR", "anna", "berta")
			c.Topic("SetTopicAttributes", "TopicArn", topic, "AttributeName", "FifoThroughputScope", "AttributeValue",
				"MessageGroup")
			publish("10 EUR", "anna", "berta", "anna")
			w.Unknown.Store(true) // as just after the start: the frontend cannot tell how the first attempt was deduplicated
			require.Contains(t, c.RefusesTopic("Publish", "TopicArn", topic, "Message", "10 EUR", "MessageGroupId", "anna"),
				"ServiceUnavailable")
			w.Unknown.Store(false)
			time.Sleep(time.Minute)
			got := c.Receive(url, "AttributeNames", []string{"All"})
			groups, texts := map[any][]string{}, frontendtest.Bodies(got) // groups have no order among each other
			for i, message := range got {
				attributes, sum := message["Attributes"].(document), sha256.Sum256([]byte(texts[i]))
				groups[attributes["MessageGroupId"]] = append(groups[attributes["MessageGroupId"]], texts[i])
				require.Equal(t, hex.EncodeToString(sum[:]), attributes["MessageDeduplicationId"])
			}
			require.Equal(t, map[any][]string{"anna": {"5 EUR", "10 EUR"}, "berta": {"10 EUR"}}, groups)
		})
	}
}

// TestAPasswordIsForTheServerOnly subscribes an HTTPS server with a user and a password, and looks at the request and
// at what is shown.
func TestAPasswordIsForTheServerOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c, topic := servicetest.NewTopic(t, "orders")
		subscribe := []string{"TopicArn", topic, "Protocol", "https", "ReturnSubscriptionArn", "true", "Endpoint"}
		arn := c.Topic("Subscribe", append(subscribe, "https://anna:p%40ss@shop/orders?a=b@c")...).Get(t, "SubscriptionArn")
		require.Equal(t, arn, c.Topic("Subscribe", append(subscribe, "https://anna:new@shop/orders?a=b@c")...).
			Get(t, "SubscriptionArn"), "it has another password now")
		const shown = "https://anna:****@shop/orders?a=b@c"
		listed := c.Topic("ListSubscriptionsByTopic", "TopicArn", topic)
		require.Equal(t, shown, listed.Get(t, "Subscriptions", "member", "Endpoint"))
		answer, _ := c.AskTopic("GetSubscriptionAttributes", "SubscriptionArn", arn)
		require.Contains(t, string(answer.Body), shown)
		require.NotContains(t, string(answer.Body), "new")

		subscriptions, err := w.Subscriptions(t.Context(), testAccount, "orders")
		require.NoError(t, err)
		require.Contains(t, subscriptions[0].Attributes.PushUrl, "https://shop/****#sealed:")
		asked := protocol.ReceivedMessage{Body: []byte("m"), Attributes: []protocol.MessageAttribute{
			{Name: "~Type", DataType: "String", Value: []byte("SubscriptionConfirmation")},
		}}
		post := func(_ context.Context, header http.Header, _ []byte) (int, error) {
			require.Equal(t, "Basic "+base64.StdEncoding.EncodeToString([]byte("anna:new")), header.Get("Authorization"))
			return http.StatusOK, nil
		}
		outcomes, err := topics.DeliverQueued(c.Installed.Topics, t.Context(), subscriptions[0],
			[]protocol.ReceivedMessage{asked}, post)
		require.NoError(t, err)
		require.Equal(t, []push.Outcome{{Status: push.Done}}, outcomes)
	})
}

// TestATopicDeliversAMessageWithoutItsSchedule has subscribers that take the message at once, and later.
func TestATopicDeliversAMessageWithoutItsSchedule(t *testing.T) {
	for _, suffix := range []string{"", ".fifo"} {
		synctest.Test(t, func(t *testing.T) {
			w, c, topic := servicetest.NewTopic(t, "orders"+suffix)
			c.PushTo(w, nil)
			near, _ := c.SubscribeQueue(topic, "near"+suffix, servicetest.RawDelivery...)
			far, _ := c.SubscribeQueue(topic, "far"+suffix, servicetest.RawDelivery...)
			wrapped, _ := c.SubscribeQueue(topic, "wrapped"+suffix)
			cutOff(t, w, "far"+suffix, 1)
			publish := []string{"TopicArn", topic, "Message", "m"}
			for entry, name := range map[string]string{"1": protocol.ScheduleAttribute, "2": "colour"} {
				entry = "MessageAttributes.entry." + entry
				publish = append(publish, entry+".Name", name, entry+".Value.DataType", "String",
					entry+".Value.StringValue", "often; @every 1s")
			}
			if suffix != "" {
				publish = append(publish, "MessageGroupId", "g", "MessageDeduplicationId", "d")
			}
			c.Topic("Publish", publish...)
			w.SetRefuse(nil)
			time.Sleep(time.Minute)
			for _, url := range []string{near, far, wrapped} {
				got := c.Receive(url, "MessageAttributeNames", []string{"All"})
				require.Len(t, got, 1, url)
				text, err := json.Marshal(got)
				require.NoError(t, err)
				require.Contains(t, string(text), "colour", url)
				require.NotContains(t, string(text), protocol.ScheduleAttribute, url)
			}
			require.Empty(t, w.Host.Problems.Problems())
		})
	}
}
