package sim

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"chasqui/sim/outcome"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// At the end of a run, when the queues are drained and the clients are done, an operator reads the metrics of every
// host. They are compared with what the clients have counted.

const (
	// askTimeout bounds one question to a host.
	askTimeout = 2 * time.Second
	// quietTime is how long it may take until nothing is going on any more. A frontend notices only at the end of a long
	// poll that its client was cut off. A client that chose its host itself waits for the answer to a long poll, and may
	// choose that host again.
	quietTime = time.Minute
)

// countedActions are the actions that only the workload's clients use.
var countedActions = []string{"SendMessage", "SendMessageBatch", "ReceiveMessage", "DeleteMessage",
	"DeleteMessageBatch"}

// shown are the metrics of one host.
type shown map[string]*dto.MetricFamily

// checkMetrics reads the metrics until they show that nothing is going on, and compares them.
func (r *run) checkMetrics() error {
	if !r.workload.Drained() {
		return nil
	}
	wrong, done := "", false
	r.operator.Go("metrics", func() {
		until := r.operator.Now() + quietTime
		for {
			if wrong = r.lookAtMetrics(); wrong == "" || r.operator.Now() > until {
				done = true
				return
			}
			r.operator.Sleep(time.Second)
		}
	})
	if err := r.world.Run(r.world.Now()+2*quietTime, func() bool { return done }); err != nil {
		return err
	}
	r.checked[outcome.RuleMetrics]++
	if wrong != "" {
		r.reportViolation(outcome.RuleMetrics, wrong)
	}
	return nil
}

// lookAtMetrics returns what is wrong, or "".
func (r *run) lookAtMetrics() string {
	if running := r.workload.Running(); running > 0 {
		return fmt.Sprintf("%d clients have not ended", running)
	}
	answered, complete := map[string]float64{}, true
	for _, m := range r.ofRole(scenario.RoleFrontend) {
		metrics, err := r.scrape(m)
		complete = complete && err == nil && m.host.Incarnation() == 1 // otherwise it has forgotten some
		if err != nil {
			continue // it may have been cut off for good
		}
		for _, gauge := range []string{"chasqui_requests_in_flight", "chasqui_long_polls"} {
			if value := metrics.sum(gauge, ""); value != 0 {
				return fmt.Sprintf("%s of %s is %v, and no client asks for anything", gauge, m.spec.Name, value)
			}
		}
		for _, action := range countedActions {
			answered[action] += metrics.sum("chasqui_requests_total", action+" ok")
		}
	}
	for _, action := range countedActions {
		if wrong := compareRequests(action, int(answered[action]), r.workload.Requests(action), complete); wrong != "" {
			return wrong
		}
	}
	return ""
}

// compareRequests returns what is wrong with the number of requests that the frontends have answered with success. It
// may be higher than what the clients know, because answers get lost. It may be lower only if it is not complete.
func compareRequests(action string, answered int, seen workload.Requests, complete bool) string {
	if answered > seen.Tried || complete && answered < seen.Succeeded {
		return fmt.Sprintf("the frontends count %d successful requests for %s; clients have sent %d, and know "+
			"that %d succeeded",
			answered, action, seen.Tried, seen.Succeeded)
	}
	return ""
}

// scrape reads the metrics of a host.
func (r *run) scrape(m *member) (shown, error) { return r.scrapePath(m, "/metrics") }

func (r *run) scrapePath(m *member, path string) (shown, error) {
	page, err := r.askAdmin(m, path)
	if err != nil {
		return nil, err
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	return parser.TextToMetricFamilies(bytes.NewReader(page))
}

// askAdmin reads a page at a host's address for health and metrics. Each status but 200 is an error.
func (r *run) askAdmin(m *member, path string) ([]byte, error) {
	conn, err := r.operator.Dial(m.spec.Admin(), askTimeout)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(r.operator.Time().Add(askTimeout)); err != nil {
		return nil, err
	}
	if _, err := io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: "+m.spec.Admin()+
		"\r\nConnection: close\r\n\r\n"); err != nil {
		return nil, err
	}
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return nil, err
	}
	page, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s: %s", m.spec.Name, answer.Status, excerpt(string(page)))
	}
	return page, err
}

// sum adds up the values of a metric, of all lines whose labels have these values, one after the other.
func (s shown) sum(name, labels string) float64 {
	total := 0.0
	for _, m := range s[name].GetMetric() {
		var values []string
		for _, label := range m.Label {
			values = append(values, label.GetValue())
		}
		if labels == "" || strings.Join(values, " ") == labels {
			total += m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	return total
}
