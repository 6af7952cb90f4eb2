package console

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"chasqui/frontend/peek"
	"chasqui/frontend/services/operator"
	"chasqui/metadata/catalog"
)

// pageWriteTimeout is how long a browser may take for about 1 MiB of a file.
const pageWriteTimeout = time.Minute

var errUnreadable = &refusal{http.StatusServiceUnavailable, "Unreadable",
	"The file would be incomplete, because no reachable host can read some of the messages."}

// serveFile sends the messages of a queue, or those that a search would find, as a file with a JSON object a line. It
// has the form that "chasqui msg send --exported" takes. Like every look, it changes nothing.
func (c *Console) serveFile(w http.ResponseWriter, r *http.Request) {
	if site := r.Header.Get("Sec-Fetch-Site"); site != "" && site != "same-origin" {
		c.refuse(w, errForeign)
		return
	}
	s, err := c.sessionOf(r)
	if err != nil {
		c.refuse(w, err)
		return
	}
	q := &pageRequest{r: r, session: s, values: r.URL.Query(), now: c.host.Clock.Now()}
	if err := c.admits(q, resources["messages"]); err != nil {
		c.refuse(w, err)
		return
	}
	record, err := c.recordOf(q)
	if err != nil {
		c.refuse(w, err)
		return
	}
	scan, err := scanOf(q)
	if err != nil {
		c.refuse(w, err)
		return
	}
	scan.Limit = peek.ScanMax
	page, err := c.pageOfFile(r.Context(), record, scan)
	if err != nil {
		c.refuse(w, err)
		return
	}

	c.noteLook(q, record)
	w.Header().Set("Content-Type", "application/jsonl")
	// a name of a queue needs no escapes
	w.Header().Set("Content-Disposition", `attachment; filename="`+record.Name+`.jsonl"`)
	for c.writeLines(w, page.Messages) == nil && !page.Done { // an error means that the browser is gone
		scan.Cursor = page.Cursor
		if page, err = c.pageOfFile(r.Context(), record, scan); err != nil {
			c.host.Log.Warn("a download of messages has ended early", "queue", record.Name, "error", err)
			panic(http.ErrAbortHandler) // so that the browser does not take a part for the whole
		}
	}
}

func (c *Console) pageOfFile(ctx context.Context, record *catalog.Queue, scan peek.Scan) (*operator.ScanPage, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	page, err := c.searchPage(ctx, record, scan)
	if err == nil && page.Incomplete {
		return nil, errUnreadable
	}
	return page, err
}

// writeLines sends messages at once, so that the browser shows a download although a search has found little yet.
func (c *Console) writeLines(w http.ResponseWriter, messages []operator.Peeked) error {
	control, lines := http.NewResponseController(w), json.NewEncoder(w)
	err := control.SetWriteDeadline(c.host.Clock.Now().Add(pageWriteTimeout))
	if err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	for i := range messages {
		if m := &messages[i]; !m.Locked {
			m.ReceiptHandle = "" // with which a user could delete the message without a record in the audit trail
			if err := lines.Encode(m.View()); err != nil {
				return err
			}
		}
	}
	return control.Flush()
}
