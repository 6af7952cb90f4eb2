//go:build unix

package commands_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/drill"
)

// stepper is a proxy that publishes a message after each request that changes a setting. Each such state may last,
// because the command may be interrupted there.
type stepper struct {
	t     *testing.T
	proxy http.Handler

	mu sync.Mutex // guards what follows
	// plain makes it refuse what SNS does not have.
	plain     bool
	published []string
}

var changesSettings = regexp.MustCompile(`(AmazonSQS\.|Action=)(Set|Create|Tag|Untag|Subscribe)`)

func (s *stepper) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	assert.NoError(s.t, err)
	if s.plain && (bytes.Contains(body, []byte("ChasquiAttributes")) || bytes.Contains(body, []byte("%24any"))) {
		http.Error(w, "<ErrorResponse><Error><Code>InvalidParameter</Code><Message>Invalid parameter: AttributeName"+
			"</Message></Error></ErrorResponse>", http.StatusBadRequest)
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	if s.proxy.ServeHTTP(w, r); !changesSettings.MatchString(r.Header.Get("X-Amz-Target") + string(body)) {
		return
	}
	message := fmt.Sprintf(`{"b":{"c":"x"},"n":%d}`, len(s.published))
	s.published = append(s.published, message)
	assert.NotContains(s.t, drill.RunCommand(s.t, "topic publish orders --attribute a=x "+message), "error")
	assert.NotContains(s.t, drill.RunCommand(s.t, `topic publish orders --attribute a=z {"b":{"c":"z"}}`), "error")
}

// requireBodies takes messages from a queue, which must have exactly these.
func requireBodies(t *testing.T, queue string, want ...string) {
	t.Helper()
	var got []string
	began := time.Now()
	for wait := "0s"; wait == "0s" || len(got) < len(want) && time.Since(began) < drill.Patience; wait = "1s" {
		var answer struct{ Messages []struct{ Body string } }
		printed := drill.MustRun(t, "msg receive "+queue+" -n 10 --delete -o json --wait "+wait)
		require.NoError(t, json.Unmarshal([]byte(printed), &answer))
		for _, m := range answer.Messages {
			got = append(got, m.Body)
		}
	}
	require.ElementsMatch(t, want, got, queue)
}

