//go:build unix

package main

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
)

// The drills of findings about queues and their clients; see drills.

const byContent = "-a ContentBasedDeduplication=true"

func stuckMessage(queue, flags string, remove func(d *drill, queue string)) func(*drill) {
	return func(d *drill) {
		d.dev("")
		d.run("queue create " + queue + " -a VisibilityTimeout=3 " + flags)
		time.Sleep(2 * drillStep) // hosts begin the history of a leaderless queue
		group := ""
		if strings.HasSuffix(queue, ".fifo") {
			group = " --group g"
		}
		d.run("msg send " + queue + " bad good" + group)
		d.consume(queue, 1, func(body string) bool { return body != "bad" })
		d.appears()
		id := d.says(`[0-9a-f-]{36}`)
		remove(d, queue)
		d.ends()
		require.NotRegexp(d, "bad|good", d.run("msg peek "+queue))
		require.Contains(d, d.run("audit --queue "+queue), id)
		require.Contains(d, d.said("msg remove "+queue+" "+id), "no such message")
		if strings.Contains(flags, "--dlq") {
			require.Contains(d, d.run("msg peek dead"+filepath.Ext(queue)), id)
		}
	}
}

func stuckWithoutALeader(d *drill) {
	d.dev("")
	d.run("queue create q -a VisibilityTimeout=3 -a ChasquiReplication=leaderless --dlq dead --max-receives 99")
	time.Sleep(2 * drillStep) // as in stuckMessage
	d.run("msg send q bad good")
	d.consume("q", 1, func(body string) bool { return body != "bad" })
	d.appears()
	require.NotContains(d, d.advice, "--dead-letter")
	d.follow(`queue set [^"]+ --dlq`, "dead")
	d.ends()
	require.Contains(d, d.run("msg peek dead"), "bad")
}

func removeByCommand(d *drill, _ string) {
	require.Contains(d, d.said(d.says(`msg remove [^"]+`)+" --dead-letter"), "has no dead-letter queue")
	d.follow(`msg remove [^"]+`, "")
}

func deadLetterByCommand(d *drill, _ string) { d.follow(`msg remove [^"]+`, d.says("--dead-letter")) }

// removeByButton sends the requests of the console's page.
func removeByButton(action string) func(*drill, string) {
	return func(d *drill, queue string) {
		d.says("in the console")
		ask := func(method, path, body string) []byte {
			const origin = "http://127.0.0.1:9325"
			request, err := http.NewRequest(method, origin+"/console/api/"+path, strings.NewReader(body))
			require.NoError(d, err)
			request.Header = http.Header{"Origin": {origin}, "Chasqui-Console": {"1"}}
			response, err := d.browser().Do(request)
			require.NoError(d, err)
			defer response.Body.Close()
			answer, err := io.ReadAll(response.Body)
			require.NoError(d, err)
			require.Equal(d, http.StatusOK, response.StatusCode, "%s", answer)
			return answer
		}
		var list struct{ Messages []struct{ Handle string } }
		require.NoError(d, json.Unmarshal(ask(http.MethodGet, "messages?account="+account+"&name="+queue, ""), &list))
		ask(http.MethodPost, action+"?account="+account,
			fmt.Sprintf(`{"QueueUrl": %q, "ReceiptHandle": %q}`, *drillURL(queue), list.Messages[0].Handle))
	}
}

// messagesFail has broken consumers first, and then bad messages.
func messagesFail(flags string) func(*drill) {
	return func(d *drill) {
		var repaired atomic.Bool
		d.dev("")
		d.run("queue create q -a VisibilityTimeout=3 " + flags)
		time.Sleep(2 * drillStep) // as in stuckMessage
		d.run("msg send q good good good")
		d.consume("q", 3, func(body string) bool { return repaired.Load() && body != "bad" })
		d.appears()
		require.Regexp(d, `\n127.0.0.1 +chasqui `, d.follow(`queue show [^"]+`, ""))
		repaired.Store(true)
		d.ends()

		d.run("msg send q bad bad bad")
		d.appears()
		d.follow(`queue set [^"]+ --dlq`, "dead")
		d.ends()
		require.Equal(d, 3, strings.Count(d.run("msg peek dead"), "  bad"))
	}
}

