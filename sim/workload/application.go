package workload

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// application is all that the service calls: the server to which it pushes, HTTP subscribers, queues elsewhere, and the
// key service. They fail as the real ones do while messages are produced, and work afterwards.
type application struct {
	run    *Run
	random *rand.Rand
	// keysAway has until when the key service refuses a frontend, by its IP address.
	keysAway map[string]time.Duration
}

const lambdaFormat = "lambda"

// addressOf returns the URL at which the application is the end of an edge.
func (r *Run) addressOf(e *edge) string {
	url := fmt.Sprintf("http://%s/%s/edge-%d", r.address, account, e.number)
	if e.Kind == ForwardEdge && e.from.fifo() {
		url += fifoSuffix
	}
	return url
}

// edgeAt returns the edge that ends at a URL or a path, or nil.
func (r *Run) edgeAt(url string) *edge {
	number, err := strconv.Atoi(strings.TrimSuffix(strings.TrimPrefix(path.Base(url), "edge-"), fifoSuffix))
	if err != nil || number < 0 || number >= len(r.edges) {
		return nil
	}
	if e := r.edges[number]; e.outside() && e.to == nil && strings.HasSuffix(r.addressOf(e), url) {
		return e
	}
	return nil
}

// serve answers the requests of one connection.
func (a *application) serve(conn net.Conn) {
	defer conn.Close()
	ofCopy := a.run.isPassive() // an older connection may be one of the lost cluster
	for reader := bufio.NewReader(conn); ; {
		request, err := http.ReadRequest(reader)
		if err != nil {
			return // the frontend has closed the connection, or is gone
		}
		body, err := io.ReadAll(request.Body)
		if err != nil {
			return
		}
		request.RemoteAddr = conn.RemoteAddr().String()
		if ofCopy && a.run.isPassive() && !strings.HasPrefix(request.URL.Path, transitPath) {
			a.wrong(a.run.options.Outside(), "a request from a copy: %s %.200s", request.URL, body)
			return
		}
		status, result := a.answer(a.run.options.Outside(), request, body)
		if status == 0 {
			return
		}
		if _, err := conn.Write(response(status, result)); err != nil {
			return
		}
	}
}

// rawAnswer is an answer that need not be JSON. Each line of its header ends with CRLF.
type rawAnswer struct{ header, body string }

// response returns an answer as HTTP.
func response(status int, answer any) []byte {
	raw, ok := answer.(rawAnswer)
	if !ok {
		raw.body = string(encode(answer))
	}
	return fmt.Appendf(nil, "HTTP/1.1 %d -\r\n%sContent-Length: %d\r\n\r\n%s", status, raw.header, len(raw.body),
		raw.body)
}

// answer carries out a request. The status is 0 if there shall be no answer.
func (a *application) answer(env Env, request *http.Request, body []byte) (status int, answer any) {
	e := a.run.edgeAt(request.URL.Path)
	switch {
	case request.Header.Get("X-Amz-Target") != "":
		return a.askElsewhere(env, request.Header, body)
	case strings.HasPrefix(request.URL.Path, transitPath):
		return a.useKey(env, request, body)
	case request.URL.Path == gonePath:
		return a.run.answerGone(string(body)), nil
	case e == nil || e.Kind == ForwardEdge:
		return a.wrong(env, "a request for %s", request.URL)
	case e.Signed && !signedByStandard(request.Header, body):
		return a.wrong(env, "a push from %s without its signature: %v", e.From, request.Header)
	case e.Kind == SubscriptionEdge:
		status, answer = a.notified(env, e, request.Header, body)
	case e.Format == lambdaFormat:
		status, answer = a.invoked(env, e, body)
	default:
		d := delivery{id: request.Header.Get("X-Aws-Sqsd-Msgid"), body: string(body),
			attributes: map[string]attributeValue{}}
		d.receives, _ = strconv.Atoi(request.Header.Get("X-Aws-Sqsd-Receive-Count"))
		for name, value := range marksOf(body) {
			if value.BinaryValue != "" { // no header has it
				d.attributes[name] = value
			}
		}
		for header, values := range request.Header {
			if name, ok := strings.CutPrefix(header, "X-Aws-Sqsd-Attr-"); ok {
				d.attributes[name] = attributeValue{DataType: "String", StringValue: values[0]}
			}
		}
		_, taken, poison := a.run.deliver(e, d, env.Now(), a.random, true)
		status, answer = a.statusOf(e, taken, poison)
	}
	if a.fails(e.Silent) {
		return 0, nil
	}
	return status, answer
}

// fails decides whether something of a share goes wrong.
func (a *application) fails(share float64) bool {
	return a.run.phase() == producing && a.random.Float64() < share
}

// wrong notes a request that no correct service makes.
func (a *application) wrong(env Env, format string, values ...any) (status int, answer any) {
	a.run.violation(fmt.Sprintf("%v the application got ", env.Now()) + fmt.Sprintf(format, values...))
	return http.StatusBadRequest, refusal{"InvalidParameterValue"}
}

// statusOf returns the answer to a message. A topic takes the statuses from 300 to 499 as final, except for 429. So
// only poison gets them there.
func (a *application) statusOf(e *edge, taken, poison bool) (status int, answer any) {
	statuses := []int{500, 500, 502, 503, 504, 429}
	switch {
	case taken:
		statuses = []int{200, 200, 202}
	case (poison || e.Kind == PushEdge) && a.random.IntN(2) == 0:
		statuses = []int{302, 307, 400, 404, 422}
		if e.Kind == SubscriptionEdge { // a queue would stop pushing: see GoneServer
			statuses = append(statuses, http.StatusGone)
		}
	}
	switch status = statuses[a.random.IntN(len(statuses))]; {
	case status/100 == 3:
		return status, rawAnswer{header: "Location: /moved\r\n"} // a request for it is a violation
	case status == http.StatusTooManyRequests && a.random.IntN(2) == 0:
		return status, rawAnswer{header: "Retry-After: 1\r\n"}
	}
	return status, nil
}

// marksOf returns the attributes with which a body was sent.
func marksOf(body []byte) map[string]attributeValue {
	var c content
	_ = json.Unmarshal(body, &c) // deliver reports a damaged body
	token, _ := TokenOf(c.Text)
	return marks(token)
}

// notified is an HTTP subscriber.
func (a *application) notified(env Env, e *edge, header http.Header, body []byte) (status int, answer any) {
	if slices.Contains([]string{"SubscriptionConfirmation", "UnsubscribeConfirmation"},
		header.Get("X-Amz-Sns-Message-Type")) {
		var asked envelope
		if err := json.Unmarshal(body, &asked); err != nil || asked.Token == "" {
			return a.wrong(env, "a confirmation without a token: %s", body)
		}
		a.run.noteSignature(string(body))
		a.run.locked(func() { e.confirmation = asked.Token })
		return http.StatusOK, nil
	}
	d := delivery{id: header.Get("X-Amz-Sns-Message-Id"), body: string(body)}
	if e.Raw { // which has no place for attributes
		d.attributes = marksOf(body)
	}
	_, taken, poison := a.run.deliver(e, d, env.Now(), a.random, true)
	return a.statusOf(e, taken, poison)
}
