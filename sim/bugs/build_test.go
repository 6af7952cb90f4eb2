package bugs

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// With other flags in one place, the gate would compile the standard library and all dependencies once more.
func TestAllBuildsShareTheirFlags(t *testing.T) {
	for _, file := range []string{"Makefile", ".ci/tools"} {
		text, err := os.ReadFile(moduleDir + "/" + file)
		require.NoError(t, err)
		for _, flag := range sharedFlags() {
			require.Contains(t, string(text), flag, file)
		}
	}
}
