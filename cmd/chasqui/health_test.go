//go:build unix

package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node/health"
)

// requireProblem waits until status tells of a problem with all that an operator needs.
func requireProblem(t *testing.T, data string, code health.Code, host string) {
	t.Helper()
	require.Eventually(t, func() bool {
		r, exit := runStatus(t, "--data", data)
		for _, p := range r.Problems {
			if p.Code == code && p.Host == host && p.Since != nil {
				if code != health.CertificateEnds {
					require.Equal(t, 1, exit)
					require.False(t, r.Healthy)
				}
				require.NotEmpty(t, p.Text)
				require.NotEmpty(t, p.Remedy)
				return true
			}
		}
		return false
	}, patience, 100*time.Millisecond, "%s of %q", code, host)
}

// TestStatusTellsWhatIsWrong brings a cluster of real processes into trouble, one after the other.
func TestStatusTellsWhatIsWrong(t *testing.T) {
	if !drillBesideOthers(t) {
		return
	}
	t.Setenv(programVariable, "1")
	config := filepath.Join(t.TempDir(), "chasqui.yaml")
	require.NoError(t, os.WriteFile(config, []byte("backend:\n  max-memory: 1\n  snapshot-entries: 5\n"), 0o600))
	command := upOf(t, "--slots=1", "--metadata=1", "--balancers=1", "--frontends=1")
	s := start(t, command.Listen, func(ctx context.Context, g *cli.Global) error {
		g.Config = config
		return command.RunUntil(ctx, g)
	})
	s.create()
	requireHealthy(t, command.Data)

	once := func(o *sqs.Options) { o.RetryMaxAttempts = 1 }
	inMemory, err := s.sqs.CreateQueue(s.context(), &sqs.CreateQueueInput{QueueName: aws.String("in-memory"),
		Attributes: map[string]string{"ChasquiReplication": "leaderless"}})
	require.NoError(t, err)
	var refused error
	for sent := 0; refused == nil; sent++ {
		require.Less(t, sent, 100)
		_, refused = s.sqs.SendMessage(s.context(), &sqs.SendMessageInput{QueueUrl: inMemory.QueueUrl,
			MessageBody: aws.String(strings.Repeat("x", 200_000))}, once)
	}
	require.ErrorContains(t, refused,
		"The request was not carried out: the messages in this host's memory have reached its limit")
	requireProblem(t, command.Data, health.MemoryFull, "backend-1")
	_, err = s.sqs.PurgeQueue(s.context(), &sqs.PurgeQueueInput{QueueUrl: inMemory.QueueUrl})
	require.NoError(t, err)
	requireHealthy(t, command.Data)

	snapshots := filepath.Join(command.Data, "backend-2", datadir.Snapshots, "group-1")
	require.NoError(t, os.Rename(snapshots, snapshots+"-away"))
	for range 10 {
		s.send("x")
	}
	requireProblem(t, command.Data, health.SnapshotFails, "backend-2")
	require.NoError(t, os.Rename(snapshots+"-away", snapshots))
	requireHealthy(t, command.Data)

	freeze := func(id string) {
		pid := load(t, command.Data).Find(id).PID
		require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
		t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGKILL) }) // if the test fails
	}
	freeze("backend-3")
	requireProblem(t, command.Data, health.ReplicaMissing, "")
	requireProblem(t, command.Data, health.HostDown, "backend-3")
	freeze("frontend-1")
	requireProblem(t, command.Data, health.HostDown, "frontend-1")
	requireProblem(t, command.Data, health.NoFrontend, "balancer-1")
	for _, id := range []string{"backend-3", "frontend-1"} {
		require.NoError(t, syscall.Kill(load(t, command.Data).Find(id).PID, syscall.SIGCONT))
	}
	s.stop()
}
