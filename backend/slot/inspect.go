package slot

import (
	"context"

	"chasqui/backend/history"
	"chasqui/backend/queue"
)

// This file shows operators the message groups of a partition, and the history of a message. Nothing here affects
// consumers.

// Groups returns up to limit message groups of a partition that are blocked or busy; see queue.State.Groups. spentMs is
// the total time for which the partition's messages were recently in flight. The read is linearizable, and fails on a
// follower.
func (s *Slot) Groups(ctx context.Context, id queue.PartitionID,
	limit int) (found []queue.GroupStats, spentMs int64, err error) {
	if err := s.replica.ReadBarrier(ctx); err != nil {
		return nil, 0, err
	}
	now := s.replica.NowMs()
	s.mu.Lock()
	defer s.mu.Unlock()
	found, spentMs = s.state.Groups(id, limit, now)
	return found, spentMs, nil
}

// History returns the events that this replica remembers of the message with the given ID, such as its send and its
// receives. It may lack events until forgottenMs. It works on followers too.
func (s *Slot) History(id queue.PartitionID, message [16]byte) (events []history.Event, forgottenMs int64) {
	s.mu.Lock()
	pages := s.history.Pages()
	forgottenMs = s.history.MissedUntilMs()
	s.mu.Unlock()
	return pages.Of(id, message), max(forgottenMs, pages.ArrivedMs(id))
}

// Forwarded returns the IDs in the history of a partition that begin with one of the prefixes.
func (s *Slot) Forwarded(id queue.PartitionID, prefixes []queue.ForwardedPrefix) [][16]byte {
	s.mu.Lock()
	pages := s.history.Pages()
	s.mu.Unlock()
	return pages.Forwarded(id, prefixes)
}

// HistoryPages returns how many pages of memory the history of messages takes (package history).
func (s *Slot) HistoryPages() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.history.Len()
}

// LimitHistory sets how many pages of memory the history of messages may take.
func (s *Slot) LimitHistory(pages int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.history.Limit(pages)
}
