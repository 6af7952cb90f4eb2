//go:build unix

package status_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// The drills of findings about queues and their clients; see drills.

func stuckMessage(queue, flags string, remove func(d *drill.Drill, queue string)) func(*drill.Drill) {
	return func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create " + queue + " -a VisibilityTimeout=3 " + flags)
		time.Sleep(2 * drill.Step) // hosts begin the history of a leaderless queue
		group := ""
		if strings.HasSuffix(queue, ".fifo") {
			group = " --group g"
		}
		d.Run("msg send " + queue + " bad good" + group)
		d.Consume(queue, 1, func(body string) bool { return body != "bad" })
		d.Appears()
		id := d.Says(`[0-9a-f-]{36}`)
		remove(d, queue)
		d.Ends()
		require.NotRegexp(d, "bad|good", d.Run("msg peek "+queue))
		require.Contains(d, d.Run("audit --queue "+queue), id)
		require.Contains(d, d.Said("msg remove "+queue+" "+id), "no such message")
		if strings.Contains(flags, "--dlq") {
			require.Contains(d, d.Run("msg peek dead"+filepath.Ext(queue)), id)
		}
	}
}

func stuckWithoutALeader(d *drill.Drill) {
	d.Dev("")
	d.Run("queue create q -a VisibilityTimeout=3 -a ChasquiReplication=leaderless --dlq dead --max-receives 99")
	time.Sleep(2 * drill.Step) // as in stuckMessage
	d.Run("msg send q bad good")
	d.Consume("q", 1, func(body string) bool { return body != "bad" })
	d.Appears()
	require.NotContains(d, d.Advice, "--dead-letter")
	d.Follow(`queue set [^"]+ --dlq`, "dead")
	d.Ends()
	require.Contains(d, d.Run("msg peek dead"), "bad")
}

func removeByCommand(d *drill.Drill, _ string) {
	require.Contains(d, d.Said(d.Says(`msg remove [^"]+`)+" --dead-letter"), "has no dead-letter queue")
	d.Follow(`msg remove [^"]+`, "")
}

func deadLetterByCommand(d *drill.Drill, _ string) {
	d.Follow(`msg remove [^"]+`, d.Says("--dead-letter"))
}

// removeByButton sends the requests of the console's page.
func removeByButton(action string) func(*drill.Drill, string) {
	return func(d *drill.Drill, queue string) {
		d.Says("in the console")
		ask := func(method, path, body string) []byte {
			const origin = "http://127.0.0.1:9325"
			request, err := http.NewRequest(method, origin+"/console/api/"+path, strings.NewReader(body))
			require.NoError(d, err)
			request.Header = http.Header{"Origin": {origin}, "Chasqui-Console": {"1"}}
			response, err := d.Browser().Do(request)
			require.NoError(d, err)
			defer response.Body.Close()
			answer, err := io.ReadAll(response.Body)
			require.NoError(d, err)
			require.Equal(d, http.StatusOK, response.StatusCode, "%s", answer)
			return answer
		}
		var list struct{ Messages []struct{ Address string } }
		require.NoError(d, json.Unmarshal(ask(http.MethodGet, "messages?account="+drill.Account+"&name="+queue, ""), &list))
		take := fmt.Sprintf(`{"action": %q, "addresses": [%q]}`, action, list.Messages[0].Address)
		ask(http.MethodPost, "ChasquiTakeMessages?account="+drill.Account,
			fmt.Sprintf(`{"QueueUrl": %q, "Request": %q}`, *drill.URL(queue), take))
	}
}

// messagesFail has broken consumers first, and then bad messages.
func messagesFail(flags string) func(*drill.Drill) {
	return func(d *drill.Drill) {
		var repaired atomic.Bool
		d.Dev("")
		d.Run("queue create q -a VisibilityTimeout=3 " + flags)
		time.Sleep(2 * drill.Step) // as in stuckMessage
		d.Run("msg send q good good good")
		d.Consume("q", 3, func(body string) bool { return repaired.Load() && body != "bad" })
		d.Appears()
		require.Regexp(d, `\n127.0.0.1 +chasqui `, d.Follow(`queue show [^"]+`, ""))
		repaired.Store(true)
		d.Ends()

		d.Run("msg send q bad bad bad")
		d.Appears()
		d.Follow(`queue set [^"]+ --dlq`, "dead")
		d.Ends()
		require.Equal(d, 3, strings.Count(d.Run("msg peek dead"), "  bad"))
	}
}

