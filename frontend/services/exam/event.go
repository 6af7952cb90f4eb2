package exam

import (
	"strconv"
	"time"
)

// event is one moment in the life of a message.
type event struct {
	at      time.Time
	what    what
	message string // its id
	action  string // the name of the request's action, if it has a receipt handle
	request string // the id of the request
	// receive is how often the message had been received when the handle of the request was given out.
	receive int
	// until is when the visibility timeout of this receive ends, after received and extended.
	until time.Time
	content
}

// content is what an event of a send, and the first one of a receive, knows of the message.
type content struct {
	number                uint64 // its sequence number, 0 if it is not known
	group, deduplication  string
	excerpt, bodyIdentity string
}

type what int

const (
	sent what = iota
	received
	extended
	deleted
	expired // the queue refused a delete or an extension: the handle was too old

	// The others are surprises, and what they do to requests.
	sendLost
	receiveLost
	copied
	kept
	entryFailed
	outageBegan
	overtaken
	deleteLost
	nextFails
	sendFailed
	doubled
	refused
)

// text says what happened.
func (e *event) text() string {
	switch e.what {
	case sent:
		return "sent"
	case received:
		if e.receive > 1 {
			return "received for the " + ordinal(e.receive) + " time"
		}
		return "received"
	case extended:
		if left := e.until.Sub(e.at); left > 0 {
			return "kept from others for " + left.String() + " more"
		}
		return "given back"
	case deleted:
		return "deleted"
	case expired:
		return "its receipt handle is refused: the visibility timeout has ended"
	case refused:
		return "SURPRISE: " + e.action + " is answered 503"
	}
	return "SURPRISE: " + [...]string{
		"it is stored, but the answer to the sender gets lost",
		"it is received, but the answer to the consumer gets lost",
		"it can be received a second time, at once",
		"it is deleted, but is delivered again",
		"the delete fails, in a batch that is answered 200",
		"from now on requests are answered 503, for two seconds",
		"it waits for a second, so that later messages pass it",
		"it is deleted, but the answer to the consumer gets lost",
		"a receive after it gets no messages",
		"it is not sent, in a batch that is answered 200",
		"it is twice in the answer",
	}[e.what-sendLost]
}

// surprising reports whether the exam had a hand in the event.
func (e *event) surprising() bool { return e.what >= sendLost }

// ordinal returns a number such as 2nd.
func ordinal(n int) string {
	ending := "th"
	if n/10%10 != 1 && n%10 >= 1 && n%10 <= 3 {
		ending = [...]string{"st", "nd", "rd"}[n%10-1]
	}
	return strconv.Itoa(n) + ending
}