// slowWork has consumers that need 12 s for a message, and a timeout of 5 s.
func slowWork(queue, flags string, workers int) func(*drill) {
	return func(d *drill) {
		d.dev("")
		d.run("queue create " + queue + " -a VisibilityTimeout=5 " + flags)
		d.repeat("a slow producer", func(ctx context.Context) {
			send := &sqs.SendMessageInput{QueueUrl: drillURL(queue), MessageBody: aws.String(time.Now().String())}
			if strings.HasSuffix(queue, ".fifo") {
				send.MessageGroupId = aws.String("g")
			}
			_, _ = d.sqs.SendMessage(ctx, send) // without messages the finding does not appear
			time.Sleep(7 * time.Second)
		})
		d.consume(queue, workers, func(string) bool {
			time.Sleep(12 * time.Second)
			return true
		})
		d.appears()
		require.NotContains(d, d.advice, "msg remove")
		time.Sleep(3 * drillStep)
		shown := d.run("queue show " + queue)
		require.Regexp(d, `a timeout of (24|30) s would be enough`, shown)
		require.Regexp(d, `\n127.0.0.1 +chasqui +\d+ +\d+ +(12(\.\d+)?s|-) `, shown)
		d.follow(`queue set [^"]+`, "")
		d.ends()
		require.Regexp(d, "needs? 12 s per message", d.run("queue show "+queue))
	}
}

// makeDeadLetters fails the messages of q, which allows one receive.
func (d *drill) makeDeadLetters() {
	d.run("msg receive q --visibility 0s")
	d.run("msg receive q --visibility 0s --wait 1s")
}

func deadLettersExpire(d *drill) {
	d.dev("")
	d.run("queue create q --dlq dead --max-receives 1")
	fail := func() {
		d.run("queue set dead MessageRetentionPeriod=60")
		d.run("msg send q bad")
		time.Sleep(40 * time.Second) // which count towards the retention in the dead-letter queue
		d.makeDeadLetters()
		d.appears()
		d.says("1 dead letter waiting, and the oldest expires in")
	}
	fail()
	d.follow(`queue purge [^"]+`, "--yes")
	d.ends()
	fail()
	d.follow(`dlq redrive [^"]+`, "")
	d.ends()
	require.Contains(d, d.run("msg receive q --delete"), "bad")
	fail()
	d.follow(`queue set [^"]+`, "")
	d.ends()
	require.Contains(d, d.run("msg peek dead"), "bad")

	d.run("msg send q younger")
	d.makeDeadLetters()
	d.run("queue set dead MessageRetentionPeriod=60 --yes")
	require.Contains(d, d.said("status"), "dead: 1 message expired unread")
}

// shop starts a system with a user who has no rights yet, and a producer with the user's key.
func (d *drill) shop() (key string) {
	d.dev("--auth on")
	d.run("queue create q")
	d.run("user create shop")
	d.write("send.json", `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "sqs:*", "Resource": "*"}}`)
	return d.produceWith(d.run("key create shop -o json"))
}

func (d *drill) produceWith(printed string) (key string) {
	var made struct{ Key, Secret string }
	require.NoError(d, json.Unmarshal([]byte(printed), &made))
	d.produce("q", d.client([2]string{made.Key, made.Secret}))
	return made.Key
}

func clientDenied(d *drill) {
	d.shop()
	d.appears()
	d.follow("policy attach", "shop send -f send.json")
	d.ends()
}

func keyDeleted(d *drill) {
	key := d.shop()
	d.run("policy attach shop send -f send.json")
	time.Sleep(3 * drillStep)
	unused := regexp.MustCompile(`CHSQ\w{16}`).FindString(d.run("key create shop -o json"))
	require.NotContains(d, d.run("key delete "+unused), "in use")
	require.Contains(d, d.run("user disable shop"), "is in use")
	d.run("user enable shop")
	require.Contains(d, d.run("key delete "+key), "is in use: a client at 127.0.0.1")
	d.appears()
	d.produceWith(d.follow("key create", "shop -o json"))
	d.ends()
}

