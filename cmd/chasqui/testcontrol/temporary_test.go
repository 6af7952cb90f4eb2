//go:build unix

package testcontrol_test

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// program returns a command line of the binary, in a process with its own directories.
func program(t *testing.T, args ...string) *exec.Cmd {
	command := exec.CommandContext(t.Context(), os.Args[0], args...)
	command.Env = append(os.Environ(), drill.ProgramVariable+"=1", "TMPDIR="+t.TempDir(),
		"CHASQUI_CONTEXTS="+t.TempDir())
	return command
}

func TestTestsFindAHealthyServerAndControlOnlyATemporaryOne(t *testing.T) {
	const script = `"$0" status && "$0" test advance 10m && "$0" test reset`
	for says, server := range map[string][]string{
		"10m ahead\nreset http":            {"dev"},
		"this server keeps its data":       {"dev", "--data", t.TempDir()},
		`run this test with "chasqui dev"`: {"exam", "--queue", "orders"},
	} {
		t.Run(says, func(t *testing.T) {
			t.Parallel()
			output, err := program(t, append(server, "--", "sh", "-c", script, os.Args[0])...).CombinedOutput()
			require.Contains(t, string(output), "the cluster is healthy")
			require.Contains(t, string(output), says)
			require.Equal(t, len(server) == 1, err == nil, "%v", err)
		})
	}
}

func TestAServerPrintsItsEndpointAsJSON(t *testing.T) {
	for name, flags := range map[string][]string{
		"temporary": {"--temporary"},
		"lasting":   {"--data", t.TempDir(), "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--test-control"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := program(t, append([]string{"dev", "--json"}, flags...)...)
			stdout, err := server.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, server.Start())
			line, err := bufio.NewReader(stdout).ReadBytes('\n')
			require.NoError(t, err)
			var printed struct {
				Endpoint, Region, Data string
				PID                    int
			}
			require.NoError(t, json.Unmarshal(line, &printed), "%s", line)
			require.Equal(t, server.Process.Pid, printed.PID)
			require.Equal(t, "us-east-1", printed.Region)
			output, err := program(t, "test", "reset", "--endpoint", printed.Endpoint).CombinedOutput()
			require.NoError(t, err, "%s", output)

			require.NoError(t, server.Process.Signal(os.Interrupt))
			require.NoError(t, server.Wait())
			_, err = os.Stat(printed.Data)
			require.Equal(t, name == "temporary", os.IsNotExist(err), "%v", err)
		})
	}
}

func TestFlagsThatContradictEachOtherAreRejected(t *testing.T) {
	_, err := drill.Parse(t, "dev", "--temporary", "--data", t.TempDir())
	require.ErrorContains(t, err, "--temporary cannot be used with --data")
	_, err = drill.Parse(t, "dev", "--json", "--", "true")
	require.ErrorContains(t, err, "--json is for a server without a test command")
}
