package bugs

import (
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTwoWeeksOfNightsHuntEachBugWithinTheTimeOfTheJob(t *testing.T) {
	number := func(file, pattern string) int {
		text, err := os.ReadFile(moduleDir + "/" + file)
		require.NoError(t, err)
		found := regexp.MustCompile(pattern).FindSubmatch(text)
		require.NotNil(t, found, "%s lacks %s", file, pattern)
		n, err := strconv.Atoi(string(found[1]))
		require.NoError(t, err)
		return n
	}
	// In minutes of one core: the programs of all versions, and the program or the test of a bug.
	const setup, build = 15, 2
	hunt := number(".ci/bug-budgets.txt", `(?m)^day (\d+)m$`)
	limit := number(".github/workflows/nightly.yml", `parts: bugs, minutes: (\d+)`)
	modelBugs, err := InGroup("model")
	require.NoError(t, err)
	modelHunts := build + len(modelBugs)*number(".ci/bug-budgets.txt", `(?m)^model (\d+)m$`)
	all, hunts := catalogue(t), map[string]int{}
	for day := uint64(20_000); day < 20_014; day++ {
		worst := setup + modelHunts
		for _, bug := range all {
			if bug.DueOn(day) {
				hunts[bug.Name]++
				if worst += build; bug.Test == "" {
					worst += hunt
				}
			}
		}
		t.Logf("day %d takes %d minutes if no bug is found", day, worst)
		require.LessOrEqual(t, worst, limit)
	}
	for _, bug := range all {
		require.Equal(t, !bug.Aid(), hunts[bug.Name] == 1, bug.Name)
	}
}
