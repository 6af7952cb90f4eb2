//go:build unix

package drill

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/localcluster"
)

// Read returns the content of a file.
func (d *Drill) Read(name string) string {
	content, err := os.ReadFile(name)
	require.NoError(d, err)
	return string(content)
}

// EachFile harms all files that match a pattern. There must be at least one.
func (d *Drill) EachFile(pattern string, harm func(name string) error) {
	d.Helper()
	names, err := filepath.Glob(pattern)
	require.NoError(d, err)
	require.NotEmpty(d, names, pattern)
	for _, name := range names {
		require.NoError(d, harm(name))
	}
}

// ReadRecordedCluster returns the cluster.json of a data folder.
func ReadRecordedCluster(t *testing.T, data string) *localcluster.File {
	text, err := os.ReadFile(filepath.Join(data, "cluster.json"))
	require.NoError(t, err)
	var cluster localcluster.File
	require.NoError(t, json.Unmarshal(text, &cluster))
	return &cluster
}
