package adminserver

import (
	"bytes"
	"context"
	"io/fs"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/metrics"
)

// TestEveryMetricIsShown looks for the names of the table in the product's source.
func TestEveryMetricIsShown(t *testing.T) {
	page := metrics.NewPage()
	addRuntime(page)
	var text bytes.Buffer
	_, err := page.WriteTo(&text)
	require.NoError(t, err)
	require.NoError(t, fs.WalkDir(os.DirFS("../../.."), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == "bin" || name == ".git" || name == "sim" || name == "node/metrics"):
			return fs.SkipDir
		case path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := os.ReadFile(path.Join("../../..", name))
		text.Write(source)
		return err
	}))
	for _, m := range metrics.Table {
		require.True(t, bytes.Contains(text.Bytes(), []byte(m.Name)), m.Name)
	}
}

func TestAGapFailsOnlyTheProbeThatAsksForIt(t *testing.T) {
	passes := func(context.Context) (bool, string) { return true, "" }
	s := &Server{roles: 1, processes: []Process{{Ready: passes, Serving: passes, Gap: func() string { return "9 MiB" }}}}
	for query, want := range map[string]int{"": 200, "servingz": 200, "whole": 503, "servingz&whole": 503} {
		answer := httptest.NewRecorder()
		s.showReady(answer, httptest.NewRequest("GET", "/readyz?"+query, nil))
		require.Equal(t, want, answer.Code, query)
	}
}
