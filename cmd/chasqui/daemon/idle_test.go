//go:build unix

package daemon_test

import (
	"io"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// The catalog records how far each journal has come, and that record goes into the same journal.
func TestAnIdleHostAddsLittleToItsJournal(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		firstMachine(d)
		d.Restart(drill.MachineA, "--admin 127.0.0.1:9325")
		d.AwaitCommand("msg send q first")
		metric := func(name string) float64 {
			response, err := d.Browser().Get("http://127.0.0.1:9325/metrics")
			require.NoError(d, err)
			defer response.Body.Close()
			page, err := io.ReadAll(response.Body)
			require.NoError(d, err)
			line := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(name) + ` (.*)`).FindSubmatch(page)
			require.NotEmpty(d, line, name)
			value, err := strconv.ParseFloat(string(line[1]), 64)
			require.NoError(d, err)
			return value
		}
		const written, catalog = "chasqui_journal_written_bytes_total", `chasqui_raft_last_index{group="catalog"}`
		time.Sleep(time.Minute)
		bytes := metric(written)
		time.Sleep(5 * time.Minute)
		require.Less(d, metric(written)-bytes, 5*60*100.0, "100 bytes per second")
		entries := metric(catalog)

		d.Run("msg send q second")
		time.Sleep(drill.Step)
		require.Greater(d, metric(catalog), entries, "a single send is still recorded")
	})
}
