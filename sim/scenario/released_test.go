package scenario

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/level"
)

// git returns what a command of git prints. The test is skipped without the repository's history.
func git(t *testing.T, args ...string) string {
	t.Helper()
	for _, r := range Releases() {
		if exec.Command("git", "cat-file", "-e", r.Commit).Run() != nil {
			t.Skipf("this is no repository with release %s", r.Name())
		}
	}
	output, err := exec.Command("git", append([]string{"-C", "../.."}, args...)...).Output()
	require.NoError(t, err)
	return string(output)
}

func TestReleasesHaveTheirLevels(t *testing.T) {
	present := regexp.MustCompile(`const present = (\d+)`)
	for _, r := range Releases() {
		want := 1 // before there were levels
		if git(t, "ls-tree", r.Commit, "node/level/level.go") != "" {
			var err error
			want, err = strconv.Atoi(present.FindStringSubmatch(git(t, "show", r.Commit+":node/level/level.go"))[1])
			require.NoError(t, err)
		}
		require.Equal(t, want, r.Level, "the level of %s in released.txt", r.Name())
		found, ok := ReleaseOf(r.Name())
		require.True(t, ok)
		require.Equal(t, r, found)
	}
}

func TestOnlyTheLastReleaseRunsBesideThisVersion(t *testing.T) {
	last, _ := ReleaseOf(VersionPrevious)
	require.Equal(t, last.Level, level.Supported().Oldest, "follow the last steps of docs/releasing.md")
}

func TestTheManualSaysHowToUpgradeFromEachRelease(t *testing.T) {
	manual, err := os.ReadFile("../../docs/upgrading.md")
	require.NoError(t, err)
	for _, r := range Releases() {
		way := "with all hosts stopped"
		if r == lastRelease() {
			way = "host by host"
		}
		require.Regexp(t, "(?m)^\\| .*`"+r.Name()+"`.* \\| \\[?"+way, string(manual))
	}
}

// TestAChangedFormatHasALevelOfItsOwn compares the files that pin formats with those of the last release.
func TestAChangedFormatHasALevelOfItsOwn(t *testing.T) {
	last, _ := ReleaseOf(VersionPrevious)
	require.LessOrEqual(t, level.Newest, last.Level+1, "does released.txt lack a release? Each raises the level by one")
	changed := git(t, "diff", "--name-only", last.Commit, "--", "*.hex", "*.golden")
	if changed != "" {
		require.Greater(t, level.Newest, last.Level,
			"formats of the last release have changed, so raise the level in node/level/level.go:\n%s", changed)
	}
}

// TestTheSeedsOfTheGateMixVersions fails if a new release, or a change of the draws, leaves a version without a seed.
func TestTheSeedsOfTheGateMixVersions(t *testing.T) {
	versions, features := drawnByList(t, "gate")
	require.Subset(t, features, []string{"backups", "core", "catch-up", "still-leaders"})
	last, _ := ReleaseOf(VersionPrevious)
	ofGate := []string{"", VersionNext, last.Name()}
	requireVersions(t, "the gate", versions, ofGate)
	for _, list := range []string{"gate", "small", "repeated"} {
		drawn, _ := drawnByList(t, list)
		require.Subset(t, ofGate, drawn, "the gate builds only these versions")
	}

	var earlier []string
	for _, release := range Releases() {
		if release != last {
			earlier = append(earlier, release.Name())
		}
	}
	versions, _ = drawnByList(t, "releases")
	requireVersions(t, ".ci/long releases", versions, earlier)
}

func TestTheSmallSeedsOfTheGateHaveRareFeatures(t *testing.T) {
	_, features := drawnByList(t, "small")
	require.Subset(t, features, []string{"wrong-clock", "admin-tasks", "adoption", "declared-queues", "early-spill"})
}

// drawnByList returns the versions and features of the seeds in a list of .ci/seeds.txt.
func drawnByList(t *testing.T, list string) (versions, features []string) {
	text, err := os.ReadFile("../../.ci/seeds.txt")
	require.NoError(t, err)
	var seeds []string
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 0 && words[0] == list {
			seeds = append(seeds, words[1:]...)
		}
	}
	require.NotEmpty(t, seeds, ".ci/seeds.txt has no list %s", list)
	for _, word := range seeds {
		seed, err := strconv.ParseUint(word, 10, 64)
		require.NoError(t, err)
		s := Draw(seed)
		versions = append(versions, s.Versions)
		features = append(features, s.Features()...)
	}
	return versions, features
}

// requireVersions names a seed for each wanted version that is not among the drawn ones.
func requireVersions(t *testing.T, where string, drawn, wanted []string) {
	for _, version := range wanted {
		if slices.Contains(drawn, version) {
			continue
		}
		seed := uint64(1)
		for Draw(seed).Versions != version {
			seed++
		}
		t.Errorf("no seed of %s has the version %q: seed %d would", where, version, seed)
	}
}
