package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

// A scan lists the messages of a queue without receiving them. The backend hosts select messages by their IDs, times
// and states. They have only ciphertext, so this file applies the conditions on the content.

const (
	// scanPatience is the time after which a page reads no further messages, so that the caller can show progress or stop.
	scanPatience = time.Second
	// searchesMax bounds the searches that a frontend runs at once, so that they leave CPU time for consumers. The others
	// wait for their turn.
	searchesMax = 2
)

// ScanPage is one page of a scan, with decrypted messages.
type ScanPage struct {
	Messages []Peeked
	peek.Progress
}

// scanForOperator is Scan with messages in the form that operators see.
func (s *Service) scanForOperator(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*peek.Page, error) {
	found, err := s.Scan(ctx, record, request)
	if err != nil {
		return nil, err
	}
	page := &peek.Page{
		Messages: make([]peek.Message, len(found.Messages)),
		Now:      s.frontend.Host.QueueClock().Now().UTC(),
		Progress: found.Progress,
	}
	for i := range found.Messages {
		page.Messages[i] = found.Messages[i].View()
	}
	return page, nil
}

// listSchedules returns the queue attribute ChasquiSchedules: a JSON list of the queue's schedules. Once their bodies
// add up to more than queue.ScanBytesMax, it omits further bodies.
func (s *Service) listSchedules(ctx context.Context, record *catalog.Queue) (string, error) {
	schedules := []peek.Schedule{}
	size := 0
	request := &peek.Scan{Filter: peek.Filter{State: peek.Scheduled}, Limit: peek.ScanMax}
	for done := false; !done; {
		page, err := s.Scan(ctx, record, request)
		if err != nil {
			return "", err
		}
		for i := range page.Messages {
			m := page.Messages[i].View()
			size += len(m.Body)
			if size > queue.ScanBytesMax {
				m.Body = ""
			}
			schedules = append(schedules, m.AsSchedule(s.frontend.Host.QueueClock().Now()))
		}
		request.Cursor = page.Cursor
		done = page.Done
	}
	text, err := json.Marshal(schedules)
	return string(text), err
}

// Scan returns one page of the messages of a queue. It does not check permissions: the caller must. The error is a
// peek.Refusal if the request is invalid.
func (s *Service) Scan(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*ScanPage, error) {
	page, err := s.scan(ctx, record, request)
	if errors.Is(err, partitions.ErrBadCursor) {
		return nil, peek.Refusal(err.Error())
	}
	return page, err
}

func (s *Service) scan(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*ScanPage, error) {
	query, cursor, err := scanQueryOf(record, request)
	if err != nil {
		return nil, err
	}
	if request.Follow && request.Cursor == "" {
		cursor, err = s.frontend.Partitions.ScanEnd(ctx, record)
		return &ScanPage{Progress: peek.Progress{Cursor: cursor.String(), Done: true}}, err
	}
	isSearch := needsContent(&request.Filter) || len(request.IDs) > 0
	if isSearch {
		select {
		case s.searches <- struct{}{}:
			defer func() { <-s.searches }()
		case <-ctx.Done():
			return nil, apierror.ErrOverloaded
		}
	}

	scan := pageCollector{service: s, record: record, request: request, text: fields.NewFilter(request.Text)}
	page := &scan.page
	began := s.frontend.Host.Clock.Now()
	for !page.Done && !scan.full && node.Since(s.frontend.Host.Clock, began) < scanPatience {
		stored, err := s.frontend.Partitions.Scan(ctx, record, cursor, query)
		if err != nil {
			return nil, err
		}
		used, err := scan.add(ctx, stored.Messages)
		if err != nil {
			return nil, err
		}
		var examined int
		cursor, examined, page.Done = stored.After(used)
		page.Examined += examined
		page.Incomplete = page.Incomplete || stored.Incomplete
		if stored.ErasedUntilMs != 0 {
			page.ErasedUntil = time.UnixMilli(stored.ErasedUntilMs).UTC()
		}
	}
	page.Cursor = cursor.String()
	return page, nil
}

func needsContent(filter *peek.Filter) bool { return filter.Text != "" || filter.Where != nil }

func needsDeletion(filter *peek.Filter) bool {
	return !filter.DeletedSince.IsZero() || !filter.DeletedUntil.IsZero() || filter.DeletedBy != ""
}

// rangeMs converts a range of times, either of which may be zero, to that of a queue.ScanQuery.
func rangeMs(since, until time.Time) (fromMs, untilMs int64) {
	if !since.IsZero() {
		fromMs = since.UnixMilli()
	}
	if !until.IsZero() {
		untilMs = max(1, until.UnixMilli())
	}
	return fromMs, untilMs
}

