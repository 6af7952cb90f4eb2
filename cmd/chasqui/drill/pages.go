//go:build unix

package drill

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
)

// Get returns what an admin address answers.
func Get(t *testing.T, address, path string) (status int, text string) {
	t.Helper()
	answer, err := http.Get("http://" + address + path)
	require.NoError(t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	return answer.StatusCode, string(body)
}

// Scrape returns the metrics that a process shows.
func Scrape(t *testing.T, address string) map[string]*dto.MetricFamily {
	t.Helper()
	status, text := Get(t, address, "/metrics")
	require.Equal(t, http.StatusOK, status)
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(bytes.NewBufferString(text))
	require.NoError(t, err)
	return families
}

// AdminPage returns a page at the admin address of "chasqui dev".
func (d *Drill) AdminPage(path string) string {
	request, err := http.NewRequest(http.MethodGet, "http://127.0.0.1:9325"+path, nil)
	require.NoError(d, err)
	request.Header.Set("Chasqui-Console", "1")
	response, err := d.Browser().Do(request)
	require.NoError(d, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	require.NoError(d, err)
	return string(page)
}

// Fetch returns the status and the body of a page, and 0 if nothing responds.
func (d *Drill) Fetch(url string) (status int, body string) {
	response, err := d.Browser().Get(url)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(d, err)
	return response.StatusCode, string(text)
}
