package fields

import (
	"encoding/json/jsontext"
	"strings"
)

// escapeDepthMax is how often a search removes escapes. The envelope of a topic has JSON within a JSON string.
const escapeDepthMax = 3

// occursIn reports whether a text has the filter's text, as it is written or with the escapes of JSON.
func (f Filter) occursIn(text string) bool {
	if !f.anchor.mayOccurIn(text) {
		return false
	}
	for depth := 0; !strings.Contains(strings.ToLower(text), f.text); depth++ {
		if depth == escapeDepthMax || !strings.Contains(text, `\`) {
			return false
		}
		text = unescape(text)
	}
	return true
}

// unescape replaces the escapes of JSON with their characters. Other backslashes stay.
func unescape(text string) string {
	plain, quoted := make([]byte, 0, len(text)), []byte{'"'}
	for {
		at := strings.IndexByte(text, '\\')
		if at < 0 {
			return string(append(plain, text...))
		}
		plain, text = append(plain, text[:at]...), text[at:]
		length := min(escapeLength(text), len(text))
		quoted = append(append(quoted[:1], text[:length]...), '"')
		if longer, err := jsontext.AppendUnquote(plain, quoted); err == nil {
			plain, text = longer, text[length:]
		} else {
			plain, text = append(plain, '\\'), text[1:]
		}
	}
}

// escapeLength returns the length that the escape at the start of a text has if it is valid.
func escapeLength(text string) int {
	switch {
	case len(text) < len(`\u0000`) || text[1] != 'u':
		return len(`\n`)
	case (text[2] == 'd' || text[2] == 'D') && text[3] >= '8': // a pair of surrogates
		return len(`\ud83e\udd99`)
	}
	return len(`\u0000`)
}
