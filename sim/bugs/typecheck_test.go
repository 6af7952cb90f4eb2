//go:build lint

package bugs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestEveryBugTypeChecks finds patches that still fit, but use a name or a type that has changed. It checks the
// packages that each bug changes, as they are built for its hunt. It compiles nothing, so it is fast enough for the
// gate, even with an empty build cache.
func TestEveryBugTypeChecks(t *testing.T) {
	t.Run("for the simulator", func(t *testing.T) {
		t.Parallel()
		product := loadProduct(t, "wasip1", "wasm", Aids())
		for _, bug := range catalogue(t) {
			if bug.Rule != "" || bug.Aid() {
				assert.NoError(t, product.checkWith(t, &bug), bug.Name)
			}
		}
	})
	t.Run("for tests", func(t *testing.T) {
		t.Parallel()
		product := loadProduct(t, "linux", "amd64", nil)
		for _, bug := range catalogue(t) {
			if bug.Test != "" {
				assert.NoError(t, product.checkWith(t, &bug), bug.Name)
			}
		}
		hunk := Hunk{File: "node/wal/doc.go", Old: "package wal\n", New: "package wal\nfunc f() { renamed() }\n"}
		broken := Bug{Hunks: []Hunk{hunk}}
		require.ErrorContains(t, product.checkWith(t, &broken), "undefined: renamed")
	})
}

// listedPackage is what "go list" says of a package.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles, Deps   []string
	// ImportMap has the paths of the packages that the standard library vendors.
	ImportMap map[string]string
}

// product is the source for one system, and the results that the checks of all bugs share.
type product struct {
	planted   []string // the names of the patches that overlay has
	overlay   *overlay
	sizes     types.Sizes
	listed    map[string]*listedPackage // by import path
	pathOfDir map[string]string
	positions *token.FileSet
	parsed    map[string]*ast.File      // by the file that was read
	checked   map[string]*types.Package // the packages that no bug has affected, by import path
}

func loadProduct(t *testing.T, system, architecture string, planted []string) *product {
	o, err := newOverlay(moduleDir, t.TempDir(), planted)
	require.NoError(t, err)
	require.NoError(t, o.addRaft())
	overlayJSON, err := o.write()
	require.NoError(t, err)

	// A patch may import a package that the product does not. With -e, packages for other systems are no error.
	list := exec.Command("go", "list", "-e", "-deps", "-overlay", overlayJSON,
		"-json=ImportPath,Dir,GoFiles,Deps,ImportMap", "std", "./...")
	list.Dir = o.moduleDir
	list.Env = append(list.Environ(), "GOOS="+system, "GOARCH="+architecture, "CGO_ENABLED=0")
	list.Stderr = os.Stderr
	output, err := list.Output()
	require.NoError(t, err)

	p := &product{
		planted: planted, overlay: o, sizes: types.SizesFor("gc", architecture),
		listed: map[string]*listedPackage{}, pathOfDir: map[string]string{}, positions: token.NewFileSet(),
		parsed: map[string]*ast.File{}, checked: map[string]*types.Package{"unsafe": types.Unsafe},
	}
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		listed := new(listedPackage)
		require.NoError(t, decoder.Decode(listed))
		p.listed[listed.ImportPath] = listed
		p.pathOfDir[listed.Dir] = listed.ImportPath
	}
	return p
}

// checkWith returns the type errors in the packages that a bug changes.
func (p *product) checkWith(t *testing.T, bug *Bug) error {
	v := &variant{product: p, overlay: p.overlay.cloneInto(t.TempDir()), checked: map[string]*types.Package{}}
	if !slices.Contains(p.planted, bug.Name) {
		if err := v.overlay.plant(bug); err != nil {
			return err
		}
	}
	for _, hunk := range bug.Hunks {
		file, err := v.overlay.pathOf(hunk)
		if err != nil {
			return err
		}
		listed := p.listed[p.pathOfDir[filepath.Dir(file)]]
		if listed == nil || !slices.Contains(listed.GoFiles, filepath.Base(file)) {
			return fmt.Errorf("%s is not built for this system", hunk.File)
		}
		v.changed = append(v.changed, listed.ImportPath)
	}
	for _, path := range v.changed {
		if _, err := v.check(path); err != nil {
			return err
		}
	}
	return nil
}

// variant is the product with one bug.
type variant struct {
	product *product
	overlay *overlay
	changed []string                  // import paths
	checked map[string]*types.Package // the changed packages, and those that depend on them
}

// check returns the types of a package. It skips the bodies of functions, unless the bug changes the package.
// importers are the packages whose checks wait for this one.
func (v *variant) check(path string, importers ...string) (*types.Package, error) {
	listed := v.product.listed[path]
	if listed == nil {
		return nil, fmt.Errorf("there is no package %s", path)
	}
	isChanged := slices.Contains(v.changed, path)
	dependsOn := func(changed string) bool { return slices.Contains(listed.Deps, changed) }
	cache := v.product.checked
	if isChanged || slices.ContainsFunc(v.changed, dependsOn) {
		cache = v.checked
	}
	if cache[path] != nil {
		return cache[path], nil
	}
	if slices.Contains(importers, path) {
		return nil, fmt.Errorf("import cycle: %v", importers)
	}

	files, err := v.parse(listed)
	if err != nil {
		return nil, err
	}
	var problems []error
	config := types.Config{
		IgnoreFuncBodies: !isChanged,
		Sizes:            v.product.sizes,
		Error:            func(err error) { problems = append(problems, err) },
		Importer: importerFunc(func(imported string) (*types.Package, error) {
			return v.check(cmp.Or(listed.ImportMap[imported], imported), append(importers, path)...)
		}),
	}
	checked, err := config.Check(path, v.product.positions, files, nil)
	if err != nil {
		return nil, errors.Join(problems...)
	}
	cache[path] = checked
	return checked, nil
}

// parse returns the files of a package, with those that the bug adds to it.
func (v *variant) parse(listed *listedPackage) (files []*ast.File, err error) {
	var paths []string
	for _, name := range listed.GoFiles {
		paths = append(paths, filepath.Join(listed.Dir, name))
	}
	for path := range v.overlay.Replace {
		isNew := v.product.overlay.Replace[path] == "" && !slices.Contains(paths, path)
		if isNew && filepath.Dir(path) == listed.Dir {
			paths = append(paths, path)
		}
	}
	parsed := v.product.parsed
	for _, path := range paths {
		source := cmp.Or(v.overlay.Replace[path], path)
		if parsed[source] == nil {
			text, err := v.overlay.read(path)
			if err != nil {
				return nil, err
			}
			file, err := parser.ParseFile(v.product.positions, path, text, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			parsed[source] = file
		}
		files = append(files, parsed[source])
	}
	return files, nil
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }
