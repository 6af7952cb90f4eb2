package views

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
	"chasqui/sim/internal/cluster"
	"chasqui/sim/scenario"
	"chasqui/sim/sign"
	"chasqui/sim/workload"
)

// The operator of views.go also reads the metrics of queues, and the pages of the web console if there is a keyring.
// Under faults, an answer may be missing or old. At the end of a run without lasting faults, it must come and be exact.

const (
	// pageTimeout is longer than the console waits for other hosts.
	pageTimeout = 7 * time.Second
	// exactWithin is how long the operator reads again at the end of a run, until all is as it must be.
	exactWithin = 30 * time.Second
	consoleAPI  = "/console/api/"
)

// browser asks one host for its pages.
type browser struct {
	*Views
	at     *cluster.Member
	cookie string
}

// request returns an answer and its body, or nil if none comes. header has whole lines.
func (b *browser) request(method, path, header, body string) (*http.Response, []byte) {
	request := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\nOrigin: http://%[3]s\r\nChasqui-Console: 1\r\n"+
		"Cookie: %s\r\nConnection: close\r\nContent-Length: %d\r\n%s\r\n%s",
		method, path, b.at.Spec.Admin(), b.cookie, len(body), header, body)
	answer, text, err := b.Cluster.RequestAdmin(b.at, request, pageTimeout)
	if err != nil {
		return nil, nil
	}
	return answer, text
}

// login begins a session with the clients' access key, or else with a link for operators.
func (b *browser) login(customer bool) bool {
	header, body := "", "{}"
	if now := b.Operator.Time(); customer {
		date := now.UTC().Format(sign.TimeFormat)
		signer := sign.Signer{ID: b.Key().ID, Secret: b.Key().Secret, Region: "us-east-1", Path: consoleAPI + "login"}
		header = "X-Amz-Date: " + date + "\r\nAuthorization: " + signer.Authorization("sqs",
			[][2]string{{"host", b.at.Spec.Admin()}, {"x-amz-date", date}}, []byte(body), now) + "\r\n"
	} else {
		body = `{"token":"` + b.loginToken(now.Add(time.Hour)) + `"}`
	}
	answer, _ := b.request(http.MethodPost, consoleAPI+"login", header, body)
	if answer == nil || len(answer.Cookies()) == 0 {
		return false
	}
	b.cookie = answer.Cookies()[0].Name + "=" + answer.Cookies()[0].Value
	return true
}

