package sim

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// uncalled says why no simulated client calls an action.
var uncalled = map[string]string{}

// TestEveryActionHasACaller compares the tables of actions with what simulated clients ask for. "make reach" shows
// whether seeds get that far.
func TestEveryActionHasACaller(t *testing.T) {
	read := func(patterns ...string) (text string) {
		for _, pattern := range patterns {
			names, err := filepath.Glob(pattern)
			require.NoError(t, err)
			for _, name := range names {
				if !strings.HasSuffix(name, "_test.go") {
					source, err := os.ReadFile(name)
					require.NoError(t, err)
					text += string(source)
				}
			}
		}
		return text
	}
	row := regexp.MustCompile(`(?m)^\t(?:void\()?(?:action|protocol\.FormAction\[\w+\])\(("\w+")`)
	sns := read("workload/topics.go")
	for _, api := range []struct {
		table, callers string
		least          int
	}{
		{"../frontend/protocol/action.go", strings.Replace(read("workload/*.go"), sns, "", 1), 23},
		{"../frontend/services/sns/action.go", sns, 19},
		{"../frontend/services/sts/sts.go", read("sessions.go", "issuer.go"), 3},
	} {
		actions := row.FindAllStringSubmatch(read(api.table), -1)
		require.GreaterOrEqual(t, len(actions), api.least, "the table in %s has another form", api.table)
		for _, action := range actions {
			require.Equal(t, uncalled[action[1]] == "", strings.Contains(api.callers, action[1]),
				"%s of %s needs either a simulated caller or a reason", action[1], api.table)
		}
	}
}
