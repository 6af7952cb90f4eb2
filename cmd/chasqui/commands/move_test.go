//go:build unix

package commands_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/daemon"
	"chasqui/cmd/chasqui/drill"
)

// movingQueues is a service whose queues have sources. It has what ChasquiConsumers says of each.
type movingQueues struct {
	mu      sync.Mutex // guards sources
	sources map[string]string
}

func (m *movingQueues) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var request struct {
		QueueUrl, QueueName string //nolint:revive // names of the API
		Attributes          map[string]string
	}
	_ = json.NewDecoder(r.Body).Decode(&request)
	name, answer := path.Base(request.QueueUrl+request.QueueName), map[string]any{}
	source, known := m.sources[name]
	switch action := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS."); {
	case action == "ListQueues":
		urls := []string{}
		for name := range m.sources {
			urls = append(urls, "http://"+r.Host+"/1/"+name)
		}
		answer["QueueUrls"] = urls
	case !known:
		w.Header().Set("x-amzn-query-error", "AWS.SimpleQueueService.NonExistentQueue;Sender")
		w.WriteHeader(http.StatusBadRequest)
		answer["__type"] = "com.amazonaws.sqs#QueueDoesNotExist"
	case action == "GetQueueUrl":
		answer["QueueUrl"] = "http://" + r.Host + "/1/" + name
	case action == "ListDeadLetterSourceQueues" && name == "dead":
		answer["queueUrls"] = []string{"http://" + r.Host + "/1/done"}
	case request.Attributes["ChasquiSourceLook"] != "":
		m.sources[name] = regexp.MustCompile(`"looked":\d+`).ReplaceAllString(source,
			`"looked":`+request.Attributes["ChasquiSourceLook"])
	case action == "SetQueueAttributes" && request.Attributes["ChasquiSourceUrl"] == "":
		m.sources[name] = ""
	case action == "GetQueueAttributes" && source != "":
		answer["Attributes"] = map[string]string{"ChasquiSourceUrl": "http://old/1/" + name,
			"ChasquiConsumers": `{"summary":"","consumers":[],"source":` + source + `}`}
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// A move ends only when no program uses the old queue any more, unless forced, and one queue does not stop the others.
func TestTheEndOfAMove(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	ago := func(d time.Duration) int64 { return now.Add(-d).UnixMilli() }
	service := &movingQueues{sources: map[string]string{
		"away": `{"url":"u","quietSinceMs":1,"trouble":"the access key of the source has ended"}`,
		"dead": fmt.Sprintf(`{"url":"u","quietSinceMs":%d}`, ago(time.Hour)),
		"busy": fmt.Sprintf(`{"url":"u","fetched":70,"perSecond":2.5,"lastArrivalMs":%d,"senders":[`+
			`{"senderId":"AROAEXAMPLE:checkout\u001b","perSecond":2.5,"lastMs":%[1]d}]}`, ago(0)),
		"done": fmt.Sprintf(`{"url":"u","fetched":9,"quietSinceMs":%d}`, ago(6*time.Minute)),
		"fast": fmt.Sprintf(`{"url":"u","quietSinceMs":%d}`, ago(-time.Hour)),
		"full": `{"url":"u","visible":3,"delayed":2,"inFlight":1}`,
		"late": fmt.Sprintf(`{"url":"u","quietSinceMs":%d}`, ago(4*time.Minute)),
		"new":  `null`,
		"none": "",
	}}
	server := httptest.NewServer(service)
	defer server.Close()
	t.Setenv("CHASQUI_ENDPOINT", server.URL)

	shown := drill.RunCommand(t, "move")
	require.Regexp(t, `^QUEUE +VISIBLE +IN FLIGHT +DELAYED +FETCHED +PER SECOND +MAY END\n`, shown)
	for _, line := range []string{
		`away .* the access key of the source has ended`, `busy +0 +0 +0 +70 +2\.5 +messages are still arriving`,
		`dead .* dead letters of done arrive here, so its move must end first`,
		`done +0 +0 +0 +9 +0\.0 +yes`, `full +3 +1 +2 +0 +0\.0 +the old queue has messages`,
		`late .* unused for 4m\d*s? of the required 5m`, `new .* not known yet: check again in a minute`,
		`fast .* the clock of the frontend that reads the old queue is ahead: correct it`,
		`"AROAEXAMPLE:checkout\\x1b" +busy +2\.5 +` + now.UTC().Format(time.RFC3339),
	} {
		require.Regexp(t, `(?m)^`+line+`$`, shown)
	}
	require.NotContains(t, shown, "none")
	require.Contains(t, drill.RunCommand(t, "move -o json"), `"may_end": true`)

	require.Contains(t, drill.RunCommand(t, "move end dead"), "continues  dead ")
	ended := drill.RunCommand(t, "move end dead done busy none missing")
	require.Regexp(t, `^ended +dead\nended +done\ncontinues +busy +messages are still arriving\nended +none\n`+
		`continues +missing +missing: `, ended)
	require.Contains(t, ended, "error: 2 of 5 moves did not end. First error: messages are still arriving")
	require.Empty(t, service.sources["done"])
	require.Equal(t, "ended  busy\n", drill.RunCommand(t, "move end busy --force"))
	require.Contains(t, drill.RunCommand(t, "move end --prefix="), "5 of 5 moves did not end")
	for command, code := range map[string]int{
		"move end": cli.ExitMisused, "move end missing": cli.ExitNotFound, "move end late": cli.ExitFailed,
	} {
		require.Equal(t, code, app.CodeOf(drill.RunLine(strings.Fields(command), io.Discard, io.Discard)), command)
	}
}

