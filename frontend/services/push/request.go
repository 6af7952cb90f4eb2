package push

import (
	"encoding/hex"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"chasqui/frontend/protocol"
	"chasqui/node"
)

// headerPrefix begins the headers of AWS's own daemon for this work, that of Elastic Beanstalk's worker environments.
// Several frameworks read them.
const headerPrefix = "X-Aws-Sqsd-"

// userAgent begins with the name of that daemon, because some applications accept only that.
const userAgent = "aws-sqsd/3.0 chasqui"

// request is what one POST carries: one message in the format body, up to ten in the format lambda.
type request struct {
	messages []protocol.ReceivedMessage
	// id stays the same when the same messages are sent again.
	id     string
	header http.Header
	body   []byte
}

// bodyRequest returns the request for one message: its body, with everything else in headers.
func bodyRequest(queue string, m *protocol.ReceivedMessage) *request {
	header := http.Header{}
	header.Set("Content-Type", "application/json")
	set := func(name, value string) {
		if isASCII(name) && !strings.ContainsFunc(value, unicode.IsControl) { // HTTP has no way to send others
			header.Set(name, value)
		}
	}
	for i := range m.Attributes {
		a := &m.Attributes[i]
		switch {
		case strings.HasPrefix(a.DataType, "Binary"):
		case a.Name == "Content-Type":
			set(a.Name, string(a.Value))
		default:
			set(headerPrefix+"Attr-"+a.Name, string(a.Value))
		}
	}
	set(headerPrefix+"Msgid", m.MessageID.String())
	set(headerPrefix+"Queue", queue)
	set(headerPrefix+"Receive-Count", system(m, "ApproximateReceiveCount"))
	set(headerPrefix+"Sender-Id", system(m, "SenderId"))
	if ms, err := strconv.ParseInt(system(m, "ApproximateFirstReceiveTimestamp"), 10, 64); err == nil {
		set(headerPrefix+"First-Received-At", time.UnixMilli(ms).UTC().Format(time.RFC3339))
	}
	return &request{messages: []protocol.ReceivedMessage{*m}, id: m.MessageID.String(), header: header, body: m.Body}
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(c rune) bool { return c > unicode.MaxASCII })
}

// system returns a system attribute of a message.
func system(m *protocol.ReceivedMessage, name string) string {
	i := slices.IndexFunc(m.SystemAttributes, func(p protocol.Pair) bool { return p.Name == name })
	if i < 0 {
		return ""
	}
	return m.SystemAttributes[i].Value
}

// ReceiveCount returns how often a message has been received.
func ReceiveCount(m *protocol.ReceivedMessage) int {
	n, _ := strconv.Atoi(system(m, "ApproximateReceiveCount")) // which is a number
	return n
}

const (
	backoffMax    = 15 * time.Minute
	retryAfterMax = time.Hour
)

// Backoff returns when a message that could not be pushed is to come again.
func Backoff(m *protocol.ReceivedMessage, random node.Random) time.Duration {
	return backoff(ReceiveCount(m), float64(random.Uint64()>>11)/(1<<53))
}

// backoff returns when a message that was received n times is to come again: after 2, 4, 8 seconds and so on. Half of
// that is random, a number from 0 to 1.
func backoff(n int, random float64) time.Duration {
	whole := backoffMax
	if n < 10 {
		whole = min(backoffMax, time.Second<<max(1, n))
	}
	return whole/2 + time.Duration(random*float64(whole/2))
}

// retryAfter returns how long a server wants to be left alone, or 0 if it does not say so.
func retryAfter(response *http.Response, now time.Time) time.Duration {
	text := response.Header.Get("Retry-After")
	wait := time.Duration(0)
	if seconds, err := strconv.Atoi(text); err == nil {
		wait = time.Duration(min(seconds, int(retryAfterMax/time.Second))) * time.Second
	} else if at, err := http.ParseTime(text); err == nil {
		wait = at.Sub(now)
	}
	return max(0, min(wait, retryAfterMax))
}

func hexOf(digest protocol.Digest) string { return hex.EncodeToString(digest[:]) }
