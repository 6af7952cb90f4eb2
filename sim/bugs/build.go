package bugs

import (
	"cmp"
	_ "embed" // for goflags.txt
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// ForSimulator is the environment in which the go command builds for the simulator.
var ForSimulator = []string{"GOOS=wasip1", "GOARCH=wasm"}

//go:embed goflags.txt
var goFlags string

// sharedFlags returns the flags with which the Makefile compiles too.
func sharedFlags() (flags []string) {
	for line := range strings.Lines(goFlags) {
		if strings.HasPrefix(line, "-") {
			flags = append(flags, strings.TrimSpace(line))
		}
	}
	return flags
}

// Build builds the product for the simulator, that is for wasip1, with the Aids and with bugs planted: source is its
// folder, workDir one for what Overlay writes, out the file to make. Errors come from Overlay or from the compiler.
func Build(source, workDir, out string, names ...string) error {
	return build(source, workDir, out, CompileForSimulator, append(Aids(), names...))
}

// BuildNative builds the product for this machine, with bugs planted: Build says the rest.
func BuildNative(source, workDir, out string, names ...string) error {
	native := func(source, out, overlay string) error { return Compile(source, out, nil, "-overlay", overlay) }
	return build(source, workDir, out, native, names)
}

// BuildRelease builds a released version as it was, from the history of the repository in the folder source.
// environment can say for which system.
func BuildRelease(source, workDir, out, commit string, environment ...string) error {
	const extract = `git archive --output "$1/release.tar" "$0" && tar -x -C "$1" -f "$1/release.tar"`
	files := exec.Command("sh", "-c", extract, commit, workDir)
	files.Dir = source
	if text, err := files.CombinedOutput(); err != nil {
		return fmt.Errorf("release %s is not in the history of %s: %w\n%s", commit, source, err, text)
	}
	return Compile(workDir, out, environment)
}

func build(source, workDir, out string, compile func(source, out, overlay string) error, names []string) error {
	overlay, err := Overlay(source, workDir, names...)
	if err != nil {
		return err
	}
	if err := compile(source, out, overlay); err != nil {
		return fmt.Errorf("with %v: %w", names, err)
	}
	return nil
}

// Compile builds the product with flags of the go command.
func Compile(source, out string, environment []string, flags ...string) error {
	out, err := filepath.Abs(out)
	if err != nil {
		return fmt.Errorf("find %s: %w", out, err)
	}
	args := slices.Concat([]string{"build", "-buildvcs=false", "-ldflags=-w", "-o", out}, sharedFlags(), flags)
	command := exec.Command("go", append(args, "./cmd/chasqui")...)
	command.Dir = source
	command.Env = append(os.Environ(), environment...)
	if text, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("build chasqui: %w\n%s", err, text)
	}
	return nil
}

// Sources returns the files of Go that the program for the simulator has from the product's folder, as they are called
// there. source is that folder's absolute path.
func Sources(source string) (files []string, err error) { return sourcesFor(source, ForSimulator) }

// sourcesFor is Sources for the system that some variables of the environment name.
func sourcesFor(source string, system []string) (files []string, err error) {
	const format = `{{if .Module}}{{$d := .Dir}}{{range .GoFiles}}{{$d}}/{{.}}
{{end}}{{end}}`
	list := exec.Command("go", "list", "-deps", "-f", format, "./cmd/chasqui")
	list.Dir = source
	list.Env = append(list.Environ(), system...) // with PWD, so that the paths begin with source
	listed, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("list the source files: %w", err)
	}
	for path := range strings.Lines(string(listed)) {
		if file, ok := strings.CutPrefix(strings.TrimSpace(path), source+"/"); ok {
			files = append(files, file)
		}
	}
	return files, nil
}

// ErrSkipped means that the Test of a bug cannot run on this machine, for example without a browser.
var ErrSkipped = errors.New("its test is skipped on this machine")

// FoundByTest reports whether the Test of a bug fails if the bug is planted. Errors: ErrSkipped, or those of Overlay
// and the compiler.
func FoundByTest(source, workDir string, bug *Bug) (found bool, err error) {
	overlay, err := Overlay(source, workDir, bug.Name)
	if err != nil {
		return false, err
	}
	args := []string{"test", "-v", "-vet=off", "-overlay", overlay, "-run", "^" + bug.Test + "$"}
	args = append(args, sharedFlags()...)
	command := exec.Command("go", append(args, "./"+cmp.Or(bug.Package, path.Dir(bug.Hunks[0].File)))...)
	command.Dir = source
	command.Env = append(os.Environ(), "CGO_ENABLED=0") // as in the Makefile
	text, err := command.CombinedOutput()
	if err != nil && !strings.Contains(string(text), "--- FAIL: "+bug.Test) {
		return false, fmt.Errorf("run %s with %s: %w\n%s", bug.Test, bug.Name, err, text)
	}
	if err == nil && strings.Contains(string(text), "--- SKIP: "+bug.Test) {
		return false, ErrSkipped
	}
	return err != nil, nil
}
