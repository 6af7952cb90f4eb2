//go:build unix

package commands_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/app"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
)

// TestAnExportHasAllOfTheQueues copies queues from one account to another, and on to a third. Each export is the same,
// byte for byte.
func TestAnExportHasAllOfTheQueues(t *testing.T) {
	want, err := os.ReadFile("testdata/exported.yaml")
	require.NoError(t, err)
	drill.Run(t, "", func(d *drill.Drill) {
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		d.Write("queues.yaml", string(want))
		for _, account := range []string{"111122223333", "000000000000"} {
			system := d.StartDev("--account " + account + " --data " + account)
			require.Contains(d, d.Transcript("queue apply -f queues.yaml"), "queues: 9 created\n")
			var exported, warnings bytes.Buffer
			require.NoError(d, d.Execute(d.Context(), "queue export", &exported, &warnings))
			require.Equal(d, string(want), exported.String())
			require.Equal(d, "warning: encrypted with the KMS key alias/bills, which a destination with --kms also "+
				"needs: bills.fifo\n", warnings.String())
			d.Write("queues.yaml", exported.String())
			require.Contains(d, d.Transcript("queue apply -f queues.yaml"), "queues: nothing to change, 9 as declared\n")
			system.Stop()
		}
	})
}

// amazon answers as Amazon SQS does (docs/sqs-behaviour.md). It has many queues named plain-N, and some odd ones.
type amazon struct {
	odd     map[string]amazonQueue
	plain   int
	tagging atomic.Int64 // requests about tags
	noTags  bool         // an emulator, which does not have ListQueueTags
}

// amazonPageMax is below the 1000 of SQS, so that a test gets several pages from a few queues.
const amazonPageMax = 50

type amazonQueue struct{ Attributes, Tags map[string]string }

