package bugs

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// With other flags, the gate would compile the standard library and all dependencies once more.
func TestBuildsUseTheFlagsOfTheMakefile(t *testing.T) {
	t.Setenv("GOFLAGS", "")
	flags, err := exec.Command("make", "-s", "-C", moduleDir, "goflags", "DEBUG=").Output()
	require.NoError(t, err)
	require.NotEmpty(t, sharedFlags())
	require.Subset(t, strings.Fields(string(flags)), sharedFlags())
}
