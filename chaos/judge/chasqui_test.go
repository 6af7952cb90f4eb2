package judge

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest/ports"
)

// documented returns the commands with which docs/judge.md has the judge start chasqui: for one host, and for several.
func documented(t *testing.T) (one, several string) {
	t.Helper()
	text, err := os.ReadFile("../../docs/judge.md")
	require.NoError(t, err)
	commands := regexp.MustCompile(`--run '([^']*)'`).FindAllStringSubmatch(string(text), -1)
	require.Len(t, commands, 2)
	return commands[0][1], commands[1][1]
}

func TestDocumentedCommandsAreAccepted(t *testing.T) {
	one, several := documented(t)
	for hosts, command := range map[int]string{1: one, 3: several} {
		_, err := (&Config{Run: command, Hosts: hosts, Port: 23000}).examination()
		require.NoError(t, err, command)
	}
}

// TestChasquiPasses lets chasqui sit the levels that ask most of one host, and of three.
func TestChasquiPasses(t *testing.T) {
	if testing.Short() {
		t.Skip("runs chasqui for minutes")
	}
	binary := filepath.Join(t.TempDir(), "chasqui")
	output, err := exec.Command("go", "build", "-o", binary, "../../cmd/chasqui").CombinedOutput()
	require.NoError(t, err, "%s", output)
	t.Setenv("CHASQUI_CONTEXTS", filepath.Join(t.TempDir(), "contexts"))
	token, err := exec.Command(binary, "host", "invite", "--found").Output()
	require.NoError(t, err)
	t.Setenv("TOKEN", strings.TrimSpace(string(token)))
	one, several := documented(t)
	for _, c := range []struct {
		level   int
		command string
	}{{3, one}, {5, one}, {6, several}, {7, several}} {
		t.Run(fmt.Sprintf("level %d", c.level), func(t *testing.T) {
			var text, progress bytes.Buffer
			command := strings.Replace(c.command, "bin/chasqui", quoted(binary), 1)
			f := Config{Level: c.level, Seed: 1, Run: command, Port: ports.First, Keep: t.TempDir()}
			code, err := f.Judge(t.Context(), &text, &progress)
			require.NoError(t, err)
			require.Zero(t, code, "%s", &text)
		})
	}
}
