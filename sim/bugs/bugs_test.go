package bugs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// moduleDir is the product's folder.
const moduleDir = "../.."

func catalogue(t *testing.T) []Bug {
	t.Helper()
	all, err := All()
	require.NoError(t, err)
	return all
}

func TestTheCatalogue(t *testing.T) {
	noBugs := append(Aids(), NextVersion, WithoutCache, WithoutRateLimits, WithoutBulkheads, SmallFrontends)
	for _, bug := range catalogue(t) {
		require.Regexp(t, regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`), bug.Name)
		require.Regexp(t, `\.$`, bug.Description, bug.Name)
		require.Equal(t, slices.Contains(noBugs, bug.Name), bug.Aid(), "%s: only aids and variants have no rule", bug.Name)
		named, err := Named(bug.Name)
		require.NoError(t, err)
		require.Equal(t, bug, named)
	}
	_, err := Named("none")
	require.ErrorContains(t, err, "sim bugs --list")
}

// TestTheCatalogueNamesTestsThatExist matters because "go test -run" passes if no test has the name.
func TestTheCatalogueNamesTestsThatExist(t *testing.T) {
	sources := map[string]string{} // of the tests, by folder
	for _, bug := range catalogue(t) {
		if bug.Test == "" {
			continue
		}
		folder := cmp.Or(bug.Package, path.Dir(bug.Hunks[0].File))
		if sources[folder] == "" {
			files, err := filepath.Glob(filepath.Join(moduleDir, folder, "*_test.go"))
			require.NoError(t, err)
			for _, file := range files {
				text, err := os.ReadFile(file)
				require.NoError(t, err)
				sources[folder] += string(text)
			}
		}
		assert.True(t, strings.Contains(sources[folder], "\nfunc "+bug.Test+"("), "%s: %s has no %s", bug.Name, folder,
			bug.Test)
	}
}

// TestTheCatalogueCoversTheProduct counts bugs: there are enough, and some in every part of the product.
func TestTheCatalogueCoversTheProduct(t *testing.T) {
	parts, all := map[string]int{}, 0
	for _, bug := range catalogue(t) {
		if !bug.Aid() {
			parts[bug.Part()]++
			all++
		}
	}
	require.GreaterOrEqual(t, all, 42)
	for part, least := range map[string]int{
		"frontend": 4, "partitions": 4, "metadata": 4, "backend": 8, "journal": 6, "replication": 8, "balancer": 3, "rpc": 2,
	} {
		require.GreaterOrEqual(t, parts[part], least, part)
	}
	require.Len(t, parts, 9, "%v: a part has no name", parts)
}

// TestEveryBugFits plants each bug as Build does, together with the aids, and reads the changed files.
func TestEveryBugFits(t *testing.T) {
	aids, err := newOverlay(moduleDir, t.TempDir(), Aids())
	require.NoError(t, err)
	for _, bug := range catalogue(t) {
		work := t.TempDir()
		if !assert.NoError(t, plantBesideAids(aids, work, &bug), bug.Name) {
			continue // report all patches that a change broke, not only the first
		}
		var changed []string
		for _, hunk := range bug.Hunks {
			copies, err := filepath.Glob(filepath.Join(work, "*-"+path.Base(hunk.File)))
			require.NoError(t, err)
			require.NotEmpty(t, copies)
			changed = append(changed, copies...)
		}
		for _, file := range slices.Compact(changed) {
			_, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
			require.NoError(t, err, bug.Name)
		}
	}
}

// plantBesideAids writes the files that a bug changes to work. With -short it starts from the shared overlay of the
// aids, because planting them again for each bug runs the go command and parses all patches.
func plantBesideAids(aids *overlay, work string, bug *Bug) error {
	if slices.Contains(Aids(), bug.Name) {
		_, err := Overlay(moduleDir, work, Aids()...)
		return err
	}
	if !testing.Short() {
		_, err := Overlay(moduleDir, work, append(Aids(), bug.Name)...)
		return err
	}
	return aids.cloneInto(work).plant(bug)
}

// cloneInto returns a copy of the overlay that writes its further changes to another directory.
func (o *overlay) cloneInto(workDir string) *overlay {
	clone := *o
	clone.Replace = maps.Clone(o.Replace)
	clone.workDir = workDir
	return &clone
}

// packages returns the packages that bugs change.
func packages(t *testing.T, bugs []string) []string {
	t.Helper()
	var all []string
	for _, name := range bugs {
		bug, err := Named(name)
		require.NoError(t, err)
		for _, hunk := range bug.Hunks {
			where := path.Dir(hunk.File)
			if !strings.HasPrefix(where, raftModule) {
				where = "./" + where
			}
			all = append(all, where)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func compile(overlay string, packages []string) (string, error) {
	// Without optimisation it takes half of the time, and the compiler finds the same mistakes.
	c := exec.Command("go", append([]string{"build", "-gcflags=-N -l", "-overlay", overlay}, packages...)...)
	c.Dir = moduleDir
	output, err := c.CombinedOutput()
	return string(output), err
}

// TestEveryBugCompiles compiles the bugs together, as many at a time as do not get in each other's way: they are
// independent pieces of code, and a build takes long.
func TestEveryBugCompiles(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the product some times")
	}
	var batches [][]string
	for _, bug := range catalogue(t) {
		joined := false
		for i := range batches {
			with := append(slices.Clone(batches[i]), bug.Name)
			if _, err := Overlay(moduleDir, t.TempDir(), with...); err == nil {
				batches[i], joined = with, true
				break
			} else {
				require.ErrorIs(t, err, ErrDoesNotFit)
			}
		}
		if !joined {
			batches = append(batches, []string{bug.Name})
		}
	}
	for _, batch := range batches {
		overlay, err := Overlay(moduleDir, t.TempDir(), batch...)
		require.NoError(t, err)
		output, err := compile(overlay, packages(t, batch))
		require.NoError(t, err, "%v:\n%s", batch, output)
	}
}

// TestTestsFindTheirBugs plants the bugs that the simulator seldom meets. That takes minutes, so PART_OF_BUGS can
// choose a part of them: "2/5" is the second fifth.
func TestTestsFindTheirBugs(t *testing.T) {
	if testing.Short() {
		t.Skip("builds some tests")
	}
	part, parts := 1, 1
	if chosen := os.Getenv("PART_OF_BUGS"); chosen != "" {
		_, err := fmt.Sscanf(chosen, "%d/%d", &part, &parts)
		require.NoError(t, err, chosen)
	}
	for i, bug := range catalogue(t) {
		if bug.Test == "" || i%parts != part-1 {
			continue
		}
		t.Run(bug.Name, func(t *testing.T) {
			t.Parallel() // most of them wait for what the bug prevents
			found, err := FoundByTest(moduleDir, t.TempDir(), &bug)
			if errors.Is(err, ErrSkipped) {
				t.Skip(err)
			}
			require.NoError(t, err)
			require.True(t, found)
		})
	}
}

// TestTheOverlayCounts shows that the go command reads the changed files, of the product and of hashicorp/raft.
func TestTheOverlayCounts(t *testing.T) {
	for name, changed := range map[string]string{
		"handle-not-fenced":         "backend/queue/receive.go",
		"commit-without-a-majority": "hashicorp-raft/commitment.go",
	} {
		file, err := Overlay(moduleDir, t.TempDir(), name)
		require.NoError(t, err)
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var o overlay
		require.NoError(t, json.Unmarshal(text, &o))
		shown, err := filepath.Abs(filepath.Join(moduleDir, changed))
		require.NoError(t, err)
		text, err = os.ReadFile(o.Replace[shown])
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(o.Replace[shown], append(text, "\nvar _ = broken_on_purpose\n"...), 0o644))
		output, err := compile(file, packages(t, []string{name}))
		var failed *exec.ExitError
		require.True(t, errors.As(err, &failed), "%v", err)
		require.Contains(t, output, "broken_on_purpose")
	}
}

// TestTheSimulatorCanBeBuiltFirst builds on a machine that has downloaded nothing. Nothing but the product needs raft.
func TestTheSimulatorCanBeBuiltFirst(t *testing.T) {
	present, err := exec.Command("go", "env", "GOMODCACHE").Output()
	require.NoError(t, err)
	t.Setenv("GOPROXY", "file://"+filepath.Join(strings.TrimSpace(string(present)), "cache", "download"))
	t.Setenv("GOSUMDB", "off") // go.sum has all sums
	t.Setenv("GOFLAGS", "-modcacherw")
	t.Setenv("GOMODCACHE", t.TempDir())
	_, err = Overlay(moduleDir, t.TempDir(), "raft-yields")
	require.NoError(t, err)
}

func TestWhatDoesNotFitIsRefused(t *testing.T) {
	module, work := t.TempDir(), t.TempDir()
	o := overlay{moduleDir: module, workDir: work, Replace: map[string]string{}}
	file := filepath.Join(module, "a.go")
	require.NoError(t, os.WriteFile(file, []byte("one\ntwo\ntwo\n\tthree\nfour\nfour\nfour\n"), 0o644))
	require.ErrorIs(t, o.apply(Hunk{File: "a.go", Old: "two\n", New: "x\n"}), ErrDoesNotFit, "it is there twice")
	require.ErrorIs(t, o.apply(Hunk{File: "a.go", Old: "four\nfour\n", New: "x\n"}), ErrDoesNotFit,
		"it is there twice, with a line in both")
	require.ErrorIs(t, o.apply(Hunk{File: "a.go", Old: "three\n", New: "x\n"}), ErrDoesNotFit,
		"it is only a part of a line")
	require.ErrorIs(t, o.apply(Hunk{File: "a.go", Old: "five\n", New: "x\n"}), ErrDoesNotFit, "it is not there")
	require.NoError(t, o.apply(Hunk{File: "a.go", Old: "one\n", New: "1\n"}))
	require.ErrorIs(t, o.apply(Hunk{File: "a.go", Old: "one\n", New: "1\n"}), ErrDoesNotFit, "it was replaced before")
	require.NoError(t, o.apply(Hunk{File: "a.go", Old: "1\ntwo\n", New: ""}))
	changed, err := os.ReadFile(o.Replace[file])
	require.NoError(t, err)
	require.Equal(t, "two\n\tthree\nfour\nfour\nfour\n", string(changed))
	require.ErrorIs(t, o.apply(Hunk{File: "b.go", Old: "one\n", New: "1\n"}), os.ErrNotExist)

	_, err = Overlay(moduleDir, work, "handle-not-fenced", "handle-not-fenced")
	require.ErrorIs(t, err, ErrDoesNotFit)
	_, err = Overlay(moduleDir, work, "none")
	require.Error(t, err)
	_, err = Overlay(moduleDir, filepath.Join(work, "missing"), "handle-not-fenced")
	require.ErrorIs(t, err, os.ErrNotExist)
}
