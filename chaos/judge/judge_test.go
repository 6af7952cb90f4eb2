package judge

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/linearizability"
	"chasqui/node/nodetest"
	"chasqui/node/nodetest/ports"
	"chasqui/sim/outcome"
	"chasqui/sim/report"
	"chasqui/sim/scenario"
)

// servesVariable makes the test binary a server, as TestHosts starts it.
const servesVariable = "JUDGE_TEST_SERVES"

func TestMain(m *testing.M) {
	if os.Getenv(servesVariable) == "" {
		os.Exit(m.Run())
	}
	answer := []byte(os.Getenv("HOST") + " " + os.Getenv("PEERS"))
	if err := os.WriteFile(filepath.Join(os.Getenv("DATA"), "started"), nil, 0o600); err != nil {
		panic(err)
	}
	panic(http.ListenAndServe(
		os.Getenv("ADDRESS"), http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(answer) }),
	))
}

// examine has a fake examined, in time that passes at once.
func examine(t *testing.T, f *Config, service *fake) (x *examination, err error) {
	t.Helper()
	f.Port, f.URL = ports.First, "http://service"
	synctest.Test(t, func(t *testing.T) {
		service.queues, service.delays, service.usable = map[string][]*stored{}, map[string]int{}, map[string]time.Time{}
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		if service.interrupt != nil {
			service.interrupt = interrupt
		}
		network := nodetest.NewPipeListener("")
		server := &http.Server{Handler: service}
		go func() { _ = server.Serve(network) }() // it ends with the network
		var wrong error
		x, wrong = f.examination()
		require.NoError(t, wrong)
		x.progress = func(string) {}
		x.client.endpoint.dial = func(ctx context.Context, _, address string) (net.Conn, error) {
			return network.Dial(ctx, address)
		}
		if service.started {
			x.servers = &servers{}
		}
		err = x.run(ctx)
		require.NoError(t, server.Close())
		require.Empty(t, service.queues, "the judge deletes its queues")
	})
	return x, err
}

func TestBrokenPromisesAreNamed(t *testing.T) {
	for _, c := range []struct {
		level         int
		mistake, rule string
		promise       string
	}{
		{1, "", "", ""},
		{1, "shows", "", ""}, // hiding comes later
		{1, "loses", "lost", "An acknowledged message must be delivered"},
		{1, "invents", "invented", "A queue must deliver only messages that were sent to it."},
		{1, "duplicates", "duplicate-send", "One request must store only one message."},
		{1, "revives", "deleted-returns", "A message whose delete was acknowledged must not come back."},
		{1, "damages", "corrupted", "A message must be delivered unchanged"},
		{1, "refuses", "valid-refused", "A valid request must succeed."},
		{2, "", "", ""},
		{2, "shows", "hold-overlap", "A message in flight must not be delivered again before its visibility " +
			"timeout expires."},
		{0, "", "", ""},
		{0, "loses", "lost", "An acknowledged message must be delivered"},
	} {
		t.Run(strings.TrimSpace("it "+c.mistake), func(t *testing.T) {
			if testing.Short() && c.level == 0 && c.mistake != "" {
				t.Skip("level 1 has the same mistake, and takes less time")
			}
			f := &Config{Level: c.level, Seed: 1, JUnit: filepath.Join(t.TempDir(), "junit.xml")}
			x, err := examine(t, f, &fake{mistake: c.mistake})
			require.NoError(t, err)
			var text bytes.Buffer
			kept := t.TempDir()
			require.NoError(t, f.show(&text, x, kept))
			s := x.summarise(kept, "")
			require.Greater(t, s.Sent, 2*every)
			require.NotEmpty(t, s.Held)
			require.FileExists(t, filepath.Join(kept, report.TimelineFile))
			suite, err := os.ReadFile(f.JUnit)
			require.NoError(t, err)
			if c.rule == "" {
				require.Empty(t, s.Broken)
				require.Zero(t, s.Verdict.ExitCode())
				require.Contains(t, string(suite), `failures="0"`)
				return
			}
			require.Equal(t, 2, s.Verdict.ExitCode())
			require.Equal(t, c.rule, s.Broken[0].Rule)
			require.Contains(t, text.String(), "VIOLATED: "+c.promise)
			require.Contains(t, text.String(), "Client operations that show the first violation:\n    ")
			require.Contains(t, string(suite), "<failure message=")
			text.Reset()
			f.Output = "json"
			require.NoError(t, f.show(&text, x, kept))
			var read summary
			require.NoError(t, json.Unmarshal(text.Bytes(), &read))
			require.Equal(t, s.Broken, read.Broken)
		})
	}
}

