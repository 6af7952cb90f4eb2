package msgtrace

import (
	"encoding/base64"
	"encoding/json"
	"strconv"

	"chasqui/frontend/peek"
)

// stage is a part of the search of one place.
type stage uint8

const (
	stageWaiting stage = iota // the messages that are in the place
	stageDeleted              // the messages that it keeps after their delete
	stageHistory              // the events of messages that it no longer has
)

// cursor is the state of a search between two steps.
type cursor struct {
	// Place is the index of the current place in the plan. Check is the result of checkOf.
	Place int    `json:"p"`
	Check uint32 `json:"c"`
	Stage stage  `json:"s"`
	// Scan is the cursor of the stage's scan, and Copies counts what that has found.
	Scan   string `json:"n"`
	Copies int    `json:"k"`

	// The hosts may lack events until ForgottenMs. SentMs is the earliest send of a message that was found, or 0.
	ForgottenMs int64 `json:"fm,omitempty"`
	SentMs      int64 `json:"sm,omitempty"`

	// AsText says that no message has the query as its ID, so that the search has begun again for the text.
	AsText bool `json:"t"`
	// Found says that the search has returned a copy or an event.
	Found bool `json:"f"`
	// Traced has hashes of the messages whose events the search has returned, each with its queue.
	Traced []uint32 `json:"e"`
	// Told has hashes of the gaps that the search has returned, as far as they could recur.
	Told []uint32 `json:"g"`
}

// cursorBytesMax bounds the text of a cursor. Most of it is the cursor of a scan of the most partitions.
const cursorBytesMax = 64 << 10

var errBadCursor = peek.Refusal("the cursor does not fit the search. If subscriptions have changed, search again")

// checkOf returns a hash that changes if the cursor no longer fits the plan. Callers can read a cursor, so the hash
// covers the name of a place only once its search has begun. The place may be hidden from them otherwise.
func (c *cursor) checkOf(places []place) uint32 {
	name := ""
	if c.Stage != stageWaiting || c.Scan != "" {
		name = places[c.Place].Account + "/" + places[c.Place].Name
	}
	return hashOf(strconv.Itoa(len(places)) + name)
}

func (c *cursor) encode() (string, error) {
	data, err := json.Marshal(c)
	return base64.RawURLEncoding.EncodeToString(data), err
}

func decodeCursor(text string) (c cursor, err error) {
	if len(text) > cursorBytesMax {
		return c, errBadCursor
	}
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || json.Unmarshal(data, &c) != nil || c.Stage > stageHistory || c.Copies < 0 || c.Copies > copiesMax {
		return c, errBadCursor
	}
	return c, nil
}
