package frontend

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/frontendtest"
	"chasqui/frontend/policy"
)

// When package rejections shows a notice, and for how long.
const (
	noticeAfterCount    = 3
	noticeAfter         = 5 * time.Second
	noticeAfterForReads = time.Minute
	noticeLifetimeMin   = 15 * time.Second
	recoveredAfter      = 5 * time.Second
	streaksPerClientMax = 8
)

func TestAClientThatIsRefusedAgainAndAgainIsNamed(t *testing.T) {
	const url = "http://sqs.test/" + testAccount + "/q"
	send := document{"QueueUrl": url, "MessageBody": "a"}
	entries := []document{{"Id": "1", "MessageBody": strings.Repeat("private", 200)}}
	for want, request := range map[string]func(root, ann frontendtest.Signer){
		"client-denied 123456789012/user/ann SendMessage q: SendMessage requests are rejected: AccessDenied: User: " +
			"arn:aws:iam::123456789012:user/ann is not authorized": func(_,
			ann frontendtest.Signer) {
			ann.Do("SendMessage", send)
		},
		"client-key-refused 123456789012/user/ann with key ANN: Its requests are rejected: the signature is " +
			"wrong": func(_, ann frontendtest.Signer) { ann.Secret = "private"; ann.Do("SendMessage", send) },
		"client-key-refused 123456789012/user/ann with key ANN: Its requests are rejected: the " +
			"client's clock": func(_, ann frontendtest.Signer) { ann.At = ann.At.Add(-time.Hour); ann.Do("SendMessage", send) },
		"client-refused 123456789012/root ReceiveMessage gone: ReceiveMessage requests are rejected: AWS.Simple" +
			"QueueService.NonExistentQueue": func(root, _ frontendtest.Signer) {
			root.Do("ReceiveMessage", document{"QueueUrl": "http://sqs.test/" + testAccount + "/gone"})
		},
		"client-refused 123456789012/root SendMessage q: SendMessage requests are rejected: InvalidParameterValue: " +
			"Message must be shorter": func(root, _ frontendtest.Signer) {
			root.May("SendMessageBatch", document{"QueueUrl": url, "Entries": entries})
		},
		"root DeleteMessage q: DeleteMessage requests are rejected: ReceiptHandleIsInvalid": func(root,
			_ frontendtest.Signer) {
			root.May("DeleteMessageBatch",
				document{"QueueUrl": url, "Entries": []document{{"Id": "1", "ReceiptHandle": "private"}}})
		},
		"root SendMessage: SendMessage requests are rejected: MalformedInput: STRING_VALUE": func(root,
			_ frontendtest.Signer) {
			root.Do("SendMessage", document{"QueueUrl": url, "MessageBody": "a", "DelaySeconds": "private"})
		},
		"user/ann AssumeRole ops: AssumeRole requests are rejected": func(_, ann frontendtest.Signer) {
			ann.Service = policy.STS
			ann.Post(http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, []byte("Action=AssumeRole&"+
				"Version=2011-06-15&RoleSessionName=job&RoleArn=arn:aws:iam::"+testAccount+":role/ops"))
		},
		"root Publish gone: Publish requests are rejected: " +
			"NotFound: Topic does not exist": func(root, _ frontendtest.Signer) {
			root.OnTopic("Publish", "TopicArn", "arn:aws:sns:us-east-1:"+testAccount+":gone", "Message", "private")
		},
		"client-refused 123456789012/root DeleteMessage q: DeleteMessage requests are rejected: ReceiptHandleIs" +
			"Invalid": func(root, _ frontendtest.Signer) {
			root.Do("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": "private"})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			_, root, ann, _ := protect(w, w.withServices(t))
			root.May("CreateQueue", document{"QueueName": "q", "Attributes": document{"MaximumMessageSize": "1024"}})
			frontendtest.Repeat(noticeAfter-time.Second, func() { request(root, ann) })
			require.Empty(t, w.Notices(t), "a mistake that is corrected soon")
			request(root, ann)
			require.Contains(t, w.Notices(t), want)
			require.NotContains(t, w.Notices(t), "private")
			time.Sleep(noticeLifetimeMin + time.Second)
			require.Empty(t, w.Notices(t), "the client has stopped")
		})
	}
}

func TestANoticeAboutAClientEndsWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		identities, root, ann, _ := protected(t, w)
		root.May("CreateQueue", document{"QueueName": "q"})
		send := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q", "MessageBody": "a"}
		for range noticeAfterCount { // a job that runs every two minutes
			ann.MayNot("SendMessage", send)
			time.Sleep(2 * time.Minute)
		}
		root.May("SendMessage", send)
		require.Contains(t, w.Notices(t), "client-denied 123456789012/user/ann")
		identities.Set(func() {
			identities.Policies[testAccount+"/ann"] = policy.Load(
				`{"Statement":[{"Effect":"Allow","Action":"sqs:*","Resource":"*"}]}`, policy.OfUser)
		})
		ann.May("SendMessage", send)
		require.Empty(t, w.Notices(t))

		other := ann // one of two programs with this key has a wrong secret
		other.Secret = "old"
		frontendtest.Repeat(noticeAfter, func() { other.MayNot("SendMessage", send); ann.May("SendMessage", send) })
		require.Contains(t, w.Notices(t), "with key ANN: Some requests are rejected")
		frontendtest.Repeat(recoveredAfter, func() { ann.May("SendMessage", send) })
		require.Empty(t, w.Notices(t))
	})
}

func TestANoticeStaysBetweenTheRunsOfAJobThatRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, _, ann, _ := protected(t, w)
		send := func() { ann.MayNot("SendMessage", document{"QueueUrl": "/" + testAccount + "/q", "MessageBody": "a"}) }
		for range 2 {
			frontendtest.Repeat(2*time.Second, send)
			time.Sleep(time.Minute)
		}
		require.Contains(t, w.Notices(t), "user/ann SendMessage q")
		frontendtest.Repeat(2*noticeAfter, send)
		time.Sleep(noticeLifetimeMin)
		require.Empty(t, w.Notices(t), "a busy client has stopped")
	})
}

func TestQuestionsForNewQueuesCauseNoNoticeAndHideNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, root, _, _ := protected(t, w)
		jobs := 0
		frontendtest.Repeat(noticeAfterForReads+2*streaksPerClientMax*time.Second, func() {
			jobs++
			root.Do("GetQueueUrl", document{"QueueName": fmt.Sprint("job", jobs)})
			require.Empty(t, w.Notices(t))
		})
		time.Sleep(noticeLifetimeMin)
		frontendtest.Repeat(noticeAfter,
			func() { root.Do("ReceiveMessage", document{"QueueUrl": "/" + testAccount + "/gone"}) })
		require.Contains(t, w.Notices(t), "root ReceiveMessage gone")
	})
}

func TestAStrangerCausesNoNotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, root, _, _ := protected(t, w)
		root.May("CreateQueue", document{"QueueName": "q"})
		send := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q", "MessageBody": "a"}
		anonymous, guesser := frontendtest.Signer{Client: root.Client}, root
		guesser.ID = "NOBODY"
		frontendtest.Repeat(2*noticeAfterForReads, func() {
			anonymous.MayNot("SendMessage", send)
			anonymous.MayNot("SendMessage", document{"QueueUrl": "http://sqs.test/" + testAccount + "/no"})
			anonymous.Post(http.Header{"Authorization": {"AWS4-HMAC-SHA256 Credential=NOBODY/"}}, nil)
			guesser.MayNot("SendMessage", send)
		})
		require.Empty(t, w.Notices(t))
		require.True(t, serverOf(root).observer.rejectedClients.IsEmpty())
	})
}
