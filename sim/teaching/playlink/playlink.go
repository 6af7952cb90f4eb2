// Package playlink defines the links with which a document opens a scenario in the playground.
//
// A code forge has no playground. So in Markdown such a link leads to the section that says how to build it, and the
// link's title names the scenario:
//
//	[Run it](simulator.md#break-a-cluster-in-a-browser "playground: leader-dies")
//
// On the site, cmd/docs replaces the destination with the Address of that scenario.
package playlink

import (
	"fmt"
	"net/url"
	"strings"
)

const (
	titlePrefix = "playground: "
	// instructions is relative to the directory docs.
	instructions = "simulator.md#break-a-cluster-in-a-browser"
)

// Markdown returns a link to the scenario with this name. toDocs leads from the document to the directory docs, as
// "../" does.
func Markdown(text, name, toDocs string) string {
	return fmt.Sprintf(`[%s](%s%s "%s%s")`, text, toDocs, instructions, titlePrefix, name)
}

// Name returns the name of the scenario in a link's title. ok is false for any other link.
func Name(title string) (name string, ok bool) { return strings.CutPrefix(title, titlePrefix) }

// Address returns the address at which the playground's page runs a scenario in the format of docs/what-if.md. The
// length lets the page detect a link that was cut short.
func Address(page, scenario string) string {
	// The page calls decodeURIComponent, which does not read "+" as a space.
	encoded := strings.ReplaceAll(url.QueryEscape(scenario), "+", "%20")
	return fmt.Sprintf("%s?length=%d#%s", page, len(scenario), encoded)
}