// A service that answers only the first requests must not pass, although no message that it took is lost.
func TestAServiceThatGivesUpDoesNotPass(t *testing.T) {
	for mistake, found := range map[string]string{
		"fails": "HTTP 500", "hangs up": "EOF", "throttles": "no send to judge-",
	} {
		t.Run(mistake, func(t *testing.T) {
			x, err := examine(t, &Config{Level: 1, Seed: 1}, &fake{mistake: mistake})
			require.NoError(t, err)
			s := x.summarise("", "")
			require.Equal(t, 2, s.Verdict.ExitCode())
			require.Equal(t, outcome.RuleRefused, s.Broken[0].Rule)
			require.Contains(t, strings.Join(s.Broken[0].Found, "\n"), found)
		})
	}
}

func TestAnAnswerBreaksOnePromise(t *testing.T) {
	x, err := examine(t, &Config{Level: 1, Seed: 1}, &fake{mistake: "forgets ids"})
	require.NoError(t, err)
	require.Equal(t, []string{outcome.RuleAnswer}, x.result.Rules())
	require.Regexp(t, `^\d+\.\d{3} s: `, x.result.Violations[0].Text)
}

func TestQueuesOfAnInterruptedRunAreDeleted(t *testing.T) {
	_, err := examine(t, &Config{Level: 1, Seed: 1}, &fake{interrupt: func() {}})
	require.Error(t, err)
}

// What the judge starts may keep its queues in a database that outlives it.
func TestQueuesOfAServiceThatTheJudgeStartsAreDeleted(t *testing.T) {
	_, err := examine(t, &Config{Level: 1, Seed: 1}, &fake{started: true})
	require.NoError(t, err)
}

func TestWhatIsMissingIsNotExamined(t *testing.T) {
	x, err := examine(t, &Config{Seed: 1}, &fake{mistake: "short polls", starting: 30})
	require.NoError(t, err)
	var left []string
	for _, u := range x.missing {
		left = append(left, u.What)
		require.Equal(t, line(u.Why), u.Why)
	}
	want := []string{beyond[0].What, beyond[1].What}
	for _, a := range abilities[1:] { // the fake takes all characters
		want = append(want, a.name)
	}
	require.Equal(t, want, left)
	require.Equal(t, outcome.Pass, x.result.Verdict())

	_, err = examine(t, &Config{Level: 1, Seed: 1}, &fake{lacks: "DeleteMessage"})
	require.ErrorIs(t, err, errUnable)
	require.ErrorContains(t, err, "DeleteMessage")
	require.Less(t, len(err.Error()), 300)
	_, err = examine(t, &Config{Level: 4, Seed: 1}, &fake{})
	require.ErrorIs(t, err, errUnable)
	require.ErrorContains(t, err, "FIFO queues")
}

func TestEndpointsOfAWSAreRefused(t *testing.T) {
	for _, host := range []string{
		"sqs.eu-west-1.amazonaws.com", "SQS.us-east-1.AmazonAWS.com.", "1.queue.amazonaws.com.cn",
		"sqs.us-east-1.api.aws",
		"sqs.cn-north-1.api.amazonwebservices.com.cn", "sqs.eusc-de-east-1.amazonaws.eu",
		"sqs.eusc-de-east-1.api.amazonwebservices.eu",
		"sqs.us-iso-east-1.c2s.ic.gov", "sqs.us-iso-east-1.api.aws.ic.gov", "sqs.us-isob-east-1.sc2s.sgov.gov",
		"sqs.us-isob-east-1.api.aws.scloud",
		"sqs.us-isof-south-1.csp.hci.ic.gov", "sqs.us-isof-south-1.api.aws.hci.ic.gov",
		"sqs.eu-isoe-west-1.cloud.adc-e.uk",
		"sqs.eu-isoe-west-1.api.cloud-aws.adc-e.uk",
	} {
		_, err := newEndpoint("https://"+host, false)
		require.ErrorIs(t, err, errCosts, host)
		_, err = newEndpoint("https://"+host+":443/", true)
		require.NoError(t, err, host)
	}
	for _, url := range []string{
		"127.0.0.1:8080", "ftp://127.0.0.1", "http://", "http://a:b@host", "http://host/path", "http://host?x=y",
	} {
		_, err := newEndpoint(url, false)
		require.Error(t, err, url)
	}
	_, err := newEndpoint("127.0.0.1:8080", false)
	require.ErrorContains(t, err, "such as http://127.0.0.1:8080")
}

