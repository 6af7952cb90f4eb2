package adminserver

import (
	"bytes"
	"io/fs"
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
