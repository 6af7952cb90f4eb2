// Command docs writes the project's documents as pages that open in a browser without a server:
//
//	docs DIRECTORY
//
// It begins with README.md and docs/README.md and follows all links, so a linked file becomes a page too. Only the site
// has the interactive versions of the lessons, in the directory lessons, and links that open scenarios in the
// playground.
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"chasqui/sim/teaching/experiments"
	"chasqui/sim/teaching/lessons"
)

const (
	// lessonPages has the lessons' Markdown pages, and lessonsFolder their interactive versions.
	lessonPages   = "docs/lessons"
	lessonsFolder = "lessons"
)

var playground = entry{"Playground", "playground/playground.html"}

// made are folders of pages that other targets of the Makefile have written. Those that are there become folders of the
// documents.
var made = []struct {
	folder string
	first  entry
}{
	{"bin/playground", playground},
	{"bin/tour", entry{"Code", "tour/index.html"}},
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: docs DIRECTORY")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "docs:", err)
		os.Exit(1)
	}
}

func run(out string) error {
	if err := os.RemoveAll(out); err != nil {
		return err
	}
	source := os.DirFS(".")
	scenarios, err := experiments.Scenarios(source)
	if err != nil {
		return err
	}
	s := site{source: source, out: out, pages: map[string]bool{}, menu: slices.Clone(menu), scenarios: scenarios}
	for _, m := range made {
		err := os.CopyFS(filepath.Join(out, filepath.Dir(m.first.File)), os.DirFS(m.folder))
		if err == nil {
			s.menu = append(s.menu, m.first)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := errors.Join(s.write("README.md"), s.write(manualIndex), s.writeSearch()); err != nil {
		return err
	}
	if err := lessons.WriteAll(filepath.Join(out, lessonsFolder)); err != nil {
		return err
	}
	fmt.Printf(
		"%d pages, and %d lessons. Open %s in a browser.\n", len(s.pages), len(lessons.All()),
		filepath.Join(out, "index.html"),
	)
	return nil
}
