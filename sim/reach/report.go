package reach

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
)

// part is some code of the product. Each path is a directory with all that is below it, or a pattern of file names.
type part struct {
	name  string
	paths []string
}

func (p part) has(f *file) bool {
	return isIn(f.name, p.paths...) || slices.ContainsFunc(p.paths, func(pattern string) bool {
		matches, _ := path.Match(pattern, f.name) // a malformed pattern matches nothing, which a test notices
		return matches
	})
}

// vital are the parts in which a mistake can lose a message. Seeds must enter each of their functions, unless
// ExcusesFile has it.
var vital = []part{
	{"backend", []string{"backend"}},
	{"metadata", []string{"metadata"}},
	{"node/{replication,wal,rpc,secure}", []string{"node/replication", "node/wal", "node/rpc", "node/secure"}},
	{"topics", []string{"frontend/services/topics"}},
	{"push", []string{"frontend/services/push"}},
	{"sources", []string{"frontend/services/source"}},
	{"webhooks", []string{"frontend/services/webhook"}},
	{"encryption", []string{"frontend/encryption"}},
	{"the runtime of serve", []string{"cmd/chasqui/lifecycle", "cmd/chasqui/datadir", "cmd/chasqui/daemon/serve*.go"}},
}

func isVital(f *file) bool {
	return slices.ContainsFunc(vital, func(p part) bool { return p.has(f) })
}

// The files that Write makes.
const (
	PageFile      = "index.html"
	FunctionsFile = "never-entered.txt"
	coverFile     = "cover.out"
)

// Report prints how much of each package and of each vital part has run. Then it compares the functions that were never
// entered with ExcusesFile.
func (p *Profile) Report(w io.Writer) error {
	excuses, err := readExcuses(p.source)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(p.files, func(f *file) bool { return slices.Contains(f.ran, 1) }) {
		return errors.New("no code has run, or the binaries are not instrumented")
	}
	excused := map[symbol]bool{}
	for _, e := range excuses {
		for _, s := range e.functions {
			excused[s] = true
		}
	}
	var text bytes.Buffer
	if list := p.list(func(f *file, fn function) bool {
		return isVital(f) && !f.entered(fn) && !excused[symbol{f.folder(), fn.name}]
	}); list != "" {
		fmt.Fprintf(&text, "Functions that can lose a message, were never entered, and are not in %s:\n%s\n",
			ExcusesFile, list)
	}
	if list := p.list(func(f *file, fn function) bool {
		return f.entered(fn) && excused[symbol{f.folder(), fn.name}]
	}); list != "" {
		fmt.Fprintf(&text, "Functions that were entered, and should be removed from %s:\n%s\n", ExcusesFile, list)
	}
	if _, err := text.WriteTo(w); err != nil {
		return err
	}
	return p.table(w, excused)
}

// table prints the figures. Those of the vital parts come last, which is what people see of a long output.
func (p *Profile) table(w io.Writer, excused map[symbol]bool) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	row := func(name string, has func(*file) bool) {
		ran, statements, never, unexcused := 0, 0, 0, 0
		for _, f := range p.files {
			if !has(f) {
				continue
			}
			for i, b := range f.blocks {
				ran, statements = ran+int(f.ran[i])*b.statements, statements+b.statements
			}
			for _, fn := range f.functions {
				if f.entered(fn) {
					continue
				}
				if never++; !excused[symbol{f.folder(), fn.name}] {
					unexcused++
				}
			}
		}
		if statements > 0 {
			perMille := 1000 * ran / statements // rounded down, so that a goal is not reached too early
			fmt.Fprintf(table, "%s\t%3d.%d %%\t%5d of %5d\t%d\t%d\n", name, perMille/10, perMille%10, ran, statements,
				never, unexcused)
		}
	}
	const columns = "\tRUN\tSTATEMENTS\tFUNCTIONS NEVER ENTERED\tWITHOUT A REASON\n"
	fmt.Fprint(table, "PACKAGE"+columns)
	folders := map[string]bool{}
	for _, f := range p.files {
		folders[f.folder()] = true
	}
	for _, folder := range slices.Sorted(maps.Keys(folders)) {
		row(folder, func(f *file) bool { return f.folder() == folder })
	}
	row("the product", func(*file) bool { return true })
	fmt.Fprint(table, "\nWHAT CAN LOSE A MESSAGE"+columns)
	for _, part := range vital {
		row(part.name, part.has)
	}
	row(fmt.Sprintf("together, in %d seeds", len(p.seeds)), isVital)
	return table.Flush()
}

// list returns some functions, on a line for each file.
func (p *Profile) list(wanted func(*file, function) bool) string {
	var lines []string
	for _, f := range p.files {
		var names []string
		for _, fn := range f.functions {
			if wanted(f, fn) {
				names = append(names, fn.name)
			}
		}
		if names != nil {
			lines = append(lines, fmt.Sprintf("\t%s: %s\n", f.name, strings.Join(names, " ")))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// Write writes into a folder all functions that were never entered, a profile for "go tool cover", and its page of the
// source.
func (p *Profile) Write(folder string) error {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return fmt.Errorf("find the directory for the report: %w", err)
	}
	never := p.list(func(f *file, fn function) bool { return !f.entered(fn) })
	cover := []byte("mode: set\n")
	for _, f := range p.files {
		for i, b := range f.blocks {
			cover = fmt.Appendf(cover, "./%s:%d.%d,%d.%d %d %d\n", f.name, b.line, b.column, b.endLine, b.endColumn,
				b.statements, f.ran[i])
		}
	}
	if err := errors.Join(
		os.WriteFile(filepath.Join(folder, FunctionsFile), []byte(never), 0o644),
		os.WriteFile(filepath.Join(folder, coverFile), cover, 0o644),
	); err != nil {
		return err
	}
	tool, err := findCoverTool()
	if err != nil {
		return err
	}
	_, err = tool.run(p.source, "-html", filepath.Join(folder, coverFile), "-o", filepath.Join(folder, PageFile))
	return err
}
