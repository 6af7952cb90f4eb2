package console

import (
	"cmp"
	"encoding/hex"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend"
	"chasqui/frontend/fields"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

const (
	// sampledMessages is how many messages of a queue are compared with others, or read at a time to find some.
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

// latest returns the latest messages of a queue, and whether there are more. Those of a long night ago say little of
// the present trouble. But if all wait on the disks, it returns the oldest.
func (c *Console) latest(q *pageRequest, record *catalog.Queue) (found []frontend.Peeked, more bool, err error) {
	ends := map[int]uint64{}
	for partition := range record.Slots {
		ends[partition] = queue.Latest
	}
	last, err := c.Messages.Peek(q.r.Context(), record, ends, len(record.Slots))
	if err != nil {
		return nil, false, err
	}
	clear(ends)
	for i := range last {
		ends[last[i].Partition] = last[i].Seq
	}
	seen := map[int]uint64{}
	first, err := c.peekAll(q.r.Context(), record, seen, sampledMessages)
	if err != nil {
		return nil, false, err
	}
	for i := range first {
		seen[first[i].Partition] = first[i].Seq
	}
	if len(first) > 0 && frontend.IsSpilled(record, first[0].Seq) {
		next, err := c.Messages.Peek(q.r.Context(), record, seen, 1)
		return first, len(next) > 0, err
	}
	if maps.Equal(seen, ends) {
		return first, false, nil
	}
	found, err = c.Messages.Peek(q.r.Context(), record, peek.Latest(ends, sampledMessages), sampledMessages)
	if len(found) < len(first)/2 { // the others in between have left
		found = first
	}
	return found, true, err
}

// causes shows the latest dead letters of a queue, and what they have in common.
func (c *Console) causes(q *pageRequest) (any, error) {
	record, err := c.recordOf(q)
	if err != nil {
		return nil, err
	}
	found, more, err := c.latest(q, record)
	if err != nil {
		return nil, err
	}
	c.noteLook(q, record)
	messages, dead := []sampledView{}, [][]fields.Field(nil)
	for i := range found {
		view := sampledView{messageView: viewOf(&found[i]), Fields: fields.Of(contentOf(&found[i]))}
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
		others, err := c.peekAll(q.r.Context(), source, map[int]uint64{}, sampledMessages)
		if err != nil {
			return nil, err
		}
		for i := range others {
			m := &others[i]
			if m.State == queue.StateVisible && m.Receive == 0 && !m.Locked { // others may be about to die
				waiting = append(waiting, fields.Of(contentOf(m)))
			}
		}
	}
	return map[string]any{
		"messages": messages, "more": more, "common": fields.Compare(dead, waiting),
	}, nil
}

// contentOf returns what a message says.
func contentOf(m *frontend.Peeked) *fields.Message {
	said := &fields.Message{Body: string(m.Body), Group: m.Group, Attributes: map[string]string{}}
	for _, a := range m.Attributes {
		if !strings.HasPrefix(a.DataType, "Binary") {
			said.Attributes[a.Name] = string(a.Value)
		} else {
			said.Binary = append(said.Binary, a.Name)
		}
	}
	return said
}

// changed returns messages that meet a condition, with another value in one of their fields. They are to be sent back.
// after is where an earlier list ended.
func (c *Console) changed(q *pageRequest) (any, error) {
	record, err := c.recordOf(q)
	if err != nil {
		return nil, err
	}
	after, err := readPlaces(q.text("after"))
	if err != nil {
		return nil, err
	}
	found, err := c.Messages.Peek(q.r.Context(), record, after, sampledMessages)
	if err != nil {
		return nil, err
	}
	c.noteLook(q, record)
	change := fields.Change{
		Where: &fields.Condition{
			Field:   fields.Field{Name: q.text("field"), Value: q.text("value")},
			Missing: q.text("missing") != "",
		},
		Set: &fields.Field{Name: q.text("field"), Value: q.text("to")},
	}
	messages, next := []messageView{}, ""
	for i := range found {
		m := &found[i]
		after[m.Partition] = m.Seq
		said := contentOf(m)
		if chosen, err := change.Apply(said); m.State != queue.StateVisible || m.Locked || !chosen {
			continue
		} else if err != nil {
			return nil, &refusal{http.StatusBadRequest, "BadRequest", "A message cannot be changed: " + err.Error() + "."}
		}
		view := viewOf(m)
		view.Body, view.Group = said.Body, said.Group
		for name, value := range said.Attributes {
			view.Attributes[name] = attributeView{
				DataType: cmp.Or(view.Attributes[name].DataType, "String"), StringValue: value,
			}
		}
		messages = append(messages, view)
	}
	if len(found) > 0 {
		next = writePlaces(after)
	}
	return map[string]any{"messages": messages, "next": next}, nil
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

var errNoMessage = &refusal{http.StatusBadRequest, "BadRequest", "The page's URL does not identify a message."}

// messageIDIn reads the ID of a message.
func messageIDIn(text string) (id protocol.MessageID, err error) {
	bytes, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(bytes) != len(id) {
		return id, errNoMessage
	}
	return protocol.MessageID(bytes), nil
}