// loginToken returns what "chasqui console" puts into its link.
func (w *Views) loginToken(until time.Time) string {
	authenticate := func(key []byte, text string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	// DrawKeyring has encoded it
	key, _ := base64.StdEncoding.DecodeString(strings.Split(string(w.Cluster.Files.Keyring()), "\n")[1])
	text := fmt.Sprintf("%s.%d", base64.RawURLEncoding.EncodeToString([]byte("operator")), until.Unix())
	return text + "." + base64.RawURLEncoding.EncodeToString(
		authenticate(authenticate(key, "chasqui derived key: console login"), text))
}

// reading is one visit of a browser, about one message that was received.
type reading struct {
	browser
	queue   string
	message *linearizability.Message
	// customer says who is logged in. last says that the run has drained, and no fault is left.
	customer, last bool
	// wrong gets each breach.
	wrong func(string)
}

// judge returns a view of the time since began. A breach goes to wrong.
func (g *reading) judge(began int64) *view {
	v := g.viewSince(g.queue, began, true)
	v.report = g.wrong
	q := g.Scenario.Workload.Described()[g.queue]
	v.exact = v.whole || g.last && v.stays && !q.Undrained && !q.Restored
	return v
}

// page decodes a page of the console. It returns nil if there is none.
func (g *reading) page(shown any, format string, values ...any) *view {
	path, began := fmt.Sprintf(format, values...), g.Tick()
	answer, text := g.request(http.MethodGet, consoleAPI+path, "", "")
	if answer != nil && answer.StatusCode == http.StatusOK && json.Unmarshal(text, shown) == nil {
		return g.judge(began)
	}
	if q := g.Scenario.Workload.Described()[g.queue]; g.last && !q.Undrained && !q.Leaderless {
		g.wrong(fmt.Sprintf("%s does not show the page %s: %.300s", g.at.Spec.Name, path, text))
	}
	return nil
}

// readPages reads the metrics of the backends, and the console of one frontend.
func (w *Views) readPages(op *linearizability.Operation, round int, last bool, wrong func(string)) {
	frontends := w.Cluster.Present(scenario.RoleFrontend)
	g := &reading{browser: browser{Views: w, at: frontends[round%len(frontends)]}, queue: op.Queue,
		message:  &op.Messages[0],
		customer: round%3 == 1, last: last, wrong: wrong}
	g.readQueueMetrics()
	if !w.Scenario.Topology.Protected {
		return
	}
	if !g.login(g.customer) {
		// The clock of the frontend may be wrong, and it may have another keyring.
		if last && w.Scenario.ClockBound() == 0 && w.Scenario.AdminTask != scenario.TaskKeyring {
			wrong(g.at.Spec.Name + " rejects every login")
		}
		return
	}
	g.readQueue(round)
	g.readMessages()
	g.readLists()
	if last {
		g.logout(frontends)
	}
}

// readQueueMetrics adds up what the leaders of slots say of the queue.
func (g *reading) readQueueMetrics() {
	began, messages, sent, complete := g.Tick(), 0.0, 0.0, true
	for _, m := range g.Cluster.OfRole(scenario.RoleBackend) {
		if m.Off() {
			continue
		}
		metrics, err := g.Cluster.ScrapePath(m, "/metrics/queues?active=1h&prefix="+g.queue)
		complete = complete && err == nil
		messages += metrics.OfQueue("chasqui_queue_messages", g.queue)
		sent += metrics.OfQueue("chasqui_queue_messages_sent_total", g.queue)
	}
	if v := g.judge(began); v.exact && complete {
		v.checkCount("the metrics", int(messages))
		if least, most := v.sends(""); int(sent) < least || int(sent) > most {
			v.wrong("the metrics count %v sent messages, but clients have sent %d to %d", sent, least, most)
		}
	}
}

func (g *reading) readQueue(round int) {
	var queue struct {
		Visible, InFlight, Delayed int
		Busy                       []struct {
			Name              string
			Waiting, InFlight int
		}
	}
	// The console shares an answer between equal requests, so each has another range.
	v := g.page(&queue, "queue?name=%s&range=%d", g.queue, round)
	if v == nil || !v.stays {
		return
	}
	if v.exact {
		v.checkCount("the console", queue.Visible+queue.InFlight+queue.Delayed)
	}
	for _, group := range queue.Busy {
		if _, most := v.sends(group.Name); group.Waiting < 0 || group.InFlight < 0 || group.Waiting+group.InFlight > most {
			v.wrong("the console shows the message group %+v, which has got at most %d messages", group, most)
		}
	}
}

func (g *reading) readMessages() {
	var list struct {
		Messages []struct{ Address string }
	}
	if g.page(&list, "messages?name=%s&most=1", g.queue) != nil && len(list.Messages) > 0 {
		var one struct {
			peeked
			Gone bool
		}
		v := g.page(&one, "message?name=%s&address=%s", g.queue, list.Messages[0].Address)
		if v != nil && !one.Gone {
			v.checkPeeked(&one.peeked)
		}
	}
	var latest struct{ Messages []struct{ ID string } }
	if v := g.page(&latest, "causes?name=%s", g.queue); v != nil && v.stays {
		for _, m := range latest.Messages {
			v.checkPeeked(&peeked{ID: m.ID, Locked: true}) // the page has only the beginning of a body
		}
	}
	id := g.message.MessageID
	var life struct {
		In   string
		Life []struct{ Text string }
	}
	var fates struct{ Deleted int }
	if v := g.page(&life, "life?name=%s&id=%s", g.queue, id); v != nil && v.whole {
		if asked, _ := v.deletes(id); !asked && life.In == "" {
			v.wrong("the console does not find message %s, which no client has deleted: %v", id, life.Life)
		}
	}
	if v := g.page(&fates, "fates?name=%s&ids=%s&since=%d", g.queue, id, g.Operator.Now()/time.Second); v != nil {
		if asked, done := v.deletes(id); fates.Deleted > 0 && !asked || fates.Deleted == 0 && done && v.whole {
			v.wrong("the console counts %d deletes of message %s", fates.Deleted, id)
		}
	}
}

// readLists reads the pages about all queues and topics.
func (g *reading) readLists() {
	type named struct{ Name string }
	var queues, topics struct{ Rows, Deleted []named }
	if v := g.page(&queues, "queues?most=200&sort=visible"); v != nil {
		if v.exact && !slices.Contains(queues.Rows, named{g.queue}) {
			v.wrong("the console does not list the queue")
		}
		deletes := func(op linearizability.Operation) bool {
			return op.Kind == linearizability.DeleteQueue && op.Queue == g.queue
		}
		if slices.Contains(queues.Deleted, named{g.queue}) && !slices.ContainsFunc(v.history, deletes) {
			v.wrong("the console offers to restore the queue, which no client has deleted")
		}
	}
	if v := g.page(&topics, "topics"); v != nil && g.last {
		for _, n := range g.Scenario.Workload.Network.Nodes {
			if n.Kind == workload.TopicNode && n.Clear == 0 && !slices.Contains(topics.Rows, named{n.Name}) {
				v.wrong("the console does not list the topic %s", n.Name)
			}
		}
	}
	var hosts struct{ Slots []struct{ Leader string } }
	if !g.customer && g.page(&hosts, "hosts") != nil && g.last {
		if slices.Contains(hosts.Slots, struct{ Leader string }{}) || len(hosts.Slots) == 0 {
			g.wrong(fmt.Sprintf("the console shows these leaders of slots: %q", hosts.Slots))
		}
	}
	var overview struct {
		Installation any
		Problems     []struct{ Places string }
	}
	if v := g.page(&overview, "overview"); v != nil && g.customer {
		for _, p := range overview.Problems {
			if slices.ContainsFunc(g.Cluster.Servers(),
				func(m *cluster.Member) bool { return strings.Contains(p.Places, m.Spec.Name) }) {
				v.wrong("the console shows a customer a problem of %s", p.Places)
			}
		}
		if overview.Installation != nil {
			v.wrong("the console shows a customer the hosts")
		}
	}
}

// logout ends the session. All frontends must soon refuse it.
func (g *reading) logout(frontends []*cluster.Member) {
	g.request(http.MethodPost, consoleAPI+"logout", "", "{}")
	until := g.Operator.Now() + exactWithin/2
	for _, g.at = range frontends {
		for {
			if answer, _ := g.request(http.MethodGet, consoleAPI+"me", "", ""); answer == nil ||
				answer.StatusCode != http.StatusOK {
				break
			}
			if g.Operator.Now() > until {
				g.wrong(g.at.Spec.Name + " still accepts a session that has ended")
				return
			}
			g.Operator.Sleep(cluster.RetryPause)
		}
	}
}

// Check reads the pages at the end of a run, until they are exact.
func (w *Views) Check() error {
	op := w.drawReceive(w.World.Stream("pages"))
	if !w.Scenario.Views || op == nil || !w.Clients.Drained() || len(w.Faults.Active) > 0 {
		return nil
	}
	wrong, done := "", false
	err := w.Do(ruleViews, "pages", 4*exactWithin, func() {
		for round, until := viewRounds, w.Operator.Now()+exactWithin; !done; round++ {
			wrong = ""
			w.readPages(op, round, true, func(text string) { wrong = text })
			if done = wrong == "" || w.Operator.Now() > until; !done {
				w.Operator.Sleep(exactWithin / 6)
			}
		}
	}, nil)
	if err == nil && wrong != "" {
		w.Violate(ruleViews, wrong)
	}
	return err
}
