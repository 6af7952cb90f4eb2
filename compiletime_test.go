//go:build lint

package chasqui_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Go compiles the methods of a generic type again in each package that can reach the type through the fields and
// method signatures of what it uses. It also compiles the generic functions that an inlinable function calls. So one
// harmless method can add seconds to each of dozens of packages. "go build -debug-actiongraph=FILE" shows the times.
func TestGenericCodeIsCompiledInFewPackages(t *testing.T) {
	t.Parallel()
	packages := compiledPackages(t)
	with := func(symbol string) (names []string) {
		for _, p := range packages {
			if bytes.Contains(p.code, []byte(symbol)) {
				names = append(names, p.name)
			}
		}
		return names
	}
	ownersOfQueues := []string{
		"backend/queue", "backend/leaderless", "backend/slot", "backend/server", "cmd/chasqui/export", "cmd/chasqui/daemon",
		"backend/stoppedslot", "backend/segmentkeeper", "frontend/frontendtest",
	}
	assert.ElementsMatch(t, ownersOfQueues,
		with("/sorted.(*Set[go.shape."), "only the owners of a queue.State may compile its sets: see backend/queue/doc.go")
	ownersOfCatalogs := []string{
		"metadata/catalog", "metadata/server", "cmd/chasqui/export", "cmd/chasqui/daemon", "frontend/frontendtest",
	}
	assert.ElementsMatch(t, ownersOfCatalogs,
		with("btree.(*BTreeG[*"+modulePrefix(t)+"metadata/catalog."), "only the owners of a Catalog may compile its trees")

	sorting := with("slices.pdqsort")
	require.NotEmpty(t, sorting, "the standard library has renamed its sorting function")
	for _, p := range packages {
		if slices.Contains(sorting, p.name) && !bytes.Contains(p.source, []byte("slices.Sort")) {
			t.Errorf("%s compiles a generic sort that it does not call: an imported method or inlinable function does",
				p.name)
		}
	}
}

// compiledPackage is one of the project's packages in the binary, or in the fixtures of the frontend's tests.
type compiledPackage struct {
	name         string // without the name of the module
	source, code []byte
}

func compiledPackages(t *testing.T) (packages []compiledPackage) {
	listed := goList(t, "-deps", "-export", "-json=ImportPath,Dir,GoFiles,Export",
		"./cmd/chasqui", "./frontend/services/servicetest")
	prefix := modulePrefix(t)
	for decoder := json.NewDecoder(strings.NewReader(listed)); decoder.More(); {
		var entry struct {
			ImportPath, Dir, Export string
			GoFiles                 []string
		}
		require.NoError(t, decoder.Decode(&entry))
		name, ours := strings.CutPrefix(entry.ImportPath, prefix)
		if !ours {
			continue
		}
		code, err := os.ReadFile(entry.Export)
		require.NoError(t, err)
		p := compiledPackage{name: name, code: code}
		for _, file := range entry.GoFiles {
			text, err := os.ReadFile(filepath.Join(entry.Dir, file))
			require.NoError(t, err)
			p.source = append(p.source, text...)
		}
		packages = append(packages, p)
	}
	return packages
}

// modulePrefix returns what the import paths of the project begin with. "make module" changes it.
func modulePrefix(t *testing.T) string { return strings.TrimSpace(goList(t, "-m")) + "/" }

func goList(t *testing.T, args ...string) string {
	t.Helper()
	var problems bytes.Buffer
	list := exec.Command("go", append([]string{"list"}, args...)...)
	list.Stderr = &problems
	listed, err := list.Output()
	require.NoError(t, err, "%s", &problems)
	return string(listed)
}
