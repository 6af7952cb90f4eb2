// Package reach measures code coverage: which code of the product simulated runs execute. "make reach" writes the
// report bin/reach/index.html, which shows code that did not run in red.
//
// [Build] makes the program for the simulator, with the simulator's standard patches, and gives each block of code a
// byte that the block sets. The simulator reads these bytes from the memory of each program that exits or is killed.
// The counters of "go build -cover" would not do, because a killed program cannot write them. Servers and the commands
// of operators count alike. Programs of other versions have no such bytes, and do not count.
//
// The output names each function that can lose a message and was never entered, unless never-entered.txt lists it with
// a reason and a test.
package reach

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chasqui/sim/bugs"
)

// counted are the folders of the product. Of these, only simulated hosts run uncounted.
var counted = []string{"backend", "cmd", "frontend", "metadata", "node"}

const uncounted = "node/virtual"

// Build makes a program that marks the blocks that it runs, and returns an empty profile for it. It takes the same
// arguments as bugs.Build.
func Build(source, workDir, out string) (*Profile, error) {
	source, err := filepath.Abs(source)
	if err != nil {
		return nil, fmt.Errorf("find the source directory: %w", err)
	}
	names, err := bugs.Sources(source)
	if err != nil {
		return nil, err
	}
	overlayJSON, err := bugs.Overlay(source, workDir, bugs.Aids()...)
	if err != nil {
		return nil, err
	}
	var overlay struct{ Replace map[string]string }
	if err := readJSON(overlayJSON, &overlay); err != nil {
		return nil, err
	}
	tool, err := findCoverTool()
	if err != nil {
		return nil, err
	}
	p := &Profile{source: source}
	for _, name := range names {
		if !isIn(name, counted...) || isIn(name, uncounted) {
			continue
		}
		path := filepath.Join(source, name)
		f, code, err := tool.instrument(name, path, overlay.Replace[path])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		overlay.Replace[path] = filepath.Join(workDir, f.variable()+".go")
		if err := os.WriteFile(overlay.Replace[path], code, 0o644); err != nil {
			return nil, fmt.Errorf("write a changed file: %w", err)
		}
		p.files = append(p.files, f)
	}
	if err := writeJSON(overlayJSON, overlay); err != nil {
		return nil, err
	}
	if err := bugs.CompileForSimulator(source, out, overlayJSON); err != nil {
		return nil, err
	}
	wasm, err := os.ReadFile(out)
	if err != nil {
		return nil, fmt.Errorf("read the binary: %w", err)
	}
	p.program = fmt.Sprintf("%x", sha256.Sum256(wasm))
	return p, nil
}

// isIn reports whether a file or a package is in one of some folders, or below.
func isIn(name string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(name+"/", folder+"/") })
}

// coverTool is the path of the program behind "go tool cover".
type coverTool string

func findCoverTool() (coverTool, error) {
	path, err := exec.Command("go", "tool", "-n", "cover").Output()
	if err != nil {
		return "", fmt.Errorf("find the cover tool: %w", err)
	}
	return coverTool(bytes.TrimSpace(path)), nil
}

func (t coverTool) run(folder string, arguments ...string) (string, error) {
	var complaint bytes.Buffer
	command := exec.Command(string(t), arguments...)
	command.Dir, command.Stderr = folder, &complaint
	output, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("the cover tool: %w: %s", err, bytes.TrimSpace(complaint.Bytes()))
	}
	return string(output), nil
}

// instrument returns the blocks of a file, and the code to compile in its place. patched is the copy that an aid has
// changed, "" if there is none. The blocks are always those of the original, so that an aid moves no line and adds no
// statement.
//
// Each file has its own variable, so the compiler's cache keeps the packages that have not changed:
//
//	magic (8 bytes) | hash of the file's name (8) | one byte for each block
func (t coverTool) instrument(name, path, patched string) (f *file, code []byte, err error) {
	f = &file{name: name}
	if f.functions, err = readFunctions(path); err != nil {
		return nil, nil, err
	}
	text, blocks, err := t.split(path, f.variable())
	if err != nil {
		return nil, nil, err
	}
	f.blocks, f.ran = blocks, make([]byte, len(blocks))
	if patched != "" {
		if text, blocks, err = t.split(patched, f.variable()); err != nil {
			return nil, nil, err
		}
		if len(blocks) != len(f.blocks) {
			return nil, nil, fmt.Errorf("an aid turns %d blocks of code into %d", len(f.blocks), len(blocks))
		}
	}
	return f, fmt.Appendf(nil, "%s\nvar %s = struct{ Mark [%d]byte; Count [%d]byte }{Mark: %#v}\n",
		text, f.variable(), markBytes, len(blocks), f.mark()), nil
}

// The lines of the table that the cover tool puts at the end of a file.
var (
	placeLine      = regexp.MustCompile(`(?m)^\s+(\d+), (\d+), (0x[0-9a-f]+), // \[\d+\]$`)
	statementsLine = regexp.MustCompile(`(?m)^\s+(\d+), // \d+$`)
)

// split returns the code of a file in which block n sets variable.Count[n], without the variable, and the blocks.
func (t coverTool) split(path, variable string) (code string, blocks []block, err error) {
	text, err := t.run("", "-mode=set", "-var="+variable, path)
	if err != nil {
		return "", nil, err
	}
	text = strings.TrimPrefix(text, "//line "+path+":1:1\n") // the program must not depend on its folder
	code, table, _ := strings.Cut(text, "\nvar "+variable+" = struct")
	places, statements := placeLine.FindAllStringSubmatch(table, -1), statementsLine.FindAllStringSubmatch(table, -1)
	if len(places) != strings.Count(code, variable+".Count[") || len(places) != len(statements) {
		return "", nil, errors.New("the cover tool wrote its table in an unknown format")
	}
	number := func(digits string) int {
		n, parsing := strconv.ParseInt(digits, 0, 64)
		err = errors.Join(err, parsing)
		return int(n)
	}
	for i, place := range places {
		columns := number(place[3])
		blocks = append(blocks, block{
			line: number(place[1]), column: columns & 0xffff, endLine: number(place[2]), endColumn: columns >> 16,
			statements: number(statements[i][1]),
		})
	}
	return code, blocks, err
}

func readJSON(path string, value any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, value); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// writeJSON replaces a file in one step: a run that is interrupted leaves the earlier one.
func writeJSON(path string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	if err := os.WriteFile(path+".new", text, 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
