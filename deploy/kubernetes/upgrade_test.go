package kubernetes

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/common"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
)

// chartOf returns the chart as deploy/release makes it for a version.
func chartOf(t *testing.T, version string) *chart.Chart {
	c, err := loader.Load("chasqui")
	require.NoError(t, err)
	c.Metadata.Version, c.Metadata.AppVersion = version, version
	return c
}

// releasedValues returns the default values of each release that had a chart, by its commit.
func releasedValues(t *testing.T) map[string]values {
	const file = "deploy/kubernetes/chasqui/values.yaml"
	list, err := os.ReadFile("../../sim/scenario/released.txt")
	require.NoError(t, err)
	found := map[string]values{}
	for _, commit := range regexp.MustCompile(`(?m)^[0-9a-f]{40}`).FindAllString(string(list), -1) {
		listed, err := exec.Command("git", "ls-tree", "--full-tree", commit, file).CombinedOutput()
		require.NoError(t, err, "%s", listed)
		if len(listed) == 0 {
			continue
		}
		text, err := exec.Command("git", "show", commit+":"+file).Output()
		require.NoError(t, err)
		found[commit[:8]], err = common.ReadValues(text)
		require.NoError(t, err)
	}
	require.NotEmpty(t, found)
	return found
}

// TestAnUpgradeWithReusedValuesIsLikeAnInstallation does what --reuse-values does: the defaults of the earlier chart
// replace those of the new chart.
func TestAnUpgradeWithReusedValuesIsLikeAnInstallation(t *testing.T) {
	want, err := renderChart(t, chartOf(t, "0.2.0"), values{"token": "T", "image": "r/chasqui"}, false)
	require.NoError(t, err)
	require.Equal(t, "r/chasqui:0.2.0", want.hosts.Spec.Template.Spec.Containers[0].Image)
	for commit, defaults := range releasedValues(t) {
		t.Run(commit, func(t *testing.T) {
			c := chartOf(t, "0.2.0")
			c.Values = defaults
			_, err := renderChart(t, c, values{"token": "T", "image": "r/chasqui:0.1.0"}, true)
			require.ErrorContains(t, err, "--set image=r/chasqui,", "the old program must not stay without a word")
			got, err := renderChart(t, c, values{"token": "T", "image": "r/chasqui"}, true)
			require.NoError(t, err)
			require.Equal(t, want.hosts, got.hosts)
			require.Equal(t, want.settings, got.settings)
			require.ElementsMatch(t, want.services, got.services)
			require.Equal(t, want.budget, got.budget)
		})
	}
}

func TestTheImageHasTheVersionOfTheChart(t *testing.T) {
	for _, c := range []struct {
		version, image, want string // want is empty if the upgrade is refused
		other                bool
	}{
		{version: "0.2.0", image: "chasqui", want: "chasqui:0.2.0"},
		{version: "0.2.0", image: "r:5000/chasqui", want: "r:5000/chasqui:0.2.0"},
		{version: "0.2.0+dirty", image: "chasqui", want: "chasqui:0.2.0-dirty"},
		{version: "0.2.0", image: "r:5000/chasqui:0.2.0", want: "r:5000/chasqui:0.2.0"},
		{version: "0.2.0", image: "chasqui:v0.2.0", want: "chasqui:v0.2.0"},
		{version: "0.2.0", image: "chasqui:mine", want: "chasqui:mine"},
		{version: "0.2.0", image: "chasqui@sha256:1234", want: "chasqui@sha256:1234"},
		{version: "0.2.0", image: "r:5000/chasqui:0.1.0"},
		{version: "0.2.0", image: "chasqui:0.2.0-rc.1"},
		{version: "0.0.0-20261225-b", image: "chasqui:0.0.0-20261224-a"},
		{version: "0.2.0", image: "chasqui:0.1.0", other: true, want: "chasqui:0.1.0"},
		{version: "0.0.0", image: "chasqui", want: "chasqui"},
		{version: "0.0.0", image: "chasqui:0.1.0", want: "chasqui:0.1.0"},
	} {
		r, err := renderChart(t, chartOf(t, c.version), values{"token": "T", "image": c.image, "otherVersion": c.other}, true)
		if c.want == "" {
			require.ErrorContains(t, err, "is not version "+c.version, c)
			continue
		}
		require.NoError(t, err, c)
		require.Equal(t, c.want, r.hosts.Spec.Template.Spec.Containers[0].Image)
	}
}
