package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
)

// Queues are found by a part of their name, by a tag, and by whether they have messages. A queue that was never used is
// found too.
func TestQueuesAreFound(t *testing.T) {
	f := newFake(time.Now)
	f.queues["nightly-reports"].record.Tags["team"] = "Red"
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	type answer struct {
		Rows []struct {
			Name    string
			Visible int
		}
		More, Partly bool
	}
	list := func(query url.Values) (found answer, names []string) {
		t.Helper()
		w := b.get("queues?" + query.Encode())
		require.Equal(t, http.StatusOK, w.Code, w.Body)
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &found))
		for _, row := range found.Rows {
			names = append(names, row.Name)
		}
		return found, names
	}
	for _, c := range []struct {
		filter, used, sort string
		want               []string
	}{
		{"DEAD", "", "name", []string{"invoices-dead", "orders-dead"}},
		{"dead", "1", "name", []string{"orders-dead"}},
		{"e", "1", "visible", []string{"emails", "orders", "search-index", "audit-log-of-the-warehouse-in-Cusco", "invoices",
			"orders-dead", "payments.fifo"}},
		{"team=red", "", "", []string{"nightly-reports"}},
		{"team=red", "1", "", nil},
		{"team", "", "", nil},
	} {
		found, names := list(url.Values{"filter": {c.filter}, "used": {c.used}, "sort": {c.sort}})
		require.ElementsMatch(t, c.want, names, c)
		if c.sort == "visible" {
			for i := range found.Rows[1:] {
				require.GreaterOrEqual(t, found.Rows[i].Visible, found.Rows[i+1].Visible)
			}
		}
	}
	_, names := list(url.Values{"used": {"1"}})
	require.NotContains(t, names, "nightly-reports")
	require.Contains(t, names, "orders-dead")

	for i := range taggedQueues + 1 {
		name := fmt.Sprintf("many-%05d", i)
		f.queues[name] = &fakeQueue{
			record: &catalog.Queue{ID: uint64(10_000 + i), Account: fakeAccount, Name: name, Slots: []uint16{0}},
		}
	}
	found, names := list(url.Values{"filter": {"any-"}})
	require.True(t, found.Partly)
	require.True(t, found.More)
	require.Len(t, names, 100)
}
