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
	dev := drill.DevOf(t, "--slots=1", "--cooldown=0s")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	t.Setenv("CHASQUI_ENDPOINT", "http://"+dev.Listen)
	testdata, err := filepath.Abs("testdata")
	require.NoError(t, err)
	mask := drill.NewMask(dev.Listen, dev.Data)
	mask.Fixed = strings.NewReplacer(dev.Listen, "ADDRESS", dev.Data, "FOLDER", testdata, "testdata")
	playScript(t, "testdata/apply.txt", mask)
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
	address := drill.FreeAddress(t)
	args, _ := drill.Certified(t, address)
	config := drill.WriteConfig(t, "dev: {queues: {orders: {delay: 5s}}, topics: {news: {subscriptions: [orders]}}}")
	dev := drill.DevOf(t, append(args, "--slots=1", "--auth=on", "--trusted-proxies=127.0.0.1", "--config="+config)...)
	system := drill.StartSystem(t, address, dev.RunUntil)
	system.Stop()
	require.Contains(t, system.Stdout.String(), "created  orders  DelaySeconds 5\nqueues: 1 created\n"+
		"created  topic news  subscriber orders notifications\ntopics: 1 created\n\nchasqui is ready at https://localhost")

	args = []string{"--data=" + dev.Data, "--listen=" + address, "--slots=1", "--public-url=https://sqs.example.org",
		"--queues=testdata/elasticmq.conf"}
	system = drill.StartSystem(t, address, drill.DevOf(t, args...).RunUntil)
	system.Stop()
	require.Contains(t, system.Stdout.String(), "queues: 4 created\n")
	require.Contains(t, system.Stderr.String(), ": mails: copyTo = audit has no effect")

	args[len(args)-1] = "--config=" + drill.WriteConfig(t, "queues: {orders: {partitions: 7}}")
	system = drill.StartSystem(t, address, drill.DevOf(t, args...).RunUntil)
	defer system.Stop()
	require.Contains(t, system.Stderr.String(), "ChasquiPartitions is 1 and cannot be changed to 7",
		"and it serves what it has")
	t.Setenv("CHASQUI_ENDPOINT", "http://"+address)
	require.Equal(t, "QUEUE\naudit\ninvoices.fifo\nmails\nmails-dead\norders\n", drill.RunCommand(t, "queue ls"))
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
