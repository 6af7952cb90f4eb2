package exam

import (
	"strings"

	"chasqui/backend/history"
)

// kindOfText returns the kind of an event that has only a text. Releases up to level 12 printed such traces, and users
// keep them with their tests.
func kindOfText(text string) history.Name {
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
