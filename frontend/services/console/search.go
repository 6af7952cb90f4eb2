package console

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"chasqui/backend/history"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend"
	"chasqui/frontend/fields"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

const (
	// foundMax is how many messages one answer finds.
	foundMax = 50
	// searchedMax is how many messages one answer reads, and searchPatience about how long it takes. Then the page says
	// how far the search is.
	searchedMax    = 10_000
	searchPatience = time.Second
)

// filterOf returns what reports whether a message is one of those that a question wants: those with a text or a field,
// in a state, and sent since a time.
func filterOf(q *pageRequest) (func(m *frontend.Peeked) bool, error) {
	filter, sinceMs := fields.NewFilter(q.text("text")), int64(0)
	if text := q.text("since"); text != "" {
		var err error
		if sinceMs, err = strconv.ParseInt(text, 10, 64); err != nil {
			return nil, &refusal{http.StatusBadRequest, "BadRequest", "The time must be a Unix timestamp in milliseconds."}
		}
	}
	state, anyText := q.text("state"), q.text("text") == ""
	if state != "" && state != stateSchedule && !slices.Contains(slices.Collect(maps.Values(states)), state) {
		return nil, &refusal{http.StatusBadRequest, "BadRequest", "Unknown message state."}
	}
	return func(m *frontend.Peeked) bool {
		return m.SentMs >= sinceMs && (state == "" || state == stateOf(m)) &&
			(anyText || !m.Locked && filter.Match(contentOf(m)))
	}, nil
}

// found searches a queue for messages. after is where an earlier answer ended.
func (c *Console) found(q *pageRequest) (any, error) {
	record, err := c.recordOf(q)
	if err != nil {
		return nil, err
	}
	after, err := readPlaces(q.text("after"))
	if err != nil {
		return nil, err
	}
	wanted, err := filterOf(q)
	if err != nil {
		return nil, err
	}
	c.noteLook(q, record)
	peek := c.peekAll
	if q.text("state") == stateSchedule { // schedules are among the deferred messages, and never in the backlog
		peek = c.Messages.Peek
		for partition := range record.Slots {
			after[partition] = max(after[partition], queue.BeforeDeferred)
		}
	}
	list, read := []messageView{}, 0
	for len(list) < foundMax && read < searchedMax && node.Since(c.host.Clock, q.now) < searchPatience {
		some, err := peek(q.r.Context(), record, after, sampledMessages)
		if err != nil {
			return nil, err
		}
		if len(some) == 0 {
			return map[string]any{"now": q.now.UnixMilli(), "messages": list, "next": "", "read": read}, nil
		}
		for i := 0; i < len(some) && len(list) < foundMax; i++ {
			m := &some[i]
			read++
			after[m.Partition] = m.Seq
			if wanted(m) {
				view := viewOf(m)
				view.Body = preview(view.Body)
				list = append(list, view)
			}
		}
	}
	return map[string]any{"now": q.now.UnixMilli(), "messages": list, "next": writePlaces(after), "read": read}, nil
}

// registry is what this console knows of queues.
type registry struct{ *Console }

// GetQueue implements partitions.Registry.
func (r registry) GetQueue(ctx context.Context, account, name string) (*catalog.Queue, error) {
	return r.Records.Queue(ctx, account, name)
}

// ListSources implements partitions.Registry.
func (r registry) ListSources(
	ctx context.Context, account, deadLetter, after string, limit int,
) ([]string, string, error) {
	return r.Cluster.ListSources(ctx, account, deadLetter, after, limit)
}

// life tells the life of a message in all its queues, also if it is gone. While it is in one, at says where.
func (c *Console) life(q *pageRequest) (any, error) {
	id, err := messageIDIn(q.text("id"))
	if err != nil {
		return nil, err
	}
	moments, err := partitions.Timeline(q.r.Context(), registry{c}, c.Lives, c.visitorOf(q).Account, q.text("name"), id)
	if err != nil && (len(moments) == 0 || errors.Is(err, metadata.ErrNoSuchQueue)) {
		return nil, err
	}
	life := []lifeView{}
	for i := range moments {
		view := lifeOf(i, &moments[i].Event)
		view.Text, view.Queue = moments[i].Text, moments[i].Queue
		life = append(life, view)
	}
	at := ""
	if len(moments) > 0 {
		last := &moments[len(moments)-1]
		switch partition, seq := last.Location(); {
		case seq == 0: // the event does not say where the message is
		case last.Kind == history.Deleted, last.Kind == history.Purged, last.Kind == history.Moved,
			last.Kind == history.DeadLettered: // it has left the queue
		default:
			at = last.Queue + "/" + writePlaces(map[int]uint64{partition: seq})
		}
	}
	return map[string]any{"life": life, "at": at}, nil
}
