package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"chasqui/node/jsonlists"
)

// WriteJSON writes a value as JSON: on one line, or on many if indent is not empty. All control characters are escaped.
// Otherwise the text of a stranger's message could give orders to the terminal, for example to fill the clipboard. No
// list is null.
func WriteJSON(w io.Writer, value any, indent string) error {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetIndent("", indent)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(jsonlists.Of(value)); err != nil {
		return err
	}
	_, err := w.Write(escapeControls(text.Bytes()))
	return err
}

// escapeControls replaces each character of a JSON text for which isRawControl is true with its escape sequence.
func escapeControls(text []byte) []byte {
	escaped := make([]byte, 0, len(text))
	for {
		at := bytes.IndexFunc(text, isRawControl)
		if at < 0 {
			return append(escaped, text...)
		}
		escaped = append(escaped, text[:at]...)
		control, size := utf8.DecodeRune(text[at:])
		for _, unit := range utf16.AppendRune(nil, control) {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
		text = text[at+size:]
	}
}

// isRawControl reports whether encoding/json leaves a character as it is although a terminal obeys it. Some turn the
// direction in which text is read (U+202E).
func isRawControl(r rune) bool {
	return r >= 0x7f && (r <= 0x9f || unicode.Is(unicode.Cf, r))
}
