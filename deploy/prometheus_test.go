package deploy_test

import (
	"bytes"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"chasqui/node/health"
)

// rule is a recording rule or an alert.
type rule struct {
	Record, Alert, Expr, For string
	Labels, Annotations      map[string]string
}

// readRules returns the rules of all files, in their order.
func readRules(t *testing.T) (rules []rule) {
	t.Helper()
	for _, name := range []string{"limits.yml", "rules.yml", "alerts.yml"} {
		var file struct {
			Groups []struct {
				Name, Interval string
				Rules          []rule
			}
		}
		text, err := os.ReadFile("prometheus/" + name)
		require.NoError(t, err)
		decoder := yaml.NewDecoder(bytes.NewReader(text))
		decoder.KnownFields(true)
		require.NoError(t, decoder.Decode(&file), name)
		for _, group := range file.Groups {
			rules = append(rules, group.Rules...)
		}
	}
	return rules
}

func alerts(t *testing.T) []rule {
	return slices.DeleteFunc(readRules(t), func(r rule) bool { return r.Alert == "" })
}

func TestRulesAskForSeriesThatExist(t *testing.T) {
	known := knownSeries(t)
	for _, r := range readRules(t) {
		require.Empty(t, mistakes(r.Expr, known), "%s%s: %s", r.Record, r.Alert, r.Expr)
	}
}

// TestPromtool lets Prometheus judge the files, and runs the tests of the alerts.
func TestPromtool(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("promtool is not installed, so nobody tries the rules and alerts. Debian has it in the package prometheus.")
	}
	for _, args := range []string{"check config prometheus.yml", "test rules alerts_test.yml"} {
		command := exec.CommandContext(t.Context(), promtool, strings.Fields(args)...)
		command.Dir = "prometheus"
		output, err := command.CombinedOutput()
		require.NoError(t, err, "promtool %s\n%s", args, output)
	}
}

// TestAlertsAndStatusAgree compares alerts with the problems of the same name that "chasqui status" tells.
func TestAlertsAndStatusAgree(t *testing.T) {
	severities := map[health.Code][]string{}
	for _, r := range alerts(t) {
		words := regexp.MustCompile(`([a-z])([A-Z])`).ReplaceAllString(r.Alert, "$1-$2")
		if code := health.Code(strings.ToLower(words)); code.Remedy() != "" {
			severities[code] = append(severities[code], r.Labels["severity"])
		}
	}
	require.Greater(t, len(severities), 7)
	for code, given := range severities {
		require.Contains(t, given, string(code.Severity()), code)
	}
}

// TestEveryAlertFiresAndIsQuiet looks for a test in which an alert fires at one time and not at another.
func TestEveryAlertFiresAndIsQuiet(t *testing.T) {
	var file struct {
		Tests []struct {
			Checks []struct {
				Samples []struct{ Labels string } `yaml:"exp_samples"`
			} `yaml:"promql_expr_test"`
		}
	}
	text, err := os.ReadFile("prometheus/alerts_test.yml")
	require.NoError(t, err)
	require.NoError(t, yaml.Unmarshal(text, &file))
	for _, r := range alerts(t) {
		labels, tried := `{alertname="`+r.Alert+`",severity="`+r.Labels["severity"]+`"}`, false
		for _, test := range file.Tests {
			fires, quiet := false, false
			for _, check := range test.Checks {
				if slices.Contains(check.Samples, struct{ Labels string }{labels}) {
					fires = true
				} else {
					quiet = true
				}
			}
			tried = tried || fires && quiet
		}
		require.True(t, tried, "no test of alerts_test.yml expects %s at one time and not at another", labels)
	}
}

// TestEveryAlertHasARunbook compares the alerts with the headings of docs/runbooks.md.
func TestEveryAlertHasARunbook(t *testing.T) {
	text, err := os.ReadFile("../docs/runbooks.md")
	require.NoError(t, err)
	var headings, names []string
	for _, heading := range regexp.MustCompile(`(?m)^### (.+)$`).FindAllStringSubmatch(string(text), -1) {
		headings = append(headings, heading[1])
	}
	for _, r := range alerts(t) {
		require.Contains(t, []string{"critical", "warning", "customer"}, r.Labels["severity"], r.Alert)
		require.NotEmpty(t, r.Annotations["summary"], r.Alert)
		names = append(names, r.Alert)
	}
	require.Equal(t, slices.Compact(names), headings)
}
