package backup

import (
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/services/push"
	"chasqui/metadata/catalog"
	"chasqui/node/nodetest"
	"chasqui/sim/sign"
)

const (
	account = "111122223333"
	region  = "us-east-1"
	apiHost = "sqs.test"
	// admitsTopics is the policy of a queue that topics feed.
	admitsTopics = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"sns.amazonaws.com"},` +
		`"Action":"sqs:SendMessage","Resource":"*"}]}`
)

// accessKey signs requests. Only that of a session has a token.
type accessKey struct{ id, secret, token string }

var root = keyNamed("ROOT")

func keyNamed(id string) accessKey { return accessKey{id: id, secret: "secret-of-" + id} }

// document is a JSON object, and texts one with nothing but texts.
type (
	document = map[string]any
	texts    = map[string]string
)

func pairs(list ...string) texts {
	all := texts{}
	for pair := range slices.Chunk(list, 2) {
		all[pair[0]] = pair[1]
	}
	return all
}

func queueURL(name string) string { return "http://" + apiHost + "/" + account + "/" + name }
func queueARN(name string) string { return "arn:aws:sqs:" + region + ":" + account + ":" + name }
func topicARN(name string) string { return "arn:aws:sns:" + region + ":" + account + ":" + name }
func isFIFO(name string) bool     { return strings.HasSuffix(name, ".fifo") }

// add stores identities. Keys get the secrets of keyNamed.
func (c *cluster) add(all ...catalog.Identity) {
	c.t.Helper()
	for _, i := range all {
		if i.Key != "" {
			i.Secret = c.keyring.EncryptSecret(nodetest.RealHostIn(c.t, "operator", "").Random, i.IdentityID,
				keyNamed(i.Key).secret)
		}
		require.NoError(c.t, c.catalog.SetIdentity(c.soon(), &i, 0))
	}
	time.Sleep(identityLag)
}

// withRoot makes the account and the key of its root.
func (c *cluster) withRoot() *cluster {
	c.add(catalog.Identity{IdentityID: catalog.IdentityID{Account: account}},
		catalog.Identity{IdentityID: catalog.IdentityID{Account: account, Key: root.id}})
	return c
}

// post sends a signed request to the frontend. target is "" for a form.
func (c *cluster) post(key accessKey, service, target, body string) (status int, answer string) {
	r := httptest.NewRequest(http.MethodPost, "http://"+apiHost+"/", strings.NewReader(body))
	signed := [][2]string{{"host", apiHost}, {"x-amz-date", time.Now().UTC().Format(sign.TimeFormat)}}
	if key.token != "" {
		signed = append(signed, [2]string{"x-amz-security-token", key.token})
	}
	if r.Header.Set("Content-Type", "application/x-www-form-urlencoded"); target != "" {
		r.Header.Set("Content-Type", "application/x-amz-json-1.0")
		signed = append(signed, [2]string{"x-amz-target", target})
	}
	for _, header := range signed[1:] {
		r.Header.Set(header[0], header[1])
	}
	signer := sign.Signer{ID: key.id, Secret: key.secret, Region: region}
	r.Header.Set("Authorization", signer.Authorization(service, signed, []byte(body), time.Now()))
	w := httptest.NewRecorder()
	c.api.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// try asks for an action of SQS on a queue.
func (c *cluster) try(key accessKey, action, name string, request document) (status int, answer string) {
	whole := document{"QueueUrl": queueURL(name)}
	maps.Copy(whole, request)
	body, _ := json.Marshal(whole) // of texts and numbers
	return c.post(key, "sqs", "AmazonSQS."+action, string(body))
}

// answered has the fields of all answers of SQS.
type answered struct {
	MessageId        string
	Attributes, Tags texts
	Messages         []message
}

type message struct {
	MessageId, ReceiptHandle, Body string
	Attributes                     texts
	MessageAttributes              document
}

// sqs executes an action that must succeed.
func (c *cluster) sqs(action, name string, request document) (answer answered) {
	c.t.Helper()
	status, text := c.try(root, action, name, request)
	require.Equal(c.t, http.StatusOK, status, "%s on %s: %s", action, name, text)
	require.NoError(c.t, json.Unmarshal([]byte(cmp.Or(text, "{}")), &answer))
	return answer
}

func creation(name string, attributes ...string) document {
	given := pairs(attributes...)
	if isFIFO(name) {
		given["FifoQueue"] = "true"
	}
	return document{"QueueName": name, "Attributes": given}
}

func (c *cluster) create(name string, attributes ...string) {
	c.t.Helper()
	c.sqs("CreateQueue", name, creation(name, attributes...))
}

// groupOf returns the message group of a body, which is what stands before its colon.
func groupOf(body string) string {
	group, _, _ := strings.Cut(body, ":")
	return group
}

func sending(name, body string) document {
	request := document{"MessageBody": body}
	if isFIFO(name) {
		request["MessageGroupId"], request["MessageDeduplicationId"] = groupOf(body), body
	}
	return request
}

func (c *cluster) send(name string, bodies ...string) {
	c.t.Helper()
	for _, body := range bodies {
		c.sqs("SendMessage", name, sending(name, body))
	}
}

func (c *cluster) receive(name string, most, hiddenSeconds int) []message {
	c.t.Helper()
	return c.sqs("ReceiveMessage", name, document{"MaxNumberOfMessages": most, "VisibilityTimeout": hiddenSeconds,
		"WaitTimeSeconds": 0, "AttributeNames": []string{"All"}, "MessageAttributeNames": []string{"All"}}).Messages
}

// drain receives and deletes all visible messages.
func (c *cluster) drain(name string) (all []message) {
	c.t.Helper()
	for empty := 0; empty < 3; empty++ { // a receive may skip partitions
		got := c.receive(name, 10, 30)
		var entries []texts
		for i, m := range got {
			entries = append(entries, texts{"Id": string(rune('a' + i)), "ReceiptHandle": m.ReceiptHandle})
		}
		if all = append(all, got...); len(got) > 0 {
			empty = -1
			c.sqs("DeleteMessageBatch", name, document{"Entries": entries})
		}
	}
	return all
}

func bodiesOf(messages []message) (bodies []string) {
	for _, m := range messages {
		bodies = append(bodies, m.Body)
	}
	return bodies
}

// requestIDs differ in all answers.
var requestIDs = regexp.MustCompile(`<RequestId>.*</RequestId>`)

// form asks for an action of SNS or STS.
func (c *cluster) form(key accessKey, service, action string, parameters ...string) (status int, answer string) {
	values := url.Values{"Action": {action}, "Version": {texts{"sns": "2010-03-31", "sts": "2011-06-15"}[service]}}
	for name, value := range pairs(parameters...) {
		values.Set(name, value)
	}
	status, answer = c.post(key, service, "", values.Encode())
	return status, requestIDs.ReplaceAllString(answer, "")
}

// sns executes an action that must succeed.
func (c *cluster) sns(action string, parameters ...string) string {
	c.t.Helper()
	status, answer := c.form(root, "sns", action, parameters...)
	require.Equal(c.t, http.StatusOK, status, "%s %v: %s", action, parameters, answer)
	return answer
}

// element returns the text of an element in XML, or "".
func element(xml, name string) string {
	_, rest, _ := strings.Cut(xml, "<"+name+">")
	text, _, _ := strings.Cut(rest, "<")
	return text
}

func (c *cluster) createTopic(name string) {
	c.t.Helper()
	if isFIFO(name) {
		c.sns("CreateTopic", "Name", name, "Attributes.entry.1.key", "FifoTopic", "Attributes.entry.1.value", "true")
		return
	}
	c.sns("CreateTopic", "Name", name)
}

// subscribe subscribes the ARN of a queue or the URL of a server, and returns the ARN of the subscription.
func (c *cluster) subscribe(topic, endpoint string) string {
	c.t.Helper()
	protocol := "sqs"
	if strings.HasPrefix(endpoint, "http") {
		protocol = "http"
	}
	return element(c.sns("Subscribe", "TopicArn", topicARN(topic), "Protocol", protocol, "Endpoint", endpoint,
		"ReturnSubscriptionArn", "true"), "SubscriptionArn")
}

// feed makes a topic, and a queue that gets its messages as they are.
func (c *cluster) feed(topic, name string) {
	c.t.Helper()
	c.createTopic(topic)
	c.create(name, "Policy", admitsTopics)
	c.sns("SetSubscriptionAttributes", "SubscriptionArn", c.subscribe(topic, queueARN(name)),
		"AttributeName", "RawMessageDelivery", "AttributeValue", "true")
}

func publishing(topic, body string) []string {
	parameters := []string{"TopicArn", topicARN(topic), "Message", body}
	if isFIFO(topic) {
		return append(parameters, "MessageGroupId", groupOf(body), "MessageDeduplicationId", body)
	}
	return parameters
}

func (c *cluster) publish(topic string, bodies ...string) {
	c.t.Helper()
	for _, body := range bodies {
		c.sns("Publish", publishing(topic, body)...)
	}
}

// assume begins a session of a role. Its key is zero if that is refused.
func (c *cluster) assume(user accessKey, role string) accessKey {
	_, answer := c.form(user, "sts", "AssumeRole", "RoleArn", "arn:aws:iam::"+account+":role/"+role,
		"RoleSessionName", "program")
	return accessKey{element(answer, "AccessKeyId"), element(answer, "SecretAccessKey"), element(answer, "SessionToken")}
}

const (
	outsideHost = "10.9.0.1"
	outsideURL  = "http://" + outsideHost
	// outsideKey is the access key for queues elsewhere, and pushSecret signs pushes.
	outsideKey = "ROOT:secret-of-ROOT"
	pushSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
)

func outsideQueue(name string) string { return outsideURL + "/" + account + "/" + name }

// outside is the world around a cluster: a server that takes every POST, and a service with queues. The zero value
// answers 503.
type outside struct {
	mu   sync.Mutex // guards the fields below
	open bool
	// queues answers the actions of SQS, except for those that stall.
	queues *cluster
	stall  string
	// asked counts all requests, and posts has those that the server has taken.
	asked int
	posts []post
}

type post struct {
	path, body string
	signed     bool
}

func (o *outside) change(change func(*outside)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change(o)
}

// seen returns how many requests have come, and the posts among them.
func (o *outside) seen() (asked int, posts []post) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.asked, slices.Clone(o.posts)
}

// ServeHTTP answers a request of the cluster.
func (o *outside) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	o.mu.Lock()
	o.asked++
	open, queues, stall, action := o.open, o.queues, o.stall, r.Header.Get("X-Amz-Target")
	o.mu.Unlock()
	switch {
	case !open || action != "" && queues == nil:
		w.WriteHeader(http.StatusServiceUnavailable)
	case action == "AmazonSQS."+stall: // it finds no message, or deletes none
		select {
		case <-time.After(time.Second):
		case <-r.Context().Done():
		}
		_, _ = io.WriteString(w, "{}") // the cluster may have stopped
	case action != "":
		queues.api.ServeHTTP(w, r)
	default:
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		secrets, _ := push.ParseSecrets(pushSecret) // which is valid
		signed := secrets.Signed(r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"),
			r.Header.Get("webhook-signature"), body)
		o.change(func(o *outside) { o.posts = append(o.posts, post{r.URL.Path, string(body), signed}) })
		_, _ = io.WriteString(w, "null") // as a function of Lambda answers
	}
}
