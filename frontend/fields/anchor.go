package fields

import (
	"bytes"
	"encoding/binary"
	"strconv"
	"strings"
	"unicode"
)

// anchor is a part of a searched text that JSON encoders do not escape, with caseBit set in each byte. A search reads
// millions of bodies, and nearly all lack the anchor. These are rejected without being parsed.
type anchor []byte

const (
	// caseBit is the bit in which a small letter of ASCII differs from its capital.
	caseBit = 'a' - 'A'
	// anchorMax is the length of the longest anchor.
	anchorMax = 32
)

// anchorOf returns the longest anchor of a text. It may be empty.
func anchorOf(text string) anchor {
	longest := ""
	for part := range strings.FieldsFuncSeq(text, isOftenEscaped) {
		if len(part) > len(longest) {
			longest = part
		}
	}
	a := anchor(longest[:min(len(longest), anchorMax)])
	for i := range a {
		a[i] |= caseBit
	}
	return a
}

func isOftenEscaped(r rune) bool {
	return r < ' ' || r > '~' || strings.ContainsRune("\"\\/<>&'+`", r)
}

// mayOccurIn reports whether a text may have the anchor once its escapes are removed and its letters are small.
func (a anchor) mayOccurIn(text string) bool {
	// Two capital letters outside of ASCII have their small letter in it: the dotted I and the Kelvin sign.
	return len(a) == 0 || a.occursIn(text) || escapesAnchors(text) ||
		strings.Contains(text, "\u0130") || strings.Contains(text, "\u212a")
}

// occursIn reports whether a text has the anchor, apart from caseBit. It copies the text piece by piece, eight bytes at
// a time, so that it can use the fast search of package bytes.
func (a anchor) occursIn(text string) bool {
	var piece [1024]byte
	for {
		length := copy(piece[:], text)
		for at := 0; at < length; at += 8 {
			word := piece[at : at+8]
			binary.LittleEndian.PutUint64(word, binary.LittleEndian.Uint64(word)|caseBit*0x0101010101010101)
		}
		if bytes.Contains(piece[:length], a) {
			return true
		}
		if length == len(text) {
			return false
		}
		text = text[length-len(a):] // the pieces overlap
	}
}

// escapesAnchors reports whether a text escapes a character that can be part of an anchor, or of another escape.
func escapesAnchors(text string) bool {
	for {
		var found bool
		if _, text, found = strings.Cut(text, `\u`); !found || len(text) < 4 {
			return false
		}
		code, err := strconv.ParseUint(text[:4], 16, 16)
		r := unicode.ToLower(rune(code))
		if err == nil && (r == '\\' || !isOftenEscaped(r)) {
			return true
		}
	}
}
