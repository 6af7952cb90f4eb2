package source

import (
	"time"

	"chasqui/frontend/protocol"
)

// If the answer to a receive is lost, its messages are hidden at the source, and the receive has counted there. They
// would come two minutes later, or not at all: the source may move them to its dead-letter queue, and the next messages
// of their groups overtake them. A FIFO queue repeats its answer if it is asked with the same ReceiveRequestAttemptId,
// and does not count that. So each receive first repeats one that has failed.

// attempt is a receive from a FIFO source, with its repeats. It has no ID for other sources.
type attempt struct {
	id string
	// expires is when the source has ended the requests that were not answered. Until then these may still get messages.
	expires time.Time
}

// nextAttempt returns the attempt of the next receive, and how long that may wait for messages. A new attempt begins
// only if none is to be repeated, so there are at most receivesMax.
func (s *fetchLoop) nextAttempt() (attempt, time.Duration) {
	if !s.client.isFIFO() {
		return attempt{}, longPollTime
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.retryAttempts) == 0 {
		s.retryAttempts = append(s.retryAttempts, attempt{id: protocol.RandomID(s.Host.Random).String()})
	}
	first := s.retryAttempts[0]
	if s.retryAttempts = s.retryAttempts[1:]; len(s.retryAttempts) > 0 || s.stopped {
		return first, retryInterval
	}
	return first, longPollTime
}

// retryAttempt has an attempt repeated.
func (s *fetchLoop) retryAttempt(a attempt) {
	if a.id == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.retryAttempts = append(s.retryAttempts, a)
}
