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

func TestAServerStartsServesAndStopsWhileItsOutputIsNotRead(t *testing.T) {
	t.Parallel()
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer reader.Close()
	defer writer.Close()
	require.NoError(t, writer.SetWriteDeadline(time.Now().Add(time.Second)))
	_, err = writer.Write(make([]byte, 4<<20))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "the pipe is full")

	data, contexts := t.TempDir(), t.TempDir()
	command := func(args ...string) *exec.Cmd {
		command := exec.CommandContext(t.Context(), os.Args[0], append(args, "--contexts", contexts)...)
		command.Env = append(os.Environ(), drill.ProgramVariable+"=1")
		return command
	}
	server := command("dev", "--data", data, "--listen", drill.FreeAddress(t), "--admin=", "--access-log=all")
	server.Stdout, server.Stderr = writer, writer
	require.NoError(t, server.Start())
	says := func(text string, args ...string) {
		t.Helper()
		require.Eventually(t, func() bool {
			said, _ := command(args...).Output() // the exit code of status reports the log
			return bytes.Contains(said, []byte(text))
		}, time.Minute, 500*time.Millisecond, args)
	}
	says("cannot be written: its reader is not reading", "status", "--data", data)
	says("orders", "queue", "create", "orders")
	require.NoError(t, command("msg", "send", "orders", "hello").Run())
	says("hello", "msg", "receive", "orders")
	require.NoError(t, server.Process.Signal(syscall.SIGTERM))
	require.NoError(t, server.Wait())
}
