//go:build unix

package main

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

	"chasqui/cmd/chasqui/cli"
)

const (
	compatMachine = "serve --alone --compat --data data --slots 1" + smallJournal
	compatConfig  = `include classpath("application.conf")
node-address { host = sqs, port = 80 }
rest-sqs { bind-port = 4566, sqs-limits = relaxed }
aws { region = eu-west-1, accountId = 123456789012 }
auto-create-queues {
  enabled = true
  template { delay = 7 seconds, contentBasedDeduplication = true, deadLettersQueue { name = dead, maxReceiveCount = 2 } }
}
queues { jobs { defaultVisibilityTimeout = 77 seconds } }
`
)

// firstResponse returns the first response that a client gets as soon as the port is open.
func (d *drill) firstResponse(url string) (status int, body string) {
	for began := time.Now(); status == 0 && time.Since(began) < drillPatience; time.Sleep(time.Millisecond) {
		status, body = d.fetch(url)
	}
	return status, body
}

func TestCompatTakesTheSettingsOfElasticMQ(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		const api = "http://127.0.0.1:4566"
		d.writeText("custom.conf", compatConfig)
		require.NoError(d, os.Mkdir("data", 0o700))
		d.writeText("data/elasticmq.mv.db", "the old database")
		d.Setenv("JAVA_OPTS", "-Dconfig.file=custom.conf")
		d.start("compat", compatMachine)
		_, body := d.firstResponse(api + "/?Action=ListQueues")
		require.Contains(d, body, "http://sqs:80/123456789012/jobs", "the first client finds the declared queues")
		firstLine, _, _ := strings.Cut(d.log.String(), "\n")
		require.Contains(d, firstLine, "authentication off")
		require.Contains(d, d.log.String(), "custom.conf, line 3: rest-sqs.sqs-limits has no effect")
		require.Equal(d, 1, strings.Count(d.log.String(), "warning:"), d.log.String())

		const attributes = "?Action=GetQueueAttributes&AttributeName.1=All&AWSAccessKeyId=111111111111"
		for _, path := range []string{"/queue/jobs", "/000000000000/jobs", "/123456789012/jobs"} {
			_, body = d.fetch(api + path + attributes)
			require.Contains(d, body, "arn:aws:sqs:eu-west-1:123456789012:jobs")
			require.Contains(d, body, "<Value>77<")
		}
		_, body = d.fetch(api + "/?Action=GetQueueUrl&QueueName=new")
		require.Contains(d, body, "/123456789012/new")
		_, body = d.fetch(api + "/queue/new" + attributes)
		require.Regexp(d, `(?s)DelaySeconds</Name><Value>7<`, body)
		require.Contains(d, body, "123456789012:dead")
		status, body := d.fetch(api + "/queue/new.fifo?Action=SendMessage&MessageBody=a&MessageGroupId=a")
		require.Equal(d, http.StatusOK, status, body)
		status, _ = d.fetch(api + "/queue/other?Action=DeleteQueue")
		require.Equal(d, http.StatusBadRequest, status)

		d.awaitReadyz("127.0.0.1")
		_, body = d.fetch(api + "/health")
		require.Equal(d, "OK", body)
		for _, path := range []string{"/", "/statistics/queues"} {
			status, body = d.fetch("http://127.0.0.1:9325" + path)
			require.Equal(d, http.StatusOK, status, body)
		}
		require.Contains(d, d.said("check --data data"), "any access key is accepted")
	})
}

func TestCompatIgnoresTheAccountInARNs(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.writeText("custom.conf", "queues { jobs { }, dead { } }")
		d.start("compat", compatMachine+" --queues custom.conf")
		d.awaitReadyz("127.0.0.1")
		succeeds := func(request string) string {
			status, body := d.fetch(drillEndpoint + request)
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
	runDrill(t, "", func(d *drill) {
		const server = compatMachine + " --queues custom.conf"
		d.writeText("custom.conf", "queues { jobs { } }")
		d.startAndRead("compat", server)
		d.run("msg send jobs kept")
		d.stop("compat")
		d.writeText("custom.conf", "aws.accountId = 123456789012, queues { jobs { } }")
		for range 2 {
			require.Contains(d, d.rejects(cli.ExitMisconfigured, server), unreachableQueues+account)
		}

		d.startAndRead("compat", server+" --account "+account)
		require.Contains(d, d.run("msg receive jobs"), "kept")
		d.run("queue delete jobs")
		d.startAndRead("compat", server)
		require.Contains(d, d.run("queue show jobs"), "123456789012")
		require.NotContains(d, d.log.String(), unreachableQueues)
	})
}

func TestCompatWarnsIfTwoAccountsHaveQueues(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.startAndRead("server", "serve --alone --auth off --listen 127.0.0.1:9324 --data data --slots 1"+smallJournal)
		d.run("queue create jobs")
		d.run("queue create jobs --access-key 123456789012 --secret-key any")
		d.startAndRead("server", compatMachine)
		require.Contains(d, d.log.String(), unreachableQueues+"123456789012")
	})
}

func TestFlagsOverrideTheSettingsOfElasticMQ(t *testing.T) {
	runDrill(t, "", func(d *drill) {
		d.writeText("custom.conf", compatConfig)
		d.Setenv("CHASQUI_AUTH", "on")
		d.Setenv("CHASQUI_LISTEN", ":9324")
		d.start("compat", compatMachine+" --queues custom.conf --region us-east-1")
		status, _ := d.firstResponse(drillEndpoint + "/?Action=ListQueues")
		require.Equal(d, http.StatusForbidden, status)
		_, body := d.fetch("http://127.0.0.1:9325/console/api/queues")
		require.NotContains(d, body, "jobs", "the console needs a login")
		require.NotContains(d, d.log.String(), "authentication off")
		for _, flag := range []string{"--region eu-west-1", "--listen :4566", "--create-queues"} {
			require.Contains(d, d.log.String(), "has no effect here: start chasqui with "+flag)
		}
	})
}

func TestCompatChangesNothingIfItsConfigurationIsWrong(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	for file, says := range map[string]string{
		writeConfig(t, "\naws.region = a_b"):          "line 2: aws.region",
		writeConfig(t, "\nrest-sqs.bind-port = 9350"): "line 2: rest-sqs",
		writeConfig(t, "\nqueues { a {"):              "line 2: a } is missing",
		t.TempDir():                                   "it is a directory",
	} {
		args := []string{"serve", "--alone", "--compat", "--data", data, "--java-option=-Dconfig.file=" + file}
		err := run(args, io.Discard, io.Discard, nil)
		require.ErrorContains(t, err, says)
		require.Equal(t, cli.ExitMisconfigured, codeOf(err))
		require.NoDirExists(t, data)
	}
	_, err := parse(t, "serve", "--compat", "--data", data, "--hosts", "a,b,c")
	require.ErrorContains(t, err, "--compat needs --alone")
}
