package tour

import (
	"html/template"
	"regexp"
	"slices"
	"strings"
)

var (
	// lexeme matches a comment, a string or a word.
	lexeme  = regexp.MustCompile("//.*|\"(?:[^\"\\\\]|\\\\.)*\"|`[^`]*`|\\w+")
	keyword = regexp.MustCompile(
		`^(func|if|for|range|return|switch|case|default|else|go|defer|select|break|continue|var|type)$`)
	openingBrace = regexp.MustCompile(`{( //.*)?$`)
)

// row returns a line as highlighted HTML, with links to the functions that it called. If the line opens a block,
// afterBrace, such as " … }", is inserted after the brace.
func (d *deck) row(f *function, line int, afterBrace string) row {
	text := openingBrace.ReplaceAllString(strings.TrimSpace(f.Text[line]), "{"+afterBrace+"$1")
	unlinked := d.callees(f, line)
	var code strings.Builder
	written := 0 // bytes of text
	for _, match := range lexeme.FindAllStringIndex(text, -1) {
		start, end := match[0], match[1]
		code.WriteString(template.HTMLEscapeString(text[written:start]))
		written = end

		word := text[start:end]
		isCall := strings.HasPrefix(text[end:], "(")
		callee := slices.IndexFunc(unlinked, func(c *function) bool { return strings.HasSuffix(c.Name, "."+word) })
		switch {
		case strings.HasPrefix(word, "//"):
			code.WriteString("<i>" + template.HTMLEscapeString(word) + "</i>")
		case isCall && callee >= 0:
			code.WriteString(d.link(unlinked[callee], word))
			unlinked = slices.Delete(unlinked, callee, callee+1)
		case keyword.MatchString(word):
			code.WriteString("<b>" + word + "</b>")
		default:
			code.WriteString(template.HTMLEscapeString(word))
		}
	}
	code.WriteString(template.HTMLEscapeString(text[written:]))

	// The line does not name the functions that it called through an interface or a variable.
	for _, callee := range unlinked {
		code.WriteString(` <i>→</i> ` + d.link(callee, callee.shortName()))
	}
	isNew := d.baseline != "" && f.shows(line, d.situation, d.baseline)
	return row{Indent: indent(f.Text[line]), Code: template.HTML(code.String()), New: isNew}
}

// callees returns the functions that a line called. For a short helper outside the main column, it also returns the
// functions in the main column that the helper called.
func (d *deck) callees(f *function, line int) (callees []*function) {
	for _, direct := range f.seen[d.situation].calls {
		if direct.line != line || !direct.to.runs(d.situation) {
			continue
		}
		callees = append(callees, direct.to)
		if !direct.to.isShort() || d.isInMainColumn(direct.to) {
			continue
		}
		for _, indirect := range direct.to.seen[d.situation].calls {
			if d.isInMainColumn(indirect.to) {
				callees = append(callees, indirect.to)
			}
		}
	}
	return callees
}