// The counts of an old FIFO queue include markers, so its move ends only after a look without them.
func TestTheEndOfAMoveWithMarkers(t *testing.T) {
	source := func(idle time.Duration, more string) string {
		return fmt.Sprintf(`{"url":"u.fifo","inFlight":3,"looked":0,"idleSinceMs":%d%s}`,
			time.Now().Add(-idle).UnixMilli(), more)
	}
	server := httptest.NewServer(&movingQueues{sources: map[string]string{
		"empty.fifo": source(time.Hour, `,"empty":true`), "held.fifo": source(time.Hour, ""),
		"used.fifo": source(time.Minute, `,"empty":true`), "denied.fifo": source(time.Hour, `,"empty":true,"trouble":"denied"`),
		"late": `{"url":"u","looked":0,"idleSinceMs":1,"quietSinceMs":1}`,
	}})
	defer server.Close()
	t.Setenv("CHASQUI_ENDPOINT", server.URL)
	require.Contains(t, drill.RunCommand(t, "move end late"), "continues  late  the old queue has messages")
	shown := drill.RunCommand(t, "move")
	require.Regexp(t, `held.fifo .* if the old queue has only markers`, shown)
	require.Regexp(t, `denied.fifo .* Until then: denied`, shown)
	require.Regexp(t, `^ended +empty.fifo\ncontinues +held.fifo +the old queue has messages that are not markers.*\n`+
		`continues +used.fifo +the old queue has messages or markers.*\nended +denied.fifo\n`,
		drill.RunCommand(t, "move end empty.fifo held.fifo used.fifo denied.fifo"))
}

// linkingQueues is a service that notes when a queue begins to fetch messages before another one knows its dead-letter
// queue.
type linkingQueues struct {
	mu    sync.Mutex // guards the fields below
	made  map[string]map[string]string
	early []string
}