func TestAChangeOfSettingsHasNoHarmfulStateInBetween(t *testing.T) {
	drill.SkipLong(t)
	if !drill.BesideOthers(t) {
		return
	}
	dev := drill.DevOf(t, "--slots=1", "--auth=on")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	t.Setenv("CHASQUI_DATA", dev.Data)
	key, err := access.ReadKey(new(cli.Global), filepath.Join(dev.Data, "root-key"))
	require.NoError(t, err)
	t.Setenv("AWS_ACCESS_KEY_ID", key.ID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", key.Secret)
	s := &stepper{t: t, proxy: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: dev.Listen})}
	server := httptest.NewServer(s)
	defer server.Close()
	// stepped returns what a command has printed, and what was published between its steps.
	stepped := func(command string, plain bool) (string, []string) {
		s.mu.Lock()
		s.plain, s.published = plain, nil
		s.mu.Unlock()
		printed := drill.RunCommand(t, command+" --endpoint "+server.URL)
		s.mu.Lock()
		defer s.mu.Unlock()
		return printed, s.published
	}
	apply := func(statement, subscriptions string) string {
		policy := `{policy: {Statement: {Resource: "*", ` + statement + `}}}`
		return "queue apply " + drill.WriteConfig(t, "queues: {billing: "+policy+", dead: "+policy+", mail: }\n"+
			"topics: {orders: {subscriptions: {"+subscriptions+"}}}")
	}
	const (
		receives = `Effect: Allow, Principal: {AWS: "000000000000"}, Action: "sqs:ReceiveMessage"`
		deletes  = `Effect: Allow, Principal: {AWS: "${AWS::AccountId}"}, Action: "sqs:DeleteMessage"`
		first    = "billing: {raw: true, deadLetter: dead, filter: {a: [x]}}"
	)
	drill.MustRun(t, "topic create orders")
	_, steps := stepped("queue apply "+drill.WriteConfig(t,
		`queues: {first: {policy: {Statement: {Resource: "*", `+deletes+`}}}}`), false)
	assert.Len(t, steps, 1, "the first queue of an account has its policy from the start")
	drill.MustRun(t, apply(receives, first))
	for _, command := range []string{
		apply(receives, first), apply(deletes, first),
		apply(receives, ""), // the subscription is not in the file
		apply(deletes, "billing: {raw: true, deadLetter: dead-2, filterBody: {b: {c: [x]}}}"),
		apply(deletes, first+", mail: {raw: true, filter: {a: [y]}}"),
	} {
		printed, published := stepped(command, false)
		require.NotContains(t, printed, "error")
		requireBodies(t, "billing", published...)
		printed, published = stepped(command, false)
		require.Regexp(t, `(?s)queues: nothing to change.*topics: (nothing to change|1 as declared;)`, printed)
		require.Empty(t, published, "the second apply has written something")
	}
	drill.MustRun(t, "queue set dead Policy= --yes")
	require.Contains(t,
		drill.MustRun(t, "queue apply "+drill.WriteConfig(t, "topics: {orders: {subscriptions: {"+first+"}}}")),
		"changed")
	require.Contains(t, drill.MustRun(t, "queue show dead"), "sns.amazonaws.com")

	printed, published := stepped(apply(`Effect: Deny, Principal: "*", Action: "sqs:SendMessage"`, first), false)
	require.Contains(t, printed, "would keep topic orders from sending")
	require.Empty(t, published)

	for _, plain := range []bool{false, true} {
		for i, filter := range []string{`--filter-body {"b":{"c":["x"]}}`, `--filter {"a":["x"]}`, `--filter-body {"b":1}`} {
			printed, published := stepped("topic subscribe orders billing --raw "+filter, plain)
			require.Equal(t, i == 2, strings.Contains(printed, "error"), printed)
			drill.MustRun(t, "topic publish orders for-no-filter")
			requireBodies(t, "billing", published...)
		}
	}

	_, published = stepped(apply(deletes, "billing: {raw: true, filter: {a: [y]}}, mail: {raw: true, filter: {a: [x]}}"),
		false)
	got := drill.MustRun(t, "msg receive billing -n 10") + drill.MustRun(t, "msg receive mail -n 10")
	for _, message := range published {
		require.Contains(t, got, message, "two subscribers have swapped their filters")
	}

	const none, ofAttribute, ofBody = "filter: {a: [y]}", "filter: {a: [x]}", "filterBody: {b: {c: [x]}}"
	filters := func(billing, mail string) string {
		return apply(deletes, "billing: {raw: true, "+billing+"}, mail: {raw: true, "+mail+"}")
	}
	drill.MustRun(t, filters(ofAttribute, none))
	_, published = stepped(filters(none, ofBody), false)
	got = drill.MustRun(t, "msg receive billing -n 10") + drill.MustRun(t, "msg receive mail -n 10")
	for _, message := range published {
		require.Contains(t, got, message, "the subscriber that takes over has changed its scope")
	}
	printed, published = stepped(filters(ofBody, none), true)
	require.Contains(t, printed, "first apply the file without a filter for mail")
	require.Empty(t, published)
	drill.MustRun(t, filters(ofBody, "filter: {}"), filters(ofBody, none))

	long := func(first, others string) string { // two of these are too complex for a $or
		return "filter: {a: [" + first + strings.Repeat(", "+others, 100) + "]}"
	}
	for _, command := range []string{
		filters(none, ofBody), filters(ofBody, none),
		filters(long("x", "p"), long("y", "q")), filters(long("y", "r"), long("x", "s")),
	} {
		printed, published = stepped(command, false)
		require.NotContains(t, printed, "error")
		got = drill.MustRun(t, "msg receive billing -n 10") + drill.MustRun(t, "msg receive mail -n 10")
		require.NotContains(t, got, `"z"`)
		for _, message := range published {
			require.Contains(t, got, message, "no $or joins the filters")
		}
		require.Contains(t, drill.MustRun(t, command), "topics: nothing to change")
	}

	_, published = stepped("queue apply "+drill.WriteConfig(t,
		`queues: {new: {dlq: dead, policy: {Statement: {Resource: "*", `+deletes+`}}}}`), false)
	require.Len(t, published, 1, "a new queue has its policy from the start")
	require.Regexp(t, `(?s)sqs:DeleteMessage.*RedrivePolicy`, drill.MustRun(t, "queue show new"))

	drill.MustRun(t, "topic webhook orders --format github")
	_, published = stepped("topic webhook orders --format github", false)
	require.Len(t, published, 1, "a request could fail before the new secret is shown")
	for format, command := range map[string]string{
		"s3": "topic webhook orders --format s3 --headers X-Kind",
		"stripe": "queue apply " + drill.WriteConfig(t,
			"topics: {orders: {chasquiWebhookFormat: stripe, chasquiWebhookSecret: a-secret-from-the-sender}}"),
	} {
		for _, plain := range []bool{true, false} {
			drill.MustRun(t, "topic webhook orders --format github")
			_, published = stepped(command, plain)
			require.Equal(t, plain, len(published) > 1, "a secret is never valid in another format")
			require.Regexp(t, `ChasquiWebhookFormat +`+format, drill.MustRun(t, "topic show orders"))
		}
	}
}

