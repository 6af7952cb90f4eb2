package source

import (
	"cmp"
	"context"
	"errors"
	"path"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/consumers"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file has what a Fetcher does with the queues here.

// store stores messages of the queue's source, each once, although the source may return them again. The rules for
// sends do not hold: what the source has taken must not be lost here. deleted has IDs and copies of messages that the
// source has deleted. refused says of each message whether it can never be stored. After an error store can be
// repeated, unless that is extension.ErrQueueChanged: the queue has another source, or none.
func (s *Service) store(
	ctx context.Context, record *catalog.Queue, messages []Message, deleted []protocol.MessageID,
) (refused []bool, err error) {
	encrypter, err := s.frontend.Keys().Encrypter(ctx, record)
	if err != nil {
		return nil, err
	}
	fetch := &queue.Fetch{}
	for _, id := range deleted {
		fetch.DeletedWithCopyID = append(fetch.DeletedWithCopyID, id)
	}
	refused = make([]bool, len(messages))
	blocked := map[string]bool{} // groups of a FIFO queue with a message that is refused
	for i := range messages {
		m := &messages[i]
		if m.MarkerSeq > 0 {
			fetch.Released = append(fetch.Released, queue.ReleasedGroup{Group: m.GroupID.Value, Through: m.MarkerSeq})
			fetch.DelayMs = int64(record.Attributes.DelaySeconds) * 1000
			continue
		}
		send := s.queues.Encode(record, encrypter, m.SenderID, &m.OutgoingMessage)
		send.MessageID, send.DelayMs = m.MessageID, 0
		one := queue.Fetched{Send: send, SentMs: m.SentMs, CopyID: m.DedupKey}
		if one.SourceARN, err = s.deadLetterOf(ctx, record, m.DeadLetterOf); err != nil {
			return nil, err
		}
		if refused[i] = !storable(m, &one) || record.FIFO && (blocked[m.GroupID.Value] || !m.GroupID.Set); refused[i] {
			blocked[m.GroupID.Value] = true
		} else {
			fetch.Messages = append(fetch.Messages, one)
		}
	}
	if len(fetch.Messages)+len(deleted)+len(fetch.Released) == 0 {
		return refused, nil
	}
	var recheck func(newer *catalog.Queue) error
	if len(messages) > 0 {
		recheck = func(newer *catalog.Queue) error {
			if !SameSource(newer, record) {
				return extension.ErrQueueChanged
			}
			return nil
		}
	}
	if err = s.queues.Import(ctx, record, fetch, recheck); err == nil {
		s.fetched.Add(uint64(len(fetch.Messages)))
	}
	return refused, err
}

// deadLetterOf returns the ARN of the queue whose dead-letter queue this is, "" if there is none of that name.
func (s *Service) deadLetterOf(ctx context.Context, record *catalog.Queue, name string) (arn string, err error) {
	if name == "" {
		return "", nil
	}
	from, err := s.frontend.Records.Queue(ctx, record.Account, name)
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
func storable(m *Message, one *queue.Fetched) bool {
	_, err := protocol.DecodeAttributes(protocol.EncodeAttributes(m.Attributes))
	command := queue.Command{Kind: queue.KindFetch, Fetch: &queue.Fetch{Messages: []queue.Fetched{*one}}}
	return !m.Damaged && err == nil && command.Check() == nil
}

// waiting returns the next messages that wait until everything older of their group has come from the source. They are
// behind the one with a number, and in order.
func (s *Service) waiting(
	ctx context.Context, record *catalog.Queue, after uint64,
) (waiting []queue.ReleasedGroup, err error) {
	query := queue.ScanQuery{Limit: queue.ScanMax, Follow: true, NoBodies: true, Class: queue.Deferred}
	found, err := s.frontend.Partitions.First(ctx, record, partitions.CursorAfter(record, 0, after), query)
	for i := range found {
		waiting = append(waiting, queue.ReleasedGroup{Group: found[i].Group, Through: found[i].Seq})
	}
	return waiting, err
}

// alreadyStored says which dead letters were stored in the queue here that fetches from their DeadLetterOf.
func (s *Service) alreadyStored(ctx context.Context, record *catalog.Queue, dead []Message) ([]bool, error) {
	fetch, stored := &queue.Fetch{}, make([]bool, len(dead))
	for i := range dead {
		fetch.Lookups = append(fetch.Lookups, dead[i].MessageID)
	}
	for after := ""; ; {
		names, next, err := s.frontend.Catalog.ListSources(ctx, record.Account, record.Name, after, listedMax)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			from, err := s.frontend.Records.Queue(ctx, record.Account, name)
			if errors.Is(err, metadata.ErrNoSuchQueue) || err == nil && (!from.HasLeader() || from.LogID != 0) {
				continue
			}
			if err != nil {
				return nil, err
			}
			there, err := s.frontend.Partitions.Fetch(ctx, from, fetch)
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

// countArrivals counts messages that a sender has sent to the source.
func (s *Service) countArrivals(record *catalog.Queue, sender string, messages int) {
	now := s.frontend.Host.Clock.Now()
	s.senderToSource(record, "").Send(messages, now)
	s.senderToSource(record, sender).Send(messages, now)
}

// publishStatus keeps how the source is, for people.
func (s *Service) publishStatus(record *catalog.Queue, state backend.Source) {
	s.senderToSource(record, "").SetSourceStatus(&state, s.frontend.Host.Clock.Now())
}

// senderToSource returns what counts the messages of a sender, or with "" those of all.
func (s *Service) senderToSource(record *catalog.Queue, sender string) *consumers.Consumer {
	id := consumers.ID{Queue: record.ID, Key: sender[:min(len(sender), consumers.KeyBytesMax)], Sends: true,
		ToSource: true}
	return s.frontend.Consumers.Find(id, record.Slots[0], "")
}

// countRequest counts a request to a source.
func (s *Service) countRequest(action string, err error) {
	outcome := "served"
	if err != nil {
		outcome = "failed"
	}
	s.requests.Of(action, outcome).Add(1)
}
