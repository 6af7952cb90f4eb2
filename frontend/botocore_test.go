package frontend

import (
	"errors"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestBotocore has an old botocore use the whole API in the Query protocol. The test is skipped if no such botocore
// is installed. `make old-client` sets CHASQUI_PYTHON to an interpreter that must have one, so the test then fails
// instead.
func TestBotocore(t *testing.T) {
	python, required := os.LookupEnv("CHASQUI_PYTHON")
	if !required {
		python = "python3"
	}
	_, endpoint := newSDK(t)
	// #nosec G204 -- the interpreter is the developer's choice
	output, err := exec.CommandContext(t.Context(), python, "testdata/botocore/query.py", endpoint).CombinedOutput()
	ended, ok := errors.AsType[*exec.ExitError](err)
	absent := errors.Is(err, exec.ErrNotFound) || ok && ended.ExitCode() == 77
	if absent && !required {
		t.Skipf("no botocore that speaks the Query protocol: %v %s", err, output)
	}
	require.NoError(t, err, "%s", output)
	t.Logf("%s", output)
}
