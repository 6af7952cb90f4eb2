//go:build unix

package daemon_test

import (
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

// firstResponse returns the first response that a client gets as soon as the port is open.
func firstResponse(d *drill.Drill, url string) (status int, body string) {
	for began := time.Now(); status == 0 && time.Since(began) < drill.AwaitMax; time.Sleep(time.Millisecond) {
		status, body = d.Fetch(url)
	}
	return status, body
}

func TestCompatTakesTheSettingsOfElasticMQ(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const api = "http://127.0.0.1:4566"
		writeText(d, "custom.conf", drill.CompatConfig)
		require.NoError(d, os.Mkdir("data", 0o700))
		writeText(d, "data/elasticmq.mv.db", "the old database")
		d.Setenv("JAVA_OPTS", "-Dconfig.file=custom.conf")
		d.Start("compat", drill.CompatMachine)
		_, body := firstResponse(d, api+"/?Action=ListQueues")
		require.Contains(d, body, "http://sqs:80/123456789012/jobs", "the first client finds the declared queues")
		firstLine, _, _ := strings.Cut(d.Logs.String(), "\n")
		require.Contains(d, firstLine, "authentication off")
		require.Contains(d, d.Logs.String(), "custom.conf, line 3: rest-sqs.sqs-limits has no effect")
		require.Equal(d, 1, strings.Count(d.Logs.String(), "warning:"), d.Logs.String())

		const attributes = "?Action=GetQueueAttributes&AttributeName.1=All&AWSAccessKeyId=111111111111"
		for _, path := range []string{"/queue/jobs", "/000000000000/jobs", "/123456789012/jobs"} {
			_, body = d.Fetch(api + path + attributes)
			require.Contains(d, body, "arn:aws:sqs:eu-west-1:123456789012:jobs")
			require.Contains(d, body, "<Value>77<")
		}
		_, body = d.Fetch(api + "/?Action=GetQueueUrl&QueueName=new")
		require.Contains(d, body, "/123456789012/new")
		_, body = d.Fetch(api + "/queue/new" + attributes)
		require.Regexp(d, `(?s)DelaySeconds</Name><Value>7<`, body)
		require.Contains(d, body, "123456789012:dead")
		status, body := d.Fetch(api + "/queue/new.fifo?Action=SendMessage&MessageBody=a&MessageGroupId=a")
		require.Equal(d, http.StatusOK, status, body)
		status, _ = d.Fetch(api + "/queue/other?Action=DeleteQueue")
		require.Equal(d, http.StatusBadRequest, status)

		awaitReadyz(d, "127.0.0.1")
		_, body = d.Fetch(api + "/health")
		require.Equal(d, "OK", body)
		for _, path := range []string{"/", "/statistics/queues"} {
			status, body = d.Fetch("http://127.0.0.1:9325" + path)
			require.Equal(d, http.StatusOK, status, body)
		}
		require.Contains(d, d.Said("check --data data"), "any access key is accepted")
	})
}

func TestCompatIgnoresTheAccountInARNs(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		writeText(d, "custom.conf", "queues { jobs { }, dead { } }")
		d.Start("compat", drill.CompatMachine+" --queues custom.conf")
		awaitReadyz(d, "127.0.0.1")
		succeeds := func(request string) string {
			status, body := d.Fetch(drill.Endpoint + request)
			require.Equal(d, http.StatusOK, status, body)
			return body
		}
		for _, arn := range []string{"arn:aws:sqs:us-east-1:123456789012:dead", "arn:aws:sqs:elasticmq:queue:dead", "dead"} {
			policy := url.QueryEscape(`{"deadLetterTargetArn":"` + arn + `","maxReceiveCount":3}`)
			attribute := "&Attribute.1.Name=RedrivePolicy&Attribute.1.Value=" + policy
			succeeds("/?Action=CreateQueue&QueueName=new" + attribute)
			succeeds("/queue/jobs?Action=SetQueueAttributes" + attribute)
			succeeds("/?Action=ListMessageMoveTasks&SourceArn=" + arn)
		}
		require.Contains(d, succeeds("/queue/dead?Action=ListDeadLetterSourceQueues"), "/jobs<")
		succeeds("/?Action=GetQueueUrl&QueueName=jobs&QueueOwnerAWSAccountId=123456789012")
	})
}

const unreachableQueues = "cannot reach the queues and messages of account "

func TestCompatDoesNotStartIfAllQueuesAreInAnotherAccount(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		const server = drill.CompatMachine + " --queues custom.conf"
		writeText(d, "custom.conf", "queues { jobs { } }")
		d.StartAndRead("compat", server)
		d.Run("msg send jobs kept")
		d.Stop("compat")
		writeText(d, "custom.conf", "aws.accountId = 123456789012, queues { jobs { } }")
		for range 2 {
			require.Contains(d, d.Rejects(cli.ExitMisconfigured, server), unreachableQueues+drill.Account)
		}

		d.StartAndRead("compat", server+" --account "+drill.Account)
		require.Contains(d, d.Run("msg receive jobs"), "kept")
		d.Run("queue delete jobs")
		d.StartAndRead("compat", server)
		require.Contains(d, d.Run("queue show jobs"), "123456789012")
		require.NotContains(d, d.Logs.String(), unreachableQueues)
	})
}

func TestCompatWarnsIfTwoAccountsHaveQueues(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartAndRead("server", "serve --alone --auth off --listen 127.0.0.1:9324 --data data --slots 1"+drill.SmallJournal)
		d.Run("queue create jobs")
		d.Run("queue create jobs --access-key 123456789012 --secret-key any")
		d.StartAndRead("server", drill.CompatMachine)
		require.Contains(d, d.Logs.String(), unreachableQueues+"123456789012")
	})
}

func TestFlagsOverrideTheSettingsOfElasticMQ(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		writeText(d, "custom.conf", drill.CompatConfig)
		d.Setenv("CHASQUI_AUTH", "on")
		d.Setenv("CHASQUI_LISTEN", ":9324")
		d.Start("compat", drill.CompatMachine+" --queues custom.conf --region us-east-1")
		status, _ := firstResponse(d, drill.Endpoint+"/?Action=ListQueues")
		require.Equal(d, http.StatusForbidden, status)
		_, body := d.Fetch("http://127.0.0.1:9325/console/api/queues")
		require.NotContains(d, body, "jobs", "the console needs a login")
		require.NotContains(d, d.Logs.String(), "authentication off")
		for _, flag := range []string{"--region eu-west-1", "--listen :4566", "--create-queues"} {
			require.Contains(d, d.Logs.String(), "has no effect here: start chasqui with "+flag)
		}
	})
}

func TestCompatChangesNothingIfItsConfigurationIsWrong(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	for file, says := range map[string]string{
		drill.WriteConfig(t, "\naws.region = a_b"):          "line 2: aws.region",
		drill.WriteConfig(t, "\nrest-sqs.bind-port = 9350"): "line 2: rest-sqs",
		drill.WriteConfig(t, "\nqueues { a {"):              "line 2: a } is missing",
		t.TempDir():                                         "it is a directory",
	} {
		args := []string{"serve", "--alone", "--compat", "--data", data, "--java-option=-Dconfig.file=" + file}
		err := drill.RunLine(args, io.Discard, io.Discard)
		require.ErrorContains(t, err, says)
		require.Equal(t, cli.ExitMisconfigured, app.CodeOf(err))
		require.NoDirExists(t, data)
	}
	_, err := drill.Parse(t, "serve", "--compat", "--data", data, "--hosts", "a,b,c")
	require.ErrorContains(t, err, "--compat needs --alone")
}
