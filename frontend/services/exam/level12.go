package exam

import (
	"strings"

	"chasqui/backend/history"
)

// level12Kind returns the kind of an event in a trace of level 12, which has only texts. Delete this file when level 12
// is no longer supported.
func level12Kind(text string) history.Name {
	for _, known := range []struct {
		prefix string
		kind   history.Name
	}{
		{"sent again", history.NameSentAgain},
		{"sent", history.NameSent},
		{"received, ", history.NameReceived},
		{"given back by its consumer", history.NameReleased},
		{"kept by its consumer", history.NameExtended},
		{"deleted", history.NameDeleted},
		{"a delete was refused", history.NameDeleteRefused},
		{"came from another queue", history.NameArrived},
	} {
		if strings.HasPrefix(text, known.prefix) {
			return known.kind
		}
	}
	return history.NameUnknown
}
