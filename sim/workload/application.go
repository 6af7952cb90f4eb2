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
	if err != nil || number < 0 || number >= len(r.ledger.edges) {
		return nil
	}
	if e := r.ledger.edges[number]; e.outside() && e.to == nil && strings.HasSuffix(r.addressOf(e), url) {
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
		answer := encode(result)
		if _, err := fmt.Fprintf(conn, "HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s", status, len(answer),
			answer); err != nil {
			return
		}
	}
}

// answer carries out a request. The status is 0 if there shall be no answer.
func (a *application) answer(env Env, request *http.Request, body []byte) (status int, answer any) {
	e := a.run.edgeAt(request.URL.Path)
	switch {
	case request.Header.Get("X-Amz-Target") != "":
		return a.askElsewhere(env, request.Header, body)
	case strings.HasPrefix(request.URL.Path, transitPath):
		return a.useKey(env, request, body)
	case e == nil || e.Kind == ForwardEdge:
		return a.wrong(env, "a request for %s", request.URL)
	case e.Signed && !signedByStandard(request.Header, body):
		return a.wrong(env, "a push from %s without its signature: %v", e.From, request.Header)
	case e.Kind == SubscriptionEdge:
		status = a.notified(env, e, request.Header, body)
	case e.Format == lambdaFormat:
		status, answer = a.invoked(env, e, body)
	default:
		d := delivery{id: request.Header.Get("X-Aws-Sqsd-Msgid"), body: string(body),
			attributes: map[string]attributeValue{}}
		d.receives, _ = strconv.Atoi(request.Header.Get("X-Aws-Sqsd-Receive-Count"))
		for header, values := range request.Header {
			if name, ok := strings.CutPrefix(header, "X-Aws-Sqsd-Attr-"); ok {
				d.attributes[name] = attributeValue{DataType: "String", StringValue: values[0]}
			}
		}
		_, taken, poison := a.run.deliver(e, d, env.Now(), a.random, true)
		status = a.statusOf(taken, poison)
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

// statusOf returns the answer to a message. A topic takes the refusal of poison as final.
func (a *application) statusOf(taken, poison bool) int {
	switch {
	case taken:
		return http.StatusOK
	case poison && a.random.IntN(2) == 0:
		return http.StatusUnprocessableEntity
	}
	return []int{500, 500, 503, 429}[a.random.IntN(4)]
}

// notified is an HTTP subscriber.
func (a *application) notified(env Env, e *edge, header http.Header, body []byte) (status int) {
	if slices.Contains([]string{"SubscriptionConfirmation", "UnsubscribeConfirmation"},
		header.Get("X-Amz-Sns-Message-Type")) {
		var asked envelope
		if err := json.Unmarshal(body, &asked); err != nil || asked.Token == "" {
			status, _ = a.wrong(env, "a confirmation without a token: %s", body)
			return status
		}
		a.run.noteSignature(string(body))
		a.run.with(func(*ledger) { e.confirmation = asked.Token })
		return http.StatusOK
	}
	d := delivery{id: header.Get("X-Amz-Sns-Message-Id"), body: string(body)}
	if e.Raw { // which has no place for attributes
		var c content
		_ = json.Unmarshal(body, &c) // deliver reports a damaged body
		token, _ := tokenOf(c.Text)
		d.attributes = marks(token)
	}
	_, taken, poison := a.run.deliver(e, d, env.Now(), a.random, true)
	return a.statusOf(taken, poison)
}

// invoked is a function of AWS Lambda. After a failure on a FIFO queue it fails all that follows, as AWS demands.
func (a *application) invoked(env Env, e *edge, body []byte) (status int, answer any) {
	var event struct {
		Records []struct {
			MessageID, Body   string
			Attributes        map[string]string
			MessageAttributes map[string]attributeValue
		}
	}
	if err := json.Unmarshal(body, &event); err != nil {
		return a.wrong(env, "an event that cannot be read: %v", err)
	}
	var failures []map[string]string
	for _, m := range event.Records {
		d := delivery{id: m.MessageID, body: m.Body, attributes: m.MessageAttributes}
		d.receives, _ = strconv.Atoi(m.Attributes["ApproximateReceiveCount"])
		if _, taken, _ := a.run.deliver(e, d, env.Now(), a.random, failures == nil || !e.from.fifo()); !taken {
			failures = append(failures, map[string]string{"itemIdentifier": m.MessageID})
		}
	}
	return http.StatusOK, map[string]any{"batchItemFailures": failures}
}
