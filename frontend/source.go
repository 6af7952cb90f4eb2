package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/consumers"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/source"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

var _ source.API = (*Server)(nil)

// Fetch is that of push.API.
func (s *Server) Fetch(ctx context.Context, name metadata.QueueKey, through *push.Pusher) {
	(&source.Fetcher{Host: s.host, Records: s.records, API: s, Queue: name, Through: through}).Run(ctx)
}

// SourceKey is that of source.API.
func (s *Server) SourceKey(ctx context.Context, record *catalog.Queue) (source.Key, error) {
	if record.Attributes.SourceKey == "" {
		return source.Key{}, nil
	}
	text, err := s.keys.OpenSetting(ctx, record, "SourceKey")
	if err != nil {
		return source.Key{}, fmt.Errorf("the access key for the source cannot be decrypted: %w", err)
	}
	key, _ := source.ParseKey(text) // it was checked when it was set
	return key, nil
}

// Forward is that of push.API.
func (s *Server) Forward(ctx context.Context, record *catalog.Queue, messages []protocol.ReceivedMessage,
	through *push.Pusher) (push.Forwarded, error) {
	text, err := s.keys.OpenSetting(ctx, record, "PushKey")
	if err != nil {
		return push.Forwarded{Again: true}, fmt.Errorf("the access key for the queue elsewhere cannot be decrypted: %w", err)
	}
	key, _ := source.ParseKey(text) // it was checked when it was set
	f := &source.Fetcher{Host: s.host, API: s, Queue: metadata.QueueKey{Account: record.Account, Name: record.Name},
		Through: through}
	return f.Forward(ctx, &record.Attributes, key, messages)
}

// Store is that of source.API. The rules for sends do not hold: what the source has taken must not be lost here.
func (s *Server) Store(
	ctx context.Context, record *catalog.Queue, messages []source.Message, deleted []protocol.MessageID,
) (refused []bool, err error) {
	sealer, err := s.keys.Sealer(ctx, record)
	if err != nil {
		return nil, err
	}
	fetch, copies := &queue.Fetch{}, s.Level() >= feature.SourceCopies
	for _, id := range deleted {
		fetch.Deleted = append(fetch.Deleted, id)
	}
	if copies {
		fetch.Gone, fetch.Deleted = fetch.Deleted, nil
	}
	refused = make([]bool, len(messages))
	blocked := map[string]bool{} // groups of a FIFO queue with a message that is refused
	for i := range messages {
		m := &messages[i]
		if m.Through > 0 {
			fetch.Freed = append(fetch.Freed, queue.Freed{Group: m.GroupID.Value, Through: m.Through})
			if copies {
				fetch.DelayMs = int64(record.Attributes.DelaySeconds) * 1000
			}
			continue
		}
		send := s.sendOf(&work{account: m.SenderID}, record, sealer, &m.OutgoingMessage, protocol.BodyDigest(m.Body))
		send.MessageID, send.DelayMs = m.MessageID, 0
		one := queue.Fetched{Send: send, SentMs: m.SentMs}
		if copies {
			one.Copy = m.Copy
		}
		if one.SourceARN, err = s.deadLetterOf(ctx, record, m.DeadLetterOf); err != nil {
			return nil, err
		}
		if refused[i] = !storable(m, &one) || record.FIFO && (blocked[m.GroupID.Value] || !m.GroupID.Set); refused[i] {
			blocked[m.GroupID.Value] = true
		} else {
			fetch.Messages = append(fetch.Messages, one)
		}
	}
	if len(fetch.Messages)+len(deleted)+len(fetch.Freed) == 0 {
		return refused, nil
	}
	_, err = s.storeAs(ctx, record, func(ctx context.Context, w *work) (protocol.Response, error) {
		if len(messages) > 0 {
			w.permit = func(newer *catalog.Queue) error {
				if !source.IsSame(newer, record) {
					return push.ErrChanged
				}
				return nil
			}
		}
		_, err := s.partitionsFor(w, record).Fetch(ctx, record, fetch)
		return protocol.Empty{}, err
	})
	if err == nil {
		s.numbers.fetched.Add(uint64(len(fetch.Messages)))
	}
	return refused, err
}