func TestASecondApplyChangesNothing(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartDev("--push-allow 127.0.0.1/32")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		d.Setenv("CHASQUI_DATA", drill.DevData)
		d.Write("earlier.yaml", "topics: {news: {displayName: earlier}}")
		apply := "queue apply earlier.yaml " + drill.WriteConfig(d.T, `
queues:
  a: {dlq: {name: 2024, maxReceives: "5"}, receiveRate: 60/m, webhookHeaders: "Date, X-Kind",
    paused: "False", partitions: 1}
  b: {redriveAllowPolicy: {redrivePermission: allowAll, sourceQueueArns: []}, kmsDataKeyReusePeriod: 10m, policy: ""}
  c.fifo: {contentBasedDeduplication: "True", maximumMessageSize: 1.048576e6, maximumDelay: 0, retryDelay: 0}
  log: {retention: log}
  group: {log: log, start: 1999-01-31T12:00:00+01:00}
  latest: {log: log, start: latest}
topics:
  news:
    displayName: later
    policy: ""
    fifoTopic: false
    deliveryPolicy: {http: {defaultHealthyRetryPolicy: {minDelayTarget: 1, maxDelayTarget: 2, numRetries: 3}}}
    subscriptions:
      - "arn:aws:sqs:us-east-1:000000000000:a": {raw: "true", filter: {},
          deadLetter: "arn:aws:sqs:us-east-1:000000000000:b"}
      - https://user:secret@`+drill.Address+`/news
  news.fifo: {fifoTopic: true, contentBasedDeduplication: "True", tags: {team: blue}, subscriptions: [c.fifo]}
`)
		d.MustRun(apply)
		require.Equal(d, "queues: nothing to change, 7 as declared\ntopics: nothing to change, 2 as declared\n",
			d.MustRun(apply))
	})
}

func TestTheWebhookOfATopicIsDeclared(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartDev("")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		d.Setenv("CHASQUI_DATA", drill.DevData)
		apply := func(secret string) string {
			return d.MustRun("queue apply " + drill.WriteConfig(d.T, `
queues: {q: }
topics:
  open: {chasquiWebhookSecret: "`+secret+`", subscriptions: {q: {raw: true}}}
  plain: {chasquiWebhookFormat: body}
  signed: {chasquiWebhookFormat: github, chasquiWebhookHeaders: X-Kind}`))
		}
		const first, second = "the-first-of-two-secrets", "the-second-of-two-secrets"
		require.Regexp(d, `subscriber q .*ChasquiWebhookSecret \*+\n`, apply(first), "the secret comes last, and is hidden")
		require.Contains(d, apply(first), "topics: nothing to change")
		address := strings.TrimSpace(d.MustRun("topic webhook open --secret " + first))
		apply(second)
		changed := strings.Replace(address, first, second, 1)
		require.Eventually(d, func() bool {
			answer, err := d.Browser().Post(changed, "text/plain", strings.NewReader("x"))
			return err == nil && answer.Body.Close() == nil && answer.StatusCode < http.StatusMultipleChoices
		}, drill.Patience, drill.Patience/1000)
		require.Contains(d, apply(""), "topics: 1 changed")
		require.Contains(d, apply(""), "topics: nothing to change")
		require.Contains(d, d.MustRun("topic webhook signed --headers X-Kind -o json"), `"secret"`,
			"it is for signatures")
	})
}

func TestAStoredPolicyIsDeclaredAgainWithANotice(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const file = `
queues:
  q: {delay: %d, policy: {Statement: {Effect: Deny, Principal: "*", Action: "sqs:PurgeQueue", Resource: "*",
    Condition: {StringEquals: {"aws:SourceOrgPaths": x}}}}}
topics:
  t: {subscriptions: [q]}`
		d.Write("queues.yaml", fmt.Sprintf(file, 1))
		d.StartDev("--queues queues.yaml").Stop() // without --auth, any policy is stored
		d.Write("queues.yaml", fmt.Sprintf(file, 2))
		system := d.StartDev("--queues queues.yaml --auth on")
		system.Stop()
		require.Contains(d, system.Stdout.String(), "queues: 1 changed\ntopics: nothing to change")
		require.Contains(d, system.Stderr.String(), "notice: queue q keeps its policy")
	})
}
