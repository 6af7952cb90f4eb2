package console

import (
	"slices"
	"strconv"
	"strings"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
)

const (
	// sampledMessages is how many messages of a queue are compared with others.
	sampledMessages = 500
	// sourcesCompared is with how many queues dead letters are compared.
	sourcesCompared = 5
	// fatesMax is how many messages that were sent back a page follows.
	fatesMax = 20
)

// sampledView is a message with its fields.
type sampledView struct {
	messageView
	Fields []fields.Field `json:"fields"`
}

// causes shows the latest dead letters of a queue, the newest first, and what they have in common. Those of a long
// night ago say little about the present trouble.
func (c *Console) causes(q *pageRequest) (any, error) {
	record, err := c.recordOf(q)
	if err != nil {
		return nil, err
	}
	latest, err := c.firstMessages(q.r.Context(), record, peek.Scan{Newest: true, Limit: sampledMessages + 1})
	if err != nil {
		return nil, err
	}
	found := latest.Messages[:min(len(latest.Messages), sampledMessages)]
	more := !latest.Done || len(found) < len(latest.Messages)
	c.noteLook(q, record)
	messages, dead := []sampledView{}, [][]fields.Field(nil)
	for i := range found {
		view := sampledView{messageView: previewOf(&found[i]), Fields: fields.Of(found[i].Fields())}
		if !view.Locked {
			dead = append(dead, view.Fields)
		}
		messages = append(messages, view)
	}
	sources, _, err := c.Cluster.ListSources(q.r.Context(), record.Account, record.Name, "", sourcesCompared)
	if err != nil {
		return nil, err
	}
	sources = slices.DeleteFunc(sources, func(name string) bool { return name == record.Name })
	records, err := c.recordsOf(q.r.Context(), record.Account, sources)
	if err != nil {
		return nil, err
	}
	var waiting [][]fields.Field
	for _, source := range records {
		others, err := c.firstMessages(q.r.Context(), source, peek.Scan{Limit: sampledMessages})
		if err != nil {
			return nil, err
		}
		for i := range others.Messages {
			m := &others.Messages[i]
			if m.State == queue.StateVisible && m.Receive == 0 && !m.Locked { // others may be about to die
				waiting = append(waiting, fields.Of(m.Fields()))
			}
		}
	}
	return map[string]any{
		"messages": messages, "more": more, "incomplete": latest.Incomplete, "common": fields.Compare(dead, waiting),
	}, nil
}

// fates says what became of messages that were sent to a queue since a time.
func (c *Console) fates(q *pageRequest) (any, error) {
	record, err := c.recordOf(q)
	if err != nil {
		return nil, err
	}
	since, err := strconv.ParseInt(q.text("since"), 10, 64)
	texts := strings.Split(q.text("ids"), ",")
	if err != nil || len(texts) > fatesMax {
		return nil, errNoMessage
	}
	ids := make([][16]byte, len(texts))
	for i, text := range texts {
		if ids[i], err = messageIDIn(text); err != nil {
			return nil, err
		}
	}
	fate, err := partitions.OutcomesSince(q.r.Context(), c.Lives, record, ids, since)
	return map[string]any{"deleted": fate.Deleted, "dead": fate.Dead, "deadAt": fate.DeadMs}, err
}