// slowWork has consumers that need 12 s for a message, and a timeout of 5 s.
func slowWork(queue, flags string, workers int) func(*drill.Drill) {
	return func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create " + queue + " -a VisibilityTimeout=5 " + flags)
		d.Repeat("a slow producer", func(ctx context.Context) {
			send := &sqs.SendMessageInput{QueueUrl: drill.URL(queue), MessageBody: aws.String(time.Now().String())}
			if strings.HasSuffix(queue, ".fifo") {
				send.MessageGroupId = aws.String("g")
			}
			_, _ = d.SQS.SendMessage(ctx, send) // without messages the finding does not appear
			time.Sleep(7 * time.Second)
		})
		d.Consume(queue, workers, func(string) bool {
			time.Sleep(12 * time.Second)
			return true
		})
		d.Appears()
		require.NotContains(d, d.Advice, "msg remove")
		time.Sleep(3 * drill.Step)
		shown := d.Run("queue show " + queue)
		require.Regexp(d, `a timeout of (24|30) s would be enough`, shown)
		require.Regexp(d, `\n127.0.0.1 +chasqui +\d+ +\d+ +(12(\.\d+)?s|-) `, shown)
		d.Follow(`queue set [^"]+`, "")
		d.Ends()
		require.Regexp(d, "needs? 12 s per message", d.Run("queue show "+queue))
	}
}

// makeDeadLetters fails the messages of q, which allows one receive.
func makeDeadLetters(d *drill.Drill) {
	d.Run("msg receive q --visibility 0s")
	d.Run("msg receive q --visibility 0s --wait 1s")
}

func deadLettersExpire(d *drill.Drill) {
	d.Dev("")
	d.Run("queue create q --dlq dead --max-receives 1")
	fail := func() {
		d.Run("queue set dead MessageRetentionPeriod=60 --yes")
		d.Run("msg send q bad")
		time.Sleep(40 * time.Second) // which count towards the retention in the dead-letter queue
		makeDeadLetters(d)
		d.Appears()
		d.Says("1 dead letter waiting, and the oldest expires in")
	}
	fail()
	d.Follow(`queue purge [^"]+`, "--yes")
	d.Ends()
	fail()
	d.Follow(`dlq redrive [^"]+`, "")
	d.Ends()
	require.Contains(d, d.Run("msg receive q --delete"), "bad")
	fail()
	d.Follow(`queue set [^"]+`, "")
	d.Ends()
	require.Contains(d, d.Run("msg peek dead"), "bad")

	d.Run("msg send q younger")
	makeDeadLetters(d)
	d.Run("queue set dead MessageRetentionPeriod=60 --yes")
	require.Contains(d, d.Said("status"), "dead: 1 message expired unread")
}

// shop starts a system with a user who has no rights yet, and a producer with the user's key.
func shop(d *drill.Drill) (key string) {
	d.Dev("--auth on")
	d.Run("queue create q")
	d.Run("user create shop")
	d.Write("send.json", `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "sqs:*", "Resource": "*"}}`)
	return produceWith(d, d.Run("key create shop -o json"))
}

func produceWith(d *drill.Drill, printed string) (key string) {
	var made struct{ Key, Secret string }
	require.NoError(d, json.Unmarshal([]byte(printed), &made))
	d.Produce("q", d.Client([2]string{made.Key, made.Secret}))
	return made.Key
}

func clientDenied(d *drill.Drill) {
	shop(d)
	d.Appears()
	d.Follow("policy attach", "shop send -f send.json")
	d.Ends()
}

func keyDeleted(d *drill.Drill) {
	key := shop(d)
	d.Run("policy attach shop send -f send.json")
	time.Sleep(3 * drill.Step)
	unused := regexp.MustCompile(`CHSQ\w{16}`).FindString(d.Run("key create shop -o json"))
	require.NotContains(d, d.Run("key delete "+unused), "in use")
	require.Contains(d, d.Run("user disable shop"), "is in use")
	d.Run("user enable shop")
	require.Contains(d, d.Run("key delete "+key), "is in use: a client at 127.0.0.1")
	d.Appears()
	produceWith(d, d.Follow("key create", "shop -o json"))
	d.Ends()
}

