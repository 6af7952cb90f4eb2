package frontend

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/policy"
	"chasqui/node/health"
)

// noticesOf returns the problems of a frontend, one in each line. All must be notices.
func noticesOf(t *testing.T, w *world) string {
	t.Helper()
	var lines []string
	for _, p := range w.host.Problems.Problems() {
		require.Equal(t, health.Notice, p.Code.Severity(), p.Code)
		lines = append(lines, fmt.Sprintf("%s %s: %s", p.Code, p.Subject, p.Text))
	}
	return strings.Join(lines, "\n")
}

// repeat makes a request each second for a while.
func repeat(d time.Duration, request func()) {
	for range d/time.Second + 1 {
		request()
		time.Sleep(time.Second)
	}
}

func TestAClientThatIsRefusedAgainAndAgainIsNamed(t *testing.T) {
	const url = "http://sqs.test/" + testAccount + "/q"
	send := document{"QueueUrl": url, "MessageBody": "a"}
	entries := []document{{"Id": "1", "MessageBody": strings.Repeat("private", 200)}}
	for want, request := range map[string]func(root, ann signer){
		"client-denied 123456789012/user/ann SendMessage q: SendMessage requests are refused: AccessDenied: User: " +
			"arn:aws:iam::123456789012:user/ann is not authorized": func(_, ann signer) { ann.do("SendMessage", send) },
		"client-key-refused 123456789012/user/ann with key ANN: Its requests are refused: the signature is " +
			"wrong": func(_, ann signer) { ann.secret = "private"; ann.do("SendMessage", send) },
		"client-key-refused 123456789012/user/ann with key ANN: Its requests are refused: the " +
			"clock": func(_, ann signer) { ann.at = ann.at.Add(-time.Hour); ann.do("SendMessage", send) },
		"client-refused 123456789012/root ReceiveMessage gone: ReceiveMessage requests are refused: AWS.Simple" +
			"QueueService.NonExistentQueue": func(root, _ signer) {
			root.do("ReceiveMessage", document{"QueueUrl": "http://sqs.test/" + testAccount + "/gone"})
		},
		"client-refused 123456789012/root SendMessage q: SendMessage requests are refused: InvalidParameterValue: " +
			"Message must be shorter": func(root, _ signer) {
			root.may("SendMessageBatch", document{"QueueUrl": url, "Entries": entries})
		},
		"root DeleteMessage q: DeleteMessage requests are refused: ReceiptHandleIsInvalid": func(root, _ signer) {
			root.may("DeleteMessageBatch",
				document{"QueueUrl": url, "Entries": []document{{"Id": "1", "ReceiptHandle": "private"}}})
		},
		"root SendMessage: SendMessage requests are refused: MalformedInput: STRING_VALUE": func(root, _ signer) {
			root.do("SendMessage", document{"QueueUrl": url, "MessageBody": "a", "DelaySeconds": "private"})
		},
		"user/ann AssumeRole ops: AssumeRole requests are refused": func(_, ann signer) {
			ann.service = policy.STS
			ann.post(http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, []byte("Action=AssumeRole&"+
				"Version=2011-06-15&RoleSessionName=job&RoleArn=arn:aws:iam::"+testAccount+":role/ops"))
		},
		"root Publish gone: Publish requests are refused: NotFound: Topic does not exist": func(root, _ signer) {
			root.onTopic("Publish", "TopicArn", "arn:aws:sns:us-east-1:"+testAccount+":gone", "Message", "private")
		},
		"client-refused 123456789012/root DeleteMessage q: DeleteMessage requests are refused: ReceiptHandleIs" +
			"Invalid": func(root, _ signer) { root.do("DeleteMessage", document{"QueueUrl": url, "ReceiptHandle": "private"}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			_, root, ann, _ := protectedWithServices(t, w)
			root.may("CreateQueue", document{"QueueName": "q", "Attributes": document{"MaximumMessageSize": "1024"}})
			repeat(refusedFor-time.Second, func() { request(root, ann) })
			require.Empty(t, noticesOf(t, w), "a mistake that is corrected soon")
			request(root, ann)
			require.Contains(t, noticesOf(t, w), want)
			require.NotContains(t, noticesOf(t, w), "private")
			time.Sleep(refusedKeepMin + time.Second)
			require.Empty(t, noticesOf(t, w), "the client has stopped")
		})
	}
}

func TestANoticeAboutAClientEndsWithItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		identities, root, ann, _ := protected(t, w)
		root.may("CreateQueue", document{"QueueName": "q"})
		send := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q", "MessageBody": "a"}
		for range refusedTimes { // a job that runs every two minutes
			ann.mayNot("SendMessage", send)
			time.Sleep(2 * time.Minute)
		}
		root.may("SendMessage", send)
		require.Contains(t, noticesOf(t, w), "client-denied 123456789012/user/ann")
		identities.set(func() {
			identities.policies[testAccount+"/ann"] = policy.Load(
				`{"Statement":[{"Effect":"Allow","Action":"sqs:*","Resource":"*"}]}`, policy.OfUser)
		})
		ann.may("SendMessage", send)
		require.Empty(t, noticesOf(t, w))

		other := ann // one of two programs with this key has a wrong secret
		other.secret = "old"
		repeat(refusedFor, func() { other.mayNot("SendMessage", send); ann.may("SendMessage", send) })
		require.Contains(t, noticesOf(t, w), "with key ANN: Some requests are refused")
		repeat(worksAfter, func() { ann.may("SendMessage", send) })
		require.Empty(t, noticesOf(t, w))
	})
}

func TestANoticeStaysBetweenTheRunsOfAJobThatRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, _, ann, _ := protected(t, w)
		send := func() { ann.mayNot("SendMessage", document{"QueueUrl": "/" + testAccount + "/q", "MessageBody": "a"}) }
		for range 2 {
			repeat(2*time.Second, send)
			time.Sleep(time.Minute)
		}
		require.Contains(t, noticesOf(t, w), "user/ann SendMessage q")
		repeat(2*refusedFor, send)
		time.Sleep(refusedKeepMin)
		require.Empty(t, noticesOf(t, w), "a busy client has stopped")
	})
}

func TestQuestionsForNewQueuesCauseNoNoticeAndHideNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, root, _, _ := protected(t, w)
		jobs := 0
		repeat(missingFor+2*refusedKindsMax*time.Second, func() {
			jobs++
			root.do("GetQueueUrl", document{"QueueName": fmt.Sprint("job", jobs)})
			require.Empty(t, noticesOf(t, w))
		})
		time.Sleep(refusedKeepMin)
		repeat(refusedFor, func() { root.do("ReceiveMessage", document{"QueueUrl": "/" + testAccount + "/gone"}) })
		require.Contains(t, noticesOf(t, w), "root ReceiveMessage gone")
	})
}

func TestAStrangerCausesNoNotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, root, _, _ := protected(t, w)
		root.may("CreateQueue", document{"QueueName": "q"})
		send := document{"QueueUrl": "http://sqs.test/" + testAccount + "/q", "MessageBody": "a"}
		anonymous, guesser := signer{testServer: root.testServer}, root
		guesser.id = "NOBODY"
		repeat(2*missingFor, func() {
			anonymous.mayNot("SendMessage", send)
			anonymous.mayNot("SendMessage", document{"QueueUrl": "http://sqs.test/" + testAccount + "/no"})
			anonymous.post(http.Header{"Authorization": {"AWS4-HMAC-SHA256 Credential=NOBODY/"}}, nil)
			guesser.mayNot("SendMessage", send)
		})
		require.Empty(t, noticesOf(t, w))
		require.Zero(t, root.refused.tracked.Load())
	})
}

func TestRefusedClientsHaveLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r, queue := newRefusedClients(w.host), 0
		repeat(2*refusedFor+refusedKindsMax*time.Second, func() {
			for i := range refusedClientsMax + 1 {
				queue++ // no request comes twice
				r.refuse(clientID{user: fmt.Sprint(i)}, requestKind{"SendMessage", fmt.Sprint(queue)},
					refusal{code: health.ClientRefused, client: fmt.Sprint(i), after: refusedFor})
			}
		})
		require.Len(t, w.host.Problems.Problems(), refusedShownMax+1)
		require.Contains(t, noticesOf(t, w), furtherRefused)
		require.Len(t, r.streaks, refusedClientsMax)
		require.Len(t, r.streaks[clientID{user: "0"}], refusedKindsMax+1)
		time.Sleep(refusedMemory)
		r.serve(clientID{}, requestKind{})
		require.Zero(t, r.tracked.Load())
	})
}
