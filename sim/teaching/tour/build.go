package tour

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"chasqui/sim/bugs"
)

// counted are the folders whose blocks are recorded. Of these, the simulator alone needs uncounted.
var (
	counted   = []string{"backend/", "frontend/", "metadata/", "node/"}
	uncounted = []string{"node/virtual/", "backend/applylog/"}
)

// Build makes a program for the simulator that says what it runs. The sources stay as they are: the compiler gets
// others in their place. work keeps these, so that the next build compiles only what has changed.
func Build(source, work, out string) error {
	files, err := sources(source)
	if err != nil {
		return err
	}
	tool, err := exec.Command("go", "tool", "-n", "cover").Output()
	if err != nil {
		return fmt.Errorf("find the cover tool: %w", err)
	}
	if err := os.MkdirAll(work, 0o755); err != nil {
		return fmt.Errorf("create a build directory: %w", err)
	}
	replaced := map[string]string{}
	for _, file := range files {
		name := "tour_" + strings.NewReplacer("/", "_", ".", "_").Replace(file)
		path := filepath.Join(source, file)
		text, err := exec.Command(strings.TrimSpace(string(tool)), "-mode=atomic", "-var="+name, path).Output()
		if err != nil {
			return fmt.Errorf("put counters into %s: %w", file, err)
		}
		text = bytes.Replace(text, []byte(`"sync/atomic"`), []byte(`"chasqui/sim/teaching/tour/recorder"`), 1)
		text = fmt.Appendf(text, "\nfunc init() { _cover_atomic_.Register(%q, %s.Count[:], %[2]s.Pos[:]) }\n", file, name)
		replaced[path] = filepath.Join(work, name+".go")
		if err := os.WriteFile(replaced[path], text, 0o644); err != nil {
			return fmt.Errorf("write a changed file: %w", err)
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replaced})
	if err != nil {
		return fmt.Errorf("encode the overlay: %w", err)
	}
	overlay := filepath.Join(work, "overlay.json")
	if err := os.WriteFile(overlay, text, 0o644); err != nil {
		return fmt.Errorf("write the overlay: %w", err)
	}
	return bugs.Compile(source, out, bugs.ForSimulator, "-overlay", overlay)
}

// sources returns the files that are recorded, as they are called in the source's folder.
func sources(source string) ([]string, error) {
	files, err := bugs.Sources(source)
	return slices.DeleteFunc(files, func(file string) bool {
		isIn := func(folder string) bool { return strings.HasPrefix(file, folder) }
		return !slices.ContainsFunc(counted, isIn) || slices.ContainsFunc(uncounted, isIn)
	}), err
}
