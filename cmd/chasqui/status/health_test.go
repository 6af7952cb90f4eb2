//go:build unix

package status_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/health"
)

// TestStatusTellsWhatIsWrong brings a cluster of real processes into trouble, one after the other.
func TestStatusTellsWhatIsWrong(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	t.Setenv(drill.ProgramVariable, "1")
	config := filepath.Join(t.TempDir(), "chasqui.yaml")
	require.NoError(t, os.WriteFile(config, []byte("backend:\n  max-memory: 1\n  snapshot-entries: 5\n"), 0o600))
	command := drill.UpOf(t, "--slots=1", "--metadata=1", "--balancers=1", "--frontends=1")
	s := drill.StartSystem(t, command.Listen, func(ctx context.Context, g *cli.Global) error {
		g.Config = config
		return command.RunUntil(ctx, g)
	})
	s.Create()
	drill.RequireHealthy(t, command.Data)

	once := func(o *sqs.Options) { o.RetryMaxAttempts = 1 }
	inMemory, err := s.SQS.CreateQueue(s.Context(), &sqs.CreateQueueInput{QueueName: aws.String("in-memory"),
		Attributes: map[string]string{"ChasquiReplication": "leaderless"}})
	require.NoError(t, err)
	var refused error
	for sent := 0; refused == nil; sent++ {
		require.Less(t, sent, 100)
		_, refused = s.SQS.SendMessage(s.Context(), &sqs.SendMessageInput{QueueUrl: inMemory.QueueUrl,
			MessageBody: aws.String(strings.Repeat("x", 200_000))}, once)
	}
	require.ErrorContains(t, refused,
		"The request was not carried out: the messages in this host's memory have reached its limit")
	drill.RequireProblem(t, command.Data, health.MemoryFull, "backend-1")
	_, err = s.SQS.PurgeQueue(s.Context(), &sqs.PurgeQueueInput{QueueUrl: inMemory.QueueUrl})
	require.NoError(t, err)
	drill.RequireHealthy(t, command.Data)

	snapshots := filepath.Join(command.Data, "backend-2", datadir.Snapshots, "group-1")
	require.NoError(t, os.Rename(snapshots, snapshots+"-away"))
	for range 10 {
		s.Send("x")
	}
	drill.RequireProblem(t, command.Data, health.SnapshotFails, "backend-2")
	require.NoError(t, os.Rename(snapshots+"-away", snapshots))
	drill.RequireHealthy(t, command.Data)

	freeze := func(id string) {
		pid := drill.LoadCluster(t, command.Data).Find(id).PID
		require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
		t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGKILL) }) // if the test fails
	}
	freeze("backend-3")
	drill.RequireProblem(t, command.Data, health.ReplicaMissing, "")
	drill.RequireProblem(t, command.Data, health.HostDown, "backend-3")
	freeze("frontend-1")
	drill.RequireProblem(t, command.Data, health.HostDown, "frontend-1")
	drill.RequireProblem(t, command.Data, health.NoFrontend, "balancer-1")
	for _, id := range []string{"backend-3", "frontend-1"} {
		require.NoError(t, syscall.Kill(drill.LoadCluster(t, command.Data).Find(id).PID, syscall.SIGCONT))
	}
	s.Stop()
}