func clientThrottled(d *drill) {
	d.dev("--auth on")
	d.run("account set " + account + " --rate 1")
	d.appears()
	d.follow("account set", account+" --rate 100")
	d.ends()
}

func capReached(d *drill) {
	d.dev("--auth on")
	d.run("queue create q")
	d.run("account set " + account + " --queue-bytes 64KiB")
	fill := func() {
		d.run("msg send q " + strings.Repeat("x", 70_000))
		d.appears()
	}
	fill()
	d.follow("queue ls --counts", "")
	d.run("queue " + d.says("purge") + " q --yes")
	d.ends()
	fill()
	d.follow("account set", account+" --queue-bytes 1MiB")
	d.ends()
}

func queueMissing(d *drill) {
	d.dev("")
	d.produce("q", d.sqs)
	d.appears()
	d.says("create the queue")
	d.run("queue create q")
	d.ends()
}

func issuerUntrusted(d *drill) {
	const address = "127.0.0.9:8443"
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(d, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{{127, 0, 0, 9}}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(d, err)
	d.write("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	secure := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	d.application(address, secure, func(w http.ResponseWriter, _ *http.Request) { // both documents in one
		fmt.Fprintf(w, `{"issuer": "https://%s", "jwks_uri": "https://%[1]s/keys",
			"keys": [{"kty": "RSA", "kid": "1", "e": "AQAB", "n": %q}]}`, address, strings.Repeat("_", 344))
	})
	d.dev("--auth on --plain-sessions --issuer https://" + address)
	d.appears()
	d.restart("dev", d.says("--issuer-ca")+" ca.pem")
	d.ends()
}

func pushStopped(d *drill) {
	var gone atomic.Bool
	d.application("127.0.0.9:8080", nil, func(w http.ResponseWriter, _ *http.Request) {
		if gone.Load() {
			w.WriteHeader(http.StatusGone)
		}
	})
	d.dev("")
	d.run("queue create q -a ChasquiPushUrl=http://127.0.0.9:8080/old")
	d.produce("q", d.sqs)
	for _, url := range []string{"http://127.0.0.9:8080/old", "http://127.0.0.9:8080/new", ""} {
		gone.Store(true)
		d.appears()
		gone.Store(false)
		d.run("queue set q -a " + d.says("ChasquiPushUrl") + "=" + url)
		d.ends()
	}
}

func sourceFails(d *drill) {
	d.dev("")
	d.run("queue create q -a ChasquiSourceKey=a:b -a ChasquiSourceUrl=http://127.0.0.9:8080/" + account + "/old")
	d.appears()
	require.Contains(d, d.follow("queue show", "q"), "127.0.0.9")
	d.run("queue set q -a " + d.says("ChasquiSourceUrl") + "=")
	d.ends()
}

func subscriberRefuses(flags, command, arguments string) func(*drill) {
	return func(d *drill) {
		d.dev("")
		d.run("queue create q -a MaximumMessageSize=1024")
		d.run("topic create news")
		d.run("topic subscribe news q " + flags)
		d.repeat("a publisher", func(context.Context) {
			d.said("topic publish news " + strings.Repeat("x", 2000))
			time.Sleep(drillStep)
		})
		d.appears()
		d.follow(command, arguments)
		d.says("stays for a day")
		time.Sleep(time.Minute) // frontends learn of the change
		d.ahead.Store(int64(24 * time.Hour))
		d.ends()
	}
}

func secretLost(d *drill) {
	d.application("127.0.0.9:8080", nil, func(http.ResponseWriter, *http.Request) {})
	d.dev("")
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	d.run("queue create q -a ChasquiPushUrl=http://127.0.0.9:8080/ -a ChasquiPushSecret=" + secret)
	require.NoError(d, os.Remove("dev/keyring"))
	d.run("keyring create dev/keyring")
	d.restart("dev", "")
	d.awaitCommand("keyring renew dev/keyring --accept-loss")
	d.produce("q", d.sqs)
	d.appears()
	d.run(strings.Replace(d.says(`queue set .*=SECRET`), "SECRET", secret, 1))
	d.ends()
}
