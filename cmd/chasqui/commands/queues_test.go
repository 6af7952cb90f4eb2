//go:build unix

package commands_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// TestApply plays testdata/apply.txt, as TestConsole does with another script.
func TestApply(t *testing.T) {
	withScripts(t, func(d scriptedDrill) { d.play("apply.txt") })
}

func TestMistakesInDeclaredQueuesAreFoundBeforeTheStart(t *testing.T) {
	config := drill.WriteConfig(t, "dev:\n  queues:\n    orders:\n      visibiltyTimeout: 60s\n")
	_, err := drill.Parse(t, "dev", "--config="+config)
	require.EqualError(t, err,
		"--config "+config+": line 4: queues: orders: visibiltyTimeout: a queue has no such setting: "+
			"did you mean visibilityTimeout?")
}

// TestSystemsHaveTheirQueuesFromTheStart also where the way to the service is not plain: it asks for a signature and
// for TLS, and believes that a proxy is on this machine.
func TestSystemsHaveTheirQueuesFromTheStart(t *testing.T) {
	elasticMQ, err := filepath.Abs("testdata/elasticmq.conf")
	require.NoError(t, err)
	drill.Run(t, "", func(d *drill.Drill) {
		secure, _ := drill.Certified(d.T, drill.Address)
		config := drill.WriteConfig(d.T, "dev: {queues: {orders: {delay: 5s}}, topics: {news: {subscriptions: [orders]}}}")
		system := d.StartDev(strings.Join(secure, " ") + " --auth on --trusted-proxies 127.0.0.1 --config " + config)
		system.Stop()
		require.Contains(d, system.Stdout.String(), "created  orders  DelaySeconds 5\nqueues: 1 created\n"+
			"created  topic news  subscriber orders notifications\ntopics: 1 created\n\nchasqui is ready at https://localhost")

		const public = "--public-url https://sqs.example.org"
		system = d.StartDev(public + " --queues " + elasticMQ)
		system.Stop()
		require.Contains(d, system.Stdout.String(), "queues: 4 created\n")
		require.Contains(d, system.Stderr.String(), ": mails: copyTo = audit has no effect")

		system = d.StartDev(public + " --config " + drill.WriteConfig(d.T, "queues: {orders: {partitions: 7}}"))
		defer system.Stop()
		require.Contains(d, system.Stderr.String(), "ChasquiPartitions is 1 and cannot be changed to 7",
			"and it serves what it has")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		require.Equal(d, "QUEUE\naudit\ninvoices.fifo\nmails\nmails-dead\norders\n", d.Transcript("queue ls"))
	})
}

func TestQueuesDoNotComeFromTheStandardInput(t *testing.T) {
	_, err := drill.Parse(t, "dev", "--queues=-")
	require.ErrorContains(t, err, "--queues: give a file name")
}

func TestUpHasItsQueuesFromTheStart(t *testing.T) {
	t.Setenv(drill.ProgramVariable, "1")
	up := drill.UpOf(t, "--slots=1", "--metadata=1", "--balancers=1", "--frontends=1", "--backends=1",
		"--queues=testdata/queues.yaml")
	system := drill.StartSystem(t, up.Listen, up.RunUntil)
	defer system.Stop()
	require.Contains(t, system.Stdout.String(), "queues: 5 created\n")
	require.Contains(t, drill.RunCommand(t, "dlq ls"), "payments-dead.fifo")
}