func clientThrottled(d *drill.Drill) {
	d.Dev("--auth on")
	d.Run("account set " + drill.Account + " --rate 1")
	d.Appears()
	d.Follow("account set", drill.Account+" --rate 100")
	d.Ends()
}

func capReached(d *drill.Drill) {
	d.Dev("--auth on")
	d.Run("queue create q")
	d.Run("account set " + drill.Account + " --queue-bytes 64KiB")
	fill := func() {
		d.Run("msg send q " + strings.Repeat("x", 70_000))
		d.Appears()
	}
	fill()
	d.Follow("queue ls --counts", "")
	d.Run("queue " + d.Says("purge") + " q --yes")
	d.Ends()
	fill()
	d.Follow("account set", drill.Account+" --queue-bytes 1MiB")
	d.Ends()
}

func queueMissing(d *drill.Drill) {
	d.Dev("")
	d.Produce("q", d.SQS)
	d.Appears()
	d.Says("create the queue")
	d.Run("queue create q")
	d.Ends()
}

func issuerUntrusted(d *drill.Drill) {
	const address = "127.0.0.9:8443"
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(d, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{{127, 0, 0, 9}}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(d, err)
	d.Write("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	secure := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	d.Application(address, secure, func(w http.ResponseWriter, _ *http.Request) { // both documents in one
		fmt.Fprintf(w, `{"issuer": "https://%s", "jwks_uri": "https://%[1]s/keys",
			"keys": [{"kty": "RSA", "kid": "1", "e": "AQAB", "n": %q}]}`, address, strings.Repeat("_", 344))
	})
	d.Dev("--auth on --plain-sessions --issuer https://" + address)
	d.Appears()
	d.Restart("dev", d.Says("--issuer-ca")+" ca.pem")
	d.Ends()
}

func pushStopped(d *drill.Drill) {
	var gone atomic.Bool
	d.Application("127.0.0.9:8080", nil, func(w http.ResponseWriter, _ *http.Request) {
		if gone.Load() {
			w.WriteHeader(http.StatusGone)
		}
	})
	d.Dev("")
	d.Run("queue create q -a ChasquiPushUrl=http://127.0.0.9:8080/old")
	d.Produce("q", d.SQS)
	for _, url := range []string{"http://127.0.0.9:8080/old", "http://127.0.0.9:8080/new", ""} {
		gone.Store(true)
		d.Appears()
		gone.Store(false)
		d.Run("queue set q -a " + d.Says("ChasquiPushUrl") + "=" + url)
		d.Ends()
	}
}

func sourceFails(d *drill.Drill) {
	d.Dev("")
	d.Run("queue create q -a ChasquiSourceKey=a:b -a ChasquiSourceUrl=http://127.0.0.9:8080/" + drill.Account + "/old")
	d.Appears()
	require.Contains(d, d.Follow("queue show", "q"), "127.0.0.9")
	d.Run("queue set q -a " + d.Says("ChasquiSourceUrl") + "=")
	d.Ends()
}

func subscriberRefuses(flags, command, arguments string) func(*drill.Drill) {
	return func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create q -a MaximumMessageSize=1024")
		d.Run("topic create news")
		d.Run("topic subscribe news q " + flags)
		if flags == "" { // the subscription would keep what its queue rejects
			d.Run("queue delete q --admin --final --yes")
		}
		d.Repeat("a publisher", func(context.Context) {
			d.Said("topic publish news " + strings.Repeat("x", 2000))
			time.Sleep(drill.Step)
		})
		d.Appears()
		d.Follow(command, arguments)
		d.Says("stays for a day")
		time.Sleep(time.Minute) // frontends learn of the change
		d.Ahead.Store(int64(24 * time.Hour))
		d.Ends()
	}
}

func secretLost(d *drill.Drill) {
	d.Application("127.0.0.9:8080", nil, func(http.ResponseWriter, *http.Request) {})
	d.Dev("")
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	d.Run("queue create q -a ChasquiPushUrl=http://127.0.0.9:8080/ -a ChasquiPushSecret=" + secret)
	require.NoError(d, os.Remove("dev/keyring"))
	d.Run("keyring create dev/keyring")
	d.Restart("dev", "")
	d.AwaitCommand("keyring renew dev/keyring --accept-loss")
	d.Produce("q", d.SQS)
	d.Appears()
	d.Run(strings.Replace(d.Says(`queue set .*=SECRET`), "SECRET", secret, 1))
	d.Ends()
}