// deadLetterOf returns the ARN of the queue whose dead-letter queue this is, "" if there is none of that name.
func (s *Server) deadLetterOf(ctx context.Context, record *catalog.Queue, name string) (arn string, err error) {
	if name == "" {
		return "", nil
	}
	from, err := s.records.Queue(ctx, record.Account, name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	redrive := partitions.SettingsOf(from).Redrive
	if redrive.Target != (queue.Target{Account: record.Account, Name: record.Name}) {
		return "", nil
	}
	return redrive.SourceARN, nil
}

// storable reports whether a partition takes a message, and consumers can get it. Everything from Amazon is.
func storable(m *source.Message, one *queue.Fetched) bool {
	_, err := protocol.DecodeAttributes(protocol.EncodeAttributes(m.Attributes))
	command := queue.Command{Kind: queue.KindFetch, Fetch: &queue.Fetch{Messages: []queue.Fetched{*one}}}
	return !m.Damaged && err == nil && command.Check() == nil
}

// Waiting is that of source.API.
func (s *Server) Waiting(ctx context.Context, record *catalog.Queue, after uint64) (waiting []queue.Freed, err error) {
	found, err := s.partitions.Peek(ctx, record, map[int]uint64{0: after}, queue.PeekMax)
	for i := range found {
		waiting = append(waiting, queue.Freed{Group: found[i].Group, Through: found[i].Seq})
	}
	return waiting, err
}

// Stored is that of source.API.
func (s *Server) Stored(ctx context.Context, record *catalog.Queue, dead []source.Message) ([]bool, error) {
	fetch, stored := &queue.Fetch{}, make([]bool, len(dead))
	for i := range dead {
		fetch.Asked = append(fetch.Asked, dead[i].MessageID)
	}
	for after := ""; ; {
		names, next, err := s.catalog.ListSources(ctx, record.Account, record.Name, after, listedMax)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			from, err := s.records.Queue(ctx, record.Account, name)
			if errors.Is(err, metadata.ErrNoSuchQueue) || err == nil && (!from.HasLeader() || from.LogID != 0) {
				continue
			}
			if err != nil {
				return nil, err
			}
			there, err := s.partitions.Fetch(ctx, from, fetch)
			if err != nil {
				return nil, err
			}
			// Another queue may have a message with the same ID: consumer groups of one log do.
			fetches := path.Base(cmp.Or(from.Attributes.SourceUrl, name))
			for i := range there {
				stored[i] = stored[i] || there[i] && dead[i].DeadLetterOf == fetches
			}
		}
		if after = next; after == "" {
			return stored, nil
		}
	}
}

// Arrived is that of source.API.
func (s *Server) Arrived(record *catalog.Queue, sender string, messages int) {
	now := s.host.Clock.Now()
	s.senderToSource(record, "").Send(messages, now)
	s.senderToSource(record, sender).Send(messages, now)
}

// Tell is that of source.API.
func (s *Server) Tell(record *catalog.Queue, state backend.Source) {
	s.senderToSource(record, "").Tell(&state, s.host.Clock.Now())
}

// senderToSource returns what counts the messages of a sender, or with "" those of all.
func (s *Server) senderToSource(record *catalog.Queue, sender string) *consumers.Consumer {
	id := consumers.ID{Queue: record.ID, Key: sender[:min(len(sender), keyBytesMax)], Sends: true, ToSource: true}
	return s.consumers.Find(id, record.Slots[0], "")
}

// Asked is that of source.API.
func (s *Server) Asked(action string, err error) {
	outcome := "served"
	if err != nil {
		outcome = "failed"
	}
	s.numbers.sourceRequests.Of(action, outcome).Add(1)
}

// Level is that of source.API.
func (s *Server) Level() int { return s.records.Level() }

// sourceView is what people learn of a queue's source, as the frontend that fetches from there has told it last.
type sourceView struct {
	URL string `json:"url"`
	// Fetched counts messages of about the last hour.
	Fetched       uint64  `json:"fetched"`
	PerSecond     float64 `json:"perSecond"`
	LastArrivalMs int64   `json:"lastArrivalMs"`
	Visible       uint64  `json:"visible"`
	Delayed       uint64  `json:"delayed"`
	InFlight      uint64  `json:"inFlight"`
	// QuietSinceMs is 0 unless the source has had no messages since then.
	QuietSinceMs int64  `json:"quietSinceMs"`
	Trouble      string `json:"trouble"`
	// These are those of backend.Source.
	IdleSinceMs int64 `json:"idleSinceMs,omitempty"`
	Looked      int64 `json:"looked,omitempty"`
	Empty       bool  `json:"empty,omitempty"`
	// Senders are those who have sent messages to the source in the last hour, the busiest first.
	Senders []senderToSource `json:"senders"`
}

type senderToSource struct {
	SenderID  string  `json:"senderId"`
	PerSecond float64 `json:"perSecond"`
	LastMs    int64   `json:"lastMs"`
}

// sendersToSourceMax bounds those that are shown.
const sendersToSourceMax = 100

// sourceKeep is how old what is known of a source can be. After that, no frontend fetches from there.
const sourceKeepMs = 3 * 60 * 1000

// describeSource returns what some consumers tell of the queue's source, nil if that is nothing new.
func (s *Server) describeSource(record *catalog.Queue, found []backend.Consumer) *sourceView {
	var view *sourceView
	senders := []senderToSource{}
	for i := range found {
		c := &found[i]
		perSecond := float64(c.Lately.Received) / max(1, c.Lately.Over.Seconds())
		switch {
		case c.Source == nil || record.Attributes.SourceUrl == "":
		case c.Key != "" && len(senders) < sendersToSourceMax:
			senders = append(senders, senderToSource{c.Key, perSecond, c.LastMs})
		case c.Key == "" && s.host.Clock.Now().UnixMilli()-c.LastMs < sourceKeepMs:
			view = &sourceView{URL: record.Attributes.SourceUrl, Fetched: c.Received, PerSecond: perSecond,
				LastArrivalMs: c.Source.LastArrivalMs, Visible: c.Source.Visible, Delayed: c.Source.Delayed,
				InFlight: c.Source.InFlight, QuietSinceMs: c.Source.QuietSinceMs, Trouble: c.Source.Trouble,
				IdleSinceMs: c.Source.IdleSinceMs, Looked: c.Source.Looked, Empty: c.Source.Empty}
		}
	}
	if view != nil {
		view.Senders = senders
	}
	return view
}
