package frontend

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/stretchr/testify/require"

	"chasqui/frontend/auth"
	"chasqui/frontend/frontendtest"
	"chasqui/node/nodetest"
)

func TestChangesNameTheirActor(t *testing.T) {
	w := newWorld(t)
	_, root, _, _ := protected(t, w)
	url := "http://sqs.test/" + testAccount + "/q"
	root.May("CreateQueue", document{"QueueName": "q"})
	root.May("CreateQueue", document{"QueueName": "q"}) // changes nothing
	root.May("AddPermission", document{"QueueUrl": url, "Label": "l",
		"AWSAccountIds": []string{frontendtest.ForeignAccount},
		"Actions":       []string{"SendMessage"}})
	root.May("TagQueue", document{"QueueUrl": url, "Tags": document{"team": "blue"}})
	root.May("SendMessage", document{"QueueUrl": url, "MessageBody": "hidden"})
	answer := root.Do("DeleteQueue", document{"QueueUrl": url})

	events, _ := w.Catalog.Events(testAccount, 0, 10)
	var names []string
	for _, e := range events {
		names = append(names, e.Name+" "+e.Queue)
		require.Equal(t, "arn:aws:iam::"+testAccount+":root", e.Actor.ARN)
		require.Equal(t, "ROOT", e.Actor.KeyID)
		require.Equal(t, "192.0.2.1", e.Actor.Address)
	}
	require.Equal(t, []string{"CreateQueue q", "AddPermission q", "TagQueue q", "DeleteQueue q"}, names)
	require.Equal(t, answer.Header["x-amzn-RequestId"], []string{events[3].Actor.RequestID})
}

func TestASendThatCreatesAQueueIsRecordedAsItsCreation(t *testing.T) {
	w := newWorld(t)
	s := w.frontend(t, func(c *Config) { c.CreateQueues = true })
	s.OK("SendMessage", document{"QueueUrl": "http://sqs.test/" + testAccount + "/q", "MessageBody": "a"})
	events, _ := w.Catalog.Events(testAccount, 0, 10)
	require.Len(t, events, 1)
	require.Equal(t, "CreateQueue", events[0].Name)
	require.Empty(t, events[0].Actor.ARN, "nobody had to sign")
	require.NotEmpty(t, events[0].Actor.Address)
}

