package chasqui_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// setup-go reads "go 1.27.0" in go.mod as exactly that version, which lacks all later security fixes.
func TestWorkflowsUseTheLatestFixesOfGoAndCanReadWhatRootWrote(t *testing.T) {
	module, err := os.ReadFile("go.mod")
	require.NoError(t, err)
	version := string(regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindSubmatch(module)[1])
	files, err := filepath.Glob(".github/workflows/*.yml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		steps := strings.Split(string(text), "\n      - ")
		for i, step := range steps {
			if strings.Contains(step, "actions/setup-go") {
				require.Contains(t, step, `go-version: "`+version+`"`, file)
				require.Contains(t, step, "check-latest: true", file)
			}
			if i > 0 && strings.Contains(steps[i-1], "sudo env") {
				require.Contains(t, step, "sudo chown", file)
			}
		}
	}
}
