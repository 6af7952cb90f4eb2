package bugs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// ErrDoesNotFit means that the lines that a hunk replaces are not in its file exactly once: the product has changed, or
// another patch of the same build has changed them already.
var ErrDoesNotFit = errors.New("the patch does not fit the source")

const (
	// raftModule is hashicorp/raft, which the product builds on. Patches may change it as well as the product.
	raftModule = "github.com/hashicorp/raft"
	// raftFolder is where the compiler finds the changed module: a folder of the product that only the overlay has.
	raftFolder = "hashicorp-raft"
)

// Overlay writes changed copies of the files that bugs change into workDir, and beside them a file for the -overlay
// flag of the go command, whose path it returns. moduleDir is the product's folder. Errors: ErrDoesNotFit, an unknown
// name, or the disk's.
func Overlay(moduleDir, workDir string, names ...string) (overlayJSON string, err error) {
	o, err := newOverlay(moduleDir, workDir, names)
	if err != nil {
		return "", err
	}
	return o.write()
}

// overlay is what the go command reads, and what is needed to make it.
type overlay struct {
	// Replace has the path of the file to read for the path of each file that is replaced.
	Replace map[string]string

	moduleDir, workDir string
	all                []Bug
	changed            int  // number of files written to workDir
	raft               bool // whether the overlay has hashicorp/raft
}

// newOverlay plants bugs.
func newOverlay(moduleDir, workDir string, names []string) (o *overlay, err error) {
	o = &overlay{Replace: map[string]string{}}
	if o.moduleDir, err = filepath.Abs(moduleDir); err != nil {
		return nil, fmt.Errorf("find the source directory: %w", err)
	}
	if o.workDir, err = filepath.Abs(workDir); err != nil {
		return nil, fmt.Errorf("find the work directory: %w", err)
	}
	if o.all, err = All(); err != nil {
		return nil, err
	}
	for _, name := range names {
		bug, err := among(o.all, name)
		if err != nil {
			return nil, err
		}
		if err := o.plant(&bug); err != nil {
			return nil, fmt.Errorf("bug %s: %w", name, err)
		}
	}
	return o, nil
}

func (o *overlay) plant(bug *Bug) error {
	for _, hunk := range bug.Hunks {
		if err := o.apply(hunk); err != nil {
			return err
		}
	}
	for _, file := range bug.Compiles {
		test := filepath.Join(o.moduleDir, filepath.FromSlash(file))
		if _, err := os.Stat(test); err != nil {
			return err
		}
		o.Replace[strings.TrimSuffix(test, "_test.go")+"_of_tests.go"] = test
	}
	return nil
}

func (o *overlay) apply(hunk Hunk) error {
	path, err := o.pathOf(hunk)
	if err != nil {
		return err
	}
	return o.change(path, hunk.Old, hunk.New)
}

// pathOf returns the path under which the compiler sees the file of a hunk.
func (o *overlay) pathOf(hunk Hunk) (string, error) {
	file := hunk.File
	if inRaft, ok := strings.CutPrefix(file, raftModule+"/"); ok {
		if err := o.addRaft(); err != nil {
			return "", err
		}
		file = raftFolder + "/" + inRaft
	}
	return filepath.Join(o.moduleDir, filepath.FromSlash(file)), nil
}

// change replaces lines of a file that are in it once.
func (o *overlay) change(path, old, becomes string) error {
	text, err := o.read(path)
	if err != nil {
		return err
	}
	if text, err = replaceOnce(path, text, old, becomes); err != nil {
		return err
	}
	return o.replace(path, text)
}

// read returns a file with the changes so far.
func (o *overlay) read(path string) (string, error) {
	text, err := os.ReadFile(cmp.Or(o.Replace[path], path))
	if err != nil {
		return "", fmt.Errorf("read the file to change (if it has moved, change its path in the patch): %w", err)
	}
	return string(text), nil
}

func replaceOnce(path, text, old, becomes string) (string, error) {
	// Both begin with the end of the line before, so that only whole lines match.
	text, old = "\n"+text, "\n"+old
	at := strings.Index(text, old)
	if at < 0 {
		return "", fmt.Errorf("%w: %s lacks these lines:%s", ErrDoesNotFit, path, old)
	}
	if at != strings.LastIndex(text, old) {
		return "", fmt.Errorf("%w: %s has these lines more than once, so the patch needs more context:%s",
			ErrDoesNotFit, path, old)
	}
	return text[1:at+1] + becomes + text[at+len(old):], nil
}

// replace has the compiler read a text instead of a file.
func (o *overlay) replace(path, text string) error {
	if filepath.Dir(o.Replace[path]) != o.workDir {
		o.Replace[path] = filepath.Join(o.workDir, fmt.Sprintf("%d-%s", o.changed, filepath.Base(path)))
		o.changed++
	}
	if err := os.WriteFile(o.Replace[path], []byte(text), 0o644); err != nil {
		return fmt.Errorf("write a changed file: %w", err)
	}
	return nil
}

// addRaft shows the files of hashicorp/raft in a folder of the product, and has go.mod say to take the module from
// there. The go command takes no overlay for the modules that it has downloaded.
//
// The program remembers the path of that folder. It is within the product's, and not where the files are, because the
// program must not depend on the machine that it was built on.
func (o *overlay) addRaft() error {
	if o.raft {
		return nil
	}
	source, err := o.downloadRaft()
	if err != nil {
		return fmt.Errorf("find %s: %w", raftModule, err)
	}
	err = filepath.WalkDir(source, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		relative, err := filepath.Rel(source, path)
		if err != nil {
			return err
		}
		o.Replace[filepath.Join(o.moduleDir, raftFolder, relative)] = path
		return nil
	})
	if err != nil {
		return fmt.Errorf("list the files of %s: %w", raftModule, err)
	}
	o.raft = true
	first := "module chasqui\n"
	return o.change(filepath.Join(o.moduleDir, "go.mod"), first, first+"\nreplace "+raftModule+" => ./"+raftFolder+"\n")
}

// downloadRaft returns the folder with the module's source. It is downloaded if nothing has needed it on this machine
// before.
func (o *overlay) downloadRaft() (folder string, err error) {
	download := exec.Command("go", "mod", "download", "-json", raftModule)
	download.Dir = o.moduleDir
	var complaint bytes.Buffer
	download.Stderr = &complaint
	output, err := download.Output()
	var module struct{ Dir, Error string }
	if decoding := json.Unmarshal(output, &module); err != nil || decoding != nil || module.Dir == "" {
		return "", fmt.Errorf("%w: %s%s", cmp.Or(err, decoding, errors.New("no directory")), module.Error,
			bytes.TrimSpace(complaint.Bytes()))
	}
	return module.Dir, nil
}

func (o *overlay) write() (string, error) {
	text, err := json.MarshalIndent(o, "", "  ")
	if err != nil {
		return "", fmt.Errorf("encode the overlay: %w", err)
	}
	name := filepath.Join(o.workDir, "overlay.json")
	if err := os.WriteFile(name, text, 0o644); err != nil {
		return "", fmt.Errorf("write the overlay: %w", err)
	}
	return name, nil
}
