package deploy_test

import (
	"encoding/json/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/VictoriaMetrics/metricsql"
	"github.com/stretchr/testify/require"
)

// board is what we use of Grafana's dashboards. Grafana ignores fields that it does not know, so a misspelt one would
// go unnoticed.
type board struct {
	UID           string   `json:"uid"`
	Title         string   `json:"title"`
	Description   string   `json:"description"`
	Tags          []string `json:"tags"`
	SchemaVersion int      `json:"schemaVersion"`
	Editable      bool     `json:"editable"`
	Refresh       string   `json:"refresh"`
	Time          struct {
		From string `json:"from"`
		To   string `json:"to"`
	} `json:"time"`
	Annotations struct {
		List []struct{} `json:"list"`
	} `json:"annotations"`
	Links []struct {
		Type        string   `json:"type"`
		Title       string   `json:"title"`
		Tags        []string `json:"tags"`
		Icon        string   `json:"icon"`
		Tooltip     string   `json:"tooltip"`
		TargetBlank bool     `json:"targetBlank"`
		AsDropdown  bool     `json:"asDropdown"`
		IncludeVars bool     `json:"includeVars"`
		KeepTime    bool     `json:"keepTime"`
	} `json:"links"`
	Templating struct {
		List []struct {
			Name       string     `json:"name"`
			Label      string     `json:"label"`
			Type       string     `json:"type"`
			DataSource dataSource `json:"datasource"`
			Refresh    int        `json:"refresh"`
			Sort       int        `json:"sort"`
			Query      any        `json:"query"`
		} `json:"list"`
	} `json:"templating"`
	Panels []panel `json:"panels"`
}

type dataSource struct {
	Type string `json:"type"`
	UID  string `json:"uid"`
}

type panel struct {
	ID          int        `json:"id"`
	Type        string     `json:"type"`
	Title       string     `json:"title"`
	Description string     `json:"description"`
	DataSource  dataSource `json:"datasource"`
	Place       struct {
		X int `json:"x"`
		Y int `json:"y"`
		W int `json:"w"`
		H int `json:"h"`
	} `json:"gridPos"`
	FieldConfig struct {
		Defaults struct {
			Unit       string   `json:"unit"`
			Min        *float64 `json:"min"`
			Max        *float64 `json:"max"`
			Thresholds struct {
				Mode  string `json:"mode"`
				Steps []struct {
					Color string   `json:"color"`
					Value *float64 `json:"value"`
				} `json:"steps"`
			} `json:"thresholds"`
			Custom struct {
				ThresholdsStyle struct {
					Mode string `json:"mode"`
				} `json:"thresholdsStyle"`
			} `json:"custom"`
		} `json:"defaults"`
		Overrides []struct{} `json:"overrides"`
	} `json:"fieldConfig"`
	Options struct {
		ColorMode     string `json:"colorMode"`
		GraphMode     string `json:"graphMode"`
		TextMode      string `json:"textMode"`
		ReduceOptions struct {
			Calcs []string `json:"calcs"`
		} `json:"reduceOptions"`
	} `json:"options"`
	Targets []struct {
		RefID   string `json:"refId"`
		Expr    string `json:"expr"`
		Legend  string `json:"legendFormat"`
		Instant bool   `json:"instant"`
		// Interval is the least step of the graph. $__rate_interval is at least four times as long.
		Interval string `json:"interval"`
	} `json:"targets"`
}

func readBoards(t *testing.T) (boards []board) {
	t.Helper()
	names, err := filepath.Glob("grafana/*.json")
	require.NoError(t, err)
	require.Len(t, names, 5)
	for _, name := range names {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		var b board
		require.NoError(t, json.Unmarshal(text, &b, json.RejectUnknownMembers(true)), name)
		boards = append(boards, b)
	}
	return boards
}

var (
	fixedWindow = regexp.MustCompile(`\[[^$].*?\]`)
	// oneInstallation must be at every selector, or a board would add up what belongs to different installations.
	oneInstallation = metricsql.LabelFilter{Label: "installation", Value: "$installation"}
)

func TestBoardsAskForSeriesThatExist(t *testing.T) {
	known := knownSeries(t)
	for _, b := range readBoards(t) {
		for _, p := range b.Panels {
			require.NotEmpty(t, p.Targets, p.Title)
			for _, target := range p.Targets {
				require.Empty(t, fixedWindow.FindString(target.Expr),
					"%s: a window of fixed length is wrong for other scales: take $__rate_interval", p.Title)
				expr := fill(target.Expr, "5m")
				require.Empty(t, mistakes(expr, known), "%s: %s", p.Title, expr)
				q, err := parseQuery(expr)
				require.NoError(t, err)
				for _, filters := range q.selectors {
					require.Contains(t, filters, oneInstallation, "%s mixes installations", p.Title)
				}
			}
		}
	}
}

func TestBoardsAreLaidOut(t *testing.T) {
	const columns = 24 // of Grafana's grid
	uids := map[string]bool{}
	for _, b := range readBoards(t) {
		require.False(t, uids[b.UID], "two boards are called %s", b.UID)
		uids[b.UID] = true
		ids, taken := map[int]string{}, map[[2]int]string{}
		for _, p := range b.Panels {
			require.Empty(t, ids[p.ID], "%s has the id of another panel", p.Title)
			ids[p.ID] = p.Title
			require.NotEmpty(t, p.Description, "%s explains nothing", p.Title)
			require.LessOrEqual(t, p.Place.X+p.Place.W, columns, p.Title)
			for x := range p.Place.W {
				for y := range p.Place.H {
					cell := [2]int{p.Place.X + x, p.Place.Y + y}
					require.Empty(t, taken[cell], "%s lies on another panel", p.Title)
					taken[cell] = p.Title
				}
			}
		}
	}
}

// fill puts values in the place of Grafana's variables, but for $installation.
func fill(expr, window string) string {
	return strings.NewReplacer("$__rate_interval", window, "$__range", window).Replace(expr)
}