func TestRefusalsAreLogged(t *testing.T) {
	w := newWorld(t)
	var log bytes.Buffer // all requests come from this goroutine
	w.Host.Log = slog.New(slog.NewTextHandler(&log, nil))
	_, root, ann, _ := protect(w, w.withServices(t))
	url := "http://sqs.test/" + testAccount + "/q"
	root.May("CreateQueue", document{"QueueName": "q"})
	ann.MayNot("SendMessage", document{"QueueUrl": url, "MessageBody": "hidden"})
	ann.MayNot("GetQueueAttributes", document{"QueueUrl": url})
	require.NotContains(t, log.String(), "msg=refused", "these change no queue")
	log.Reset()

	ann.MayNot("SetQueueAttributes", document{"QueueUrl": url, "Attributes": document{"Policy": "hidden"}})
	line := log.String()
	require.Contains(t, line, "msg=refused")
	require.Contains(t, line, "eventName=SetQueueAttributes userIdentity.type=IAMUser userIdentity.arn=arn:aws:iam::"+
		testAccount+
		":user/ann userIdentity.accessKeyId=ANN sourceIPAddress=192.0.2.1 requestID=")
	require.Contains(t, line, "recipientAccountId="+testAccount+
		" errorCode=AccessDeniedException requestParameters.queueName=q")
	log.Reset()

	topic := "TopicArn=arn:aws:sns:us-west-2:" + testAccount + ":orders"
	status, _ := serverOf(root).Visit(httptest.NewRequest(http.MethodPost, "http://localhost/", nil),
		&Visitor{Account: testAccount},
		"DeleteTopic", []byte(topic))
	require.Equal(t, http.StatusForbidden, status)
	require.Contains(t, log.String(), "eventSource=sns.amazonaws.com eventName=DeleteTopic")
	require.Contains(t, log.String(), "requestParameters.topicName=orders")
	log.Reset()

	forger := ann
	forger.Secret = "hidden"
	forger.MayNot("SendMessage", document{"QueueUrl": url, "MessageBody": "hidden"})
	line = log.String()
	require.Contains(t, line, "eventName=SendMessage userIdentity.type=Unknown userIdentity.accessKeyId=ANN")
	require.Contains(t, line, "errorCode=InvalidSignatureException")
	require.NotContains(t, line, "hidden")
	log.Reset()

	for _, credential := range []string{strings.Repeat("A", 100_000), "ANN, SignedHeaders=host, Signature=hidden",
		"\xff\xff"} {
		forger.Change = func(r *http.Request) { r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential="+credential) }
		forger.MayNot("SendMessage", document{"QueueUrl": url, "MessageBody": "hidden"})
	}
	require.Equal(t, 3, strings.Count(log.String(), "msg=refused"))
	require.Less(t, log.Len(), 3000, "what a stranger writes in place of a key is not logged")
	require.NotContains(t, log.String(), "hidden")
	require.NotContains(t, log.String(), "accessKeyId")
}

func TestFewRefusalsAreLogged(t *testing.T) {
	var r rejectionCounter
	unknown := netip.Prefix{}
	now, logged := time.Unix(0, 0), 0
	for range loggedRejectionsMax + 7 {
		if ok, _, unlogged := r.count(now, "", unknown); ok {
			logged++
			require.Zero(t, unlogged)
		}
	}
	require.Equal(t, loggedRejectionsMax, logged)
	ok, _, _ := r.count(now, "ANN", unknown)
	require.True(t, ok, "strangers do not hide what a key was refused")
	ok, _, unlogged := r.count(now.Add(rejectionWindow), "", unknown)
	require.True(t, ok)
	require.Equal(t, 7, unlogged)
}

// TestWrongSignaturesWait lets one address try signatures on many connections. It cannot keep the frontend busy, fill
// the log or take connections from others. Correct signatures from this address are answered at once.
func TestWrongSignaturesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const attackers, connectionsMax = 50, 40
		s := serve(t, func(c *Config) { c.MaxConnections, c.MaxInFlight, c.MaxLongPolls = connectionsMax, 4, 4 })
		var log nodetest.Output
		s.observer.host.Log = slog.New(slog.NewTextHandler(&log, nil))
		s.EnableAuth(&frontendtest.Identities{Keys: map[string]*auth.Key{"ROOT": auth.NewKey("ROOT", "secret", testAccount,
			"")}})
		request := func(secret string) string {
			r := httptest.NewRequest(http.MethodGet, "http://sqs.test/?Action=ListQueues", nil)
			sum := sha256.Sum256(nil)
			credentials := aws.Credentials{AccessKeyID: "ROOT", SecretAccessKey: secret}
			require.NoError(t, v4.NewSigner().SignHTTP(t.Context(), credentials, r, hex.EncodeToString(sum[:]), "sqs",
				frontendtest.Region, time.Now()))
			return "GET /?Action=ListQueues HTTP/1.1\r\nHost: sqs.test\r\nX-Amz-Date: " + r.Header.Get("X-Amz-Date") +
				"\r\nAuthorization: " + r.Header.Get("Authorization") + "\r\n\r\n"
		}
		var refused atomic.Int64
		var done sync.WaitGroup
		began := time.Now()
		for range attackers {
			done.Go(func() {
				for time.Since(began) < rejectionWindow/2 {
					here, there := net.Pipe()
					s.incoming <- from{there, "10.0.0.1"}
					u := &user{Conn: here, t: t, reader: bufio.NewReader(here)}
					for time.Since(began) < rejectionWindow/2 && u.ask(request("guess")) == http.StatusForbidden {
						refused.Add(1)
					}
					require.NoError(t, u.Close())
					time.Sleep(time.Second) // if the connection was given to another
				}
			})
		}
		time.Sleep(rejectionWindow / 4)
		for _, address := range []string{"10.0.0.1", "10.0.0.2"} {
			asked := time.Now()
			require.Equal(t, http.StatusOK, s.dial(address).ask(request("secret")))
			require.Zero(t, time.Since(asked))
		}
		done.Wait()
		t.Log(refused.Load(), "wrong signatures were refused")
		require.Less(t, refused.Load(), int64(authFailuresMax+attackers*(rejectionWindow/2/authFailureDelay+1)))
		require.Equal(t, authFailuresMax, strings.Count(log.String(), "msg=refused"))
	})
}

// TestRefusedChangesDoNotWait has a server that asks for no signatures. Test suites provoke many errors.
func TestRefusedChangesDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := serve(t), time.Now()
		client := s.dial("10.0.0.1")
		refused := "GET /?Action=CreateQueue&QueueName=a.b HTTP/1.1\r\nHost: sqs.test\r\n\r\n"
		for range 2 * authFailuresMax {
			require.Equal(t, http.StatusBadRequest, client.ask(refused))
		}
		require.Zero(t, time.Since(began))
	})
}

// TestGuessesOfSecretsWait guesses the secret of a queue. That is no quicker than to guess an access key.
func TestGuessesOfSecretsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) }) // as in serve
		w := newWorld(t)
		client, began := w.listen(w.withServices(t)).dial("10.0.0.1"), time.Now()
		const guess = "POST /webhook/" + testAccount + "/q/guess HTTP/1.1\r\nHost: sqs.test\r\nContent-Length: 1\r\n\r\na"
		for range authFailuresMax {
			require.Equal(t, http.StatusForbidden, client.ask(guess))
		}
		require.Zero(t, time.Since(began))
		require.Equal(t, http.StatusForbidden, client.ask(guess))
		require.Equal(t, authFailureDelay, time.Since(began))
	})
}
