package main

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	stdhtml "html"
	"html/template"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/renderer/html"
	"github.com/yuin/goldmark/text"

	"chasqui/frontend/services/console/page"
)

//go:embed page.html
var pageHTML string

var pageTemplate = template.Must(template.New("page").Parse(pageHTML))

// markdown lets HTML through, with which documents hide hints until a reader wants them.
var markdown = goldmark.New(
	goldmark.WithExtensions(extension.GFM), goldmark.WithParserOptions(parser.WithAutoHeadingID()),
	goldmark.WithRendererOptions(html.WithUnsafe()),
)

// entry is a link of the menu.
type entry struct{ Title, File string }

// manualIndex lists all pages.
const manualIndex = "docs/README.md"

// menu is what each page begins with.
var menu = []entry{
	{"Start", "README.md"}, {"Tutorial", "docs/tutorial/README.md"}, {"Concepts", "docs/guide/concepts.md"},
	{"Queues", "docs/queues.md"}, {"Topics", "docs/topics.md"}, {"Operate", "docs/one-machine.md"},
	{"Design", "DESIGN.md"}, {"Interview", "docs/design-interview.md"},
	{"Lessons", lessonPages + "/README.md"}, {"Course", "docs/course.md"},
	{"Limits", "docs/limits.md"}, {"Reference", "docs/reference/README.md"}, {"All pages", manualIndex},
}

// site writes pages. Names of files are relative to the project's folder, with slashes.
type site struct {
	source fs.FS
	out    string
	menu   []entry
	pages  map[string]bool // files that have a page, or will have one
	found  []section
	// scenarios are the texts that links can open in the playground, by their names.
	scenarios map[string]string
}

// section is a part of a document as the search knows it.
type section struct{ Title, Link, Text string }

// searchFile has all sections, in a form that pages can read without a server.
const searchFile = "search.js"

var (
	headings = regexp.MustCompile(`<h[1-4] id="([^"]*)">(.*?)</h[1-4]>`)
	tags     = regexp.MustCompile(`<[^>]*>`)
)

// index adds the sections of a page to the search.
func (s *site) index(file, title, body string) {
	text := func(markup string) string { return stdhtml.UnescapeString(tags.ReplaceAllString(markup, " ")) }
	places := headings.FindAllStringSubmatchIndex(body, -1)
	for i, p := range places {
		end := len(body)
		if i+1 < len(places) {
			end = places[i+1][0]
		}
		name := strings.TrimSpace(text(body[p[4]:p[5]]))
		if name != title {
			name = title + ": " + name
		}
		link := file + "#" + body[p[2]:p[3]]
		s.found = append(s.found, section{name, link, strings.Join(strings.Fields(text(body[p[1]:end])), " ")})
	}
}

// writeSearch writes what the pages search in.
func (s *site) writeSearch() error {
	content, err := json.Marshal(s.found)
	if err != nil {
		return err
	}
	return s.file(searchFile, append([]byte("const sections = "), content...))
}

// write makes the page of a file or folder, and those of everything that it links to.
func (s *site) write(name string) error {
	if s.pages[name] {
		return nil
	}
	s.pages[name] = true
	info, err := fs.Stat(s.source, name)
	if err != nil {
		return err
	}
	if info.IsDir() {
		return s.folder(name)
	}
	content, err := fs.ReadFile(s.source, name)
	if err != nil {
		return err
	}
	switch path.Ext(name) {
	case ".md":
		return s.document(name, content)
	case ".png", ".svg":
		return s.file(name, content)
	}
	return s.page(pageOf(name), name, []byte("# "+name+"\n\n~~~~~~\n"+string(content)+"\n~~~~~~\n"))
}

// pageOf returns the page of a file. Folders have an index.
func pageOf(name string) string {
	switch {
	case name == "README.md":
		return "index.html"
	case path.Ext(name) == ".md":
		return strings.TrimSuffix(name, ".md") + ".html"
	case path.Ext(name) == ".png" || path.Ext(name) == ".svg" || path.Ext(name) == ".html":
		return name
	}
	return name + ".html"
}

// folder lists what a folder has.
func (s *site) folder(name string) error {
	entries, err := fs.ReadDir(s.source, name)
	if err != nil {
		return err
	}
	list := "# " + name + "\n\n"
	for _, entry := range entries {
		list += "- `" + entry.Name() + "`\n"
	}
	return s.page(pageOf(name), name, []byte(list))
}

// document makes the page of a document, with links to other pages, and then these.
func (s *site) document(name string, content []byte) error {
	var linked []string
	tree := markdown.Parser().Parse(text.NewReader(content),
		parser.WithContext(parser.NewContext(parser.WithIDs(&headingIDs{}))))
	err := ast.Walk(tree, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		var destination *[]byte
		switch n := n.(type) {
		case *ast.Link:
			if changed, err := s.leadIntoPlayground(name, n); changed || err != nil {
				return ast.WalkContinue, err
			}
			destination = &n.Destination
		case *ast.Image:
			destination = &n.Destination
		default:
			return ast.WalkContinue, nil
		}
		file, anchor, _ := strings.Cut(string(*destination), "#")
		if file == "" || strings.Contains(file, "://") || strings.HasPrefix(file, "mailto:") {
			return ast.WalkContinue, nil
		}
		target := path.Join(path.Dir(name), file)
		linked = append(linked, target)
		to := relative(pageOf(name), pageOf(target))
		if anchor != "" {
			to += "#" + anchor
		}
		*destination = []byte(to)
		return ast.WalkContinue, nil
	})
	if err != nil {
		return err
	}
	var body bytes.Buffer
	if err := markdown.Renderer().Render(&body, content, tree); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	s.index(pageOf(name), title(content, name), body.String())
	whole, err := s.withPictures(withInteractiveLink(name, body.String()))
	if err != nil {
		return err
	}
	if err := s.fill(pageOf(name), title(content, name), whole); err != nil {
		return err
	}
	for _, target := range linked {
		if err := s.write(target); err != nil {
			return fmt.Errorf("%s links to it: %w", name, err)
		}
	}
	return nil
}

// title is the first heading of a document.
func title(content []byte, name string) string {
	for line := range strings.Lines(string(content)) {
		if heading, ok := strings.CutPrefix(line, "# "); ok {
			return strings.TrimSpace(heading)
		}
	}
	return name
}

// page writes a page from text with links that are right already.
func (s *site) page(to, title string, content []byte) error {
	var body bytes.Buffer
	if err := markdown.Convert(content, &body); err != nil {
		return fmt.Errorf("%s: %w", to, err)
	}
	return s.fill(to, title, body.String())
}

func (s *site) fill(to, title, body string) error {
	type link struct {
		Title, Link string
		Here        bool
	}
	data := struct {
		Title string
		Root  string // where the first page is, from this one
		Style template.CSS
		Menu  []link
		Body  template.HTML
	}{Title: title, Root: relative(to, ""), Style: template.CSS(page.Style("colours.css")), Body: template.HTML(body)}
	for _, m := range s.menu {
		file := pageOf(m.File)
		data.Menu = append(data.Menu, link{m.Title, relative(to, file), file == to})
	}
	var filled bytes.Buffer
	if err := pageTemplate.Execute(&filled, data); err != nil {
		return err
	}
	return s.file(to, filled.Bytes())
}

func (s *site) file(name string, content []byte) error {
	target := filepath.Join(s.out, filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return err
	}
	return os.WriteFile(target, content, 0o644)
}

// relative returns the address of a page as another page must name it.
func relative(from, to string) string { return strings.Repeat("../", strings.Count(from, "/")) + to }
