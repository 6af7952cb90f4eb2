package bugs

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// With other flags, the gate would compile the standard library and all dependencies once more.
func TestBuildsUseTheFlagsOfTheMakefile(t *testing.T) {
	text, err := os.ReadFile(moduleDir + "/Makefile")
	require.NoError(t, err)
	for _, flag := range sharedFlags() {
		require.Regexp(t, "(?m)^SHARED_FLAGS := .*"+flag, string(text))
	}
}