func (l *linkingQueues) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var request struct {
		QueueUrl, QueueName string //nolint:revive // names of the API
		Attributes          map[string]string
	}
	_ = json.NewDecoder(r.Body).Decode(&request)
	name, answer := path.Base(request.QueueUrl+request.QueueName), map[string]any{}
	url, action := "http://"+r.Host+"/1/"+name, strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.")
	if action == "CreateQueue" {
		l.made[name] = map[string]string{"QueueArn": "arn:aws:sqs:r:1:" + name}
	}
	switch {
	case action == "ListQueues":
		answer["QueueUrls"] = slices.Collect(func(yield func(string) bool) {
			for name := range l.made {
				_ = yield("http://" + r.Host + "/1/" + name)
			}
		})
	case l.made[name] == nil:
		w.WriteHeader(http.StatusBadRequest)
		answer["__type"] = "com.amazonaws.sqs#QueueDoesNotExist"
	case action == "GetQueueAttributes":
		answer["Attributes"] = l.made[name]
	default:
		maps.Copy(l.made[name], request.Attributes)
		if request.Attributes["ChasquiSourceUrl"] != "" && l.made["orders"]["RedrivePolicy"] == "" {
			l.early = append(l.early, name)
		}
		answer["QueueUrl"] = url
	}
	_ = json.NewEncoder(w).Encode(answer)
}

// TestAMoveLinksQueuesBeforeItFetches checks that the first dead letters find out where they can move back to.
func TestAMoveLinksQueuesBeforeItFetches(t *testing.T) {
	old := &linkingQueues{made: map[string]map[string]string{
		"dead": {"QueueArn": "arn:aws:sqs:r:1:dead"},
		"orders": {"QueueArn": "arn:aws:sqs:r:1:orders",
			"RedrivePolicy": `{"deadLetterTargetArn":"arn:aws:sqs:r:1:dead","maxReceiveCount":3}`},
	}}
	here := &linkingQueues{made: map[string]map[string]string{}}
	for name, service := range map[string]*linkingQueues{"linked": old, "linking": here} {
		server := httptest.NewServer(service)
		defer server.Close()
		require.Contains(t, drill.RunCommand(t, "context add "+name+" "+server.URL), "added")
	}
	require.Contains(t, drill.RunCommand(t, "move start --from linked -c linking"), "queues: 2 created\n")
	require.Empty(t, here.early)
	for name := range old.made {
		require.Equal(t, name, path.Base(here.made[name]["ChasquiSourceUrl"]))
		require.NotEmpty(t, here.made[name]["ChasquiSourceKey"])
	}
}

