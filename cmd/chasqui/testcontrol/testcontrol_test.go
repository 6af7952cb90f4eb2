//go:build unix

package testcontrol_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/cmd/chasqui/testcontrol"
)

func TestMain(m *testing.M) { drill.Main(m) }

// server is a "chasqui dev" in virtual time. That time stands still while a request is served, unless the server waits
// for a timer. So no periodic task can do what an advance has left undone.
type server struct{ *drill.Drill }

func run(t *testing.T, flags string, steps func(server)) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Write("queues.yaml", `
queues:
  orders: {visibilityTimeout: 10m, dlq: {name: orders-dead, maxReceives: 3}}
topics:
  news: {subscriptions: {orders: {raw: true}}}
`)
		s := server{d}
		s.start(flags)
		steps(s)
	})
}

func (s server) start(flags string) {
	s.Start("dev", "dev --data dev --queues queues.yaml "+flags)
	s.AwaitCommand("status")
	s.SQS = s.Client(drill.KeyIn(s.Run("context env")))
}

// request returns the status and the body of a response. header has names and values.
func (s server) request(method, target string, header ...string) (int, string) {
	s.Helper()
	request, err := http.NewRequestWithContext(s.Context(), method, drill.Endpoint+target, nil)
	require.NoError(s, err)
	for i := 0; i < len(header); i += 2 {
		request.Header.Set(header[i], header[i+1])
	}
	response, err := s.Browser().Do(request)
	require.NoError(s, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(s, err)
	return response.StatusCode, string(body)
}

func (s server) post(target string) (result testcontrol.Result) {
	s.Helper()
	status, body := s.request(http.MethodPost, target)
	require.Equal(s, http.StatusOK, status, body)
	require.NoError(s, json.Unmarshal([]byte(body), &result))
	return result
}

func (s server) advance(by string) testcontrol.Result {
	s.Helper()
	return s.post("/_chasqui/advance?by=" + by)
}

func (s server) send(queue string, delaySeconds int32) {
	s.Helper()
	_, err := s.SQS.SendMessage(s.Context(),
		&sqs.SendMessageInput{QueueUrl: drill.URL(queue), MessageBody: new("hello"), DelaySeconds: delaySeconds})
	require.NoError(s, err)
}

func (s server) receive(queue string, waitSeconds int32) []types.Message {
	s.Helper()
	response, err := s.SQS.ReceiveMessage(s.Context(),
		&sqs.ReceiveMessageInput{QueueUrl: drill.URL(queue), WaitTimeSeconds: waitSeconds})
	require.NoError(s, err)
	return response.Messages
}

func (s server) number(queue string, attribute types.QueueAttributeName) int {
	s.Helper()
	response, err := s.SQS.GetQueueAttributes(s.Context(),
		&sqs.GetQueueAttributesInput{QueueUrl: drill.URL(queue), AttributeNames: []types.QueueAttributeName{attribute}})
	require.NoError(s, err)
	n, err := strconv.Atoi(response.Attributes[string(attribute)])
	require.NoError(s, err)
	return n
}

func (s server) visible(queue string) int {
	s.Helper()
	return s.number(queue, "ApproximateNumberOfMessages")
}

func TestThreeRetriesOfTenMinutesTakeNoTime(t *testing.T) {
	run(t, "--test-control", func(s server) {
		began := time.Now()
		s.send("orders", 0)
		for range 3 {
			require.Len(s, s.receive("orders", 0), 1)
			s.advance("599s")
			require.Empty(s, s.receive("orders", 0))
			s.advance("1s")
		}
		require.Empty(s, s.receive("orders", 0))
		require.Len(s, s.receive("orders-dead", 1), 1)
		require.Less(s, time.Since(began), 100*time.Millisecond)
		require.Equal(s, 1800.0, s.advance("0s").AheadSeconds)
	})
}

func TestTimeoutsDelaysAndRetentionEndInEveryKindOfQueue(t *testing.T) {
	run(t, "--test-control", func(s server) {
		for _, mode := range []string{"leader", "leaderless", "asynchronous"} {
			s.Run("queue create " + mode + " -a MessageRetentionPeriod=3600 -a ChasquiReplication=" + mode)
			s.send(mode, 900)
			s.advance("899s")
			require.Empty(s, s.receive(mode, 0), mode)
			s.advance("1s")
			require.Len(s, s.receive(mode, 1), 1, mode)
			s.advance("30s")
			require.Equal(s, 1, s.visible(mode), mode)
			s.advance("2665s")
			require.Equal(s, 1, s.visible(mode), mode)
			s.advance("6s")
			require.Zero(s, s.visible(mode), mode)
		}
		// More than any jump of a clock that a single replica accepts.
		s.send("orders", 0)
		s.advance("400d")
		require.Empty(s, s.receive("orders", 0))
		s.send("orders", 0)
		s.advance("1h")
		require.Equal(s, 3600, s.number("orders", "ChasquiAgeOfOldestMessage"))
		time.Sleep(time.Minute)
		require.Contains(s, s.Run("status -o json"), `"problems": []`)
	})
}

func TestRetryDelaysDeduplicationWindowsAndCooldownsEnd(t *testing.T) {
	run(t, "--test-control", func(s server) {
		s.Run("queue create retried -a ChasquiRetryDelay=10m -a VisibilityTimeout=30")
		s.send("retried", 0)
		require.Len(s, s.receive("retried", 0), 1)
		s.advance("9m")
		require.Empty(s, s.receive("retried", 0))
		s.advance("2m")
		require.Len(s, s.receive("retried", 0), 1)

		s.Run("queue create once.fifo -a ContentBasedDeduplication=true")
		for _, step := range []struct {
			by   string
			want int
		}{{"0s", 1}, {"299s", 1}, {"2s", 2}} {
			s.advance(step.by)
			s.Run("msg send once.fifo hello --group g")
			require.Equal(s, step.want, s.visible("once.fifo"), step.by)
		}

		s.Run("queue delete retried")
		s.advance("60s")
		_, err := s.SQS.CreateQueue(s.Context(), &sqs.CreateQueueInput{QueueName: new("retried")})
		require.NoError(s, err)
	})
}

func TestAScheduleSendsAMessageForEachOfItsTimes(t *testing.T) {
	run(t, "--test-control", func(s server) {
		s.advance("100d") // a new schedule must begin at the time of the queues
		s.Run("queue create ticks -a ChasquiMaximumDelay=1d")
		s.Run("schedule create often --cron '* * * * *' --queue ticks tick")
		require.False(s, s.advance("1h").SchedulesSkipped)
		require.Equal(s, 60, s.visible("ticks"))
		require.Contains(s, s.Run("test advance 1d"), "warning: schedules were due more than 1000 times")
		require.Equal(s, 60+1000+1, s.visible("ticks"))
	})
}

func TestDelayedMessagesOnDiskAreDueAndExpireOnTime(t *testing.T) {
	const messages, bodyBytes = 2000, 10_000 // more than the 16 MiB that a host keeps in memory
	run(t, "--test-control", func(s server) {
		s.Run("queue create later -a ChasquiMaximumDelay=30d -a MessageRetentionPeriod=4d")
		batch := &sqs.SendMessageBatchInput{QueueUrl: drill.URL("later")}
		for i := range 10 {
			batch.Entries = append(batch.Entries, types.SendMessageBatchRequestEntry{
				Id: new(fmt.Sprint(i)), MessageBody: new(strings.Repeat("x", bodyBytes)),
				DelaySeconds: 10 * 24 * 3600,
			})
		}
		for range messages / 10 {
			_, err := s.SQS.SendMessageBatch(s.Context(), batch)
			require.NoError(s, err)
		}
		time.Sleep(time.Minute)
		s.EachFile("dev/backend-1/snapshots/*/*.runs", func(string) error { return nil }) // some must be on disk
		s.advance("13d")
		require.Equal(s, messages, s.visible("later"))
		require.Len(s, s.receive("later", 0), 1)
		s.advance("1d")
		require.Zero(s, s.visible("later"))
	})
}

func TestTheArchiveOfATopicBeginsByTheAdvancedTime(t *testing.T) {
	run(t, "--test-control", func(s server) {
		s.Run(`topic create sales.fifo -a ArchivePolicy={"MessageRetentionPeriod":1}`)
		dayAgo := s.advance("3d").Now.Add(-24 * time.Hour).UTC().Format(time.DateOnly)
		require.Regexp(s, `BeginningArchiveTime +`+dayAgo, s.Run("topic show sales.fifo"))
	})
}

func TestAnAdvanceWakesALongPoll(t *testing.T) {
	run(t, "--test-control", func(s server) {
		s.send("orders", 900)
		received := make(chan int)
		go func() { received <- len(s.receive("orders", 20)) }()
		time.Sleep(time.Second + 30*time.Millisecond)
		began := time.Now()
		s.advance("15m")
		require.Equal(s, 1, <-received)
		require.Less(s, time.Since(began), 20*time.Millisecond)
	})
}

func TestTheAdvancedTimeSurvivesARestart(t *testing.T) {
	run(t, "--test-control", func(s server) {
		s.advance("50d")
		s.send("orders", 0)
		s.Stop("dev")
		time.Sleep(24 * time.Hour) // which at first does not count toward retention, as after any downtime
		s.start("--test-control")
		require.Equal(s, (52 * 24 * time.Hour).Seconds(), s.advance("2d").AheadSeconds)
		require.Equal(s, 1, s.visible("orders"))
		s.advance("1d")
		require.Zero(s, s.visible("orders"))

		s.Stop("dev")
		require.Contains(s, s.Said("serve --alone --adopt-dev --self 127.0.0.1 --data dev"),
			"tests have advanced the time of its queues by 53d")
		s.start("")
		time.Sleep(time.Minute)
		require.Contains(s, s.Run("status -o json"), `"problems": []`)
	})
}

func TestAResetLeavesOnlyWhatIsDeclared(t *testing.T) {
	run(t, "--test-control", func(s server) {
		other := s.Client([2]string{"111122223333", "any"})
		for _, path := range []string{"/_chasqui/reset", "/_localstack/state/reset"} {
			for _, command := range []string{
				"queue create kept -a ChasquiDeletionProtection=true", "queue create events -a ChasquiRetention=log",
				"queue create reader -a ChasquiLog=events", "queue create quick -a ChasquiReplication=leaderless",
				"queue create a.fifo", "topic create t.fifo", "topic subscribe t.fifo a.fifo", "topic subscribe news kept",
				"topic publish news old", "queue set orders -a DelaySeconds=60",
			} {
				s.Run(command)
			}
			_, err := other.CreateQueue(s.Context(), &sqs.CreateQueueInput{QueueName: new("foreign")})
			require.NoError(s, err)

			s.post(path)
			listed, err := s.SQS.ListQueues(s.Context(), nil)
			require.NoError(s, err)
			require.Equal(s, []string{*drill.URL("orders"), *drill.URL("orders-dead")}, listed.QueueUrls)
			listed, err = other.ListQueues(s.Context(), nil)
			require.NoError(s, err)
			require.Empty(s, listed.QueueUrls)
			require.Equal(s, "TOPIC\nnews", s.Run("topic ls"))
			require.Zero(s, s.visible("orders"))

			s.Run("topic publish news new")
			for range 3 { // the new dead-letter queue gets it, although the backend host knew the old one
				require.Equal(s, "new", *s.receive("orders", 0)[0].Body)
				s.advance("10m")
			}
			require.Empty(s, s.receive("orders", 0))
			require.Len(s, s.receive("orders-dead", 1), 1)
			require.Zero(s, s.visible("orders-dead"))
		}
	})
}

func TestRejectedRequestsChangeNothing(t *testing.T) {
	const page = "https://app.example.org"
	run(t, "--test-control --allow-origin "+page, func(s server) {
		s.send("orders", 0)
		for _, path := range []string{"/_chasqui/advance?by=5d", "/_chasqui/reset", "/_localstack/state/reset"} {
			for _, header := range [][]string{
				{"Origin", page}, {"Origin", drill.Endpoint}, {"Origin", "https://evil.example"},
				{"Sec-Fetch-Site", "none"}, {"User-Agent", "Mozilla/5.0 (X11; Linux x86_64) Chrome/140.0.0.0"},
			} {
				for _, method := range []string{http.MethodPost, http.MethodGet, http.MethodOptions} {
					status, _ := s.request(method, path, header...)
					require.Equal(s, http.StatusForbidden, status, "%s %s %v", method, path, header)
				}
			}
			status, _ := s.request(http.MethodGet, path)
			require.Equal(s, http.StatusMethodNotAllowed, status)
		}
		for target, says := range map[string]string{
			"advance": "give one parameter", "advance?by=1s&by=5d": "give one parameter", "advance?by=": "not a duration",
			"advance?by=5d&queue=a": "give one parameter", "advance?by=soon": "not a duration", "advance?by=%zz": "malformed",
			"advance?by=-1s": "cannot go back", "advance?by=36501d": "at most 36500d", "advance?by=NaN": "not a duration",
			"reset?queue=a": "no parameters",
		} {
			status, body := s.request(http.MethodPost, "/_chasqui/"+target)
			require.Equal(s, http.StatusBadRequest, status, target)
			require.Contains(s, body, says, target)
		}
		require.Zero(s, s.advance("0s").AheadSeconds)
		require.Equal(s, 1, s.visible("orders"))
	})
}

func TestOnlyDevWithAFlagGivesUpLastingData(t *testing.T) {
	run(t, "", func(s server) {
		s.send("orders", 0)
		for _, command := range []string{"test advance 5d", "test reset"} {
			require.Contains(s, s.Rejects(cli.ExitFailed, command), "--test-control")
		}
		require.Equal(s, 1, s.visible("orders"))

		s.Stop("dev")
		s.Start("serve", "serve --alone --compat --self 127.0.0.1 --listen 127.0.0.1:9324 --data serve --slots 1 "+
			"--queues queues.yaml"+drill.SmallJournal)
		s.AwaitCommand("msg send orders hello")
		for _, command := range []string{"test advance 20d", "test reset"} {
			require.Contains(s, s.Rejects(cli.ExitFailed, command), `only "chasqui dev"`)
		}
		require.Equal(s, 1, s.visible("orders"))
	})
}

func TestWithAuthenticationOnlyTheRootHasControlAndSignaturesStayValid(t *testing.T) {
	run(t, "--test-control --auth on", func(s server) {
		status, _ := s.request(http.MethodPost, "/_chasqui/reset")
		require.Equal(s, http.StatusForbidden, status)
		s.Run("user create ann")
		s.Run("account create 111122223333")
		for _, owner := range []string{"ann", "--root --account 111122223333"} {
			s.Run("key create --file key " + owner)
			key := drill.KeyIn(s.Read("key"))
			require.NoError(s, os.Remove("key"))
			require.Contains(s, s.Said("test reset --access-key "+key[0]+" --secret-key "+key[1]), "root key")
			require.Contains(s, s.Said("test reset --access-key "+key[0]+" --secret-key wrong"), "signature")
		}

		require.Contains(s, s.Run("test advance 90d"), "90d ahead")
		s.Run("test reset")
		s.send("orders", 0)
		require.Len(s, s.receive("orders", 0), 1)
	})
}
