package console

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"

	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/operator"
	"chasqui/metadata/catalog"
)

// fakePageMax is how many messages one page of a scan examines. So a page can be empty without being the last.
const fakePageMax = 150

// Scan implements Messages. A cursor is the sequence number of the last message that was examined.
func (f *fake) Scan(ctx context.Context, record *catalog.Queue, request *peek.Scan) (*operator.ScanPage, error) {
	f.mu.Lock()
	gate := f.scanGate
	f.mu.Unlock()
	if gate != nil && request.Cursor != "" && request.Address == (peek.Address{}) {
		select {
		case <-gate:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ask("scan")
	after, err := strconv.ParseUint(cmp.Or(request.Cursor, "0"), 10, 64)
	if err != nil || request.Limit < 1 || request.Limit > peek.ScanMax {
		return nil, peek.Refusal("the request is invalid")
	}
	left := slices.DeleteFunc(slices.Clone(f.queues[record.Name].messages), func(m operator.Peeked) bool {
		return after != 0 && (m.Seq == after || (m.Seq < after) != request.Newest)
	})
	if request.Newest {
		slices.Reverse(left)
	}
	page := &operator.ScanPage{Progress: peek.Progress{Incomplete: f.unreadable}}
	for ; len(left) > 0 && len(page.Messages) < request.Limit && page.Examined < fakePageMax; left = left[1:] {
		m := left[0]
		page.Examined++
		page.Cursor = strconv.FormatUint(m.Seq, 10)
		if !fakeSelects(&request.Filter, &m) {
			continue
		}
		if request.Brief {
			m.Body, m.Attributes, m.System = nil, nil, nil
		}
		page.Messages = append(page.Messages, m)
	}
	page.Done = len(left) == 0
	return page, nil
}

func fakeSelects(filter *peek.Filter, m *operator.Peeked) bool {
	id, at := protocol.MessageID(m.MessageID), filter.Address
	hasID := func(text string) bool { return strings.EqualFold(text, id.String()) }
	return (at == peek.Address{} || at == m.Address() || at == peek.Address{Seq: m.Seq}) &&
		(len(filter.IDs) == 0 || slices.ContainsFunc(filter.IDs, hasID)) &&
		(filter.State == "" || filter.State == viewOf(m).State) && m.SentMs >= filter.Since.UnixMilli() &&
		fields.NewFilter(filter.Text).Match(m.Fields()) && (filter.Where == nil || m.Fields().Meets(*filter.Where))
}

// take executes protocol.TakeAction. It postpones the second half of a request for several messages. f.mu is held.
func (f *fake) take(body []byte) (status int, answer []byte) {
	var wrapped struct{ QueueURL, Request string }
	var request peek.Take
	if json.Unmarshal(body, &wrapped) != nil || json.Unmarshal([]byte(wrapped.Request), &request) != nil ||
		len(request.Addresses) < 1 || len(request.Addresses) > peek.TakeMax {
		return http.StatusBadRequest, []byte(`{"message":"the take is invalid"}`)
	}
	var taken peek.Taken
	for i, address := range request.Addresses {
		outcome := peek.Outcome{Status: peek.Postponed}
		if 2*i < len(request.Addresses) {
			outcome = f.takeOne(f.queues[path.Base(wrapped.QueueURL)], address, &request)
		}
		taken.Outcomes = append(taken.Outcomes, outcome)
	}
	result, _ := json.Marshal(taken)                                      // texts
	answer, _ = json.Marshal(map[string]string{"Result": string(result)}) // texts
	return http.StatusOK, answer
}

func (f *fake) takeOne(q *fakeQueue, address peek.Address, request *peek.Take) peek.Outcome {
	at := slices.IndexFunc(q.messages, func(m operator.Peeked) bool { return m.Address() == address })
	if at < 0 {
		return peek.Outcome{Status: peek.Gone}
	}
	m, outcome := q.messages[at], peek.Outcome{Status: peek.Done}
	if request.State != "" && request.State != viewOf(&m).State {
		return peek.Outcome{Status: peek.Skipped}
	}
	if request.Action == peek.Move {
		name := cmp.Or(request.To, viewOf(&m).Source, strings.TrimSuffix(q.record.Name, "-dead"))
		content := m.Fields()
		if _, err := request.Change.Apply(content); err != nil || f.queues[name] == nil {
			return peek.Outcome{Status: peek.Refused, Reason: name + " does not exist"}
		}
		m.Body, m.Seq = []byte(content.Body), uint64(len(f.queues[name].messages)+1000)
		f.queues[name].messages = append(f.queues[name].messages, m)
		outcome.To, outcome.Queue, outcome.ID = name, name, address.ID.String()
	}
	f.actions = append(f.actions, string(request.Action))
	q.messages = slices.Delete(slices.Clone(q.messages), at, at+1)
	return outcome
}
