package tour

import (
	"fmt"
	"go/doc/comment"
	"html/template"
	"path"
	"strings"
)

// A card shows one function on a page. fold.go chooses its lines, and highlight.go writes each as HTML.

// deck has the cards of one page. A function has at most one card, which is either in the page's main column, or an
// aside that opens on a click.
type deck struct {
	situation string // the recorded run that the page shows
	// baseline is the situation from which the page shows the differences, or "" if it shows a message's whole path.
	baseline string
	cards    map[*function]*card
	// buttons lists the functions that buttons refer to, possibly with duplicates. asides makes their cards.
	buttons []*function
}

// card is a function on a page.
type card struct {
	ID, Name, Place string
	Comment         template.HTML
	Rows            []row
	isLinked        bool // an earlier card has a link to it
	isAside         bool
}

// shortName returns the name without the package, such as partition.send.
func (f *function) shortName() string {
	_, name, _ := strings.Cut(f.Name, ".")
	return name
}

// anchor returns the ID of the function's card.
func (f *function) anchor() string { return path.Dir(f.File) + "-" + f.shortName() }

// fill makes the cards of the main column. Where a message passes to another goroutine or process, no call leads to
// the next card, so the card before it gets a last row with a link.
func (d *deck) fill(parts []part) {
	// All cards must exist first, because a call links to a card that comes later.
	for _, part := range parts {
		for _, f := range part.functions {
			d.cards[f] = &card{}
		}
	}

	var previous *card
	for i := range parts {
		part := &parts[i]
		for k, f := range part.functions {
			changesProcess := i > 0 && k == 0 && part.Role != parts[i-1].Role
			// If no earlier card links to f, the message reached f without a call, for example through a channel.
			isHandedOver := changesProcess || !d.cards[f].isLinked
			if isHandedOver && previous != nil && d.baseline == "" {
				next := "<i>continues in</i> " + d.link(f, f.shortName())
				previous.Rows = append(previous.Rows, row{Code: template.HTML(next)})
			}
			previous = d.write(f)
			part.Cards = append(part.Cards, previous)
		}
	}
}

// asides makes the cards of the functions behind buttons. These cards can have further buttons.
func (d *deck) asides() (cards []*card) {
	for len(d.buttons) > 0 {
		f := d.buttons[0]
		d.buttons = d.buttons[1:]
		if d.cards[f] == nil {
			d.cards[f] = &card{isAside: true}
			cards = append(cards, d.write(f))
		}
	}
	return cards
}

// write fills the card of a function, and returns it.
func (d *deck) write(f *function) *card {
	c := d.cards[f]
	c.ID = f.anchor()
	c.Name = f.shortName()
	c.Place = fmt.Sprintf("%s:%d", f.File, f.Line)
	c.Comment = template.HTML(new(comment.Printer).HTML(new(comment.Parser).Parse(f.Comment)))
	c.Rows = d.rows(f)
	return c
}

func (d *deck) isInMainColumn(f *function) bool { return d.cards[f] != nil && !d.cards[f].isAside }

// link returns a link to a function in the main column, and for any other function a button that opens it.
func (d *deck) link(f *function, text string) string {
	anchor, label := template.HTMLEscapeString(f.anchor()), template.HTMLEscapeString(text)
	if d.isInMainColumn(f) {
		d.cards[f].isLinked = true
		return fmt.Sprintf(`<a href="#%s">%s</a>`, anchor, label)
	}
	d.buttons = append(d.buttons, f)
	return fmt.Sprintf(`<button popovertarget="%s">%s</button>`, anchor, label)
}