// TestQueuesMoveWhileTheyAreUsed has a second chasqui in the place of Amazon, and a key that may only fetch.
func TestQueuesMoveWhileTheyAreUsed(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	folder := t.TempDir()
	file := func(name, text string) string {
		require.NoError(t, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600))
		return filepath.Join(folder, name)
	}
	does := func(command string) string {
		t.Helper()
		printed := drill.RunCommand(t, command)
		require.NotContains(t, printed, "error:", command)
		return printed
	}
	old, here := drill.DevOf(t, "--slots=1", "--auth=on"),
		drill.DevOf(t, "--slots=1", "--auth=on", "--push-allow=127.0.0.1/32")
	for name, dev := range map[string]*daemon.DevCommand{"old": old, "new": here} {
		defer drill.StartSystem(t, dev.Listen, dev.RunUntil).Stop()
		does("context add " + name + " http://" + dev.Listen + " --key-file " + filepath.Join(dev.Data, "root-key"))
	}
	there, key := " --data="+old.Data, filepath.Join(folder, "fetch-key")
	does("account create 111122223333" + there)
	does("user create fetcher" + there)
	does("policy attach fetcher fetch" + there + " -f " + file("fetch.json", `{"Version": "2012-10-17", "Statement": {
		"Effect": "Allow", "Resource": "*",
		"Action": ["sqs:ReceiveMessage", "sqs:DeleteMessage", "sqs:GetQueueAttributes", "sqs:SendMessage"]}}`))
	does("key create fetcher --file " + key + there)
	declared := `queues:
  orders: {visibilityTimeout: 60s, dlq: {name: orders-dead, maxReceives: 5}, tags: {team: blue}}
  payments.fifo: {}
  shared: {policy: {Version: "2012-10-17", Statement: {Effect: Allow, Principal: {AWS: "111122223333"},
    Action: "sqs:SendMessage", Resource: "*"}}}
`
	const more = 40
	for i := range more {
		declared += fmt.Sprintf("  more-%d: {dlq: {name: orders-dead, maxReceives: 5}}\n", i)
	}
	does("queue apply -c old -f " + file("queues.yaml", declared))
	does("queue create more-7 -c new VisibilityTimeout=7")

	start := "move start --from old -c new"
	require.Contains(t, drill.RunCommand(t, start), "--key-file is missing")
	require.Contains(t, drill.RunCommand(t, "move start --from old -c old"), "select another service with -c")
	require.Contains(t, drill.RunCommand(t, start+" --prefix=x --key-file="+key), "no queues whose names begin with \"x\"")
	start += " --key-file=" + key
	require.Contains(t, does(start+" --prefix=orders"),
		"queues: 2 created\nYou can now switch consumers to the new endpoint")
	started := drill.RunCommand(t, start)
	require.Contains(t, started, "queues: 40 created, 3 changed, 1 refused\n")
	require.Regexp(t, `(?m)^refused +shared .* created, but change queue shared: .*111122223333`, started)
	require.Contains(t, started, "messages of FIFO queues are fetched only with --fifo: payments.fifo")
	require.Equal(t, cli.ExitIncomplete, app.CodeOf(drill.RunLine(strings.Fields(start), io.Discard, io.Discard)),
		"a repeat")
	shown := does("queue show orders -c new")
	for _, line := range []string{"VisibilityTimeout +60", "tag team +blue", "RedrivePolicy .*:orders-dead.*",
		"ChasquiSourceUrl +http://" + old.Listen + "/000000000000/orders"} {
		require.Regexp(t, "(?m)^"+line+"$", shown)
	}
	was := does("queue show more-7 -c new")
	require.Regexp(t, `VisibilityTimeout +7\n`, was, "its settings stay")
	require.Contains(t, was, "orders-dead", "an interrupted start may not have come to this")
	require.Equal(t, more+3, strings.Count(does("move -c new"), "\n")-1, "each queue but one has a source")

	// A consumer has changed its endpoint, and a producer has not.
	does("msg send orders -c old first")
	require.Eventually(t, func() bool {
		return strings.Contains(does("msg receive orders -c new --wait 20s --delete"), "first")
	}, drill.Patience, time.Millisecond)
	require.Eventually(t, func() bool {
		return regexp.MustCompile(`(?m)^000000000000\S* +orders `).MatchString(does("move -c new"))
	}, drill.Patience, time.Second, "it shows who sent the message")
	require.Contains(t, drill.RunCommand(t, "move end orders -c new"), "error: 1 of 1 moves did not end")
	require.Equal(t, "ended  orders\n", does("move end orders -c new --force"))
	require.NotContains(t, does("queue show orders -c new"), "ChasquiSourceUrl")
	require.Contains(t, does(start+" --prefix=orders"), "ChasquiSourceUrl", "it can go on")

	does("msg send payments.fifo --group=a --dedup-id=1 -c old earlier")
	does(start + " --prefix=payments --fifo")
	does("msg send payments.fifo --group=a --dedup-id=2 -c new later")
	for _, next := range []string{"earlier", "later"} {
		require.Eventually(t, func() bool {
			got := does("msg receive payments.fifo -c new --wait 20s --delete")
			require.True(t, strings.Contains(got, next) || strings.Contains(got, "no message"), got)
			return strings.Contains(got, next)
		}, drill.Patience, time.Millisecond)
	}

	// The way back.
	does("msg send orders -c new back")
	require.Regexp(t, `^moving back +orders +1 message left here`,
		does("move back orders --to old -c new --key-file="+key))
	require.Eventually(t, func() bool {
		return strings.Contains(does("msg receive orders -c old --wait 20s --delete"), "back")
	}, drill.Patience, time.Millisecond)
	require.Contains(t, drill.RunCommand(t, start+" --prefix=orders"), "refused  orders ")
}
