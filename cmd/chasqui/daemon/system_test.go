//go:build unix

package daemon_test

import (
	"context"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node"
	"chasqui/node/localcluster"
)

func TestDevKeepsMessagesOverARestart(t *testing.T) {
	command := drill.DevOf(t)
	first := drill.StartSystem(t, command.Listen, command.RunUntil)
	first.Create()
	const canary = "one-7f3a90c2"
	first.Send(canary)
	drill.RequireHealthy(t, command.Data)

	taken := drill.DevOf(t, "--listen="+command.Listen)
	g := &cli.Global{Stdout: io.Discard, Stderr: io.Discard}
	err := taken.RunUntil(context.Background(), g)
	require.ErrorIs(t, err, node.ErrAddressInUse)
	require.ErrorContains(t, err, "--listen")
	inUse := drill.DevOf(t, "--data="+command.Data)
	err = inUse.RunUntil(context.Background(), g)
	require.ErrorIs(t, err, node.ErrLocked)
	require.ErrorContains(t, err, "--data")
	first.Stop()

	second := drill.StartSystem(t, command.Listen, command.RunUntil)
	second.Send("two")
	require.ElementsMatch(t, []string{canary, "two"}, second.Receive(2))
	second.Stop()
	drill.RequireNowhere(t, command.Data, canary)

	_, code := drill.RunStatus(t, "--data", command.Data)
	require.Equal(t, 1, code)
	moreSlots := drill.DevOf(t, "--data="+command.Data, "--slots=3")
	require.ErrorContains(t, moreSlots.RunUntil(context.Background(), g), "give --slots 2")
	up := drill.UpOf(t, "--data="+command.Data)
	require.ErrorContains(t, up.RunUntil(context.Background(), g), `created by "chasqui dev", and "chasqui up"`)
}

func TestStatusListsWhatUpHasLeftOutOfItsFile(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	t.Setenv(drill.ProgramVariable, "1")
	flags := []string{
		"--slots=1", "--metadata=1", "--backends=1", "--frontends=1", "--balancers=1", "--data=" + t.TempDir(),
	}
	start := func(declaration string) *drill.System {
		up := drill.UpOf(t, append(flags, "--queues="+drill.WriteConfig(t, declaration))...)
		return drill.StartSystem(t, up.Listen, up.RunUntil)
	}
	start("queues: {jobs: {deletionProtection: true}}").Stop()
	defer start("queues: {jobs: {deletionProtection: false}}").Stop()
	isListed := func() bool { return strings.Contains(drill.RunCommand(t, "status"), "declaration-skipped: queue jobs") }
	require.Eventually(t, isListed, drill.Patience, 100*time.Millisecond)
	drill.MustRun(t, "queue set jobs ChasquiDeletionProtection=false")
	require.Eventually(t, func() bool { return !isListed() }, drill.Patience, time.Second)
}

func TestUpSurvivesTheDeathOfEveryRole(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	t.Setenv(drill.ProgramVariable, "1")
	command := drill.UpOf(t, "--slots=2")
	began := time.Now()
	s := drill.StartSystem(t, command.Listen, command.RunUntil)
	if time.Since(began) < 3*time.Second { // on a busy machine some hosts start so late that others rightly miss them
		require.Empty(t, logged(t, command.Data, "WARN", "ERROR"), "a start is nothing to worry about")
	}
	s.Create()
	s.Send("first")
	t.Setenv("CHASQUI_ENDPOINT", "http://"+command.Listen)
	t.Setenv("CHASQUI_DATA", command.Data)
	require.Contains(t, drill.RunCommand(t, "queue create lost -a ChasquiPartitions=5"), "/lost")
	require.Contains(t, drill.RunCommand(t, "msg send lost --lines << a b c d e f g h i j k l"), "sent 12 to lost")
	require.Contains(t, drill.RunCommand(t, "queue delete lost"), "deleted")
	for _, victim := range []string{"balancer-1", "frontend-1", "backend-1", "metadata-1"} {
		kill(t, command.Data, victim)
		s.Send("after the death of " + victim)
	}
	require.Len(t, s.Receive(5), 5)
	require.Equal(t, "restored lost, id 2\n", drill.RunCommand(t, "queue restore lost"))
	require.Equal(t, 12+1, strings.Count(drill.RunCommand(t, "msg receive lost -n 20 --wait 1s"), "\n"),
		"twelve messages and a header")
	drill.RequireHealthy(t, command.Data)
	require.Empty(t, logged(t, command.Data, "ERROR"), "the others can do their work")
	file := drill.LoadCluster(t, command.Data)
	require.Equal(t, 1, file.Find("backend-1").Restarts)
	require.Equal(t, "signal: killed", file.Find("backend-1").LastExit)

	var members []string
	for _, p := range file.Of(localcluster.Metadata) {
		members = append(members, p.RPC)
	}
	r, code := drill.RunStatus(t, "--metadata", members[0]+","+members[1]+","+members[2])
	require.Equal(t, 0, code)
	require.Len(t, r.Hosts, 10, "hosts of all roles")
	require.Len(t, r.Slots, 2)

	s.Stop()
	for _, p := range drill.LoadCluster(t, command.Data).Processes {
		require.Zero(t, p.PID, p.ID)
	}
	require.Zero(t, drill.LoadCluster(t, command.Data).SupervisorPID)
	drill.RequireNowhere(t, command.Data, "after the death of")
}

// logged returns what the processes of a cluster have logged at some levels. It leaves out that a disk or all frontends
// are slow, which other programs on this machine may cause.
func logged(t *testing.T, data string, levels ...string) (lines []string) {
	t.Helper()
	for _, p := range drill.LoadCluster(t, data).Processes {
		log, err := os.ReadFile(p.Log)
		require.NoError(t, err)
		for line := range strings.Lines(string(log)) {
			if slices.ContainsFunc(levels, func(level string) bool { return strings.Contains(line, "level="+level+" ") }) &&
				!strings.Contains(line, "the disk is slow") && !strings.Contains(line, "no healthy frontend") {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func kill(t *testing.T, data, id string) {
	t.Helper()
	pid := drill.LoadCluster(t, data).Find(id).PID
	require.NotZero(t, pid)
	require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
}

func TestAStatusOfNothingMakesNoFolder(t *testing.T) {
	missing := t.TempDir() + "/missing"
	require.ErrorContains(t, drill.RunLine([]string{"status", "--data", missing + "/below"}, io.Discard, io.Discard),
		"there is no directory "+missing)
	_, err := os.Stat(missing)
	require.ErrorIs(t, err, fs.ErrNotExist)
}
