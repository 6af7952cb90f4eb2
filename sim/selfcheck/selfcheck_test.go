package selfcheck

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// apply lets entries pass, and returns how often the check ran, and what the simulator reads of it.
func apply(entries int, check Check) (ran, told int, breaches []string) {
	var pace Pace
	var log strings.Builder
	for range entries {
		pace.after(func() (int, error) { ran++; return check() }, &log)
	}
	for line := range strings.SplitSeq(log.String(), "\n") {
		checks, breach := Read(line)
		if told += checks; breach != "" {
			breaches = append(breaches, breach)
		}
	}
	return ran, told, breaches
}

func TestEntriesPayForChecks(t *testing.T) {
	t.Setenv(Variable, "1")
	for work, want := range map[int]int{0: 1024, workPerEntry: 1024, 8 * workPerEntry: 128, 1 << 30: 1} {
		ran, told, breaches := apply(1024, func() (int, error) { return work, nil })
		require.Equal(t, []int{want, want}, []int{ran, told}, "with work %d", work)
		require.Empty(t, breaches)
	}
}

func TestABreachIsToldOnce(t *testing.T) {
	t.Setenv(Variable, "1")
	for want, check := range map[string]Check{
		"two lines": func() (int, error) { return 0, errors.New("two\nlines") },
		"the indexes cannot be built anew: out of order": func() (int, error) { panic("out of order") },
	} {
		_, _, breaches := apply(10, check)
		require.Equal(t, []string{want}, breaches)
	}
}

func TestNothingIsCheckedWithoutTheVariable(t *testing.T) {
	t.Setenv(Variable, "")
	ran, told, _ := apply(10, func() (int, error) { return 0, nil })
	require.Zero(t, ran+told)
}

func TestDifferencesAreNamed(t *testing.T) {
	require.NoError(t, Same("bytes", 1, 1))
	require.EqualError(t, Same("bytes", 1, 2), "bytes: 1, want 2")
	require.NoError(t, SameList("ready", nil, []int{}))
	require.EqualError(t, SameList("ready", []int{1, 2}, []int{1, 3}),
		"ready: 2 entries with [2] at position 1, want 2 with [3]")
	require.EqualError(t, SameList("ready", []int{1}, []int{1, 3}),
		"ready: 1 entries with [] at position 1, want 2 with [3]")
}