// scanQueryOf returns what the backend hosts do of a request, and where they begin.
func scanQueryOf(record *catalog.Queue, request *peek.Scan) (query queue.ScanQuery, cursor partitions.Cursor, _ error) {
	switch {
	case request.Limit < 1 || request.Limit > peek.ScanMax || len(request.IDs) > peek.ScanMax:
		return query, cursor, peek.Refusal(fmt.Sprintf("a page has 1 to %d messages, and a filter at most as many IDs",
			peek.ScanMax))
	case request.Follow && request.Newest:
		return query, cursor, peek.Refusal("a scan that follows a queue cannot list the newest message first")
	case request.Follow && !record.HasLeader():
		return query, cursor, peek.Refusal("the messages of a leaderless queue have no order, so they cannot be followed")
	case request.State == peek.Deleted && record.Attributes.KeepDeleted == 0:
		return query, cursor, errKeepsNothing(record)
	case request.State == peek.Deleted && request.Follow:
		return query, cursor, peek.Refusal("deleted messages cannot be followed")
	case request.State != peek.Deleted && needsDeletion(&request.Filter):
		return query, cursor, peek.Refusal("only deleted messages can be selected by their delete")
	}
	query = queue.ScanQuery{Limit: request.Limit, Newest: request.Newest, Follow: request.Follow, NoBodies: request.Brief}
	if needsContent(&request.Filter) {
		query.Limit = queue.ScanMax
		query.NoBodies = false
	}
	if request.DeletedBy != "" {
		query.Limit = queue.ScanMax
	}
	query.FromMs, query.UntilMs = rangeMs(request.Since, request.Until)
	query.DeletedFromMs, query.DeletedUntilMs = rangeMs(request.DeletedSince, request.DeletedUntil)
	for _, text := range request.IDs {
		id, ok := peek.ParseID(text)
		if !ok {
			return query, cursor, peek.Refusal(fmt.Sprintf("%q is not a message ID", text))
		}
		query.IDs = append(query.IDs, id)
	}

	var err error
	query.States, err = statesOf(request.State)
	if err != nil {
		return query, cursor, err
	}
	switch {
	case request.State == peek.Scheduled:
		query.Class = queue.Recurring
	case request.State == peek.InFlight:
		query.Class = queue.Received // spares the search on the disks
	case request.Follow:
		query.Class = queue.Enqueued
	}

	cursor, err = partitions.ParseCursor(request.Cursor)
	if address := request.Address; address != (peek.Address{}) {
		query.Seqs = []uint64{address.Seq}
		if request.Cursor == "" {
			cursor = partitions.PartitionCursor(record, address.Partition)
		}
	}
	return query, cursor, err
}

// statesOf converts a condition on the state. A partition keeps a schedule as a delayed message.
func statesOf(state peek.State) (queue.StateSet, error) {
	states := map[peek.State]queue.StateSet{
		"": 0, peek.Visible: queue.States(queue.StateVisible), peek.InFlight: queue.States(queue.StateInFlight),
		peek.Delayed: queue.States(queue.StateDelayed), peek.Moving: queue.States(queue.StateMoving), peek.Scheduled: 0,
		peek.Deleted: queue.OnlyDeleted,
	}
	set, ok := states[state]
	if !ok {
		return 0, peek.Refusal(fmt.Sprintf("%q is not the state of a message", state))
	}
	return set, nil
}

// pageCollector fills one ScanPage.
type pageCollector struct {
	service *Service
	record  *catalog.Queue
	request *peek.Scan
	text    fields.Filter

	page  ScanPage
	bytes int
	full  bool
}

// add adds those of the stored messages that the filter selects, until the page is full. It returns how many it has
// used up.
func (c *pageCollector) add(ctx context.Context, stored []partitions.Peeked) (used int, err error) {
	hasBodies := !c.request.Brief || needsContent(&c.request.Filter)
	opener, err := c.service.openerFor(ctx, c.record, stored, hasBodies)
	if err != nil {
		return 0, err
	}
	for ; used < len(stored) && !c.full; used++ {
		m, err := opener.open(&stored[used])
		if err != nil {
			return 0, err
		}
		if !c.selects(&m) {
			continue
		}
		if err := opener.describe(&m); err != nil {
			return 0, err
		}
		if c.request.Brief {
			m.DropBody()
			m.Attributes = nil
		}
		c.page.Messages = append(c.page.Messages, m)
		c.bytes += len(m.Body) + len(m.Message.Attributes)
		c.full = len(c.page.Messages) == c.request.Limit || c.bytes >= queue.ScanBytesMax
	}
	return used, nil
}

// selects applies the conditions that the backend hosts have not applied.
func (c *pageCollector) selects(m *Peeked) bool {
	filter := &c.request.Filter
	switch {
	case filter.Address.ID != (protocol.MessageID{}) && filter.Address.ID != m.MessageID:
		return false
	case filter.State == peek.Delayed && m.Schedule != "":
		return false
	case filter.DeletedBy != "" && !containsWords(m.Trail.Deletion.By, filter.DeletedBy):
		return false
	case !needsContent(filter):
		return true
	case m.Locked:
		c.page.Locked++
		return false
	}
	content := m.Fields()
	return (filter.Text == "" || c.text.Match(content)) && (filter.Where == nil || content.Meets(*filter.Where))
}

// containsWords reports whether text has the given words in a row, ignoring case. So the user "worker" does not select
// "worker-2", nor the address "10.0.0.1" the address "10.0.0.12".
func containsWords(text, words string) bool {
	normal := func(s string) string {
		return " " + strings.Join(strings.Fields(strings.ToLower(strings.ReplaceAll(s, "/", " "))), " ") + " "
	}
	return strings.Contains(normal(text), normal(words))
}
