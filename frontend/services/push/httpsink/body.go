package httpsink

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/metadata/catalog"
)

// Body is the sink for the format body: each request has the body of one message, and any status 2xx is a success.
type Body struct{ Poster }

// Plan implements push.Sink.
func (s Body) Plan(*catalog.Queue) push.Plan {
	return push.Plan{SharesDeletes: true, Prepare: s.prepare}
}

// Deliver implements push.Sink.
func (s Body) Deliver(ctx context.Context, r *push.Request) push.Result {
	_, result := s.post(ctx, r, bodyRequest(r.Record.Name, &r.Messages[0]))
	return result
}

// headerPrefix begins the headers of AWS's own daemon for this work, that of Elastic Beanstalk's worker environments.
// Several frameworks read them.
const headerPrefix = "X-Aws-Sqsd-"

// bodyRequest returns the request for one message: its body, with everything else in headers.
func bodyRequest(queue string, m *protocol.ReceivedMessage) *content {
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
	set(headerPrefix+"Receive-Count", push.SystemAttribute(m, "ApproximateReceiveCount"))
	set(headerPrefix+"Sender-Id", push.SystemAttribute(m, "SenderId"))
	ms, err := strconv.ParseInt(push.SystemAttribute(m, "ApproximateFirstReceiveTimestamp"), 10, 64)
	if err == nil {
		set(headerPrefix+"First-Received-At", time.UnixMilli(ms).UTC().Format(time.RFC3339))
	}
	return &content{id: m.MessageID.String(), header: header, body: m.Body}
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(c rune) bool { return c > unicode.MaxASCII })
}
