package console

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
	"chasqui/frontend/services/operator"
	"chasqui/metadata/catalog"
)

// All lists of messages are scans (frontend.Server.Scan). A page of a scan takes about a second at most. The browser
// asks for one after the other, so it can show progress, and a search ends when the browser no longer asks.

const (
	// listedMax is how many messages a page has, unless the browser asks for another number.
	listedMax = 50
	// firstBytesMax is about how many bytes of bodies firstMessages returns.
	firstBytesMax = 8 << 20
)

// messages returns one page of the messages of a queue that the parameters select. next is the parameter after of the
// next page, or "" after the last.
func (c *Console) messages(q *pageRequest) (any, error) {
	record, err := c.recordOf(q)
	if err != nil {
		return nil, err
	}
	scan, err := scanOf(q)
	if err != nil {
		return nil, err
	}
	page, err := c.searchPage(q.r.Context(), record, scan)
	if err != nil {
		return nil, err
	}
	c.noteLook(q, record)
	list, next := []messageView{}, ""
	for i := range page.Messages {
		list = append(list, previewOf(&page.Messages[i]))
	}
	if !page.Done {
		next = page.Cursor
	}
	return map[string]any{
		"messages": list, "next": next, "read": page.Examined, "locked": page.Locked, "incomplete": page.Incomplete,
		"byID": looksForID(&scan), "erasedUntil": millisecondsOf(page.ErasedUntil),
	}, nil
}

// scanOf returns the scan that the parameters of a request describe.
func scanOf(q *pageRequest) (peek.Scan, error) {
	scan := peek.Scan{
		Filter: peek.Filter{Text: q.text("text"), State: peek.State(q.text("state")), DeletedBy: q.text("deletedBy")},
		Cursor: q.text("after"), Limit: listedMax, Newest: q.text("newest") != "", Brief: q.text("brief") != "",
	}
	if most, err := strconv.Atoi(q.text("most")); err == nil && most > 0 {
		scan.Limit = min(most, peek.ScanMax)
	}
	if id := q.text("id"); id != "" {
		scan.IDs = []string{id}
	}
	if name := q.text("field"); name != "" {
		scan.Where = &fields.Condition{
			Field: fields.Field{Name: name, Value: q.text("value")}, Missing: q.text("missing") != "",
		}
	}
	times := map[string]*time.Time{
		"since": &scan.Since, "deletedSince": &scan.DeletedSince, "deletedUntil": &scan.DeletedUntil,
	}
	for name, target := range times {
		text := q.text(name)
		if text == "" {
			continue
		}
		ms, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return scan, &refusal{http.StatusBadRequest, "BadRequest", "The time must be a Unix timestamp in milliseconds."}
		}
		*target = time.UnixMilli(ms)
	}
	return scan, nil
}

// millisecondsOf returns a Unix timestamp, or 0 for the zero time.
func millisecondsOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// textPass begins the cursors of the second pass of a search for a UUID. It is not in the alphabet of a scan's cursors.
const textPass = "."

// looksForID reports whether a scan is in the first pass of a search for a UUID.
func looksForID(scan *peek.Scan) bool {
	_, isID := peek.ParseID(scan.Text)
	return isID && !strings.HasPrefix(scan.Cursor, textPass)
}

// searchPage returns a page of a scan. A UUID may be the ID of a message, or an order number in its body. So a search
// for one has two passes: for the ID, which is fast, and then for the text.
func (c *Console) searchPage(ctx context.Context, record *catalog.Queue, scan peek.Scan) (*operator.ScanPage, error) {
	id, isID := peek.ParseID(scan.Text)
	if !isID {
		return c.Messages.Scan(ctx, record, &scan)
	}
	if looksForID(&scan) {
		scan.IDs, scan.Text, scan.Limit = []string{scan.Text}, "", 1
		page, err := c.Messages.Scan(ctx, record, &scan)
		if err == nil && (page.Done || len(page.Messages) > 0) {
			page.Cursor, page.Done = textPass, false
		}
		return page, err
	}

	scan.Cursor = strings.TrimPrefix(scan.Cursor, textPass)
	page, err := c.Messages.Scan(ctx, record, &scan)
	if err != nil {
		return nil, err
	}
	page.Cursor = textPass + page.Cursor
	page.Messages = slices.DeleteFunc(page.Messages, func(m operator.Peeked) bool { return m.MessageID == id })
	return page, nil
}

// firstMessages continues a scan until it has scan.Limit messages or firstBytesMax, or is done.
func (c *Console) firstMessages(ctx context.Context, record *catalog.Queue,
	scan peek.Scan) (*operator.ScanPage, error) {
	all := &operator.ScanPage{}
	for bytes := 0; !all.Done && scan.Limit > 0 && bytes < firstBytesMax; {
		page, err := c.Messages.Scan(ctx, record, &scan)
		if err != nil {
			return nil, err
		}
		for i := range page.Messages {
			bytes += page.Messages[i].Bytes
		}
		all.Messages = append(all.Messages, page.Messages...)
		all.Add(page.Progress)
		scan.Cursor = page.Cursor
		scan.Limit -= len(page.Messages)
	}
	return all, nil
}