func (a *amazon) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct {
		QueueUrl, QueueName, NextToken string //nolint:revive // names of the API
		MaxResults                     int
		AttributeNames                 []string
	}
	fail := func(status int, shape, code string) {
		w.Header().Set("x-amzn-query-error", code+";Sender")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"__type":"com.amazonaws.sqs#%s","message":"no"}`, shape)
	}
	if json.NewDecoder(r.Body).Decode(&request) != nil {
		fail(http.StatusBadRequest, "InvalidAddress", "InvalidAddress")
		return
	}
	url := func(name string) string { return "https://sqs.eu-west-1.amazonaws.com/111122223333/" + name }
	name := request.QueueUrl[strings.LastIndex(request.QueueUrl, "/")+1:] + request.QueueName
	queue, known := a.odd[name]
	answer := map[string]any{}
	switch action := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS."); {
	case action == "ListQueues":
		var urls []string
		for i := range a.plain {
			urls = append(urls, url(fmt.Sprintf("plain-%04d", i)))
		}
		for name := range a.odd {
			urls = append(urls, url(name))
		}
		slices.Sort(urls)
		begin, _ := strconv.Atoi(request.NextToken)
		end := min(len(urls), begin+min(request.MaxResults, amazonPageMax))
		if answer["QueueUrls"] = urls[begin:end]; end < len(urls) {
			answer["NextToken"] = strconv.Itoa(end)
		}
	case name == "secret":
		fail(http.StatusForbidden, "AccessDeniedException", "AccessDenied")
		return
	case known && queue.Attributes == nil || !known && !strings.HasPrefix(name, "plain-"):
		fail(http.StatusBadRequest, "QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue")
		return
	case action == "GetQueueAttributes" && !slices.Equal(request.AttributeNames, []string{"All"}):
		fail(http.StatusBadRequest, "InvalidAttributeName", "InvalidAttributeName")
		return
	case action == "GetQueueAttributes":
		attributes := map[string]string{
			"QueueArn": "arn:aws:sqs:eu-west-1:111122223333:" + name, "ApproximateNumberOfMessages": "7",
			"CreatedTimestamp": "1700000000", "DelaySeconds": "0", "MaximumMessageSize": "1048576",
			"MessageRetentionPeriod": "345600", "ReceiveMessageWaitTimeSeconds": "0", "SqsManagedSseEnabled": "true",
			"VisibilityTimeout": "30",
		}
		maps.Copy(attributes, queue.Attributes)
		answer["Attributes"] = attributes
	case action == "ListQueueTags" && a.noTags:
		fail(http.StatusBadRequest, "InvalidAction", "InvalidAction")
		return
	case action == "ListQueueTags" && a.tagging.Add(1)%50 == 0:
		fail(http.StatusForbidden, "RequestThrottled", "RequestThrottled")
		return
	case action == "ListQueueTags" && len(queue.Tags) > 0:
		answer["Tags"] = queue.Tags
	}
	w.Header().Set("Content-Type", "application/x-amz-json-1.0")
	_ = json.NewEncoder(w).Encode(answer)
}

// TestAnExportFromAmazon pages, waits when it is throttled, and names what it leaves out.
func TestAnExportFromAmazon(t *testing.T) {
	service := &amazon{plain: 120, odd: map[string]amazonQueue{
		"gone": {}, "secret": {},
		"stack": {
			Attributes: map[string]string{"KmsMasterKeyId": "alias/stack", "SqsManagedSseEnabled": "false", "NewAttribute": "x",
				"RedrivePolicy": `{"deadLetterTargetArn":"arn:aws:sqs:eu-west-1:111122223333:lost","maxReceiveCount":4}`},
			Tags: map[string]string{"aws:cloudformation:stack-name": "s", "team": "yes"},
		},
		"wait.fifo": {Attributes: map[string]string{"FifoQueue": "true", "ContentBasedDeduplication": "false",
			"DeduplicationScope":  "messageGroup",
			"FifoThroughputLimit": "perMessageGroupId", "ReceiveMessageWaitTimeSeconds": "20"}},
	}}
	server := httptest.NewServer(service)
	defer server.Close()
	t.Setenv("AWS_ENDPOINT_URL_SQS", server.URL)
	var exported, warnings bytes.Buffer
	err := drill.RunLine([]string{"queue", "export"}, &exported, &warnings)
	require.Equal(t, cli.ExitIncomplete, app.CodeOf(err), "%v", err)
	rest, plain := "", 0
	for line := range strings.Lines(exported.String()) {
		if strings.HasPrefix(line, "  plain-") {
			require.Equal(t, fmt.Sprintf("  plain-%04d: {}\n", plain), line)
			plain++
		} else {
			rest += line
		}
	}
	require.Equal(t, service.plain, plain)
	require.Equal(t, `queues:
  stack:
    dlq: {maxReceives: 4, name: lost}
    kmsMasterKeyId: alias/stack
    tags:
      team: "yes"
  wait.fifo:
    deduplicationScope: messageGroup
    fifoThroughputLimit: perMessageGroupId
    receiveMessageWait: 20s
`, rest)
	require.Equal(t, `warning: deleted during the export: gone
warning: encrypted with the KMS key alias/stack, which a destination with --kms also needs: stack
warning: missing dead-letter queues, which queue apply will create: lost
warning: skipped NewAttribute: queue apply does not support it: stack
warning: skipped tags that begin with aws:, which only AWS can set: stack
warning: skipped, because the service denies access to them (AccessDenied): secret
`, warnings.String())
}

func TestAnExportFromAnEmulatorWithoutTags(t *testing.T) {
	server := httptest.NewServer(&amazon{plain: 12, noTags: true})
	defer server.Close()
	t.Setenv("AWS_ENDPOINT_URL_SQS", server.URL)
	output := drill.RunCommand(t, "queue export plain-")
	require.Contains(t, output, "  plain-0011: {}\n")
	require.Contains(t, output,
		"warning: skipped the tags, because the service rejects ListQueueTags (InvalidAction): plain-0000, ")
	require.Contains(t, output, "plain-0009 and 2 more\nerror: queues or tags are missing")
}