func TestRequestsAreSignedAsVariablesSay(t *testing.T) {
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "token", "AWS_REGION": "",
		"AWS_DEFAULT_REGION": "eu-west-1",
	} {
		t.Setenv(name, value)
	}
	service := &fake{}
	_, err := examine(t, &Config{Level: 1, Seed: 1}, service)
	require.NoError(t, err)
	require.Contains(t, service.signed, "Credential=id/")
	require.Contains(t, service.signed, "/eu-west-1/sqs/aws4_request")
	require.Contains(t, service.signed, "x-amz-security-token")

	t.Setenv("AWS_SESSION_TOKEN", "token\r\nX-More: header")
	_, err = newEndpoint("http://service", false)
	require.ErrorContains(t, err, "line break")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	_, err = newEndpoint("http://service", false)
	require.ErrorContains(t, err, "AWS_SECRET_ACCESS_KEY")
}

func TestConnectionsAreEncryptedForHTTPS(t *testing.T) {
	service := httptest.NewTLSServer(http.NotFoundHandler())
	defer service.Close()
	t.Setenv("AWS_CA_BUNDLE", "")
	connect := func() error {
		e, err := newEndpoint("https://"+service.Listener.Addr().String(), false)
		require.NoError(t, err)
		conn, err := e.connect(t.Context(), e.addresses[0], time.Minute)
		if err == nil {
			require.NoError(t, conn.Close())
		}
		return err
	}
	require.ErrorContains(t, connect(), "certificate")
	bundle := filepath.Join(t.TempDir(), "bundle.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: service.Certificate().Raw})
	require.NoError(t, os.WriteFile(bundle, text, 0o600))
	t.Setenv("AWS_CA_BUNDLE", bundle)
	require.NoError(t, connect())
}

func TestASeedChoosesTheWorkload(t *testing.T) {
	plan := func(seed uint64) any { return drawn((&client{seed: seed}).Random) }
	for seed := range uint64(20) {
		p := drawn((&client{seed: seed}).Random)
		require.NoError(t, p.Validate())
		require.Equal(t, p, plan(seed))
	}
	require.NotEqual(t, plan(1), plan(2))
	for i := range levels {
		require.NoError(t, levels[i].plan.Validate(), "level %d", i+1)
		for _, rule := range append(levels[i].about, levels[i].excused...) {
			require.Contains(t, linearizability.Rules(), rule)
		}
	}
}

func TestOnlyFoldersOfTheJudgeAreReplaced(t *testing.T) {
	keep := t.TempDir()
	dir, mark, err := folder(keep, "level-1")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "old"), nil, 0o600))
	_, _, err = folder(keep, "level-1")
	require.ErrorContains(t, err, "another run is using")
	require.FileExists(t, filepath.Join(dir, "old"))
	require.NoError(t, mark.Close())
	_, mark, err = folder(keep, "level-1")
	require.NoError(t, err)
	defer mark.Close()
	require.NoFileExists(t, filepath.Join(dir, "old"))
	require.NoError(t, os.Mkdir(filepath.Join(keep, "level-2"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(keep, "level-2", "work"), nil, 0o600))
	_, _, err = folder(keep, "level-2")
	require.ErrorContains(t, err, "not the directory of an earlier run")
	require.FileExists(t, filepath.Join(keep, "level-2", "work"))
}

