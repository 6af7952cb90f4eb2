// Package textfile decodes text as editors, shells and spreadsheets save it.
package textfile

import (
	"bufio"
	"bytes"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Reader returns text as UTF-8 without a byte-order mark. Windows saves UTF-16 with such a mark, and some programs
// without. Reader waits for the first byte, and later for no more than its caller does.
func Reader(r io.Reader) io.Reader {
	text := bufio.NewReader(r)
	first, _ := text.Peek(1) // an error comes back with the next read

	// No text has a zero, so two such bytes are one character of UTF-16.
	if two, _ := text.Peek(min(2, text.Buffered())); len(two) == 2 && (two[0] == 0) != (two[1] == 0) {
		order := unicode.LittleEndian
		if two[0] == 0 {
			order = unicode.BigEndian
		}
		return transform.NewReader(text, unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder())
	}
	switch {
	case bytes.Equal(first, []byte{0xEF}):
		if mark, _ := text.Peek(3); string(mark) == "\uFEFF" {
			_, _ = text.Discard(len(mark)) // which it has
		}
	case bytes.Equal(first, []byte{0xFE}), bytes.Equal(first, []byte{0xFF}): // neither begins UTF-8
		if mark, _ := text.Peek(2); bytes.Equal(mark, []byte{0xFE, 0xFF}) || bytes.Equal(mark, []byte{0xFF, 0xFE}) {
			return transform.NewReader(text, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder())
		}
	}
	return text
}

// Decode is Reader for the content of a file. Content in other encodings stays as it is.
func Decode(content []byte) []byte {
	text, _ := io.ReadAll(Reader(bytes.NewReader(content))) // memory does not fail, and UTF-16 replaces what is invalid
	return text
}
