// Package playground makes the page in which people inject faults into a cluster: the simulator and the product run in
// their browser.
//
// The directory page has the parts of the page, in the order in which Write puts them together. hypervisor.js runs the
// programs, programs.js loads them, address.js reads and writes links, and run.js has the run that the page shows.
// experiments.js lists the guided experiments, and trial.js conducts one. The other scripts are the parts that a reader
// sees, and main.js draws them.
package playground

import (
	"bytes"
	"compress/gzip"
	"embed"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"chasqui/frontend/services/console/page"
	"chasqui/sim/wasi/tighten"
)

//go:embed page
var files embed.FS

// scripts are in order: each uses only what stands before it when it is loaded.
var scripts = []string{
	"hypervisor.js", "programs.js", "address.js", "run.js", "picture.js", "controls.js", "facts.js", "message.js",
	"settings.js", "verdict.js", "experiments.js", "trial.js", "main.js",
}

// The pages that Write makes. IndexFile needs a server, because browsers load no other files from a disk. WholeFile has
// everything in it, and starts more slowly.
const (
	IndexFile = "index.html"
	WholeFile = "playground.html"
)

// Program is a program that the page runs. Name is "playground" for the simulator, "chasqui" for the product, and a
// name of Mistakes for the product with that.
type Program struct {
	Name string
	Wasm []byte
}

var mistakes = regexp.MustCompile(`mistake: '([^']+)'`)

// Mistakes returns the mistakes of package sim/bugs that experiments need.
func Mistakes() (names []string) {
	for _, found := range mistakes.FindAllStringSubmatch(read("experiments.js"), -1) {
		names = append(names, found[1])
	}
	return names
}

// Write makes the folder dir. lessons is the address of the index of lessons, relative to it.
func Write(dir, lessons string, programs ...Program) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("create the directory of the playground: %w", err)
	}
	var inside strings.Builder
	written := map[string]string{}
	for _, program := range programs {
		wasm := program.Wasm
		if program.Name != "playground" { // the hosts' program then starts much faster, and the simulator does not
			var err error
			if wasm, err = tighten.Rewrite(wasm); err != nil {
				return fmt.Errorf("rewrite %s: %w", program.Name, err)
			}
		}
		small, err := compress(wasm)
		if err != nil {
			return fmt.Errorf("compress %s: %w", program.Name, err)
		}
		text := base64.StdEncoding.EncodeToString(small)
		if slices.Contains(Mistakes(), program.Name) {
			written[program.Name+".js"] = "mistakenProgram = '" + text + "';\n"
			continue
		}
		name := program.Name + ".wasm.gz"
		written[name] = string(small)
		fmt.Fprintf(&inside, "<script type=\"text/plain\" id=%q>%s</script>\n", name, text)
	}
	written[IndexFile], written[WholeFile] = fill(lessons, ""), fill(lessons, inside.String())
	for name, content := range written {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			return fmt.Errorf("write the playground: %w", err)
		}
	}
	return nil
}

func compress(program []byte) ([]byte, error) {
	var small bytes.Buffer
	w, err := gzip.NewWriterLevel(&small, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(program); err != nil {
		return nil, err
	}
	err = w.Close()
	return small.Bytes(), err
}

// fill returns the page, with programs if they are to be in it.
func fill(lessons, programs string) string {
	script := page.Script("template.js", "glossary.js", "cluster.js", "scene.js", "projector.js")
	for _, name := range scripts {
		script += read(name)
	}
	return strings.NewReplacer(
		"{{STYLE}}", page.Style("colours.css", "glossary.css", "cluster.css", "scene.css")+read("style.css"),
		"{{LESSONS}}", lessons, "{{PROGRAMS}}", programs, "{{SCRIPT}}", script,
	).Replace(read("page.html"))
}

// read returns a part of the page. A name that is not there is a mistake in this package.
func read(name string) string {
	content, err := files.ReadFile("page/" + name)
	if err != nil {
		panic(err)
	}
	return string(content)
}
