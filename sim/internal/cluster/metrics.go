package cluster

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
)

// Metrics has the metrics of one host.
type Metrics map[string]*dto.MetricFamily

// AskTimeout bounds one question to a host.
const AskTimeout = 2 * time.Second

// Scrape reads the metrics of a host.
func (c *Cluster) Scrape(m *Member) (Metrics, error) { return c.ScrapePath(m, "/metrics") }

// ScrapePath reads another page of metrics.
func (c *Cluster) ScrapePath(m *Member, path string) (Metrics, error) {
	page, err := c.AskAdmin(m, path)
	if err != nil {
		return nil, err
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	return parser.TextToMetricFamilies(bytes.NewReader(page))
}

// AskAdmin reads a page at a host's address for health and metrics. Each status but 200 is an error.
func (c *Cluster) AskAdmin(m *Member, path string) ([]byte, error) {
	request := "GET " + path + " HTTP/1.1\r\nHost: " + m.Spec.Admin() + "\r\nConnection: close\r\n\r\n"
	answer, page, err := c.RequestAdmin(m, request, AskTimeout)
	if err == nil && answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s responds with %s: %s", m.Spec.Name, answer.Status, Excerpt(string(page)))
	}
	return page, err
}

// RequestAdmin sends an HTTP request to that address on a new connection, and returns the response and its body.
func (c *Cluster) RequestAdmin(m *Member, request string, timeout time.Duration) (*http.Response, []byte, error) {
	conn, err := c.Operator.Dial(m.Spec.Admin(), AskTimeout)
	if err != nil {
		return nil, nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(c.Operator.Time().Add(timeout)); err != nil {
		return nil, nil, err
	}
	if _, err := io.WriteString(conn, request); err != nil {
		return nil, nil, err
	}
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return nil, nil, err
	}
	body, err := io.ReadAll(answer.Body)
	return answer, body, err
}

// Sum adds up the values of a metric, of all lines whose labels have these values, one after the other.
func (s Metrics) Sum(name, labels string) float64 {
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

// OfQueue adds up the lines of a metric about one queue.
func (s Metrics) OfQueue(name, queue string) (total float64) {
	for _, m := range s[name].GetMetric() {
		for _, label := range m.Label {
			if label.GetName() == "queue" && label.GetValue() == queue {
				total += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return total
}