func TestHosts(t *testing.T) {
	t.Setenv(servesVariable, "1")
	dir := t.TempDir()
	s, err := newServers(quoted(os.Args[0]), dir, 3, ports.First, leaders{})
	require.NoError(t, err)
	defer s.stop()
	require.NoError(t, s.await(t.Context()))
	ask := func(address string, patience time.Duration) (host string, peers []string, err error) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address, nil)
		require.NoError(t, err)
		request.Close = true
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			return "", nil, err
		}
		defer answer.Body.Close()
		var text bytes.Buffer
		_, err = text.ReadFrom(answer.Body)
		host, list, _ := strings.Cut(text.String(), " ")
		return host, strings.Split(list, ","), err
	}
	const patience = time.Minute
	_, peers, err := ask(s.hosts[1].address, patience)
	require.NoError(t, err)
	require.Len(t, peers, 2)
	for i, number := range []string{"1", "3"} { // the others in rising order
		host, _, err := ask(peers[i], patience)
		require.NoError(t, err)
		require.Equal(t, number, host)
	}
	s.network.Link("host-2", "host-3").Cut()
	_, _, err = ask(peers[1], 300*time.Millisecond)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	_, _, err = ask(peers[0], patience)
	require.NoError(t, err)
	s.network.Link("host-2", "host-3").Heal()

	third := s.hosts[2]
	require.FileExists(t, filepath.Join(third.folder, "started"))
	s.kill(third, true)
	require.Eventually(t, func() bool {
		_, err := net.Dial("tcp", third.address)
		return err != nil
	}, patience, 10*time.Millisecond)
	s.release(third)
	require.Eventually(t, func() bool {
		_, _, err := ask(third.address, time.Second)
		return err == nil
	}, patience, 10*time.Millisecond)
	require.Empty(t, s.failure(), "the judge has killed it")
}

func TestACommandThatFailsIsToldWithItsWords(t *testing.T) {
	s, err := newServers("echo there is no database >&2; exit 3", t.TempDir(), 1, ports.First, leaders{})
	require.NoError(t, err)
	defer s.stop()
	err = s.await(t.Context())
	require.True(t, errors.Is(err, errUnable))
	require.ErrorContains(t, err, "exit status 3")
	require.ErrorContains(t, err, "there is no database")

	s, err = newServers("exit 3", t.TempDir(), 1, ports.First, leaders{})
	require.NoError(t, err)
	defer s.stop()
	require.NotContains(t, s.await(t.Context()).Error(), "last output", "it has said nothing")
}

func TestWithoutAVerdictThereIsAReportToo(t *testing.T) {
	f := Config{
		Run: "printf 'no \\033[31mdatabase'; exit 3", Port: ports.First, Keep: t.TempDir(),
		JUnit: filepath.Join(t.TempDir(), "junit.xml"),
	}
	code, err := f.Judge(t.Context(), io.Discard, io.Discard)
	require.ErrorContains(t, err, "database")
	require.Equal(t, ExitUnable, code)
	suite, err := os.ReadFile(f.JUnit)
	require.NoError(t, err)
	require.Contains(t, string(suite), `failures="1"`)
	require.Contains(t, string(suite), "no  [31mdatabase")

	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	code, err = f.Judge(ctx, io.Discard, io.Discard)
	require.ErrorContains(t, err, "interrupted")
	require.Equal(t, ExitHarness, code)
}

func TestWhatAServiceWritesIsOnePrintableLine(t *testing.T) {
	text := line("\x1b[2J\r\n" + strings.Repeat("ñ", 1<<20))
	require.Equal(t, " [2J  "+strings.Repeat("ñ", 194), text)
}

// Several promises can be broken. The operations that are shown belong to the promise that is named first.
func TestTheFirstBrokenPromiseIsTheOneThatIsShown(t *testing.T) {
	second := int64(time.Second)
	x := &examination{result: &outcome.Result{
		Real: true, Scenario: &scenario.Scenario{}, VirtualTime: time.Minute,
		Violations: []outcome.Violation{
			{Rule: outcome.RuleAnswer, Text: "the queue is gone", AtMs: 30_000},
			{Rule: string(linearizability.HandleReuse), Text: "the same handle", Operations: []int{0}},
		},
		Checked: []outcome.RuleCount{
			{Rule: outcome.RuleAnswer, Number: 1}, {Rule: string(linearizability.HandleReuse), Number: 1},
		},
		History: []linearizability.Operation{{
			Kind: linearizability.Receive, Client: "consumer-0", Queue: "orders", Call: second, Return: 2 * second,
			Outcome: linearizability.OK,
		}},
	}}
	s := x.summarise("", "")
	require.Equal(t, string(linearizability.HandleReuse), s.Broken[0].Rule)
	require.Contains(t, strings.Join(s.Operations, "\n"), "consumer-0 receives")
}

// A queue that lives on one host alone passes unless this host dies.
func TestSuccessiveSeedsEndEachHost(t *testing.T) {
	hosts := []string{"host-1", "host-2", "host-3"}
	for seed := range uint64(7) {
		faults := oneDies(nil, seed+1, hosts, time.Minute)
		require.Len(t, faults, 1)
		require.Equal(t, hosts[seed%3:seed%3+1], faults[0].On)
	}
}
