package daemon_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

func TestAMachineThatCanServeNothingFailsOnlyServingz(t *testing.T) {
	if testing.Short() {
		t.Skip("waits twice until a machine notices that it is alone")
	}
	const a, b, c = "127.0.0.1", "127.0.0.2", "127.0.0.3"
	s, admin := newServed(t), drill.FreeAddress(t)
	token := "--join=" + strings.TrimSpace(drill.RunCommand(t, "host invite --found"))
	s.start(a, token, "--auth=off", "--admin="+admin)
	s.start(b, token, "--auth=off")
	s.start(c, token, "--auth=off")
	s.await(b)
	s.await(c)
	s.awaitCheck(a, admin+"/servingz", http.StatusOK, "can reach a slot leader")
	s.kill(b)
	s.kill(c)
	s.awaitCheck(a, admin+"/servingz", http.StatusServiceUnavailable, "cannot serve any queue")
	s.awaitCheck(a, admin+"/readyz?servingz", http.StatusServiceUnavailable, "cannot serve any queue")
	s.awaitCheck(a, admin+"/readyz", http.StatusOK, "")
	s.awaitCheck(a, admin+"/livez", http.StatusOK, "")
	s.start(b, "--auth=off")
	s.await(b)
	s.awaitCheck(a, admin+"/servingz", http.StatusOK, "can reach a slot leader")

	client := s.system(a, [2]string{"any", "any"})
	made, err := client.SQS.CreateQueue(client.Context(), &sqs.CreateQueueInput{
		QueueName: new("clicks"), Attributes: map[string]string{"ChasquiReplication": "asynchronous"},
	})
	require.NoError(t, err)
	send := func() {
		_, err := client.SQS.SendMessage(client.Context(),
			&sqs.SendMessageInput{QueueUrl: made.QueueUrl, MessageBody: new("click")})
		require.NoError(t, err)
	}
	send()
	s.kill(b)
	s.awaitCheck(a, admin+"/servingz", http.StatusOK, "only leaderless queues")
	send()
}

func TestEachRoleOfDevPassesServingz(t *testing.T) {
	command := drill.DevOf(t, "--admin="+drill.FreeAddress(t))
	defer drill.StartSystem(t, command.Listen, command.RunUntil).Stop()
	require.Eventually(t, func() bool {
		status, text := drill.Get(t, command.Admin, "/servingz")
		return status == http.StatusOK && strings.Count(text, "replicas have a leader") == 2
	}, drill.Patience, 250*time.Millisecond)
}
