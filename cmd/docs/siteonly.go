package main

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark/ast"

	"chasqui/sim/teaching/lessons"
	"chasqui/sim/teaching/playlink"
)

// This file has what a document can do on the site, and not on a code forge.

var drawings = regexp.MustCompile(`<img src="(?:\.\./)*([^"]*\.svg)"[^>]*>`)

// leadIntoPlayground changes a link whose title names a scenario, so that it opens that scenario. It returns false for
// any other link, and if the site has no playground. Then the link keeps its destination, as on a code forge.
func (s *site) leadIntoPlayground(document string, link *ast.Link) (bool, error) {
	name, ok := playlink.Name(string(link.Title))
	if !ok {
		return false, nil
	}
	scenario, known := s.scenarios[name]
	if !known {
		return false, fmt.Errorf("%s links to the unknown scenario %q; the scenarios are: %s", document, name,
			strings.Join(slices.Sorted(maps.Keys(s.scenarios)), ", "))
	}
	link.Title = nil
	if !slices.Contains(s.menu, playground) {
		return false, nil
	}
	link.Destination = []byte(playlink.Address(relative(pageOf(document), playground.File), scenario))
	return true, nil
}

// withInteractiveLink adds a link to the interactive version above the timeline of a lesson. It returns the body of any
// other document unchanged.
func withInteractiveLink(name, body string) string {
	for i := range lessons.All() {
		if name != path.Join(lessonPages, lessons.MarkdownFile(i+1)) {
			continue
		}
		address := relative(pageOf(name), path.Join(lessonsFolder, lessons.Folder(i+1), lessons.IndexFile))
		link := `<p><a href="` + address + `">Step through the run interactively</a>, or read its timeline:</p>`
		return strings.Replace(body, "<p><img ", link+"\n<p><img ", 1)
	}
	return body
}

// withPictures puts the SVG images of a document into its page. Only then do their links work, and do they get the
// colours of the page. In body, the address of each image already leads through the root of the site.
func (s *site) withPictures(body string) (whole string, err error) {
	whole = drawings.ReplaceAllStringFunc(body, func(image string) string {
		drawing, unread := fs.ReadFile(s.source, drawings.FindStringSubmatch(image)[1])
		if unread != nil {
			err = unread
		}
		return string(drawing)
	})
	return whole, err
}
