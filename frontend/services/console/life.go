package console

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"chasqui/backend/history"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Lives knows what happened to messages. *backend.Client does.
type Lives interface {
	History(ctx context.Context, slot uint16, id queue.PartitionID, message [16]byte) ([]history.Event, error)
}

// lifeView is a moment in the life of a message.
type lifeView struct {
	Number  int    `json:"number"`
	At      int64  `json:"at"`
	Kind    string `json:"kind"`
	Text    string `json:"text"`
	Request string `json:"request"`
	// Queue is the name of the queue in which it was, unless that is known.
	Queue string `json:"queue"`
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

// life tells the life of a message in all its queues, also if it is gone. in names the queue that seems to
// have it.
func (c *Console) life(q *pageRequest) (any, error) {
	id, err := messageIDIn(q.text("id"))
	if err != nil {
		return nil, err
	}
	account := c.visitorOf(q).Account
	moments, forgottenMs, err := partitions.Timeline(q.r.Context(), registry{c}, c.Lives, account, q.text("name"), id)
	if err != nil && (len(moments) == 0 || errors.Is(err, metadata.ErrNoSuchQueue)) {
		return nil, err
	}
	life := []lifeView{}
	for i := range moments {
		view := lifeOf(i, &moments[i].Event)
		view.Text, view.Queue = moments[i].Text, moments[i].Queue
		life = append(life, view)
	}
	if forgottenMs != 0 && len(life) > 0 {
		life = append(life, lifeOf(len(life), &history.Event{Kind: history.Forgotten, AtMs: forgottenMs}))
		slices.SortStableFunc(life, func(a, b lifeView) int { return cmp.Compare(a.At, b.At) })
	}
	in := ""
	if len(moments) > 0 && !moments[len(moments)-1].Ends() {
		in = moments[len(moments)-1].Queue
	}
	return map[string]any{"life": life, "in": in}, nil
}

// lifeOf says in words what happened to a message.
func lifeOf(number int, e *history.Event) lifeView {
	view := lifeView{Number: number, At: e.AtMs, Text: e.String()}
	if e.Request != (queue.RequestID{}) {
		view.Request = e.Request.String()
	}
	switch e.Kind {
	case history.Sent, history.SentAgain, history.Arrived, history.Replayed:
		view.Kind = "sent"
	case history.Received:
		view.Kind = "received"
	case history.DeleteRefused, history.DeadLettered, history.Moved, history.ReplayStarted:
		view.Kind = "moved"
	}
	return view
}
