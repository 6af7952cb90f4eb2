//go:build unix

package app_test

import (
	"bytes"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// withoutReader returns a command of chasqui whose output goes to a pipe that its reader has closed.
func withoutReader(t *testing.T, args ...string) *exec.Cmd {
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	require.NoError(t, reader.Close())
	t.Cleanup(func() { require.NoError(t, writer.Close()) })
	command := exec.CommandContext(t.Context(), os.Args[0], args...)
	command.Env = append(os.Environ(), drill.ProgramVariable+"=1")
	command.Stdout, command.Stderr = writer, writer
	return command
}

func TestAServerSurvivesTheReaderOfItsOutput(t *testing.T) {
	t.Parallel()
	data, contexts := t.TempDir(), t.TempDir()
	server := withoutReader(t, "dev", "--data", data, "--listen", drill.FreeAddress(t), "--admin=", "--contexts", contexts)
	require.NoError(t, server.Start())
	says := func(text string, args ...string) {
		t.Helper()
		require.Eventually(t, func() bool {
			command := exec.CommandContext(t.Context(), os.Args[0], append(args, "--contexts", contexts)...)
			command.Env = server.Env
			said, _ := command.Output() // the exit code of status reports the log
			return bytes.Contains(said, []byte(text))
		}, time.Minute, 500*time.Millisecond, args)
	}
	says("broken pipe", "status", "--data", data)
	says("orders", "queue", "create", "orders")
	require.NoError(t, server.Process.Signal(syscall.SIGTERM))
	require.NoError(t, server.Wait())
}

func TestAnOrdinaryCommandEndsWithTheReaderOfItsOutput(t *testing.T) {
	t.Parallel()
	command := withoutReader(t, "version")
	require.Error(t, command.Run())
	require.Equal(t, syscall.SIGPIPE, command.ProcessState.Sys().(syscall.WaitStatus).Signal())
}
