package app_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/node/nodetest"
)

// A server has GODEBUG=schedtrace beside the user's own settings, and a value of schedtrace stays.
func TestAServerStartsItselfAgainWithAQuietMonitor(t *testing.T) {
	for own, want := range map[string]string{
		"":                      "GODEBUG=schedtrace=2147483647",
		"panicnil=1":            "GODEBUG=panicnil=1,schedtrace=2147483647",
		"schedtrace=1999999999": "GODEBUG=schedtrace=1999999999",
	} {
		data := t.TempDir()
		var said nodetest.Output
		server := exec.CommandContext(t.Context(), os.Args[0], "dev", "--data="+data, "--listen="+drill.FreeAddress(t),
			"--admin=127.0.0.1:0")
		server.Env = append(os.Environ(), drill.ProgramVariable+"=1", "GODEBUG="+own, "CHASQUI_CONTEXTS="+data+"/contexts")
		server.Stdout, server.Stderr = &said, &said
		require.NoError(t, server.Start())
		require.Eventually(t, func() bool { return strings.Contains(said.String(), "chasqui is ready") }, drill.Patience,
			20*time.Millisecond)
		environment, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", server.Process.Pid))
		require.NoError(t, err)
		require.Contains(t, strings.Split(string(environment), "\x00"), want)
		require.NoError(t, server.Process.Signal(os.Interrupt))
		require.NoError(t, server.Wait())
	}
}
